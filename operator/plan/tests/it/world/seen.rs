//! What the operator sees of the world.

use super::*;

/// The answer to a question that takes a quorum, without one.
fn lost<T>() -> Reading<T> {
    Reading::Unreachable { error: "context deadline exceeded".to_owned() }
}

impl World {
    pub fn observe(&self) -> Observed {
        let names = self.names();
        let answers: BTreeMap<Ordinal, Reading<MemberAnswer>> =
            self.pods.iter().filter_map(|(o, p)| self.answer(*o, p)).collect();
        let identity = self.identity_view();
        let former = match operator_plan::company(&self.cluster, &identity) {
            Some(_) => self.said_elsewhere(),
            None => BTreeMap::new(),
        };
        // Those whose word counts are asked; only one that hears a quorum can answer.
        let serving =
            answers.iter().filter_map(|(ordinal, answer)| Some((Some(*ordinal), answer.fresh()?.serving()?)));
        let serving = serving.chain(former.values().filter_map(|said| Some((None, said.fresh()?))));
        let heard = electorate(serving).iter().any(|place| place.is_none_or(|o| !self.is_cut_off(o.0)));
        let readable = self.has_quorum() && heard;
        let list =
            MemberList { cluster_id: self.cluster_id.unwrap_or(ClusterId(0)), members: self.members.clone() };
        let mut observed = Observed {
            now: self.now,
            settings: settings(),
            cluster: self.cluster.clone(),
            namespace_terminating: false,
            identity,
            stateful_set: self.set.clone(),
            pods: self.pods.iter().map(|(o, p)| self.pod_view(*o, p)).collect(),
            nodes: self.nodes.clone(),
            refusal: if self.unheard {
                Reading::Unreachable { error: "events is forbidden".to_owned() }
            } else {
                Reading::Fresh(self.refusal.clone())
            },
            volumes: self.volumes.iter().map(|(o, v)| self.volume_view(names, *o, v)).collect(),
            secrets: self.secrets.clone(),
            restore_job: self.restore_job.clone().map(|job| JobView { refusal: self.refusal.clone(), ..job }),
            storage_class: self.storage_class.clone(),
            fixed_classes: if self.fixed_class { vec!["standard".to_owned()] } else { Vec::new() },
            members: readable.then_some(list).map_or_else(lost, Reading::Fresh),
            answers,
            certificates: self.certificates_in_use(),
            requested: Reading::Fresh(Vec::new()),
            former,
            corrupt: self.corrupt.clone(),
            no_space: readable.then(|| self.used.alarmed.clone()).map_or_else(lost, Reading::Fresh),
            linearizable_read: if readable {
                Reading::Fresh(if self.access.denies { ReadAnswer::Denied } else { ReadAnswer::Value })
            } else {
                lost()
            },
            backups: self.backups.clone(),
            schedules: self.schedules.clone(),
            users: self.access.users.clone(),
            root_password: self.root_password(),
            load_balancer: Vec::new(),
            remembered_copy: self.remembered_copy.clone(),
            update_ahead: None,
            failures: self.failures.clone(),
            hashes: BTreeMap::new(),
        };
        if operator_plan::compares_keys(&observed) {
            observed.hashes = self.pods.iter().filter_map(|(o, pod)| self.hash(*o, pod)).collect();
        }
        observed
    }

    fn identity_view(&self) -> IdentityView {
        match &self.identity {
            None => IdentityView::Absent,
            Some((record, version)) => {
                IdentityView::Present { record: record.clone(), resource_version: version.to_string() }
            }
        }
    }

    /// Hash of the keys of a member that takes part. Some images get them wrong.
    fn hash(&self, ordinal: u32, pod: &Pod) -> Option<(Ordinal, KeyHash)> {
        let member = self.member_at(ordinal).filter(|member| self.alive(member));
        let hash = u32::from(self.odd_images.contains(&pod.image));
        member.map(|_| (Ordinal(ordinal), KeyHash { revision: 1, compacted: 0, hash }))
    }

    fn answer(&self, ordinal: u32, pod: &Pod) -> Option<(Ordinal, Reading<MemberAnswer>)> {
        if !self.runs(ordinal) {
            return None;
        }
        let gone = |error: &str| Some((Ordinal(ordinal), Reading::Unreachable { error: error.to_owned() }));
        if self.partitioned.contains(&ordinal) || self.blind {
            return gone("connection timed out");
        }
        let volume = self.volumes.get(&ordinal)?;
        if volume.lost || self.was_told_to_go(ordinal) {
            return gone("connection refused");
        }
        let report = self.report(ordinal, pod);
        let answer = match report.state {
            MemberState::Serving { .. } => match self.serving(ordinal, pod) {
                Some(serving) => MemberAnswer::Serving(serving),
                None => return gone("connection refused"),
            },
            _ => MemberAnswer::Reported(report),
        };
        let answer = if self.foreign_images.contains(&pod.image) {
            MemberAnswer::UnknownContract { version: 9, serving: answer.serving().cloned() }
        } else {
            answer
        };
        Some((Ordinal(ordinal), Reading::Fresh(answer)))
    }

    /// What a member says of itself that takes part, or did when the others ceased to hear it.
    pub(super) fn serving(&self, ordinal: u32, pod: &Pod) -> Option<ServingMember> {
        if let Some(told) = self.isolated.get(&ordinal) {
            return told.clone();
        }
        let data = self.volumes.get(&ordinal)?.data.as_ref()?;
        let id = data.member;
        let is_member = self.members.iter().any(|m| m.id == id);
        let leader = self.leader.filter(|_| is_member && self.has_quorum() && !self.is_weak(ordinal));
        Some(self.used.tell(ServingMember {
            member_id: id,
            cluster_id: self.cluster_id.unwrap_or(ClusterId(0)),
            leader,
            raft_term: self.term,
            voters: Some(data.voters.clone()),
            process: Some(pod.nonce.clone()),
            raft_index: if leader == Some(id) { self.log } else { pod.applied },
            raft_applied_index: pod.applied,
            is_learner: !data.voters.contains(&id),
            version: "3.7.0".into(),
            storage: self.downgrade.or(Version::read("3.7")),
            downgrade: self.downgrade,
            errors: Vec::new(),
            revision: i64::try_from(pod.applied).expect("a short log"),
            size_bytes: 0,
            quota_bytes: None,
            room: Some(self.room(ordinal)),
            history: None,
            log: Some(LogEnd { term: 1, index: data.last.max(pod.applied) }),
            authentication: Some(Authentication { enabled: self.access.enabled, revision: 1 }),
        }))
    }

    fn pod_view(&self, ordinal: u32, pod: &Pod) -> PodView {
        let removed = self.was_told_to_go(ordinal);
        let volume = self.volumes.get(&ordinal);
        let exit = match volume {
            Some(volume) if pod.starts_in == 0 && volume.lost => Some(match self.is_copy(ordinal) {
                true => MemberExit::Duplicate,
                false => MemberExit::DataLost,
            }),
            Some(_) if pod.starts_in == 0 && removed => Some(MemberExit::Removed),
            _ => None,
        };
        let trouble = if !pod.gates.is_empty() {
            None
        } else if volume.is_some_and(|v| v.stranded) {
            Some(PodTrouble::Unschedulable { message: "the node of its volume is gone".into() })
        } else if self.bad_images.contains(&pod.image) {
            Some(PodTrouble::ImagePull { image: pod.image.clone(), message: "not found".into() })
        } else if removed && pod.starts_in == 0 {
            let message = "back-off restarting failed container: exit code 71".into();
            Some(PodTrouble::Failing { message })
        } else {
            None
        };
        let sidecar_fails = self.sidecar_fails.contains(&ordinal);
        let container = match &trouble {
            None if !self.has_started(ordinal) => ContainerState::Stopped,
            None if self.is_ready(ordinal) => ContainerState::Ready,
            None => ContainerState::Running,
            Some(_) => ContainerState::Stopped,
        };
        PodView {
            ordinal: Ordinal(ordinal),
            reference: PodRef {
                name: self.names().pod(ordinal),
                uid: pod.uid.clone(),
                resource_version: self.serial.to_string(),
            },
            owner_uid: self.set.as_ref().map(|s| s.uid.clone()),
            phase: if sidecar_fails {
                // What waits for an image keeps the whole pod from being called Running.
                PodPhase::Pending
            } else if self.runs(ordinal) || pod.gone_in.is_some() {
                PodPhase::Running
            } else {
                PodPhase::Pending
            },
            node: None,
            ready: container == ContainerState::Ready && !sidecar_fails,
            unready_since: None,
            terminating: pod.gone_in.is_some(),
            template_hash: Some(pod.hash.clone()),
            ticket: pod.ticket.clone(),
            ticket_given_at: pod.ticket_given_at,
            members: pod.members,
            runs_since: None,
            exit,
            down_since: pod.down_since,
            container,
            trouble,
            beside: sidecar_fails.then(|| "container proxy: image proxy:1 cannot be pulled".to_owned()),
            gates: pod.gates.clone(),
        }
    }

    fn volume_view(&self, names: &ClusterNames, ordinal: u32, volume: &Volume) -> VolumeView {
        let grows = volume.size != volume.capacity;
        let failed = || Resize::Failed { message: "the pool is exhausted".to_owned() };
        VolumeView {
            ordinal: Ordinal(ordinal),
            reference: ClaimRef {
                name: names.claim(ordinal),
                uid: volume.uid.clone(),
                resource_version: "1".into(),
            },
            phase: match (volume.unbound, volume.is_pending()) {
                (true, _) => VolumePhase::Lost,
                (false, true) => VolumePhase::Pending,
                (false, false) => VolumePhase::Bound,
            },
            terminating: volume.deleting,
            requested: Some(volume.size.clone()),
            capacity: Some(volume.capacity.clone()),
            class: Some(volume.class.clone()),
            resize: match (grows, self.growth_fails) {
                (false, _) => Resize::Silent,
                (true, false) => Resize::Growing,
                (true, true) => failed(),
            },
            created_at: None,
            owners: if volume.owned { vec![UID.to_owned()] } else { Vec::new() },
        }
    }
}
