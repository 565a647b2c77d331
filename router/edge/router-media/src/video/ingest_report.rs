//! Works out why an encoder produces no video, from the latest report on it and the state of its stream.
//!
//! The edge that handles an encoder's request stores a report, and the edge that the studio polls reads it. Reports are
//! advisory: if one cannot be stored or read in time, the request continues without it.

use super::{VideoState, ice_session};
use auction::{AuctionId, Id};
use router_core::ports::{EncoderStatus, Freshness, MediaAnswer, MediaRefusal, PortError, Refusal, Streams};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::time::Duration;
use tokio::time::timeout;
use utoipa::ToSchema;

/// How long a problem is shown after its last report. Encoders retry within this time.
pub(super) const PROBLEM_TTL: Duration = Duration::from_secs(15);
/// How long an accepted encoder may take to send video before its seller is told.
const CONNECT_GRACE: Duration = Duration::from_secs(3);
/// The most that a call to an unresponsive SFU delays a request.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// Why an encoder's stream does not reach viewers intact. Later releases may add values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EncoderProblem {
    /// The video's codec or profile can be neither forwarded nor transcoded.
    UnsupportedCodec,
    /// The video has B-frames, and the gateway has no capacity to transcode it.
    BFrames,
    /// The encoder is connected, but sends no video.
    NoVideo,
    /// Video arrives, but no keyframe to start from.
    NoKeyframe,
    /// The gateway cannot process the video as fast as it arrives.
    Overloaded,
    /// The gateway cannot decode the audio, and sends silence.
    UndecodableAudio,
    /// A WHIP offer was accepted, but no media followed.
    MediaBlocked,
    /// The stream key has expired or was revoked.
    KeyExpired,
    /// An encoder, which need not be the seller's, sent a key that is not valid for this auction.
    KeyRefused,
    /// No SFU takes the stream, through no fault of the encoder.
    ServerUnavailable,
    /// The stream or the offer is malformed, or the cause is unknown to this node.
    #[serde(other)]
    Other,
}

/// The latest news of an auction's encoder. Nodes exchange it as JSON, and ignore a report that they cannot parse.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum IngestReport {
    /// The gateway's own finding, which it repeats every second.
    Gateway(Option<EncoderProblem>),
    /// A connection attempt was refused.
    Refused(EncoderProblem),
    /// A WHIP offer was accepted.
    Accepted { session: String },
}

impl IngestReport {
    pub(super) fn of_offer(result: &Result<MediaAnswer, PortError>) -> IngestReport {
        use MediaRefusal::{BadRequest, TooLarge, Unsupported};
        match result {
            Ok(answer) => IngestReport::Accepted {
                session: answer.session.clone(),
            },
            // The released protocol between nodes has no separate code for this refusal.
            Err(PortError::Refused(why)) if why.to_string().contains("no codec in common") => {
                IngestReport::Refused(EncoderProblem::UnsupportedCodec)
            }
            Err(PortError::Refused(
                Refusal::Other(_)
                | Refusal::Media {
                    kind: BadRequest | TooLarge | Unsupported,
                    ..
                },
            )) => IngestReport::Refused(EncoderProblem::Other),
            Err(_) => IngestReport::Refused(EncoderProblem::ServerUnavailable),
        }
    }

    pub(super) async fn store(self, streams: &dyn Streams, auction: &AuctionId) {
        store_report(streams, auction, &self).await;
    }

    /// `live` has the origin's measurements if the auction has a stream.
    fn problem(&self, age: Duration, live: Option<EncoderStatus>) -> Option<EncoderProblem> {
        match (self, live) {
            (IngestReport::Gateway(problem), _) => problem.filter(|_| age < PROBLEM_TTL),
            (IngestReport::Refused(problem), _) => (live.is_none() && age < PROBLEM_TTL).then_some(*problem),
            (IngestReport::Accepted { .. }, _) if age < CONNECT_GRACE => None,
            (IngestReport::Accepted { .. }, None) => Some(EncoderProblem::MediaBlocked),
            (IngestReport::Accepted { .. }, Some(status)) => {
                (status.keyframe_interval_ms == 0).then_some(EncoderProblem::NoVideo)
            }
        }
    }
}

/// The id of a further report on an auction. Reports share their ids with auctions, which sellers name. A signature is an
/// id that no seller can guess.
pub(super) fn report_id(state: &VideoState, purpose: &str, auction: &AuctionId) -> Option<Id> {
    let signed = state.signer.sign(purpose, auction.as_str());
    Id::parse(signed.rsplit_once('.')?.1)
}

pub(super) async fn store_report<R: Serialize + Sync>(streams: &dyn Streams, id: &Id, report: &R) {
    if let Ok(json) = serde_json::to_string(report) {
        let _ = timeout(CALL_TIMEOUT, streams.put_ingest_report(id, json)).await;
    }
}

pub(super) async fn latest_report<R: DeserializeOwned>(streams: &dyn Streams, id: &Id) -> Option<(R, Duration)> {
    let (json, age) = timeout(CALL_TIMEOUT, streams.ingest_report(id)).await.ok()??;
    Some((serde_json::from_str(&json).ok()?, age))
}

/// Tells an auction's seller that a key was refused. Anyone can cause this, so it never replaces another diagnosis, and
/// stores nothing for an auction that has a stream or does not exist.
pub(super) async fn report_refused_key(state: &VideoState, auction: &AuctionId) {
    if state.limits.check_refused_key().is_err() {
        return;
    }
    let view = timeout(CALL_TIMEOUT, state.routes.read(auction, Freshness::AtLeast(0))).await;
    if !matches!(view, Ok(Ok(view)) if view.stream.is_none()) {
        return;
    }
    let (streams, refused) = (&*state.streams, EncoderProblem::KeyRefused);
    let shown = reported_problem(streams, auction, None).await;
    if shown.is_none_or(|problem| problem == refused) {
        IngestReport::Refused(refused).store(streams, auction).await;
    }
}

/// The problem to show to an auction's seller now.
pub(super) async fn current_problem(
    streams: &dyn Streams,
    auction: &AuctionId,
    seller: &Id,
    live: Option<EncoderStatus>,
) -> Option<EncoderProblem> {
    if let Some(problem) = reported_problem(streams, auction, live).await {
        return Some(problem);
    }
    if let Some(status) = live {
        return status.video_stalled.then_some(EncoderProblem::NoVideo);
    }
    // An encoder that still has an earlier show's key does not name this auction, so its report has the seller's id.
    let (report, age) = latest_report::<IngestReport>(streams, seller).await?;
    report
        .problem(age, None)
        .filter(|problem| *problem == EncoderProblem::KeyRefused)
}

async fn reported_problem(
    streams: &dyn Streams,
    auction: &AuctionId,
    live: Option<EncoderStatus>,
) -> Option<EncoderProblem> {
    let (report, age) = latest_report::<IngestReport>(streams, auction).await?;
    let problem = report.problem(age, live)?;
    let IngestReport::Accepted { session } = report else {
        return Some(problem);
    };
    // A stream that is down for lack of frames keeps its session.
    if is_video_stalled(streams, auction, &session).await {
        return Some(EncoderProblem::NoVideo);
    }
    // A session that has ended is not expected to send anything.
    is_session_open(streams, &session).await.then_some(problem)
}

/// Whether the SFU of a publisher's session reports that no video arrives.
pub(super) async fn is_video_stalled(streams: &dyn Streams, auction: &AuctionId, session: &str) -> bool {
    let Some(node) = streams.session_node(session) else {
        return false;
    };
    let status = timeout(CALL_TIMEOUT, streams.encoder_status(auction, node)).await;
    matches!(status, Ok(Ok(status)) if status.video_stalled)
}

/// False also if the session's SFU does not respond.
pub(super) async fn is_session_open(streams: &dyn Streams, session: &str) -> bool {
    let probe = streams.patch(session, ice_session::probe_fragment("none"));
    matches!(
        timeout(CALL_TIMEOUT, probe).await,
        Ok(Ok(_) | Err(PortError::Refused(_)))
    )
}

#[cfg(test)]
mod tests {
    use super::{EncoderProblem::*, IngestReport::*, *};

    #[test]
    fn a_problem_depends_on_the_reports_age_and_on_the_stream() {
        let accepted = || Accepted { session: "1-a".into() };
        // report | age in seconds | the live stream's keyframe interval | problem
        let table = [
            (Gateway(Some(BFrames)), 0, None, Some(BFrames)),
            (Gateway(Some(NoVideo)), 1, Some(1_000), Some(NoVideo)),
            (Gateway(Some(BFrames)), 15, None, None),
            (Gateway(None), 5, None, None),
            (Refused(KeyExpired), 14, None, Some(KeyExpired)),
            (Refused(KeyExpired), 15, None, None),
            (Refused(KeyExpired), 0, Some(1_000), None),
            (accepted(), 2, None, None),
            (accepted(), 3, None, Some(MediaBlocked)),
            (accepted(), 600, Some(0), Some(NoVideo)),
            (accepted(), 600, Some(1_000), None),
        ];
        for (report, age_s, interval_ms, want) in table {
            let live = interval_ms.map(|keyframe_interval_ms| EncoderStatus {
                keyframe_interval_ms,
                ..EncoderStatus::default()
            });
            assert_eq!(
                report.problem(Duration::from_secs(age_s), live),
                want,
                "{report:?} at {age_s} s"
            );
        }
    }

    #[test]
    fn a_gateways_report_keeps_its_released_format() {
        let json = serde_json::to_string(&[Gateway(Some(BFrames)), Gateway(None)]).unwrap();
        assert_eq!(json, r#"[{"gateway":"b_frames"},{"gateway":null}]"#);
    }

    #[test]
    fn a_refused_offer_blames_the_encoder_only_for_its_own_faults() {
        for (refusal, want) in [
            (
                MediaRefusal::BadRequest.because("no codec in common: H265"),
                UnsupportedCodec,
            ),
            (MediaRefusal::BadRequest.because("cannot parse the offer"), Other),
            (MediaRefusal::Busy.because("no room"), ServerUnavailable),
        ] {
            assert_eq!(IngestReport::of_offer(&Err(PortError::Refused(refusal))), Refused(want));
        }
    }
}
