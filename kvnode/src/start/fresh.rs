//! First starts: creating a cluster, alone or with others named by `--initial-cluster`.

use std::collections::BTreeMap;

use kvnode_api::Boot;
use kvnode_contract::{MemberId, bootstrap_member_id};
use kvnode_member::{Disk, Identity, Recovered};
use kvnode_mvcc::membership::Member;
use kvnode_net::url::Url;
use kvnode_storage::identity::{IDENTITY_VERSION, Identity as IdentityFile, Origin};
use tokio::time::Instant;

use super::{StartError, discovery, join, srv, ticket, urls};
use crate::flags::{Config, config::ClusterState};

/// Begins a member on an empty disk.
pub(super) async fn begin(config: &Config, disk: &Disk, boot: &Boot) -> Result<Recovered, StartError> {
    if config.ticket_file.is_some() {
        return ticket::begin(config, disk, boot).await;
    }
    let mut listed = None;
    if !config.discovery_srv.domain.is_empty() {
        let config = listed.insert(config.clone());
        config.initial_cluster = srv::members(config, boot).await?;
    }
    let config = listed.as_ref().unwrap_or(config);
    match config.initial_cluster_state {
        ClusterState::New => create(config, disk, boot).await,
        ClusterState::Existing if discovers(config) => Err(StartError::Flags(
            "discovery URL should not be set when joining existing initial cluster".to_owned(),
        )),
        ClusterState::Existing => join::begin(config, disk).await,
    }
}

/// Whether the members of a new cluster are to find each other.
pub(super) fn discovers(config: &Config) -> bool {
    !config.discovery.endpoints.is_empty()
}

/// The members of `--initial-cluster`, or those that DNS listed in its place, by ID.
pub(super) fn initial_members(config: &Config) -> Vec<Member> {
    members_of(&config.initial_cluster, &config.initial_cluster_token)
}

/// Members of a new cluster, by ID, as etcd computes them.
fn members_of(cluster: &BTreeMap<String, Vec<Url>>, token: &str) -> Vec<Member> {
    let mut members: Vec<Member> = cluster
        .iter()
        .map(|(name, urls)| {
            let peer_urls = texts(urls);
            let id = bootstrap_member_id(&peer_urls, token);
            Member { id, name: name.clone(), peer_urls, ..Member::default() }
        })
        .collect();
    members.sort_by_key(|m| m.id);
    members
}

pub(super) fn texts(urls: &[Url]) -> Vec<String> {
    urls.iter().map(ToString::to_string).collect()
}

/// This member among those that the flags name, by its name.
pub(super) fn named<'a>(config: &Config, members: &'a [Member]) -> Result<&'a Member, StartError> {
    members.iter().find(|m| m.name == config.name).ok_or_else(|| {
        StartError::Flags(format!(
            "couldn't find local name \"{}\" in the initial cluster configuration: check --name and --initial-cluster",
            config.name
        ))
    })
}

/// This member among those that the flags name, where it is said to be at the URLs that it advertises.
async fn own_entry<'a>(
    config: &Config,
    members: &'a [Member],
    boot: &Boot,
) -> Result<&'a Member, StartError> {
    let own = named(config, members)?;
    let advertised = texts(&config.initial_advertise_peer_urls);
    boot.wait_for(
        "the names of this member in --initial-cluster and --initial-advertise-peer-urls have to be found",
    );
    let deadline = Instant::now() + urls::RESOLVE;
    let compare = async || urls::lead_to_the_same(&own.peer_urls, &advertised).await;
    if !urls::patiently(deadline, compare).await? {
        return Err(StartError::Flags(format!(
            "--initial-cluster has {}={} but missing from --initial-advertise-peer-urls={}",
            config.name,
            own.peer_urls.join(","),
            advertised.join(",")
        )));
    }
    Ok(own)
}

async fn create(config: &Config, disk: &Disk, boot: &Boot) -> Result<Recovered, StartError> {
    let mut members = initial_members(config);
    let own = own_entry(config, &members, boot).await?.clone();
    join::refuse_if_bootstrapped(config, &members, own.id).await?;
    if discovers(config) {
        members = members_of(&discovery::join(config, &own, boot).await?, &config.initial_cluster_token);
    }
    create_with(config, disk, members, own.id)
}

/// Creates the cluster of these members.
pub(super) fn create_with(
    config: &Config,
    disk: &Disk,
    members: Vec<Member>,
    own: MemberId,
) -> Result<Recovered, StartError> {
    let recovered = disk.create(members, own, config.name.clone(), config.store())?;
    store_identity(config, disk, &recovered.identity, Origin::Created)?;
    Ok(recovered)
}

/// Says on the volume whose it is. Written after the log: a volume with an identity has begun its life.
pub(super) fn store_identity(
    config: &Config,
    disk: &Disk,
    identity: &Identity,
    origin: Origin,
) -> Result<(), StartError> {
    let file = IdentityFile {
        version: IDENTITY_VERSION,
        cluster_uid: config.initial_cluster_token.clone(),
        cluster_id: identity.cluster,
        member_id: identity.member,
        name: identity.name.clone(),
        origin,
    };
    Ok(file.store(&*disk.vfs, &disk.data_dir)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn own_urls(told: &str) -> Result<Vec<String>, String> {
        let mut config = Config::default();
        config.initial_advertise_peer_urls = vec!["http://127.0.0.1:2380".parse().unwrap()];
        config.initial_cluster = [(config.name.clone(), vec![told.parse().unwrap()])].into();
        let members = initial_members(&config);
        let own =
            own_entry(&config, &members, &Boot::default()).await.map_err(|refusal| refusal.to_string())?;
        Ok(own.peer_urls.clone())
    }

    #[tokio::test]
    async fn a_member_knows_itself_by_where_its_url_leads() {
        assert_eq!(own_urls("http://localhost:2380").await.unwrap(), ["http://localhost:2380"]);
        assert_eq!(
            own_urls("http://localhost:2381").await.unwrap_err(),
            "--initial-cluster has default=http://localhost:2381 but missing from \
             --initial-advertise-peer-urls=http://127.0.0.1:2380"
        );
    }
}
