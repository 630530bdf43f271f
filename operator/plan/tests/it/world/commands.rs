//! What may happen in this world, as lines: scripts say it, random cases do, and a case that failed is kept as it was said.

use crds::cluster::{Canary, DeletionPolicy};
use crds::names::{PAUSED_ANNOTATION, RESTARTED_AT_ANNOTATION};
use operator_plan::identity::IdentityRecord;

use super::*;

impl World {
    /// Makes a line happen.
    pub fn command(&mut self, line: &str) {
        let (verb, argument) = line.split_once(' ').unwrap_or((line, ""));
        match argument.parse() {
            Ok(number) => self.happen_to(verb, number),
            Err(_) if argument.is_empty() => self.happen(verb),
            Err(_) => self.say(verb, argument),
        }
    }

    /// What takes no argument.
    fn happen(&mut self, what: &str) {
        match what {
            "tick" => self.tick(),
            "recover" => self.recover(None),
            "heal" => (self.partitioned, self.isolated) = (BTreeSet::new(), BTreeMap::new()),
            "all-ready" => self.unready.clear(),
            "disagree" => self.corrupt.push(MemberId::NONE),
            "disarm" => self.corrupt = Vec::new(),
            "fill-quota" => self.fill_quota(),
            "keep-history" => self.keep_history(),
            "give-history" => self.cluster.spec.storage.compact_when_full = None,
            "default-class" => self.cluster.spec.storage.storage_class_name = None,
            "fixed-class" => self.fixed_class = true,
            "stay-as-large" => self.auto_grow(None),
            "hibernate" => self.hibernate(true),
            "wake" => self.hibernate(false),
            "open-windows" => self.maintain("* * * * *"),
            "close-windows" => self.maintain("0 3 1 1 *"),
            "canary" => self.cluster.spec.canary = Some(Canary { soak_seconds: 0 }),
            "no-canary" => self.cluster.spec.canary = None,
            "backups-work" => self.backups_fail = None,
            "delete-backups" => self.backups.clear(),
            "suspend-schedules" => self.schedules.iter_mut().for_each(|s| s.spec.suspend = true),
            "growth-fails" => self.growth_fails = true,
            "growth-works" => self.growth_fails = false,
            "fixed-size" => self.fixed_size = true,
            "any-size" => self.fixed_size = false,
            "admit-pods" => self.refusal = None,
            "hear-no-events" => self.unheard = true,
            // By the spec, and with a certificate of a user's that is not of root.
            "auth-on" => self.want_authentication(true),
            "auth-off" => self.want_authentication(false),
            "auth-denies" => self.access.denies = true,
            "users-wait" => self.access.stuck = true,
            "users-work" => self.access.stuck = false,
            "root-without-password" => self.access.has_none = true,
            "sidecars-fail" => self.sidecar_fails.extend(0..7),
            "sidecars-work" => self.sidecar_fails.clear(),
            "orphan-pods" => self.delete_set(),
            "delete-set" => {
                self.delete_set();
                (0..7).for_each(|ordinal| self.kill(ordinal));
            }
            "urls-back" => self.put_url_back(),
            "forget-identity" => self.identity = None,
            "erase-status" => self.cluster.status = None,
            "mend-elsewhere" => self.mend_elsewhere(),
            "delete" => self.cluster.metadata.deletion_timestamp = Some(Time(self.now)),
            "unpause" => self.cluster.metadata.annotations = None,
            "restore-stuck" => self.restore_job_ends_in = u32::MAX,
            "restore-works" => self.restore_fails = None,
            "delete-restore-job" => self.restore_job = None,
            "storage-class" => self.storage_class = StorageClassView::Usable,
            "pause" => self.annotate(PAUSED_ANNOTATION, "true"),
            // The operator reaches no member; its watches tell no news; and both are over.
            "blind" => self.blind = true,
            "kubelets-look-away" => self.kubelets_look_away = true,
            "lag" => self.lag = Some(Box::new(self.observe())),
            "see" => (self.blind, self.lag) = (false, None),
            // An operator is about to act when another one takes its lease; what it had sent arrives later.
            "former-leader-looks" => self.late = plan(&self.observe()).action,
            "former-leader-writes" => self.write_late(),
            other => panic!("no such command: {other}"),
        }
    }

    /// What takes a number, which is an ordinal where nothing else is said.
    fn happen_to(&mut self, what: &str, number: u32) {
        match what {
            "cluster" => {
                let spec = spec(i32::try_from(number).expect("a size"));
                *self = Self { tells: self.tells, ..Self::new(spec) };
            }
            "recover" => self.recover(Some(number)),
            // So many members of etcd serve elsewhere, and three of ours are to take their place.
            "join" => *self = Self { tells: self.tells, ..Self::joining(3, u64::from(number)) },
            "fail-elsewhere" => self.fail_elsewhere(u64::from(number)),
            "tick" => (0..number).for_each(|_| self.tick()),
            "kill" => self.kill(number),
            "wipe" => self.wipe(number),
            "wipe-in-place" => self.wipe_in_place(number),
            "restart-process" => self.restart_process(number),
            "set-back" => self.set_back(number),
            "copy-onto" => self.copy_onto(number),
            "bring-back" => self.bring_back(number),
            "strand" => self.strand(number),
            "unbind" => self.unbind(number),
            "corrupt" => self.corrupt(number),
            "lose-claim" => self.lose_claim(number),
            "partition" => drop(self.partitioned.insert(number)),
            "cordon" => drop(self.nodes.insert(Ordinal(number), NodeState::Draining)),
            "taint" => drop(self.nodes.insert(Ordinal(number), NodeState::Tainted)),
            "uncordon" => drop(self.nodes.remove(&Ordinal(number))),
            "isolate" => self.isolate(number),
            "fence" => self.fence(number),
            "unfence" => self.unfence(number),
            "unready" => drop(self.unready.insert(number)),
            "fill" => drop(self.full.insert(number)),
            "sidecar-fails" => drop(self.sidecar_fails.insert(number)),
            "member-remove" => self.remove_by_hand(number),
            "member-update" => self.update_url(number),
            "keys" => self.keep_keys(number),
            "use-volumes" => self.use_volumes(number),
            "use-memory" => self.use_memory(number),
            // Log entries.
            "write" => self.write_entries(u64::from(number)),
            // Seconds.
            "wait" => self.wait(i64::from(number)),
            // Writes of the operator until it is interrupted.
            "operator-dies-after" => self.cut = Some((number, Cut::Dies)),
            "conflict-after" => self.cut = Some((number, Cut::Conflict)),
            // Pods or members.
            "scale" => self.scale(i32::try_from(number).expect("a size")),
            "scale-set" => self.scale_set(number),
            other => panic!("no such command with a number: {other}"),
        }
    }

    /// What takes a text.
    fn say(&mut self, what: &str, text: &str) {
        let parsed = || serde_json::from_str(text).expect("JSON");
        match what {
            "make-again-from" => self.make_again(text),
            "from-backup" => {
                let reference = serde_json::json!({"fromBackup": {"backupRef": {"name": text}}});
                self.cluster.spec.bootstrap = Some(serde_json::from_value(reference).unwrap());
            }
            "backup" => self.backups.push(crate::backups::succeeded(text, "core")),
            "until" => self.go_on(serde_json::from_value(text.into()).expect("how far")),
            "backups-fail" => self.backups_fail = Some(text.to_owned()),
            "schedule" => self.schedules.push(crate::schedules::schedule(text, "0 3 * * *")),
            "restore-fails" => self.restore_fails = Some(text.to_owned()),
            "job-template" => self.cluster.spec.job_template = Some(parsed()),
            "root-password" => self.give_password(text),
            "image" => self.cluster.spec.image = Some(text.to_owned()),
            "tls" => self.cluster.spec.tls = serde_json::from_str(text).expect("JSON"),
            "version" => self.cluster.spec.version = Some(text.to_owned()),
            "auto-grow" => self.auto_grow(Some(text)),
            "bad-image" => drop(self.bad_images.insert(text.to_owned())),
            "weak-image" => drop(self.weak_images.insert(text.to_owned())),
            "odd-image" => drop(self.odd_images.insert(text.to_owned())),
            "class" => self.cluster.spec.storage.storage_class_name = Some(text.to_owned()),
            "grow" => text.clone_into(&mut self.cluster.spec.storage.size),
            "restart" => self.annotate(RESTARTED_AT_ANNOTATION, text),
            "deletion-policy" => self.deletion_policy(match text {
                "Delete" => DeletionPolicy::Delete,
                _ => DeletionPolicy::Retain,
            }),
            "refuse-pods" => self.refusal = Some(Refusal { since: self.now, message: text.to_owned() }),
            "no-storage-class" => self.storage_class = StorageClassView::Missing { name: text.to_owned() },
            "identity-of" => self.identity = Some((IdentityRecord::begun(text), 1)),
            other => panic!("no such command with a text: {other}"),
        }
    }

    fn annotate(&mut self, key: &str, value: &str) {
        let annotation = (key.to_owned(), value.to_owned());
        self.cluster.metadata.annotations = Some([annotation].into_iter().collect());
    }
}
