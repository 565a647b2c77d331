//! The accounts whose access tokens may claim more than is now true: that they have a card, or that they may bid.
//!
//! A token lasts for many lots of a show, and a bid reads nothing. A failed charge and the removal of a card are
//! therefore copied into one site-wide record, which each edge polls. An entry is needed only until the tokens from
//! before the change have expired.
//!
//! That a new bidder has reached the limit is only in this record and in no token, so paying lifts it without a refresh.

use super::{
    failed_charges::FailedCharges,
    unpaid_wins::{RECHECK_MS, UnpaidWins},
};
use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    wallet::Wallet,
};
use auction::{Id, Reason};
use commerce_types::{
    error::{Error, Result},
    ids::is_guest,
};
use serde::{Deserialize, Serialize};

/// Bounds the record that every edge polls. Beyond it, the oldest entry of a guest is dropped, or else the oldest.
const MAX_ENTRIES: usize = 2_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Restrictions>();
    registry.operation::<CopyRestriction>().job::<CopyRestriction>();
}

/// What overrides the claims of an account's tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restriction {
    /// The account.
    pub bidder: Id,
    /// It has an unpaid win whose charge has failed.
    pub has_failed_charge: bool,
    /// It has no saved card.
    pub lacks_card: bool,
    /// Its unpaid wins reach the limit for new bidders.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_at_limit: bool,
    until_ms: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Restrictions {
    /// Oldest first.
    entries: Vec<Restriction>,
}

impl RecordKind for Restrictions {
    const KIND: &'static str = "bidder_restrictions";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the wallet and the bidding record say the same");
    const ERASURE: Erasure = Erasure::Keep("it restricts the account's remaining tokens, and holds only ids");
    const RETENTION: Retention = Retention::Until("the first change after those tokens have expired");
}

fn partition() -> Result<Id> {
    Id::parse("bidder-restrictions").ok_or_else(|| Error::rejected(Reason::Invalid))
}

/// The restrictions in force, as the leader's replica has them. A site without cards or limits reads nothing.
#[erased::boxed]
pub async fn list(cx: &Context) -> Result<Vec<Restriction>> {
    if cx.ports.payments.charges().is_none() && cx.options.new_bidder_limits.is_empty() {
        return Ok(Vec::new());
    }
    let records = cx.records.with_consistency(Consistency::Leader);
    let stored = records.get::<Restrictions>(&partition()?, "").await?;
    let mut entries = stored.map_or_else(Vec::new, |stored| stored.value.entries);
    entries.retain(|entry| entry.until_ms > cx.now_ms());
    Ok(entries)
}

/// Schedules the copy of the state of the account whose partition the transaction is in.
pub(super) fn publish(tx: &mut Transaction<'_>) -> Result<()> {
    let (list, bidder) = (partition()?, tx.partition().clone());
    tx.schedule(&CopyRestriction { list, bidder })
}

#[derive(Serialize, Deserialize)]
struct CopyRestriction {
    list: Id,
    bidder: Id,
}

#[erased::boxed]
impl Operation for CopyRestriction {
    const NAME: &'static str = "bidder.copy_restriction";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.list
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        // The account is read after the list's head, which is always rewritten, so an older read cannot commit later.
        tx.force_commit();
        let (cx, bidder, now_ms) = (tx.context(), &self.bidder, tx.now_ms());
        let (wallet, failed) = tokio::try_join!(Wallet::of(cx, bidder), cx.records.get::<FailedCharges>(bidder, ""))?;
        let unpaid = cx.records.get::<UnpaidWins>(bidder, "").await?;
        let is_at_limit = unpaid.is_some_and(|stored| stored.value.is_at_limit);
        // Each recheck of the wins renews the entry.
        let renewal_ms = if is_at_limit { RECHECK_MS } else { 0 };
        let entry = Restriction {
            bidder: bidder.clone(),
            has_failed_charge: failed.is_some(),
            lacks_card: wallet.card.is_none() && cx.ports.payments.saved_methods().is_some(),
            is_at_limit,
            until_ms: now_ms + 2 * cx.options.access_token_ttl_ms.max(renewal_ms),
        };
        let Restrictions { mut entries } = tx.get("").await?.unwrap_or_default();
        entries.retain(|other| other.bidder != *bidder && other.until_ms > now_ms);
        entries.extend(Some(entry).filter(|entry| entry.has_failed_charge || entry.lacks_card || entry.is_at_limit));
        if entries.len() > MAX_ENTRIES {
            let guest = entries.iter().position(|entry| is_guest(&entry.bidder));
            entries.remove(guest.unwrap_or(0));
        }
        if entries.is_empty() {
            tx.delete::<Restrictions>("").await
        } else {
            tx.put("", &Restrictions { entries }).await
        }
    }
}

impl Job for CopyRestriction {
    const TYPE: &'static str = "bidder.copy_restriction";

    fn queue(&self) -> String {
        super::QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for CopyRestriction {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
