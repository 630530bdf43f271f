//! What happened, to see that a run tested something.

use std::ops::AddAssign;

macro_rules! stats {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Counts of events of one run or many.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Stats {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl AddAssign for Stats {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

stats! {
    /// Seconds that passed in the simulation.
    seconds,
    /// Writes acknowledged to clients.
    writes,
    /// Linearizable reads answered, and writes that changed nothing.
    reads,
    /// Operations whose outcome is not known, or that were refused.
    unknown,
    /// Transactions of every shape that were held against the model.
    transactions,
    /// Changes that clients heard of by watching.
    watched,
    /// Leases granted.
    leases,
    /// Leases renewed.
    renewals,
    /// Reads and writes of a user whose rights change.
    visits,
    /// Alarms that a client raised.
    alarms,
    /// Terms that had a leader.
    elections,
    /// Processes killed, their machine staying on.
    kills,
    /// Members that were asked to end.
    ended,
    /// Machines that lost power between two events.
    power_cuts,
    /// Members that lost power, or were killed, in the middle of a write or sync.
    cuts_in_write,
    /// Members that ended since a sync failed.
    failed_syncs,
    /// Members that stopped for good with their disk.
    lost_members,
    /// Starts after any of these.
    restarts,
    /// Starts that found an interrupted write.
    torn_tails,
    /// Parts of a member that stood still between two effects.
    trapped,
    /// Leaders that let another member lead since their disk hung.
    made_room,
    /// Partitions begun.
    partitions,
    /// Steps of writing checkpoints.
    checkpoints,
    /// Snapshots received.
    snapshots,
    /// Membership changes that an administrator saw succeed.
    conf_changes,
    /// Leaderships handed over on request.
    transfers,
    /// Messages lost.
    dropped,
    /// Messages delivered twice.
    duplicated,
    /// Equal hashes compared at equal indexes.
    hashes_compared,
    /// Equal checkpoints compared at equal indexes.
    checkpoints_compared,
    /// Copies of a disk, as a power cut could have left it, that held all that was promised.
    drills,
    /// Bits that rotted on a disk from which the member then refused to start.
    rotten,
    /// Runs that ended without a quorum of any membership that a member knows.
    quorums_gone,
}
