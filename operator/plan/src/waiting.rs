//! Why a cluster waits, as a type: conditions show its text, and tests compare its value.

use std::fmt;

use crds::Reason;
use crds::bootstrap::JoinUntil;
use jiff::Timestamp;

use crate::observed::Resize;
use crate::version::Version;

/// What the cluster waits for, naming the thing. A `message` has the words of the part of Kubernetes that tells of it, or says what is
/// wrong and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// A pod does not exist yet.
    PodMissing { pod: String },
    /// The API server refuses to create a pod, or what it needs.
    PodRefused { pod: String, message: String },
    /// A pod exists and its containers do not run yet.
    PodPending { pod: String },
    /// The member in a pod takes part, and Kubernetes does not send clients to it yet.
    PodNotReady { pod: String },
    /// No node takes a pod.
    Unschedulable { pod: String, message: String },
    /// An image cannot be pulled.
    ImagePull { pod: String, image: String, message: String },
    /// A container ends again and again.
    PodFailing { pod: String, message: String },
    /// A member waits for what its siblings know before it takes part.
    Asking { member: String, unanswered: Vec<String> },
    /// A member speaks a version of the contract that this operator does not know.
    UnknownContract { member: String, version: u32 },
    /// The storage class is not there.
    StorageClass {
        /// Its name; `None` if there is no default class.
        name: Option<String>,
    },
    /// A claim has no volume yet.
    VolumePending { claim: String },
    /// A pod or claim is being deleted.
    Terminating {
        /// Kind and name.
        object: String,
    },
    /// The StatefulSet still makes pods from the former template.
    Template { set: String },
    /// The StatefulSet was deleted, and the next one has not taken up its pods yet.
    Orphans { set: String },
    /// A pod has its ticket, or its data, and does not answer yet.
    MemberStarting { member: String, error: Option<String> },
    /// A voter takes part and has not caught up.
    MemberBehind { member: String },
    /// A volume has been asked to grow and has not grown yet.
    VolumeGrowing { claim: String, size: String, resize: Resize },
    /// A member has no room for its log, and waits for it.
    VolumeFull { member: String },
    /// Former revisions are compacted, and members still free their space.
    Compaction,
    /// The operator reaches too few members to say anything, and Kubernetes takes them for ready.
    Unseen {
        /// Their pods.
        ready: Vec<String>,
        error: String,
    },
    /// A member's data cannot be read by an older version of etcd yet.
    Downgrade { member: String, version: Version },
    /// A learner has not caught up.
    LearnerBehind { member: String },
    /// A change would leave too few members.
    Quorum {
        change: String,
        /// Members that have to come back first.
        missing: Vec<String>,
    },
    /// Nothing can be decided: the member list cannot be read.
    NoQuorum {
        /// Members that cannot be reached.
        missing: Vec<String>,
        /// Pods that answer and have no data.
        blank: Vec<String>,
        /// Members that quorum takes, where fewer than that may still have data: then waiting does not help.
        beyond_reach: Option<usize>,
        error: String,
        /// What keeps the first of the missing members from running, if Kubernetes knows.
        cause: Option<Box<Waiting>>,
        /// How to get back the pods that the StatefulSet was told not to run.
        scale_back: Option<Box<ScaleBack>>,
    },
    /// Too many members have lost their data, and this one is to go on alone at a time that the spec sets.
    Recovery { member: String, at: Timestamp },
    /// A certificate is missing or no good.
    Certificates { message: String, reason: Reason },
    /// The restore Job runs. `failure` is that of an attempt before, if there was one. `again` is when a Job that
    /// has given up is made anew.
    Restore { job: String, failure: Option<String>, again: Option<Timestamp> },
    /// A backup has to succeed first, by this schedule. `failure` says why it did not.
    Backup { risk: Risk, backup: String, schedule: String, failure: Option<String> },
    /// The backup to restore from is not there or not ready.
    RestoreSource { message: String, reason: Reason },
    /// Authentication would lock a user out.
    User {
        /// The `EtcdUser` that is not ready yet.
        user: String,
    },
    /// The cluster to join is not as it has to be, or cannot be left now.
    Joining { message: String, reason: Reason },
    /// The members have joined a cluster as far as they are to, and its former members are still there.
    Beside { former: Vec<String>, until: JoinUntil },
    /// A member is fenced, or is to be.
    Fence { message: String, reason: Reason },
    /// The cluster cannot go on without a human.
    Human { message: String, reason: Reason },
}

/// What a backup is made before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    /// The members sleep.
    Sleep,
    /// The members run another image.
    Image,
}

impl Waiting {
    /// The reason of the closed set.
    pub fn reason(&self) -> Reason {
        match self {
            Self::PodMissing { .. }
            | Self::PodPending { .. }
            | Self::PodNotReady { .. }
            | Self::Orphans { .. }
            | Self::Template { .. } => Reason::WaitingForPod,
            Self::PodRefused { .. } => Reason::PodRefused,
            Self::Unschedulable { .. } => Reason::PodUnschedulable,
            Self::ImagePull { .. } => Reason::ImagePullFailed,
            Self::PodFailing { .. } => Reason::PodFailing,
            Self::StorageClass { .. } => Reason::StorageClassMissing,
            Self::VolumePending { .. } => Reason::VolumePending,
            Self::Terminating { .. } => Reason::WaitingForTerminations,
            Self::MemberStarting { .. } | Self::Asking { .. } | Self::MemberBehind { .. } => {
                Reason::WaitingForMember
            }
            Self::UnknownContract { .. } => Reason::UnknownContract,
            Self::VolumeGrowing { .. } => Reason::ExpandingVolumes,
            Self::VolumeFull { .. } => Reason::VolumeFull,
            Self::Compaction => Reason::QuotaFull,
            Self::Downgrade { .. } => Reason::Downgrading,
            Self::Unseen { .. } => Reason::Unreachable,
            Self::LearnerBehind { .. } => Reason::WaitingForLearner,
            Self::Quorum { .. } => Reason::WaitingForQuorum,
            Self::NoQuorum { .. } | Self::Recovery { .. } => Reason::QuorumLost,
            Self::Restore { failure: None, .. } => Reason::Restoring,
            Self::Restore { failure: Some(_), .. } => Reason::RestoreFailed,
            Self::User { .. } => Reason::WaitingForUser,
            Self::Backup { failure: None, risk: Risk::Sleep, .. } => Reason::Hibernating,
            Self::Backup { failure: None, risk: Risk::Image, .. } => Reason::BackupFirst,
            Self::Backup { failure: Some(_), .. } => Reason::BackupFailing,
            Self::Beside { .. } => Reason::Joined,
            Self::Certificates { reason, .. }
            | Self::RestoreSource { reason, .. }
            | Self::Joining { reason, .. }
            | Self::Fence { reason, .. }
            | Self::Human { reason, .. } => *reason,
        }
    }

    /// True if the members are where they are to be: only a volume is still to grow, or a user to be ready.
    pub fn disturbs_nothing(&self) -> bool {
        matches!(self, Self::VolumeGrowing { .. } | Self::User { .. })
    }

    /// True if data is on its way, which takes as long as there is data.
    pub fn moves_data(&self) -> bool {
        matches!(
            self,
            Self::LearnerBehind { .. }
                | Self::MemberBehind { .. }
                | Self::Downgrade { .. }
                | Self::Restore { .. }
                | Self::Backup { .. }
        )
    }

    /// True if it will not pass by itself in the normal course of things: it makes the cluster Degraded.
    pub fn is_obstacle(&self) -> bool {
        match self {
            Self::PodMissing { .. }
            | Self::PodPending { .. }
            | Self::PodNotReady { .. }
            | Self::VolumePending { .. }
            | Self::Terminating { .. }
            | Self::Template { .. }
            | Self::Orphans { .. }
            | Self::MemberStarting { .. }
            | Self::Asking { .. }
            | Self::MemberBehind { .. }
            | Self::VolumeGrowing { .. }
            | Self::Compaction
            | Self::Downgrade { .. }
            | Self::Unseen { .. }
            | Self::User { .. }
            | Self::Beside { .. }
            | Self::Fence { .. }
            | Self::LearnerBehind { .. } => false,
            Self::Restore { failure, .. } | Self::Backup { failure, .. } => failure.is_some(),
            Self::Certificates { reason, .. } => {
                !matches!(reason, Reason::CertificatesIssued | Reason::CertificatePending)
            }
            Self::RestoreSource { .. }
            | Self::Joining { .. }
            | Self::PodRefused { .. }
            | Self::Unschedulable { .. }
            | Self::ImagePull { .. }
            | Self::PodFailing { .. }
            | Self::UnknownContract { .. }
            | Self::StorageClass { .. }
            | Self::VolumeFull { .. }
            | Self::Quorum { .. }
            | Self::NoQuorum { .. }
            | Self::Recovery { .. }
            | Self::Human { .. } => true,
        }
    }
}

impl Waiting {
    /// What members, volumes, backups and users have not said or done yet.
    fn fmt_unheard(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MemberStarting { member, error: None } => write!(f, "waiting for {member} to answer"),
            Self::MemberStarting { member, error: Some(error) } => {
                write!(f, "waiting for {member} to answer ({error})")
            }
            Self::Asking { member, unanswered } => write!(
                f,
                "{member} waits for an answer of {}, which may know of data that its volume lacks; bring them back or, if \
                 their data is not needed, delete their volume claims and pods",
                list(unanswered)
            ),
            Self::UnknownContract { member, version } => write!(
                f,
                "{member} speaks version {version} of the contract with its operator, which this operator does not know; \
                 use an image that fits this operator, or upgrade the operator"
            ),
            Self::MemberBehind { member } => write!(f, "waiting for {member} to catch up with the others"),
            Self::VolumeGrowing { claim, size, resize } => {
                write!(f, "waiting for volume claim {claim} to have {size}")?;
                match resize {
                    Resize::FileSystemPending => f.write_str(
                        ": its file system is still to be grown; if it stays so, the storage driver does that only when \
                         the pod starts: delete the pod",
                    ),
                    Resize::Silent | Resize::Growing | Resize::Failed { .. } => Ok(()),
                }
            }
            Self::VolumeFull { member } => write!(
                f,
                "the volume of {member} is full, and the member waits for room; volumes grow when you raise \
                 spec.storage.size, or by themselves with spec.storage.autoGrow"
            ),
            Self::Compaction => {
                f.write_str("waiting for the members to free the space of compacted revisions")
            }
            Self::Downgrade { member, version } => {
                write!(f, "waiting for {member} to make its data readable for etcd {version}")
            }
            Self::Unseen { ready, error } => write!(
                f,
                "the operator cannot reach {}, which Kubernetes takes for ready ({error}); let the operator's pods connect \
                 to ports 2379 and 2381 of the members, and see that its certificate is valid",
                list(ready)
            ),
            Self::User { user } => {
                write!(f, "waiting for EtcdUser {user} to be ready before authentication is switched on")
            }
            Self::Recovery { member, at } => write!(
                f,
                "no quorum: too many members have lost their data; {member} goes on alone at {at}, and writes that only \
                 they had are lost then; to keep it from that, remove spec.recoverAfterSeconds"
            ),
            Self::Restore { job, failure: None, .. } => {
                write!(f, "waiting for Job {job} to restore the backup")
            }
            Self::Restore { job, failure: Some(failure), again } => {
                let when = again.map(|at| format!(" after {at}")).unwrap_or_default();
                write!(f, "Job {job} could not restore the backup: {failure}; it is tried again{when}")
            }
            Self::Backup { risk, backup, schedule, failure } => {
                fmt_backup(f, *risk, backup, schedule, failure.as_deref())
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PodMissing { pod } => write!(f, "waiting for pod {pod} to be created"),
            Self::PodRefused { pod, message } => write!(
                f,
                "pod {pod} cannot be created: {message}; raise the quota or correct the policy that refuses it, or set \
                 spec.podTemplate so that it is admitted; it is tried again by itself"
            ),
            Self::PodPending { pod } => write!(f, "waiting for pod {pod} to start"),
            Self::PodNotReady { pod } => write!(f, "waiting for pod {pod} to pass its readiness probe"),
            Self::Unschedulable { pod, message } => {
                write!(f, "no node takes pod {pod}: {message}; free resources or change spec.scheduling")
            }
            Self::ImagePull { pod, image, message } => write!(
                f,
                "image {image} of {pod} cannot be pulled: {message}; correct spec.image or \
                 spec.imagePullSecrets, or make the registry reachable"
            ),
            Self::PodFailing { pod, message } => {
                write!(f, "{pod} fails: {message}; see kubectl logs {pod} --previous")
            }
            Self::StorageClass { name: Some(name) } => {
                write!(f, "storage class {name} does not exist; create it, or correct spec.storage.storageClassName")
            }
            Self::StorageClass { name: None } => f.write_str(
                "there is no default storage class; mark one as default, or set spec.storage.storageClassName",
            ),
            Self::VolumePending { claim } => write!(f, "waiting for volume claim {claim} to be bound"),
            Self::Terminating { object } => write!(f, "waiting for {object} to be gone"),
            Self::Template { set } => write!(f, "waiting for StatefulSet {set} to take the new pod template"),
            Self::Orphans { set } => write!(f, "waiting for StatefulSet {set} to take up the pods that run"),
            Self::MemberStarting { .. }
            | Self::Asking { .. }
            | Self::UnknownContract { .. }
            | Self::MemberBehind { .. }
            | Self::VolumeGrowing { .. }
            | Self::VolumeFull { .. }
            | Self::Compaction
            | Self::Downgrade { .. }
            | Self::Backup { .. }
            | Self::Restore { .. }
            | Self::User { .. }
            | Self::Recovery { .. }
            | Self::Unseen { .. } => self.fmt_unheard(f),
            // Not by how much: that changes all the time, and this text is written to status.
            Self::LearnerBehind { member } => {
                write!(f, "waiting for learner {member} to catch up with the leader")
            }
            Self::Quorum { change, missing } => {
                write!(f, "not safe to {change} while {} cannot be counted on", list(missing))
            }
            Self::NoQuorum { missing, blank, beyond_reach, error, cause, scale_back } => {
                fmt_no_quorum(f, missing, blank, error)?;
                cause.iter().try_for_each(|cause| write!(f, "; {cause}"))?;
                if let Some(needed) = beyond_reach {
                    write!(f, "; it takes {needed} members with data: {BRING_BACK}")?;
                }
                scale_back.as_ref().map_or(Ok(()), |back| write!(f, "; {back}"))
            }
            Self::Beside { former, until } => fmt_beside(f, former, *until),
            Self::Certificates { message, .. }
            | Self::RestoreSource { message, .. }
            | Self::Joining { message, .. }
            | Self::Fence { message, .. }
            | Self::Human { message, .. } => f.write_str(message),
        }
    }
}

fn fmt_backup(
    f: &mut fmt::Formatter<'_>,
    risk: Risk,
    backup: &str,
    schedule: &str,
    failure: Option<&str>,
) -> fmt::Result {
    let (next, now) = match risk {
        Risk::Sleep => ("sleep", "do not sleep"),
        Risk::Image => ("run another image", "keep their image"),
    };
    match failure {
        None => write!(f, "waiting for EtcdBackup {backup} to succeed before the members {next}"),
        Some(failure) => write!(
            f,
            "the members {now}, since EtcdBackup {backup} failed: {failure}; delete it to have it made again, or suspend \
             EtcdBackupSchedule {schedule} to do without it"
        ),
    }
}

fn fmt_beside(f: &mut fmt::Formatter<'_>, former: &[String], until: JoinUntil) -> fmt::Result {
    let former = list(former);
    match until {
        JoinUntil::Minority => write!(
            f,
            "the former members {former} need no vote of this EtcdCluster; set spec.bootstrap.join.until to Voters to have all \
             of its members vote"
        ),
        JoinUntil::Voters | JoinUntil::Alone => write!(
            f,
            "all members vote beside the former members {former}; set spec.bootstrap.join.until to Alone once no client uses \
             those any more"
        ),
    }
}

/// What helps where waiting does not.
const BRING_BACK: &str = "bring back their volumes, let the cluster go on from one member (an EtcdOperation of type \
    RecoverQuorum), or restore a backup into another EtcdCluster (spec.bootstrap.fromBackup)";

fn fmt_no_quorum(
    f: &mut fmt::Formatter<'_>,
    missing: &[String],
    blank: &[String],
    error: &str,
) -> fmt::Result {
    let missing = (!missing.is_empty()).then(|| format!("{} cannot be reached", list(missing)));
    let blank = match blank {
        [] => None,
        [one] => Some(format!("{one} has no usable data")),
        several => Some(format!("{} have no usable data", list(several))),
    };
    match (missing, blank) {
        (None, None) => f.write_str("no quorum: the members have no leader")?,
        (Some(why), None) | (None, Some(why)) => write!(f, "no quorum: {why}")?,
        (Some(missing), Some(blank)) => write!(f, "no quorum: {missing}, and {blank}")?,
    }
    write!(f, " ({error}); no member and no volume is removed while this lasts")
}

/// What a human may have done to the StatefulSet, and the command that undoes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScaleBack {
    /// Namespace of the set.
    pub namespace: String,
    /// The set.
    pub set: String,
    /// Pods it has to run so that every volume has one.
    pub replicas: u32,
}

impl fmt::Display for ScaleBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { namespace, set, replicas } = self;
        write!(
            f,
            "if StatefulSet {set} was scaled down by hand, scale it back: \
             kubectl -n {namespace} scale statefulset {set} --replicas={replicas}"
        )
    }
}

fn list(names: &[String]) -> String {
    match names {
        [] => "a member".to_owned(),
        [one] => one.clone(),
        [rest @ .., last] => format!("{} and {last}", rest.join(", ")),
    }
}
