//! The identity record: the one fact about a cluster kept outside what can be observed.
//!
//! It is written before the create ticket leaves and again before the creation is confirmed. It has no owner, as volumes
//! have none unless `deletionPolicy: Delete`. It makes a second creation impossible: once `foundedAt` is set, no code here
//! ever grants creation again.
//!
//! A recovery from a lost quorum is in it, too: one member goes on alone only while the record says so.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kvnode_contract::Nonce;

use crate::ids::{ClusterId, MemberId, Ordinal};

/// How the first member gets its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A create ticket, given to one pod on one volume.
    Created {
        /// The pod that was given the ticket.
        pod_uid: String,
        /// The claim it was to write to.
        claim_uid: String,
        /// The process that the ticket admitted.
        nonce: Nonce,
    },
    /// A restore Job wrote the volume.
    Restored {
        /// The claim it was to write to.
        claim_uid: String,
    },
    /// The record was lost and written anew from what a serving member proved.
    Observed {
        /// The first member's claim at that time.
        claim_uid: String,
    },
    /// The cluster served before, and the members joined it.
    Joined {
        /// Since when they are its only members. From then on it is like any other.
        alone_since: Option<Timestamp>,
    },
}

/// Permission to begin the cluster, given once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// ID the cluster has.
    pub cluster_id: ClusterId,
    /// ID of the member that creates it; none if it was joined.
    pub seed_member_id: MemberId,
    /// How it begins.
    pub origin: Origin,
    pub at: Timestamp,
}

/// The first log of the cluster was seen on a volume, and the process that has it was allowed to serve it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founding {
    /// When that was recorded. From then on no process may create the cluster.
    pub at: Timestamp,
    /// The process that was allowed to serve.
    pub nonce: Nonce,
}

/// The quorum is lost for good, and one member goes on with its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// UID of the `EtcdOperation` in which a person decided that; `None` if `spec.recoverAfterSeconds` did.
    pub operation_uid: Option<String>,
    /// Where the member is that goes on.
    pub survivor: Ordinal,
    pub member_id: MemberId,
    /// Claims of all other members at that time.
    pub claim_uids: BTreeSet<String>,
    /// The process that was let go on alone last.
    pub nonce: Option<Nonce>,
    /// How it ended. From then on no process is let go on alone.
    pub outcome: Option<RecoveryOutcome>,
}

/// How a recovery ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryOutcome {
    /// The member went on alone, and has company again if it is to have any.
    Alone,
    /// Enough of the others came back before. Nothing is lost.
    QuorumReturned,
}

impl RecoveryOutcome {
    const ALL: [(Self, &str); 2] = [(Self::Alone, "alone"), (Self::QuorumReturned, "quorumReturned")];
}

/// What ConfigMap `<cluster>-identity` says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityRecord {
    /// UID of the `EtcdCluster`, which is the initial cluster token.
    pub cluster_uid: String,
    /// Permission to begin; absent until there is a pod or a claim to give it to.
    pub grant: Option<Grant>,
    /// Set before the first client is served: the creation happened.
    pub founding: Option<Founding>,
    /// When the cluster was first seen serving; from then on nothing may create it again.
    pub formed_at: Option<Timestamp>,
    /// The newest recovery from a lost quorum.
    pub recovery: Option<Recovery>,
}

/// Why an identity ConfigMap does not read.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum IdentityError {
    /// A key is not there.
    #[error("key {0} is missing")]
    Missing(&'static str),
    /// A key does not hold what it should.
    #[error("key {key} holds {value:?}, which is not {expected}")]
    Malformed {
        key: &'static str,
        /// What it holds.
        value: String,
        /// What it should hold.
        expected: &'static str,
    },
}

impl IdentityRecord {
    /// The record of a cluster that has not begun.
    pub fn begun(cluster_uid: &str) -> Self {
        let cluster_uid = cluster_uid.to_owned();
        Self { cluster_uid, grant: None, founding: None, formed_at: None, recovery: None }
    }

    /// How the cluster began, if it was let begin.
    pub fn origin(&self) -> Option<&Origin> {
        self.grant.as_ref().map(|grant| &grant.origin)
    }

    /// The ConfigMap's data.
    pub fn to_data(&self) -> BTreeMap<String, String> {
        let mut data = BTreeMap::from([
            ("version".to_owned(), "1".to_owned()),
            ("clusterUID".to_owned(), self.cluster_uid.clone()),
        ]);
        let mut put = |key: &str, value: String| data.insert(key.to_owned(), value);
        if let Some(grant) = &self.grant {
            put("clusterID", grant.cluster_id.hex16());
            put("seedMemberID", grant.seed_member_id.hex16());
            put("grantedAt", grant.at.to_string());
            match &grant.origin {
                Origin::Created { pod_uid, claim_uid, nonce } => {
                    put("origin", "created".to_owned());
                    put("seedPodUID", pod_uid.clone());
                    put("seedNonce", nonce.to_string());
                    put("seedClaimUID", claim_uid.clone());
                }
                Origin::Restored { claim_uid } => {
                    put("origin", "restored".to_owned());
                    put("seedClaimUID", claim_uid.clone());
                }
                Origin::Observed { claim_uid } => {
                    put("origin", "observed".to_owned());
                    put("seedClaimUID", claim_uid.clone());
                }
                Origin::Joined { alone_since } => {
                    put("origin", "joined".to_owned());
                    if let Some(since) = alone_since {
                        put("aloneSince", since.to_string());
                    }
                }
            }
        }
        if let Some(founding) = &self.founding {
            put("foundedAt", founding.at.to_string());
            put("foundedNonce", founding.nonce.to_string());
        }
        if let Some(formed) = self.formed_at {
            put("formedAt", formed.to_string());
        }
        data.extend(self.recovery.iter().flat_map(Recovery::to_data));
        data
    }

    /// Reads a ConfigMap.
    ///
    /// # Errors
    /// If a key is missing or malformed; the caller must not guess.
    pub fn from_config_map(map: &ConfigMap) -> Result<Self, IdentityError> {
        let data = map.data.as_ref().ok_or(IdentityError::Missing("clusterUID"))?;
        let text = |key: &'static str| data.get(key).cloned().ok_or(IdentityError::Missing(key));
        let version = text("version")?;
        if version != "1" {
            return Err(malformed("version", version, "a version this operator knows (1)"));
        }
        // Any trace of a grant makes all of it mandatory: a damaged grant must not read as none.
        let traces =
            ["clusterID", "seedMemberID", "grantedAt", "origin", "seedClaimUID", "foundedAt", "formedAt"];
        let grant =
            traces.iter().any(|key| data.contains_key(*key)).then(|| Grant::from_text(&text)).transpose()?;
        let founding = match (data.get("foundedAt"), data.get("foundedNonce")) {
            (None, None) => None,
            (Some(at), Some(nonce)) => {
                Some(Founding { at: time("foundedAt", at.clone())?, nonce: Nonce::from_text(nonce) })
            }
            (None, Some(_)) => return Err(IdentityError::Missing("foundedAt")),
            (Some(_), None) => return Err(IdentityError::Missing("foundedNonce")),
        };
        let formed_at = data.get("formedAt").map(|t| time("formedAt", t.clone())).transpose()?;
        let recovery = Recovery::from_data(data)?;
        Ok(Self { cluster_uid: text("clusterUID")?, grant, founding, formed_at, recovery })
    }
}

impl Recovery {
    fn to_data(&self) -> BTreeMap<String, String> {
        let claims: Vec<&str> = self.claim_uids.iter().map(String::as_str).collect();
        let outcome = self.outcome.and_then(|own| RecoveryOutcome::ALL.into_iter().find(|(o, _)| *o == own));
        let always = [
            ("recoveryOrdinal", self.survivor.0.to_string()),
            ("recoveryMemberID", self.member_id.hex16()),
            ("recoveryClaimUIDs", claims.join(",")),
        ];
        let operation = self.operation_uid.iter().map(|uid| ("recoveryOperationUID", uid.clone()));
        let nonce = self.nonce.iter().map(|nonce| ("recoveryNonce", nonce.to_string()));
        let outcome = outcome.map(|(_, text)| ("recoveryOutcome", text.to_owned()));
        let all = always.into_iter().chain(operation).chain(nonce).chain(outcome);
        all.map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// `None` if there is no trace of one. A damaged one must not read as none: its cluster has given up members.
    fn from_data(data: &BTreeMap<String, String>) -> Result<Option<Self>, IdentityError> {
        if !data.keys().any(|key| key.starts_with("recovery")) {
            return Ok(None);
        }
        let text = |key: &'static str| data.get(key).cloned().ok_or(IdentityError::Missing(key));
        let (ordinal, member) = (text("recoveryOrdinal")?, text("recoveryMemberID")?);
        let outcome = |found: &String| {
            let known = RecoveryOutcome::ALL.into_iter().find(|(_, text)| text == found);
            let expected = "alone or quorumReturned";
            known.map(|(o, _)| o).ok_or_else(|| malformed("recoveryOutcome", found.clone(), expected))
        };
        let claims = text("recoveryClaimUIDs")?;
        Ok(Some(Self {
            operation_uid: data.get("recoveryOperationUID").cloned(),
            survivor: ordinal
                .parse()
                .map(Ordinal)
                .map_err(|_| malformed("recoveryOrdinal", ordinal, "a number"))?,
            member_id: MemberId::from_hex(&member)
                .ok_or_else(|| malformed("recoveryMemberID", member, "hexadecimal"))?,
            claim_uids: claims.split(',').filter(|uid| !uid.is_empty()).map(str::to_owned).collect(),
            nonce: data.get("recoveryNonce").map(|text| Nonce::from_text(text)),
            outcome: data.get("recoveryOutcome").map(outcome).transpose()?,
        }))
    }
}

impl Grant {
    fn from_text(
        text: &impl Fn(&'static str) -> Result<String, IdentityError>,
    ) -> Result<Self, IdentityError> {
        let claim_uid = || text("seedClaimUID");
        let origin = match text("origin")?.as_str() {
            "created" => {
                let nonce = Nonce::from_text(&text("seedNonce")?);
                Origin::Created { pod_uid: text("seedPodUID")?, claim_uid: claim_uid()?, nonce }
            }
            "restored" => Origin::Restored { claim_uid: claim_uid()? },
            "observed" => Origin::Observed { claim_uid: claim_uid()? },
            "joined" => {
                let since = text("aloneSince").ok().map(|since| time("aloneSince", since));
                Origin::Joined { alone_since: since.transpose()? }
            }
            other => {
                return Err(malformed("origin", other.to_owned(), "created, restored, observed or joined"));
            }
        };
        let cluster_id = text("clusterID")?;
        let seed = text("seedMemberID")?;
        Ok(Self {
            cluster_id: ClusterId::from_hex(&cluster_id)
                .ok_or_else(|| malformed("clusterID", cluster_id, "hexadecimal"))?,
            seed_member_id: MemberId::from_hex(&seed)
                .ok_or_else(|| malformed("seedMemberID", seed, "hexadecimal"))?,
            origin,
            at: time("grantedAt", text("grantedAt")?)?,
        })
    }

    /// UID of the claim the first member's data is on, unless that member joined others.
    pub fn claim_uid(&self) -> Option<&str> {
        match &self.origin {
            Origin::Created { claim_uid, .. }
            | Origin::Restored { claim_uid }
            | Origin::Observed { claim_uid } => Some(claim_uid),
            Origin::Joined { .. } => None,
        }
    }
}

fn time(key: &'static str, value: String) -> Result<Timestamp, IdentityError> {
    value.parse().map_err(|_| malformed(key, value, "an RFC 3339 time"))
}

fn malformed(key: &'static str, value: String, expected: &'static str) -> IdentityError {
    IdentityError::Malformed { key, value, expected }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(origin: Origin, formed_at: Option<Timestamp>) -> IdentityRecord {
        let at = "2026-11-22T10:00:00Z".parse().unwrap();
        let grant = Grant { cluster_id: ClusterId(0xabc), seed_member_id: MemberId(7), origin, at };
        IdentityRecord { grant: Some(grant), formed_at, ..IdentityRecord::begun("u-1") }
    }

    fn map(record: &IdentityRecord) -> ConfigMap {
        ConfigMap { data: Some(record.to_data()), ..ConfigMap::default() }
    }

    fn recovery(outcome: Option<RecoveryOutcome>) -> Recovery {
        Recovery {
            operation_uid: Some("o-1".into()),
            survivor: Ordinal(2),
            member_id: MemberId(9),
            claim_uids: ["v-0".to_owned(), "v-1".to_owned()].into(),
            nonce: outcome.map(|_| Nonce::from_text("n-9")),
            outcome,
        }
    }

    #[test]
    fn a_record_reads_back_as_written() {
        let nonce = Nonce::from_text("n-1");
        let created = Origin::Created { pod_uid: "p".into(), claim_uid: "c".into(), nonce: nonce.clone() };
        let founding = Some(Founding { at: Timestamp::UNIX_EPOCH, nonce });
        let recovered =
            |outcome| IdentityRecord { recovery: Some(recovery(outcome)), ..IdentityRecord::begun("u-1") };
        for record in [
            recovered(None),
            recovered(Some(RecoveryOutcome::Alone)),
            recovered(Some(RecoveryOutcome::QuorumReturned)),
            IdentityRecord { founding, ..record(created.clone(), None) },
            IdentityRecord::begun("u-1"),
            record(created, None),
            record(Origin::Restored { claim_uid: "c".into() }, Some(Timestamp::UNIX_EPOCH)),
            record(Origin::Joined { alone_since: None }, Some(Timestamp::UNIX_EPOCH)),
            record(Origin::Joined { alone_since: Some(Timestamp::UNIX_EPOCH) }, Some(Timestamp::UNIX_EPOCH)),
        ] {
            assert_eq!(IdentityRecord::from_config_map(&map(&record)).as_ref(), Ok(&record));
        }
    }

    #[test]
    fn a_damaged_record_is_refused_by_key() {
        let good = record(Origin::Restored { claim_uid: "c".into() }, Some(Timestamp::UNIX_EPOCH));
        let good = IdentityRecord { recovery: Some(recovery(Some(RecoveryOutcome::Alone))), ..good };
        let of_recovery = ["recoveryOrdinal", "recoveryMemberID", "recoveryClaimUIDs"];
        for key in
            ["version", "clusterUID", "clusterID", "seedMemberID", "grantedAt", "origin", "seedClaimUID"]
                .into_iter()
                .chain(of_recovery)
        {
            let mut lacking = map(&good);
            lacking.data.as_mut().unwrap().remove(key);
            assert_eq!(IdentityRecord::from_config_map(&lacking), Err(IdentityError::Missing(key)), "{key}");
        }
        let mut newer = map(&good);
        newer.data.as_mut().unwrap().insert("version".into(), "2".into());
        assert!(IdentityRecord::from_config_map(&newer).is_err());
    }
}
