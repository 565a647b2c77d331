//! Restores shards from backups of different moments.

use super::{
    SELLER, SETTLE_MS, TRADE_MS, TestShow, act, assert_clean, buy, check, claim_guest, codes, config, create_shows,
    on_edge, open, pay, register_users, repair, trade,
};
use crate::{
    checkers::{Checker, decode, stored_shows, violations},
    clients::{CLAIM, OPERATOR, checkout, ship},
    world::{Config, SHARDS, World, id, shard_of, simulate, sleep_ms},
};
use api::LotStatus;
use auction::{Actor, Command, Id, Phase, Rights};
use commerce::{
    Commerce,
    check::{Code, Outcome},
    orders::{
        guests::party_ids,
        model::{Action, LineState, Order},
    },
};
use commerce_core::testing::MemoryShard;
use serde_json::Value;
use std::{collections::BTreeSet, sync::Arc};

fn back_up(world: &World, shard: usize) -> MemoryShard {
    world.state().shards[shard].replica.clone()
}

fn phase(world: &World, lot: &Id) -> Phase {
    world.state().replica(lot).view(lot).unwrap().phase
}

fn statuses(world: &World) -> Vec<LotStatus> {
    let show = stored_shows(&world.state()).remove(0);
    show.lots.iter().map(|lot| lot.status).collect()
}

fn line_states(world: &World, lot: &Id) -> Vec<LineState> {
    let orders: Vec<Order> = world.state().of_kind("order").map(decode).collect();
    let lines = orders.iter().flat_map(|order| &order.lines);
    lines
        .filter(|line| line.auction == *lot)
        .map(|line| line.state())
        .collect()
}

/// A show in its seller's shard, whose first lot is in another. Returns that shard too.
async fn show_with_remote_lot(world: &World) -> (TestShow, usize) {
    register_users(world).await;
    let own = shard_of(&id(SELLER));
    let remote = (own + 1) % SHARDS;
    (TestShow::create(world, SELLER, own, &[remote, own]).await, remote)
}

#[test]
fn a_reopened_lot_does_not_run_beside_the_next_one() {
    simulate(Config::scripted(5), async |world| {
        let (show, remote) = show_with_remote_lot(world).await;
        show.next(world).await.unwrap();
        let backup = back_up(world, remote);
        buy(world, &show.lots[0], "m-ann").await;
        show.next(world).await.unwrap();
        world.restore(remote, backup);

        let found = codes(&check(world).await);
        assert!(
            found.is_superset(&[Code::ExtraLotRunning, Code::OrderWithoutSale].into()),
            "{found:?}"
        );
        repair(world).await;
        assert_clean(world).await;
        assert_eq!(phase(world, &show.lots[0]), Phase::Closed(auction::Outcome::Cancelled));
        assert_eq!(phase(world, &show.lots[1]), Phase::Live);
        assert_eq!(line_states(world, &show.lots[0]), [LineState::Canceled]);
    });
}

#[test]
fn a_reopened_lot_resumes_and_its_new_winner_sees_nothing_of_the_first() {
    simulate(Config::scripted(5), async |world| {
        let (show, remote) = show_with_remote_lot(world).await;
        let lot = &show.lots[0];
        show.next(world).await.unwrap();
        let backup = back_up(world, remote);
        buy(world, lot, "m-ann").await;
        act(world, "m-ann", lot, checkout(&id("m-ann"), 1, Vec::new())).await;
        world.restore(remote, backup);

        repair(world).await;
        assert_clean(world).await;
        assert_eq!(statuses(world), [LotStatus::Live, LotStatus::Queued]);
        buy(world, lot, "m-bob").await;
        let view = act(world, "m-bob", lot, checkout(&id("m-bob"), 1, Vec::new())).await;
        assert!(!format!("{:?}", view.order).contains("m-ann"), "{:?}", view.order);
        assert_eq!(
            line_states(world, lot),
            [LineState::Canceled, LineState::AwaitingPayment]
        );
        assert_clean(world).await;
    });
}

#[test]
fn a_lot_that_is_a_draft_again_returns_to_the_queue() {
    simulate(Config::scripted(5), async |world| {
        let (show, remote) = show_with_remote_lot(world).await;
        let backup = back_up(world, remote);
        show.next(world).await.unwrap();
        sleep_ms(SETTLE_MS).await;
        world.restore(remote, backup);

        assert!(codes(&repair(world).await).contains(&Code::LotStateMismatch));
        assert_clean(world).await;
        assert_eq!(statuses(world), [LotStatus::Queued; 2]);
        show.next(world).await.unwrap();
        assert_eq!(phase(world, &show.lots[0]), Phase::Live);
    });
}

#[test]
fn a_paid_order_of_a_reopened_lot_is_refunded_only_by_an_operator() {
    let config = Config {
        has_provider: true,
        ..Config::scripted(5)
    };
    simulate(config, async |world| {
        let (show, remote) = show_with_remote_lot(world).await;
        show.next(world).await.unwrap();
        let backup = back_up(world, remote);
        buy(world, &show.lots[0], "m-ann").await;
        show.next(world).await.unwrap();
        buy(world, &show.lots[1], "m-ann").await;
        pay(world, "m-ann", &show.lots).await;
        let books = world.state().provider.clone();
        world.restore(remote, backup);

        repair(world).await;
        let left = check(world).await;
        assert_eq!(codes(&left), [Code::OrderWithoutSale].into());
        assert!(matches!(left.violations[0].outcome, Outcome::Manual(_)));
        assert!(world.state().provider == books, "money has moved");
        act(world, SELLER, &show.lots[1], ship(1, Some(Vec::new()))).await;
        act(world, OPERATOR, &show.lots[0], Action::Refund).await;
        sleep_ms(SETTLE_MS).await;
        assert_clean(world).await;
    });
}

#[test]
fn the_order_of_a_lost_auction_stands_and_is_reported_until_it_is_delivered() {
    simulate(Config::scripted(5), async |world| {
        register_users(world).await;
        let mut lots = ["a", "b"].map(id).into_iter();
        let lot = lots.find(|lot| shard_of(lot) != shard_of(&id(SELLER))).unwrap();
        let backup = back_up(world, shard_of(&lot));
        open(world, &lot);
        buy(world, &lot, "m-ann").await;
        world.restore(shard_of(&lot), backup);

        repair(world).await;
        assert_eq!(codes(&check(world).await), [Code::OrderWithoutAuction].into());
        pay(world, "m-ann", std::slice::from_ref(&lot)).await;
        act(world, SELLER, &lot, ship(1, None)).await;
        act(world, "m-ann", &lot, Action::ConfirmDelivery).await;
        sleep_ms(SETTLE_MS).await;
        assert_clean(world).await;
    });
}

#[test]
fn a_claimed_guest_returns_to_its_account_whichever_side_is_restored() {
    let [guest, account] = [CLAIM.0, "m-ann"].map(id);
    assert_ne!(shard_of(&guest), shard_of(&account));
    for shard in [shard_of(&guest), shard_of(&account)] {
        simulate(Config::scripted(5), async |world| {
            register_users(world).await;
            let backup = back_up(world, shard);
            claim_guest(world, "m-ann").await;
            sleep_ms(SETTLE_MS).await;
            world.restore(shard, backup);

            assert_eq!(codes(&repair(world).await), [Code::GuestClaimMismatch].into());
            assert_clean(world).await;
            for (user, expected) in [(&guest, vec![]), (&account, vec![account.clone(), guest.clone()])] {
                let user = user.clone();
                let ids = on_edge(world, |cx: Arc<Commerce>| async move { party_ids(&cx, &user).await });
                assert_eq!(ids.await.unwrap(), expected);
            }
        });
    }
}

/// Backs each shard up at a moment of its own during the trade, and restores them all.
async fn trade_and_restore(world: &Arc<World>) {
    let shows = create_shows(world).await;
    let back_up_later = async |shard| {
        sleep_ms(world.random(0..=TRADE_MS)).await;
        back_up(world, shard)
    };
    let backups = futures_util::future::join_all((0..SHARDS).map(&back_up_later));
    let ((), backups) = tokio::join!(Box::pin(trade(world, &shows)), backups);
    for (shard, backup) in backups.into_iter().enumerate() {
        world.restore(shard, backup);
    }
    (0..crate::world::NODES).for_each(|node| world.restart(node));
    // An erasure after its own shard's backup is lost here. The restore command repeats those.
    let mut state = world.state();
    let account = id(CLAIM.1);
    let status = state
        .of_kind("seller_status")
        .find(|record| record.partition == account);
    if status.is_none_or(|status| decode::<Value>(status)["erased_ms"].is_null()) {
        state.erased.clear();
    }
}

fn cancel_as_operator(world: &World, lot: Id) {
    let command = Command {
        auction: lot,
        actor: Actor {
            id: id(OPERATOR),
            rights: Rights::OPERATOR,
        },
        id: None,
        first_sent: None,
        action: auction::Action::Cancel {
            reason: "Restored".into(),
        },
    };
    world.apply_entry(shard_of(&command.auction), Some(command));
}

/// Reads the stored state directly: each live line is the only one of its lot, and has the lot's closing hash.
fn assert_live_lines_have_their_sales(world: &World) {
    let orders: Vec<Order> = world.state().of_kind("order").map(decode).collect();
    let mut sold = BTreeSet::new();
    for line in orders.iter().flat_map(|order| &order.lines) {
        if !line.undisputed_state().is_ended() && !line.is_replaced {
            let view = world.state().replica(&line.auction).view(&line.auction).unwrap();
            assert_eq!(view.phase, Phase::Closed(auction::Outcome::Sold), "{line:?}");
            assert_eq!(hex::encode(&view.hash[..8]), line.closing_hash, "{line:?}");
            assert!(sold.insert(line.auction.clone()), "{line:?}");
        }
    }
}

#[test]
fn shards_from_different_moments_are_repaired() {
    let mut found = BTreeSet::new();
    // Some kinds of violation are too rare for the default number of seeds.
    let seeds = crate::seeds();
    for seed in seeds.start..seeds.end + 4 {
        // A provider's books are not rewound, and reconciling them is another command.
        let config = Config {
            has_provider: false,
            ..config(seed)
        };
        let world = simulate(config, async |world| {
            Box::pin(trade_and_restore(world)).await;
            found.extend(codes(&repair(world).await));
            for violation in repair(world).await.violations {
                let lot = violation
                    .object
                    .strip_prefix("order ")
                    .and_then(|order| order.split_once('/'));
                if let (Code::OrderWithoutSale, Some((lot, _))) = (violation.code, lot) {
                    cancel_as_operator(world, id(lot));
                }
            }
            sleep_ms(SETTLE_MS).await;
            repair(world).await;
            assert_eq!(check(world).await.violations, [], "seed {seed}");
            for _ in 0..2 {
                (0..SHARDS).for_each(|shard| _ = world.apply_entry(shard, None));
                sleep_ms(crate::workload::SETTLE_MS).await;
                (0..SHARDS).for_each(|shard| _ = world.apply_entry(shard, None));
            }
            assert_clean(world).await;
        });
        assert_live_lines_have_their_sales(&world);
        // The other findings are about the history of commits, requests and webhooks, which a restore rewrites.
        let mut left = violations(&world);
        left.retain(|(checker, message)| match checker {
            Checker::Ledger
            | Checker::Erasure
            | Checker::Solvency
            | Checker::Balance
            | Checker::Closure
            | Checker::Exposure
            | Checker::Refunds
            | Checker::Advice
            | Checker::Earnings
            | Checker::Fairness => true,
            Checker::Shows => !message.contains("while another lot was running"),
            Checker::Sales => message.contains("has no order"),
            Checker::Actions | Checker::Webhooks => false,
        });
        assert_eq!(left, [], "seed {seed}");
    }
    assert!(found.len() >= 5, "the restores only caused {found:?}");
}

#[test]
fn a_rehearsals_win_makes_no_order_or_webhook_also_after_a_restore() {
    let config = Config::scripted(5);
    simulate(config, async |world| {
        let (real, _) = show_with_remote_lot(world).await;
        let rehearse = |cx: Arc<Commerce>| async move {
            let real = commerce::shows::get(&cx, &real.id).await?.value;
            commerce::shows::rehearsals::open(&cx, &real, 7).await
        };
        let opened = on_edge(world, rehearse).await.unwrap();
        let show = TestShow {
            id: opened.id,
            seller: SELLER,
            lots: opened.lots.into_iter().map(|lot| lot.auction).collect(),
        };
        show.next(world).await.unwrap();
        let lot = &show.lots[0];
        buy(world, lot, "m-ann").await;
        assert_eq!(phase(world, lot), Phase::Closed(auction::Outcome::Sold));
        assert_clean(world).await;

        world.restore(shard_of(lot), back_up(world, shard_of(lot)));
        sleep_ms(600_000).await;
        repair(world).await;
        assert!(line_states(world, lot).is_empty());
        assert!(
            world
                .state()
                .deliveries
                .iter()
                .all(|sent| !sent.body.contains("rehearsal"))
        );
    });
}
