//! Operations through a `PeerClient`, to a server on a real socket.

use super::{Dispatch, ResultStream, handle, serve};
use crate::grpc::{Clocked, GrpcLimits, PeerClient, server::to_status};
use admission::{Class, Controller, Work};
use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all},
    stream::BoxStream,
};
use placement::{NodeId, ShardId};
use proto::shard::v1::{
    self as pb,
    commerce_server::{Commerce, CommerceServer},
};
use raft_store::{Connector, HybridClock};
use router_core::ports::{PortError, Refusal};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{net::TcpListener, sync::Notify};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};

/// Returns each operation as its result, except for a few that it obeys.
#[derive(Clone)]
struct Echo {
    admission: Controller,
    clock: HybridClock,
    unary_calls: Arc<AtomicUsize>,
    disconnect: Arc<Notify>,
}

impl Dispatch for Echo {
    fn dispatch(&self, _: &str, request: Bytes) -> Option<BoxFuture<'_, Result<Bytes, Status>>> {
        Some(handle(request, |request| self.run_operation(request)))
    }
}

#[erased::boxed]
impl Commerce for Echo {
    type CallsStream = BoxStream<'static, Result<pb::CallResultBatch, Status>>;

    async fn calls(
        &self,
        mut request: Request<Streaming<pb::CallBatch>>,
    ) -> Result<Response<Self::CallsStream>, Status> {
        request.extensions_mut().insert(self.admission.clone());
        let results: ResultStream = serve(Arc::new(self.clone()), request);
        let disconnect = self.disconnect.clone();
        Ok(Response::new(
            results.take_until(async move { disconnect.notified().await }).boxed(),
        ))
    }

    async fn run_operation(
        &self,
        request: Request<pb::OperationRequest>,
    ) -> Result<Response<pb::OperationReply>, Status> {
        self.unary_calls
            .fetch_add(usize::from(!request.metadata().is_empty()), Relaxed);
        let mut result = request.into_inner().operation;
        match &result[..] {
            b"redirect" => return Err(to_status(PortError::NotLeader { hint: Some(NodeId(3)) })),
            b"tick" => self.clock.observe(self.clock.latest() + 1),
            b"waited" => result = admission::work::waited().as_millis().to_string().into(),
            b"hang" => std::future::pending().await,
            _ => {}
        }
        Ok(Response::new(pb::OperationReply { result }))
    }
}

async fn start() -> (PeerClient, HybridClock, Echo) {
    let echo = Echo {
        admission: Controller::new(1),
        clock: HybridClock::default(),
        unary_calls: Arc::default(),
        disconnect: Arc::default(),
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let service = Clocked::server(CommerceServer::new(echo.clone()), echo.clock.clone());
    let server = tonic::transport::Server::builder().add_service(service);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let limits = GrpcLimits {
        deadline: Duration::from_secs(3_600),
        message_max: 1 << 20,
        in_flight: 16,
        clock_stale_after: Duration::from_secs(1),
    };
    let clock = HybridClock::default();
    let peer = PeerClient::new(
        NodeId(2),
        &address,
        limits,
        &Connector::default(),
        clock.clone(),
        crate::grpc::ClusterFence::default(),
    );
    (peer.unwrap(), clock, echo)
}

async fn call(peer: &PeerClient, operation: impl Into<Bytes>) -> Result<Bytes, PortError> {
    peer.run_operation(ShardId(1), operation.into()).await
}

#[tokio::test]
async fn only_large_calls_are_unary() {
    let (peer, _, echo) = start().await;
    let results = join_all((0..100).map(|n| call(&peer, n.to_string()))).await;
    for (n, result) in results.into_iter().enumerate() {
        assert_eq!(result.unwrap(), n.to_string());
    }
    assert_eq!(call(&peer, vec![0_u8; 1 << 19]).await.unwrap().len(), 1 << 19);
    let redirect = call(&peer, "redirect").await;
    assert!(matches!(redirect, Err(PortError::NotLeader { hint: Some(NodeId(3)) })));
    assert_eq!(echo.unary_calls.load(Relaxed), 1);
}

#[tokio::test]
async fn a_slow_call_delays_no_other_and_fails_with_its_stream() {
    let (peer, _, echo) = start().await;
    let other = async {
        call(&peer, "quick").await.unwrap();
        echo.disconnect.notify_one();
    };
    let (slow, ()) = tokio::join!(call(&peer, "hang"), other);
    assert!(matches!(slow, Err(PortError::Unreachable(2))));
    assert_eq!(call(&peer, "again").await.unwrap(), "again");
}

#[tokio::test]
async fn a_call_carries_the_clock_its_class_and_its_deadline() {
    let (peer, clock, echo) = start().await;
    call(&peer, "open").await.unwrap();
    clock.observe(1_000);
    call(&peer, "tick").await.unwrap();
    assert_eq!(clock.latest(), 1_001);

    let deadline = tokio::time::Instant::now() + Duration::from_millis(50);
    let (expired, _) = Work::new(Class::Order, Some(deadline)).run(call(&peer, "hang")).await;
    assert!(matches!(expired, Err(PortError::Unreachable(2))));
    // The expired call gives up the only slot.
    let _slot = echo.admission.admit_remote(Class::Order).await.unwrap();
    let (refused, busy) = Work::new(Class::Order, None).run(call(&peer, "request")).await;
    assert!(matches!(refused, Err(PortError::Refused(Refusal::Overloaded))) && busy.is_some());
    assert_eq!(call(&peer, "job").await.unwrap(), "job");
}

#[tokio::test]
async fn a_streamed_call_carries_an_orders_wait() {
    let (peer, ..) = start().await;
    call(&peer, "open").await.unwrap();
    let order = Work::new(Class::Order, None).having_waited(Duration::from_millis(1_200));
    let (waited_ms, _) = order.run(call(&peer, "waited")).await;
    let waited_ms: u64 = std::str::from_utf8(&waited_ms.unwrap()).unwrap().parse().unwrap();
    assert!(waited_ms >= 1_200, "{waited_ms}");
}
