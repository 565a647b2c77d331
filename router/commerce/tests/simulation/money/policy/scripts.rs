//! Each scenario alone, with exact amounts. These are the runs that the mutants must fail.

use super::{
    config, enable, run_alone,
    scenarios::{EARNED, Scenario},
    small_limits, wind_down,
};
use crate::{
    cards::processor::{Cause, DISPUTE_FEE},
    money::{assert_no_failures, history::history},
    restores::{HOUR_MS, charges},
    world::{Config, START_MS, World, simulate, sleep_ms},
};
use std::sync::Arc;

fn checked(scenario: Scenario) -> Arc<World> {
    let world = run_alone(scenario, config(0));
    assert_no_failures(std::slice::from_ref(&world), |_| true);
    // The test harness shows this if a later assertion fails.
    eprintln!("{}", history(&world.state(), &scenario.seller(0)));
    world
}

fn paid(world: &World, scenario: Scenario) -> i64 {
    world.state().processor.paid_to(&scenario.seller(0))
}

fn amounts(world: &World, cause: Cause) -> Vec<i64> {
    let state = world.state();
    let own = state.processor.movements.iter().filter(|own| own.cause == cause);
    own.map(|movement| movement.net).collect()
}

#[test]
fn eight_refunds_at_once_reach_their_buyers_without_another_sale() {
    let world = checked(Scenario::EightRefunds);
    assert_eq!(charges(&world), [[8_000, 8_000, 0]; 8]);
    let deadline_ms = START_MS + small_limits().refund_deadline_ms;
    let early = -world
        .state()
        .processor
        .sum(|own| own.cause == Cause::Refund && own.at_ms < deadline_ms);
    assert!(
        (8_000..64_000).contains(&early),
        "{early} was refunded before the deadline"
    );
}

#[test]
fn eight_reversals_at_once_take_only_what_the_seller_has() {
    let world = checked(Scenario::EightReversals);
    assert_eq!(amounts(&world, Cause::Payout), [-EARNED; 8]);
    assert_eq!(amounts(&world, Cause::Reversal), [EARNED]);
    assert_eq!(amounts(&world, Cause::Refund), [-8_000; 8]);
}

#[test]
fn refunds_that_have_long_stalled_get_their_deadline_with_the_policy() {
    let old = Config {
        defers_policy: true,
        ..config(0)
    };
    let world = simulate(old, async |world| {
        Scenario::EightRefunds.set_up(world).await;
        Scenario::EightRefunds.run(world.clone()).await;
        sleep_ms(2 * HOUR_MS).await;
        assert!(amounts(world, Cause::Refund).len() < 8, "no refund has stalled");
        enable(world.clone()).await;
        wind_down(world).await;
    });
    assert_no_failures(&[world], |_| true);
}

#[test]
fn cancelled_sales_stop_being_charged_when_their_fees_reach_the_limit() {
    // Each costs the operator 3,307, and needs room for 4,920 within 30,000.
    assert_eq!(charges(&checked(Scenario::CanceledSales)), [[113_000, 113_000, 0]; 8]);
}

#[test]
fn a_stolen_card_yields_only_the_sellers_limit() {
    let world = checked(Scenario::StolenCard);
    // The fees of two chargebacks are within the allowance.
    let fees = 146 + 3_017;
    assert_eq!(paid(&world, Scenario::StolenCard), 25_000 - fees);
}

#[test]
fn a_buyers_limit_spans_sellers_and_a_held_payout_follows_the_settlement() {
    let world = checked(Scenario::Spree);
    assert_eq!(charges(&world), [[53_000, 0, 0]; 2]);
    assert_eq!(amounts(&world, Cause::Credit).iter().sum::<i64>(), -2 * 49_250);
}

#[test]
fn victims_who_go_to_their_bank_get_their_money_once_and_no_strike() {
    let world = checked(Scenario::Victims);
    assert_eq!(world.state().decisions.victims.len(), 2);
    assert_eq!(charges(&world), [[8_000, 0, 0]; 2]);
}

#[test]
fn a_late_win_pays_the_seller() {
    let world = checked(Scenario::LateWin);
    assert_eq!(charges(&world), [[8_000, 0, 0]]);
    assert!(paid(&world, Scenario::LateWin) >= EARNED - DISPUTE_FEE as i64);
}

#[test]
fn a_failed_batch_is_sent_again_and_the_reserve_follows() {
    let batches = amounts(&checked(Scenario::FailedBatches), Cause::Credit);
    assert_eq!(batches, [-6_863, 6_863, -6_863, 6_863, -6_863, -762]);
}

#[test]
fn a_reversed_credit_is_neither_sent_again_nor_deducted() {
    let world = checked(Scenario::MistakenCredit);
    assert_eq!(paid(&world, Scenario::MistakenCredit), EARNED + 100);
}

#[test]
fn following_the_advice_completes_a_failed_and_a_pending_refund() {
    let world = checked(Scenario::TroubledRefunds);
    assert_eq!(charges(&world), [[8_000, 8_000, 0]; 2]);
    let state = world.state();
    let followed = Vec::from_iter(
        state
            .decisions
            .followed
            .iter()
            .map(|(_, finding)| finding.advice.as_str()),
    );
    for advice in ["open_order", "retry_transfers", "add_funds"] {
        assert!(followed.contains(&advice), "the advice was only {followed:?}");
    }
}
