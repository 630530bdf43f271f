//! Watchers: one beside every member that hears everything it applies, and clients that go from member to member.

use std::rc::Rc;

use bytes::Bytes;
use futures::{
    FutureExt as _,
    future::{Either, select},
};
use kvnode_mvcc::{
    ChangeKind, Record,
    watch::{AnswerKind, WatchAnswer, WatchEvent},
};
use kvnode_proto::etcdserverpb::{WatchCreateRequest, watch_create_request::FilterType};
use tokio::sync::mpsc;

use crate::{
    clients,
    clock::{Clock, SECOND},
    history::{Change, Watched, interval},
    holders,
    network::Reached,
    oracle::{Judgement, Violation},
    report::Watch,
    world::{Phase, World},
};

/// Every key, as the first one and the end.
fn all() -> (Bytes, Bytes) {
    (Bytes::from_static(b"\0"), Bytes::from_static(b"\0"))
}

fn create((key, range_end): (Bytes, Bytes), start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..WatchCreateRequest::default() }
}

fn change(event: &WatchEvent) -> Change {
    let value = (event.kind == ChangeKind::Put).then(|| event.kv.value());
    Change { key: event.kv.key(), value }
}

/// The events of an answer by revision.
fn by_revision(answer: &WatchAnswer) -> impl Iterator<Item = (i64, Vec<Change>)> {
    let parts = answer.events.chunk_by(|one, next| one.kv.meta().mod_revision == next.kv.meta().mod_revision);
    parts.map(|part| (part[0].kv.meta().mod_revision, part.iter().map(change).collect()))
}

/// Hears everything that a member applies from `next` on, and tells the judge: no revision is left out, whatever took the
/// place of the member's state.
pub async fn listen(world: Rc<World>, machine: u64, member: Reached, mut next: i64) {
    let mut watching = member.watches().open();
    watching.with(|stream, hub| stream.create(hub, &create(all(), next), Ok(())));
    loop {
        world.heard.borrow_mut().insert(machine, next - 1);
        let Some(answer) = watching.answer().await else { return };
        if let AnswerKind::Compacted(revision) = answer.kind {
            // Only the revisions before this one are gone.
            next = revision.0;
            watching.with(|stream, hub| stream.create(hub, &create(all(), next), Ok(())));
        }
        for (revision, changes) in by_revision(&answer) {
            world.judge(hear(&world, machine, next, revision, &changes));
            next = revision + 1;
        }
    }
}

fn hear(world: &World, machine: u64, next: i64, revision: i64, changes: &[Change]) -> Judgement {
    if revision != next {
        return Err(Violation(format!("a watcher of m{machine} hears of {revision} and not of {next}")));
    }
    let (now, mut oracle) = (world.clock.micros(), world.oracle.borrow_mut());
    if !oracle.history.heard(machine, revision, changes)? {
        return Ok(());
    }
    oracle.changed(revision, changes, now);
    if let Some(report) = &world.report {
        let gone = changes.iter().filter(|change| change.value.is_none());
        let leases = gone.filter_map(|change| holders::lease_of(&change.key));
        leases.for_each(|lease| report.borrow_mut().lease_ended(lease, revision, now));
    }
    Ok(())
}

/// A watcher may begin at the compacted revision, and not at the one before.
pub fn judge_edge(machine: u64, member: &Reached) -> Judgement {
    let compacted = member.reader().view().compact_revision().0;
    for start in [compacted - 1, compacted].into_iter().filter(|start| *start > 0) {
        let mut watching = member.watches().open();
        watching.with(|stream, hub| stream.create(hub, &create(all(), start), Ok(())));
        watching.with(|stream, hub| stream.collect(hub));
        let mut answers = std::iter::from_fn(|| watching.answer().now_or_never().flatten());
        let is_refused = answers.any(|answer| matches!(answer.kind, AnswerKind::Compacted(_)));
        if is_refused != (start < compacted) {
            let what = format!(
                "m{machine} is compacted at {compacted}; a watcher from {start} is refused: {is_refused}"
            );
            return Err(Violation(what));
        }
    }
    Ok(())
}

/// A client that watches some keys: at a new member it goes on from where it was.
pub async fn run(world: Rc<World>) {
    loop {
        let (subject, start) = (subject(&world), start(&world));
        let keys = interval(&subject.0, &subject.1);
        let mut watched = Watched { keys, without: None, revisions: start..start, changes: Vec::new() };
        for _ in 0..1 + world.below(4) {
            let request = create(subject.clone(), watched.revisions.end);
            if world.phase.get() == Phase::Rest || !follow(&world, request, &mut watched).await {
                break;
            }
        }
        world.stats.borrow_mut().watched += watched.changes.len() as u64;
        world.oracle.borrow_mut().history.watched(watched);
        world.pause(SECOND).await;
    }
}

/// One key, all that clients write, some of them (which etcd's judge does not know), or really all.
fn subject(world: &World) -> (Bytes, Bytes) {
    let number = world.below(world.keys);
    match world.below(4) {
        0 => (clients::name(number), Bytes::new()),
        1 => (Bytes::from_static(b"k"), Bytes::from_static(b"l")),
        2 if !world.is_for_etcd() => (clients::name(number), clients::name(number + 1 + world.below(20))),
        _ => all(),
    }
}

/// Some begin with what is past, as far back as members remember.
fn start(world: &World) -> i64 {
    let oracle = world.oracle.borrow();
    let next = oracle.history.newest() + 1;
    [next, next, next - 10, next - 40, oracle.compacted][world.below(5) as usize].max(2)
}

/// A second watcher on the same stream, which wants other things: no keys as they were before, and maybe one kind of change alone.
struct Neighbour {
    request: WatchCreateRequest,
    watched: Watched,
}

impl Neighbour {
    const ID: i64 = 7;

    fn draw(world: &World) -> Self {
        let (without, filters) = match world.below(3) {
            0 => (Some(ChangeKind::Put), vec![FilterType::Noput as i32]),
            1 => (Some(ChangeKind::Delete), vec![FilterType::Nodelete as i32]),
            _ => (None, Vec::new()),
        };
        let (subject, start) = (subject(world), start(world));
        let keys = interval(&subject.0, &subject.1);
        let request =
            WatchCreateRequest { watch_id: Self::ID, prev_kv: false, filters, ..create(subject, start) };
        Self { request, watched: Watched { keys, without, revisions: start..start, changes: Vec::new() } }
    }

    fn hears(&mut self, machine: u64, answer: &WatchAnswer) -> Judgement {
        if let Some(event) = answer.events.iter().find(|event| event.prev_kv.is_some()) {
            return Err(Violation(format!(
                "a watcher of m{machine} is shown what it did not ask for: {event:?}"
            )));
        }
        note(machine, self.request.start_revision, answer, &mut self.watched)
    }
}

/// Watches at one member for a while. Returns whether the watcher may go on elsewhere: what it needs was not compacted.
async fn follow(world: &World, request: WatchCreateRequest, watched: &mut Watched) -> bool {
    let mut watch = Watch::new(&request);
    let mut neighbour = Neighbour::draw(world);
    let may_go_on = hear_out(world, request, watched, &mut watch, &mut neighbour).await;
    world.oracle.borrow_mut().history.watched(neighbour.watched);
    if let Some(report) = &world.report {
        report.borrow_mut().watched(watch);
    }
    may_go_on
}

async fn hear_out(
    world: &World,
    request: WatchCreateRequest,
    watched: &mut Watched,
    watch: &mut Watch,
    neighbour: &mut Neighbour,
) -> bool {
    let (answers, mut heard) = mpsc::channel(1 + world.below(3) as usize);
    let (clock, leaves) = (world.clock.clone(), world.clock.micros() + world.below(5 * SECOND));
    let start = request.start_revision;
    let requests = [request, neighbour.request.clone()];
    let serve = move |member: Reached| serve(clock, member, requests, answers);
    let Some(machine) = world.random.borrow_mut().pick(&world.wires.running()) else { return true };
    // It answers nothing but on the stream.
    let mut stream = Box::pin(world.wires.call(machine, serve));
    loop {
        let next = select(Box::pin(heard.recv()), &mut stream).await;
        let answer = match next {
            Either::Left((Some(answer), _)) => answer,
            _ => return true,
        };
        if answer.watch_id == Neighbour::ID {
            world.judge(neighbour.hears(machine, &answer));
            continue;
        }
        if matches!(answer.kind, AnswerKind::Compacted(_)) {
            return false;
        }
        watch.heard(&answer);
        world.judge(judge_before(machine, &answer, world.oracle.borrow().compacted));
        world.judge(note(machine, start, &answer, watched));
        if world.clock.micros() > leaves {
            return true;
        }
        if world.chance(100) {
            // A slow client.
            world.pause(SECOND).await;
        }
    }
}

/// Each event shows the key as it was before, unless the key is new or that was compacted.
fn judge_before(machine: u64, answer: &WatchAnswer, compacted: i64) -> Judgement {
    let is_right = |event: &WatchEvent| {
        let now = event.kv.meta();
        match event.prev_kv.as_ref().map(Record::meta) {
            None => now.version == 1 || now.mod_revision <= compacted,
            Some(before) => {
                let follows = event.kind == ChangeKind::Delete || now.version == before.version + 1;
                before.mod_revision < now.mod_revision && follows
            }
        }
    };
    answer.events.iter().find(|event| !is_right(event)).map_or(Ok(()), |event| {
        Err(Violation(format!("a watcher of m{machine} is not shown what was there before: {event:?}")))
    })
}

/// Adds what a watcher that began at `start` was sent: changes, and up to which revision it has them all.
fn note(machine: u64, start: i64, answer: &WatchAnswer, watched: &mut Watched) -> Judgement {
    let wrong = |what: &str, revision: i64, next: i64| {
        Err(Violation(format!("a watcher of m{machine} that waits for {next} hears of {what} {revision}")))
    };
    for (revision, changes) in by_revision(answer) {
        if revision < watched.revisions.end {
            return wrong("changes at", revision, watched.revisions.end);
        }
        watched.revisions.end = revision + 1;
        watched.changes.extend(changes.into_iter().map(|change| (revision, change)));
    }
    if answer.kind == AnswerKind::Events && answer.events.is_empty() {
        let revision = answer.revision.0;
        if revision < start || revision + 1 < watched.revisions.end {
            return wrong("progress up to", revision, watched.revisions.end);
        }
        watched.revisions.end = revision + 1;
    }
    Ok(())
}

/// The member's side of a stream: sends what there is, and says again and again how far that is.
async fn serve(
    clock: Clock,
    member: Reached,
    requests: [WatchCreateRequest; 2],
    answers: mpsc::Sender<WatchAnswer>,
) {
    let mut watching = member.watches().open();
    watching.with(|stream, hub| {
        requests.iter().for_each(|request| stream.create(hub, request, Ok(())));
        // A watcher that begins in the past has not caught up yet.
        stream.request_progress(hub);
    });
    loop {
        let answer = match select(Box::pin(watching.answer()), clock.pass(SECOND)).await {
            Either::Left((answer, _)) => Some(answer),
            Either::Right(_) => None,
        };
        let is_news = match answer {
            None => true,
            Some(None) => return,
            Some(Some(answer)) => {
                let is_news = !answer.events.is_empty();
                if answers.send(answer).await.is_err() {
                    return;
                }
                is_news
            }
        };
        if is_news {
            watching.with(|stream, hub| stream.request_progress(hub));
        }
    }
}
