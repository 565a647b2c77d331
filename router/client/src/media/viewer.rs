//! A WHEP viewer that counts packets, complete frames and losses. Its statistics are a watch channel, so callers can
//! wait for frames instead of sleeping.

use super::connect::{Connection, backoff, failed};
use super::reports::{DelayEstimator, SenderReports};
use super::vp8::Frames;
use super::{MediaClientError, OnFrame, Signaling};
use rtc::rtp_transceiver::rtp_sender::RtpCodecKind;
use rtc::rtp_transceiver::{RTCRtpTransceiverDirection, RTCRtpTransceiverInit};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use webrtc::media_stream::track_remote::{TrackRemote, TrackRemoteEvent};

/// The node counts as dead after this long without data, as in the web client.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Configuration of a [`Viewer`].
#[derive(Clone, Debug)]
pub struct ViewerOptions {
    /// Local address to bind to.
    pub bind: IpAddr,
    /// Called for each completed frame.
    pub on_picture: Option<OnFrame>,
}

impl Default for ViewerOptions {
    fn default() -> ViewerOptions {
        ViewerOptions {
            bind: IpAddr::V4(Ipv4Addr::LOCALHOST),
            on_picture: None,
        }
    }
}

/// A viewer's statistics, accumulated over all its connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewerStats {
    /// Whether a connection is open.
    pub connected: bool,
    /// Connections so far.
    pub connections: u64,
    /// Video packets.
    pub packets: u64,
    /// Audio packets.
    pub audio_packets: u64,
    /// Complete frames.
    pub frames: u64,
    /// Keyframes among them.
    pub keyframes: u64,
    /// Video packets that are missing and were not recovered by retransmission.
    pub missing: u64,
    /// PictureID of the latest complete frame.
    pub picture: Option<u16>,
    /// Time from the offer until the latest connection opened.
    pub opened_after: Option<Duration>,
    /// Time from the offer until the latest connection's first complete frame.
    pub first_frame_after: Option<Duration>,
    /// Video delay according to sender reports: the minimum over the last 50 packets. Its zero is arbitrary, so only
    /// the difference from `audio_late_us` (the A/V skew) is meaningful.
    pub video_late_us: Option<i64>,
    /// The same for audio.
    pub audio_late_us: Option<i64>,
}

/// A running viewer.
pub struct Viewer {
    stop: CancellationToken,
    seen: watch::Receiver<ViewerStats>,
    task: tokio::task::JoinHandle<()>,
}

impl Viewer {
    /// Starts a viewer that reconnects until it is stopped.
    pub fn start(options: ViewerOptions, signal: Arc<dyn Signaling>) -> Viewer {
        let stop = CancellationToken::new();
        let (out, seen) = watch::channel(ViewerStats::default());
        let run = ViewerTask {
            options,
            signal,
            seen: Arc::new(out),
            stop: stop.clone(),
        };
        Viewer {
            stop,
            seen,
            task: tokio::spawn(run.reconnect_loop()),
        }
    }

    /// Watches the viewer's statistics.
    pub fn seen(&self) -> watch::Receiver<ViewerStats> {
        self.seen.clone()
    }

    /// Ends the session and waits for that to finish.
    pub async fn stop(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }
}

struct ViewerTask {
    options: ViewerOptions,
    signal: Arc<dyn Signaling>,
    seen: Arc<watch::Sender<ViewerStats>>,
    stop: CancellationToken,
}

impl ViewerTask {
    async fn reconnect_loop(self) {
        let mut tries = 0;
        while !self.stop.is_cancelled() {
            let before = self.seen.borrow().connections;
            if let Err(error) = self.run_connection().await {
                tracing::debug!(%error, "a viewer's connection ended");
            }
            self.seen.send_modify(|seen| seen.connected = false);
            tries = if self.seen.borrow().connections > before {
                0
            } else {
                tries + 1
            };
            tokio::select! {
                () = self.stop.cancelled() => {}
                () = tokio::time::sleep(backoff(tries)) => {}
            }
        }
    }

    async fn run_connection(&self) -> Result<(), MediaClientError> {
        let mut connection = Connection::build(self.options.bind, Arc::default()).await?;
        let result = self.watch(&mut connection).await;
        connection.close(Some(self.signal.clone()), result.is_ok()).await;
        result
    }

    async fn watch(&self, connection: &mut Connection) -> Result<(), MediaClientError> {
        for kind in [RtpCodecKind::Video, RtpCodecKind::Audio] {
            let direction = RTCRtpTransceiverDirection::Recvonly;
            let init = RTCRtpTransceiverInit {
                direction,
                ..RTCRtpTransceiverInit::default()
            };
            connection
                .peer
                .add_transceiver_from_kind(kind, Some(init))
                .await
                .map_err(failed)?;
        }
        let began = Instant::now();
        tokio::select! {
            () = self.stop.cancelled() => return Ok(()),
            opened = connection.open(self.signal.as_ref()) => opened?,
        }
        self.seen.send_modify(|seen| {
            seen.connected = true;
            seen.connections += 1;
            seen.opened_after = Some(began.elapsed());
            seen.first_frame_after = None;
        });
        let mut counting = tokio::task::JoinSet::new();
        let (lost, silent) = (connection.lost(), connection.silent(IDLE_TIMEOUT));
        tokio::pin!(lost, silent);
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return Ok(()),
                () = &mut lost => return Err(MediaClientError::WebRtc("the connection was lost".into())),
                () = &mut silent => {
                    self.signal.left();
                    return Err(MediaClientError::WebRtc("the node stopped sending packets".into()));
                }
                Some(track) = connection.tracks.recv() => {
                    let callback = self.options.on_picture.clone();
                    counting.spawn(count(track, self.seen.clone(), callback, (began, connection.sender_reports.clone())));
                }
            }
        }
    }
}

async fn count(
    track: Arc<dyn TrackRemote>,
    seen: Arc<watch::Sender<ViewerStats>>,
    callback: Option<OnFrame>,
    (began, sender_reports): (Instant, SenderReports),
) {
    let video = track.kind().await == RtpCodecKind::Video;
    let mut delay = DelayEstimator::new(sender_reports, if video { 90_000 } else { 48_000 });
    let mut frames = Frames::default();
    // Losses of earlier connections stay counted.
    let before = seen.borrow().missing;
    while let Some(event) = track.poll().await {
        let TrackRemoteEvent::OnRtpPacket(packet) = event else {
            continue;
        };
        let header = &packet.header;
        let delay_us = delay.packet(header.ssrc, header.timestamp, began.elapsed().as_micros() as i64);
        if !video {
            seen.send_modify(|seen| {
                seen.audio_packets += 1;
                seen.audio_late_us = delay_us;
            });
            continue;
        }
        let frame = frames.packet(header.sequence_number, header.timestamp, header.marker, &packet.payload);
        if let (Some(callback), Some(frame)) = (&callback, frame) {
            callback.call(frame.picture, frame.keyframe);
        }
        seen.send_modify(|seen| {
            seen.packets += 1;
            seen.video_late_us = delay_us;
            seen.missing = before + frames.missing();
            if let Some(frame) = frame {
                seen.frames += 1;
                seen.keyframes += u64::from(frame.keyframe);
                seen.picture = frame.picture.or(seen.picture);
                seen.first_frame_after = seen.first_frame_after.or(Some(began.elapsed()));
            }
        });
    }
}
