//! The quota of bytes that one seller may upload in 30 days.
//!
//! An upload is charged its declared length when it is created. The charges queue at the leader of the seller's
//! partition, so concurrent uploads neither exceed the quota nor fail with conflicts. The quota limits growth rather
//! than the total, because the media of sold lots stay, and a total would eventually stop every regular seller.

use crate::{
    context::{Context, Operation, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

const DAY_MS: u64 = 86_400_000;
const WINDOW_DAYS: u64 = 30;
/// Only this many of the latest uploads can be refunded, which bounds the record's size.
const RECENT_UPLOADS: usize = 64;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry
        .kind::<UploadUsage>()
        .operation::<ChargeUpload>()
        .operation::<RefundUpload>();
}

#[derive(Serialize, Deserialize)]
struct UploadCharge {
    upload: String,
    day: u64,
    bytes: u64,
}

/// Days are counted from the Unix epoch.
#[derive(Default, Serialize, Deserialize)]
struct UploadUsage {
    bytes_by_day: BTreeMap<u64, u64>,
    /// Oldest first. It makes charges and refunds idempotent.
    recent: VecDeque<UploadCharge>,
}

impl RecordKind for UploadUsage {
    const KIND: &'static str = "upload_usage";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only counters of uploaded bytes");
    const ERASURE: Erasure = Erasure::Keep("it holds only counters, and signing in again must not reset the quota");
    const RETENTION: Retention = Retention::Permanent;
}

impl UploadUsage {
    fn charged(mut self, upload: &str, bytes: u64, quota_bytes: u64, day: u64) -> Result<UploadUsage> {
        if self.recent.iter().any(|charge| charge.upload == upload) {
            return Ok(self);
        }
        self.bytes_by_day.retain(|earlier, _| earlier + WINDOW_DAYS > day);
        let left = quota_bytes.saturating_sub(self.bytes_by_day.values().sum());
        if bytes > left {
            return Err(Error::Limit(format!(
                "the file has {bytes} bytes, and {left} are left of your quota of {quota_bytes} in {WINDOW_DAYS} days"
            )));
        }
        *self.bytes_by_day.entry(day).or_default() += bytes;
        if self.recent.len() >= RECENT_UPLOADS {
            self.recent.pop_front();
        }
        let upload = upload.to_owned();
        self.recent.push_back(UploadCharge { upload, day, bytes });
        Ok(self)
    }

    fn refunded(mut self, upload: &str) -> UploadUsage {
        let at = self.recent.iter().position(|charge| charge.upload == upload);
        if let Some(charge) = at.and_then(|at| self.recent.remove(at))
            && let Some(used) = self.bytes_by_day.get_mut(&charge.day)
        {
            *used = used.saturating_sub(charge.bytes);
        }
        self
    }
}

/// Whether uploads are counted.
#[must_use]
pub fn is_enforced(cx: &Context) -> bool {
    cx.options.upload_quota_bytes > 0
}

/// Counts a new upload. Fails with [`Error::Limit`] if it does not fit in the quota.
#[erased::boxed]
pub async fn charge(cx: &Context, seller: &Id, upload: &str, bytes: u64) -> Result<()> {
    if !is_enforced(cx) {
        return Ok(());
    }
    let charge = ChargeUpload {
        seller: seller.clone(),
        upload: upload.to_owned(),
        bytes,
        quota_bytes: cx.options.upload_quota_bytes,
    };
    cx.call(&charge).await
}

/// Returns the bytes of an upload that was deleted before it was processed. Idempotent.
#[erased::boxed]
pub async fn refund(cx: &Context, seller: &Id, upload: &str) -> Result<()> {
    if !is_enforced(cx) {
        return Ok(());
    }
    let (seller, upload) = (seller.clone(), upload.to_owned());
    cx.call(&RefundUpload { seller, upload }).await
}

#[derive(Serialize, Deserialize)]
struct ChargeUpload {
    seller: Id,
    upload: String,
    bytes: u64,
    /// The edge's setting. The leader may have the quota disabled while a new value is rolled out.
    quota_bytes: u64,
}

#[erased::boxed]
impl Operation for ChargeUpload {
    const NAME: &'static str = "upload.charge";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let usage = tx.get::<UploadUsage>("").await?.unwrap_or_default();
        let usage = usage.charged(&self.upload, self.bytes, self.quota_bytes, tx.now_ms() / DAY_MS)?;
        tx.put("", &usage).await
    }
}

#[derive(Serialize, Deserialize)]
struct RefundUpload {
    seller: Id,
    upload: String,
}

#[erased::boxed]
impl Operation for RefundUpload {
    const NAME: &'static str = "upload.refund";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let Some(usage) = tx.get::<UploadUsage>("").await? else {
            return Ok(());
        };
        tx.put("", &usage.refunded(&self.upload)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_charge_or_refund_counts_once() -> Result<()> {
        let usage = UploadUsage::default()
            .charged("a", 60, 100, 7)?
            .charged("a", 60, 100, 7)?;
        let usage = usage.charged("b", 40, 100, 7)?.refunded("b").refunded("b");
        assert_eq!(
            serde_json::to_string(&usage).ok().as_deref(),
            Some(r#"{"bytes_by_day":{"7":60},"recent":[{"upload":"a","day":7,"bytes":60}]}"#)
        );
        Ok(())
    }

    #[test]
    fn an_upload_counts_for_30_days() {
        let fits = |day| {
            let first = UploadUsage::default().charged("a", 60, 100, 7);
            first.and_then(|usage| usage.charged("b", 41, 100, day)).is_ok()
        };
        // Day 6 is that of a node whose clock is behind.
        assert_eq!([6, 7, 36, 37].map(fits), [false, false, false, true]);
    }

    #[test]
    fn the_record_stays_small() -> Result<()> {
        let mut usage = UploadUsage::default();
        for day in 0..1_000 {
            usage = usage.charged(&day.to_string(), 1, 100, day)?;
        }
        assert_eq!((usage.bytes_by_day.len(), usage.recent.len()), (30, RECENT_UPLOADS));
        Ok(())
    }
}
