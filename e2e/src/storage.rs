//! Storage classes of a test's own, and a volume that can be filled and grown.

use anyhow::Result;
use serde_json::json;

use crate::{command, scenario::Scenario};

/// A storage class, which outlives the scenario's namespace until [`Class::remove`].
pub struct Class<'a> {
    scenario: &'a Scenario,
    name: String,
}

impl<'a> Class<'a> {
    /// One whose volumes are made as those of the default class are.
    pub async fn like_the_default(scenario: &'a Scenario, name: &str) -> Result<Self> {
        let query = r#"jsonpath={.items[?(@.metadata.annotations.storageclass\.kubernetes\.io/is-default-class=="true")].provisioner}"#;
        let provisioner = scenario.kubectl(&["get", "storageclass", "-o", query]).await?;
        Self::apply(scenario, name, &format!("provisioner: {provisioner}")).await
    }

    async fn apply(scenario: &'a Scenario, name: &str, fields: &str) -> Result<Self> {
        let head = format!("apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {{name: {name}}}");
        scenario.apply(&format!("{head}\nvolumeBindingMode: WaitForFirstConsumer\n{fields}\n")).await?;
        Ok(Self { scenario, name: name.to_owned() })
    }

    /// Deletes the class. Its volumes stay.
    pub async fn remove(self) -> Result<()> {
        self.scenario.kubectl(&["delete", "storageclass", &self.name]).await.map(drop)
    }
}

/// A volume of 1Gi with a file system of its own, in the memory of a node, and a class that lets it grow. KIND has no driver that
/// grows volumes, so [`Growable::grow`] does what a driver does.
pub struct Growable<'a> {
    class: Class<'a>,
    node: String,
}

impl<'a> Growable<'a> {
    /// Makes the file system, and a class and a PersistentVolume of this name.
    pub async fn make(scenario: &'a Scenario, name: &str) -> Result<Self> {
        let workers = "--selector=!node-role.kubernetes.io/control-plane";
        let node =
            scenario.kubectl(&["get", "nodes", workers, "-o", "jsonpath={.items[0].metadata.name}"]).await?;
        let fields = "provisioner: kubernetes.io/no-provisioner\nallowVolumeExpansion: true";
        let volume = Self { class: Class::apply(scenario, name, fields).await?, node };
        volume.on_node(r#"mkdir -p "$1" && mount -t tmpfs -o size=1g,mode=0777 tmpfs "$1""#).await?;
        let there = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [volume.node]});
        let manifest = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
            "spec": {
                "storageClassName": name, "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
                "hostPath": {"path": volume.folder()},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [there]}]}},
            },
        });
        scenario.apply(&manifest.to_string()).await?;
        Ok(volume)
    }

    /// Takes all room that is left.
    pub async fn fill(&self) -> Result<()> {
        self.on_node(r#"cat /dev/zero >"$1/ballast" 2>/dev/null; test -s "$1/ballast""#).await
    }

    /// Grows the file system, and tells the volume and its claim.
    pub async fn grow(&self, claim: &str, mebibytes: u32) -> Result<()> {
        self.on_node(&format!(r#"mount -o remount,size={mebibytes}m "$1""#)).await?;
        let capacity = json!({"capacity": {"storage": format!("{mebibytes}Mi")}});
        let (spec, status) = (json!({"spec": capacity}).to_string(), json!({"status": capacity}).to_string());
        let scenario = self.class.scenario;
        scenario.kubectl(&["patch", "pv", &self.class.name, "--type=merge", "-p", &spec]).await?;
        scenario
            .kubectl(&["patch", "pvc", claim, "--subresource=status", "--type=merge", "-p", &status])
            .await?;
        Ok(())
    }

    /// Removes all of it, as soon as no pod uses it any more.
    pub async fn remove(self) -> Result<()> {
        self.class.scenario.kubectl(&["delete", "pv", &self.class.name, "--wait=false"]).await?;
        self.on_node(r#"umount --lazy "$1""#).await?;
        self.class.remove().await
    }

    fn folder(&self) -> String {
        format!("/mnt/{}", self.class.name)
    }

    /// Runs a script on the node; `$1` is the folder of the volume.
    async fn on_node(&self, script: &str) -> Result<()> {
        command::run("docker", ["exec", &self.node, "sh", "-c", script, "sh", &self.folder()]).await.map(drop)
    }
}
