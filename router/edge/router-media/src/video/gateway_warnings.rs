//! Passes the gateway's warnings about a stream from the edge that the gateway polls to the edge that the studio polls.
//!
//! They are a report of their own, because an edge of release 0.4.0 discards an `IngestReport` with any further field.

use super::{
    VideoState,
    ingest_report::{PROBLEM_TTL, latest_report, report_id, store_report},
};
use auction::AuctionId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const REPORT_PURPOSE: &str = "gateway warnings";

/// The values of `EncoderWarning` that the gateway detects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum GatewayWarning {
    NoLowLayer,
    HighBitrate,
    PacketLoss,
    SecondEncoder,
    /// From a later release.
    #[serde(other)]
    Unknown,
}

pub(super) async fn store_warnings(state: &VideoState, auction: &AuctionId, warnings: &BTreeSet<GatewayWarning>) {
    if let Some(id) = report_id(state, REPORT_PURPOSE, auction) {
        store_report(&*state.streams, &id, warnings).await;
    }
}

/// `None` if no gateway has reported on this auction lately.
pub(super) async fn current_warnings(state: &VideoState, auction: &AuctionId) -> Option<Vec<GatewayWarning>> {
    let id = report_id(state, REPORT_PURPOSE, auction)?;
    let (warnings, age) = latest_report::<Vec<GatewayWarning>>(&*state.streams, &id).await?;
    (age < PROBLEM_TTL).then_some(warnings)
}
