//! Late wins, who is at fault, and complaints that the parties settle.

use super::*;

const WHOLE: u64 = 13_000;

fn shipped() -> Shop {
    let mut shop = Shop::charged(1, NEW_TERMS);
    shop.ok(Seller, 0, ship("1", None));
    shop
}

fn win_late(shop: &mut Shop) -> Vec<EventKind> {
    shop.observe(&disputed(Chargeback::Won, 0))
}

#[test]
fn a_late_win_restores_the_sale_in_whichever_format_the_loss_was_stored() {
    for amount in [700, WHOLE] {
        let mut current = shipped();
        let before = current.ledger.clone();
        current.observe(&disputed(Chargeback::Lost, amount));
        for mut shop in [Shop::stored(&format!("lost-{amount}")), current] {
            assert_eq!(
                win_late(&mut shop),
                [EventKind::SaleRestored, EventKind::ChargebackClosed]
            );
            assert_eq!(shop.states(), [LineState::Shipped]);
            assert_eq!(shop.ledger, before);
            shop.ok(Buyer, 0, Action::ConfirmDelivery);
            assert_eq!(shop.transfer(), [(Payout, WHOLE, 1_000)]);
        }
    }
}

#[test]
fn a_late_win_that_was_stored_as_a_failed_refund_is_never_paid_to_the_buyer() {
    let mut shop = Shop::stored("won-late");
    assert_eq!(shop.ok(Operator, 0, Action::RetryTransfers), [EventKind::SaleRestored]);
    assert_eq!(shop.transfer(), []);
    assert_eq!(shop.states(), [LineState::Shipped]);
}

#[test]
fn a_late_win_returns_a_reversed_payout_through_the_balance() {
    let mut current = Shop::paid_out();
    current.observe(&disputed(Chargeback::Lost, WHOLE));
    assert_eq!(current.transfer(), [(Reversal, WHOLE, 1_000)]);
    for mut shop in [Shop::stored("lost-and-reversed"), current] {
        win_late(&mut shop);
        assert_eq!(shop.transfer(), []);
        assert_eq!(shop.money(), [0, 0, 12_000, 13_000]);
    }
}

#[test]
fn a_late_win_keeps_what_the_seller_had_granted() {
    for amount in [700, 2_000, WHOLE] {
        let mut current = shipped();
        current.ok(Seller, 0, Action::RefundPart { amount: 2_000 });
        current.observe(&disputed(Chargeback::Lost, amount));
        for mut shop in [Shop::stored(&format!("granted-and-lost-{amount}")), current] {
            win_late(&mut shop);
            assert_eq!(shop.states(), [LineState::Shipped]);
            shop.transfer();
            let flow = shop.order.flows(LineIndex(0))[0];
            assert_eq!([flow.granted.get(), flow.refunded.get()], [2_000, 2_000]);
        }
    }
}

#[test]
fn a_chargeback_is_not_the_fault_of_a_buyer_who_lacks_a_lot_or_a_refund() {
    let fault = |shop: &Shop, at_ms, is_seller_banned| {
        shop.order.fault(
            LineIndex(0),
            Incident::Chargeback {
                at_ms,
                is_seller_banned,
            },
        )
    };
    let mut shop = Shop::charged(2, NEW_TERMS);
    assert_eq!(fault(&shop, 0, false), Fault::Buyer);
    assert_eq!(fault(&shop, 0, true), Fault::Other);
    assert_eq!(fault(&shop, DEADLINES.ship_ms + 1, false), Fault::Other);
    shop.ok(Seller, 1, Action::RefundInFull);
    assert_eq!(fault(&shop, 0, false), Fault::Other);
    shop.transfer();
    assert_eq!(fault(&shop, 0, false), Fault::Buyer);
}

#[test]
fn an_offer_binds_only_at_its_amount_and_until_staff_step_in() {
    let offer = |amount| Action::OfferRefund { amount };
    let accept = |amount| Action::AcceptRefund { amount: Some(amount) };
    let mut shop = shipped();
    assert!(shop.act(Seller, 0, offer(500)).is_err());
    shop.ok(Buyer, 0, Action::OpenDispute);
    for amount in [0, WHOLE] {
        assert!(matches!(shop.act(Seller, 0, offer(amount)), Err(Error::Invalid { .. })));
    }
    shop.ok(Seller, 0, offer(900));
    shop.ok(Seller, 0, offer(500));
    assert!(matches!(shop.act(Buyer, 0, accept(900)), Err(Error::Stale(_))));
    assert!(shop.act(Seller, 0, accept(500)).is_err());
    for (role, action) in [
        (Buyer, Action::DeclineRefund),
        (Operator, Action::OpenDispute),
        (Operator, Action::RefundPart { amount: 500 }),
    ] {
        let mut ended = shop.clone();
        ended.ok(role, 0, action);
        assert!(ended.act(Buyer, 0, accept(500)).is_err());
        assert_eq!(ended.states(), [LineState::Disputed]);
    }
    shop.ok(Buyer, 0, accept(500));
    assert!(shop.act(Buyer, 0, accept(500)).is_err());
    assert_eq!(shop.transfer(), [(Refund, 500, 0)]);
}

#[test]
fn a_released_payout_is_held_again_when_the_inquiry_becomes_a_chargeback() {
    let mut shop = shipped();
    shop.observe(&inquiry());
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    shop.ok(Operator, 0, Action::ReleasePayout);
    assert_eq!(shop.clone().transfer(), [(Payout, WHOLE, 1_000)]);
    shop.observe(&disputed(Chargeback::Open, WHOLE));
    assert!(shop.act(Operator, 0, Action::ReleasePayout).is_err());
    assert_eq!(shop.transfer(), []);
}

fn with_second_lot() -> Shop {
    let mut shop = Shop::charged(1, NEW_TERMS);
    shop.add_lot();
    shop
}

fn with_held_charge(party: Party) -> Shop {
    let mut shop = with_second_lot();
    shop.ok(System, 1, win());
    let payment = PaymentIndex(1);
    shop.ok(System, 1, Action::HoldCharge { payment, party });
    shop
}

/// A paid lot, and a second win in its parcel whose automatic charge waits for a tax quote or for the seller's limit.
fn waiting_charges() -> [Shop; 2] {
    let mut unquoted = with_second_lot();
    unquoted.order.lines[1].terms = tax::taxed(false, commerce_types::tax::Liability::Site);
    unquoted.ok(System, 1, win());
    [unquoted, with_held_charge(Party::Seller)]
}

#[test]
fn a_buyer_is_excused_if_the_seller_ships_the_parcel_before_a_waiting_charge() {
    for mut shop in waiting_charges() {
        assert!(shop.ok(Seller, 0, ship("1", None)).contains(&EventKind::CheckoutReset));
        assert!(!shop.order.lines[1].is_binding());
    }
}

#[test]
fn a_buyer_is_not_excused_by_their_own_reset_decline_or_limit() {
    for mut shop in waiting_charges() {
        shop.now_ms = DEADLINES.ship_ms;
        assert!(shop.ok(Buyer, 0, Action::Cancel).contains(&EventKind::CheckoutReset));
        assert!(shop.order.lines[1].is_binding());
    }
    let mut declined = with_second_lot();
    declined.ok(System, 1, win());
    declined.finish_charge(1, ChargeOutcome::Failed(DeclineReason::Declined));
    for mut shop in [declined, with_held_charge(Party::Buyer)] {
        assert!(shop.ok(Seller, 0, ship("1", None)).contains(&EventKind::CheckoutReset));
        assert!(shop.order.lines[1].is_binding());
    }
}
