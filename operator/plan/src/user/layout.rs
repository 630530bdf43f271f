//! How credentials lie in Secrets: each consumer has keys and names of its own. What is written here is read back here.

use std::collections::BTreeMap;

use crds::names::{CLIENT_PORT, CLUSTER_API_LABEL, CLUSTER_UID_LABEL, ClusterNames, USER_LABEL};
use crds::user::{Credential, SecretLayout};
use crds::{EtcdCluster, EtcdUser};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};

use super::name;
use crate::pki::{CA_CRT, ReadyCertificate, TLS_CRT, TLS_KEY, value};
use crate::resources::{Component, controller, labels};

/// Type of the Secrets, as Service Binding wishes it.
const SECRET_TYPE: &str = "servicebinding.io/etcd";
/// Annotation on a Secret: since when the password in it is the user's.
const PASSWORD_SINCE_ANNOTATION: &str = "kvnode.io/password-since";
/// Where a PEM certificate ends.
const END_OF_CERTIFICATE: &str = "-----END CERTIFICATE-----";

const CA_KEY: &str = "ca.key";
const USERNAME: &str = "username";
const PASSWORD: &str = "password";

/// What a program connects with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// A user with a password has none where the operator signs none: its programs show one of their own.
    pub certificate: Option<ReadyCertificate>,
    /// The authority that signed it, where the layout has it.
    pub authority: Option<ReadyCertificate>,
    /// The name and password, where the user has one.
    pub login: Option<Login>,
}

/// A name and its password.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// What the user is called in etcd.
    pub username: String,
    pub password: String,
    /// When it was made.
    pub since: Timestamp,
    /// UID of the cluster that knows it.
    pub cluster_uid: String,
}

/// Without the password: this may end in a log.
impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("username", &self.username).finish_non_exhaustive()
    }
}

/// Names of the Secrets of a user. The first one is for the client, and the second one has the authority by itself.
pub fn secret_names(user: &EtcdUser) -> Vec<String> {
    let by_default = format!("{}-etcd", name(user));
    match (user.spec.credential, user.spec.layout) {
        (Credential::None, _) => Vec::new(),
        (_, SecretLayout::Kubeadm) => vec![format!("{}-apiserver-etcd-client", name(user)), by_default],
        (_, SecretLayout::Plain | SecretLayout::HyperShift | SecretLayout::Kamaji) => {
            vec![user.spec.secret_name.clone().unwrap_or(by_default)]
        }
    }
}

/// The keys of the certificate and of its private key.
fn certificate_keys(layout: SecretLayout) -> [&'static str; 2] {
    match layout {
        SecretLayout::Plain | SecretLayout::Kubeadm | SecretLayout::Kamaji => [TLS_CRT, TLS_KEY],
        SecretLayout::HyperShift => ["etcd-client.crt", "etcd-client.key"],
    }
}

/// The credentials in the Secrets of a user; `None` if no part of them is whole.
pub(super) fn read(user: &EtcdUser, secrets: &BTreeMap<String, Secret>) -> Option<Credentials> {
    let secret = secrets.get(secret_names(user).first()?)?;
    let bytes = |key: &str| Some(value(secret, key)).filter(|value| !value.is_empty());
    let pair = |[certificate, key]: [&str; 2]| {
        Some(ReadyCertificate { certificate: bytes(certificate)?, key: bytes(key)? })
    };
    let authority = match user.spec.layout {
        SecretLayout::Kamaji => {
            let found = pair([CA_CRT, CA_KEY])?;
            let first = certificates(&found.certificate).into_iter().next()?;
            Some(ReadyCertificate { certificate: first.into_bytes(), ..found })
        }
        SecretLayout::Plain | SecretLayout::Kubeadm | SecretLayout::HyperShift => None,
    };
    let (certificate, login) = (pair(certificate_keys(user.spec.layout)), login(secret));
    (certificate.is_some() || login.is_some()).then_some(Credentials { certificate, authority, login })
}

fn login(secret: &Secret) -> Option<Login> {
    let text = |key: &str| String::from_utf8(value(secret, key)).ok().filter(|text| !text.is_empty());
    let metadata = &secret.metadata;
    Some(Login {
        username: text(USERNAME)?,
        password: text(PASSWORD)?,
        since: metadata.annotations.as_ref()?.get(PASSWORD_SINCE_ANNOTATION)?.parse().ok()?,
        cluster_uid: metadata.labels.as_ref()?.get(CLUSTER_UID_LABEL)?.clone(),
    })
}

/// The certificates of a bundle, one by one.
fn certificates(bundle: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(bundle);
    let parts = text.split_inclusive(END_OF_CERTIFICATE).map(str::trim);
    parts.filter(|part| part.ends_with(END_OF_CERTIFICATE)).map(|part| format!("{part}\n")).collect()
}

/// The Secrets of a user, whole. `trusted` is the bundle of authorities by which clients know the members.
pub(super) fn write(
    user: &EtcdUser,
    cluster: &EtcdCluster,
    trusted: &[u8],
    credentials: &Credentials,
) -> Vec<Secret> {
    let names = cluster.names();
    let host = format!("{}.{}.svc", names.client_service(), names.namespace());
    let mut client = BTreeMap::from([("endpoints", names.service_url().into_bytes())]);
    if let Some(ReadyCertificate { certificate, key }) = credentials.certificate.clone() {
        client.extend(certificate_keys(user.spec.layout).into_iter().zip([certificate, key]));
    }
    let mut all = secret_names(user).into_iter();
    let mut others = Vec::new();
    match user.spec.layout {
        SecretLayout::Plain => {
            let port = CLIENT_PORT.to_string();
            client.extend([(CA_CRT, trusted.to_vec()), ("host", host.into_bytes())]);
            client.extend([("port", port.into_bytes()), ("type", b"etcd".to_vec())]);
            client.insert("provider", b"kvnode".to_vec());
        }
        SecretLayout::HyperShift => drop(client.insert("etcd-client-ca.crt", trusted.to_vec())),
        // Cluster API reads the authority under this key.
        SecretLayout::Kubeadm => others.push(BTreeMap::from([(TLS_CRT, trusted.to_vec())])),
        SecretLayout::Kamaji => {
            // A DataStore has endpoints without a scheme.
            client.insert("endpoints", format!("{host}:{CLIENT_PORT}").into_bytes());
            if let Some(authority) = &credentials.authority {
                client.insert(CA_CRT, signer_first(&authority.certificate, trusted));
                client.insert(CA_KEY, authority.key.clone());
            }
        }
    }
    if let Some(login) = &credentials.login {
        client.insert(USERNAME, login.username.clone().into_bytes());
        client.insert(PASSWORD, login.password.clone().into_bytes());
    }
    let data = [client].into_iter().chain(others);
    data.filter_map(|data| Some(secret(user, &names, all.next()?, data, credentials.login.as_ref())))
        .collect()
}

/// Kamaji signs with the first certificate of the file and trusts all of them.
fn signer_first(signer: &[u8], trusted: &[u8]) -> Vec<u8> {
    let mut all = certificates(signer);
    let others: Vec<String> =
        certificates(trusted).into_iter().filter(|other| !all.contains(other)).collect();
    all.extend(others);
    all.concat().into_bytes()
}

fn secret(
    user: &EtcdUser,
    names: &ClusterNames,
    secret_name: String,
    data: BTreeMap<&str, Vec<u8>>,
    login: Option<&Login>,
) -> Secret {
    let mut own = labels(names.cluster(), Component::Certificates);
    own.insert(USER_LABEL.to_owned(), name(user));
    own.extend(login.map(|login| (CLUSTER_UID_LABEL.to_owned(), login.cluster_uid.clone())));
    if user.spec.layout == SecretLayout::Kubeadm {
        own.insert(CLUSTER_API_LABEL.to_owned(), name(user));
    }
    let since = login.map(|login| (PASSWORD_SINCE_ANNOTATION.to_owned(), login.since.to_string()));
    let owner = controller("EtcdUser", &name(user), user.metadata.uid.as_deref().unwrap_or_default());
    let owner = OwnerReference { block_owner_deletion: Some(false), ..owner };
    Secret {
        metadata: ObjectMeta {
            name: Some(secret_name),
            namespace: Some(names.namespace().to_owned()),
            labels: Some(own),
            annotations: since.map(|since| [since].into()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        },
        type_: Some(SECRET_TYPE.to_owned()),
        data: Some(data.into_iter().map(|(key, value)| (key.to_owned(), ByteString(value))).collect()),
        ..Secret::default()
    }
}
