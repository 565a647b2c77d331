//! Derives the media plane's list of relay peers from the roster and from peer liveness.

use placement::{NodeId, roster::Roster};
use rushroom_rpc::grpc::PeerPool;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Poll interval for peer liveness.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long an SFU stays listed, as down, after it has left the roster. A gap in its reports then neither reshapes the
/// relay tree nor cuts off the streams that it originates.
const DEPARTED_TTL: Duration = Duration::from_secs(60);

/// Each known SFU, and when the roster last listed it.
#[derive(Default)]
struct KnownSfus(BTreeMap<NodeId, (sfu::Peer, Instant)>);

impl KnownSfus {
    /// Only live nodes that are not draining may relay.
    fn update(&mut self, roster: &Roster, is_alive: impl Fn(NodeId) -> bool, now: Instant) -> Vec<sfu::Peer> {
        self.0.retain(|node, (peer, listed)| {
            peer.is_up = false;
            roster.get(*node).is_none() && now < *listed + DEPARTED_TTL
        });
        for member in roster.sfus() {
            let Ok(trunk) = member.trunk.parse() else { continue };
            let peer = sfu::Peer {
                node: member.id.0,
                region: member.region.clone(),
                trunk,
                grpc: member.grpc.clone(),
                is_up: !member.draining && is_alive(member.id),
            };
            self.0.insert(member.id, (peer, now));
        }
        self.0.values().map(|(peer, _)| peer.clone()).collect()
    }
}

/// Publishes the list to `out` whenever it changes.
#[erased::boxed]
pub async fn run(roster: watch::Receiver<Arc<Roster>>, peers: Arc<PeerPool>, out: watch::Sender<Vec<sfu::Peer>>) {
    let (mut ticker, mut sfus) = (tokio::time::interval(POLL_INTERVAL), KnownSfus::default());
    while !out.is_closed() {
        ticker.tick().await;
        let newest = roster.borrow().clone();
        let known = sfus.update(&newest, |node| peers.is_alive(node), Instant::now());
        if *out.borrow() != known {
            let up: Vec<u64> = known.iter().filter(|p| p.is_up).map(|p| p.node).collect();
            tracing::info!(nodes = ?up, "the set of video relay nodes changed");
            out.send_replace(known);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::roster::Member;

    #[test]
    fn an_sfu_that_leaves_the_roster_is_down_before_it_is_forgotten() {
        let (mut sfus, start) = (KnownSfus::default(), Instant::now());
        let mut update = |roles: &[&str], after: Duration| -> Vec<(u64, bool)> {
            let member = |(id, roles): (u64, &&str)| Member {
                id: NodeId(id),
                roles: roles.parse().unwrap(),
                trunk: "127.0.0.1:1".into(),
                ..Member::default()
            };
            let members = (1..).zip(roles).map(member).map(|member| (member.id, member)).collect();
            let peers = sfus.update(&Roster { members }, |node| node != NodeId(1), start + after);
            peers.iter().map(|peer| (peer.node, peer.is_up)).collect()
        };
        assert_eq!(
            update(&["shard,sfu", "edge", "sfu"], Duration::ZERO),
            [(1, false), (3, true)]
        );
        assert_eq!(update(&["shard", "edge"], DEPARTED_TTL / 2), [(3, false)]);
        assert!(update(&["shard", "edge"], DEPARTED_TTL).is_empty());
    }
}
