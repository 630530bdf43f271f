//! Starting from a disk that was a member's before: whether the member may take part with what [`Disk::read`] finds.

use kvnode_api::Boot;
use kvnode_contract::{
    MemberExit, Promise,
    admission::is_at_home,
    hearing::{Company, Volume},
};
use kvnode_member::{Disk, Identity, Recovered};
use kvnode_raft::DurableState;
use kvnode_storage::{
    identity::Identity as IdentityFile,
    vfs::{self, OpenMode},
};
use tracing::{info, warn};

use super::{
    StartError, force, fresh,
    siblings::{self, Heard},
    ticket,
};
use crate::flags::Config;

/// Refuses a volume that was a member's and whose log is gone.
pub(super) fn refuse_second_life(config: &Config, disk: &Disk) -> Result<(), StartError> {
    let Some(identity) = IdentityFile::load(&*disk.vfs, &disk.data_dir)? else { return Ok(()) };
    check_cluster(config, disk, &identity)?;
    Err(StartError::LogGone {
        path: disk.data_dir.identity(),
        member: identity.member_id.to_string(),
        cluster: identity.cluster_id.to_string(),
    })
}

/// Refuses a volume of which was noted that it lacks what its member acknowledged.
pub(super) fn refuse_lost(disk: &Disk) -> Result<(), StartError> {
    let path = disk.data_dir.data_lost();
    let io = |source| kvnode_storage::wal::WalError::Io { action: "look for", path: path.clone(), source };
    if !disk.vfs.exists(&path).map_err(io)? {
        return Ok(());
    }
    let file = disk.vfs.open(&path, OpenMode::Read).map_err(io)?;
    let why = vfs::read_all(&*file).map_err(io)?;
    Err(StartError::DataLost { path: path.clone(), why: String::from_utf8_lossy(&why).trim().to_owned() })
}

/// Notes on the volume that it lacks what its member acknowledged: no later start may take part with it.
pub(super) fn note_lost(disk: &Disk, why: &str) -> std::io::Result<()> {
    vfs::replace_file(&*disk.vfs, &disk.data_dir.data_lost(), why.as_bytes())
}

/// Refuses the volume of another cluster. Without tickets, as etcd, initial flags count for nothing on a disk that holds
/// data, unless the token was given expressly.
fn check_cluster(config: &Config, disk: &Disk, identity: &IdentityFile) -> Result<(), StartError> {
    if config.ticket_file.is_some() || config.is_explicit("initial-cluster-token") {
        identity.check_cluster(&disk.data_dir, &config.initial_cluster_token)?;
    }
    Ok(())
}

/// Refuses the disk of another member of this cluster. Without tickets a member may get another name, as in etcd.
fn check_home(config: &Config, disk: &Disk, identity: &IdentityFile) -> Result<(), StartError> {
    if config.ticket_file.is_none() || is_at_home(&config.name, &identity.name) {
        return Ok(());
    }
    let (made_for, name) = (identity.name.clone(), config.name.clone());
    Err(StartError::Copied { path: disk.data_dir.identity(), made_for, name })
}

/// Starts from what the disk holds.
pub(super) async fn recover(config: &Config, disk: &Disk, boot: &Boot) -> Result<Recovered, StartError> {
    let identity = IdentityFile::load(&*disk.vfs, &disk.data_dir)?;
    if let Some(identity) = &identity {
        check_cluster(config, disk, identity)?;
        check_home(config, disk, identity)?;
    }
    let has_identity = identity.is_some();
    let found = disk.read()?;
    let own = found.identity(config.name.clone());
    if identity.is_none() && found.is_unborn() {
        info!("local-member-id" = %own.member, "an earlier start was interrupted before it began; starting anew");
        disk.discard(found)?;
        return fresh::begin(config, disk, boot).await;
    }
    if identity.is_none() && config.ticket_file.is_some() {
        // The log says who it is but not which object it belongs to: the ticket must agree.
        ticket::confirm(config, disk, boot, &own).await?;
    }
    if fresh::discovers(config) {
        warn!(
            "wal-dir" = %disk.wal_dir.display(),
            "discovery token is ignored since cluster already initialized; valid logs are found"
        );
    }
    let mut recovered = found.recover(config.name.clone(), config.store())?;
    let Recovered { identity, wal, raft, store, remotes } = &mut recovered;
    if config.ticket_file.is_some() {
        let view = store.view();
        let company = match force::is_only_voter(identity.member, remotes, raft) {
            true => Company::Alone {
                known: force::ever_known(&view, raft),
                removed: view.removed_members().into_iter().collect(),
            },
            false => Company::Others,
        };
        // The ticket that confirmed a creation right now says nothing of siblings.
        let may_be_told = has_identity && company != Company::Others;
        let volume = volume(identity, raft, company);
        tokio::select! {
            heard = hear_siblings(config, disk, boot, &volume) => heard?,
            () = ticket::confirmed(config, boot, identity), if may_be_told => {}
        }
    }
    if config.force_new_cluster {
        force::leave_alone(identity.member, remotes, wal, raft)?;
    }
    Ok(recovered)
}

fn volume(found: &Identity, raft: &DurableState, company: Company) -> Volume {
    Volume {
        member: Some(found.member),
        held: Promise {
            term: raft.hard_state.term,
            index: raft.entries.last().map_or(raft.start.index, |entry| entry.index),
        },
        company,
    }
}

/// The volume may be an older copy, which siblings would know. This comes before the member can vote.
async fn hear_siblings(config: &Config, disk: &Disk, boot: &Boot, volume: &Volume) -> Result<(), StartError> {
    let wal_dir = disk.wal_dir.clone();
    let error = match siblings::hear(config, boot, volume).await {
        Heard::Nothing => return Ok(()),
        Heard::Contradiction { url } => StartError::Outdated { url, wal_dir },
        Heard::Memory { url, promise } => StartError::SetBack { url, promise, found: volume.held, wal_dir },
        Heard::Another { url } => StartError::Taken { url },
    };
    Err(condemn(config, disk, error))
}

/// Notes an error on the volume if it says that the data is lost. Others found it out, who may not answer at the next start.
pub(super) fn condemn(config: &Config, disk: &Disk, error: StartError) -> StartError {
    if config.ticket_file.is_some()
        && error.exit() == Some(MemberExit::DataLost)
        && let Err(refused) = note_lost(disk, &error.to_string())
    {
        warn!(error = %refused, "cannot note on the volume that its member must not take part again");
    }
    error
}
