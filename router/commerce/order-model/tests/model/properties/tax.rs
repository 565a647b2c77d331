//! The same steps on taxed lots, whose quotes arrive at any moment.

use super::*;
use crate::tax::{quotes, taxed};
use commerce_types::tax::{Liability, TaxKind};

fn answer_quotes(world: &mut World, rate_ppm: u32) {
    for response in quotes(&world.shop, rate_ppm) {
        world.act(System, 0, &response);
    }
}

fn check_tax(shop: &Shop, rate_ppm: u32) {
    let order = &shop.order;
    let rows = order.tax_postings(&Order::new(order.id, order.seller.clone(), order.currency, None));
    let owed: i64 = rows
        .iter()
        .filter(|row| row.kind != TaxKind::SellerSale)
        .map(|row| row.tax)
        .sum();
    assert_eq!(shop.ledger.of(Account::TaxOwed), -i128::from(owed));
    for line in order.lines.iter().filter(|line| line.undisputed_state().is_paid()) {
        let kept = (line.total() - line.refunded()).get();
        let exact = kept * u64::from(rate_ppm) / (1_000_000 + u64::from(rate_ppm));
        let tax = (line.tax_amount() - line.refunded_tax()).get();
        // Each lot's fee is rounded when it is quoted, moved and refunded.
        assert!(tax.abs_diff(exact) <= 3 * LOTS as u64, "{tax} of {kept} is tax");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn the_tax_stays_in_proportion_and_money_is_conserved(
        (is_inclusive, is_sites, is_direct, starts_paid) in any::<(bool, bool, bool, bool)>(),
        rate_ppm in 0..300_000_u32,
        steps in proptest::collection::vec((0..LOTS, step(), any::<bool>()), 1..60),
    ) {
        let terms = taxed(is_inclusive, if is_sites { Liability::Site } else { Liability::Seller });
        let mode = if is_direct && !starts_paid { PaymentMode::Direct } else { PaymentMode::Provider };
        let mut world = run_steps(0, &[]);
        world.shop = Shop::with(LOTS, mode, terms);
        if starts_paid {
            world.act(System, 0, &win());
            answer_quotes(&mut world, rate_ppm);
            world.collect(true);
        }
        world.check_spending();
        for (line, step, is_answered) in &steps {
            world.run(*line, step);
            if *is_answered {
                answer_quotes(&mut world, rate_ppm);
            }
            world.check();
            world.check_spending();
            check_tax(&world.shop, rate_ppm);
        }
        world.check_against_processor();
    }
}
