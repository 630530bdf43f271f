//! How members take the place of those of a cluster that serves already, and how they leave it again.
//!
//! ```text
//! found fit -> on record, with its ID -> the members join and vote, as any that lack -> leadership moves to them
//!           -> former members are removed, one at a time -> on record that they have left: a cluster like any other
//! ```
//! The members join by the rules that hold for every cluster ([`crate::membership`]). What is decided here is whether to begin,
//! how far to go, and what comes after. Former members are asked by the endpoints of the spec: each one that is removed has to
//! leave a quorum of voters behind that work and have caught up.
//!
//! If the `EtcdCluster` is deleted meanwhile, its members leave the cluster to the former ones. A finalizer holds it until then.

use crds::bootstrap::{JoinSource, JoinUntil};
use crds::names::{JOINED_FINALIZER, host_of};
use crds::{EtcdCluster, Reason};

use crate::action::{Action, Expect, RemovalReason};
use crate::facts::{Facts, Step};
use crate::formation::Stage;
use crate::identity::{Grant, IdentityRecord, Origin};
use crate::ids::{ClusterId, MemberId, Ordinal};
use crate::limits;
use crate::membership::{self, Keep};
use crate::observed::{ClusterView, IdentityView, Member, has_finalizer, quorum};
use crate::reading::Reading;
use crate::version::Version;
use crate::waiting::Waiting;

/// The cluster that the members join, until its former members have left. Only then are its endpoints asked.
pub fn company<'a>(cluster: &'a EtcdCluster, identity: &IdentityView) -> Option<&'a JoinSource> {
    let origin = identity.record().and_then(IdentityRecord::origin);
    let is_alone = matches!(origin, Some(Origin::Joined { alone_since: Some(_) }));
    cluster.spec.joined().filter(|_| !is_alone)
}

/// Puts the cluster on record if its members can take the place of all that it has. Nothing of it is changed before.
pub(crate) fn begin(facts: &Facts<'_>, join: &JoinSource, expect: Expect) -> (Stage, Step) {
    let step = match fit(facts, join) {
        Ok(cluster_id) => {
            let at = facts.observed.now;
            let origin = Origin::Joined { alone_since: None };
            let grant = Grant { cluster_id, seed_member_id: MemberId::NONE, origin, at };
            let begun = IdentityRecord::begun(&facts.cluster.token);
            let record = IdentityRecord { grant: Some(grant), formed_at: Some(at), ..begun };
            Step::Act(Action::RecordIdentity { record: Box::new(record), expect })
        }
        Err((reason, message)) => Step::Wait(Waiting::Joining { message, reason }),
    };
    (Stage::New, step)
}

type Unfit = (Reason, String);

fn refused(message: String) -> Unfit {
    (Reason::JoinRefused, message)
}

/// The ID of the cluster, or what keeps it from being joined.
fn fit(facts: &Facts<'_>, join: &JoinSource) -> Result<ClusterId, Unfit> {
    let secret = &join.client_secret_ref.name;
    if !facts.observed.secrets.contains_key(secret) {
        let message = format!(
            "Secret {secret} (spec.bootstrap.join.clientSecretRef) does not exist; create it with the keys ca.crt, tls.crt \
             and tls.key"
        );
        return Err((Reason::SecretMissing, message));
    }
    let silent = facts.observed.former.iter().find_map(|(endpoint, said)| Some((endpoint, said.error()?)));
    if let Some((endpoint, error)) = silent {
        return Err(refused(format!(
            "the cluster to join has to be whole, and {endpoint} does not answer: {error}"
        )));
    }
    let list = match &facts.observed.members {
        Reading::Fresh(list) => list,
        Reading::Unreachable { error } => {
            return Err(refused(format!("the cluster to join does not tell who its members are: {error}")));
        }
    };
    let view = ClusterView::new(list, facts.names());
    if view.foreign.len() != join.endpoints.len() {
        return Err(refused(format!(
            "the cluster to join has {} members, and spec.bootstrap.join.endpoints names {}; name each of them once",
            view.foreign.len(),
            join.endpoints.len()
        )));
    }
    view.foreign.iter().try_for_each(|member| replaceable(facts, join, member))?;
    Ok(list.cluster_id)
}

/// Whether a former member can be asked, can speak with ours, and has no more data than they take.
fn replaceable(facts: &Facts<'_>, join: &JoinSource, member: &Member) -> Result<(), Unfit> {
    let name = &member.name;
    if facts.names().ordinal_of_pod(name).is_some() {
        return Err(refused(format!(
            "a member of the cluster to join is called {name}, as one of this EtcdCluster would be; delete it and create it \
             under another name"
        )));
    }
    let Some(said) = facts.said_by(None, member) else {
        return Err(refused(format!(
            "member {name} answers at none of spec.bootstrap.join.endpoints; delete this EtcdCluster and create it with the \
             client URL of each member"
        )));
    };
    let hosts: Vec<_> = join.endpoints.iter().filter_map(|url| host_of(url)).collect();
    let is_known = |url: &String| host_of(url).is_some_and(|host| hosts.contains(&host));
    if !member.peer_urls.iter().all(is_known) {
        return Err(refused(format!(
            "member {name} has the peer URL {}; it has to begin with https:// and to have the host of one of \
             spec.bootstrap.join.endpoints",
            member.peer_urls.join(", ")
        )));
    }
    let minor = Version::read(&said.version).map(|version| version.to_string()).unwrap_or_default();
    if !limits::JOINED_VERSIONS.contains(&minor.as_str()) {
        let known = limits::JOINED_VERSIONS.join(" or ");
        return Err(refused(format!(
            "member {name} has version {}; bring the cluster to {known} first",
            said.version
        )));
    }
    let options = facts.cluster.spec.options.as_ref();
    let own = options.and_then(|options| u64::try_from(options.quota_backend_bytes?).ok());
    let (own, needed) = (own.unwrap_or(limits::QUOTA_BYTES), said.quota_bytes.unwrap_or(said.size_bytes));
    if own < needed {
        return Err(refused(format!(
            "member {name} takes up to {needed} bytes of data and those of this EtcdCluster {own}, at which they would stop \
             the writes of all; set spec.options.quotaBackendBytes to {needed}"
        )));
    }
    Ok(())
}

/// Puts on record that the last former member has left, however well ours are: from then on no other member has the data. Until
/// then the object stays, if it is deleted, for as long as its members are in a cluster with others.
pub(crate) fn hold(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    match (facts.company().is_some(), is_held(facts)) {
        (true, _) if view.foreign.is_empty() => alone(facts),
        (true, false) => Step::Act(Action::HoldDeletion),
        (false, true) => Step::Act(Action::AllowDeletion),
        (true, true) | (false, false) => Step::Rest,
    }
}

fn is_held(facts: &Facts<'_>) -> bool {
    has_finalizer(&facts.observed.cluster.metadata, JOINED_FINALIZER)
}

/// True if a learner may vote that has caught up.
pub(crate) fn may_vote(facts: &Facts<'_>, view: &ClusterView<'_>) -> bool {
    let is_limited = facts.company().is_some_and(|join| join.until == JoinUntil::Minority);
    let former = view.electors().filter(|(o, member)| o.is_none() && facts.participates(*o, member));
    !is_limited || former.count() >= quorum(view.voter_count() + 1)
}

/// The next step once the members vote, as far as they are to, and are well.
pub(crate) fn next(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let Some(join) = facts.company() else { return Step::Rest };
    let leader = facts.leading().map(|(_, leader)| leader.member_id);
    // The leader comes last, so that leadership moves once.
    let goes = view.foreign.iter().copied().max_by_key(|m| (Some(m.id) != leader, m.name.as_str()));
    match (goes, join.until) {
        (None, _) => Step::Rest,
        (Some(member), JoinUntil::Alone) => {
            membership::remove(facts, view, (None, member), RemovalReason::Former, Keep::BelowTarget)
        }
        (Some(_), until) => {
            let former = view.foreign.iter().map(|member| facts.name_of(None, member.id)).collect();
            Step::Wait(Waiting::Beside { former, until })
        }
    }
}

fn alone(facts: &Facts<'_>) -> Step {
    let IdentityView::Present { record, resource_version } = &facts.observed.identity else {
        return Step::Rest;
    };
    let origin = Origin::Joined { alone_since: Some(facts.observed.now) };
    let grant = record.grant.clone().map(|grant| Grant { origin, ..grant });
    let record = Box::new(IdentityRecord { grant, ..record.clone() });
    Step::Act(Action::RecordIdentity { record, expect: Expect::Version(resource_version.clone()) })
}

/// Who does not answer while no member speaks for the cluster. Pods without data are not missed: former members have it.
pub(crate) fn no_quorum(facts: &Facts<'_>, error: &str) -> Waiting {
    let is_silent = |ordinal: &Ordinal| facts.serving(*ordinal).is_none() && !facts.lost_its_data(*ordinal);
    let ours = (0..facts.target()).map(Ordinal).filter(is_silent).map(|ordinal| facts.names().pod(ordinal.0));
    let former = facts.observed.former.iter().filter(|(_, said)| said.fresh().is_none());
    Waiting::NoQuorum {
        missing: former.map(|(endpoint, _)| endpoint.clone()).chain(ours).collect(),
        blank: Vec::new(),
        beyond_reach: None,
        error: error.to_owned(),
        cause: None,
        scale_back: None,
    }
}

/// What to do before an object goes that was deleted while its members are in a cluster with others. `None`: nothing.
pub(crate) fn leave(facts: &Facts<'_>) -> Option<Step> {
    if facts.observed.cluster.metadata.deletion_timestamp.is_none() || !is_held(facts) {
        return None;
    }
    if facts.company().is_none() {
        return Some(Step::Act(Action::AllowDeletion));
    }
    let list = match &facts.observed.members {
        Reading::Fresh(list) => list,
        // What quorum lacks went with the namespace, and nothing brings it back.
        Reading::Unreachable { .. } if facts.observed.namespace_terminating => {
            return Some(Step::Act(Action::AllowDeletion));
        }
        Reading::Unreachable { error } => return Some(Step::Wait(cannot_leave(error))),
    };
    let view = ClusterView::new(list, facts.names());
    let former: Vec<_> = view.electors().filter(|(ordinal, _)| ordinal.is_none()).collect();
    if view.placed.is_empty() {
        return Some(Step::Act(Action::AllowDeletion));
    }
    // Then the volumes of ours have all the data, and the record says so to who takes them up.
    if former.is_empty() {
        return Some(alone(facts).or_else(|| Step::Act(Action::AllowDeletion)));
    }
    let missing = former.iter().filter(|(ordinal, member)| !facts.participates(*ordinal, member));
    let missing: Vec<String> = missing.map(|(ordinal, member)| facts.name_of(*ordinal, member.id)).collect();
    if former.len() - missing.len() < quorum(former.len()) {
        let mut answers = facts.observed.former.iter();
        let silent = answers.find_map(|(endpoint, said)| Some(format!("{endpoint}: {}", said.error()?)));
        let why = silent.unwrap_or_else(|| format!("{} cannot be counted on", missing.join(", ")));
        return Some(Step::Wait(cannot_leave(&why)));
    }
    let ours = view.placed.clone();
    Some(membership::remove_one_of(facts, &view, ours, RemovalReason::Leaves, Keep::Former))
}

fn cannot_leave(error: &str) -> Waiting {
    let message = format!(
        "the members cannot leave the cluster that they joined before its former members are a quorum without them ({error}); \
         bring those back or, if the data is not needed, remove the finalizer {JOINED_FINALIZER} from this EtcdCluster"
    );
    Waiting::Joining { message, reason: Reason::WaitingForQuorum }
}
