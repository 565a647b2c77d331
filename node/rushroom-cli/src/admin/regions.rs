//! `rushroom admin regions`: the policy, and the tables of home regions and round trips that `status` prints too.

use super::args::{LeaderArgs, SurvivalArg};
use super::output::table;
use placement::{LeaderRegions, NodeId, NodeState, RegionPolicy, ShardId, Survival, roster::Member};
use rushroom_admin::convert::ClusterOverview;
use rushroom_storage::backup::shard_ranges;
use std::collections::BTreeSet;

pub(super) fn policy(leaders: &LeaderArgs, survive: SurvivalArg) -> RegionPolicy {
    RegionPolicy {
        leaders: match &leaders.leader_region {
            Some(region) => LeaderRegions::One(region.clone()),
            None => LeaderRegions::Markets(leaders.markets.iter().cloned().collect()),
        },
        survival: match survive {
            SurvivalArg::Zone => Survival::Zone,
            SurvivalArg::Region => Survival::Region,
        },
    }
}

/// Whether the cluster has a region policy, or nodes in several regions.
pub(super) fn is_relevant(o: &ClusterOverview) -> bool {
    o.map.region_policy.is_some() || region_names(o).len() > 1
}

/// Whether every shard that prefers a leader in its home region is led from there.
pub(super) fn leaders_are_home(o: &ClusterOverview) -> bool {
    (1..=o.map.shards).map(ShardId).all(|shard| {
        let is_home = |node: NodeId| o.map.home_region(shard).is_some() && !o.map.is_away_from_home(shard, node);
        !o.map.preferred_leader(shard).is_some_and(is_home) || o.leaders.get(&shard).copied().is_some_and(is_home)
    })
}

/// The output of `regions show`.
pub(super) fn show(o: &ClusterOverview) -> String {
    let warnings = placement::region_warnings(&o.map, placement::PlacementRules::default());
    let lines = warnings
        .iter()
        .flat_map(|warning| ["warning: ", warning.as_str(), "\n"]);
    lines.collect::<String>() + &summary(o)
}

/// The policy, the regions and the round trips.
pub(super) fn summary(o: &ClusterOverview) -> String {
    let policy = match &o.map.region_policy {
        Some(policy) => policy.to_string(),
        None => "none, so placement ignores regions; see `regions set`".to_owned(),
    };
    format!("region policy: {policy}\n\n{}\n{}", regions(o), round_trips(o))
}

fn region_names(o: &ClusterOverview) -> BTreeSet<&str> {
    let shard_nodes = o.map.nodes.values().map(|node| node.region.as_str());
    let members = o.roster.members.values().map(|member| member.region.as_str());
    shard_nodes.chain(members).collect()
}

fn regions(o: &ClusterOverview) -> String {
    let (map, shards) = (&o.map, || (1..=o.map.shards).map(ShardId));
    let row = |region: &str| {
        let is_here = |node: &&NodeId| map.nodes.get(*node).is_some_and(|node| node.region == region);
        let nodes = map.nodes.keys().filter(is_here);
        let active = nodes.filter(|node| map.node_state(**node) == NodeState::Active);
        let leaders = shards().filter_map(|shard| o.leaders.get(&shard)).filter(is_here);
        let homed = shards().filter(|shard| map.home_region(*shard) == Some(region));
        vec![
            region.to_owned(),
            active.count().to_string(),
            leaders.count().to_string(),
            shard_ranges(&homed.map(|shard| shard.0).collect::<Vec<_>>()),
        ]
    };
    let rows: Vec<Vec<String>> = region_names(o).into_iter().map(row).collect();
    table(&["region", "active shard nodes", "leaders", "home of shards"], &rows)
}

/// Each node's round trip to the nearest shard node of each region. A column per node would not fit a large cluster.
fn round_trips(o: &ClusterOverview) -> String {
    let targets: BTreeSet<&str> = o.map.nodes.values().map(|node| node.region.as_str()).collect();
    let row = |member: &Member| {
        let nearest = |region: &&str| {
            let nodes = o.map.nodes.values().filter(|node| node.region == *region);
            let measured = nodes.filter_map(|node| member.round_trips.get(&node.id));
            measured.min().map_or("-".to_owned(), u32::to_string)
        };
        let mut row = vec![member.id.0.to_string(), member.region.clone()];
        row.extend(targets.iter().map(nearest));
        row
    };
    let rows: Vec<Vec<String>> = o.roster.members.values().map(row).collect();
    let head: Vec<&str> = ["node", "region"].into_iter().chain(targets.iter().copied()).collect();
    let title = "round trip in ms to the nearest shard node of each region (- on a LAN, or if not measured):";
    format!("{title}\n{}", table(&head, &rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::args::RegionsCommand;
    use clap::Parser;
    use placement::{ClusterMap, Node, PlacementRules, roster::Roster};

    #[derive(Parser)]
    struct Cli {
        #[command(subcommand)]
        command: RegionsCommand,
    }

    fn parse_policy(line: &str) -> Option<RegionPolicy> {
        match Cli::try_parse_from(line.split(' ')).ok()?.command {
            RegionsCommand::Set { leaders, survive, .. } => Some(policy(&leaders, survive)),
            _ => None,
        }
    }

    /// Four shards on one node in each of three regions. Each shard has its preferred leader.
    fn overview(policy: Option<RegionPolicy>) -> ClusterOverview {
        let node = |(id, region): (u64, &str)| {
            let line = format!("id={id} zone=a region={region} grpc=127.0.0.1:{id} http=http://127.0.0.1:8{id}");
            rushroom_config::parse_member(&line).unwrap()
        };
        let nodes = (1..).zip(["ap", "eu", "us"]).map(node);
        let mut map = ClusterMap {
            shards: 4,
            nodes: nodes.map(|node: Node| (node.id, node)).collect(),
            ..ClusterMap::default()
        };
        map.set_region_policy(policy);
        let map = placement::place(&map, PlacementRules::default());
        let leader = |shard| (shard, map.preferred_leader(shard).unwrap());
        ClusterOverview {
            leaders: (1..=4).map(ShardId).map(leader).collect(),
            roster: Roster::new(&map, []),
            map,
            ..ClusterOverview::default()
        }
    }

    #[test]
    fn set_takes_either_a_leader_region_or_markets() {
        let parse = |line| parse_policy(line).map(|policy| policy.to_string());
        assert_eq!(
            parse("regions set --leader-region eu --dry-run").unwrap(),
            "leader region eu; survive a zone"
        );
        assert_eq!(
            parse("regions set --markets us,eu,us --survive region --wait").unwrap(),
            "markets eu, us; survive a region"
        );
        assert_eq!(parse("regions set --survive region"), None);
        assert_eq!(parse("regions set --leader-region eu --markets us"), None);
        assert_eq!(parse("regions set --leader-region eu --survive rack"), None);
    }

    #[test]
    fn show_lists_home_regions_and_round_trips() {
        let mut o = overview(parse_policy("regions set --markets eu,us --survive region"));
        o.roster.members.get_mut(&NodeId(1)).unwrap().round_trips = [(NodeId(2), 240), (NodeId(3), 130)].into();
        let output = show(&o);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines: Vec<String> = output.lines().map(words).collect();
        assert_eq!(lines[0], "region policy: markets eu, us; survive a region");
        let eu = format!("eu 1 2 {}", shard_ranges(&[1, 2]));
        for line in ["ap 1 0", &eu, "NODE REGION AP EU US", "1 ap - 240 130"] {
            assert!(lines.iter().any(|other| other == line), "{line}:\n{output}");
        }
        assert!(super::super::tables::status(&o).contains(&output));

        o.map.rebalance.node_states.insert(NodeId(1), NodeState::Lost);
        assert!(show(&o).starts_with("warning: the active nodes cannot satisfy"));
    }

    #[test]
    fn waiting_ends_when_every_leader_is_home() {
        assert!(leaders_are_home(&ClusterOverview {
            leaders: [].into(),
            ..overview(None)
        }));
        let mut o = overview(parse_policy("regions set --leader-region eu --survive region"));
        assert!(leaders_are_home(&o));
        o.leaders.remove(&ShardId(2));
        assert!(!leaders_are_home(&o), "an election is in progress");
        o.leaders.insert(ShardId(2), NodeId(3));
        assert!(!leaders_are_home(&o));
        o.map.placement.get_mut(&ShardId(2)).unwrap().replicas.rotate_left(1);
        assert!(leaders_are_home(&o), "an override prefers a leader elsewhere");
    }
}
