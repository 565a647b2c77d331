//! A seller's moderation lists: interrupted requests, second-chance offers and erasure.

use crate::{
    clients::{Intent, erase},
    scripts::{BUYER, SELLER, send},
    world::{Config, World, id, simulate, sleep_ms},
};
use auction::{Action, ApprovalStatus, Id};
use commerce::{
    Commerce, Error,
    orders::{Caller, OrderRef, actions, model},
    seller_moderation::{self, ChangeList, ListEntry, SellerLists},
};
use std::sync::Arc;

const TROLL: &str = "m-eve";

fn config() -> Config {
    Config::scripted(0)
}

/// Commits an entry, like a request whose node stops before it has reached any room.
async fn add(world: &World, entry: ListEntry) {
    let change = ChangeList {
        seller: id(SELLER),
        by: id(SELLER),
        entry,
        is_listed: true,
    };
    let commit = |cx: Arc<Commerce>| async move { cx.call(&change).await };
    world.spawn_on(0, None, commit).await.unwrap().unwrap();
}

async fn appoint(world: &World, user: &Id) -> commerce::Result<SellerLists> {
    let change = ChangeList {
        seller: id(SELLER),
        by: id(SELLER),
        entry: ListEntry::Moderator(user.clone()),
        is_listed: true,
    };
    let request = |cx: Arc<Commerce>| async move { seller_moderation::change(&cx, &change).await };
    world.spawn_on(0, None, request).await.unwrap()
}

async fn appoint_and_erase(world: &World, user: &Id) {
    world.register(user);
    assert!(appoint(world, user).await.unwrap().moderators.contains(user));
    erase(world, user).await;
    sleep_ms(20_000).await;
}

/// Adds an entry to each list, and erases a moderator.
pub(crate) async fn write_formats(world: &World) {
    add(world, ListEntry::Barred(id(TROLL))).await;
    add(world, ListEntry::Word("spam".into())).await;
    add(world, ListEntry::Moderator(id("m-mina"))).await;
    appoint_and_erase(world, &id("m-max")).await;
}

fn create_draft(world: &World, room: &Id) {
    let definition = crate::market::draft_definition(room, &id(SELLER));
    world
        .submit(room, &id(SELLER), Action::Create(Box::new(definition)))
        .unwrap();
}

#[test]
fn jobs_complete_an_interrupted_change_and_an_interrupted_creation() {
    simulate(config(), async |world| {
        let bars = |room: &Id| world.state().replica(room).view(room).unwrap().bidders;
        let expected = [(id(TROLL), ApprovalStatus::Banned { staff: false })];
        world.register_seller(&id(SELLER)).await;
        create_draft(world, &id("earlier"));
        add(world, ListEntry::Barred(id(TROLL))).await;
        sleep_ms(20_000).await;
        assert_eq!(bars(&id("earlier")), expected);

        let create = |cx: Arc<Commerce>| async move {
            let timeout = Box::pin(std::future::ready(Err::<(), _>(Error::Timeout)));
            seller_moderation::create_room(&cx, &id(SELLER), &id("later"), timeout).await
        };
        assert_eq!(world.spawn_on(0, None, create).await.unwrap(), Err(Error::Timeout));
        sleep_ms(20_000).await;
        create_draft(world, &id("later"));
        sleep_ms(20_000).await;
        assert_eq!(bars(&id("later")), expected);
    });
}

#[test]
fn a_second_chance_offer_skips_a_barred_bidder() {
    simulate(config(), async |world| {
        let lot = id("pot");
        world.register_seller(&id(SELLER)).await;
        for bidder in ["m-bob", TROLL, BUYER] {
            world.register(&id(bidder));
        }
        world.open_lot(&lot, &id(SELLER), &["m-bob", TROLL, BUYER].map(id), 5_000);
        world.close_lots().await;
        add(world, ListEntry::Barred(id(TROLL))).await;
        sleep_ms(60_000).await;
        send(world, BUYER, &lot, Intent::Act(model::Action::Decline), "decline")
            .await
            .unwrap();
        let offer = send(world, SELLER, &lot, Intent::Offer(2), "offer").await.unwrap();
        assert_eq!(offer.order.lines[offer.line].buyer, id("m-bob"));
    });
}

#[test]
fn erasure_deletes_the_lists() {
    simulate(config(), async |world| {
        world.register_seller(&id(SELLER)).await;
        write_formats(world).await;
        erase(world, &id(SELLER)).await;
        sleep_ms(60_000).await;
        let read = |cx: Arc<Commerce>| async move { SellerLists::of(&cx, &id(SELLER)).await };
        assert_eq!(world.spawn_on(0, None, read).await.unwrap(), Ok(SellerLists::default()));
    });
}

#[test]
fn an_erased_moderator_who_signs_in_again_needs_a_new_appointment() {
    simulate(config(), async |world| {
        let mina = id("m-mina");
        world.register_seller(&id(SELLER)).await;
        appoint_and_erase(world, &mina).await;
        assert!(matches!(appoint(world, &mina).await, Err(Error::Invalid { .. })));
        world.register(&mina);
        let read = |cx: Arc<Commerce>| async move { SellerLists::of(&cx, &id(SELLER)).await };
        assert!(
            world
                .spawn_on(0, None, read)
                .await
                .unwrap()
                .unwrap()
                .moderators
                .is_empty()
        );
        let lists = appoint(world, &mina).await.unwrap();
        assert!(lists.moderators.contains(&mina) && lists.dismissed.is_empty());
    });
}

#[test]
fn an_order_has_no_runner_up_if_only_barred_bidders_remain() {
    simulate(config(), async |world| {
        let lot = id("pot");
        world.register_seller(&id(SELLER)).await;
        for bidder in [TROLL, BUYER] {
            world.register(&id(bidder));
        }
        world.open_lot(&lot, &id(SELLER), &[TROLL, BUYER].map(id), 5_000);
        world.close_lots().await;
        sleep_ms(60_000).await;
        send(world, BUYER, &lot, Intent::Act(model::Action::Decline), "decline")
            .await
            .unwrap();
        let runners_up = |cx: Arc<Commerce>| async move {
            let target = OrderRef {
                auction: id("pot"),
                offer: None,
            };
            let seller = Caller {
                id: id(SELLER),
                is_operator: false,
            };
            actions::read(&cx, &target, &seller).await.unwrap().sale.runners_up
        };
        assert_eq!(world.spawn_on(0, None, runners_up).await.unwrap(), [id(TROLL)]);
        add(world, ListEntry::Barred(id(TROLL))).await;
        assert!(world.spawn_on(0, None, runners_up).await.unwrap().is_empty());
    });
}
