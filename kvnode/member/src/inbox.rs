//! Everything that reaches the raft driver, behind one lock: it takes all of it at once and works on it as one batch.

use bytes::Bytes;
use kvnode_proto::raftpb;
use kvnode_raft::{MemberId, SnapshotOutcome, Status};
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::{
    limits,
    machine::{Arrivals, Wait},
    reads::ReadWaiter,
};

/// A request on its way into the log.
pub(crate) struct Proposal {
    /// The waiting caller is registered under this ID.
    pub(crate) id: u64,
    pub(crate) body: ProposalBody,
    /// The term that this member must lead in: what a leader decided is not handed on to the next one.
    pub(crate) only_in_term: Option<u64>,
}

/// What is proposed.
pub(crate) enum ProposalBody {
    /// An encoded [`kvnode_mvcc::Request`].
    Request(Bytes),
    /// A membership change.
    ConfChange(raftpb::ConfChange),
}

impl ProposalBody {
    pub(super) fn size_bytes(&self) -> usize {
        match self {
            Self::Request(data) => data.len(),
            Self::ConfChange(change) => change.context.len(),
        }
    }
}

/// Rare requests to the raft driver.
pub(crate) enum Control {
    /// Sending a snapshot ended.
    SnapshotSent(MemberId, SnapshotOutcome),
    /// Hand leadership over.
    Transfer(MemberId),
    /// Forget log entries up to here.
    Compact(u64),
    /// Let part of the first election timeout count as passed.
    AdvanceElection(usize),
    /// Tell everything.
    Status(oneshot::Sender<Status>),
}

/// A membership change that the applier has reached. It goes on when it hears what raft makes of the change.
pub(crate) struct AppliedChange {
    /// Of its log entry.
    pub(crate) index: u64,
    pub(crate) change: raftpb::ConfChange,
}

/// What arrived since the last look.
#[derive(Default)]
pub(crate) struct Inbound {
    pub(crate) proposals: Vec<Proposal>,
    proposal_bytes: usize,
    pub(crate) messages: Vec<raftpb::Message>,
    message_bytes: usize,
    pub(crate) reads: Vec<ReadWaiter>,
    pub(crate) controls: Vec<Control>,
    /// Members to which a message could not be delivered.
    pub(crate) unreachable: Vec<MemberId>,
    pub(crate) changes: Vec<AppliedChange>,
    /// Highest number of a durable Ready.
    pub(crate) persisted: u64,
    /// Received snapshots that are durable with it.
    pub(crate) snapshots: Vec<raftpb::SnapshotMetadata>,
    /// Highest applied index.
    pub(crate) applied: u64,
    /// Term of the newest leader whose first entry is applied.
    pub(crate) led_from: u64,
    closed: bool,
    /// Whether anything has arrived.
    dirty: bool,
    /// Whether the driver was woken for it.
    called: bool,
}

impl Inbound {
    /// Empties it, keeping its buffers.
    pub(crate) fn clear(&mut self) {
        self.proposals.clear();
        self.proposal_bytes = 0;
        self.messages.clear();
        self.message_bytes = 0;
        self.reads.clear();
        self.controls.clear();
        self.unreachable.clear();
        self.changes.clear();
        self.snapshots.clear();
        (self.persisted, self.applied, self.led_from) = (0, 0, 0);
        (self.closed, self.dirty, self.called) = (false, false, false);
    }
}

/// The raft driver's inbox.
#[derive(Default)]
pub(crate) struct Inbox {
    inner: Mutex<Inner>,
    wake: Condvar,
}

#[derive(Default)]
struct Inner {
    inbound: Inbound,
    /// Whether the driver has looked for the last time.
    over: bool,
}

impl Inner {
    /// What comes after the driver's last look is dropped at once, so that no caller waits for an answer to it.
    fn put<R>(&mut self, write: impl FnOnce(&mut Inbound) -> R) -> R {
        if self.over {
            return write(&mut Inbound::default());
        }
        self.inbound.dirty = true;
        write(&mut self.inbound)
    }
}

/// The inbox has no room; the sender keeps what it has, or drops it if raft will send it again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Full;

/// Wakes the driver when it is dropped. The first request of a batch gets it, and may hold it while further requests come in.
pub(crate) struct Call<'a>(&'a Inbox);

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.call(self.0.inner.lock());
    }
}

impl Inbox {
    fn post<R>(&self, write: impl FnOnce(&mut Inbound) -> R) -> R {
        let mut inner = self.inner.lock();
        let result = inner.put(write);
        self.call(inner);
        result
    }

    /// As [`Inbox::post`], but a driver that sleeps is woken only by the [`Call`] of the first request, or by the next post.
    fn post_request(
        &self,
        write: impl FnOnce(&mut Inbound) -> Result<(), Full>,
    ) -> Result<Option<Call<'_>>, Full> {
        let mut inner = self.inner.lock();
        let is_first = !inner.inbound.dirty;
        inner.put(write)?;
        Ok(is_first.then(|| Call(self)))
    }

    /// The lock is given up first: the driver may run at once, and would wait for it.
    fn call(&self, mut inner: MutexGuard<'_, Inner>) {
        if inner.inbound.dirty && !std::mem::replace(&mut inner.inbound.called, true) {
            drop(inner);
            self.wake.notify_one();
        }
    }

    /// Proposes a request.
    pub(crate) fn propose(&self, proposal: Proposal) -> Result<Option<Call<'_>>, Full> {
        self.post_request(|inbound| {
            let bytes = inbound.proposal_bytes + proposal.body.size_bytes();
            // One always fits, or a request above the bound could never be made.
            let full = !inbound.proposals.is_empty() && bytes > limits::PROPOSAL_BYTES;
            if full || inbound.proposals.len() >= limits::PROPOSALS {
                return Err(Full);
            }
            inbound.proposal_bytes = bytes;
            inbound.proposals.push(proposal);
            Ok(())
        })
    }

    /// A message from a peer.
    pub(crate) fn message(&self, message: raftpb::Message) -> Result<(), Full> {
        self.post(|inbound| {
            let size: usize = message.entries.iter().map(|e| e.data.len()).sum();
            let bytes = inbound.message_bytes + size;
            let full = !inbound.messages.is_empty() && bytes > limits::PEER_MESSAGE_BYTES;
            if full || inbound.messages.len() >= limits::PEER_MESSAGES {
                return Err(Full);
            }
            inbound.message_bytes = bytes;
            inbound.messages.push(message);
            Ok(())
        })
    }

    /// A linearizable read.
    pub(crate) fn read(&self, waiter: ReadWaiter) -> Result<Option<Call<'_>>, Full> {
        self.post_request(|inbound| {
            if inbound.reads.len() >= limits::READS {
                return Err(Full);
            }
            inbound.reads.push(waiter);
            Ok(())
        })
    }

    /// A rare request. These come from the member's own tasks, one at a time, so they need no bound.
    pub(crate) fn control(&self, control: Control) {
        self.post(|inbound| inbound.controls.push(control));
    }

    /// A message to this member could not be delivered. Once is enough, however many it were.
    pub(crate) fn unreachable(&self, member: MemberId) {
        self.post(|inbound| {
            if !inbound.unreachable.contains(&member) {
                inbound.unreachable.push(member);
            }
        });
    }

    /// The applier reached a membership change. There is one at a time: the applier goes on when it has the answer.
    pub(crate) fn change(&self, change: AppliedChange) {
        self.post(|inbound| inbound.changes.push(change));
    }

    /// Everything up to this Ready is durable, the snapshot in it included.
    pub(crate) fn persisted(&self, number: u64, snapshot: Option<raftpb::SnapshotMetadata>) {
        self.post(|inbound| {
            inbound.persisted = inbound.persisted.max(number);
            inbound.snapshots.extend(snapshot);
        });
    }

    /// Everything up to this index is applied, and with it the first entry of the leader of the term `led_from`, if it is
    /// not 0.
    pub(crate) fn applied(&self, index: u64, led_from: u64) {
        self.post(|inbound| {
            inbound.applied = inbound.applied.max(index);
            inbound.led_from = inbound.led_from.max(led_from);
        });
    }

    /// Ends the raft driver.
    pub(crate) fn close(&self) {
        self.post(|inbound| inbound.closed = true);
    }
}

impl Arrivals<Inbound> for Inbox {
    /// `input` is empty: it is swapped with what has arrived.
    fn take(&self, input: &mut Inbound, wait: Wait) -> bool {
        let mut inner = self.inner.lock();
        while !inner.inbound.dirty && wait.block(&self.wake, &mut inner) {}
        std::mem::swap(&mut inner.inbound, input);
        inner.over |= input.closed;
        !inner.over
    }

    fn is_empty(&self) -> bool {
        !self.inner.lock().inbound.called
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_that_come_together_wake_the_driver_once() {
        let (inbox, mut taken) = (Inbox::default(), Inbound::default());
        let read = || inbox.read(ReadWaiter::new(crate::reads::Awaits::State).0).expect("room");
        let (first, second) = (read(), read());
        assert!(first.is_some() && second.is_none() && inbox.is_empty());
        drop(first);
        assert!(!inbox.is_empty() && inbox.take(&mut taken, Wait::Forever));
        assert_eq!(taken.reads.len(), 2);
        taken.clear();

        let held = read();
        inbox.persisted(1, None);
        assert!(!inbox.is_empty(), "a request holds up nothing else");
        assert!(inbox.take(&mut taken, Wait::Forever));
        drop(held);
        assert!(inbox.is_empty(), "the driver has the request already");
    }
}
