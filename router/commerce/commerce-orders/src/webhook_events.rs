//! The webhooks of an order's events: one for each lot that an event concerns.

use api::webhook::{ORDER_EVENT_TYPES, OrderEventData};
use auction::AuctionId;
use commerce_core::webhooks::WebhookEvent;
use commerce_types::ids::base32;
use order_model::{Event, EventKind, LineIndex, Order, PaymentMethod, PaymentStatus};

/// The order number that people quote, such as `7K3M-9QXA-2B`. Each offer of a lot has its own.
#[must_use]
pub fn order_number(auction: &AuctionId, offer: u32) -> String {
    let name = format!("{auction}.{offer}");
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let bits = digest.as_ref().iter().take(8);
    let bits = bits.fold(0, |bits, byte| (bits << 8) | u64::from(*byte));
    format!(
        "{}-{}-{}",
        base32(bits, 4),
        base32(bits >> 20, 4),
        base32(bits >> 40, 2)
    )
    .to_ascii_uppercase()
}

fn webhook_type(kind: EventKind) -> Option<&'static str> {
    Some(match kind {
        EventKind::Created => "order.created",
        EventKind::CheckedOut => "order.checked_out",
        EventKind::PaymentReported => "order.payment_reported",
        EventKind::PaymentRejected => "order.payment_rejected",
        EventKind::PaymentDeclined => "order.payment_declined",
        EventKind::Paid => "order.paid",
        EventKind::Shipped => "order.shipped",
        EventKind::Delivered => "order.delivered",
        EventKind::Canceled => "order.canceled",
        EventKind::Refunded => "order.refunded",
        EventKind::PartlyRefunded => "order.partly_refunded",
        EventKind::PaidOut => "order.paid_out",
        EventKind::ChargebackOpened => "order.chargeback_opened",
        EventKind::ChargebackClosed => "order.chargeback_closed",
        EventKind::Disputed => "order.disputed",
        EventKind::DisputeResolved => "order.dispute_resolved",
        EventKind::Withdrawn => "order.withdrawn",
        EventKind::ReturnShipped => "order.return_shipped",
        EventKind::ReturnReceived => "order.return_received",
        EventKind::ReturnContested => "order.return_contested",
        EventKind::ReturnClosed => "order.return_closed",
        EventKind::CheckoutReset
        | EventKind::TaxRequested
        | EventKind::AddressChanged
        | EventKind::DeadlineChanged
        | EventKind::RefundFailed
        | EventKind::SaleRestored
        | EventKind::RefundOffered
        | EventKind::RefundOfferDeclined
        | EventKind::TrackingChanged => "order.updated",
        EventKind::Migrated
        | EventKind::PaymentStarted
        | EventKind::PaymentAbandoned
        | EventKind::PaymentHeld
        | EventKind::DeliveryAccepted
        | EventKind::PayoutReversed
        | EventKind::RefundSent
        | EventKind::HoldReleased
        | EventKind::PayoutReleased
        | EventKind::DisputeEscalated
        | EventKind::DebtRepaid
        | EventKind::EarningsCredited
        | EventKind::ReversalFailed
        | EventKind::RefundFunded
        | EventKind::TransfersRetried
        | EventKind::PersonalDataErased => return None,
    })
}

/// Who received a line's payment, and so owes its payout or its refund. `None` until it is paid.
#[must_use]
pub fn holder(order: &Order, at: LineIndex) -> Option<&'static str> {
    let payment = order.payment_of(at)?;
    (payment.status() == PaymentStatus::Received).then_some(match payment.method {
        PaymentMethod::Direct => "seller",
        PaymentMethod::Provider => "provider",
        PaymentMethod::External => "operator",
    })
}

/// The `data` of a webhook about one line of an order.
#[must_use]
pub(crate) fn webhook_data(order: &Order, at: LineIndex, sequence: u64) -> OrderEventData {
    let line = &order.lines[at];
    OrderEventData {
        auction: line.auction.as_str().to_owned(),
        number: order_number(&line.auction, line.offer),
        offer: line.offer,
        state: Some(line.state().as_str().to_owned()),
        seller: order.seller.as_str().to_owned(),
        buyer: line.buyer.as_str().to_owned(),
        currency: order.currency.as_str().to_owned(),
        amount: line.price.get(),
        shipping_fee: line.shipping_fee.get(),
        total: line.total().get(),
        refunded: Some(line.refunded().get()),
        amount_due: (!order.lacks_tax(at)).then(|| order.amount_due(at).get()),
        combined: order.combined_with(at).into_iter().map(str::to_owned).collect(),
        sequence: Some(sequence),
        held_by: holder(order, at).map(String::from),
    }
}

/// `sequence` is the event's number in the seller's partition. It does not repeat, even after a restore.
pub(super) fn order_webhooks(order: &Order, event: &Event, sequence: u64) -> Vec<WebhookEvent> {
    let Some(kind) = webhook_type(event.kind) else {
        return Vec::new();
    };
    debug_assert!(
        ORDER_EVENT_TYPES.iter().any(|(listed, _)| *listed == kind),
        "{kind} is missing from the API description"
    );
    let webhook = |at: &LineIndex| {
        let occurrence = format!("{} {sequence} {}", order.lines[*at].key(), event.at_ms);
        let data = webhook_data(order, *at, sequence);
        WebhookEvent::new(kind, &occurrence, &data, event.at_ms)
    };
    event.lines.iter().map(webhook).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Currency;
    use commerce_types::{
        ids::fixed_id,
        tax::{TaxSettings, TaxedSeller},
    };
    use order_model::{Line, SaleTerms};

    #[test]
    fn no_amount_is_due_until_its_tax_is_known() {
        for (is_enabled, amount_due) in [(false, Some(1_000)), (true, None)] {
            let settings = TaxSettings {
                is_enabled,
                ..TaxSettings::default()
            };
            let terms = SaleTerms {
                tax: settings.terms_for(&TaxedSeller::default()),
                ..SaleTerms::default()
            };
            let mut order = Order::new(1, fixed_id("sue"), Currency::parse("KRW").unwrap(), None);
            order
                .lines
                .push(Line::new(fixed_id("jar"), 1, fixed_id("ann"), 1_000.into(), terms));
            assert_eq!(webhook_data(&order, LineIndex(0), 1).amount_due, amount_due);
        }
    }
}
