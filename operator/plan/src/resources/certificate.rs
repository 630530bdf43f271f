//! What cert-manager is asked for: the certificate that members show to clients.

use crds::cert_manager::{Certificate, CertificateSpec, PrivateKey, SecretTemplate};
use crds::cluster::IssuerRef;
use crds::names::CLUSTER_LABEL;

use super::{Component, metadata, texts};
use crate::limits;
use crate::pki::{Role, Source, Usage, common_name, purpose, source};
use crate::validate::ValidatedCluster;

/// The Certificates that `spec.tls` has cert-manager make; none without an issuer.
pub fn requested_certificates(cluster: &ValidatedCluster) -> Vec<Certificate> {
    let tls = cluster.spec.tls.as_ref();
    let Some(issuer) = tls.and_then(|tls| tls.issuer_ref.as_ref()) else { return Vec::new() };
    let of_role = |role: Role| match source(tls, &cluster.names, role) {
        Source::CertManager { secret } => Some(certificate(cluster, role, issuer, secret)),
        Source::Operator | Source::User { .. } => None,
    };
    Role::ALL.into_iter().filter_map(of_role).collect()
}

fn certificate(cluster: &ValidatedCluster, role: Role, issuer: &IssuerRef, name: String) -> Certificate {
    let purpose = purpose(cluster, role);
    let usage = |usage: &Usage| match usage {
        Usage::Server => "server auth",
        Usage::Client => "client auth",
    };
    let usages = ["digital signature"].into_iter().chain(purpose.usages.iter().map(usage));
    // By this label the operator hears of the Secret.
    let labels = texts([(CLUSTER_LABEL, cluster.names.cluster())]);
    Certificate {
        metadata: metadata(cluster, name.clone(), Component::Certificates),
        spec: CertificateSpec {
            secret_name: name,
            secret_template: SecretTemplate { labels },
            issuer_ref: issuer.clone(),
            common_name: common_name(cluster, role),
            dns_names: purpose.dns_names,
            ip_addresses: purpose.ip_addresses.iter().map(ToString::to_string).collect(),
            duration: format!("{}h0m0s", limits::LEAF_LIFETIME_SECONDS / 3600),
            usages: usages.map(str::to_owned).collect(),
            private_key: PrivateKey {
                algorithm: "ECDSA".to_owned(),
                encoding: "PKCS8".to_owned(),
                rotation_policy: "Always".to_owned(),
            },
        },
        status: None,
    }
}
