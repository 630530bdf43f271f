//! etcd's protocol between members, both ends of it: [`Peers`] carries raft's messages, [`Dialer`] asks, [`listen`] answers.
//!
//! Each member dials each other one and keeps two streams open, on which the *other* sends ([`stream`], read by
//! [`reader`]); messages for which no stream is up are posted ([`pipeline`]); whole states are posted with a file
//! ([`snapshot`]). A kvnode and an etcd can therefore be members of one cluster. [`server`] is the listening side.
//!
//! Nothing here blocks raft: every queue is bounded, what does not fit is dropped and raft is told, as raft sends again.
//! Never: talks to a client.

#![warn(clippy::missing_errors_doc)]

mod body;
pub mod codec;
mod dial;
mod handlers;
mod headers;
pub mod limits;
mod members;
mod peer;
mod pipeline;
mod probe;
mod reader;
mod refusal;
mod server;
mod snapshot;
mod stream;

use std::{collections::HashMap, sync::Arc, time::Instant};

use kvnode_contract::Nonce;
use kvnode_member::{PeerApi, Transport};
use kvnode_mvcc::{MemberId, membership::Member};
use kvnode_proto::raftpb::{Message, MessageType};
use parking_lot::RwLock;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tracing::info;

use codec::StreamKind;
use headers::Local;
use peer::Peer;

pub use dial::{CallError, Dialer};
pub use handlers::ROUTES;
pub use members::fetch as fetch_members;
pub use server::listen;

/// What every task of the peer port needs.
struct Context {
    local: Local,
    dialer: Dialer,
    api: Arc<PeerApi>,
}

/// All other members.
pub struct Peers {
    context: Arc<Context>,
    runtime: Handle,
    remotes: RwLock<HashMap<MemberId, Arc<Peer>>>,
    stop: CancellationToken,
}

impl Peers {
    /// The peers of the member behind `api`, as it comes to know them. `process` names the member's own process, and `urls` are
    /// its advertised peer URLs, joined by commas. Tasks run on `runtime` until the member ends.
    #[must_use]
    pub fn new(
        process: Nonce,
        urls: String,
        dialer: Dialer,
        api: Arc<PeerApi>,
        runtime: Handle,
    ) -> Arc<Self> {
        let local = Local { cluster: api.cluster(), member: api.member(), process, urls };
        let stop = api.stopping();
        let context = Arc::new(Context { local, dialer, api });
        Arc::new(Self { context, runtime, remotes: RwLock::default(), stop })
    }

    fn context(&self) -> &Arc<Context> {
        &self.context
    }

    fn get(&self, id: MemberId) -> Option<Arc<Peer>> {
        self.remotes.read().get(&id).cloned()
    }

    /// Learns of a member, or of its new URLs.
    fn add(&self, id: MemberId, urls: &[String]) {
        if id == self.context.local.member {
            return;
        }
        let mut remotes = self.remotes.write();
        if let Some(remote) = remotes.get(&id) {
            remote.set_urls(urls.to_vec());
            return;
        }
        info!("remote-peer-id" = %id, "remote-peer-urls" = ?urls, "added remote peer");
        let api = Arc::clone(&self.context.api);
        let (remote, posts) = Peer::new(id, urls.to_vec(), api, self.stop.child_token());
        for kind in [StreamKind::Append, StreamKind::Message] {
            self.runtime.spawn(reader::run(Arc::clone(&self.context), Arc::clone(&remote), kind));
        }
        self.runtime.spawn(pipeline::run(Arc::clone(&self.context), Arc::clone(&remote), posts));
        self.runtime.spawn(probe::run(Arc::clone(&self.context), Arc::clone(&remote)));
        let (local, known) = (self.context.local.member.to_string(), id.to_string());
        let gauge = &self.context.api.metrics().network.known_peers;
        gauge.with_label_values(&[local.as_str(), known.as_str()]).set(1);
        remotes.insert(id, remote);
    }

    /// Meets a member that introduced itself before this one's log told about it: how a joining member answers at all.
    fn introduce(&self, id: MemberId, urls: &[String]) {
        let known = self.remotes.read().contains_key(&id);
        if !known && !self.context.api.is_removed(id) && self.remotes.read().len() < limits::REMOTES {
            self.add(id, urls);
        }
    }

    fn remove(&self, id: MemberId) {
        if let Some(remote) = self.remotes.write().remove(&id) {
            info!("remote-peer-id" = %id, "removed remote peer");
            remote.leave();
            let (local, known) = (self.context.local.member.to_string(), id.to_string());
            let network = &self.context.api.metrics().network;
            let labels = [local.as_str(), known.as_str()];
            network.known_peers.with_label_values(&labels).set(0);
            network.active_peers.with_label_values(&labels).set(0);
        }
    }
}

impl Transport for Peers {
    fn send(&self, messages: Vec<Message>) {
        let remotes = self.remotes.read();
        for message in messages {
            let to = MemberId(message.to);
            if let Some(remote) = remotes.get(&to) {
                remote.send(message);
            } else if message.r#type == MessageType::MsgSnap as i32 {
                // Or raft would wait for the outcome for ever.
                self.context.api.snapshot_sent(to, kvnode_raft::SnapshotOutcome::Failed);
            }
        }
    }

    fn members_changed(&self, members: &[Member], removed: &[MemberId]) {
        for member in members {
            self.add(member.id, &member.peer_urls);
        }
        for id in removed {
            self.remove(*id);
        }
    }

    fn active_since(&self, id: MemberId) -> Option<Instant> {
        self.get(id)?.active_since()
    }

    fn active(&self) -> usize {
        self.remotes.read().values().filter(|r| r.active_since().is_some()).count()
    }

    fn process(&self, id: MemberId) -> Option<Nonce> {
        self.get(id)?.process()
    }
}
