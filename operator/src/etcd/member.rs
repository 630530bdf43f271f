//! The calls the operator makes to one member. Each has a deadline; none is retried here.

use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use kvnode_contract::MemberId;
use kvnode_proto::etcdserverpb::cluster_client::ClusterClient;
use kvnode_proto::etcdserverpb::kv_client::KvClient;
use kvnode_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use kvnode_proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, AlarmType, CompactionRequest, DefragmentRequest, DowngradeRequest,
    HashKvRequest, HashKvResponse, MemberAddRequest, MemberAddResponse, MemberListRequest,
    MemberListResponse, MemberPromoteRequest, MemberRemoveRequest, MoveLeaderRequest, RangeRequest,
    SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse, alarm_request::AlarmAction,
    downgrade_request::DowngradeAction,
};
use operator_plan::observed::ReadAnswer;
use operator_plan::version::Version;
use tonic::transport::Channel;
use tonic::{Response, Status, Streaming};

use super::error::{EtcdError, Refusal};
use crate::limits;

/// The key `etcdctl endpoint health` reads: it need not exist, the answer alone counts.
const HEALTH_KEY: &[u8] = b"health";

/// A client of one member.
#[derive(Clone)]
pub struct MemberClient {
    endpoint: String,
    channel: Channel,
}

impl MemberClient {
    pub(super) fn new(endpoint: &str, channel: Channel) -> Self {
        Self { endpoint: endpoint.to_owned(), channel }
    }

    /// URL of the member.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    pub(super) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    // Any program may have the address of a pod, so no more is read than an answer takes.

    fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel.clone()).max_decoding_message_size(limits::ANSWER_BYTES)
    }

    fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel.clone()).max_decoding_message_size(limits::ANSWER_BYTES)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(limits::ANSWER_BYTES)
    }

    /// What the member says of itself; local, so it answers without quorum too.
    pub async fn status(&self) -> Result<StatusResponse, EtcdError> {
        let mut client = self.maintenance();
        self.within("Status", limits::PROBE_DEADLINE, async move { client.status(StatusRequest {}).await })
            .await
    }

    /// The member list after a round through the leader. A learner refuses this.
    pub async fn member_list(&self) -> Result<MemberListResponse, EtcdError> {
        let mut client = self.cluster();
        let request = MemberListRequest { linearizable: true };
        self.within("MemberList", limits::PROBE_DEADLINE, async move { client.member_list(request).await })
            .await
    }

    /// The voters by the member's own state, without asking the others, sorted. A learner refuses this.
    pub async fn own_voters(&self) -> Result<Vec<MemberId>, EtcdError> {
        let mut client = self.cluster();
        let request = MemberListRequest { linearizable: false };
        let list = async move { client.member_list(request).await };
        let list = self.within("MemberList", limits::PROBE_DEADLINE, list).await?;
        let voters = list.members.iter().filter(|member| !member.is_learner);
        let mut voters: Vec<_> = voters.map(|member| MemberId(member.id)).collect();
        voters.sort_unstable();
        Ok(voters)
    }

    /// The alarms that stand, each with the member that it is for.
    pub async fn alarms(&self) -> Result<Vec<(AlarmType, MemberId)>, EtcdError> {
        let answer = self.alarm(AlarmAction::Get, AlarmType::None, MemberId::NONE).await?;
        Ok(answer.alarms.iter().map(|alarm| (alarm.alarm(), MemberId(alarm.member_id))).collect())
    }

    /// Ends an alarm of a member.
    pub async fn disarm(&self, alarm: AlarmType, member: MemberId) -> Result<(), EtcdError> {
        self.alarm(AlarmAction::Deactivate, alarm, member).await.map(|_| ())
    }

    async fn alarm(
        &self,
        action: AlarmAction,
        alarm: AlarmType,
        member: MemberId,
    ) -> Result<AlarmResponse, EtcdError> {
        let mut client = self.maintenance();
        let request = AlarmRequest { action: action as i32, member_id: member.0, alarm: alarm as i32 };
        self.ask("Alarm", async move { client.alarm(request).await }).await
    }

    /// One linearizable read: the proof that the cluster has quorum and serves, also if the value is not for us.
    pub async fn linearizable_read(&self) -> Result<ReadAnswer, EtcdError> {
        let mut client = self.kv();
        let request = RangeRequest {
            key: Bytes::from_static(HEALTH_KEY),
            limit: 1,
            keys_only: true,
            ..Default::default()
        };
        let range = async move { client.range(request).await };
        match self.within("Range", limits::PROBE_DEADLINE, range).await {
            Ok(_) => Ok(ReadAnswer::Value),
            Err(error) if error.refusal() == Some(Refusal::Denied) => Ok(ReadAnswer::Denied),
            // Users or roles changed while the member read.
            Err(error) if error.refusal() == Some(Refusal::Outdated) => Ok(ReadAnswer::Value),
            Err(error) => Err(error),
        }
    }

    /// Adds a learner that will be reached at `peer_urls`.
    pub async fn add_learner(&self, peer_urls: Vec<String>) -> Result<MemberAddResponse, EtcdError> {
        let mut client = self.cluster();
        let request = MemberAddRequest { peer_ur_ls: peer_urls, is_learner: true };
        self.ask("MemberAdd", async move { client.member_add(request).await }).await
    }

    /// Gives a learner its vote; refused by etcd until it has caught up.
    pub async fn promote(&self, id: u64) -> Result<(), EtcdError> {
        let mut client = self.cluster();
        let request = MemberPromoteRequest { id };
        self.change("MemberPromote", async move { client.member_promote(request).await }).await
    }

    /// Removes a member for good.
    pub async fn remove(&self, id: u64) -> Result<(), EtcdError> {
        let mut client = self.cluster();
        let request = MemberRemoveRequest { id };
        self.change("MemberRemove", async move { client.member_remove(request).await }).await
    }

    /// Hands leadership over; only the leader accepts this.
    pub async fn move_leader(&self, target_id: u64) -> Result<(), EtcdError> {
        let mut client = self.maintenance();
        let request = MoveLeaderRequest { target_id };
        self.change("MoveLeader", async move { client.move_leader(request).await }).await
    }

    /// Gives unused space of this member back.
    pub async fn defragment(&self, deadline: Duration) -> Result<(), EtcdError> {
        let mut client = self.maintenance();
        self.within("Defragment", deadline, async move { client.defragment(DefragmentRequest {}).await })
            .await
            .map(|_| ())
    }

    /// Forgets the history of all keys before a revision, on every member.
    pub async fn compact(&self, revision: i64) -> Result<(), EtcdError> {
        let mut client = self.kv();
        let request = CompactionRequest { revision, physical: false };
        self.change("Compact", async move { client.compact(request).await }).await
    }

    /// Has all members write their data so that an older version can read it, or ends that.
    pub async fn downgrade(&self, to: Option<Version>) -> Result<(), EtcdError> {
        let mut client = self.maintenance();
        let action = if to.is_some() { DowngradeAction::Enable } else { DowngradeAction::Cancel };
        let version = to.map(|version| version.to_string()).unwrap_or_default();
        let request = DowngradeRequest { action: action as i32, version };
        self.change("Downgrade", async move { client.downgrade(request).await }).await
    }

    /// Hash of the member's own keys up to a revision; it answers without quorum too.
    pub async fn hash_kv(&self, revision: i64) -> Result<HashKvResponse, EtcdError> {
        let mut client = self.maintenance();
        let request = HashKvRequest { revision };
        self.within("HashKV", limits::HASH_DEADLINE, async move { client.hash_kv(request).await }).await
    }

    /// Starts streaming a snapshot.
    pub async fn snapshot(&self) -> Result<Streaming<SnapshotResponse>, EtcdError> {
        let mut client = self.maintenance().max_decoding_message_size(limits::SNAPSHOT_MESSAGE_BYTES);
        self.within(
            "Snapshot",
            limits::SNAPSHOT_STALL,
            async move { client.snapshot(SnapshotRequest {}).await },
        )
        .await
    }

    /// The next part of a snapshot, or the end.
    pub async fn next_blob(
        &self,
        stream: &mut Streaming<SnapshotResponse>,
    ) -> Result<Option<SnapshotResponse>, EtcdError> {
        let waited = limits::SNAPSHOT_STALL;
        match tokio::time::timeout(waited, stream.message()).await {
            Ok(Ok(message)) => Ok(message),
            Ok(Err(status)) => Err(EtcdError::from_status(&self.endpoint, "Snapshot", &status)),
            Err(_) => Err(EtcdError::TimedOut { endpoint: self.endpoint.clone(), call: "Snapshot", waited }),
        }
    }

    /// A call for which the member needs the others.
    pub(super) async fn ask<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, EtcdError> {
        self.within(call, limits::CHANGE_DEADLINE, answer).await
    }

    /// The same where the answer says no more than that it was done.
    pub(super) async fn change<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<(), EtcdError> {
        self.ask(call, answer).await.map(drop)
    }

    async fn within<T>(
        &self,
        call: &'static str,
        waited: Duration,
        answer: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, EtcdError> {
        match tokio::time::timeout(waited, answer).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(EtcdError::from_status(&self.endpoint, call, &status)),
            Err(_) => Err(EtcdError::TimedOut { endpoint: self.endpoint.clone(), call, waited }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::Router;
    use axum::body::Body;
    use axum::http::{HeaderMap, HeaderName, HeaderValue, Response, header};
    use http_body_util::{BodyExt, Full};
    use tokio::net::TcpListener;

    use super::*;
    use crate::etcd::Pool;

    /// A program that answers each call with as many empty members, alarms or keys as fit into so many bytes.
    async fn answering(bytes: usize) -> MemberClient {
        let mut frame = vec![0];
        frame.extend_from_slice(&u32::try_from(bytes).unwrap().to_be_bytes());
        frame.extend([0x12, 0].into_iter().cycle().take(bytes));
        let answer = move || async move {
            let good = HeaderMap::from_iter([(HeaderName::from_static("grpc-status"), HeaderValue::from(0))]);
            let body = Full::new(Bytes::from(frame)).with_trailers(async { Some(Ok::<_, Infallible>(good)) });
            let head = Response::builder().header(header::CONTENT_TYPE, "application/grpc");
            head.body(Body::new(body)).unwrap()
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, Router::new().fallback(answer)).await });
        Pool::default().member(&url, None).unwrap()
    }

    #[tokio::test]
    async fn no_more_is_read_than_an_answer_takes() {
        assert_eq!(answering(2).await.member_list().await.unwrap().members.len(), 1);
        let member = answering(limits::ANSWER_BYTES + 2).await;
        for (call, refused) in [
            ("Status", member.status().await.err()),
            ("MemberList", member.member_list().await.err()),
            ("MemberList", member.own_voters().await.err()),
            ("Alarm", member.alarms().await.err()),
            ("Range", member.linearizable_read().await.err()),
            ("MemberAdd", member.add_learner(Vec::new()).await.err()),
            ("MemberPromote", member.promote(1).await.err()),
            ("MemberRemove", member.remove(1).await.err()),
            ("MoveLeader", member.move_leader(1).await.err()),
            ("Defragment", member.defragment(limits::PROBE_DEADLINE).await.err()),
            ("HashKV", member.hash_kv(1).await.err()),
            ("Compact", member.compact(1).await.err()),
            ("UserGet", member.user("orders").await.err()),
            ("RoleGet", member.role("orders").await.err()),
            ("Authenticate", member.check_password("root", "secret").await.err()),
        ] {
            let refused = refused.unwrap_or_else(|| panic!("{call} is read whole")).to_string();
            assert!(refused.contains("too large"), "{call}: {refused}");
        }
    }
}
