//! The `[payments]` section of a plan: card sales against the stand-in for Stripe, and that stand-in's faults.

use anyhow::{Result, ensure};
use fake_stripe::Faults;
use serde::Deserialize;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Payments {
    /// The run lasts until this many sales have finished.
    pub(crate) sales: u64,
    /// The highest rate at which sales start.
    pub(crate) sales_per_second: u32,
    /// The run is inconclusive with fewer kills than one for this many sales.
    pub(crate) sales_per_kill: u64,
    pub(crate) sellers: usize,
    pub(crate) buyers: usize,
    pub(crate) commission_bps: i64,
    /// The time between two outages of the provider, and the length of each.
    pub(crate) outage_ms: [u64; 2],
    pub(crate) faults: Faults,
    /// The run is inconclusive unless the stand-in counts each of these.
    pub(crate) required_faults: Vec<String>,
}

impl Payments {
    pub(super) fn validate(&self) -> Result<()> {
        ensure!(
            self.sales_per_second > 0 && self.sales_per_kill > 0 && self.sellers > 0 && self.buyers > 0,
            "`sales_per_second`, `sales_per_kill`, `sellers` and `buyers` must be above 0"
        );
        Ok(())
    }
}
