//! No saved card is charged for a sale that cannot be paid out, and nobody gets a strike for another's fault.
//!
//! Both apply to the card lots that have deadlines, and the second also to any lot whose buyer was wronged.

use super::decode;
use crate::world::State;
use auction::Id;
use commerce::{
    bidders::history::Strikes,
    orders::model::{Action, Order},
};

/// Whether the workload has made the site or a lot's seller wrong its buyer, and no restore can have undone that.
fn is_victim(state: &State, lot: &Id) -> bool {
    let lost_ms = &state.decisions.lost_ms;
    let wronged_ms = state.decisions.victims.get(lot);
    wronged_ms.is_some_and(|at_ms| lost_ms.is_empty() || *at_ms < lost_ms.start)
}

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    let lines = orders.iter().flat_map(|order| &order.lines);
    let lots = lines.filter(|line| state.has_cards && line.terms.deadlines.is_some());
    let lots: Vec<&Id> = lots.map(|line| &line.auction).collect();
    let was_requested = |lot: &Id, is_selected: fn(&Action) -> bool| {
        let mut own = state.requests.iter().filter(|request| request.lot == *lot);
        own.any(|request| request.action.as_ref().is_some_and(is_selected))
    };
    let is_payable = |seller: &Id, at_ms: u64| {
        let account = state.processor.accounts.get(seller);
        account.is_some_and(|account| account.onboarded_ms <= at_ms)
    };
    for (hold, charge) in state.processor.charges() {
        // A released call must keep working, so a buyer who asks to pay is charged, and the money is held.
        let pays = |action: &Action| matches!(action, Action::Pay { .. } | Action::PayWithoutCheckout { .. });
        let is_automatic =
            (charge.lots.iter()).all(|lot| lots.contains(&&lot.auction) && !was_requested(&lot.auction, pays));
        if is_automatic && !is_payable(&charge.payment.seller, charge.created_ms) {
            found.push(format!(
                "{hold} was charged while {} could not be paid",
                charge.payment.seller
            ));
        }
    }
    for record in state.of_kind("bidder_strikes") {
        let (buyer, strikes) = (&record.partition, decode::<Strikes>(record).strikes);
        let mut wallets = state.of_kind("wallet").filter(|wallet| wallet.partition == *buyer);
        let has_good_card = wallets.any(|wallet| decode::<serde_json::Value>(wallet)["card"]["id"] == "good");
        let can_be_charged = has_good_card && buyer.as_str() != crate::cards::tax::UNKNOWN_BUYER;
        let is_judged = |lot: &Id| lots.contains(&lot) || is_victim(state, lot);
        for strike in strikes.iter().filter(|strike| is_judged(&strike.auction)) {
            let lot = &strike.auction;
            let is_unfair = if is_victim(state, lot) {
                true
            } else if strike.is_chargeback {
                let mut charges = state.processor.charges().map(|(_, charge)| charge);
                !charges
                    .any(|charge| charge.activity.withdrawn() > 0 && charge.lots.iter().any(|own| own.auction == *lot))
            } else {
                let gives_up = |action: &Action| matches!(action, Action::Cancel | Action::Decline);
                !is_payable(&strike.order.seller, strike.at_ms) || (can_be_charged && !was_requested(lot, gives_up))
            };
            if is_unfair {
                found.push(format!("{buyer} has a strike for {lot}, but is not at fault"));
            }
        }
    }
}
