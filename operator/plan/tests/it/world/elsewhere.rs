//! A cluster of etcd that was there before: its members run elsewhere, and ours take their place.

use crds::bootstrap::JoinUntil;
use serde_json::json;

use super::*;

/// A member that is none of our pods.
#[derive(Clone, Debug)]
pub struct Elsewhere {
    /// Its client URL.
    pub endpoint: String,
    /// It takes part.
    pub works: bool,
}

impl World {
    /// So many members serve elsewhere, and `replicas` of ours are to take their place.
    pub fn joining(replicas: i32, members: u64) -> Self {
        let url = |number: u64, port: u16| format!("https://etcd-{number}.etcd.old.svc:{port}");
        let secret = |name: &str| json!({"name": name});
        let endpoints: Vec<String> = (0..members).map(|number| url(number, 2379)).collect();
        let spec = json!({
            "replicas": replicas,
            "tls": {"provided": {
                "serverSecretRef": secret("server"),
                "clientSecretRef": secret("client"),
                "operatorSecretRef": secret("operator"),
                "peerSecretRef": secret("peer"),
            }},
            "bootstrap": {"join": {"endpoints": endpoints, "clientSecretRef": secret("old")}},
        });
        let mut world = Self::new(serde_json::from_value(spec).unwrap());
        world.secrets.insert("old".to_owned(), Secret::default());
        for (number, endpoint) in (0..).zip(endpoints) {
            let (id, name) = (MemberId(0xe0 + number), format!("etcd-{number}"));
            world.members.push(Member { id, name, peer_urls: vec![url(number, 2380)], is_learner: false });
            world.elsewhere.insert(id, Elsewhere { endpoint, works: true });
        }
        // It has data that a learner takes a moment to get.
        (world.cluster_id, world.log) = (Some(ClusterId(0xe7cd)), 9000);
        world.elect();
        world
    }

    /// A user says how far our members are to go.
    pub fn go_on(&mut self, until: JoinUntil) {
        let bootstrap = self.cluster.spec.bootstrap.as_mut().expect("a cluster that joins");
        bootstrap.join.as_mut().expect("a cluster that joins").until = until;
    }

    /// Members that run elsewhere, and are still in the cluster.
    pub fn members_elsewhere(&self) -> Vec<&Member> {
        self.members.iter().filter(|member| self.elsewhere.contains_key(&member.id)).collect()
    }

    pub fn fail_elsewhere(&mut self, number: u64) {
        self.elsewhere.get_mut(&MemberId(0xe0 + number)).expect("a member elsewhere").works = false;
        self.elect();
    }

    pub fn mend_elsewhere(&mut self) {
        self.elsewhere.values_mut().for_each(|elsewhere| elsewhere.works = true);
        self.elect();
    }

    /// What they answer, by endpoint. One that was removed has ended.
    pub(super) fn said_elsewhere(&self) -> BTreeMap<String, Reading<ServingMember>> {
        let said = |(id, elsewhere): (&MemberId, &Elsewhere)| {
            let is_member = self.members.iter().any(|member| member.id == *id);
            let answer = match elsewhere.works && is_member {
                true => Reading::Fresh(self.serving_elsewhere(*id)),
                false => Reading::Unreachable { error: "connection refused".to_owned() },
            };
            (elsewhere.endpoint.clone(), answer)
        };
        self.elsewhere.iter().map(said).collect()
    }

    fn serving_elsewhere(&self, member_id: MemberId) -> ServingMember {
        ServingMember {
            member_id,
            cluster_id: self.cluster_id.expect("a cluster"),
            leader: self.leader,
            raft_term: self.term,
            voters: Some(self.voter_ids()),
            process: None,
            raft_index: self.log,
            raft_applied_index: self.log,
            is_learner: false,
            version: "3.6.4".into(),
            storage: None,
            downgrade: None,
            errors: Vec::new(),
            revision: 1,
            size_bytes: 1 << 20,
            quota_bytes: Some(2 << 30),
            room: None,
            history: None,
            log: None,
            authentication: None,
        }
    }

    /// Nothing holds the EtcdCluster any more.
    pub(super) fn check_parting(&self) {
        let former = self.members_elsewhere().len();
        assert!(
            former == 0 || former == self.members.len(),
            "no member is left behind in a cluster of others"
        );
    }

    /// A member that was there before is removed.
    pub(super) fn check_dismissal(&self, id: MemberId) {
        let voters: Vec<&Member> = self.voters().into_iter().filter(|member| member.id != id).collect();
        let votes = |ordinal: &u32| voters.iter().any(|m| m.ordinal(self.names()) == Some(Ordinal(*ordinal)));
        let target = u32::try_from(self.cluster.spec.replicas).unwrap();
        assert!((0..target).all(|ordinal| votes(&ordinal)), "all of ours vote before one of the others goes");
        let current = voters.iter().filter(|member| self.is_current(member)).count();
        assert!(current >= quorum(voters.len()), "those that stay serve at once");
    }
}
