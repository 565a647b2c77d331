//! What one operator has credited without a delay, across all sellers.

use auction::{Currency, Id};
use commerce_core::{
    context::{Operation, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::fixed_id,
};
use order_model::{FINANCIAL_RECORD, Money};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

/// Bounds an operator's record. Further credits wait.
const MAX_CREDITS: usize = 200;

/// A seller's transaction waits for this partition. An operator's own could be waiting for that seller's.
static PARTITION: LazyLock<Id> = LazyLock::new(|| fixed_id("staff-credits"));

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<UsedAllowance>().operation::<UseAllowance>();
}

/// Named after an operator.
#[derive(Default, Serialize, Deserialize)]
struct UsedAllowance {
    /// With their Unix times.
    credits: Vec<(u64, UseAllowance)>,
}

impl RecordKind for UsedAllowance {
    const KIND: &'static str = "staff_allowance";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the ledger has each credit");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// Counts a credit against its operator's allowance, and returns whether it fits. Idempotent. If the credit then fails
/// to commit, it still counts, which can only make another wait.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct UseAllowance {
    pub(super) operator: Id,
    pub(super) seller: Id,
    /// How many immediate credits the seller has had, which tells a retry from another credit of the same amount.
    pub(super) number: u64,
    pub(super) currency: Currency,
    pub(super) amount: Money,
}

#[erased::boxed]
impl Operation for UseAllowance {
    const NAME: &'static str = "balance.use_staff_allowance";
    type Output = bool;

    fn partition(&self) -> &Id {
        &PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        // The caller has one, so the nodes' configurations differ.
        let missing = || Error::Unavailable("the shard's leader has no balance policy".into());
        let policy = tx.context().options.balance_policy.as_ref().ok_or_else(missing)?;
        let now_ms = tx.now_ms();
        let name = self.operator.as_str();
        let mut credits = tx.get::<UsedAllowance>(name).await?.unwrap_or_default().credits;
        credits.retain(|(at_ms, other)| at_ms + policy.credit_delay_ms > now_ms && other != self);
        credits.push((now_ms, self.clone()));
        let used: Money = credits
            .iter()
            .filter(|(_, credit)| credit.currency == self.currency)
            .map(|(_, credit)| credit.amount)
            .sum();
        if used.get() > policy.limits(self.currency).staff_credit || credits.len() > MAX_CREDITS {
            return Ok(false);
        }
        tx.put(name, &UsedAllowance { credits }).await?;
        Ok(true)
    }
}
