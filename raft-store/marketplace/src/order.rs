//! The order state machine: payment and fulfilment after an auction is sold.
//!
//! ```text
//!   sold --> awaiting payment ---Pay---> paid --Settle--> settled
//!              |                          '--Refund (the seller can't deliver)---.
//!              '--Decline, or overdue and EndOffer--> lapsed <-------------------'
//!                                              '--OfferToNext--> awaiting the runner-up's payment of their highest bid
//! ```
//!
//! An overdue buyer can still pay until the seller sends `OfferToNext`, or `EndOffer` if there is no next bidder. Log
//! order decides the race.
//!
//! An order is stored on its first command. Until then it is derived from the auction, whose result it can never
//! change. This module moves no money. `hold` is the payment provider's reference (see `router-orders`) for one offer.
//! An offer that has ended stays `uncleared` until a node confirms the payout or refund, so a crash cannot lose either.

use crate::digest_map::{DigestMap, Digestible, FieldHasher};
use alloc::{
    collections::{BTreeSet, VecDeque},
    string::String,
    sync::Arc,
    vec::Vec,
};
use auction::{Actor, AuctionId, Currency, Id, Money, Reason, Rights, Sale};

/// Allowed payment period: one hour to thirty days.
pub const PAYMENT_PERIOD_MS: core::ops::RangeInclusive<u64> = 3_600_000..=2_592_000_000;
/// Maximum length of a payment hold reference, in bytes.
pub const HOLD_BYTES_MAX: usize = 200;

/// An order's status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum OrderStatus {
    /// Awaiting payment.
    AwaitingPayment = 1,
    /// Paid. The money is held until the seller delivers.
    Paid,
    /// Delivered and paid.
    Settled,
    /// The offer ended without a sale. The seller can offer the item to the next bidder.
    Lapsed,
}

impl OrderStatus {
    /// Every status.
    pub const ALL: [OrderStatus; 4] = [
        OrderStatus::AwaitingPayment,
        OrderStatus::Paid,
        OrderStatus::Settled,
        OrderStatus::Lapsed,
    ];

    /// The status's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            OrderStatus::AwaitingPayment => "open",
            OrderStatus::Paid => "held",
            OrderStatus::Settled => "settled",
            OrderStatus::Lapsed => "free",
        }
    }
}

/// One order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Order {
    /// The seller.
    pub seller: Id,
    /// The recipient of the current or last offer.
    pub buyer: Id,
    /// The amount to pay.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The status.
    pub status: OrderStatus,
    /// The offer's number. 1 is the winner's.
    pub offer: u32,
    /// The payment deadline, in Unix time.
    pub due_ms: Option<u64>,
    /// The payment provider's reference for the hold. Empty if buyer and seller arrange payment themselves.
    pub hold: String,
    /// Whether the offer has ended and a payout or refund may still be pending.
    pub uncleared: bool,
    /// Unix time of the last change.
    pub changed_ms: u64,
    /// The remaining runners-up, with the amount that each would be offered.
    pub runners_up: VecDeque<(Id, Money)>,
}

/// A command on an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OrderCommand {
    /// The auction that the order belongs to.
    pub auction: AuctionId,
    /// The sender.
    pub actor: Actor,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The requested action.
    pub action: OrderAction,
}

/// An action on an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OrderAction {
    /// Records the buyer's payment for an offer.
    Pay {
        /// Which offer was paid for.
        offer: u32,
        /// The payment provider's reference for the hold.
        hold: String,
    },
    /// The buyer declines the offer.
    Decline,
    /// Sets the payment deadline.
    SetDeadline {
        /// The payment period, starting now.
        for_ms: u64,
    },
    /// Makes a second-chance offer to the next bidder.
    OfferToNext,
    /// Ends an overdue offer without making another.
    EndOffer,
    /// Confirms delivery.
    Settle,
    /// The seller cannot deliver, so the buyer is refunded.
    Refund,
    /// A node confirms that the payout or refund for an ended offer is complete.
    Clear {
        /// Which offer.
        offer: u32,
    },
}

/// The updated order, or the rejection reason.
pub type OrderResult = Result<Arc<Order>, Reason>;

impl Order {
    /// The initial order for a sale: open to the winner.
    #[must_use]
    pub fn from_sale(sale: Sale) -> Order {
        Order {
            seller: sale.seller,
            buyer: sale.buyer,
            amount: sale.price,
            currency: sale.currency,
            status: OrderStatus::AwaitingPayment,
            offer: 1,
            due_ms: None,
            hold: String::new(),
            uncleared: false,
            changed_ms: 0,
            runners_up: sale.runners_up.into(),
        }
    }

    /// Whether `actor` may see the order.
    #[must_use]
    pub fn is_visible_to(&self, actor: &Actor) -> bool {
        actor.id == self.seller || actor.id == self.buyer || actor.rights.has(Rights::OPERATOR)
    }

    /// The order's term in its shard's digest sum.
    #[must_use]
    pub fn digest(&self, auction: &AuctionId) -> [u8; 32] {
        self.entry_digest(auction)
    }

    /// Whether the offer has ended without a sale or is overdue.
    fn has_lapsed(&self, now_ms: u64) -> bool {
        let late = self.due_ms.is_some_and(|due| due <= now_ms);
        self.status == OrderStatus::Lapsed || self.status == OrderStatus::AwaitingPayment && late
    }

    fn apply(&mut self, actor: &Actor, now_ms: u64, action: &OrderAction) -> Result<(), Reason> {
        let authorized = match action {
            OrderAction::Pay { .. } | OrderAction::Decline => actor.id == self.buyer,
            OrderAction::Clear { .. } => actor.rights.has(Rights::SYSTEM),
            _ => actor.id == self.seller || actor.rights.has(Rights::OPERATOR),
        };
        if !authorized {
            return Err(Reason::Auth);
        }
        // Repeats succeed without a change, so that a caller whose payout or refund failed can retry it.
        let is_repeat = match action {
            OrderAction::Settle => self.status == OrderStatus::Settled,
            OrderAction::Refund => self.status == OrderStatus::Lapsed && !self.hold.is_empty(),
            // The result is the same whichever party ended the offer.
            OrderAction::Decline | OrderAction::EndOffer => self.status == OrderStatus::Lapsed,
            _ => false,
        };
        if is_repeat {
            return Ok(());
        }
        let applicable = match action {
            OrderAction::Settle | OrderAction::Refund => self.status == OrderStatus::Paid,
            OrderAction::OfferToNext | OrderAction::EndOffer => self.has_lapsed(now_ms),
            OrderAction::Pay { .. } | OrderAction::Decline | OrderAction::SetDeadline { .. } => {
                self.status == OrderStatus::AwaitingPayment
            }
            OrderAction::Clear { offer } => *offer == self.offer,
        };
        if !applicable {
            return Err(Reason::WrongPhase);
        }
        match action {
            OrderAction::Pay { offer, .. } if *offer != self.offer => return Err(Reason::Stale),
            OrderAction::Pay { hold, .. } if hold.len() > HOLD_BYTES_MAX => return Err(Reason::Invalid),
            OrderAction::Pay { hold, .. } => (self.status, self.hold) = (OrderStatus::Paid, hold.clone()),
            OrderAction::SetDeadline { for_ms } if !PAYMENT_PERIOD_MS.contains(for_ms) => return Err(Reason::Invalid),
            OrderAction::SetDeadline { for_ms } => self.due_ms = Some(now_ms.saturating_add(*for_ms)),
            OrderAction::OfferToNext => {
                let (buyer, amount) = self.runners_up.pop_front().ok_or(Reason::WrongPhase)?;
                (self.buyer, self.amount) = (buyer, amount);
                (self.status, self.due_ms, self.hold) = (OrderStatus::AwaitingPayment, None, String::new());
                self.offer += 1;
            }
            // A settled order is kept forever, or it could be paid again. Its runners-up are no longer needed.
            OrderAction::Settle => (self.status, self.runners_up) = (OrderStatus::Settled, VecDeque::new()),
            OrderAction::Decline | OrderAction::Refund | OrderAction::EndOffer => self.status = OrderStatus::Lapsed,
            // Not visible to buyer or seller, so `changed_ms` stays.
            OrderAction::Clear { .. } => {
                self.uncleared = false;
                return Ok(());
            }
        }
        self.uncleared = matches!(self.status, OrderStatus::Settled | OrderStatus::Lapsed);
        self.changed_ms = now_ms;
        Ok(())
    }
}

impl Digestible for Order {
    fn entry_digest(&self, auction: &AuctionId) -> [u8; 32] {
        let mut hash = FieldHasher::default();
        let mut part = |text: &str, word: u64| hash.part(text, word);
        part(auction.as_str(), self.status as u64 | u64::from(self.uncleared) << 8);
        part(self.seller.as_str(), u64::from(self.offer));
        part(self.buyer.as_str(), self.amount);
        part(&self.hold, self.changed_ms);
        part(self.currency.as_str(), self.due_ms.unwrap_or(0));
        self.runners_up
            .iter()
            .for_each(|(user, amount)| part(user.as_str(), *amount));
        hash.finish()
    }
}

impl OrderCommand {
    /// Applies the command to the stored order, and returns the one to store. `sale_of` supplies the sale if the order
    /// is not stored yet.
    pub fn apply_to(&self, stored: Option<&Order>, sale_of: impl Fn(&AuctionId) -> Option<Sale>) -> OrderResult {
        let order = stored.cloned().or_else(|| sale_of(&self.auction).map(Order::from_sale));
        let mut order = order.ok_or(Reason::NotFound)?;
        order.apply(&self.actor, self.now_ms, &self.action)?;
        Ok(Arc::new(order))
    }
}

/// A shard's orders that have received at least one command, in memory. It is the reference for a replica's table,
/// which pages them out.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    all: DigestMap<Order>,
    /// An index, because these are polled every few seconds and are a small share of all orders.
    uncleared: BTreeSet<AuctionId>,
}

impl Orders {
    /// Restores the orders from a snapshot.
    #[must_use]
    pub fn from_snapshot(orders: Vec<(AuctionId, Order)>) -> Orders {
        let uncleared = orders.iter().filter(|(_, order)| order.uncleared);
        Orders {
            uncleared: uncleared.map(|(auction, _)| auction.clone()).collect(),
            all: DigestMap::from_entries(orders),
        }
    }

    /// The stored order for an auction.
    #[must_use]
    pub fn get(&self, auction: &AuctionId) -> Option<&Arc<Order>> {
        self.all.get(auction)
    }

    /// All stored orders, by auction id.
    pub fn iter(&self) -> impl Iterator<Item = (&AuctionId, &Order)> {
        self.all.iter().map(|(auction, order)| (auction, &**order))
    }

    /// The orders whose payout or refund may be pending.
    pub fn uncleared(&self) -> impl Iterator<Item = (AuctionId, Arc<Order>)> {
        let with_order = |auction: &AuctionId| Some((auction.clone(), self.get(auction)?.clone()));
        self.uncleared.iter().filter_map(with_order)
    }

    /// Applies an order command. `sale_of` supplies the sale if the order is not stored yet.
    pub fn apply(&mut self, command: &OrderCommand, sale_of: impl Fn(&AuctionId) -> Option<Sale>) -> OrderResult {
        let order = command.apply_to(self.all.get(&command.auction).map(Arc::as_ref), sale_of)?;
        if order.uncleared {
            self.uncleared.insert(command.auction.clone());
        } else {
            self.uncleared.remove(&command.auction);
        }
        self.all.insert(command.auction.clone(), order.clone());
        Ok(order)
    }

    /// The checksum of all orders. Zero if there are none.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.all.digest()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{string::ToString, vec};

    const HOUR: u64 = 3_600_000;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn sale() -> Sale {
        Sale {
            seller: id("sel"),
            buyer: id("ann"),
            price: 500,
            currency: Currency(*b"KRW"),
            runners_up: vec![(id("bob"), 480), (id("cyd"), 300)],
        }
    }

    fn pay(offer: u32) -> OrderAction {
        let hold = "h-1".to_string();
        OrderAction::Pay { offer, hold }
    }

    /// Applies steps of (time, actor, action, expected rejection) and returns the final order.
    fn check(steps: &[(u64, &str, OrderAction, Option<Reason>)]) -> Order {
        let mut orders = Orders::default();
        for (n, (now_ms, user, action, expect)) in steps.iter().enumerate() {
            let rights = match *user {
                "op" => Rights::OPERATOR,
                "node" => Rights::SYSTEM,
                _ => Rights::MEMBER,
            };
            let actor = Actor { id: id(user), rights };
            let (auction, now_ms) = (id("lot"), *now_ms);
            let command = OrderCommand {
                auction,
                actor,
                now_ms,
                action: action.clone(),
            };
            let (before, was) = (orders.digest(), orders.get(&id("lot")).cloned());
            let result = orders.apply(&command, |auction| (auction.as_str() == "lot").then(sale));
            assert_eq!(result.err(), *expect, "step {n}: {action:?} by {user}");
            let changed = orders.get(&id("lot")) != was.as_ref();
            assert_eq!(before != orders.digest(), changed, "step {n} and the digest");
            // Neither a repeated action nor a rejected one changes the order.
            let repeated = n > 0 && steps[n - 1].2 == *action && steps[n - 1].3.is_none();
            assert_eq!(changed, expect.is_none() && !repeated, "step {n}");
            let all = orders.iter().map(|(auction, order)| (auction.clone(), order.clone()));
            let restored = Orders::from_snapshot(all.collect());
            assert_eq!(restored.digest(), orders.digest());
            assert!(restored.uncleared().eq(orders.uncleared()), "step {n} and a snapshot");
        }
        orders
            .get(&id("lot"))
            .map_or_else(|| Order::from_sale(sale()), |order| (**order).clone())
    }

    #[test]
    fn winner_pays_and_seller_settles() {
        let order = check(&[
            (1, "bob", pay(1), Some(Reason::Auth)),
            (1, "ann", OrderAction::Settle, Some(Reason::Auth)),
            (1, "sel", OrderAction::Settle, Some(Reason::WrongPhase)),
            (1, "ann", pay(2), Some(Reason::Stale)),
            (2, "ann", pay(1), None),
            (3, "ann", pay(1), Some(Reason::WrongPhase)),
            (3, "ann", OrderAction::Decline, Some(Reason::WrongPhase)),
            (4, "sel", OrderAction::Settle, None),
            (5, "sel", OrderAction::Settle, None),
            (5, "sel", OrderAction::Refund, Some(Reason::WrongPhase)),
        ]);
        assert_eq!(
            (order.status, order.hold.as_str(), order.amount),
            (OrderStatus::Settled, "h-1", 500)
        );
        assert!(order.runners_up.is_empty(), "a settled order drops its runners-up");
    }

    #[test]
    fn ended_offer_stays_uncleared_until_a_node_clears_it() {
        let clear = |offer| OrderAction::Clear { offer };
        // step | expected `uncleared` after it
        let (steps, uncleared): (Vec<_>, Vec<_>) = [
            ((1, "ann", pay(1), None), false),
            ((2, "sel", OrderAction::Refund, None), true),
            ((3, "sel", clear(1), Some(Reason::Auth)), true),
            ((3, "op", clear(1), Some(Reason::Auth)), true),
            ((3, "node", clear(1), None), false),
            ((3, "node", clear(1), None), false),
            ((4, "sel", OrderAction::OfferToNext, None), false),
            ((5, "bob", pay(2), None), false),
            ((6, "sel", OrderAction::Settle, None), true),
            ((7, "node", clear(1), Some(Reason::WrongPhase)), true),
            ((7, "node", clear(2), None), false),
        ]
        .into_iter()
        .unzip();
        for (n, uncleared) in uncleared.into_iter().enumerate() {
            assert_eq!(check(&steps[..=n]).uncleared, uncleared, "after step {n}");
        }
    }

    #[test]
    fn overdue_or_declined_offer_passes_to_the_runner_up() {
        let due = |for_ms| OrderAction::SetDeadline { for_ms };
        let order = check(&[
            (0, "sel", OrderAction::OfferToNext, Some(Reason::WrongPhase)),
            (0, "sel", due(HOUR - 1), Some(Reason::Invalid)),
            (1, "sel", due(HOUR), None),
            (HOUR, "sel", OrderAction::OfferToNext, Some(Reason::WrongPhase)),
            (HOUR + 1, "sel", OrderAction::OfferToNext, None),
            (HOUR + 2, "ann", pay(1), Some(Reason::Auth)),
            (HOUR + 2, "bob", pay(1), Some(Reason::Stale)),
            (HOUR + 3, "bob", OrderAction::Decline, None),
            (HOUR + 4, "op", OrderAction::OfferToNext, None),
            (HOUR + 5, "cyd", pay(3), None),
            (HOUR + 6, "sel", OrderAction::Refund, None),
            (HOUR + 6, "sel", OrderAction::Refund, None),
            (HOUR + 7, "sel", OrderAction::OfferToNext, Some(Reason::WrongPhase)),
        ]);
        assert_eq!(
            (order.buyer.as_str(), order.amount, order.status),
            ("cyd", 300, OrderStatus::Lapsed)
        );
    }

    #[test]
    fn overdue_buyer_can_pay_until_the_seller_ends_the_offer() {
        let due = (1, "sel", OrderAction::SetDeadline { for_ms: HOUR }, None);
        let late = HOUR + 1;
        let order = check(&[
            (0, "sel", OrderAction::EndOffer, Some(Reason::WrongPhase)),
            due.clone(),
            (HOUR, "sel", OrderAction::EndOffer, Some(Reason::WrongPhase)),
            (late, "ann", OrderAction::EndOffer, Some(Reason::Auth)),
            (late, "sel", OrderAction::EndOffer, None),
            (late, "sel", OrderAction::EndOffer, None),
            (late, "ann", pay(1), Some(Reason::WrongPhase)),
        ]);
        assert_eq!((order.buyer.as_str(), order.status), ("ann", OrderStatus::Lapsed));
        let order = check(&[
            due,
            (late, "ann", pay(1), None),
            (late, "sel", OrderAction::EndOffer, Some(Reason::WrongPhase)),
            (late, "sel", OrderAction::Settle, None),
            (late, "sel", OrderAction::EndOffer, Some(Reason::WrongPhase)),
        ]);
        assert_eq!((order.buyer.as_str(), order.status), ("ann", OrderStatus::Settled));
    }
}
