//! The disk of a member: what its first start writes there, and what every later start finds.
//!
//! Whose disk it is, and whether the member may take part with it, is decided before: by the program's `start` module.

use std::{path::PathBuf, sync::Arc};

use kvnode_contract::{ClusterId, cluster_id};
use kvnode_mvcc::{
    Config, MemberId, Store,
    membership::{Member, json::encode_member},
};
use kvnode_proto::{
    raftpb::{Entry, HardState},
    walpb,
};
use kvnode_raft::{DurableState, LogStart, conf_change};
use kvnode_storage::{
    checkpoint::{self, Checkpoint, CheckpointError},
    layout::DataDir,
    vfs::{self, Vfs},
    wal::{Metadata, Replay, Wal, WalError, WalOptions},
};
use tracing::{info, warn};

use super::{
    Identity,
    checkpoint::{InstallError, restore},
};

/// The disk of a member.
#[derive(Clone)]
pub struct Disk {
    /// What files are read and written by.
    pub vfs: Arc<dyn Vfs>,
    /// Where everything but the log is.
    pub data_dir: DataDir,
    /// Where the log is.
    pub wal_dir: PathBuf,
    /// How the log is written.
    pub wal_options: WalOptions,
}

/// What a start found or made: everything durable, and the log to go on with.
pub struct Recovered {
    /// Who the member is.
    pub identity: Identity,
    /// The log, at its end.
    pub wal: Wal,
    /// What raft begins with.
    pub raft: DurableState,
    /// The state, as far as it was applied.
    pub store: Store,
    /// Members that this one must be able to answer before its own log tells it about them.
    pub remotes: Vec<Member>,
}

/// Why a disk cannot be started from.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The log.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The checkpoint.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// The state in the checkpoint.
    #[error(transparent)]
    State(#[from] InstallError),
}

impl Disk {
    /// Writes the log of a new cluster of these members: its first entries are its members, known to be committed from the
    /// start because every one of them writes the same.
    ///
    /// # Errors
    /// There is a log already, or the disk refused.
    pub fn create(
        &self,
        members: Vec<Member>,
        own: MemberId,
        name: String,
        config: Config,
    ) -> Result<Recovered, WalError> {
        let ids: Vec<MemberId> = members.iter().map(|m| m.id).collect();
        let identity = Identity { cluster: cluster_id(&ids), member: own, name };
        let entries: Vec<Entry> = (1..)
            .zip(&members)
            .map(|(index, m)| conf_change::bootstrap_entry(index, m.id, encode_member(m).into()))
            .collect();
        let hard_state = HardState { term: 1, vote: 0, commit: entries.len() as u64 };
        let mut wal = self.create_log(&identity)?;
        wal.append(Some(&hard_state), &entries);
        wal.sync()?;
        info!("cluster-id" = %identity.cluster, "local-member-id" = %own, members = members.len(), "starting a new cluster");
        let raft = DurableState { entries, hard_state, ..DurableState::default() };
        Ok(Recovered { identity, wal, raft, store: Store::new(config), remotes: members })
    }

    /// Writes an empty log, for a member that was added to the cluster of `members`. The leader fills it.
    ///
    /// # Errors
    /// There is a log already, or the disk refused.
    pub fn join(
        &self,
        identity: Identity,
        members: Vec<Member>,
        config: Config,
    ) -> Result<Recovered, WalError> {
        let wal = self.create_log(&identity)?;
        info!("cluster-id" = %identity.cluster, "local-member-id" = %identity.member, "joining an existing cluster");
        let raft = DurableState::default();
        Ok(Recovered { identity, wal, raft, store: Store::new(config), remotes: members })
    }

    fn create_log(&self, identity: &Identity) -> Result<Wal, WalError> {
        let member = self.data_dir.member();
        vfs::create_dir_durably(&*self.vfs, &member).map_err(|source| WalError::Io {
            action: "create",
            path: member,
            source,
        })?;
        self.sync_folders()?;
        let metadata = Metadata { node_id: identity.member.0, cluster_id: identity.cluster.0 };
        Wal::create(Arc::clone(&self.vfs), &self.wal_dir, metadata, self.wal_options)
    }

    /// Makes the names durable that this process finds. The process before it may have been killed after it made a folder or
    /// renamed a file, and before it synced that.
    fn sync_folders(&self) -> Result<(), WalError> {
        let (vfs, root) = (&*self.vfs, self.data_dir.root());
        for folder in [self.data_dir.snap(), self.data_dir.member(), root.to_owned()] {
            let synced = vfs
                .exists(&folder)
                .and_then(|is_there| if is_there { vfs.sync_dir(&folder) } else { Ok(()) });
            synced.map_err(|source| WalError::Io { action: "sync", path: folder, source })?;
        }
        // The folders above these may belong to another user, who has then made them.
        for folder in [root, &self.wal_dir] {
            let _ = vfs::sync_parent(vfs, folder);
        }
        Ok(())
    }

    /// Reads a disk that was a member's before: newest checkpoint, then the log behind it.
    ///
    /// # Errors
    /// Another process has the log, the files are damaged, or the disk refused.
    pub fn read(&self) -> Result<Found, RecoveryError> {
        let taken = Wal::take(Arc::clone(&self.vfs), &self.wal_dir)?;
        self.sync_folders()?;
        let (checkpoint, mark) = self.open_checkpoint()?;
        let (wal, replay) = taken.open(&mark, self.wal_options)?;
        if let Some(torn) = &replay.torn {
            warn!(path = %torn.path.display(), offset = torn.offset, bytes = torn.bytes, reason = torn.reason,
                "cut an interrupted write off the write-ahead log; nothing in it was promised to anyone");
        }
        Ok(Found { wal, replay, mark, checkpoint })
    }

    /// Removes a log of which [`Found::is_unborn`] holds, so that the first start can be made again.
    ///
    /// # Errors
    /// The disk refused.
    pub fn discard(&self, unborn: Found) -> Result<(), WalError> {
        debug_assert!(unborn.is_unborn(), "other members may rely on this log");
        drop(unborn);
        let path = self.wal_dir.clone();
        self.vfs.remove_dir_all(&path).map_err(|source| WalError::Io {
            action: "remove the unused",
            path,
            source,
        })
    }

    /// The newest checkpoint, and the newest mark in the log that it covers.
    fn open_checkpoint(&self) -> Result<(Option<Checkpoint>, walpb::Snapshot), RecoveryError> {
        let (vfs, data_dir) = (&*self.vfs, &self.data_dir);
        let marks = Wal::snapshot_marks(vfs, &self.wal_dir)?;
        let mut opened = checkpoint::open(vfs, data_dir)?;
        let covered = |opened: &Option<Checkpoint>| opened.as_ref().map_or(0, |checkpoint| checkpoint.index);
        if let Some(newest) = marks.last().filter(|mark| mark.index > covered(&opened))
            && self.install_received(newest.index)?
        {
            opened = checkpoint::open(vfs, data_dir)?;
        }
        checkpoint::remove_leftovers(vfs, data_dir)?;
        let index = covered(&opened);
        let mark = marks.into_iter().rfind(|mark| mark.index <= index).unwrap_or_default();
        Ok((opened, mark))
    }

    /// Finishes what a crash interrupted: a snapshot that was received whole and marked in the log, but not yet put in place.
    /// Returns whether there was one.
    fn install_received(&self, index: u64) -> Result<bool, CheckpointError> {
        let (vfs, received) = (&*self.vfs, self.data_dir.received_snapshot(index));
        let there = vfs.exists(&received).map_err(|source| CheckpointError::Io {
            action: "look for",
            path: received.clone(),
            source,
        })?;
        if there {
            info!("snapshot-index" = index, "Recovering from snapshot backend");
            checkpoint::install(vfs, &self.data_dir, &received)?;
        }
        Ok(there)
    }
}

/// A disk that was a member's before, and its log.
pub struct Found {
    wal: Wal,
    replay: Replay,
    mark: walpb::Snapshot,
    checkpoint: Option<Checkpoint>,
}

impl Found {
    /// Whose it is. The disk does not say by which name.
    #[must_use]
    pub fn identity(&self, name: String) -> Identity {
        let Metadata { node_id, cluster_id } = self.replay.metadata;
        Identity { cluster: ClusterId(cluster_id), member: MemberId(node_id), name }
    }

    /// Whether the log was made, but interrupted before its first entries were durable: no other member ever heard of it.
    #[must_use]
    pub fn is_unborn(&self) -> bool {
        self.replay.hard_state.term == 0 && self.replay.entries.is_empty() && self.checkpoint.is_none()
    }

    /// Whether an interrupted write was cut off the log.
    #[must_use]
    pub fn was_torn(&self) -> bool {
        self.replay.torn.is_some()
    }

    /// Goes on from what was found.
    ///
    /// # Errors
    /// The checkpoint holds no state, or the disk refused.
    pub fn recover(self, name: String, config: Config) -> Result<Recovered, RecoveryError> {
        let identity = self.identity(name);
        let Self { mut wal, replay, mark, checkpoint } = self;
        let (store, applied) = match &checkpoint {
            Some(checkpoint) => (restore(config, &checkpoint.reader)?, checkpoint.index),
            None => (Store::new(config), 0),
        };
        info!(
            "cluster-id" = %identity.cluster,
            "local-member-id" = %identity.member,
            "commit-index" = replay.hard_state.commit,
            entries = replay.entries.len(),
            "snapshot-index" = mark.index,
            "applied-index" = applied,
            "restarting local member"
        );
        // None if it joined and stopped before its log told it who the others are: they introduce themselves when they send.
        let remotes = store.view().members();
        let mut raft = DurableState {
            start: LogStart { index: mark.index, term: mark.term },
            entries: replay.entries,
            hard_state: replay.hard_state,
            applied,
            conf_state: store.view().conf_state().unwrap_or_default(),
        };
        if let Some(checkpoint) = &checkpoint {
            follow_state(checkpoint.term, &mut wal, &mut raft)?;
        }
        Ok(Recovered { identity, wal, raft, store, remotes })
    }
}

/// Where the state is ahead of the log it takes the log's place, as a received snapshot does. etcd applies what is committed
/// while its own log is still being written, so a power cut can leave its directory like this; what it applied is committed.
fn follow_state(term: u64, wal: &mut Wal, raft: &mut DurableState) -> Result<(), WalError> {
    let last = raft.entries.last().map_or(raft.start.index, |entry| entry.index);
    if raft.applied <= last {
        return Ok(());
    }
    warn!(
        "applied-index" = raft.applied,
        "last-index" = last,
        "the state is ahead of the write-ahead log, and replaces it"
    );
    raft.start = LogStart { index: raft.applied, term };
    raft.entries.clear();
    let before = raft.hard_state;
    let vote = if term > before.term { 0 } else { before.vote };
    raft.hard_state = HardState { term: term.max(before.term), vote, commit: raft.applied };
    let mark = walpb::Snapshot { index: raft.applied, term, conf_state: Some(raft.conf_state.clone()) };
    wal.install_snapshot(&mark, Some(&raft.hard_state))
}
