//! Each inbox's badges agree with its entries, and no notice has changed. Each buyer has been told of each win, offer
//! and charge, and the notices of a lot's refunds add up to what was refunded.

use super::{decode, decode_put};
use crate::{clients::account_of, world::State};
use commerce::{
    inbox::{ActivityKind, Area, Inbox, InboxEntry},
    orders::model::{LineState, Order},
};
use std::collections::BTreeMap;

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    let entries = state.of_kind("inbox_entry");
    let entries: Vec<_> = entries
        .map(|record| (&record.partition, decode::<InboxEntry>(record)))
        .collect();
    for record in state.of_kind("inbox") {
        let (user, unread) = (&record.partition, decode::<Inbox>(record).unread);
        for (area, badge) in [(Area::Purchases, unread.purchases), (Area::Sales, unread.sales)] {
            let own = entries
                .iter()
                .filter(|(owner, entry)| *owner == user && entry.activity.area == area);
            if own.count() != badge as usize {
                found.push(format!("the {area:?} badge of {user} disagrees with the inbox"));
            }
        }
    }
    // A sale of a release before 0.4.0 has no entry, and a restore can lose one.
    let writes = state.log.iter().flat_map(|applied| &applied.commit.writes);
    let mut written = writes
        .filter(|write| write.kind == "order")
        .filter_map(decode_put::<Order>);
    if written.any(|order| order.is_v1()) || !state.stored_states.is_empty() || !state.restores.is_empty() {
        return;
    }
    check_unchanged(state, found);
    for order in orders {
        check_refunds(state, order, found);
        check_receipts(state, order, found);
    }
    let lines = orders
        .iter()
        .flat_map(|order| order.lines.iter().map(move |line| (order, line)));
    for (order, line) in lines {
        let buyer = account_of(&line.buyer);
        let is_told = entries.iter().any(|(owner, InboxEntry { activity, .. })| {
            account_of(owner) == buyer
                && matches!(
                    activity.kind,
                    ActivityKind::Won | ActivityKind::PaymentDue | ActivityKind::Offered
                )
                && activity.order.as_ref().is_some_and(|link| {
                    let shares_entry = order.is_v3() && link.seller == order.seller && link.id == order.id;
                    (shares_entry && activity.at_ms >= line.created_ms)
                        || (link.auction == line.auction && link.offer == line.offer)
                })
        });
        if !is_told && !state.erased.contains(&buyer) && !state.departed.contains(&buyer) {
            found.push(format!("{buyer} was not told of {}", line.key()));
        }
    }
}

fn check_unchanged(state: &State, found: &mut Vec<String>) {
    let mut first = BTreeMap::new();
    for commit in state.log.iter().map(|applied| &applied.commit) {
        let entries = commit.writes.iter().filter(|write| write.kind == "inbox_entry");
        for InboxEntry { activity, .. } in entries.filter_map(decode_put::<InboxEntry>) {
            let key = (&commit.partition, activity.id.clone());
            if !activity.is_running() && *first.entry(key).or_insert_with(|| activity.clone()) != activity {
                found.push(format!("a {:?} notice of {} changed", activity.kind, commit.partition));
            }
        }
    }
}

/// With cards, a refund can also fail and be announced again, or return a charge that no lot has.
fn check_refunds(state: &State, order: &Order, found: &mut Vec<String>) {
    let is_by_card = order.payments.iter().any(|payment| payment.facts.revision > 0);
    for line in order.lines.iter().filter(|_| !is_by_card) {
        let buyer = account_of(&line.buyer);
        if line.state() != LineState::Refunded || state.erased.contains(&buyer) || state.departed.contains(&buyer) {
            continue;
        }
        let entries = state.of_kind("inbox_entry").map(decode::<InboxEntry>);
        let refunds = entries.map(|entry| entry.activity).filter(|activity| {
            let link = activity.order.as_ref();
            activity.kind == ActivityKind::Refunded
                && link.is_some_and(|link| link.auction == line.auction && link.offer == line.offer)
        });
        let told: u64 = refunds
            .filter_map(|refund| refund.amount)
            .map(|(amount, _)| amount)
            .sum();
        if told != line.total().get() {
            found.push(format!(
                "{buyer} was told of refunds of {told} for {}, not {}",
                line.key(),
                line.total()
            ));
        }
    }
}

/// A receipt covers an order's latest charge, or a timer is waiting to send one.
fn check_receipts(state: &State, order: &Order, found: &mut Vec<String>) {
    let mut buyers = order.lines.iter().map(|line| account_of(&line.buyer));
    if buyers.any(|buyer| state.erased.contains(&buyer) || state.departed.contains(&buyer)) {
        return;
    }
    // A payment of a release before 0.5.0 names no provider, and has no receipt.
    let charges = order.payments.iter().filter(|payment| !payment.provider.is_empty());
    let Some(charged_ms) = charges.filter_map(|payment| payment.received_ms).max() else {
        return;
    };
    let is_sent = state.of_kind("inbox_entry").any(|record| {
        let activity = decode::<InboxEntry>(record).activity;
        let is_own = activity
            .order
            .is_some_and(|link| link.seller == order.seller && link.id == order.id);
        is_own && activity.kind == ActivityKind::Receipt && activity.at_ms >= charged_ms
    });
    let key = format!("{}.{}.", order.seller, order.id);
    let mut jobs = state.of_kind("job");
    if !is_sent && !jobs.any(|job| job.name.contains("order.sync_inbox") && job.name.contains(&key)) {
        found.push(format!(
            "order {} of {} has a charge without a receipt",
            order.id, order.seller
        ));
    }
}
