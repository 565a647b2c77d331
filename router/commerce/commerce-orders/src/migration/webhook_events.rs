//! The webhook events that cluster version 5 derived from the state of an auction and its order, with the same ids.
//!
//! Payloads list their fields one by one and carry no address, name or note.

use super::formats::Fulfillment;
use crate::order_number;
use api::webhook::OrderEventData;
use auction::{AuctionView, Phase};
use commerce_core::webhooks::{WebhookEvent, auction_closed_data, auction_started_data};
use marketplace::order::Order;
use order_model::LineState;

/// Tells the close of an auction that a restore has rewound, and its orders, from those that the restore discarded. For
/// any other auction it is empty, so the ids are those of release 0.2.0.
fn restore_suffix(view: &AuctionView) -> String {
    let epoch = view.truncations.iter().map(|(epoch, _)| *epoch).max();
    epoch.map(|epoch| format!(" {epoch}")).unwrap_or_default()
}

pub(super) fn auction_events(view: &AuctionView, now_ms: u64) -> Vec<WebhookEvent> {
    let (has_started, outcome) = match view.phase {
        _ if view.is_private() => return Vec::new(),
        Phase::Draft | Phase::Scheduled => (false, None),
        Phase::Live | Phase::Paused => (true, None),
        // An auction that is canceled before its start has one event.
        Phase::Closed(outcome) => (view.seq > 1, Some(outcome)),
    };
    let id = view.id.as_str();
    let mut events = Vec::new();
    if has_started {
        events.push(WebhookEvent::new(
            "auction.started",
            id,
            &auction_started_data(view),
            now_ms,
        ));
    }
    if let Some(outcome) = outcome {
        let data = auction_closed_data(view, outcome);
        let occurrence = format!("{id}{}", restore_suffix(view));
        events.push(WebhookEvent::new("auction.closed", &occurrence, &data, now_ms));
    }
    events
}

pub(super) fn order_events(
    view: &AuctionView,
    order: &Order,
    fulfillment: &Fulfillment,
    now_ms: u64,
) -> Vec<WebhookEvent> {
    let status = fulfillment.status(order);
    let name = Fulfillment::name(&view.id, order.offer);
    let data = OrderEventData {
        auction: view.id.as_str().to_owned(),
        number: order_number(&view.id, order.offer),
        offer: order.offer,
        state: Some(status.as_str().to_owned()),
        seller: order.seller.as_str().to_owned(),
        buyer: order.buyer.as_str().to_owned(),
        currency: order.currency.as_str().to_owned(),
        amount: order.amount,
        shipping_fee: fulfillment.shipping_fee,
        total: order.amount.saturating_add(fulfillment.shipping_fee),
        refunded: None,
        amount_due: None,
        combined: fulfillment.combined.clone(),
        sequence: None,
        held_by: None,
    };
    let is_paid = matches!(status, LineState::Paid | LineState::Shipped | LineState::Delivered);
    let once = |has_happened: bool| has_happened.then_some(0);
    // A checkout or a report can be repeated, so its time is part of the id.
    let steps = [
        ("order.created", Some(0)),
        ("order.checked_out", fulfillment.checkout_ms),
        (
            "order.payment_reported",
            fulfillment.reported_ms.or(once(status == LineState::PaymentReported)),
        ),
        ("order.paid", once(is_paid)),
        ("order.shipped", once(fulfillment.shipped_ms.is_some())),
        ("order.delivered", once(status == LineState::Delivered)),
        ("order.canceled", once(status == LineState::Canceled)),
    ];
    let event = |(kind, at_ms): (&str, Option<u64>)| {
        let occurrence = format!("{name} {}{}", at_ms?, restore_suffix(view));
        Some(WebhookEvent::new(kind, &occurrence, &data, now_ms))
    };
    steps.into_iter().filter_map(event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Action, Actor, Command, Currency, Definition, Shard, ShardEntry, ShardTime, Terms, TimedCommand};
    use commerce_types::ids::{fixed_id, short_hash};

    fn closed_auction() -> AuctionView {
        let (mut shard, auction, seller) = (Shard::default(), fixed_id("jar"), fixed_id("sue"));
        shard.raise_rules(auction::RULES_VERSION);
        let definition = Definition {
            seller: seller.clone(),
            title: "A jar".into(),
            description: String::new(),
            relist_of: None,
            terms: Terms::new(Currency(*b"KRW"), 100, 60_000),
        };
        let command = |action| TimedCommand {
            arrived: ShardTime(0),
            command: Command {
                auction: auction.clone(),
                actor: Actor {
                    id: seller.clone(),
                    rights: marketplace::account::DEFAULT_RIGHTS,
                },
                id: None,
                first_sent: None,
                action,
            },
        };
        let (start, reason) = (Action::Start { schedule_version: None }, "broken".into());
        let actions = [Action::Create(Box::new(definition)), start, Action::Cancel { reason }];
        for (seq, action) in (1..).zip(actions) {
            shard.apply(&ShardEntry {
                seq,
                commands: vec![command(action)],
                ..ShardEntry::default()
            });
        }
        shard.view(&auction).unwrap()
    }

    #[test]
    fn a_close_has_the_body_of_release_0_2_0() {
        let body = concat!(
            r#"{"data":{"auction":"jar","currency":"KRW","outcome":"cancelled","price":null,"seller":"sue","#,
            r#""title":"A jar","winner":null},"timestamp":"1970-01-01T00:00:00Z","type":"auction.closed"}"#
        );
        assert_eq!(auction_events(&closed_auction(), 0)[1].body, body);
    }

    #[test]
    fn only_a_restore_changes_the_id_of_a_close() {
        let ids = |truncations| {
            let view = AuctionView {
                truncations,
                ..closed_auction()
            };
            Vec::from_iter(auction_events(&view, 0).into_iter().map(|event| event.id))
        };
        let released =
            ["auction.started jar", "auction.closed jar"].map(|text| format!("msg_{}", short_hash(text, 16)));
        let (once, twice) = (ids(vec![(7, 1)]), ids(vec![(7, 1), (8, 1)]));
        assert_eq!(ids(Vec::new()), released);
        assert_eq!(once[0], released[0]);
        assert!(once[1] != released[1] && once[1] != twice[1]);
    }
}
