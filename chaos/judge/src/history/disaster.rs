//! Records of a run that destroys its cluster and restores it from continuous backup.
//!
//! Writes and restored states are both described by *facts*: `KIND SUBJECT` or `KIND SUBJECT DETAIL`, such as
//! `shipped card-7`. A fact that is true stays true, so a restored state is right if it has exactly the facts whose
//! writes precede its restore point.
//!
//! The bids among the `inv` records count as writes too.
//!
//! | Fact | Subject | Detail | Cause |
//! |---|---|---|---|
//! | `created` | Auction | | |
//! | `opened` | Auction | | `created` |
//! | `bid` | Auction | Command id | `opened` |
//! | `closed` | Auction | Winner and price, or `unsold` | `opened` |
//! | `ordered`, `result` (in its show) | Auction | The same | `closed` |
//! | `checked_out`, `paid` | Auction | | `ordered` |
//! | `shipped`, `delivered` | Auction | | `paid`, `shipped` |
//! | `queued`, `started` | Auction | Show | `created`, `queued` |
//! | `show`, `ended` | Show | | |
//! | `photo`, `photo_ready` | Auction | Photo id | `created` |
//! | `account`, `banned`, `erased` | Account | | |
//! | `audit` | The account that an audit entry names | | `account` |

use super::Nanos;
use serde::{Deserialize, Serialize};

/// How far the cluster's timestamps may be from the harness's clock. A write this close to a restore point may be on
/// either side of it.
pub const RESTORE_TOLERANCE: Nanos = 100_000_000;

/// A fact that was acknowledged to a client, or that a client observed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AcknowledgedWrite {
    /// Time just before the first request. Absent if the cluster made the write by itself, as it does a close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub t: Option<Nanos>,
    /// Time just after the response was read.
    pub until: Nanos,
    /// What the write made true.
    pub fact: String,
}

/// All nodes are killed and their disks deleted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Destruction {
    /// Time just after the last node was killed.
    pub t: Nanos,
    /// The same moment in Unix milliseconds.
    pub wall_ms: u64,
}

impl Destruction {
    /// Converts Unix milliseconds to history time.
    pub fn time_of(&self, wall_ms: u64) -> Nanos {
        self.t + (wall_ms as i64 - self.wall_ms as i64) * 1_000_000
    }
}

/// What a new cluster held after a restore, before any client wrote to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredCluster {
    /// The `--at` of the restore, which then also had `--pause`. Absent for the latest moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_ms: Option<u64>,
    /// The restore point that the command reported, in Unix milliseconds.
    pub at_ms: u64,
    /// Violations that the restore's own `admin check` found, whether or not it repaired them.
    pub violations: Vec<Violation>,
    /// Everything that is true in this cluster.
    pub facts: Vec<String>,
    /// The last bid of each auction: (auction id, version, hash).
    pub last_bids: Vec<(String, u64, String)>,
    /// The auctions that were open at the restore point and are not paused now.
    pub resumed: Vec<String>,
    /// The photos that are listed as ready but do not open, each with the reason.
    pub broken_photos: Vec<String>,
}

/// A finding of `admin check`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Violation {
    /// The invariant, such as `order_without_sale`.
    pub code: String,
    /// What violates it, such as `auction card-7`.
    pub object: String,
    /// `repaired`, or why it was not.
    pub outcome: String,
}

/// The result of a command that must succeed, such as `backup verify`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandResult {
    /// `verify`, `decrypt` or `check`.
    pub name: String,
    /// Why it failed, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What the parties outside the cluster have received from the destroyed cluster and from all restored ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ExternalEffects {
    /// The amount of each successful charge. It identifies the lot.
    pub charges: Vec<i64>,
    /// Requests that the provider refused because their idempotency key had been used for another request.
    pub reused_keys: u64,
    /// Each distinct webhook delivery: (id, its type and data).
    pub webhooks: Vec<(String, String)>,
}

/// What a second cluster did, which had the settings of the running one and was restored from its backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredCopy {
    /// The error code of a sign-in before the restore. It is empty after a success, like the next two.
    pub sign_in: String,
    /// The error code of a plain `restore`.
    pub restore: String,
    /// The error code of `cluster promote`.
    pub promote: String,
    /// The copy's mode after `restore --drill`, and after a restart.
    pub modes: Vec<String>,
    /// Whether its home page said that it is a drill.
    pub has_banner: bool,
    /// The number of auctions that closed in the copy, each of which would send webhooks.
    pub closes: u64,
    /// Its requests to the payment provider and the webhook receiver, and its writes to the media store and the backup.
    pub effects: Vec<String>,
}
