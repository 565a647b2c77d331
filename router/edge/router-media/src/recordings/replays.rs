//! The public replays of a closed auction or an ended show, which an edge pushes to its viewers.

use super::{
    cache::{RecordingsState, load, now_us},
    handlers::recording_bodies,
    receipt::clip_body,
};
use auction::{AuctionId, Outcome, Phase};
use router_core::{
    http::problem::Problem,
    playback::RecordingStatus,
    viewer_state::{ClipBody, RecordingBody},
};

#[derive(Default)]
pub struct Replays {
    /// The clip of the close, if the auction sold.
    pub clip: Option<ClipBody>,
    pub recordings: Vec<RecordingBody>,
    /// False while segments may still arrive. That includes an auction without any, whose first may be on its way.
    pub is_complete: bool,
}

/// Reads the replays, at auction version `at_least` or later.
#[erased::boxed]
pub async fn read(state: &RecordingsState, auction: &AuctionId, at_least: u64) -> Result<Replays, Problem> {
    let loaded = load(state, auction, at_least).await?;
    let (clip, recordings) = (loaded.clip(), recording_bodies(&loaded, false));
    let mut statuses = loaded.recordings.iter().map(|recording| recording.status(now_us()));
    let has_ended = !recordings.is_empty() && statuses.all(|status| status != RecordingStatus::Live);
    let is_sold = loaded.view.phase == Phase::Closed(Outcome::Sold);
    Ok(Replays {
        is_complete: has_ended || clip.as_ref().is_some_and(|(_, clip)| clip.complete),
        clip: clip.filter(|_| is_sold).map(|clip| clip_body(auction, clip)),
        recordings,
    })
}
