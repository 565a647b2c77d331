//! Tests of the RTMP listener over loopback, with a mock cluster and a relay that reports what reaches it.

mod encoder;

use self::encoder::TestEncoder;
use super::ingest::{ClaimedSource, Ingest, RelayFn};
use super::{cluster_client, listen_for_rtmp, listen_on_each};
use crate::admission::SETUP_TIMEOUT;
use crate::source::{SourceEvent, TagSource as _};
use axum::http::StatusCode;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::Duration;
use testkit::polling::wait_until;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_util::sync::CancellationToken;

/// The timestamp of a frame on which the relay panics.
const POISON_MS: u16 = 60_000;

#[derive(PartialEq, Eq, Debug)]
enum RelayEvent {
    Started,
    Frame(i64),
    Ended,
}

async fn report_frames(mut source: ClaimedSource, stop: CancellationToken, events: mpsc::Sender<RelayEvent>) {
    events.send(RelayEvent::Started).await.unwrap();
    while let Some(Ok(SourceEvent::Tag(tag))) = stop.run_until_cancelled(source.receive()).await {
        assert_ne!(tag.dts_ms, i64::from(POISON_MS), "an injected bug");
        events.send(RelayEvent::Frame(tag.dts_ms)).await.unwrap();
    }
    // A real relay ends its WHIP session here.
    tokio::task::yield_now().await;
    events.send(RelayEvent::Ended).await.unwrap();
}

/// A stream key for `room`, whose signature starts with `verdict`.
fn stream_key(room: &str, verdict: &str) -> String {
    format!("rr1.{room}.ann.17.99.{verdict:-<43}")
}

async fn check_key(body: String) -> (StatusCode, &'static str) {
    if body.contains("key=ann.17.99.valid") {
        (StatusCode::OK, r#"{"live": false}"#)
    } else {
        (StatusCode::UNAUTHORIZED, "{}")
    }
}

struct TestGateway {
    ingest: Arc<Ingest>,
    address: SocketAddr,
    events: mpsc::Receiver<RelayEvent>,
}

impl TestGateway {
    async fn start(max_streams: usize, tls: Option<TlsAcceptor>) -> TestGateway {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let cluster = cluster_client(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let routes: axum::Router = axum::Router::new().fallback(check_key);
        tokio::spawn(axum::serve(listener, routes).into_future());
        let (sender, events) = mpsc::channel(64);
        let relay: RelayFn = Box::new(move |source, _, stop| Box::pin(report_frames(source, stop, sender.clone())));
        let ingest = Ingest::new(cluster, max_streams, relay);
        let address = listen_for_rtmp(&ingest, "127.0.0.1:0".parse().unwrap(), tls).unwrap();
        TestGateway {
            ingest,
            address,
            events,
        }
    }

    async fn next_event(&mut self) -> RelayEvent {
        let event = tokio::time::timeout(Duration::from_secs(120), self.events.recv()).await;
        event.unwrap().unwrap()
    }

    async fn start_stream(&mut self, room: &str) -> TestEncoder {
        let encoder = publish(self.address, stream_key(room, "valid")).await.unwrap();
        assert_eq!(self.next_event().await, RelayEvent::Started);
        encoder
    }

    async fn assert_relays(&mut self, encoder: &mut TestEncoder, timestamp_ms: u16) {
        encoder.send_frame(timestamp_ms).await;
        assert_eq!(self.next_event().await, RelayEvent::Frame(timestamp_ms.into()));
    }

    async fn wait_for_connections(&self, count: usize) {
        wait_until("the number of connections", async || {
            self.ingest.connections.len() == count
        })
        .await;
    }
}

async fn publish(gateway: SocketAddr, name: String) -> io::Result<TestEncoder> {
    TestEncoder::connect(gateway).await?.publish(&name).await
}

/// The flood ends with a valid request, which only a gateway that parses all of it would admit.
async fn flood(gateway: SocketAddr, messages: usize) -> io::Result<TestEncoder> {
    let mut client = TestEncoder::connect(gateway).await?;
    client.send_empty_messages(messages).await?;
    client.publish(&stream_key("flood", "valid")).await
}

/// The gateway has a single thread here.
#[tokio::test]
async fn a_flood_of_empty_messages_is_cut_off_and_costs_a_stream_no_frame() {
    let mut gateway = TestGateway::start(8, None).await;
    let mut healthy = gateway.start_stream("lamp").await;
    let mut floods: JoinSet<_> = (0..100).map(|_| flood(gateway.address, 64_000)).collect();
    for frame in 0..100 {
        gateway.assert_relays(&mut healthy, frame * 33).await;
        assert!(floods.join_next().await.unwrap().unwrap().is_err());
    }
    gateway.wait_for_connections(1).await;
    // Alone, a client meets the limit on messages, and not the one on connections.
    assert!(flood(gateway.address, 1_000).await.is_err());
    assert!(flood(gateway.address, 2).await.is_ok());
}

#[tokio::test]
async fn one_of_eight_simultaneous_reconnects_takes_over() {
    let mut gateway = TestGateway::start(1, None).await;
    let mut old = gateway.start_stream("lamp").await;
    let reconnects: JoinSet<_> = (0..8)
        .map(|_| publish(gateway.address, stream_key("lamp", "valid")))
        .collect();
    let encoders = reconnects.join_all().await;
    assert!(encoders.iter().all(Result::is_ok));
    old.wait_for_disconnect().await;
    gateway.wait_for_connections(1).await;
    loop {
        assert_eq!(gateway.next_event().await, RelayEvent::Ended, "two relays overlap");
        assert_eq!(gateway.next_event().await, RelayEvent::Started);
        if gateway.events.is_empty() {
            break;
        }
    }
}

#[tokio::test]
async fn a_refused_encoder_learns_why_and_replaces_no_stream() {
    let mut gateway = TestGateway::start(1, None).await;
    let mut healthy = gateway.start_stream("lamp").await;
    for (name, reason) in [
        (stream_key("lamp", "wrong"), "code 401"),
        (stream_key("vase", "valid"), "limit of 1 streams"),
    ] {
        let response = publish(gateway.address, name).await.err().unwrap().to_string();
        assert!(response.contains(reason), "{response:?}");
    }
    gateway.assert_relays(&mut healthy, 33).await;
}

#[tokio::test]
async fn a_panic_ends_only_its_stream_and_frees_its_place() {
    let mut gateway = TestGateway::start(2, None).await;
    let mut healthy = gateway.start_stream("lamp").await;
    let mut poisoned = gateway.start_stream("vase").await;
    poisoned.send_frame(POISON_MS).await;
    poisoned.wait_for_disconnect().await;
    gateway.assert_relays(&mut healthy, 33).await;
    gateway.start_stream("bowl").await;
}

#[tokio::test]
async fn a_stalled_tls_handshake_times_out() {
    let tls = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(rustls::server::ResolvesServerCertUsingSni::new()));
    let gateway = TestGateway::start(1, Some(TlsAcceptor::from(Arc::new(tls)))).await;
    let _silent = TcpStream::connect(gateway.address).await.unwrap();
    gateway.wait_for_connections(1).await;
    tokio::time::pause();
    tokio::time::sleep(2 * SETUP_TIMEOUT).await;
    assert!(gateway.ingest.connections.is_empty());
}

/// Reports the thread that would sign a handshake.
#[derive(Debug)]
struct SigningThread(mpsc::Sender<ThreadId>);

impl ResolvesServerCert for SigningThread {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.0.try_send(std::thread::current().id()).unwrap();
        None
    }
}

#[tokio::test]
async fn a_tls_handshake_does_not_run_on_the_thread_of_the_streams() {
    let (sender, mut threads) = mpsc::channel(1);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let server = rustls::ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SigningThread(sender)));
    // Many encoders lack TLS 1.3.
    let client = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS12])
        .unwrap()
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let gateway = TestGateway::start(1, Some(TlsAcceptor::from(Arc::new(server)))).await;
    let socket = TcpStream::connect(gateway.address).await.unwrap();
    let connector = TlsConnector::from(Arc::new(client));
    assert!(
        connector
            .connect("localhost".try_into().unwrap(), socket)
            .await
            .is_err()
    );
    assert_ne!(threads.try_recv().unwrap(), std::thread::current().id());
}

#[tokio::test]
async fn closing_waits_for_the_relays_and_disconnects_every_client() {
    let mut gateway = TestGateway::start(1, None).await;
    let mut streaming = gateway.start_stream("lamp").await;
    let mut keyless = TestEncoder::connect(gateway.address).await.unwrap();
    gateway.ingest.close().await;
    assert_eq!(gateway.events.try_recv(), Ok(RelayEvent::Ended));
    streaming.wait_for_disconnect().await;
    keyless.wait_for_disconnect().await;
}

#[tokio::test]
async fn every_usable_address_gets_a_listener_and_the_first_is_required() {
    let gateway = TestGateway::start(1, None).await;
    let busy = gateway.address;
    let free = SocketAddr::new(busy.ip(), 0);
    assert!(listen_on_each(&gateway.ingest, &[busy, free], None).is_err());
    listen_on_each(&gateway.ingest, &[free, busy, free], None).unwrap();
    assert_eq!(gateway.ingest.listeners.len(), 3);
}
