//! Records of an overload: its phases, the requests of the crowd that causes it, and the closes of quiet auctions.
//!
//! A crowd sends each request once, on auctions that have no other records.
//!
//! | `st` of a `crowd` record | Meaning |
//! |---|---|
//! | `ok`, `rejected` | Served: it succeeded, or it was a bid that got a negative verdict |
//! | `busy` | Refused with that code |
//! | `unk` | Any other error, or no response within 5 s; `code` says which |
//! | `unsent` | The harness had too many requests in flight, or was over 250 ms behind its schedule |
//!
//! A `quiet_close` has one viewer at each node, and `seen - due` is a lower bound on its lateness in wall time.
//!
//! The other clients record an HTTP bid or read that was refused as `busy` as a `fail`, so C4 also checks those bids.

use super::Nanos;
use serde::{Deserialize, Serialize};

/// The period in which a crowd offers more than the cluster can serve.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OverloadPeriod {
    /// Start of the overload.
    pub t: Nanos,
    /// Its end. The crowd then continues below the peak.
    pub until: Nanos,
    /// Requests per second that a closed loop was served before the overload.
    pub peak_per_s: f64,
}

/// One request of the crowd. It is never retried.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CrowdRequest {
    /// Time at which the request was due.
    pub t: Nanos,
    /// Time just after the response was read, or the client gave up.
    pub until: Nanos,
    /// `bid`, `join`, `read`, `create`, `open`, `buy` or `checkout`.
    pub f: String,
    /// Auction id.
    pub a: String,
    /// `ok`, `rejected` (a bid's verdict), `busy`, `unk` (any other result) or `unsent` (the harness was saturated).
    pub st: String,
    /// What went wrong, if the status is `unk`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// For a write, whether its effect was visible at the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied: Option<bool>,
}

/// The close of an auction without bids, at viewers that had joined before the overload.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QuietClose {
    /// Time just before the auction's start was first requested.
    pub t: Nanos,
    /// Time at which the start was acknowledged, plus the auction's duration.
    pub due: Nanos,
    /// Time at which the first viewer received the close. Absent if none did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen: Option<Nanos>,
    /// Auction id.
    pub a: String,
}
