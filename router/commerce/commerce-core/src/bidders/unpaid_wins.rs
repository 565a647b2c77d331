//! The unpaid wins of a new bidder, which together count against the limit for new bidders.
//!
//! The commits that list a purchase and credit a payment also maintain this record, so a sale costs no further commit.
//! They can run out of order and leave a paid win listed. `commerce_orders::outcomes` therefore compares the list with
//! the orders before it stops a bidder.

use super::history::{OrderKey, PaidOrders, Strikes};
use crate::{
    context::Transaction,
    jobs::Job,
    records::{Erasure, Export, RecordKind, Retention},
};
use auction::{AuctionId, Currency, Id, Money};
use commerce_types::{error::Result, ids::is_guest};
use serde::{Deserialize, Serialize};

/// This many unpaid wins reach the limit, whatever their amounts.
pub const MAX_WINS: usize = 200;
/// How often the wins of a stopped bidder are compared with their orders, which a restore can lose.
pub const RECHECK_MS: u64 = 3_600_000;
/// The type of the job that compares a bidder's list with their orders. `commerce_orders::outcomes` runs it.
pub const CHECK_JOB: &str = "bidder.check_unpaid_wins";

/// Schedules that job.
#[derive(Serialize, Deserialize)]
pub(super) struct RequestCheck {
    pub(super) buyer: Id,
}

impl Job for RequestCheck {
    const TYPE: &'static str = CHECK_JOB;

    fn queue(&self) -> String {
        super::QUEUE.into()
    }
}

/// A lot that its winner has yet to pay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnpaidWin {
    /// The order.
    pub order: OrderKey,
    /// The lot.
    pub auction: AuctionId,
    /// The amount due at the close.
    pub amount: Money,
    /// The lot's currency.
    pub currency: Currency,
}

/// In a bidder's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
pub struct UnpaidWins {
    /// Oldest first.
    pub wins: Vec<UnpaidWin>,
    /// The orders have confirmed that the wins reach the limit.
    pub is_at_limit: bool,
}

impl RecordKind for UnpaidWins {
    const KIND: &'static str = "bidder_unpaid_wins";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the orders say the same");
    const ERASURE: Erasure = Erasure::Keep("erasing an account and signing in again must not allow further bids");
    const RETENTION: Retention = Retention::Until("each win is paid or has ended");
}

impl UnpaidWins {
    /// Reads those of the transaction's partition.
    pub async fn read(tx: &mut Transaction<'_>) -> Result<UnpaidWins> {
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Whether the partition's own history exempts its bidder from the limit.
    pub async fn is_exempt(tx: &mut Transaction<'_>) -> Result<bool> {
        let paid = tx.get::<PaidOrders>("").await?.unwrap_or_default().orders;
        if is_guest(tx.partition()) || paid.len() < tx.context().options.established_orders {
            return Ok(false);
        }
        let strikes = tx.get::<Strikes>("").await?.unwrap_or_default().strikes;
        Ok(!strikes.iter().any(|strike| strike.counts_at(tx.now_ms())))
    }

    /// Whether the wins use up the limit. Each currency contributes its share of its own limit.
    #[must_use]
    pub fn reaches(&self, limits: &[(Currency, Money)]) -> bool {
        const WHOLE: u128 = 1_000_000;
        let share = |(currency, limit): &(Currency, Money)| {
            let wins = self.wins.iter().filter(|win| win.currency == *currency);
            wins.map(|win| u128::from(win.amount)).sum::<u128>() * WHOLE / u128::from(*limit).max(1)
        };
        self.wins.len() >= MAX_WINS || limits.iter().map(share).sum::<u128>() >= WHOLE
    }

    /// Stores the record.
    pub async fn write(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if self.wins.is_empty() && !self.is_at_limit {
            tx.delete::<UnpaidWins>("").await
        } else {
            tx.put("", self).await
        }
    }

    /// Stores wins that the orders have confirmed, and stops or releases the bidder. Returns whether they are stopped.
    pub async fn enforce(mut self, tx: &mut Transaction<'_>) -> Result<bool> {
        let was_at_limit = self.is_at_limit;
        self.is_at_limit = self.reaches(&tx.context().options.new_bidder_limits);
        if self.is_at_limit || was_at_limit {
            super::restrictions::publish(tx)?;
        }
        if self.is_at_limit && !was_at_limit {
            super::reviews::schedule_after_grace(tx);
        }
        self.write(tx).await?;
        Ok(self.is_at_limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_currencies_share_one_limit() {
        let json = concat!(
            r#"{"wins":[{"order":{"seller":"sue","order":1},"auction":"a","amount":600,"currency":"KRW"},"#,
            r#"{"order":{"seller":"sue","order":2},"auction":"b","amount":4,"currency":"USD"}],"is_at_limit":false}"#
        );
        let unpaid: UnpaidWins = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&unpaid).unwrap(), json);
        let (won, dollar) = (Currency(*b"KRW"), Currency(*b"USD"));
        assert!(unpaid.reaches(&[(won, 1_000), (dollar, 10)]));
        assert!(!unpaid.reaches(&[(won, 1_001), (dollar, 10)]));
        assert!(!unpaid.reaches(&[(won, 601)]));
        assert!(unpaid.reaches(&[(won, 0)]));
    }
}
