//! The schemes and the scenarios together, under faults, across the introduction of the policy, and across a restore.

use super::{PROCESSOR_LATENCY_MS, config, enable, scenarios::Scenario, small_limits, wind_down};
use crate::{
    cards::{processor::Cause, profile::Profile},
    checkers::decode,
    money::{
        BUYERS, CROOK, FAULTS_MS, LEAD_MS, SUSPECT, assert_no_failures, lose_recent_history, plan_sales, schemes,
        set_up, survives_restore,
    },
    workload::Plan,
    world::{Config, START_MS, World, id, simulate, sleep_ms},
};
use commerce::orders::model::Event;
use commerce_types::payouts::PayoutStatus;
use std::{collections::BTreeSet, sync::Arc};

const BANK_POLL_MS: u64 = 5_000;
/// It stands for the day after which the processor sends each account's balance to its bank.
const BANK_DAY_MS: u64 = 60_000;
/// By then every node has a deferred policy.
const ENABLED_MS: u64 = LEAD_MS + 40_000;
/// The scenarios of the even seeds and of the odd ones.
const SCENARIOS: [&[Scenario]; 2] = {
    use Scenario::*;
    [
        &[EightRefunds, Spree, LateWin, FailedBatches, Victims],
        &[CanceledSales, StolenCard, MistakenCredit, TroubledRefunds],
    ]
};

/// Finishes batches late, with unreliable webhooks, and makes the daily bank payouts.
async fn run_banks(world: Arc<World>) {
    let is_paid_by_bank = world.config.profile != Profile::Stripe;
    for (seller, account) in &mut world.state().processor.accounts {
        account.defers_batches |= is_paid_by_bank || [CROOK, SUSPECT].contains(&seller.as_str());
    }
    let mut payday_ms = world.now_ms() + world.random(0..=BANK_DAY_MS);
    while world.state().has_faults {
        sleep_ms(BANK_POLL_MS).await;
        for seller in world.with_processor(|processor| processor.finish_batches(BANK_POLL_MS)) {
            if !world.one_in(3) {
                world.send_payout_event(&seller).await;
            }
        }
        if world.now_ms() >= payday_ms {
            payday_ms += BANK_DAY_MS;
            world.with_processor(|processor| {
                let accounts = processor.accounts.clone();
                accounts.keys().for_each(|seller| processor.withdraw(seller));
            });
        }
    }
}

/// Gives one seller lots with both kinds of terms.
async fn sell_under_policy(world: Arc<World>) {
    let lot = id("upgraded");
    world.open_lot(&lot, &id(CROOK), &[id(BUYERS[0])], 9_000);
    world.close_lots().await;
    schemes::run(&world, &lot, schemes::HONEST).await;
}

/// With a deferred policy, the schemes have the per-order terms, and most scenarios the new ones.
fn run(config: Config, scenarios: &[Scenario], disrupt: impl FnOnce(&mut Plan)) -> Arc<World> {
    let policy_ms = if config.defers_policy { ENABLED_MS } else { 0 };
    simulate(config, async |world| {
        set_up(world).await;
        for scenario in scenarios {
            scenario.set_up(world).await;
        }
        world.state().processor.latency_ms = PROCESSOR_LATENCY_MS;
        let mut plan = plan_sales(world);
        for &scenario in scenarios {
            let opens_ms = if scenario == Scenario::EightReversals {
                0
            } else {
                policy_ms
            };
            plan.at(opens_ms..=opens_ms + 5_000, |shared| scenario.run(shared));
        }
        plan.at(policy_ms..=policy_ms, run_banks);
        disrupt(&mut plan);
        plan.run_with_faults(LEAD_MS, policy_ms + FAULTS_MS).await;
        wind_down(world).await;
    })
}

/// The names of the faults, events, movements and waits that a run has reached.
fn reached(world: &World) -> BTreeSet<String> {
    let state = world.state();
    let policy = small_limits();
    let mut names = BTreeSet::from_iter(state.faults.keys().map(|fault| (*fault).to_owned()));
    names.extend(
        state
            .of_kind("order_event")
            .map(|record| format!("{:?}", decode::<Event>(record).kind)),
    );
    for movement in &state.processor.movements {
        let elapsed_ms = movement.at_ms - START_MS;
        let is_at_deadline = elapsed_ms / policy.refund_deadline_ms == 1;
        let is_late_win = || state.processor.intents[&movement.hold].awarded > 0;
        let name = match movement.cause {
            Cause::Refund if is_at_deadline => "refund at its deadline",
            Cause::Credit if elapsed_ms > policy.risk_window_ms => "batch after the settlement",
            Cause::Chargeback if movement.net > 0 && is_late_win() => "late win",
            Cause::Payout => "payout of one order",
            _ => continue,
        };
        names.insert(name.into());
    }
    for (_, batch) in &state.processor.credits {
        names.extend(matches!(batch.status, PayoutStatus::Failed(_)).then(|| "failed batch".to_owned()));
        let is_discarded = state.decisions.lost_ms.contains(&batch.created_ms);
        names.extend(is_discarded.then(|| "discarded batch".to_owned()));
        names.extend((batch.returned > 0).then(|| "reversed credit".to_owned()));
    }
    names.extend((!state.decisions.victims.is_empty()).then(|| "victim".to_owned()));
    names.extend((!state.decisions.followed.is_empty()).then(|| "advice".to_owned()));
    names
}

fn assert_reached(worlds: &[Arc<World>], expected: &[&str]) {
    if crate::seeds().count() >= crate::DEFAULT_SEEDS.count() {
        let names = BTreeSet::from_iter(worlds.iter().flat_map(|world| reached(world)));
        let missing = Vec::from_iter(expected.iter().filter(|name| !names.contains(**name)));
        assert!(missing.is_empty(), "no run reached {missing:?}, but only {names:?}");
    }
}

#[test]
fn losses_are_bounded_and_everybody_is_paid_under_faults() {
    let seeds = crate::seeds().step_by(3);
    let worlds = Vec::from_iter(seeds.map(|seed| run(config(seed), SCENARIOS[seed as usize % 2], |_| {})));
    assert_no_failures(&worlds, |_| true);
    let expected = [
        "crash",
        "lost service response",
        "PaymentHeld",
        "refund at its deadline",
        "batch after the settlement",
        "failed batch",
        "reversed credit",
        "late win",
        "victim",
        "advice",
    ];
    assert_reached(&worlds, &expected);
}

#[test]
fn open_orders_from_before_the_policy_keep_their_terms_and_get_their_refunds_under_faults() {
    let scenarios = [Scenario::EightReversals, Scenario::StolenCard];
    let disrupt = |plan: &mut Plan| {
        plan.at(LEAD_MS + 10_000..=LEAD_MS + 30_000, enable);
        plan.at(ENABLED_MS..=ENABLED_MS, sell_under_policy);
    };
    let old = |seed| Config {
        defers_policy: true,
        ..config(seed)
    };
    let worlds = Vec::from_iter(
        crate::seeds()
            .step_by(8)
            .map(|seed| run(old(seed), &scenarios, disrupt)),
    );
    assert_no_failures(&worlds, |_| true);
    assert_reached(
        &worlds,
        &[
            "payout of one order",
            "ReversalFailed",
            "refund at its deadline",
            "EarningsCredited",
        ],
    );
    for order in worlds.iter().flat_map(|world| world.state().orders()) {
        for line in order
            .lines
            .iter()
            .filter(|line| line.auction.as_str().starts_with("lot"))
        {
            assert_eq!(line.terms.earnings, None, "{} opened before the policy", line.auction);
        }
    }
}

/// Takes its backup once earnings are on their way, so that the restore discards batches.
#[test]
fn a_restore_repeats_no_batch_under_faults() {
    let scenarios = [Scenario::Spree, Scenario::LateWin, Scenario::FailedBatches];
    let disrupt = |plan: &mut Plan| plan.at(LEAD_MS + 15_000..=LEAD_MS + 25_000, lose_recent_history);
    let worlds = Vec::from_iter(
        crate::seeds()
            .step_by(4)
            .map(|seed| run(config(seed), &scenarios, disrupt)),
    );
    assert_no_failures(&worlds, survives_restore);
    assert_reached(&worlds, &["discarded batch"]);
}

/// Runs every eighth seed with and without billing keys.
fn run_with_portone(scenarios: &[Scenario], disrupt: fn(&mut Plan)) -> Vec<Arc<World>> {
    let mut worlds = Vec::new();
    for seed in crate::seeds().step_by(8) {
        for profile in [Profile::PortOne, Profile::PortOneWithBillingKeys] {
            let world = run(
                Config {
                    profile,
                    ..config(seed)
                },
                scenarios,
                disrupt,
            );
            assert!(
                !world.state().processor.credits.is_empty(),
                "{profile:?} paid no seller"
            );
            worlds.push(world);
        }
    }
    worlds
}

#[test]
fn the_capabilities_of_portone_keep_the_money_safe_under_faults() {
    let worlds = run_with_portone(SCENARIOS[0], |_| {});
    assert_no_failures(&worlds, |_| true);
    assert_reached(&worlds, &["crash", "lost service response"]);
}

#[test]
fn the_capabilities_of_portone_survive_a_restore_under_faults() {
    let worlds = run_with_portone(&[Scenario::Spree, Scenario::FailedBatches], |plan| {
        plan.at(LEAD_MS + 15_000..=LEAD_MS + 25_000, lose_recent_history);
    });
    assert_no_failures(&worlds, survives_restore);
}
