//! `Worker`: a thread that owns a set of viewers, with their SRTP keys and ring buffer cursors, and sends to them.
//!
//! ```text
//!   Input::Wake(hub) --> for each viewer of the hub: ring[cursor..] --> rewrite --> encrypt --> socket
//!   socket or Input::Datagram --> transport --> RTCP --> NACK: retransmit from the ring;  PLI: keyframe request
//! ```
//!
//! A send worker blocks only in one `poll` of its queue and sockets. If a socket is full, the packet is dropped and the
//! viewer NACKs it. Additional workers run the handshakes and pass each connected viewer to a send worker.
//!
//! The cost of sending is per system call, not per packet. A worker therefore sends a frame when it is complete, or
//! `FRAME_WAIT` after its first packet. A busy worker waits longer, and sends audio together with video.

mod balancer;
mod inbox;
pub(crate) mod listeners;
pub(crate) mod mux;
mod pacing;
pub(crate) mod pool;
mod receive;
mod route_cache;
pub(crate) mod tcp_listener;

use crate::config::Options;
use crate::metrics::{self, ResidenceSampler};
use crate::net::path::Path;
use crate::net::receive_batch::ReceiveBatch;
use crate::net::send_batch::{Egress, SendBatch};
use crate::stream::{MediaClock, StreamHub, Wakeup};
use crate::subscriber::layer_allocator::LayerPreference;
use crate::subscriber::{AudioBatching, ReadCache, RtcpBuffers, SendOutcome, Viewer};
use crate::transport::{IceCredentials, TransportState};
use crate::worker::inbox::Inbox;
use crate::worker::mux::ViewerMux;
use crate::worker::pacing::PacedViewers;
use crate::worker::route_cache::RouteCache;
use bytes::Bytes;
use forward::congestion::overload::OverloadDetector;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Inputs handled between two rounds of timers and flushing.
const INPUT_BATCH: usize = 256;
/// Tick intervals. A handshake worker ticks faster because it drives DTLS retransmissions.
const SEND_TICK: Duration = Duration::from_millis(250);
const HANDSHAKE_TICK: Duration = Duration::from_millis(20);

/// How long the start of a frame waits for the rest, to be sent in one batch. An unpaced encoder delivers a whole frame
/// within this time. A browser paces its packets, which are then forwarded as they arrive.
const FRAME_WAIT: Duration = Duration::from_micros(500);
/// The same on a busy worker, where it also spans several of a browser's bursts. The last packet ends the wait, so the
/// frame leaves this node no later.
const BUSY_FRAME_WAIT: Duration = Duration::from_millis(10);
/// Viewers served between two reads of the sockets, so that a long round does not overflow their buffers.
const VIEWERS_PER_READ: usize = 128;

/// A message to a worker.
pub(crate) enum Input {
    /// A datagram from a viewer. `reader` is the worker on whose socket it arrived, or `None` for ICE-TCP.
    Datagram {
        viewer: u64,
        from: Path,
        bytes: Bytes,
        reader: Option<usize>,
    },
    /// The hub has new packets or a new stream.
    Wake(Arc<StreamHub>, Wakeup),
    /// Transfers a viewer to this worker, from `Media::watch` or from a handshake worker.
    Adopt(Box<Viewer>),
    /// ICE restart with new credentials.
    Restart {
        viewer: u64,
        local: IceCredentials,
        remote: IceCredentials,
    },
    /// A new simulcast layer preference.
    SetLayer { viewer: u64, preference: LayerPreference },
    /// Closes a viewer's session.
    Close { viewer: u64 },
    /// Stops the worker.
    Stop,
}

impl Input {
    /// The viewer that this input is addressed to.
    fn viewer(&self) -> Option<u64> {
        match self {
            Input::Datagram { viewer, .. }
            | Input::Restart { viewer, .. }
            | Input::SetLayer { viewer, .. }
            | Input::Close { viewer } => Some(*viewer),
            Input::Wake(..) | Input::Adopt(_) | Input::Stop => None,
        }
    }
}

/// The state of one worker thread.
struct Worker {
    index: usize,
    /// Whether this is a handshake worker.
    is_handshaker: bool,
    inbox: Inbox,
    egress: Arc<Egress>,
    /// `None` for a handshake worker, which reads no socket.
    receive_batch: Option<Box<ReceiveBatch>>,
    /// If set, the sockets are read at this time instead of being polled.
    next_read: Option<Instant>,
    routes: RouteCache,
    mux: Arc<ViewerMux>,
    options: Arc<Options>,
    clock: MediaClock,
    viewers: HashMap<u64, Box<Viewer>>,
    /// Viewer numbers by auction.
    hubs: HashMap<String, Vec<u64>>,
    /// The viewers of the hub being served. It is a copy, because a viewer may leave during the round.
    round: Vec<u64>,
    /// Hubs to serve at a deadline, earliest first: for an incomplete frame or waiting audio.
    scheduled: VecDeque<(Instant, Arc<StreamHub>)>,
    paced: PacedViewers,
    send_batch: SendBatch,
    reads: ReadCache,
    rtcp_buffers: RtcpBuffers,
    residence: ResidenceSampler,
    overload: OverloadDetector,
    sent: ::metrics::Counter,
    last_tick: Instant,
}

impl Worker {
    fn new(
        index: usize,
        inbox: Inbox,
        egress: Arc<Egress>,
        receive_batch: Option<Box<ReceiveBatch>>,
        mux: Arc<ViewerMux>,
        options: Arc<Options>,
        clock: MediaClock,
    ) -> Worker {
        let is_handshaker = index >= mux.send_workers();
        if !is_handshaker {
            metrics::shed_layers(index, 0);
        }
        Worker {
            overload: OverloadDetector::new(options.overload_latency.as_micros() as u64),
            index,
            is_handshaker,
            inbox,
            egress,
            receive_batch,
            next_read: None,
            routes: RouteCache::default(),
            mux,
            options,
            clock,
            viewers: HashMap::new(),
            hubs: HashMap::new(),
            round: Vec::new(),
            scheduled: VecDeque::new(),
            paced: PacedViewers::default(),
            send_batch: SendBatch::default(),
            reads: ReadCache::default(),
            rtcp_buffers: RtcpBuffers::default(),
            sent: metrics::packets_to_viewers(),
            residence: ResidenceSampler::new(),
            last_tick: Instant::now(),
        }
    }

    /// Runs until `Input::Stop`.
    fn run(mut self) {
        while self.turn() {}
        self.stop();
    }

    /// Waits for work and does it. Returns false if the worker must stop.
    fn turn(&mut self) -> bool {
        if self.wait() {
            self.receive();
        }
        for _ in 0..INPUT_BATCH {
            let Some(input) = self.inbox.try_recv() else { break };
            if !self.handle(input) {
                return false;
            }
        }
        let now = Instant::now();
        while let Some((_, hub)) = self.scheduled.pop_front_if(|(due, _)| *due <= now) {
            self.serve(&hub);
        }
        self.serve_paced(now);
        self.tick(now);
        self.flush();
        true
    }

    /// Blocks until there is an input, a datagram or a deadline. Returns whether to read the sockets.
    fn wait(&self) -> bool {
        // An overloaded worker gets no new viewers, so it must keep ticking while empty in order to recover.
        let is_ticking = !self.viewers.is_empty() || self.overload.shed_level() > 0;
        let next_tick = is_ticking.then(|| self.last_tick + self.tick_interval());
        let next_round = self.scheduled.front().map(|(due, _)| *due);
        let due = [next_tick, next_round, self.paced.due, self.next_read]
            .into_iter()
            .flatten()
            .min();
        let timeout = due.map(|due| due.saturating_duration_since(Instant::now()));
        let is_polling = !self.is_handshaker && self.next_read.is_none();
        let is_readable = self.inbox.wait(self.egress.sockets().filter(|_| is_polling), timeout);
        is_readable || self.next_read.is_some_and(|due| due <= Instant::now())
    }

    fn tick_interval(&self) -> Duration {
        if self.is_handshaker { HANDSHAKE_TICK } else { SEND_TICK }
    }

    /// Whether there are enough viewers to accept small delays in return for fewer system calls.
    fn is_busy(&self) -> bool {
        self.viewers.len() >= self.options.busy_worker_viewers
    }

    /// How long audio may wait for video. `None` if it is sent as it arrives.
    fn audio_wait(&self) -> Option<Duration> {
        Some(self.options.audio_wait).filter(|wait| self.is_busy() && !wait.is_zero())
    }

    /// Returns false if the worker must stop.
    fn handle(&mut self, input: Input) -> bool {
        if let Some(viewer) = input.viewer()
            && self.is_handshaker
            && !self.viewers.contains_key(&viewer)
        {
            // The viewer moved to a send worker while this input was queued.
            self.mux.send_to_viewer(viewer, input);
            return true;
        }
        match input {
            Input::Datagram {
                viewer,
                from,
                bytes,
                reader,
            } => self.on_datagram(viewer, from, &bytes, reader),
            Input::Wake(hub, wakeup) => self.on_wakeup(&hub, wakeup),
            Input::Adopt(viewer) => self.adopt(viewer),
            Input::Restart { viewer, local, remote } => {
                if let Some(viewer) = self.viewers.get_mut(&viewer) {
                    viewer.transport.restart(local, remote);
                }
            }
            Input::SetLayer { viewer, preference } => {
                if let Some(viewer) = self.viewers.get_mut(&viewer) {
                    viewer.set_layer_preference(preference, self.clock);
                }
            }
            Input::Close { viewer } => self.close_viewer(viewer, "session deleted"),
            Input::Stop => return false,
        }
        true
    }

    fn on_wakeup(&mut self, hub: &Arc<StreamHub>, wakeup: Wakeup) {
        let wait = match wakeup {
            Wakeup::Audio => self.audio_wait(),
            Wakeup::FrameStarted if self.is_busy() => Some(BUSY_FRAME_WAIT),
            Wakeup::FrameStarted => Some(FRAME_WAIT),
            Wakeup::Immediate => None,
        };
        match wait {
            Some(wait) => self.serve_at(Instant::now() + wait, hub),
            None => self.serve(hub),
        }
    }

    fn adopt(&mut self, mut viewer: Box<Viewer>) {
        if !self.is_handshaker {
            let hub = viewer.hub().clone();
            hub.count_worker_viewer(self.index, true);
            self.hubs.entry(hub.auction.clone()).or_default().push(viewer.number);
            let outcome = viewer.send_pending(self.clock, None, &mut self.reads, &mut self.send_batch);
            self.reads.clear();
            if outcome.has_more {
                self.paced.add(viewer.number);
            }
        }
        self.viewers.insert(viewer.number, viewer);
        self.flush();
    }

    fn serve_at(&mut self, due: Instant, hub: &Arc<StreamHub>) {
        let place = self.scheduled.partition_point(|(earlier, _)| *earlier <= due);
        self.scheduled.insert(place, (due, hub.clone()));
    }

    fn serve(&mut self, hub: &Arc<StreamHub>) {
        // Must precede reading the ring, so that any later packet triggers another wakeup.
        hub.clear_wakeup(self.index);
        self.scheduled.retain(|(_, scheduled)| !Arc::ptr_eq(scheduled, hub));
        let Some(numbers) = self.hubs.get(&hub.auction) else {
            return;
        };
        self.round.clone_from(numbers);
        self.flush();
        let now = Instant::now();
        let audio_batching = self.audio_wait().map(|wait| AudioBatching { wait, now });
        let mut total = SendOutcome::default();
        for place in 0..self.round.len() {
            if (place + 1).is_multiple_of(VIEWERS_PER_READ) {
                self.receive();
            }
            let Some(viewer) = self.viewers.get_mut(&self.round[place]) else {
                continue;
            };
            let outcome = viewer.send_pending(self.clock, audio_batching, &mut self.reads, &mut self.send_batch);
            // Flush per viewer, so that the first viewer's packets do not wait for the last viewer's encryption.
            self.flush();
            if let Some(arrived) = outcome.oldest {
                self.residence.observe(arrived);
            }
            if outcome.has_more {
                self.paced.add(self.round[place]);
            }
            total.include(outcome);
        }
        // The time until the last viewer was served is the overload signal.
        if let Some(arrived) = total.oldest {
            self.overload.record_latency(arrived.elapsed().as_micros() as u64);
        }
        self.reads.clear();
        self.sent.increment(total.sent);
        if let Some(due) = total.audio_due {
            self.serve_at(due, hub);
        }
    }

    fn close_viewer(&mut self, number: u64, reason: &str) {
        let Some(mut viewer) = self.viewers.remove(&number) else {
            return;
        };
        self.routes.remove(number);
        tracing::debug!(viewer = number, auction = %viewer.hub().auction, reason, "viewer removed");
        viewer.transport.close(Instant::now(), &mut self.send_batch);
        if !self.is_handshaker {
            let hub = viewer.hub().clone();
            hub.count_worker_viewer(self.index, false);
            if let Some(numbers) = self.hubs.get_mut(&hub.auction) {
                numbers.retain(|n| *n != number);
                if numbers.is_empty() {
                    self.hubs.remove(&hub.auction);
                }
            }
        }
        self.mux.remove(number);
        self.flush();
    }

    /// Periodic work: overload detection, DTLS retransmissions, timeouts, layer selection and sender reports.
    fn tick(&mut self, now: Instant) {
        if now < self.last_tick + self.tick_interval() {
            return;
        }
        self.last_tick = now;
        if let (false, Some(layers)) = (self.is_handshaker, self.overload.poll(self.clock.ms())) {
            tracing::warn!(
                worker = self.index,
                layers,
                "send worker load changed: withholding this many simulcast layers from its viewers"
            );
            self.mux.set_overloaded(self.index, layers > 0);
            metrics::shed_layers(self.index, layers);
        }
        let mut expired = Vec::new();
        for (number, viewer) in &mut self.viewers {
            if viewer.transport.deadline().is_some_and(|due| due <= now) {
                viewer.transport.timeout(now, &mut self.send_batch);
            }
            let late = self.is_handshaker && now >= viewer.created_at + self.options.handshake_timeout;
            let silent = !self.is_handshaker && now >= viewer.transport.last_received() + self.options.viewer_timeout;
            if viewer.transport.state() == TransportState::Closed || late || silent {
                expired.push(*number);
            } else if !self.is_handshaker {
                viewer.set_shed_layers(self.overload.shed_level());
                viewer.select_layer(self.clock);
                viewer.update_playout_delay(self.clock.ms());
                viewer.send_reports(now, self.clock, &mut self.send_batch);
            }
        }
        for number in expired {
            self.close_viewer(number, "timed out or closed");
        }
    }

    fn stop(&mut self) {
        let numbers: Vec<u64> = self.viewers.keys().copied().collect();
        for number in numbers {
            self.close_viewer(number, "node shutdown");
        }
    }

    fn flush(&mut self) {
        self.egress.flush(&mut self.send_batch);
    }
}

#[cfg(test)]
mod tests;
