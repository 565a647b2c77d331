//! One user's exposure and limit in one currency, from running sums.

use super::jobs::ReviewExposure;
use crate::{
    balances::{
        PayoutStanding, SellerBook, sums,
        waits::{self, NextStep},
    },
    records::sortable,
};
use auction::{Currency, Id, money::MONEY_MAX};
use commerce_core::{
    balance_policy::BalancePolicy,
    bidders::history::OrderKey,
    context::Transaction,
    records::{Erasure, Export, RecordKind, Retention},
    seller_status::SellerStatus,
};
use commerce_types::{error::Result, ids::stable_hash};
use order_model::{
    Money, Party,
    exposure::ClaimSums,
    ledger::{Account, Balances},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The changes of this long share one update of the staff's list.
const REVIEW_PERIOD_MS: u64 = 300_000;
/// The same, while charges wait for room.
const HELD_REVIEW_PERIOD_MS: u64 = 5_000;
/// The share of their limit from which a buyer is listed. Most buyers stay below it, and cost the list no commit.
const LISTED_BUYER_BPS: u32 = 1_000;
/// The share of their charge limit from which a seller needs a review, unless they have passed their limit earlier.
const WARNING_BPS: u32 = 7_500;

/// Names one exposure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExposureKey {
    /// The user, whose partition has the records.
    pub user: Id,
    /// Whether it comes from their sales or their purchases.
    pub party: Party,
    /// The currency.
    pub currency: Currency,
}

/// How an exposure appears in the staff's list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Listing {
    /// It is too small.
    #[default]
    Unlisted,
    /// Nothing waits for it.
    Listed,
    /// A charge or a payout waits for a review, or soon will.
    Waiting,
}

/// In the user's partition, named by [`ExposureKey::book_name`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExposureBook {
    /// The sums of the user's `CountedClaim` records.
    pub sums: ClaimSums,
    /// The limit that staff have set instead of the automatic one.
    pub staff_limit: Option<Money>,
    /// What the staff's list shows, or is about to.
    pub listing: Listing,
    /// For a seller: the epoch of the latest restore whose lost batches the ledger has adopted.
    pub adopted_epoch: u64,
    /// When each of the user's waits for a person began.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub waiting_since_ms: BTreeMap<NextStep, u64>,
}

impl RecordKind for ExposureBook {
    const KIND: &'static str = "exposure_book";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Keep("sums without personal data, which a user must not reset by returning");
    const RETENTION: Retention = Retention::Permanent;
}

/// What a user could cost the operator now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    /// The operator's loss if every unsettled charge were taken back.
    pub amount: Money,
    /// The limit on it.
    pub limit: Money,
    /// Whether staff have set that limit.
    pub is_staff_limit: bool,
    /// The most that charges may raise it to. For a seller, that includes the allowance for fees.
    pub charge_limit: Money,
    /// What a payout or a refund may add. It exceeds the limit while the operator holds settled money.
    pub room: Money,
    /// What can be added within `charge_limit`.
    pub charge_room: Money,
    /// What was paid and can no longer be taken back.
    pub settled_volume: Money,
    /// The total of the lots whose charge waits for this limit.
    pub held_charges: Money,
    /// The part of a seller's balance that waits for this limit.
    pub held_payouts: Money,
    /// A seller's charges are close to waiting.
    pub is_near_limit: bool,
    /// Staff have held or banned the seller, which ends the review of their payouts.
    pub is_refused: bool,
    /// When more charges settle.
    pub next_settlement_ms: Option<u64>,
}

impl Exposure {
    /// How the staff's list should show it.
    #[must_use]
    pub fn listing(&self, party: Party) -> Listing {
        let threshold = match party {
            Party::Seller => Money::ZERO,
            Party::Buyer => self.limit.share(LISTED_BUYER_BPS),
        };
        let is_undecided = !self.is_refused && (self.is_near_limit || !self.held_payouts.is_zero());
        if is_undecided || !self.held_charges.is_zero() {
            Listing::Waiting
        } else if self.amount > threshold || self.is_staff_limit {
            Listing::Listed
        } else {
            Listing::Unlisted
        }
    }
}

/// A seller's money, as far as it bears on their exposure.
#[derive(Default)]
struct SellerFunds {
    /// What the operator has from this seller's sales and payments, once the payouts in flight have left.
    cover: i128,
    /// What a batch would pay without a limit.
    payable: Money,
}

impl SellerFunds {
    async fn read(tx: &mut Transaction<'_>, currency: Currency) -> Result<SellerFunds> {
        let balances = tx.get::<Balances>(currency.as_str()).await?.unwrap_or_default();
        let book = tx.get::<SellerBook>(currency.as_str()).await?.unwrap_or_default();
        let received = balances.of(Account::ProviderBalance) - balances.of(Account::ProviderTax)
            + i128::from(book.totals.debt_paid + book.marked_earnings);
        let balance = Money::from_balance(balances.of(Account::Debt));
        let outlook = sums::outlook(tx, currency).await?;
        Ok(SellerFunds {
            cover: received - i128::from(book.totals.credit_paying + book.totals.overdrawn + book.totals.paid_by_hand),
            payable: outlook.split(balance, tx.now_ms()).payable,
        })
    }
}

/// Whether the transaction's seller is held, or banned without a waiver.
pub(crate) async fn is_stopped_by_staff(tx: &mut Transaction<'_>) -> Result<bool> {
    let standing = PayoutStanding::read(tx).await?;
    let is_banned = SellerStatus::read(tx).await?.is_banned;
    Ok(standing.hold.is_some() || (is_banned && !standing.is_ban_waived))
}

impl ExposureKey {
    /// The key with these parts.
    #[must_use]
    pub fn new(user: &Id, party: Party, currency: Currency) -> ExposureKey {
        let user = user.clone();
        ExposureKey { user, party, currency }
    }

    /// The key of a user's [`ExposureBook`] with this name.
    #[must_use]
    pub fn of_book(user: &Id, name: &str) -> Option<ExposureKey> {
        let (side, code) = name.split_once('.')?;
        let party = [Party::Seller, Party::Buyer]
            .into_iter()
            .find(|it| it.as_str() == side)?;
        Some(ExposureKey::new(user, party, Currency::parse(code)?))
    }

    /// The name of its [`ExposureBook`], with which the names of its claims start.
    #[must_use]
    pub fn book_name(&self) -> String {
        format!("{}.{}", self.party.as_str(), self.currency.as_str())
    }

    /// The key and the order of a user's claim with this name.
    #[must_use]
    pub fn of_claim(user: &Id, name: &str) -> Option<(ExposureKey, OrderKey)> {
        let (book_end, _) = name.match_indices('.').nth(1)?;
        let (seller, order) = name[book_end + 1..].rsplit_once('.')?;
        let order = OrderKey {
            seller: Id::parse(seller)?,
            order: order.parse().ok()?,
        };
        Some((ExposureKey::of_book(user, &name[..book_end])?, order))
    }

    /// The name of an order's claim on it.
    #[must_use]
    pub fn claim_name(&self, seller: &Id, order: u64) -> String {
        format!("{}.{seller}.{}", self.book_name(), sortable(order))
    }

    pub(crate) async fn book(&self, tx: &mut Transaction<'_>) -> Result<ExposureBook> {
        Ok(tx.get(&self.book_name()).await?.unwrap_or_default())
    }

    pub(super) fn automatic_limit(&self, policy: &BalancePolicy, settled_volume: Money) -> Money {
        let limits = policy.limits(self.currency);
        let growth = settled_volume.share(policy.limit_growth_bps);
        match self.party {
            Party::Seller => (Money::new(limits.seller_base) + growth).min(Money::new(limits.seller_max)),
            Party::Buyer => (Money::new(limits.buyer_base) + growth).min(Money::new(limits.buyer_max)),
        }
    }

    /// Reads the exposure, in a transaction on the user's partition.
    pub async fn exposure(&self, tx: &mut Transaction<'_>) -> Result<Exposure> {
        let book = self.book(tx).await?;
        self.exposure_of(tx, &book).await
    }

    pub(crate) async fn exposure_of(&self, tx: &mut Transaction<'_>, book: &ExposureBook) -> Result<Exposure> {
        let now_ms = tx.now_ms();
        let policy = tx.context().balance_policy();
        let funds = match self.party {
            Party::Seller => SellerFunds::read(tx, self.currency).await?,
            Party::Buyer => SellerFunds::default(),
        };
        let settled_volume = book.sums.settled_volume(now_ms);
        let limit = match (policy, book.staff_limit) {
            (None, _) => Money::new(MONEY_MAX),
            (Some(_), Some(staff_limit)) => staff_limit,
            (Some(policy), None) => self.automatic_limit(policy, settled_volume),
        };
        let seller_policy = policy.filter(|_| self.party == Party::Seller);
        let fee_allowance = seller_policy.map_or(0, |own| own.limits(self.currency).fee_allowance);
        let charge_limit = limit + Money::new(fee_allowance);
        let unsettled = book.sums.unsettled(now_ms);
        let loss = i128::from(unsettled) - funds.cover;
        let amount = Money::from_balance(loss);
        // The fees of possible chargebacks use the allowance before they reduce a payout.
        let payout_limit = (limit + book.sums.dispute_fees(now_ms)).min(charge_limit);
        let room = Money::from_balance(i128::from(payout_limit) - loss);
        let held_payouts = funds.payable.excess_over(room);
        let is_selling = seller_policy.is_some() && !unsettled.is_zero();
        let is_near_limit = is_selling && amount > limit.min(charge_limit.share(WARNING_BPS));
        let is_refused = (is_near_limit || !held_payouts.is_zero()) && is_stopped_by_staff(tx).await?;
        Ok(Exposure {
            amount,
            limit,
            is_staff_limit: book.staff_limit.is_some(),
            charge_limit,
            room,
            charge_room: Money::from_balance(i128::from(charge_limit) - loss),
            settled_volume,
            held_charges: book.sums.held(),
            held_payouts,
            is_near_limit,
            is_refused,
            next_settlement_ms: book.sums.next_settlement_ms(now_ms),
        })
    }

    /// Schedules the review of a changed exposure: at once if its listing changes, and otherwise with the other changes
    /// of the same period.
    pub(crate) async fn note_change(&self, tx: &mut Transaction<'_>) -> Result<()> {
        waits::note_for(tx, self).await?;
        if tx.context().balance_policy().is_none() {
            return Ok(());
        }
        let mut book = self.book(tx).await?;
        let exposure = self.exposure_of(tx, &book).await?;
        let listing = exposure.listing(self.party);
        if listing != book.listing {
            book.listing = listing;
            tx.put(&self.book_name(), &book).await?;
            tx.schedule(&ReviewExposure::once(self))?;
        }
        if listing == Listing::Unlisted {
            return Ok(());
        }
        let period_ms = match exposure.held_charges.is_zero() {
            true => REVIEW_PERIOD_MS,
            false => HELD_REVIEW_PERIOD_MS,
        };
        // Each user's periods have their own phase, so that the updates do not all arrive together.
        let phase_ms = stable_hash(self.user.as_str()) % period_ms;
        let due_ms = (tx.now_ms() + phase_ms).next_multiple_of(period_ms) - phase_ms;
        tx.schedule_at(&ReviewExposure::recurring(self), due_ms)
    }
}
