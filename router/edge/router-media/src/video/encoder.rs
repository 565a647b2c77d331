//! The endpoint that tells a seller why their encoder produces no video, and which of its settings harm viewers.

use super::{
    VideoState,
    gateway_warnings::{GatewayWarning, current_warnings},
    ingest_report::{EncoderProblem, current_problem},
    takeover::load_broadcasts,
    whip_whep::{authorize, to_problem},
};
use auction::rules::phase::Access;
use axum::extract::State;
use futures_util::future::join3;
use placement::NodeId;
use router_auth::{AuthUser, visibility::authorize_read};
use router_core::{
    http::{
        AuctionPath,
        problem::{Problem, Problems},
    },
    ports::{EncoderStatus, Freshness},
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The lag from which the seller is warned.
const LAG_WARNING_MS: u64 = 2_000;

/// Why a stream is worse than it could be. Later releases may add values.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EncoderWarning {
    /// The stream has B-frames, which browsers do not play smoothly.
    BFrames,
    /// Keyframes are rare and the encoder ignores requests for one, so new viewers wait.
    LongKeyframeInterval,
    /// RTP packets are too large for a path with an MTU of 1,280 bytes, so some viewers get no video.
    LargePackets,
    /// The audio is not Opus, so the stream has only video.
    UnsupportedAudio,
    /// The video arrives 2 s or more late, because the encoder or its uplink is too slow.
    SourceLagging,
    /// The lowest layer exceeds 1 Mbit/s, so viewers on slow links get no video.
    NoLowLayer,
    /// The bitrate that reaches the gateway is too high for many mobile links.
    HighBitrate,
    /// SRT packets are lost between the encoder and the gateway, and are not recovered in time.
    PacketLoss,
    /// Another encoder keeps connecting with a key for this stream, and is refused.
    SecondEncoder,
}

impl EncoderWarning {
    fn from_gateway(warning: GatewayWarning) -> Option<EncoderWarning> {
        match warning {
            GatewayWarning::HighBitrate => Some(EncoderWarning::HighBitrate),
            GatewayWarning::PacketLoss => Some(EncoderWarning::PacketLoss),
            GatewayWarning::SecondEncoder => Some(EncoderWarning::SecondEncoder),
            GatewayWarning::NoLowLayer | GatewayWarning::Unknown => None,
        }
    }
}

/// Measurements of the seller's video encoder.
#[derive(Serialize, ToSchema)]
#[schema(as = EncoderStatus)]
pub struct EncoderBody {
    /// Why the encoder's stream does not reach viewers intact. Absent if it does, or if no encoder is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<EncoderProblem>,
    /// Empty if the settings are fine or no encoder is connected.
    warnings: Vec<EncoderWarning>,
    /// The time between the last two keyframes, or since the last one if that is longer. 0 without video.
    keyframe_interval_ms: u64,
    /// Whether a recent keyframe request (PLI) got no response. Harmless with a short keyframe interval.
    ignores_keyframe_requests: bool,
    /// Whether the video is not H.264, so that the stream cannot be served as HLS.
    codec_unfit_for_hls: bool,
    /// A bit mask of the simulcast layers that nobody watches, which the encoder may pause. Bit 0 is the lowest layer.
    unwatched_layers: u8,
    /// How far the video has fallen behind real time before it reaches the server. 0 if it keeps up.
    lag_ms: u64,
    /// Whether an encoder that was replaced or stopped is refused until the seller allows it. Absent if none is, or while
    /// another encoder is live.
    #[serde(skip_serializing_if = "Option::is_none")]
    has_stopped_keys: Option<bool>,
}

impl EncoderBody {
    fn new(status: EncoderStatus, problem: Option<EncoderProblem>, reported: &[GatewayWarning]) -> EncoderBody {
        // The gateway knows this before the origin has measured it.
        let lacks_low_layer = status.lacks_low_layer || reported.contains(&GatewayWarning::NoLowLayer);
        let reported = reported.iter().copied().map(EncoderWarning::from_gateway);
        let measured = [
            status.b_frames.then_some(EncoderWarning::BFrames),
            status.delays_viewers.then_some(EncoderWarning::LongKeyframeInterval),
            status.large_packets.then_some(EncoderWarning::LargePackets),
            status.unsupported_audio.then_some(EncoderWarning::UnsupportedAudio),
            (status.source_lag_ms >= LAG_WARNING_MS).then_some(EncoderWarning::SourceLagging),
            lacks_low_layer.then_some(EncoderWarning::NoLowLayer),
        ];
        EncoderBody {
            problem,
            warnings: measured.into_iter().chain(reported).flatten().collect(),
            keyframe_interval_ms: status.keyframe_interval_ms,
            ignores_keyframe_requests: status.ignores_keyframe_requests,
            codec_unfit_for_hls: status.codec_unfit_for_hls,
            unwatched_layers: status.unwatched_layers,
            lag_ms: status.source_lag_ms,
            has_stopped_keys: None,
        }
    }
}

/// Check the encoder settings of the live stream. For the seller. Poll it: a long keyframe interval takes seconds to show.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/encoder", tag = "encoder", params(("id" = String, Path)),
    responses((status = 200, body = EncoderBody), Problems<401, 403, 404, 409, 429, 503>))]
pub async fn status(
    State(state): State<Arc<VideoState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<EncoderBody>, Problem> {
    state.limits.check_command(&user)?;
    let publish = |view: &_| authorize(view, Some(&user), Access::Publish);
    let view = authorize_read(&state.routes, &auction, Freshness::AtLeast(0), publish).await?;
    let status = match &view.stream {
        Some((origin, _)) => state.streams.encoder_status(&auction, NodeId(*origin)).await,
        None => Ok(EncoderStatus::default()),
    };
    let status = status.map_err(to_problem)?;
    let live = view.stream.is_some().then_some(status);
    let problem = current_problem(&*state.streams, &auction, &user.id, live);
    let reported = current_warnings(&state, &auction);
    let (problem, reported, broadcasts) = join3(problem, reported, load_broadcasts(&state, &auction)).await;
    let (reported, broadcasts) = (reported.unwrap_or_default(), broadcasts.unwrap_or_default());
    let is_encoder_live = live.is_some() && broadcasts.is_encoder_current();
    Ok(axum::Json(EncoderBody {
        has_stopped_keys: (broadcasts.has_stopped_keys() && !is_encoder_live).then_some(true),
        ..EncoderBody::new(status, problem, &reported)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_lag_of_two_seconds_is_a_warning() {
        for (source_lag_ms, warnings) in [(0, json!([])), (1_999, json!([])), (2_000, json!(["source_lagging"]))] {
            let status = EncoderStatus {
                source_lag_ms,
                ..EncoderStatus::default()
            };
            let body = json!(EncoderBody::new(status, None, &[]));
            assert_eq!(body["lag_ms"], source_lag_ms);
            assert_eq!(body["warnings"], warnings);
        }
    }
}
