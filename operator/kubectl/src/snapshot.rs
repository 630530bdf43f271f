//! `snapshot`: streams the data of a member into a file of this machine, through a forwarded port.
//!
//! Never: leaves a file whose checksum does not fit, overwrites one, or writes a key to the disk.

use std::error::Error;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;
use std::process::ExitCode;

use crds::names::{CLIENT_PORT, ClusterNames};
use crds::units::human_bytes;
use futures::{Stream, StreamExt};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Pod;
use kvnode_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use kvnode_proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use sha2::{Digest, Sha256};
use tempfile::NamedTempFile;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};
use tonic::{Status, Streaming};

use crate::cli::SnapshotArgs;
use crate::etcdctl::choose;
use crate::failure::{Failure, innermost};
use crate::kubernetes::Kubernetes;
use crate::limits;
use crate::terminal::{Progress, say};
use crate::view::table::plain;

/// A snapshot ends with the SHA-256 of all that comes before.
const CHECKSUM_BYTES: u64 = 32;

/// Saves a snapshot.
pub async fn run(kubernetes: &Kubernetes, args: &SnapshotArgs) -> Result<ExitCode, Failure> {
    let cluster = kubernetes.cluster(&args.target.cluster).await?;
    let names = cluster.names();
    let member = names.pod(choose(&cluster, &names, args.member.as_deref())?);
    let path = args.file.display();
    if args.file.exists() {
        return Err(Failure::Impossible(format!("{path} exists; name another file")));
    }
    // Only root may take a snapshot once authentication is on.
    let [trusted, certificate, key] = kubernetes.certificate(&names.operator_secret()).await?;
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(trusted));
    let tls = tls.identity(Identity::from_pem(certificate, key));
    let no_snapshot =
        |why: String| Failure::Impossible(format!("{member} gives no snapshot: {}", plain(&why)));
    let parts =
        match tokio::time::timeout(limits::SNAPSHOT_STALL, open(kubernetes, &names, &member, tls)).await {
            Ok(opened) => opened.map_err(|error| no_snapshot(innermost(&*error)))?,
            Err(_) => return Err(no_snapshot("it does not answer".to_owned())),
        };
    let bytes = save(parts, &args.file).await?;
    say(&format!("{path} has a snapshot of {member}: {}, and its checksum fits\n", human_bytes(bytes)));
    Ok(ExitCode::SUCCESS)
}

async fn open(
    kubernetes: &Kubernetes,
    names: &ClusterNames,
    member: &str,
    tls: ClientTlsConfig,
) -> Result<Streaming<SnapshotResponse>, Box<dyn Error + Send + Sync>> {
    let mut forward = kubernetes.api::<Pod>().portforward(member, &[CLIENT_PORT]).await?;
    let mut stream = forward.take_stream(CLIENT_PORT).map(TokioIo::new);
    let connector = tower::service_fn(move |_| {
        std::future::ready(
            stream.take().ok_or_else(|| io::Error::other("the forwarded connection has ended")),
        )
    });
    // The certificate of every member has the name of the Service.
    let endpoint = Endpoint::from_shared(names.service_url())?.tls_config(tls)?;
    let channel = endpoint.connect_with_connector(connector).await?;
    let answer = MaintenanceClient::new(channel).snapshot(SnapshotRequest {}).await;
    Ok(answer.map_err(|status| status.message().to_owned())?.into_inner())
}

/// Writes the parts into a file that only this user can read, which gets its name once it is verified. Gives its bytes.
async fn save(
    mut parts: impl Stream<Item = Result<SnapshotResponse, Status>> + Unpin,
    path: &Path,
) -> Result<u64, Failure> {
    let failed = |source| Failure::local(format!("write {}", path.display()), source);
    let broken = |why: &str| Failure::Impossible(format!("no snapshot was saved: {}; try again", plain(why)));
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path)).map_err(failed)?;
    let mut progress = Progress::new();
    let mut bytes = 0_u64;
    loop {
        let next = tokio::time::timeout(limits::SNAPSHOT_STALL, parts.next()).await;
        let Some(part) = next.map_err(|_| broken("the member sends no more"))? else { break };
        let part = part.map_err(|status| broken(status.message()))?;
        file.write_all(&part.blob).map_err(failed)?;
        bytes += part.blob.len() as u64;
        progress.show(Some((bytes, bytes.saturating_add(part.remaining_bytes))));
        progress.say("receiving the snapshot".to_owned());
    }
    file.as_file().sync_all().map_err(failed)?;
    if !checksum_fits(file.as_file(), bytes).map_err(failed)? {
        return Err(broken("its checksum does not fit"));
    }
    file.persist_noclobber(path).map_err(|error| failed(error.error))?;
    Ok(bytes)
}

/// Reads the file back.
fn checksum_fits(mut file: &File, bytes: u64) -> io::Result<bool> {
    file.rewind()?;
    let (mut body, mut hash) = (file.take(bytes.saturating_sub(CHECKSUM_BYTES)), Sha256::new());
    let mut block = vec![0; limits::READ_BYTES];
    while let read @ 1.. = body.read(&mut block)? {
        hash.update(&block[..read]);
    }
    let mut checksum = Vec::new();
    file.read_to_end(&mut checksum)?;
    Ok(bytes > CHECKSUM_BYTES && hash.finalize().as_slice() == checksum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_whole_snapshot_becomes_a_file() {
        let body = vec![7; 3 * limits::READ_BYTES / 2];
        let checksum = Sha256::digest(&body).to_vec();
        let part =
            |blob: &[u8]| Ok(SnapshotResponse { blob: blob.to_vec().into(), ..SnapshotResponse::default() });
        for (parts, told) in [
            (vec![part(&body[..9]), part(&body[9..]), part(&checksum)], None),
            (vec![part(&body[1..]), part(&checksum)], Some("its checksum does not fit")),
            (vec![part(&body)], Some("its checksum does not fit")),
            (Vec::new(), Some("its checksum does not fit")),
            (vec![part(&body), Err(Status::unavailable("it ends"))], Some("it ends")),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("core.db");
            let saved = save(futures::stream::iter(parts), &path).await;
            match told {
                None => assert_eq!(std::fs::read(&path).unwrap(), [&body[..], &checksum].concat()),
                Some(told) => assert!(saved.unwrap_err().to_string().contains(told), "{told}"),
            }
            assert_eq!(folder.path().read_dir().unwrap().count(), usize::from(told.is_none()));
        }
    }
}
