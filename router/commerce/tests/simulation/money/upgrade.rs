//! The upgrade from cluster version 6 to 7, which moves the ledgers to new accounts.

use super::{LEAD_MS, assert_no_failures, operator, run_with, scripts};
use crate::{
    checkers::violations,
    clients::{pay, ship},
    formats::assert_release_0_3_0_reads,
    restores::{HOUR_MS, act, assert_settled, deliver, line},
    scripts::{BUYER, SELLER},
    workload::Plan,
    world::{Config, NODES, World, id, simulate, sleep_ms},
};
use auction::{Id, Money};
use commerce::{
    orders::model::{Action, LineState},
    ports::cards::Chargeback,
};
use commerce_types::BALANCES_VERSION;
use marketplace::account::AccountOp;

const CARDLESS_BUYER: &str = "m-cat";
/// Each lot is named after what has happened to it. Its state is the one before and after the upgrade.
const LOTS: [(&str, LineState); 17] = {
    use LineState::*;
    [
        ("declined", AwaitingPayment),
        ("on-page", AwaitingPayment),
        ("canceled", Canceled),
        ("paid", Paid),
        ("shipped", Shipped),
        ("disputed", Disputed),
        ("payout-due", Delivered),
        ("paid-out", Delivered),
        ("refunded", Refunded),
        ("partly-reversed", Delivered),
        ("reversed", Refunded),
        ("chargeback-open", Disputed),
        ("chargeback-won", Delivered),
        ("chargeback-lost", Refunded),
        ("lost-after-refund", Refunded),
        ("dashboard-refund", Paid),
        ("reversal-refused", RefundDue),
    ]
};

fn hold_of(world: &World, lot: &Id) -> String {
    let state = world.state();
    let mut charges = state.processor.charges();
    charges
        .find(|(_, charge)| charge.lots[0].auction == *lot)
        .unwrap()
        .0
        .clone()
}

async fn charge_back(world: &World, lot: &Id, status: Chargeback) {
    let hold = hold_of(world, lot);
    world.with_processor(|processor| {
        processor.open_dispute(&hold, Money::MAX);
        processor.decide_dispute(&hold, status);
    });
    world.send_payment_event(&hold).await;
    sleep_ms(10_000).await;
}

async fn advance(world: &World, name: &str) {
    let lot = &id(name);
    let by = async |user, action| act(world, user, lot, action).await.unwrap();
    if ["paid-out", "reversal-refused"].contains(&name) || name.contains("reversed") || name.contains("chargeback") {
        deliver(world, lot).await;
    }
    match name {
        "on-page" => by(CARDLESS_BUYER, pay("page")).await,
        "canceled" => by(CARDLESS_BUYER, Action::Cancel).await,
        "shipped" => by(SELLER, ship(1, None)).await,
        "disputed" => by(BUYER, Action::OpenDispute).await,
        "payout-due" => by(SELLER, Action::Settle).await,
        "refunded" | "reversed" => by(SELLER, Action::RefundInFull).await,
        "partly-reversed" => by(SELLER, Action::RefundPart { amount: 1_000 }).await,
        "chargeback-open" => charge_back(world, lot, Chargeback::Open).await,
        "chargeback-won" => charge_back(world, lot, Chargeback::Won).await,
        "chargeback-lost" => charge_back(world, lot, Chargeback::Lost).await,
        "lost-after-refund" => {
            by(SELLER, Action::Refund).await;
            charge_back(world, lot, Chargeback::Lost).await;
        }
        "dashboard-refund" => {
            let hold = hold_of(world, lot);
            world.with_processor(|processor| processor.refund_in_dashboard(&hold, 2_000));
        }
        "reversal-refused" => {
            world.with_processor(|processor| processor.withdraw(&id(SELLER)));
            by(SELLER, Action::RefundInFull).await;
        }
        _ => {}
    }
}

#[test]
fn card_orders_in_every_state_migrate_and_still_balance() {
    let config = Config {
        version: BALANCES_VERSION - 1,
        payout_delay_ms: HOUR_MS,
        ship_within_ms: HOUR_MS,
        complete_after_ms: HOUR_MS,
        ..scripts::config()
    };
    let world = simulate(config, async |world| {
        world.register_seller(&id(SELLER)).await;
        world.onboard(SELLER);
        for (buyer, card, lots) in [(CARDLESS_BUYER, "declined", &LOTS[..3]), (BUYER, "good", &LOTS[3..])] {
            world.save_wallet(&id(buyer), card);
            (lots.iter()).for_each(|(lot, _)| world.open_lot(&id(lot), &id(SELLER), &[id(buyer)], 5_000));
        }
        world.close_lots().await;
        sleep_ms(30_000).await;
        for (lot, _) in LOTS {
            advance(world, lot).await;
        }
        let states = || LOTS.map(|(lot, _)| (lot, line(world, &id(lot)).state()));
        assert_eq!(states(), LOTS);
        assert_release_0_3_0_reads(&world.state());
        let movements = world.state().processor.movements.clone();

        (0..NODES).for_each(|node| world.state().nodes[node].version = BALANCES_VERSION);
        sleep_ms(600_000).await;
        assert_eq!(states(), LOTS);
        assert_eq!(
            world.state().processor.movements,
            movements,
            "the migration has moved money"
        );
        assert_eq!(line(world, &id("dashboard-refund")).refunded(), 2_000);
        let orders = world.state().orders();
        for order in &orders {
            // The accounts of an order that was never paid do not change.
            let first = &order.lines[0];
            assert_eq!(order.is_v1(), first.buyer == id(CARDLESS_BUYER), "{}", first.auction);
        }
        assert!(orders.iter().all(|order| order.lines[0].terms.deadlines.is_none()));
        crate::restores::assert_books_agree(world);

        let open = hold_of(world, &id("chargeback-open"));
        world.with_processor(|processor| processor.decide_dispute(&open, Chargeback::Lost));
        sleep_ms(2 * HOUR_MS).await;
        operator::wind_down(world).await;
        assert_settled(world).await;
    });
    assert_eq!(violations(&world), []);
}

/// The nodes learn the new version one by one, while the sales go on or after they have ended.
fn upgrade(plan: &mut Plan) {
    plan.at(LEAD_MS + 58_000..=LEAD_MS + 120_000, async |world| {
        assert_release_0_3_0_reads(&world.state());
        for node in 0..NODES {
            world.state().nodes[node].version = BALANCES_VERSION;
            sleep_ms(world.random(0..=5_000)).await;
        }
    });
}

#[test]
fn dishonest_sales_of_version_6_migrate_under_faults() {
    let config = |seed| Config {
        version: BALANCES_VERSION - 1,
        ..super::config(seed)
    };
    let seeds = crate::seeds().step_by(4);
    assert_no_failures(
        &Vec::from_iter(seeds.map(|seed| run_with(config(seed), upgrade))),
        |_| true,
    );
}

#[test]
fn the_migration_posts_a_later_orders_loss_before_it_requests_a_payout() {
    let config = Config {
        version: BALANCES_VERSION - 1,
        payout_delay_ms: 60_000,
        ..scripts::config()
    };
    simulate(config, async |world| {
        world.register_seller(&id(SELLER)).await;
        world.onboard(SELLER);
        world.save_wallet(&id(BUYER), "good");
        let due = scripts::sell(world, "due").await;
        advance(world, scripts::sell(world, "lost-after-refund").await.as_str()).await;
        // The payout's job finds a ban, and does not run again before the upgrade.
        let set_ban = |reason| world.account(&id(SELLER), AccountOp::Ban { reason }).unwrap();
        set_ban(Some("fraud".into()));
        deliver(world, &due).await;
        sleep_ms(120_000).await;
        set_ban(None);
        sleep_ms(3_000).await;
        assert!(!line(world, &due).is_paid_out());

        (0..NODES).for_each(|node| world.state().nodes[node].version = BALANCES_VERSION);
        sleep_ms(600_000).await;
        assert!(line(world, &due).is_paid_out());
        assert_eq!(world.state().processor.accounts[&id(SELLER)].balance, 0);
    });
}
