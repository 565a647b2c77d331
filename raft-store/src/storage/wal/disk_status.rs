//! Disk health as the WAL sees it: free space level, write stalls and preallocation errors.
//!
//! ```text
//!   Normal ─ free < low_water ──> Low ── preallocation hit a full disk, reserve in use ──────> Reserve
//!     ^                            |  ^                                                          |
//!     '── free > low_water + 1/8 ──'  '─────────────────── reserve refilled ─────────────────────'
//! ```
//!
//! `Low` is an early warning. At `Reserve` only the reserve segments are left. When they are full the WAL fails and the
//! node stops, without losing acknowledged writes. Admission control decides what to refuse at each level. Closes,
//! votes and membership changes need little space and continue.
//!
//! The disk is degraded (`degraded`) if preallocation failed for a reason other than space. That file held no
//! acknowledged data, so the WAL continues, but the same error on a commit would stop the node.

use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// The free space level of the WAL's disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum DiskPressure {
    /// Enough free space.
    #[default]
    Normal,
    /// Less than `WalOptions::low_water_bytes` is free.
    Low,
    /// The disk is full, and writes go to the reserve segments.
    Reserve,
}

/// Disk status, published by the writer and allocator threads.
pub(super) struct DiskStatus {
    pub(super) pressure: watch::Sender<DiskPressure>,
    /// A segment from before the last `Wal::retire_segments` still exists.
    pub(super) has_retired_segments: AtomicBool,
    /// Start time of the batch in flight.
    in_flight: Mutex<Option<Instant>>,
    degraded: AtomicBool,
    /// Cumulative batch fsyncs and bytes written.
    syncs: AtomicU64,
    bytes: AtomicU64,
    /// Recovery found no batch with this number or a higher one.
    pub(super) first_new_batch: u64,
    /// The last batch with a group's records that this process has synced, or 0.
    pub(super) synced_batch: AtomicU64,
}

impl DiskStatus {
    pub(super) fn new(first_new_batch: u64) -> DiskStatus {
        DiskStatus {
            pressure: watch::channel(DiskPressure::default()).0,
            has_retired_segments: AtomicBool::new(false),
            in_flight: Mutex::new(None),
            degraded: AtomicBool::new(false),
            syncs: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            first_new_batch,
            synced_batch: AtomicU64::new(0),
        }
    }

    /// Updates the pressure level from the free bytes and whether the reserve is in use.
    pub(super) fn update_pressure(&self, free: u64, low_water: u64, reserve_used: bool) {
        // Hysteresis keeps the level, and admission with it, from flapping around the threshold.
        let was_low = *self.pressure.borrow() != DiskPressure::Normal;
        let enough = low_water.saturating_add(if was_low { low_water / 8 } else { 0 });
        let now = match (reserve_used, free < enough) {
            (true, _) => DiskPressure::Reserve,
            (false, true) => DiskPressure::Low,
            (false, false) => DiskPressure::Normal,
        };
        crate::metrics::wal_disk(free, now as u8);
        let changed = self.pressure.send_if_modified(|before| {
            let changed = *before != now;
            *before = now;
            changed
        });
        match now {
            _ if !changed => {}
            DiskPressure::Normal => tracing::info!(free, "the WAL disk has enough free space again"),
            DiskPressure::Low => tracing::warn!(free, low_water, "the WAL disk is nearly full"),
            DiskPressure::Reserve => tracing::error!(
                free,
                "the WAL disk is full and the reserve segments are in use; free space now"
            ),
        }
    }

    /// Marks the start or end of a batch write.
    pub(super) fn set_in_flight(&self, in_flight: bool) {
        *self.in_flight.lock() = in_flight.then(Instant::now);
    }

    /// Sets whether the disk is degraded.
    pub(super) fn set_degraded(&self, degraded: bool) {
        self.degraded.store(degraded, Ordering::Relaxed);
    }

    /// Whether the last preallocation failed for a reason other than a full disk.
    pub(super) fn is_degraded(&self) -> bool {
        self.degraded.load(Ordering::Relaxed)
    }

    /// Counts one durable batch.
    pub(super) fn record_sync(&self, bytes: u64) {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns the cumulative batch fsyncs and bytes written.
    pub(super) fn write_totals(&self) -> (u64, u64) {
        (self.syncs.load(Ordering::Relaxed), self.bytes.load(Ordering::Relaxed))
    }

    /// How long the current batch has been in flight, or zero when idle.
    pub(super) fn stall_duration(&self) -> Duration {
        self.in_flight.lock().map_or(Duration::ZERO, |since| since.elapsed())
    }
}
