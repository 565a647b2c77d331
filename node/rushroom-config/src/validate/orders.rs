//! The validation rules of order deadlines, commission and the bidder policy.

use super::Rule;
use crate::{Config, PaymentsProvider};

fn saves_cards(config: &Config) -> bool {
    match config.payments_provider {
        PaymentsProvider::Stripe => true,
        PaymentsProvider::PortOne => !config.payments_portone_billing_channel_key.is_empty(),
        PaymentsProvider::Direct | PaymentsProvider::Fake => false,
    }
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["payments.new_seller_delay_days"],
        is_valid: |c| c.payments_new_seller_delay_days <= 60,
        message: "must be from 0 to 60",
    },
    Rule {
        keys: &["orders.ship_days"],
        is_valid: |c| (1..=90).contains(&c.orders_ship_days),
        message: "must be from 1 to 90",
    },
    Rule {
        keys: &["orders.complete_days"],
        is_valid: |c| (1..=90).contains(&c.orders_complete_days),
        message: "must be from 1 to 90",
    },
    Rule {
        keys: &["payments.payout_delay_days"],
        is_valid: |c| (1..=60).contains(&c.payments_payout_delay_days),
        message: "must be between 1 and 60",
    },
    Rule {
        keys: &["orders.payment_hours"],
        is_valid: |c| (1..=720).contains(&c.orders_payment_hours),
        message: "must be between 1 and 720",
    },
    Rule {
        keys: &["orders.commission_bps"],
        is_valid: |c| c.orders_commission_bps <= 5_000,
        message: "must be at most 5000",
    },
    Rule {
        keys: &["bidders.min_level", "payments.provider"],
        is_valid: |c| c.bidders_min_level != api::BidderLevel::Card || saves_cards(c),
        message: "can be card only if payments.provider is stripe, or portone with payments.portone.billing_channel_key",
    },
    Rule {
        keys: &["bidders.paid_orders"],
        is_valid: |c| c.bidders_paid_orders <= 50,
        message: "must be at most 50",
    },
    Rule {
        keys: &["bidders.suspension_strikes"],
        is_valid: |c| c.bidders_suspension_strikes <= 50,
        message: "must be at most 50",
    },
    Rule {
        keys: &["bidders.strike_days"],
        is_valid: |c| (1..=3_650).contains(&c.bidders_strike_days),
        message: "must be between 1 and 3650",
    },
    Rule {
        keys: &["orders.address_days"],
        is_valid: |c| (1..=3_650).contains(&c.orders_address_days),
        message: "must be between 1 and 3650",
    },
];
