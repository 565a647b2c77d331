//! Both ends of the `PeerMedia` service: another node's WHIP and WHEP sessions, and the recordings on its disk.
//! The client of its HLS files is in `hls`.
//!
//! Recordings are read in small unary calls. With a gRPC stream, a few slow viewers would fill the flow control window
//! of the connection, which also carries bids.

use super::{client::PeerClient, hls, propagation::trace};
use auction::AuctionId;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use placement::NodeId;
use proto::shard::v1::peer_media_client::PeerMediaClient;
use proto::shard::v1::peer_media_server::PeerMedia;
use proto::shard::v1::{self as pb, select_layer_request::Limit};
use router_core::ports::{CaptureMapping, EncoderStatus, HlsRequest, LayerLimit, MediaAnswer, PortError, Streams};
use rushroom_storage::recordings::RecordingStorage;
use sfu::record::manifest::{FORMAT, Manifest};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use tracing::Instrument as _;

/// Maximum length of one read of a recording.
pub(crate) const READ_BYTES_MAX: u64 = 256 << 10;
/// Maximum size of a response. The manifest of a day's recording needs about 6 MB.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

impl PeerClient {
    fn media(&self) -> PeerMediaClient<Channel> {
        PeerMediaClient::new(self.channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    fn media_answer(&self, reply: Result<Response<pb::OfferReply>, Status>) -> Result<MediaAnswer, PortError> {
        let pb::OfferReply { session, answer } = reply.map_err(|s| self.port_error(&s))?.into_inner();
        Ok(MediaAnswer { session, sdp: answer })
    }

    /// See [`Streams::publish`].
    pub(crate) async fn publish(&self, auction: &AuctionId, offer: String) -> Result<MediaAnswer, PortError> {
        let auction = auction.into();
        let request = self.request(pb::PublishRequest { auction, offer });
        let reply = self.media().publish(trace::inject(request)).await;
        self.media_answer(reply)
    }

    /// See [`Streams::watch`].
    pub(crate) async fn watch_stream(
        &self,
        auction: &AuctionId,
        origin: Option<NodeId>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        let (auction, origin) = (auction.into(), origin.map(|node| node.0));
        let request = self.request(pb::WatchStreamRequest { auction, offer, origin });
        let reply = self.media().watch(trace::inject(request)).await;
        self.media_answer(reply)
    }

    /// See [`Streams::capture_mapping`]. The timestamp is advanced by half the round trip, so that it holds on return.
    pub(crate) async fn capture_mapping(&self, session: String) -> Option<CaptureMapping> {
        let (request, sent) = (self.request(pb::CaptureMappingRequest { session }), Instant::now());
        let reply = self.media().get_capture_mapping(request).await.ok()?.into_inner();
        let ticks = sent.elapsed().as_micros() * u128::from(reply.rate) / 2_000_000;
        Some(CaptureMapping {
            rtp: reply.rtp.wrapping_add(ticks as u32),
            rate: reply.rate,
            hop_delays_us: reply.hop_delays_us,
            is_video_paused: reply.is_video_paused,
        })
    }

    /// See [`SfuBackend::origin_streams`].
    #[erased::boxed]
    pub async fn origin_streams(&self) -> Result<Vec<String>, PortError> {
        let request = self.request(pb::ListOriginStreamsRequest {});
        let reply = self.media().list_origin_streams(request).await;
        Ok(reply.map_err(|s| self.port_error(&s))?.into_inner().streams)
    }

    /// See [`Streams::patch`].
    pub(crate) async fn patch_session(&self, session: &str, fragment: String) -> Result<Option<String>, PortError> {
        let session = session.into();
        let request = self.request(pb::PatchSessionRequest { session, fragment });
        let reply = self.media().patch_session(request).await;
        Ok(reply.map_err(|s| self.port_error(&s))?.into_inner().fragment)
    }

    /// See [`Streams::select_layer`].
    pub(crate) async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError> {
        let limit = match choice {
            LayerLimit::Best => None,
            LayerLimit::MaxHeight(height) => Some(Limit::MaxHeight(height.into())),
            LayerLimit::Layer(rid) => Some(Limit::Rid(rid)),
        };
        let session = session.into();
        let request = self.request(pb::SelectLayerRequest { session, limit });
        let reply = self.media().select_layer(request).await;
        reply.map(drop).map_err(|s| self.port_error(&s))
    }

    /// See [`Streams::end`].
    pub(crate) async fn end_session(&self, session: &str) -> Result<(), PortError> {
        let request = self.request(pb::EndSessionRequest {
            session: session.into(),
        });
        let reply = self.media().end_session(request).await;
        reply.map(drop).map_err(|s| self.port_error(&s))
    }

    /// See [`Streams::encoder_status`].
    pub(crate) async fn encoder_status(&self, auction: &AuctionId, origin: NodeId) -> Result<EncoderStatus, PortError> {
        let request = self.request(pb::GetEncoderStatusRequest {
            auction: auction.into(),
            origin: origin.0,
        });
        let reply = self.media().get_encoder_status(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?.into_inner();
        Ok(EncoderStatus {
            b_frames: reply.b_frames,
            keyframe_interval_ms: reply.keyframe_interval_ms,
            video_stalled: reply.video_stalled,
            source_lag_ms: reply.source_lag_ms,
            ignores_keyframe_requests: reply.ignores_keyframe_requests,
            delays_viewers: reply.delays_viewers,
            lacks_low_layer: reply.lacks_low_layer,
            large_packets: reply.large_packets,
            unsupported_audio: reply.unsupported_audio,
            codec_unfit_for_hls: reply.codec_unfit_for_hls,
            unwatched_layers: u8::try_from(reply.unwatched_layers).unwrap_or(0),
        })
    }

    /// See [`Streams::put_ingest_report`].
    pub(crate) async fn put_ingest_report(&self, auction: &AuctionId, report: String) {
        let auction = auction.into();
        let request = self.request(pb::PutIngestReportRequest { auction, report });
        if let Err(status) = self.media().put_ingest_report(request).await {
            tracing::debug!(%status, "an SFU did not store an ingest report");
        }
    }

    /// See [`Streams::ingest_report`].
    pub(crate) async fn ingest_report(&self, auction: &AuctionId) -> Option<(String, Duration)> {
        let auction = auction.into();
        let request = self.request(pb::GetIngestReportRequest { auction });
        let reply = self.media().get_ingest_report(request).await.ok()?.into_inner();
        Some((reply.report, Duration::from_millis(reply.age_ms)))
    }

    /// The manifests of an auction's recordings on this peer, except those in an unknown format.
    pub(crate) async fn list_recordings(&self, auction: &str) -> Result<Vec<Manifest>, PortError> {
        let request = self.request(pb::ListRecordingsRequest {
            auction: auction.into(),
        });
        let reply = self.media().list_recordings(request).await;
        let manifests = reply.map_err(|s| self.port_error(&s))?.into_inner().manifests;
        let parsed = manifests
            .iter()
            .filter_map(|json| serde_json::from_slice::<Manifest>(json).ok());
        Ok(parsed.filter(|manifest| manifest.format == FORMAT).collect())
    }

    /// Reads at most [`READ_BYTES_MAX`] bytes of a recording's file.
    pub(crate) async fn read_recording(&self, path: [String; 3], part: Range<u64>) -> Result<Bytes, PortError> {
        let ([auction, stream, name], length) = (path, part.end - part.start);
        let request = self.request(pb::ReadRecordingRequest {
            auction,
            stream,
            name,
            offset: part.start,
            length,
        });
        let reply = self.media().read_recording(request).await;
        let data = reply.map_err(|s| self.port_error(&s))?.into_inner().data;
        if data.len() as u64 != length {
            return Err(self.malformed("a recording's file is shorter than its manifest says"));
        }
        Ok(data)
    }
}

/// This node's SFU, as its peers use it.
pub trait SfuBackend: Streams {
    /// The ids of the streams that are published to this node.
    fn origin_streams(&self) -> Vec<String>;
    /// See `sfu::Media::save_hls`.
    fn save_hls(&self, timeline: pb::HlsTimeline) -> pb::SaveHlsTimelineReply;
    /// See `sfu::Media::claim_hls`.
    fn claim_hls(&self, request: &pb::ClaimHlsTimelineRequest) -> pb::ClaimHlsTimelineReply;
}

/// Serves this node's sessions and recordings to its peers.
pub struct PeerMediaService {
    /// `None` on a node without the `sfu` role.
    pub streams: Option<Arc<dyn SfuBackend>>,
    pub recordings: Option<Arc<RecordingStorage>>,
}

impl PeerMediaService {
    fn sfu(&self) -> Result<&dyn SfuBackend, Status> {
        let sfu = self.streams.as_deref();
        sfu.ok_or_else(|| Status::unavailable("this node does not have the sfu role"))
    }
}

fn parse_auction(id: &str) -> Result<AuctionId, Status> {
    AuctionId::parse(id).ok_or_else(|| Status::invalid_argument("invalid auction id"))
}

fn offer_reply(answer: Result<MediaAnswer, PortError>) -> Result<Response<pb::OfferReply>, Status> {
    let MediaAnswer { session, sdp } = answer.map_err(session_status)?;
    Ok(Response::new(pb::OfferReply { session, answer: sdp }))
}

fn session_status(error: PortError) -> Status {
    match error {
        PortError::NotFound => Status::not_found("no such session"),
        PortError::Refused(why) => Status::invalid_argument(why.to_string()),
        other => Status::unavailable(other.to_string()),
    }
}

fn store_status(error: object_store::Error) -> Status {
    match error {
        object_store::Error::NotFound { .. } => Status::not_found("no such recording"),
        other => Status::unavailable(other.to_string()),
    }
}

#[erased::boxed]
impl PeerMedia for PeerMediaService {
    async fn publish(&self, request: Request<pb::PublishRequest>) -> Result<Response<pb::OfferReply>, Status> {
        let span = trace::extract(&request, || tracing::info_span!("node.forwarded_offer"));
        let pb::PublishRequest { auction, offer } = request.into_inner();
        let (sfu, auction) = (self.sfu()?, parse_auction(&auction)?);
        offer_reply(sfu.publish(&auction, None, offer).instrument(span).await)
    }

    async fn watch(&self, request: Request<pb::WatchStreamRequest>) -> Result<Response<pb::OfferReply>, Status> {
        let span = trace::extract(&request, || tracing::info_span!("node.forwarded_offer"));
        let pb::WatchStreamRequest { auction, offer, origin } = request.into_inner();
        let (sfu, auction) = (self.sfu()?, parse_auction(&auction)?);
        offer_reply(
            sfu.watch(&auction, origin.map(NodeId), None, offer)
                .instrument(span)
                .await,
        )
    }

    async fn get_capture_mapping(
        &self,
        request: Request<pb::CaptureMappingRequest>,
    ) -> Result<Response<pb::CaptureMappingReply>, Status> {
        let mapping = self.sfu()?.capture_mapping(&request.get_ref().session);
        let mapping = mapping.ok_or_else(|| Status::not_found("no such session, or it has no video yet"))?;
        Ok(Response::new(pb::CaptureMappingReply {
            rtp: mapping.rtp,
            rate: mapping.rate,
            hop_delays_us: mapping.hop_delays_us,
            is_video_paused: mapping.is_video_paused,
        }))
    }

    async fn list_origin_streams(
        &self,
        _: Request<pb::ListOriginStreamsRequest>,
    ) -> Result<Response<pb::ListOriginStreamsReply>, Status> {
        // A node that restarted without the role has lost its streams, and the stream reaper must learn that.
        let streams = self.sfu().map(SfuBackend::origin_streams).unwrap_or_default();
        Ok(Response::new(pb::ListOriginStreamsReply { streams }))
    }

    async fn patch_session(
        &self,
        request: Request<pb::PatchSessionRequest>,
    ) -> Result<Response<pb::PatchSessionReply>, Status> {
        let pb::PatchSessionRequest { session, fragment } = request.into_inner();
        let fragment = self.sfu()?.patch(&session, fragment).await.map_err(session_status)?;
        Ok(Response::new(pb::PatchSessionReply { fragment }))
    }

    async fn select_layer(
        &self,
        request: Request<pb::SelectLayerRequest>,
    ) -> Result<Response<pb::SelectLayerReply>, Status> {
        let pb::SelectLayerRequest { session, limit } = request.into_inner();
        let choice = match limit {
            None => LayerLimit::Best,
            Some(Limit::MaxHeight(height)) => LayerLimit::MaxHeight(u16::try_from(height).unwrap_or(u16::MAX)),
            Some(Limit::Rid(rid)) => LayerLimit::Layer(rid),
        };
        self.sfu()?
            .select_layer(&session, choice)
            .await
            .map_err(session_status)?;
        Ok(Response::new(pb::SelectLayerReply {}))
    }

    async fn end_session(
        &self,
        request: Request<pb::EndSessionRequest>,
    ) -> Result<Response<pb::EndSessionReply>, Status> {
        let session = request.into_inner().session;
        self.sfu()?.end(&session).await.map_err(session_status)?;
        Ok(Response::new(pb::EndSessionReply {}))
    }

    async fn get_encoder_status(
        &self,
        request: Request<pb::GetEncoderStatusRequest>,
    ) -> Result<Response<pb::GetEncoderStatusReply>, Status> {
        let pb::GetEncoderStatusRequest { auction, origin } = request.into_inner();
        let (sfu, auction) = (self.sfu()?, parse_auction(&auction)?);
        let status = sfu.encoder_status(&auction, NodeId(origin)).await;
        let status = status.map_err(session_status)?;
        Ok(Response::new(pb::GetEncoderStatusReply {
            b_frames: status.b_frames,
            keyframe_interval_ms: status.keyframe_interval_ms,
            video_stalled: status.video_stalled,
            ignores_keyframe_requests: status.ignores_keyframe_requests,
            delays_viewers: status.delays_viewers,
            lacks_low_layer: status.lacks_low_layer,
            large_packets: status.large_packets,
            unsupported_audio: status.unsupported_audio,
            codec_unfit_for_hls: status.codec_unfit_for_hls,
            unwatched_layers: status.unwatched_layers.into(),
            source_lag_ms: status.source_lag_ms,
        }))
    }

    async fn put_ingest_report(
        &self,
        request: Request<pb::PutIngestReportRequest>,
    ) -> Result<Response<pb::PutIngestReportReply>, Status> {
        let pb::PutIngestReportRequest { auction, report } = request.into_inner();
        let (sfu, auction) = (self.sfu()?, parse_auction(&auction)?);
        sfu.put_ingest_report(&auction, report).await;
        Ok(Response::new(pb::PutIngestReportReply {}))
    }

    async fn get_ingest_report(
        &self,
        request: Request<pb::GetIngestReportRequest>,
    ) -> Result<Response<pb::GetIngestReportReply>, Status> {
        let (sfu, auction) = (self.sfu()?, parse_auction(&request.get_ref().auction)?);
        let found = sfu.ingest_report(&auction).await;
        let (report, age) = found.ok_or_else(|| Status::not_found("the auction has no ingest report"))?;
        let age_ms = age.as_millis() as u64;
        Ok(Response::new(pb::GetIngestReportReply { report, age_ms }))
    }

    async fn save_hls_timeline(
        &self,
        request: Request<pb::HlsTimeline>,
    ) -> Result<Response<pb::SaveHlsTimelineReply>, Status> {
        Ok(Response::new(self.sfu()?.save_hls(request.into_inner())))
    }

    async fn claim_hls_timeline(
        &self,
        request: Request<pb::ClaimHlsTimelineRequest>,
    ) -> Result<Response<pb::ClaimHlsTimelineReply>, Status> {
        Ok(Response::new(self.sfu()?.claim_hls(request.get_ref())))
    }

    async fn get_hls_file(
        &self,
        request: Request<pb::GetHlsFileRequest>,
    ) -> Result<Response<pb::GetHlsFileReply>, Status> {
        let pb::GetHlsFileRequest {
            auction,
            origin,
            file,
            msn,
            part,
            is_closed,
        } = request.into_inner();
        let (sfu, auction) = (self.sfu()?, parse_auction(&auction)?);
        let request = HlsRequest {
            file,
            msn,
            part,
            is_closed,
        };
        let file = sfu.hls(&auction, NodeId(origin), request).await;
        let file = file.map_err(hls::encode_error)?;
        Ok(Response::new(pb::GetHlsFileReply {
            body: file.body,
            max_age_ms: file.max_age.as_millis() as u64,
        }))
    }

    async fn list_recordings(
        &self,
        request: Request<pb::ListRecordingsRequest>,
    ) -> Result<Response<pb::ListRecordingsReply>, Status> {
        let auction = request.into_inner().auction;
        let all = match &self.recordings {
            Some(store) => store.list(&auction).await.map_err(store_status)?,
            None => Vec::new(),
        };
        let encoded = all.iter().map(|manifest| serde_json::to_vec(manifest).map(Bytes::from));
        let manifests = encoded
            .collect::<Result<_, _>>()
            .map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(pb::ListRecordingsReply { manifests }))
    }

    async fn read_recording(
        &self,
        request: Request<pb::ReadRecordingRequest>,
    ) -> Result<Response<pb::ReadRecordingReply>, Status> {
        let read = request.into_inner();
        if !(1..=READ_BYTES_MAX).contains(&read.length) {
            return Err(Status::invalid_argument(format!(
                "length must be between 1 and {READ_BYTES_MAX}"
            )));
        }
        let store = self
            .recordings
            .as_ref()
            .ok_or_else(|| Status::not_found("this node has no recordings"))?;
        let path = [read.auction.as_str(), read.stream.as_str(), read.name.as_str()];
        let part = read.offset..read.offset.saturating_add(read.length);
        let body = store.file(path, part).await.map_err(store_status)?;
        let chunks: Vec<Bytes> = body.try_collect().await?;
        Ok(Response::new(pb::ReadRecordingReply {
            data: chunks.concat().into(),
        }))
    }
}
