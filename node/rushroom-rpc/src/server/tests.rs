//! Tests the server over real sockets: which runtime serves a call, and which calls are refused or dropped.

use super::{ServerOptions, calls::parse_timeout, serve};
use crate::grpc::propagation::priority;
use admission::{Class, Controller, Work, work};
use futures_util::future::BoxFuture;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tonic::codegen::http;
use tonic::service::RoutesBuilder;
use tonic::transport::Channel;
use tonic::{Code, Status, body::Body, server::NamedService};
use tower::ServiceExt as _;

const RAFT: &str = "rushroom.raft.v1.Raft";
const SHARDS: &str = "rushroom.shard.v1.Shards";

/// Responds with the name of its thread and the time left for the call.
#[derive(Clone)]
struct Probe<const IS_RAFT: bool>(mpsc::Sender<()>);

impl<const IS_RAFT: bool> NamedService for Probe<IS_RAFT> {
    const NAME: &'static str = if IS_RAFT { RAFT } else { SHARDS };
}

impl<const IS_RAFT: bool> tower::Service<http::Request<Body>> for Probe<IS_RAFT> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: http::Request<Body>) -> Self::Future {
        let ran = self.0.clone();
        Box::pin(async move {
            ran.send(()).unwrap();
            let thread = std::thread::current().name().unwrap().to_owned();
            let left_s = work::time_left().map_or(0, |left| left.as_secs());
            Ok(Status::aborted(format!("{thread} {left_s}")).into_http())
        })
    }
}

struct Node {
    general: Runtime,
    consensus: Runtime,
    client: Runtime,
    address: SocketAddr,
    admission: Controller,
    /// One item for each call that reached a service.
    handled: mpsc::Receiver<()>,
    _stop: oneshot::Sender<()>,
}

impl Node {
    fn start() -> Node {
        let [general, consensus, client] = ["general", "consensus", "client"].map(|name| {
            let mut builder = Builder::new_multi_thread();
            builder
                .worker_threads(1)
                .thread_name(name)
                .enable_all()
                .build()
                .unwrap()
        });
        let (admission, (ran, handled)) = (Controller::new(1), mpsc::channel());
        let mut routes = RoutesBuilder::default();
        routes
            .add_service(Probe::<true>(ran.clone()))
            .add_service(Probe::<false>(ran));
        let options = ServerOptions {
            node: placement::NodeId(4),
            tls: None,
            consensus: consensus.handle().clone(),
            admission: admission.clone(),
        };
        let (address, stop) = general.block_on(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            (
                listener.local_addr().unwrap(),
                serve(routes, listener, options).unwrap(),
            )
        });
        Node {
            general,
            consensus,
            client,
            address,
            admission,
            handled,
            _stop: stop,
        }
    }

    fn connect(&self) -> Channel {
        let _entered = self.client.enter();
        Channel::from_shared(format!("http://{}", self.address))
            .unwrap()
            .connect_lazy()
    }
}

/// Calls a service on behalf of the current request, if there is one.
async fn call(channel: &Channel, service: &str) -> Status {
    let (metadata, ..) = priority::request((), Duration::from_secs(60)).into_parts();
    let mut request = http::Request::post(format!("/{service}/Call"))
        .body(Body::empty())
        .unwrap();
    *request.headers_mut() = metadata.into_headers();
    match channel.clone().oneshot(request).await {
        Ok(response) => Status::from_header_map(response.headers()).unwrap(),
        Err(error) => Status::from_error(error.into()),
    }
}

/// Occupies a runtime's only thread until the result is dropped.
fn block(runtime: &Runtime) -> mpsc::Sender<()> {
    let (unblock, blocked) = mpsc::channel();
    let barrier = Arc::new(std::sync::Barrier::new(2));
    let started = barrier.clone();
    runtime.spawn(async move {
        started.wait();
        let _ = blocked.recv();
    });
    barrier.wait();
    unblock
}

#[test]
fn raft_is_served_while_the_general_runtime_is_blocked() {
    let node = Node::start();
    let _blocked = block(&node.general);
    let status = node.client.block_on(call(&node.connect(), RAFT));
    assert_eq!(status.message(), "consensus 0");
}

#[test]
fn other_connections_leave_the_consensus_runtime_with_their_sockets() {
    let node = Node::start();
    let channel = node.connect();
    assert_eq!(node.client.block_on(call(&channel, SHARDS)).message(), "general 0");
    let _blocked = block(&node.consensus);
    assert_eq!(node.client.block_on(call(&channel, SHARDS)).message(), "general 0");
}

#[test]
fn a_call_carries_its_requests_deadline_and_is_refused_only_before_a_write() {
    let node = Node::start();
    let channel = node.connect();
    let call_within = |time: Duration, has_written: bool| {
        node.client.block_on(async {
            let request = async {
                if has_written {
                    work::stop_shedding();
                }
                let status = call(&channel, SHARDS).await;
                priority::note_refusal(&status);
                status
            };
            let deadline = tokio::time::Instant::now() + time;
            Work::new(Class::Order, Some(deadline)).run(request).await
        })
    };
    let long = Duration::from_secs(30);
    let (status, _) = call_within(long, false);
    let left_s: u64 = status.message().strip_prefix("general ").unwrap().parse().unwrap();
    assert!((1..30).contains(&left_s), "{left_s}");

    let held = node.client.block_on(node.admission.admit_remote(Class::Read)).unwrap();
    let (status, refusal) = call_within(Duration::from_millis(20), false);
    assert_eq!((status.code(), refusal), (Code::Cancelled, None));
    let (status, refusal) = call_within(long, false);
    assert!(
        status.code() == Code::ResourceExhausted && refusal.is_some(),
        "{status}"
    );
    assert_eq!(call_within(long, true).0.code(), Code::Aborted);
    drop(held);
    assert_eq!(call_within(long, false).0.code(), Code::Aborted);
    assert_eq!(node.handled.try_iter().count(), 3, "an expired or refused call ran");
}

#[test]
fn a_call_for_another_node_reaches_no_service() {
    let node = Node::start();
    let endpoint = Channel::from_shared(format!("http://{}", node.address)).unwrap();
    let channels_to = |id: u64| {
        [
            rushroom_tls::channel(None, Some(id), &endpoint),
            rushroom_tls::member_channel(None, id, &endpoint, None, Box::new(|| true)),
        ]
    };
    node.client.block_on(async {
        for service in [RAFT, SHARDS] {
            for channel in channels_to(3) {
                let status = call(&channel, service).await;
                assert_eq!(status.code(), Code::Unavailable);
                assert_eq!(status.message(), "[wrong_node] node 4 has the address of node 3");
            }
            assert_eq!(node.handled.try_iter().count(), 0);
            // An operator names no node.
            for channel in channels_to(4).into_iter().chain([endpoint.connect_lazy()]) {
                assert_eq!(call(&channel, service).await.code(), Code::Aborted);
            }
            assert_eq!(node.handled.try_iter().count(), 3);
        }
    });
}

#[test]
fn a_call_from_a_release_before_0_6_0_reaches_no_service() {
    let node = Node::start();
    let endpoint = Channel::from_shared(format!("http://{}", node.address)).unwrap();
    let channel_of = |user_agent| endpoint.clone().user_agent(user_agent).unwrap().connect_lazy();
    node.client.block_on(async {
        for service in [RAFT, SHARDS] {
            // What 0.5.0 sends to a member and to a seed address.
            for user_agent in ["rushroom-to/4 tonic/0.14.9", "tonic/0.14.9"] {
                let status = call(&channel_of(user_agent), service).await;
                assert_eq!(status.code(), Code::InvalidArgument);
                assert!(status.message().starts_with("[too_old]"), "{status}");
                assert!(status.message().contains("to 0.6.0 first"), "{status}");
            }
            assert_eq!(node.handled.try_iter().count(), 0);
            let of_0_6_0 = channel_of("rushroom-to/4 tonic/0.14.11");
            assert_eq!(call(&of_0_6_0, service).await.code(), Code::Aborted);
            assert_eq!(node.handled.try_iter().count(), 1);
        }
    });
}

#[test]
fn timeouts_follow_the_grpc_grammar() {
    for (text, micros) in [
        ("2S", 2_000_000),
        ("1999873u", 1_999_873),
        ("5m", 5_000),
        ("1H", 3_600_000_000),
    ] {
        assert_eq!(parse_timeout(text), Some(Duration::from_micros(micros)));
    }
    for text in ["", "S", "1", "1s", "-1S", "123456789S", "1é"] {
        assert_eq!(parse_timeout(text), None, "{text}");
    }
}
