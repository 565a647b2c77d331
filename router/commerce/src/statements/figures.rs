//! The lines of a statement. Pure.
//!
//! A seller's balance is what the operator holds for them, less what they owe the operator and their buyers. The
//! seller's accounts sum to zero, so every change of that balance is explained by the other accounts.
//!
//! These sums return from clients inside cursors, so their arithmetic saturates.

use commerce_orders::records::{LedgerEntry, SellerEntryKind};
use order_model::ledger::{Account, Balances};
use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// A cause of changes to a seller's balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum Category {
    /// The prices of the lots that were won, less those that were cancelled unpaid.
    Sales,
    /// Their shipping fees.
    Shipping,
    /// Offsets a sale until its buyer pays.
    Unpaid,
    /// What buyers were granted back.
    Refunds,
    /// What banks took back beyond those refunds.
    Chargebacks,
    /// The operator's share.
    Commission,
    /// Processing and dispute fees.
    Fees,
    /// What staff credited or charged.
    Adjustments,
    /// What the seller was paid, less reversals.
    Payouts,
    /// What the seller and buyers paid each other directly.
    DirectPayments,
    /// What the seller paid the operator, by card or outside the provider.
    Repayments,
    /// The tax that buyers paid on top, less the tax that the operator has withheld.
    Tax,
}

impl Category {
    /// Every category, in the order of a statement.
    pub const ALL: [Category; Category::VARIANTS.len()] = *Self::VARIANTS.first_chunk().unwrap();

    /// `None` for the accounts that make up the balance, and for the operator's own.
    fn of(account: Account, entry: &LedgerEntry) -> Option<Category> {
        Some(match account {
            Account::Sales => Self::Sales,
            Account::Shipping => Self::Shipping,
            Account::Receivable => Self::Unpaid,
            Account::Refunds => Self::Refunds,
            Account::Chargebacks => Self::Chargebacks,
            Account::Commission => Self::Commission,
            Account::Fees => Self::Fees,
            Account::Adjustments => Self::Adjustments,
            Account::TaxCollected | Account::TaxWithheld => Self::Tax,
            Account::TaxOwed | Account::ProviderTax | Account::OutsideTax => return None,
            Account::SellerCash => Self::of_cash(entry),
            Account::Escrow | Account::CommissionOwed | Account::RefundsOwed | Account::Debt => return None,
            Account::ProviderBalance | Account::ProviderFees | Account::ProviderFunds => return None,
        })
    }

    fn of_cash(entry: &LedgerEntry) -> Category {
        let is_via_operator = |(account, _): (Account, i128)| account == Account::Escrow || account.is_providers();
        match entry.seller_entry.as_ref().map(|cause| cause.kind) {
            Some(SellerEntryKind::CommissionPaid | SellerEntryKind::DebtPaid) => Self::Repayments,
            Some(SellerEntryKind::Overdraft) => Self::Payouts,
            Some(SellerEntryKind::CreditPayout) => Self::Payouts,
            _ if entry.postings.iter().any(is_via_operator) => Self::Payouts,
            _ => Self::DirectPayments,
        }
    }
}

/// An amount for each category, in minor units. A positive one raises the seller's balance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<i128>")]
pub struct Totals([i128; Category::ALL.len()]);

impl From<Vec<i128>> for Totals {
    fn from(amounts: Vec<i128>) -> Totals {
        Totals(std::array::from_fn(|at| amounts.get(at).copied().unwrap_or(0)))
    }
}

impl Totals {
    /// What one entry contributes.
    #[must_use]
    pub fn of_entry(entry: &LedgerEntry) -> Totals {
        let mut totals = Totals::default();
        for (account, amount) in entry.postings.iter() {
            if let Some(category) = Category::of(account, entry) {
                totals.0[category as usize] -= amount;
            }
        }
        totals
    }

    /// One category's amount.
    #[must_use]
    pub fn of(&self, category: Category) -> i128 {
        self.0[category as usize]
    }

    /// The change of the balance.
    #[must_use]
    pub fn sum(&self) -> i128 {
        self.0.into_iter().fold(0, i128::saturating_add)
    }
}

pub(super) fn add(sum: &mut i128, amount: i128) {
    *sum = sum.saturating_add(amount);
}

/// A period of one or more ledgers in one currency, in minor units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Figures {
    /// The changes of the sellers' balance.
    pub totals: Totals,
    /// That balance at the end.
    pub closing: i128,
    /// What the sellers owe the operator at the end, without commission on direct payments.
    pub debt: i128,
    /// The change of `Account::ProviderBalance`, after the provider's fees.
    pub provider_change: i128,
    /// That account at the end.
    pub provider_closing: i128,
    /// What the provider has charged the operator.
    pub provider_fees: i128,
    /// By how much the tax that the operator owes has risen.
    #[serde(default)]
    pub tax_owed: i128,
}

impl Figures {
    /// The sellers' balance at the start.
    #[must_use]
    pub fn opening(&self) -> i128 {
        self.closing.saturating_sub(self.totals.sum())
    }

    /// `Account::ProviderBalance` at the start.
    #[must_use]
    pub fn provider_opening(&self) -> i128 {
        self.provider_closing.saturating_sub(self.provider_change)
    }

    /// What the operator has earned: commission, fees and adjustments, less the provider's fees.
    #[must_use]
    pub fn revenue(&self) -> i128 {
        let charged = [Category::Commission, Category::Fees, Category::Adjustments].map(|one| self.totals.of(one));
        let costs = charged.into_iter().fold(self.provider_fees, i128::saturating_add);
        costs.saturating_neg()
    }

    /// Adds postings to the closing balances, or with a `sign` of -1 takes them out.
    pub(super) fn move_closing(&mut self, postings: &Balances, sign: i128) {
        for account in [
            Account::Escrow,
            Account::CommissionOwed,
            Account::RefundsOwed,
            Account::Debt,
        ] {
            add(&mut self.closing, sign * postings.of(account));
        }
        add(&mut self.debt, -sign * postings.of(Account::Debt));
        add(&mut self.provider_closing, sign * postings.of(Account::ProviderBalance));
    }

    /// The changes of one entry, without balances.
    #[must_use]
    pub fn of_entry(entry: &LedgerEntry) -> Figures {
        Figures {
            totals: Totals::of_entry(entry),
            provider_change: entry.postings.of(Account::ProviderBalance),
            provider_fees: entry.postings.of(Account::ProviderFees),
            tax_owed: -entry.postings.of(Account::TaxOwed),
            ..Figures::default()
        }
    }

    pub(super) fn add(&mut self, other: &Figures) {
        for (sum, amount) in self.totals.0.iter_mut().zip(other.totals.0) {
            add(sum, amount);
        }
        add(&mut self.closing, other.closing);
        add(&mut self.debt, other.debt);
        add(&mut self.provider_change, other.provider_change);
        add(&mut self.provider_closing, other.provider_closing);
        add(&mut self.provider_fees, other.provider_fees);
        add(&mut self.tax_owed, other.tax_owed);
    }
}
