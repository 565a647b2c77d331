//! The money workload on a site that pays sellers from their balance, with limits that a few lots reach.
//!
//! The policy applies from the start, is introduced while orders are open, or crosses a restore. The processor is slow,
//! empties the sellers' accounts daily, finishes or fails batches late, leaves refunds pending, and turns a lost
//! chargeback into a win. The operator follows reconciliation's advice, and neither advances a refund nor pays by hand.

mod advice;
mod destinations;
mod faults;
pub(crate) mod formats;
mod identity;
mod invariants;
mod returns;
mod scenarios;
mod scripts;
mod tax;

use super::operator;
use crate::{
    consistency::{check, codes},
    market::KRW,
    mutants::Mutant,
    restores::HOUR_MS,
    workload::SETTLE_MS,
    world::{Config, NODES, World, simulate, sleep_ms},
};
use commerce::check::Code;
use commerce_core::balance_policy::{BalancePolicy, CurrencyLimits};
use scenarios::Scenario;
use std::sync::Arc;

const PROCESSOR_LATENCY_MS: u64 = 300;
/// Longer than a call to the processor can be in flight.
const DRAIN_MS: u64 = 12_000;

pub(crate) fn small_limits() -> BalancePolicy {
    let mut policy = BalancePolicy {
        availability_ms: 4_000,
        reserve_ms: HOUR_MS,
        batch_interval_ms: 5_000,
        risk_window_ms: 3 * HOUR_MS,
        limit_growth_bps: 5_000,
        refund_deadline_ms: 600_000,
        fee_estimate_bps: 300,
        ..BalancePolicy::default()
    };
    *policy.limits_mut(KRW) = CurrencyLimits {
        seller_base: 25_000,
        seller_max: 40_000,
        fee_allowance: 5_000,
        buyer_base: 120_000,
        buyer_max: 150_000,
        refund_advance: 2_000,
        // One operator credits all sellers, and delayed credits are not simulated.
        staff_credit: 1_000_000,
        charge_fee_estimate: 30,
        dispute_fee_estimate: crate::cards::processor::DISPUTE_FEE,
    };
    policy
}

pub(crate) fn config(seed: u64) -> Config {
    Config {
        has_policy: true,
        ..super::config(seed)
    }
}

/// The scenario that exposes a mutant, if it needs a policy.
pub(crate) fn scenario_for(mutant: Mutant) -> Option<Scenario> {
    Some(match mutant {
        Mutant::SellerLimitIgnored => Scenario::StolenCard,
        Mutant::FeeLimitIgnored => Scenario::CanceledSales,
        Mutant::BuyerLimitIgnored => Scenario::Spree,
        Mutant::ReversalSlotForgotten => Scenario::EightReversals,
        Mutant::RefundDeadlineMissed => Scenario::EightRefunds,
        Mutant::VictimStruck => Scenario::Victims,
        Mutant::LateWinReadAsFailedRefund => Scenario::LateWin,
        Mutant::ReserveKept => Scenario::FailedBatches,
        _ => return None,
    })
}

pub(crate) fn run_mutant(config: Config) -> Arc<World> {
    run_alone(config.mutant.and_then(scenario_for).unwrap(), config)
}

/// Runs one scenario with a slow processor, and without faults.
fn run_alone(scenario: Scenario, mut config: Config) -> Arc<World> {
    config.defers_policy = scenario == Scenario::EightReversals;
    simulate(config, async |world| {
        scenario.set_up(world).await;
        world.state().processor.latency_ms = PROCESSOR_LATENCY_MS;
        let running = tokio::spawn(scenario.run(world.clone()));
        if world.config.defers_policy {
            sleep_ms(super::LEAD_MS + 30_000).await;
            enable(world.clone()).await;
        }
        running.await.unwrap();
        wind_down(world).await;
        if world.config.mutant.is_none() {
            let found = codes(&check(world).await);
            let unexpected = [Code::ExposureMismatch, Code::UpcomingPayoutsMismatch, Code::JobMissing];
            assert!(found.is_disjoint(&unexpected.into()), "{found:?}");
        }
    })
}

/// Restarts the nodes with the policy. Connected reserves follow, because they are not safe without one.
async fn enable(world: Arc<World>) {
    world.state().has_policy = true;
    world.state().decisions.policy_since_ms = world.now_ms();
    (0..NODES).for_each(|node| world.restart(node));
    sleep_ms(DRAIN_MS).await;
    world.state().processor.has_connected_reserves = true;
}

async fn wind_down(world: &Arc<World>) {
    // Before the refunds' deadline, and before the sweep has made up for the lost webhooks.
    sleep_ms(180_000).await;
    advice::follow(world).await;
    advice::remove_obstacles(world).await;
    sleep_ms(SETTLE_MS).await;
    advice::follow(world).await;
    // The books are compared next, so the batches that wait for the settlement must have left.
    sleep_ms(small_limits().risk_window_ms).await;
    operator::wind_down(world).await;
}

#[test]
fn the_earnings_checker_catches_a_batch_that_is_paid_twice() {
    let mutant = Some(Mutant::BatchRepeated);
    let found = crate::violations(&run_alone(Scenario::Spree, Config { mutant, ..config(0) }));
    assert!(
        found.iter().any(|(_, message)| message.contains("is overpaid")),
        "{found:?}"
    );
}
