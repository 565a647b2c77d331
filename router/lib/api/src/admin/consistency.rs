//! The results of the consistency check.

use serde::{Deserialize, Serialize};

/// One page of a consistency check. A page can be empty even if more follow.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConsistencyPage {
    /// The number of objects that were checked.
    pub checked: u64,
    /// The number of them that a job or a request was still changing.
    pub in_flight: u64,
    /// The confirmed violations.
    pub violations: Vec<ConsistencyViolation>,
    /// The check has not begun, because the shards are still scanning their sales after a restore or an upgrade. Pause
    /// before requesting the next page.
    pub is_waiting: bool,
    /// Cursor of the next page, or `null` on the last page.
    pub next: Option<String>,
}

/// A violated invariant.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConsistencyViolation {
    /// The invariant's stable name, such as `sale_without_order`. Later releases may add values.
    pub code: String,
    /// The object's type and id, such as `auction tea`.
    pub object: String,
    /// What is wrong.
    pub description: String,
    /// Whether it was repaired.
    pub outcome: ViolationOutcome,
    /// What the repair does, what the operator must do, or why the repair failed.
    pub action: String,
}

/// What has become of a violation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ViolationOutcome {
    /// It has been repaired.
    Repaired,
    /// A check with repairs would repair it.
    Repairable,
    /// An operator must repair it.
    #[default]
    Manual,
    /// The repair failed.
    Failed,
}

impl ViolationOutcome {
    /// The name in JSON and gRPC.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            ViolationOutcome::Repaired => "repaired",
            ViolationOutcome::Repairable => "repairable",
            ViolationOutcome::Manual => "manual",
            ViolationOutcome::Failed => "failed",
        }
    }
}
