//! Whether a seller may be paid, and whether they are still new.

use auction::Id;
use commerce_bank::validate::is_held_by;
use commerce_core::{
    context::{Context, Transaction},
    payout_accounts::{BankAccount, PayoutAccount},
    records::{Erasure, Export, RecordKind, Retention},
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use order_model::{Deadlines, EarningTerms, Order};
use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 86_400_000;
/// A seller is new until this long after their first paid-out delivery, when most chargebacks for it have arrived.
const NEW_SELLER_PERIOD_MS: u64 = 30 * DAY_MS;

/// A decision of the staff to stop a seller's payouts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The operator.
    pub by: Id,
    /// Why. The seller can read it.
    pub reason: String,
    /// Unix time.
    pub since_ms: u64,
}

/// In the seller's partition, with an empty name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PayoutStanding {
    /// The staff's hold.
    pub hold: Option<Hold>,
    /// Staff have released the payouts during the present ban.
    pub is_ban_waived: bool,
    /// Staff have ended the delay for new sellers.
    pub is_trusted: bool,
    /// They did so while the site had a withdrawal period, so earnings do not wait for that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skips_withdrawal_wait: bool,
    /// The time of the earliest delivery that has been paid out.
    pub first_payout_ms: Option<u64>,
    /// The ids of the staff's latest requests.
    pub requests: Vec<String>,
}

impl RecordKind for PayoutStanding {
    const KIND: &'static str = "payout_standing";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served with the seller's balance");
    const ERASURE: Erasure = Erasure::Keep("a hold on payouts outlives the account, as a ban does");
    const RETENTION: Retention = Retention::Permanent;
}

impl PayoutStanding {
    /// Reads the standing of the transaction's partition.
    pub async fn read(tx: &mut Transaction<'_>) -> Result<PayoutStanding> {
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Ends the delays that the site has now. A withdrawal period that it sets later needs a new decision.
    pub async fn trust(&mut self, cx: &Context) -> Result<()> {
        self.is_trusted = true;
        let site = commerce_core::site::current(cx).await?;
        self.skips_withdrawal_wait |= site.returns.withdrawal_days > 0;
        Ok(())
    }

    /// Whether the payouts for lots that open now are delayed.
    #[must_use]
    pub fn is_new(&self, now_ms: u64) -> bool {
        let is_recent = |first_ms: u64| now_ms < first_ms + NEW_SELLER_PERIOD_MS;
        !self.is_trusted && self.first_payout_ms.is_none_or(is_recent)
    }
}

/// Why a seller's due payouts are not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PayoutBlock {
    /// The seller is banned.
    Banned,
    /// Staff have put them on hold.
    Held,
    /// The seller has no account that can receive them.
    NoAccount,
}

impl PayoutBlock {
    /// Where the payouts of a seller with this status go, or why they wait.
    pub async fn check(
        tx: &mut Transaction<'_>,
        status: SellerStatus,
    ) -> Result<std::result::Result<String, PayoutBlock>> {
        let is_by_bank = tx.context().pays_by_bank_file();
        PayoutBlock::check_route(tx, status, is_by_bank).await
    }

    async fn check_route(
        tx: &mut Transaction<'_>,
        status: SellerStatus,
        is_by_bank: bool,
    ) -> Result<std::result::Result<String, PayoutBlock>> {
        let (standing, provider) = (PayoutStanding::read(tx).await?, &tx.context().ports.payments);
        Ok(if standing.hold.is_some() {
            Err(PayoutBlock::Held)
        } else if status.is_banned && !standing.is_ban_waived {
            Err(PayoutBlock::Banned)
        } else if is_by_bank {
            match tx.get::<BankAccount>("").await? {
                Some(account) if is_own_account(tx, &account.details.holder).await? => Ok(account.id),
                _ => Err(PayoutBlock::NoAccount),
            }
        } else if provider.charges().is_some() && provider.payouts().is_none() {
            Err(PayoutBlock::NoAccount)
        } else if provider.payouts().is_some() {
            PayoutAccount::provider_id(tx).await?.ok_or(PayoutBlock::NoAccount)
        } else {
            // Without a provider, a payout that is left over from one waits until that is back.
            (!provider.is_direct()).then(String::new).ok_or(PayoutBlock::NoAccount)
        })
    }
}

/// Whether a bank account's holder is the transaction's seller, as far as their identity tells.
pub(crate) async fn is_own_account(tx: &mut Transaction<'_>, holder: &str) -> Result<bool> {
    let identity = commerce_identity::payee(tx).await?;
    Ok(identity.is_none_or(|own| is_held_by(holder, &own.legal_name) || is_held_by(holder, &own.representative)))
}

/// Where the seller's balance goes, unless they must wait. It reads the account itself, so that no payout is requested
/// between a ban and its job.
pub(crate) async fn balance_destination(tx: &mut Transaction<'_>) -> Result<Option<String>> {
    let status = SellerStatus::refresh(tx).await?;
    Ok(PayoutBlock::check(tx, status).await?.ok())
}

/// The same for a payout that the provider makes. It is never a bank account.
pub(crate) async fn payout_destination(tx: &mut Transaction<'_>) -> Result<Option<String>> {
    let status = SellerStatus::refresh(tx).await?;
    Ok(PayoutBlock::check_route(tx, status, false).await?.ok())
}

/// The same for an order's due lots. The provider pays those that have a payout of their own.
pub(crate) async fn order_destination(tx: &mut Transaction<'_>, order: &Order) -> Result<Option<String>> {
    let has_own_payout = order
        .lines
        .iter()
        .any(|line| line.terms.earnings.is_none() && line.payout.due_ms().is_some());
    match has_own_payout {
        true => payout_destination(tx).await,
        false => balance_destination(tx).await,
    }
}

/// Records that the seller has been paid for a lot that was delivered at this time.
pub(crate) async fn note_payout(tx: &mut Transaction<'_>, delivered_ms: u64) -> Result<()> {
    let mut standing = PayoutStanding::read(tx).await?;
    if standing.first_payout_ms.is_none_or(|first_ms| delivered_ms < first_ms) {
        standing.first_payout_ms = Some(delivered_ms);
        tx.put("", &standing).await?;
    }
    Ok(())
}

/// The time limits of a lot that the transaction's seller opens now.
pub async fn deadlines(tx: &mut Transaction<'_>) -> Result<Deadlines> {
    let cx = tx.context();
    let is_delayed = cx.ports.payments.charges().is_some() && PayoutStanding::read(tx).await?.is_new(tx.now_ms());
    let ship_ms = cx.site.get().and_then(|site| site.returns.ship_ms());
    Ok(Deadlines {
        ship_ms: ship_ms.unwrap_or(cx.options.ship_within_ms),
        complete_ms: cx.options.complete_after_ms,
        min_payout_delay_ms: if is_delayed { cx.options.new_seller_delay_ms } else { 0 },
    })
}

/// How the earnings of a lot that opens now reach the balance. `None` if it gets a payout of its own. The reserve
/// ends within the time for which the provider lets the site hold a seller's money.
#[must_use]
pub fn earning_terms(cx: &Context) -> Option<EarningTerms> {
    let policy = cx.balance_policy()?;
    let charges = cx.ports.payments.charges().filter(|_| !cx.pays_by_bank_file());
    let holding_ms = charges.and_then(|charges| charges.limits().max_holding_ms);
    let returns = cx.site.get().map(|site| site.returns).unwrap_or_default();
    let withdrawal_ms = (u64::from(returns.withdrawal_days) + 1) * DAY_MS;
    let waited_ms = cx.options.longest_payout_wait_ms(returns.ship_ms(), withdrawal_ms);
    // A release is rounded up by at most a day.
    let left_ms = holding_ms.map_or(u64::MAX, |limit_ms| limit_ms.saturating_sub(waited_ms + DAY_MS));
    Some(EarningTerms {
        availability_ms: policy.availability_ms,
        reserve_bps: policy.reserve_bps,
        reserve_ms: policy.reserve_ms.min(left_ms),
        covers_marked_payments: cx.pays_by_bank_file(),
    })
}

/// Whether trusting the seller would end a wait for withdrawals. A balance stays readable without the site's settings.
pub(super) async fn awaits_withdrawals(tx: &mut Transaction<'_>) -> Result<bool> {
    let cx = tx.context();
    let has_period = cx.site.get().is_some_and(|site| site.returns.withdrawal_days > 0);
    let pays_sellers = !cx.ports.payments.is_direct() || cx.pays_by_bank_file();
    Ok(has_period && pays_sellers && !PayoutStanding::read(tx).await?.skips_withdrawal_wait)
}
