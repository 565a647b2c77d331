//! Withdrawals and returns, with parties who lie or stay silent.

mod base_fee;

use super::*;
use ReturnStage::{Contested, Lapsed, Received, Rejected, Settled};
use commerce_types::returns::ReturnTerms;

pub(super) const RETURNS: ReturnTerms = ReturnTerms {
    withdrawal_ms: 70 * HOUR_MS,
    send_ms: 30 * HOUR_MS,
    transit_ms: 20 * HOUR_MS,
    refund_ms: 10 * HOUR_MS,
    decision_ms: 40 * HOUR_MS,
    rejects_undecided: false,
    strikes_cancellations: true,
    is_seller_trusted: false,
};
pub(super) const RETURN_TERMS: SaleTerms = SaleTerms {
    returns: Some(RETURNS),
    ..NEW_TERMS
};

pub(super) fn alone(step: ReturnStep) -> Action {
    Action::Return { step, lots: Vec::new() }
}

pub(super) fn withdraw() -> Action {
    alone(ReturnStep::Withdraw { is_excused: false })
}

pub(super) fn send_back(number: &str) -> Action {
    alone(ReturnStep::Ship {
        carrier: "Post".into(),
        tracking_number: number.into(),
    })
}

fn delivered(lots: usize, by: Role) -> Shop {
    let mut shop = Shop::charged(lots, RETURN_TERMS);
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(by, 0, Action::ConfirmDelivery);
    shop
}

fn sent_back(lots: usize) -> Shop {
    let mut shop = delivered(lots, Buyer);
    shop.ok(Buyer, 0, withdraw());
    shop.ok(Buyer, 0, send_back("2"));
    shop
}

fn stage(shop: &Shop) -> ReturnStage {
    shop.order.lines[0].withdrawal.as_ref().unwrap().stage
}

/// Lets the next deadline pass, and returns its hour.
pub(super) fn wait(shop: &mut Shop) -> Option<u64> {
    shop.now_ms = shop.now_ms.max(shop.order.next_deadline_ms()?);
    shop.ok(System, 0, Action::Expire);
    Some(shop.now_ms / HOUR_MS)
}

#[test]
fn a_cancelled_lot_is_refunded_and_cannot_ship() {
    for (hour, fault) in [(0, Fault::Buyer), (100, Fault::Other)] {
        let mut shop = Shop::charged(2, RETURN_TERMS);
        shop.now_ms = hour * HOUR_MS;
        shop.ok(Buyer, 0, withdraw());
        assert!(shop.act(Seller, 0, ship("1", None)).is_err());
        assert!(shop.act(Seller, 1, ship("1", Some(&[0]))).is_err());
        assert_eq!(shop.transfer(), [(Refund, 10_500, 0)]);
        let incident = Incident::Canceled {
            has_failed_charge: false,
        };
        assert_eq!(shop.order.fault(LineIndex(0), incident), fault);
    }
}

#[test]
fn the_payout_waits_for_a_period_that_the_seller_cannot_shorten() {
    for (by, hour) in [(Buyer, 70), (Operator, 70), (Seller, 90)] {
        let mut shop = delivered(1, by);
        assert_eq!(shop.order.next_payout_ms(), Some(hour * HOUR_MS));
        shop.now_ms = hour * HOUR_MS - 1;
        assert!(shop.actions(Buyer).contains(&ActionName::Withdraw));
        shop.now_ms += 1;
        assert!(shop.act(Buyer, 0, withdraw()).is_err());
        shop.ok(Operator, 0, withdraw());
        assert!(shop.transfer().is_empty());
    }
}

#[test]
fn a_silent_seller_refunds_and_the_base_fee_returns_with_the_last_lot() {
    let mut shop = sent_back(2);
    shop.now_ms = HOUR_MS;
    shop.ok(Buyer, 0, send_back("corrected"));
    shop.ok(System, 0, Action::ErasePersonalData { is_deferrable: true });
    assert_eq!(wait(&mut shop), Some(20));
    assert_eq!(stage(&shop), Received);
    assert!(format!("{:?}", shop.order).contains("corrected"));
    assert_eq!(wait(&mut shop), Some(30));
    assert!(!format!("{:?}", shop.order).contains("corrected"));
    assert_eq!(shop.transfer(), [(Refund, 10_500, 0)]);
    shop.ok(Buyer, 1, withdraw());
    shop.ok(Seller, 1, alone(ReturnStep::Accept));
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
}

#[test]
fn an_unsent_return_lapses_despite_disputes_unless_it_had_no_address() {
    for (is_excused, outcome) in [(false, Lapsed), (true, Contested)] {
        let mut shop = delivered(1, Buyer);
        shop.ok(Buyer, 0, alone(ReturnStep::Withdraw { is_excused }));
        shop.ok(Buyer, 0, Action::OpenDispute);
        shop.now_ms = 29 * HOUR_MS;
        shop.ok(Buyer, 0, Action::ResolveDispute { refund: false });
        assert_eq!(wait(&mut shop), Some(30));
        assert_eq!(stage(&shop), outcome);
    }
}

#[test]
fn the_sender_of_an_empty_box_cannot_end_its_dispute() {
    let dismiss = Action::ResolveDispute { refund: false };
    let accept = Action::AcceptRefund { amount: None };
    for (role, decision, outcome) in [(Operator, dismiss.clone(), Rejected), (Buyer, accept, Settled)] {
        let mut shop = sent_back(1);
        shop.ok(Buyer, 0, Action::OpenDispute);
        shop.ok(Seller, 0, Action::OpenDispute);
        shop.ok(Seller, 0, Action::OfferRefund { amount: 500 });
        assert!(shop.act(Buyer, 0, dismiss.clone()).is_err());
        assert_eq!(shop.order.next_deadline_ms(), Some(40 * HOUR_MS));
        shop.ok(role, 0, decision);
        assert_eq!(stage(&shop), outcome);
        assert!(shop.act(Buyer, 0, withdraw()).is_err());
        assert_eq!(shop.order.next_payout_ms(), Some(70 * HOUR_MS));
    }
}

#[test]
fn a_chargeback_replaces_the_refund_until_the_bank_reverses_it() {
    let mut shop = sent_back(1);
    for status in [Chargeback::Open, Chargeback::Lost] {
        shop.observe(&disputed(status, 13_000));
        assert_eq!(wait(&mut shop), None);
        assert!(shop.transfer().is_empty());
    }
    shop.now_ms = 100 * HOUR_MS;
    shop.observe(&disputed(Chargeback::Won, 13_000));
    assert_eq!(wait(&mut shop), Some(120));
    assert_eq!(wait(&mut shop), Some(130));
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
}

#[test]
fn an_undecided_return_gets_the_sites_default_outcome() {
    for (rejects_undecided, state) in [(false, LineState::RefundDue), (true, LineState::Delivered)] {
        let mut shop = sent_back(1);
        shop.order.lines[0].terms.returns = Some(ReturnTerms {
            rejects_undecided,
            ..RETURNS
        });
        for hour in [0, 39] {
            shop.now_ms = hour * HOUR_MS;
            shop.ok(Seller, 0, Action::OpenDispute);
        }
        assert_eq!(wait(&mut shop), Some(40));
        assert_eq!(shop.states(), [state]);
        assert_eq!(shop.order.lines[0].open_return(), None);
    }
}

#[test]
fn a_complaint_suspends_no_deadline_and_outlasts_an_unsent_return() {
    let mut sent = sent_back(1);
    sent.ok(Buyer, 0, Action::OpenDispute);
    assert_eq!(wait(&mut sent), Some(20));
    assert_eq!(wait(&mut sent), Some(30));
    assert_eq!(sent.transfer(), [(Refund, 13_000, 0)]);

    let mut undelivered = Shop::charged(1, RETURN_TERMS);
    undelivered.ok(Seller, 0, ship("1", None));
    undelivered.ok(Buyer, 0, withdraw());
    undelivered.ok(Buyer, 0, Action::OpenDispute);
    assert_eq!(wait(&mut undelivered), Some(70));
    assert_eq!(stage(&undelivered), Lapsed);
    assert_eq!(undelivered.states(), [LineState::Disputed]);
}

#[test]
fn a_chargeback_restarts_the_time_to_decide_and_staff_can_suspend_it() {
    for status in [Chargeback::Open, Chargeback::Lost] {
        let mut shop = sent_back(1);
        shop.ok(Seller, 0, Action::OpenDispute);
        shop.observe(&disputed(status, 13_000));
        assert_eq!(wait(&mut shop), None);
        shop.now_ms = 100 * HOUR_MS;
        shop.observe(&disputed(Chargeback::Won, 13_000));
        assert_eq!(shop.order.next_deadline_ms(), Some(140 * HOUR_MS));
        shop.ok(Operator, 0, Action::OpenDispute);
        assert_eq!(wait(&mut shop), None);
    }
}

#[test]
fn only_a_decision_refunds_a_return_that_was_never_sent() {
    let mut shop = delivered(1, Buyer);
    shop.ok(Buyer, 0, alone(ReturnStep::Withdraw { is_excused: true }));
    for hour in [Some(30), Some(70), None] {
        assert_eq!(wait(&mut shop), hour);
        assert_eq!(shop.states(), [LineState::Disputed]);
        assert!(shop.transfer().is_empty());
    }
    assert!(shop.act(Buyer, 0, Action::ResolveDispute { refund: true }).is_err());
    shop.ok(Operator, 0, Action::ResolveDispute { refund: true });
    assert_eq!(shop.transfer(), [(Refund, 13_000, 0)]);
}

#[test]
fn a_buyer_can_dispute_a_direct_refund_that_the_seller_only_claims() {
    let mut shop = Shop::with(1, PaymentMode::Direct, RETURN_TERMS);
    shop.ok(Buyer, 0, checkout(&[]));
    shop.ok(Seller, 0, confirm(None));
    shop.ok(Buyer, 0, withdraw());
    assert_eq!(wait(&mut shop), Some(10));
    shop.ok(Seller, 0, Action::ConfirmRefund);
    for refund in [false, true] {
        shop.ok(Buyer, 0, Action::OpenDispute);
        for action in [Action::ConfirmRefund, Action::ResolveDispute { refund }] {
            assert!(shop.act(Seller, 0, action).is_err());
        }
        assert_eq!(shop.states(), [LineState::Disputed]);
        shop.ok(Operator, 0, Action::ResolveDispute { refund });
        assert_eq!(shop.states(), [LineState::Refunded]);
    }
}

#[test]
fn a_withdrawal_names_the_chargeback_on_the_charge_that_paid_its_base_fee() {
    let mut shop = Shop::charged(1, RETURN_TERMS);
    shop.add_lot();
    shop.ok(System, 1, win());
    shop.finish_charge(1, ChargeOutcome::Paid("second".into()));
    shop.ok(Buyer, 0, withdraw());
    shop.observe(&disputed(Chargeback::Open, 13_000));
    let why = "the buyer's bank must decide the chargeback first";
    assert_eq!(shop.act(Buyer, 1, withdraw()), Err(Error::WrongState(why.into())));
}
