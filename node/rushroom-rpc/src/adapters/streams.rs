//! The edge's `Streams` port (WHIP and WHEP sessions, and HLS), implemented by the local media plane.

use crate::grpc::SfuBackend;
use auction::AuctionId;
use placement::NodeId;
use proto::shard::v1 as pb;
use router_core::ports::{
    CaptureMapping, EncoderStatus, HlsError, HlsFile, HlsRequest, LayerLimit, MediaAnswer, MediaRefusal, PortError,
    Streams,
};
use sfu::{LayerPreference, Media, MediaError};
use std::time::{Duration, Instant};

/// The adapter for this node's media plane.
pub struct StreamAdapter {
    pub media: Media,
}

fn port_error(error: MediaError) -> PortError {
    let kind = match error {
        MediaError::NotFound => return PortError::NotFound,
        MediaError::BadSdp(_) | MediaError::NoCodec(_) => MediaRefusal::BadRequest,
        MediaError::TooLarge(_) => MediaRefusal::TooLarge,
        MediaError::Unsupported(_) => MediaRefusal::Unsupported,
        MediaError::Busy(_) => MediaRefusal::Busy,
        MediaError::Unavailable(_) => MediaRefusal::Unavailable,
    };
    PortError::Refused(kind.because(error.to_string()))
}

fn hls_error(error: sfu::hls::HlsError) -> HlsError {
    match error {
        sfu::hls::HlsError::NotFound => HlsError::NotFound,
        sfu::hls::HlsError::BadRequest(why) => HlsError::BadRequest(why),
        sfu::hls::HlsError::Timeout => HlsError::Timeout,
        sfu::hls::HlsError::Busy => HlsError::Busy,
        sfu::hls::HlsError::Moving => HlsError::Unavailable,
        codec @ sfu::hls::HlsError::UnsupportedCodec(_) => HlsError::UnsupportedCodec(codec.to_string()),
    }
}

impl StreamAdapter {
    /// A draining SFU keeps its sessions and takes no new ones.
    fn check_accepting(&self) -> Result<(), PortError> {
        if self.media.is_draining() {
            return Err(port_error(MediaError::Unavailable("this node is draining".into())));
        }
        Ok(())
    }
}

impl SfuBackend for StreamAdapter {
    fn save_hls(&self, timeline: pb::HlsTimeline) -> pb::SaveHlsTimelineReply {
        self.media.save_hls(timeline)
    }

    fn claim_hls(&self, request: &pb::ClaimHlsTimelineRequest) -> pb::ClaimHlsTimelineReply {
        self.media.claim_hls(request)
    }

    fn origin_streams(&self) -> Vec<String> {
        self.media.origin_streams()
    }
}

#[erased::boxed]
impl Streams for StreamAdapter {
    async fn publish(&self, auction: &AuctionId, _: Option<&str>, offer: String) -> Result<MediaAnswer, PortError> {
        self.check_accepting()?;
        let answer = self.media.publish(auction.as_str(), &offer).await.map_err(port_error)?;
        Ok(MediaAnswer {
            session: answer.session,
            sdp: answer.sdp,
        })
    }

    async fn watch(
        &self,
        auction: &AuctionId,
        origin: Option<NodeId>,
        _: Option<&str>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        self.check_accepting()?;
        let answer = self
            .media
            .watch(auction.as_str(), origin.map(|n| n.0), &offer)
            .await
            .map_err(port_error)?;
        Ok(MediaAnswer {
            session: answer.session,
            sdp: answer.sdp,
        })
    }

    async fn patch(&self, session: &str, fragment: String) -> Result<Option<String>, PortError> {
        self.media.patch(session, &fragment).await.map_err(port_error)
    }

    async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError> {
        let choice = match choice {
            LayerLimit::Best => LayerPreference::Best,
            LayerLimit::MaxHeight(height) => LayerPreference::MaxHeight(height),
            LayerLimit::Layer(name) => LayerPreference::Layer(name),
        };
        self.media.set_layer_preference(session, choice).map_err(port_error)
    }

    async fn end(&self, session: &str) -> Result<(), PortError> {
        self.media.end(session).await.map_err(port_error)
    }

    async fn put_ingest_report(&self, auction: &AuctionId, report: String) {
        self.media
            .ingest_reports()
            .put(auction.as_str(), report, Instant::now());
    }

    async fn ingest_report(&self, auction: &AuctionId) -> Option<(String, Duration)> {
        self.media.ingest_reports().get(auction.as_str(), Instant::now())
    }

    async fn encoder_status(&self, auction: &AuctionId, _origin: NodeId) -> Result<EncoderStatus, PortError> {
        let report = self.media.encoder_report(auction.as_str()).unwrap_or_default();
        Ok(EncoderStatus {
            b_frames: report.b_frames,
            keyframe_interval_ms: report.keyframe_interval_ms,
            ignores_keyframe_requests: report.ignores_keyframe_requests,
            delays_viewers: report.delays_viewers(),
            large_packets: report.large_packets,
            unsupported_audio: report.unsupported_audio,
            codec_unfit_for_hls: self.media.codec_unfit_for_hls(auction.as_str()),
            lacks_low_layer: self.media.lacks_low_layer(auction.as_str()),
            video_stalled: self.media.is_video_stalled(auction.as_str()),
            source_lag_ms: self.media.source_lag(auction.as_str()).as_millis() as u64,
            unwatched_layers: self.media.unwatched_layers(auction.as_str()),
        })
    }

    async fn hls(&self, auction: &AuctionId, _origin: NodeId, request: HlsRequest) -> Result<HlsFile, HlsError> {
        let HlsRequest {
            file,
            msn,
            part,
            is_closed,
        } = request;
        let request = sfu::hls::HlsRequest {
            file,
            msn,
            part,
            is_closed,
        };
        let file = self.media.hls(auction.as_str(), &request).await.map_err(hls_error)?;
        Ok(HlsFile {
            body: file.body,
            max_age: file.max_age,
        })
    }

    fn capture_mapping(&self, session: &str) -> Option<CaptureMapping> {
        let captured = self.media.capture_info(session)?;
        Some(CaptureMapping {
            rtp: captured.rtp,
            rate: captured.rate,
            hop_delays_us: captured.delays_us,
            is_video_paused: captured.is_video_paused,
        })
    }
}
