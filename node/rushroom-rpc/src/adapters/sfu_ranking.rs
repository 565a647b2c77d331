//! Chooses the SFUs that are offered a new WHIP or WHEP session. Pure.
//!
//! Capacity comes first, then the client's region, then this node, then a node that already has the stream, and then
//! the lowest load. Loads are as old as the roster, so the caller tries the next node after a refusal.

use placement::NodeId;
use placement::roster::{Load, Member, Roster};
use std::cmp::Reverse;

/// Maximum SFUs that are tried for one offer. Their timeouts must fit within the HTTP request's.
const ATTEMPTS_MAX: usize = 6;

/// The kind of session that an offer opens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SessionKind {
    Publisher,
    /// `origin` is the node that ingests the stream, if it is up.
    Viewer {
        origin: Option<NodeId>,
    },
}

/// What this node knows about an SFU besides its roster entry.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Observed {
    /// It has failed its liveness check. One that has not been contacted yet is not down.
    pub(super) is_down: bool,
    /// It has just refused an offer or failed to respond.
    pub(super) has_refused: bool,
    /// It recently accepted a session of this auction.
    pub(super) has_stream: bool,
}

/// An SFU's place in the ranking. Fields are compared in order, and the lowest key is tried first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RankKey {
    is_draining: bool,
    has_refused: bool,
    is_outside_client_region: bool,
    is_outside_own_region: bool,
    is_remote: bool,
    is_unreported: bool,
    lacks_stream: bool,
    /// It would get the stream only because of this session.
    needs_extra_relay: bool,
    load_permille: u64,
}

/// A session that needs an SFU.
pub(super) struct SessionRequest<'a> {
    pub(super) auction: &'a str,
    pub(super) kind: SessionKind,
    /// The region that the client named. The default is this node's.
    pub(super) region: Option<&'a str>,
    pub(super) me: NodeId,
}

impl SessionRequest<'_> {
    fn load(&self, sfu: &Member) -> Load {
        match self.kind {
            SessionKind::Publisher => sfu.publishers,
            SessionKind::Viewer { .. } => sfu.viewers,
        }
    }

    /// Whether the SFU reports that it has no free capacity. One that has not reported may have some.
    pub(super) fn is_full(&self, sfu: &Member) -> bool {
        self.load(sfu).capacity > 0 && self.load(sfu).free() == 0
    }

    /// The SFUs to try, best first. This node's own is always among them, because it knows its load exactly.
    pub(super) fn rank(&self, roster: &Roster, observe: impl Fn(&Member) -> Observed) -> Vec<NodeId> {
        let origin = match self.kind {
            SessionKind::Viewer { origin } => origin.and_then(|node| roster.get(node)),
            SessionKind::Publisher => None,
        };
        let own_region = roster.get(self.me).map(|me| me.region.as_str());
        let all = roster.sfus().map(|sfu| (sfu, observe(sfu)));
        let mut sfus: Vec<_> = all
            .filter(|(sfu, observed)| sfu.id == self.me || !(observed.is_down || sfu.draining))
            .collect();
        sfus.sort_by_cached_key(|(sfu, _)| Reverse(sfu::relay_weight(self.auction, sfu.id.0)));
        // A region's first node in this order is its root in the relay tree, and gets the stream in any case.
        let mut rooted: Vec<&str> = origin.iter().map(|origin| origin.region.as_str()).collect();
        let mut ranked = Vec::new();
        for (sfu, observed) in sfus {
            let (region, load, is_remote) = (sfu.region.as_str(), self.load(sfu), sfu.id != self.me);
            let is_root = !rooted.contains(&region);
            rooted.extend(is_root.then_some(region));
            if is_remote && self.is_full(sfu) {
                continue;
            }
            let has_stream = observed.has_stream || origin.is_some_and(|origin| origin.id == sfu.id);
            let is_viewer = self.kind != SessionKind::Publisher;
            // A node that has just started has not reported yet. That must not send its region's clients elsewhere.
            let is_unreported = load.capacity == 0;
            let key = RankKey {
                is_draining: sfu.draining,
                has_refused: is_remote && observed.has_refused,
                is_outside_client_region: self.region != Some(region),
                is_outside_own_region: own_region != Some(region),
                is_remote,
                is_unreported,
                lacks_stream: !has_stream,
                needs_extra_relay: !(has_stream || is_root && is_viewer),
                load_permille: load.used.saturating_mul(1_000) / load.capacity.max(1),
            };
            ranked.push((key, sfu.id));
        }
        // The sort is stable, so all edges break ties alike.
        ranked.sort_by_key(|(key, _)| *key);
        let mut nodes: Vec<NodeId> = ranked.into_iter().map(|(_, node)| node).collect();
        let mut remote = 0;
        nodes.retain(|node| {
            remote += usize::from(*node != self.me);
            *node == self.me || remote <= ATTEMPTS_MAX
        });
        nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIEWER: SessionKind = SessionKind::Viewer {
        origin: Some(NodeId(2)),
    };

    /// Node 1 is an edge in `eu`. The SFUs follow from id 2, each with its region and its load out of 100.
    fn cluster(sfus: &[(&str, u64)]) -> Roster {
        let member = |(id, (region, used)): (u64, &(&str, u64))| {
            let load = Load {
                used: *used,
                capacity: 100,
            };
            let member = Member {
                id: NodeId(id),
                roles: if id == 1 { "edge" } else { "sfu" }.parse().unwrap(),
                region: (*region).into(),
                viewers: load,
                publishers: load,
                ..Member::default()
            };
            (member.id, member)
        };
        let members = (1..).zip([("eu", 0)].iter().chain(sfus)).map(member).collect();
        Roster { members }
    }

    fn entry(roster: &mut Roster, node: u64) -> &mut Member {
        roster.members.get_mut(&NodeId(node)).unwrap()
    }

    fn rank(roster: &Roster, kind: SessionKind, region: Option<&str>, observed: &[(u64, Observed)]) -> Vec<u64> {
        let request = SessionRequest {
            auction: "lamp",
            kind,
            region,
            me: NodeId(1),
        };
        let observe = |sfu: &Member| {
            observed
                .iter()
                .find(|(node, _)| *node == sfu.id.0)
                .map(|(_, observed)| *observed)
        };
        let ranked = request.rank(roster, |sfu| observe(sfu).unwrap_or_default());
        ranked.iter().map(|node| node.0).collect()
    }

    #[test]
    fn nodes_with_the_stream_precede_the_least_loaded() {
        let roster = cluster(&[("eu", 90), ("eu", 50), ("eu", 10), ("us", 0)]);
        assert_eq!(rank(&roster, VIEWER, None, &[]), [2, 4, 3, 5]);
        let relay = Observed {
            has_stream: true,
            ..Observed::default()
        };
        assert_eq!(rank(&roster, VIEWER, None, &[(3, relay)]), [3, 2, 4, 5]);
        assert_eq!(rank(&roster, SessionKind::Publisher, None, &[]), [4, 3, 2, 5]);
    }

    #[test]
    fn capacity_precedes_the_region_and_the_region_precedes_the_stream() {
        let mut roster = cluster(&[("asia", 0), ("eu", 50), ("us", 99)]);
        assert_eq!(rank(&roster, VIEWER, None, &[]), [3, 2, 4]);
        assert_eq!(rank(&roster, VIEWER, Some("us"), &[]), [4, 3, 2]);
        assert_eq!(rank(&roster, VIEWER, Some("mars"), &[]), [3, 2, 4]);
        entry(&mut roster, 4).viewers.used = 100;
        assert_eq!(rank(&roster, VIEWER, Some("us"), &[]), [3, 2]);
        assert_eq!(rank(&roster, SessionKind::Publisher, Some("us"), &[])[0], 4);
    }

    #[test]
    fn a_remote_regions_first_viewer_goes_to_its_root() {
        let mut roster = cluster(&[("eu", 0), ("us", 0), ("us", 0), ("us", 0)]);
        let root = (3..=5).max_by_key(|node| sfu::relay_weight("lamp", *node)).unwrap();
        entry(&mut roster, root).viewers.used = 99;
        assert_eq!(rank(&roster, VIEWER, Some("us"), &[])[0], root);
    }

    #[test]
    fn unusable_nodes_are_skipped_and_refusing_ones_come_last() {
        let mut roster = cluster(&[("eu", 1), ("eu", 0), ("eu", 0), ("eu", 0), ("us", 99)]);
        entry(&mut roster, 3).draining = true;
        entry(&mut roster, 4).viewers = Load::default();
        let (mut refused, mut down) = (Observed::default(), Observed::default());
        (refused.has_refused, down.is_down) = (true, true);
        let observed = [(2, refused), (5, down)];
        assert_eq!(rank(&roster, VIEWER, None, &observed), [4, 6, 2]);
    }

    #[test]
    fn an_sfu_without_a_load_report_is_last_in_its_region_but_precedes_other_regions() {
        let mut roster = cluster(&[("us", 0), ("eu", 0), ("eu", 99)]);
        entry(&mut roster, 3).publishers = Load::default();
        assert_eq!(rank(&roster, SessionKind::Publisher, None, &[]), [4, 3, 2]);
        roster.members.remove(&NodeId(4));
        assert_eq!(rank(&roster, SessionKind::Publisher, None, &[]), [3, 2]);
    }

    #[test]
    fn the_local_sfu_is_first_unless_it_drains_or_the_client_is_elsewhere() {
        let mut roster = cluster(&[("eu", 0), ("us", 0)]);
        entry(&mut roster, 1).roles.sfu = true;
        entry(&mut roster, 1).viewers.used = 100;
        assert_eq!(rank(&roster, VIEWER, None, &[]), [1, 2, 3]);
        assert_eq!(rank(&roster, VIEWER, Some("us"), &[]), [3, 1, 2]);
        entry(&mut roster, 1).draining = true;
        assert_eq!(rank(&roster, VIEWER, None, &[]), [2, 3, 1]);
    }

    #[test]
    fn attempts_are_bounded() {
        assert_eq!(rank(&cluster(&[("eu", 0); 50]), VIEWER, None, &[]).len(), ATTEMPTS_MAX);
        assert!(rank(&cluster(&[("eu", 100); 50]), VIEWER, None, &[]).is_empty());
    }
}
