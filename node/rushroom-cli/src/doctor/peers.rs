//! Contacts the other nodes as this node would: gRPC with its certificate, and UDP to their trunk ports. It also compares
//! their secrets and wall clocks with this node's.

use super::{Finding, distance};
use anyhow::{Context as _, Result};
use futures_util::{StreamExt as _, stream};
use placement::{NodeState, roster::Member};
use proto::cluster::v1::{self as pb, admin_client::AdminClient, cluster_client::ClusterClient};
use rushroom_admin::convert::{ClusterOverview, decode_overview};
use rushroom_config::{Config, secrets, split_list};
use rushroom_storage::wall_clock::wall_ms;
use rushroom_tasks::settings_monitor::has_other_secret;
use rushroom_tls as tls;
use rushroom_tls::Tls;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};

const TIMEOUT: Duration = Duration::from_secs(3);
const CONCURRENT_PEERS: usize = 32;
const OVERVIEW_BYTES_MAX: usize = 32 << 20;
/// Requests for each measurement. The one with the shortest round trip counts, as in NTP.
const SAMPLES: usize = 3;
const SKEW_WARNING_MS: u64 = 250;
/// Tokens live for as little as 30 s (`auth.token_s`), so nodes that differ by that much reject fresh ones.
const SKEW_FAILURE_MS: u64 = 30_000;

pub(super) struct PeerFindings {
    /// Whether this node itself responds.
    pub(super) is_node_running: bool,
    pub(super) findings: Vec<Finding>,
}

/// Another node. A `cluster.join` address has no known id or trunk.
#[derive(Default)]
struct Peer {
    id: Option<u64>,
    trunk: Option<SocketAddr>,
}

impl Peer {
    fn of(member: &Member) -> (String, Peer) {
        let trunk = member.trunk.parse::<SocketAddr>().ok();
        let peer = Peer {
            id: Some(member.id.0),
            trunk: trunk.filter(|trunk| member.roles.sfu && trunk.port() != 0 && !trunk.ip().is_unspecified()),
        };
        (member.grpc.clone(), peer)
    }
}

pub(super) async fn check(config: &Config) -> PeerFindings {
    // `config::preflight` reports invalid files.
    let Ok(tls) = config.open_tls() else {
        return PeerFindings {
            is_node_running: presents_own_certificate(config).await,
            findings: Vec::new(),
        };
    };
    let tls = tls.as_ref();
    let own = connect(tls, &config.grpc_listen.to_string()).await;
    let is_node_running = match own {
        Ok(channel) => status(&channel, true)
            .await
            .is_ok_and(|reply| reply.node == config.node_id),
        Err(_) => tls.is_some() && presents_own_certificate(config).await,
    };
    let configured = configured_peers(config);
    let (peers, distances) = match find_overview(tls, &configured).await {
        Some(overview) => {
            let members = active_members(&overview);
            let distances = distance::check(config, &members, overview.map.region_policy.is_some());
            (members.iter().map(Peer::of).collect(), distances)
        }
        None => (configured, Vec::new()),
    };
    let others = peers.iter().filter(|(_, peer)| peer.id != Some(config.node_id));
    let checks: Vec<_> = others
        .map(|(address, peer)| check_peer(config, tls, address, peer))
        .collect();
    let findings: Vec<Vec<Finding>> = stream::iter(checks).buffered(CONCURRENT_PEERS).collect().await;
    PeerFindings {
        is_node_running,
        findings: findings.into_iter().flatten().chain(distances).collect(),
    }
}

/// Recognizes this node when no request can reach it, because its certificate or the files on disk are invalid.
async fn presents_own_certificate(config: &Config) -> bool {
    let claimed = timeout(TIMEOUT, Box::pin(tls::claimed_node_id(config.grpc_listen))).await;
    claimed == Ok(Some(config.node_id))
}

/// The initial members and `cluster.join` addresses, by gRPC address.
fn configured_peers(config: &Config) -> BTreeMap<String, Peer> {
    let members = config
        .cluster_initial_members
        .0
        .iter()
        .map(|node| Peer::of(&Member::from(node)));
    let seeds = split_list(&config.cluster_join).map(|seed| (seed.to_owned(), Peer::default()));
    members.chain(seeds).collect()
}

/// The running cluster, from the first of the `configured` nodes that knows its members.
async fn find_overview(tls: Option<&Tls>, configured: &BTreeMap<String, Peer>) -> Option<ClusterOverview> {
    for address in configured.keys() {
        if let Ok(overview) = fetch_overview(tls, address).await
            && !active_members(&overview).is_empty()
        {
            return Some(overview);
        }
    }
    None
}

async fn fetch_overview(tls: Option<&Tls>, address: &str) -> Result<ClusterOverview> {
    let mut client = AdminClient::new(connect(tls, address).await?).max_decoding_message_size(OVERVIEW_BYTES_MAX);
    let reply = client.overview(pb::OverviewRequest { local_only: false }).await?;
    Ok(decode_overview(reply.into_inner())?)
}

fn active_members(overview: &ClusterOverview) -> Vec<Member> {
    let members = overview.roster.members.values();
    let active = members.filter(|member| overview.map.node_state(member.id) != NodeState::Decommissioned);
    active.cloned().collect()
}

async fn connect(tls: Option<&Tls>, address: &str) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?.timeout(TIMEOUT);
    let connected = timeout(TIMEOUT, Box::pin(tls::connect(tls, &endpoint))).await;
    Ok(connected
        .ok()
        .with_context(|| format!("no response within {TIMEOUT:?}"))??)
}

async fn status(channel: &Channel, settings_only: bool) -> Result<pb::StatusReply> {
    let reply = ClusterClient::new(channel.clone())
        .status(pb::StatusRequest { settings_only })
        .await;
    Ok(reply
        .map_err(|status| anyhow::anyhow!("{}", status.message()))?
        .into_inner())
}

async fn check_peer(config: &Config, tls: Option<&Tls>, address: &str, peer: &Peer) -> Vec<Finding> {
    let name = peer
        .id
        .map_or_else(|| address.to_owned(), |id| format!("node {id} at {address}"));
    let error = match Box::pin(inspect(config, tls, address, peer, &name)).await {
        Ok(findings) => return findings,
        Err(error) => error,
    };
    let kind = error
        .chain()
        .find_map(|cause| cause.downcast_ref::<io::Error>())
        .map(io::Error::kind);
    let cause = error.root_cause().to_string();
    vec![if kind == Some(io::ErrorKind::ConnectionRefused) {
        let fix = "start that node; if it is running, a firewall rejects the port";
        Finding::warning("peer", format!("{name} refuses the connection"), fix)
    } else if cause.contains("[tls_") {
        let fix = "use certificates from one CA on all nodes; docs/operations/security.md explains the code";
        Finding::failed("peer", format!("{name}: {cause}"), fix)
    } else {
        let fix = "check the address, and allow this TCP port between the nodes";
        Finding::failed("peer", format!("{name} is unreachable: {cause}"), fix)
    }]
}

async fn inspect(config: &Config, tls: Option<&Tls>, address: &str, peer: &Peer, name: &str) -> Result<Vec<Finding>> {
    let channel = connect(tls, address).await?;
    let identity = status(&channel, true).await?;
    if peer.id.is_some_and(|id| id != identity.node) {
        let message = format!("{name} is in fact node {}", identity.node);
        return Ok(vec![Finding::failed(
            "peer",
            message,
            "correct the address, or that host's node.id",
        )]);
    }
    let (mut round_trip, mut skew_ms) = (Duration::MAX, None);
    for _ in 0..SAMPLES {
        let (sent_ms, sent) = (wall_ms(), Instant::now());
        let clock = status(&channel, false).await?.clock;
        let elapsed = sent.elapsed();
        if elapsed < round_trip {
            round_trip = elapsed;
            let middle_ms = sent_ms + elapsed.as_millis() as u64 / 2;
            skew_ms = clock.map(|clock| middle_ms as i64 - clock.wall_ms as i64 - clock.wall_offset_ms);
        }
    }
    let is_slow = config.node_roles.shard && round_trip > Duration::from_millis(distance::ROUND_TRIP_MAX_MS.into());
    let responds = Finding::ok("peer", format!("{name} responds in {round_trip:.1?}"));
    let mut findings = vec![responds.warn_if(is_slow, distance::TOO_FAR_FIX)];
    findings.extend(skew_ms.map(|skew_ms| judge_skew(identity.node, skew_ms, round_trip)));
    if let Some(report) = &identity.settings
        && !config.cluster_secret.is_empty()
        && has_other_secret(&secrets::load(config)?, report)
    {
        let message = format!("node {} has another cluster.secret", identity.node);
        findings.push(Finding::failed("secrets", message, "use the same secret on all nodes"));
    }
    if let Some(trunk) = peer.trunk.filter(|_| config.node_roles.sfu) {
        findings.push(check_trunk(identity.node, trunk).await);
    }
    Ok(findings)
}

/// `skew_ms` is this machine's clock minus the peer's. Half of the round trip is measurement error.
fn judge_skew(peer: u64, skew_ms: i64, round_trip: Duration) -> Finding {
    let certain_ms = skew_ms.unsigned_abs().saturating_sub(round_trip.as_millis() as u64 / 2);
    let direction = if skew_ms < 0 { "behind" } else { "ahead of" };
    let fix = "synchronize both machines with NTP (`timedatectl set-ntp true`)";
    Finding::ok(
        "clock",
        format!("{} ms {direction} node {peer}", skew_ms.unsigned_abs()),
    )
    .warn_if(certain_ms > SKEW_WARNING_MS, fix)
    .fail_if(certain_ms > SKEW_FAILURE_MS, fix)
}

async fn check_trunk(peer: u64, trunk: SocketAddr) -> Finding {
    let fix = "allow this UDP port between the nodes, or viewers get no relayed video";
    match sfu::probe_trunk(trunk).await {
        Ok(true) => Finding::ok("video relay", format!("node {peer} responds at {trunk}/udp")),
        Ok(false) => Finding::failed(
            "video relay",
            format!("node {peer} does not respond at {trunk}/udp"),
            fix,
        ),
        Err(error) => Finding::failed(
            "video relay",
            format!("cannot send to node {peer} at {trunk}/udp: {error}"),
            fix,
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[test]
    fn skew_counts_only_beyond_the_measurement_error() {
        let judge = |skew_ms: i64, round_trip_ms: u64| judge_skew(2, skew_ms, Duration::from_millis(round_trip_ms));
        assert_eq!(judge(400, 400).status, Status::Ok);
        assert_eq!(judge(-400, 2).status, Status::Warning);
        assert_eq!(judge(-400, 2).message, "400 ms behind node 2");
        assert_eq!(judge(60_000, 2).status, Status::Failed);
    }
}
