//! Faults of pods, disks and nodes, and what users do.

use crds::cluster::DeletionPolicy;

use super::*;

impl World {
    /// Clients write much: a quorum has it at once, the others get it by and by.
    pub fn write_entries(&mut self, entries: u64) {
        let Some(leader) = self.leader.filter(|_| self.has_quorum()) else { return };
        self.log += entries;
        let mut voters: Vec<Member> = self.voters().into_iter().filter(|m| self.alive(m)).cloned().collect();
        voters.sort_by_key(|m| (m.id != leader, !self.is_current(m), m.id));
        let needed = quorum(self.voters().len());
        for ordinal in voters.iter().take(needed).filter_map(|m| self.ordinal_of(m)).collect::<Vec<_>>() {
            if let Some(pod) = self.pods.get_mut(&ordinal) {
                pod.applied = self.log;
            }
            if let Some(data) = self.volumes.get_mut(&ordinal).and_then(|v| v.data.as_mut()) {
                data.last = self.log;
                self.acknowledged.insert(data.member, self.log);
            }
        }
    }

    pub fn kill(&mut self, ordinal: u32) {
        if let Some(pod) = self.pods.get_mut(&ordinal) {
            pod.gone_in.get_or_insert(1);
        }
        self.elect();
    }

    /// The volume of an ordinal is blank from now on, and its pod is made anew.
    pub fn wipe(&mut self, ordinal: u32) {
        self.blank(ordinal);
        self.kill(ordinal);
    }

    /// The volume of an ordinal is blank from now on, and its process starts again in the same pod, beside the ticket
    /// that is still there.
    pub fn wipe_in_place(&mut self, ordinal: u32) {
        self.blank(ordinal);
        self.restart_process(ordinal);
    }

    /// The container starts again in the same pod.
    pub fn restart_process(&mut self, ordinal: u32) {
        let nonce = self.next_nonce();
        if let Some(pod) = self.pods.get_mut(&ordinal) {
            pod.nonce = nonce;
            pod.declined = false;
            pod.starts_in = 1;
            pod.applied = 0;
            pod.asks_for = Some(0);
        }
        self.elect();
    }

    /// The volume of an ordinal is the oldest copy of itself that there is, in the same pod.
    pub fn set_back(&mut self, ordinal: u32) {
        if let Some(volume) = self.volumes.get_mut(&ordinal).filter(|volume| volume.copy.is_some()) {
            volume.data.clone_from(&volume.copy);
            volume.lost = false;
        }
        self.restart_process(ordinal);
    }

    /// The disk of the next member after an ordinal; after the highest comes the lowest.
    pub fn next_disk(&self, ordinal: u32) -> Option<&Data> {
        let volumes = self.volumes.range(ordinal + 1..).chain(self.volumes.range(..ordinal));
        let mut disks = volumes.filter_map(|(at, volume)| Some((at, volume.data.as_ref()?)));
        disks.find(|(at, data)| data.home == **at).map(|(_, data)| data)
    }

    /// The volume of an ordinal becomes a copy of the next member's disk, in the same pod.
    pub fn copy_onto(&mut self, ordinal: u32) {
        let Some(copy) = self.next_disk(ordinal).cloned() else { return };
        self.blank(ordinal);
        if let Some(volume) = self.volumes.get_mut(&ordinal) {
            volume.data = Some(copy);
        }
        self.restart_process(ordinal);
    }

    /// The volume of an ordinal has the data again that its former member had.
    pub fn bring_back(&mut self, ordinal: u32) {
        let former = self.former.get(&ordinal).cloned();
        if let Some(volume) = self.volumes.get_mut(&ordinal).filter(|_| former.is_some()) {
            volume.data = former;
        }
        self.restart_process(ordinal);
    }

    /// The other members do not hear an ordinal any more, and the operator does. A leader believes for a moment that it leads.
    pub fn isolate(&mut self, ordinal: u32) {
        let mut told = self.pods.get(&ordinal).and_then(|pod| self.serving(ordinal, pod));
        if let Some(told) = &mut told {
            told.leader = told.leader.filter(|leader| *leader == told.member_id);
        }
        self.isolated.entry(ordinal).or_insert(told);
        self.elect();
    }

    /// The members find that the data of one of them differs, and raise the alarm for it.
    pub fn corrupt(&mut self, ordinal: u32) {
        let id = self.voters().into_iter().find(|m| self.ordinal_of(m) == Some(ordinal)).map(|m| m.id);
        if self.has_quorum() && self.corrupt.is_empty() {
            self.corrupt.extend(id);
        }
    }

    /// A user removes a member behind the operator's back. etcd itself refuses it when that would cost quorum.
    pub fn remove_by_hand(&mut self, ordinal: u32) {
        let names = self.names();
        let found = self.members.iter().find(|m| m.ordinal(names).is_some_and(|o| o.0 == ordinal)).cloned();
        let Some(member) = found else { return };
        let left: Vec<_> = self.voters().into_iter().filter(|m| m.id != member.id).collect();
        let alive = left.iter().filter(|m| self.alive(m)).count();
        if !self.has_quorum() || left.is_empty() || alive < quorum(left.len()) {
            return;
        }
        self.members.retain(|m| m.id != member.id);
        self.removed.insert(member.id);
        self.elect();
    }

    /// The node of a volume is gone for good.
    pub fn strand(&mut self, ordinal: u32) {
        if let Some(volume) = self.volumes.get_mut(&ordinal) {
            volume.stranded = true;
        }
        self.kill(ordinal);
    }

    /// The PersistentVolume of an ordinal is deleted by force. Its pod keeps what it has mounted.
    pub fn unbind(&mut self, ordinal: u32) {
        self.volumes.entry(ordinal).and_modify(|volume| volume.unbound = true);
    }

    fn blank(&mut self, ordinal: u32) {
        if let Some(volume) = self.volumes.get_mut(&ordinal) {
            if let Some(former) = volume.data.take() {
                self.former.insert(ordinal, former);
            }
            (volume.copy, volume.founded, volume.lost) = (None, None, false);
        }
    }

    /// The claim of an ordinal is deleted and made anew, as when its disk is gone.
    pub fn lose_claim(&mut self, ordinal: u32) {
        self.wipe(ordinal);
        self.volumes.remove(&ordinal);
    }

    /// A user gives a voter another peer URL; it reaches the same pod. (With a learner of an unknown URL etcd would refuse
    /// the next one.)
    pub fn update_url(&mut self, ordinal: u32) {
        let url = self.names().peer_url(ordinal);
        let updated = url.replace(".svc:", ".svc.cluster.local:");
        if self.members.iter().any(|m| m.peer_urls.contains(&updated)) {
            return;
        }
        for member in self.members.iter_mut().filter(|m| m.peer_urls.contains(&url) && !m.is_learner) {
            member.peer_urls = vec![updated.clone()];
        }
    }

    /// A user puts the URL back; or, if the pod has not that member's data any more, removes the member.
    pub fn put_url_back(&mut self) {
        let names = self.names().clone();
        let misplaced = self.members.iter().find(|m| m.ordinal(&names).is_none() && !m.is_learner);
        let Some((id, ordinal)) = misplaced.and_then(|m| Some((m.id, self.ordinal_of(m)?))) else { return };
        if self.data(ordinal) != Some(id) {
            self.members.retain(|m| m.id != id);
            self.removed.insert(id);
        } else if let Some(member) = self.members.iter_mut().find(|m| m.id == id) {
            member.peer_urls = vec![names.peer_url(ordinal)];
        }
    }

    /// A user deletes the StatefulSet and leaves its pods.
    pub fn delete_set(&mut self) {
        self.set = None;
        let taken = std::mem::take(&mut self.set_takes_claims);
        self.volumes.values_mut().for_each(|volume| volume.deleting |= taken);
    }

    /// A user deletes the EtcdCluster: garbage collection takes along what it owns.
    pub fn delete_cluster(&mut self) {
        self.delete_set();
        self.remembered_copy = None;
        self.pods.keys().copied().collect::<Vec<_>>().into_iter().for_each(|ordinal| self.kill(ordinal));
        self.volumes.values_mut().for_each(|volume| volume.deleting |= volume.owned);
    }

    /// The EtcdCluster is deleted, and one of its name is made that goes on with the volumes of `former`.
    pub fn make_again(&mut self, former: &str) {
        self.delete_cluster();
        self.pods.clear();
        self.secrets.clear();
        self.leader = None;
        self.cluster.metadata.uid = Some("3f1c7a52-0000-4000-8000-000000000002".to_owned());
        let bootstrap = serde_json::json!({"fromVolumes": {"clusterUid": former}});
        self.cluster.spec.bootstrap = Some(serde_json::from_value(bootstrap).unwrap());
        self.cluster.status = None;
    }

    /// A user says what is to become of the volumes.
    pub fn deletion_policy(&mut self, policy: DeletionPolicy) {
        self.cluster.spec.deletion_policy = policy;
        self.cluster.metadata.generation = self.cluster.metadata.generation.map(|g| g + 1);
    }

    /// A user puts the members to sleep, or wakes them.
    pub fn hibernate(&mut self, hibernated: bool) {
        self.cluster.spec.hibernated = hibernated;
        self.cluster.metadata.generation = self.cluster.metadata.generation.map(|g| g + 1);
    }

    /// A user says when members may be disturbed: for an hour from each of these times on.
    pub fn maintain(&mut self, schedule: &str) {
        let window = serde_json::json!({"schedule": schedule, "durationSeconds": 3600});
        self.cluster.spec.maintenance_windows = vec![serde_json::from_value(window).unwrap()];
    }

    /// A user scales the StatefulSet itself.
    pub fn scale_set(&mut self, replicas: u32) {
        if let Some(set) = &mut self.set {
            set.replicas = replicas;
        }
    }

    pub fn scale(&mut self, replicas: i32) {
        self.cluster.spec.replicas = replicas;
        self.cluster.metadata.generation = self.cluster.metadata.generation.map(|g| g + 1);
    }
}
