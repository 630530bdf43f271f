//! The one change a plan may ask for besides its objects, with everything the shell needs to make it.
//!
//! The shell re-observes, plans again, and acts only if the new plan asks for the same action
//! ([`Action::same_as`]): an action is never taken on the strength of a cache that predates the last one.

use std::fmt;

use crds::Reason;
use kvnode_contract::{Nonce, Ticket, TicketKind};

use crate::identity::{IdentityRecord, Origin, RecoveryOutcome};
use crate::ids::{ClusterId, MemberId, Ordinal};
use crate::observed::{ClaimRef, PodRef};
use crate::report::{Note, NoteKind, Related, leads};
use crate::version::Version;

/// What a compare-and-swap write expects to find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expect {
    /// No object: create it, and fail if there is one.
    Absent,
    /// The object at this resourceVersion: replace it, and fail if it changed.
    Version(String),
}

/// A member, by what it is called and what it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberRef {
    pub id: MemberId,
    /// Name of the member and its pod.
    pub name: String,
}

/// One change. At most one is under way in a cluster at any time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Write the identity record (compare and swap), then put the ticket that it records on the pod: to create the
    /// cluster, to serve what was created, or to go on alone. A crash between the two is repaired by doing the same again.
    Admit {
        record: Box<IdentityRecord>,
        expect: Expect,
        /// The seed, or the member that goes on alone.
        pod: PodRef,
        ticket: Box<Ticket>,
    },
    /// Write the identity record (compare and swap) and nothing else.
    RecordIdentity { record: Box<IdentityRecord>, expect: Expect },
    /// Add a learner, then put a join ticket made from MemberAdd's answer ([`crate::ticket::join`]) on the pod. If the
    /// second half fails the next plan removes the member again: a ticket is only ever made from an answer.
    AddLearner {
        ordinal: Ordinal,
        pod: PodRef,
        nonce: Nonce,
        peer_url: String,
        /// Token for the ticket.
        cluster_uid: String,
        /// The cluster the answer must come from.
        cluster_id: ClusterId,
        /// How many ordinals may hold data from then on. The pod is told together with its ticket: a kubelet that gets two
        /// changes of a pod's annotations at nearly the same time may show the second one to the pod only a minute later.
        may_hold_data: u32,
    },
    /// Have the kubelet show a pod its ticket again. A kubelet that looks at a pod while the ticket is put on it can miss that, and
    /// looks again a minute later.
    ShowTicket { pod: PodRef },
    /// Make a learner a voter.
    Promote { member: MemberRef },
    /// Remove a member by ID.
    RemoveMember { member: MemberRef, why: RemovalReason },
    /// Hand leadership over. The call goes to the member that leads.
    MoveLeader { from: MemberRef, to: MemberRef },
    /// Delete a pod whose template changed, so that the StatefulSet makes it anew. UID precondition.
    DeletePod { pod: PodRef },
    /// Delete the pod of a member that is to be fenced; the next one has the member's gate. UID precondition.
    Fence { pod: PodRef },
    /// Delete a pod that waits at its gate; the next one does not have it. UID precondition.
    Unfence { pod: PodRef },
    /// Take the gates of other members' fences off a pod, so that a node can get it.
    OpenGates {
        pod: PodRef,
        /// Scheduling gates that are not the operator's. They stay.
        left: Vec<String>,
    },
    /// Take a volume out of the cluster without deleting its data: set the PersistentVolume's reclaim policy to
    /// Retain, delete the claim (UID precondition), mark the volume (`kvnode.io/quarantined`), then delete the pod
    /// that mounts it (UID precondition), if any. A claim whose volume is gone is only deleted. What was done already
    /// is skipped: after a crash in the middle the same is asked for again, and the shell marks a volume whose claim is
    /// gone by then.
    QuarantineVolume { claim: ClaimRef, pod: Option<PodRef>, ordinal: Ordinal, end: PodEnd },
    /// Delete the claim of a learner that is about to be removed, with its data (UID precondition). It goes once its pod does.
    DiscardVolume { claim: ClaimRef },
    /// End the CORRUPT alarm of a member that was removed: it makes the others refuse writes.
    DisarmCorrupt { member: MemberId },
    /// Give up former revisions: none before this one can be read afterwards.
    Compact { revision: i64 },
    /// End the NOSPACE alarm of a member: while one stands, all members refuse writes.
    DisarmNoSpace {
        /// The member that raised it, or was removed since.
        member: MemberId,
    },
    /// Have the members write their data so that an older version of etcd can read it, or end that.
    Downgrade {
        /// The version; `None` for their own again.
        to: Option<Version>,
    },
    /// Raise a claim's request.
    ExpandVolume { claim: ClaimRef, size: String },
    /// Delete the StatefulSet and leave its pods (UID precondition). The next one is made for the storage class of the spec, and takes
    /// them up.
    ReplaceStatefulSet { name: String, uid: String },
    /// Note on the StatefulSet that its members are to sleep. From then on it is told to run no pod.
    Hibernate {
        /// Pods that it runs when they are awake.
        pods: u32,
    },
    /// Take that note off. What was asked for meanwhile follows.
    EndHibernation,
    /// Make the user root, with the password of the spec or one that is told to none, and let clients be users from then on.
    EnableAuthentication,
    /// Let every client do everything again. Users and roles stay.
    DisableAuthentication,
    /// Give the user root the password of the spec.
    SetRootPassword,
    /// Put a finalizer on the `EtcdCluster`: its members have to leave other members before it may go.
    HoldDeletion,
    /// Take that finalizer off.
    AllowDeletion,
    /// Delete a restore Job that failed, is of a former spec, or does not end (UID precondition, background propagation) so that it is tried again.
    DeleteRestoreJob { name: String, uid: String },
}

/// How a pod is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodEnd {
    /// The kubelet ends it.
    Ordinary,
    /// Its node is gone and will not answer: the object is deleted at once. The member in it was removed before, or a person
    /// confirmed that it is lost.
    NodeGone,
}

/// Why a member is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovalReason {
    /// The spec wants fewer members.
    ScaleDown,
    /// Its volume was lost; the ordinal rejoins as a new member.
    VolumeLost,
    /// Its pod has been down for longer than `spec.replaceAfterSeconds`.
    Gone,
    /// Its data differs from the others'.
    Corrupt,
    /// It was added, but the process that was to be it never took its ticket, or cannot run.
    NeverJoined,
    /// An `EtcdOperation` replaces it.
    Asked,
    /// Its volume is of another storage class than the spec names; the ordinal rejoins as a new member.
    StorageClass,
    /// An image was tried on it, and it is not needed any more.
    Tried,
    /// It was there before, and the cluster goes on without it.
    Former,
    /// The `EtcdCluster` is being deleted, and the cluster that it joined goes on without it.
    Leaves,
}

impl fmt::Display for RemovalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ScaleDown => "the spec wants fewer members",
            Self::VolumeLost => "its volume was lost",
            Self::Gone => "its pod has been down for longer than spec.replaceAfterSeconds",
            Self::Corrupt => "its data differs from the other members'",
            Self::NeverJoined => "its pod never got to join",
            Self::Asked => "an EtcdOperation replaces it",
            Self::StorageClass => "its volume is of another storage class than the spec names",
            Self::Tried => "it only tried an image",
            Self::Former => "the members of this EtcdCluster take its place",
            Self::Leaves => "this EtcdCluster is being deleted, and the former members go on",
        })
    }
}

impl Action {
    /// True if it only grows a volume, which disturbs nothing.
    pub fn is_growth(&self) -> bool {
        matches!(self, Self::ExpandVolume { .. })
    }

    /// True if it waits until the cluster's objects are as the plan wants them. Opening a gate does not wait, since Kubernetes would
    /// start a pod without a gate at once.
    pub fn needs_objects(&self) -> bool {
        !matches!(self, Self::OpenGates { .. })
    }

    /// True if both ask for the same change to the same objects; resource versions may differ.
    pub fn same_as(&self, other: &Self) -> bool {
        self.without_versions() == other.without_versions()
    }

    fn without_versions(&self) -> Self {
        let mut action = self.clone();
        match &mut action {
            Self::Admit { pod, record, expect, .. } => {
                pod.resource_version.clear();
                without_times(record);
                clear(expect);
            }
            Self::RecordIdentity { record, expect } => {
                without_times(record);
                clear(expect);
            }
            Self::AddLearner { pod, .. }
            | Self::ShowTicket { pod }
            | Self::DeletePod { pod }
            | Self::Fence { pod }
            | Self::Unfence { pod }
            | Self::OpenGates { pod, .. } => {
                pod.resource_version.clear();
            }
            Self::QuarantineVolume { claim, pod, .. } => {
                claim.resource_version.clear();
                if let Some(pod) = pod {
                    pod.resource_version.clear();
                }
            }
            Self::ExpandVolume { claim, .. } | Self::DiscardVolume { claim } => {
                claim.resource_version.clear();
            }
            // Clients may go on to delete keys, so the revision moves.
            Self::Compact { revision } => *revision = 0,
            Self::Promote { .. }
            | Self::RemoveMember { .. }
            | Self::MoveLeader { .. }
            | Self::DisarmCorrupt { .. }
            | Self::DisarmNoSpace { .. }
            | Self::Downgrade { .. }
            | Self::ReplaceStatefulSet { .. }
            | Self::Hibernate { .. }
            | Self::EndHibernation
            | Self::EnableAuthentication
            | Self::DisableAuthentication
            | Self::SetRootPassword
            | Self::HoldDeletion
            | Self::AllowDeletion
            | Self::DeleteRestoreJob { .. } => {}
        }
        action
    }

    /// The event to emit once it succeeded.
    pub fn event(&self) -> Note {
        let (reason, verb, related) = match self {
            Self::Admit { record, pod, .. } if record.recovery.is_some() => {
                (Reason::RecoveringQuorum, "GoAlone", Related::pod(&pod.name))
            }
            Self::RecordIdentity { record, .. } if record.recovery.is_some() => {
                (Reason::RecoveringQuorum, "Record", None)
            }
            Self::RecordIdentity { record, .. } if matches!(record.origin(), Some(Origin::Joined { .. })) => {
                (Reason::Adopting, "Record", None)
            }
            Self::Admit { pod, .. } => (Reason::ClusterCreated, "Create", Related::pod(&pod.name)),
            Self::RecordIdentity { .. } => (Reason::ClusterCreated, "Create", None),
            Self::AddLearner { pod, .. } => (Reason::MemberAdded, "AddLearner", Related::pod(&pod.name)),
            Self::ShowTicket { pod } => (Reason::WaitingForMember, "ShowTicket", Related::pod(&pod.name)),
            Self::Promote { member } => (Reason::MemberPromoted, "Promote", Related::pod(&member.name)),
            Self::RemoveMember { why: RemovalReason::Former, .. } => {
                (Reason::MemberRemoved, "RemoveMember", None)
            }
            Self::RemoveMember { member, .. } => {
                (Reason::MemberRemoved, "RemoveMember", Related::pod(&member.name))
            }
            Self::MoveLeader { from, to } => return leads(&to.name, &from.name),
            Self::DisarmCorrupt { .. } | Self::DisarmNoSpace { .. } => {
                (Reason::AlarmDisarmed, "DisarmAlarm", None)
            }
            Self::Compact { .. } => (Reason::Compacted, "Compact", None),
            Self::Downgrade { .. } => (Reason::Downgrading, "Downgrade", None),
            Self::DeletePod { pod } => (Reason::PodRestarted, "DeletePod", Related::pod(&pod.name)),
            Self::Fence { pod } => (Reason::Fencing, "Fence", Related::pod(&pod.name)),
            Self::Unfence { pod } => (Reason::Unfenced, "Unfence", Related::pod(&pod.name)),
            Self::OpenGates { pod, .. } => (Reason::WaitingForPod, "OpenGates", Related::pod(&pod.name)),
            Self::QuarantineVolume { claim, .. } => {
                (Reason::VolumeQuarantined, "QuarantineVolume", Related::claim(&claim.name))
            }
            Self::DiscardVolume { claim } => {
                (Reason::VolumeDiscarded, "DiscardVolume", Related::claim(&claim.name))
            }
            Self::ExpandVolume { claim, .. } => {
                (Reason::ExpandingVolumes, "ExpandVolume", Related::claim(&claim.name))
            }
            Self::ReplaceStatefulSet { .. } => (Reason::MovingVolumes, "ReplaceStatefulSet", None),
            Self::Hibernate { .. } => (Reason::Hibernating, "Hibernate", None),
            Self::EndHibernation => (Reason::Awake, "Wake", None),
            Self::EnableAuthentication => (Reason::AuthenticationEnabled, "EnableAuthentication", None),
            Self::DisableAuthentication => (Reason::AuthenticationDisabled, "DisableAuthentication", None),
            Self::SetRootPassword => (Reason::RootPasswordChanged, "SetRootPassword", None),
            Self::HoldDeletion => (Reason::Adopting, "HoldDeletion", None),
            Self::AllowDeletion => (Reason::Adopting, "AllowDeletion", None),
            Self::DeleteRestoreJob { name, .. } => (Reason::Restoring, "RetryRestore", Related::job(name)),
        };
        let message = match reason {
            // It takes several steps. The same words make one event of them.
            Reason::ClusterCreated => "the first member is being set up".to_owned(),
            _ => self.to_string(),
        };
        Note { kind: NoteKind::Normal, reason, action: verb, message, related }
    }

    /// How a failure of it is told, before it is tried again.
    pub fn failure(&self, error: &str) -> Note {
        let done = self.event();
        Note {
            kind: NoteKind::Warning,
            reason: Reason::ActionFailed,
            message: format!("{self}: {error}; it is tried again"),
            ..done
        }
    }
}

fn without_times(record: &mut IdentityRecord) {
    if let Some(founding) = &mut record.founding {
        founding.at = jiff::Timestamp::UNIX_EPOCH;
    }
    record.formed_at = record.formed_at.map(|_| jiff::Timestamp::UNIX_EPOCH);
    if let Some(grant) = &mut record.grant {
        grant.at = jiff::Timestamp::UNIX_EPOCH;
        if let Origin::Joined { alone_since: Some(since) } = &mut grant.origin {
            *since = jiff::Timestamp::UNIX_EPOCH;
        }
    }
}

fn clear(expect: &mut Expect) {
    if let Expect::Version(version) = expect {
        version.clear();
    }
}

/// What the operator says when it writes a record: the newest fact in it.
fn recorded(record: &IdentityRecord) -> &'static str {
    match (&record.recovery, record.origin(), record.formed_at) {
        (Some(recovery), _, _) => match recovery.outcome {
            None if recovery.operation_uid.is_none() => {
                "record that the cluster is to go on from one member, as spec.recoverAfterSeconds allows"
            }
            None => "record that the cluster is to go on from one member",
            Some(RecoveryOutcome::Alone) => "record that the cluster went on from one member",
            Some(RecoveryOutcome::QuorumReturned) => "record that the quorum returned before it was given up",
        },
        (None, Some(Origin::Joined { alone_since: None }), _) => "record which cluster the members join",
        (None, Some(Origin::Joined { alone_since: Some(_) }), _) => {
            "record that the former members have left"
        }
        (None, _, Some(_)) => "record that the cluster is formed",
        (None, Some(_), None) => "record that the cluster begins from a backup",
        (None, None, None) => "record that the cluster is new",
    }
}

/// What it does, in one sentence without a full stop.
impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Admit { pod, record, .. } if record.recovery.is_some() => {
                write!(f, "let {} go on without the members that are lost", pod.name)
            }
            Self::Admit { pod, ticket, .. } => match ticket.kind {
                TicketKind::Confirm => write!(f, "let {} serve the cluster that it created", pod.name),
                TicketKind::Create | TicketKind::Join { .. } | TicketKind::Alone { .. } => {
                    write!(f, "let {} create the cluster", pod.name)
                }
            },
            Self::DisarmCorrupt { member } => {
                write!(f, "disarm the CORRUPT alarm of member {member}, which was removed")
            }
            Self::DisarmNoSpace { member } => {
                write!(f, "disarm the NOSPACE alarm of member {member}: the data has room again")
            }
            Self::Compact { revision } => write!(f, "compact the history before revision {revision}"),
            Self::Downgrade { to: Some(version) } => {
                write!(f, "make the members' data readable for etcd {version}")
            }
            Self::Downgrade { to: None } => f.write_str("end the downgrade"),
            Self::RecordIdentity { record, .. } => f.write_str(recorded(record)),
            Self::AddLearner { pod, .. } => write!(f, "add {} as a learner and give it a ticket", pod.name),
            Self::ShowTicket { pod } => {
                write!(f, "have the kubelet show {} its ticket again, which it has not seen yet", pod.name)
            }
            Self::Promote { member } => write!(f, "promote {} (ID {}) to voter", member.name, member.id),
            Self::RemoveMember { member, why } => {
                write!(f, "remove member {} (ID {}): {why}", member.name, member.id)
            }
            Self::MoveLeader { from, to } => write!(f, "move leadership from {} to {}", from.name, to.name),
            Self::DeletePod { pod } => write!(f, "delete pod {}: its template changed", pod.name),
            Self::Fence { pod } => write!(f, "delete pod {}: its member is to be fenced", pod.name),
            Self::Unfence { pod } => write!(f, "delete pod {}: its fence has ended", pod.name),
            Self::OpenGates { pod, .. } => write!(f, "let pod {} start: it is not fenced", pod.name),
            Self::QuarantineVolume { claim, .. } => {
                write!(f, "take volume claim {} out of the cluster and keep its volume", claim.name)
            }
            Self::DiscardVolume { claim } => {
                write!(f, "delete volume claim {} of a learner that only tried an image", claim.name)
            }
            Self::ExpandVolume { claim, size } => {
                write!(f, "grow volume claim {} to {size}", claim.name)
            }
            Self::ReplaceStatefulSet { name, .. } => {
                write!(f, "make StatefulSet {name} anew for another storage class; its pods run on")
            }
            Self::Hibernate { .. } => f.write_str("put the members to sleep"),
            Self::EndHibernation => f.write_str("end the hibernation"),
            Self::EnableAuthentication => f.write_str("switch authentication on"),
            Self::DisableAuthentication => f.write_str("switch authentication off"),
            Self::SetRootPassword => f.write_str("change the password of the user root"),
            Self::HoldDeletion => f.write_str(
                "have this EtcdCluster stay until its members have left the cluster that they join",
            ),
            Self::AllowDeletion => f.write_str("let this EtcdCluster go whenever it is deleted"),
            Self::DeleteRestoreJob { name, .. } => write!(f, "delete Job {name} to make it anew"),
        }
    }
}
