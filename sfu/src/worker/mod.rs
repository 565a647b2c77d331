//! `Worker`: a thread that owns a set of viewers, with their SRTP keys and ring buffer cursors, and sends to them.
//!
//! ```text
//!   Input::Wake(hub) --> for each viewer of the hub: ring[cursor..] --> rewrite --> encrypt --> socket
//!   Input::Datagram  --> transport --> RTCP --> NACK: retransmit from the ring;  PLI: throttled keyframe request
//! ```
//!
//! A send worker blocks only on its own queue. If the socket is full, the packet is dropped and the viewer NACKs it.
//! One additional worker runs the handshakes and passes each connected viewer to a send worker.
//!
//! The cost of sending is per system call, not per packet. A worker therefore sends a frame when it is complete, or
//! `FRAME_WAIT` after its first packet.

mod balancer;
pub(crate) mod listeners;
pub(crate) mod mux;
pub(crate) mod tcp_listener;

use crate::config::Options;
use crate::metrics::{self, ResidenceSampler};
use crate::net::path::Path;
use crate::net::send_batch::{Egress, SendBatch};
use crate::stream::{MediaClock, StreamHub, Wakeup};
use crate::subscriber::layer_allocator::LayerPreference;
use crate::subscriber::rtcp::{self, RtcpMessage};
use crate::subscriber::{ReadCache, Viewer};
use crate::transport::{IceCredentials, TransportState};
use crate::worker::mux::ViewerMux;
use bytes::Bytes;
use forward::congestion::overload::OverloadDetector;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// Inputs handled between two rounds of timers and flushing.
const INPUT_BATCH: usize = 256;
/// Tick intervals. The handshake worker ticks faster because it drives DTLS retransmissions.
const SEND_TICK: Duration = Duration::from_millis(250);
const HANDSHAKE_TICK: Duration = Duration::from_millis(20);

/// How long the start of a frame waits for the rest, to be sent in one batch. An unpaced encoder delivers a whole frame
/// within this time. A browser paces its packets, which are then forwarded as they arrive.
const FRAME_WAIT: Duration = Duration::from_micros(500);
/// Interval between bursts of a new viewer's GOP replay (see `forward::subscriber::pacer`).
const REPLAY_BURST_INTERVAL: Duration = Duration::from_millis(5);

/// A message to a worker.
pub(crate) enum Input {
    /// A datagram from a viewer.
    Datagram { viewer: u64, from: Path, bytes: Bytes },
    /// The hub has new packets or a new stream.
    Wake(Arc<StreamHub>, Wakeup),
    /// Transfers a viewer to this worker, from `Media::watch` or from the handshake worker.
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

/// The state of one worker thread.
pub(crate) struct Worker {
    pub(crate) index: usize,
    /// Whether this is the handshake worker.
    pub(crate) is_handshaker: bool,
    pub(crate) inputs: Receiver<Input>,
    egress: Arc<Egress>,
    pub(crate) mux: Arc<ViewerMux>,
    pub(crate) options: Arc<Options>,
    pub(crate) clock: MediaClock,
    viewers: HashMap<u64, Box<Viewer>>,
    /// Viewer numbers by auction.
    hubs: HashMap<String, Vec<u64>>,
    /// Hubs to serve at a deadline, earliest first: an incomplete frame's `FRAME_WAIT`, or the next burst of a GOP
    /// replay.
    scheduled: VecDeque<(Instant, Arc<StreamHub>)>,
    send_batch: SendBatch,
    reads: ReadCache,
    residence: ResidenceSampler,
    overload: OverloadDetector,
    sent: ::metrics::Counter,
    last_tick: Instant,
}

impl Worker {
    pub(crate) fn new(
        index: usize,
        is_handshaker: bool,
        inputs: Receiver<Input>,
        egress: Arc<Egress>,
        mux: Arc<ViewerMux>,
        options: Arc<Options>,
        clock: MediaClock,
    ) -> Worker {
        if !is_handshaker {
            metrics::shed_layers(index, 0);
        }
        Worker {
            overload: OverloadDetector::new(options.overload_latency.as_micros() as u64),
            index,
            is_handshaker,
            inputs,
            egress,
            mux,
            options,
            clock,
            viewers: HashMap::new(),
            hubs: HashMap::new(),
            scheduled: VecDeque::new(),
            send_batch: SendBatch::default(),
            reads: ReadCache::default(),
            sent: metrics::packets_to_viewers(),
            residence: ResidenceSampler::new(),
            last_tick: Instant::now(),
        }
    }

    /// Runs until `Input::Stop`, or until all senders are dropped.
    pub(crate) fn run(mut self) {
        loop {
            // An overloaded worker gets no new viewers, so it must keep ticking while empty in order to recover.
            let first = if self.viewers.is_empty() && self.overload.shed_level() == 0 {
                self.inputs.recv().map_err(|_| RecvTimeoutError::Disconnected)
            } else {
                let next_tick = self.last_tick + if self.is_handshaker { HANDSHAKE_TICK } else { SEND_TICK };
                let due = self.scheduled.front().map_or(next_tick, |(due, _)| next_tick.min(*due));
                self.inputs.recv_timeout(due.saturating_duration_since(Instant::now()))
            };
            match first {
                Ok(input) => {
                    let mut next = Some(input);
                    for _ in 0..INPUT_BATCH {
                        let Some(input) = next else { break };
                        if !self.handle(input) {
                            self.stop();
                            return;
                        }
                        next = self.inputs.try_recv().ok();
                    }
                    // The last input of the batch was received but not yet handled.
                    if let Some(input) = next
                        && !self.handle(input)
                    {
                        self.stop();
                        return;
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            let now = Instant::now();
            while let Some((_, hub)) = self.scheduled.pop_front_if(|(due, _)| *due <= now) {
                self.serve(&hub);
            }
            self.tick(now);
            self.flush();
        }
    }

    /// Returns false if the worker must stop.
    fn handle(&mut self, input: Input) -> bool {
        match input {
            Input::Datagram { viewer, from, bytes } => self.on_datagram(viewer, from, &bytes),
            Input::Wake(hub, Wakeup::FrameStarted) => self.serve_in(FRAME_WAIT, &hub),
            Input::Wake(hub, Wakeup::Immediate) => self.serve(&hub),
            Input::Adopt(viewer) => self.adopt(viewer),
            Input::Restart { viewer, local, remote } => {
                if let Some(viewer) = self.viewers.get_mut(&viewer) {
                    viewer.transport.restart(local, remote);
                }
            }
            Input::SetLayer {
                viewer: number,
                preference,
            } => match self.viewers.get_mut(&number) {
                Some(viewer) => viewer.set_layer_preference(preference, self.clock),
                // The viewer moved to a send worker while this input was queued.
                None if self.is_handshaker => drop(self.mux.send_to_viewer(
                    number,
                    Input::SetLayer {
                        viewer: number,
                        preference,
                    },
                )),
                None => {}
            },
            Input::Close { viewer } => self.close_viewer(viewer, "session deleted"),
            Input::Stop => return false,
        }
        true
    }

    fn adopt(&mut self, mut viewer: Box<Viewer>) {
        if !self.is_handshaker {
            let hub = viewer.hub().clone();
            hub.count_worker_viewer(self.index, true);
            self.hubs.entry(hub.auction.clone()).or_default().push(viewer.number);
            let outcome = viewer.send_pending(self.clock, &mut self.reads, &mut self.send_batch);
            self.reads.clear();
            if outcome.has_more {
                self.serve_in(REPLAY_BURST_INTERVAL, &hub);
            }
        }
        self.viewers.insert(viewer.number, viewer);
        self.flush();
    }

    fn serve_in(&mut self, wait: Duration, hub: &Arc<StreamHub>) {
        let due = Instant::now() + wait;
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
        let (mut sent, mut oldest, mut has_more) = (0, None::<Instant>, false);
        for number in numbers {
            let Some(viewer) = self.viewers.get_mut(number) else {
                continue;
            };
            let outcome = viewer.send_pending(self.clock, &mut self.reads, &mut self.send_batch);
            sent += outcome.sent;
            has_more |= outcome.has_more;
            // Flush per viewer, so that the first viewer's packets do not wait for the last viewer's encryption.
            self.egress.flush(&mut self.send_batch);
            if let Some(arrived) = outcome.oldest {
                self.residence.observe(arrived);
                oldest = oldest.min(Some(arrived)).or(Some(arrived));
            }
        }
        // The time until the last viewer was served is the overload signal.
        if let Some(arrived) = oldest {
            self.overload.record_latency(arrived.elapsed().as_micros() as u64);
        }
        self.reads.clear();
        self.sent.increment(sent);
        if has_more {
            self.serve_in(REPLAY_BURST_INTERVAL, hub);
        }
    }

    fn on_datagram(&mut self, number: u64, from: Path, bytes: &[u8]) {
        let Some(viewer) = self.viewers.get_mut(&number) else {
            // The viewer moved to a send worker while this datagram was queued.
            if self.is_handshaker {
                self.mux.send_to_viewer(
                    number,
                    Input::Datagram {
                        viewer: number,
                        from,
                        bytes: Bytes::copy_from_slice(bytes),
                    },
                );
            }
            return;
        };
        let before = viewer.transport.state();
        if viewer
            .transport
            .receive(Instant::now(), from, bytes, &mut self.send_batch)
        {
            self.mux.add_path(number, from);
        }
        let mut bye = false;
        while let Some(compound) = viewer.transport.next_rtcp() {
            for message in rtcp::read(&compound) {
                match message {
                    RtcpMessage::Nack { ssrc, numbers } => {
                        viewer.on_nack(ssrc, &numbers, self.clock, &mut self.send_batch);
                    }
                    RtcpMessage::ReceptionReport { ssrc, lsr, dlsr } => viewer.on_reception_report(ssrc, lsr, dlsr),
                    RtcpMessage::Twcc(feedback) => viewer.on_twcc(&feedback, self.clock),
                    RtcpMessage::Keyframe { ssrc } => viewer.on_keyframe_request(ssrc),
                    RtcpMessage::Bye => bye = true,
                }
            }
        }
        match viewer.transport.state() {
            TransportState::Closed => self.close_viewer(number, "transport closed"),
            _ if bye => self.close_viewer(number, "RTCP BYE"),
            TransportState::Open if before == TransportState::Handshaking => self.on_connected(number),
            _ => {}
        }
    }

    /// Moves a viewer whose handshake has completed to a send worker.
    fn on_connected(&mut self, number: u64) {
        // The final DTLS flight must leave before the first RTP packet.
        self.flush();
        let Some(viewer) = self.viewers.remove(&number) else {
            return;
        };
        viewer.record_join();
        let Some(worker) = self.mux.assign_worker(number, &viewer.hub().auction) else {
            return;
        };
        if !self.mux.send(worker, Input::Adopt(viewer)) {
            self.mux.remove(number);
        }
    }

    fn close_viewer(&mut self, number: u64, reason: &str) {
        let Some(mut viewer) = self.viewers.remove(&number) else {
            if self.is_handshaker {
                self.mux.send_to_viewer(number, Input::Close { viewer: number });
            }
            return;
        };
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
        let every = if self.is_handshaker { HANDSHAKE_TICK } else { SEND_TICK };
        if now < self.last_tick + every {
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
