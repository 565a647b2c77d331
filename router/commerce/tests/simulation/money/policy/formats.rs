//! Scripts that write the records, jobs and fields that release 0.5.0 added, for `crate::formats`.

use super::{PROCESSOR_LATENCY_MS, config, enable, scenarios::Scenario, small_limits};
use crate::{
    cards::processor::Cause,
    clients::ship,
    market::KRW,
    money::{
        LEAD_MS, change_balance,
        schemes::{act, await_payment},
    },
    restores::HOUR_MS,
    scripts::{BUYER, SELLER},
    world::{Config, World, id, simulate, sleep_ms},
};
use commerce::{
    Commerce,
    bidders::reservations::{Reservation, ReserveBid},
    orders::{
        Caller, OrderRef,
        aftersale::{evidence, ratings},
        balances,
        model::{Action, Role},
        provider::open_debt_page,
        staff::BalanceChange,
    },
    ports::cards::Chargeback,
};
use commerce_types::etag::Precondition;
use std::sync::Arc;

const PAUSE_MS: u64 = 30_000;

pub(crate) fn runs() -> Vec<Arc<World>> {
    let old = Config {
        defers_policy: true,
        ..config(0)
    };
    let mut worlds = vec![
        simulate(config(0), async |world| drop(super::tax::invoice_late_win(world).await)),
        simulate(config(0), async |world| super::identity::write_formats(world).await),
        simulate(old, async |world| overdraw(world).await),
        simulate(config(0), async |world| {
            rate_and_charge_back(world).await;
            pay_debt_and_reserve_bid(world).await;
        }),
    ];
    for scenario in [
        Scenario::EightRefunds,
        Scenario::StolenCard,
        Scenario::Spree,
        Scenario::Victims,
        Scenario::LateWin,
        Scenario::FailedBatches,
        Scenario::MistakenCredit,
        Scenario::TroubledRefunds,
    ] {
        worlds.push(simulate(config(0), async |world| {
            scenario.set_up(world).await;
            scenario.run(world.clone()).await;
            sleep_ms(2 * small_limits().refund_deadline_ms).await;
        }));
    }
    worlds.push(simulate(config(0), async |world| {
        super::returns::write_formats(world).await;
    }));
    worlds
}

/// A seller's account falls below zero while the response to a reversal is on its way.
async fn overdraw(world: &Arc<World>) {
    let scenario = Scenario::EightReversals;
    let seller = scenario.seller(0);
    scenario.set_up(world).await;
    world.state().processor.latency_ms = PROCESSOR_LATENCY_MS;
    let running = tokio::spawn(scenario.run(world.clone()));
    sleep_ms(LEAD_MS + PAUSE_MS).await;
    enable(world.clone()).await;
    while world.with_processor(|processor| processor.sum(|own| own.cause == Cause::Reversal)) == 0 {
        assert!(world.elapsed_ms() < HOUR_MS, "no payout was reversed");
        sleep_ms(PROCESSOR_LATENCY_MS / 4).await;
    }
    world.state().processor.accounts.get_mut(&seller).unwrap().balance = -1_000;
    running.await.unwrap();
    let read = |cx: Arc<Commerce>| async move { balances::read(&cx, &seller).await };
    world.spawn_on(0, None, read).await.unwrap().unwrap();
    sleep_ms(2 * small_limits().refund_deadline_ms).await;
}

async fn rate_and_charge_back(world: &Arc<World>) {
    let lot = id("disputed");
    world.register_seller(&id(SELLER)).await;
    world.onboard(SELLER);
    world.register(&id(BUYER));
    world.save_wallet(&id(BUYER), "good");
    world.open_lot(&lot, &id(SELLER), &[id(BUYER)], 20_000);
    world.close_lots().await;
    let (hold, _) = await_payment(world, &lot).await.unwrap();
    act(world, &lot, Role::Seller, ship(1, None)).await;
    act(world, &lot, Role::Seller, Action::ConfirmDelivery).await;
    act(world, &lot, Role::Buyer, Action::ConfirmDelivery).await;
    let target = || OrderRef {
        auction: id("disputed"),
        offer: None,
    };
    let caller = |user: &str| Caller {
        id: id(user),
        is_operator: false,
    };
    let rate = |cx: Arc<Commerce>| async move {
        ratings::rate(
            &cx,
            &target(),
            &caller(BUYER),
            5,
            String::new(),
            &Precondition::default(),
        )
        .await
    };
    world.spawn_on(0, None, rate).await.unwrap().unwrap();
    sleep_ms(PAUSE_MS).await;
    let due_ms = world.now_ms() + 7 * 24 * HOUR_MS;
    let dispute = world.with_processor(|processor| {
        processor.open_dispute(&hold, u64::MAX);
        let activity = &mut processor.intents.get_mut(&hold).unwrap().activity;
        activity.card_fingerprint = "fingerprint".into();
        activity.card = Some(commerce::bill::CardLabel {
            brand: "visa".into(),
            last4: "4242".into(),
        });
        activity.disputes[0].reason = "fraudulent".into();
        activity.disputes[0].evidence_due_ms = Some(due_ms);
        activity.disputes[0].id.clone()
    });
    world.send_payment_event(&hold).await;
    sleep_ms(PAUSE_MS).await;
    let write = |cx: Arc<Commerce>| async move {
        evidence::write_statement(
            &cx,
            &target(),
            &caller(SELLER),
            &dispute,
            "It arrived".into(),
            &Precondition::default(),
        )
        .await
    };
    world.spawn_on(0, None, write).await.unwrap().unwrap();
    world.with_processor(|processor| {
        processor.intents.get_mut(&hold).unwrap().activity.disputes[0].has_evidence = true;
        processor.decide_dispute(&hold, Chargeback::Won);
    });
    world.send_payment_event(&hold).await;
    sleep_ms(PAUSE_MS).await;
}

async fn pay_debt_and_reserve_bid(world: &Arc<World>) {
    change_balance(world, SELLER, BalanceChange::Adjust(KRW, -10_000))
        .await
        .unwrap();
    let lot = id("repaying");
    world.open_lot(&lot, &id(SELLER), &[id(BUYER)], 2_000);
    world.close_lots().await;
    await_payment(world, &lot).await.unwrap();
    act(world, &lot, Role::Seller, ship(1, None)).await;
    act(world, &lot, Role::Buyer, Action::ConfirmDelivery).await;
    sleep_ms(PAUSE_MS).await;
    let open = |cx: Arc<Commerce>| async move { open_debt_page(&cx, &id(SELLER), KRW, "/").await };
    let page = world.spawn_on(0, None, open).await.unwrap().unwrap();
    let intent = page.url.rsplit('/').next().unwrap();
    world.pay_on_page(intent);
    world.send_payment_event(intent).await;
    sleep_ms(PAUSE_MS).await;
    for change in [
        BalanceChange::Hold,
        BalanceChange::Adjust(KRW, 5_000),
        BalanceChange::PaidByHand(KRW, 100),
        // It exceeds what one operator may credit at once.
        BalanceChange::Adjust(KRW, small_limits().limits(KRW).staff_credit as i64 + 1),
        BalanceChange::RefundUnshipped,
    ] {
        change_balance(world, SELLER, change).await.unwrap();
    }
    let reserve = ReserveBid {
        bidder: id(BUYER),
        bid: Reservation {
            auction: id("next"),
            currency: KRW,
            amount: 1_000,
            in_flight_until_ms: world.now_ms() + PAUSE_MS,
        },
        limit: 100_000,
    };
    let send = |cx: Arc<Commerce>| async move { cx.call(&reserve).await };
    world.spawn_on(0, None, send).await.unwrap().unwrap();
    sleep_ms(PAUSE_MS).await;
}
