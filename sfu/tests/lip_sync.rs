//! Lip sync: delaying one track on the uplink must not change its capture time in sender reports, even behind a relay.

use crate::support::{DirectSignal, Node, nodes, until};
use async_trait::async_trait;
use client::media::{MediaClientError, Publisher, PublisherOptions, Signaling, Viewer, ViewerStats};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UdpSocket;

/// Extra delay of audio on the uplink.
const AUDIO_DELAY: Duration = Duration::from_millis(80);
/// The synthetic publisher's Opus payload type.
const OPUS: u8 = 111;

/// Signaling that routes a publisher through a proxy which delays its audio RTP and RTCP.
struct DelayingSignal {
    inner: DirectSignal,
    delay: Duration,
}

#[async_trait]
impl Signaling for DelayingSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        // Strip the candidates so that the node cannot bypass the proxy.
        let candidates = |line: &&str| !line.starts_with("a=candidate");
        let sdp = sdp
            .lines()
            .filter(candidates)
            .map(|line| format!("{line}\r\n"))
            .collect();
        let (answer, session) = self.inner.offer(sdp).await?;
        let candidate = answer
            .lines()
            .find(|l| l.starts_with("a=candidate"))
            .expect("a candidate");
        let port: u16 = candidate.split(' ').nth(5).unwrap().parse().unwrap();
        let target = SocketAddr::new(self.inner.media.udp_addr().ip(), port);
        let proxy = proxy(target, self.delay).await;
        Ok((answer.replace(&port.to_string(), &proxy.port().to_string()), session))
    }

    async fn end(&self, session: &str) {
        self.inner.end(session).await;
    }
}

/// The sender SSRC of an SRTP or SRTCP packet, which is not encrypted.
fn ssrc(bytes: &[u8]) -> Option<u32> {
    let at = if is_rtcp(bytes) { 4 } else { 8 };
    let media = bytes.first().is_some_and(|first| (128..192).contains(first));
    let word = bytes.get(at..at + 4).filter(|_| media)?;
    Some(u32::from_be_bytes(word.try_into().unwrap()))
}

fn is_rtcp(bytes: &[u8]) -> bool {
    bytes.get(1).is_some_and(|second| (192..224).contains(second))
}

/// Starts a UDP proxy to `target` that delays the packets of the Opus stream.
async fn proxy(target: SocketAddr, delay: Duration) -> SocketAddr {
    let front = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a port"));
    let address = front.local_addr().expect("an address");
    tokio::spawn(async move {
        let mut backs: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
        let mut audio_ssrc = None;
        let mut buffer = vec![0; 2048];
        while let Ok((length, from)) = front.recv_from(&mut buffer).await {
            let bytes = buffer[..length].to_vec();
            if let std::collections::hash_map::Entry::Vacant(e) = backs.entry(from) {
                let back = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a port"));
                back.connect(target).await.expect("connected");
                e.insert(back.clone());
                let front = front.clone();
                tokio::spawn(async move {
                    let mut buffer = vec![0; 2048];
                    while let Ok(length) = back.recv(&mut buffer).await {
                        let _ = front.send_to(&buffer[..length], from).await;
                    }
                });
            }
            let back = backs[&from].clone();
            let stream = ssrc(&bytes);
            if stream.is_some() && !is_rtcp(&bytes) && bytes[1] & 0x7f == OPUS {
                audio_ssrc = stream;
            }
            let delay = if stream.is_some() && stream == audio_ssrc {
                delay
            } else {
                Duration::ZERO
            };
            tokio::spawn(async move {
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                let _ = back.send(&bytes).await;
            });
        }
    });
    address
}

fn publish(node: &Node, delay: Duration) -> Publisher {
    let inner = node.whip("lamp");
    Publisher::start(PublisherOptions::default(), Arc::new(DelayingSignal { inner, delay })).unwrap()
}

/// How many milliseconds later audio arrives than the video captured with it, according to the sender reports.
fn skew_ms(seen: &ViewerStats) -> Option<i64> {
    Some((seen.audio_late_us? - seen.video_late_us?) / 1_000)
}

/// Waits until the reported skew is within 25 ms of `expect`.
async fn await_skew(viewer: &Viewer, expect: i64) {
    until(viewer, &format!("a reported skew of {expect} ms"), |seen| {
        skew_ms(seen).is_some_and(|skew_ms| (skew_ms - expect).abs() <= 25)
    })
    .await;
}

/// Asserts that sender reports at the origin and at a relay reveal the audio delay, so that a player can compensate.
async fn check(delay: Duration) {
    let mut nodes = nodes(&["east", "west"]).await;
    let publisher = publish(&nodes[0], delay);
    nodes[0].up().await;
    let viewers = [nodes[0].view("lamp", 1), nodes[1].view("lamp", 1)];
    for viewer in &viewers {
        await_skew(viewer, delay.as_millis() as i64).await;
    }
    for viewer in viewers {
        viewer.stop().await;
    }
    publisher.stop().await;
    for node in &nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undelayed_audio_and_video_are_in_sync() {
    check(Duration::ZERO).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_audio_keeps_its_capture_time() {
    check(AUDIO_DELAY).await;
}
