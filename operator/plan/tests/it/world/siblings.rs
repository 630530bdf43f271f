//! Members that start hear their siblings before they go on, by the code that members use.

use std::time::Duration;

use kvnode_contract::Promise;
use kvnode_contract::admission::Refusal;
use kvnode_contract::hearing::{Answer, Company, Hearing, Volume};

use super::*;

/// Names that a member knows of siblings.
const SIBLINGS: u32 = 7;

/// What a process makes of what it heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    GoOn,
    Wait,
    Lost,
}

impl World {
    pub(super) fn hear_siblings(&mut self) {
        let asking: Vec<u32> = self.pods.keys().copied().filter(|o| self.asks(*o)).collect();
        if asking.is_empty() {
            return;
        }
        let answers: BTreeMap<u32, Answer> = (0..SIBLINGS).map(|o| (o, self.heard_by_others(o))).collect();
        for ordinal in asking {
            let verdict = self.hear(ordinal, &answers);
            if verdict == Verdict::GoOn {
                self.check_memory(ordinal);
                self.check_alone(ordinal);
            }
            let pod = self.pods.get_mut(&ordinal).expect("looked up");
            pod.asks_for = match verdict {
                Verdict::GoOn => None,
                // Longer than any patience is all the same.
                Verdict::Wait => pod.asks_for.map(|ticks| (ticks + 1).min(6)),
                Verdict::Lost => pod.asks_for,
            };
            let volume = self.volumes.get_mut(&ordinal).expect("looked up");
            volume.lost |= verdict == Verdict::Lost;
        }
    }

    /// A process that is let create the cluster asks first. Here it waits for no silent sibling, which is the worst case.
    pub(super) fn hears_of_the_cluster(&self, ordinal: u32) -> bool {
        let answers = (0..SIBLINGS).map(|sibling| (sibling, self.heard_by_others(sibling))).collect();
        let blank = Volume::BLANK;
        let against = Hearing::new(UID, &self.pods[&ordinal].nonce, &blank).take(answers, Duration::ZERO);
        against.is_some() && !self.is_cut_off(ordinal)
    }

    /// A process with data has started, and has not gone on yet.
    fn asks(&self, ordinal: u32) -> bool {
        let asks = self.pods.get(&ordinal).is_some_and(|pod| pod.asks_for.is_some());
        let usable = self.volumes.get(&ordinal).is_some_and(|volume| volume.data.is_some() && !volume.lost);
        asks && usable && self.runs(ordinal) && !self.full.contains(&ordinal)
    }

    fn hear(&self, ordinal: u32, answers: &BTreeMap<u32, Answer>) -> Verdict {
        if self.is_copy(ordinal) && !self.lapses.takes_copies {
            return Verdict::Lost;
        }
        if self.lapses.asks_no_sibling {
            return Verdict::GoOn;
        }
        let (pod, data) = (&self.pods[&ordinal], self.volumes[&ordinal].data.as_ref().expect("it has data"));
        let alone = data.voters == [data.member];
        // Whatever it makes of the silence, a voter among others can do nothing without them.
        if self.is_cut_off(ordinal) && !alone {
            return Verdict::Wait;
        }
        if alone && self.is_confirmed(ordinal) {
            return Verdict::GoOn;
        }
        let company = match alone {
            true => Company::Alone { known: data.known.clone(), removed: data.removed.clone() },
            false => Company::Others,
        };
        let held = Promise { term: 1, index: data.last };
        let volume = Volume { member: Some(data.member), held, company };
        let mut hearing = Hearing::new(UID, &pod.nonce, &volume);
        let answer = |sibling: u32| match &answers[&sibling] {
            Answer::Report(_) if sibling != ordinal && self.is_cut_off(ordinal) => Answer::Silent,
            answer => answer.clone(),
        };
        let asked = hearing.unsettled(SIBLINGS, pod.members);
        let heard: BTreeMap<u32, Answer> =
            asked.into_iter().map(|sibling| (sibling, answer(sibling))).collect();
        let waited = Duration::from_secs(u64::from(pod.asks_for.unwrap_or(0)) * TICK_SECONDS.unsigned_abs());
        // What the siblings say now counts as said from the beginning.
        let against = hearing.take(heard.clone(), Duration::ZERO);
        if against.or_else(|| hearing.take(heard, waited)).is_some() {
            return Verdict::Lost;
        }
        if hearing.unsettled(SIBLINGS, pod.members).is_empty() || hearing.goes_on_without_the_rest(waited) {
            // A leader counts itself what each of its followers has.
            if self.leader_lacks_of(data) { Verdict::Lost } else { Verdict::GoOn }
        } else {
            Verdict::Wait
        }
    }

    /// The leader remembers more of a member than that has.
    fn leader_lacks_of(&self, data: &Data) -> bool {
        let leader = self.members.iter().find(|member| Some(member.id) == self.leader);
        let disk = leader.and_then(|leader| self.volumes.get(&self.ordinal_of(leader)?)?.data.as_ref());
        disk.and_then(|disk| disk.peers.get(&data.member)).is_some_and(|last| *last > data.last)
    }

    /// A member that takes part remembers more of the one of an ordinal than the oldest copy of its disk has.
    pub fn is_remembered(&self, ordinal: u32) -> bool {
        let Some(copy) = self.volumes.get(&ordinal).and_then(|volume| volume.copy.as_ref()) else {
            return false;
        };
        let others = self.members.iter().filter(|m| m.id != copy.member && self.alive(m));
        let mut data = others.filter_map(|m| self.volumes.get(&self.ordinal_of(m)?)?.data.as_ref());
        data.any(|data| data.peers.get(&copy.member).is_some_and(|last| *last > copy.last))
    }

    /// What the other members hear when they ask for the report of an ordinal.
    fn heard_by_others(&self, ordinal: u32) -> Answer {
        let Some(pod) = self.pods.get(&ordinal) else { return Answer::Absent };
        let ended = self.volumes.get(&ordinal).is_none_or(|v| v.lost) || self.was_told_to_go(ordinal);
        if ended || !self.runs(ordinal) || self.partitioned.contains(&ordinal) {
            return Answer::Silent;
        }
        Answer::Report(self.report(ordinal, pod))
    }

    /// Its member was removed, and another one is there to tell it.
    pub(super) fn was_told_to_go(&self, ordinal: u32) -> bool {
        self.leader.is_some() && self.data(ordinal).is_some_and(|id| self.removed.contains(&id))
    }

    /// What the process of an ordinal says of itself.
    pub(super) fn report(&self, ordinal: u32, pod: &Pod) -> MemberReport {
        let volume = &self.volumes[&ordinal];
        let state = match (&volume.data, volume.founded) {
            _ if self.full.contains(&ordinal) => MemberState::Full,
            (None, Some(member)) => {
                MemberState::Founded { cluster: cluster_id(&[member]), member, refused: None }
            }
            (None, None) => MemberState::Awaiting { refused: pod.declined.then_some(Refusal::ClusterExists) },
            (Some(data), _) => match pod.asks_for {
                Some(1..) if data.voters == [data.member] => MemberState::Asking { unanswered: Vec::new() },
                Some(_) => MemberState::Starting,
                None => MemberState::Serving {
                    cluster: self.cluster_id.unwrap_or(ClusterId(0)),
                    member: data.member,
                    leader: self.leader.filter(|_| !self.is_cut_off(ordinal)),
                    applied_index: pod.applied,
                },
            },
        };
        let known = volume.data.iter().flat_map(|data| &data.peers);
        let peers = known.map(|(id, last)| (*id, Promise { term: 1, index: *last })).collect();
        let (nonce, cluster_uid) = (pod.nonce.clone(), UID.to_owned());
        // No process of this world outlives its pod, so what others hear tells nothing that its state does not.
        let (hears, room) = (BTreeMap::new(), Some(self.room(ordinal)));
        MemberReport {
            version: CONTRACT_VERSION,
            cluster_uid,
            nonce,
            peers,
            hears,
            room,
            history: None,
            log: None,
            certificates: None,
            authentication: None,
            state,
        }
    }
}
