//! How much of a seller's balance the next batch may send, and why it waits. The job that sends it and the API that
//! explains it both read this, so they cannot disagree.

use super::{PayoutBlock, SellerBook, book, sums};
use auction::{Currency, Id};
use commerce_core::{context::Transaction, payout_accounts::BankAccount};
use commerce_types::error::Result;
use order_model::{
    Money,
    batches::NewBatch,
    ledger::Account,
    outlook::{BalanceSplit, Bucket, Outlook},
};
use serde::{Deserialize, Serialize};

/// Why money has not reached its seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitReason {
    /// The provider is paying it.
    Sending,
    /// It leaves with the next batch.
    NextBatch,
    /// The period after the delivery has not passed.
    Period,
    /// It is in the rolling reserve.
    Reserve,
    /// The lot is not delivered.
    Delivery,
    /// The buyer or an operator must confirm the delivery.
    Confirmation,
    /// A dispute, a chargeback or a fraud warning is open.
    Dispute,
    /// It exceeds the seller's limit.
    Review,
    /// The seller is banned or on hold.
    Hold,
    /// The seller has no ready payout account.
    Account,
    /// The provider refuses the payout, which is retried.
    Refused,
    /// An earlier batch has failed or was reversed.
    Returned,
}

impl From<PayoutBlock> for WaitReason {
    fn from(block: PayoutBlock) -> WaitReason {
        match block {
            PayoutBlock::Banned | PayoutBlock::Held => WaitReason::Hold,
            PayoutBlock::NoAccount => WaitReason::Account,
        }
    }
}

/// Why money waits, and until when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Wait {
    /// Why.
    pub reason: WaitReason,
    /// The Unix time at which that ends. `None` if somebody must act.
    pub until_ms: Option<u64>,
}

impl From<WaitReason> for Wait {
    fn from(reason: WaitReason) -> Wait {
        Wait { reason, until_ms: None }
    }
}

/// A seller's payout account, or why they are not paid.
pub(crate) type Destination = std::result::Result<String, PayoutBlock>;

/// A seller's balance in one currency, at one moment of a transaction.
pub struct Funds {
    pub(crate) book: SellerBook,
    pub(crate) split: BalanceSplit,
    /// The part of `split.payable` that is within the seller's limit.
    pub(crate) allowed: Money,
    /// What the lots that await a batch have added to the balance, without their reserve.
    pub(crate) unsent: Money,
    currency: Currency,
    balance: i128,
    outlook: Outlook,
    /// The earliest Unix time of the next request, which is never in the past.
    pub(crate) next_batch_ms: u64,
    /// The seller's bank account cannot receive this currency.
    pub(crate) lacks_account: bool,
    now_ms: u64,
}

impl Funds {
    /// Reads the funds of the transaction's seller.
    pub async fn read(tx: &mut Transaction<'_>, currency: Currency) -> Result<Funds> {
        let now_ms = tx.now_ms();
        let book = SellerBook::read(tx, currency).await?;
        let balance = book::balances(tx, currency).await?.of(Account::Debt);
        let outlook = sums::outlook(tx, currency).await?;
        let split = outlook.split(Money::from_balance(balance), now_ms);
        let allowed = match split.payable.is_zero() {
            true => Money::ZERO,
            false => super::risk::payout_allowance(tx, currency).await?.min(split.payable),
        };
        let policy = tx.context().balance_policy();
        let interval_ms = policy.map_or(0, |policy| policy.interval_before_ms(currency, allowed.get()));
        let mut earliest_ms = book.batches.bank.quoted_until_ms;
        let mut lacks_account = false;
        if tx.context().pays_by_bank_file()
            && let Some(account) = tx.get::<BankAccount>("").await?
        {
            earliest_ms = account.usable_ms;
            lacks_account = !account.details.receives(currency);
        }
        Ok(Funds {
            next_batch_ms: book.batches.next_ms(interval_ms).max(earliest_ms).max(now_ms),
            lacks_account,
            unsent: outlook.of(Bucket::Unsent),
            book,
            split,
            allowed,
            currency,
            balance,
            outlook,
            now_ms,
        })
    }

    /// What would be payable if this amount were still in the balance.
    pub(crate) fn payable_with(&self, amount: Money) -> Money {
        let balance = Money::from_balance(self.balance + i128::from(amount));
        self.outlook.split(balance, self.now_ms).payable
    }

    /// Whether nothing is left to send, now or later.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.balance <= 0 && self.book.totals.credit_paying.is_zero()
    }

    pub(crate) fn new_batch<'a>(&self, seller: &'a Id, amount: Money) -> NewBatch<'a> {
        NewBatch {
            seller,
            currency: self.currency,
            amount,
            beyond_lots: self.split.payable.excess_over(self.unsent),
            now_ms: self.now_ms,
        }
    }

    /// What the payable balance waits for, apart from the limit.
    pub(crate) fn wait(&self, destination: &Destination) -> Wait {
        match destination {
            Err(block) => WaitReason::from(*block).into(),
            Ok(_) if self.lacks_account => WaitReason::Account.into(),
            Ok(account) if self.book.batches.is_paused(account) => WaitReason::Returned.into(),
            Ok(_) if self.book.batches.refusal.is_some() => WaitReason::Refused.into(),
            Ok(_) => Wait {
                reason: WaitReason::NextBatch,
                until_ms: Some(self.next_batch_ms),
            },
        }
    }

    /// What an undisputed lot waits for once it is credited.
    pub fn wait_of_lot(&self, destination: &Destination) -> Wait {
        let wait = self.wait(destination);
        let is_empty = self.split.payable.is_zero();
        match self.split.reserve.first() {
            _ if wait.reason != WaitReason::NextBatch => wait,
            _ if is_empty && !self.book.totals.credit_paying.is_zero() => WaitReason::Sending.into(),
            _ if self.allowed < self.split.payable => WaitReason::Review.into(),
            _ if is_empty && !self.split.withheld.is_zero() => WaitReason::Dispute.into(),
            Some((until_ms, _)) if is_empty => Wait {
                reason: WaitReason::Reserve,
                until_ms: Some(*until_ms),
            },
            _ => wait,
        }
    }
}
