//! Whether a seller can still sell. The flag is in the partition of their orders, so a sale cannot slip past it.

use crate::{
    context::{Context, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::{error::Result, ids::is_registered};
use marketplace::{
    account::AccountOp,
    outbox::{ACCOUNT_CHANGED, ACCOUNT_QUEUE, JOB_KIND, job_name, job_value},
    record::Change,
};
use serde::{Deserialize, Serialize};

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<SellerStatus>();
}

/// Why a seller gets no new orders. A sale that arrives anyway is cancelled at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SellerStatus {
    /// The account is banned.
    pub is_banned: bool,
    /// When the account was last erased. Its owner may have signed in again since.
    pub erased_ms: Option<u64>,
}

impl RecordKind for SellerStatus {
    const KIND: &'static str = "seller_status";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the account says the same");
    const ERASURE: Erasure = Erasure::Keep("it stops the sales of an erased or banned account");
    const RETENTION: Retention = Retention::Permanent;
}

impl SellerStatus {
    /// Reads the status of the transaction's partition.
    pub async fn read(tx: &mut Transaction<'_>) -> Result<SellerStatus> {
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Replaces the status of the transaction's partition.
    pub async fn write(self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.put("", &self).await
    }

    /// Copies the ban from the account. It is read after the partition's head, so an older read cannot commit later.
    pub async fn refresh(tx: &mut Transaction<'_>) -> Result<SellerStatus> {
        let mut status = SellerStatus::read(tx).await?;
        let cluster = &tx.context().ports.cluster;
        if is_registered(tx.partition())
            && let Ok(account) = cluster.account(tx.partition(), AccountOp::Read).await?
            && account.ban_reason.is_some() != status.is_banned
        {
            status.is_banned = !status.is_banned;
            status.write(tx).await?;
            // A ban from before the upgrade wrote no job.
            let job = job_name(ACCOUNT_QUEUE, ACCOUNT_CHANGED, "");
            tx.buffer(JOB_KIND, &job, None, Change::Put(job_value(0, &[])));
        }
        Ok(status)
    }

    /// Whether `user`, whose status this is, is erased and has not signed in again. A claimed guest cannot return.
    #[erased::boxed]
    pub async fn has_left(&self, cx: &Context, user: &Id) -> Result<bool> {
        if self.erased_ms.is_none() {
            return Ok(false);
        }
        if !is_registered(user) {
            return Ok(true);
        }
        let account = cx.ports.cluster.account(user, AccountOp::Read).await?;
        Ok(account.ok().is_none_or(|account| account.issuer.is_empty()))
    }

    /// Whether the seller can complete the sale of a lot that opened at this time.
    #[must_use]
    pub fn can_sell_lot(self, opened_ms: u64) -> bool {
        !self.is_banned && self.erased_ms.is_none_or(|erased_ms| erased_ms < opened_ms)
    }
}
