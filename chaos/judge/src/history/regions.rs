//! Records of a run whose nodes are in distant regions.
//!
//! Clients reach every edge without delay. A bidder uses only the edge of its `region`, but video clients and event
//! viewers move to other regions when they reconnect.
//!
//! During the quiet period, the harness calls `fdatasync` every 20 ms on a file in the run's directory. `slow_fsyncs`
//! lists the calls that took at least 100 ms, each with `t` and `until`.
//!
//! Each `last_bid` is the only valid bid of its moment on an auction with a soft close, so it is accepted exactly if it
//! arrives in time. `shown_ms` is what the countdown displayed, and `margin_ms` is the shard time from its arrival to
//! the deadline. These auctions have no other records.

use super::Nanos;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The regions of a run, and how much it must exercise.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionSetup {
    /// The node ids of each region.
    pub nodes: BTreeMap<String, Vec<u64>>,
    /// The region that leads the show's shard.
    pub home: String,
    /// Whether a commit needs a replica outside `home`.
    pub survives_region: bool,
    /// One entry for each pair of regions.
    pub links: Vec<RegionLink>,
    /// Most extra delay of a packet, in each direction.
    pub jitter_ms: u64,
    /// Share of packets lost between regions, in each direction.
    pub loss_percent: f64,
    /// Shortest quiet period.
    pub quiet_ms: u64,
    /// Last-moment bids from each region.
    pub last_bids: u64,
}

impl RegionSetup {
    /// The round trip between two regions without jitter. 0 within a region.
    pub fn rtt_ms(&self, from: &str, to: &str) -> u64 {
        let mut links = self.links.iter();
        links.find(|link| link.joins(from, to)).map_or(0, |link| link.rtt_ms)
    }

    /// The longest round trip that any packet and its response can take.
    pub fn longest_round_trip_ms(&self) -> u64 {
        self.links.iter().map(|link| link.rtt_ms).max().unwrap_or(0) + 2 * self.jitter_ms
    }
}

/// The path between two regions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RegionLink {
    /// The two regions, in any order.
    pub between: [String; 2],
    /// Round trip without jitter.
    pub rtt_ms: u64,
}

impl RegionLink {
    /// Whether this is the path between `from` and `to`.
    pub fn joins(&self, from: &str, to: &str) -> bool {
        self.between == [from, to] || self.between == [to, from]
    }
}

/// An interval without injected faults, and how the nodes' counters grew in it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QuietPeriod {
    /// Time just after the counters were first read.
    pub t: Nanos,
    /// Time just before they are read again.
    pub until: Nanos,
    /// Election campaigns during the period.
    pub campaigns: u64,
    /// Failovers of a relay to its standby during the period.
    pub relay_failovers: u64,
    /// The slow fsyncs of a probe on the nodes' disk, in order of time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slow_fsyncs: Vec<SlowFsync>,
}

impl QuietPeriod {
    /// The length of the period, less the time that slow fsyncs affected.
    pub fn fault_free(&self) -> Nanos {
        let (mut affected, mut counted_until) = (0, self.t);
        for fsync in &self.slow_fsyncs {
            let end = fsync.affects_until().min(self.until);
            affected += (end - fsync.t.max(counted_until)).max(0);
            counted_until = counted_until.max(end);
        }
        self.until - self.t - affected
    }

    /// The total length of the slow fsyncs that affect any time from `from` to `to`.
    pub fn disk_delay(&self, from: Nanos, to: Nanos) -> Nanos {
        let overlapping = self
            .slow_fsyncs
            .iter()
            .filter(|it| it.t <= to && from <= it.affects_until());
        overlapping.map(|fsync| fsync.until - fsync.t).sum()
    }
}

/// An fsync by the harness that took long enough to stall a shard's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SlowFsync {
    /// Time just before the write.
    pub t: Nanos,
    /// Time just after the fsync returned.
    pub until: Nanos,
}

impl SlowFsync {
    /// A commit on a LAN stalls the clock once it takes the lead (200 ms) less the time between ticks (100 ms).
    const LENGTH_MIN: Nanos = 100_000_000;
    /// Time for the delayed entries to commit, and for the most distant viewer to learn of that.
    const RECOVERY: Nanos = 500_000_000;

    /// Returns `None` if the fsync was too short to stall a clock.
    pub fn new(t: Nanos, until: Nanos) -> Option<Self> {
        (until - t >= Self::LENGTH_MIN).then_some(Self { t, until })
    }

    fn affects_until(&self) -> Nanos {
        self.until + Self::RECOVERY
    }
}

/// A `clock` frame that a viewer of the show received.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClockFrame {
    /// Time just after it was read.
    pub t: Nanos,
    /// The viewer's region.
    pub region: String,
    /// Auction id.
    pub a: String,
    /// Whether it reports a stall.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
}

/// A valid bid without a competitor, sent just before the displayed countdown reached zero.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LastBid {
    /// Time just before it is sent.
    pub t: Nanos,
    /// The bidder's region.
    pub region: String,
    /// Auction id.
    pub a: String,
    /// What the countdown displayed.
    pub shown_ms: u64,
    /// Shard time from its arrival to the deadline, if it was accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub margin_ms: Option<u64>,
    /// Why it was not accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

impl LastBid {
    /// The displayed time at which such a bid is sent.
    pub const SHOWN_MS: u64 = 50;
}

/// An interval in which all nodes of a region were certainly dead or isolated.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionLoss {
    /// Time just before the fault reaches the first node.
    pub began: Nanos,
    /// Time just after it has reached the last one.
    pub t: Nanos,
    /// Time just before it is undone.
    pub until: Nanos,
    /// The lost region.
    pub region: String,
    /// The fault type.
    pub f: String,
}
