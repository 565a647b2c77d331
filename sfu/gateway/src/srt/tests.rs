//! The listener between a mock cluster and a real caller: Debian's ffmpeg, which has libsrt.

use super::authorizer::SrtPublisher;
use super::packet::{CONCLUSION, Field, Handshake};
use super::*;
use crate::admission::Admission;
use crate::cluster::Cluster;
use crate::flv::{TagRole, TrackKind};
use crate::source::{SourceEvent, TagSource};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/srt-b-frames.m2t");
const PASSPHRASE: &str = "test-only-passphrase";

struct TestGateway {
    listener: SrtListener,
    /// Requests that wait for the test's response.
    key_checks: mpsc::Receiver<TcpStream>,
}

impl TestGateway {
    async fn start(passphrase: Option<&str>) -> Self {
        Self::start_on(([127, 0, 0, 1], 0).into(), passphrase).await
    }

    async fn start_on(address: SocketAddr, passphrase: Option<&str>) -> Self {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let mock = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let cluster = Cluster::new(&format!("http://{}", mock.local_addr().unwrap()), http);
        let (sender, key_checks) = mpsc::channel(16);
        tokio::spawn(async move {
            while let Ok((mut request, _)) = mock.accept().await {
                while request.read_u8().await.unwrap() != b'}' {}
                sender.send(request).await.unwrap();
            }
        });
        let options = SrtOptions {
            address,
            passphrase: passphrase.map(str::to_owned),
            latency: DEFAULT_LATENCY,
        };
        let listener = SrtListener::bind(options, cluster, Admission::new()).await.unwrap();
        Self { listener, key_checks }
    }

    async fn admit(&mut self) -> SrtPublisher {
        respond(eventually(self.key_checks.recv()).await.unwrap(), 200).await;
        eventually(self.listener.accept()).await.unwrap()
    }

    async fn close(self) {
        assert!(self.key_checks.is_empty(), "an unexpected key check");
        eventually(self.listener.close()).await;
    }
}

async fn eventually<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.unwrap()
}

async fn respond(mut request: TcpStream, status: u16) {
    let body = r#"{"live": false}"#;
    let response = format!("HTTP/1.1 {status} Mock\r\nconnection: close\r\n\r\n{body}");
    request.write_all(response.as_bytes()).await.unwrap();
}

fn publish(address: SocketAddr, options: &str) -> Child {
    let signature = "s".repeat(43);
    Command::new("/usr/bin/ffmpeg")
        .args("-nostdin -v error -re -stream_loop -1 -i".split(' '))
        .args([SAMPLE, "-c", "copy", "-f", "mpegts"])
        .arg(format!(
            "srt://{address}?streamid=rr1.lot-1.ann.17.99.{signature}&connect_timeout=60000{options}"
        ))
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

async fn assert_rejected(caller: Child) {
    let log = String::from_utf8(eventually(caller.wait_with_output()).await.unwrap().stderr).unwrap();
    assert!(log.contains("Connection to srt://"), "{log}");
}

/// Returns whether a video frame arrived before any damage.
async fn next_is_intact(publisher: &mut SrtPublisher) -> bool {
    loop {
        match eventually(publisher.connection.receive()).await.unwrap() {
            SourceEvent::Damage(_) => return false,
            SourceEvent::Tag(tag) if tag.kind == TrackKind::Video && tag.role() == TagRole::Frame => return true,
            SourceEvent::Tag(_) => {}
        }
    }
}

/// A proxy for one caller. `drops` gets each datagram, and whether the gateway sent it.
async fn lossy_link(gateway: SocketAddr, mut drops: impl FnMut(&[u8], bool) -> bool + Send + 'static) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let caller = socket.peek_sender().await.unwrap();
        let mut buffer = [0; 1_500];
        while let Ok((length, source)) = socket.recv_from(&mut buffer).await {
            if !drops(&buffer[..length], source == gateway) {
                let target = if source == gateway { caller } else { gateway };
                socket.send_to(&buffer[..length], target).await.unwrap();
            }
        }
    });
    address
}

/// The message number of a data packet. Its retransmissions have the same one.
fn message_number(datagram: &[u8]) -> Option<u16> {
    (datagram[0] < 0x80).then(|| u16::from_be_bytes([datagram[6], datagram[7]]))
}

#[tokio::test]
async fn a_stream_flows_during_a_key_check_that_ends_in_a_rejected_handshake() {
    let mut gateway = TestGateway::start(None).await;
    let mut seller = publish(gateway.listener.address, "");
    let mut publisher = gateway.admit().await;
    assert_eq!(publisher.stream.room(), "lot-1");
    assert!(publisher.peer.ip().is_loopback());
    assert_eq!(publisher.connection.transport_delay(), DEFAULT_LATENCY);

    let stranger = publish(gateway.listener.address, "");
    let pending = eventually(gateway.key_checks.recv()).await.unwrap();
    for _ in 0..15 {
        assert!(next_is_intact(&mut publisher).await);
    }
    respond(pending, 401).await;
    assert_rejected(stranger).await;

    drop(publisher);
    assert!(!eventually(seller.wait()).await.unwrap().success());
    gateway.close().await;
}

#[tokio::test]
async fn a_wildcard_listener_responds_from_the_address_that_was_called() {
    for wildcard in ["0.0.0.0:0", "[::]:0"] {
        let mut gateway = TestGateway::start_on(wildcard.parse().unwrap(), None).await;
        let _seller = publish(([127, 0, 0, 5], gateway.listener.address.port()).into(), "");
        assert!(next_is_intact(&mut gateway.admit().await).await);
        gateway.close().await;
    }
}

#[tokio::test]
async fn only_the_right_passphrase_leads_to_a_key_check() {
    let mut gateway = TestGateway::start(Some(PASSPHRASE)).await;
    for options in ["", "&passphrase=another-passphrase"] {
        assert_rejected(publish(gateway.listener.address, options)).await;
        assert!(gateway.key_checks.is_empty());
    }
    for key_bytes in [16, 24, 32] {
        let _seller = publish(
            gateway.listener.address,
            &format!("&passphrase={PASSPHRASE}&pbkeylen={key_bytes}"),
        );
        assert!(next_is_intact(&mut gateway.admit().await).await);
    }
    gateway.close().await;
}

#[tokio::test]
async fn a_lost_handshake_response_and_lost_media_are_retransmitted() {
    let mut gateway = TestGateway::start(None).await;
    let mut has_lost_response = false;
    let link = lossy_link(gateway.listener.address, move |datagram, from_gateway| {
        if from_gateway && Handshake::parse(datagram).is_some_and(|response| response.get(Field::Type) == CONCLUSION) {
            return !std::mem::replace(&mut has_lost_response, true);
        }
        let is_retransmission = datagram[4] & 4 != 0;
        matches!(message_number(datagram), Some(2 | 5 | 6)) && !is_retransmission
    });
    let _seller = publish(link.await, "&latency=4000000");
    let mut publisher = gateway.admit().await;
    assert_eq!(publisher.connection.transport_delay(), Duration::from_secs(4));
    for _ in 0..10 {
        assert!(next_is_intact(&mut publisher).await);
    }
    gateway.close().await;
}

#[tokio::test]
async fn unrecovered_loss_is_reported_and_the_stream_continues_until_the_listener_closes() {
    let mut gateway = TestGateway::start(None).await;
    let link = lossy_link(gateway.listener.address, |datagram, _| {
        matches!(message_number(datagram), Some(5..8))
    });
    let _seller = publish(link.await, "");
    let mut publisher = gateway.admit().await;
    eventually(async { while next_is_intact(&mut publisher).await {} }).await;
    eventually(async { while !next_is_intact(&mut publisher).await {} }).await;
    gateway.close().await;
    let end = loop {
        if let Err(error) = publisher.connection.receive().await {
            break error;
        }
    };
    assert_eq!(end.kind(), ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn settings_that_libsrt_rejects_fail_the_handshake() {
    let mut gateway = TestGateway::start(None).await;
    let caller = publish(gateway.listener.address, "&transtype=file");
    respond(eventually(gateway.key_checks.recv()).await.unwrap(), 200).await;
    assert_rejected(caller).await;
    gateway.close().await;
}

#[tokio::test]
async fn a_killed_receiver_ends_only_its_own_stream() {
    let mut gateway = TestGateway::start(None).await;
    let mut seller = publish(gateway.listener.address, "");
    let mut killed = gateway.admit().await;
    let _other_seller = publish(gateway.listener.address, "");
    let mut other = gateway.admit().await;
    assert!(next_is_intact(&mut killed).await);

    let end = end_after_signal(&mut killed.connection, "KILL").await;
    assert!(end.to_string().contains("SIGKILL"), "{end}");
    assert!(!eventually(seller.wait()).await.unwrap().success());

    let _reconnected = publish(gateway.listener.address, "");
    assert!(next_is_intact(&mut gateway.admit().await).await);
    // Frames that were queued before the kill prove nothing.
    eventually(async {
        while let Ok(event) = tokio::time::timeout(Duration::from_millis(15), other.connection.receive()).await {
            event.unwrap();
        }
    })
    .await;
    for _ in 0..15 {
        assert!(next_is_intact(&mut other).await);
    }
    gateway.close().await;
}

#[tokio::test]
async fn a_receiver_that_hangs_disconnects_its_encoder() {
    let mut gateway = TestGateway::start(None).await;
    let mut seller = publish(gateway.listener.address, "");
    let mut stream = gateway.admit().await;
    assert!(next_is_intact(&mut stream).await);
    let end = end_after_signal(&mut stream.connection, "STOP").await;
    assert!(end.to_string().contains("does not respond"), "{end}");
    assert!(!eventually(seller.wait()).await.unwrap().success());
}

/// Signals a connection's receiver, and returns the error with which the connection ends.
async fn end_after_signal(connection: &mut super::connection::SrtConnection, signal: &str) -> std::io::Error {
    let kill = format!("kill -{signal} {}", connection.receiver_id);
    let status = Command::new("/bin/sh").args(["-c", &kill]).status().await.unwrap();
    assert!(status.success());
    loop {
        if let Err(error) = eventually(connection.receive()).await {
            return error;
        }
    }
}
