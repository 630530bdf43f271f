//! How a cluster begins, exactly once: by a create ticket, or from a backup. One that is joined has begun before
//! ([`crate::adoption`]).
//!
//! ```text
//! no record -> begun (no grant) -> granted to one process or claim -> founded (log written) -> formed (seen serving)
//! ```
//! A process that was granted the creation writes the first log and serves no client before the founding is recorded and
//! confirmed to that very process. So a grant that came to nothing, by a crash or an emptied disk, can be given again to
//! the next process, and nothing can be created once a client may have been served.
//!
//! The record is written before what it allows, so a crash between two steps repeats a step and never skips
//! one. A record that is gone while volumes exist is not written anew on a guess: only a member that serves
//! under the expected cluster ID proves that the cluster was formed.

use crds::Reason;
use kvnode_contract::{MemberExit, MemberState, Nonce, Ticket, TicketKind, admission::Refusal};

use crate::action::{Action, Expect};
use crate::adoption;
use crate::facts::{Facts, Step};
use crate::hibernation;
use crate::identity::{Founding, Grant, IdentityRecord, Origin};
use crate::ids::{ClusterId, Ordinal};
use crate::limits;
use crate::observed::{IdentityView, PodView};
use crate::resources::RestoreFrom;
use crate::restore;
use crate::waiting::Waiting;

/// The ordinal that begins a cluster.
pub const SEED: Ordinal = Ordinal(0);

/// How far a cluster's beginning is; it decides which objects may exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Nothing may be created: leftovers of another cluster, or a damaged record.
    Blocked,
    /// Nothing is recorded yet; no pods and no volumes.
    New,
    /// The first volume is being filled from a backup; no StatefulSet.
    Restoring {
        /// What to restore, once there is a claim to restore to and no Job yet.
        job: Option<Box<RestoreFrom>>,
    },
    /// Pods run, the cluster is not known to serve yet.
    Seeding,
    /// The cluster was seen serving.
    Formed { cluster_id: ClusterId },
}

/// Where the beginning stands and what to do about it.
pub fn form(facts: &Facts<'_>) -> (Stage, Step) {
    if let Some(set) = &facts.observed.stateful_set
        && set.owner_uid.as_deref() != Some(facts.cluster.uid.as_str())
    {
        return human(
            Reason::ObjectNotOwned,
            format!(
                "StatefulSet {} exists and is not controlled by this cluster; if it is of a deleted cluster it will \
                 go by itself, else rename or delete it or use another cluster name",
                facts.names().stateful_set()
            ),
        );
    }
    if facts.cluster.takes_up_volumes()
        && facts.observed.stateful_set.is_none()
        && facts.observed.volumes.is_empty()
    {
        return no_volumes(facts);
    }
    match &facts.observed.identity {
        IdentityView::Malformed { error } => human(
            Reason::IdentityUnreadable,
            format!(
                "ConfigMap {} does not read ({error}); restore it from your copy, nothing is created until then",
                facts.names().identity()
            ),
        ),
        IdentityView::Absent => without_record(facts),
        IdentityView::Present { record, resource_version } if record.cluster_uid != facts.cluster.token => {
            if facts.observed.stateful_set.is_some() || !facts.observed.volumes.is_empty() {
                // Members that left a cluster to others have nothing to go on with.
                let has_left = matches!(record.origin(), Some(Origin::Joined { alone_since: None }));
                return leftovers(facts, (!has_left).then_some(record.cluster_uid.as_str()));
            }
            // The record lives as long as the volumes, and those are gone.
            let record = IdentityRecord::begun(&facts.cluster.token);
            (Stage::New, write(record, Expect::Version(resource_version.clone())))
        }
        IdentityView::Present { record, resource_version } => {
            with_record(facts, record, Expect::Version(resource_version.clone()))
        }
    }
}

fn human(reason: Reason, message: String) -> (Stage, Step) {
    (Stage::Blocked, Step::Wait(Waiting::Human { message, reason }))
}

fn write(record: IdentityRecord, expect: Expect) -> Step {
    Step::Act(Action::RecordIdentity { record: Box::new(record), expect })
}

/// To begin a cluster here would hide that the data which was to be taken up is elsewhere, or gone.
fn no_volumes(facts: &Facts<'_>) -> (Stage, Step) {
    let names = facts.names();
    human(
        Reason::VolumesMissing,
        format!(
            "spec.bootstrap.fromVolumes names a cluster of which no volume is here: claims of namespace {} called {}, {} \
             and so on; bring them back, or delete this EtcdCluster and create it without fromVolumes",
            names.namespace(),
            names.claim(0),
            names.claim(1),
        ),
    )
}

fn without_record(facts: &Facts<'_>) -> (Stage, Step) {
    let volumes = &facts.observed.volumes;
    if facts.observed.stateful_set.is_none() && volumes.is_empty() {
        let record = IdentityRecord::begun(&facts.cluster.token);
        return (Stage::New, write(record, Expect::Absent));
    }
    if proof_of_formation(facts) {
        let record = formed(facts, &IdentityRecord::begun(&facts.cluster.token));
        return (Stage::Seeding, write(record, Expect::Absent));
    }
    if facts.cluster.takes_up_volumes() {
        return taken_up(facts);
    }
    // Only a cluster that was formed sleeps, and only members that run can prove it.
    if hibernation::is_noted(facts) {
        return (Stage::Formed { cluster_id: facts.expected_cluster_id() }, Step::Rest);
    }
    if facts.observed.stateful_set.is_none() {
        return leftovers(facts, None);
    }
    human(
        Reason::IdentityUnreadable,
        format!(
            "ConfigMap {} is gone and no member answers that could prove the cluster exists; bring a member back \
             or restore the ConfigMap from your copy",
            facts.names().identity()
        ),
    )
}

/// Members start on the volumes, and none is created. That the volumes are of the UID which the user gave is recorded once
/// a member proves it by serving: the record decides to whom the volumes belong.
fn taken_up(facts: &Facts<'_>) -> (Stage, Step) {
    let foreign = facts.pods().filter(|pod| pod.exit == Some(MemberExit::ForeignVolume)).count();
    if foreign == 0 || foreign < facts.pods().count() {
        return (Stage::Formed { cluster_id: facts.expected_cluster_id() }, Step::Rest);
    }
    human(
        Reason::VolumesMissing,
        format!(
            "no volume is of the cluster that spec.bootstrap.fromVolumes.clusterUid names; the log of {} tells the UID of \
             the cluster that it has data of; delete this EtcdCluster, which deletes no volume, and create it with that UID",
            facts.names().pod(SEED.0)
        ),
    )
}

fn leftovers(facts: &Facts<'_>, uid: Option<&str>) -> (Stage, Step) {
    let names = facts.names();
    let mut claims: Vec<&str> = facts.observed.volumes.iter().map(|v| v.reference.name.as_str()).collect();
    claims.sort_unstable();
    // By name: a claim that lost its label is left over as well.
    let take_up = uid.map_or_else(String::new, |uid| {
        format!("go on with it by spec.bootstrap.fromVolumes.clusterUid {uid}, or ")
    });
    let uid = uid.unwrap_or("unknown");
    let (volumes, delete_claims) = if claims.is_empty() {
        ("no volume".to_owned(), String::new())
    } else {
        let delete = format!(" && kubectl -n {} delete pvc {}", names.namespace(), claims.join(" "));
        (format!("volume claims {}", claims.join(", ")), delete)
    };
    human(
        Reason::LeftoverIdentity,
        format!(
            "a former cluster {} (UID {uid}) left ConfigMap {} and {volumes}; {take_up}use another name, or, if that \
             data is not needed: kubectl -n {} delete configmap/{} --ignore-not-found{delete_claims}",
            names.cluster(),
            names.identity(),
            names.namespace(),
            names.identity(),
        ),
    )
}

fn with_record(facts: &Facts<'_>, record: &IdentityRecord, expect: Expect) -> (Stage, Step) {
    if let (Some(grant), Some(_)) = (&record.grant, record.formed_at) {
        return (Stage::Formed { cluster_id: grant.cluster_id }, Step::Rest);
    }
    if proof_of_formation(facts) {
        return (Stage::Seeding, write(formed(facts, record), expect));
    }
    if facts.cluster.takes_up_volumes() {
        return human(
            Reason::VolumesMissing,
            format!(
                "ConfigMap {} says that the cluster which spec.bootstrap.fromVolumes names never served, so there is no \
                 data to take up; delete this EtcdCluster and create it without fromVolumes",
                facts.names().identity()
            ),
        );
    }
    if let Some(serving) = facts.serving(SEED).filter(|s| s.cluster_id != facts.expected_cluster_id()) {
        return (Stage::Blocked, Step::Wait(foreign_seed(facts, serving.cluster_id)));
    }
    if let Some(join) = facts.company() {
        return adoption::begin(facts, join, expect);
    }
    match (&record.grant, &facts.cluster.spec.bootstrap) {
        (Some(Grant { origin: Origin::Restored { .. }, .. }), _) | (None, Some(_)) => {
            restore::step(facts, record, expect)
        }
        _ => (Stage::Seeding, create(facts, record, expect)),
    }
}

/// True if a member serves under the cluster ID that only this object's UID yields. It was admitted then, with or without a
/// leader.
fn proof_of_formation(facts: &Facts<'_>) -> bool {
    let expected = facts.expected_cluster_id();
    facts.all_serving().any(|(_, member)| member.cluster_id == expected)
}

fn formed(facts: &Facts<'_>, record: &IdentityRecord) -> IdentityRecord {
    IdentityRecord { formed_at: Some(facts.observed.now), ..granted(facts, record) }
}

/// The record with its grant; one that was lost is written anew from what the first member proves.
fn granted(facts: &Facts<'_>, record: &IdentityRecord) -> IdentityRecord {
    let claim_uid = facts.volume(SEED).map(|v| v.reference.uid.clone()).unwrap_or_default();
    let origin = match facts.company() {
        Some(_) => Origin::Joined { alone_since: None },
        None => Origin::Observed { claim_uid },
    };
    let grant = record.grant.clone().unwrap_or_else(|| grant(facts, origin));
    IdentityRecord { grant: Some(grant), ..record.clone() }
}

/// Permission to begin the cluster, given now.
pub(crate) fn grant(facts: &Facts<'_>, origin: Origin) -> Grant {
    Grant {
        cluster_id: facts.expected_cluster_id(),
        seed_member_id: facts.seed_member_id(),
        origin,
        at: facts.observed.now,
    }
}

fn create(facts: &Facts<'_>, record: &IdentityRecord, expect: Expect) -> Step {
    let (Some(pod), Some(volume)) = (facts.pod(SEED), facts.volume(SEED)) else {
        return Step::Wait(facts.wait_for_pod(SEED));
    };
    match facts.reported(SEED) {
        Some((nonce, MemberState::Awaiting { refused })) => match (&record.founding, refused) {
            (Some(_), _) => Step::Wait(seed_lost(facts)),
            (None, Some(Refusal::ClusterExists)) => Step::Wait(exists_already(facts)),
            (None, _) => give_grant(facts, record, pod, volume.reference.uid.clone(), nonce, expect),
        },
        Some((nonce, MemberState::Founded { cluster, member, .. })) => {
            if *cluster != facts.expected_cluster_id() || *member != facts.seed_member_id() {
                return Step::Wait(foreign_seed(facts, *cluster));
            }
            confirm(facts, record, pod, nonce, expect)
        }
        _ => Step::Wait(facts.wait_for_pod(SEED)),
    }
}

/// Lets the process that waits create the cluster. A process that was let before it never served a client, since that
/// takes a confirmation, which is recorded first. The record names the process, so that each grant changes it: an operator with
/// an older view fails to write it, and gives no ticket.
fn give_grant(
    facts: &Facts<'_>,
    record: &IdentityRecord,
    pod: &PodView,
    claim_uid: String,
    nonce: &Nonce,
    expect: Expect,
) -> Step {
    let granted = matches!(
        record.grant.as_ref().map(|grant| &grant.origin),
        Some(Origin::Created { nonce: granted, .. }) if granted == nonce
    );
    if granted && holds(pod, nonce, &TicketKind::Create) {
        return until_seen(facts, pod);
    }
    let origin = Origin::Created { pod_uid: pod.reference.uid.clone(), claim_uid, nonce: nonce.clone() };
    let record =
        IdentityRecord { grant: Some(grant(facts, origin)), ..IdentityRecord::begun(&facts.cluster.token) };
    admit(facts, record, pod, nonce, TicketKind::Create, expect)
}

/// Lets the process that wrote the first log serve it. The record says so first, and names the process.
fn confirm(facts: &Facts<'_>, record: &IdentityRecord, pod: &PodView, nonce: &Nonce, expect: Expect) -> Step {
    let recorded = record.founding.as_ref().is_some_and(|founding| founding.nonce == *nonce);
    if recorded && holds(pod, nonce, &TicketKind::Confirm) {
        return until_seen(facts, pod);
    }
    let founding = Founding { at: facts.observed.now, nonce: nonce.clone() };
    let record = IdentityRecord { founding: Some(founding), ..granted(facts, record) };
    admit(facts, record, pod, nonce, TicketKind::Confirm, expect)
}

/// Records what the seed's process is allowed, and tells that process by a ticket.
fn admit(
    facts: &Facts<'_>,
    record: IdentityRecord,
    pod: &PodView,
    nonce: &Nonce,
    kind: TicketKind,
    expect: Expect,
) -> Step {
    let ticket = Ticket::new(&facts.cluster.token, nonce.clone(), facts.seed_member_id(), kind);
    Step::Act(Action::Admit {
        record: Box::new(record),
        expect,
        pod: pod.reference.clone(),
        ticket: Box::new(ticket),
    })
}

/// True if a process was given a ticket of this kind.
pub(crate) fn holds(pod: &PodView, nonce: &Nonce, kind: &TicketKind) -> bool {
    pod.ticket.as_ref().is_some_and(|ticket| ticket.nonce == *nonce && ticket.kind == *kind)
}

/// Waits until the process in a pod has seen its ticket.
pub(crate) fn until_seen(facts: &Facts<'_>, pod: &PodView) -> Step {
    if facts.seconds_since(pod.ticket_given_at) >= limits::TICKET_PATIENCE_SECONDS {
        return Step::Act(Action::ShowTicket { pod: pod.reference.clone() });
    }
    Step::Wait(Waiting::MemberStarting { member: pod.reference.name.clone(), error: None })
}

fn exists_already(facts: &Facts<'_>) -> Waiting {
    Waiting::Human {
        reason: Reason::SeedVolumeLost,
        message: format!(
            "{} does not create the cluster, since another pod has data of it already; ConfigMap {} does not say so: \
             restore it from your copy",
            facts.names().pod(SEED.0),
            facts.names().identity()
        ),
    }
}

fn foreign_seed(facts: &Facts<'_>, found: ClusterId) -> Waiting {
    Waiting::Human {
        reason: Reason::ClusterIdMismatch,
        message: format!(
            "{} has cluster ID {found}, expected {}; its volume is not this cluster's",
            facts.names().pod(SEED.0),
            facts.expected_cluster_id()
        ),
    }
}

/// The first volume is gone before anything else holds the data.
pub(crate) fn seed_lost(facts: &Facts<'_>) -> Waiting {
    Waiting::Human {
        reason: Reason::SeedVolumeLost,
        message: format!(
            "volume claim {} was replaced or emptied after the cluster had begun on it, and no other volume holds its \
             data; creating the cluster a second time could hide lost writes. Delete this EtcdCluster and ConfigMap {}, \
             then create it again, from a backup if there is one",
            facts.names().claim(SEED.0),
            facts.names().identity()
        ),
    }
}

/// Why a cluster that served cannot come back by waiting, if no volume has its data any more.
pub(crate) fn data_lost(facts: &Facts<'_>) -> Option<Waiting> {
    let replicas = facts.observed.stateful_set.as_ref()?.replicas;
    if replicas == 0 || !(0..replicas).map(Ordinal).all(|ordinal| facts.lost_its_data(ordinal)) {
        return None;
    }
    let claims: Vec<String> = (0..replicas).map(|ordinal| facts.names().claim(ordinal)).collect();
    let copy = if replicas == 1 { "the only copy" } else { "every copy" };
    Some(Waiting::Human {
        reason: Reason::SeedVolumeLost,
        message: format!(
            "{copy} of the data is gone: what was on volume claim {} was emptied, replaced or damaged. Restore a backup into \
             another EtcdCluster (spec.bootstrap.fromBackup). Or, if the former volume still exists, delete this EtcdCluster, \
             bind the claim to that volume, and create the EtcdCluster again with spec.bootstrap.fromVolumes.clusterUid {}",
            claims.join(", "),
            facts.cluster.token
        ),
    })
}
