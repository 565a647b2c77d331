//! No issued receipt has changed, and the staff's list has the balances that no batch will send.

use super::{decode, decode_put, ledger::Books};
use crate::world::State;
use commerce::orders::{
    balances::{PayoutStanding, SellerBook},
    model::{Order, Receipt},
    reviews::UserExposure,
};
use std::collections::BTreeMap;

fn figures(receipt: &Receipt) -> String {
    let bill = &receipt.bill;
    let amounts = [bill.subtotal, bill.added_tax, bill.included_tax, bill.total];
    format!("{:?} {amounts:?}", receipt.lines)
}

pub(super) fn check_receipts(state: &State, _: &[Order], found: &mut Vec<String>) {
    let mut issued: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for applied in state.log.iter().filter(|_| state.restores.is_empty()) {
        let writes = applied.commit.writes.iter().filter(|write| write.kind == "order");
        for order in writes.filter_map(decode_put::<Order>) {
            let receipts = order.receipts();
            let current: Vec<String> = receipts.iter().map(figures).collect();
            let known = issued.entry((order.seller.clone(), order.id)).or_default();
            if let Some(changed) = known.iter().find(|earlier| !current.contains(earlier)) {
                found.push(format!(
                    "the receipt {changed} of order {} became {current:?}",
                    order.id
                ));
            }
            let complete = receipts.iter().filter(|own| !own.timing.admits(applied.at_ms));
            *known = complete.map(figures).collect();
            let charged = |own: &Receipt| own.charges.iter().map(|charge| charge.amount).sum::<u64>();
            let wrong = receipts.iter().filter(|own| charged(own) != own.bill.total);
            found.extend(wrong.map(|own| format!("{own:?} does not add up")));
        }
    }
}

pub(super) fn check_waiting(state: &State, _: &[Order], found: &mut Vec<String>) {
    let books = Books::stored(state);
    let entries: Vec<UserExposure> = state.of_kind("ranked_exposure").map(decode).collect();
    let holds = state.of_kind("payout_standing");
    let held = holds.filter(|record| decode::<PayoutStanding>(record).hold.is_some());
    let batches = state.of_kind("seller_book");
    let paused = batches.filter(|record| decode::<SellerBook>(record).batches.is_paused(""));
    for seller in held.chain(paused).map(|record| &record.partition) {
        let mut outlooks = state
            .of_kind("payout_outlook")
            .filter(|record| record.partition == *seller);
        let has_reserve = outlooks.any(|record| String::from_utf8_lossy(&record.value).contains("reserve"));
        let is_listed = entries
            .iter()
            .any(|own| own.key.user == *seller && !own.waits.is_empty());
        if books.of(seller, "debt") > 0 && !has_reserve && !is_listed && state.restores.is_empty() {
            found.push(format!("the balance of {seller} waits for staff, who do not see it"));
        }
    }
}
