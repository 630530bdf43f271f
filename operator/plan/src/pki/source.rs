//! Who makes the certificate of each role, as `spec.tls` says, and what it has to be good for.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crds::EtcdCluster;
use crds::cluster::{ClusterTls, ProvidedTls};
use crds::names::{ClusterNames, issued};

use super::check::{Purpose, Usage};
use super::{ROOT, Role};
use crate::validate::ValidatedCluster;

/// Who makes the certificate of a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The cluster's own authority, which is the operator's.
    Operator,
    /// The user, in a Secret that is only ever read.
    User {
        secret: String,
        /// The field that names it.
        field: &'static str,
    },
    /// cert-manager, for servers alone. Its Certificate and the Secret have the same name.
    CertManager { secret: String },
}

impl Source {
    /// The Secret from which the certificate is taken, if the operator does not sign it.
    pub fn secret(&self) -> Option<&str> {
        match self {
            Self::Operator => None,
            Self::User { secret, .. } | Self::CertManager { secret } => Some(secret),
        }
    }
}

/// Who makes the certificate of a role.
pub fn source(tls: Option<&ClusterTls>, names: &ClusterNames, role: Role) -> Source {
    let Some(tls) = tls else { return Source::Operator };
    let of_user = tls.provided.as_ref().and_then(|provided| named(provided, role));
    match (of_user, role) {
        (Some(source), _) => source,
        // An issuer may sign for others, too, so members let in no client on its word.
        (None, Role::Server) if tls.issuer_ref.is_some() => {
            Source::CertManager { secret: issued(&role.secret(names)) }
        }
        (None, _) => Source::Operator,
    }
}

fn named(provided: &ProvidedTls, role: Role) -> Option<Source> {
    let (reference, field) = match role {
        Role::Server => (&provided.server_secret_ref, "spec.tls.provided.serverSecretRef"),
        Role::Client => (&provided.client_secret_ref, "spec.tls.provided.clientSecretRef"),
        Role::Operator => (&provided.operator_secret_ref, "spec.tls.provided.operatorSecretRef"),
        Role::Peer => (provided.peer_secret_ref.as_ref()?, "spec.tls.provided.peerSecretRef"),
        Role::Authority | Role::PeerAuthority => return None,
    };
    Some(Source::User { secret: reference.name.clone(), field })
}

/// The roles whose Secrets a cluster needs: every certificate, and the authorities that the operator signs with.
pub fn roles(tls: Option<&ClusterTls>, names: &ClusterNames) -> Vec<Role> {
    let signed: Vec<Role> =
        Role::ALL.into_iter().filter(|role| source(tls, names, *role) == Source::Operator).collect();
    let is_needed =
        |role: &Role| role.authority().is_some() || signed.iter().any(|leaf| leaf.authority() == Some(*role));
    Role::ALL.into_iter().filter(is_needed).collect()
}

/// Names of all Secrets that hold certificates of a cluster: the operator's own, and those from which it takes them.
pub fn secrets(cluster: &EtcdCluster) -> Vec<String> {
    let (tls, names) = (cluster.spec.tls.as_ref(), cluster.names());
    let roles = roles(tls, &names);
    let taken = roles.iter().filter_map(|role| source(tls, &names, *role).secret().map(str::to_owned));
    taken.chain(roles.iter().map(|role| role.secret(&names))).collect()
}

/// What a certificate that the operator signs or asks for is good for.
pub(crate) fn purpose(cluster: &ValidatedCluster, role: Role) -> Purpose {
    let names = &cluster.names;
    let (namespace, domain) = (names.namespace(), &cluster.dns_domain);
    let members = format!("*.{}.{namespace}.svc", names.peer_service());
    let service = names.client_service();
    let all = vec![Usage::Server, Usage::Client];
    match role {
        Role::Server => {
            let inside = [
                members.clone(),
                format!("{members}.{domain}"),
                service.clone(),
                format!("{service}.{namespace}"),
                format!("{service}.{namespace}.svc"),
                format!("{service}.{namespace}.svc.{domain}"),
                "localhost".to_owned(),
            ];
            let loopback = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
            let outside = || cluster.outside_names.iter();
            let hosts = outside().filter(|name| name.parse::<IpAddr>().is_err()).cloned();
            let addresses = outside().filter_map(|name| name.parse().ok());
            Purpose {
                dns_names: inside.into_iter().chain(hosts).collect(),
                ip_addresses: loopback.into_iter().chain(addresses).collect(),
                usages: all,
            }
        }
        Role::Peer => Purpose {
            dns_names: vec![members.clone(), format!("{members}.{domain}")],
            ip_addresses: Vec::new(),
            usages: all,
        },
        Role::Client | Role::Operator => Purpose { usages: vec![Usage::Client], ..Purpose::default() },
        Role::Authority | Role::PeerAuthority => Purpose::default(),
    }
}

/// What is demanded of a certificate that others made: the name of each member, which a wildcard covers, also of a learner that
/// may try an image, and that of the Service in the cluster's status.
pub(super) fn demand(cluster: &ValidatedCluster, role: Role) -> Purpose {
    let names = &cluster.names;
    let service = format!("{}.{}.svc", names.client_service(), names.namespace());
    let places = cluster.replicas + u32::from(cluster.spec.canary.is_some());
    let members = (0..places).map(|ordinal| names.pod_host(ordinal));
    let dns_names = match role {
        Role::Server => members.chain([service]).collect(),
        Role::Peer => members.collect(),
        Role::Client | Role::Operator | Role::Authority | Role::PeerAuthority => Vec::new(),
    };
    Purpose { dns_names, ip_addresses: Vec::new(), ..purpose(cluster, role) }
}

/// The subject's common name: the user of a client's certificate once authentication is enabled.
pub(crate) fn common_name(cluster: &ValidatedCluster, role: Role) -> String {
    let names = &cluster.names;
    let name = match role {
        Role::Authority => authority_name(cluster, "kvnode"),
        Role::PeerAuthority => authority_name(cluster, "kvnode peers"),
        Role::Server => names.client_service(),
        Role::Peer => names.peer_service(),
        Role::Client => format!("{}-client", names.cluster()),
        Role::Operator => ROOT.to_owned(),
    };
    name.chars().take(64).collect()
}

/// The UID tells the authorities of clusters of the same name apart.
fn authority_name(cluster: &ValidatedCluster, of: &str) -> String {
    let short: String = cluster.uid.chars().take(8).collect();
    format!("{of} {}.{} {short}", cluster.names.cluster(), cluster.names.namespace())
}
