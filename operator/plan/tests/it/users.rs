//! Users: what they get in etcd and in their Secrets, whatever happens in between.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crds::conditions::{ConditionType, find};
use crds::names::{CREDENTIALS_SINCE_ANNOTATION, USER_FINALIZER};
use crds::user::Access;
use crds::{EtcdCluster, EtcdUser};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator_plan::backup::FinalizerChange;
use operator_plan::observed::MemberAnswer;
use operator_plan::pki::{IssueRequest, ReadyCertificate, common_name_in, issue};
use operator_plan::user::{
    Grant, Login, ObservedUser, Part, Rights, UserAction, UserPlan, is_to_ask, plan_user, role_name,
    role_names, user_names,
};
use operator_plan::{Action, Observed, Reading, plan_cluster, wanted_user_secrets};
use serde_json::{Value, json};

use crate::certificates;
use crate::kstatus::judged;
use crate::trust::ISSUED;
use crate::updates::at_rest;
use crate::world::{UID, World, plan, spec};

/// Users and roles as etcd has them. It refuses what etcd refuses.
#[derive(Clone, Debug, Default, PartialEq)]
struct Etcd {
    users: BTreeMap<String, BTreeSet<String>>,
    roles: BTreeMap<String, Vec<Grant>>,
    passwords: BTreeMap<String, String>,
}

impl Etcd {
    fn rights(&self, user: &EtcdUser) -> Rights {
        let names = user_names(user).into_iter();
        let users = names.filter_map(|name| Some((name.clone(), self.users.get(&name)?.clone()))).collect();
        let role = self.roles.get(&role_name(user));
        Rights { role: role.map(|grants| grants.iter().cloned().collect()), users }
    }

    fn change(&mut self, action: &UserAction) {
        let done = match action {
            UserAction::AddRole { role } => self.roles.insert(role.clone(), Vec::new()).is_none(),
            UserAction::Grant { role, grant } => {
                self.grant(role, grant);
                true
            }
            UserAction::Revoke { role, grant } => {
                let grants = self.roles.get_mut(role).unwrap();
                let before = grants.len();
                grants.retain(|other| (&other.key, &other.range_end) != (&grant.key, &grant.range_end));
                grants.len() < before
            }
            UserAction::AddUser { user } => self.users.insert(user.clone(), BTreeSet::new()).is_none(),
            UserAction::GrantRole { user, role } => self.users.get_mut(user).unwrap().insert(role.clone()),
            UserAction::RevokeRole { user, role } => self.users.get_mut(user).unwrap().remove(role),
            UserAction::DeleteUser { user } => {
                self.passwords.remove(user);
                self.users.remove(user).is_some()
            }
            UserAction::DeleteRole { role } => {
                for roles in self.users.values_mut() {
                    roles.remove(role);
                }
                self.roles.remove(role).is_some()
            }
            UserAction::Issue(_) => panic!("that is not etcd's"),
        };
        assert!(done, "{action} changes nothing");
    }

    /// etcd looks for an interval to replace only at the first one with the same key.
    fn grant(&mut self, role: &str, grant: &Grant) {
        let grants = self.roles.get_mut(role).unwrap();
        let at = grants.partition_point(|other| other.key < grant.key);
        match grants.get_mut(at) {
            Some(first) if (&first.key, &first.range_end) == (&grant.key, &grant.range_end) => {
                first.access = grant.access;
            }
            _ => {
                grants.push(grant.clone());
                grants.sort_by(|a, b| a.key.cmp(&b.key));
            }
        }
    }
}

/// A user of a cluster that serves.
struct Case {
    now: Timestamp,
    user: EtcdUser,
    cluster: Option<EtcdCluster>,
    secrets: BTreeMap<String, Secret>,
    etcd: Etcd,
    drawn: u32,
}

impl Case {
    fn new(mut spec: Value) -> Self {
        spec["clusterRef"] = json!({"name": "core"});
        let user = json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdUser",
            "metadata": {"name": "orders", "namespace": "db", "uid": "orders-uid", "generation": 1}, "spec": spec,
        });
        let serves = json!({
            "type": "Available", "status": "True", "reason": "QuorumAvailable", "message": "",
            "lastTransitionTime": "2026-11-23T06:00:00Z",
        });
        let cluster = json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "core", "namespace": "db", "uid": UID}, "spec": {},
            "status": {"conditions": [serves], "auth": {"enabled": true, "revision": 1}},
        });
        Self {
            now: "2026-11-23T06:00:00Z".parse().unwrap(),
            user: serde_json::from_value(user).unwrap(),
            cluster: Some(serde_json::from_value(cluster).unwrap()),
            secrets: certificates::issued(),
            etcd: Etcd::default(),
            drawn: 0,
        }
    }

    fn observe(&self) -> ObservedUser {
        let rights = match is_to_ask(&self.user, self.cluster.as_ref()) {
            true => Reading::Fresh(self.etcd.rights(&self.user)),
            false => Reading::Unreachable { error: "not asked".to_owned() },
        };
        let wanted = wanted_user_secrets(&self.user, self.cluster.as_ref());
        let mut secrets = self.secrets.clone();
        secrets.retain(|name, _| wanted.contains(name));
        ObservedUser {
            now: self.now,
            user: self.user.clone(),
            cluster: self.cluster.clone(),
            secrets,
            rights,
            namespace_terminating: false,
            refusal: None,
        }
    }

    /// One pass, as the shell makes it.
    fn pass(&mut self) -> UserPlan {
        let observed = self.observe();
        let plan = plan_user(&observed);
        self.user.status = Some(plan.status.clone());
        match plan.finalizer {
            FinalizerChange::Keep => {}
            FinalizerChange::Add => self.user.metadata.finalizers = Some(vec![USER_FINALIZER.to_owned()]),
            FinalizerChange::Remove => self.user.metadata.finalizers = None,
        }
        self.put(plan.secrets.clone());
        match &plan.action {
            Some(UserAction::Issue(issue)) => {
                let certificate = match &issue.certificate {
                    Part::Kept(kept) => kept.clone(),
                    Part::New(request) => Some(self.sign(request)),
                };
                let login = match &issue.login {
                    Part::Kept(login) => login.clone(),
                    Part::New(name) => Some(self.make_login(&observed, name)),
                };
                self.put(issue.secrets(&observed, certificate, login));
            }
            Some(action) => self.etcd.change(action),
            None => {}
        }
        plan
    }

    fn put(&mut self, secrets: Vec<Secret>) {
        let named = |secret: Secret| (secret.metadata.name.clone().unwrap(), secret);
        self.secrets.extend(secrets.into_iter().map(named));
    }

    fn sign(&self, request: &IssueRequest) -> ReadyCertificate {
        let key = rcgen::KeyPair::generate().unwrap();
        ReadyCertificate::in_secret(&issue(request, &key, self.secrets.get("core-ca")).unwrap())
    }

    fn make_login(&mut self, observed: &ObservedUser, name: &str) -> Login {
        self.drawn += 1;
        let password = format!("password-{}", self.drawn);
        self.etcd.users.insert(name.to_owned(), role_names(&self.user));
        self.etcd.passwords.insert(name.to_owned(), password.clone());
        Login::new(observed, name.to_owned(), password)
    }

    /// Passes until nothing is left to do, and what each of them did.
    fn settle(&mut self) -> Vec<String> {
        let mut done = Vec::new();
        for _ in 0..40 {
            let plan = self.pass();
            done.extend(plan.action.as_ref().map(ToString::to_string));
            if plan.action.is_none() && plan.finalizer == FinalizerChange::Keep {
                return done;
            }
        }
        panic!("forty passes and still at work: {done:?}");
    }

    fn reason(&self) -> &str {
        let conditions = &self.user.status.as_ref().unwrap().conditions;
        &find(conditions, ConditionType::Ready).unwrap().reason
    }

    fn value(&self, secret: &str, key: &str) -> String {
        let data = self.secrets[secret].data.as_ref().unwrap();
        data.get(key).map(|value| String::from_utf8(value.0.clone()).unwrap()).unwrap_or_default()
    }

    fn set_tls(&mut self, tls: Value) {
        self.cluster.as_mut().unwrap().spec.tls = serde_json::from_value(tls).unwrap();
    }

    /// Half a minute, with a pass over the cluster's certificates and as many over the user as it needs.
    fn follow_cluster(&mut self) {
        let mut cluster = certificates::cluster();
        cluster.spec.tls.clone_from(&self.cluster.as_ref().unwrap().spec.tls);
        let plan = certificates::plan_certificates(&cluster, &self.secrets, self.now);
        certificates::follow(&mut self.secrets, &plan);
        self.settle();
        self.now += SignedDuration::from_secs(30);
    }

    fn delete(&mut self) {
        self.user.metadata.deletion_timestamp = Some(Time(self.now));
    }
}

fn orders() -> Value {
    json!({"permissions": [{"access": "ReadWrite", "prefix": "/orders/"}, {"access": "Read", "key": "/config"}]})
}

#[test]
fn a_user_gets_its_rights_first_then_its_certificate_and_then_rests() {
    let mut case = Case::new(orders());
    let done = case.settle();
    assert_eq!(
        done,
        [
            "add role kvnode.io/orders",
            "grant a permission to role kvnode.io/orders",
            "grant a permission to role kvnode.io/orders",
            "add user orders",
            "grant role kvnode.io/orders to user orders",
            "issue credentials: there is none",
        ]
    );
    assert_eq!(case.reason(), "UserReady");
    let status = case.user.status.clone().unwrap();
    assert_eq!(status.binding.unwrap().name, "orders-etcd");
    assert_eq!(common_name_in(&case.secrets["orders-etcd"]).as_deref(), Some("orders"));
    assert_eq!(judged(&case.user), "Current");
    let grant =
        |key: &str, range_end: &str, access| Grant { key: key.into(), range_end: range_end.into(), access };
    let granted = [grant("/config", "", Access::Read), grant("/orders/", "/orders0", Access::ReadWrite)];
    assert_eq!(case.etcd.roles["kvnode.io/orders"], granted);

    let (secrets, status) = (case.secrets.clone(), case.user.status.clone());
    let plan = case.pass();
    assert!(plan.action.is_none() && plan.events.is_empty());
    assert_eq!((case.secrets, case.user.status), (secrets, status), "a second pass writes nothing");
}

#[test]
fn what_a_person_changes_in_etcd_is_put_right() {
    let mut case = Case::new(orders());
    case.settle();
    let wanted = case.etcd.clone();
    let role = "kvnode.io/orders".to_owned();
    let other = Grant { key: b"/orders/".to_vec(), range_end: Vec::new(), access: Access::Read };
    let all = Grant { key: vec![0], range_end: vec![0], access: Access::ReadWrite };
    let (user, root, ours) = ("orders".to_owned(), "root".to_owned(), role.clone());
    for drift in [
        vec![UserAction::DeleteRole { role: role.clone() }],
        vec![UserAction::DeleteUser { user: user.clone() }],
        vec![UserAction::DeleteUser { user: user.clone() }, UserAction::DeleteRole { role: role.clone() }],
        vec![UserAction::RevokeRole { user: user.clone(), role: ours }],
        vec![UserAction::GrantRole { user, role: root }],
        vec![UserAction::Grant { role: role.clone(), grant: all }],
        vec![UserAction::Grant { role, grant: other }],
    ] {
        drift.iter().for_each(|action| case.etcd.change(action));
        assert!(!case.settle().is_empty());
        assert_eq!(case.etcd, wanted, "after {drift:?}");
    }
}

#[test]
fn a_permission_that_changes_its_kind_ends_as_it_should_beside_others_of_the_same_key() {
    let range = |end: &str, access: &str| json!({"key": "a", "rangeEnd": end, "access": access});
    let mut case = Case::new(json!({"permissions": [range("b", "Read"), range("c", "Read")]}));
    case.settle();
    let wanted = Case::new(json!({"permissions": [range("b", "Read"), range("c", "ReadWrite")]})).user.spec;
    case.user.spec = wanted;
    case.settle();
    let granted = case.etcd.rights(&case.user).role.unwrap();
    let kinds: Vec<Access> = granted.into_iter().map(|grant| grant.access).collect();
    assert_eq!(kinds, [Access::Read, Access::ReadWrite]);
}

#[test]
fn a_user_that_a_person_made_is_left_alone_and_told() {
    for roles in [BTreeSet::new(), BTreeSet::from(["reader".to_owned()])] {
        let mut case = Case::new(orders());
        case.etcd.users.insert("orders".to_owned(), roles);
        let before = case.etcd.clone();
        assert_eq!(case.settle(), [""; 0]);
        assert_eq!((case.reason(), &case.etcd), ("UserExists", &before));
        assert_eq!(judged(&case.user), "Failed", "waiting does not help");
        assert!(!case.secrets.contains_key("orders-etcd"), "its certificate would be that user's");
        case.delete();
        case.settle();
        assert_eq!((case.user.metadata.finalizers, case.etcd), (None, before));
    }
}

#[test]
fn an_admin_has_the_role_root_and_loses_it_with_the_wish() {
    let mut case = Case::new(json!({"admin": true}));
    case.settle();
    let roles = |roles: &[&str]| roles.iter().map(|role| (*role).to_owned()).collect::<BTreeSet<_>>();
    assert_eq!(case.etcd.users["orders"], roles(&["kvnode.io/orders", "root"]));
    case.user.spec.admin = false;
    case.settle();
    assert_eq!(case.etcd.users["orders"], roles(&["kvnode.io/orders"]));
}

/// Programs read a changed Secret within minutes. Until then the former password has to be good.
#[test]
fn every_password_is_good_from_the_moment_it_is_told_until_programs_have_read_the_next_one() {
    let mut case = Case::new(json!({"credential": "Password", "permissions": orders()["permissions"]}));
    case.settle();
    let mut told: VecDeque<(String, String)> = VecDeque::new();
    let mut all = BTreeSet::new();
    for step in 0..80 {
        if step % 7 == 0 {
            let since = (CREDENTIALS_SINCE_ANNOTATION.to_owned(), case.now.to_string());
            case.user.metadata.annotations = Some([since].into());
        }
        let plan = case.pass();
        let now = (case.value("orders-etcd", "username"), case.value("orders-etcd", "password"));
        all.insert(now.clone());
        told.push_back(now);
        // Five minutes, in steps of half a minute.
        if told.len() > 10 {
            told.pop_front();
        }
        for (username, password) in &told {
            assert_eq!(case.etcd.passwords.get(username), Some(password), "step {step}: {:?}", plan.action);
            assert!(case.etcd.users[username].contains("kvnode.io/orders"));
        }
        case.now += SignedDuration::from_secs(30);
    }
    assert!(all.len() > 3, "{all:?}");
    case.user.metadata.annotations = None;
    case.now += SignedDuration::from_secs(600);
    case.settle();
    assert_eq!(case.etcd.users.len(), 1, "in the end the last password alone is good");
}

#[test]
fn a_secret_that_is_lost_costs_no_program_its_password() {
    let mut case = Case::new(json!({"credential": "Password"}));
    case.settle();
    let former = case.value("orders-etcd", "password");
    case.secrets.remove("orders-etcd");
    case.settle();
    assert_ne!(case.value("orders-etcd", "password"), former);
    assert!(case.etcd.passwords.values().any(|password| *password == former));
}

#[test]
fn a_password_of_a_former_cluster_is_made_anew_and_what_a_backup_knows_ends() {
    let mut case = Case::new(json!({"credential": "Password"}));
    case.settle();
    let former = case.value("orders-etcd", "password");
    let cluster = case.cluster.as_mut().unwrap();
    cluster.metadata.uid = Some("restored".to_owned());
    case.settle();
    assert_ne!(case.value("orders-etcd", "password"), former);
    case.now += SignedDuration::from_secs(600);
    case.settle();
    assert!(!case.etcd.passwords.values().any(|password| *password == former));
}

#[test]
fn a_user_goes_from_etcd_before_its_object() {
    for fields in [orders(), json!({"credential": "Password"}), json!({"credential": "None"})] {
        let mut case = Case::new(fields);
        case.settle();
        assert_eq!(case.etcd.users.len(), 1);
        case.delete();
        let cluster = case.cluster.clone().unwrap();
        // While it cannot be revoked, it stays and says so.
        case.cluster.as_mut().unwrap().status = None;
        case.settle();
        assert_eq!((case.reason(), case.user.metadata.finalizers.is_some()), ("ClusterNotReady", true));
        case.cluster = Some(cluster);
        case.settle();
        assert_eq!((&case.user.metadata.finalizers, &case.etcd), (&None, &Etcd::default()));
    }
}

/// Or tools that wait for the user would do so until its cluster is awake.
#[test]
fn a_user_stays_ready_while_its_cluster_hibernates() {
    let mut case = Case::new(orders());
    case.settle();
    let cluster = case.cluster.as_mut().unwrap();
    (cluster.spec.hibernated, cluster.status) = (true, None);
    case.settle();
    assert_eq!((case.reason(), judged(&case.user)), ("Hibernated", "Current"));
    // What is new has to wait.
    case.user.metadata.generation = Some(2);
    case.settle();
    assert_eq!((case.reason(), judged(&case.user)), ("ClusterNotReady", "InProgress"));
}

#[test]
fn a_cluster_that_is_gone_or_goes_holds_up_no_user() {
    let gone = |change: fn(&mut Case)| {
        let mut case = Case::new(orders());
        case.settle();
        case.delete();
        change(&mut case);
        case.pass();
        case.user.metadata.finalizers.is_none()
    };
    assert!(gone(|case| case.cluster = None));
    assert!(gone(|case| {
        case.cluster.as_mut().unwrap().metadata.deletion_timestamp = Some(Time(case.now));
    }));
    let mut never_made = Case::new(orders());
    never_made.cluster.as_mut().unwrap().status = None;
    never_made.settle();
    never_made.delete();
    never_made.pass();
    assert_eq!(never_made.user.metadata.finalizers, None, "nothing has to be taken back");
}

#[test]
fn a_cluster_tells_when_the_first_certificate_of_its_users_expires() {
    let mut case = Case::new(orders());
    case.settle();
    let first = Some("2026-11-30".to_owned());
    case.user.status.as_mut().unwrap().certificate_expires.clone_from(&first);
    let observed = Observed { users: vec![case.user], ..World::new(spec(3)).observe() };
    assert_eq!(plan_cluster(&observed).report.status.certificates_expire, first);
}

#[test]
fn each_consumer_finds_the_keys_that_it_reads() {
    let secrets = |fields: Value| {
        let mut case = Case::new(fields);
        case.settle();
        let of_user =
            |secret: &&Secret| secret.metadata.labels.as_ref().unwrap().contains_key("kvnode.io/user");
        let found = case.secrets.values().filter(of_user).cloned();
        let keys = |secret: Secret| {
            let keys: Vec<String> = secret.data.unwrap().into_keys().collect();
            (secret.metadata.name.unwrap(), keys.join(" "))
        };
        (found.map(keys).collect::<Vec<_>>(), case)
    };
    let expect = |found: &[(String, String)], wanted: &[(&str, &str)]| {
        let found: Vec<_> = found.iter().map(|(name, keys)| (name.as_str(), keys.as_str())).collect();
        assert_eq!(found, wanted);
    };
    let plain = "ca.crt endpoints host port provider tls.crt tls.key type";
    expect(&secrets(json!({})).0, &[("orders-etcd", plain)]);
    expect(&secrets(json!({"secretName": "mine"})).0, &[("mine", plain)]);
    let password = "ca.crt endpoints host password port provider tls.crt tls.key type username";
    expect(&secrets(json!({"credential": "Password"})).0, &[("orders-etcd", password)]);
    expect(&secrets(json!({"credential": "None"})).0, &[]);
    let (found, case) = secrets(json!({"layout": "Kubeadm"}));
    expect(
        &found,
        &[("orders-apiserver-etcd-client", "endpoints tls.crt tls.key"), ("orders-etcd", "tls.crt")],
    );
    assert_eq!(case.value("orders-etcd", "tls.crt"), case.value("core-operator-tls", "ca.crt"));
    let hypershift = "endpoints etcd-client-ca.crt etcd-client.crt etcd-client.key";
    expect(&secrets(json!({"layout": "HyperShift"})).0, &[("orders-etcd", hypershift)]);
    let (found, case) = secrets(json!({"layout": "Kamaji", "admin": true}));
    expect(&found, &[("orders-etcd", "ca.crt ca.key endpoints tls.crt tls.key")]);
    assert_eq!(case.value("orders-etcd", "endpoints"), "core-client.db.svc:2379");
    for (key, of_authority) in [("ca.crt", "tls.crt"), ("ca.key", "tls.key")] {
        assert_eq!(case.value("orders-etcd", key), case.value("core-ca", of_authority));
    }
}

/// Members trust what their own Secret says, and they may have read it half a minute ago.
#[test]
fn a_users_certificate_is_trusted_at_every_moment_while_the_authority_is_replaced() {
    let mut case = Case::new(orders());
    case.settle();
    let former = case.value("orders-etcd", "tls.crt");
    case.secrets.remove("core-ca");
    let mut before = case.secrets.clone();
    for _ in 0..40 {
        let plan = certificates::plan_certificates(&certificates::cluster(), &case.secrets, case.now);
        certificates::follow(&mut case.secrets, &plan);
        case.settle();
        let mut mixed = case.secrets.clone();
        for secret in ["core-server-tls", "orders-etcd"] {
            mixed.insert(format!("former-{secret}"), before[secret].clone());
        }
        for (shown, seen_by) in [
            ("orders-etcd", "core-server-tls"),
            ("orders-etcd", "former-core-server-tls"),
            ("former-orders-etcd", "core-server-tls"),
            ("core-server-tls", "orders-etcd"),
            ("core-server-tls", "former-orders-etcd"),
        ] {
            assert!(certificates::good_for_holders_of(&mixed, shown, seen_by), "{shown} by {seen_by}");
        }
        before = case.secrets.clone();
        case.now += SignedDuration::from_secs(30);
    }
    assert_ne!(case.value("orders-etcd", "tls.crt"), former);
    assert_eq!(
        case.value("orders-etcd", "ca.crt"),
        case.value("core-ca", "tls.crt"),
        "the former one is gone"
    );
}

#[test]
fn a_users_certificate_is_renewed_in_time_and_when_a_person_asks() {
    let mut case = Case::new(orders());
    case.settle();
    let mut last = case.value("orders-etcd", "tls.crt");
    let mut changes = |case: &mut Case| {
        case.settle();
        let now = case.value("orders-etcd", "tls.crt");
        std::mem::replace(&mut last, now.clone()) != now
    };
    assert!(!changes(&mut case));
    case.now += SignedDuration::from_hours(24);
    let since = (CREDENTIALS_SINCE_ANNOTATION.to_owned(), case.now.to_string());
    case.user.metadata.annotations = Some([since].into());
    assert!(changes(&mut case) && !changes(&mut case));
    case.now += SignedDuration::from_hours(24 * 61);
    let plan = certificates::plan_certificates(&certificates::cluster(), &case.secrets, case.now);
    certificates::follow(&mut case.secrets, &plan);
    assert!(changes(&mut case) && !changes(&mut case));
    case.secrets.remove("orders-etcd");
    assert!(changes(&mut case));
}

#[test]
fn a_strangers_secret_and_certificates_of_a_persons_own_are_told_of() {
    let mut case = Case::new(orders());
    case.secrets.insert("orders-etcd".to_owned(), Secret::default());
    case.settle();
    assert_eq!((case.reason(), &case.secrets["orders-etcd"]), ("ObjectNotOwned", &Secret::default()));
    let mut case = Case::new(orders());
    case.set_tls(certificates::provided());
    case.settle();
    assert_eq!((case.reason(), judged(&case.user)), ("InvalidSpec", "Failed"));
}

#[test]
fn a_user_gets_its_certificate_where_cert_manager_makes_the_servers() {
    let mut case = Case::new(orders());
    case.secrets = certificates::made_by_another(ISSUED, &certificates::NAMES);
    case.set_tls(json!({"issuerRef": {"name": "ca"}}));
    (0..2).for_each(|_| case.follow_cluster());
    assert_eq!(case.reason(), "UserReady");
    assert_eq!(case.value("core-server-tls", "tls.crt"), case.value("core-server-tls-issued", "tls.crt"));
    let is_good = |shown, seen_by| certificates::good_for_holders_of(&case.secrets, shown, seen_by);
    assert!(is_good("orders-etcd", "core-server-tls") && is_good("core-server-tls", "orders-etcd"));
    assert!(!is_good("other-root", "core-server-tls"));
}

#[test]
fn a_password_goes_with_a_certificate_of_a_persons_own_and_follows_when_the_operator_signs_again() {
    let mut case = Case::new(json!({"credential": "Password"}));
    case.settle();
    case.secrets.extend(certificates::made_by_another(certificates::PROVIDED, &certificates::NAMES));
    case.set_tls(certificates::provided());
    let before = case.secrets["orders-etcd"].clone();
    case.settle();
    assert_eq!(
        (case.reason(), &case.secrets["orders-etcd"]),
        ("InvalidSpec", &before),
        "programs keep what they show"
    );
    case.secrets.remove("orders-etcd");
    (0..25).for_each(|_| case.follow_cluster());
    let password = case.value("orders-etcd", "password");
    assert_eq!((case.reason(), case.value("orders-etcd", "tls.key").as_str()), ("UserReady", ""));
    assert_eq!(case.etcd.passwords[&case.value("orders-etcd", "username")], password);
    assert_eq!(case.value("orders-etcd", "ca.crt"), case.value("my-server", "ca.crt"));
    assert_eq!(case.user.status.as_ref().unwrap().certificate_expires, None);

    case.set_tls(Value::Null);
    for _ in 0..25 {
        case.follow_cluster();
        assert_eq!(case.value("orders-etcd", "ca.crt"), case.value("core-client-tls", "ca.crt"));
    }
    assert!(certificates::good_for_holders_of(&case.secrets, "orders-etcd", "core-server-tls"));
    assert_eq!(case.value("orders-etcd", "password"), password);
}

/// Members would take the operator for a user that may do nothing.
#[test]
fn authentication_stays_off_until_the_operators_certificate_is_of_root() {
    let mut world = at_rest();
    world.cluster.spec.tls = Some(serde_json::from_value(certificates::provided()).unwrap());
    world.command("auth-on");
    let own = certificates::made_by_another(certificates::PROVIDED, &certificates::NAMES);
    world.secrets.insert("core-operator-tls".to_owned(), own["my-operator"].clone());
    let waiting = plan(&world.observe()).waiting.unwrap();
    assert_eq!(waiting.reason().as_str(), "CertificateInvalid");
    for said in ["of the user core-peers", "common name root into Secret my-operator"] {
        assert!(waiting.to_string().contains(said), "{waiting}");
    }
    world.secrets.extend(certificates::issued());
    assert_eq!(plan(&world.observe()).action, Some(Action::EnableAuthentication));
}

/// It would be left off without a word.
#[test]
fn authentication_waits_for_members_that_tell_of_it_and_says_so() {
    let mut world = at_rest();
    world.command("auth-on");
    let mut observed = world.observe();
    for answer in observed.answers.values_mut() {
        if let Reading::Fresh(MemberAnswer::Serving(member)) = answer {
            member.authentication = None;
        }
    }
    let waiting = plan(&observed).waiting.unwrap();
    assert_eq!(waiting.reason().as_str(), "UpdateWaits");
    assert!(waiting.to_string().contains("spec.updatePolicy"), "{waiting}");
}
