//! Parent selection in the relay tree. The tree sends one copy of a stream to each region and bounds every node's
//! fan-out.
//!
//! ```text
//!   origin (east) --+--> heads of east's groups ------> other members of each group
//!                   '--> root of west (rank 1) --+----> rank 2, the standby root
//!                                                '----> heads of west's groups --> other members of each group
//! ```
//!
//! Nodes are ranked by rendezvous hashing of (auction, node). A node's position depends on its rank among *all* SFUs
//! in the roster, up or down. When a node fails, only its children move, to their next candidate. A node only
//! subscribes to a higher-ranked node or the origin, so no failover can create a cycle.

use alloc::vec::Vec;

/// Most children of one node for one stream.
///
/// The bound holds for remote regions of up to 257 nodes, and for an origin region of 17 nodes per group (it has 16
/// groups, minus one per remote region). It also requires rank 1 or 2 of each remote region to be up. Otherwise the
/// next node acts as root in addition to heading its own group.
pub const DEGREE_MAX: usize = 16;
/// Ranks 1 and 2 of a remote region head no group: they are its root and standby root.
const ROOTS: usize = 2;

/// An SFU node in the roster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Member<'a> {
    /// Node id.
    pub node: u64,
    /// The node's region.
    pub region: &'a str,
    /// Whether the node can be a parent: it is alive and not draining.
    pub is_up: bool,
}

/// A node's rendezvous weight for an auction: FNV-1a of the auction id, mixed with the node id by the SplitMix64
/// finaliser. It must never change, because nodes of different versions have to agree (see the `golden` test).
pub fn weight(auction: &str, node: u64) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325u64;
    for byte in auction.bytes() {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    let mut mixed = hash ^ node.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Sorts members into the auction's rendezvous order: rank 1 first.
pub fn rank(auction: &str, members: &mut [Member<'_>]) {
    members.sort_by_key(|m| (core::cmp::Reverse(weight(auction, m.node)), m.node));
}

/// Candidate parents of `me` for a stream published at `origin`, in order of preference: parent, standby, then further
/// fallbacks.
///
/// `ranked` holds all SFUs of the roster, sorted by [`rank`]. The result is empty if `me` is the origin or either
/// node is not listed.
pub fn parents(me: u64, origin: u64, ranked: &[Member<'_>]) -> Vec<u64> {
    let region_of = |node| ranked.iter().find(|m| m.node == node).map(|m| m.region);
    let (Some(my_region), Some(origin_region)) = (region_of(me), region_of(origin)) else {
        return Vec::new();
    };
    if me == origin {
        return Vec::new();
    }
    let is_home = my_region == origin_region;
    let (roots, groups) = if is_home {
        (
            0,
            DEGREE_MAX.saturating_sub(remote_regions(origin_region, ranked)).max(1),
        )
    } else {
        (ROOTS, DEGREE_MAX - 1)
    };
    let above: Vec<&Member<'_>> = ranked
        .iter()
        .filter(|m| m.region == my_region && m.node != origin)
        .take_while(|m| m.node != me)
        .collect();
    let mut candidates = Vec::new();
    if let Some(position) = above.len().checked_sub(roots) {
        let group = above.iter().skip(roots).skip(position % groups).step_by(groups);
        candidates.extend(group.filter(|m| m.is_up).map(|m| m.node).take(2));
    }
    if !is_home {
        let first = above.iter().filter(|m| m.is_up).map(|m| m.node).take(ROOTS);
        let others: Vec<u64> = first.filter(|node| !candidates.contains(node)).collect();
        candidates.extend(others);
    }
    candidates.push(origin);
    candidates
}

fn remote_regions(home: &str, ranked: &[Member<'_>]) -> usize {
    let is_first = |(index, member): &(usize, &Member<'_>)| ranked[..*index].iter().all(|m| m.region != member.region);
    ranked
        .iter()
        .enumerate()
        .filter(|(_, m)| m.region != home)
        .filter(is_first)
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use proptest::prelude::*;

    const fn member(node: u64, region: &str) -> Member<'_> {
        Member {
            node,
            region,
            is_up: true,
        }
    }

    const RANKED: [Member<'static>; 6] = [
        member(5, "west"),
        member(1, "east"),
        member(6, "west"),
        member(2, "east"),
        member(7, "west"),
        member(3, "east"),
    ];

    #[track_caller]
    fn check(me: u64, origin: u64, down: &[u64], expect: &[u64]) {
        let ranked = RANKED.map(|m| Member {
            is_up: !down.contains(&m.node),
            ..m
        });
        assert_eq!(
            parents(me, origin, &ranked),
            expect,
            "node {me}, origin {origin}; down: {down:?}"
        );
    }

    #[test]
    fn parents_by_region() {
        check(1, 1, &[], &[]);
        check(3, 1, &[], &[1]);
        check(5, 1, &[], &[1]);
        check(6, 1, &[], &[5, 1]);
        check(7, 1, &[], &[5, 6, 1]);
        check(2, 7, &[], &[1, 7]);
        check(9, 1, &[], &[]);
        check(1, 9, &[], &[]);
    }

    #[test]
    fn skips_nodes_that_are_down() {
        check(7, 1, &[5], &[6, 1]);
        check(6, 1, &[5], &[1]);
        check(7, 1, &[5, 6], &[1]);
        // The origin is always a candidate, even when it is marked down.
        check(5, 1, &[1], &[1]);
    }

    #[test]
    fn golden() {
        let got = [("", 0), ("a", 1), ("lamp", 2)].map(|(auction, node)| weight(auction, node));
        assert_eq!(
            got,
            [0xf52a_15e9_a9b5_e89b, 0x832b_e066_bd43_a3b8, 0xb0c8_548d_4a63_1b5a]
        );
        let mut members = RANKED;
        rank("lamp", &mut members);
        assert_eq!(members.map(|m| m.node), [3, 2, 7, 5, 1, 6]);
    }

    const REGIONS: [&str; 4] = ["east", "west", "north", "south"];

    /// A ranked cluster with up to 200 nodes per region, some of them down. Node 1 is always up.
    fn clusters() -> impl Strategy<Value = Vec<Member<'static>>> {
        let sizes = proptest::collection::vec(1usize..=200, 1..=REGIONS.len());
        (sizes, "[a-z]{1,8}", any::<u64>(), 0u64..60).prop_map(|(sizes, auction, seed, percent)| {
            let regions = REGIONS.iter().zip(sizes).flat_map(|(r, n)| core::iter::repeat_n(*r, n));
            let mut members: Vec<Member<'_>> = (1..)
                .zip(regions)
                .map(|(node, region)| Member {
                    node,
                    region,
                    is_up: node == 1 || weight("down", node ^ seed) % 100 >= percent,
                })
                .collect();
            rank(&auction, &mut members);
            members
        })
    }

    /// Maps each live node to its first-choice parent.
    fn tree(origin: u64, ranked: &[Member<'_>]) -> BTreeMap<u64, u64> {
        let edge = |m: &Member<'_>| Some((m.node, *parents(m.node, origin, ranked).first()?));
        ranked.iter().filter(|m| m.is_up).filter_map(edge).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn every_node_is_within_three_hops_of_the_origin(ranked in clusters()) {
            let tree = tree(1, &ranked);
            for member in ranked.iter().filter(|m| m.is_up) {
                let (mut at, mut hops) = (member.node, 0);
                while at != 1 {
                    at = tree[&at];
                    hops += 1;
                    prop_assert!(hops <= 3, "{member:?}");
                }
            }
        }

        #[test]
        fn one_node_per_remote_region_subscribes_to_the_origin(ranked in clusters()) {
            let region = |node| ranked.iter().find(|m| m.node == node).map(|m| m.region);
            let mut children: Vec<_> = tree(1, &ranked).iter().filter(|(_, p)| **p == 1).map(|(n, _)| region(*n)).collect();
            children.retain(|r| *r != region(1));
            let all = children.len();
            children.sort_unstable();
            children.dedup();
            prop_assert_eq!(all, children.len());
        }

        #[test]
        fn fan_out_is_bounded(ranked in clusters()) {
            let mut served: BTreeMap<u64, usize> = BTreeMap::new();
            for parent in tree(1, &ranked).values() {
                *served.entry(*parent).or_default() += 1;
            }
            for (node, count) in served {
                let region = ranked.iter().find(|m| m.node == node).map(|m| m.region);
                let has_root = ranked.iter().filter(|m| Some(m.region) == region).take(ROOTS).any(|m| m.is_up);
                let bound = if has_root || node == 1 { DEGREE_MAX } else { 2 * DEGREE_MAX };
                prop_assert!(count <= bound, "{node} serves {count}");
            }
        }

        /// Every candidate is the origin or outranks the child, so no order of failures creates a cycle.
        #[test]
        fn candidates_outrank_the_child(ranked in clusters()) {
            let position: BTreeMap<u64, usize> = ranked.iter().enumerate().map(|(at, m)| (m.node, at)).collect();
            for member in &ranked {
                for parent in parents(member.node, 1, &ranked) {
                    prop_assert!(parent == 1 || position[&parent] < position[&member.node], "{member:?} has candidate {parent}");
                }
            }
        }

        #[test]
        fn a_failure_moves_only_that_nodes_children_to_their_standby(ranked in clusters(), dies in any::<prop::sample::Index>()) {
            let before = tree(1, &ranked);
            let mut after = ranked.clone();
            let dead = dies.get(&ranked).node;
            prop_assume!(dead != 1);
            after.iter_mut().filter(|m| m.node == dead).for_each(|m| m.is_up = false);
            for (node, parent) in tree(1, &after) {
                let expect = if before[&node] == dead { parents(node, 1, &ranked)[1] } else { before[&node] };
                prop_assert_eq!(parent, expect, "{} after {} died", node, dead);
            }
        }
    }
}
