//! Everything a decision about one cluster may depend on, as plain values.
//!
//! The shell fills an [`Observed`] from its watch caches and from the members; `plan_cluster` reads nothing
//! else. The `from_*` functions turn Kubernetes objects into the few facts that matter. Read next: `members`.

mod claims;
mod members;
mod nodes;
mod objects;
mod refusal;

use std::collections::{BTreeMap, BTreeSet};

use crds::cert_manager::Certificate;
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdUser};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kvnode_contract::CertificatesInUse;

pub use claims::{ClaimRef, Resize, VolumePhase, VolumeView};
pub use members::{
    ClusterView, KeyHash, Member, MemberAnswer, MemberList, PasswordAnswer, ReadAnswer, ServingMember,
    authentication, electorate, quorum, serving_members,
};
pub use nodes::NodeState;
pub use objects::{
    ContainerState, JobActivity, JobOutcome, JobView, PodPhase, PodRef, PodTrouble, PodView, StatefulSetView,
    has_finalizer, load_balancer, owner_uid,
};
pub use refusal::Refusal;

use crate::failures::Failures;
use crate::identity::IdentityRecord;
use crate::ids::{MemberId, Ordinal};
use crate::reading::Reading;
use crate::version::Version;

/// To which stores a Job may send a bearer token: its receiver may use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenEndpoints {
    /// To the cloud that the token is of, over TLS.
    CloudsOnly,
    /// To any endpoint that a spec names.
    Any,
}

/// What the operator was installed with; the same for all clusters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Image of the members unless the cluster names another, or another version.
    pub member_image: String,
    /// Version of etcd that this image stands for.
    pub member_version: Version,
    /// Images for clusters that name another version.
    pub member_images: BTreeMap<Version, String>,
    /// Image of this operator, which backup and restore Jobs run.
    pub operator_image: String,
    /// `imagePullPolicy` of the members; `None` leaves it to Kubernetes.
    pub member_image_pull_policy: Option<String>,
    /// `imagePullPolicy` of the operator's image in Jobs; `None` leaves it to Kubernetes.
    pub operator_image_pull_policy: Option<String>,
    /// DNS suffix of the Kubernetes cluster, usually `cluster.local`.
    pub dns_domain: String,
    /// To which stores Jobs may send bearer tokens.
    pub token_endpoints: TokenEndpoints,
    /// Which pods are the operator's, for the members' network policy.
    pub operator_peer: OperatorPeer,
}

impl Settings {
    /// The image for a version, if there is one.
    pub fn image_of(&self, version: Version) -> Option<&String> {
        if version == self.member_version {
            Some(&self.member_image)
        } else {
            self.member_images.get(&version)
        }
    }

    /// All versions that there is an image for, the oldest first.
    pub fn versions(&self) -> BTreeSet<Version> {
        self.member_images.keys().copied().chain([self.member_version]).collect()
    }
}

/// How a network policy tells the operator's pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatorPeer {
    /// Namespace they run in.
    pub namespace: String,
    /// Labels they have; without any, all pods of the namespace are meant.
    pub labels: BTreeMap<String, String>,
}

/// The identity ConfigMap as found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a pass has one, and nearly every one is a record")]
pub enum IdentityView {
    /// There is none.
    Absent,
    /// It is there and reads well.
    Present {
        record: IdentityRecord,
        /// Its resourceVersion, for a compare-and-swap write.
        resource_version: String,
    },
    /// It is there and does not read: nothing may be decided on a guess.
    Malformed { error: String },
}

impl IdentityView {
    /// What the record says, if it reads.
    pub fn record(&self) -> Option<&IdentityRecord> {
        match self {
            Self::Present { record, .. } => Some(record),
            Self::Absent | Self::Malformed { .. } => None,
        }
    }
}

/// Whether a storage class can be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageClassView {
    /// The named class exists, or none was named and there is a default.
    Usable,
    /// The named class does not exist.
    Missing { name: String },
    /// None was named and there is no default class.
    NoDefault,
    /// Not looked up, or not readable.
    Unknown,
}

/// All facts about one cluster at one moment.
#[derive(Clone, Debug)]
pub struct Observed {
    pub now: Timestamp,
    pub settings: Settings,
    /// The object with its spec and last status. Status is only read to keep transition times and to notice
    /// transitions, never to decide.
    pub cluster: EtcdCluster,
    /// The namespace is being deleted, and everything in it.
    pub namespace_terminating: bool,
    /// ConfigMap `<cluster>-identity`.
    pub identity: IdentityView,
    /// StatefulSet `<cluster>`.
    pub stateful_set: Option<StatefulSetView>,
    /// Pods with the cluster's label.
    pub pods: Vec<PodView>,
    /// The state of each pod's node. A pod without an entry is on an ordinary one.
    pub nodes: BTreeMap<Ordinal, NodeState>,
    /// Why the pods that lack cannot be created, as the controller of StatefulSets says. If none lacks, nothing is asked.
    pub refusal: Reading<Option<Refusal>>,
    /// Volume claims with the cluster's label or a name `data-<cluster>-<n>`.
    pub volumes: Vec<VolumeView>,
    /// Secrets the cluster may need, by name: all that `wanted_secrets` lists. A name without an entry does not exist.
    pub secrets: BTreeMap<String, Secret>,
    /// The restore Job, if it exists.
    pub restore_job: Option<JobView>,
    /// Whether the storage class of the spec can be used.
    pub storage_class: StorageClassView,
    /// Names of the storage classes that let no volume grow.
    pub fixed_classes: Vec<String>,
    /// The member list, asked of voters in turn (linearizable).
    pub members: Reading<MemberList>,
    /// Each pod's own answer.
    pub answers: BTreeMap<Ordinal, Reading<MemberAnswer>>,
    /// The certificates that each pod's process uses, by its own word. It says so without TLS, so also where no certificate is
    /// good any more.
    pub certificates: BTreeMap<Ordinal, CertificatesInUse>,
    /// What cert-manager was asked for; asked only where `spec.tls` names an issuer.
    pub requested: Reading<Vec<Certificate>>,
    /// What the members of the cluster that is joined say, by endpoint. None is asked once they have left.
    pub former: BTreeMap<String, Reading<ServingMember>>,
    /// Members for which the CORRUPT alarm stands: their data differs from most others'. The ID 0 stands for all of them:
    /// they differ, and no majority says who is right.
    pub corrupt: Vec<MemberId>,
    /// Members for which the NOSPACE alarm stands: they found their quota full, and all members refuse writes.
    pub no_space: Reading<Vec<MemberId>>,
    /// Hashes of the members' keys, all at one revision. They are asked for only where [`crate::compares_keys`] says so.
    pub hashes: BTreeMap<Ordinal, KeyHash>,
    /// A linearizable read through the cluster, begun in this pass.
    pub linearizable_read: Reading<ReadAnswer>,
    /// Backups of this namespace that name this cluster, and the one `bootstrap` names.
    pub backups: Vec<EtcdBackup>,
    /// Schedules of this namespace that name this cluster.
    pub schedules: Vec<EtcdBackupSchedule>,
    /// Users of this namespace that name this cluster.
    pub users: Vec<EtcdUser>,
    /// Whether the members take the password that the spec gives to root. They are asked while authentication is on.
    pub root_password: Option<PasswordAnswer>,
    /// The cluster whose update has to be done before that of this one begins, in words that may follow its kind.
    pub update_ahead: Option<String>,
    /// Names and addresses of the load balancer of the client Service, if it has one.
    pub load_balancer: Vec<String>,
    /// The copy of [`StatefulSetView::remembered`] that the members' Service holds.
    pub remembered_copy: Option<String>,
    /// What failed lately.
    pub failures: Failures,
}

impl Observed {
    /// What the StatefulSet remembers of the members' template, or did remember before it was deleted.
    pub fn remembered(&self) -> Option<&str> {
        self.stateful_set.as_ref().map_or(&self.remembered_copy, |set| &set.remembered).as_deref()
    }
}
