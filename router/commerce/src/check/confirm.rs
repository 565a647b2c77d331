//! Tells violations from work in flight.
//!
//! A change and the job that copies it commit together. So if a mismatch is seen, then its job is found not to be
//! pending, and then the same mismatch is seen again, no job will remove it. A request that makes two commits leaves no
//! such trace, so its mismatch must last for longer than a request takes.

use super::{
    reader::Reader,
    scan::Pass,
    suspect::{Evidence, Suspect},
};
use commerce_core::context::Context;
use commerce_types::error::Result;
use marketplace::record::ScanKey;
use std::time::Duration;

/// The pause before each further examination. Only a mismatch that a request would explain needs more than the first.
const PAUSES_S: [u64; 4] = [0, 1, 2, 4];

#[derive(Default)]
pub(super) struct Confirmed<'a> {
    pub(super) suspects: Vec<Suspect<'a>>,
    /// The object has a mismatch that is not confirmed, and was not seen to end.
    pub(super) is_in_flight: bool,
}

pub(super) async fn confirm<'a>(
    cx: &'a Context,
    pass: Pass,
    key: &ScanKey,
    mut seen: Vec<Evidence>,
) -> Result<Confirmed<'a>> {
    let (reader, mut confirmed) = (Reader::linearizable(cx), Confirmed::default());
    for pause_s in PAUSES_S {
        tokio::time::sleep(Duration::from_secs(pause_s)).await;
        let mut unexplained = Vec::new();
        for evidence in seen {
            if !evidence.has_pending_job(cx).await? {
                unexplained.push(evidence);
            }
        }
        let mut suspects = pass.examine(&reader, key).await?;
        let count = suspects.len();
        suspects.retain(|suspect| unexplained.contains(&suspect.evidence));
        seen = suspects.iter().map(|suspect| suspect.evidence.clone()).collect();
        confirmed = Confirmed {
            is_in_flight: suspects.len() < count,
            suspects,
        };
        if !seen.iter().any(|evidence| evidence.may_be_request) {
            break;
        }
    }
    Ok(confirmed)
}
