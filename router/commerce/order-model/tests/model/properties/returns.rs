//! The same invariants with withdrawals among the steps. Earnings wait, and every return ends.

use super::*;
use crate::returns::{RETURN_TERMS, RETURNS, alone, send_back, wait, withdraw};

fn return_step() -> impl Strategy<Value = Step> {
    let actions = vec![
        (Buyer, withdraw()),
        (Buyer, alone(ReturnStep::Withdraw { is_excused: true })),
        (Operator, withdraw()),
        (Buyer, send_back("2")),
        (Buyer, send_back("3")),
        (Seller, alone(ReturnStep::Receive)),
        (Seller, alone(ReturnStep::Accept)),
        (Buyer, alone(ReturnStep::Close)),
        (Operator, alone(ReturnStep::Close)),
        (Seller, Action::OpenDispute),
        (Buyer, Action::ResolveDispute { refund: false }),
        (System, Action::Expire),
    ];
    proptest::sample::select(actions).prop_map(|(role, action)| Step::Act(role, Box::new(action)))
}

/// Two lots have shipped, and the third is paid.
fn shipped_world(mode: PaymentMode) -> World {
    let mut world = run_steps(0, &[]);
    world.shop = Shop::with(LOTS, mode, RETURN_TERMS);
    if mode == PaymentMode::Direct {
        world.shop.ok(Buyer, 0, checkout(&[1, 2]));
        world.shop.ok(Seller, 0, confirm(None));
    } else {
        world.shop.ok(System, 0, win());
        world.collect(true);
    }
    world.shop.ok(Seller, 0, ship("1", Some(&[1])));
    world.check_spending();
    world
}

fn check_earnings_wait(mut shop: Shop) {
    let known = shop.order.transfers.len();
    shop.ok(System, 0, release());
    for made in shop.order.transfers[known..].iter().filter(|made| made.kind == Payout) {
        let line = &shop.order.lines[made.line];
        assert!(line.delivered_ms.unwrap() + RETURNS.withdrawal_ms <= shop.now_ms);
        assert_eq!(line.open_return(), None);
    }
}

proptest! {
    #[test]
    fn returns_conserve_money_hold_earnings_and_end_whatever_the_parties_do(
        mode in proptest::sample::select(vec![PaymentMode::Direct, PaymentMode::Provider]),
        steps in proptest::collection::vec((0..LOTS, prop_oneof![step(), return_step()]), 1..60),
    ) {
        let mut world = shipped_world(mode);
        for (line, step) in &steps {
            world.run(*line, step);
            world.check();
            world.check_spending();
            check_earnings_wait(world.shop.clone());
        }
        world.check_against_processor();
        // No line has more than four deadlines left.
        for _ in 0..4 * LOTS {
            wait(&mut world.shop);
            check_earnings_wait(world.shop.clone());
        }
        prop_assert_eq!(world.shop.order.next_deadline_ms(), None);
        let order = &world.shop.order;
        for at in order.lines_where(|line| line.open_return().is_some()) {
            let line = &order.lines[at];
            let is_with_staff = line.is_replaced || line.progress.dispute == Some(DisputeOpener::Staff);
            prop_assert_eq!(line.state(), LineState::Disputed);
            prop_assert!(is_with_staff || order.has_open_chargeback(at));
        }
    }
}
