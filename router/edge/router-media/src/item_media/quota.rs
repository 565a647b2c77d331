//! Applies `items.quota_bytes` to uploads. `commerce_core::upload_quota` keeps the count.

use super::ItemMediaState;
use auction::Id;
use commerce_core::upload_quota;
use router_core::http::problem::{EdgeCode, Problem};

pub(super) async fn charge(state: &ItemMediaState, seller: &Id, upload: &str, bytes: u64) -> Result<(), Problem> {
    match upload_quota::charge(&state.commerce, seller, upload, bytes).await {
        Ok(()) => Ok(()),
        Err(commerce_types::error::Error::Limit(detail)) => {
            Err(Problem::edge(EdgeCode::UploadQuota).with_detail(detail))
        }
        Err(error) => Err(error.into()),
    }
}

/// Best effort, because the upload is already gone. The caller checks that it has left no files.
pub(super) async fn refund(state: &ItemMediaState, seller: &Id, upload: &str) {
    if let Err(error) = upload_quota::refund(&state.commerce, seller, upload).await {
        tracing::warn!(%seller, upload, %error, "cannot refund an upload; it counts against the quota for 30 days");
    }
}
