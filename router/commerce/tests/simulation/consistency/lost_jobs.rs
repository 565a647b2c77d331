//! Drops an order's jobs at each step of a card sale, as a restart of release 0.5.0 could.

use super::{SELLER, SETTLE_MS, act, assert_clean, buy, check, codes, invariants::clear, open, register_users, repair};
use crate::{
    clients::ship,
    restores::{HOUR_MS, assert_settled, charges, line},
    world::{Config, World, id, simulate, sleep_ms},
};
use auction::Id;
use commerce::{
    check::Code,
    orders::model::{Action, LineState},
};

const BUYER: &str = "m-ann";

fn config() -> Config {
    Config {
        has_provider: true,
        has_cards: true,
        new_seller_delay_ms: HOUR_MS,
        ..Config::scripted(5)
    }
}

fn with_open_lot(config: Config, script: impl AsyncFnOnce(&World, &Id)) {
    simulate(config, async |world| {
        register_users(world).await;
        world.onboard(SELLER);
        open(world, &id("jar"));
        script(world, &id("jar")).await;
    });
}

/// Drops the seller's jobs. The lot is then stuck for two hours, until a repair.
async fn drop_jobs_and_repair(world: &World, lot: &Id, job_type: &str) {
    assert_clean(world).await;
    clear(world, "job", SELLER);
    world.state().processor.is_down = false;
    let before = (line(world, lot), charges(world));
    sleep_ms(2 * HOUR_MS).await;

    let found = check(world).await;
    assert_eq!(codes(&found), [Code::OrderJobMissing].into());
    assert!(found.violations[0].description.contains(job_type), "{found:?}");
    assert_eq!((line(world, lot), charges(world)), before);
    repair(world).await;
    assert_clean(world).await;
    assert_settled(world).await;
}

#[test]
fn an_unpaid_order_expires() {
    with_open_lot(config(), async |world, lot| {
        buy(world, lot, BUYER).await;
        drop_jobs_and_repair(world, lot, "order.expire").await;
        assert_eq!(line(world, lot).state(), LineState::Canceled);
    });
}

#[test]
fn a_pending_charge_is_collected_once() {
    with_open_lot(config(), async |world, lot| {
        world.save_wallet(&id(BUYER), "good");
        world.state().processor.is_down = true;
        buy(world, lot, BUYER).await;
        drop_jobs_and_repair(world, lot, "order.collect").await;
        assert_eq!(line(world, lot).state(), LineState::Paid);
        assert_eq!(charges(world).len(), 1);
    });
}

#[test]
fn a_due_payout_is_released() {
    with_open_lot(config(), async |world, lot| {
        world.save_wallet(&id(BUYER), "good");
        buy(world, lot, BUYER).await;
        act(world, SELLER, lot, ship(1, None)).await;
        act(world, BUYER, lot, Action::ConfirmDelivery).await;
        sleep_ms(SETTLE_MS).await;
        drop_jobs_and_repair(world, lot, "order.release_payouts").await;
        assert!(line(world, lot).is_paid_out());
    });
}

#[test]
fn a_requested_refund_is_made() {
    with_open_lot(config(), async |world, lot| {
        world.save_wallet(&id(BUYER), "good");
        buy(world, lot, BUYER).await;
        world.state().processor.is_down = true;
        act(world, SELLER, lot, Action::Refund).await;
        sleep_ms(SETTLE_MS).await;
        drop_jobs_and_repair(world, lot, "order.transfer").await;
        assert_eq!(line(world, lot).state(), LineState::Refunded);
    });
}

#[test]
fn a_refund_that_waits_for_the_sellers_money_is_made_after_its_deadline() {
    let config = Config {
        has_policy: true,
        ..config()
    };
    with_open_lot(config, async |world, lot| {
        world.save_wallet(&id(BUYER), "good");
        buy(world, lot, BUYER).await;
        act(world, SELLER, lot, ship(1, None)).await;
        act(world, BUYER, lot, Action::ConfirmDelivery).await;
        sleep_ms(2 * HOUR_MS).await;
        world.with_processor(|processor| processor.withdraw(&id(SELLER)));
        act(world, SELLER, lot, Action::RefundInFull).await;
        sleep_ms(SETTLE_MS).await;
        assert_eq!(line(world, lot).state(), LineState::RefundDue);
        drop_jobs_and_repair(world, lot, "order.transfer").await;
        assert_eq!(line(world, lot).state(), LineState::Refunded);
    });
}
