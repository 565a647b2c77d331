//! What one lot counts for in its state. The ledger, bills, recaps and exports all read [`Line::booked`], so a sale that
//! has ended cannot count in one of them and not in another.

use crate::state::{Line, LineState, Money};

/// A line's amounts, as the ledger has them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BookedAmounts {
    /// What the buyer owes, including a payment that is only reported or in progress.
    pub due: Money,
    /// What the buyer has paid, before refunds.
    pub paid: Money,
    /// All that the buyer has been granted back, whether or not it has arrived.
    pub refunded: Money,
    /// The tax on the sale that the buyer has paid and not been granted back.
    pub net_tax: Money,
    /// The operator's share. Only a paid sale that has not ended has one.
    pub commission: Money,
    /// The tax on that share.
    pub commission_tax: Money,
}

impl Line {
    /// Its amounts in its present state. An open dispute changes none of them.
    #[must_use]
    pub fn booked(&self) -> BookedAmounts {
        let total = self.total();
        match self.undisputed_state() {
            LineState::Canceled => BookedAmounts::default(),
            state if state.is_ended() => BookedAmounts {
                paid: total,
                refunded: total,
                ..BookedAmounts::default()
            },
            state if state.is_paid() => BookedAmounts {
                due: Money::ZERO,
                paid: total,
                refunded: self.refunded(),
                net_tax: self.tax_amount().excess_over(self.refunded_tax()),
                commission: self.commission(),
                commission_tax: self.commission_tax(),
            },
            _ => BookedAmounts {
                due: total,
                ..BookedAmounts::default()
            },
        }
    }
}
