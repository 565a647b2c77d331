//! Checkout: which lots share a parcel, and what each pays for shipping.
//!
//! Every parcel has exactly one lot that pays the base fee. The others pay their additional fee. A lot's fee can change
//! only while the lot is payable.

mod destinations;

use crate::{
    action::{EventKind, Role},
    draft::{Draft, wrong_state},
    state::{LimitHold, Line, LineIndex, LineState, Money, Order, Parcel, ParcelIndex, Party, Stage},
};
use auction::AuctionId;
use commerce_types::{
    address::Address,
    error::{Error, Result},
    shipping::Destination,
};
use std::borrow::Cow;

/// The changes of a taxed order's checkout, in addition to one for each lot.
const MAX_REPEATED_CHECKOUTS: usize = 10;

/// What a checkout would cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quote {
    /// The index and the shipping fee of each line in the parcel, starting with the quoted one.
    pub lines: Vec<(LineIndex, Money)>,
    /// The prices of the lots that are still to be paid.
    pub subtotal: Money,
    /// Their shipping fees.
    pub shipping_fee: Money,
    /// An address that the buyer has already given.
    pub address: Option<Address>,
    /// The lots join a paid parcel, so the checkout must use `address`.
    pub is_address_locked: bool,
}

impl Order {
    /// The lots that share a line's parcel, sorted. Empty before checkout.
    #[must_use]
    pub fn combined_with(&self, line: LineIndex) -> Vec<&str> {
        let lines = self.parcel_lines(line, |other| other.parcel.is_some());
        let mut lots: Vec<&str> = lines.iter().map(|at| self.lines[*at].auction.as_str()).collect();
        lots.sort_unstable();
        lots
    }

    /// Whether a line's parcel is fixed, because a payment covers it and the seller may have printed its address.
    fn is_locked(&self, line: LineIndex) -> bool {
        !self.lines[line].is_payable() && self.address_of(line).is_some()
    }

    /// The part of its parcel's base fee that a paid line ships without, because the sale with that fee has ended.
    #[must_use]
    pub fn unpaid_base_fee(&self, line: LineIndex) -> Money {
        let own = &self.lines[line];
        let has_fee = |other: &Line| other.has_base_fee && !other.undisputed_state().is_ended();
        let is_parted = own.parcel.is_none() || own.undisputed_state() != LineState::Paid;
        let ended = self.parcel_lines(line, |other| other.has_base_fee);
        match is_parted || ended.is_empty() || !self.parcel_lines(line, has_fee).is_empty() {
            true => Money::ZERO,
            false => own.terms.base_fee.excess_over(own.shipping_fee),
        }
    }

    /// Whether an unshipped lot of a line's parcel has the base fee.
    pub(crate) fn has_base_fee_in_parcel(&self, line: LineIndex) -> bool {
        let pays_base_fee = |other: &Line| other.has_base_fee && other.undisputed_state().is_unshipped();
        !self.parcel_lines(line, pays_base_fee).is_empty()
    }

    fn check_open_for_checkout(&self, line: LineIndex) -> Result<()> {
        if !self.lines[line].state().is_unshipped() || self.is_locked(line) {
            return Err(Error::WrongState("the order can no longer be changed".into()));
        }
        Ok(())
    }

    /// Each line's shipping fee, and whether it is the base fee, if `lines` formed a parcel.
    fn fees(&self, lines: &[LineIndex]) -> Vec<(Money, bool)> {
        let lines = lines.iter().map(|at| &self.lines[*at]);
        let mut needs_base_fee = !lines.clone().any(|line| !line.is_payable() && line.has_base_fee);
        let fee = |line: &Line| match line.is_payable() {
            false => (line.shipping_fee, line.has_base_fee),
            true if std::mem::take(&mut needs_base_fee) => (line.terms.base_fee, true),
            true => (line.terms.additional_fee, false),
        };
        lines.map(fee).collect()
    }

    /// Quotes a line's checkout, alone or with every other lot that can ship with it.
    pub fn quote(&self, line: LineIndex, combine: bool) -> Result<Quote> {
        self.quote_to(line, combine, None)
    }

    /// Like [`Order::quote`], for a destination other than that of the address given so far. A paid parcel's comes first.
    pub fn quote_to(&self, line: LineIndex, combine: bool, requested: Option<Destination>) -> Result<Quote> {
        self.check_open_for_checkout(line)?;
        let mut others = self.lines_where(|other| combine && other.state().is_unshipped());
        others.retain(|other| *other != line);
        // Join the first paid parcel, and leave out any other.
        let served = |address: Option<&Address>| {
            address
                .map(Destination::from)
                .filter(|to| self.fees_to(line, to).is_some())
        };
        let can_join = |other: &LineIndex| self.is_locked(*other) && served(self.address_of(*other)).is_some();
        let locked = others.iter().copied().find(can_join);
        let joined = locked.and_then(|other| self.lines[other].parcel);
        others.retain(|other| !self.is_locked(*other) || self.lines[*other].parcel == joined);
        let mut lines: Vec<LineIndex> = [line].into_iter().chain(others).collect();
        let given = locked.iter().chain(&lines).find_map(|at| self.address_of(*at));
        let given = given.or_else(|| self.parcels.iter().rev().find_map(|parcel| parcel.address.as_ref()));
        let mut priced = Cow::Borrowed(self);
        if !self.rate_tables.is_empty()
            && let Some(to) = requested.filter(|_| locked.is_none()).or_else(|| served(given))
        {
            lines.retain(|at| *at == line || self.fees_to(*at, &to).is_some());
            priced.to_mut().price_for(&lines, &to)?;
        }
        let fees: Vec<(LineIndex, Money)> = lines
            .iter()
            .zip(priced.fees(&lines))
            .map(|(at, fee)| (*at, fee.0))
            .collect();
        let payable = fees.iter().filter(|(at, _)| self.lines[*at].is_payable());
        Ok(Quote {
            subtotal: payable.clone().map(|(at, _)| self.lines[*at].price).sum(),
            shipping_fee: payable.map(|(_, fee)| *fee).sum(),
            address: given.cloned(),
            is_address_locked: locked.is_some(),
            lines: fees,
        })
    }

    /// The line, followed by the unshipped lines of `lots`.
    pub fn select(&self, line: LineIndex, lots: &[AuctionId]) -> Result<Vec<LineIndex>> {
        let mut selected = vec![line];
        for lot in lots {
            let mut lines = self.lines.iter();
            let at = lines.position(|other| other.auction == *lot && other.state().is_unshipped());
            let at = at
                .map(LineIndex)
                .ok_or_else(|| Error::invalid("lots", "must be unshipped lots of this order"))?;
            if !selected.contains(&at) {
                selected.push(at);
            }
        }
        selected[1..].sort_unstable();
        Ok(selected)
    }
}

pub(crate) fn check_out(
    draft: &mut Draft<'_>,
    line: LineIndex,
    address: &Address,
    lots: &[AuctionId],
    total: Option<u64>,
    guest_name: &str,
) -> Result<()> {
    let before = draft.order.clone();
    before.check_open_for_checkout(line)?;
    let lines = before.select(line, lots)?;
    if lines
        .iter()
        .any(|at| before.is_locked(*at) && before.address_of(*at) != Some(address))
    {
        return Err(Error::invalid("address", "must match the address of the paid lots"));
    }
    draft.order.price_for(&lines, &Destination::from(address))?;
    let fees = draft.order.fees(&lines);
    let payable = lines
        .iter()
        .zip(&fees)
        .filter(|(at, _)| before.lines[**at].is_payable());
    let due: Money = payable.map(|(at, (fee, _))| before.lines[*at].price + *fee).sum();
    if total.is_some_and(|quoted| due != quoted) {
        let hint = if lots.is_empty() && before.lines.len() > lines.len() {
            "; a quote covers all the lots of a parcel, so send their ids in `lots`"
        } else {
            ""
        };
        return Err(Error::Stale(format!("total: the total is now {due}{hint}")));
    }
    let parcel = parcel_for(&mut draft.order, &lines);
    draft.order.parcels[parcel].address = Some(address.clone());
    for (at, (fee, has_base_fee)) in lines.iter().zip(fees) {
        let line = &mut draft.order.lines[*at];
        line.parcel = Some(parcel);
        line.shipping_fee = fee;
        line.has_base_fee = has_base_fee;
        if line.is_payable() {
            if line.state() == LineState::AwaitingPayment && due > before.amount_due(*at) {
                line.amount_raised_ms = Some(draft.now_ms);
            }
            line.progress.stage = Stage::AwaitingPayment;
        }
    }
    if draft.order == before {
        return Ok(());
    }
    let order = &mut draft.order;
    count_taxed_checkout(order, &lines)?;
    order.parcels[parcel].checkout_ms = Some(draft.now_ms);
    order.personal_data_ms = Some(draft.now_ms);
    order.is_erasure_pending = false;
    if !guest_name.is_empty() {
        order.guest_name = guest_name.into();
    }
    order.review_quotes(draft.now_ms);
    let event = if order.lacks_tax(line) {
        EventKind::TaxRequested
    } else {
        EventKind::CheckedOut
    };
    draft.record(event, &lines);
    reset_parcels_without_base_fee(draft);
    Ok(())
}

/// A tax service bills the site for each calculation. A refused address has none, and can always be corrected.
fn count_taxed_checkout(order: &mut Order, lines: &[LineIndex]) -> Result<()> {
    let is_repeat = |line: &Line| {
        let tax = &line.tax;
        line.is_payable() && !tax.is_address_refused && (tax.was_quoted || tax.waiting_since_ms.is_some())
    };
    let Some(at) = lines.iter().find(|at| is_repeat(&order.lines[**at])) else {
        return Ok(());
    };
    order.lines[*at].tax.repeated_checkouts += 1;
    let repeats: u32 = order.lines.iter().map(|line| line.tax.repeated_checkouts).sum();
    if repeats as usize > MAX_REPEATED_CHECKOUTS + order.lines.len() {
        let why = "the checkout of this order was changed too often; pay it as it is, or contact the site's staff";
        return Err(Error::Limit(why.into()));
    }
    Ok(())
}

/// The parcel for `lines`: a paid one that they join, one that no other lot is in, or a new one.
fn parcel_for(order: &mut Order, lines: &[LineIndex]) -> ParcelIndex {
    let locked = lines.iter().find(|at| order.is_locked(**at));
    let is_free = |parcel: &ParcelIndex| {
        let users = order.lines_where(|line| line.parcel == Some(*parcel));
        users.iter().all(|at| lines.contains(at))
    };
    // Reusing parcels keeps repeated checkouts from growing the order.
    let own = order.lines[lines[0]].parcel.into_iter();
    let free = || own.chain((0..order.parcels.len()).map(ParcelIndex)).find(is_free);
    let found = locked.and_then(|at| order.lines[*at].parcel).or_else(free);
    found.unwrap_or_else(|| order.add_parcel(Parcel::default()))
}

/// Sends unpaid lots back to checkout if the lot with their base fee has shipped, ended or moved to another parcel.
///
/// That ends the wait for an automatic charge, so the buyer is excused unless they have caused it.
pub(crate) fn reset_parcels_without_base_fee(draft: &mut Draft<'_>) {
    let order = &draft.order;
    let mut stranded = order.lines_where(|line| line.is_payable() && line.state() == LineState::AwaitingPayment);
    stranded.retain(|at| !order.has_base_fee_in_parcel(*at));
    if stranded.is_empty() {
        return;
    }
    for at in &stranded {
        let line = &mut draft.order.lines[*at];
        line.is_excused |= awaits_automatic_charge(line) && draft.actor.role != Role::Buyer;
        line.progress.stage = Stage::AwaitingCheckout;
        line.parcel = None;
        line.shipping_fee = Money::ZERO;
    }
    draft.record(EventKind::CheckoutReset, &stranded);
}

/// A wait for the buyer's own limit does not count, because they must not be able to cancel such a lot for free.
fn awaits_automatic_charge(line: &Line) -> bool {
    let is_for_seller = |hold: LimitHold| hold.is_automatic && hold.party == Party::Seller;
    line.tax.charges_when_quoted || line.limit_hold.is_some_and(is_for_seller)
}

pub(crate) fn correct_address(draft: &mut Draft<'_>, line: LineIndex, address: &Address) -> Result<()> {
    let own = &draft.order.lines[line];
    let can_change = own.state().is_unshipped() && draft.order.is_locked(line);
    let parcel = own.parcel.filter(|_| can_change).ok_or_else(|| wrong_state(own))?;
    if draft.actor.role != Role::Operator {
        draft.order.check_same_tax_at(line, address)?;
    }
    if draft.order.parcels[parcel].address.replace(address.clone()).as_ref() != Some(address) {
        let lines = draft.order.parcel_lines(line, |other| other.state().is_unshipped());
        let is_staff = draft.actor.role == Role::Operator;
        // A disputed lot stays in the parcel.
        let packed = draft
            .order
            .parcel_lines(line, |other| other.undisputed_state().is_unshipped());
        draft
            .order
            .check_redirect(&packed, &Destination::from(address), is_staff)?;
        draft.record(EventKind::AddressChanged, &lines);
    }
    Ok(())
}
