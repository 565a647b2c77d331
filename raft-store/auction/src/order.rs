//! The order state machine: payment and fulfilment after an auction is sold.
//!
//! ```text
//!   sold --> open to the winner --Pay--> held --Settle--> settled
//!              |                          '--Release (the seller can't deliver)--.
//!              '--Decline, or late and End--> free <-----------------------------'
//!                                              '--Offer--> open to the next bidder, at their highest bid
//! ```
//!
//! An overdue buyer can still pay until the seller sends `Offer`, or `End` if there is no next bidder. Log order
//! decides the race.
//!
//! An order is stored on its first command. Until then it is derived from the auction, whose result it can never
//! change. This module moves no money. `hold` is the payment provider's reference (`router::payments`) for one offer.
//! An offer that has ended stays `uncleared` until a node confirms the payout or refund, so a crash cannot lose either.

use crate::{
    Actor, AuctionId, Currency, EventKind, Id, Money, Outcome, Phase, Reason, Rights, Settled, Shard,
    auction::Auction,
    kept::{Hash, Hashed, Kept},
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    string::String,
    sync::Arc,
    vec::Vec,
};

/// Maximum number of runners-up who can get a second-chance offer.
pub const NEXT_MAX: usize = 10;
/// Allowed payment period: one hour to thirty days.
pub const DUE_MS: core::ops::RangeInclusive<u64> = 3_600_000..=2_592_000_000;
/// Maximum length of a payment hold reference, in bytes.
pub const HOLD_MAX: usize = 200;

/// The result of a sold auction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sale {
    /// The seller.
    pub seller: Id,
    /// The winner.
    pub buyer: Id,
    /// The final price.
    pub price: Money,
    /// The currency.
    pub currency: Currency,
    /// The runners-up with their highest bids, in descending order.
    pub next: Vec<(Id, Money)>,
}

/// An order's status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Stage {
    /// Awaiting payment.
    Open = 1,
    /// Paid. The money is held until the seller delivers.
    Held,
    /// Delivered and paid.
    Settled,
    /// The offer ended without a sale. The seller can offer the item to the next bidder.
    Free,
}

impl Stage {
    /// Every status.
    pub const ALL: [Stage; 4] = [Stage::Open, Stage::Held, Stage::Settled, Stage::Free];

    /// The status's name in the API.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Stage::Open => "open",
            Stage::Held => "held",
            Stage::Settled => "settled",
            Stage::Free => "free",
        }
    }
}

/// One order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Order {
    /// The seller.
    pub seller: Id,
    /// The recipient of the current or last offer.
    pub to: Id,
    /// The amount to pay.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The status.
    pub stage: Stage,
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
    pub next: VecDeque<(Id, Money)>,
}

/// A command on an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ask {
    /// The auction that the order belongs to.
    pub auction: AuctionId,
    /// The sender.
    pub actor: Actor,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The requested action.
    pub step: Step,
}

/// An action on an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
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
    Due {
        /// The payment period, starting now.
        for_ms: u64,
    },
    /// Makes a second-chance offer to the next bidder.
    Offer,
    /// Ends an overdue offer without making another.
    End,
    /// Confirms delivery.
    Settle,
    /// The seller cannot deliver, so the buyer is refunded.
    Release,
    /// A node confirms that the payout or refund for an ended offer is complete.
    Clear {
        /// Which offer.
        offer: u32,
    },
}

/// The updated order, or the rejection reason.
pub type Ordered = Result<Arc<Order>, Reason>;

impl Order {
    /// The initial order for a sale: open to the winner.
    #[must_use]
    pub fn of(sale: Sale) -> Order {
        Order {
            seller: sale.seller,
            to: sale.buyer,
            amount: sale.price,
            currency: sale.currency,
            stage: Stage::Open,
            offer: 1,
            due_ms: None,
            hold: String::new(),
            uncleared: false,
            changed_ms: 0,
            next: sale.next.into(),
        }
    }

    /// Whether `actor` may see the order.
    #[must_use]
    pub fn concerns(&self, actor: &Actor) -> bool {
        actor.id == self.seller || actor.id == self.to || actor.rights.has(Rights::OPERATOR)
    }

    /// Whether the offer has ended without a sale or is overdue.
    fn is_free(&self, now_ms: u64) -> bool {
        let late = self.due_ms.is_some_and(|due| due <= now_ms);
        self.stage == Stage::Free || self.stage == Stage::Open && late
    }

    fn take(&mut self, actor: &Actor, now_ms: u64, step: &Step) -> Result<(), Reason> {
        let may = match step {
            Step::Pay { .. } | Step::Decline => actor.id == self.to,
            Step::Clear { .. } => actor.rights.has(Rights::SYSTEM),
            _ => actor.id == self.seller || actor.rights.has(Rights::OPERATOR),
        };
        if !may {
            return Err(Reason::Auth);
        }
        // Repeats succeed without a change, so that a caller whose payout or refund failed can retry it.
        let said = match step {
            Step::Settle => self.stage == Stage::Settled,
            Step::Release => self.stage == Stage::Free && !self.hold.is_empty(),
            // The result is the same whichever party ended the offer.
            Step::Decline | Step::End => self.stage == Stage::Free,
            _ => false,
        };
        if said {
            return Ok(());
        }
        let wanted = match step {
            Step::Settle | Step::Release => self.stage == Stage::Held,
            Step::Offer | Step::End => self.is_free(now_ms),
            Step::Pay { .. } | Step::Decline | Step::Due { .. } => self.stage == Stage::Open,
            Step::Clear { offer } => *offer == self.offer,
        };
        if !wanted {
            return Err(Reason::WrongPhase);
        }
        match step {
            Step::Pay { offer, .. } if *offer != self.offer => return Err(Reason::Stale),
            Step::Pay { hold, .. } if hold.len() > HOLD_MAX => return Err(Reason::Invalid),
            Step::Pay { hold, .. } => (self.stage, self.hold) = (Stage::Held, hold.clone()),
            Step::Due { for_ms } if !DUE_MS.contains(for_ms) => return Err(Reason::Invalid),
            Step::Due { for_ms } => self.due_ms = Some(now_ms.saturating_add(*for_ms)),
            Step::Offer => {
                let (to, amount) = self.next.pop_front().ok_or(Reason::WrongPhase)?;
                (self.to, self.amount) = (to, amount);
                (self.stage, self.due_ms, self.hold) = (Stage::Open, None, String::new());
                self.offer += 1;
            }
            // A settled order is kept forever, or it could be paid again. Its runners-up are no longer needed.
            Step::Settle => (self.stage, self.next) = (Stage::Settled, VecDeque::new()),
            Step::Decline | Step::Release | Step::End => self.stage = Stage::Free,
            // Not visible to buyer or seller, so `changed_ms` stays.
            Step::Clear { .. } => {
                self.uncleared = false;
                return Ok(());
            }
        }
        self.uncleared = matches!(self.stage, Stage::Settled | Stage::Free);
        self.changed_ms = now_ms;
        Ok(())
    }
}

impl Hashed for Order {
    fn hashed(&self, auction: &AuctionId) -> [u8; 32] {
        let mut hash = Hash::default();
        let mut part = |text: &str, word: u64| hash.part(text, word);
        part(auction.as_str(), self.stage as u64 | u64::from(self.uncleared) << 8);
        part(self.seller.as_str(), u64::from(self.offer));
        part(self.to.as_str(), self.amount);
        part(&self.hold, self.changed_ms);
        part(self.currency.as_str(), self.due_ms.unwrap_or(0));
        self.next.iter().for_each(|(who, amount)| part(who.as_str(), *amount));
        hash.done()
    }
}

impl Auction {
    /// The sale, if the auction was sold.
    fn sale(&self) -> Option<Sale> {
        let buyer = self
            .leader
            .as_ref()
            .filter(|_| self.phase == Phase::Closed(Outcome::Sold))?;
        let mut most: BTreeMap<&Id, Money> = BTreeMap::new();
        for event in &self.events {
            let shown = match event.kind {
                EventKind::Bid { amount, .. } => amount,
                EventKind::Raise { .. } => 0,
                _ => continue,
            };
            // For a proxy bid the event has only the resulting price, so look up the maximum.
            let maximum = self.maxima.binary_search_by_key(&event.seq, |maximum| maximum.seq);
            let named = maximum.map_or(shown, |at| self.maxima[at].amount);
            if let Some(who) = event.actor.as_ref().filter(|who| *who != buyer) {
                let best = most.entry(who).or_default();
                *best = (*best).max(named);
            }
        }
        let mut next: Vec<(Id, Money)> = most.into_iter().map(|(who, amount)| (who.clone(), amount)).collect();
        next.sort_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
        next.truncate(NEXT_MAX);
        // An order keeps this allocation permanently.
        next.shrink_to_fit();
        Some(Sale {
            seller: self.definition.seller.clone(),
            buyer: buyer.clone(),
            price: self.price,
            currency: self.definition.terms.currency,
            next,
        })
    }
}

impl Shard {
    /// An auction's sale. `None` if it was not sold or is not in memory.
    #[must_use]
    pub fn sale(&self, auction: &AuctionId) -> Option<Sale> {
        self.get(auction)?.sale()
    }
}

impl Settled {
    /// The sale, if the auction was sold.
    #[must_use]
    pub fn sale(&self) -> Option<Sale> {
        self.auction.sale()
    }
}

/// A shard's orders that have received at least one command.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    all: Kept<Order>,
    /// An index, because these are polled every few seconds and are a small share of all orders.
    uncleared: BTreeSet<AuctionId>,
}

impl Orders {
    /// Restores the orders from a snapshot.
    #[must_use]
    pub fn of(orders: Vec<(AuctionId, Order)>) -> Orders {
        let uncleared = orders.iter().filter(|(_, order)| order.uncleared);
        Orders {
            uncleared: uncleared.map(|(auction, _)| auction.clone()).collect(),
            all: Kept::of(orders),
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
    pub fn apply(&mut self, ask: &Ask, sale_of: impl Fn(&AuctionId) -> Option<Sale>) -> Ordered {
        let known = self.all.get(&ask.auction).map(|order| (**order).clone());
        let known = known.or_else(|| sale_of(&ask.auction).map(Order::of));
        let mut order = known.ok_or(Reason::NotFound)?;
        order.take(&ask.actor, ask.now_ms, &ask.step)?;
        if order.uncleared {
            self.uncleared.insert(ask.auction.clone());
        } else {
            self.uncleared.remove(&ask.auction);
        }
        let order = Arc::new(order);
        self.all.put(ask.auction.clone(), order.clone());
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
    #![allow(clippy::unwrap_used)]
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
            next: vec![(id("bob"), 480), (id("cyd"), 300)],
        }
    }

    fn pay(offer: u32) -> Step {
        let hold = "h-1".to_string();
        Step::Pay { offer, hold }
    }

    /// Applies steps of (time, actor, action, expected rejection) and returns the final order.
    fn check(steps: &[(u64, &str, Step, Option<Reason>)]) -> Order {
        let mut orders = Orders::default();
        for (n, (now_ms, who, step, expect)) in steps.iter().enumerate() {
            let rights = match *who {
                "op" => Rights::OPERATOR,
                "node" => Rights::SYSTEM,
                _ => Rights::MEMBER,
            };
            let actor = Actor { id: id(who), rights };
            let (auction, now_ms) = (id("lot"), *now_ms);
            let ask = Ask {
                auction,
                actor,
                now_ms,
                step: step.clone(),
            };
            let (before, was) = (orders.digest(), orders.get(&id("lot")).cloned());
            let told = orders.apply(&ask, |auction| (auction.as_str() == "lot").then(sale));
            assert_eq!(told.err(), *expect, "step {n}: {step:?} by {who}");
            let changed = orders.get(&id("lot")) != was.as_ref();
            assert_eq!(before != orders.digest(), changed, "step {n} and the digest");
            // Neither a repeated action nor a rejected one changes the order.
            let again = n > 0 && steps[n - 1].2 == *step && steps[n - 1].3.is_none();
            assert_eq!(changed, expect.is_none() && !again, "step {n}");
            let all = orders.iter().map(|(auction, order)| (auction.clone(), order.clone()));
            let restored = Orders::of(all.collect());
            assert_eq!(restored.digest(), orders.digest());
            assert!(restored.uncleared().eq(orders.uncleared()), "step {n} and a snapshot");
        }
        orders
            .get(&id("lot"))
            .map_or_else(|| Order::of(sale()), |order| (**order).clone())
    }

    #[test]
    fn the_winner_pays_and_gets_it() {
        let order = check(&[
            (1, "bob", pay(1), Some(Reason::Auth)),
            (1, "ann", Step::Settle, Some(Reason::Auth)),
            (1, "sel", Step::Settle, Some(Reason::WrongPhase)),
            (1, "ann", pay(2), Some(Reason::Stale)),
            (2, "ann", pay(1), None),
            (3, "ann", pay(1), Some(Reason::WrongPhase)),
            (3, "ann", Step::Decline, Some(Reason::WrongPhase)),
            (4, "sel", Step::Settle, None),
            (5, "sel", Step::Settle, None),
            (5, "sel", Step::Release, Some(Reason::WrongPhase)),
        ]);
        assert_eq!(
            (order.stage, order.hold.as_str(), order.amount),
            (Stage::Settled, "h-1", 500)
        );
        assert!(order.next.is_empty(), "a settled order drops its runners-up");
    }

    #[test]
    fn an_offer_that_ended_is_uncleared_until_a_node_says_otherwise() {
        let clear = |offer| Step::Clear { offer };
        // step | expected `uncleared` after it
        let (steps, uncleared): (Vec<_>, Vec<_>) = [
            ((1, "ann", pay(1), None), false),
            ((2, "sel", Step::Release, None), true),
            ((3, "sel", clear(1), Some(Reason::Auth)), true),
            ((3, "op", clear(1), Some(Reason::Auth)), true),
            ((3, "node", clear(1), None), false),
            ((3, "node", clear(1), None), false),
            ((4, "sel", Step::Offer, None), false),
            ((5, "bob", pay(2), None), false),
            ((6, "sel", Step::Settle, None), true),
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
    fn who_does_not_pay_in_time_or_declines_makes_room_for_the_next() {
        let due = |for_ms| Step::Due { for_ms };
        let order = check(&[
            (0, "sel", Step::Offer, Some(Reason::WrongPhase)),
            (0, "sel", due(HOUR - 1), Some(Reason::Invalid)),
            (1, "sel", due(HOUR), None),
            (HOUR, "sel", Step::Offer, Some(Reason::WrongPhase)),
            (HOUR + 1, "sel", Step::Offer, None),
            (HOUR + 2, "ann", pay(1), Some(Reason::Auth)),
            (HOUR + 2, "bob", pay(1), Some(Reason::Stale)),
            (HOUR + 3, "bob", Step::Decline, None),
            (HOUR + 4, "op", Step::Offer, None),
            (HOUR + 5, "cyd", pay(3), None),
            (HOUR + 6, "sel", Step::Release, None),
            (HOUR + 6, "sel", Step::Release, None),
            (HOUR + 7, "sel", Step::Offer, Some(Reason::WrongPhase)),
        ]);
        assert_eq!(
            (order.to.as_str(), order.amount, order.stage),
            ("cyd", 300, Stage::Free)
        );
    }

    #[test]
    fn who_is_late_pays_before_the_seller_ends_it_or_not_at_all() {
        let due = (1, "sel", Step::Due { for_ms: HOUR }, None);
        let late = HOUR + 1;
        let order = check(&[
            (0, "sel", Step::End, Some(Reason::WrongPhase)),
            due.clone(),
            (HOUR, "sel", Step::End, Some(Reason::WrongPhase)),
            (late, "ann", Step::End, Some(Reason::Auth)),
            (late, "sel", Step::End, None),
            (late, "sel", Step::End, None),
            (late, "ann", pay(1), Some(Reason::WrongPhase)),
        ]);
        assert_eq!((order.to.as_str(), order.stage), ("ann", Stage::Free));
        let order = check(&[
            due,
            (late, "ann", pay(1), None),
            (late, "sel", Step::End, Some(Reason::WrongPhase)),
            (late, "sel", Step::Settle, None),
            (late, "sel", Step::End, Some(Reason::WrongPhase)),
        ]);
        assert_eq!((order.to.as_str(), order.stage), ("ann", Stage::Settled));
    }
}
