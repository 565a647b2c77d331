//! A fake peer that exposes each incoming frame and responds when the test says so.
//!
//! Batching can be tested without timing. Tests run on one thread, so all calls made before an await are queued before
//! the link task runs.
//!
//! Node heartbeats and snapshots are not implemented.

use super::PeerConnections;
use crate::config::RaftOptions;
use futures_util::{StreamExt, stream::BoxStream};
use placement::NodeId;
use proto::raft::v1::{
    self as pb,
    raft_server::{Raft, RaftServer},
};
use std::time::Duration;
use tokio::{net::TcpListener, sync::mpsc};
use tokio_stream::wrappers::{TcpListenerStream, UnboundedReceiverStream};
use tonic::{Request, Response, Status, Streaming};

/// A timeout that only catches hangs.
pub(crate) const HANG_TIMEOUT: Duration = Duration::from_secs(30);

type ResponseStream = BoxStream<'static, Result<pb::Responses, Status>>;

/// One incoming message, and the sender for its responses.
pub(crate) struct Frame {
    pub(crate) requests: Vec<pb::Request>,
    back: mpsc::UnboundedSender<Result<pb::Responses, Status>>,
}

impl Frame {
    /// Sends `responses` as one message on the frame's stream.
    pub(crate) fn respond(&self, responses: Vec<pb::Response>) {
        let sent = self.back.send(Ok(pb::Responses { responses }));
        assert!(sent.is_ok(), "the stream has ended");
    }
}

/// The frames that a fake peer received.
pub(crate) struct Frames(mpsc::UnboundedReceiver<Frame>);

impl Frames {
    /// Waits for the next frame.
    pub(crate) async fn next(&mut self) -> Frame {
        tokio::time::timeout(HANG_TIMEOUT, self.0.recv())
            .await
            .unwrap()
            .unwrap()
    }
}

/// Options with timeouts so long that no call expires.
pub(crate) fn options_without_timeouts() -> RaftOptions {
    RaftOptions {
        rpc_timeout: HANG_TIMEOUT,
        append_timeout: HANG_TIMEOUT,
        ..RaftOptions::default()
    }
}

/// Starts a fake peer on loopback, and registers it in `peers` as `node`.
pub(crate) async fn listen(peers: &PeerConnections, node: NodeId) -> Frames {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    peers.set_addresses([(node, listener.local_addr().unwrap().to_string())]);
    let (tx, rx) = mpsc::unbounded_channel();
    let server = tonic::transport::Server::builder().add_service(RaftServer::new(FakePeer(tx)));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    Frames(rx)
}

struct FakePeer(mpsc::UnboundedSender<Frame>);

impl FakePeer {
    fn serve(&self, requests: Request<Streaming<pb::Requests>>) -> Response<ResponseStream> {
        let (frames, mut requests) = (self.0.clone(), requests.into_inner());
        let (back, responses) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok(Some(message)) = requests.message().await {
                let (requests, back) = (message.requests, back.clone());
                // The receiver is dropped when the test ends.
                if frames.send(Frame { requests, back }).is_err() {
                    return;
                }
            }
        });
        Response::new(UnboundedReceiverStream::new(responses).boxed())
    }
}

#[erased::boxed]
impl Raft for FakePeer {
    type ControlStream = ResponseStream;
    type AppendStream = ResponseStream;
    type TreeSnapshotStream = BoxStream<'static, Result<pb::TreeSnapshotResponse, Status>>;
    type ReadColdRecordStream = BoxStream<'static, Result<pb::ColdRecordPart, Status>>;

    async fn control(&self, requests: Request<Streaming<pb::Requests>>) -> Result<Response<ResponseStream>, Status> {
        Ok(self.serve(requests))
    }

    async fn append(&self, requests: Request<Streaming<pb::Requests>>) -> Result<Response<ResponseStream>, Status> {
        Ok(self.serve(requests))
    }

    async fn snapshot(&self, _: Request<Streaming<pb::SnapshotChunk>>) -> Result<Response<pb::SnapshotReply>, Status> {
        Err(Status::unimplemented("no snapshots here"))
    }

    async fn tree_snapshot(
        &self,
        _: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Result<Response<Self::TreeSnapshotStream>, Status> {
        Err(Status::unimplemented("no snapshots here"))
    }

    async fn snapshot_have(&self, _: Request<pb::SnapshotHead>) -> Result<Response<pb::SnapshotProgress>, Status> {
        Err(Status::unimplemented("no snapshots here"))
    }

    async fn get_positions(&self, _: Request<pb::PositionsRequest>) -> Result<Response<pb::PositionsReply>, Status> {
        Err(Status::unimplemented("the fake peer has no replicas"))
    }

    async fn report_data_loss(&self, _: Request<pb::DataLossReport>) -> Result<Response<pb::Blank>, Status> {
        Err(Status::unimplemented("the fake peer has no replicas"))
    }

    async fn check_history(&self, _: Request<pb::HistoryRequest>) -> Result<Response<pb::HistoryReply>, Status> {
        Err(Status::unimplemented("the fake peer has no replicas"))
    }

    async fn read_range(&self, _: Request<pb::RangeRequest>) -> Result<Response<pb::RangePage>, Status> {
        Err(Status::unimplemented("the fake peer has no replicas"))
    }

    async fn read_cold_record(
        &self,
        _: Request<pb::ColdRecordRequest>,
    ) -> Result<Response<Self::ReadColdRecordStream>, Status> {
        Err(Status::unimplemented("the fake peer has no replicas"))
    }

    async fn request_snapshot(&self, _: Request<pb::SnapshotRequest>) -> Result<Response<pb::Blank>, Status> {
        Err(Status::unimplemented("no snapshots here"))
    }

    async fn pulse(
        &self,
        _: Request<Streaming<pb::NodeHeartbeat>>,
    ) -> Result<Response<pb::HeartbeatStreamEnd>, Status> {
        Err(Status::unimplemented("the fake peer takes no heartbeats"))
    }
}
