//! Command-line arguments of `rushroom admin`.

mod change;
mod mode;
mod regions;

pub(crate) use change::ChangeArgs;
pub(crate) use mode::{ModeCommand, PromoteArgs};
pub(crate) use regions::{LeaderArgs, RegionsCommand, SurvivalArg};

use super::payments::PaymentsCommand;
use super::timestamps::parse_time;
use super::tls_args::TlsArgs;
use super::token::TokenCommand;
use super::webhooks::WebhooksCommand;
use clap::{Args, Subcommand};

/// Options that all admin commands share.
#[derive(Args, Debug)]
pub(crate) struct AdminArgs {
    /// The gRPC address of any node, or several with commas between them. The first node that responds is used.
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "RUSHROOM_ADMIN",
        default_value = "127.0.0.1:8081",
        global = true
    )]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) tls_args: TlsArgs,
    /// Print the result as JSON.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Your name, for the audit log.
    #[arg(long, value_name = "NAME", env = "USER", default_value = "operator", global = true)]
    pub(crate) who: String,
    #[command(subcommand)]
    pub(crate) command: AdminCommand,
}

#[derive(Subcommand, Debug)]
pub(crate) enum AdminCommand {
    /// Show the health of the cluster: shards, holds, nodes, moves and warnings.
    Status,
    /// List, add, drain and remove nodes.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Review, apply or cancel planned replica moves.
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Inspect shards, override their placement and transfer leadership.
    #[command(subcommand)]
    Shard(ShardCommand),
    /// Show or set the regions that lead and replicate the shards.
    #[command(subcommand)]
    Regions(RegionsCommand),
    /// Show or upgrade the cluster version, or open the cluster after a restore.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Back up shards to an object store, or list and verify existing backups.
    Backup(BackupArgs),
    /// Restore shards from verified backups. Each is taken offline, recreated on one node and then replicated again.
    Restore(RestoreArgs),
    /// Recreate a shard that has permanently lost its quorum from one surviving replica. May lose acknowledged writes.
    UnsafeRecover(RecoverArgs),
    /// Move replicas and leaders to their computed placement, or resume paused moves.
    #[command(args_conflicts_with_subcommands = true)]
    Rebalance {
        #[command(subcommand)]
        command: Option<RebalanceCommand>,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Pause all replica moves until `rebalance resume`.
    Pause(ChangeArgs),
    /// Create, list and revoke tokens for the HTTP admin API and the console.
    #[command(subcommand)]
    Token(TokenCommand),
    /// List and replay the webhook events that an endpoint has not accepted.
    #[command(subcommand)]
    Webhooks(WebhooksCommand),
    /// Check that auctions, orders, shows and accounts agree across shards. Exits with 5 if a violation remains.
    Check {
        /// Repair what needs no decision about money. A lost job is scheduled again, and then makes the charge, payout
        /// or refund that was due. Each repair is recorded in the audit log.
        #[arg(long)]
        repair: bool,
    },
    /// Compare the orders with the card processor.
    #[command(subcommand)]
    Payments(PaymentsCommand),
    /// Show the audit log and the moves in progress.
    Ops {
        #[command(subcommand)]
        command: OpsCommand,
    },
    /// Restart nodes one at a time, each once the cluster is healthy and the node leads no auction that is about to close.
    RollingRestart(RollingRestartArgs),
    /// Print a shell completion script.
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
}

#[derive(Subcommand, Debug)]
pub(crate) enum RebalanceCommand {
    /// Resume replica moves after `pause`.
    Resume(ChangeArgs),
}

#[derive(Subcommand, Debug)]
pub(crate) enum ClusterCommand {
    /// Show the cluster version and each node's build.
    Version,
    /// Raise the cluster version after a rolling upgrade. This enables new features and prevents a rollback.
    Upgrade {
        /// The new cluster version.
        #[arg(long, value_name = "N")]
        to: u32,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    #[command(flatten)]
    Mode(ModeCommand),
}

#[derive(Subcommand, Debug)]
pub(crate) enum OpsCommand {
    /// List recent admin operations, newest first.
    List,
}

#[derive(Subcommand, Debug)]
pub(crate) enum NodeCommand {
    /// List the nodes.
    List,
    /// Add a node to the cluster map. A node with `cluster.join` set does this by itself.
    Join {
        /// The node, as in the configuration: `id=4 zone=a region=x grpc=H:P http=URL trunk=H:P`.
        #[arg(id = "line", value_name = "LINE")]
        node: String,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Move all leaderships off a node, and every replica that another node can take.
    Drain {
        /// The node id.
        id: u64,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Return a drained node to service.
    Resume {
        /// The node id.
        id: u64,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Let restarted replicas vote without hearing from nodes that are down. Without --force, list those that wait.
    ///
    /// This loses acknowledged writes if a waiting node's disk was rolled back. If you can, start the missing nodes
    /// instead.
    StopWaiting {
        /// The ids of the missing nodes.
        #[arg(value_name = "ID")]
        ids: Vec<u64>,
        /// End the wait. The reason is recorded in the audit log.
        #[arg(long, value_name = "REASON")]
        force: Option<String>,
    },
    /// Set a node's weight, which determines its share of the replicas.
    Weight {
        /// The node id.
        id: u64,
        /// The new weight. A node with weight 0 gets no shards.
        weight: u32,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Move a node's replicas and local data away, and remove it permanently. `resume` undoes this until it finishes.
    Decommission {
        /// The node id.
        id: u64,
        #[command(flatten)]
        flags: ChangeArgs,
    },
}

#[derive(Subcommand, Debug)]
pub(crate) enum PlanCommand {
    /// Show the moves in progress, and those that a rebalance would add.
    Show,
    /// Apply the plan that `plan show` prints. The same as `rebalance`.
    Apply(ChangeArgs),
    /// Drop pending moves, and roll back moves in progress where that is still possible.
    Cancel {
        /// Cancel only this shard's move.
        #[arg(long)]
        shard: Option<u32>,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// List finished moves.
    History,
}

#[derive(Subcommand, Debug)]
pub(crate) enum ShardCommand {
    /// List the shards with their leaders and replicas.
    List,
    /// Explain why a shard's replicas are on their nodes.
    Explain {
        /// The shard id.
        id: u32,
    },
    /// Move one replica to another node, and pin it there for a week.
    Move {
        /// The shard id.
        id: u32,
        /// The node that has the replica.
        #[arg(long)]
        from: u64,
        /// The destination node.
        #[arg(long)]
        to: u64,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Keep a replica of a shard on a node.
    Pin(OverrideArgs),
    /// Keep a shard's replicas off a node.
    Exclude(OverrideArgs),
    /// Remove a shard's placement override for a node.
    ClearOverride {
        /// The shard id.
        id: u32,
        /// The node id.
        // The argument needs its own id, or clap would treat it as the global `--node`.
        #[arg(id = "node_id", value_name = "NODE")]
        node: u64,
        #[command(flatten)]
        flags: ChangeArgs,
    },
    /// Transfer a shard's leadership to another replica.
    TransferLeader {
        /// The shard id.
        id: u32,
        /// The new leader, which stays the preferred leader for a week. By default, any eligible replica.
        #[arg(long)]
        to: Option<u64>,
        /// Transfer even if an auction is about to close. The reason is recorded in the audit log.
        #[arg(long, value_name = "REASON")]
        force: Option<String>,
        /// Print the new leader without transferring leadership.
        #[arg(long)]
        dry_run: bool,
    },
    /// List the shards with the most live auctions.
    Top,
}

#[derive(Args, Debug)]
pub(crate) struct OverrideArgs {
    /// The shard id.
    pub(crate) id: u32,
    /// The node id.
    #[arg(id = "node_id", value_name = "NODE")]
    pub(crate) node: u64,
    /// How long the override lasts, in hours (at most a year).
    #[arg(long, default_value_t = 168, value_parser = clap::value_parser!(u64).range(1..=8_760))]
    pub(crate) hours: u64,
    #[command(flatten)]
    pub(crate) flags: ChangeArgs,
}

#[derive(Args, Debug)]
pub(crate) struct RollingRestartArgs {
    /// The shell command that restarts a node. `{node}` expands to its id. It must not return before the old process exits.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) command: String,
    /// Restart only these nodes, in this order.
    #[arg(long, value_delimiter = ',')]
    pub(crate) nodes: Vec<u64>,
    /// Print each restart and what currently blocks it, without restarting anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Restart even if an auction is about to close or a shard would lose its quorum. The reason is recorded in the audit log.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Seconds to wait, per node, for a moment without an imminent close. After that, its busy shards change leader anyway.
    /// Has no effect unless it is less than --timeout.
    #[arg(long, value_name = "S", default_value_t = 60)]
    pub(crate) quiet_wait: u64,
    /// Seconds to wait for a node's restart to be approved, and again for the cluster to become healthy.
    #[arg(long, default_value_t = 120)]
    pub(crate) timeout: u64,
}

/// The location of existing backups.
#[derive(Args, Debug, Clone)]
pub(crate) struct BackupLocationArgs {
    /// The backup location: `s3://BUCKET/PREFIX` (configured by AWS_* variables) or `file:///DIRECTORY`.
    #[arg(value_name = "URL")]
    pub(crate) url: String,
    /// Consider only this shard's backups.
    #[arg(long, value_name = "ID")]
    pub(crate) shard: Option<u32>,
    /// A file with the age secret key of encrypted backups. `list` does not need it.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<std::path::PathBuf>,
}

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
    /// The backup location: `s3://BUCKET/PREFIX` (configured by AWS_* variables) or `file:///DIRECTORY`.
    #[arg(long, value_name = "URL", required = true)]
    pub(crate) to: Option<String>,
    /// A shard to back up. Repeatable.
    #[arg(long, value_name = "ID", required = true, conflicts_with = "all")]
    pub(crate) shard: Vec<u32>,
    /// Back up all shards, including the meta shard.
    #[arg(long)]
    pub(crate) all: bool,
    /// Encrypt the backup to this age public key (`age1…`). Repeatable: any one of the keys can decrypt it.
    #[arg(long, value_name = "KEY")]
    pub(crate) encrypt_to: Vec<String>,
    /// Print what would be backed up, without writing a backup or an audit entry.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// The backup location: `s3://BUCKET/PREFIX` (configured by AWS_* variables) or `file:///DIRECTORY`.
    #[arg(long, value_name = "URL")]
    pub(crate) from: String,
    /// The shard id.
    #[arg(long, value_name = "ID", required_unless_present_any = ["all", "media"])]
    pub(crate) shard: Option<u32>,
    /// Restore only missing item media and recordings, such as after a lost disk. No shard changes. With --on, only to
    /// that node's stores.
    #[arg(long, conflicts_with_all = ["shard", "all", "name", "at", "cluster", "pause", "force"])]
    pub(crate) media: bool,
    /// Restore every auction shard. Nothing is restored unless all of them verify.
    #[arg(long, conflicts_with_all = ["shard", "name", "on"])]
    pub(crate) all: bool,
    /// The moment to restore to, in RFC 3339, such as 2026-01-31T09:00:00Z. By default, the latest one.
    #[arg(long, value_name = "TIME", conflicts_with = "name", value_parser = parse_time)]
    pub(crate) at: Option<u64>,
    /// The history of the continuous backup to restore, from `backup list`. Required only if that is ambiguous.
    #[arg(
        long = "history",
        visible_alias = "cluster",
        value_name = "ID",
        conflicts_with = "name"
    )]
    pub(crate) cluster: Option<rushroom_storage::backup::ClusterId>,
    /// A file with the age secret key of encrypted backups.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<std::path::PathBuf>,
    /// Do not repeat the erasures and bans of newer backups. Use it only if their key is lost.
    #[arg(long)]
    pub(crate) skip_revocations: bool,
    /// Restore without the records, accounts and finished auctions of which the backup has no readable copy, and hold
    /// the cluster's jobs until `cluster resume`. Without this, they are listed and block the restore.
    #[arg(long, conflicts_with = "media")]
    pub(crate) give_up_unreadable: bool,
    /// Bring live auctions back paused, so that none closes before its bidders have returned. Also hold the cluster's
    /// jobs, payments, messages and scheduled starts until `cluster resume`.
    #[arg(long)]
    pub(crate) pause: bool,
    /// Rehearse: the cluster makes no payment, sends no message, and changes neither the backup nor a shared store,
    /// until `cluster promote`. The source may keep running.
    #[arg(long, conflicts_with_all = ["shard", "media"])]
    pub(crate) drill: bool,
    /// Let the drill use items.store, media.record_to, archive.url and redis.url in full. None may be the source's.
    #[arg(long, requires = "drill", conflicts_with_all = ["shard", "media"])]
    pub(crate) own_stores: bool,
    /// Do not check that the backup's cluster has stopped. The reason is recorded in the audit log.
    #[arg(long, value_name = "REASON", conflicts_with_all = ["drill", "media"])]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) allow_running_source: Option<String>,
    /// The backup's name, from `backup list`. By default, the shard's newest backup.
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// The node to restore on. By default, a reachable node with a replica of the shard.
    #[arg(long, value_name = "NODE")]
    pub(crate) on: Option<u64>,
    /// Discard the shard's current data. Required unless the shard is empty. The reason is recorded in the audit log.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Print the plan without applying it.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Args, Debug)]
pub(crate) struct RecoverArgs {
    /// The shard id. If the meta shard (0) has lost its quorum too, recover it first.
    #[arg(long, value_name = "ID")]
    pub(crate) shard: u32,
    /// The node whose replica to recover from. By default, the one with the longest log.
    #[arg(long, value_name = "NODE")]
    pub(crate) on: Option<u64>,
    /// Confirm that the other replicas are permanently lost, with a reason for the audit log. Without it, nothing changes.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Discard the closed auctions, records and accounts that are unreadable on that node. Without this, they are listed
    /// and block the recovery.
    #[arg(long)]
    pub(crate) give_up_unreadable: bool,
    /// List the surviving replicas without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Subcommand, Debug)]
pub(crate) enum BackupCommand {
    /// List the restorable windows and the backups in a location, including unfinished ones. Needs no running node.
    List(BackupLocationArgs),
    /// Download the backups, replay their logs, and verify checksums, hash chains, auction rules and digests. Needs no running node.
    Verify(BackupLocationArgs),
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        admin: AdminArgs,
    }

    fn parse(line: &str) -> Result<AdminCommand, clap::Error> {
        Cli::try_parse_from(line.split(' ')).map(|cli| cli.admin.command)
    }

    #[test]
    fn rebalance_resume_takes_the_flags_of_a_change() {
        match parse("admin rebalance resume --wait --timeout 7 --json").unwrap() {
            AdminCommand::Rebalance {
                command: Some(RebalanceCommand::Resume(flags)),
                ..
            } => assert!(flags.wait && flags.timeout == 7, "{flags:?}"),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn rebalance_takes_flags_only_without_a_subcommand() {
        let plain = parse("admin rebalance --dry-run").unwrap();
        assert!(matches!(plain, AdminCommand::Rebalance { command: None, flags } if flags.dry_run));
        // Accepting this would silently drop the flag and resume for real.
        assert!(parse("admin rebalance --dry-run resume").is_err());
    }

    #[test]
    fn clear_override_takes_a_shard_and_a_node() {
        let command = parse("admin shard clear-override 3 2").unwrap();
        let is_expected = matches!(
            command,
            AdminCommand::Shard(ShardCommand::ClearOverride { id: 3, node: 2, .. })
        );
        assert!(is_expected, "{command:?}");
    }
}
