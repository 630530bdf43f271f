//! The Kubernetes cluster that the flags name, and what is read of it. Everything happens with the user's own rights.

use std::process::Command;

use crds::names::CLUSTER_LABEL;
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdOperation, EtcdUser};
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, Resource, ResourceExt};
use operator_plan::pki::{CA_CRT, TLS_CRT, TLS_KEY};
use serde::de::DeserializeOwned;

use crate::cli::Reach;
use crate::failure::{Failure, words};
use crate::member;
use crate::view::Seen;
use crate::view::budget::Budget;
use crate::view::figures::Figures;

/// A client, and the namespace that commands are about.
#[derive(Clone)]
pub struct Kubernetes {
    client: Client,
    namespace: String,
    reach: Reach,
}

impl Kubernetes {
    /// A client for what the flags name.
    ///
    /// # Errors
    /// If there is no kubeconfig, or it does not make a client.
    pub async fn connect(reach: Reach) -> Result<Self, Failure> {
        let options = KubeConfigOptions { context: reach.context.clone(), ..KubeConfigOptions::default() };
        let config = match &reach.kubeconfig {
            Some(path) => Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, &options).await?,
            None => match Config::from_kubeconfig(&options).await {
                Ok(config) => config,
                // A pod has none, and kubectl takes the account of the pod there.
                Err(error) if reach.context.is_none() => Config::incluster().map_err(|_| error)?,
                Err(error) => return Err(error.into()),
            },
        };
        let namespace = reach.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        let client = Client::try_from(config);
        let client = client.map_err(|error| Failure::kubernetes("make a client of the kubeconfig", error))?;
        Ok(Self::new(client, &namespace, reach))
    }

    /// This client, for this namespace.
    pub fn new(client: Client, namespace: &str, reach: Reach) -> Self {
        Self { client, namespace: namespace.to_owned(), reach }
    }

    /// The same Kubernetes cluster, with another namespace.
    #[must_use]
    pub fn within(&self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// The client.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// The namespace that commands are about.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Objects of one kind in the namespace.
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client(), &self.namespace)
    }

    /// `kubectl` for the same Kubernetes cluster and namespace.
    pub fn kubectl(&self) -> Command {
        let mut command = Command::new("kubectl");
        command.args(["--namespace", &self.namespace]);
        if let Some(context) = &self.reach.context {
            command.args(["--context", context]);
        }
        if let Some(kubeconfig) = &self.reach.kubeconfig {
            command.arg("--kubeconfig").arg(kubeconfig);
        }
        command
    }

    /// A cluster by its name.
    ///
    /// # Errors
    /// If there is none, with those that are there.
    pub async fn cluster(&self, name: &str) -> Result<EtcdCluster, Failure> {
        let found = self.api::<EtcdCluster>().get_opt(name).await;
        let found = found.map_err(|error| Failure::kubernetes(format!("read EtcdCluster {name}"), error))?;
        match found {
            Some(cluster) => Ok(cluster),
            None => Err(Failure::NoCluster {
                name: name.to_owned(),
                namespace: self.namespace.clone(),
                there: list(&self.api::<EtcdCluster>(), &ListParams::default())
                    .await?
                    .iter()
                    .map(ResourceExt::name_any)
                    .collect(),
            }),
        }
    }

    /// The clusters of the namespace.
    ///
    /// # Errors
    /// If they cannot be listed.
    pub async fn clusters(&self) -> Result<Vec<EtcdCluster>, Failure> {
        list(&self.api(), &ListParams::default()).await
    }

    /// The clusters of all namespaces.
    ///
    /// # Errors
    /// If they cannot be listed.
    pub async fn clusters_everywhere(&self) -> Result<Vec<EtcdCluster>, Failure> {
        list(&Api::all(self.client()), &ListParams::default()).await
    }

    /// `ca.crt`, `tls.crt` and `tls.key` of a Secret.
    ///
    /// # Errors
    /// If it cannot be read, or lacks one of them.
    pub async fn certificate(&self, name: &str) -> Result<[Vec<u8>; 3], Failure> {
        let secret = self.api::<Secret>().get(name).await;
        let secret = secret.map_err(|error| Failure::kubernetes(format!("read Secret {name}"), error))?;
        let mut data = secret.data.unwrap_or_default();
        let mut take = |key: &str| match data.remove(key) {
            Some(value) => Ok(value.0),
            None => Err(Failure::Impossible(format!("Secret {name} has no {key}"))),
        };
        Ok([take(CA_CRT)?, take(TLS_CRT)?, take(TLS_KEY)?])
    }

    /// All that is shown of one cluster.
    ///
    /// # Errors
    /// If something of it cannot be listed. Members that do not answer are no error.
    pub async fn see(&self, cluster: EtcdCluster) -> Result<Seen, Failure> {
        let labelled = ListParams::default().labels(&format!("{CLUSTER_LABEL}={}", cluster.name_any()));
        let all = ListParams::default();
        let (pods, schedules, backups) = (self.api(), self.api(), self.api());
        let (operations, users) = (self.api(), self.api());
        let (pods, schedules, backups, operations, users) = tokio::try_join!(
            list::<Pod>(&pods, &labelled),
            list::<EtcdBackupSchedule>(&schedules, &all),
            list::<EtcdBackup>(&backups, &all),
            list::<EtcdOperation>(&operations, &all),
            list::<EtcdUser>(&users, &all),
        )?;
        let mut seen =
            Seen { pods, schedules, backups, operations, users, ..Seen::alone(cluster, Timestamp::now()) };
        seen.keep_its_own();
        let (budget, answers) = tokio::join!(self.budget(&seen.cluster), self.ask_members(&seen, "/metrics"));
        seen.budget = budget;
        let figures = |(name, text): (String, Result<String, String>)| {
            (name, text.map(|text| Figures::of_metrics(&text)))
        };
        seen.figures = answers.into_iter().map(figures).collect();
        Ok(seen)
    }

    /// The disruption budget of a cluster. A user who may not read it is shown all the rest.
    async fn budget(&self, cluster: &EtcdCluster) -> Option<Budget> {
        match self.api::<PodDisruptionBudget>().get_opt(&cluster.names().pod_disruption_budget()).await {
            Ok(budget) => budget.as_ref().map(Budget::of),
            Err(error) => Some(Budget::Unknown { error: words(&error) }),
        }
    }

    /// What the members whose containers run answer to a request for this path.
    pub async fn ask_members(&self, seen: &Seen, path: &str) -> Vec<(String, Result<String, String>)> {
        let pods = self.api::<Pod>();
        let asked = seen.running_members().into_iter().map(|member| {
            let pods = &pods;
            async move {
                let answer = member::ask(pods, &member, path).await;
                (member, answer)
            }
        });
        join_all(asked).await
    }
}

/// Objects of one kind.
///
/// # Errors
/// If they cannot be listed.
pub async fn list<K>(api: &Api<K>, which: &ListParams) -> Result<Vec<K>, Failure>
where
    K: Resource + Clone + DeserializeOwned + std::fmt::Debug,
    K::DynamicType: Default,
{
    let found = api.list(which).await;
    let plural = K::plural(&K::DynamicType::default()).into_owned();
    Ok(found.map_err(|error| Failure::kubernetes(format!("list {plural}"), error))?.items)
}
