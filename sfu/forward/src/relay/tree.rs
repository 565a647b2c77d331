//! Whom a node asks for an auction's stream: a tree, so that one copy crosses to each region and nobody serves too many.
//!
//! ```text
//!   origin (east) --+--> heads of east's groups ------> the others of each group
//!                   '--> root of west (rank 1) --+----> rank 2, the root's spare
//!                                                '----> heads of west's groups --> the others of each group
//! ```
//!
//! Ranks come from rendezvous hashing of (auction, node). A node's place follows from its rank among *all* nodes of the map, up
//! or not, so places stay when a node dies: whoever asked it asks the next above, and nobody else moves. Everybody asks
//! only nodes of a higher rank, or the origin: there is no ring, whoever stands in for whom.

use alloc::vec::Vec;

/// Nodes that one node serves with an auction's stream. It holds for foreign regions of up to 257 nodes and a home region of
/// 17 for each group (16 less the foreign regions), while rank 1 or 2 of each is up; where both are down, the next stands in
/// beside leading its own group.
pub const DEGREE_MAX: usize = 16;
/// Rank 1 and 2 of a foreign region lead no group: one of them is its root, the other its spare.
const ROOTS: usize = 2;

/// A node that carries media.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Member<'a> {
    /// Its id.
    pub node: u64,
    /// Its region.
    pub region: &'a str,
    /// It may serve others: it is alive, and isn't being drained.
    pub is_up: bool,
}

/// A node's weight for an auction: FNV-1a over the auction, mixed with the node (SplitMix64's finisher). Fixed
/// forever: nodes of different versions must agree (`golden` below).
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

/// Whom `me` asks for the stream that `origin` takes in: the parent first, then its spare, then who else stands in.
/// `ranked`: all nodes of the map in the auction's rendezvous order. Empty: nobody is to be asked (`me` is the origin, or one
/// of the two isn't in the map).
pub fn parents(me: u64, origin: u64, ranked: &[Member<'_>]) -> Vec<u64> {
    let region_of = |node| ranked.iter().find(|m| m.node == node).map(|m| m.region);
    let (Some(here), Some(there)) = (region_of(me), region_of(origin)) else {
        return Vec::new();
    };
    if me == origin {
        return Vec::new();
    }
    let is_home = here == there;
    let (roots, groups) = if is_home {
        (0, DEGREE_MAX.saturating_sub(foreign_regions(there, ranked)).max(1))
    } else {
        (ROOTS, DEGREE_MAX - 1)
    };
    let above: Vec<&Member<'_>> = ranked
        .iter()
        .filter(|m| m.region == here && m.node != origin)
        .take_while(|m| m.node != me)
        .collect();
    let mut list = Vec::new();
    if let Some(place) = above.len().checked_sub(roots) {
        let group = above.iter().skip(roots).skip(place % groups).step_by(groups);
        list.extend(group.filter(|m| m.is_up).map(|m| m.node).take(2));
    }
    if !is_home {
        let first = above.iter().filter(|m| m.is_up).map(|m| m.node).take(ROOTS);
        let others: Vec<u64> = first.filter(|node| !list.contains(node)).collect();
        list.extend(others);
    }
    list.push(origin);
    list
}

fn foreign_regions(home: &str, ranked: &[Member<'_>]) -> usize {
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
            "{me} asks for what comes in at {origin}; down: {down:?}"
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
    fn who_is_down_is_stood_in_for() {
        check(7, 1, &[5], &[6, 1]);
        check(6, 1, &[5], &[1]);
        check(7, 1, &[5, 6], &[1]);
        // The stream comes in there, whether it would serve others or not.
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

    /// A cluster in an auction's order: up to 200 nodes a region, some of them down; node 1 is always up.
    fn clusters() -> impl Strategy<Value = Vec<Member<'static>>> {
        let sizes = proptest::collection::vec(1usize..=200, 1..=REGIONS.len());
        (sizes, "[a-z]{1,8}", any::<u64>(), 0u64..60).prop_map(|(sizes, auction, dice, percent)| {
            let regions = REGIONS.iter().zip(sizes).flat_map(|(r, n)| core::iter::repeat_n(*r, n));
            let mut members: Vec<Member<'_>> = (1..)
                .zip(regions)
                .map(|(node, region)| Member {
                    node,
                    region,
                    is_up: node == 1 || weight("down", node ^ dice) % 100 >= percent,
                })
                .collect();
            rank(&auction, &mut members);
            members
        })
    }

    /// Who asks whom first, of those that are up.
    fn tree(origin: u64, ranked: &[Member<'_>]) -> BTreeMap<u64, u64> {
        let asks = |m: &Member<'_>| Some((m.node, *parents(m.node, origin, ranked).first()?));
        ranked.iter().filter(|m| m.is_up).filter_map(asks).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn everybody_is_reached_within_three_hops(ranked in clusters()) {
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
        fn one_node_of_each_foreign_region_asks_the_origin(ranked in clusters()) {
            let region = |node| ranked.iter().find(|m| m.node == node).map(|m| m.region);
            let mut askers: Vec<_> = tree(1, &ranked).iter().filter(|(_, p)| **p == 1).map(|(n, _)| region(*n)).collect();
            askers.retain(|r| *r != region(1));
            let all = askers.len();
            askers.sort_unstable();
            askers.dedup();
            prop_assert_eq!(all, askers.len());
        }

        #[test]
        fn nobody_serves_too_many(ranked in clusters()) {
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

        /// Whoever is asked, in whatever order of failures, ranks above who asks: there can be no ring.
        #[test]
        fn only_those_above_are_asked(ranked in clusters()) {
            let place: BTreeMap<u64, usize> = ranked.iter().enumerate().map(|(at, m)| (m.node, at)).collect();
            for member in &ranked {
                for parent in parents(member.node, 1, &ranked) {
                    prop_assert!(parent == 1 || place[&parent] < place[&member.node], "{member:?} asks {parent}");
                }
            }
        }

        #[test]
        fn a_dead_node_moves_its_own_children_only_and_to_their_spare(ranked in clusters(), dies in any::<prop::sample::Index>()) {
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
