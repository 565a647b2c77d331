//! Runs hundreds of light viewers in one process, each with its own socket and task.
//!
//! A task wakes once per burst and drains its socket. As in a browser, the sockets do not use GRO, so the measurement
//! includes the kernel's cost of splitting the node's GSO batches.

use super::{
    light_viewer::{Identity, LightViewer, ViewerEvent},
    playback::{Playback, PlaybackStats},
    twcc,
};
use anyhow::{Context as _, Result, anyhow};
use client::media::Signaling;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{net::UdpSocket, sync::oneshot, task::JoinSet};
use tokio_util::task::AbortOnDropHandle;

/// Timer interval of a viewer while it joins, and afterwards.
const JOINING_POLL_INTERVAL: Duration = Duration::from_millis(20);
const POLL_INTERVAL: Duration = twcc::FEEDBACK_INTERVAL;
/// Timer interval of a viewer that sends NACKs.
const PLAYBACK_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout for a viewer's first keyframe.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Socket receive buffer, as browsers request it.
const RECV_BUFFER_BYTES: usize = 1 << 20;

/// The send time of each frame number, in microseconds since `began`.
pub(super) struct SendTimes {
    began: Instant,
    at: Vec<AtomicU64>,
}

impl SendTimes {
    pub(super) fn new() -> SendTimes {
        SendTimes {
            began: Instant::now(),
            at: (0..0x8000).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    fn slot(&self, number: u16) -> &AtomicU64 {
        &self.at[usize::from(number & 0x7fff)]
    }

    pub(super) fn record(&self, number: u16, at: Instant) {
        let micros = at.saturating_duration_since(self.began).as_micros() as u64;
        self.slot(number).store(micros, Ordering::Relaxed);
    }

    fn since(&self, number: u16, now: Instant) -> Option<u64> {
        let now = now.saturating_duration_since(self.began).as_micros() as u64;
        match self.slot(number).load(Ordering::Relaxed) {
            0 => None,
            at => now.checked_sub(at),
        }
    }
}

/// Packet counts of all viewers since `begin`.
#[derive(Debug, Default)]
pub(super) struct PacketTotals {
    pub(super) packets: u64,
    pub(super) lost: u64,
    pub(super) refused: u64,
}

/// The connected viewers and their measurements.
pub(super) struct Audience {
    ip: IpAddr,
    identity: Arc<Identity>,
    signal: Arc<dyn Signaling>,
    sent: Arc<SendTimes>,
    delays: Arc<Mutex<Histogram<u64>>>,
    connected: Vec<ConnectedViewer>,
    /// Time from offer to first keyframe, in microseconds.
    pub(super) joins: Histogram<u64>,
    /// Whether viewers that join from now on get a `Playback`.
    pub(super) has_playback: bool,
}

impl Audience {
    pub(super) fn new(ip: IpAddr, signal: Arc<dyn Signaling>, sent: Arc<SendTimes>) -> Result<Audience> {
        Ok(Audience {
            ip,
            identity: Arc::new(Identity::generate()?),
            signal,
            sent,
            delays: Arc::new(Mutex::new(Histogram::new(3)?)),
            connected: Vec::new(),
            joins: Histogram::new(3)?,
            has_playback: false,
        })
    }

    /// Connects `count` viewers, `at_once` at a time and `spacing` apart, and waits for each one's first keyframe.
    pub(super) async fn join(&mut self, count: usize, at_once: usize, spacing: Duration) -> Result<()> {
        let mut joining = JoinSet::new();
        for n in 0..count {
            if joining.len() >= at_once {
                let joined = joining.join_next().await.context("no viewer is joining")??;
                self.add(joined?)?;
            }
            if n > 0 && !spacing.is_zero() {
                tokio::time::sleep(spacing).await;
            }
            let mut light = LightViewer::new(self.identity.clone(), Instant::now());
            light.playback = self.has_playback.then(Playback::default);
            let connecting = connect_viewer(
                self.ip,
                light,
                self.signal.clone(),
                self.sent.clone(),
                self.delays.clone(),
            );
            joining.spawn(async move { connecting.await.with_context(|| format!("viewer {}", n + 1)) });
        }
        while let Some(joined) = joining.join_next().await {
            self.add(joined??)?;
        }
        Ok(())
    }

    fn add(&mut self, (connected, took): (ConnectedViewer, Duration)) -> Result<()> {
        self.joins.record(took.as_micros() as u64)?;
        self.connected.push(connected);
        Ok(())
    }

    /// Resets all counters.
    pub(super) fn begin(&self) {
        self.delays.lock().reset();
        for connected in &self.connected {
            let mut viewer = connected.viewer.lock();
            viewer.video.begin();
            viewer.video_frames = 0;
            viewer.audio.begin();
            viewer.refused = 0;
        }
    }

    /// Makes every viewer discard this fraction of its RTP packets, and starts measuring freezes.
    pub(super) fn begin_loss(&self, rate: f64) {
        for connected in &self.connected {
            let mut viewer = connected.viewer.lock();
            viewer.loss_rate = rate;
            if let Some(playback) = &mut viewer.playback {
                playback.begin(Instant::now());
            }
        }
    }

    /// Each viewer's frames and freezes since `begin_loss`.
    pub(super) fn playback_stats(&self) -> Vec<PlaybackStats> {
        let mut stats = Vec::new();
        for connected in &self.connected {
            let viewer = connected.viewer.lock();
            stats.extend(viewer.playback.as_ref().map(|playback| playback.stats(Instant::now())));
        }
        stats
    }

    /// The number of viewers that have received fewer frames than `minimum` since `begin`.
    pub(super) fn starved(&self, minimum: u64) -> usize {
        let viewers = self.connected.iter();
        viewers
            .filter(|connected| connected.viewer.lock().video_frames < minimum)
            .count()
    }

    pub(super) fn sum(&self) -> PacketTotals {
        let mut sum = PacketTotals::default();
        for connected in &self.connected {
            let viewer = connected.viewer.lock();
            sum.packets += viewer.video.packets + viewer.audio.packets;
            sum.lost += viewer.video.lost() + viewer.audio.lost();
            sum.refused += viewer.refused;
        }
        sum
    }

    /// A quantile of the time from sending a frame until a viewer read its first packet. `None` if the server
    /// removes the frame numbers, as MediaMTX does.
    pub(super) fn delay_ms(&self, quantile: f64) -> Option<f64> {
        let delays = self.delays.lock();
        (!delays.is_empty()).then(|| delays.value_at_quantile(quantile) as f64 / 1e3)
    }

    /// Fails if any viewer has disconnected.
    pub(super) async fn check(&mut self) -> Result<()> {
        let finished = self.connected.iter_mut().find(|connected| connected.task.is_finished());
        match finished {
            None => Ok(()),
            Some(connected) => (&mut connected.task).await?.context("a viewer left"),
        }
    }
}

/// A connected viewer and its task.
struct ConnectedViewer {
    viewer: Arc<Mutex<LightViewer>>,
    task: AbortOnDropHandle<Result<()>>,
}

async fn connect_viewer(
    ip: IpAddr,
    mut light: LightViewer,
    signal: Arc<dyn Signaling>,
    sent: Arc<SendTimes>,
    delays: Arc<Mutex<Histogram<u64>>>,
) -> Result<(ConnectedViewer, Duration)> {
    let socket = UdpSocket::bind((ip, 0)).await?;
    // The kernel may grant less. Bursts then overflow sooner, which shows as loss.
    let _ = rustix::net::sockopt::set_socket_recv_buffer_size(&socket, RECV_BUFFER_BYTES);
    let began = Instant::now();
    let (answer, _) = signal.offer(light.offer(socket.local_addr()?)).await?;
    socket.connect(light.set_answer(&answer)?).await?;
    let viewer = Arc::new(Mutex::new(light));
    let (first_keyframe, keyframe) = oneshot::channel();
    let viewer_task = ViewerTask {
        viewer: viewer.clone(),
        socket,
        sent,
        delays,
        first_keyframe: Some(first_keyframe),
    };
    let mut task = AbortOnDropHandle::new(tokio::spawn(viewer_task.run()));
    let keyframe = async {
        tokio::select! {
            keyframe = keyframe => keyframe.context("the viewer stopped before its first keyframe"),
            ended = &mut task => Err(ended?.err().unwrap_or_else(|| anyhow!("the viewer stopped immediately"))),
        }
    };
    let at = tokio::time::timeout(JOIN_TIMEOUT, keyframe)
        .await
        .context("timed out waiting for the first keyframe")??;
    Ok((ConnectedViewer { viewer, task }, at - began))
}

/// The I/O loop of one viewer.
struct ViewerTask {
    viewer: Arc<Mutex<LightViewer>>,
    socket: UdpSocket,
    sent: Arc<SendTimes>,
    delays: Arc<Mutex<Histogram<u64>>>,
    first_keyframe: Option<oneshot::Sender<Instant>>,
}

impl ViewerTask {
    async fn run(mut self) -> Result<()> {
        let mut buffer = vec![0; 2048];
        let mut due = Instant::now();
        loop {
            let now = Instant::now();
            if now >= due {
                let mut viewer = self.viewer.lock();
                viewer.handle_timeout(now)?;
                due = now
                    + if viewer.playback.is_some() {
                        PLAYBACK_POLL_INTERVAL
                    } else if viewer.is_open() {
                        POLL_INTERVAL
                    } else {
                        JOINING_POLL_INTERVAL
                    };
            }
            self.send()?;
            tokio::select! {
                readable = self.socket.readable() => readable?,
                () = tokio::time::sleep_until(due.into()) => continue,
            }
            while let Ok(length) = self.socket.try_recv(&mut buffer) {
                self.receive(&buffer[..length])?;
            }
        }
    }

    fn receive(&mut self, bytes: &[u8]) -> Result<()> {
        let now = Instant::now();
        match self.viewer.lock().receive(now, bytes)? {
            ViewerEvent::FrameStart(number) => {
                if let Some(delay) = self.sent.since(number, now) {
                    // `record` resizes the histogram, whereas `saturating_record` would clamp to its initial range.
                    self.delays.lock().record(delay)?;
                }
            }
            ViewerEvent::FirstKeyframe => {
                if let Some(first_keyframe) = self.first_keyframe.take() {
                    let _ = first_keyframe.send(now);
                }
            }
            ViewerEvent::Nothing => {}
        }
        Ok(())
    }

    fn send(&self) -> Result<()> {
        for datagram in self.viewer.lock().out.drain(..) {
            self.socket.try_send(&datagram)?;
        }
        Ok(())
    }
}
