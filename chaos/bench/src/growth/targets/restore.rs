//! The cost of restoring a site's continuous backup into empty nodes: the command, and the nodes until they are idle.

use super::{
    backup::{BackupDir, wait_until_restorable},
    usage::{Usage, reaped_children_cpu_ms},
};
use crate::{
    growth::{
        cache::CachedSite,
        history::{self, BEST_BUYER},
        site::{Site, wait_for},
        user::User,
    },
    resource_usage::{output_and_peak_mib, peak_rss_mib},
};
use anyhow::{Result, ensure};
use harness::process::supervised_command;
use serde_json::Value;
use std::time::Duration;

const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(21_600);
/// The jobs that follow a restore pause between their steps.
const QUIET_PERIODS: usize = 5;

#[derive(Clone, Copy)]
pub(super) struct RestoreCost {
    pub(super) cpu_us_per_order: f64,
    pub(super) cli_cpu_ms: f64,
    pub(super) cli_peak_mib: f64,
    pub(super) node_peak_mib: f64,
}

/// No other child of this process may exit meanwhile, or its CPU time would count as the command's.
pub(super) async fn measure(cached: &CachedSite) -> Result<RestoreCost> {
    let (dir, mut source) = cached.open_copy().await?;
    let backup = BackupDir::attach(&mut source, dir.path(), CHECKPOINT_INTERVAL)?;
    source.start().await?;
    wait_until_restorable(&source).await?;
    source.stop().await?;
    drop(source);

    let mut site = cached.open_in(&dir.path().join("restored")).await?;
    site.start().await?;
    let nodes_before = Usage::of(&site)?;
    let children_before_ms = reaped_children_cpu_ms()?;
    let cli_peak_mib = run_command(cached, &site, &backup).await?;
    let cli_cpu_ms = reaped_children_cpu_ms()? - children_before_ms;
    site.wait_until_quiet().await?;
    wait_for_oldest_sale(cached, &site).await?;
    site.wait_until_quiet_for(QUIET_PERIODS).await?;
    let cpu_ms = cli_cpu_ms + nodes_before.elapsed(&site)?.cpu_ms;
    let mut node_peak_mib: f64 = 0.0;
    for pid in site.pids() {
        node_peak_mib = node_peak_mib.max(peak_rss_mib(pid)?);
    }
    site.stop().await?;
    Ok(RestoreCost {
        cpu_us_per_order: 1_000.0 * cpu_ms / f64::from(cached.sales),
        cli_cpu_ms,
        cli_peak_mib,
        node_peak_mib,
    })
}

/// Returns the command's peak resident set, in MiB.
async fn run_command(cached: &CachedSite, site: &Site, backup: &BackupDir) -> Result<f64> {
    let mut command = supervised_command(&cached.binary);
    command.args(["admin", "--json", "--node", &site.nodes[0].grpc, "restore", "--all"]);
    command.args(["--allow-running-source", "the benchmark has stopped it"]);
    command
        .args(["--from", &backup.url, "--identity"])
        .arg(&backup.identity);
    let (output, peak_mib) = output_and_peak_mib(&mut command).await?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "`admin restore` failed: {text}");
    let report: Value = serde_json::from_str(&text)?;
    let shards = report["shards"].as_array().into_iter().flatten();
    let restored: u64 = shards.filter_map(|shard| shard["auctions"].as_u64()).sum();
    let sales = u64::from(cached.sales);
    // The count also includes the shows.
    ensure!(restored >= sales, "{restored} of {sales} auctions were restored");
    Ok(peak_mib)
}

/// The rebuild of search is part of the cost, although the site serves without it.
async fn wait_for_oldest_sale(cached: &CachedSite, site: &Site) -> Result<()> {
    let contents = &cached.manifest.contents;
    let buyer = User::sign_in(site, &history::account_name(BEST_BUYER), 0).await?;
    let order = buyer.get(&format!("orders/{}", contents.oldest_lot)).await?;
    ensure!(
        order["number"] == contents.oldest_order,
        "the oldest order was not restored"
    );
    let is_found = async || Ok(buyer.get("search?q=astrolabe").await?["items"][0].is_object());
    wait_for("search to find the oldest lot", is_found).await
}
