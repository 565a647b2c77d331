//! Drops a seller's jobs at each step of a card sale, and has the check schedule them again.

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

fn config_with_policy() -> Config {
    Config {
        has_policy: true,
        ..config()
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

async fn buy_and_receive(world: &World, lot: &Id) {
    world.save_wallet(&id(BUYER), "good");
    buy(world, lot, BUYER).await;
    act(world, SELLER, lot, ship(1, None)).await;
    act(world, BUYER, lot, Action::ConfirmDelivery).await;
}

fn paid_to_seller(world: &World) -> i64 {
    world.state().processor.paid_to(&id(SELLER))
}

/// Drops the seller's jobs. The lot is then stuck for two hours, until a repair.
async fn drop_jobs_and_repair(world: &World, lot: &Id, job_type: &str) {
    assert_clean(world).await;
    clear(world, "job", SELLER);
    world.state().processor.is_down = false;
    let before = (line(world, lot), charges(world), paid_to_seller(world));
    sleep_ms(2 * HOUR_MS).await;

    let found = check(world).await;
    assert_eq!(codes(&found), [Code::JobMissing].into());
    assert!(found.violations[0].description.contains(job_type), "{found:?}");
    assert_eq!((line(world, lot), charges(world), paid_to_seller(world)), before);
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
        buy_and_receive(world, lot).await;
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
    with_open_lot(config_with_policy(), async |world, lot| {
        buy_and_receive(world, lot).await;
        sleep_ms(2 * HOUR_MS).await;
        world.with_processor(|processor| processor.withdraw(&id(SELLER)));
        act(world, SELLER, lot, Action::RefundInFull).await;
        sleep_ms(SETTLE_MS).await;
        assert_eq!(line(world, lot).state(), LineState::RefundDue);
        drop_jobs_and_repair(world, lot, "order.transfer").await;
        assert_eq!(line(world, lot).state(), LineState::Refunded);
    });
}

#[test]
fn a_payable_balance_is_paid_out() {
    with_open_lot(config_with_policy(), async |world, lot| {
        buy_and_receive(world, lot).await;
        world.state().processor.is_down = true;
        sleep_ms(3 * HOUR_MS).await;
        assert_eq!(paid_to_seller(world), 0);
        drop_jobs_and_repair(world, lot, "balance.pay_credit").await;
        assert!(line(world, lot).is_paid_out());
        assert!(paid_to_seller(world) > 0);
    });
}

#[test]
fn a_reserve_is_paid_out_after_its_period() {
    with_open_lot(config_with_policy(), async |world, lot| {
        buy_and_receive(world, lot).await;
        sleep_ms(HOUR_MS + HOUR_MS / 2).await;
        let without_reserve = paid_to_seller(world);
        assert!(without_reserve > 0);
        drop_jobs_and_repair(world, lot, "balance.pay_credit").await;
        assert!(paid_to_seller(world) > without_reserve);
    });
}
