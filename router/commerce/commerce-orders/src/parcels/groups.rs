//! Splits an order into the rows of a seller's parcel list. No I/O.

use crate::order_number;
use auction::{Id, Money};
use commerce_types::ids::{base32, is_registered, stable_hash};
use order_model::{Address, Line, LineState, Order, Parcel, Payment};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The length of the check code that ends a parcel's reference.
const CHECK_CODE_LEN: u32 = 3;

/// The money of some lots, with shipping, in minor units. Sales that have ended count for neither sum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amounts {
    /// What buyers have paid, less partial refunds.
    pub paid: Money,
    /// What buyers owe, including payments that are only reported.
    pub unpaid: Money,
}

impl Amounts {
    pub(super) fn add_line(&mut self, line: &Line) {
        let booked = line.booked();
        self.paid = self.paid.saturating_add((booked.paid - booked.refunded).get());
        self.unpaid = self.unpaid.saturating_add(booked.due.get());
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum GroupKey {
    Parcel(usize),
    /// A line that was paid without a checkout. It ships alone.
    Single(usize),
    AwaitingCheckout,
    Ended,
}

impl GroupKey {
    fn of(at: usize, line: &Line) -> GroupKey {
        match (line.undisputed_state(), line.parcel) {
            (state, _) if state.is_ended() => GroupKey::Ended,
            (_, Some(parcel)) => GroupKey::Parcel(parcel.0),
            (LineState::AwaitingCheckout, None) => GroupKey::AwaitingCheckout,
            (_, None) => GroupKey::Single(at),
        }
    }
}

/// The lots of one parcel. An order's lots that await checkout form a group too, and so do those whose sale has ended.
pub struct LotGroup<'a> {
    /// The order of all its lines.
    pub order: &'a Order,
    /// At least one, in the order in which they were won.
    pub lines: Vec<&'a Line>,
    key: GroupKey,
}

impl<'a> LotGroup<'a> {
    /// Puts each line of an order into one group.
    #[must_use]
    pub fn all_of(order: &'a Order) -> Vec<LotGroup<'a>> {
        let mut groups: BTreeMap<GroupKey, Vec<&'a Line>> = BTreeMap::new();
        for (at, line) in order.lines.iter().enumerate() {
            groups.entry(GroupKey::of(at, line)).or_default().push(line);
        }
        let groups = groups.into_iter();
        groups.map(|(key, lines)| LotGroup { order, lines, key }).collect()
    }

    /// The buyer: the account, if it won some of the order's lots and a guest that it has claimed won others.
    #[must_use]
    pub fn buyer(&self) -> &'a Id {
        let account = self.order.lines.iter().find(|line| is_registered(&line.buyer));
        &account.unwrap_or(self.lines[0]).buyer
    }

    /// `None` before checkout, and for sales that have ended.
    #[must_use]
    pub fn parcel(&self) -> Option<&'a Parcel> {
        match self.key {
            GroupKey::Parcel(at) => self.order.parcels.get(at),
            _ => None,
        }
    }

    /// Where it ships to.
    #[must_use]
    pub fn address(&self) -> Option<&'a Address> {
        self.parcel()?.address.as_ref()
    }

    /// Whether the group holds the order's ended sales, and so is no parcel.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.key == GroupKey::Ended
    }

    /// The lots that can ship now. A lot that is unpaid or disputed stays behind.
    #[must_use]
    pub fn lines_to_ship(&self) -> Vec<&'a Line> {
        let lines = self.lines.iter().copied();
        lines.filter(|line| line.state() == LineState::Paid).collect()
    }

    /// The payments that await the seller's confirmation, oldest first, each with the first line that it covers.
    #[must_use]
    pub fn reported_payments(&self) -> Vec<(&'a Line, &'a Payment)> {
        let mut reported = BTreeMap::new();
        for line in self
            .lines
            .iter()
            .filter(|line| line.state() == LineState::PaymentReported)
        {
            if let Some(at) = line.payment() {
                reported.entry(at.0).or_insert((*line, &self.order.payments[at]));
            }
        }
        reported.into_values().collect()
    }

    /// The sums of its lines.
    #[must_use]
    pub fn amounts(&self) -> Amounts {
        let mut amounts = Amounts::default();
        for line in &self.lines {
            amounts.add_line(line);
        }
        amounts
    }

    /// Names the box on a packing slip: the order number of its first lot, and a check code of its lots and address.
    /// A slip or a list from before either changed therefore no longer matches. Shipping the box keeps the reference.
    #[must_use]
    pub fn reference(&self) -> String {
        let to_ship = self.lines_to_ship();
        let packed = if to_ship.is_empty() { &self.lines } else { &to_ship };
        let lots: Vec<&str> = packed.iter().map(|line| line.auction.as_str()).collect();
        let contents = serde_json::to_string(&(lots, self.address())).unwrap_or_default();
        let check_code = base32(stable_hash(&contents), CHECK_CODE_LEN).to_ascii_uppercase();
        format!("{}-{check_code}", order_number(&packed[0].auction, packed[0].offer))
    }
}
