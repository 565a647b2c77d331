//! The cost of a quiet hour, as a twelfth of half a day: twelve snapshots, two checkpoints and one scrub round.
//!
//! No setting makes scrub rounds more frequent than every 30 minutes, but a node runs one a minute after its start. The
//! half day is therefore played within that minute, with the other intervals shortened to fit.
//!
//! The figure lacks most of an idle hour's empty backup segments, whose size does not depend on history. It also lacks
//! its share of the weekly verification, which reads everything.

use super::{backup::BackupDir, usage::Usage};
use crate::growth::{cache::CachedSite, fill::sell_all, history, user::User};
use anyhow::Result;
use std::time::{Duration, SystemTime};

const HOURS: usize = 12;
const SALES_PER_HOUR: usize = 4;
const HOUR: Duration = Duration::from_secs(4);
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
pub(super) struct QuietHour {
    /// Without the backup.
    pub(super) written_kb: f64,
    pub(super) backup_kb: f64,
    pub(super) cpu_ms: f64,
    /// In the whole half day. Above 2, the machine was too slow for the schedule.
    pub(super) checkpoints_per_shard: f64,
}

pub(super) async fn measure(cached: &CachedSite) -> Result<QuietHour> {
    let (dir, mut site) = cached.open_copy().await?;
    let backup = BackupDir::attach(&mut site, dir.path(), CHECKPOINT_INTERVAL)?;
    site.variables
        .push(("RUSHROOM_RAFT_SNAPSHOT_AFTER_S", HOUR.as_secs().to_string()));
    let sales = history::later_sales(HOURS * SALES_PER_HOUR);

    // The first backup, and the scrub of a year that was filled in minutes, are not routine work.
    site.start().await?;
    let users = User::sign_in_all(&site, 0..history::active_accounts(sales.len())).await?;
    site.wait_for_scrub_round().await?;
    backup.wait_for_checkpoints(SystemTime::now()).await?;
    site.stop().await?;

    site.start().await?;
    let began_at = SystemTime::now();
    let usage_before = Usage::of(&site)?;
    let backup_before_kb = backup.kilobytes();
    let mut hours = tokio::time::interval(HOUR);
    for sales in sales.chunks(SALES_PER_HOUR) {
        hours.tick().await;
        Box::pin(sell_all(&users, sales)).await?;
    }
    let sold_at = SystemTime::now();
    site.wait_for_scrub_round().await?;
    backup.wait_for_checkpoints(sold_at).await?;
    site.wait_until_quiet().await?;
    let usage = usage_before.elapsed(&site)?;
    let backup_kb = backup.kilobytes() - backup_before_kb;
    let checkpoints = backup.checkpoints_since(began_at);
    site.stop().await?;
    Ok(QuietHour {
        written_kb: (usage.written_kb - backup_kb) / HOURS as f64,
        backup_kb: backup_kb / HOURS as f64,
        cpu_ms: usage.cpu_ms / HOURS as f64,
        checkpoints_per_shard: checkpoints.iter().sum::<usize>() as f64 / checkpoints.len() as f64,
    })
}
