//! Which of two operations on one cluster has to end before the other one begins.

use crds::EtcdOperation;
use crds::operation::OperationKind;

/// Whether an older operation on the same cluster has to end before this one begins. Most operations need a cluster that serves,
/// so a recovery of its quorum does not wait for them. It waits for an older recovery only until that was confirmed: if the
/// chosen member is lost as well, this one chooses again. One that waits for a maintenance window, perhaps for days, holds up none.
///
/// Most operations also wait for a broken member, so its replacement waits only for other repairs. The plan keeps their steps
/// apart: the others take a step only in a cluster at rest, and a member that works is not removed while another one restarts.
pub fn comes_first(older: &EtcdOperation, operation: &EtcdOperation) -> bool {
    let has_begun = older.status.as_ref().is_some_and(|status| status.started_at.is_some());
    let ends_first = older.is_under_way() && !older.waits_for_window();
    ends_first
        && match operation.spec.type_ {
            OperationKind::RecoverQuorum => recovers(older) && !has_begun,
            OperationKind::ReplaceMember => {
                recovers(older) || older.spec.type_ == OperationKind::ReplaceMember
            }
            _ => true,
        }
}

fn recovers(operation: &EtcdOperation) -> bool {
    operation.spec.type_ == OperationKind::RecoverQuorum
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn operation(type_: &str, status: &Value) -> EtcdOperation {
        let spec = json!({"clusterRef": {"name": "core"}, "type": type_});
        let (version, kind) = ("kvnode.io/v1alpha1", "EtcdOperation");
        let object =
            json!({"apiVersion": version, "kind": kind, "metadata": {}, "spec": spec, "status": status});
        serde_json::from_value(object).unwrap()
    }

    /// The status of an operation in a phase, as its conditions tell that.
    fn status(phase: &str) -> Value {
        let condition = |type_: &str, phases: &[&str]| {
            let status = if phases.contains(&phase) { "True" } else { "False" };
            let at = "2026-11-23T06:00:00Z";
            json!({"type": type_, "status": status, "reason": phase, "message": "", "lastTransitionTime": at})
        };
        let ready = condition("Ready", &["Scheduled", "Succeeded"]);
        json!({"conditions": [ready, condition("Progressing", &["Running"]), condition("Stalled", &["Failed"])]})
    }

    #[test]
    fn a_recovery_waits_for_no_work_that_needs_the_quorum_and_for_none_that_was_confirmed() {
        let waits = || status("Pending");
        let runs =
            || json!({"conditions": status("Running")["conditions"], "startedAt": "2026-11-23T06:00:00Z"});
        let recovery = operation("RecoverQuorum", &waits());
        for (type_, status, first) in [
            ("Restart", runs(), false),
            ("RecoverQuorum", waits(), true),
            ("RecoverQuorum", runs(), false),
            ("RecoverQuorum", status("Failed"), false),
        ] {
            assert_eq!(comes_first(&operation(type_, &status), &recovery), first, "{type_} {status}");
        }
        assert!(comes_first(&operation("RecoverQuorum", &runs()), &operation("Restart", &waits())));
    }

    #[test]
    fn a_replacement_waits_only_for_other_repairs() {
        let replacement = operation("ReplaceMember", &status("Pending"));
        for (type_, first) in
            [("Restart", false), ("MoveLeader", false), ("ReplaceMember", true), ("RecoverQuorum", true)]
        {
            for phase in ["Pending", "Running"] {
                let older = operation(type_, &status(phase));
                assert_eq!(comes_first(&older, &replacement), first, "{type_} {phase}");
            }
        }
        assert!(comes_first(&replacement, &operation("Restart", &status("Pending"))));
    }

    #[test]
    fn a_schedule_holds_up_other_work_only_during_a_run() {
        let next = operation("MoveLeader", &status("Pending"));
        for (status, first) in [(Value::Null, false), (status("Scheduled"), false), (status("Running"), true)]
        {
            let mut nightly = operation("Defragment", &status);
            nightly.spec.schedule = Some("0 3 * * *".to_owned());
            assert_eq!(comes_first(&nightly, &next), first, "{status}");
        }
    }

    #[test]
    fn work_that_waits_for_a_maintenance_window_holds_up_no_other() {
        let waits_for = |reason: &str| {
            let ready = json!({
                "type": "Ready", "status": "False", "reason": reason, "message": "waits",
                "lastTransitionTime": "2026-11-23T06:00:00Z",
            });
            operation("Defragment", &json!({"conditions": [ready]}))
        };
        let next = operation("MoveLeader", &status("Pending"));
        assert!(comes_first(&waits_for("ClusterNotReady"), &next));
        assert!(!comes_first(&waits_for("WindowClosed"), &next));
    }
}
