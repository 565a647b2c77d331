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

use crate::config::Options;
use crate::metrics::{self, Residence};
use crate::net::path::Path;
use crate::net::send_batch::{Exit, Outbox};
use crate::stream::{Call, Clock, Stage};
use crate::subscriber::layer_allocator::Choice;
use crate::subscriber::rtcp::{self, Ask};
use crate::subscriber::{Batches, Viewer};
use crate::transport::{Agent, TransportState};
use crate::worker::mux::Edge;
use bytes::Bytes;
use forward::shed::Strain;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// Inputs handled between two rounds of timers and flushing.
const TURN: usize = 256;
/// Tick intervals. The handshake worker ticks faster because it drives DTLS retransmissions.
const LOOK_MEDIA: Duration = Duration::from_millis(250);
const LOOK_JOINS: Duration = Duration::from_millis(20);

/// How long the start of a frame waits for the rest, to be sent in one batch. An unpaced encoder delivers a whole frame
/// within this time. A browser paces its packets, which are then forwarded as they arrive.
const PICTURE_WAIT: Duration = Duration::from_micros(500);
/// Interval between bursts of a new viewer's GOP replay (see `forward::pace`).
const PORTION_WAIT: Duration = Duration::from_millis(5);

/// A message to a worker.
pub(crate) enum Input {
    /// A datagram from a viewer.
    Datagram { viewer: u64, from: Path, bytes: Bytes },
    /// The hub has new packets or a new stream.
    Call(Arc<Stage>, Call),
    /// Transfers a viewer to this worker, from `Media::watch` or from the handshake worker.
    Arrive(Box<Viewer>),
    /// ICE restart with new credentials.
    Restart { viewer: u64, ours: Agent, theirs: Agent },
    /// A new simulcast layer preference.
    Choose { viewer: u64, choice: Choice },
    /// Closes a viewer's session.
    Leave { viewer: u64 },
    /// Stops the worker.
    Stop,
}

/// The state of one worker thread.
pub(crate) struct Lane {
    pub(crate) index: usize,
    /// Whether this is the handshake worker.
    pub(crate) joins: bool,
    pub(crate) inputs: Receiver<Input>,
    exit: Arc<Exit>,
    pub(crate) edge: Arc<Edge>,
    pub(crate) options: Arc<Options>,
    pub(crate) clock: Clock,
    viewers: HashMap<u64, Box<Viewer>>,
    /// Viewer numbers by auction.
    stages: HashMap<String, Vec<u64>>,
    /// Hubs to serve at a deadline, earliest first: an incomplete frame's `FRAME_WAIT`, or the next burst of a GOP
    /// replay.
    later: VecDeque<(Instant, Arc<Stage>)>,
    outbox: Outbox,
    batches: Batches,
    residence: Residence,
    strain: Strain,
    sent: ::metrics::Counter,
    looked: Instant,
}

impl Lane {
    pub(crate) fn new(
        index: usize,
        joins: bool,
        inputs: Receiver<Input>,
        exit: Arc<Exit>,
        edge: Arc<Edge>,
        options: Arc<Options>,
        clock: Clock,
    ) -> Lane {
        if !joins {
            metrics::spared(index, 0);
        }
        Lane {
            strain: Strain::new(options.stay_max.as_micros() as u64),
            index,
            joins,
            inputs,
            exit,
            edge,
            options,
            clock,
            viewers: HashMap::new(),
            stages: HashMap::new(),
            later: VecDeque::new(),
            outbox: Outbox::default(),
            batches: Batches::default(),
            sent: metrics::packets_to_viewers(),
            residence: Residence::new(),
            looked: Instant::now(),
        }
    }

    /// Runs until `Input::Stop`, or until all senders are dropped.
    pub(crate) fn run(mut self) {
        loop {
            // An overloaded worker gets no new viewers, so it must keep ticking while empty in order to recover.
            let first = if self.viewers.is_empty() && self.strain.steps() == 0 {
                self.inputs.recv().map_err(|_| RecvTimeoutError::Disconnected)
            } else {
                let look = self.looked + if self.joins { LOOK_JOINS } else { LOOK_MEDIA };
                let due = self.later.front().map_or(look, |(due, _)| look.min(*due));
                self.inputs.recv_timeout(due.saturating_duration_since(Instant::now()))
            };
            match first {
                Ok(input) => {
                    let mut next = Some(input);
                    for _ in 0..TURN {
                        let Some(input) = next else { break };
                        if !self.take(input) {
                            self.stop();
                            return;
                        }
                        next = self.inputs.try_recv().ok();
                    }
                    // The last input of the batch was received but not yet handled.
                    if let Some(input) = next
                        && !self.take(input)
                    {
                        self.stop();
                        return;
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            let now = Instant::now();
            while let Some((_, stage)) = self.later.pop_front_if(|(due, _)| *due <= now) {
                self.serve(&stage);
            }
            self.look(now);
            self.flush();
        }
    }

    /// Returns false if the worker must stop.
    fn take(&mut self, input: Input) -> bool {
        match input {
            Input::Datagram { viewer, from, bytes } => self.datagram(viewer, from, &bytes),
            Input::Call(stage, Call::Begun) => self.serve_in(PICTURE_WAIT, &stage),
            Input::Call(stage, Call::Due) => self.serve(&stage),
            Input::Arrive(viewer) => self.arrive(viewer),
            Input::Restart { viewer, ours, theirs } => {
                if let Some(viewer) = self.viewers.get_mut(&viewer) {
                    viewer.transport.restart(ours, theirs);
                }
            }
            Input::Choose { viewer: number, choice } => match self.viewers.get_mut(&number) {
                Some(viewer) => viewer.choose(choice, self.clock),
                // The viewer moved to a send worker while this input was queued.
                None if self.joins => drop(self.edge.give(number, Input::Choose { viewer: number, choice })),
                None => {}
            },
            Input::Leave { viewer } => self.leave(viewer, "it was ended"),
            Input::Stop => return false,
        }
        true
    }

    fn arrive(&mut self, mut viewer: Box<Viewer>) {
        if !self.joins {
            let stage = viewer.stage().clone();
            stage.lane_viewers(self.index, true);
            self.stages
                .entry(stage.auction.clone())
                .or_default()
                .push(viewer.number);
            let pumped = viewer.pump(self.clock, &mut self.batches, &mut self.outbox);
            self.batches.clear();
            if pumped.owes {
                self.serve_in(PORTION_WAIT, &stage);
            }
        }
        self.viewers.insert(viewer.number, viewer);
        self.flush();
    }

    fn serve_in(&mut self, wait: Duration, stage: &Arc<Stage>) {
        let due = Instant::now() + wait;
        let place = self.later.partition_point(|(earlier, _)| *earlier <= due);
        self.later.insert(place, (due, stage.clone()));
    }

    fn serve(&mut self, stage: &Arc<Stage>) {
        // Must precede reading the ring, so that any later packet triggers another wakeup.
        stage.comes(self.index);
        self.later.retain(|(_, later)| !Arc::ptr_eq(later, stage));
        let Some(numbers) = self.stages.get(&stage.auction) else {
            return;
        };
        let (mut sent, mut oldest, mut owes) = (0, None::<Instant>, false);
        for number in numbers {
            let Some(viewer) = self.viewers.get_mut(number) else {
                continue;
            };
            let pumped = viewer.pump(self.clock, &mut self.batches, &mut self.outbox);
            sent += pumped.sent;
            owes |= pumped.owes;
            // Flush per viewer, so that the first viewer's packets do not wait for the last viewer's encryption.
            self.exit.flush(&mut self.outbox);
            if let Some(came) = pumped.oldest {
                self.residence.portion(came);
                oldest = oldest.min(Some(came)).or(Some(came));
            }
        }
        // The time until the last viewer was served is the overload signal.
        if let Some(came) = oldest {
            self.strain.served(came.elapsed().as_micros() as u64);
        }
        self.batches.clear();
        self.sent.increment(sent);
        if owes {
            self.serve_in(PORTION_WAIT, stage);
        }
    }

    fn datagram(&mut self, number: u64, from: Path, bytes: &[u8]) {
        let Some(viewer) = self.viewers.get_mut(&number) else {
            // The viewer moved to a send worker while this datagram was queued.
            if self.joins {
                self.edge.give(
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
        if viewer.transport.receive(Instant::now(), from, bytes, &mut self.outbox) {
            self.edge.prove(number, from);
        }
        let mut bye = false;
        while let Some(compound) = viewer.transport.next_rtcp() {
            for ask in rtcp::read(&compound) {
                match ask {
                    Ask::Nack { ssrc, numbers } => viewer.retransmit(ssrc, &numbers, self.clock, &mut self.outbox),
                    Ask::Heard { ssrc, last, held } => viewer.heard(ssrc, last, held),
                    Ask::Came(feedback) => viewer.hears(&feedback, self.clock),
                    Ask::Keyframe { ssrc } => viewer.ask_keyframe(ssrc),
                    Ask::Bye => bye = true,
                }
            }
        }
        match viewer.transport.state() {
            TransportState::Closed => self.leave(number, "its transport is closed"),
            _ if bye => self.leave(number, "it said goodbye"),
            TransportState::Open if before == TransportState::Joining => self.open(number),
            _ => {}
        }
    }

    /// Moves a viewer whose handshake has completed to a send worker.
    fn open(&mut self, number: u64) {
        // The final DTLS flight must leave before the first RTP packet.
        self.flush();
        let Some(viewer) = self.viewers.remove(&number) else {
            return;
        };
        viewer.opened();
        let Some(lane) = self.edge.open(number, &viewer.stage().auction) else {
            return;
        };
        if !self.edge.send(lane, Input::Arrive(viewer)) {
            self.edge.forget(number);
        }
    }

    fn leave(&mut self, number: u64, why: &str) {
        let Some(mut viewer) = self.viewers.remove(&number) else {
            if self.joins {
                self.edge.give(number, Input::Leave { viewer: number });
            }
            return;
        };
        tracing::debug!(viewer = number, auction = %viewer.stage().auction, why, "a viewer leaves");
        viewer.transport.close(Instant::now(), &mut self.outbox);
        if !self.joins {
            let stage = viewer.stage().clone();
            stage.lane_viewers(self.index, false);
            if let Some(numbers) = self.stages.get_mut(&stage.auction) {
                numbers.retain(|n| *n != number);
                if numbers.is_empty() {
                    self.stages.remove(&stage.auction);
                }
            }
        }
        self.edge.forget(number);
        self.flush();
    }

    /// Periodic work: overload detection, DTLS retransmissions, timeouts, layer selection and sender reports.
    fn look(&mut self, now: Instant) {
        let every = if self.joins { LOOK_JOINS } else { LOOK_MEDIA };
        if now < self.looked + every {
            return;
        }
        self.looked = now;
        if let (false, Some(layers)) = (self.joins, self.strain.look(self.clock.ms())) {
            tracing::warn!(
                lane = self.index,
                layers,
                "viewers do without so many layers: this is how much can be sent"
            );
            self.edge.strain(self.index, layers > 0);
            metrics::spared(self.index, layers);
        }
        let mut gone = Vec::new();
        for (number, viewer) in &mut self.viewers {
            if viewer.transport.deadline().is_some_and(|due| due <= now) {
                viewer.transport.timeout(now, &mut self.outbox);
            }
            let late = self.joins && now >= viewer.since + self.options.handshake_max;
            let silent = !self.joins && now >= viewer.transport.heard() + self.options.viewer_silence;
            if viewer.transport.state() == TransportState::Closed || late || silent {
                gone.push(*number);
            } else if !self.joins {
                viewer.spare(self.strain.steps());
                viewer.look(self.clock);
                viewer.report(now, self.clock, &mut self.outbox);
            }
        }
        for number in gone {
            self.leave(number, "its time is over");
        }
    }

    fn stop(&mut self) {
        let numbers: Vec<u64> = self.viewers.keys().copied().collect();
        for number in numbers {
            self.leave(number, "the node stops");
        }
    }

    fn flush(&mut self) {
        self.exit.flush(&mut self.outbox);
    }
}
