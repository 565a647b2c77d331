//! Runs the encoder process, and restarts it with backoff when it exits, stalls or sends invalid output.
//!
//! The process decodes a publisher's packets, so its output is untrusted.

use super::adts::{self, FRAME_SAMPLES};
use super::frame_queue::{FrameQueue, LOOKAHEAD_FRAMES_MAX};
use super::opus::{OggWriter, OpusPacket};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{self, Instant};

const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(8);
/// A process that has run this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(30);
/// A process has stalled if it has not encoded, after this long, the input that it had before.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A process gets at most this much audio plus twice its running time. Otherwise a publisher's timestamps could keep a
/// core busy.
const INPUT_BURST_MAX: Duration = Duration::from_secs(30);

/// Starts processes that convert Ogg Opus to AAC-LC (48 kHz, stereo) in ADTS.
///
/// A process must delay the audio by exactly one frame, write each frame without buffering, honour the Ogg stream's
/// pre-skip, and replace a packet that it cannot decode with silence of the same duration.
pub trait AacEncoder: Send + Sync + std::fmt::Debug {
    /// Starts one process, without waiting for it to be ready.
    fn start(&self) -> io::Result<AacPipes>;

    /// Whether the encoder is known to work. Timelines that begin before then keep Opus.
    fn is_available(&self) -> bool {
        true
    }
}

/// A running encoder process.
pub struct AacPipes {
    /// Its standard input.
    pub input: Box<dyn AsyncWrite + Send + Unpin>,
    /// Its standard output.
    pub output: Box<dyn AsyncRead + Send + Unpin>,
    /// Completes with the reason when the process exits. Dropping it kills the process.
    pub exit: BoxFuture<'static, String>,
}

#[derive(Debug, thiserror::Error)]
enum EncoderError {
    #[error("cannot start the process: {0}")]
    Start(io::Error),
    #[error("the process exited: {0}")]
    Exited(String),
    #[error("the process is stuck or too slow")]
    Stalled,
    #[error("the input queue overflowed")]
    InputDropped,
    #[error("the publisher's audio timestamps advance faster than real time")]
    InputTooFast,
    #[error("the output is not AAC-LC at 48 kHz in stereo: ADTS header {0:02x?}")]
    InvalidOutput([u8; adts::HEADER_BYTES]),
    #[error("the output is longer than the input")]
    ExcessOutput,
}

/// Encodes `packets` into `frames` until the queue closes.
pub(super) async fn supervise(
    encoder: Arc<dyn AacEncoder>,
    mut packets: mpsc::Receiver<OpusPacket>,
    frames: Arc<Mutex<FrameQueue>>,
) {
    let mut backoff = BACKOFF_MIN;
    while let Some(first) = packets.recv().await {
        let started = Instant::now();
        let error = match encoder.start() {
            Ok(pipes) => run_process(pipes, first, &mut packets, &frames).await,
            Err(error) => EncoderError::Start(error),
        };
        if started.elapsed() >= STABLE_AFTER {
            backoff = BACKOFF_MIN;
        }
        tracing::warn!(%error, ?backoff, "the AAC encoder failed; HLS audio is silent until it restarts");
        time::sleep(backoff).await;
        backoff = (backoff * 2).min(BACKOFF_MAX);
        // The next process starts with live audio instead of a backlog.
        while packets.try_recv().is_ok() {}
    }
}

/// Runs one process until it fails. Returning kills it.
async fn run_process(
    pipes: AacPipes,
    first: OpusPacket,
    packets: &mut mpsc::Receiver<OpusPacket>,
    frames: &Mutex<FrameQueue>,
) -> EncoderError {
    let AacPipes { input, output, exit } = pipes;
    let next_index = AtomicU64::new(first.position.div_ceil(FRAME_SAMPLES));
    // A closed pipe only disables its branch. The exit that follows names the cause, or else the process has stalled.
    tokio::select! {
        biased;
        Ok(error) = read_frames(output, &next_index, frames) => error,
        reason = exit => EncoderError::Exited(reason),
        Ok(error) = write_packets(input, first, packets) => error,
        () = wait_for_stall(&next_index, frames) => EncoderError::Stalled,
    }
}

/// Feeds the process until there is a reason to restart it.
async fn write_packets(
    mut input: Box<dyn AsyncWrite + Send + Unpin>,
    mut packet: OpusPacket,
    packets: &mut mpsc::Receiver<OpusPacket>,
) -> io::Result<EncoderError> {
    let (started, start) = (Instant::now(), packet.position);
    let mut ogg = OggWriter::default();
    // Skipping to a frame boundary makes this process's frames line up with those of earlier processes.
    let pre_skip = start.next_multiple_of(FRAME_SAMPLES) - start;
    input.write_all(&ogg.headers(pre_skip as u16)).await?;
    loop {
        input.write_all(&ogg.page(&packet.data, packet.samples)).await?;
        let end = packet.position + packet.samples;
        if Duration::from_millis((end - start) / 48) > INPUT_BURST_MAX + started.elapsed() * 2 {
            return Ok(EncoderError::InputTooFast);
        }
        match packets.recv().await {
            Some(next) if next.position == end => packet = next,
            Some(_) => return Ok(EncoderError::InputDropped),
            None => return Err(io::ErrorKind::BrokenPipe.into()),
        }
    }
}

/// Stores the process's frames, from `next_index` on, until there is a reason to restart it.
async fn read_frames(
    mut output: Box<dyn AsyncRead + Send + Unpin>,
    next_index: &AtomicU64,
    frames: &Mutex<FrameQueue>,
) -> io::Result<EncoderError> {
    let mut is_priming = true;
    loop {
        let mut header = [0; adts::HEADER_BYTES];
        output.read_exact(&mut header).await?;
        let Some(bytes) = adts::frame_bytes(header) else {
            return Ok(EncoderError::InvalidOutput(header));
        };
        let mut data = vec![0; bytes];
        output.read_exact(&mut data).await?;
        // The first frame is the encoder's delay: it decodes to the time before the input.
        if std::mem::take(&mut is_priming) {
            continue;
        }
        let index = next_index.fetch_add(1, Ordering::Relaxed);
        if index >= frames.lock().end_index() {
            return Ok(EncoderError::ExcessOutput);
        }
        frames.lock().fill(index, data);
    }
}

/// Completes when the process has stalled. Until then, logs the frames that missed their deadline.
async fn wait_for_stall(next_index: &AtomicU64, frames: &Mutex<FrameQueue>) {
    loop {
        let expected_index = frames.lock().end_index().saturating_sub(LOOKAHEAD_FRAMES_MAX);
        time::sleep(STALL_TIMEOUT).await;
        if next_index.load(Ordering::Relaxed) < expected_index {
            return;
        }
        let silenced = frames.lock().take_silenced();
        if silenced > 0 {
            tracing::warn!(
                silenced,
                "replaced HLS audio frames with silence because the AAC encoder was late"
            );
        }
    }
}
