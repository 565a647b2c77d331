//! A refund waits for the seller's money only until its deadline, and a seller pays a debt by card.

use super::*;
use order_model::ledger::SellerTotals;

const LINE: LineIndex = LineIndex(0);

fn step(shop: &mut Shop, action: FundingAction) -> Vec<EventKind> {
    shop.ok(System, 0, Action::Funding(action))
}

/// The seller was paid on the per-order terms, and has granted a refund of 1,000 that is due at the time 50.
fn partly_refunded() -> Shop {
    let mut shop = Shop::stored("paid-out");
    shop.ok(Seller, 0, Action::RefundPart { amount: 1_000 });
    assert!(shop.order.has_outdated_refund_deadline());
    step(&mut shop, FundingAction::SetDeadlines { due_ms: 50 });
    shop
}

fn reverse(shop: &mut Shop) {
    step(shop, FundingAction::Withhold);
    let reversal = shop.order.ready_transfers()[0];
    assert_eq!(shop.ok(System, 0, finish(reversal)), [EventKind::PayoutReversed]);
}

#[test]
fn a_further_refund_keeps_the_deadline_and_the_last_one_ends_it() {
    let mut shop = partly_refunded();
    shop.refuse(Reversal);
    shop.ok(Seller, 0, Action::RefundPart { amount: 500 });
    shop.refuse(Reversal);
    step(&mut shop, FundingAction::SetDeadlines { due_ms: 90 });
    assert_eq!(shop.order.next_advance_ms(), Some(50));
    assert!(shop.order.needs_funds(LINE) && !shop.order.has_stuck_transfer(LINE));

    assert_eq!(step(&mut shop, FundingAction::Fund), [EventKind::RefundFunded]);
    assert_eq!(step(&mut shop, FundingAction::Fund), []);
    assert_eq!(shop.transfer(), [(Refund, 1_000, 0), (Refund, 500, 0)]);
    assert!(shop.order.has_outdated_refund_deadline());
    step(&mut shop, FundingAction::SetDeadlines { due_ms: 90 });
    assert_eq!(shop.order.refund_by_ms(LINE), None);
}

#[test]
fn a_reversal_frees_its_refund_only_once_it_is_checked_or_advanced() {
    for action in [FundingAction::Release, FundingAction::Fund] {
        let mut shop = partly_refunded();
        reverse(&mut shop);
        assert_eq!(shop.transfer(), []);
        step(&mut shop, action);
        assert_eq!(shop.transfer(), [(Refund, 1_000, 0)]);
    }
}

#[test]
fn a_late_reversal_does_not_stop_a_refund_that_was_advanced() {
    let mut shop = partly_refunded();
    step(&mut shop, FundingAction::Fund);
    step(&mut shop, FundingAction::Withhold);
    assert!(!shop.order.has_unfunded_refund(LINE));
}

#[test]
fn a_debt_payment_credits_neither_its_surplus_nor_what_the_bank_takes_back() {
    let mut totals = SellerTotals::default();
    let mut before = DebtPaymentTotals::default();
    // the chargeback | the seller's balance, escrow and the operator's balance
    for (status, expected) in [(Chargeback::Open, [-150, 0, -180]), (Chargeback::Won, [450, 400, 820])] {
        let mut activity = disputed(status, 1_000);
        activity.fee = Some(30);
        activity.disputes[0].fee = 150;
        let after = DebtPaymentTotals::of_charge(1_000.into(), 400.into(), &activity);
        totals.card_payments.replace(&before, &after);
        before = after;
        let accounts = [Account::Debt, Account::Escrow, Account::ProviderBalance];
        assert_eq!(accounts.map(|account| totals.position().of(account)), expected);
    }
}
