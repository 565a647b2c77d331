//! Watches a stream for a high bitrate and for packet loss.

use forward::stream::bitrate::BitrateCheck;
use std::time::{Duration, Instant};

const LOSS_SHOWN: Duration = Duration::from_secs(15);

pub(super) struct QualityMonitor {
    bitrate: BitrateCheck,
    lost_at: Option<Instant>,
}

impl QualityMonitor {
    pub(super) fn new() -> QualityMonitor {
        QualityMonitor {
            bitrate: BitrateCheck::HIGHEST_LAYER,
            lost_at: None,
        }
    }

    /// Takes a frame as viewers receive it, because the source of a transcoded stream never reaches them. Media time
    /// keeps the burst after a stalled uplink from counting.
    pub(super) fn on_frame(&mut self, pts_ms: i64, size_bytes: usize) {
        self.bitrate.record(size_bytes, pts_ms.unsigned_abs());
    }

    pub(super) fn on_loss(&mut self, now: Instant) {
        self.lost_at = Some(now);
    }

    pub(super) fn has_high_bitrate(&self) -> bool {
        self.bitrate.is_exceeded() == Some(true)
    }

    pub(super) fn has_recent_loss(&self, now: Instant) -> bool {
        self.lost_at.is_some_and(|lost_at| now < lost_at + LOSS_SHOWN)
    }
}
