//! Connections to a member, as thin as tonic allows: its own `Channel` would cost the load generator more a request than
//! some requests cost the server.

use std::{
    fs,
    future::Future,
    path::Path,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use anyhow::{Context as _, Result};
use http::{Request, Response, Uri};
use hyper::{
    body::Incoming,
    client::conn::http2::{Builder, SendRequest},
    rt::Executor,
};
use hyper_util::rt::TokioIo;
use kvnode_net::Cork;
use kvnode_proto::etcdserverpb::{
    kv_client::KvClient, lease_client::LeaseClient, maintenance_client::MaintenanceClient,
    watch_client::WatchClient,
};
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::ServerName;
use servers::Certificate;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use tonic::body::Body;
use tower::Service;

/// More than one answer of any load, so that no answer waits for the client's leave to go on.
const WINDOW_BYTES: u32 = 64 << 20;

const NAME: &str = "localhost";

#[derive(Clone)]
pub struct Connection(SendRequest<Body>);

impl Connection {
    /// Connects to a port of this machine, over TLS if there is a connector for it.
    pub async fn open(port: u16, tls: Option<&TlsConnector>) -> Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await.context("connect to a member")?;
        stream.set_nodelay(true)?;
        match tls {
            None => Self::over(stream).await,
            Some(tls) => {
                let stream = tls.connect(ServerName::try_from(NAME)?, stream).await;
                Self::over(stream.context("speak TLS with a member")?).await
            }
        }
    }

    async fn over<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(stream: S) -> Result<Self> {
        let cork = Cork::new(stream);
        let (requests, connection) = Builder::new(Spawner(Arc::new(Mutex::new(Some(cork.clone())))))
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(TokioIo::new(cork))
            .await
            .context("speak HTTP/2 with a member")?;
        // A connection that breaks fails the requests on it.
        tokio::spawn(connection);
        Ok(Self(requests))
    }

    pub fn kv(&self) -> KvClient<Self> {
        KvClient::with_origin(self.clone(), origin()).max_decoding_message_size(usize::MAX)
    }

    pub fn lease(&self) -> LeaseClient<Self> {
        LeaseClient::with_origin(self.clone(), origin())
    }

    pub fn watch(&self) -> WatchClient<Self> {
        WatchClient::with_origin(self.clone(), origin()).max_decoding_message_size(usize::MAX)
    }

    pub fn maintenance(&self) -> MaintenanceClient<Self> {
        MaintenanceClient::with_origin(self.clone(), origin()).max_decoding_message_size(usize::MAX)
    }
}

/// Runs hyper's tasks. The first one writes to the socket, and it sends together what is ready together, as Go's clients do.
struct Spawner<S>(Arc<Mutex<Option<Cork<S>>>>);

impl<S> Clone for Spawner<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S, F> Executor<F> for Spawner<S>
where
    S: AsyncWrite + Unpin + Send + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, task: F) {
        match self.0.lock().take() {
            Some(cork) => drop(tokio::spawn(cork.drive(task))),
            None => drop(tokio::spawn(task)),
        }
    }
}

fn origin() -> Uri {
    Uri::from_static("http://localhost")
}

impl Service<Request<Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = hyper::Result<Response<Incoming>>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// Makes a certificate for this machine, whose files lie in `dir`, and what trusts it.
pub fn certify(dir: &Path) -> Result<(Certificate, TlsConnector)> {
    let made = rcgen::generate_simple_self_signed([NAME.to_owned()])?;
    let certificate = Certificate { chain: dir.join("tls.crt"), key: dir.join("tls.key") };
    fs::write(&certificate.chain, made.cert.pem())?;
    fs::write(&certificate.key, made.signing_key.serialize_pem())?;
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone())?;
    let mut config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok((certificate, TlsConnector::from(Arc::new(config))))
}
