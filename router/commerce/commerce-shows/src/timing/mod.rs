//! Local times, and a show's place in a weekly series. No I/O.

mod zone;

pub use zone::Zone;

use commerce_types::ids::ShowId;
use serde::{Deserialize, Serialize};

pub(crate) const HOUR_MS: u64 = 3_600_000;
pub(crate) const WEEK_MS: u64 = 7 * 24 * HOUR_MS;

/// What a show inherits from the previous one of its weekly series. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrence {
    /// The first show of the series, whose cover this one has unless it gets its own.
    pub first: ShowId,
    /// The start that the seller last chose. A later one can have another local time, if the clocks skipped that one.
    pub anchor_ms: u64,
    /// The start that the series gave this show. If the seller changes it, the new start is the anchor.
    pub planned_ms: u64,
    /// The consecutive shows before this one that never went live.
    pub missed: u32,
}
