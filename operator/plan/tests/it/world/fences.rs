//! Fences: how a user asks for them, and what the operator never does to a member that is named.

use operator_plan::action::RemovalReason;

use super::*;

impl World {
    pub fn fence(&mut self, ordinal: u32) {
        self.unfence(ordinal);
        let name = self.names().pod(ordinal);
        self.cluster.spec.fenced_members.push(name);
    }

    pub fn unfence(&mut self, ordinal: u32) {
        let name = self.names().pod(ordinal);
        self.cluster.spec.fenced_members.retain(|other| *other != name);
        self.cluster.metadata.generation = self.cluster.metadata.generation.map(|generation| generation + 1);
    }

    /// The spec names it, and the API server would have taken that name.
    fn is_named(&self, ordinal: u32) -> bool {
        let spec = &self.cluster.spec;
        i64::from(ordinal) < i64::from(spec.replicas)
            && spec.fenced_members.contains(&self.names().pod(ordinal))
    }

    pub(super) fn check_fences(&self, action: &Action) {
        let ordinal = |name: &str| self.names().ordinal_of_pod(name);
        let votes = |ordinal: u32| self.voters().iter().any(|m| self.ordinal_of(m) == Some(ordinal));
        let is_kept = |ordinal: u32| self.is_named(ordinal) && votes(ordinal);
        match action {
            Action::Fence { pod } => {
                assert!(ordinal(&pod.name).is_some_and(is_kept), "only a voter that is named is fenced");
                assert!(self.corrupt.is_empty(), "no member serves under an alarm for corruption");
                let stays = |m: &&Member| !self.ordinal_of(m).is_some_and(|o| self.is_named(o));
                let left = self.voters().into_iter().filter(stays).filter(|m| self.is_current(m)).count();
                assert!(left >= quorum(self.voters().len()), "those that are not fenced serve at once");
            }
            Action::Unfence { pod } => {
                assert!(!ordinal(&pod.name).is_some_and(|o| self.is_named(o)), "a fence holds");
            }
            Action::OpenGates { pod, .. } => {
                let ordinal = ordinal(&pod.name).expect("a pod");
                let own = format!("{}{ordinal}", crds::names::FENCE_GATE_PREFIX);
                assert!(!self.pods[&ordinal].gates.contains(&own), "a fence holds");
            }
            Action::RemoveMember { member, why } if *why != RemovalReason::Corrupt => {
                assert!(!ordinal(&member.name).is_some_and(is_kept), "a fenced member stays a member");
            }
            Action::QuarantineVolume { ordinal, .. } => {
                assert!(!is_kept(ordinal.0), "a fenced member keeps its volume");
            }
            _ => {}
        }
    }
}
