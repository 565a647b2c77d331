//! Dispatches `rushroom admin` commands: sends the request, prints the response, and optionally waits for completion.

mod decommission;

use super::args::{
    AdminArgs, AdminCommand, BackupArgs, ChangeArgs, ClusterCommand, NodeCommand, OpsCommand, OverrideArgs,
    PlanCommand, RebalanceCommand, RegionsCommand, ShardCommand,
};
use super::client::{NodeClient, RequestError};
use super::output::{self, print_json, print_rejection_json, progress_bar, refusal_line};
use super::{backup, check, payments, regions, restore, rolling_restart, stop_waiting, tables, token, webhooks};
use crate::{print_stderr, print_stdout, write_stdout};
use anyhow::Result;
use placement::{Constraint, MapChange, NodeId, Override, PlacementRules, ShardId, explain};
use proto::cluster::v1 as pb;
use router::ports::admin_api as api;
use rushroom_admin::convert::{ClusterOverview, encode_change};
use rushroom_admin::rejection::{self, Rejection, RejectionCode};
use rushroom_admin::responses;
use rushroom_storage::backup::BackupError;
use rushroom_storage::wall_clock::wall_ms;
use serde::Serialize;
use std::cmp::Reverse;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Exit code for an unreachable node.
const EXIT_UNREACHABLE: u8 = 3;
/// Exit code for a `--wait` that timed out.
const EXIT_WAIT_TIMEOUT: u8 = 4;
/// How long to wait for an up-to-date cluster map before showing a possibly stale one.
const FRESH_MAP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that has just started may take to get the cluster map.
const MAP_TIMEOUT: Duration = Duration::from_secs(5);
/// Poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs one admin command and maps its errors to exit codes.
pub(crate) async fn run(args: AdminArgs, completion: impl FnOnce(clap_complete::Shell) -> String) -> Result<ExitCode> {
    if let AdminCommand::Completion { shell } = &args.command {
        return print_stdout(&completion(*shell));
    }
    match dispatch(&args).await {
        Err(error) => match error.downcast::<RequestError>() {
            Ok(failure) => {
                if let (true, RequestError::Rejected(why)) = (args.json, &failure) {
                    print_rejection_json(why.clone())?;
                }
                print_stderr(&failure.to_string());
                Ok(match failure {
                    RequestError::Unreachable { .. } => ExitCode::from(EXIT_UNREACHABLE),
                    RequestError::Rejected(_) | RequestError::Denied(_) => ExitCode::FAILURE,
                })
            }
            Err(error) => {
                if let (true, Some(why)) = (args.json, rejection_in(&error)) {
                    print_rejection_json(why)?;
                }
                Err(error)
            }
        },
        done => done,
    }
}

/// The code and reason of an error, if it has a code. A store error that is only the cause of another one does not
/// count, because it may concern another backup than the one that the operator asked for.
fn rejection_in(error: &anyhow::Error) -> Option<Rejection> {
    if let Some(rejection) = error.downcast_ref::<Rejection>() {
        return Some(rejection.clone());
    }
    let outermost = error.chain().next()?.downcast_ref::<BackupError>()?;
    Some(Rejection::new(outermost.code(), outermost.reason()))
}

async fn dispatch(args: &AdminArgs) -> Result<ExitCode> {
    if let AdminCommand::Backup(BackupArgs {
        command: Some(request), ..
    }) = &args.command
    {
        return backup::inspect(request, args.json).await;
    }
    let client = NodeClient::connect_to_any(&args.node, &args.tls_args).await?;
    // Recovery must also work through a node whose replica of shard 0 is not open.
    if !matches!(
        args.command,
        AdminCommand::UnsafeRecover(_) | AdminCommand::Node(NodeCommand::StopWaiting { .. })
    ) {
        require_map(&client).await?;
    }
    check_cluster_version(&client, &args.command).await?;
    let session = AdminSession { args, client };
    match &args.command {
        AdminCommand::Status => session.show(tables::status).await,
        AdminCommand::Node(command) => session.node(command).await,
        AdminCommand::Plan(command) => session.plan(command).await,
        AdminCommand::Shard(command) => session.shard(command).await,
        AdminCommand::Regions(command) => session.regions(command).await,
        AdminCommand::Cluster(ClusterCommand::Version) => session.versions().await,
        AdminCommand::Cluster(ClusterCommand::Upgrade { to, flags }) => {
            session.change(MapChange::Upgrade(*to), flags).await
        }
        AdminCommand::Cluster(ClusterCommand::Mode(command)) => restore::set_mode(&session.client, command, args).await,
        AdminCommand::Rebalance { command: None, flags } => session.change(MapChange::Rebalance, flags).await,
        AdminCommand::Pause(flags) => session.change(MapChange::PauseRebalance, flags).await,
        AdminCommand::Rebalance {
            command: Some(RebalanceCommand::Resume(flags)),
            ..
        } => session.change(MapChange::ResumeRebalance, flags).await,
        AdminCommand::Ops {
            command: OpsCommand::List,
        } => session.show(|o| tables::ops(o, wall_ms())).await,
        AdminCommand::Token(command) => token::run(&session.client, command, &args.who, args.json).await,
        AdminCommand::Webhooks(command) => webhooks::run(&session.client, command, &args.who, args.json).await,
        AdminCommand::Check { repair } => check::run(&session.client, *repair, &args.who, args.json).await,
        AdminCommand::Payments(command) => payments::run(&session.client, command, args.json).await,
        AdminCommand::RollingRestart(flags) => rolling_restart::run(&session.client, flags, args).await,
        AdminCommand::Restore(request) => match request.shard {
            Some(shard) => restore::one_shard(&session.client, ShardId(shard), request, args).await,
            None if request.media => restore::only_media(&session.client, request, args).await,
            None => restore::all_shards(&session.client, request, args).await,
        },
        AdminCommand::UnsafeRecover(request) => restore::recover(&session.client, request, args).await,
        AdminCommand::Backup(request) => backup::create(&session.client, request, args.json).await,
        AdminCommand::Completion { .. } => Ok(ExitCode::SUCCESS),
    }
}

/// A node without a cluster map would describe an empty cluster, on which `status` and `backup --all` would succeed.
async fn require_map(client: &NodeClient) -> Result<()> {
    let node = client.node();
    let deadline = Instant::now() + MAP_TIMEOUT;
    while client.status().await?.map_epoch == 0 {
        if Instant::now() >= deadline {
            let notices = client.overview().await.map(|overview| tables::notices(&overview));
            let causes = format!("\n{}", notices.unwrap_or_default());
            anyhow::bail!(RejectionCode::NoMap.because(format!(
                "{node} has no cluster map yet; check that it can reach the other nodes and that they are running, \
                 or use another --node{}",
                causes.trim_end()
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Refuses a command that would meet the closed shards of a cluster that has yet to upgrade itself.
async fn check_cluster_version(client: &NodeClient, command: &AdminCommand) -> Result<()> {
    match command {
        AdminCommand::RollingRestart(_) | AdminCommand::Backup(_) => {}
        AdminCommand::UnsafeRecover(request) if ShardId(request.shard) != ShardId::META => {}
        _ => return Ok(()),
    }
    let map = client.overview().await?.map;
    if map.epoch > 0 && raft_store::migration::is_waiting(&map) {
        anyhow::bail!(rejection::from_placement(&placement::ChangeRejection::VersionTooLow {
            current: map.cluster_version(),
            required: raft_store::state::cluster_version::MIN_CLUSTER_VERSION,
        }));
    }
    Ok(())
}

/// A row of `shard top`. Rows are ordered by their fields, so by `live` first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct ShardLoad {
    live: u32,
    shard: u32,
    leader: u64,
    #[serde(rename = "held_ms")]
    stalled_ms: u64,
}

struct AdminSession<'a> {
    args: &'a AdminArgs,
    client: NodeClient,
}

impl AdminSession<'_> {
    async fn show(&self, table: impl Fn(&ClusterOverview) -> String) -> Result<ExitCode> {
        let overview = self.fresh_overview().await?;
        self.print(&responses::overview(&overview), || table(&overview))
    }

    /// Fetches an up-to-date overview. Retries briefly, because a starting node does not know the meta leader yet.
    async fn fresh_overview(&self) -> Result<ClusterOverview, RequestError> {
        let deadline = Instant::now() + FRESH_MAP_TIMEOUT;
        loop {
            let overview = self.client.overview().await?;
            if !overview.may_be_stale {
                return Ok(overview);
            }
            if Instant::now() > deadline {
                print_stderr("warning: the leader of the meta shard (0) is unreachable, so this output may be stale");
                return Ok(overview);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn print(&self, json: &impl Serialize, table: impl Fn() -> String) -> Result<ExitCode> {
        if self.args.json {
            return print_json(json);
        }
        print_stdout(&table())
    }

    async fn node(&self, command: &NodeCommand) -> Result<ExitCode> {
        match command {
            NodeCommand::List => self.show(tables::nodes).await,
            NodeCommand::StopWaiting { ids, force } => {
                stop_waiting::run(&self.client, ids, force.as_deref(), self.args).await
            }
            NodeCommand::Join { node, flags } => {
                let node = rushroom_config::parse_member(node).map_err(anyhow::Error::msg)?;
                self.change(MapChange::Join(node), flags).await
            }
            NodeCommand::Drain { id, flags } => self.change(MapChange::Drain(NodeId(*id)), flags).await,
            NodeCommand::Resume { id, flags } => self.change(MapChange::Resume(NodeId(*id)), flags).await,
            NodeCommand::Weight { id, weight, flags } => {
                self.change(MapChange::Weight(NodeId(*id), *weight), flags).await
            }
            NodeCommand::Decommission { id, flags } => self.change(MapChange::Decommission(NodeId(*id)), flags).await,
        }
    }

    async fn regions(&self, command: &RegionsCommand) -> Result<ExitCode> {
        let (policy, flags) = match command {
            RegionsCommand::Show => return self.show(regions::show).await,
            RegionsCommand::Set {
                leaders,
                survive,
                flags,
            } => (Some(regions::policy(leaders, *survive)), flags),
            RegionsCommand::Clear(flags) => (None, flags),
        };
        self.change(MapChange::Regions(policy), flags).await
    }

    async fn versions(&self) -> Result<ExitCode> {
        let reply = self.client.versions().await?;
        self.print(&responses::versions(&reply), || tables::versions(&reply))
    }

    async fn plan(&self, command: &PlanCommand) -> Result<ExitCode> {
        match command {
            PlanCommand::Show => {
                let flags = ChangeArgs {
                    dry_run: true,
                    ..ChangeArgs::default()
                };
                let overview = self.client.overview().await?;
                let is_idle = overview.map.rebalance.moves.is_empty() && overview.blocked.is_empty();
                if !self.args.json && !is_idle {
                    write_stdout(&(tables::moves(&overview) + "\n"))?;
                }
                self.change(MapChange::Rebalance, &flags).await
            }
            PlanCommand::Apply(flags) => self.change(MapChange::Rebalance, flags).await,
            PlanCommand::Cancel { shard, flags } => self.change(MapChange::Cancel(shard.map(ShardId)), flags).await,
            PlanCommand::History => {
                let overview = self.fresh_overview().await?;
                let value = responses::history(&overview.map);
                self.print(&value, || tables::history(&overview.map, wall_ms()))
            }
        }
    }

    async fn shard(&self, command: &ShardCommand) -> Result<ExitCode> {
        match command {
            ShardCommand::List => self.show(tables::shards).await,
            ShardCommand::Explain { id } => {
                let overview = self.fresh_overview().await?;
                if *id > overview.map.shards {
                    let refusal = placement::ChangeRejection::UnknownShard(ShardId(*id));
                    return self.report_refusal(rejection::from_placement(&refusal));
                }
                let explanation = explain(&overview.map, ShardId(*id), PlacementRules::default(), wall_ms());
                self.print(&responses::explanation(&explanation), || {
                    tables::explanation(&explanation, wall_ms())
                })
            }
            ShardCommand::Move { id, from, to, flags } => {
                let (shard, from, to) = (ShardId(*id), NodeId(*from), NodeId(*to));
                let owner = self.args.who.clone();
                self.change(MapChange::Move { shard, from, to, owner }, flags).await
            }
            ShardCommand::Pin(target) => self.set_override(target, Constraint::Pin(NodeId(target.node))).await,
            ShardCommand::Exclude(target) => {
                self.set_override(target, Constraint::Exclude(NodeId(target.node)))
                    .await
            }
            ShardCommand::ClearOverride { id, node, flags } => {
                self.change(MapChange::ClearOverride(ShardId(*id), NodeId(*node)), flags)
                    .await
            }
            ShardCommand::TransferLeader { id, to, force, dry_run } => {
                self.transfer(*id, *to, force.clone(), *dry_run).await
            }
            ShardCommand::Top => self.top().await,
        }
    }

    async fn set_override(&self, target: &OverrideArgs, constraint: Constraint) -> Result<ExitCode> {
        let o = Override {
            shard: ShardId(target.id),
            constraint,
            owner: self.args.who.clone(),
            until_ms: wall_ms() + target.hours * 3_600_000,
        };
        self.change(MapChange::Override(o), &target.flags).await
    }

    async fn transfer(&self, shard: u32, to: Option<u64>, force: Option<String>, dry_run: bool) -> Result<ExitCode> {
        let request = pb::TransferRequest {
            shard,
            to,
            who: self.args.who.clone(),
            force,
            dry_run,
            for_ms: None,
        };
        let reply = self.client.transfer(request).await?;
        if let Some(refused) = &reply.refused {
            return self.report_refusal(rejection::decode(refused));
        }
        let value = api::LeaderTransferResult {
            shard,
            leader: reply.leader,
            done: !dry_run,
        };
        let would = if dry_run { "would be" } else { "is" };
        self.print(&value, || {
            format!("shard {shard} {would} led by node {}\n", reply.leader)
        })
    }

    /// Reports a rejection on stderr, and with `--json` also on stdout.
    fn report_refusal(&self, refused: Rejection) -> Result<ExitCode> {
        print_stderr(&refusal_line(&refused));
        if self.args.json {
            print_rejection_json(refused)?;
        }
        Ok(ExitCode::FAILURE)
    }

    /// Prints the 20 shards with the most live auctions, collected from the leaders on all reachable nodes.
    async fn top(&self) -> Result<ExitCode> {
        let overview = self.client.overview().await?;
        let mut rows: Vec<ShardLoad> = Vec::new();
        for node in overview
            .map
            .nodes
            .values()
            .filter(|node| overview.alive.contains(&node.id))
        {
            let Ok(client) = self.client.connect_to(&node.grpc).await else {
                continue;
            };
            let Ok(status) = client.status().await else { continue };
            let led = status.replicas.iter().filter(|r| r.role == "leader" && r.shard > 0);
            rows.extend(led.map(|r| ShardLoad {
                live: r.auctions_live,
                shard: r.shard,
                leader: node.id.0,
                stalled_ms: r.stalled_total_ms,
            }));
        }
        rows.sort_unstable_by_key(|row| Reverse(*row));
        rows.truncate(20);
        let cells = |row: &ShardLoad| {
            vec![
                row.shard.to_string(),
                row.live.to_string(),
                row.leader.to_string(),
                row.stalled_ms.to_string(),
            ]
        };
        let cells: Vec<Vec<String>> = rows.iter().map(cells).collect();
        self.print(&rows, || {
            output::table(&["shard", "live", "leader", "stalled ms"], &cells)
        })
    }

    async fn change(&self, change: MapChange, flags: &ChangeArgs) -> Result<ExitCode> {
        let Some((wanted, who)) = encode_change(&change, &self.args.who) else {
            anyhow::bail!("this change cannot be requested by an operator");
        };
        let request = pb::ChangeRequest {
            change: Some(wanted),
            who,
            force: flags.force.clone(),
            version: flags.version,
            dry_run: flags.dry_run,
            // A manual join assumes that the node runs this build. A node that is too old stops itself.
            max_cluster_version: raft_store::state::cluster_version::MAX_CLUSTER_VERSION,
        };
        let reply = self.client.change(request).await?;
        if let Some(refused) = &reply.refused {
            return self.report_refusal(rejection::decode(refused));
        }
        let code = self.print(&responses::change(&reply, flags.dry_run), || {
            tables::change(&reply, flags.dry_run)
        })?;
        if flags.wait && !flags.dry_run {
            return self.wait(flags, &change, &reply).await;
        }
        Ok(code)
    }

    /// Waits until no moves remain and only active nodes lead shards, after a new region policy from their home
    /// regions. A decommissioning node must also have left. Prints progress to stderr.
    async fn wait(&self, flags: &ChangeArgs, change: &MapChange, reply: &pb::ChangeReply) -> Result<ExitCode> {
        let for_home_leaders = matches!(change, MapChange::Regions(_));
        let deadline = Instant::now() + Duration::from_secs(flags.timeout);
        let (mut peak, mut last_line) = (0, String::new());
        loop {
            let o = self.client.overview().await?;
            let left = o.map.rebalance.target.len().max(o.map.rebalance.moves.len());
            let leads = o
                .leaders
                .values()
                .any(|node| o.map.node_state(*node) != placement::NodeState::Active);
            let handover = match change {
                MapChange::Decommission(node) => decommission::pending_handover(&o.map, &o.warnings, *node, reply)?,
                _ => None,
            };
            if left == 0 && !leads && handover.is_none() && (!for_home_leaders || regions::leaders_are_home(&o)) {
                print_stderr("done: no replica moves or leadership transfers remain");
                return Ok(ExitCode::SUCCESS);
            }
            peak = peak.max(left);
            let line = handover
                .filter(|_| left == 0)
                .unwrap_or_else(|| progress_line(&o, peak, left));
            if line != last_line {
                print_stderr(&line);
                last_line = line;
            }
            if Instant::now() > deadline {
                print_stderr("timed out waiting; the change continues in the background (see `plan show`)");
                return Ok(ExitCode::from(EXIT_WAIT_TIMEOUT));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// One progress line: a bar and the moves in progress.
fn progress_line(o: &ClusterOverview, peak: usize, left: usize) -> String {
    let steps = o
        .map
        .rebalance
        .moves
        .iter()
        .map(|(shard, one)| format!("{}: {}", shard.0, one.step.as_str()));
    let steps: Vec<String> = steps.take(4).collect();
    let waits = o
        .blocked
        .values()
        .next()
        .map_or(String::new(), |why| format!("; blocked: {why}"));
    format!(
        "{} {left} remaining; {}{waits}",
        progress_bar(peak - left.min(peak), peak),
        if steps.is_empty() {
            "transferring leadership".into()
        } else {
            steps.join(", ")
        }
    )
}

#[cfg(test)]
mod tests {
    use super::{BackupError, ClusterOverview, NodeId, RejectionCode, ShardId, progress_line, rejection_in};
    use placement::{MoveStep, ReplicaId, ReplicaMove};

    #[test]
    fn only_the_outermost_error_gives_the_code() {
        let missing = || anyhow::Error::new(BackupError::Missing("no such backup".into()));
        let expected = RejectionCode::BackupMissing.because("no such backup");
        assert_eq!(rejection_in(&missing()), Some(expected));
        assert_eq!(rejection_in(&missing().context("cannot read the latest backup")), None);
        let corrupt = RejectionCode::BackupCorrupt.because("failed verification");
        assert_eq!(rejection_in(&missing().context(corrupt.clone())), Some(corrupt));
    }

    /// An overview in which shards 1, 2, … are moving at `steps`, and shard 1 is blocked by `waits`.
    fn overview(steps: &[MoveStep], waits: Option<&str>) -> ClusterOverview {
        let mut overview = ClusterOverview::default();
        for (shard, step) in (1..).map(ShardId).zip(steps) {
            let one = ReplicaMove {
                id: u64::from(shard.0),
                from: None,
                to: Some((NodeId(4), ReplicaId(9))),
                step: *step,
                rolling_back: false,
                forced: None,
                reason: String::new(),
                started_ms: 0,
            };
            overview.map.rebalance.moves.insert(shard, one);
        }
        overview.blocked.extend(waits.map(|why| (ShardId(1), why.to_owned())));
        overview
    }

    /// The bar is relative to the peak number of pending moves. At most four moves are listed.
    #[test]
    fn progress_line_lists_moves_and_blockers() {
        let check = |steps: &[MoveStep], waits, peak, left, line: &str| {
            assert_eq!(progress_line(&overview(steps, waits), peak, left), line);
        };
        check(
            &[],
            None,
            0,
            0,
            "[........................] 0 remaining; transferring leadership",
        );
        check(
            &[],
            None,
            4,
            0,
            "[########################] 0 remaining; transferring leadership",
        );
        let soon = Some("a live auction closes soon");
        check(
            &[],
            soon,
            4,
            4,
            "[........................] 4 remaining; transferring leadership; blocked: a live auction closes soon",
        );
        let two = [MoveStep::CaughtUp, MoveStep::LeadershipTransferred];
        let expected = "[############............] 2 remaining; 1: caught up, 2: handed over";
        check(&two, None, 4, 2, expected);
        check(
            &two,
            Some("node 4 is unreachable"),
            4,
            2,
            &format!("{expected}; blocked: node 4 is unreachable"),
        );
        let first = "1: planned, 2: planned, 3: planned, 4: planned";
        let expected = format!("[####....................] 5 remaining; {first}");
        check(&[MoveStep::Planned; 4], None, 6, 5, &expected);
        check(&[MoveStep::Planned; 5], None, 6, 5, &expected);
    }
}
