//! Certificates: what has to be issued, whether what is there is good, and the signing itself.
//!
//! The decision (an [`IssueRequest`]) is pure. Key pairs are made by the shell, which owns randomness, and
//! come in as arguments; signing an ECDSA certificate draws its nonce inside aws-lc-rs, so [`issue()`] is called by
//! the shell, never by the planner.

mod check;
mod issue;
mod offer;
mod source;
mod trust;
mod wants;

pub use check::{Chain, Purpose, SecretProblem, Usage, check, common_name_in};
pub use issue::{IssueError, issue};
pub use source::{Source, roles, secrets, source};
pub(crate) use source::{common_name, purpose};
pub use trust::fingerprint;
pub use wants::{CertificateTrouble, CertificatesPlan, issued_since, plan_certificates};
pub(crate) use wants::{aged, spread, valid_for};

use crds::Reason;
use crds::names::ClusterNames;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::report::{Note, NoteKind, Related};

/// Common name of the operator's certificate. Members take it for the user, once authentication is enabled. etcd refuses to be
/// without this user then, or to take its role from it, so the operator is never locked out: neither when authentication is
/// switched on, nor by the users in a backup.
pub const ROOT: &str = "root";
/// Secret key of the trusted authorities, PEM.
pub const CA_CRT: &str = "ca.crt";
/// Secret key of the certificate, PEM.
pub const TLS_CRT: &str = "tls.crt";
/// Secret key of the private key, PEM.
pub const TLS_KEY: &str = "tls.key";

/// Who a certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// The cluster's own authority, which signs what clients, servers and the operator show.
    Authority,
    /// The authority that signs what peers show, and nothing else.
    PeerAuthority,
    /// What members show to clients.
    Server,
    /// What members show to each other.
    Peer,
    /// For applications.
    Client,
    /// For the operator and backup Jobs.
    Operator,
}

impl Role {
    /// All of them; authorities first.
    pub const ALL: [Self; 6] =
        [Self::Authority, Self::PeerAuthority, Self::Server, Self::Client, Self::Operator, Self::Peer];

    /// The Secret that holds it.
    pub fn secret(self, names: &ClusterNames) -> String {
        match self {
            Self::Authority => names.ca_secret(),
            Self::PeerAuthority => names.peer_ca_secret(),
            Self::Server => names.server_secret(),
            Self::Peer => names.peer_secret(),
            Self::Client => names.client_secret(),
            Self::Operator => names.operator_secret(),
        }
    }

    /// The authority that signs it; `None` for an authority, which signs itself.
    pub fn authority(self) -> Option<Self> {
        match self {
            Self::Authority | Self::PeerAuthority => None,
            Self::Server | Self::Client | Self::Operator => Some(Self::Authority),
            Self::Peer => Some(Self::PeerAuthority),
        }
    }
}

/// A certificate to issue and the Secret to put it in.
#[derive(Clone, Debug, PartialEq)]
pub struct IssueRequest {
    /// Who it is for.
    pub role: Role,
    /// Name, namespace, labels and owner of the Secret.
    pub metadata: ObjectMeta,
    pub common_name: String,
    pub dns_names: Vec<String>,
    pub ip_addresses: Vec<std::net::IpAddr>,
    /// Begin of validity; a little in the past, for clocks that lag.
    pub not_before: Timestamp,
    /// End of validity.
    pub not_after: Timestamp,
    /// The authorities in `ca.crt`, PEM. An authority has itself there, whatever this says.
    pub trusted: String,
    /// The certificate and key to put there; `None`: sign one.
    pub ready: Option<ReadyCertificate>,
    /// Why it is issued, for the event.
    pub why: String,
}

/// A certificate that exists: the present one, of which only the trust beside it changes, or one that others made.
#[derive(Clone, PartialEq, Eq)]
pub struct ReadyCertificate {
    /// `tls.crt`.
    pub certificate: Vec<u8>,
    /// `tls.key`.
    pub key: Vec<u8>,
}

impl ReadyCertificate {
    /// What a Secret holds.
    pub fn in_secret(secret: &Secret) -> Self {
        Self { certificate: value(secret, TLS_CRT), key: value(secret, TLS_KEY) }
    }
}

/// Without the key: this may end in a log.
impl std::fmt::Debug for ReadyCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReadyCertificate").finish_non_exhaustive()
    }
}

/// The value of a key of a Secret; nothing if it has none.
pub(crate) fn value(secret: &Secret, key: &str) -> Vec<u8> {
    secret.data.as_ref().and_then(|data| data.get(key)).map(|bytes| bytes.0.clone()).unwrap_or_default()
}

impl IssueRequest {
    /// The event to emit once the Secret was written.
    pub fn event(&self) -> Note {
        let name = self.metadata.name.clone().unwrap_or_default();
        Note {
            kind: NoteKind::Normal,
            reason: Reason::CertificatesIssued,
            action: "IssueCertificate",
            message: format!(
                "wrote the certificate in Secret {name}, valid until {}: {}",
                self.not_after, self.why
            ),
            related: Some(Related { api_version: "v1", kind: "Secret", name }),
        }
    }
}
