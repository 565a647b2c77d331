//! Lists everything that holds the cluster, each with the command that ends it.
//!
//! `admin status`, the admin API, `/readyz` and the log all take their text from [`holds`]. The table in
//! docs/operations/cluster.md has a row for each [`HoldKind`].

use placement::{ClusterMap, ClusterMode, NodeId, RecoverySource, RunState, VoterWait};
use rushroom_storage::backup::ClusterId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// A shorter wait for voters is part of every start.
const VOTER_WAIT_MIN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HoldKind {
    VoterWait,
    Upgrading,
    Checking,
    AwaitingRestore,
    Restoring,
    Drill,
    BackupUnchecked,
    RolledBack,
    Paused,
    ShardOffline,
    MovesPaused,
}

impl HoldKind {
    /// The name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            HoldKind::VoterWait => "voter_wait",
            HoldKind::Upgrading => "upgrading",
            HoldKind::Checking => "checking",
            HoldKind::AwaitingRestore => "awaiting_restore",
            HoldKind::Restoring => "restoring",
            HoldKind::Drill => "drill",
            HoldKind::BackupUnchecked => "backup_unchecked",
            HoldKind::RolledBack => "rolled_back",
            HoldKind::Paused => "paused",
            HoldKind::ShardOffline => "shard_offline",
            HoldKind::MovesPaused => "moves_paused",
        }
    }

    /// A cluster that awaits its restore stays ready, so that a load balancer shows its maintenance page.
    pub(crate) fn affects_readiness(self) -> bool {
        matches!(self, HoldKind::VoterWait | HoldKind::Upgrading | HoldKind::Checking)
    }
}

/// A state that stops part of the cluster's work until an operator, or a missing node, ends it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hold {
    pub kind: HoldKind,
    /// What waits, and why. It has no durations, so that it changes only when the hold does.
    pub message: String,
    /// The command that ends the hold. `None` while no command is needed.
    pub exit: Option<String>,
}

impl Hold {
    fn new(kind: HoldKind, message: &str, admin_args: &str) -> Hold {
        Hold {
            kind,
            message: message.to_owned(),
            exit: Some(format!("rushroom admin {admin_args}")),
        }
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.exit {
            Some(exit) => write!(f, "{}. To end this, run `{exit}`", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// Why a migration has not finished.
#[derive(Clone, Debug)]
pub struct MigrationObstacle {
    pub description: String,
    /// The nodes that it waits for, and that do not respond.
    pub silent_nodes: Vec<NodeId>,
}

/// What [`holds`] needs besides the cluster map.
#[derive(Default)]
pub struct HoldContext<'a> {
    /// Leaves out the backup location, for a page that anyone can read.
    pub is_public: bool,
    pub migration: Option<MigrationObstacle>,
    pub voter_waits: &'a [VoterWait],
}

/// The current holds, in the order in which to end them.
pub fn holds(map: &ClusterMap, context: &HoldContext<'_>) -> Vec<Hold> {
    let state = &map.run_state;
    let url = match context.is_public || state.source_url.is_empty() {
        true => "URL",
        false => &state.source_url,
    };
    // The migration's hold names the same nodes, and knows that some may only run another release.
    let awaits_upgrade = state.is_migrating && raft_store::migration::is_waiting(map);
    let mut holds = Vec::from_iter(voter_wait(context.voter_waits).filter(|_| !awaits_upgrade));
    holds.extend(state.is_migrating.then(|| upgrading(context)));
    holds.extend(offline_shards(map, url));
    holds.extend(mode(state, url));
    // A node without a map waits for its peers, not for the backup.
    let is_open = map.epoch > 0 && state.mode == ClusterMode::Live && !state.is_migrating;
    let is_unverified = state.is_unverified && is_open;
    holds.extend(is_unverified.then(backup_unchecked));
    holds.extend(state.newer_history.map(ClusterId).map(rolled_back));
    if state.is_paused {
        let message = "jobs, payments, messages and scheduled starts are paused";
        holds.push(Hold::new(HoldKind::Paused, message, "cluster resume"));
    }
    if map.rebalance.paused {
        let message = "replica moves are paused, so no failed replica is replaced";
        holds.push(Hold::new(HoldKind::MovesPaused, message, "rebalance resume"));
    }
    holds
}

/// The hold of a node whose own replicas have a lasting wait for voters.
pub fn local_voter_wait(host: &raft_store::Host) -> Option<Hold> {
    let context = HoldContext {
        voter_waits: &host.voter_waits(),
        ..HoldContext::default()
    };
    let map = host.map().borrow().clone();
    let mut holds = holds(&map, &context).into_iter();
    holds.find(|hold| hold.kind == HoldKind::VoterWait)
}

fn join(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(separator)
}

fn voter_wait(waits: &[VoterWait]) -> Option<Hold> {
    let mut shards_by_node: BTreeMap<u64, BTreeSet<u32>> = BTreeMap::new();
    let mut waiting = BTreeSet::new();
    for wait in waits.iter().filter(|wait| wait.waited >= VOTER_WAIT_MIN) {
        waiting.insert(wait.node.0);
        for node in &wait.missing {
            shards_by_node.entry(node.0).or_default().insert(wait.shard.0);
        }
    }
    if shards_by_node.is_empty() {
        return None;
    }
    let missing = shards_by_node.iter();
    let missing = missing.map(|(node, shards)| format!("node {node} (shards {})", join(shards, ", ")));
    let message = format!(
        "restarted replicas are waiting for {} to confirm that they have lost no writes. Start the missing nodes \
         if you can: giving them up loses writes if the disk of node {} was rolled back",
        join(missing, " and "),
        join(waiting, " or ")
    );
    let exit = format!("node stop-waiting {} --force REASON", join(shards_by_node.keys(), " "));
    Some(Hold::new(HoldKind::VoterWait, &message, &exit))
}

fn upgrading(context: &HoldContext<'_>) -> Hold {
    let obstacle = context.migration.as_ref();
    let detail = obstacle.map_or("`rushroom admin status` shows the progress", |obstacle| {
        &obstacle.description
    });
    let message =
        format!("[upgrading] this cluster takes no users until it has migrated the data of an older release: {detail}");
    let silent = obstacle.map_or(&[][..], |obstacle| &obstacle.silent_nodes);
    let Some(first) = silent.first() else {
        return Hold {
            kind: HoldKind::Upgrading,
            message,
            exit: None,
        };
    };
    // A removal needs shard 0, which cannot commit while its replicas wait.
    let is_awaited = |node: &NodeId| context.voter_waits.iter().any(|wait| wait.missing.contains(node));
    let exit = match silent.iter().any(is_awaited) {
        true => format!("node stop-waiting {}", join(silent.iter().map(|node| node.0), " ")),
        false => format!("node decommission {}", first.0),
    };
    let message = format!("{message}. Give up a node only if it will not return");
    Hold::new(HoldKind::Upgrading, &message, &format!("{exit} --force REASON"))
}

/// One hold for all shards that await a restore, and one for each unsafe recovery.
fn offline_shards(map: &ClusterMap, url: &str) -> Vec<Hold> {
    let mut holds = Vec::new();
    let mut restored = Vec::new();
    for (shard, fence) in &map.rebalance.fenced {
        if fence.source == RecoverySource::Backup {
            restored.push(shard.0);
            continue;
        }
        let message = format!(
            "[shard_sealed] shard {} is offline until its recovery on node {} has finished, or is repeated",
            shard.0, fence.node.0
        );
        let exit = format!("unsafe-recover --shard {} --force REASON", shard.0);
        holds.push(Hold::new(HoldKind::ShardOffline, &message, &exit));
    }
    let (subject, selection) = match restored[..] {
        [] => return holds,
        [shard] => (format!("shard {shard} is"), format!("--shard {shard}")),
        _ => (format!("shards {} are", join(restored, ", ")), "--all".to_owned()),
    };
    let message = format!(
        "[shard_sealed] {subject} offline until a restore has finished. If that was interrupted, repeat it with the \
         same options"
    );
    let exit = format!("restore {selection} --from {url}");
    holds.push(Hold::new(HoldKind::ShardOffline, &message, &exit));
    holds
}

fn mode(state: &RunState, url: &str) -> Option<Hold> {
    let restore = format!("restore --all --from {url}");
    Some(match state.mode {
        ClusterMode::Live => return None,
        ClusterMode::Checking => Hold::new(
            HoldKind::Checking,
            "this new cluster takes no users until it has read backup.url; if that lasts, see the log of a shard node",
            "cluster start-fresh",
        ),
        ClusterMode::Waiting => Hold::new(
            HoldKind::AwaitingRestore,
            "this cluster is empty but backup.url holds a site, so it takes no users until that is restored. Add \
             --identity FILE if the backup is encrypted, --pause to keep its auctions from running, or --drill to \
             rehearse. `rushroom admin cluster start-fresh` begins an empty site instead",
            &restore,
        ),
        ClusterMode::Restoring => Hold::new(
            HoldKind::Restoring,
            "this cluster takes no users until its restore has finished. If that was interrupted, repeat it with the \
             same options",
            &restore,
        ),
        ClusterMode::Drill => Hold::new(
            HoldKind::Drill,
            "this cluster is a restore drill: it makes no payment, sends no message and takes no backup until it is \
             promoted to be the site",
            "cluster promote --force REASON",
        ),
    })
}

pub(crate) fn backup_unchecked() -> Hold {
    Hold::new(
        HoldKind::BackupUnchecked,
        "[backup_unchecked] jobs, payments and messages wait until backup.url shows that the disks were not rolled \
         back. Override that only if the store stays unreachable and you are sure that they were not",
        "cluster resume --force REASON",
    )
}

fn rolled_back(history: ClusterId) -> Hold {
    let message = format!(
        "[rolled_back] backup history {history} has writes that this cluster lacks, as after a disk rollback or on a \
         clone. If this is a clone, stop it. Otherwise restore them from your backup.url before you resume. If you only \
         resume, a lot that was sold in that history can be sold and charged again, and you must refund its first \
         buyer, whose charge `rushroom admin payments reconcile` lists"
    );
    let exit = format!("restore --all --from URL --history {history} --force REASON");
    Hold::new(HoldKind::RolledBack, &message, &exit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::{RecoveryFence, ReplicaId, ShardId};

    fn wait(shard: u32, missing: &[u64], waited_s: u64) -> VoterWait {
        VoterWait {
            shard: ShardId(shard),
            node: NodeId(2),
            missing: missing.iter().copied().map(NodeId).collect(),
            waited: Duration::from_secs(waited_s),
        }
    }

    /// Each hold's kind and the arguments of its exit.
    fn exits(map: &ClusterMap, context: &HoldContext<'_>) -> Vec<String> {
        let describe = |hold: &Hold| format!("{}: {}", hold.kind.as_str(), hold.exit.as_deref().unwrap_or("none"));
        let lines = holds(map, context).iter().map(describe).collect::<Vec<_>>();
        lines.iter().map(|line| line.replace("rushroom admin ", "")).collect()
    }

    #[test]
    fn a_lasting_wait_names_its_shards_its_nodes_and_the_command() {
        assert_eq!(voter_wait(&[wait(0, &[3], 1)]), None);
        let hold = voter_wait(&[wait(0, &[3, 4], 9), wait(2, &[3], 9), wait(5, &[1], 0)]);
        let text = hold.unwrap().to_string();
        for part in [
            "for node 3 (shards 0, 2) and node 4 (shards 0) to",
            "the disk of node 2",
            "stop-waiting 3 4 --force",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn simultaneous_holds_each_have_their_own_exit() {
        let mut map = ClusterMap::default();
        map.run_state.is_unverified = true;
        assert!(exits(&map, &HoldContext::default()).is_empty());
        map.epoch = 1;
        map.run_state.is_paused = true;
        map.run_state.newer_history = Some(7);
        map.rebalance.paused = true;
        for (shard, source) in [(1, RecoverySource::Survivor), (2, RecoverySource::Backup)] {
            let fence = RecoveryFence {
                node: NodeId(1),
                replica: ReplicaId(9),
                source,
                reason: String::new(),
                since_ms: 0,
            };
            map.rebalance.fenced.insert(ShardId(shard), fence);
        }
        let context = HoldContext {
            voter_waits: &[wait(0, &[3], 9)],
            ..HoldContext::default()
        };
        let rolled_back = format!(
            "rolled_back: restore --all --from URL --history {} --force REASON",
            ClusterId(7)
        );
        let expected = [
            "voter_wait: node stop-waiting 3 --force REASON",
            "shard_offline: unsafe-recover --shard 1 --force REASON",
            "shard_offline: restore --shard 2 --from URL",
            "backup_unchecked: cluster resume --force REASON",
            &rolled_back,
            "paused: cluster resume",
            "moves_paused: rebalance resume",
        ];
        assert_eq!(exits(&map, &context), expected);
    }

    #[test]
    fn a_public_page_omits_the_backup_location() {
        let mut map = ClusterMap::default();
        map.run_state.mode = ClusterMode::Waiting;
        map.run_state.source_url = "s3://private".into();
        for (is_public, url) in [(true, "URL"), (false, "s3://private")] {
            let context = HoldContext {
                is_public,
                ..HoldContext::default()
            };
            assert_eq!(
                exits(&map, &context),
                [format!("awaiting_restore: restore --all --from {url}")]
            );
        }
    }

    #[test]
    fn an_upgrade_that_misses_a_node_names_the_next_step() {
        let mut map = ClusterMap::default();
        map.run_state.is_migrating = true;
        for (silent, voter_waits, expected) in [
            (None, &[][..], "upgrading: none"),
            (
                Some(3),
                &[wait(0, &[3], 9)],
                "upgrading: node stop-waiting 3 --force REASON",
            ),
            (Some(3), &[], "upgrading: node decommission 3 --force REASON"),
        ] {
            let obstacle = MigrationObstacle {
                description: String::new(),
                silent_nodes: Vec::from_iter(silent.map(NodeId)),
            };
            let context = HoldContext {
                is_public: false,
                migration: Some(obstacle),
                voter_waits,
            };
            assert_eq!(exits(&map, &context), [expected]);
        }
    }
}
