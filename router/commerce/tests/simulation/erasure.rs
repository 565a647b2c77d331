//! Erasures that a restore has undone, which the job `account.changed` repeats, and requests that race one.

use crate::{
    checkers::decode,
    clients::{Intent, checkout, erase},
    scripts::{BUYER, SELLER, sell, send},
    shows::ShowRequest,
    world::{Config, World, id, shard_of, simulate, sleep_ms},
};
use auction::{Id, Outcome, Phase};
use commerce::orders::{
    Caller, OrderRef,
    aftersale::messages::{self, NewMessage},
    model::{Action, LineState, Order},
};
use commerce::{accounts, ids::ShowId, shows};
use marketplace::account::{AccountOp, LinkOp};
use serde_json::json;

const MESSAGE: &str = "Please ring twice";

/// Does to an account what `raft_store::recovery::revocations` does.
fn erase_in_restore(world: &World, user: &str, aliases: &[&str], auctions: &[&str]) {
    let pending = json!({"aliases": aliases, "auctions": auctions});
    world.put("pending_erasure", &id(user), "", pending);
    world.account(&id(user), AccountOp::Erase).unwrap();
}

fn kinds_with(world: &World, text: &str) -> Vec<String> {
    let state = world.state();
    let found = state.records();
    let found = found.filter(|record| String::from_utf8_lossy(&record.value).contains(text));
    found.map(|record| record.kind.clone()).collect()
}

fn line_states(world: &World) -> Vec<(String, LineState)> {
    let orders: Vec<Order> = world.state().of_kind("order").map(decode).collect();
    let lines = orders.iter().flat_map(|order| &order.lines);
    let mut states: Vec<_> = lines.map(|line| (line.auction.to_string(), line.state())).collect();
    states.sort_unstable();
    states
}

#[test]
fn a_buyers_wallet_addresses_and_messages_are_erased_by_the_job_alone() {
    simulate(Config::scripted(50), async |world| {
        let (lot, buyer) = (sell(world, 1).await.remove(0), id(BUYER));
        let action = Intent::Act(checkout(&buyer, 1, Vec::new()));
        send(world, BUYER, &lot, action, "").await.unwrap();
        let message = world.spawn_on(0, None, |commerce| async move {
            let target = OrderRef {
                auction: lot,
                offer: None,
            };
            let (id, is_operator, text, problem) = (id(BUYER), false, MESSAGE.into(), None);
            let (caller, message) = (
                Caller { id, is_operator },
                NewMessage {
                    lots: Vec::new(),
                    text,
                    problem,
                    photos: Vec::new(),
                },
            );
            messages::send(&commerce, &target, &caller, message, None)
                .await
                .map(drop)
        });
        message.await.unwrap().unwrap();
        world.save_wallet(&buyer, "visa");
        world.open_lot(&id("running"), &id(SELLER), &[id(BUYER)], 5_000);
        sleep_ms(1_000).await;
        let street = format!("{BUYER} Street");
        assert_eq!(kinds_with(world, &street).len(), 2);
        assert!(!kinds_with(world, MESSAGE).is_empty());

        erase_in_restore(world, BUYER, &[], &[]);
        world.close_lots().await;
        sleep_ms(60_000).await;
        for text in [street.as_str(), MESSAGE, "4242"] {
            assert_eq!(kinds_with(world, text), [""; 0], "{text}");
        }
        assert_eq!(world.state().of_kind("pending_erasure").count(), 0);
        // The lead in the running auction is removed, so it has no order.
        assert_eq!(line_states(world), [("lot0".into(), LineState::Canceled)]);
    });
}

#[test]
fn a_running_auction_and_unfinished_sales_do_not_stop_a_sellers_erasure() {
    simulate(Config::scripted(50), async |world| {
        let (lots, seller) = (sell(world, 2).await, id(SELLER));
        let confirm = Action::ConfirmPayment { amount: None };
        for (user, action) in [(BUYER, checkout(&id(BUYER), 1, lots[..1].to_vec())), (SELLER, confirm)] {
            send(world, user, &lots[0], Intent::Act(action), "").await.unwrap();
        }
        let (running, handle) = (id("running"), id("handle-sue"));
        world.open_lot(&running, &seller, &[id(BUYER)], 5_000);
        let (to, from) = (Some(seller.clone()), None);
        world
            .account(&handle, AccountOp::Link(LinkOp::SetAlias { to, from }))
            .unwrap();

        erase_in_restore(world, SELLER, &["handle-sue", "m-gone"], &["lot0", "lot1", "running"]);
        sleep_ms(60_000).await;
        let view = world.state().shards[shard_of(&running)].replica.view(&running);
        assert_eq!(view.unwrap().phase, Phase::Closed(Outcome::Cancelled));
        let states = [("lot0".into(), LineState::Paid), ("lot1".into(), LineState::Canceled)];
        assert_eq!(line_states(world), states);
        assert!(world.account(&handle, AccountOp::Read).is_err());
        for kind in ["pending_erasure", "seller_settings"] {
            assert_eq!(world.state().of_kind(kind).count(), 0, "{kind}");
        }
    });
}

/// The erasure cancels the order moments after it has erased it, so only a checkout between the two stores an address.
#[test]
fn a_checkout_that_commits_after_its_buyers_erasure_is_erased_too() {
    let mut late_checkouts = 0;
    for delay_ms in (0..3_000).step_by(100) {
        simulate(Config::scripted(53), async |world| {
            let (lot, buyer) = (sell(world, 1).await.remove(0), id(BUYER));
            sleep_ms(1_000).await;
            let check_out = async {
                sleep_ms(delay_ms).await;
                let action = Intent::Act(checkout(&buyer, 1, Vec::new()));
                send(world, BUYER, &lot, action, "").await
            };
            let ((), _) = tokio::join!(erase(world, &buyer), check_out);
            sleep_ms(5_000).await;
            let street = format!("{BUYER} Street");
            late_checkouts += usize::from(kinds_with(world, &street) == ["order"]);
            sleep_ms(70_000).await;
            assert_eq!(kinds_with(world, &street), [""; 0], "after {delay_ms} ms");
        });
    }
    assert!(late_checkouts > 0, "no checkout came after the erasure");
}

const LATE_WRITES_DELAY_MS: u64 = 300_000;

pub(crate) async fn schedule_late_erasure(world: &World, user: Id) {
    let task = world.spawn_on(
        0,
        None,
        |cx| async move { accounts::erase_late_writes(&cx, &user).await },
    );
    task.await.unwrap().unwrap();
}

async fn create_show(world: &World) -> ShowId {
    let show = ShowId::from_name("000000tea0").unwrap();
    let task = world.spawn_on(0, None, |cx| ShowRequest::Create.send(cx, id(SELLER), show.clone()));
    task.await.unwrap().unwrap();
    show
}

async fn has_ended(world: &World, show: ShowId) -> bool {
    let task = world.spawn_on(0, None, |cx| async move { shows::get(&cx, &show).await });
    task.await.unwrap().unwrap().value.ended_at_ms.is_some()
}

fn is_cancelled(world: &World, lot: &Id) -> bool {
    let view = world.state().shards[shard_of(lot)].replica.view(lot);
    view.unwrap().phase == Phase::Closed(Outcome::Cancelled)
}

#[test]
fn a_show_that_is_created_just_before_the_records_are_erased_ends() {
    simulate(Config::scripted(50), async |world| {
        world.register(&id(SELLER));
        let show = create_show(world).await;
        erase(world, &id(SELLER)).await;
        assert!(has_ended(world, show).await);
    });
}

#[test]
fn a_late_show_and_lot_end_unless_their_seller_has_returned() {
    for has_returned in [false, true] {
        simulate(Config::scripted(50), async |world| {
            let seller = id(SELLER);
            world.register(&seller);
            erase(world, &seller).await;
            schedule_late_erasure(world, seller.clone()).await;
            let due_ms = world.now_ms() + LATE_WRITES_DELAY_MS;
            sleep_ms(60_000).await;
            if has_returned {
                world.register(&seller);
            }
            let show = create_show(world).await;
            sleep_ms(due_ms - world.now_ms() - 2_000).await;
            let lot = id("late");
            let mut definition = crate::market::draft_definition(&lot, &seller);
            definition.terms.duration_ms = 60_000;
            let create = auction::Action::Create(Box::new(definition));
            for action in [create, auction::Action::Start { schedule_version: None }] {
                world.submit(&lot, &seller, action).unwrap();
            }
            sleep_ms(20_000).await;
            assert_eq!(has_ended(world, show).await, !has_returned);
            assert_eq!(is_cancelled(world, &lot), !has_returned);
        });
    }
}

#[test]
fn a_seller_who_returns_while_late_writes_are_erased_keeps_their_lot_and_follow() {
    for offset_ms in (0..1_500).step_by(100) {
        simulate(Config::scripted(50), async |world| {
            let seller = id(SELLER);
            schedule_late_erasure(world, seller.clone()).await;
            sleep_ms(LATE_WRITES_DELAY_MS - 300 + offset_ms).await;
            world.register(&seller);
            world.open_lot(&id("new"), &seller, &[], 0);
            world.put("following", &seller, BUYER, json!({"since_ms": 1}));
            sleep_ms(5_000).await;
            assert!(!is_cancelled(world, &id("new")), "after {offset_ms} ms");
            assert_eq!(world.state().of_kind("following").count(), 1);
        });
    }
}

#[test]
fn a_repeated_erasure_reserves_the_current_and_former_handles_for_nobody() {
    simulate(Config::scripted(50), async |world| {
        world.register(&id(SELLER));
        let slot = format!("hc0-{SELLER}");
        let pointers = [("h-current", SELLER), ("h-former", SELLER), (slot.as_str(), "h-former")];
        for (record, target) in pointers {
            let point = LinkOp::SetAlias {
                to: Some(id(target)),
                from: None,
            };
            world.account(&id(record), AccountOp::Link(point)).unwrap();
        }
        erase_in_restore(world, SELLER, &["h-current"], &[]);
        sleep_ms(60_000).await;
        for (record, _) in pointers {
            let stored = world.account(&id(record), AccountOp::Read).unwrap();
            assert_eq!(stored.alias_of, Some(id("erased")), "{record}");
        }
    });
}
