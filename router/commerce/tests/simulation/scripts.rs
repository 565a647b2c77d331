//! Scripted runs: round-trip counts, schedules that few seeds reach, and restores.

use crate::{
    checkers::{Checker, decode, violations},
    clients::{Call, Intent, checkout, pay, report_payment, ship},
    world::{Config, NODES, SHARDS, World, id, shard_of, simulate, sleep_ms},
};
use auction::Id;
use commerce::orders::{
    OrderView,
    model::{Action, LineState, Order},
};
use marketplace::account::AccountOp;

const HOP_MS: u64 = 50;
pub(crate) const SELLER: &str = "m-sue";
pub(crate) const BUYER: &str = "m-ann";

/// Sells the lots of one show to `BUYER`.
pub(crate) async fn sell(world: &World, count: usize) -> Vec<Id> {
    let lots = close_sold_lots(world, count).await;
    sleep_ms(60_000).await;
    lots
}

/// Like [`sell`], but returns at the close, before any job has run.
async fn close_sold_lots(world: &World, count: usize) -> Vec<Id> {
    let lots: Vec<Id> = (0..count).map(|number| id(&format!("lot{number}"))).collect();
    world.register_seller(&id(SELLER)).await;
    world.register(&id(BUYER));
    world.create_show("tea", &lots);
    for lot in &lots {
        world.open_lot(lot, &id(SELLER), &["m-bob", BUYER].map(id), 5_000);
    }
    world.close_lots().await;
    lots
}

/// Sends a request to the node that leads nothing.
pub(crate) async fn send(
    world: &World,
    user: &str,
    lot: &Id,
    intent: Intent,
    key: &str,
) -> commerce::Result<OrderView> {
    let call = Call::new(&id(user), lot, intent);
    let task = world.spawn_on(NODES - 1, None, |commerce| call.send(commerce, key.into()));
    task.await.unwrap()
}

/// The sequential round trips of each step from checkout to shipping. The provider answers in no time.
fn round_trips(count: usize, has_provider: bool) -> Vec<u64> {
    let mut counts = Vec::new();
    let config = Config {
        has_provider,
        ..Config::scripted(HOP_MS)
    };
    simulate(config, async |world| {
        let lots = sell(world, count).await;
        let mut steps = vec![(BUYER, checkout(&id(BUYER), 1, lots.clone()), LineState::AwaitingPayment)];
        if has_provider {
            steps.push((BUYER, pay("card"), LineState::Paid));
        } else {
            steps.push((BUYER, report_payment(), LineState::PaymentReported));
            steps.push((SELLER, Action::ConfirmPayment { amount: None }, LineState::Paid));
        }
        steps.push((SELLER, ship(1, None), LineState::Shipped));
        for (user, action, state) in steps {
            let started_ms = world.elapsed_ms();
            let view = send(world, user, &lots[0], Intent::Act(action), "key").await.unwrap();
            counts.push((world.elapsed_ms() - started_ms).div_ceil(2 * HOP_MS));
            let states: Vec<_> = view.order.lines.iter().map(|line| line.state()).collect();
            assert_eq!(states, vec![state; count]);
            sleep_ms(10_000).await;
        }
    });
    counts
}

#[test]
fn checkout_payment_and_shipping_take_three_round_trips_for_1_or_50_lots() {
    for count in [1, 50] {
        assert_eq!(round_trips(count, false), [3, 3, 3, 3], "{count} lots");
    }
}

/// The order does not exist before its handover, so this checkout also waits for that.
#[test]
fn a_checkout_at_the_close_takes_nine_round_trips() {
    simulate(Config::scripted(HOP_MS), async |world| {
        let lots = close_sold_lots(world, 1).await;
        let started_ms = world.elapsed_ms();
        let action = Intent::Act(checkout(&id(BUYER), 1, lots.clone()));
        send(world, BUYER, &lots[0], action, "key").await.unwrap();
        assert_eq!((world.elapsed_ms() - started_ms).div_ceil(2 * HOP_MS), 9);
    });
}

/// The attempt is committed before the provider is called, and its result afterwards.
#[test]
fn a_provider_payment_takes_five_round_trips_for_1_or_50_lots() {
    for count in [1, 50] {
        assert_eq!(round_trips(count, true), [3, 5, 3], "{count} lots");
    }
}

#[test]
fn a_retried_cancellation_does_not_end_the_next_offer() {
    simulate(Config::scripted(HOP_MS), async |world| {
        let lot = &sell(world, 1).await[0];
        let cancel = async || {
            send(world, SELLER, lot, Intent::Act(Action::Cancel), "same")
                .await
                .unwrap()
        };
        let first = cancel().await;
        send(world, SELLER, lot, Intent::Offer(2), "").await.unwrap();
        assert_eq!(cancel().await.order.id, first.order.id);
        let action = Intent::Act(checkout(&id("m-bob"), 1, Vec::new()));
        send(world, "m-bob", lot, action, "").await.unwrap();
    });
}

#[test]
fn a_retry_succeeds_although_the_action_is_no_longer_allowed() {
    simulate(Config::scripted(HOP_MS), async |world| {
        let lot = &sell(world, 1).await[0];
        let action = Intent::Act(checkout(&id(BUYER), 1, Vec::new()));
        send(world, BUYER, lot, action.clone(), "same").await.unwrap();
        send(world, BUYER, lot, Intent::Act(report_payment()), "")
            .await
            .unwrap();
        let reason = Some("fraud".into());
        world.account(&id(SELLER), AccountOp::Ban { reason }).unwrap();
        sleep_ms(10_000).await;
        send(world, SELLER, lot, Intent::Act(Action::RejectPayment), "")
            .await
            .unwrap();
        assert!(send(world, BUYER, lot, action.clone(), "other").await.is_err());
        assert!(!send(world, BUYER, lot, action, "same").await.unwrap().is_seller_active);
    });
}

/// The backup predates the winning bids. The three lots are on different shards, one of which is also the seller's.
async fn sell_and_restore(world: &World, shard: usize) {
    let lots = ["lot0", "lot1", "lot2"].map(id);
    world.register_seller(&id(SELLER)).await;
    world.create_show("tea", &lots);
    for lot in &lots {
        world.open_lot(lot, &id(SELLER), &[id("m-bob")], 5_000);
    }
    sleep_ms(10_000).await;
    let backup = world.state().shards[shard].replica.clone();
    for lot in &lots {
        let bid = auction::Action::Bid { amount: 9_000 };
        world.submit(lot, &id(BUYER), bid).unwrap();
    }
    world.close_lots().await;
    sleep_ms(10_000).await;
    let confirm = Action::ConfirmPayment { amount: None };
    for (user, action) in [(BUYER, checkout(&id(BUYER), 1, lots.to_vec())), (SELLER, confirm)] {
        send(world, user, &lots[0], Intent::Act(action), "").await.unwrap();
    }
    world.state().has_faults = true;
    world.restore(shard, backup);
    world.close_lots().await;
    world.state().has_faults = false;
    sleep_ms(600_000).await;
}

#[test]
fn after_a_restore_each_lot_has_one_live_order_for_its_current_winner() {
    for seed in 0..4 * SHARDS {
        let (shard, seed) = (seed % SHARDS, seed as u64);
        let config = Config {
            seed,
            ..Config::scripted(HOP_MS)
        };
        let world = simulate(config, async |world| sell_and_restore(world, shard).await);
        let orders: Vec<Order> = world.state().of_kind("order").map(decode).collect();
        for lot in ["lot0", "lot1", "lot2"].map(id) {
            let lines = orders.iter().flat_map(|order| &order.lines);
            let lines = lines.filter(|line| line.auction == lot);
            let mut offers: Vec<_> = lines
                .map(|line| (line.offer, line.buyer.as_str(), line.state()))
                .collect();
            offers.sort_unstable();
            let expected = match (shard_of(&lot) == shard, shard_of(&id(SELLER)) == shard) {
                (false, false) => vec![(1, BUYER, LineState::Paid)],
                (false, true) => vec![(1, BUYER, LineState::AwaitingCheckout)],
                (true, true) => vec![(1, "m-bob", LineState::AwaitingCheckout)],
                (true, false) => vec![
                    (1, BUYER, LineState::RefundDue),
                    (2, "m-bob", LineState::AwaitingCheckout),
                ],
            };
            assert_eq!(offers, expected, "{lot} with seed {seed}");
        }
        let unbalanced = violations(&world).into_iter().find(|(by, _)| *by == Checker::Ledger);
        assert_eq!(unbalanced, None, "seed {seed}");
    }
}
