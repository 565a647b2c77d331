//! Command-line arguments of `rushroom admin`.

use crate::tls::{Tls, TlsError};
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// What an operator asks of a cluster.
#[derive(Args, Debug)]
pub(crate) struct AdminArgs {
    /// Any node's gRPC address.
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "RUSHROOM_ADMIN",
        default_value = "127.0.0.1:8081",
        global = true
    )]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) papers: TlsArgs,
    /// Answers as JSON.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Who asks, for the audit.
    #[arg(long, value_name = "NAME", env = "USER", default_value = "operator", global = true)]
    pub(crate) who: String,
    #[command(subcommand)]
    pub(crate) command: AdminCommand,
}

/// By what an operator is known to a cluster that speaks TLS, as `rushroom node cert --operator NAME` makes it.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct TlsArgs {
    /// The cluster's authority.
    #[arg(
        long,
        value_name = "FILE",
        env = "RUSHROOM_ADMIN_CA",
        global = true,
        requires = "cert"
    )]
    ca: Option<PathBuf>,
    /// The certificate of an operator or an auditor.
    #[arg(
        long,
        value_name = "FILE",
        env = "RUSHROOM_ADMIN_CERT",
        global = true,
        requires = "key"
    )]
    cert: Option<PathBuf>,
    /// Its key.
    #[arg(
        long,
        value_name = "FILE",
        env = "RUSHROOM_ADMIN_KEY",
        global = true,
        requires = "ca"
    )]
    key: Option<PathBuf>,
}

impl TlsArgs {
    /// Loads the client certificate for mutual TLS. Returns `None` if no TLS files are given.
    pub(crate) fn load(&self) -> Result<Option<Tls>, TlsError> {
        match (&self.ca, &self.cert, &self.key) {
            (Some(ca), Some(cert), Some(key)) => Tls::open(ca.clone(), cert.clone(), key.clone(), None).map(Some),
            _ => Ok(None),
        }
    }
}

/// How a change is made.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct ChangeArgs {
    /// Show what would be done, do nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Only if the map is still at this version.
    #[arg(long, value_name = "N")]
    pub(crate) version: Option<u64>,
    /// Override a guard rail; the reason is kept.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Wait until it has come true.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Longest wait, seconds.
    #[arg(long, value_name = "S", default_value_t = 600)]
    pub(crate) timeout: u64,
}

#[derive(Subcommand, Debug)]
pub(crate) enum AdminCommand {
    /// The cluster at a glance.
    Status,
    /// Nodes: list, join, drain, resume, weight, decommission.
    #[command(subcommand)]
    Node(NodeCommand),
    /// What is planned: show, apply, cancel, history.
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Shards: list, explain, move, pin, exclude, lift, transfer-leader, top.
    #[command(subcommand)]
    Shard(ShardCommand),
    /// The cluster's version: show, upgrade.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Shards to an object store, and what lies there: take (as without a word), list, verify.
    Backup(BackupArgs),
    /// A backup back into its shard: read and recomputed first, then the shard is closed everywhere and founded anew on one
    /// node; the others follow by themselves.
    Restore(RestoreArgs),
    /// A shard whose majority is lost for good, from what one replica has. Without `--force` it shows what is left.
    UnsafeRecover(RecoverArgs),
    /// Everything to where the arithmetic wants it.
    Rebalance(ChangeArgs),
    /// Nothing moves until `go`.
    Pause(ChangeArgs),
    /// Moves go on.
    Go(ChangeArgs),
    /// What was asked for, by whom, and what is under way.
    Ops {
        #[command(subcommand)]
        command: OpsCommand,
    },
    /// Restart nodes one after the other, each only when the cluster is healthy and it leads no auction that is about to close.
    RollingRestart(RollingRestartArgs),
    /// Print a completion script.
    Completion {
        /// For which shell.
        shell: clap_complete::Shell,
    },
}

#[derive(Subcommand, Debug)]
pub(crate) enum ClusterCommand {
    /// Which builds run, and which version all may rely on.
    Version,
    /// All nodes may rely on all others to know this version: after a roll, when no one wants to go back.
    Upgrade {
        /// The version.
        #[arg(long, value_name = "N")]
        to: u32,
        #[command(flatten)]
        how: ChangeArgs,
    },
}

#[derive(Subcommand, Debug)]
pub(crate) enum OpsCommand {
    /// The newest.
    List,
}

#[derive(Subcommand, Debug)]
pub(crate) enum NodeCommand {
    /// All nodes.
    List,
    /// Let a node into the map. (A node with `cluster.join` set does this itself.)
    Join {
        /// As in the settings: `id=4 zone=a region=x grpc=H:P http=URL trunk=H:P`.
        #[arg(id = "line", value_name = "LINE")]
        node: String,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// It leads nothing, and gives its replicas away where others can take them.
    Drain {
        /// Its id.
        id: u64,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// It takes shards again.
    Resume {
        /// Its id.
        id: u64,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// Its share of shards.
    Weight {
        /// Its id.
        id: u64,
        /// The weight; 0: no shards.
        weight: u32,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// It goes for good; its id is never used again.
    Decommission {
        /// Its id.
        id: u64,
        #[command(flatten)]
        how: ChangeArgs,
    },
}

#[derive(Subcommand, Debug)]
pub(crate) enum PlanCommand {
    /// What a rebalance would move now, and what is under way.
    Show,
    /// Make it so.
    Apply(ChangeArgs),
    /// What has not begun is dropped, what is under way goes back while it can.
    Cancel {
        /// Only this shard.
        #[arg(long)]
        shard: Option<u32>,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// Moves that are over.
    History,
}

#[derive(Subcommand, Debug)]
pub(crate) enum ShardCommand {
    /// All shards.
    List,
    /// Why it lies where it lies.
    Explain {
        /// The shard.
        id: u32,
    },
    /// One replica to another node, where it stays for a week.
    Move {
        /// The shard.
        id: u32,
        /// Where it is.
        #[arg(long)]
        from: u64,
        /// Where it shall be.
        #[arg(long)]
        to: u64,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// A replica stays on a node.
    Pin(OverrideArgs),
    /// No replica on a node.
    Exclude(OverrideArgs),
    /// No override for a node any more.
    Lift {
        /// The shard.
        id: u32,
        /// The node. (An argument named as the global `--node` would be that.)
        #[arg(id = "seat", value_name = "NODE")]
        node: u64,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// Another replica leads.
    TransferLeader {
        /// The shard.
        id: u32,
        /// On this node, which leads it by preference for a week; else whoever can.
        #[arg(long)]
        to: Option<u64>,
        /// Override the guard of auctions that close soon; the reason is kept.
        #[arg(long, value_name = "REASON")]
        force: Option<String>,
        /// Show who would lead, do nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// The shards with most live auctions.
    Top,
}

#[derive(Args, Debug)]
pub(crate) struct OverrideArgs {
    /// The shard.
    pub(crate) id: u32,
    /// The node.
    #[arg(id = "seat", value_name = "NODE")]
    pub(crate) node: u64,
    /// For how many hours: up to a year.
    #[arg(long, default_value_t = 168, value_parser = clap::value_parser!(u64).range(1..=8_760))]
    pub(crate) hours: u64,
    #[command(flatten)]
    pub(crate) how: ChangeArgs,
}

#[derive(Args, Debug)]
pub(crate) struct RollingRestartArgs {
    /// What restarts one node; `{node}` is its id. It must return once the old process has ended.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) command: String,
    /// Only these nodes, in this order.
    #[arg(long, value_delimiter = ',')]
    pub(crate) nodes: Vec<u64>,
    /// Show what would be done, and what stands against it now; do nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Restart though an auction closes soon, or a shard would be without a majority; the reason is kept.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Seconds to wait, per node, for a moment without an imminent close. After that, its busy shards change leader anyway.
    /// Has no effect unless it is less than --timeout.
    #[arg(long, value_name = "S", default_value_t = 60)]
    pub(crate) quiet_wait: u64,
    /// Longest wait until a node may be restarted, and until it is whole again, seconds.
    #[arg(long, default_value_t = 120)]
    pub(crate) timeout: u64,
}

/// Where backups lie, by URL.
#[derive(Args, Debug, Clone)]
pub(crate) struct BackupLocationArgs {
    /// `s3://BUCKET/PREFIX` (keys and endpoint from AWS_* variables) or `file:///FOLDER`.
    #[arg(value_name = "URL")]
    pub(crate) url: String,
    /// Only this shard.
    #[arg(long, value_name = "ID")]
    pub(crate) shard: Option<u32>,
}

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
    /// `s3://BUCKET/PREFIX` (keys and endpoint from AWS_* variables) or `file:///FOLDER`.
    #[arg(long, value_name = "URL", required = true)]
    pub(crate) to: Option<String>,
    /// This shard; may be given more than once.
    #[arg(long, value_name = "ID", required = true, conflicts_with = "all")]
    pub(crate) shard: Vec<u32>,
    /// All shards, the cluster map among them.
    #[arg(long)]
    pub(crate) all: bool,
    /// Show what would be kept; put nothing, write nothing down.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// `s3://BUCKET/PREFIX` (keys and endpoint from AWS_* variables) or `file:///FOLDER`.
    #[arg(long, value_name = "URL")]
    pub(crate) from: String,
    /// The shard.
    #[arg(long, value_name = "ID", required_unless_present = "all")]
    pub(crate) shard: Option<u32>,
    /// Every auction shard, each from its newest backup. Nothing is restored unless all of them verify.
    #[arg(long, conflicts_with_all = ["shard", "name", "on"])]
    pub(crate) all: bool,
    /// This backup, as `backup list` names it; else the shard's newest.
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// On this node; else on one that has the shard and answers.
    #[arg(long, value_name = "NODE")]
    pub(crate) on: Option<u64>,
    /// Why what the shard has now may be given up; only an empty shard needs no reason. It is kept.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Show what would be done, do nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Args, Debug)]
pub(crate) struct RecoverArgs {
    /// The shard; 0 is the map, which comes first where it is lost, too.
    #[arg(long, value_name = "ID")]
    pub(crate) shard: u32,
    /// On this node, which has a replica; else on the one with the longest log.
    #[arg(long, value_name = "NODE")]
    pub(crate) on: Option<u64>,
    /// That the other replicas are gone for good, and why; it is kept. Without it nothing is done.
    #[arg(long, value_name = "REASON")]
    pub(crate) force: Option<String>,
    /// Go on without auctions that are over and whose records can't be read there: they are lost. Refused without, and named.
    #[arg(long)]
    pub(crate) give_up_unreadable: bool,
    /// Show what is left, do nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Subcommand, Debug)]
pub(crate) enum BackupCommand {
    /// What lies there; backups that were not finished are named, too. Asks no node.
    List(BackupLocationArgs),
    /// Reads everything again, and recomputes it: checksums, chains, rules, digests. Asks no node.
    Verify(BackupLocationArgs),
}
