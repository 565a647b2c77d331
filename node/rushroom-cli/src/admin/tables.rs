//! Human-readable output of `rushroom admin`: the tables of the cluster's state.

use super::output::table;
use super::regions;
use super::timestamps::{ago, format_time};
use placement::roster::{Load, Member, Roles};
use placement::{
    ClusterMap, NodeId, PlacementExplanation, ShardHealth, ShardId, describe_problems, plan::remaining_moves,
};
use proto::cluster::v1 as pb;
use rushroom_admin::convert::ClusterOverview;
use std::fmt::Write as _;

fn node_list(nodes: impl IntoIterator<Item = NodeId>) -> String {
    nodes
        .into_iter()
        .map(|node| node.0.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

fn or_dash(node: Option<u64>) -> String {
    node.map_or("-".into(), |node| node.to_string())
}

/// Each node's build, and whether the cluster version can be upgraded.
pub(crate) fn versions(reply: &pb::VersionsReply) -> String {
    let rows: Vec<Vec<String>> = reply
        .nodes
        .iter()
        .map(|n| match n.reachable {
            true => vec![n.node.to_string(), n.build.clone(), n.max_cluster_version.to_string()],
            false => vec![n.node.to_string(), "unreachable".into(), "-".into()],
        })
        .collect();
    let common = reply
        .nodes
        .iter()
        .map(|n| if n.reachable { n.max_cluster_version } else { 0 })
        .min();
    let next = match common {
        Some(0) => "some nodes are unreachable".into(),
        Some(common) if common > reply.cluster_version => {
            format!(
                "all nodes support {common}: run `cluster upgrade --to {common}` once you no longer need to roll back"
            )
        }
        _ => "no newer version is supported by all nodes".into(),
    };
    format!(
        "cluster version {}; {next}\n\n{}",
        reply.cluster_version,
        table(&["node", "build", "max version"], &rows)
    )
}

pub(crate) fn status(o: &ClusterOverview) -> String {
    let map = &o.map;
    let count = |is_counted: fn(&ShardHealth) -> bool| o.health.values().filter(|shard| is_counted(shard)).count();
    let available = count(ShardHealth::can_commit);
    let fully_replicated = count(ShardHealth::is_fully_replicated);
    let problems: String = describe_problems(&o.health)
        .iter()
        .flat_map(|line| [line, "\n"])
        .collect();
    let paused = if map.rebalance.paused { ", paused" } else { "" };
    let mut out = format!(
        "{} shards plus meta: {available} of {} can commit, {fully_replicated} have all replicas up\n\
         {problems}{} nodes: {} up\n\
         cluster map: epoch {}, version {}{paused}\n\
         moves: {} in progress, {} shards left to move\n{}\n",
        map.shards,
        map.placement.len(),
        map.nodes.len(),
        o.alive.len(),
        map.epoch,
        map.rebalance.version,
        map.rebalance.moves.len(),
        map.rebalance.target.len(),
        match map.run_state.mode {
            placement::ClusterMode::Live => backup(&o.backup),
            _ => "continuous backup: off until this cluster is the live site\n".into(),
        },
    );
    if map.run_state.mode != placement::ClusterMode::Live || map.run_state.is_paused {
        let paused = if map.run_state.is_paused { ", paused" } else { "" };
        out.insert_str(0, &format!("mode: {}{paused}\n", map.run_state.mode.as_str()));
    }
    out += &notices(o);
    out += &nodes(o);
    if o.roster.members.values().any(|member| member.roles != Roles::ALL) {
        out += "\n";
        out += &roster(o);
    }
    if regions::is_relevant(o) {
        out += "\n";
        out += &regions::summary(o);
    }
    if !map.rebalance.moves.is_empty() || !o.blocked.is_empty() {
        out += "\n";
        out += &moves(o);
    }
    out
}

/// The holds with their exits, and the warnings.
pub(super) fn notices(o: &ClusterOverview) -> String {
    let mut out = String::new();
    for hold in &o.holds {
        let exit = hold.exit.as_deref().unwrap_or("none needed");
        let _ = writeln!(out, "hold ({}): {}\n  exit: {exit}", hold.kind, hold.message);
    }
    for warning in &o.warnings {
        let _ = writeln!(out, "warning: {warning}");
    }
    if !out.is_empty() {
        out += "\n";
    }
    out
}

/// The state of continuous backup and its restore window.
fn backup(health: &pb::BackupHealth) -> String {
    if !health.enabled {
        return "continuous backup: off; set backup.url on every shard node to turn it on\n".into();
    }
    let state = match (&health.error, health.stale) {
        (Some(_), _) => "FAILING",
        (None, true) if health.restorable_until_ms.is_none() => "NOT RESTORABLE YET",
        (None, true) => "STALE",
        (None, false) => "on",
    };
    let encryption = if health.encrypted { "encrypted" } else { "not encrypted" };
    let age = ago(0, health.age_ms.unwrap_or_default());
    let window = match health.restorable_from_ms.zip(health.restorable_until_ms) {
        // With milliseconds, so that either end is a valid `restore --at`.
        Some((from, until)) => format!("{} to {} ({age})", format_time(from), format_time(until)),
        None => format!("none known to this node (last progress {age})"),
    };
    let mut out = format!("continuous backup: {state}, {encryption}\nrestore window: {window}\n");
    if health.cluster_id != 0 {
        let history = rushroom_storage::backup::ClusterId(health.cluster_id);
        let origin = health.origin.as_ref().map(|origin| format!("; {origin}"));
        let _ = writeln!(out, "backup history: {history}{}", origin.unwrap_or_default());
    }
    if let Some(error) = &health.error {
        let _ = writeln!(out, "backup error: {error}");
    }
    out
}

/// The roles and load of all nodes, including the stateless ones.
fn roster(o: &ClusterOverview) -> String {
    let load = |load: Load| match load.capacity {
        0 => "-".to_owned(),
        capacity => format!("{}/{capacity}", load.used),
    };
    let row = |member: &Member| {
        let draining = if member.draining { "yes" } else { "no" };
        let mut row = vec![member.id.0.to_string(), member.roles.to_string(), member.region.clone()];
        row.extend(member.loads().map(load));
        row.push(draining.into());
        row
    };
    let rows: Vec<Vec<String>> = o.roster.members.values().map(row).collect();
    let head = [
        "node",
        "roles",
        "region",
        "sockets",
        "viewers",
        "publishers",
        "draining",
    ];
    table(&head, &rows)
}

pub(crate) fn nodes(o: &ClusterOverview) -> String {
    let rows: Vec<Vec<String>> = o
        .map
        .nodes
        .values()
        .map(|node| {
            let leads = o
                .leaders
                .iter()
                .filter(|(s, leader)| **leader == node.id && **s != ShardId::META)
                .count();
            let held = o.map.shards_on(node.id).filter(|seat| seat.0 != ShardId::META).count();
            let map = if o.leaders.get(&ShardId::META) == Some(&node.id) {
                "leader"
            } else if o.map.replica_on(ShardId::META, node.id).is_some() {
                "voter"
            } else {
                "learner"
            };
            vec![
                node.id.0.to_string(),
                node.zone.clone(),
                node.region.clone(),
                node.weight.to_string(),
                o.map.node_state(node.id).as_str().into(),
                if o.alive.contains(&node.id) { "yes" } else { "no" }.into(),
                held.to_string(),
                leads.to_string(),
                map.into(),
                o.map.rebalance.moves_of(node.id).to_string(),
            ]
        })
        .collect();
    table(
        &[
            "node", "zone", "region", "weight", "state", "up", "replicas", "leaders", "meta", "moves",
        ],
        &rows,
    )
}

pub(crate) fn shards(o: &ClusterOverview) -> String {
    let rows: Vec<Vec<String>> = o
        .map
        .placement
        .iter()
        .map(|(shard, placement)| {
            let health = o.health.get(shard);
            let goal = o
                .map
                .rebalance
                .target
                .get(shard)
                .map_or(String::new(), |nodes| node_list(nodes.iter().copied()));
            let step = o
                .map
                .rebalance
                .moves
                .get(shard)
                .map_or(String::new(), |one| one.step.as_str().to_owned());
            vec![
                if *shard == ShardId::META {
                    "0 (meta)".into()
                } else {
                    shard.0.to_string()
                },
                or_dash(health.and_then(|health| health.leader).map(|node| node.0)),
                node_list(placement.replicas.iter().map(|r| r.0)),
                goal,
                step,
                health.and_then(ShardHealth::problem).unwrap_or_default(),
            ]
        })
        .collect();
    table(&["shard", "leader", "replicas", "target", "step", "problem"], &rows)
}

/// Moves in progress, pending moves and blocked leadership transfers.
pub(crate) fn moves(o: &ClusterOverview) -> String {
    let in_progress = o.map.rebalance.moves.iter().map(|(shard, one)| {
        let back = if one.rolling_back { " (rolling back)" } else { "" };
        vec![
            shard.0.to_string(),
            or_dash(one.from.map(|end| end.0.0)),
            or_dash(one.to.map(|end| end.0.0)),
            format!("{}{back}", one.step.as_str()),
            o.blocked.get(shard).cloned().unwrap_or_default(),
            one.reason.clone(),
        ]
    });
    let remaining = remaining_moves(&o.map);
    let open = remaining
        .iter()
        .filter(|m| !o.map.rebalance.moves.contains_key(&m.shard))
        .map(|m| {
            vec![
                m.shard.0.to_string(),
                or_dash(m.from.map(|node| node.0)),
                or_dash(m.to.map(|node| node.0)),
                "pending".into(),
                o.blocked.get(&m.shard).cloned().unwrap_or_default(),
                m.reason.clone(),
            ]
        });
    let moves =
        |shard: &ShardId| o.map.rebalance.moves.contains_key(shard) || remaining.iter().any(|m| m.shard == *shard);
    let led = o.blocked.iter().filter(|(shard, _)| !moves(shard));
    let led = led.map(|(shard, why)| unplanned_wait(o, *shard, why));
    let rows: Vec<Vec<String>> = in_progress.chain(open).chain(led).collect();
    if rows.is_empty() {
        return "no moves in progress\n".into();
    }
    table(&["shard", "from", "to", "step", "blocked by", "reason"], &rows)
}

/// The row of a shard that waits without a move: to transfer its leadership, or else to replace a replica in place.
fn unplanned_wait(o: &ClusterOverview, shard: ShardId, why: &str) -> Vec<String> {
    let leader = o.leaders.get(&shard).copied();
    let transfer_reason = leader.and_then(|node| match o.map.node_state(node) {
        _ if o.map.is_away_from_home(shard, node) => Some(format!("node {} is outside the home region", node.0)),
        placement::NodeState::Active => None,
        state => Some(format!("node {} is {}", node.0, state.as_str())),
    });
    let (from, step) = match transfer_reason {
        Some(_) => (leader, "leader transfer"),
        None => (None, "pending"),
    };
    vec![
        shard.0.to_string(),
        or_dash(from.map(|node| node.0)),
        "-".into(),
        step.into(),
        why.to_owned(),
        transfer_reason.unwrap_or_default(),
    ]
}

pub(crate) fn history(map: &ClusterMap, now_ms: u64) -> String {
    let rows: Vec<Vec<String>> = map
        .rebalance
        .finished
        .iter()
        .rev()
        .map(|ended| {
            let (one, took) = (&ended.state, ended.finished_ms.saturating_sub(ended.state.started_ms));
            vec![
                one.id.to_string(),
                ended.shard.0.to_string(),
                or_dash(one.from.map(|end| end.0.0)),
                or_dash(one.to.map(|end| end.0.0)),
                if one.rolling_back { "rolled back" } else { "done" }.into(),
                format!("{:.1} s", took as f64 / 1_000.0),
                ago(ended.finished_ms, now_ms),
                one.reason.clone(),
            ]
        })
        .collect();
    table(
        &["move", "shard", "from", "to", "outcome", "took", "ended", "reason"],
        &rows,
    )
}

pub(crate) fn ops(o: &ClusterOverview, now_ms: u64) -> String {
    let rows: Vec<Vec<String>> = o
        .map
        .rebalance
        .audit_log
        .iter()
        .rev()
        .map(|entry| {
            vec![
                ago(entry.at_ms, now_ms),
                entry.actor.clone(),
                entry.description.clone(),
                entry.version.to_string(),
                entry.force_reason.clone().unwrap_or_default(),
            ]
        })
        .collect();
    table(&["when", "who", "action", "version", "force reason"], &rows) + "\n" + &moves(o)
}

/// The result of a cluster change or its dry run.
pub(crate) fn change(reply: &pb::ChangeReply, dry_run: bool) -> String {
    let mut out = String::new();
    for warning in &reply.warnings {
        let _ = writeln!(out, "note: {warning}");
    }
    let rows: Vec<Vec<String>> = reply
        .moves
        .iter()
        .map(|m| vec![m.shard.to_string(), or_dash(m.from), or_dash(m.to), m.reason.clone()])
        .collect();
    if !rows.is_empty() {
        out += &table(&["shard", "from", "to", "reason"], &rows);
    }
    if !reply.leaders.is_empty() {
        let _ = writeln!(out, "{} shards get a new preferred leader", reply.leaders.len());
    }
    if let Some(data) = &reply.handover {
        let _ = writeln!(out, "to hand over: {}", rushroom_admin::handover::describe(data));
    }
    let next = reply.base + 1;
    let stored = reply.map.as_ref().and_then(|map| map.rebalance.as_ref());
    let is_unchanged = stored.is_some_and(|state| state.version == reply.base);
    let _ = match (dry_run, rows.len()) {
        _ if is_unchanged => writeln!(out, "nothing to change"),
        (true, n) => writeln!(
            out,
            "{n} replicas would move; the map is at version {}, so apply this plan with --version {}",
            reply.base, reply.base
        ),
        (false, 0) => writeln!(out, "committed as map version {next}; no replicas need to move"),
        (false, n) => writeln!(out, "committed as map version {next}; {n} replicas will move"),
    };
    out
}

pub(crate) fn explanation(e: &PlacementExplanation, now_ms: u64) -> String {
    let rows: Vec<Vec<String>> = e
        .candidates
        .iter()
        .map(|c| {
            let word = match (c.has_replica, c.in_target) {
                (true, true) => "keep",
                (true, false) => "remove",
                (false, true) => "add",
                (false, false) => "",
            };
            vec![
                c.rank.map_or("-".into(), |rank| rank.to_string()),
                c.node.0.to_string(),
                match e.home_region {
                    Some(_) => format!("{}/{}", c.region, c.zone),
                    None => c.zone.clone(),
                },
                c.state.as_str().into(),
                c.weight.to_string(),
                c.score.map_or("-".into(), |score| format!("{score:.3}")),
                format!("{}/{}", c.replica_count, c.load_bound),
                word.into(),
            ]
        })
        .collect();
    let mut out = table(
        &[
            "rank",
            "node",
            "zone",
            "state",
            "weight",
            "score",
            "replicas/limit",
            "replica",
        ],
        &rows,
    );
    for o in &e.overrides {
        let hours = o.until_ms.saturating_sub(now_ms) / 3_600_000;
        let _ = writeln!(
            out,
            "override: {} node {} by {}, for {hours} h",
            o.constraint.as_str(),
            o.constraint.node().0,
            o.owner
        );
    }
    for void in &e.notes {
        let _ = writeln!(out, "note: {void}");
    }
    if let Some(goal) = &e.target {
        let _ = writeln!(out, "moving to nodes {}", node_list(goal.iter().copied()));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_drain_is_listed() {
        let mut o = ClusterOverview::default();
        assert_eq!(moves(&o), "no moves in progress\n");
        o.leaders.insert(ShardId(7), NodeId(3));
        let standings = &mut o.map.rebalance.node_states;
        standings.insert(NodeId(3), placement::NodeState::Draining);
        o.blocked.insert(ShardId(7), "a live auction closes soon".into());
        assert_eq!(
            moves(&o),
            "SHARD  FROM  TO  STEP             BLOCKED BY                  REASON\n    \
             7     3   -  leader transfer  a live auction closes soon  node 3 is draining\n"
        );
    }

    #[test]
    fn status_names_an_outage_and_lists_each_hold_once() {
        let mut o = ClusterOverview::default();
        let health = ShardHealth {
            availability: placement::Availability::NoQuorum,
            leader: None,
            offline: vec![NodeId(1), NodeId(3)],
        };
        o.map.placement.insert(ShardId(1), placement::Placement::default());
        o.health.insert(ShardId(1), health);
        o.holds.push(pb::Hold {
            kind: "paused".into(),
            message: "jobs are paused".into(),
            exit: Some("rushroom admin cluster resume".into()),
        });
        o.warnings = vec!["node 2: other".into()];
        for lines in [
            "0 of 1 can commit, 0 have all replicas up\nshard 1: cannot commit: no quorum, because no replica is up on \
             node 1 and node 3\n",
            "hold (paused): jobs are paused\n  exit: rushroom admin cluster resume\nwarning: node 2: other\n\n",
        ] {
            assert!(status(&o).contains(lines), "{}", status(&o));
        }
    }

    #[test]
    fn status_describes_continuous_backup() {
        let mut o = ClusterOverview::default();
        let check = |o: &ClusterOverview, lines: &str| assert!(status(o).contains(lines), "{}", status(o));
        check(&o, "continuous backup: off; set backup.url");
        (o.backup.enabled, o.backup.stale, o.backup.age_ms) = (true, true, Some(4_000));
        check(
            &o,
            "NOT RESTORABLE YET, not encrypted\nrestore window: none known to this node (last progress 4 s ago)\n",
        );
        (o.backup.restorable_from_ms, o.backup.restorable_until_ms) = (Some(1_500), Some(60_000));
        (o.backup.encrypted, o.backup.stale, o.backup.age_ms) = (true, true, Some(300_000));
        check(
            &o,
            "STALE, encrypted\nrestore window: 1970-01-01T00:00:01.500Z to 1970-01-01T00:01:00.000Z (5 min ago)\n",
        );
        o.backup.error = Some("node 2: access denied".into());
        check(&o, "continuous backup: FAILING");
        check(&o, "backup error: node 2: access denied\n");
    }
}
