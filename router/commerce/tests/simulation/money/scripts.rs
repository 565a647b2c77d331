//! One scheme at a time, with exact amounts. A lot costs 5,000 plus 3,000 for shipping, and its seller earns 7,625.

use super::change_balance;
use crate::{
    checkers::decode,
    clients::{OPERATOR, ship},
    consistency::{self, codes},
    market::KRW,
    restores::{ALL, HOUR_MS, act, assert_settled, back_up, charges, deliver, first_hold, line, restore, strikes},
    scripts::{BUYER, SELLER},
    world::{Config, World, id, shard_of, simulate, sleep_ms},
};
use auction::Id;
use commerce::{
    Commerce,
    check::Code,
    orders::{
        balances::{ReadBalance, SellerBalance},
        model::{
            Action, CancelReason, LineState, PayoutState,
            ledger::{Account, Balances},
        },
        staff::BalanceChange,
    },
    ports::cards::Chargeback,
};
use marketplace::account::AccountOp;
use std::sync::Arc;

const DAY_MS: u64 = 24 * HOUR_MS;

pub(super) fn config() -> Config {
    Config {
        has_provider: true,
        has_cards: true,
        ..Config::scripted(20)
    }
}

/// Runs a script in which the seller can be paid, and then checks the books.
fn with_config(config: Config, script: impl AsyncFnOnce(&World)) {
    simulate(config, async |world| {
        world.register_seller(&id(SELLER)).await;
        world.onboard(SELLER);
        world.save_wallet(&id(BUYER), "good");
        script(world).await;
        assert_settled(world).await;
        let found = codes(&consistency::check(world).await);
        let unexpected = [Code::LedgerMismatch, Code::JobMissing];
        assert!(found.is_disjoint(&unexpected.into()), "{found:?}");
    });
}

pub(super) async fn sell(world: &World, lot: &str) -> Id {
    world.open_lot(&id(lot), &id(SELLER), &[id(BUYER)], 5_000);
    world.close_lots().await;
    sleep_ms(10_000).await;
    id(lot)
}

/// Sells a lot whose payout the seller moves to their bank.
async fn sell_and_withdraw(world: &World, lot: &str) -> Id {
    let lot = sell(world, lot).await;
    deliver(world, &lot).await;
    world.with_processor(|processor| processor.withdraw(&id(SELLER)));
    lot
}

async fn balance(world: &World) -> SellerBalance {
    let read = |commerce: Arc<Commerce>| async move { commerce.call(&ReadBalance(id(SELLER))).await };
    world.until_answered(read).await.unwrap()
}

/// The seller's balance lists the lot, and reconciliation reports it as its only difference.
async fn assert_stuck(world: &World, lot: &Id, advice: &str) {
    let findings = world.reconcile().await.findings;
    assert!(
        matches!(&findings[..], [one] if !one.is_in_flight && one.explanation.contains(advice)),
        "{findings:?}"
    );
    assert_eq!(balance(world).await.stuck[0].auction, *lot);
}

fn debt(world: &World) -> i128 {
    -decode::<Balances>(world.state().of_kind("ledger_balance").next().unwrap()).of(Account::Debt)
}

#[test]
fn a_seller_cannot_refund_with_the_operators_money() {
    with_config(config(), async |world| {
        let lot = sell_and_withdraw(world, "own").await;
        act(world, SELLER, &lot, Action::RefundInFull).await.unwrap();
        sleep_ms(DAY_MS).await;
        assert_eq!((line(world, &lot).state(), debt(world)), (LineState::RefundDue, 7_625));
        assert_eq!(charges(world), [[8_000, 0, 7_625]]);

        assert_stuck(world, &lot, "`advance_refund`").await;
        // The next payout repays the debt, and so pays for the refund.
        deliver(world, &sell(world, "next").await).await;
        assert_eq!((line(world, &lot).state(), debt(world)), (LineState::Refunded, 0));
        assert_eq!(charges(world), [[8_000, 8_000, 7_625], [8_000, 0, 0]]);
    });
}

#[test]
fn a_chargeback_after_a_refund_is_a_debt_and_a_won_one_is_paid_back() {
    with_config(config(), async |world| {
        let lot = sell(world, "first").await;
        act(world, SELLER, &lot, Action::Refund).await.unwrap();
        let hold = first_hold(world);
        // No webhook reports either step.
        world.with_processor(|processor| processor.open_dispute(&hold, 8_000));
        sleep_ms(2 * HOUR_MS).await;
        assert_eq!(debt(world), 9_500);
        deliver(world, &sell(world, "next").await).await;
        assert_eq!(debt(world), 1_875);
        assert_settled(world).await;

        world.with_processor(|processor| processor.decide_dispute(&hold, Chargeback::Won));
        sleep_ms(2 * HOUR_MS).await;
        let balance = world.state().processor.accounts[&id(SELLER)].balance;
        assert_eq!((debt(world), balance), (0, 7_625 - 1_500));
    });
}

#[test]
fn a_lot_that_the_seller_settles_unshipped_is_paid_out_only_after_a_confirmation() {
    for confirmer in [BUYER, OPERATOR] {
        let config = Config {
            complete_after_ms: HOUR_MS,
            ..config()
        };
        with_config(config, async |world| {
            let lot = sell(world, "lot").await;
            act(world, SELLER, &lot, Action::Settle).await.unwrap();
            act(world, SELLER, &lot, Action::ConfirmDelivery).await.unwrap();
            assert_settled(world).await;
            sleep_ms(DAY_MS).await;
            assert_eq!(line(world, &lot).payout, PayoutState::AwaitsConfirmation);
            assert_stuck(world, &lot, "`confirm_delivery`").await;
            act(world, confirmer, &lot, Action::ConfirmDelivery).await.unwrap();
            assert_eq!(charges(world), [[8_000, 0, 7_625]]);
        });
    }
}

#[test]
fn a_new_sellers_payout_waits_although_the_buyer_confirms() {
    let config = Config {
        new_seller_delay_ms: HOUR_MS,
        ..config()
    };
    with_config(config, async |world| {
        deliver(world, &sell(world, "first").await).await;
        sleep_ms(HOUR_MS - 60_000).await;
        assert_eq!(charges(world), [[8_000, 0, 0]]);
        change_balance(world, SELLER, BalanceChange::Trust).await.unwrap();
        deliver(world, &sell(world, "next").await).await;
        assert_eq!(charges(world), [[8_000, 0, 7_625]; 2]);
    });
}

#[test]
fn a_saved_card_is_charged_only_once_the_seller_can_be_paid() {
    simulate(config(), async |world| {
        world.register_seller(&id(SELLER)).await;
        world.save_wallet(&id(BUYER), "good");
        world.start_onboarding(SELLER).await;
        let early = sell(world, "early").await;
        sleep_ms(HOUR_MS).await;
        let late = sell(world, "late").await;
        assert_eq!(
            line(world, &early).cancel_reason(),
            Some(CancelReason::SellerUnavailable)
        );
        assert_eq!((charges(world).len(), strikes(world)), (0, 0));

        world.finish_onboarding(SELLER).await;
        sleep_ms(10_000).await;
        assert_eq!((line(world, &late).state(), charges(world).len()), (LineState::Paid, 1));
        assert_settled(world).await;
    });
}

#[test]
fn a_restore_repeats_no_refund_reversal_or_credit() {
    with_config(config(), async |world| {
        let lot = sell(world, "lot").await;
        act(world, SELLER, &lot, ship(1, None)).await.unwrap();
        let (backup, hold) = (back_up(world), first_hold(world));
        act(world, BUYER, &lot, Action::ConfirmDelivery).await.unwrap();
        act(world, SELLER, &lot, Action::RefundPart { amount: 1_000 })
            .await
            .unwrap();
        world.with_processor(|processor| processor.refund_in_dashboard(&hold, 2_000));
        let credit = async || {
            change_balance(world, SELLER, BalanceChange::Adjust(KRW, 500))
                .await
                .unwrap();
        };
        credit().await;
        sleep_ms(10_000).await;

        restore(world, &backup, &ALL);
        sleep_ms(2 * HOUR_MS).await;
        assert_eq!(
            (line(world, &lot).refunded().get(), charges(world)),
            (3_000, vec![[8_000, 3_000, 4_850]])
        );
        credit().await;
        act(world, BUYER, &lot, Action::ConfirmDelivery).await.unwrap();
        assert_eq!(world.state().processor.accounts[&id(SELLER)].balance, 4_850 + 500);
    });
}

#[test]
fn the_ledger_follows_the_processor_after_a_restore_of_only_the_sellers_shard() {
    with_config(config(), async |world| {
        sell_and_withdraw(world, "closed").await;
        let mut open = Vec::new();
        // More than one page of orders.
        for number in 0..12 {
            open.push(sell(world, &format!("open{number}")).await);
        }
        let (backup, hold) = (back_up(world), first_hold(world));
        for lot in &open {
            deliver(world, lot).await;
        }
        change_balance(world, SELLER, BalanceChange::Adjust(KRW, 500))
            .await
            .unwrap();
        sleep_ms(10_000).await;
        world.with_processor(|processor| processor.open_dispute(&hold, 8_000));
        sleep_ms(3 * HOUR_MS).await;
        let movements = world.state().processor.movements.clone();
        assert_ne!(
            shard_of(&id(SELLER)),
            shard_of(&id("payments")),
            "the sweep would be rewound too"
        );
        restore(world, &backup, &[shard_of(&id(SELLER))]);
        sleep_ms(120_000).await;
        assert!(open.iter().all(|lot| line(world, lot).is_paid_out()));
        // The adjustment is lost, so its payout is a debt until staff repeat it.
        assert_eq!(debt(world), 9_500 + 500);
        assert_eq!(world.state().processor.movements, movements);
    });
}

#[test]
fn a_sale_moves_through_the_sellers_balance_and_a_ban_holds_it() {
    with_config(config(), async |world| {
        let figures = async || {
            let own = balance(world).await.of(KRW);
            [own.pending, own.held, own.available, own.owed].map(i128::from)
        };
        let lot = sell(world, "lot").await;
        change_balance(world, SELLER, BalanceChange::Adjust(KRW, -625))
            .await
            .unwrap();
        assert_eq!(figures().await, [7_625, 0, 0, 625]);
        let reason = Some("fraud".into());
        world.account(&id(SELLER), AccountOp::Ban { reason }).unwrap();
        deliver(world, &lot).await;
        sleep_ms(DAY_MS).await;
        assert_eq!(
            (figures().await, charges(world)),
            ([0, 7_625, 0, 625], vec![[8_000, 0, 0]])
        );
        world.state().processor.is_down = true;
        change_balance(world, SELLER, BalanceChange::Release).await.unwrap();
        sleep_ms(10_000).await;
        assert_eq!(figures().await, [0, 0, 7_000, 0]);
        world.state().processor.is_down = false;
        sleep_ms(60_000).await;
        assert_eq!((figures().await, charges(world)), ([0; 4], vec![[8_000, 0, 7_000]]));
    });
}

#[test]
fn a_chargeback_is_counted_once_in_each_state() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _guard = metrics::set_default_local_recorder(&recorder);
    with_config(config(), async |world| {
        sell(world, "lot").await;
        let hold = first_hold(world);
        world.with_processor(|processor| processor.open_dispute(&hold, 8_000));
        sleep_ms(4 * HOUR_MS).await;
        world.with_processor(|processor| processor.decide_dispute(&hold, Chargeback::Lost));
        sleep_ms(4 * HOUR_MS).await;
    });
    let text = recorder.handle().render();
    for state in ["open", "lost"] {
        assert!(
            text.contains(&format!("rushroom_commerce_chargebacks_total{{state=\"{state}\"}} 1\n")),
            "{text}"
        );
    }
}

#[test]
fn a_requested_payout_is_not_made_from_money_that_the_buyer_has_got_back() {
    for (refunded, expected) in [(8_000, vec![]), (2_000, vec![5_775])] {
        with_config(config(), async |world| {
            let (lot, hold) = (sell(world, "lot").await, first_hold(world));
            world.state().processor.is_down = true;
            deliver(world, &lot).await;
            world.with_processor(|processor| processor.refund_in_dashboard(&hold, refunded));
            world.state().processor.is_down = false;
            sleep_ms(120_000).await;
            let payouts = world.state().processor.intents[&hold].activity.payouts.clone();
            assert_eq!(Vec::from_iter(payouts.iter().map(|payout| payout.amount)), expected);
        });
    }
}
