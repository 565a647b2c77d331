//! The receiving end of the clock stream. It feeds the clock estimates, and tracks the peer's liveness and distance.
//!
//! One ping is in flight at a time. Every message from the peer counts as a heartbeat.

use super::delta::{ReadingHistory, TOLERANCE_MS};
use super::estimates::{ClockEstimates, Sample};
use super::offset::ClockOffset;
use crate::grpc::{PING_INTERVAL, QUIESCED_PONG_DELAY, convert};
use futures_util::stream::{Stream, StreamExt as _};
use parking_lot::Mutex;
use placement::NodeId;
use placement::rtt::{LAN_MAX_MS, RoundTrip, RttEstimator};
use proto::shard::v1 as pb;
use rushroom_metrics as metrics;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tonic::Status;

/// Interval of pings. While the peer has no running shard, its pongs are the only heartbeats.
const PROBE_INTERVAL: Duration = QUIESCED_PONG_DELAY;
/// A stream's first pings are `PING_INTERVAL` apart, so that the round trip and the clock offset are known soon.
const WARM_UP_PINGS: u64 = 10;
/// How late a heartbeat may be on a LAN, and the time for one reconnect there.
const LIVENESS_GRACE: Duration = Duration::from_millis(500);
/// TCP resends a lost segment after one round trip plus this (Linux's minimum retransmission timeout).
const RETRANSMIT_MS: u64 = 200;

/// How long one lost segment holds up a stream. 0 on a LAN, where losses are too rare to wait for.
fn loss_delay_ms(round_trip: RoundTrip) -> u64 {
    if round_trip.is_lan() {
        0
    } else {
        round_trip.allowance_ms() + RETRANSMIT_MS
    }
}

/// What the clock stream has shown about a peer. Times are those of `ClockEstimates::local_us`.
#[derive(Default)]
pub struct PeerHealth {
    /// 0 until the first ping has succeeded or failed.
    alive_until_us: AtomicU64,
    round_trip: Mutex<Option<RoundTrip>>,
}

impl PeerHealth {
    pub(in crate::grpc) fn is_alive_at(&self, now_us: u64) -> bool {
        now_us < self.alive_until_us.load(Ordering::Relaxed)
    }

    /// Whether the first ping has succeeded or failed.
    pub(in crate::grpc) fn is_probed(&self) -> bool {
        self.alive_until_us.load(Ordering::Relaxed) > 0
    }

    /// The latest estimate. It stays while the peer is down.
    pub(in crate::grpc) fn round_trip(&self) -> Option<RoundTrip> {
        *self.round_trip.lock()
    }

    /// How late a heartbeat may be. At a distance, that covers a segment that is lost twice.
    fn grace_us(&self) -> u64 {
        let round_trip = self.round_trip().unwrap_or_default();
        LIVENESS_GRACE.as_micros() as u64 + (loss_delay_ms(round_trip) + round_trip.allowance_ms()) * 1_000
    }
}

/// The state of one stream.
#[derive(Default)]
struct StreamState {
    /// The number of pings sent, which is also the next one's `n`.
    pings: u64,
    pinged_at_us: u64,
    /// When the next ping is due. `None` while one is in flight.
    ping_due_us: Option<u64>,
    /// The shards that the latest ping asked for.
    shards: Vec<u32>,
    offset: Option<ClockOffset>,
    history: ReadingHistory,
}

/// Follows one peer's clocks.
pub(in crate::grpc) struct ClockClient {
    node: NodeId,
    clocks: Arc<ClockEstimates>,
    health: Arc<PeerHealth>,
    /// The interval of readings while they are in use.
    interval: Duration,
    /// How long the peer may be silent while a ping is in flight.
    deadline: Duration,
    estimator: RttEstimator,
    stream: StreamState,
}

impl ClockClient {
    pub(in crate::grpc) fn new(
        node: NodeId,
        clocks: Arc<ClockEstimates>,
        health: Arc<PeerHealth>,
        interval: Duration,
        deadline: Duration,
    ) -> ClockClient {
        ClockClient {
            node,
            clocks,
            health,
            interval,
            deadline,
            estimator: RttEstimator::default(),
            stream: StreamState::default(),
        }
    }

    /// Opens a stream with `open`, and another whenever it fails. Never returns.
    pub(in crate::grpc) async fn run<S, F>(mut self, open: impl Fn(mpsc::Receiver<pb::Ping>) -> F)
    where
        S: Stream<Item = Result<pb::Pong, Status>> + Unpin,
        F: Future<Output = Result<S, Status>>,
    {
        loop {
            let (out, pings) = mpsc::channel(1);
            if let Err(error) = self.follow(out, open(pings)).await {
                tracing::debug!(node = self.node.0, %error, "the clock stream from a peer failed");
            }
            // Allow time for one reconnect. After that the peer is down, even if its last pong granted a longer
            // timeout.
            let (until, soon) = (
                &self.health.alive_until_us,
                self.clocks.local_us() + self.health.grace_us(),
            );
            until.store(until.load(Ordering::Relaxed).clamp(1, soon), Ordering::Relaxed);
            sleep(PING_INTERVAL).await;
        }
    }

    async fn follow<S>(
        &mut self,
        out: mpsc::Sender<pb::Ping>,
        opening: impl Future<Output = Result<S, Status>>,
    ) -> Result<(), Status>
    where
        S: Stream<Item = Result<pb::Pong, Status>> + Unpin,
    {
        self.stream = StreamState::default();
        let closed = |_| Status::unavailable("the stream takes no more pings");
        out.try_send(self.next_ping()).map_err(closed)?;
        let opened = timeout(self.deadline, opening).await;
        let mut pongs = opened.map_err(|_| Status::deadline_exceeded("opening"))??;
        loop {
            let due = self.stream.ping_due_us;
            let until_ping = due.map(|due| Duration::from_micros(due.saturating_sub(self.clocks.local_us())));
            match timeout(until_ping.unwrap_or(self.deadline), pongs.next()).await {
                Ok(Some(pong)) => self.receive(&pong?),
                Ok(None) => return Ok(()),
                Err(_) if due.is_some() => out.try_send(self.next_ping()).map_err(closed)?,
                Err(_) => return Err(Status::deadline_exceeded("pong")),
            }
        }
    }

    fn next_ping(&mut self) -> pb::Ping {
        let (stream, now) = (&mut self.stream, self.clocks.local_us());
        (stream.pinged_at_us, stream.ping_due_us) = (now, None);
        stream.shards = self.clocks.shards_in_use(self.node, now);
        stream.pings += 1;
        let interval = if stream.shards.is_empty() {
            self.clocks.idle_interval(self.interval)
        } else {
            self.interval
        };
        pb::Ping {
            n: stream.pings - 1,
            interest: Some(pb::ClockInterest {
                shards: stream.shards.clone(),
                interval_ms: interval.as_millis() as u32,
            }),
        }
    }

    fn receive(&mut self, pong: &pb::Pong) {
        let Some(taken_at) = pong.taken_at_us else { return };
        let received = self.clocks.local_us();
        let is_answer = !pong.pushed && self.stream.ping_due_us.is_none() && pong.n == self.stream.pings - 1;
        let sent = is_answer.then_some(self.stream.pinged_at_us);
        // The first ping also waits for the connection.
        if let Some(sent) = sent.filter(|_| pong.n > 0) {
            metrics::clock_round_trip(received - sent);
            self.estimator.record(received / 1_000, (received - sent) / 1_000);
            *self.health.round_trip.lock() = self.estimator.estimate();
        }
        self.record_readings(pong, taken_at, sent, received);
        // A peer without a running shard sends less often, so it gets a longer liveness timeout.
        let is_idle = pong.readings.is_empty() && !pong.partial;
        let next = self.interval + if is_idle { QUIESCED_PONG_DELAY } else { self.interval };
        let until = received + next.as_micros() as u64 + self.health.grace_us();
        self.health.alive_until_us.store(until, Ordering::Relaxed);
    }

    fn record_readings(&mut self, pong: &pb::Pong, taken_at: u64, sent: Option<u64>, received: u64) {
        let stream = &mut self.stream;
        let first = sent.map(|sent| ClockOffset::new(sent, taken_at, received));
        let Some(mut offset) = stream.offset.or(first) else {
            return;
        };
        offset.observe(sent, taken_at, received);
        stream.offset = Some(offset);
        let readings: Vec<_> = pong.readings.iter().map(convert::decode_reading).collect();
        stream.history.record(&readings, pong.partial, taken_at);

        let (earliest, latest) = offset.to_local(taken_at);
        let round_trip = self.health.round_trip().unwrap_or_default();
        let samples = stream.history.readings_at(taken_at).map(|(reading, is_predicted)| {
            let tolerance = if is_predicted { TOLERANCE_MS * 1_000 } else { 0 };
            let sample = Sample {
                earliest: earliest.saturating_sub(pong.duration_us).saturating_sub(tolerance),
                latest: latest + tolerance,
                received,
                remote_stamp: Some(taken_at),
                round_trip,
                max_delay: loss_delay_ms(round_trip) * 1_000,
            };
            (reading, sample)
        });
        self.clocks.record_samples(self.node, samples);

        if let Some(sent) = sent {
            // A slow pong on a LAN means load. More samples keep that from filling the estimator's window.
            let is_surprising = round_trip.is_lan() && received - sent > u64::from(LAN_MAX_MS) * 1_000;
            let pause = if stream.pings < WARM_UP_PINGS || is_surprising {
                PING_INTERVAL
            } else {
                PROBE_INTERVAL
            };
            stream.ping_due_us = Some(sent + pause.as_micros() as u64);
        }
        let in_use = self.clocks.shards_in_use(self.node, received);
        if in_use.iter().any(|shard| !stream.shards.contains(shard)) {
            stream.ping_due_us = stream.ping_due_us.map(|_| received);
        }
    }
}
