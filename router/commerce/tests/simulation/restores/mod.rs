//! Card payments across a restore: the shards are rewound, while the processor and the webhook endpoints remember.

use crate::{
    checkers::{Checker, decode, violations_of},
    clients::{Intent, OPERATOR, pay, ship},
    scripts::{BUYER, SELLER, send},
    world::{Config, SHARDS, World, id, shard_of, simulate, sleep_ms},
};
use auction::{Id, Money};
use commerce::{
    orders::model::{Action, EarlierCharge, Line, LineState, Order},
    ports::cards::ChargeOutcome,
};
use commerce_core::testing::MemoryShard;
use serde_json::Value;
use std::{collections::BTreeMap, sync::Arc};

const RIVAL: &str = "m-bob";
pub(crate) const HOUR_MS: u64 = 3_600_000;
pub(crate) const ALL: [usize; SHARDS] = [0, 1, 2];

/// Runs a script with a card processor, and checks that no idempotency key and no webhook id got a second meaning.
fn with_cards(seed: u64, script: impl AsyncFnOnce(&World)) -> Arc<World> {
    let config = Config {
        seed,
        has_provider: true,
        has_cards: true,
        ..Config::scripted(20)
    };
    let world = simulate(config, async |world| script(world).await);
    {
        let (state, mut meanings, mut sequences) = (world.state(), BTreeMap::new(), BTreeMap::new());
        assert_eq!(state.provider.reused_keys, [""; 0]);
        for delivery in &state.deliveries {
            let body: Value = serde_json::from_str(&delivery.body).unwrap();
            let meaning = (body["type"].clone(), body["data"].clone());
            assert_eq!(*meanings.entry(&delivery.id).or_insert(meaning.clone()), meaning);
            if let Some(sequence) = body["data"]["sequence"].as_u64() {
                let event = (body["type"].clone(), body["timestamp"].clone());
                assert_eq!(*sequences.entry(sequence).or_insert(event.clone()), event);
            }
        }
    }
    world
}

/// Opens the lots of one show, each with one bid of 5,000 by `leader`. The buyer has saved `card`.
pub(crate) async fn open(world: &World, count: usize, leader: Option<&str>, card: &str) -> Vec<Id> {
    let lots: Vec<Id> = (0..count).map(|number| id(&format!("lot{number}"))).collect();
    world.register_seller(&id(SELLER)).await;
    world.onboard(SELLER);
    world.save_wallet(&id(BUYER), card);
    world.save_wallet(&id(RIVAL), "good");
    world.create_show("tea", &lots);
    for lot in &lots {
        world.open_lot(lot, &id(SELLER), &Vec::from_iter(leader.map(id)), 5_000);
    }
    sleep_ms(5_000).await;
    lots
}

pub(crate) fn back_up(world: &World) -> Vec<MemoryShard> {
    world.state().shards.iter().map(|shard| shard.replica.clone()).collect()
}

pub(crate) fn restore(world: &World, backup: &[MemoryShard], shards: &[usize]) {
    shards.iter().for_each(|at| world.restore(*at, backup[*at].clone()));
}

/// Restores all shards as `admin restore --all` does.
pub(crate) fn restore_cut(world: &World, backup: &[MemoryShard], id: u64) {
    for shard in ALL {
        world.restore_as_part_of(Some(id), shard, backup[shard].clone());
    }
}

/// Closes the lots, with another closing hash than they get if nothing happens after the backup.
async fn close_differently(world: &World, lots: &[Id]) {
    for lot in lots {
        for action in [auction::Action::Pause { for_ms: None }, auction::Action::Resume] {
            world.submit(lot, &id(SELLER), action).unwrap();
        }
    }
    world.close_lots().await;
    sleep_ms(10_000).await;
}

fn outbid(world: &World, lot: &Id, bids: &[(&str, Money)]) {
    for &(bidder, amount) in bids {
        world.submit(lot, &id(bidder), auction::Action::Bid { amount }).unwrap();
    }
}

/// Closes the overdue lots of some shards at once, and lets the jobs finish under faults.
async fn resume(world: &World, shards: &[usize]) {
    shards.iter().for_each(|shard| _ = world.apply_entry(*shard, None));
    world.state().has_faults = true;
    sleep_ms(60_000).await;
    world.state().has_faults = false;
    sleep_ms(120_000).await;
}

pub(crate) async fn act(world: &World, user: &str, lot: &Id, action: Action) -> commerce::Result<()> {
    let key = world.elapsed_ms().to_string();
    let result = send(world, user, lot, Intent::Act(action), &key).await;
    sleep_ms(10_000).await;
    result.map(drop)
}

/// The latest offer of a lot.
pub(crate) fn line(world: &World, lot: &Id) -> Line {
    let orders: Vec<Order> = world.state().of_kind("order").map(decode).collect();
    let lines = orders.into_iter().flat_map(|order| order.lines);
    let own = lines.filter(|line| line.auction == *lot);
    own.max_by_key(|line| line.offer).unwrap()
}

/// For each successful charge: its amount, its refunds, and what the seller has of it.
pub(crate) fn charges(world: &World) -> Vec<[Money; 3]> {
    let state = world.state();
    let charges = state.processor.charges();
    charges
        .map(|(_, charge)| [charge.amount, charge.activity.refunded(), charge.activity.paid_out()])
        .collect()
}

pub(crate) fn first_hold(world: &World) -> String {
    world.state().processor.charges().next().unwrap().0.clone()
}

pub(crate) fn strikes(world: &World) -> usize {
    world.state().of_kind("bidder_strikes").count()
}

/// The orders, the ledger and the processor agree.
pub(crate) async fn assert_settled(world: &World) {
    assert_eq!(world.reconcile().await.findings, []);
    assert_books_agree(world);
}

pub(crate) fn assert_books_agree(world: &World) {
    let checkers = [Checker::Ledger, Checker::Balance, Checker::Solvency];
    assert_eq!(violations_of(world, &checkers), []);
}

async fn assert_reported(world: &World, advice: &str) {
    let findings = world.reconcile().await.findings;
    let [finding] = &findings[..] else {
        panic!("{findings:?}")
    };
    let text = &finding.explanation;
    assert!(
        !finding.is_in_flight && text.contains("after the restore point") && text.contains(advice),
        "{text}"
    );
}

#[test]
fn a_cluster_that_was_never_restored_lists_no_charges() {
    let world = with_cards(0, async |world| {
        let lots = open(world, 2, Some(BUYER), "good").await;
        close_differently(world, &lots).await;
    });
    assert_eq!(charges(&world).len(), 2);
    assert_eq!(world.state().processor.list_calls, 0);
}

#[test]
fn lots_that_close_again_for_the_same_buyer_and_price_keep_their_charges() {
    for (seed, shards) in (0..12).zip([&ALL[..], &[0], &[1], &[2]].into_iter().cycle()) {
        with_cards(seed, async |world| {
            let lots = open(world, 3, Some(BUYER), "good").await;
            let backup = back_up(world);
            close_differently(world, &lots).await;
            let before = charges(world);
            restore(world, &backup, shards);
            resume(world, shards).await;
            let states: Vec<_> = lots.iter().map(|lot| line(world, lot).state()).collect();
            assert_eq!(
                (states, charges(world)),
                (vec![LineState::Paid; 3], before),
                "seed {seed}"
            );
            assert_settled(world).await;
        });
    }
}

#[test]
fn a_restore_to_one_moment_still_finds_the_lost_charges() {
    let config = Config {
        has_provider: true,
        has_cards: true,
        ..Config::scripted(20)
    };
    simulate(config, async |world| {
        let lots = open(world, 1, Some(BUYER), "good").await;
        let backup = back_up(world);
        close_differently(world, &lots).await;
        restore_cut(world, &backup, 1);
        resume(world, &ALL).await;
        assert_eq!(
            (line(world, &lots[0]).state(), charges(world).len()),
            (LineState::Paid, 1)
        );
    });
}

#[test]
fn a_restore_under_another_site_name_charges_nobody_twice() {
    with_cards(0, async |world| {
        let lots = open(world, 1, Some(BUYER), "good").await;
        let backup = back_up(world);
        close_differently(world, &lots).await;
        world.state().processor.is_site_renamed = true;
        restore(world, &backup, &ALL);
        resume(world, &ALL).await;
        assert_eq!(charges(world).len(), 1);
        assert_eq!(line(world, &lots[0]).earlier_charge, Some(EarlierCharge::Unsettled));

        world.state().processor.is_site_renamed = false;
        sleep_ms(HOUR_MS).await;
        assert_eq!(
            (line(world, &lots[0]).state(), charges(world).len()),
            (LineState::Paid, 1)
        );
        assert_settled(world).await;
    });
}

#[test]
fn a_pause_after_a_restore_does_not_use_up_the_time_to_pay() {
    with_cards(0, async |world| {
        let lots = open(world, 1, Some(BUYER), "declined").await;
        close_differently(world, &lots).await;
        world.state().has_stopped_jobs = true;
        restore(world, &back_up(world), &ALL);
        sleep_ms(3 * HOUR_MS).await;
        world.state().has_stopped_jobs = false;
        resume(world, &ALL).await;
        assert_eq!(
            (line(world, &lots[0]).state(), strikes(world)),
            (LineState::AwaitingPayment, 0)
        );
        sleep_ms(2 * HOUR_MS).await;
        assert_eq!(line(world, &lots[0]).state(), LineState::Canceled);
    });
}

#[test]
fn a_second_restore_finds_the_charges_of_both_discarded_histories() {
    with_cards(0, async |world| {
        let lots = open(world, 2, Some(BUYER), "good").await;
        let backup = back_up(world);
        sleep_ms(61_000).await;
        for lot in &lots {
            resume(world, &[shard_of(lot)]).await;
            restore(world, &backup, &ALL);
        }
        resume(world, &ALL).await;
        assert_eq!((charges(world).len(), world.reconcile().await.adopted), (2, 2));
        assert_settled(world).await;
    });
}

#[test]
fn one_charge_for_two_lots_is_adopted_once_both_have_closed() {
    with_cards(0, async |world| {
        let lots = open(world, 2, Some(BUYER), "declined").await;
        let backup = back_up(world);
        close_differently(world, &lots).await;
        let together = crate::clients::checkout(&id(BUYER), 1, lots.clone());
        act(world, BUYER, &lots[0], together).await.unwrap();
        act(world, BUYER, &lots[0], pay("page")).await.unwrap();
        world.pay_on_open_pages().await;
        restore(world, &backup, &ALL);
        world.save_wallet(&id(BUYER), "good");

        resume(world, &[shard_of(&lots[1])]).await;
        assert_eq!(line(world, &lots[1]).earlier_charge, Some(EarlierCharge::Unsettled));
        assert_reported(world, "open again").await;
        resume(world, &ALL).await;
        let (first, second) = (line(world, &lots[0]), line(world, &lots[1]));
        assert_eq!((first.state(), second.state()), (LineState::Paid, LineState::Paid));
        assert_eq!((first.parcel, charges(world)), (second.parcel, vec![[13_500, 0, 0]]));
        assert_settled(world).await;
    });
}

#[test]
fn a_win_at_another_price_waits_until_the_earlier_charge_is_refunded() {
    with_cards(0, async |world| {
        let lots = open(world, 1, Some(BUYER), "good").await;
        let (lot, backup) = (&lots[0], back_up(world));
        outbid(world, lot, &[(RIVAL, 7_000), (BUYER, 9_000)]);
        close_differently(world, &lots).await;
        restore(world, &backup, &ALL);
        resume(world, &ALL).await;
        sleep_ms(3 * HOUR_MS).await;
        let refused = act(world, BUYER, lot, pay("saved_card")).await;
        assert!(matches!(refused, Err(commerce::Error::WrongState(_))), "{refused:?}");
        let deadline = Action::SetDeadline { for_ms: HOUR_MS };
        assert!(act(world, SELLER, lot, deadline).await.is_err());
        assert_eq!(charges(world), [[12_000, 0, 0]]);
        assert_reported(world, "is on hold").await;

        let hold = first_hold(world);
        world.with_processor(|processor| processor.refund_in_dashboard(&hold, 12_000));
        sleep_ms(3 * HOUR_MS).await;
        assert_eq!((charges(world).len(), strikes(world)), (1, 0));
        act(world, BUYER, lot, pay("saved_card")).await.unwrap();
        assert_eq!(charges(world), [[12_000, 12_000, 0], [8_000, 0, 0]]);
        assert_eq!(world.reconcile().await.findings, []);
    });
}

#[test]
fn a_charge_without_a_sale_is_reported_and_not_refunded() {
    // who leads at the restore point | whether the auction exists by then
    for (leader, exists) in [(Some(RIVAL), true), (None, true), (None, false)] {
        with_cards(0, async |world| {
            let empty = back_up(world);
            let lots = open(world, 1, leader, "good").await;
            let backup = if exists { back_up(world) } else { empty };
            outbid(world, &lots[0], &[(BUYER, 9_000)]);
            close_differently(world, &lots).await;
            restore(world, &backup, &ALL);
            resume(world, &ALL).await;
            let rivals = leader.map(|_| [8_000, 0, 0]);
            assert_eq!(
                charges(world),
                Vec::from_iter([[12_000, 0, 0]].into_iter().chain(rivals))
            );
            assert_reported(world, "no longer exists").await;
        });
    }
}

#[test]
fn an_order_that_was_paid_after_the_restore_point_neither_expires_nor_is_charged_again() {
    // how it was paid | whether its page was open at the restore point
    for (method, was_open) in [("saved_card", false), ("page", false), ("page", true)] {
        with_cards(0, async |world| {
            let lots = open(world, 1, Some(BUYER), "declined").await;
            close_differently(world, &lots).await;
            world.save_wallet(&id(BUYER), "good");
            let unpaid = back_up(world);
            act(world, BUYER, &lots[0], pay(method)).await.unwrap();
            let backup = if was_open { back_up(world) } else { unpaid };
            world.pay_on_open_pages().await;
            sleep_ms(48 * HOUR_MS).await;

            world.state().processor.is_down = true;
            restore(world, &backup, &ALL);
            sleep_ms(2 * HOUR_MS).await;
            assert!(act(world, BUYER, &lots[0], Action::Cancel).await.is_err());
            assert_eq!(line(world, &lots[0]).state(), LineState::AwaitingPayment);
            // The buyer tries again.
            _ = act(world, BUYER, &lots[0], pay("saved_card")).await;
            world.state().processor.is_down = false;
            resume(world, &ALL).await;
            let outcome = (line(world, &lots[0]).state(), charges(world).len(), strikes(world));
            assert_eq!(outcome, (LineState::Paid, 1, 0), "{method} {was_open}");
            assert_settled(world).await;
        });
    }
}

#[test]
fn a_charge_that_was_not_prepared_at_the_restore_point_is_not_made_again() {
    with_cards(0, async |world| {
        let lots = open(world, 1, Some(BUYER), "good").await;
        world.state().processor.is_down = true;
        close_differently(world, &lots).await;
        let backup = back_up(world);
        world.state().processor.is_down = false;
        sleep_ms(60_000).await;
        restore(world, &backup, &ALL);
        resume(world, &ALL).await;
        assert_eq!(
            (line(world, &lots[0]).state(), charges(world).len()),
            (LineState::Paid, 1)
        );
        assert_settled(world).await;
    });
}

#[test]
fn a_payment_page_from_after_the_restore_point_can_no_longer_be_paid() {
    with_cards(0, async |world| {
        let lots = open(world, 1, Some(BUYER), "declined").await;
        close_differently(world, &lots).await;
        let backup = back_up(world);
        act(world, BUYER, &lots[0], pay("page")).await.unwrap();
        let page = world.state().processor.intents.keys().next_back().unwrap().clone();
        restore(world, &backup, &ALL);
        resume(world, &ALL).await;
        let late = world.pay_on_page(&page);
        assert!(matches!(late, ChargeOutcome::Failed(_)), "{late:?}");
        // It was not paid, so it expires once the buyer has had a whole payment period.
        sleep_ms(HOUR_MS).await;
        assert_eq!(
            (line(world, &lots[0]).state(), strikes(world)),
            (LineState::Canceled, 1)
        );
    });
}

/// Sells a lot, lets `afterwards` happen to its order, and restores to before the close.
async fn lose_a_sale(world: &World, afterwards: impl AsyncFnOnce(&Id)) -> Id {
    let mut lots = open(world, 1, Some(BUYER), "good").await;
    let backup = back_up(world);
    close_differently(world, &lots).await;
    afterwards(&lots[0]).await;
    restore(world, &backup, &ALL);
    resume(world, &ALL).await;
    lots.remove(0)
}

/// Writes the records and jobs that follow a restore. The seller and the buyer's wallet exist already.
pub(crate) async fn write_formats(world: &World) {
    let lots = [id("lost")];
    world.save_wallet(&id(BUYER), "good");
    world.open_lot(&lots[0], &id(SELLER), &[id(BUYER)], 5_000);
    let backup = back_up(world);
    // The charge is made between the two restores, so it has an epoch.
    restore(world, &backup, &ALL);
    world.close_lots().await;
    sleep_ms(10_000).await;
    restore_cut(world, &backup, 1);
    world.close_lots().await;
    sleep_ms(60_000).await;
}

pub(crate) async fn deliver(world: &World, lot: &Id) {
    act(world, SELLER, lot, ship(1, None)).await.unwrap();
    act(world, BUYER, lot, Action::ConfirmDelivery).await.unwrap();
}

#[test]
fn an_adopted_charge_is_not_paid_out_twice() {
    with_cards(0, async |world| {
        let lot = lose_a_sale(world, async |lot| deliver(world, lot).await).await;
        // The order adopts the payout with the charge.
        assert_eq!(
            (line(world, &lot).state(), line(world, &lot).is_paid_out()),
            (LineState::Paid, true)
        );
        assert_settled(world).await;
        deliver(world, &lot).await;
        assert_eq!(
            (line(world, &lot).is_paid_out(), charges(world)),
            (true, vec![[8_000, 0, 7_625]])
        );
        assert_settled(world).await;
    });
}

#[test]
fn a_sale_that_was_refunded_is_not_charged_again_and_earns_no_strike() {
    with_cards(0, async |world| {
        let lot = lose_a_sale(world, async |lot| {
            act(world, SELLER, lot, Action::Cancel).await.unwrap();
        })
        .await;
        sleep_ms(3 * HOUR_MS).await;
        assert_eq!(line(world, &lot).earlier_charge, Some(EarlierCharge::Returned));
        act(world, BUYER, &lot, Action::Cancel).await.unwrap();
        assert_eq!((charges(world), strikes(world)), (vec![[8_000, 8_000, 0]], 0));
        assert_eq!(world.reconcile().await.findings, []);
    });
}

#[test]
fn a_chargeback_reaches_the_order_that_has_adopted_its_charge() {
    for is_after_restore in [false, true] {
        with_cards(0, async |world| {
            let charge_back = async || {
                let hold = first_hold(world);
                world.with_processor(|processor| processor.open_dispute(&hold, Money::MAX));
                world.send_payment_event(&hold).await;
                sleep_ms(10_000).await;
            };
            let before_restore = async |_: &Id| {
                if !is_after_restore {
                    charge_back().await;
                }
            };
            let lot = lose_a_sale(world, before_restore).await;
            if is_after_restore {
                charge_back().await;
            }
            assert_eq!(
                (line(world, &lot).state(), charges(world).len()),
                (LineState::Disputed, 1)
            );
            assert_settled(world).await;
        });
    }
}

#[test]
fn a_buyer_whose_lot_has_shipped_is_not_charged_when_only_its_auction_is_rewound() {
    with_cards(0, async |world| {
        let lots = open(world, 2, Some(BUYER), "good").await;
        let lot = lots.iter().find(|lot| shard_of(lot) != shard_of(&id(SELLER))).unwrap();
        let backup = back_up(world);
        outbid(world, lot, &[(RIVAL, 7_000), (BUYER, 9_000)]);
        close_differently(world, &lots).await;
        act(world, SELLER, lot, ship(1, None)).await.unwrap();
        let before = charges(world);
        restore(world, &backup, &[shard_of(lot)]);
        resume(world, &ALL).await;
        let again = line(world, lot);
        assert_eq!((again.offer, again.earlier_charge), (2, Some(EarlierCharge::Unsettled)));
        assert_eq!(charges(world), before);
        let deadline = Action::SetDeadline { for_ms: HOUR_MS };
        act(world, OPERATOR, lot, deadline).await.unwrap();
        assert_eq!(line(world, lot).earlier_charge, None);
    });
}

#[test]
fn a_direct_payment_can_be_reported_again_before_its_order_expires() {
    simulate(Config::scripted(20), async |world| {
        let lots = open(world, 1, Some(BUYER), "good").await;
        close_differently(world, &lots).await;
        let backup = back_up(world);
        sleep_ms(48 * HOUR_MS).await;
        restore(world, &backup, &ALL);
        sleep_ms(HOUR_MS - 60_000).await;
        assert_eq!(line(world, &lots[0]).state(), LineState::AwaitingPayment);
        sleep_ms(120_000).await;
        assert_eq!(line(world, &lots[0]).state(), LineState::Canceled);
    });
}

#[test]
fn an_order_that_changes_before_a_rollback_is_found_repeats_no_sequence() {
    let world = with_cards(0, async |world| {
        let lots = open(world, 1, Some(BUYER), "good").await;
        close_differently(world, &lots).await;
        let disks = back_up(world);
        act(world, SELLER, &lots[0], ship(1, None)).await.unwrap();

        world.state().has_stopped_jobs = true;
        world.state().is_unverified = true;
        for (shard, disk) in disks.into_iter().enumerate() {
            world.state().shards[shard].replica = disk;
        }
        act(world, SELLER, &lots[0], ship(1, None)).await.unwrap();

        world.state().is_unverified = false;
        world.state().has_stopped_jobs = false;
        restore(world, &back_up(world), &ALL);
        sleep_ms(60_000).await;
        act(world, BUYER, &lots[0], Action::ConfirmDelivery).await.unwrap();
    });
    let mut sequences = Vec::new();
    for delivery in &world.state().deliveries {
        let body: Value = serde_json::from_str(&delivery.body).unwrap();
        if body["type"] == "order.shipped" || body["type"] == "order.delivered" {
            sequences.push(body["data"]["sequence"].as_u64().unwrap());
        }
    }
    // Each endpoint receives every event.
    sequences.dedup();
    assert!(sequences.len() == 3 && sequences.is_sorted(), "{sequences:?}");
}
