//! What identities mean for selling: the grace period, the suspension after it, and the identity in a lot's terms.
//!
//! The grace period starts with the payment that reaches the threshold, or else when the seller next lists or starts a
//! lot. A change of the rules therefore visits no seller.

use crate::{
    counting::{self, Backfill},
    reads::{rules, status_of},
    status::{Duty, IdentityStatus, Standing},
    volume::SalesVolume,
};
use auction::{Currency, Id, Money};
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{self, Activity, ActivityKind, Area},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::{
    error::Result,
    identity::{IdentityRules, IdentityTerms, Trigger},
};
use marketplace::outbox::ACCOUNT_QUEUE;
use serde::{Deserialize, Serialize};

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<UpdateDeadline>().job::<EndGrace>();
}

pub(crate) fn notify(tx: &mut Transaction<'_>, kind: ActivityKind) -> Result<()> {
    let activity = Activity {
        area: Area::Account,
        ..Activity::new(kind, tx.now_ms().to_string(), tx.now_ms())
    };
    let seller = tx.partition();
    inbox::emit(tx, seller, activity)
}

async fn volume_of(cx: &Context, seller: &Id, rules: &IdentityRules) -> Result<SalesVolume> {
    if !rules.has_threshold() {
        return Ok(SalesVolume::default());
    }
    let stored = cx.records.get::<SalesVolume>(seller, "").await?;
    Ok(stored.map(|stored| stored.value).unwrap_or_default())
}

/// What the rules ask of a seller now, and where that leaves them. It starts no grace period.
#[erased::boxed]
pub async fn standing(cx: &Context, seller: &Id, status: &IdentityStatus) -> Result<(Duty, Standing)> {
    let Some(rules) = rules(cx).await? else {
        return Ok((Duty::Nothing, Standing::Optional));
    };
    let duty = volume_of(cx, seller, &rules).await?.duty(&rules, cx.now_ms());
    Ok((duty, status.standing(&rules, duty, cx.now_ms())))
}

/// Whether the site requires an identity of any seller.
#[erased::boxed]
pub async fn is_required(cx: &Context) -> Result<bool> {
    Ok(rules(cx).await?.is_some_and(|rules| rules.require != Trigger::Never))
}

/// Whether a missing identity has suspended a seller. Unlike [`admit`], it writes nothing, so any request may check it.
#[erased::boxed]
pub async fn is_overdue(cx: &Context, seller: &Id) -> Result<bool> {
    if !is_required(cx).await? {
        return Ok(false);
    }
    let status = status_of(cx, seller).await?;
    Ok(standing(cx, seller, &status).await?.1 == Standing::Suspended)
}

/// Whether a seller may go public. It starts their grace period. A site that requires no identity causes no read.
#[erased::boxed]
pub async fn admit(cx: &Context, seller: &Id) -> Result<bool> {
    let Some(rules) = rules(cx).await?.filter(|rules| rules.require != Trigger::Never) else {
        return Ok(true);
    };
    let status = status_of(cx, seller).await?;
    let duty = volume_of(cx, seller, &rules).await?.duty(&rules, cx.now_ms());
    let standing = status.standing(&rules, duty, cx.now_ms());
    if status.deadline_ms(&rules, duty, cx.now_ms()) != status.due_ms {
        let seller = seller.clone();
        cx.call(&UpdateDeadline { seller, rules }).await?;
    }
    Ok(standing != Standing::Suspended)
}

/// Starts or ends the grace period, and tells the seller once of its start and once of a suspension.
pub(crate) async fn update_deadline(tx: &mut Transaction<'_>, rules: &IdentityRules) -> Result<()> {
    let now_ms = tx.now_ms();
    let before = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
    let volume = counting::volume(tx).await?;
    let duty = volume.duty(rules, now_ms);
    let after = IdentityStatus {
        due_ms: before.deadline_ms(rules, duty, now_ms),
        knows_suspension: before.standing(rules, duty, now_ms) == Standing::Suspended,
        ..before.clone()
    };
    if after == before {
        return Ok(());
    }
    let is_new = before.due_ms.is_none();
    if let Some(due_ms) = after.due_ms.filter(|_| is_new) {
        tx.schedule_at(&EndGrace {}, due_ms)?;
        if after.pending_since_ms().is_none() {
            notify(tx, ActivityKind::IdentityRequired)?;
        }
    } else if after.knows_suspension {
        notify(tx, ActivityKind::IdentityOverdue)?;
    }
    tx.put("", &after).await
}

/// It carries the rules, because the leader's copy of them may be older.
#[derive(Serialize, Deserialize)]
struct UpdateDeadline {
    seller: Id,
    rules: IdentityRules,
}

#[erased::boxed]
impl Operation for UpdateDeadline {
    const NAME: &'static str = "identity.update_deadline";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let status = SellerStatus::read(tx).await?;
        if status.has_left(tx.context(), &self.seller).await? {
            return Ok(());
        }
        update_deadline(tx, &self.rules).await
    }
}

/// Only sends the notice. The suspension follows from the deadline itself.
#[derive(Serialize, Deserialize)]
struct EndGrace {}

impl Job for EndGrace {
    const TYPE: &'static str = "identity.end_grace";

    fn queue(&self) -> String {
        ACCOUNT_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for EndGrace {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if let Some(rules) = rules(cx).await? {
            let seller = attempt.partition.clone();
            cx.call(&UpdateDeadline { seller, rules }).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Counts lots that have just been paid, by their totals.
pub async fn count_paid(tx: &mut Transaction<'_>, currency: Currency, totals: Vec<Money>) -> Result<()> {
    let cx = tx.context();
    if totals.is_empty() {
        return Ok(());
    }
    // A payment must not wait for the settings' shard. A node without a copy continues a count that has begun.
    let site = cx.site.get();
    let rules = site.as_ref().and_then(|site| site.identity.sellers.as_ref());
    let rules = rules.filter(|rules| rules.has_threshold());
    if rules.is_none() && (site.is_some() || tx.get::<SalesVolume>("").await?.is_none()) {
        return Ok(());
    }
    let mut volume = counting::volume(tx).await?;
    for total in totals {
        volume.add_lot(currency, total, tx.now_ms());
    }
    tx.put("", &volume).await?;
    match rules {
        Some(rules) => Box::pin(update_deadline(tx, rules)).await,
        None => Ok(()),
    }
}

/// A lot that was paid before the count began.
pub struct EarlierSale {
    /// Its order's currency.
    pub currency: Currency,
    /// What the buyer paid.
    pub total: Money,
    /// Unix time.
    pub paid_ms: u64,
}

/// Counts a page of earlier sales, and stores where the next begins.
pub async fn count_earlier(tx: &mut Transaction<'_>, sales: Vec<EarlierSale>, next: Option<Backfill>) -> Result<()> {
    let mut volume = tx.get::<SalesVolume>("").await?.unwrap_or_default();
    for sale in sales {
        volume.add_lot(sale.currency, sale.total, sale.paid_ms);
    }
    volume.backfill = next;
    tx.put("", &volume).await?;
    match rules(tx.context()).await? {
        Some(rules) => update_deadline(tx, &rules).await,
        None => Ok(()),
    }
}

/// The identity for the terms that this transaction freezes.
pub async fn freeze(tx: &mut Transaction<'_>) -> Result<Option<IdentityTerms>> {
    let Some(rules) = rules(tx.context()).await? else {
        return Ok(None);
    };
    let status = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
    let volume = counting::volume(tx).await?;
    Ok(status.terms(volume.triggers(&rules.disclose, tx.now_ms())))
}

/// The identity that a lot would get if it opened now.
#[erased::boxed]
pub async fn preview(cx: &Context, seller: &Id) -> Result<Option<IdentityTerms>> {
    let Some(rules) = rules(cx).await? else {
        return Ok(None);
    };
    let must_disclose = volume_of(cx, seller, &rules)
        .await?
        .triggers(&rules.disclose, cx.now_ms());
    Ok(status_of(cx, seller).await?.terms(must_disclose))
}
