//! Names of the objects that belong to a cluster, and the labels and annotations they carry.
//!
//! Every name is a pure function of the cluster's name, so anything can be found without asking the operator.

/// Label with the cluster's name, on every object of the cluster.
pub const CLUSTER_LABEL: &str = "kvnode.io/cluster";
/// Label with the backup's name, on the Job that makes it.
pub const BACKUP_LABEL: &str = "kvnode.io/backup";
/// Label with the name of an `EtcdUser`, on the Secrets with its credentials.
pub const USER_LABEL: &str = "kvnode.io/user";
/// Label by which Cluster API finds the Secrets of a cluster, on those of an `EtcdUser` for it.
pub const CLUSTER_API_LABEL: &str = "cluster.x-k8s.io/cluster-name";
/// Label with the schedule's name, on the backups it made.
pub const SCHEDULE_LABEL: &str = "kvnode.io/schedule";
/// Label with the UID of the cluster that a schedule's backup is of, or that knows a user's password: a cluster that was made
/// again under the same name is another one.
pub const CLUSTER_UID_LABEL: &str = "kvnode.io/cluster-uid";
/// Annotation by which a schedule's retention gives a backup up, stored object included. Its value is the backup's own
/// UID, so that a copy of the object does not carry it.
pub const EXPIRED_ANNOTATION: &str = "kvnode.io/expired";
/// Pod annotation that carries the join ticket; the pod sees it as a file.
pub const TICKET_ANNOTATION: &str = "kvnode.io/ticket";
/// Pod annotation with the moment at which the pod got its ticket. The operator takes it off, once, if the pod's process has not
/// seen the ticket some seconds later: that change has the kubelet look at the pod again.
pub const TICKET_GIVEN_ANNOTATION: &str = "kvnode.io/ticket-given-at";
/// Pod annotation that says how many ordinals may hold data of the cluster; the pod sees it as a file.
pub const MEMBERS_ANNOTATION: &str = "kvnode.io/members";
/// Pod template annotation with the hash of what was rendered, compared to find pods that need a restart.
pub const TEMPLATE_HASH_ANNOTATION: &str = "kvnode.io/template-hash";
/// Annotation on a StatefulSet: the pod template as it was rendered, kept when a newer operator would make another one. The
/// members' Service has a copy, in case the StatefulSet is deleted.
pub const TEMPLATE_ANNOTATION: &str = "kvnode.io/template";
/// Annotation on a StatefulSet: the storage class that it was made for, or nothing for the default one. A webhook may have put
/// another class into its template.
pub const STORAGE_CLASS_ANNOTATION: &str = "kvnode.io/storage-class";
/// Annotation on a StatefulSet whose members were put to sleep: how many pods it runs when they are awake. It is there until
/// they are back.
pub const HIBERNATED_ANNOTATION: &str = "kvnode.io/hibernated";
/// Scheduling gate in the members' pod template, with the ordinal of a fenced member at its end. It keeps that member's pod from
/// every node, and the operator takes it off all other pods.
pub const FENCE_GATE_PREFIX: &str = "kvnode.io/fence-";
/// Annotation on an `EtcdCluster`: a new value restarts every member, one at a time, leader last.
pub const RESTARTED_AT_ANNOTATION: &str = "kvnode.io/restartedAt";
/// Annotation on an `EtcdCluster`: certificates that were issued before this moment (RFC 3339) are issued anew.
pub const CERTIFICATES_SINCE_ANNOTATION: &str = "kvnode.io/certificates-since";
/// Annotation on an `EtcdCluster`: authorities that were made before this moment (RFC 3339) are replaced, and with them all
/// that they signed.
pub const AUTHORITIES_SINCE_ANNOTATION: &str = "kvnode.io/authorities-since";
/// Annotation on an `EtcdUser`: a certificate and a password that were made before this moment (RFC 3339) are made anew.
pub const CREDENTIALS_SINCE_ANNOTATION: &str = "kvnode.io/credentials-since";
/// Annotation by which an `EtcdCluster` names the PersistentVolume that is being set aside. The claim, which names it, too, may be
/// gone before the volume is marked.
pub const SETTING_ASIDE_ANNOTATION: &str = "kvnode.io/setting-aside";
/// Annotation on an `EtcdCluster`: `"true"` stops reconciling, as `spec.paused` does.
pub const PAUSED_ANNOTATION: &str = "kvnode.io/paused";
/// Annotation on an object of a cluster: `"true"` exempts this volume claim, ConfigMap or StatefulSet from the chart's
/// `admissionPolicy.protectMembers`.
pub const UNPROTECTED_ANNOTATION: &str = "kvnode.io/unprotected";
/// Label with the value `true`, on a volume that was taken out of a cluster.
pub const QUARANTINED_LABEL: &str = "kvnode.io/quarantined";
/// Annotation on a volume that was taken out of a cluster: namespace and name of the claim that it served, which may be longer
/// than a label.
pub const QUARANTINED_CLAIM_ANNOTATION: &str = "kvnode.io/quarantined-claim";
/// Finalizer of a backup whose stored object is to be deleted with it.
pub const STORED_OBJECT_FINALIZER: &str = "kvnode.io/stored-object";
/// Finalizer of an `EtcdUser`, whose rights are taken away before the object goes.
pub const USER_FINALIZER: &str = "kvnode.io/rights";
/// Finalizer of an `EtcdCluster` whose members are in a cluster with others: they leave it first.
pub const JOINED_FINALIZER: &str = "kvnode.io/joined";
/// Field manager of every write the operator makes.
pub const FIELD_MANAGER: &str = "kvnode-operator";
/// Value of `app.kubernetes.io/name` on cluster objects.
pub const APP_NAME: &str = "kvnode";

/// Client port of every member.
pub const CLIENT_PORT: u16 = 2379;
/// Peer port of every member.
pub const PEER_PORT: u16 = 2380;
/// Plain HTTP port for health and metrics.
pub const METRICS_PORT: u16 = 2381;

/// The names of one cluster's objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterNames {
    cluster: String,
    namespace: String,
    /// Domain of the members' names, without the cluster's DNS suffix.
    peers: String,
}

impl ClusterNames {
    /// Names for the cluster `cluster` in `namespace`.
    pub fn new(namespace: &str, cluster: &str) -> Self {
        let peers = format!("{cluster}-peers.{namespace}.svc");
        Self { cluster: cluster.to_owned(), namespace: namespace.to_owned(), peers }
    }

    /// The cluster's own name.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The namespace everything lives in.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// StatefulSet that runs the members.
    pub fn stateful_set(&self) -> String {
        self.cluster.clone()
    }

    /// PodDisruptionBudget over the members.
    pub fn pod_disruption_budget(&self) -> String {
        self.cluster.clone()
    }

    /// NetworkPolicy of the members.
    pub fn network_policy(&self) -> String {
        self.cluster.clone()
    }

    /// Headless Service that gives each member its DNS name.
    pub fn peer_service(&self) -> String {
        format!("{}-peers", self.cluster)
    }

    /// Service that clients use.
    pub fn client_service(&self) -> String {
        format!("{}-client", self.cluster)
    }

    /// Service by which the members' metrics are found.
    pub fn metrics_service(&self) -> String {
        format!("{}-metrics", self.cluster)
    }

    /// ConfigMap that remembers the cluster's identity for as long as its volumes live.
    pub fn identity(&self) -> String {
        format!("{}-identity", self.cluster)
    }

    /// Secret with the cluster's own certificate authority, for servers and clients.
    pub fn ca_secret(&self) -> String {
        format!("{}-ca", self.cluster)
    }

    /// Secret with the certificate authority of the members as peers.
    pub fn peer_ca_secret(&self) -> String {
        format!("{}-peer-authority", self.cluster)
    }

    /// Secret with the certificate members show to clients.
    pub fn server_secret(&self) -> String {
        format!("{}-server-tls", self.cluster)
    }

    /// Secret with the certificate members show to each other.
    pub fn peer_secret(&self) -> String {
        format!("{}-peer-tls", self.cluster)
    }

    /// Secret for applications: `ca.crt`, `tls.crt`, `tls.key`.
    pub fn client_secret(&self) -> String {
        format!("{}-client-tls", self.cluster)
    }

    /// Secret the operator and backup Jobs use to reach the members.
    pub fn operator_secret(&self) -> String {
        format!("{}-operator-tls", self.cluster)
    }

    /// Job that fills the first member's volume from a backup.
    pub fn restore_job(&self) -> String {
        format!("{}-restore", self.cluster)
    }

    /// Pod (and member) of an ordinal.
    pub fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.cluster)
    }

    /// Volume claim of an ordinal, as the StatefulSet's template names it.
    pub fn claim(&self, ordinal: u32) -> String {
        format!("data-{}-{ordinal}", self.cluster)
    }

    /// The ordinal in a pod's name, if it is a pod of this cluster. Numeric, so `core-10` follows `core-9`.
    pub fn ordinal_of_pod(&self, pod: &str) -> Option<u32> {
        parse_ordinal(pod.strip_prefix(&self.cluster)?.strip_prefix('-')?)
    }

    /// The ordinal in a claim's name, if it is a data claim of this cluster.
    pub fn ordinal_of_claim(&self, claim: &str) -> Option<u32> {
        self.ordinal_of_pod(claim.strip_prefix("data-")?)
    }

    /// DNS name of a member, without the cluster's DNS suffix.
    pub fn pod_host(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}.{}", self.cluster, self.peers)
    }

    /// URL a member advertises to its peers.
    pub fn peer_url(&self, ordinal: u32) -> String {
        format!("https://{}:{PEER_PORT}", self.pod_host(ordinal))
    }

    /// URL a member advertises to clients, and the operator asks.
    pub fn client_url(&self, ordinal: u32) -> String {
        format!("https://{}:{CLIENT_PORT}", self.pod_host(ordinal))
    }

    /// URL of the client Service.
    pub fn service_url(&self) -> String {
        format!("https://{}.{}.svc:{CLIENT_PORT}", self.client_service(), self.namespace)
    }

    /// The ordinal whose peer URL this is, if any. A member that has not started has no name yet, only a URL.
    pub fn ordinal_of_peer_url(&self, url: &str) -> Option<u32> {
        let (host, port) = url.strip_prefix("https://")?.rsplit_once(':')?;
        let pod = host.strip_suffix(self.peers.as_str())?.strip_suffix('.')?;
        self.ordinal_of_pod(pod).filter(|_| port.parse() == Ok(PEER_PORT))
    }
}

/// Certificate of cert-manager, and the Secret that cert-manager puts it into, for what the operator keeps in `secret`.
pub fn issued(secret: &str) -> String {
    format!("{secret}-issued")
}

/// Job of one backup.
pub fn backup_job(backup: &str) -> String {
    format!("{backup}-backup")
}

/// Job that reads back what the Job of one backup stored, if that one's result is lost.
pub fn backup_verify_job(backup: &str) -> String {
    format!("{backup}-verify")
}

/// Job that restores a backup for practice.
pub fn backup_drill_job(backup: &str) -> String {
    format!("{backup}-drill")
}

/// Job that deletes the stored object of one backup.
pub fn backup_delete_job(backup: &str) -> String {
    format!("{backup}-delete")
}

/// The host of a URL that begins with `https://`. An IPv6 address has no brackets then.
pub fn host_of(url: &str) -> Option<&str> {
    let (host, _) = url.strip_prefix("https://")?.rsplit_once(':')?;
    Some(host.trim_start_matches('[').trim_end_matches(']'))
}

fn parse_ordinal(digits: &str) -> Option<u32> {
    let canonical = digits == "0" || !digits.starts_with('0');
    (canonical && !digits.starts_with('+')).then(|| digits.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_through_ordinals() {
        let names = ClusterNames::new("db", "core");
        for ordinal in 0..20 {
            assert_eq!(names.ordinal_of_pod(&names.pod(ordinal)), Some(ordinal));
            assert_eq!(names.ordinal_of_claim(&names.claim(ordinal)), Some(ordinal));
            assert_eq!(names.ordinal_of_peer_url(&names.peer_url(ordinal)), Some(ordinal));
        }
    }

    /// `core-peer-ca` would be the authority of a cluster `core-peer`.
    #[test]
    fn a_cluster_whose_name_goes_on_like_anothers_secret_has_other_secrets() {
        let secrets = |cluster: &str| {
            let n = ClusterNames::new("db", cluster);
            let tls = [n.server_secret(), n.peer_secret(), n.client_secret(), n.operator_secret()];
            tls.into_iter().chain([n.ca_secret(), n.peer_ca_secret()]).collect::<Vec<_>>()
        };
        let ours = secrets("core");
        for secret in &ours {
            for (at, _) in secret.match_indices('-') {
                let other = secrets(&secret[..at]);
                assert!(
                    &secret[..at] == "core" || other.iter().all(|s| !ours.contains(s)),
                    "{secret} at {at}"
                );
            }
        }
    }

    #[test]
    fn the_host_of_a_url_is_as_a_certificate_has_it() {
        for (url, host) in [
            ("https://etcd-0.etcd.db.svc:2380", Some("etcd-0.etcd.db.svc")),
            ("https://10.0.0.1:2379", Some("10.0.0.1")),
            ("https://[fd00::1]:2379", Some("fd00::1")),
            ("http://etcd-0:2380", None),
        ] {
            assert_eq!(host_of(url), host, "{url}");
        }
    }

    #[test]
    fn a_neighbours_objects_are_not_ours() {
        let names = ClusterNames::new("db", "core");
        for other in ["core", "core-", "core-x", "core-01", "core-+1", "core-a-0", "scores-0", "core--1"] {
            assert_eq!(names.ordinal_of_pod(other), None, "{other}");
        }
        let url = ClusterNames::new("other", "core").peer_url(0);
        assert_eq!(names.ordinal_of_peer_url(&url), None);
    }
}
