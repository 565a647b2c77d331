//! G17: an erased buyer's address is in no record once their paid lots have shipped.

use super::decode;
use crate::{
    clients::{CLAIM, account_of},
    world::{State, id},
};
use commerce::orders::model::{LineState, Order};

pub(super) fn check(state: &State, _: &[Order], found: &mut Vec<String>) {
    let guest = Some(id(CLAIM.0)).filter(|guest| state.erased.contains(&account_of(guest)));
    for buyer in state.erased.iter().chain(&guest) {
        let street = format!("{buyer} Street");
        for record in state.records() {
            let has_address = String::from_utf8_lossy(&record.value).contains(&street);
            if has_address && !(record.kind == "order" && awaits_shipment(&decode(record))) {
                found.push(format!("{:?} still holds the address of {buyer}", record.key()));
            }
        }
    }
}

fn awaits_shipment(order: &Order) -> bool {
    use LineState::{Disputed, Paid, PaymentReported};
    let mut lines = order.lines.iter();
    lines.any(|line| matches!(line.state(), PaymentReported | Paid | Disputed))
}
