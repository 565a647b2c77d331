//! Claims, their sums, and charges that wait for a limit. A charge of 13,000 has estimated fees of 1,400 and 2,000.

use super::*;
use order_model::exposure::{Claim, ClaimSums, RiskTerms};

const WINDOW_MS: u64 = 120 * HOUR_MS;
const RISK: RiskTerms = RiskTerms {
    window_ms: WINDOW_MS,
    fee_bps: 1_000,
    fixed_fee: Money::new(100),
    dispute_fee: Money::new(2_000),
};

fn claim(shop: &Shop, party: Party) -> Claim {
    shop.order.claim(party, RISK, &[FIRST], false)
}

fn won() -> Shop {
    let mut shop = Shop::with(1, PaymentMode::Provider, BALANCE_TERMS);
    shop.ok(System, 0, win());
    shop
}

fn delivered(terms: SaleTerms) -> Shop {
    let mut shop = Shop::charged(1, terms);
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop
}

fn hold_charge(payment: usize) -> Action {
    Action::HoldCharge {
        payment: PaymentIndex(payment),
        party: Party::Buyer,
    }
}

fn earns_strike(shop: &Shop) -> bool {
    let incident = Incident::Canceled {
        has_failed_charge: false,
    };
    shop.order.fault(LineIndex(0), incident) == Fault::Buyer
}

fn release_charge() -> Action {
    let Action::CheckOutWin { source, .. } = win() else {
        unreachable!()
    };
    let period_ms = 48 * HOUR_MS;
    Action::ReleaseCharge { period_ms, source }
}

#[test]
fn a_charge_counts_in_full_before_the_provider_has_made_it() {
    let mut shop = won();
    let reserved = claim(&shop, Party::Buyer);
    assert_eq!(reserved.lasting, 16_400);
    assert_eq!(claim(&shop, Party::Seller).lasting, 3_400);
    shop.finish_charge(0, ChargeOutcome::Paid("hold".into()));
    assert_eq!(claim(&shop, Party::Buyer), reserved);
    let claimed = i128::from(claim(&shop, Party::Seller).lasting);
    assert_eq!(claimed - shop.ledger.of(Account::ProviderBalance), 3_400);
}

#[test]
fn a_refunded_sale_keeps_its_fee_and_adds_no_volume() {
    let mut shop = Shop::charged(1, BALANCE_TERMS);
    shop.ok(Seller, 0, Action::Cancel);
    shop.transfer();
    for (party, at_risk) in [(Party::Seller, 1_400), (Party::Buyer, 16_400)] {
        assert_eq!(claim(&shop, party).expiring, at_risk);
        assert_eq!(claim(&shop, party).volume, 0);
    }
}

#[test]
fn a_lost_chargeback_never_leaves_the_buyers_exposure() {
    let mut shop = delivered(BALANCE_TERMS);
    shop.observe(&disputed(Chargeback::Lost, 13_000));
    assert_eq!(claim(&shop, Party::Buyer).lasting, 13_000);
    assert_eq!(claim(&shop, Party::Buyer).volume, 0);
}

#[test]
fn a_lost_chargeback_keeps_the_estimates_of_fees_that_are_not_reported() {
    let mut shop = delivered(BALANCE_TERMS);
    shop.observe(&disputed(Chargeback::Lost, 13_000));
    for party in [Party::Seller, Party::Buyer] {
        assert_eq!(claim(&shop, party).expiring, 3_400);
    }
}

#[test]
fn a_dispute_delays_settlement_but_cannot_undo_it() {
    let mut shop = delivered(BALANCE_TERMS);
    let undisputed = claim(&shop, Party::Seller);
    assert_eq!(undisputed.settles_ms, Some(WINDOW_MS));
    shop.ok(Buyer, 0, Action::OpenDispute);
    assert_eq!(claim(&shop, Party::Seller).settles_ms, None);
    assert_eq!(shop.order.claim(Party::Seller, RISK, &[], true), undisputed);
}

#[test]
fn a_released_inquiry_settles_unless_it_becomes_a_chargeback() {
    let mut shop = delivered(BALANCE_TERMS);
    shop.observe(&inquiry());
    assert_eq!(claim(&shop, Party::Seller).settles_ms, None);
    shop.ok(Operator, 0, Action::ReleasePayout);
    for party in [Party::Seller, Party::Buyer] {
        assert_eq!(claim(&shop, party).settles_ms, Some(WINDOW_MS));
    }
    shop.observe(&disputed(Chargeback::Open, 13_000));
    assert_eq!(claim(&shop, Party::Seller).settles_ms, None);
}

#[test]
fn a_refunded_inquiry_settles() {
    let mut shop = delivered(BALANCE_TERMS);
    shop.observe(&inquiry());
    shop.ok(Seller, 0, Action::RefundInFull);
    shop.transfer();
    assert_eq!(claim(&shop, Party::Buyer).settles_ms, Some(WINDOW_MS));
}

#[test]
fn an_order_from_before_the_limits_settles_with_its_payout() {
    let mut shop = delivered(NEW_TERMS);
    assert_eq!(claim(&shop, Party::Seller).lasting, 13_000);
    shop.transfer();
    for party in [Party::Seller, Party::Buyer] {
        assert!(claim(&shop, party).is_settled(shop.now_ms));
        assert_eq!(claim(&shop, party).volume, 13_000);
    }
}

#[test]
fn sums_follow_a_claim_across_its_settlement_and_a_clock_that_steps_back() {
    let nothing = Claim::default();
    let sale = claim(&delivered(BALANCE_TERMS), Party::Buyer);
    let mut sums = ClaimSums::default();
    sums.replace(&nothing, &sale, 0);
    let stored = serde_json::to_string(&sums).unwrap();
    assert_eq!(serde_json::from_str::<ClaimSums>(&stored).unwrap(), sums);
    assert_eq!(sums.unsettled(WINDOW_MS - 1), 16_400);
    assert_eq!(sums.settled_volume(WINDOW_MS - 1), 0);
    assert_eq!(sums.unsettled(WINDOW_MS), 0);
    sums.replace(&nothing, &sale, WINDOW_MS);
    assert_eq!(sums.settled_volume(WINDOW_MS), 26_000);
    sums.replace(&sale, &nothing, WINDOW_MS - 1);
    assert_eq!(sums.settled_volume(WINDOW_MS), 13_000);
    assert_eq!(sums.next_settlement_ms(0), None);
}

#[test]
fn a_held_lot_takes_no_payment_and_ends_at_its_deadline() {
    let mut shop = won();
    assert_eq!(shop.ok(System, 0, hold_charge(0)), [EventKind::PaymentHeld]);
    assert_eq!(shop.ok(System, 0, hold_charge(0)), []);
    assert_eq!(claim(&shop, Party::Buyer).held, 13_000);
    assert_eq!(claim(&shop, Party::Seller), Claim::default());
    assert!(!shop.actions(Buyer).contains(&ActionName::Pay));
    shop.now_ms = 48 * HOUR_MS;
    shop.ok(System, 0, Action::Expire);
    assert_eq!(shop.states(), [LineState::Canceled]);
    assert!(!earns_strike(&shop));
    assert_eq!(claim(&shop, Party::Buyer), Claim::default());
    assert_eq!(shop.ok(System, 0, release_charge()), []);
}

#[test]
fn holds_do_not_use_up_the_attempts_to_charge_a_saved_card() {
    let mut shop = won();
    shop.now_ms = 47 * HOUR_MS;
    for payment in 0..12 {
        shop.ok(System, 0, hold_charge(payment));
        shop.ok(System, 0, release_charge());
        assert_eq!(shop.order.pending_authorizations(), [PaymentIndex(payment + 1)]);
    }
    assert_eq!(shop.order.lines[0].deadline, Deadline::Expires(95 * HOUR_MS));
}

#[test]
fn a_prepared_charge_cannot_be_held() {
    let mut shop = won();
    let store = Action::StorePreparedCharge {
        payment: FIRST,
        prepared: prepared("intent"),
    };
    shop.ok(System, 0, store);
    assert_eq!(shop.ok(System, 0, hold_charge(0)), []);
    assert_eq!(shop.order.pending_authorizations(), [FIRST]);
}

#[test]
fn a_buyer_cancels_a_held_lot_for_free_only_if_the_limit_is_the_sellers() {
    for party in [Party::Seller, Party::Buyer] {
        let mut shop = won();
        shop.ok(System, 0, Action::HoldCharge { payment: FIRST, party });
        shop.ok(Buyer, 0, Action::Cancel);
        assert_eq!(earns_strike(&shop), party == Party::Buyer);
    }
}

#[test]
fn a_released_lot_must_be_paid() {
    let mut shop = won();
    shop.ok(System, 0, hold_charge(0));
    shop.ok(
        System,
        0,
        Action::ReleaseCharge {
            period_ms: HOUR_MS,
            source: None,
        },
    );
    shop.now_ms = 48 * HOUR_MS;
    shop.ok(System, 0, Action::Expire);
    assert!(earns_strike(&shop));
}
