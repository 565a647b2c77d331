//! The consistency check: audits the invariants that span partitions, and repairs what it safely can. See
//! `docs/operations/cluster.md#consistency-check`.
//!
//! It makes one pass over the shards for each kind of object. All progress is in a [`Cursor`] of bounded size, so any
//! node can continue, and a failed step can be repeated.
//!
//! ```text
//!   readiness  whether every shard serves            scan       the passes, and pages of their keys
//!   confirm    tells violations from work in flight  repair     runs and verifies repairs
//!   suspect    what an invariant reports             violation  what the check reports
//!   auctions, orders, buyers, shows, users, totals, sums   the invariants, each with its repair
//! ```

mod auctions;
mod buyers;
mod confirm;
mod orders;
mod reader;
mod readiness;
mod repair;
mod scan;
mod shows;
mod sums;
mod suspect;
mod totals;
mod users;
mod violation;

pub use repair::RepairLog;
pub(crate) use scan::sellers_after;
pub use violation::{Code, Outcome, Violation};

use commerce_core::{context::Context, registry::Registry};
use commerce_types::error::{Error, Result};
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    future::{BoxFuture, try_join_all},
    stream,
};
use marketplace::record::ScanKey;
use reader::Reader;
use scan::{Pass, Position};
use serde::{Deserialize, Serialize};
use sums::{Audit, Sums};
use totals::{Progress, Tally};

const MAX_CONCURRENT_CHECKS: usize = 32;
/// Lower, because the repairs of one page often queue for the same partition.
const MAX_CONCURRENT_REPAIRS: usize = 8;

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<scan::ScanKeys>();
}

/// Where a check continues. The default is its start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Cursor {
    /// `None` until the shards are ready.
    position: Option<Position>,
    /// The sellers whose orders are partly summed.
    tallies: Vec<Tally>,
    /// The users whose running sums are partly audited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    audits: Vec<Audit>,
    /// Set only until the shards are ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_after_restore: bool,
}

impl Cursor {
    /// The start of a check that skips sales and ended shows if all shards were restored to one moment.
    #[must_use]
    pub fn after_restore() -> Cursor {
        Cursor {
            is_after_restore: true,
            ..Cursor::default()
        }
    }
}

/// The results of some steps.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of objects that were checked.
    pub checked: u64,
    /// The number of them that a job or a request was still changing.
    pub in_flight: u64,
    /// The confirmed violations.
    pub violations: Vec<Violation>,
    /// The check has not begun, because the shards are still scanning their sales. Pause before the next step.
    pub is_waiting: bool,
    /// The check leaves out sales and ended shows. See [`Cursor::after_restore`].
    pub skips_history: bool,
}

/// Does a bounded amount of work, and adds its results to `report`. Returns `None` after the last step. It repairs only
/// if it has a `log`. A step that fails reports nothing but the repairs that it finished, so it can be repeated.
#[erased::boxed]
pub async fn step(
    cx: &Context,
    cursor: Cursor,
    log: Option<&dyn RepairLog>,
    report: &mut Report,
) -> Result<Option<Cursor>> {
    if cx.ports.cluster.shard_count() == 0 {
        return Err(Error::Unavailable("this node has no cluster map yet".into()));
    }
    let Cursor {
        position,
        mut tallies,
        mut audits,
        is_after_restore,
    } = cursor;
    let Some(mut position) = position else {
        return begin(cx, is_after_restore, report).await.map(Some);
    };
    report.skips_history = position.skips_history;
    let needs_keys = tallies.is_empty() && audits.is_empty();
    if needs_keys && !position.next_pass_if_done(cx) {
        return Ok(None);
    }
    let work: BoxFuture<'_, Result<()>> = Box::pin(async {
        if needs_keys {
            let keys = position.next_keys(cx).await?;
            match position.pass {
                Pass::Totals => tallies = Tally::of_sellers(keys),
                Pass::Outlooks => audits = Audit::of_users(cx, Sums::Outlooks, keys),
                Pass::Exposures => audits = Audit::of_users(cx, Sums::Exposures, keys),
                pass => return check_page(cx, pass, &keys, log, report).await,
            }
        }
        let steps: Vec<_> = tallies.drain(..).map(|tally| tally.advance(cx)).collect();
        let progress = try_join_all(steps).await?;
        report_progress(cx, progress, &mut tallies, log, report).await?;
        let steps: Vec<_> = audits.drain(..).map(|audit| audit.advance(cx)).collect();
        let progress = try_join_all(steps).await?;
        report_progress(cx, progress, &mut audits, log, report).await
    });
    if let Err(error) = work.await {
        return Err(readiness::explain(cx, error).await);
    }
    let position = Some(position);
    Ok(Some(Cursor {
        position,
        tallies,
        audits,
        is_after_restore: false,
    }))
}

/// Returns the cursor of the first pass, or the same one as before if the shards are not ready.
async fn begin(cx: &Context, is_after_restore: bool, report: &mut Report) -> Result<Cursor> {
    let mut cursor = Cursor::default();
    report.is_waiting = readiness::is_scanning(cx).await?;
    if report.is_waiting {
        cursor.is_after_restore = is_after_restore;
    } else {
        let skips_history = is_after_restore && readiness::is_consistent_cut(cx).await?;
        cursor.position = Some(Position::first(skips_history));
    }
    Ok(cursor)
}

async fn check_page(
    cx: &Context,
    pass: Pass,
    keys: &[ScanKey],
    log: Option<&dyn RepairLog>,
    report: &mut Report,
) -> Result<()> {
    let reader = Reader::without_quorum(cx);
    let checks: Vec<_> = keys.iter().map(|key| pass.evidence(&reader, key)).collect();
    let first_looks: Vec<_> = stream::iter(checks)
        .buffered(MAX_CONCURRENT_CHECKS)
        .try_collect()
        .await?;

    // All at once, so that the page waits only once for requests in flight.
    let (mut suspect_keys, mut confirmations) = (Vec::new(), Vec::new());
    for (key, evidence) in keys.iter().zip(first_looks) {
        if !evidence.is_empty() {
            suspect_keys.push(key);
            confirmations.push(confirm::confirm(cx, pass, key, evidence));
        }
    }
    let (mut in_flight, mut repairs) = (0, Vec::new());
    for (key, confirmed) in suspect_keys.into_iter().zip(try_join_all(confirmations).await?) {
        in_flight += u64::from(confirmed.is_in_flight);
        repairs.push(repair::resolve(cx, log, Some((pass, key)), confirmed.suspects));
    }
    let results = stream::iter(repairs).buffered(MAX_CONCURRENT_REPAIRS).collect().await;
    report.add(keys.len() as u64, in_flight, results)
}

async fn report_progress<T>(
    cx: &Context,
    steps: Vec<Progress<'_, T>>,
    unfinished: &mut Vec<T>,
    log: Option<&dyn RepairLog>,
    report: &mut Report,
) -> Result<()> {
    let (mut in_flight, mut results) = (0, Vec::new());
    for progress in steps {
        match progress {
            Progress::Partial(partial) => unfinished.push(partial),
            Progress::Changed => in_flight += 1,
            Progress::Complete(suspects) => results.push(repair::resolve(cx, log, None, suspects).await),
        }
    }
    report.add(results.len() as u64 + in_flight, in_flight, results)
}

impl Report {
    fn add(&mut self, checked: u64, in_flight: u64, results: Vec<Result<Vec<Violation>>>) -> Result<()> {
        let error = results.iter().find_map(|result| result.as_ref().err().cloned());
        let violations = results.into_iter().flatten().flatten();
        if let Some(error) = error {
            // The repeated step finds the others again.
            let repaired = violations.filter(|violation| matches!(violation.outcome, Outcome::Repaired(_)));
            self.violations.extend(repaired);
            return Err(error);
        }
        self.violations.extend(violations);
        self.checked += checked;
        self.in_flight += in_flight;
        Ok(())
    }
}
