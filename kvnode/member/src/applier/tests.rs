//! The applier on a simulated disk, without the other parts: what it wants done, and in which order.

use std::sync::Arc;

use kvnode_mvcc::{LeaseId, MemberId, membership::Member, membership::json::encode_member};
use kvnode_proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use kvnode_storage::{
    checkpoint,
    layout::DataDir,
    vfs::{SimDisk, Vfs as _},
};

use super::*;
use crate::{
    LocalMember, ViewSource,
    checkpoint::{CheckpointJob, Growth},
    log_writer::LogJob,
    shared::testing::{self, Still},
};

struct Applying {
    part: Applier,
    member: LocalMember<Still>,
    disk: SimDisk,
    jobs: VecDeque<ApplyJob>,
    next: u64,
}

impl Applying {
    /// A member alone, whose first entry says so.
    fn new(change: impl FnOnce(&mut crate::Settings)) -> Self {
        let (disk, store) = (SimDisk::new(), Store::new(kvnode_mvcc::Config::default()));
        let shared = testing::shared_of(&store, change);
        let (vfs, metrics) = (Arc::new(disk.clone()), Arc::clone(&shared.metrics));
        let checkpoints = Checkpoints::new(
            vfs,
            DataDir::new("/data"),
            shared.settings.store,
            metrics,
            0,
            Growth::default(),
        );
        let part = Applier::new(Arc::clone(&shared), store, checkpoints, RaftIndex(0));
        let mut applying =
            Self { part, member: testing::member(shared), disk, jobs: VecDeque::new(), next: 1 };
        let own = Member { id: MemberId(1), peer_urls: vec!["http://m1:1".to_owned()], ..Member::default() };
        let first = conf_change::bootstrap_entry(1, own.id, encode_member(&own).into());
        applying.apply(vec![first]);
        applying.jobs.push_back(ApplyJob::Members(Ok(conf_state())));
        applying
    }

    fn apply(&mut self, entries: Vec<raftpb::Entry>) {
        self.next += entries.len() as u64;
        self.jobs.push_back(ApplyJob::Entries(entries));
    }

    fn entry(&self, command: Command) -> raftpb::Entry {
        raftpb::Entry {
            term: 1,
            index: self.next,
            data: Request::from(command).encode(),
            ..Default::default()
        }
    }

    fn put(&mut self, key: &'static str) {
        let entry = self.entry(Command::Put(PutRequest { key: key.into(), ..PutRequest::default() }));
        self.apply(vec![entry]);
    }

    /// Works until it needs something or has nothing left to do.
    fn effects(&mut self) -> Effects {
        let mut effects = Effects::new();
        while self.part.wait(&self.jobs).is_none_or(|wait| wait == Wait::Not) {
            self.part.step(&mut self.jobs, testing::begin(), &mut effects);
        }
        effects
    }

    /// As [`Self::effects`], and performs them. Returns the checkpoint that it wants written.
    fn settle(&mut self) -> Option<CheckpointJob> {
        let mut job = None;
        for effect in self.effects() {
            job = self.member.perform(effect).or(job);
        }
        job
    }
}

fn conf_state() -> raftpb::ConfState {
    raftpb::ConfState { voters: vec![1], ..Default::default() }
}

/// The name of each effect.
fn names(effects: &Effects) -> Vec<&'static str> {
    let name = |effect: &Effect| match effect {
        Effect::Change(_) => "change",
        Effect::Members(_) => "members",
        Effect::Leases(_) => "leases",
        Effect::Keys(_) => "keys",
        Effect::ReplacedLeases(_) => "replaced leases",
        Effect::ReplacedTokens(_) => "replaced tokens",
        Effect::ReplacedKeys(_) => "replaced keys",
        Effect::Promoted { .. } => "promoted",
        Effect::Applied { .. } => "applied",
        Effect::Answers(_) => "answers",
        Effect::Report { .. } => "report",
        Effect::Checkpoint(_) => "checkpoint",
        Effect::Log(_) => "log",
        Effect::Finished => "finished",
        _ => "other",
    };
    effects.iter().map(name).collect()
}

#[test]
fn callers_are_answered_after_all_others_know_and_before_raft_does() {
    let mut applying = Applying::new(|_| {});
    drop(applying.settle());
    let lease = LeaseGrantRequest { id: 7, ttl: 60 };
    let grant = applying.entry(Command::LeaseGrant(lease));
    applying.next += 1;
    let put = PutRequest { key: "k".into(), lease: 7, ..PutRequest::default() };
    let put = applying.entry(Command::Put(put));
    applying.next -= 1;
    applying.apply(vec![grant, put]);
    let effects = applying.effects();
    assert_eq!(names(&effects), ["leases", "keys", "applied", "answers", "report"]);
    let seen = applying.member.reader().view();
    assert_eq!(
        (seen.revision(), seen.lease_keys(LeaseId(7)).len()),
        (Revision(2), 1),
        "readers see it already"
    );
}

#[test]
fn nothing_behind_a_membership_change_is_applied_before_raft_knows_it() {
    let mut applying = Applying::new(|_| {});
    applying.jobs.clear();
    let first = conf_change::bootstrap_entry(
        1,
        MemberId(1),
        encode_member(&Member { id: MemberId(1), ..Member::default() }).into(),
    );
    let put = raftpb::Entry {
        index: 2,
        ..applying.entry(Command::Put(PutRequest { key: "k".into(), ..PutRequest::default() }))
    };
    applying.jobs.push_back(ApplyJob::Entries(vec![first, put]));
    let effects = applying.effects();
    assert_eq!(names(&effects).last(), Some(&"change"));
    assert_eq!(applying.member.reader().view().applied().0, RaftIndex(0), "half of a change is not shown");
    // A snapshot has overtaken the change, and raft answers with the members of that.
    applying.jobs.push_back(ApplyJob::Members(Ok(raftpb::ConfState { voters: vec![7, 8], ..conf_state() })));
    let effects = applying.effects();
    assert_eq!(names(&effects)[..4], ["members", "applied", "answers", "report"]);
    assert_eq!(applying.member.reader().view().conf_state(), Some(conf_state()));
    assert_eq!(applying.member.reader().view().applied().0, RaftIndex(2));
}

#[test]
fn the_log_hears_of_a_checkpoint_when_its_file_is_there() {
    let mut applying = Applying::new(|settings| settings.snapshot_count = 3);
    let first = applying.settle().expect("there is a file soon");
    let mut effects = Effects::new();
    first.run(&mut effects);
    assert_eq!(names(&effects), ["other"], "the log goes on being read from its beginning");
    effects.into_iter().for_each(|effect| drop(applying.member.perform(effect)));
    applying.jobs.push_back(ApplyJob::Written(Some(1)));
    for key in ["a", "b", "c", "d"] {
        applying.put(key);
    }
    let effects = applying.effects();
    assert!(!names(&effects).contains(&"log"), "not before the file");
    let job = effects.into_iter().find_map(|effect| applying.member.perform(effect)).expect("it is due");
    let mut effects = Effects::new();
    job.run(&mut effects);
    let Some(Effect::Log(LogJob::Checkpointed(mark))) = effects.pop_front() else { panic!("no mark") };
    let written = checkpoint::open(&applying.disk, &DataDir::new("/data")).expect("power").expect("a file");
    assert_eq!(written.index, mark.index);
}

#[test]
fn a_received_snapshot_replaces_what_follows_the_state_once_no_older_file_is_written() {
    let mut other = Applying::new(|_| {});
    other.put("theirs");
    drop(other.settle());
    let (data_dir, view) = (DataDir::new("/data"), other.member.reader().view());

    let mut applying = Applying::new(|_| {});
    let running = applying.settle().expect("the first file");
    applying.disk.create_dir_all(&data_dir.snap()).expect("power");
    checkpoint::write_to(&applying.disk, &data_dir.received_snapshot(2), &ViewSource(&view)).expect("power");
    let conf_state = Some(conf_state());
    applying.jobs.push_back(ApplyJob::Install(raftpb::SnapshotMetadata { conf_state, index: 2, term: 1 }));
    assert!(names(&applying.effects()).is_empty(), "it waits for the file that is being written");
    let mut effects = Effects::new();
    running.run(&mut effects);
    applying.jobs.push_back(ApplyJob::Written(Some(1)));
    let names = names(&applying.effects());
    assert_eq!(names[..4], ["members", "replaced leases", "replaced tokens", "replaced keys"]);
    assert_eq!(applying.member.reader().view().applied().0, RaftIndex(2));
}

#[test]
fn a_member_that_was_asked_to_end_leaves_a_file_of_everything() {
    let mut applying = Applying::new(|_| {});
    let first = applying.settle().expect("the first file");
    applying.put("late");
    applying.jobs.push_back(ApplyJob::End);
    applying.member.shared.stop(StopReason::Asked);
    assert!(applying.settle().is_none(), "one at a time");
    first.run(&mut Effects::new());
    applying.jobs.push_back(ApplyJob::Written(Some(1)));
    let last = applying.settle().expect("the file lacks the last entry");
    last.run(&mut Effects::new());
    applying.jobs.push_back(ApplyJob::Written(Some(2)));
    assert_eq!(names(&applying.effects()), ["finished"]);
}

/// It goes on without the caller that asked first, and one that asks meanwhile is told how it ended.
#[test]
fn a_defragmentation_is_counted_as_long_as_its_file_is_written() {
    let mut applying = Applying::new(|_| {});
    let _first = applying.settle().expect("the first file is being written");
    let metrics = Arc::clone(&applying.member.shared.metrics);
    let mut callers = Vec::new();
    for _ in 0..2 {
        let (done, wait) = tokio::sync::oneshot::channel();
        applying.jobs.push_back(ApplyJob::Checkpoint(done));
        callers.push(wait);
    }
    drop(callers.remove(0));
    assert!(applying.settle().is_none(), "one at a time");
    assert_eq!(metrics.disk.defrag_inflight.get(), 1);
    applying.jobs.push_back(ApplyJob::Written(None));
    drop(applying.settle());
    assert_eq!(metrics.disk.defrag_inflight.get(), 0);
    assert_eq!(callers[0].try_recv(), Ok(Err(MemberError::NotSaved)), "it failed");
}

/// So the leader can keep its place while its own file is written.
#[test]
fn writes_go_on_while_a_defragmentation_writes_its_file() {
    let mut applying = Applying::new(|_| {});
    applying.settle().expect("the first file").run(&mut Effects::new());
    let (done, mut wait) = tokio::sync::oneshot::channel();
    applying.jobs.extend([ApplyJob::Written(Some(1)), ApplyJob::Checkpoint(done)]);
    let _being_written = applying.settle().expect("a file for the caller");
    applying.put("meanwhile");
    assert!(names(&applying.effects()).contains(&"answers"), "the write waits for the file");
    assert!(wait.try_recv().is_err(), "the caller is told of a file that is not there yet");
}
