//! The client of `PeerMedia.GetHlsFile`, and the encoding of its errors as gRPC statuses.
//!
//! The calls use a connection of their own. A segment can exceed the flow control window, and a bid behind it in the
//! same TCP stream would wait for all of its bytes.

use super::client::PeerClient;
use auction::AuctionId;
use placement::NodeId;
use proto::shard::v1::{self as pb, peer_media_client::PeerMediaClient};
use router_core::ports::{HlsError, HlsFile, HlsRequest};
use std::time::Duration;
use tonic::{Code, Status, transport::Channel};

/// The longest time that the origin holds a request for a part that does not exist yet.
const HOLD_MAX: Duration = Duration::from_secs(10);
/// The packager's largest file, and room for the other fields.
const RESPONSE_BYTES_MAX: usize = (8 << 20) + 1_024;

impl PeerClient {
    pub(crate) fn hls_client(&self) -> PeerMediaClient<Channel> {
        PeerMediaClient::new(self.hls_channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    /// See `Streams::hls`. Dropping the future releases the held request at the origin.
    pub(crate) async fn hls_file(
        &self,
        auction: &AuctionId,
        origin: NodeId,
        request: HlsRequest,
    ) -> Result<HlsFile, HlsError> {
        let request = pb::GetHlsFileRequest {
            auction: auction.into(),
            origin: origin.0,
            file: request.file,
            msn: request.msn,
            part: request.part,
            is_closed: request.is_closed,
        };
        let mut client = self.hls_client();
        // Unlike a gRPC deadline in tonic, this timeout also covers the response's body.
        let reply = tokio::time::timeout(HOLD_MAX + self.limits.deadline, client.get_hls_file(request)).await;
        let reply = reply.map_err(|_| HlsError::Unavailable)?;
        let reply = reply.map_err(|status| decode_error(&status))?.into_inner();
        Ok(HlsFile {
            body: reply.body,
            max_age: Duration::from_millis(reply.max_age_ms),
        })
    }
}

pub(super) fn encode_error(error: HlsError) -> Status {
    match error {
        HlsError::NotFound => Status::not_found("no such stream or file"),
        HlsError::BadRequest(why) => Status::invalid_argument(why),
        HlsError::Timeout => Status::deadline_exceeded("the stream has stalled"),
        HlsError::Busy => Status::resource_exhausted("the packager is at its limit"),
        HlsError::UnsupportedCodec(why) => Status::failed_precondition(why),
        HlsError::Unavailable => Status::unavailable("the packager is unavailable"),
    }
}

fn decode_error(status: &Status) -> HlsError {
    match status.code() {
        Code::NotFound => HlsError::NotFound,
        Code::InvalidArgument => HlsError::BadRequest(status.message().to_owned()),
        Code::DeadlineExceeded => HlsError::Timeout,
        Code::ResourceExhausted => HlsError::Busy,
        Code::FailedPrecondition => HlsError::UnsupportedCodec(status.message().to_owned()),
        _ => {
            tracing::debug!(%status, "fetching an HLS file from its origin failed");
            HlsError::Unavailable
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::{GrpcLimits, PeerMediaService, SfuBackend};
    use bytes::Bytes;
    use futures_util::StreamExt as _;
    use proto::shard::v1::peer_media_server::PeerMediaServer;
    use raft_store::{Connector, HybridClock};
    use router_core::ports::{EncoderStatus, LayerLimit, MediaAnswer, PortError, Streams};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use testkit::timing;
    use tokio::net::TcpListener;
    use tokio::sync::watch;
    use tokio_stream::wrappers::TcpListenerStream;

    const ORIGIN: NodeId = NodeId(2);
    const TEST_TIMEOUT: Duration = Duration::from_secs(20);

    fn errors() -> [HlsError; 6] {
        [
            HlsError::NotFound,
            HlsError::BadRequest("a part needs a sequence number".into()),
            HlsError::Timeout,
            HlsError::Busy,
            HlsError::UnsupportedCodec("VP8".into()),
            HlsError::Unavailable,
        ]
    }

    /// An origin whose response depends on the file's name.
    struct ScriptedSfu {
        /// Has a receiver for each request that is being held.
        held: watch::Sender<()>,
        arrived: tokio::sync::Notify,
        connections: AtomicUsize,
    }

    impl SfuBackend for ScriptedSfu {
        fn save_hls(&self, _: pb::HlsTimeline) -> pb::SaveHlsTimelineReply {
            pb::SaveHlsTimelineReply::default()
        }
        fn claim_hls(&self, _: &pb::ClaimHlsTimelineRequest) -> pb::ClaimHlsTimelineReply {
            pb::ClaimHlsTimelineReply::default()
        }
        fn origin_streams(&self) -> Vec<String> {
            Vec::new()
        }
    }

    #[erased::boxed]
    impl Streams for ScriptedSfu {
        async fn publish(&self, _: &AuctionId, _: Option<&str>, _: String) -> Result<MediaAnswer, PortError> {
            Err(PortError::NotFound)
        }
        async fn watch(
            &self,
            _: &AuctionId,
            _: Option<NodeId>,
            _: Option<&str>,
            _: String,
        ) -> Result<MediaAnswer, PortError> {
            Err(PortError::NotFound)
        }
        async fn patch(&self, _: &str, _: String) -> Result<Option<String>, PortError> {
            Err(PortError::NotFound)
        }
        async fn select_layer(&self, _: &str, _: LayerLimit) -> Result<(), PortError> {
            Err(PortError::NotFound)
        }
        async fn end(&self, _: &str) -> Result<(), PortError> {
            Err(PortError::NotFound)
        }
        async fn encoder_status(&self, _: &AuctionId, _: NodeId) -> Result<EncoderStatus, PortError> {
            Ok(EncoderStatus {
                codec_unfit_for_hls: true,
                unwatched_layers: 0b110,
                ..EncoderStatus::default()
            })
        }
        async fn hls(&self, auction: &AuctionId, _: NodeId, request: HlsRequest) -> Result<HlsFile, HlsError> {
            let HlsRequest {
                file,
                msn,
                part,
                is_closed,
            } = request;
            assert_eq!(is_closed, msn.is_some());
            let body = match file.as_str() {
                "largest" => Bytes::from(vec![7; 8 << 20]),
                "error" => return Err(errors()[msn.unwrap() as usize].clone()),
                "held" => {
                    let _held = self.held.subscribe();
                    self.arrived.notify_one();
                    std::future::pending::<Bytes>().await
                }
                _ => Bytes::from(format!("{auction} {file} {msn:?} {part:?}")),
            };
            let max_age = Duration::from_millis(1_500);
            Ok(HlsFile { body, max_age })
        }
    }

    async fn start_origin(deadline: Duration) -> (PeerClient, Arc<ScriptedSfu>) {
        let sfu = Arc::new(ScriptedSfu {
            held: watch::Sender::new(()),
            arrived: tokio::sync::Notify::new(),
            connections: AtomicUsize::new(0),
        });
        let backend: Arc<dyn SfuBackend> = sfu.clone();
        let service = PeerMediaServer::new(PeerMediaService {
            streams: Some(backend),
            recordings: None,
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, counted) = (listener.local_addr().unwrap().to_string(), sfu.clone());
        let incoming = TcpListenerStream::new(listener).inspect(move |_| {
            counted.connections.fetch_add(1, Ordering::Relaxed);
        });
        let server = tonic::transport::Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming(incoming));
        let limits = GrpcLimits {
            deadline,
            message_max: 1 << 20,
            in_flight: 1,
            clock_stale_after: Duration::ZERO,
        };
        let peer = PeerClient::new(
            ORIGIN,
            &address,
            limits,
            &Connector::default(),
            HybridClock::default(),
            crate::grpc::ClusterFence::default(),
        );
        (peer.unwrap(), sfu)
    }

    fn lamp() -> AuctionId {
        AuctionId::parse("lamp").unwrap()
    }

    async fn fetch(peer: &PeerClient, file: &str, msn: Option<u64>, part: Option<u32>) -> Result<HlsFile, HlsError> {
        let file = file.to_owned();
        let request = HlsRequest {
            file,
            msn,
            part,
            is_closed: msn.is_some(),
        };
        peer.hls_file(&lamp(), ORIGIN, request).await
    }

    #[tokio::test]
    async fn requests_files_and_errors_cross_the_wire_unchanged() {
        let (peer, _) = start_origin(timing::limit(TEST_TIMEOUT)).await;
        let playlist = fetch(&peer, "g/0.m3u8", Some(0), Some(3)).await.unwrap();
        assert_eq!(playlist.body, "lamp g/0.m3u8 Some(0) Some(3)");
        assert_eq!(playlist.max_age, Duration::from_millis(1_500));
        let index = fetch(&peer, "index.m3u8", None, None).await.unwrap();
        assert_eq!(index.body, "lamp index.m3u8 None None");
        assert_eq!(fetch(&peer, "largest", None, None).await.unwrap().body.len(), 8 << 20);
        for (index, error) in (0..).zip(errors()) {
            assert_eq!(fetch(&peer, "error", Some(index), None).await, Err(error));
        }
    }

    #[tokio::test]
    async fn video_does_not_share_the_connection_of_other_calls() {
        let (peer, sfu) = start_origin(timing::limit(TEST_TIMEOUT)).await;
        let status = peer.encoder_status(&lamp(), ORIGIN).await.unwrap();
        assert_eq!((status.codec_unfit_for_hls, status.unwatched_layers), (true, 0b110));
        assert_eq!(sfu.connections.load(Ordering::Relaxed), 1);
        for _ in 0..2 {
            fetch(&peer, "index.m3u8", None, None).await.unwrap();
            assert_eq!(sfu.connections.load(Ordering::Relaxed), 2);
        }
    }

    #[tokio::test]
    async fn a_held_request_outlasts_the_grpc_deadline_and_ends_when_its_caller_leaves() {
        let deadline = Duration::from_millis(10);
        let (peer, sfu) = start_origin(deadline).await;
        let past_the_deadline = async {
            sfu.arrived.notified().await;
            tokio::time::sleep(deadline * 5).await;
            assert_eq!(sfu.held.receiver_count(), 1);
        };
        tokio::select! {
            result = fetch(&peer, "held", None, None) => panic!("the request was not held: {result:?}"),
            () = past_the_deadline => {}
        }
        let released = tokio::time::timeout(timing::limit(TEST_TIMEOUT), sfu.held.closed()).await;
        assert!(released.is_ok(), "the origin still holds the request");
    }

    #[test]
    fn an_origin_that_fails_the_call_is_unavailable() {
        for code in [Code::Unimplemented, Code::PermissionDenied, Code::Unknown] {
            assert_eq!(decode_error(&Status::new(code, "10.0.0.2")), HlsError::Unavailable);
        }
    }
}
