//! Runs both ends of the clock stream in paused time, over a simulated TCP connection with delay, jitter and loss.

use super::server::ClockSource;
use super::{ClockClient, ClockEstimates, EstimateOptions, PeerHealth, serve};
use crate::grpc::{ClockReading, PING_INTERVAL, QUIESCED_PONG_DELAY};
use auction::{LeaderEpoch, ShardTime};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use proto::shard::v1 as pb;
use router_core::ports::ClockEstimate;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_stream::wrappers::{ReceiverStream, UnboundedReceiverStream};

const LEADER: NodeId = NodeId(2);
const SHARD: ShardId = ShardId(1);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

struct LeaderState {
    shards: Vec<u32>,
    term: u64,
    /// The shard clocks read 0 at this instant.
    origin: Instant,
    stalled_at: Option<Instant>,
    is_quiesced: bool,
    is_isolated: bool,
    wakeups: watch::Sender<u64>,
    sent: Vec<pb::Pong>,
}

#[derive(Clone)]
struct Leader(Arc<Mutex<LeaderState>>);

impl Leader {
    fn now(&self) -> ShardTime {
        let state = self.0.lock();
        ShardTime((state.stalled_at.unwrap_or_else(Instant::now) - state.origin).as_millis() as u64)
    }
}

impl ClockSource for Leader {
    fn readings(&self) -> Vec<ClockReading> {
        let (now, state) = (self.now(), self.0.lock());
        let reading = |shard: &u32| ClockReading {
            shard: ShardId(*shard),
            epoch: LeaderEpoch {
                term: state.term,
                sub_epoch: 0,
            },
            now,
            last_applied: now,
            has_timers: true,
            admission_credit: 100,
            edges: 1,
        };
        state.shards.iter().map(reading).collect()
    }

    fn wakeups(&self) -> Option<watch::Receiver<u64>> {
        let state = self.0.lock();
        state.is_quiesced.then(|| state.wakeups.subscribe())
    }
}

#[derive(Clone, Copy, Default)]
struct Link {
    rtt_ms: u64,
    /// Each direction adds up to a tenth of the round trip, and loses one message in 100.
    is_impaired: bool,
    has_fixed_staleness: bool,
}

impl Link {
    fn clean(rtt_ms: u64) -> Link {
        Link {
            rtt_ms,
            ..Link::default()
        }
    }

    /// Delivers in order, so a retransmission holds up the messages behind it. Message `first_loss` is the first lost.
    fn carry<T: Send + 'static>(self, messages: BoxStream<'static, T>, first_loss: u64) -> BoxStream<'static, T> {
        let (sender, in_flight) = mpsc::unbounded_channel();
        tokio::spawn(messages.zip(stream::iter(0_u64..)).for_each(move |(message, index)| {
            let mut delay_ms = self.rtt_ms / 2;
            if self.is_impaired {
                delay_ms += index * 7_919 % (self.rtt_ms / 10);
                delay_ms += if index % 100 == first_loss {
                    self.rtt_ms + 200
                } else {
                    0
                };
            }
            let _ = sender.send((Instant::now() + ms(delay_ms), message));
            std::future::ready(())
        }));
        let deliver = |(arrival, message)| async move {
            sleep_until(arrival).await;
            message
        };
        UnboundedReceiverStream::new(in_flight).then(deliver).boxed()
    }
}

/// An edge that follows the leader of shards 1 and 2.
struct Edge {
    leader: Leader,
    clocks: Arc<ClockEstimates>,
    health: Arc<PeerHealth>,
}

impl Edge {
    /// Returns once the round trip is known, without having used an estimate.
    async fn connect(link: Link) -> Edge {
        let leader = Leader(Arc::new(Mutex::new(LeaderState {
            shards: vec![1, 2],
            term: 1,
            origin: Instant::now(),
            stalled_at: None,
            is_quiesced: false,
            is_isolated: false,
            wakeups: watch::Sender::new(0),
            sent: Vec::new(),
        })));
        let origin = Instant::now();
        sleep(ms(1_234)).await;
        let clocks = Arc::new(ClockEstimates::new(EstimateOptions {
            adapt_staleness: !link.has_fixed_staleness,
            ..EstimateOptions::DEFAULT
        }));
        let (health, remote) = (Arc::<PeerHealth>::default(), leader.clone());
        let client = ClockClient::new(LEADER, clocks.clone(), health.clone(), PING_INTERVAL, ms(2_000));
        tokio::spawn(client.run(move |pings| {
            let pings = ReceiverStream::new(pings).map(Ok);
            let pongs = serve(
                remote.clone(),
                link.carry(pings.boxed(), 30),
                QUIESCED_PONG_DELAY,
                origin,
            );
            let remote = remote.clone();
            let pongs = pongs.filter(move |pong| {
                let mut state = remote.0.lock();
                state.sent.extend(pong.as_ref().ok().cloned());
                std::future::ready(!state.is_isolated)
            });
            std::future::ready(Ok(link.carry(pongs.boxed(), 80)))
        }));
        sleep(ms(15_000)).await;
        Edge { leader, clocks, health }
    }

    fn estimate(&self) -> ClockEstimate {
        self.clocks.estimate(SHARD, self.clocks.local_us()).unwrap()
    }

    fn is_alive(&self) -> bool {
        self.health.is_alive_at(self.clocks.local_us())
    }

    fn assert_accurate(&self) {
        let (estimate, truth) = (self.estimate(), self.leader.now());
        assert!(!estimate.stalled && self.is_alive(), "{estimate:?} at {truth:?}");
        // Both times are truncated to milliseconds.
        let is_within_bound = estimate.now.0.abs_diff(truth.0) <= u64::from(estimate.err_ms) + 1;
        assert!(is_within_bound, "{estimate:?} at {truth:?}");
    }

    /// Reads the estimate as a room does, and checks it each time.
    async fn watch(&self, seconds: u64) {
        for _ in 0..seconds * 100 {
            self.assert_accurate();
            sleep(ms(10)).await;
        }
    }

    /// The milliseconds until `condition` holds.
    async fn time_until(&self, condition: impl Fn(&Edge) -> bool) -> u128 {
        let began = Instant::now();
        while !condition(self) {
            assert!(began.elapsed() < ms(10_000), "the condition never held");
            sleep(ms(1)).await;
        }
        began.elapsed().as_millis()
    }

    /// The number of pushes since the last call, and the number of readings in them for shards 1 and 2.
    fn take_pushes(&self) -> (usize, [usize; 2]) {
        let mut sent = std::mem::take(&mut self.leader.0.lock().sent);
        sent.retain(|pong| pong.pushed);
        let count = |shard| {
            sent.iter()
                .flat_map(|pong| &pong.readings)
                .filter(|r| r.shard == shard)
                .count()
        };
        (sent.len(), [1, 2].map(count))
    }
}

#[tokio::test(start_paused = true)]
async fn a_distant_edge_sees_no_stall_under_jitter_and_loss() {
    for rtt_ms in [130, 230, 300] {
        let edge = Edge::connect(Link {
            is_impaired: true,
            ..Link::clean(rtt_ms)
        })
        .await;
        edge.watch(90).await;
        let delay_ms = u64::from(edge.estimate().delay_ms);
        assert!(
            (rtt_ms / 2..=rtt_ms * 6 / 10).contains(&delay_ms),
            "{delay_ms} of {rtt_ms} ms"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn readings_are_pushed_only_for_shards_in_use() {
    let edge = Edge::connect(Link::clean(0)).await;
    assert_eq!(edge.take_pushes().1, [0, 0]);
    edge.watch(1).await;
    edge.take_pushes();
    edge.watch(5).await;
    let (pushes, readings) = edge.take_pushes();
    assert!((94..=101).contains(&pushes), "{pushes}");
    assert_eq!(readings, [pushes, 0]);
    assert_eq!(
        (edge.estimate().delay_ms, edge.clocks.admission_credit(SHARD)),
        (0, Some(100))
    );

    sleep(ms(2_500)).await;
    edge.take_pushes();
    sleep(ms(5_000)).await;
    let (pushes, readings) = edge.take_pushes();
    assert!((44..=51).contains(&pushes), "{pushes}");
    assert_eq!(readings, [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn the_first_use_of_an_estimate_knows_of_stalls_and_leader_changes() {
    for rtt_ms in [0, 300] {
        let edge = Edge::connect(Link::clean(rtt_ms)).await;
        // The clocks lose 400 ms in an election.
        edge.leader.0.lock().origin += ms(400);
        edge.leader.0.lock().term = 2;
        sleep(ms(rtt_ms / 2 + 102)).await;
        assert_eq!(edge.clocks.leader(SHARD, edge.clocks.local_us()), Some((LEADER, 2)));
        edge.leader.0.lock().origin += ms(400);
        edge.leader.0.lock().shards = vec![1];
        sleep(ms(rtt_ms / 2 + 102)).await;
        edge.assert_accurate();
        sleep(ms(1_000)).await;
        assert_eq!(edge.clocks.leader(ShardId(2), edge.clocks.local_us()), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_real_stall_is_reported_after_two_readings() {
    for rtt_ms in [0, 300] {
        let edge = Edge::connect(Link::clean(rtt_ms)).await;
        edge.watch(2).await;
        let stalled_at = Instant::now();
        edge.leader.0.lock().stalled_at = Some(stalled_at);
        assert!(edge.time_until(|edge| edge.estimate().stalled).await <= u128::from(rtt_ms / 2 + 102));
        for _ in 0..3_000 {
            assert_eq!(
                (edge.estimate().stalled, edge.estimate().now),
                (true, edge.leader.now())
            );
            sleep(ms(1)).await;
        }
        edge.leader.0.lock().origin += stalled_at.elapsed();
        edge.leader.0.lock().stalled_at = None;
        assert!(edge.time_until(|edge| !edge.estimate().stalled).await <= u128::from(rtt_ms / 2 + 52));
        edge.watch(1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_leader_counts_as_stalled_and_then_as_down() {
    let fixed = Link {
        has_fixed_staleness: true,
        ..Link::clean(300)
    };
    // link | ms until the stall | ms until the node is down
    for (link, stall_ms, down_ms) in [
        (Link::clean(0), 202, 602),
        (Link::clean(300), 960, 1_760),
        (fixed, 352, 1_760),
    ] {
        let edge = Edge::connect(link).await;
        edge.watch(2).await;
        edge.leader.0.lock().is_isolated = true;
        let stalled = edge.time_until(|edge| edge.estimate().stalled).await;
        let down = stalled + edge.time_until(|edge| !edge.is_alive()).await;
        assert!(stalled <= stall_ms && down <= down_ms, "{stalled} and {down} ms");
        edge.leader.0.lock().is_isolated = false;
        edge.time_until(|edge| edge.is_alive() && !edge.estimate().stalled)
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_quiesced_node_stays_alive_without_pushes_and_pushes_when_it_wakes() {
    for link in [
        Link::clean(0),
        Link {
            is_impaired: true,
            ..Link::clean(300)
        },
    ] {
        let edge = Edge::connect(link).await;
        edge.leader.0.lock().is_quiesced = true;
        edge.take_pushes();
        for _ in 0..12_000 {
            assert!(edge.is_alive());
            sleep(ms(10)).await;
        }
        assert!(edge.take_pushes().0 <= 1);
        assert_eq!(
            (edge.estimate().stalled, edge.clocks.admission_credit(SHARD)),
            (true, None)
        );
        edge.leader.0.lock().is_quiesced = false;
        edge.leader.0.lock().wakeups.send_replace(1);
        sleep(ms(1)).await;
        assert_eq!(edge.take_pushes(), (1, [1, 1]));
    }
}

#[tokio::test(start_paused = true)]
async fn admission_credit_covers_the_round_trip() {
    let edge = Edge::connect(Link::clean(240)).await;
    // The leader drains 100 commands in 40 ms, and 600 more while a reply is on its way.
    let credit = edge.clocks.admission_credit(SHARD).unwrap();
    assert!((700..=710).contains(&credit), "{credit}");
}
