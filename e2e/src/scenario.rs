//! One test's place on the cluster: a namespace of its own, what is in it when the test fails, and its removal.

use std::{
    sync::{PoisonError, RwLock},
    time::Duration,
};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use kube::{
    Api, Client, Config,
    api::{DeleteParams, ListParams, ObjectMeta, PostParams},
    config::KubeConfigOptions,
};

use crate::{
    command,
    wait::{Seen, until},
};

/// Environment variable that names the kubeconfig context to test on.
const CONTEXT: &str = "KVNODE_E2E_CONTEXT";

/// How long a namespace may take to disappear: pods get their termination grace.
const NAMESPACE_GONE_LIMIT: Duration = Duration::from_secs(120);

/// Held for writing by a scenario that wants the Kubernetes cluster for itself.
static CLUSTER: RwLock<()> = RwLock::new(());

/// A namespace on the cluster under test.
pub struct Scenario {
    /// Talks to the cluster under test.
    pub client: Client,
    /// The kubeconfig context, for tools.
    pub context: String,
    /// This scenario's namespace.
    pub namespace: String,
}

impl Scenario {
    /// Runs one promise in a fresh namespace, side by side with others. On failure the namespace is described on standard error.
    /// Then it is deleted, volumes included, which goes on while others run. `make test` checks in the end that all are gone.
    pub fn run<F>(name: &str, body: F)
    where
        F: AsyncFnOnce(&Scenario) -> Result<()>,
    {
        let _others = CLUSTER.read().unwrap_or_else(PoisonError::into_inner);
        Self::run_now(name, body);
    }

    /// Like [`Self::run`], with no other scenario beside it: it takes the operator or a node away, or takes the time.
    pub fn run_alone<F>(name: &str, body: F)
    where
        F: AsyncFnOnce(&Scenario) -> Result<()>,
    {
        let _alone = CLUSTER.write().unwrap_or_else(PoisonError::into_inner);
        Self::run_now(name, body);
    }

    fn run_now<F>(name: &str, body: F)
    where
        F: AsyncFnOnce(&Scenario) -> Result<()>,
    {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("start a runtime");
        let outcome = runtime.block_on(async {
            let scenario = Scenario::open(name).await?;
            let outcome = body(&scenario).await;
            if outcome.is_err() {
                scenario.describe().await;
            }
            scenario.delete().await?;
            outcome
        });
        if let Err(error) = outcome {
            panic!("{name}: {error:#}");
        }
    }

    async fn open(name: &str) -> Result<Self> {
        // A second call finds the provider installed, which is what was wanted.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let context = std::env::var(CONTEXT)
            .with_context(|| format!("{CONTEXT} names no kubeconfig context: run `make test`, or set it"))?;
        let options = KubeConfigOptions { context: Some(context.clone()), ..Default::default() };
        let config = Config::from_kubeconfig(&options)
            .await
            .with_context(|| format!("read kubeconfig context {context}"))?;
        let client = Client::try_from(config).context("make a Kubernetes client")?;
        let namespace = format!("e2e-{}", name.replace('_', "-"));
        let scenario = Self { client, context, namespace };
        scenario.delete().await?;
        scenario.gone().await.context("remove what an earlier run left")?;
        let metadata = ObjectMeta { name: Some(scenario.namespace.clone()), ..Default::default() };
        let object = Namespace { metadata, ..Default::default() };
        scenario
            .namespaces()
            .create(&PostParams::default(), &object)
            .await
            .context("create the namespace")?;
        Ok(scenario)
    }

    /// The same Kubernetes cluster with another namespace. The caller makes and removes that namespace.
    pub fn beside(&self, namespace: &str) -> Self {
        Self { client: self.client.clone(), context: self.context.clone(), namespace: namespace.to_owned() }
    }

    fn namespaces(&self) -> Api<Namespace> {
        Api::all(self.client.clone())
    }

    /// An API for objects of one kind in this scenario's namespace.
    pub fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Runs `kubectl` in this scenario's namespace.
    pub async fn kubectl(&self, args: &[&str]) -> Result<String> {
        self.kubectl_with_input(args, "").await
    }

    /// Applies a manifest as a user would.
    pub async fn apply(&self, manifest: &str) -> Result<String> {
        self.kubectl_with_input(&["apply", "-f", "-"], manifest).await
    }

    /// Creates what a manifest says, and fails if it is there already.
    pub async fn create(&self, manifest: &str) -> Result<String> {
        self.kubectl_with_input(&["create", "-f", "-"], manifest).await
    }

    /// Applies a manifest that must be refused, and gives the refusal's text.
    pub async fn refused(&self, manifest: &str) -> Result<String> {
        match self.apply(manifest).await {
            Ok(output) => anyhow::bail!("accepted what must be refused: {output}\n{manifest}"),
            Err(error) => Ok(format!("{error:#}")),
        }
    }

    /// Runs `kubectl` in this scenario's namespace with this text as its input.
    pub async fn kubectl_with_input(&self, args: &[&str], input: &str) -> Result<String> {
        let global = ["--context", &self.context, "--namespace", &self.namespace];
        command::run_with_input("kubectl", global.iter().chain(args), input).await
    }

    /// Prints what a person would look at first.
    async fn describe(&self) {
        let looks: [&[&str]; 5] = [
            &[
                "get",
                "etcdclusters,etcdbackups,etcdbackupschedules,etcdusers,pods,persistentvolumeclaims,jobs",
                "-o",
                "wide",
            ],
            &["get", "etcdclusters,etcdbackups,etcdusers", "-o", "yaml"],
            &["get", "events", "--sort-by=.lastTimestamp"],
            &["logs", "--selector=kvnode.io/cluster", "--all-containers", "--prefix", "--tail=60"],
            &["logs", "--namespace=kvnode-system", "deployment/kvnode-operator", "--tail=150"],
        ];
        for look in looks {
            match self.kubectl(look).await {
                Ok(output) => eprintln!("--- kubectl {}\n{output}", look.join(" ")),
                Err(error) => eprintln!("--- {error:#}"),
            }
        }
    }

    /// Has Kubernetes delete the namespace, if it is there.
    async fn delete(&self) -> Result<()> {
        if self.namespaces().get_opt(&self.namespace).await?.is_none() {
            return Ok(());
        }
        // Volumes outlive clusters by design; a test's volumes go with its namespace.
        let claims: Api<PersistentVolumeClaim> = self.api();
        claims.delete_collection(&DeleteParams::default(), &ListParams::default()).await?;
        self.namespaces().delete(&self.namespace, &DeleteParams::default()).await?;
        Ok(())
    }

    async fn gone(&self) -> Result<()> {
        until("the namespace to go", NAMESPACE_GONE_LIMIT, async || {
            Ok(match self.namespaces().get_opt(&self.namespace).await? {
                None => Seen::Done(()),
                Some(_) => Seen::NotYet("it is still there".to_owned()),
            })
        })
        .await
    }
}
