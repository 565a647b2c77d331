//! The record types of `rushroom-history/1`, the history of a run under test.
//!
//! The format is JSON Lines. `chaos/judge/README.md` specifies it, and the child modules add the details of each
//! workload. Field names here are those of the format. Fields that do not apply are omitted, and readers ignore unknown
//! ones.

mod disaster;
mod files;
mod marketplace;
mod overload;
mod payments;
mod readiness;
mod recovery;
mod regions;
#[cfg(test)]
mod tests;

pub use disaster::{
    AcknowledgedWrite, CommandResult, Destruction, ExternalEffects, RESTORE_TOLERANCE, RestoredCluster, RestoredCopy,
    Violation,
};
pub use files::{History, Located, Location, Writer};
pub use marketplace::{
    BookedOrder, ORDER_STATUSES, OrderAction, OrderState, OrderWebhook, ParcelState, Postings, ProxyBid,
    RestoredBackup, Sale, SellerBooks, ShowState,
};
pub use overload::{CrowdRequest, OverloadPeriod, QuietClose};
pub use payments::{
    CardAudit, CardLedger, CardOrder, CardPlan, CardSale, ProviderCharge, ProviderFaults, ProviderMovement,
    ProviderTransfer,
};
pub use readiness::{Isolation, ReadinessProbe};
pub use recovery::{Impostor, NodeRepair, RestoredBranch};
pub use regions::{ClockFrame, LastBid, QuietPeriod, RegionLink, RegionLoss, RegionSetup, SlowFsync};

use serde::{Deserialize, Serialize};

/// Nanoseconds on the harness's `CLOCK_MONOTONIC`.
pub type Nanos = i64;

/// The first record: the run's identity, auction terms and limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Meta {
    /// Format version; always 1.
    pub format: u32,
    /// Unique name of the run.
    pub run: String,
    /// Commit of the build under test.
    pub commit: String,
    /// Kind of run. `smoke` is exempt from the minimum counts of C13.
    pub profile: String,
    /// Seed of the workload and the faults.
    pub seed: u64,
    /// Initial node ids.
    pub nodes: Vec<u64>,
    /// Replicas per shard.
    pub replicas: u64,
    /// Start price of every auction, in minor units.
    pub start_price: u64,
    /// Bid increment, in minor units.
    pub min_inc: u64,
    /// The rush rule never cuts the remaining time below this.
    pub floor_ms: u64,
    /// Slope of the rush rule: `cut = min(cap_ppm, k_ppm * raise / max(price, 1))`.
    pub k_ppm: u64,
    /// Largest share of the remaining time that one bid cuts.
    pub cap_ppm: u64,
    /// Time that a shard clock may lose unreported: its maximum lead plus its grace period.
    pub eps_ms: u64,
    /// Always `stop`: the shard clock does not count outages.
    pub clock_policy: String,
    /// Number of events kept for resuming viewers.
    pub window: u64,
    /// Longest allowed gap between definite responses while a client waits (C12). Only measured if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rto_max_ms: Option<u64>,
    /// Latency limit for bids that share a shard with a hot auction (C14). Only measured if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbour_max_ms: Option<u64>,
    /// Share of the fault-free time for which the clocks may stall before C9 is undecided. 1 if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall_max_percent: Option<u64>,
    /// Longest allowed video freeze at a viewer (C12). Only measured if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frozen_max_ms: Option<u64>,
    /// Time for a seller to publish to another node after its origin dies (C12). Only measured if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub republish_max_ms: Option<u64>,
    /// Event viewers that the run started, including any that never connected (C10).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub viewers: Option<u64>,
    /// Event viewers that the run started for each auction, if the number of auctions is not known in advance (C10).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auction_viewers: Option<u64>,
    /// Fault types that must each take effect at least once (C13).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub required_faults: Vec<String>,
    /// Ids of the checkers that must each judge something.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub required_checkers: Vec<String>,
    /// Video viewers that the run started, including any that received no frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub video_viewers: Option<u64>,
    /// Shard time for which a rejected command id is remembered (C5). Not checked if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusals_ms: Option<u64>,
    /// The longest round trip between two nodes, with its jitter (C8, C9). Absent on a LAN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<u64>,
    /// Present if the nodes are in distant regions (C23 to C26).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regions: Option<Box<RegionSetup>>,
    /// Result of the same run against a build with an injected bug. Must be `failed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<String>,
}

/// The start of an operation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Invocation {
    /// Time just before the request is sent.
    pub t: Nanos,
    /// Process: a client with at most one operation in flight.
    pub p: u64,
    /// Operation id. A retry is a new operation.
    pub op: u64,
    /// `bid`, `read`, `create`, `open`, `admin` or `chat`.
    pub f: String,
    /// Auction id.
    pub a: String,
    /// Idempotency key; the same in every retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idem: Option<String>,
    /// The bidder, or the sender of a chat message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bidder: Option<String>,
    /// Bid amount, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amt: Option<u64>,
    /// Argument of an operation other than a bid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arg: Option<String>,
    /// The node that the request is sent to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// The region of the client and its edge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Shard time before the command's first transmission, as stated in the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent: Option<u64>,
}

/// The result of an operation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Completion {
    /// Time just after the whole response was read.
    pub t: Nanos,
    /// Process.
    pub p: u64,
    /// Operation id.
    pub op: u64,
    /// `ok` (committed), `fail` (certainly not applied) or `unk` (unknown).
    pub st: String,
    /// The auction version that the operation created, was evaluated at, or read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seq: Option<u64>,
    /// Current price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hi: Option<u64>,
    /// Leading bidder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ldr: Option<String>,
    /// The auction's phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ph: Option<String>,
    /// Shard time, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ct: Option<u64>,
    /// Deadline after the operation, in shard time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dl: Option<u64>,
    /// Hash of version `seq`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub h: Option<String>,
    /// The node that responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// The leader's Raft term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// Whether the idempotency key had been evaluated before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dup: bool,
    /// Reason for a rejection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

impl Completion {
    /// The `code` of a `fail` whose connection was refused. It had no effect, and is not a response.
    pub const UNSENT: &'static str = "unsent";

    /// Whether the request never reached a node.
    pub fn is_unsent(&self) -> bool {
        self.code.as_deref() == Some(Completion::UNSENT)
    }
}

/// An event, snapshot or chat message that a viewer received.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ViewerEvent {
    /// Time just after it was read.
    pub t: Nanos,
    /// The viewer's process.
    pub p: u64,
    /// Connection id.
    pub sub: u64,
    /// Auction id.
    pub a: String,
    /// The version that the event created, or that the snapshot shows.
    pub seq: u64,
    /// `open`, `bid`, `pause`, `resume`, `extend`, `held`, `close`, `snap` or `chat`.
    pub ty: String,
    /// Hash of version `seq`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub h: String,
    /// Amount of a bid, or final price of a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amt: Option<u64>,
    /// Bidder of a bid, or winner of a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bidder: Option<String>,
    /// Shard time, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ct: Option<u64>,
    /// Deadline after the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dl: Option<u64>,
    /// Length of a pause, extension or clock stall, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dms: Option<u64>,
    /// Chat epoch of a message. Each leader starts a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat_epoch: Option<u64>,
    /// Sequence number of a message within its chat epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cseq: Option<u64>,
    /// Id of a chat message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idem: Option<String>,
}

/// A viewer's subscription to an auction opens or closes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Subscription {
    /// Time of the change.
    pub t: Nanos,
    /// The viewer's process.
    pub p: u64,
    /// Connection id.
    pub sub: u64,
    /// Auction id.
    pub a: String,
    /// `open` or `close`.
    pub ev: String,
    /// Version to resume from; 0 on the first connection.
    pub from: u64,
    /// The node connected to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
}

/// One auction event in a replica's final log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Log {
    /// The replica's node.
    pub node: u64,
    /// Shard id.
    pub shard: u32,
    /// Auction id.
    pub a: String,
    /// Version: 1, 2, 3 …, identical on every replica.
    pub seq: u64,
    /// Event type, as in [`ViewerEvent`].
    pub ty: String,
    /// The command's idempotency key, or empty.
    pub idem: String,
    /// Bidder of a bid, or winner of a close.
    pub bidder: String,
    /// Amount of a bid, or final price of a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amt: Option<u64>,
    /// Shard time, in milliseconds. Never decreases within an auction.
    pub ct: u64,
    /// Deadline after the event. For a close, the deadline that expired.
    pub dl: u64,
    /// Length of a pause, extension or clock stall, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dms: Option<u64>,
    /// SHA-256 of the previous hash and this event's fields.
    pub h: String,
    /// Raft term of the log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// Raft index of the log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// Chat epoch of a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat_epoch: Option<u64>,
    /// Sequence number of a message within its chat epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cseq: Option<u64>,
}

/// The nemesis starts or stops a fault.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultEvent {
    /// Time of the change.
    pub t: Nanos,
    /// Fault id, shared by its start and stop.
    pub id: u64,
    /// `start` or `stop`.
    pub ev: String,
    /// Fault type.
    pub f: String,
    /// Target nodes.
    pub tgt: Vec<u64>,
    /// Details that depend on the fault type. `outage` is true if the fault leaves no quorum.
    pub d: serde_json::Value,
    /// `installed`, `skipped` or `indeterminate`. At the stop also `ineffective`, or `failed` if it did not heal.
    pub eff: String,
}

/// A sample of the Raft role that a replica reports.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    /// Time of the sample.
    pub t: Nanos,
    /// The replica's node.
    pub node: u64,
    /// Shard id.
    pub shard: u32,
    /// `leader`, `follower` …
    pub role: String,
    /// Raft term.
    pub term: u64,
    /// Last applied log index.
    pub applied: u64,
}

/// A viewer received a complete video frame.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VideoFrame {
    /// Time at which the frame was complete.
    pub t: Nanos,
    /// The viewer's process.
    pub p: u64,
    /// Auction id.
    pub a: String,
    /// Frame number.
    pub n: u64,
    /// Time at which the publisher sent the frame.
    pub src_t: Nanos,
    /// The node that served it.
    pub node: u64,
}

/// A clock stall: real time that a shard clock did not count.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClockStall {
    /// Time at which the clock resumed.
    pub t: Nanos,
    /// The leader's node.
    pub node: u64,
    /// Shard id.
    pub shard: u32,
    /// Length of the stall, in milliseconds.
    pub dms: u64,
}

/// An auction that still had queued commands when a new leader epoch began, according to one replica's log.
///
/// During that epoch's grace period the clock reads `base`, but this auction's bids are timestamped from `ct` on. No
/// other record reveals this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Backlog {
    /// Time at which the harness observed it.
    pub t: Nanos,
    /// The replica's node.
    pub node: u64,
    /// Shard id.
    pub shard: u32,
    /// Raft term of the leader epoch.
    pub term: u64,
    /// Number of the leader epoch within the term.
    pub turn: u32,
    /// Shard time at which the clock stayed until the grace period ended.
    pub base: u64,
    /// Auction id.
    pub a: String,
    /// The auction's watermark, which is below `base`.
    pub ct: u64,
    /// The auction's version when the epoch began.
    pub seq: u64,
}

/// The last record.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct End {
    /// Time at which the run ended.
    pub t: Nanos,
    /// Total number of operations.
    pub ops: u64,
    /// Whether the cluster recovered from all faults.
    pub healed: bool,
}

/// One line of a history. The field `k` holds the record type.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "k", rename_all = "lowercase")]
pub enum Record {
    /// See [`Meta`].
    Meta(Meta),
    /// See [`Invocation`].
    #[serde(rename = "inv")]
    Invocation(Invocation),
    /// See [`Completion`].
    #[serde(rename = "ret")]
    Completion(Completion),
    /// See [`ViewerEvent`].
    #[serde(rename = "evt")]
    ViewerEvent(ViewerEvent),
    /// See [`Subscription`].
    #[serde(rename = "sub")]
    Subscription(Subscription),
    /// See [`Log`].
    Log(Log),
    /// See [`FaultEvent`].
    #[serde(rename = "nem")]
    FaultEvent(FaultEvent),
    /// See [`Role`].
    Role(Role),
    /// See [`VideoFrame`].
    #[serde(rename = "med")]
    VideoFrame(VideoFrame),
    /// See [`ClockStall`].
    #[serde(rename = "held")]
    ClockStall(ClockStall),
    /// See [`Backlog`].
    #[serde(rename = "behind")]
    Backlog(Backlog),
    /// See [`ProxyBid`].
    #[serde(rename = "max")]
    ProxyBid(ProxyBid),
    /// See [`Sale`].
    Sale(Sale),
    /// See [`ShowState`].
    #[serde(rename = "show")]
    ShowState(ShowState),
    /// See [`OrderState`].
    #[serde(rename = "order")]
    OrderState(OrderState),
    /// See [`OrderAction`].
    #[serde(rename = "act")]
    OrderAction(OrderAction),
    /// See [`ParcelState`].
    #[serde(rename = "parcel")]
    ParcelState(ParcelState),
    /// See [`OrderWebhook`].
    #[serde(rename = "hook")]
    OrderWebhook(OrderWebhook),
    /// See [`SellerBooks`].
    #[serde(rename = "books")]
    SellerBooks(SellerBooks),
    /// See [`CardPlan`].
    #[serde(rename = "card_plan")]
    CardPlan(CardPlan),
    /// See [`CardSale`].
    #[serde(rename = "card_sale")]
    CardSale(CardSale),
    /// See [`CardOrder`].
    #[serde(rename = "card_order")]
    CardOrder(CardOrder),
    /// See [`CardLedger`].
    #[serde(rename = "card_ledger")]
    CardLedger(CardLedger),
    /// See [`CardAudit`].
    #[serde(rename = "card_audit")]
    CardAudit(CardAudit),
    /// See [`ProviderCharge`].
    #[serde(rename = "charge")]
    ProviderCharge(ProviderCharge),
    /// See [`ProviderFaults`].
    #[serde(rename = "provider_faults")]
    ProviderFaults(ProviderFaults),
    /// See [`RestoredBackup`].
    #[serde(rename = "backup")]
    RestoredBackup(RestoredBackup),
    /// See [`AcknowledgedWrite`].
    #[serde(rename = "write")]
    AcknowledgedWrite(AcknowledgedWrite),
    /// See [`Destruction`].
    #[serde(rename = "destroy")]
    Destruction(Destruction),
    /// See [`RestoredCluster`].
    #[serde(rename = "restore")]
    RestoredCluster(RestoredCluster),
    /// See [`CommandResult`].
    #[serde(rename = "cmd")]
    CommandResult(CommandResult),
    /// See [`ExternalEffects`].
    #[serde(rename = "effects")]
    ExternalEffects(ExternalEffects),
    /// See [`RestoredCopy`].
    #[serde(rename = "copy")]
    RestoredCopy(RestoredCopy),
    /// See [`RestoredBranch`].
    #[serde(rename = "branch")]
    RestoredBranch(Box<RestoredBranch>),
    /// See [`NodeRepair`].
    #[serde(rename = "repair")]
    NodeRepair(NodeRepair),
    /// See [`Impostor`].
    #[serde(rename = "impostor")]
    Impostor(Impostor),
    /// See [`ReadinessProbe`].
    #[serde(rename = "ready")]
    ReadinessProbe(ReadinessProbe),
    /// See [`Isolation`].
    #[serde(rename = "cut")]
    Isolation(Isolation),
    /// See [`QuietPeriod`].
    #[serde(rename = "quiet")]
    QuietPeriod(QuietPeriod),
    /// See [`ClockFrame`].
    #[serde(rename = "clock")]
    ClockFrame(ClockFrame),
    /// See [`LastBid`].
    #[serde(rename = "last_bid")]
    LastBid(LastBid),
    /// See [`RegionLoss`].
    #[serde(rename = "region_loss")]
    RegionLoss(RegionLoss),
    /// See [`OverloadPeriod`].
    #[serde(rename = "overload")]
    OverloadPeriod(OverloadPeriod),
    /// See [`CrowdRequest`].
    #[serde(rename = "crowd")]
    CrowdRequest(CrowdRequest),
    /// See [`QuietClose`].
    #[serde(rename = "quiet_close")]
    QuietClose(QuietClose),
    /// See [`End`].
    End(End),
}
