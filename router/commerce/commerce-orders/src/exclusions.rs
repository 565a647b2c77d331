//! Applies the site's excluded countries to sales whose rate table is older than the exclusion. It uses only this node's
//! copy of the settings, because an order must not wait for their shard.

use commerce_core::context::Context;
use commerce_types::shipping::Destination;
use order_model::{Address, EventKind, LineIndex, LineState, Order, PaymentIndex, Transition};

/// Whether the site has excluded an address's country.
#[must_use]
pub(crate) fn covers(cx: &Context, address: &Address) -> bool {
    cx.site
        .get()
        .is_some_and(|site| site.shipping.excludes(&Destination::from(address)))
}

/// Whether a line goes to an excluded country. Without an address: whether its buyer was told that it could.
#[must_use]
pub(crate) fn affects(cx: &Context, order: &Order, line: LineIndex) -> bool {
    let was_served = |country: &String| order.fees_to(line, &Destination::new(country, "")).is_some();
    match order.address_of(line) {
        Some(address) => covers(cx, address),
        None => cx
            .site
            .get()
            .is_some_and(|site| site.shipping.exclusions().iter().any(was_served)),
    }
}

/// The pending payments for parcels to excluded countries.
pub(crate) fn pending_payments(cx: &Context, order: &Order) -> Vec<PaymentIndex> {
    let is_excluded = |at: &LineIndex| order.address_of(*at).is_some_and(|address| covers(cx, address));
    let mut payments = order.pending_authorizations();
    payments.retain(|payment| {
        order
            .lines_where(|line| line.payment() == Some(*payment))
            .iter()
            .any(is_excluded)
    });
    payments
}

/// Spares the buyer the strike for each affected line that a transition ends unpaid.
pub(crate) fn excuse(cx: &Context, transition: &mut Transition) {
    let Transition { order, events, .. } = transition;
    let ended = events.iter().filter(|event| event.kind == EventKind::Canceled);
    for at in ended.flat_map(|event| &event.lines) {
        if order.lines[*at].state() == LineState::Canceled && affects(cx, order, *at) {
            order.lines[*at].is_excused = true;
        }
    }
}
