//! What staff do to a seller's balance: hold and release payouts, adjust it, and record what the seller has paid.

mod allowance;
mod credits;
mod unshipped;

pub use crate::balances::credits::{PendingCredit, StaffCredit, StaffCredits};

use crate::{
    balances::{self, Hold, PayoutStanding, SellerBook},
    jobs::payments::wake_seller,
    records::{SellerEntry, SellerEntryKind},
};
use auction::{Currency, Id, money::MONEY_MAX};
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    guest_owner::check_not_a_party,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::{
    error::{Error, Result},
    etag::Etag,
    ids::short_hash,
};
use order_model::Money;
use serde::{Deserialize, Serialize};

/// Request ids that a seller's standing remembers.
const REMEMBERED_REQUESTS: usize = 64;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ChangeBalance>();
    allowance::register(registry);
    credits::register(registry);
    unshipped::register(registry);
}

/// A decision about a seller's balance. Amounts are in minor units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BalanceChange {
    /// Stops all payouts. Refunds continue.
    Hold,
    /// Ends the hold, lets a banned seller be paid, and lets returned payouts be sent again.
    Release,
    /// Ends the delay for new sellers and the wait for the withdrawal period, for the lots that open from now on.
    Trust,
    /// Posts the waiting credit with this id. Its author can only after a delay.
    ApproveCredit(u64),
    /// Drops the waiting credit with this id.
    CancelCredit(u64),
    /// Refunds every lot that is paid and has not shipped.
    RefundUnshipped,
    /// Credits the seller a positive amount, which repays their debt or is paid out. A negative one adds to their debt.
    Adjust(Currency, i64),
    /// The seller has paid this much of the commission on direct payments.
    CommissionPaid(Currency, u64),
    /// The seller has paid this much of their debt outside the provider.
    DebtPaid(Currency, u64),
    /// The operator has paid the seller this much outside the provider: their balance, or overpaid commission.
    PaidByHand(Currency, u64),
}

/// Applies a decision of the staff. The caller has authorized it.
#[derive(Serialize, Deserialize)]
pub struct ChangeBalance {
    /// The seller.
    pub seller: Id,
    /// The operator.
    pub by: Id,
    /// The decision.
    pub change: BalanceChange,
    /// Why. The seller can read it.
    pub reason: String,
    /// Identifies the request across retries.
    pub key: String,
}

fn checked(amount: u64, most: Money, what: &str) -> Result<Money> {
    match Money::new(amount) {
        amount if amount.is_zero() => Err(Error::invalid("amount", "must not be 0").at_least(1)),
        amount if amount > most => {
            Err(Error::invalid("amount", format!("must be at most {most}, {what}")).at_most(most.get()))
        }
        amount => Ok(amount),
    }
}

impl ChangeBalance {
    /// The id of the request, and its entry in [`PayoutStanding::requests`], which starts with that id.
    fn request_entry(&self) -> (String, String) {
        let request = short_hash(&format!("{} {}", self.by, self.key), 8);
        let content = format!("{request}.{}", short_hash(&format!("{:?}", self.change), 4));
        (request, content)
    }

    /// Whether this request has been applied already, so that it will change nothing.
    #[erased::boxed]
    pub async fn is_repeat(&self, cx: &Context) -> Result<bool> {
        let (_, content) = self.request_entry();
        let stored = cx.records.get::<PayoutStanding>(&self.seller, "").await?;
        Ok(stored.is_some_and(|stored| stored.value.requests.contains(&content)))
    }

    fn credit(&self, currency: Currency, amount: Money) -> StaffCredit {
        StaffCredit {
            by: self.by.clone(),
            reason: self.reason.clone(),
            currency,
            amount,
            is_debt_payment: matches!(self.change, BalanceChange::DebtPaid(..)),
        }
    }

    fn cause(&self, kind: SellerEntryKind) -> SellerEntry {
        SellerEntry {
            kind,
            by: Some(self.by.clone()),
            reason: self.reason.clone(),
        }
    }

    /// The payment covers what a batch could send first, and then overpaid commission.
    async fn pay_by_hand(&self, tx: &mut Transaction<'_>, currency: Currency, paid: Money) -> Result<()> {
        let overpaid = balances::summarize(tx).await?.of(currency).commission_credit;
        if !balances::bank::catch_up(tx).await? {
            let why = "the seller's bank transfers are being posted; retry";
            return Err(Error::Unavailable(why.into()));
        }
        let allowed = balances::Funds::read(tx, currency).await?.allowed;
        let returned = paid.excess_over(allowed).min(overpaid);
        if returned < paid || paid.is_zero() {
            let cause = self.cause(SellerEntryKind::CreditPayout);
            balances::batches::pay_by_hand(tx, currency, paid - returned, cause).await?;
        }
        let mut book = SellerBook::read(tx, currency).await?;
        book.totals.commission_paid = book.totals.commission_paid.excess_over(returned);
        let cause = self.cause(SellerEntryKind::CommissionPaid);
        balances::save_book(tx, currency, book, cause, Vec::new())
            .await
            .map(drop)
    }

    async fn post(&self, tx: &mut Transaction<'_>, currency: Currency) -> Result<()> {
        let mut book = tx.get::<SellerBook>(currency.as_str()).await?.unwrap_or_default();
        let totals = &mut book.totals;
        let largest = Money::new(MONEY_MAX);
        let (kind, sum, amount) = match self.change {
            BalanceChange::Adjust(_, signed) => {
                let amount = checked(signed.unsigned_abs(), largest, "the largest amount")?;
                if signed > 0 {
                    return credits::request(tx, self.credit(currency, amount)).await;
                }
                (SellerEntryKind::Adjustment, &mut totals.charged, amount)
            }
            BalanceChange::CommissionPaid(_, amount) => {
                let owed = balances::summarize(tx).await?.of(currency).commission_owed;
                let amount = checked(amount, owed, "the commission that is owed")?;
                (SellerEntryKind::CommissionPaid, &mut totals.commission_paid, amount)
            }
            BalanceChange::PaidByHand(_, paid) => return self.pay_by_hand(tx, currency, Money::new(paid)).await,
            BalanceChange::DebtPaid(_, paid) => {
                let amount = checked(paid, credits::unpaid_debt(tx, currency).await?, "the seller's debt")?;
                return credits::request(tx, self.credit(currency, amount)).await;
            }
            BalanceChange::Hold
            | BalanceChange::Release
            | BalanceChange::Trust
            | BalanceChange::ApproveCredit(_)
            | BalanceChange::CancelCredit(_)
            | BalanceChange::RefundUnshipped => return Ok(()),
        };
        *sum += amount;
        balances::save_book(tx, currency, book, self.cause(kind), Vec::new())
            .await
            .map(drop)
    }
}

#[erased::boxed]
impl Operation for ChangeBalance {
    const NAME: &'static str = "balance.change";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        check_not_a_party(tx.context(), &self.by, std::slice::from_ref(&self.seller)).await?;
        let mut standing = PayoutStanding::read(tx).await?;
        let (request, content) = self.request_entry();
        match standing.requests.iter().find(|known| known.starts_with(&request)) {
            Some(known) if *known == content => return Ok(()),
            Some(_) => return Err(Error::invalid("Idempotency-Key", "was used for another change")),
            None => standing.requests.push(content),
        }
        let outdated = standing.requests.len().saturating_sub(REMEMBERED_REQUESTS);
        standing.requests.drain(..outdated);
        match self.change {
            BalanceChange::Hold => {
                standing.hold = Some(Hold {
                    by: self.by.clone(),
                    reason: self.reason.clone(),
                    since_ms: tx.now_ms(),
                });
                standing.is_ban_waived = false;
            }
            BalanceChange::Release => {
                balances::batches::resume(tx).await?;
                standing.hold = None;
                standing.is_ban_waived = SellerStatus::refresh(tx).await?.is_banned;
            }
            BalanceChange::Trust => standing.trust(tx.context()).await?,
            BalanceChange::ApproveCredit(id) => credits::approve(tx, id, &self.by).await?,
            BalanceChange::CancelCredit(id) => drop(credits::take(tx, id).await?),
            BalanceChange::RefundUnshipped => {
                let job = unshipped::RefundUnshipped {
                    by: self.by.clone(),
                    at_ms: tx.now_ms(),
                };
                tx.schedule(&job)?;
            }
            BalanceChange::Adjust(currency, _)
            | BalanceChange::CommissionPaid(currency, _)
            | BalanceChange::PaidByHand(currency, _)
            | BalanceChange::DebtPaid(currency, _) => self.post(tx, currency).await?,
        }
        tx.put("", &standing).await?;
        balances::risk::note_decision(tx).await?;
        wake_seller(tx)
    }
}

#[erased::boxed]
impl Conditional for ChangeBalance {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        let standing = PayoutStanding::read(tx).await?;
        Ok(decisions_etag(&standing, SellerStatus::read(tx).await?))
    }
}

/// It covers the ban, because a release also waives that.
fn decisions_etag(standing: &PayoutStanding, status: SellerStatus) -> Etag {
    Etag::of(&(&standing.hold, standing.requests.last(), status.is_banned))
}

/// The tag of a seller's balance. It changes with each decision of the staff, and not with the seller's sales.
#[erased::boxed]
pub async fn balance_etag(cx: &Context, seller: &Id) -> Result<Etag> {
    let standing = cx.records.get::<PayoutStanding>(seller, "").await?;
    let standing = standing.map(|stored| stored.value).unwrap_or_default();
    let status = cx.records.get::<SellerStatus>(seller, "").await?;
    let status = status.map(|stored| stored.value).unwrap_or_default();
    Ok(decisions_etag(&standing, status))
}

/// Follows a change of the seller's ban. Lifting it ends its waiver, and releases the payouts.
pub async fn after_ban_change(tx: &mut Transaction<'_>, status: SellerStatus) -> Result<()> {
    balances::risk::note_decision(tx).await?;
    if status.is_banned {
        return crate::outcomes::excuse_chargebacks(tx);
    }
    let mut standing = PayoutStanding::read(tx).await?;
    if std::mem::take(&mut standing.is_ban_waived) {
        tx.put("", &standing).await?;
    }
    wake_seller(tx)
}
