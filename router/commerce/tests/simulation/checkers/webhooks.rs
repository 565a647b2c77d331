//! G16: every change reaches each webhook endpoint at least once, under one id, and nothing else does.

use super::decode;
use crate::{services::ENDPOINTS, world::State};
use commerce::orders::model::{Event, EventKind, Order};
use marketplace::{outbox::due_and_body, record::Record};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A webhook's type, its auction, and its sequence number or 0.
type Change = (String, String, u64);

/// They follow a debtor for as long as the debt lasts. `policy::earnings` checks that no payout is left waiting.
const POLICY_TIMERS: [&str; 3] = ["exposure.review", "balance.follow_overdraft", "pay_credit"];

fn webhook_type(kind: EventKind) -> Option<String> {
    use EventKind::*;
    match kind {
        Migrated | PaymentStarted | PaymentAbandoned | PaymentHeld | HoldReleased | PersonalDataErased => None,
        DeliveryAccepted | PayoutReleased | PayoutReversed | RefundSent | EarningsCredited => None,
        DisputeEscalated | DebtRepaid | ReversalFailed | RefundFunded | TransfersRetried => None,
        CheckoutReset | AddressChanged | DeadlineChanged | TrackingChanged | RefundFailed | SaleRestored
        | RefundOffered | RefundOfferDeclined | TaxRequested => Some("order.updated".into()),
        _ => Some(format!("order.{}", serde_json::json!(kind).as_str()?)),
    }
}

fn committed_changes(state: &State, orders: &[Order]) -> BTreeSet<Change> {
    let closed = |lot: &auction::Id| ("auction.closed".into(), lot.to_string(), 0);
    let mut changes: BTreeSet<Change> = state.closes.iter().map(closed).collect();
    for record in state.of_kind("order_event") {
        let event: Event = decode(record);
        let (order, sequence) = record.name.split_once('.').unwrap();
        let is_own = |own: &&Order| own.seller == record.partition && Ok(own.id) == order.parse();
        let lines = &orders.iter().find(is_own).unwrap().lines;
        for at in &event.lines {
            let change = |kind| (kind, lines[*at].auction.to_string(), sequence.parse().unwrap());
            changes.extend(webhook_type(event.kind).map(change));
        }
    }
    changes
}

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    let changes = committed_changes(state, orders);
    for endpoint in ENDPOINTS {
        let mut ids: BTreeMap<Change, BTreeSet<&str>> = BTreeMap::new();
        for delivery in state.deliveries.iter().filter(|delivery| delivery.endpoint == endpoint) {
            let body: Value = serde_json::from_str(&delivery.body).unwrap();
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            if text(&body["type"]).starts_with("payout.") {
                continue;
            }
            let sequence = body["data"]["sequence"].as_u64().unwrap_or(0);
            let change = (text(&body["type"]), text(&body["data"]["auction"]), sequence);
            ids.entry(change).or_default().insert(&delivery.id);
        }
        let missing = changes.iter().filter(|change| !ids.contains_key(change));
        found.extend(missing.map(|change| format!("{endpoint} never received {change:?}")));
        for (change, ids) in &ids {
            if ids.len() > 1 {
                found.push(format!("{endpoint} received {change:?} under the ids {ids:?}"));
            }
            if change.0 != "auction.started" && !changes.contains(change) {
                found.push(format!("{endpoint} received {change:?}, which never happened"));
            }
        }
    }
    // Only the timers of the retention period, of open shows, of receipts, of invoices, of the staff's lists and of
    // the sweep outlast a run.
    let is_timer = |job: &Record| {
        let has_succeeded = due_and_body(&job.value).1.starts_with(br#"{"failures":0"#);
        (state.has_policy && has_succeeded && POLICY_TIMERS.iter().any(|name| job.name.contains(name)))
            || job.name.contains("expire_personal_data")
            || job.name.contains("webhook.expire_failures")
            || ([
                "show.step",
                "dispute.sync",
                "exposure.review",
                "expire_strikes",
                "processor.sweep",
                "order.remind_buyer",
                "order.sync_inbox",
                "invoice.close_month",
            ]
            .iter()
            .any(|name| job.name.contains(name))
                && has_succeeded)
    };
    let stuck = state.of_kind("job").filter(|job| !is_timer(job));
    found.extend(stuck.map(|job| format!("the job {} of {} never finished", job.name, job.partition)));
}
