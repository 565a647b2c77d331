//! The transactional outbox: jobs, which are records that commit with the change that causes them.
//!
//! A shard's outbox is on from the log entry that stores its marker record, so all replicas switch at the same index,
//! and older entries replay as they always did. From then on auctions, accounts and shows write jobs, and the shard
//! refuses the order writes of earlier cluster versions. The `commerce` crate runs the jobs.

mod restores;

pub use crate::job::{JOB_KIND, MARKER_KIND, due_and_body, job_name, job_value, queue_and_type};
pub use restores::{
    ConsistentCut, LatestSales, RESTORE_KIND, RESTORE_QUEUE, SHARD_RESTORED, VERIFY_CUT, latest_start_ms, record_cut,
    record_restore, record_rewind,
};

use crate::{
    account::{AccountCommand, AccountOp, AccountResult},
    order::OrderAction,
    record::{ACTIVE_SHOW_KIND, Change, RecordCommit, RecordTable, RecordWrite},
};
use alloc::{string::String, vec, vec::Vec};
use auction::{Action, ApplyResult, EventKind, Id, Reason, ShardEntry, TimedCommand};

/// The kind of the record that every transaction on a partition rewrites.
pub const HEAD_KIND: &str = "head";
/// The kinds that release 0.2.0 wrote without a head, and that only transactions may write after the marker.
const TRANSACTIONAL_KINDS: [&str; 2] = ["fulfillment", "seller_settings"];

/// The queue of the jobs that auctions write.
pub const AUCTION_QUEUE: &str = "auctions";
/// The type of the job that an auction writes when it opens.
pub const AUCTION_OPENED: &str = "auction.opened";
/// The type of the job that an auction writes when it closes.
pub const AUCTION_CLOSED: &str = "auction.closed";
/// The queue of the jobs that accounts write.
pub const ACCOUNT_QUEUE: &str = "accounts";
/// The type of the job that an account writes when it is banned, unbanned or erased.
pub const ACCOUNT_CHANGED: &str = "account.changed";
/// The kind of the record that holds a user's consent at an identity provider.
pub const PROVIDER_GRANT_KIND: &str = "provider_grant";
/// The type of the job that withdraws that consent if the identity has no account.
pub const IDENTITY_UNLINK: &str = "identity.unlink";
/// The queue of that job.
pub const UNLINK_QUEUE: &str = "unlinks";
/// The kind of a show's record.
pub const SHOW_KIND: &str = "show";
/// The type of the job that brings a show, its stage and its running lot into agreement.
pub const SHOW_STEP: &str = "show.step";
/// The queue of that job.
pub const SHOW_STEP_QUEUE: &str = "shows";
/// The type of the job that lists a show and announces it.
pub const SHOW_PUBLISH: &str = "show.publish";
/// The queue of that job.
pub const SHOW_PUBLISH_QUEUE: &str = "listings";
/// The queue of the job that a shard writes when its outbox is turned on.
pub const MIGRATION_QUEUE: &str = "migration";
/// The type of that job, whose partition is [`shard_partition`].
pub const SHARD_UPGRADED: &str = "shard.upgraded";

/// The partition of a shard's own records. It is stored in that shard, whatever its id hashes to.
#[must_use]
pub fn shard_partition(shard: u32) -> Option<Id> {
    Id::parse(&alloc::format!("_shard-{shard}"))
}

/// The inverse of [`shard_partition`].
#[must_use]
pub fn shard_of_partition(partition: &Id) -> Option<u32> {
    partition.as_str().strip_prefix("_shard-")?.parse().ok()
}

/// The commit that turns a shard's outbox on and schedules its migration. It fails if the marker exists.
#[must_use]
pub fn marker_commit(shard: u32) -> Option<RecordCommit> {
    let marker = RecordWrite {
        kind: MARKER_KIND.into(),
        name: String::new(),
        if_version: Some(0),
        change: Change::Put(b"{}"[..].into()),
    };
    Some(RecordCommit {
        partition: shard_partition(shard)?,
        writes: vec![marker, job_write(MIGRATION_QUEUE, SHARD_UPGRADED)],
    })
}

/// Whether the shard has its marker.
#[must_use]
pub fn is_enabled(records: &RecordTable) -> bool {
    records.of_kind(MARKER_KIND).next().is_some()
}

/// Applies a record commit, and writes the jobs of the shows that it affects. Returns `false` if a condition fails, or
/// if it is a delayed write of release 0.2.0.
pub fn apply_commit(records: &mut RecordTable, commit: &RecordCommit) -> bool {
    let puts = |kind: &str| {
        let mut writes = commit.writes.iter();
        writes.any(|write| write.kind == kind && matches!(write.change, Change::Put(_)))
    };
    let is_outdated = TRANSACTIONAL_KINDS.into_iter().any(puts) && !puts(HEAD_KIND) && is_enabled(records);
    if is_outdated || !records.apply(commit) {
        return false;
    }
    if puts(MARKER_KIND) {
        wake_all_shows(records);
    } else if puts(SHOW_KIND) && is_active_show(records, &commit.partition) {
        wake_show(records, &commit.partition);
    }
    true
}

/// Checks that the shard still accepts the commands of [`crate::order`].
///
/// # Errors
/// `Frozen` after the marker, because the migration relies on those orders being final. A payout or refund that was
/// pending can still be confirmed.
pub fn check_order_command(records: &RecordTable, action: &OrderAction) -> Result<(), Reason> {
    if is_enabled(records) && !matches!(action, OrderAction::Clear { .. }) {
        Err(Reason::Frozen)
    } else {
        Ok(())
    }
}

/// Writes the jobs of an entry that `auction::Shard` has just applied. Bids and ticks write and allocate nothing.
pub fn after_entry(records: &mut RecordTable, entry: &ShardEntry, applied: &ApplyResult) {
    let ApplyResult::Applied(done) = applied else { return };
    for event in &done.events {
        let job_type = match event.kind {
            EventKind::Open(_) => AUCTION_OPENED,
            EventKind::Close { .. } => AUCTION_CLOSED,
            _ => continue,
        };
        schedule(records, &event.auction, AUCTION_QUEUE, job_type);
    }
    for (TimedCommand { command, .. }, verdict) in entry.commands.iter().zip(&done.verdicts) {
        let concerns_lots = matches!(
            command.action,
            Action::StreamUp { .. }
                | Action::StreamDown { .. }
                | Action::SetApproval { .. }
                | Action::InheritBans { .. }
        );
        if concerns_lots && verdict.outcome.is_ok() && is_active_show(records, &command.auction) {
            schedule(records, &command.auction, SHOW_STEP_QUEUE, SHOW_STEP);
        }
    }
}

/// Writes the job of a command that `Accounts` has just applied.
pub fn after_account_command(records: &mut RecordTable, command: &AccountCommand, result: &AccountResult) {
    if result.is_ok() && matches!(command.op, AccountOp::Ban { .. } | AccountOp::Erase) {
        schedule(records, &command.account, ACCOUNT_QUEUE, ACCOUNT_CHANGED);
    }
}

/// Schedules the migration and the shows again after a restore or unsafe recovery, which may have rewound the shard.
pub fn after_recovery(records: &mut RecordTable, shard: u32) {
    if let Some(partition) = shard_partition(shard) {
        schedule(records, &partition, MIGRATION_QUEUE, SHARD_UPGRADED);
    }
    wake_all_shows(records);
}

fn is_active_show(records: &RecordTable, id: &Id) -> bool {
    records.has_any(ACTIVE_SHOW_KIND, id)
}

fn wake_show(records: &mut RecordTable, show: &Id) {
    schedule(records, show, SHOW_STEP_QUEUE, SHOW_STEP);
    schedule(records, show, SHOW_PUBLISH_QUEUE, SHOW_PUBLISH);
}

fn wake_all_shows(records: &mut RecordTable) {
    let active = records.of_kind(ACTIVE_SHOW_KIND);
    let shows: Vec<Id> = active.map(|record| record.partition.clone()).collect();
    for show in &shows {
        wake_show(records, show);
    }
}

/// Writes a job that is due at once, if the outbox is on.
fn schedule(records: &mut RecordTable, partition: &Id, queue: &str, job_type: &str) {
    if is_enabled(records) {
        records.apply(&RecordCommit {
            partition: partition.clone(),
            writes: vec![job_write(queue, job_type)],
        });
    }
}

fn job_write(queue: &str, job_type: &str) -> RecordWrite {
    RecordWrite {
        kind: JOB_KIND.into(),
        name: job_name(queue, job_type, ""),
        if_version: None,
        change: Change::Put(job_value(0, &[])),
    }
}

#[cfg(test)]
mod tests;
