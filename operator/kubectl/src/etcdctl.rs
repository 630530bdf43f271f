//! `etcdctl` against a cluster, with endpoint and certificates set.
//!
//! It runs beside a member where the image of the members has one: nothing has to be installed, no key leaves the cluster, and
//! etcdctl's `--cluster` reaches every member. Otherwise, and with `--local`, the one of this machine runs. It reaches the
//! member through a forwarded port, and has the client's certificate in a folder that only this user can read and that is
//! removed afterwards.

use std::ffi::OsString;
use std::fs::Permissions;
use std::io::{Error, ErrorKind, IsTerminal, stdin, stdout};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{ExitCode, ExitStatus, Stdio};

use crds::EtcdCluster;
use crds::names::{CLIENT_PORT, ClusterNames};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use operator_plan::pki::{CA_CRT, TLS_CRT, TLS_KEY};
use operator_plan::resources::{MEMBER_CONTAINER, SERVER_TLS_FOLDER};
use tempfile::TempDir;
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cli::EtcdctlArgs;
use crate::failure::{Failure, words};
use crate::kubernetes::Kubernetes;
use crate::terminal;

/// Variables that say what the flags below say; etcdctl refuses to be told twice.
const SHADOWED: [&str; 4] = ["ETCDCTL_ENDPOINTS", "ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"];

/// Runs etcdctl, and ends as it does.
pub async fn run(kubernetes: &Kubernetes, args: &EtcdctlArgs) -> Result<ExitCode, Failure> {
    let cluster = kubernetes.cluster(&args.target.cluster).await?;
    let names = cluster.names();
    let ordinal = choose(&cluster, &names, args.member.as_deref())?;
    let member = names.pod(ordinal);
    let pod = kubernetes.api::<Pod>().get_metadata(&member).await;
    pod.map_err(|error| Failure::kubernetes(format!("find the pod of {member}"), error))?;
    let status = if !args.local && lets_itself_in(&cluster) && has_etcdctl(kubernetes, &member).await {
        let flags = flags(&names.client_url(ordinal), Path::new(SERVER_TLS_FOLDER));
        let terminal = stdin().is_terminal() && stdout().is_terminal();
        let mut command = exec(kubernetes, &member, if terminal { "--stdin --tty" } else { "--stdin" });
        let status = command.args(flags).args(&args.args).status().await;
        status.map_err(|source| Failure::local("run kubectl exec", source))?
    } else {
        here(kubernetes, &cluster, &member, &args.args).await?
    };
    // A process that a signal ended has no code.
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

/// The ordinal of the member to ask: of the one that was named, or of the leader, or of any.
pub fn choose(cluster: &EtcdCluster, names: &ClusterNames, named: Option<&str>) -> Result<u32, Failure> {
    let status = cluster.status.clone().unwrap_or_default();
    let members: Vec<String> = status.members.into_iter().map(|member| member.name).collect();
    let wanted = match named {
        Some(name) => members.iter().find(|member| *member == name),
        None => members.iter().find(|member| status.leader.as_ref() == Some(*member)).or(members.first()),
    };
    wanted.and_then(|member| names.ordinal_of_pod(member)).ok_or_else(|| {
        let (cluster, members) = (names.cluster(), members.join(", "));
        Failure::Impossible(match named {
            Some(name) => format!("{cluster} has no member {name:?}; there are: {members}"),
            None => format!("{cluster} has no member yet; kubectl kvnode explain {cluster} says why"),
        })
    })
}

/// Beside a member etcdctl shows the server's certificate, and members let in none that cert-manager made.
fn lets_itself_in(cluster: &EtcdCluster) -> bool {
    cluster.spec.tls.as_ref().is_none_or(|tls| tls.issuer_ref.is_none())
}

/// What tells etcdctl where a member is and how to be let in.
fn flags(endpoint: &str, tls: &Path) -> [String; 4] {
    let file = |name: &str| tls.join(name).display().to_string();
    [
        format!("--endpoints={endpoint}"),
        format!("--cacert={}", file(CA_CRT)),
        format!("--cert={}", file(TLS_CRT)),
        format!("--key={}", file(TLS_KEY)),
    ]
}

/// `kubectl exec` of etcdctl in the container of a member.
fn exec(kubernetes: &Kubernetes, member: &str, flags: &str) -> Command {
    let mut command = kubernetes.kubectl();
    command.arg("exec").args(flags.split_whitespace());
    command.args([member, "--container", MEMBER_CONTAINER, "--", "etcdctl"]);
    command.into()
}

/// True if the image of the member has an etcdctl, and this user may run it there.
async fn has_etcdctl(kubernetes: &Kubernetes, member: &str) -> bool {
    let mut command = exec(kubernetes, member, "");
    command.arg("version").stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().await.is_ok_and(|status| status.success())
}

/// Runs the etcdctl of this machine.
async fn here(
    kubernetes: &Kubernetes,
    cluster: &EtcdCluster,
    member: &str,
    args: &[OsString],
) -> Result<ExitStatus, Failure> {
    let failed = |attempted: &'static str| move |source| Failure::local(attempted, source);
    // From here on neither signal ends this process by itself: first the folder has to go. An interrupt at the terminal reaches
    // etcdctl, too, and is its to answer.
    let _interrupts = signal(SignalKind::interrupt()).map_err(failed("listen for signals"))?;
    let terminated = signal(SignalKind::terminate()).map_err(failed("listen for signals"))?;
    let listener =
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(failed("listen on localhost"))?;
    let port = listener.local_addr().map_err(failed("listen on localhost"))?.port();
    let folder = certificate(kubernetes, cluster).await?;
    let forwarding = tokio::spawn(forward(listener, kubernetes.api(), member.to_owned()));
    let flags = flags(&format!("https://localhost:{port}"), folder.path());
    let status = until_ended(Command::new("etcdctl").args(flags).args(args), terminated).await;
    forwarding.abort();
    // Not left to the end of its life, so that a key that stays is told of.
    folder.close().map_err(failed("remove the folder with the client's certificate"))?;
    status.map_err(|source| match source.kind() {
        ErrorKind::NotFound => Failure::Impossible(
            "there is no etcdctl: neither in the image of the members, as far as this user may see, nor on PATH here"
                .to_owned(),
        ),
        _ => Failure::local("run etcdctl", source),
    })
}

/// Runs a command to its end, or until this process is told to end.
async fn until_ended(command: &mut Command, mut terminated: Signal) -> Result<ExitStatus, Error> {
    for variable in SHADOWED {
        command.env_remove(variable);
    }
    let mut child = command.spawn()?;
    tokio::select! {
        status = child.wait() => return status,
        _ = terminated.recv() => {}
    }
    child.kill().await?;
    child.wait().await
}

/// The certificate for clients of a cluster, as files. The folder is removed with the value.
async fn certificate(kubernetes: &Kubernetes, cluster: &EtcdCluster) -> Result<TempDir, Failure> {
    let values = kubernetes.certificate(&cluster.names().client_secret()).await?;
    let private = Permissions::from_mode(0o700);
    let folder = tempfile::Builder::new().prefix("kvnode-").permissions(private).tempdir();
    let folder = folder.map_err(|source| Failure::local("make a temporary folder", source))?;
    for (key, value) in [CA_CRT, TLS_CRT, TLS_KEY].into_iter().zip(values) {
        let written = std::fs::write(folder.path().join(key), value);
        written.map_err(|source| Failure::local("write the client's certificate", source))?;
    }
    Ok(folder)
}

/// Leads each connection to the client port of a member.
async fn forward(listener: TcpListener, pods: Api<Pod>, member: String) {
    while let Ok((mut near, _)) = listener.accept().await {
        let (pods, member) = (pods.clone(), member.clone());
        tokio::spawn(async move {
            match pods.portforward(&member, &[CLIENT_PORT]).await {
                Ok(mut forward) => {
                    if let Some(mut far) = forward.take_stream(CLIENT_PORT) {
                        // Either side may end the connection whenever it likes.
                        let _ = copy_bidirectional(&mut near, &mut far).await;
                    }
                }
                Err(error) => {
                    terminal::complain(&format!("could not forward a port to {member}: {}", words(&error)));
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_certificate_of_cert_manager_is_not_shown_as_a_clients() {
        let with = |tls| EtcdCluster::new("core", serde_json::from_value(json!({"tls": tls})).unwrap());
        assert!(lets_itself_in(&with(json!(null))));
        assert!(!lets_itself_in(&with(json!({"issuerRef": {"name": "ca"}}))));
    }

    #[test]
    fn the_leader_is_asked_unless_a_member_is_named() {
        let names = ClusterNames::new("db", "core");
        let member =
            |name: &&str| json!({"name": name, "role": "Follower", "learner": false, "healthy": "True"});
        let cluster = |members: &[&str], leader: Option<&str>| -> EtcdCluster {
            let members: Vec<_> = members.iter().map(member).collect();
            let status = json!({"members": members, "leader": leader});
            serde_json::from_value(json!({"metadata": {"name": "core"}, "spec": {}, "status": status}))
                .unwrap()
        };
        let chosen =
            |cluster: &EtcdCluster, named| choose(cluster, &names, named).map_err(|error| error.to_string());
        let three = cluster(&["core-0", "core-1", "core-2"], Some("core-1"));
        assert_eq!(chosen(&three, None), Ok(1));
        assert_eq!(chosen(&three, Some("core-2")), Ok(2));
        let none = r#"core has no member "core-7"; there are: core-0, core-1, core-2"#;
        assert_eq!(chosen(&three, Some("core-7")), Err(none.to_owned()));
        assert_eq!(chosen(&cluster(&["core-0"], None), None), Ok(0));
        assert!(chosen(&cluster(&[], None), None).is_err());
    }
}
