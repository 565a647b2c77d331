//! Sans-IO clock skew detection and cluster wall time, from NTP-style samples in node heartbeats.
//!
//! Within a shard the log is the clock. That leaves two assumptions: the leader's monotonic clock runs at the right
//! *rate*, and scheduled starts have a correct wall time. A node cannot check either alone. So each heartbeat carries a
//! sample (`ClockSample`): the sender's clocks, and an echo of the receiver's latest sample, which completes a round
//! trip.
//!
//! ```text
//!      A ----{mono 7}----------------------------------> B       by A's clock: sent 7, back at 29, B held it 10
//!      A <---{mono 1012, echo 7, held 10}--------------- B       round trip 12: B's 1012 was A's 23, give or take 6
//! ```
//!
//! **Offset.** A sample gives the peer's clock minus the local one. Its error is at most half the round trip, however
//! asymmetric the delay. Each `slot_ms` keeps its sample with the least error, which filters out load spikes, and slots
//! are kept for `window_ms`.
//!
//! **Drift.** Two clocks disagree if the offset between two kept samples changed by more than `max_drift_ms`, after
//! subtracting both errors. A slow network therefore causes no false positives. The default, 50 ms in 10 s, is 0.5 %. A
//! rate of 1.1 shows within a second, and a 2 s step in the next sample. Between distant nodes the errors add one
//! round trip to the threshold.
//!
//! **Attribution.** The local clock is faulty if more than half of the peers, and at least two, differ from it in the
//! same direction. A differing peer is faulty if a majority of all nodes, including this one, agrees with the local
//! clock. Two nodes cannot tell which is right, so both continue and only the metric shows the drift.
//!
//! **Wall time** is the median over the live nodes. Its error is the smallest radius that contains more than half of
//! them. A step in one wall clock moves the median at most to the neighbouring value.
//!
//! Offsets are relative to the local monotonic clock, so setting the wall clock does not look like drift. A restart of
//! either node discards the samples. An echo from a previous incarnation has another origin, and is ignored.
//!
//! Times are in microseconds unless a name says otherwise. `cluster_time` acts on the results.

use placement::NodeId;
use std::collections::{BTreeMap, VecDeque};

/// Thresholds for skew detection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SkewOptions {
    /// Window over which samples are compared.
    pub window_ms: u64,
    /// Length of a slot. Each slot keeps its best sample.
    pub slot_ms: u64,
    /// Offset change within the window, beyond the error bounds, above which two clocks disagree.
    pub max_drift_ms: u64,
    /// Offset change between adjacent slots that counts as a step.
    pub min_jump_ms: u64,
    /// Distance from the median above which a wall clock is wrong.
    pub max_wall_offset_ms: u64,
    /// A peer is ignored after this long without a sample.
    pub sample_expiry_ms: u64,
}

impl Default for SkewOptions {
    fn default() -> Self {
        Self {
            window_ms: 10_000,
            slot_ms: 500,
            max_drift_ms: 50,
            min_jump_ms: 100,
            max_wall_offset_ms: 1_000,
            sample_expiry_ms: 2_000,
        }
    }
}

/// A node's clocks at one instant, in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClockPair {
    /// Monotonic time.
    pub mono: u64,
    /// Unix time.
    pub wall: u64,
}

/// A clock sample from a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockSample {
    /// The peer's clocks.
    pub clocks: ClockPair,
    /// The latest sample that the peer received from this node, if any.
    pub echo: Option<SampleEcho>,
}

/// The receiver's own sample, echoed back to measure the round trip.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SampleEcho {
    /// The receiver's incarnation when it sent the sample.
    pub incarnation: u64,
    /// The receiver's monotonic time when it sent the sample.
    pub mono: u64,
    /// Microseconds between the peer receiving the sample and echoing it.
    pub held_us: u64,
}

/// A retained sample: the offsets of the peer's clocks from the local monotonic clock.
#[derive(Clone, Copy, Debug)]
struct OffsetSample {
    at: u64,
    mono: i64,
    wall: i64,
    error: u64,
}

/// Maximum samples per slot, so that slots advance even if the local clock has stopped.
const SLOT_SAMPLES: u32 = 40;
/// Samples with a longer round trip, in microseconds, are discarded.
const ROUND_TRIP_MAX_US: u64 = 2_000_000;

#[derive(Debug)]
struct PeerSamples {
    incarnation: u64,
    /// The latest sample's `mono`, and its local arrival time.
    latest: (u64, u64),
    slots: VecDeque<OffsetSample>,
    /// The current slot's start time and sample count.
    slot: (u64, u32),
}

/// How one clock drifted against another within the window.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClockDrift {
    /// Signed drift beyond the error bounds, in microseconds. 0 if the errors could explain all of it.
    pub certain: i64,
    /// The largest such drift between adjacent slots.
    pub jump: i64,
    /// Estimated rate difference.
    pub rate_ppm: i64,
}

/// A fault of a monotonic clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClockFault {
    /// It runs at the wrong rate.
    Rate {
        /// The rate difference from the majority.
        ppm: i64,
    },
    /// It jumped.
    Step {
        /// The size of the jump.
        ms: i64,
    },
}

/// The cluster's median wall time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MedianWallTime {
    /// Add this to the monotonic clock to get Unix time in microseconds.
    pub base: i64,
    /// More than half of the clocks are within this many microseconds of the median.
    pub error: u64,
    /// The local wall clock minus the median, in microseconds.
    pub local_offset: i64,
    /// Number of clocks in the median, including the local one.
    pub sources: usize,
    /// Whether the local wall clock is an outlier from a majority that agrees.
    pub is_outlier: bool,
}

/// The skew detector: recent clock samples of all peers.
#[derive(Debug)]
pub struct SkewDetector {
    options: SkewOptions,
    /// This process's incarnation.
    incarnation: u64,
    peers: BTreeMap<NodeId, PeerSamples>,
}

impl SkewDetector {
    /// Creates an empty detector for this incarnation of the process.
    #[must_use]
    pub fn new(options: SkewOptions, incarnation: u64) -> Self {
        Self {
            options,
            incarnation,
            peers: BTreeMap::new(),
        }
    }

    /// The echo to include in the next sample for `node`.
    #[must_use]
    pub fn echo(&self, node: NodeId, now: ClockPair) -> Option<SampleEcho> {
        let peer = self.peers.get(&node)?;
        let (mono, at) = peer.latest;
        Some(SampleEcho {
            incarnation: peer.incarnation,
            mono,
            held_us: now.mono.saturating_sub(at),
        })
    }

    /// The round trip in microseconds that a sample completes, unless the two clocks contradict each other.
    #[must_use]
    pub fn round_trip(&self, now: ClockPair, sample: ClockSample) -> Option<u64> {
        let echo = sample.echo.filter(|echo| echo.incarnation == self.incarnation)?;
        now.mono.checked_sub(echo.mono)?.checked_sub(echo.held_us)
    }

    /// Records a sample from one incarnation of a peer.
    pub fn record_sample(&mut self, node: NodeId, incarnation: u64, now: ClockPair, sample: ClockSample) {
        let latest = (sample.clocks.mono, now.mono);
        let fresh = || PeerSamples {
            incarnation,
            latest,
            slots: VecDeque::new(),
            slot: (now.mono, 0),
        };
        let peer = self.peers.entry(node).or_insert_with(fresh);
        if peer.incarnation != incarnation {
            *peer = fresh();
        }
        peer.latest = latest;
        // If the local clock is slow or stopped, less time may have passed than the peer held the sample. The whole
        // elapsed time is then the round trip, which is a valid bound whatever the peer's clock did.
        let ours = sample.echo.filter(|echo| echo.incarnation == self.incarnation);
        let round_trip = ours.and_then(|echo| {
            let passed = now.mono.checked_sub(echo.mono)?;
            Some(passed.checked_sub(echo.held_us).unwrap_or(passed))
        });
        if let Some(round_trip) = round_trip.filter(|round_trip| *round_trip <= ROUND_TRIP_MAX_US) {
            let since = |clock: u64| signed(clock) - signed(now.mono) + signed(round_trip / 2);
            let offset = OffsetSample {
                at: now.mono,
                mono: since(sample.clocks.mono),
                wall: since(sample.clocks.wall),
                error: round_trip.div_ceil(2),
            };
            peer.add(offset, &self.options);
        }
    }

    /// Drops the peers that have left the cluster.
    pub fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        self.peers.retain(|node, _| is_member(*node));
    }

    fn recent_peers(&self, now: ClockPair) -> impl Iterator<Item = (NodeId, &PeerSamples)> {
        // The absolute difference covers a local jump in either direction: peers are ignored until their next sample.
        let silent = self.options.sample_expiry_ms * 1_000;
        let is_recent = move |peer: &&PeerSamples| now.mono.abs_diff(peer.latest.1) <= silent;
        let peers = self.peers.iter().map(|(node, peer)| (*node, peer));
        peers.filter(move |(_, peer)| is_recent(peer))
    }

    /// The drift of each recently sampled peer, positive if it runs faster. Peers with fewer than two slots are
    /// omitted.
    #[must_use]
    pub fn drifts(&self, now: ClockPair) -> BTreeMap<NodeId, ClockDrift> {
        let is_recent = self.recent_peers(now);
        is_recent
            .filter_map(|(node, peer)| Some((node, peer.drift()?)))
            .collect()
    }

    /// The local monotonic clock's fault, if most peers show one.
    #[must_use]
    pub fn own_fault(&self, drifts: &BTreeMap<NodeId, ClockDrift>) -> Option<ClockFault> {
        let bound = signed(self.options.max_drift_ms * 1_000);
        let faster: Vec<ClockDrift> = drifts.values().copied().filter(|d| d.certain > bound).collect();
        let slower: Vec<ClockDrift> = drifts.values().copied().filter(|d| d.certain < -bound).collect();
        let against = if faster.len() > slower.len() { faster } else { slower };
        if against.len() < 2 || against.len() * 2 <= drifts.len() {
            return None;
        }
        let mut sorted = against;
        sorted.sort_by_key(|d| d.certain);
        let most = sorted.get(sorted.len() / 2)?;
        let (moved, jump, ppm) = (-most.certain, -most.jump, -most.rate_ppm);
        let step = signed(self.options.min_jump_ms * 1_000);
        // A wrong rate moves every slot, whereas a step moves one.
        if jump.abs() > step && jump.abs() * 2 >= moved.abs() {
            Some(ClockFault::Step { ms: jump / 1_000 })
        } else {
            Some(ClockFault::Rate { ppm })
        }
    }

    /// Peers with a faulty monotonic clock. Empty unless a majority agrees with the local clock.
    #[must_use]
    pub fn faulty_peers(&self, drifts: &BTreeMap<NodeId, ClockDrift>) -> Vec<NodeId> {
        let bound = self.options.max_drift_ms * 1_000;
        let (out, agree): (Vec<_>, Vec<_>) = drifts.iter().partition(|(_, d)| d.certain.unsigned_abs() > bound);
        // Both counts include this node.
        if (agree.len() + 1) * 2 <= drifts.len() + 1 {
            return Vec::new();
        }
        out.into_iter().map(|(node, _)| *node).collect()
    }

    /// The cluster's wall time.
    #[must_use]
    pub fn wall(&self, now: ClockPair) -> MedianWallTime {
        let own = signed(now.wall) - signed(now.mono);
        let latest = self.recent_peers(now).filter_map(|(_, peer)| peer.slots.back());
        let mut sources: Vec<(i64, u64)> = latest.map(|offset| (offset.wall, offset.error)).collect();
        sources.push((own, 0));
        sources.sort_unstable();
        let middle = sources.len() / 2;
        let at = |k: usize| sources.get(k).map_or(own, |source| source.0);
        let base = if sources.len() % 2 == 1 {
            at(middle)
        } else {
            at(middle - 1) + (at(middle) - at(middle - 1)) / 2
        };
        let mut apart: Vec<u64> = sources.iter().map(|(wall, e)| wall.abs_diff(base) + e).collect();
        apart.sort_unstable();
        let error = apart.get(middle).copied().unwrap_or(0);
        let local_offset = own - base;
        MedianWallTime {
            base,
            error,
            local_offset,
            sources: sources.len(),
            is_outlier: sources.len() > 2
                && local_offset.unsigned_abs() > error.saturating_add(self.options.max_wall_offset_ms * 1_000),
        }
    }
}

impl PeerSamples {
    fn add(&mut self, offset: OffsetSample, options: &SkewOptions) {
        let (began, samples) = self.slot;
        let over = offset.at.abs_diff(began) >= options.slot_ms * 1_000 || samples >= SLOT_SAMPLES;
        // A definite change starts a new slot, so that the slot's best sample cannot hide a step.
        let moved = self.slots.back().is_some_and(|best| {
            best.mono.abs_diff(offset.mono) > best.error + offset.error + options.max_drift_ms * 1_000
        });
        match self.slots.back_mut() {
            Some(best) if !over && !moved => {
                if offset.error < best.error {
                    *best = offset;
                }
                self.slot.1 += 1;
            }
            _ => {
                self.slots.push_back(offset);
                self.slot = (offset.at, 1);
                let most = usize::try_from(options.window_ms / options.slot_ms.max(1)).unwrap_or(usize::MAX);
                while self.slots.len() > most.max(2) {
                    self.slots.pop_front();
                }
            }
        }
    }

    fn drift(&self) -> Option<ClockDrift> {
        let (first, last) = (self.slots.front()?, self.slots.back()?);
        if self.slots.len() < 2 {
            return None;
        }
        let certain = |a: &OffsetSample, b: &OffsetSample| {
            let moved = b.mono - a.mono;
            let certain = moved.unsigned_abs().saturating_sub(a.error + b.error);
            moved.signum() * signed(certain)
        };
        let since = self.slots.iter().map(|slot| certain(slot, last));
        let pairs = self.slots.iter().zip(self.slots.iter().skip(1));
        let jumps = pairs.map(|(a, b)| certain(a, b));
        // Use the faster clock's elapsed time, because one of them may have stopped.
        let ours = signed(last.at.abs_diff(first.at));
        let elapsed = ours.max(ours + last.mono - first.mono).max(1);
        Some(ClockDrift {
            certain: since.max_by_key(|d| d.unsigned_abs()).unwrap_or(0),
            jump: jumps.max_by_key(|d| d.unsigned_abs()).unwrap_or(0),
            rate_ppm: (last.mono - first.mono).saturating_mul(1_000_000) / elapsed,
        })
    }
}

fn signed(us: u64) -> i64 {
    i64::try_from(us).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
