//! The roster: every node of the cluster with its roles, addresses and load.
//!
//! Unlike the [`ClusterMap`], the roster is soft state. Each node reports its own entry, no Raft group stores it, and
//! two nodes may briefly disagree about it. It is the only record of a *stateless* node, one without the `shard` role.

use crate::rtt::RoundTrip;
use crate::{ClusterMap, Node, NodeId, NodeState};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Reported round trips are multiples of this.
const ROUND_TRIP_STEP_MS: u32 = 5;

/// The roles that a node runs (`node.roles`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Roles {
    /// Holds Raft replicas, and is therefore in the cluster map.
    pub shard: bool,
    /// Serves HTTP, WebSocket and the web app.
    pub edge: bool,
    /// Receives and forwards video.
    pub sfu: bool,
}

impl Roles {
    /// The default, and what every node of release 0.1.0 runs.
    pub const ALL: Roles = Roles {
        shard: true,
        edge: true,
        sfu: true,
    };

    /// The names of the roles, in the order `shard`, `edge`, `sfu`.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let roles = [(self.shard, "shard"), (self.edge, "edge"), (self.sfu, "sfu")];
        roles.into_iter().filter_map(|(runs, name)| runs.then_some(name))
    }
}

impl Default for Roles {
    fn default() -> Roles {
        Roles::ALL
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().collect::<Vec<_>>().join(","))
    }
}

impl FromStr for Roles {
    type Err = String;

    /// Parses one or more role names, separated by commas, semicolons or line breaks.
    fn from_str(text: &str) -> Result<Roles, String> {
        let (mut shard, mut edge, mut sfu) = (false, false, false);
        for name in text.split([',', ';', '\n']).map(str::trim) {
            match name {
                "shard" => shard = true,
                "edge" => edge = true,
                "sfu" => sfu = true,
                "" => {}
                other => return Err(format!("`{other}` is not a role; the roles are shard, edge and sfu")),
            }
        }
        if shard || edge || sfu {
            Ok(Roles { shard, edge, sfu })
        } else {
            Err("must list at least one of shard, edge and sfu".into())
        }
    }
}

/// How much of a limited resource a node uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Load {
    /// The amount in use at the node's last report.
    pub used: u64,
    /// The node's limit. 0 if the node lacks the role, or has not reported its load.
    pub capacity: u64,
}

impl Load {
    /// The unused capacity.
    #[must_use]
    pub fn free(self) -> u64 {
        self.capacity.saturating_sub(self.used)
    }
}

/// A node's entry in the roster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// The roles that it runs.
    pub roles: Roles,
    /// The failure domain.
    pub zone: String,
    /// The media region.
    pub region: String,
    /// `host:port` for other nodes (gRPC).
    pub grpc: String,
    /// Base URL for clients.
    pub http: String,
    /// `host:port` of the media trunk (UDP).
    pub trunk: String,
    /// The node is shutting down or being removed, and should get no new clients.
    pub draining: bool,
    /// WebSockets on its edge.
    pub sockets: Load,
    /// Video viewers on its SFU.
    pub viewers: Load,
    /// Video publishers on its SFU.
    pub publishers: Load,
    /// The typical round trip to each distant shard node, in milliseconds. A node on the same LAN has no entry, and
    /// neither has one that has never responded.
    pub round_trips: BTreeMap<NodeId, u32>,
}

impl Member {
    /// The load of its sockets, viewers and publishers.
    #[must_use]
    pub fn loads(&self) -> [Load; 3] {
        [self.sockets, self.viewers, self.publishers]
    }

    /// The typical round trip to a shard node. 0 on a LAN.
    #[must_use]
    pub fn round_trip_ms(&self, node: NodeId) -> u32 {
        self.round_trips.get(&node).copied().unwrap_or(0)
    }

    /// Whether the round trip to `node` is less than a quarter of that to `other`. On a LAN, no node is.
    #[must_use]
    pub fn is_much_nearer(&self, node: NodeId, other: NodeId) -> bool {
        self.round_trip_ms(node).saturating_mul(4) < self.round_trip_ms(other)
    }

    /// Replaces `round_trips`. A value stays until the measurement differs by more than a tenth and more than one step,
    /// because every change is sent to every node.
    pub fn update_round_trips(&mut self, measured: impl IntoIterator<Item = (NodeId, RoundTrip)>) {
        let report = |(node, round_trip): (NodeId, RoundTrip)| {
            let ms = round_trip.typical_ms;
            let is_close = |old: &u32| old.abs_diff(ms) <= (old / 10).max(ROUND_TRIP_STEP_MS);
            let rounded = ms.saturating_add(ROUND_TRIP_STEP_MS / 2) / ROUND_TRIP_STEP_MS * ROUND_TRIP_STEP_MS;
            (
                node,
                self.round_trips.get(&node).copied().filter(is_close).unwrap_or(rounded),
            )
        };
        let distant = measured.into_iter().filter(|(_, round_trip)| !round_trip.is_lan());
        self.round_trips = distant.map(report).collect();
    }

    /// Whether the entries are equal except for their measurements: the use of each capacity, and the round trips.
    #[must_use]
    pub fn eq_ignoring_load(&self, other: &Member) -> bool {
        let fixed = |m: &Member| (m.id, m.roles, m.draining, m.loads().map(|load| load.capacity));
        fixed(self) == fixed(other) && self.location() == other.location()
    }

    fn location(&self) -> [&str; 5] {
        [&self.zone, &self.region, &self.grpc, &self.http, &self.trunk].map(String::as_str)
    }
}

impl From<&Node> for Member {
    /// The entry of a shard node that has not reported: all roles, and an unknown load.
    fn from(node: &Node) -> Member {
        Member {
            id: node.id,
            zone: node.zone.clone(),
            region: node.region.clone(),
            grpc: node.grpc.clone(),
            http: node.http.clone(),
            trunk: node.trunk.clone(),
            ..Member::default()
        }
    }
}

/// One node's view of all nodes.
///
/// A stateless node is listed only while it keeps reporting. A shard node is listed for as long as the cluster map has
/// it, also while it is down.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Roster {
    /// The nodes by id.
    pub members: BTreeMap<NodeId, Member>,
}

impl Roster {
    /// Combines the cluster map with the entries that nodes have reported. The map decides which ids are shard nodes,
    /// and where those are.
    #[must_use]
    pub fn new(map: &ClusterMap, reports: impl IntoIterator<Item = Member>) -> Roster {
        let unreported = map.nodes.values().map(Member::from);
        let is_consistent = |member: &Member| member.roles.shard == map.nodes.contains_key(&member.id);
        let mut members = BTreeMap::new();
        for mut member in unreported.chain(reports.into_iter().filter(is_consistent)) {
            if let Some(node) = map.nodes.get(&member.id) {
                member = Member {
                    roles: member.roles,
                    draining: member.draining,
                    sockets: member.sockets,
                    viewers: member.viewers,
                    publishers: member.publishers,
                    round_trips: member.round_trips,
                    ..Member::from(node)
                };
            }
            member.draining |= map.node_state(member.id) != NodeState::Active;
            members.insert(member.id, member);
        }
        Roster { members }
    }

    /// A node's entry.
    #[must_use]
    pub fn get(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node)
    }

    /// The nodes with the `edge` role, including draining ones.
    pub fn edges(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.roles.edge)
    }

    /// The nodes with the `sfu` role, including draining ones.
    pub fn sfus(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.roles.sfu)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_parse_in_any_order_and_reject_other_names() {
        let parsed = |text: &str| text.parse::<Roles>().map(|roles| roles.to_string());
        assert_eq!(parsed("sfu, edge\nshard").unwrap(), "shard,edge,sfu");
        assert_eq!(parsed("edge;edge").unwrap(), "edge");
        assert!(parsed("edge,egde").unwrap_err().contains("`egde` is not a role"));
        assert!(parsed(" ").unwrap_err().contains("at least one"));
    }

    #[test]
    fn round_trips_are_rounded_and_change_only_with_the_distance() {
        let mut member = Member::default();
        for (typical_ms, reported) in [
            (0, None),
            (1, None),
            (178, Some(180)),
            (163, Some(180)),
            (197, Some(180)),
            (241, Some(240)),
            (1, None),
        ] {
            let upper_ms = typical_ms;
            member.update_round_trips([(NodeId(2), RoundTrip { typical_ms, upper_ms })]);
            assert_eq!(member.round_trips.get(&NodeId(2)).copied(), reported, "{typical_ms} ms");
        }
    }

    #[test]
    fn the_map_decides_which_nodes_hold_shards() {
        let mut map = ClusterMap::default();
        for id in [1, 2, 3].map(NodeId) {
            let (zone, region, grpc, http, trunk) = Default::default();
            #[rustfmt::skip]
            let node = Node { id, zone, region, weight: 1, grpc, http, trunk };
            map.nodes.insert(id, node);
        }
        map.rebalance.node_states.insert(NodeId(3), NodeState::Draining);
        let report = |id, roles: &str| Member {
            id: NodeId(id),
            roles: roles.parse().unwrap(),
            round_trips: [(NodeId(3), 130)].into(),
            ..Member::default()
        };
        let reports = [
            report(1, "shard"),
            report(2, "edge"),
            report(4, "sfu"),
            report(5, "shard"),
        ];
        let roster = Roster::new(&map, reports);
        assert_eq!(roster.members[&NodeId(1)].round_trip_ms(NodeId(3)), 130);
        let row = |member: &Member| format!("{} {} {}", member.id.0, member.roles, member.draining);
        assert_eq!(
            roster.members.values().map(row).collect::<Vec<_>>(),
            [
                "1 shard false",
                "2 shard,edge,sfu false",
                "3 shard,edge,sfu true",
                "4 sfu false"
            ]
        );
    }
}
