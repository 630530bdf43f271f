//! What a user shows: whether its certificate and its password are good, and what has to be issued.
//!
//! A user's certificate follows that of the operator, which the same authority signs. When the authority is replaced, the
//! members trust the new one some minutes before anything that it signed is shown, see [`crate::pki`].

use crds::conditions::whole_seconds;
use crds::names::{CERTIFICATES_SINCE_ANNOTATION, CREDENTIALS_SINCE_ANNOTATION};
use crds::user::{Credential, SecretLayout};
use crds::{EtcdCluster, EtcdUser, Reason};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::layout::{self, Credentials, Login, secret_names};
use super::rights::{Rights, is_ours, user_names};
use super::{ObservedUser, Outcome, UserAction, name};
use crate::limits;
use crate::observed::owner_uid;
use crate::pki::{
    CA_CRT, Chain, IssueRequest, Purpose, ReadyCertificate, Role, Source, TLS_CRT, TLS_KEY, Usage, aged,
    check, source, spread, valid_for, value,
};

/// What is issued, and what stays. The shell signs and draws the password.
#[derive(Clone, Debug, PartialEq)]
pub struct Issue {
    pub certificate: Part<Option<ReadyCertificate>, Box<IssueRequest>>,
    /// The name and password, where the user has one; a new one is for the user of this name.
    pub login: Part<Option<Login>, String>,
    /// Why something is issued.
    pub why: String,
    /// The authority that signs, as the layout may want it.
    authority: Option<ReadyCertificate>,
    /// Bundle of the authorities by which clients know the members, PEM.
    trusted: Vec<u8>,
}

/// Something that stays or is made anew.
#[derive(Clone, Debug, PartialEq)]
pub enum Part<K, N> {
    /// As it is.
    Kept(K),
    /// To be made from this.
    New(N),
}

impl Issue {
    /// The Secrets to write, with what was signed and drawn.
    pub fn secrets(
        &self,
        observed: &ObservedUser,
        certificate: Option<ReadyCertificate>,
        login: Option<Login>,
    ) -> Vec<Secret> {
        let credentials = Credentials { certificate, authority: self.authority.clone(), login };
        let cluster = observed.cluster.as_ref();
        let written = cluster.map(|c| layout::write(&observed.user, c, &self.trusted, &credentials));
        written.unwrap_or_default()
    }
}

/// The next step to good credentials.
pub(super) enum Next {
    /// They are good: the Secrets as they should be, and when the certificate in them expires.
    Good(Vec<Secret>, Option<Timestamp>),
    /// Something has to be done first.
    Act(UserAction),
}

/// The authority that signs the certificates of a cluster's clients.
struct Authority {
    /// The present authority, DER.
    present: Vec<u8>,
    /// The present authority with its key.
    pair: ReadyCertificate,
    /// The members do not trust yet what the present one signs.
    spreads: bool,
}

/// What is to be done about the credentials of a user that has its rights.
///
/// # Errors
/// What stands in the way.
pub(super) fn next(observed: &ObservedUser, cluster: &EtcdCluster, rights: &Rights) -> Result<Next, Outcome> {
    let user = &observed.user;
    let uid = user.metadata.uid.as_deref().unwrap_or_default();
    let is_taken = |secret: &&String| {
        observed.secrets.get(*secret).is_some_and(|secret| owner_uid(&secret.metadata) != Some(uid))
    };
    if let Some(taken) = secret_names(user).iter().find(is_taken) {
        let message = format!(
            "Secret {taken} exists and is not controlled by this EtcdUser; rename or delete it, or create another EtcdUser"
        );
        return Err(Outcome::no(Reason::ObjectNotOwned, message));
    }
    let held = layout::read(user, &observed.secrets);
    let names = cluster.names();
    let is_signed = source(cluster.spec.tls.as_ref(), &names, Role::Client) == Source::Operator;
    if !is_signed {
        does_without_certificate(user, cluster, held.as_ref())?;
    }
    let (operator, shown) = checked(observed, &names.operator_secret())?;
    let trusted = value(operator, CA_CRT);
    let certificate = match is_signed {
        true => {
            let (own, present) = checked(observed, &names.ca_secret())?;
            let (spreads, pair) = (shown.anchor != present.anchor, ReadyCertificate::in_secret(own));
            let authority = Authority { present: present.anchor, pair, spreads };
            certificate(observed, cluster, authority, &trusted, held.as_ref())?
        }
        false => Certificate::Stays(None),
    };
    let former = held.as_ref().and_then(|held| held.login.as_ref());
    let login = login(observed, cluster, rights, former);
    match (certificate, login, held) {
        (Certificate::Stays(expires), None, Some(held)) => {
            if let Some(user) = outlived(observed, rights, held.login.as_ref()) {
                return Ok(Next::Act(UserAction::DeleteUser { user }));
            }
            let secrets = layout::write(user, cluster, &trusted, &held);
            Ok(Next::Good(secrets, expires))
        }
        (certificate, login, held) => {
            Ok(Next::Act(UserAction::Issue(Box::new(issue(observed, trusted, certificate, login, held)))))
        }
    }
}

fn issue(
    observed: &ObservedUser,
    trusted: Vec<u8>,
    certificate: Certificate,
    login: Option<String>,
    held: Option<Credentials>,
) -> Issue {
    let held = held.unwrap_or_default();
    let login = login.map_or(Part::Kept(held.login), Part::New);
    match certificate {
        Certificate::Stays(_) => {
            let why = "another password is made".to_owned();
            Issue {
                certificate: Part::Kept(held.certificate),
                login,
                why,
                authority: held.authority,
                trusted,
            }
        }
        Certificate::Due { why, signer } => Issue {
            certificate: Part::New(Box::new(request(observed, why.clone()))),
            login,
            why,
            authority: (observed.user.spec.layout == SecretLayout::Kamaji).then_some(signer),
            trusted,
        },
    }
}

/// Where the operator signs no certificate, a password goes with one that the program has. A certificate that the operator issued
/// before is not taken from programs: as long as it is in the Secret, the former authority stays in use.
fn does_without_certificate(
    user: &EtcdUser,
    cluster: &EtcdCluster,
    held: Option<&Credentials>,
) -> Result<(), Outcome> {
    let next_step = match (user.spec.credential, held.and_then(|held| held.certificate.as_ref())) {
        (Credential::Password, None) => return Ok(()),
        (Credential::Password, Some(_)) => format!(
            "give the programs a certificate of your own, then delete Secret {}: it comes back with a password alone",
            secret_names(user).concat()
        ),
        (Credential::Certificate | Credential::None, _) => format!(
            "create another EtcdUser with credential Password, or with credential None and a certificate of your own with the \
             common name {}",
            name(user)
        ),
    };
    let message = format!(
        "the operator signs nothing that the members of EtcdCluster {} trust (spec.tls.provided), so it can issue no certificate; {next_step}",
        cluster.names().cluster()
    );
    Err(Outcome::no(Reason::InvalidSpec, message))
}

/// A Secret of the cluster with its certificate.
fn checked<'a>(observed: &'a ObservedUser, secret: &str) -> Result<(&'a Secret, Chain), Outcome> {
    let found = observed.secrets.get(secret);
    let chain = found.and_then(|found| check(found, &Purpose::default(), observed.now).ok());
    found.zip(chain).ok_or_else(|| {
        Outcome::no(Reason::SecretMissing, format!("Secret {secret} has no good certificate yet"))
    })
}

enum Certificate {
    /// It is good until then, or there is none and none is issued.
    Stays(Option<Timestamp>),
    /// It has to be issued, for this reason and by this authority.
    Due { why: String, signer: ReadyCertificate },
}

fn certificate(
    observed: &ObservedUser,
    cluster: &EtcdCluster,
    authority: Authority,
    trusted: &[u8],
    held: Option<&Credentials>,
) -> Result<Certificate, Outcome> {
    let purpose = Purpose { usages: vec![Usage::Client], ..Purpose::default() };
    let shown = held.and_then(|held| held.certificate.clone());
    let checked = shown.map(|shown| check(&as_secret(shown, trusted), &purpose, observed.now));
    if authority.spreads {
        return match checked {
            Some(Ok(chain)) => Ok(Certificate::Stays(Some(chain.not_after))),
            // Programs with a password and a certificate of their own have to hear of the new authority, too.
            None if held.is_some() => Ok(Certificate::Stays(None)),
            Some(Err(_)) | None => {
                let message = "the cluster's authority was replaced; the certificate is issued once all members trust the \
                               new one, in some minutes";
                Err(Outcome::no(Reason::AuthorityReplaced, message))
            }
        };
    }
    let due = |why: String| Certificate::Due { why, signer: authority.pair };
    let chain = match checked {
        Some(Ok(chain)) => chain,
        Some(Err(problem)) => return Ok(due(problem.to_string())),
        None => return Ok(due("there is none".to_owned())),
    };
    if chain.anchor != authority.present {
        return Ok(due("the cluster's authority was replaced".to_owned()));
    }
    let since =
        [asked_since(&observed.user.metadata), moment(&cluster.metadata, CERTIFICATES_SINCE_ANNOTATION)];
    let aged = since.into_iter().find_map(|since| aged(&chain, since, observed.now));
    Ok(aged.map_or(Certificate::Stays(Some(chain.not_after)), due))
}

/// A certificate as Secrets of clusters have it.
fn as_secret(ReadyCertificate { certificate, key }: ReadyCertificate, trusted: &[u8]) -> Secret {
    let data = [(CA_CRT, trusted.to_vec()), (TLS_CRT, certificate), (TLS_KEY, key)];
    let data = data.map(|(key, value)| (key.to_owned(), ByteString(value)));
    Secret { data: Some(data.into()), ..Secret::default() }
}

fn asked_since(metadata: &ObjectMeta) -> Option<Timestamp> {
    moment(metadata, CREDENTIALS_SINCE_ANNOTATION)
}

fn moment(metadata: &ObjectMeta, annotation: &str) -> Option<Timestamp> {
    metadata.annotations.as_ref()?.get(annotation)?.parse().ok()
}

/// The name of the user that a new password is for, if one has to be made.
fn login(
    observed: &ObservedUser,
    cluster: &EtcdCluster,
    rights: &Rights,
    former: Option<&Login>,
) -> Option<String> {
    if observed.user.spec.credential != Credential::Password {
        return None;
    }
    let is_known = |login: &&Login| {
        Some(&login.cluster_uid) == cluster.metadata.uid.as_ref()
            && is_ours(observed, rights, &login.username)
    };
    let known = former.filter(is_known);
    // Two new ones within minutes would take from programs the one that they still have.
    let is_asked_for = |login: &Login| {
        asked_since(&observed.user.metadata).is_some_and(|since| {
            login.since < since && since <= observed.now && observed.now >= spread(login.since)
        })
    };
    let is_good = known.is_some_and(|login| !is_asked_for(login));
    if is_good {
        return None;
    }
    let names = user_names(&observed.user);
    // Where the Secret is lost, programs may still have the password that was in it.
    let unused = names.iter().find(|name| !rights.users.contains_key(*name));
    let other = || names.iter().find(|name| known.is_none_or(|login| login.username != **name));
    unused.or_else(other).cloned()
}

/// The user of the former password, once programs had the time to read the present one.
fn outlived(observed: &ObservedUser, rights: &Rights, login: Option<&Login>) -> Option<String> {
    let login = login.filter(|login| observed.now >= spread(login.since))?;
    rights.users.keys().find(|name| **name != login.username).cloned()
}

fn request(observed: &ObservedUser, why: String) -> IssueRequest {
    let user = &observed.user;
    let (not_before, not_after) = valid_for(observed.now, limits::LEAF_LIFETIME_SECONDS);
    IssueRequest {
        role: Role::Client,
        metadata: ObjectMeta { name: secret_names(user).into_iter().next(), ..ObjectMeta::default() },
        common_name: name(user),
        dns_names: Vec::new(),
        ip_addresses: Vec::new(),
        not_before,
        not_after,
        trusted: String::new(),
        ready: None,
        why,
    }
}

impl Login {
    /// A password that was just drawn, for the user of this name.
    pub fn new(observed: &ObservedUser, username: String, password: String) -> Self {
        let cluster = observed.cluster.as_ref();
        let cluster_uid = cluster.and_then(|cluster| cluster.metadata.uid.clone()).unwrap_or_default();
        Self { username, password, since: whole_seconds(observed.now), cluster_uid }
    }
}
