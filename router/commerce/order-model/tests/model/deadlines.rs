//! Every order ends.

use super::*;

#[test]
fn a_lot_that_is_not_shipped_in_time_is_refunded() {
    let mut shop = Shop::charged(1, NEW_TERMS);
    shop.now_ms = DEADLINES.ship_ms - 1;
    assert!(shop.act(Buyer, 0, Action::Cancel).is_err());
    shop.now_ms += 1;
    assert_eq!(shop.ok(System, 0, Action::Expire), []);
    let mut forgotten = shop.clone();
    shop.ok(Buyer, 0, Action::Cancel);
    forgotten.now_ms = forgotten.order.next_deadline_ms().unwrap();
    forgotten.ok(System, 0, Action::Expire);
    for mut shop in [shop, forgotten] {
        assert_eq!(shop.order.lines[0].cancel_reason(), Some(CancelReason::NotShipped));
        assert_eq!(
            (shop.transfer(), shop.order.is_open()),
            (vec![(Refund, 13_000, 0)], false)
        );
    }
}

#[test]
fn a_shipped_lot_completes_by_itself_unless_it_is_disputed() {
    let mut shop = Shop::charged(1, NEW_TERMS);
    shop.ok(Seller, 0, ship("1", None));
    shop.ok(Buyer, 0, Action::OpenDispute);
    shop.now_ms = DEADLINES.complete_ms;
    assert_eq!(shop.ok(System, 0, Action::Expire), []);
    shop.ok(Buyer, 0, Action::ResolveDispute { refund: false });
    assert_eq!(shop.ok(System, 0, Action::Expire), [EventKind::Delivered]);
    assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
}

#[test]
fn settling_an_unshipped_lot_is_accepted_but_holds_the_money() {
    let mut shop = Shop::charged(1, NEW_TERMS);
    assert_eq!(shop.ok(Seller, 0, Action::Settle), [EventKind::Delivered]);
    shop.now_ms = 10_000 * HOUR_MS;
    assert_eq!((shop.transfer(), shop.order.is_open()), (vec![], true));
    shop.ok(Buyer, 0, Action::ConfirmDelivery);
    assert_eq!(shop.transfer(), [(Payout, 13_000, 1_000)]);
}

#[test]
fn a_lot_from_before_the_upgrade_has_no_new_deadline() {
    let mut shop = Shop::charged(1, TERMS);
    shop.now_ms = 10_000 * HOUR_MS;
    assert!(shop.order.next_deadline_ms().is_none() && shop.act(Buyer, 0, Action::Cancel).is_err());
}
