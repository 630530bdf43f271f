//! The one writer: every write to the Kubernetes API that a pass makes is here, and each one asks the lease first.
//!
//! Never: takes over an object that another owner controls, writes to one that already is as wanted, or writes when the
//! lease is not fresh. The lease itself is the one thing that another module writes (see [`crate::lease`]).
#![expect(clippy::disallowed_methods, reason = "this is the writer that the ban sends all other code to")]

use crds::names::FIELD_MANAGER;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::events::v1::Event;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::object::HasStatus;
use kube::{Api, Client, Resource, ResourceExt};
use operator_plan::Note;
use operator_plan::observed::{ClaimRef, PodRef, owner_uid};
use operator_plan::plan::ClaimOwner;
use serde::Serialize;
use serde_json::{Value, json};

use super::accepted::Accepted;
use super::object::{Kind, KubernetesError, Object, failed, is_conflict, is_not_found, kind};
use super::read::Reader;
use super::rights::{Apply, Create, Delete, Get, Patch as MayPatch, Replace, Status};
use super::{compare, kept, report};
use crate::lease::{Guarded, Leadership, NotLeading};

/// One object of a namespace as it was seen. A write that names it is refused for any other object of the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    namespace: String,
    name: String,
    uid: String,
    resource_version: String,
}

impl Seen {
    /// An object that was read.
    pub fn object<K: Object>(object: &K) -> Self {
        Self {
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
            uid: object.uid().unwrap_or_default(),
            resource_version: object.resource_version().unwrap_or_default(),
        }
    }

    /// A pod of a plan.
    pub fn pod(namespace: &str, pod: &PodRef) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: pod.name.clone(),
            uid: pod.uid.clone(),
            resource_version: pod.resource_version.clone(),
        }
    }

    /// A volume claim of a plan.
    pub fn claim(namespace: &str, claim: &ClaimRef) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: claim.name.clone(),
            uid: claim.uid.clone(),
            resource_version: claim.resource_version.clone(),
        }
    }
}

/// The writer.
pub struct Writer {
    client: Guarded<Client>,
    reader: Reader,
    accepted: Accepted,
    /// What this replica is called in Events.
    identity: String,
}

impl Writer {
    /// A writer for as long as this replica, called `identity`, leads.
    pub fn new(client: Client, leadership: Leadership, identity: String) -> Self {
        let reader = Reader::new(client.clone());
        let client = Guarded::new(client, leadership);
        Self { client, reader, accepted: Accepted::default(), identity }
    }

    /// Asked for before each write: a pass may have begun long before, and a successor may be at work.
    fn api<K: Object>(&self, namespace: &str) -> Result<Api<K>, NotLeading> {
        Ok(Api::namespaced(self.client.get()?.clone(), namespace))
    }

    /// Whether this replica still leads. Each write asks by itself; this is for work that is not a write, and spares work.
    pub fn check_lease(&self) -> Result<(), KubernetesError> {
        self.client.get()?;
        Ok(())
    }

    /// Does the work of a pass for as long as this replica leads. Another one may lead from then on, so the rest is cut off, which
    /// is safe at any point.
    pub async fn while_leading<O>(&self, work: impl Future<Output = O>) -> Result<O, NotLeading> {
        self.client.meanwhile(work).await
    }

    /// Makes `wanted` so in `namespace`, for the object with the UID `owner` that controls it. `live` is what was seen last, or as much
    /// of it as was kept: it is read before it is written.
    pub async fn apply<K: Object + Get + Apply>(
        &self,
        namespace: &str,
        owner: &str,
        wanted: &K,
        live: Option<&K>,
    ) -> Result<(), KubernetesError> {
        let name = wanted.name_any();
        let mut body = to_json::<K>(&name, wanted)?;
        compare::mark(&mut body);
        if let Some(live) = live
            && self.is_made(live, owner, &body)?
        {
            return Ok(());
        }
        // A cache that lags, or that our label keeps it out of, must not hide an object of another owner.
        let fresh = self.reader.get::<K>(namespace, &name).await?;
        if let Some(live) = fresh
            && self.is_made(live.as_ref(), owner, &body)?
        {
            return Ok(());
        }
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let answer = self
            .api::<K>(namespace)?
            .patch(&name, &params, &Patch::Apply(&body))
            .await
            .map_err(|e| failed::<K>("applying", &name, e))?;
        self.accepted.note(&to_json::<K>(&name, &answer)?, &body);
        tracing::info!(kind = kind::<K>(), name, namespace, "applied");
        Ok(())
    }

    /// True if `live` is as `body` wants it. One of another owner is an error.
    fn is_made<K: Object>(&self, live: &K, owner: &str, body: &Value) -> Result<bool, KubernetesError> {
        let name = live.name_any();
        if owner_uid(live.meta()) != Some(owner) {
            return Err(KubernetesError::NotOwned(format!(
                "{} {name} exists and is not controlled by this cluster; rename or delete it, or use another cluster \
                 name",
                kind::<K>()
            )));
        }
        let live = to_json::<K>(&name, live)?;
        Ok(compare::contains(&live, body) || self.accepted.is_made_of(&live, body))
    }

    /// Creates `wanted`, which must not be there yet.
    pub async fn create<K: Object + Create>(
        &self,
        namespace: &str,
        wanted: &K,
    ) -> Result<(), KubernetesError> {
        let name = wanted.name_any();
        let api = self.api::<K>(namespace)?;
        api.create(&post_params(), wanted).await.map_err(|e| failed::<K>("creating", &name, e))?;
        tracing::info!(kind = kind::<K>(), name, namespace, "created");
        Ok(())
    }

    /// Creates `wanted` if nothing of its name is there; never changes it afterwards. An object of the name that another
    /// one controls is not what is wanted, and an error.
    pub async fn ensure<K: Object + Get + Create>(
        &self,
        namespace: &str,
        wanted: &K,
        live: Option<&K>,
    ) -> Result<(), KubernetesError> {
        let name = wanted.name_any();
        let fresh = match live {
            Some(_) => None,
            None => match self.create(namespace, wanted).await {
                // The cache lags, or our label keeps the object out of it.
                Err(error) if error.is_conflict() => match self.reader.get::<K>(namespace, &name).await? {
                    Some(found) => Some(found),
                    None => return Err(error),
                },
                done => return done,
            },
        };
        let found = live.or(fresh.as_deref()).and_then(|found| owner_uid(found.meta()));
        match owner_uid(wanted.meta()) {
            Some(owner) if found != Some(owner) => Err(KubernetesError::NotOwned(format!(
                "{} {name} exists and is of another object; delete it or use another name",
                kind::<K>()
            ))),
            _ => Ok(()),
        }
    }

    /// Replaces an object by `wanted`, whose resourceVersion is of the one that was seen.
    pub async fn replace<K: Object + Replace>(
        &self,
        namespace: &str,
        wanted: &K,
    ) -> Result<(), KubernetesError> {
        let name = wanted.name_any();
        let api = self.api::<K>(namespace)?;
        api.replace(&name, &post_params(), wanted).await.map_err(|e| failed::<K>("replacing", &name, e))?;
        tracing::info!(kind = kind::<K>(), name, namespace, "replaced");
        Ok(())
    }

    /// Merges `patch` into the object that was seen, whatever version it has by now, and returns it.
    pub async fn patch<K: Object + MayPatch>(&self, seen: &Seen, patch: Value) -> Result<K, KubernetesError> {
        let api = self.api::<K>(&seen.namespace)?;
        merge(&api, &seen.name, &seen.uid, patch)
            .await
            .map_err(|error| failed::<K>("patching", &seen.name, error))
    }

    /// Merges `patch` into a volume; one that is gone is a success.
    pub async fn patch_volume(&self, seen: &PersistentVolume, patch: Value) -> Result<(), KubernetesError> {
        let (name, uid) = (seen.name_any(), seen.uid().unwrap_or_default());
        let api: Api<PersistentVolume> = Api::all(self.client.get()?.clone());
        match merge(&api, &name, &uid, patch).await {
            Ok(_) => Ok(()),
            Err(error) if is_not_found(&error) => Ok(()),
            Err(error) => Err(failed::<PersistentVolume>("patching", &name, error)),
        }
    }

    /// Gives a claim an owner besides those it has, or takes one from it. A claim that is gone or another one since is
    /// left alone; the next pass sees.
    pub async fn own(&self, namespace: &str, change: &ClaimOwner) -> Result<(), KubernetesError> {
        type Claim = PersistentVolumeClaim;
        let ClaimOwner { claim, owner, owned } = change;
        let (uid, name) = (&owner.uid, &claim.name);
        let owner = if *owned { json!(owner) } else { json!({"$patch": "delete", "uid": uid}) };
        // In a strategic merge patch owners are a map by UID, so those of others are not touched.
        let patch = Patch::Strategic(json!({"metadata": {"uid": claim.uid, "ownerReferences": [owner]}}));
        match self.api::<Claim>(namespace)?.patch(name, &patch_params(), &patch).await {
            Ok(_) => {
                tracing::info!(kind = kind::<Claim>(), name, namespace, owned, "changed who owns it");
                Ok(())
            }
            Err(error) if is_not_found(&error) || is_conflict(&error) => Ok(()),
            Err(error) => Err(failed::<Claim>("changing the owners of", name, error)),
        }
    }

    /// Deletes exactly the object that was seen: not one that took its name since, nor one that changed since. One that
    /// is gone is a success.
    pub async fn delete<K: Object + Delete>(&self, seen: &Seen) -> Result<(), KubernetesError> {
        self.delete_as::<K>(seen, DeleteParams::background()).await
    }

    /// As [`Self::delete`], without waiting for a kubelet that is gone with its node.
    pub async fn delete_at_once<K: Object + Delete>(&self, seen: &Seen) -> Result<(), KubernetesError> {
        self.delete_as::<K>(seen, DeleteParams::background().grace_period(0)).await
    }

    /// As [`Self::delete`], and what the object owns stays.
    pub async fn delete_alone<K: Object + Delete>(&self, seen: &Seen) -> Result<(), KubernetesError> {
        self.delete_as::<K>(seen, DeleteParams::orphan()).await
    }

    async fn delete_as<K: Object + Delete>(
        &self,
        seen: &Seen,
        params: DeleteParams,
    ) -> Result<(), KubernetesError> {
        let Seen { namespace, name, uid, resource_version } = seen;
        let preconditions =
            Preconditions { uid: Some(uid.clone()), resource_version: Some(resource_version.clone()) };
        let params = params.preconditions(preconditions);
        match self.api::<K>(namespace)?.delete(name, &params).await {
            Ok(_) => {
                tracing::info!(kind = kind::<K>(), name, namespace, "deleted");
                Ok(())
            }
            Err(error) if is_not_found(&error) => Ok(()),
            Err(error) => Err(failed::<K>("deleting", name, error)),
        }
    }

    /// Writes `wanted` as the status of `object` if it differs; returns the object as it is then, if it was written.
    pub async fn status<K>(&self, object: &K, wanted: &K::Status) -> Result<Option<K>, KubernetesError>
    where
        K: Object + HasStatus + Status,
        K::Status: Serialize,
    {
        let name = object.name_any();
        let wanted = to_json::<K>(&name, wanted)?;
        let current = object.status().map(|status| to_json::<K>(&name, status)).transpose()?;
        if current.unwrap_or_else(|| json!({})) == wanted {
            return Ok(None);
        }
        // What changes while a namespace is deleted is no news, and would read like a fault.
        self.reader.stays(object).await?;
        let body = report::status_body::<K>(&name, object.uid().as_deref(), &wanted);
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let api = self.api::<K>(&object.namespace().unwrap_or_default())?;
        match api.patch_status(&name, &params, &Patch::Apply(&body)).await {
            Ok(mut written) => {
                // It is used in the place of what the caches keep until they have it.
                kept::trim(&mut written, |_| false);
                Ok(Some(written))
            }
            // The object was deleted meanwhile, so its status has no reader.
            Err(error) if is_not_found(&error) => Ok(None),
            Err(error) => Err(failed::<K>("writing the status of", &name, error)),
        }
    }

    /// Emits events; one that cannot be written is logged and forgotten, because status says the same.
    pub async fn events<K: Object>(&self, about: &K, notes: &[Note]) {
        let reference = about.object_ref(&());
        for note in notes {
            let reason = note.reason.as_str();
            tracing::info!(
                reason,
                object = reference.name.as_deref().unwrap_or_default(),
                namespace = reference.namespace.as_deref().unwrap_or_default(),
                "{}",
                note.message
            );
            if let Err(error) = self.event(note, &reference).await
                && error.is_failure()
            {
                tracing::warn!(%error, reason, "an event was not written");
            }
        }
    }

    async fn event(&self, note: &Note, about: &ObjectReference) -> Result<(), KubernetesError> {
        let event = report::event(note, about, &self.identity, Timestamp::now());
        let api = self.api::<Event>(about.namespace.as_deref().unwrap_or_default())?;
        match api.create(&post_params(), &event).await {
            // The same was told a moment ago.
            Err(error) if is_conflict(&error) => Ok(()),
            Err(error) => Err(failed::<Event>("creating", &event.name_any(), error)),
            Ok(_) => Ok(()),
        }
    }
}

/// A merge patch that names a UID is refused by the API server for any other object of the name.
async fn merge<K: Kind + MayPatch>(
    api: &Api<K>,
    name: &str,
    uid: &str,
    mut patch: Value,
) -> Result<K, kube::Error> {
    patch["metadata"]["uid"] = json!(uid);
    api.patch(name, &patch_params(), &Patch::Merge(&patch)).await
}

fn patch_params() -> PatchParams {
    PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() }
}

fn post_params() -> PostParams {
    PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() }
}

fn to_json<K: Resource<DynamicType = ()>>(
    name: &str,
    value: &impl Serialize,
) -> Result<Value, KubernetesError> {
    serde_json::to_value(value).map_err(|source| KubernetesError::Json {
        kind: kind::<K>(),
        name: name.to_owned(),
        source,
    })
}
