//! Asks the members of a cluster how they are: all at once, each with a short deadline.
//!
//! A member that does not answer is a reading like any other; nothing here fails. Members are reached by pod IP under
//! the name in their certificate, so a name service that lags does not delay the answers.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crds::names::{CLIENT_PORT, ClusterNames, METRICS_PORT};
use crds::units::bounded;
use futures::future::{Either, join_all, select, select_ok};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use kvnode_contract::{
    CertificatesInUse, MemberReport, MemberState, REPORT_BYTES_MAX, REPORT_PATH, ReportError,
};
use kvnode_proto::etcdserverpb as pb;
use operator_plan::Reading;
use operator_plan::ids::{ClusterId, MemberId, Ordinal};
use operator_plan::observed::{
    KeyHash, Member, MemberAnswer, MemberList, ReadAnswer, ServingMember, electorate, owner_uid,
    serving_members,
};
use operator_plan::pki::{CA_CRT, TLS_CRT, TLS_KEY};
use operator_plan::version::Version;

use crate::controller::context::Context;
use crate::etcd::{EtcdError, MemberClient, TlsMaterial};
use crate::limits;

/// A pod to ask.
#[derive(Clone, Debug)]
pub struct Target {
    pub ordinal: Ordinal,
    /// Its address.
    pub ip: IpAddr,
    /// The name its certificate is for.
    pub host: String,
}

/// Members of a cluster that is joined, which are none of our pods.
#[derive(Default)]
pub struct Former {
    /// Client URL of each.
    pub endpoints: Vec<String>,
    /// Certificates to reach them with.
    pub tls: Option<TlsMaterial>,
}

/// Everything the members said.
pub struct Answers {
    /// Each pod's own answer.
    pub answers: BTreeMap<Ordinal, Reading<MemberAnswer>>,
    /// The certificates that each pod's process says it uses.
    pub certificates: BTreeMap<Ordinal, CertificatesInUse>,
    /// The answer of each former member, by endpoint.
    pub former: BTreeMap<String, Reading<ServingMember>>,
    pub members: Reading<MemberList>,
    /// Members for which the CORRUPT alarm stands.
    pub corrupt: Vec<MemberId>,
    /// Members for which the NOSPACE alarm stands.
    pub no_space: Reading<Vec<MemberId>>,
    pub linearizable_read: Reading<ReadAnswer>,
}

impl Answers {
    /// The same, with how to reach the members again.
    pub fn heard<'a>(
        &'a self,
        targets: &'a [Target],
        tls: Option<&'a TlsMaterial>,
        former: &'a Former,
    ) -> Heard<'a> {
        let former_tls = former.tls.as_ref();
        Heard { targets, tls, answers: &self.answers, former_tls, former: &self.former }
    }
}

/// The pods that can be asked: those that the cluster's StatefulSet made, with an address, that have not ended. A pod that
/// only bears the name is a stranger's.
pub fn targets<'a>(
    names: &ClusterNames,
    set_uid: Option<&str>,
    pods: impl Iterator<Item = &'a Pod>,
) -> Vec<Target> {
    pods.filter(|pod| set_uid.is_some() && owner_uid(&pod.metadata) == set_uid)
        .filter_map(|pod| {
            let ordinal = names.ordinal_of_pod(&pod.name_any())?;
            let status = pod.status.as_ref()?;
            let ip = status.pod_ip.as_deref()?.parse().ok()?;
            let ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
            (!ended).then(|| Target { ordinal: Ordinal(ordinal), ip, host: names.pod_host(ordinal) })
        })
        .collect()
}

/// The operator's certificates for the members.
pub fn tls_material(secret: &Secret) -> Option<TlsMaterial> {
    let data = secret.data.as_ref()?;
    let part = |key: &str| data.get(key).map(|bytes| bytes.0.clone());
    Some(TlsMaterial::new(part(CA_CRT)?, part(TLS_CRT)?, part(TLS_KEY)?))
}

/// A client of the member in a pod.
pub fn client(ctx: &Context, target: &Target, tls: &TlsMaterial) -> Result<MemberClient, EtcdError> {
    ctx.pool.member(&url("https", target.ip, CLIENT_PORT), Some(&tls.clone().for_host(&target.host)))
}

/// Asks every member.
pub async fn ask(ctx: &Context, targets: &[Target], tls: Option<&TlsMaterial>, former: &Former) -> Answers {
    let Some(tls) = tls else {
        let why = || "the operator's own certificate does not exist yet".to_owned();
        let answers = targets.iter().map(|t| (t.ordinal, Reading::Unreachable { error: why() })).collect();
        let unreachable = Reading::Unreachable { error: why() };
        return Answers {
            answers,
            certificates: BTreeMap::new(),
            former: BTreeMap::new(),
            members: unreachable,
            corrupt: Vec::new(),
            no_space: Reading::Unreachable { error: why() },
            linearizable_read: Reading::Unreachable { error: why() },
        };
    };
    // All at once: a cluster has few members, and one that hangs must not delay the others.
    let (asked, said) = futures::join!(
        join_all(targets.iter().map(|target| answer(ctx, target, tls))),
        join_all(former.endpoints.iter().map(|endpoint| former_answer(ctx, endpoint, former.tls.as_ref()))),
    );
    let (answers, certificates): (Vec<_>, Vec<_>) = asked.into_iter().unzip();
    let ordinals = || targets.iter().map(|target| target.ordinal);
    let answers: BTreeMap<_, _> = ordinals().zip(answers).collect();
    let certificates = ordinals().zip(certificates).filter_map(|(ordinal, told)| Some((ordinal, told?)));
    let certificates = certificates.collect();
    let said: BTreeMap<_, _> = former.endpoints.iter().cloned().zip(said).collect();
    let heard =
        Heard { targets, tls: Some(tls), answers: &answers, former_tls: former.tls.as_ref(), former: &said };
    let voters = heard.voters(ctx);
    let (members, linearizable_read, alarms) =
        futures::join!(member_list(&voters), linearizable_read(&voters), alarms(&voters, &answers));
    let corrupt = of_type(alarms.as_deref().unwrap_or_default(), pb::AlarmType::Corrupt);
    let no_space = alarms.map_reading(|alarms| Some(of_type(&alarms, pb::AlarmType::Nospace)));
    Answers { answers, certificates, former: said, members, corrupt, no_space, linearizable_read }
}

/// What the members said, and how to reach them again.
pub struct Heard<'a> {
    /// Pods that can be reached.
    pub targets: &'a [Target],
    /// Certificates to reach them with.
    pub tls: Option<&'a TlsMaterial>,
    /// What they said.
    pub answers: &'a BTreeMap<Ordinal, Reading<MemberAnswer>>,
    /// Certificates to reach former members with.
    pub former_tls: Option<&'a TlsMaterial>,
    /// What those said, by endpoint.
    pub former: &'a BTreeMap<String, Reading<ServingMember>>,
}

/// Where a member is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    /// In the pod of an ordinal.
    Pod(Ordinal),
    /// Elsewhere: a former member.
    Endpoint(&'a str),
}

impl Heard<'_> {
    /// Clients of the voters whose word counts for the cluster, the leader first.
    pub fn voters(&self, ctx: &Context) -> Vec<MemberClient> {
        let ours = serving_members(self.answers).map(|(ordinal, said)| (Place::Pod(ordinal), said));
        let former = self.former.iter();
        let former = former.filter_map(|(url, said)| Some((Place::Endpoint(url), said.fresh()?)));
        electorate(ours.chain(former)).into_iter().filter_map(|place| self.client(ctx, place)).collect()
    }

    /// A client of the former member that says it is this one.
    pub fn former(&self, ctx: &Context, id: MemberId) -> Option<MemberClient> {
        let is_it = |said: &Reading<ServingMember>| said.fresh().is_some_and(|said| said.member_id == id);
        let (endpoint, _) = self.former.iter().find(|(_, said)| is_it(said))?;
        self.client(ctx, Place::Endpoint(endpoint))
    }

    fn client(&self, ctx: &Context, place: Place<'_>) -> Option<MemberClient> {
        match place {
            Place::Pod(ordinal) => {
                let target = self.targets.iter().find(|target| target.ordinal == ordinal)?;
                client(ctx, target, self.tls?).ok()
            }
            Place::Endpoint(endpoint) => ctx.pool.member(endpoint, Some(self.former_tls?)).ok(),
        }
    }
}

/// What a former member says. It need not be a kvnode, so there is no health port to ask.
async fn former_answer(ctx: &Context, endpoint: &str, tls: Option<&TlsMaterial>) -> Reading<ServingMember> {
    let Some(tls) = tls else {
        let error =
            "the Secret of spec.bootstrap.join.clientSecretRef lacks ca.crt, tls.crt or tls.key".to_owned();
        return Reading::Unreachable { error };
    };
    status(ctx, ctx.pool.member(endpoint, Some(tls))).await.map_reading(Some)
}

/// One pod's own answer, and the certificates that it uses. It is asked by etcd's API and on its health port at the same time:
/// one that waits for a ticket has no API yet, and its silence there must not cost a deadline at every look.
async fn answer(
    ctx: &Context,
    target: &Target,
    tls: &TlsMaterial,
) -> (Reading<MemberAnswer>, Option<CertificatesInUse>) {
    let status = Box::pin(status(ctx, client(ctx, target, tls)));
    let url = format!("{}{REPORT_PATH}", url("http", target.ip, METRICS_PORT));
    let (status, said) = match select(status, Box::pin(report(&ctx.http, &url))).await {
        Either::Left((status, said)) => (status, said.await),
        Either::Right((Some(Ok(report)), _)) if !serves(&report) => {
            (Err("it has no API yet".to_owned()), Some(Ok(report)))
        }
        Either::Right((said, status)) => (status.await, said),
    };
    let certificates = said.as_ref().and_then(|said| said.as_ref().ok()?.certificates.clone());
    (together(status, said), certificates)
}

/// What a pod answered on both of its ports.
fn together(status: Result<ServingMember, String>, said: Option<Said>) -> Reading<MemberAnswer> {
    match (status, said) {
        (status, Some(Err(version))) => {
            Reading::Fresh(MemberAnswer::UnknownContract { version, serving: status.ok() })
        }
        (Ok(serving), Some(Ok(report))) if serves(&report) => {
            let MemberReport { nonce, room, history, log, authentication, .. } = report;
            let process = Some(nonce);
            let serving = ServingMember { process, room, history, log, authentication, ..serving };
            Reading::Fresh(MemberAnswer::Serving(serving))
        }
        (Ok(serving), _) => Reading::Fresh(MemberAnswer::Serving(serving)),
        (Err(_), Some(Ok(report))) if !serves(&report) => Reading::Fresh(MemberAnswer::Reported(report)),
        (Err(error), _) => Reading::Unreachable { error },
    }
}

async fn status(ctx: &Context, member: Result<MemberClient, EtcdError>) -> Result<ServingMember, String> {
    let member = member.map_err(|error| error.to_string())?;
    let (answer, voters) = futures::join!(member.status(), member.own_voters());
    if answer.as_ref().is_err_and(EtcdError::is_broken_connection) {
        ctx.pool.forget(member.endpoint());
    }
    // A learner refuses to list members, and so does any member to a user without the role.
    serving(&answer.map_err(|error| error.to_string())?, voters.ok())
}

fn serving(status: &pb::StatusResponse, voters: Option<Vec<MemberId>>) -> Result<ServingMember, String> {
    let header = status.header.as_ref().ok_or_else(|| "its status has no header".to_owned())?;
    let downgrade = status.downgrade_info.as_ref().filter(|downgrade| downgrade.enabled);
    Ok(ServingMember {
        member_id: MemberId(header.member_id),
        cluster_id: ClusterId(header.cluster_id),
        leader: (status.leader != 0).then_some(MemberId(status.leader)),
        raft_term: status.raft_term,
        voters,
        process: None,
        raft_index: status.raft_index,
        raft_applied_index: status.raft_applied_index,
        is_learner: status.is_learner,
        version: bounded(&status.version, limits::VERSION_CHARS),
        storage: Version::read(&status.storage_version),
        downgrade: downgrade.and_then(|downgrade| Version::read(&downgrade.target_version)),
        errors: status.errors.clone(),
        revision: header.revision,
        size_bytes: u64::try_from(status.db_size).unwrap_or(0),
        // What is below zero is no limit.
        quota_bytes: u64::try_from(status.db_size_quota).ok(),
        room: None,
        history: None,
        log: None,
        authentication: None,
    })
}

/// What a pod says on its health port: a report, or the version of a contract that this operator does not know.
type Said = Result<MemberReport, u32>;

fn serves(report: &MemberReport) -> bool {
    matches!(report.state, MemberState::Serving { .. })
}

/// A client for the health ports of pods. Any program may have a pod's address, so it follows no redirect. It keeps no
/// connection open between two looks, since there may be thousands of members.
///
/// # Errors
/// If the system has no room for a client.
pub fn http_client() -> reqwest::Result<reqwest::Client> {
    reqwest::Client::builder()
        .connect_timeout(limits::CONNECT_DEADLINE)
        .redirect(reqwest::redirect::Policy::none())
        .pool_max_idle_per_host(0)
        .no_proxy()
        .build()
}

/// What a pod answers, if that comes in time and has no more than so many bytes.
pub async fn small_answer(http: &reqwest::Client, url: &str, max_bytes: usize) -> Option<Vec<u8>> {
    let mut response = http.get(url).timeout(limits::PROBE_DEADLINE).send().await.ok()?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.ok()? {
        if body.len() + chunk.len() > max_bytes {
            return None;
        }
        body.extend_from_slice(&chunk);
    }
    Some(body)
}

/// What a pod says of itself; `None` if that is no report. No more is read than a report takes.
async fn report(http: &reqwest::Client, url: &str) -> Option<Said> {
    match MemberReport::from_json(&small_answer(http, url, REPORT_BYTES_MAX).await?) {
        Ok(report) => Some(Ok(report)),
        Err(ReportError::Version(version)) => Some(Err(version)),
        Err(ReportError::Malformed(_)) => None,
    }
}

/// The alarms that stand, each with its member; asked for only where a member reports an error at all.
async fn alarms(
    voters: &[MemberClient],
    answers: &BTreeMap<Ordinal, Reading<MemberAnswer>>,
) -> Result<Vec<(pb::AlarmType, MemberId)>, String> {
    let leader = voters.first().ok_or("no voter answers")?;
    if serving_members(answers).all(|(_, member)| member.errors.is_empty()) {
        return Ok(Vec::new());
    }
    // They are told by way of a leader: without one, each look would wait until a deadline has passed.
    if serving_members(answers).all(|(_, member)| member.leader.is_none()) {
        return Err("no member knows a leader".to_owned());
    }
    leader.alarms().await.map_err(|error| error.to_string())
}

fn of_type(alarms: &[(pb::AlarmType, MemberId)], wanted: pb::AlarmType) -> Vec<MemberId> {
    alarms.iter().filter(|(alarm, _)| *alarm == wanted).map(|(_, member)| *member).collect()
}

/// Hashes of the keys of all members that serve, at a revision that each of them has. A member reads all its keys for it, so none
/// is asked of which the hash is `known`, by its ID.
pub async fn hashes(
    ctx: &Context,
    targets: &[Target],
    tls: Option<&TlsMaterial>,
    answers: &BTreeMap<Ordinal, Reading<MemberAnswer>>,
    known: &BTreeMap<String, KeyHash>,
) -> BTreeMap<Ordinal, KeyHash> {
    let Some(revision) = serving_members(answers).map(|(_, member)| member.revision).min() else {
        return BTreeMap::new();
    };
    let asked = serving_members(answers).map(|(ordinal, member)| {
        let known =
            known.get(&member.member_id.to_string()).filter(|hash| hash.revision == revision).copied();
        async move {
            match known {
                Some(hash) => Some((ordinal, hash)),
                None => Some((ordinal, hash(ctx, targets, tls, ordinal, revision).await?)),
            }
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Hash of a member's keys up to a revision, if it answers.
async fn hash(
    ctx: &Context,
    targets: &[Target],
    tls: Option<&TlsMaterial>,
    ordinal: Ordinal,
    revision: i64,
) -> Option<KeyHash> {
    let target = targets.iter().find(|target| target.ordinal == ordinal)?;
    let answer = client(ctx, target, tls?).ok()?.hash_kv(revision).await.ok()?;
    Some(KeyHash { revision, compacted: answer.compact_revision, hash: answer.hash })
}

async fn member_list(voters: &[MemberClient]) -> Reading<MemberList> {
    first(voters, |client| async move { client.member_list().await })
        .await
        .map_reading(|answer| list_of(&answer))
}

async fn linearizable_read(voters: &[MemberClient]) -> Reading<ReadAnswer> {
    first(voters, |client| async move { client.linearizable_read().await }).await.map_reading(Some)
}

/// The leader's answer, or else the first of any other voter.
async fn first<T, F>(voters: &[MemberClient], call: impl Fn(MemberClient) -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, EtcdError>> + Send,
{
    let Some((leader, others)) = voters.split_first() else { return Err("no voter answers".to_owned()) };
    let error = match call(leader.clone()).await {
        Ok(answer) => return Ok(answer),
        Err(error) => error,
    };
    if others.is_empty() {
        return Err(error.to_string());
    }
    let calls = others.iter().map(|client| Box::pin(call(client.clone())));
    select_ok(calls).await.map(|(answer, _)| answer).map_err(|error| error.to_string())
}

trait IntoReading<T> {
    fn map_reading<U>(self, read: impl FnOnce(T) -> Option<U>) -> Reading<U>;
}

impl<T> IntoReading<T> for Result<T, String> {
    fn map_reading<U>(self, read: impl FnOnce(T) -> Option<U>) -> Reading<U> {
        match self.map(read) {
            Ok(Some(value)) => Reading::Fresh(value),
            Ok(None) => Reading::Unreachable { error: "the answer has no header".to_owned() },
            Err(error) => Reading::Unreachable { error },
        }
    }
}

fn list_of(answer: &pb::MemberListResponse) -> Option<MemberList> {
    Some(member_list_from(answer.header.as_ref()?.cluster_id, &answer.members))
}

/// The plan's form of a member list.
pub fn member_list_from(cluster_id: u64, members: &[pb::Member]) -> MemberList {
    let members = members
        .iter()
        .map(|member| Member {
            id: MemberId(member.id),
            name: member.name.clone(),
            peer_urls: member.peer_ur_ls.clone(),
            is_learner: member.is_learner,
        })
        .collect();
    MemberList { cluster_id: ClusterId(cluster_id), members }
}

fn url(scheme: &str, ip: IpAddr, port: u16) -> String {
    match ip {
        IpAddr::V4(ip) => format!("{scheme}://{ip}:{port}"),
        IpAddr::V6(ip) => format!("{scheme}://[{ip}]:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use kvnode_contract::{Authentication, History, LogEnd, Nonce, Room};
    use serde_json::json;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;
    use crate::etcd::Pool;

    #[test]
    fn only_pods_with_an_address_that_have_not_ended_are_asked() {
        let names = ClusterNames::new("db", "core");
        let owner = |uid: &str| json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "core", "uid": uid, "controller": true}]);
        let pod = |name: &str, phase: &str, ip: Option<&str>| -> Pod {
            serde_json::from_value(
                json!({"metadata": {"name": name, "ownerReferences": owner("set-1")}, "status": {"phase": phase, "podIP": ip}}),
            )
            .unwrap()
        };
        let stranger: Pod = serde_json::from_value(json!({
            "metadata": {"name": "core-3", "ownerReferences": owner("set-2")},
            "status": {"phase": "Running", "podIP": "10.0.0.9"},
        }))
        .unwrap();
        let pods = [
            stranger,
            pod("core-0", "Running", Some("10.0.0.1")),
            pod("core-1", "Pending", None),
            pod("core-2", "Failed", Some("10.0.0.3")),
            pod("core-backup-x", "Running", Some("10.0.0.4")),
            pod("core-10", "Running", Some("fd00::1")),
        ];
        let asked: Vec<_> = targets(&names, Some("set-1"), pods.iter())
            .iter()
            .map(|t| (t.ordinal.0, t.ip.to_string()))
            .collect();
        assert_eq!(asked, [(0, "10.0.0.1".to_owned()), (10, "fd00::1".to_owned())]);
        assert_eq!(url("https", "fd00::1".parse().unwrap(), 2379), "https://[fd00::1]:2379");
    }

    #[test]
    fn a_member_that_serves_is_asked_for_its_contract_too() {
        let status = pb::StatusResponse {
            header: Some(pb::ResponseHeader { member_id: 7, ..pb::ResponseHeader::default() }),
            ..pb::StatusResponse::default()
        };
        let status = || serving(&status, None);
        let member = status().unwrap();
        let known = Reading::Fresh(MemberAnswer::Serving(member.clone()));
        assert_eq!(together(status(), None), known, "etcd itself reports nothing");
        let (cluster, id) = (ClusterId(0xc), MemberId(7));
        let report = MemberReport {
            version: 1,
            cluster_uid: "u-1".to_owned(),
            nonce: Nonce::from_text("n-7"),
            peers: BTreeMap::new(),
            hears: BTreeMap::new(),
            room: Some(Room::default()),
            history: Some(History::default()),
            log: Some(LogEnd::default()),
            certificates: None,
            authentication: Some(Authentication::default()),
            state: MemberState::Serving { cluster, member: id, leader: None, applied_index: 9 },
        };
        let told = ServingMember {
            process: Some(report.nonce.clone()),
            room: report.room,
            history: report.history,
            log: report.log,
            authentication: report.authentication,
            ..member.clone()
        };
        let told = Reading::Fresh(MemberAnswer::Serving(told));
        assert_eq!(together(status(), Some(Ok(report))), told);
        let unknown = MemberAnswer::UnknownContract { version: 9, serving: Some(member) };
        assert_eq!(together(status(), Some(Err(9))), Reading::Fresh(unknown));
        let unknown = MemberAnswer::UnknownContract { version: 9, serving: None };
        let silent = Err("timed out".to_owned());
        assert_eq!(together(silent, Some(Err(9))), Reading::Fresh(unknown));
    }

    #[tokio::test]
    async fn members_without_a_leader_are_not_asked_for_alarms() {
        let status = pb::StatusResponse {
            header: Some(pb::ResponseHeader::default()),
            errors: vec!["etcdserver: no leader".to_owned()],
            ..pb::StatusResponse::default()
        };
        let member = MemberAnswer::Serving(serving(&status, None).unwrap());
        let answers = BTreeMap::from([(Ordinal(0), Reading::Fresh(member))]);
        let voter = Pool::default().member("http://127.0.0.1:1", None).unwrap();
        assert_eq!(alarms(&[voter], &answers).await.unwrap_err(), "no member knows a leader");
    }

    /// The address of a server that reads one request and answers it, `more` without end. Its task ends with the bytes that
    /// it could send.
    async fn server(head: String, more: &'static [u8]) -> (SocketAddr, JoinHandle<usize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let task = tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            assert!(client.read(&mut [0; 1024]).await.unwrap() > 0);
            client.write_all(head.as_bytes()).await.unwrap();
            let mut sent = 0;
            while !more.is_empty()
                && let Ok(bytes) = client.write(more).await
            {
                sent += bytes;
            }
            sent
        });
        (address, task)
    }

    fn found(body: &str) -> String {
        format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    }

    async fn ask_report(address: SocketAddr) -> Option<Said> {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        report(&http_client().unwrap(), &format!("http://{address}{REPORT_PATH}")).await
    }

    #[tokio::test]
    async fn a_pod_sends_the_operator_nowhere_else() {
        let known = r#"{"version":9}"#;
        let (elsewhere, _) = server(found(known), b"").await;
        let moved =
            format!("HTTP/1.1 302 Found\r\nlocation: http://{elsewhere}/\r\ncontent-length: 0\r\n\r\n");
        let (pod, _) = server(moved, b"").await;
        assert_eq!(ask_report(pod).await, None);
        // Asked for itself, that place answers.
        assert_eq!(ask_report(elsewhere).await, Some(Err(9)));
    }

    #[tokio::test]
    async fn of_an_answer_without_end_no_more_is_read_than_a_report_takes() {
        let (pod, sent) = server("HTTP/1.1 200 OK\r\n\r\n".to_owned(), &[b' '; 4096]).await;
        assert_eq!(ask_report(pod).await, None);
        // What the system holds on its way counts as sent. Within the deadline of a probe it would be gigabytes.
        assert!(sent.await.unwrap() < 64 << 20);
    }
}
