//! A synthetic WHIP publisher that loops a clip until it is stopped.

use super::connect::{Connection, backoff, failed, opus, vp8};
use super::ivf::Clip;
use super::{CLIP, MediaClientError, OnFrame, Signaling};
use crate::media::vp8::packetise;
use bytes::Bytes;
use rtc::media_stream::MediaStreamTrack;
use rtc::rtp;
use rtc::rtp_transceiver::PayloadType;
use rtc::rtp_transceiver::rtp_sender::{RTCRtpCodec, RTCRtpCodingParameters, RTCRtpEncodingParameters, RtpCodecKind};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use webrtc::media_stream::track_local::TrackLocal;
use webrtc::media_stream::track_local::static_rtp::TrackLocalStaticRTP;
use webrtc::rtp_transceiver::RtpSender;

/// 20 ms of stereo silence in Opus.
const SILENCE: [u8; 3] = [0xf8, 0xff, 0xfe];
const SILENCE_EVERY: Duration = Duration::from_millis(20);
const SILENCE_TICKS: u32 = 960;
/// The node counts as dead after this long without data, as in the web client. A live one sends RTCP several times a
/// second.
const IDLE_TIMEOUT: Duration = Duration::from_millis(2_000);

/// Configuration of a [`Publisher`].
#[derive(Clone, Debug)]
pub struct PublisherOptions {
    /// A VP8 IVF file. Defaults to [`CLIP`].
    pub clip: Bytes,
    /// Whether to add a silent Opus track.
    pub audio: bool,
    /// Local address to bind to.
    pub bind: IpAddr,
    /// Called for each frame as it is sent, and again if a failed frame is re-sent.
    pub on_picture: Option<OnFrame>,
}

impl Default for PublisherOptions {
    fn default() -> PublisherOptions {
        PublisherOptions {
            clip: Bytes::from_static(CLIP),
            audio: true,
            bind: IpAddr::V4(Ipv4Addr::LOCALHOST),
            on_picture: None,
        }
    }
}

/// A running publisher.
pub struct Publisher {
    clip: watch::Sender<Clip>,
    stop: CancellationToken,
    skip_delete: Arc<AtomicBool>,
    sent: watch::Receiver<u64>,
    keyframe_requests: Arc<Notify>,
    task: tokio::task::JoinHandle<()>,
}

impl Publisher {
    /// Starts a publisher that reconnects until it is stopped.
    pub fn start(options: PublisherOptions, signal: Arc<dyn Signaling>) -> Result<Publisher, MediaClientError> {
        let (clips, clip) = watch::channel(Clip::parse(&options.clip)?);
        let stop = CancellationToken::new();
        let (counter, sent) = watch::channel(0);
        let skip_delete = Arc::new(AtomicBool::new(false));
        let keyframe_requests = Arc::new(Notify::new());
        let run = PublisherTask {
            options,
            clip,
            signal,
            counter,
            keyframe_requests: keyframe_requests.clone(),
            skip_delete: skip_delete.clone(),
            stop: stop.clone(),
        };
        Ok(Publisher {
            clip: clips,
            stop,
            skip_delete,
            sent,
            keyframe_requests,
            task: tokio::spawn(run.reconnect_loop()),
        })
    }

    /// Loops another VP8 IVF file from now on, in the same session. It must start with a keyframe.
    pub fn play(&self, clip: &Bytes) -> Result<(), MediaClientError> {
        self.clip.send_replace(Clip::parse(clip)?);
        Ok(())
    }

    /// Waits for a keyframe request (PLI), or returns at once if one arrived since the last call. The publisher does
    /// not act on requests. To respond as an encoder would, restart the clip with [`Publisher::play`].
    pub async fn keyframe_requested(&self) {
        self.keyframe_requests.notified().await;
    }

    /// Watches the number of frames sent.
    pub fn sent(&self) -> watch::Receiver<u64> {
        self.sent.clone()
    }

    /// Ends the session at the node and waits for that to finish.
    pub async fn stop(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }

    /// Closes the connection without sending the WHIP DELETE, so that the node's session is not ended.
    pub async fn leave(self) {
        self.skip_delete.store(true, Ordering::Relaxed);
        self.stop().await;
    }
}

struct PublisherTask {
    options: PublisherOptions,
    clip: watch::Receiver<Clip>,
    signal: Arc<dyn Signaling>,
    counter: watch::Sender<u64>,
    keyframe_requests: Arc<Notify>,
    skip_delete: Arc<AtomicBool>,
    stop: CancellationToken,
}

/// One outgoing track.
struct OutgoingTrack {
    track: Arc<TrackLocalStaticRTP>,
    sender: Arc<dyn RtpSender>,
    ssrc: u32,
    payload_type: PayloadType,
    sequence: u16,
    timestamp: u32,
}

impl OutgoingTrack {
    async fn add(
        connection: &Connection,
        kind: RtpCodecKind,
        codec: RTCRtpCodec,
    ) -> Result<OutgoingTrack, MediaClientError> {
        let ssrc = rand::random();
        let name = if kind == RtpCodecKind::Video { "video" } else { "audio" };
        let encoding = RTCRtpEncodingParameters {
            rtp_coding_parameters: RTCRtpCodingParameters {
                ssrc: Some(ssrc),
                ..RTCRtpCodingParameters::default()
            },
            codec,
            ..RTCRtpEncodingParameters::default()
        };
        let track = MediaStreamTrack::new("seller".into(), name.into(), name.into(), kind, vec![encoding]);
        let track = Arc::new(TrackLocalStaticRTP::new(track));
        let sender = connection.peer.add_track(track.clone()).await.map_err(failed)?;
        Ok(OutgoingTrack {
            track,
            sender,
            ssrc,
            payload_type: 0,
            sequence: rand::random(),
            timestamp: rand::random(),
        })
    }

    /// Reads the negotiated payload type. Call after the answer is applied.
    async fn negotiated(&mut self) -> Result<(), MediaClientError> {
        let parameters = self.sender.get_parameters().await.map_err(failed)?;
        let codec = parameters.rtp_parameters.codecs.first();
        self.payload_type = codec
            .ok_or(MediaClientError::WebRtc("no codec in common".into()))?
            .payload_type;
        Ok(())
    }

    async fn send(&mut self, payload: Bytes, marker: bool) -> Result<(), MediaClientError> {
        let header = rtp::Header {
            version: 2,
            marker,
            payload_type: self.payload_type,
            sequence_number: self.sequence,
            timestamp: self.timestamp,
            ssrc: self.ssrc,
            ..rtp::Header::default()
        };
        self.sequence = self.sequence.wrapping_add(1);
        self.track
            .write_rtp(rtp::Packet { header, payload })
            .await
            .map_err(failed)
    }
}

impl PublisherTask {
    async fn reconnect_loop(self) {
        let mut tries = 0;
        while !self.stop.is_cancelled() {
            let before = *self.counter.borrow();
            if let Err(error) = self.run_connection().await {
                tracing::debug!(%error, "a publication ended");
            }
            tries = if *self.counter.borrow() > before { 0 } else { tries + 1 };
            tokio::select! {
                () = self.stop.cancelled() => {}
                () = tokio::time::sleep(backoff(tries)) => {}
            }
        }
    }

    async fn run_connection(&self) -> Result<(), MediaClientError> {
        let mut connection = Connection::build(self.options.bind, self.keyframe_requests.clone()).await?;
        let result = self.publish(&mut connection).await;
        let signal = (!self.skip_delete.load(Ordering::Relaxed)).then(|| self.signal.clone());
        connection.close(signal, result.is_ok()).await;
        result
    }

    async fn publish(&self, connection: &mut Connection) -> Result<(), MediaClientError> {
        let mut video = OutgoingTrack::add(connection, RtpCodecKind::Video, vp8().rtp_codec).await?;
        let mut audio = match self.options.audio {
            true => Some(OutgoingTrack::add(connection, RtpCodecKind::Audio, opus().rtp_codec).await?),
            false => None,
        };
        tokio::select! {
            () = self.stop.cancelled() => return Ok(()),
            opened = connection.open(self.signal.as_ref()) => opened?,
        }
        video.negotiated().await?;
        if let Some(audio) = &mut audio {
            audio.negotiated().await?;
        }
        let (lost, silent) = (connection.lost(), connection.silent(IDLE_TIMEOUT));
        let send_audio = async {
            match &mut audio {
                Some(audio) => self.send_silence(audio).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.stop.cancelled() => Ok(()),
            () = lost => Err(MediaClientError::WebRtc("the connection was lost".into())),
            () = silent => {
                self.signal.left();
                Err(MediaClientError::WebRtc("the node stopped sending packets".into()))
            }
            ended = self.send_video(&mut video) => ended,
            ended = send_audio => ended,
        }
    }

    async fn send_video(&self, video: &mut OutgoingTrack) -> Result<(), MediaClientError> {
        let mut clips = self.clip.clone();
        // One schedule for all clips. Time lost at a change would add up, and the node would report it as a lag.
        let mut due = tokio::time::Instant::now();
        loop {
            let clip = clips.borrow_and_update().clone();
            // A dropped `Publisher` keeps playing.
            let is_replaced = || clips.has_changed().unwrap_or(false);
            due = self.loop_clip(video, &clip, due, is_replaced).await?;
        }
    }

    /// Returns the time at which the next clip's first frame is due.
    async fn loop_clip(
        &self,
        video: &mut OutgoingTrack,
        clip: &Clip,
        start: tokio::time::Instant,
        is_replaced: impl Fn() -> bool,
    ) -> Result<tokio::time::Instant, MediaClientError> {
        let (rate, scale) = clip.rate;
        let mut ticker = tokio::time::interval_at(start, Duration::from_secs_f64(f64::from(scale) / f64::from(rate)));
        let ticks = 90_000 * scale / rate;
        loop {
            for frame in &clip.frames {
                let due = ticker.tick().await;
                if is_replaced() {
                    return Ok(due);
                }
                let picture_id = *self.counter.borrow() as u16;
                let payloads = packetise(frame, picture_id);
                if let Some(callback) = &self.options.on_picture {
                    callback.call(Some(picture_id & 0x7fff), frame.first().is_some_and(|tag| tag & 1 == 0));
                }
                let last = payloads.len() - 1;
                for (index, payload) in payloads.into_iter().enumerate() {
                    video.send(payload, index == last).await?;
                }
                video.timestamp = video.timestamp.wrapping_add(ticks);
                self.counter.send_modify(|sent| *sent += 1);
            }
        }
    }

    async fn send_silence(&self, audio: &mut OutgoingTrack) -> Result<(), MediaClientError> {
        let mut ticker = tokio::time::interval(SILENCE_EVERY);
        loop {
            ticker.tick().await;
            audio.send(Bytes::from_static(&SILENCE), false).await?;
            audio.timestamp = audio.timestamp.wrapping_add(SILENCE_TICKS);
        }
    }
}
