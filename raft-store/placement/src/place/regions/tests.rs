//! Tests of placement and plans under a region policy. The assertions restate the policy independently of `regions`.

use crate::{
    ChangeRejection, ClusterMap, Constraint, LeaderRegions, MapChange, Node, NodeId, Override, Placement,
    PlacementRules, Plan, RegionPolicy, ShardId, Survival, explain, place, plan, region_warnings,
};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const REGIONS: [&str; 5] = ["ap", "eu", "us", "sa", "af"];
const SHARD: ShardId = ShardId(1);

fn node(id: u64, region: &str, zone: u64) -> Node {
    Node {
        id: NodeId(id),
        zone: format!("z{zone}"),
        region: region.into(),
        weight: 1,
        grpc: String::new(),
        http: String::new(),
        trunk: String::new(),
    }
}

/// A new cluster with `sizes[i]` nodes in `REGIONS[i]`, numbered from 1. Every region has the same three zone names.
pub(crate) fn cluster(shards: u32, sizes: &[u64]) -> ClusterMap {
    let mut map = ClusterMap {
        shards,
        ..ClusterMap::default()
    };
    let mut replicas = Vec::new();
    for (region, size) in REGIONS.into_iter().zip(sizes) {
        for index in 0..*size {
            let node = node(map.nodes.len() as u64 + 1, region, index % 3);
            replicas.push((node.id, map.allocate_replica_id()));
            map.nodes.insert(node.id, node);
        }
    }
    map.placement.insert(ShardId::META, Placement { replicas });
    place(&map, PlacementRules::default())
}

fn markets(regions: &[&str], survival: Survival) -> RegionPolicy {
    let leaders = LeaderRegions::Markets(regions.iter().map(|region| (*region).to_owned()).collect());
    RegionPolicy { leaders, survival }
}

pub(crate) fn lead_from(region: &str, survival: Survival) -> MapChange {
    let leaders = LeaderRegions::One(region.into());
    MapChange::Regions(Some(RegionPolicy { leaders, survival }))
}

fn try_plan(map: &ClusterMap, change: &MapChange) -> Result<Plan, ChangeRejection> {
    plan(map, change, PlacementRules::default(), 0, None)
}

/// The map after `change` and all its moves.
fn apply(map: &ClusterMap, change: &MapChange) -> ClusterMap {
    let mut map = try_plan(map, change).unwrap().map;
    for (shard, nodes) in std::mem::take(&mut map.rebalance.target) {
        if shard == ShardId::META {
            let voters = map.replicas_of(shard).to_vec();
            map.rebalance.meta_learners.extend(voters);
            map.rebalance.meta_learners.retain(|node, _| !nodes.contains(node));
        }
        let replicas = nodes.iter().map(|node| (*node, map.allocate_replica_id())).collect();
        map.placement.insert(shard, Placement { replicas });
    }
    map
}

fn nodes_of(map: &ClusterMap, shard: ShardId) -> Vec<&Node> {
    map.replicas_of(shard)
        .iter()
        .map(|replica| &map.nodes[&replica.0])
        .collect()
}

fn regions_of(map: &ClusterMap, shard: ShardId) -> Vec<&str> {
    nodes_of(map, shard).iter().map(|node| node.region.as_str()).collect()
}

fn homes(map: &ClusterMap) -> Vec<&str> {
    (1..=map.shards)
        .map(|shard| map.home_region(ShardId(shard)).unwrap())
        .collect()
}

fn warnings(map: &ClusterMap) -> Vec<String> {
    region_warnings(map, PlacementRules::default())
}

fn assert_meets(map: &ClusterMap, survival: Survival) {
    for shard in (0..=map.shards).map(ShardId) {
        let (nodes, regions) = (nodes_of(map, shard), regions_of(map, shard));
        if survival == Survival::Region {
            for lost in &regions {
                let left = regions.iter().filter(|region| *region != lost).count();
                assert!(left * 2 > regions.len(), "{shard:?} needs {lost}: {regions:?}");
            }
        }
        let Some(home) = map.home_region(shard) else {
            assert_eq!(shard, ShardId::META);
            continue;
        };
        assert_eq!((regions.len(), regions[0]), (3, home), "{shard:?}");
        if survival == Survival::Zone {
            let zones: BTreeSet<&String> = nodes.iter().map(|node| &node.zone).collect();
            assert_eq!((regions, zones.len()), (vec![home; 3], 3), "{shard:?}");
        }
    }
}

fn survivals() -> impl Strategy<Value = Survival> {
    prop::sample::select(vec![Survival::Zone, Survival::Region])
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn a_policy_is_met_if_the_nodes_allow_it_and_refused_otherwise(
        shards in 3u32..20,
        sizes in prop::collection::vec(1u64..6, 1..5),
        count in 1usize..4,
        survival in survivals(),
    ) {
        let map = cluster(shards, &sizes);
        let change = MapChange::Regions(Some(markets(&REGIONS[..count], survival)));
        let is_possible = count <= sizes.len() && match survival {
            Survival::Zone => sizes[..count].iter().all(|size| *size >= 3),
            Survival::Region => sizes.len() >= 3,
        };
        if is_possible {
            let placed = apply(&map, &change);
            assert_meets(&placed, survival);
            prop_assert_eq!(warnings(&placed), Vec::<String>::new());
            let again = try_plan(&placed, &MapChange::Rebalance).unwrap();
            prop_assert!(again.map.rebalance.target.is_empty() && again.leaders.is_empty(), "{:?}", again.moves);
        } else {
            prop_assert_eq!(try_plan(&map, &change).unwrap_err().code(), "policy_unsatisfiable");
        }
    }

    #[test]
    fn markets_get_equal_shares_with_the_fewest_changes(
        shards in 5u32..40,
        lists in prop::collection::vec(prop::sample::subsequence(REGIONS.to_vec(), 1..=5), 2..5),
    ) {
        let mut map = ClusterMap { shards, ..ClusterMap::default() };
        map.set_region_policy(Some(markets(&["eu"], Survival::Zone)));
        for list in lists {
            let before = map.clone();
            map.set_region_policy(Some(markets(&list, Survival::Zone)));
            let (old, new) = (homes(&before), homes(&map));
            let share = |homes: &[&str], market: &str| homes.iter().filter(|home| **home == market).count();
            let (quota, remainder) = (new.len() / list.len(), new.len() % list.len());
            prop_assert!(list.iter().all(|market| (quota..=quota + 1).contains(&share(&new, market))), "{:?}", new);
            let most_kept = list.iter().map(|market| share(&old, market).min(quota)).sum::<usize>()
                + list.iter().filter(|market| share(&old, market) > quota).count().min(remainder);
            prop_assert_eq!(old.iter().zip(&new).filter(|(old, new)| old == new).count(), most_kept);
        }
    }
}

#[test]
fn node_changes_keep_the_policy_and_the_home_regions() {
    // Joins, changes of weight, and decommissions.
    let mut accepted = [0; 3];
    for seed in 0..128 {
        let mut rng = testkit::Rng::new(seed);
        let survival = [Survival::Zone, Survival::Region][seed as usize % 2];
        let sizes: Vec<u64> = (0..3 + rng.below(2)).map(|_| 3 + rng.below(2)).collect();
        let first = apply(
            &cluster(8, &sizes),
            &MapChange::Regions(Some(markets(&REGIONS[..3], survival))),
        );
        let mut map = first.clone();
        for _ in 0..5 {
            let (kind, count) = (rng.below(3) as usize, map.nodes.len() as u64);
            let id = NodeId(1 + rng.below(count));
            let change = match kind {
                0 => MapChange::Join(node(count + 1, REGIONS[rng.below(5) as usize], rng.below(3))),
                1 => MapChange::Weight(id, rng.below(3) as u32),
                _ => MapChange::Decommission(id),
            };
            if try_plan(&map, &change).is_ok() {
                map = apply(&map, &change);
                accepted[kind] += 1;
            }
            assert_meets(&map, survival);
            assert_eq!(homes(&map), homes(&first), "seed {seed}");
        }
    }
    assert!(accepted.iter().all(|count| *count >= 80), "{accepted:?}");
}

#[test]
fn a_restored_layout_has_the_home_regions_that_earlier_policies_left() {
    let set = |regions: &[&str]| MapChange::Regions(Some(markets(regions, Survival::Zone)));
    let new = cluster(8, &[3, 3, 3]);
    let source = apply(&apply(&new, &set(&["us"])), &set(&REGIONS[..3]));
    assert_ne!(homes(&apply(&new, &set(&REGIONS[..3]))), homes(&source));
    let restore = MapChange::RestoreRegions(source.region_layout().unwrap());
    let restored = apply(&new, &restore);
    assert_eq!(homes(&restored), homes(&source));
    assert_meets(&restored, Survival::Zone);
    assert_eq!(
        try_plan(&cluster(8, &[3]), &restore).unwrap_err().code(),
        "policy_unsatisfiable"
    );
}

#[test]
fn replicas_and_leaders_are_balanced_within_each_region() {
    for survival in [Survival::Zone, Survival::Region] {
        let policy = markets(&REGIONS[..3], survival);
        let map = apply(&cluster(108, &[6, 6, 6]), &MapChange::Regions(Some(policy)));
        let mut loads: BTreeMap<NodeId, (u64, u64)> = BTreeMap::new();
        for shard in (1..=108).map(ShardId) {
            loads.entry(map.preferred_leader(shard).unwrap()).or_default().1 += 1;
            for node in nodes_of(&map, shard) {
                loads.entry(node.id).or_default().0 += 1;
            }
        }
        // The shares are 18 replicas and 6 leaders.
        let is_bounded = loads
            .values()
            .all(|(replicas, leaders)| *replicas <= 21 && *leaders <= 7);
        assert!(is_bounded, "{survival:?}: {loads:?}");
    }
}

#[test]
fn a_refusal_says_what_is_missing_and_cannot_be_forced() {
    let map = cluster(2, &[3, 2]);
    let check = |map: &ClusterMap, change: MapChange, text: &str| {
        let refusal = plan(map, &change, PlacementRules::default(), 0, Some("now")).unwrap_err();
        assert!(refusal.to_string().contains(text), "{refusal}");
    };
    let set = |regions| MapChange::Regions(Some(markets(regions, Survival::Zone)));
    let unknown = "region `mars` accepts shards (regions with such nodes: ap, eu)";
    check(&map, lead_from("mars", Survival::Zone), unknown);
    check(&map, set(&REGIONS[..2]), "3 zones of region `eu`, which has 2");
    let two_regions = "3 regions, but they are only in ap, eu";
    check(&map, lead_from("ap", Survival::Region), two_regions);
    check(&map, set(&[]), "names no market");
    check(&map, set(&REGIONS[..3]), "3 markets needs a shard");
    check(&map, lead_from(&"x".repeat(201), Survival::Zone), "longer than 200");
}

#[test]
fn a_policy_change_reaches_the_edges_and_clearing_it_restores_the_placement() {
    let map = cluster(8, &[3, 3, 3]);
    let eu = apply(&map, &lead_from("eu", Survival::Zone));
    let change = MapChange::Regions(Some(markets(&["eu"], Survival::Zone)));
    let same_homes = try_plan(&eu, &change).unwrap();
    assert!(same_homes.moves.is_empty() && same_homes.warnings.is_empty());
    assert!(same_homes.map.has_markets() && !eu.has_markets() && same_homes.map.epoch > eu.epoch);

    let change = MapChange::Regions(Some(markets(&["eu", "us"], Survival::Zone)));
    let split = try_plan(&eu, &change).unwrap();
    assert_eq!(split.moves.len(), 4 * 3);
    assert_eq!(split.moves[0].reason, "region policy: markets eu, us; survive a zone");
    assert!(split.warnings[0].starts_with("4 shards get a new home region"));

    let cleared = apply(&apply(&eu, &change), &MapChange::Regions(None));
    assert!(!cleared.has_markets() && cleared.home_region(SHARD).is_none());
    for shard in (0..=8).map(ShardId) {
        assert_eq!(nodes_of(&cleared, shard), nodes_of(&map, shard));
    }
}

#[test]
fn a_cancelled_plan_leaves_the_policy_and_a_warning() {
    let planned = try_plan(&cluster(12, &[3, 3]), &lead_from("eu", Survival::Zone)).unwrap();
    assert_eq!(warnings(&planned.map), Vec::<String>::new());
    let cancelled = try_plan(&planned.map, &MapChange::Cancel(None)).unwrap().map;
    assert!(warnings(&cancelled)[0].ends_with("run `rushroom admin rebalance`"));
    assert_meets(&apply(&cancelled, &MapChange::Rebalance), Survival::Zone);
}

#[test]
fn a_draining_node_keeps_the_replicas_that_the_policy_needs_there() {
    // Shard 0 needs the node only to survive a region.
    for (sizes, survival, kept) in [([3, 3, 3], Survival::Zone, 8), ([1, 3, 3], Survival::Region, 9)] {
        let map = apply(&cluster(8, &sizes), &lead_from("ap", survival));
        let drained = apply(&map, &MapChange::Drain(NodeId(1)));
        assert_eq!(drained.shards_on(NodeId(1)).count(), kept, "{survival:?}");
        assert!((1..=8).all(|shard| drained.preferred_leader(ShardId(shard)) != Some(NodeId(1))));
        for change in [MapChange::Decommission(NodeId(1)), MapChange::Weight(NodeId(1), 0)] {
            assert_eq!(try_plan(&drained, &change).unwrap_err().code(), "breaks_policy");
            let forced = plan(&drained, &change, PlacementRules::default(), 0, Some("lease ends")).unwrap();
            assert!(forced.warnings.iter().any(|text| text.contains("cannot satisfy")));
        }
    }
}

#[test]
fn a_lost_zone_is_repaired_in_another_region_until_a_node_replaces_it() {
    let map = apply(&cluster(4, &[4, 3]), &lead_from("ap", Survival::Zone));
    let repaired = apply(&map, &MapChange::MarkLost(NodeId(2)));
    for shard in (1..=4).map(ShardId) {
        // Nodes 1 and 4 share a zone, so they must not hold two of the replicas.
        assert_eq!(regions_of(&repaired, shard), ["ap", "ap", "eu"]);
        assert!(repaired.replica_on(shard, NodeId(3)).is_some());
    }
    let warned = warnings(&repaired);
    assert_eq!(
        warned[0],
        "the region policy is not met by shards 1, 2, 3, 4: add or resume nodes"
    );
    assert!(warned[1].ends_with("3 zones of region `ap`, which has 2"));
    let replaced = apply(&repaired, &MapChange::Join(node(8, "ap", 1)));
    assert_meets(&replaced, Survival::Zone);
    assert_eq!(warnings(&replaced), Vec::<String>::new());
}

#[test]
fn a_lost_home_region_is_repaired_in_the_others_until_it_resumes() {
    let map = apply(&cluster(4, &[1, 2, 2]), &lead_from("ap", Survival::Region));
    let repaired = apply(&map, &MapChange::MarkLost(NodeId(1)));
    assert_eq!(repaired.shards_on(NodeId(1)).count(), 0);
    assert!(repaired.placement.values().all(|shard| shard.replicas.len() >= 3));
    assert_eq!(homes(&repaired), ["ap"; 4]);
    assert!(warnings(&repaired)[0].contains("shards 0, 1, 2, 3, 4"));
    assert_meets(&apply(&repaired, &MapChange::Resume(NodeId(1))), Survival::Region);
}

#[test]
fn overrides_and_manual_moves_respect_the_policy() {
    let map = apply(&cluster(4, &[3, 3]), &lead_from("ap", Survival::Zone));
    let set_override = |constraint| {
        MapChange::Override(Override {
            shard: SHARD,
            constraint,
            owner: "ops".into(),
            until_ms: 1_000,
        })
    };
    for constraint in [Constraint::Pin(NodeId(4)), Constraint::Exclude(NodeId(1))] {
        let planned = try_plan(&map, &set_override(constraint)).unwrap();
        let ignored = "shard 1: pins and exclusions are ignored: they conflict with the region policy";
        assert!(planned.moves.is_empty());
        assert_eq!(planned.warnings, [ignored]);
        let explanation = explain(&planned.map, SHARD, PlacementRules::default(), 0);
        let rule = "region policy: all replicas are in distinct zones of its home region, ap";
        assert_eq!(explanation.notes, [ignored, rule]);
        for candidate in explanation.candidates {
            let is_home = candidate.region == "ap";
            assert_eq!((candidate.in_target, candidate.load_bound > 0), (is_home, is_home));
        }
    }
    let move_to = |to| MapChange::Move {
        shard: SHARD,
        from: NodeId(1),
        to: NodeId(to),
        owner: "ops".into(),
    };
    // Node 5's zone has the name of node 2's.
    assert_eq!(try_plan(&map, &move_to(5)).unwrap_err().code(), "breaks_policy");
    let spare = apply(&map, &MapChange::Join(node(7, "ap", 0)));
    let pinned = apply(&spare, &set_override(Constraint::Pin(NodeId(1))));
    assert_meets(&apply(&pinned, &move_to(7)), Survival::Zone);
}

#[test]
fn no_region_holds_two_replicas_between_moves() {
    let mut map = apply(&cluster(24, &[2, 2, 2]), &lead_from("eu", Survival::Region));
    for id in [1, 3, 5] {
        map = try_plan(&map, &MapChange::Weight(NodeId(id), 0)).unwrap().map;
    }
    let moves = crate::plan::remaining_moves(&map);
    assert!(moves.windows(2).any(|pair| pair[0].shard == pair[1].shard));
    for one in moves {
        assert_eq!(map.region_of(one.from.unwrap()), map.region_of(one.to.unwrap()));
    }
}
