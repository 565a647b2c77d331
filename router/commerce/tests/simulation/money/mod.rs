//! Card sales among dishonest sellers, buyers and pairs of them, with banks and staff who act at any moment.

mod history;
pub(crate) mod operator;
pub(crate) mod policy;
mod schemes;
mod scripts;
mod upgrade;

use crate::{
    cards::{processor::Cause, visit_pages},
    checkers::{Checker, decode, violations},
    clients::OPERATOR,
    market::KRW,
    restores::{ALL, back_up, restore},
    workload::{Plan, SETTLE_MS},
    world::{Config, NODES, World, id, simulate, sleep_ms},
};
use auction::Id;
use commerce::{
    Commerce,
    orders::{
        model::Event,
        staff::{BalanceChange, ChangeBalance},
    },
    reconcile::Finding,
    site::{self, Settings, SiteEdit},
};
use marketplace::account::AccountOp;
use schemes::{HONEST, SCHEMES};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// Sells a show, and later honest lots whose payouts can repay a debt.
const CROOK: &str = "m-sam";
/// Is banned or put on hold for a while.
const SUSPECT: &str = "m-sue";
/// Completes their payout account late, or after the run.
const NEWCOMER: &str = "m-una";
/// Has an account that refuses payouts for a while, or for good.
const RESTRICTED: &str = "m-rex";
/// Withdraws nothing, so the operator can reverse their payout in the dashboard.
const BYSTANDER: &str = "m-val";
const ACCOMPLICE: &str = "m-bob";
/// Their saved card is declined.
const CARDLESS_BUYER: &str = "m-cat";
const BUYERS: [&str; 3] = ["m-ann", ACCOMPLICE, CARDLESS_BUYER];
/// The time of the first close after the setup.
const LEAD_MS: u64 = 61_000;
const FAULTS_MS: u64 = 90_000;
/// How long a call can be in flight after the seller's standing was read for it.
const CALL_MS: u64 = 3_000;

/// What the staff and the parties have done, as they know it themselves.
#[derive(Default)]
pub(crate) struct Decisions {
    /// The credits and the repayments outside the processor, with the time at which each was first sent.
    pub(crate) grants: Vec<(Id, u64, i64)>,
    /// Each seller's sums of the acknowledged adjustments and repayments.
    pub(crate) totals: BTreeMap<Id, (i64, i64)>,
    /// When sellers were certainly banned or on hold.
    pub(crate) stops: Vec<(Id, Range<u64>)>,
    /// The lots whose buyer has not paid, or has gone to their bank, through another's fault, each with the time of that fault.
    pub(crate) victims: BTreeMap<Id, u64>,
    /// The findings whose advice an operator has followed, each with the length of the processor's journal before.
    pub(crate) followed: Vec<(usize, Finding)>,
    /// Whether a coming restore will discard what is decided now.
    is_restore_pending: bool,
    /// The period that a restore has discarded.
    pub(crate) lost_ms: Range<u64>,
    /// When the nodes got their policy. 0 if they started with it.
    pub(crate) policy_since_ms: u64,
}

pub(crate) fn config(seed: u64) -> Config {
    Config {
        complete_after_ms: 60_000,
        ..Config::with_cards(seed)
    }
}

pub(crate) fn run(config: Config) -> Arc<World> {
    run_with(config, |_| {})
}

/// `disrupt` adds further tasks.
fn run_with(config: Config, disrupt: impl FnOnce(&mut Plan)) -> Arc<World> {
    simulate(config, async |world| {
        set_up(world).await;
        let mut plan = plan_sales(world);
        disrupt(&mut plan);
        plan.run_with_faults(LEAD_MS, FAULTS_MS).await;
        sleep_ms(SETTLE_MS).await;
        operator::wind_down(world).await;
    })
}

fn plan_sales(world: &Arc<World>) -> Plan {
    let mut plan = Plan::new(world);
    open_lots(world, &mut plan);
    change_accounts(world, &mut plan);
    plan.at(LEAD_MS..=LEAD_MS + 30_000, adjust_balances);
    plan.at(LEAD_MS..=LEAD_MS, visit_pages);
    plan
}

async fn set_up(world: &World) {
    for seller in [CROOK, SUSPECT, NEWCOMER, RESTRICTED, BYSTANDER] {
        world.register_seller(&id(seller)).await;
    }
    for seller in [CROOK, SUSPECT, RESTRICTED, BYSTANDER] {
        world.onboard(seller);
    }
    world.start_onboarding(NEWCOMER).await;
    for buyer in BUYERS {
        world.register(&id(buyer));
        world.save_wallet(&id(buyer), if buyer == CARDLESS_BUYER { "declined" } else { "good" });
    }
    if world.one_in(2) {
        let amounts = json!({"currency": "KRW", "min_commission": 200, "processing_fixed": 30, "max_shipping": 9_000});
        let rules = json!({"processing_bps": 290, "currencies": [amounts]});
        let set_fees = |commerce: Arc<Commerce>| {
            let change = SiteEdit::Settings {
                settings: Settings::default(),
                fees: Some(serde_json::from_value(rules.clone()).unwrap()),
                if_revision: None,
            };
            async move { site::edit(&commerce, change).await }
        };
        world.until_answered(set_fees).await.unwrap();
    }
}

fn open_lots(world: &World, plan: &mut Plan) {
    let name = |number: usize| id(&format!("lot{number}"));
    let seed = world.config.seed as usize;
    let regular = world.pick(&[ACCOMPLICE, CARDLESS_BUYER]);
    world.create_show("crook", &[0, 1, 2].map(name));
    let sellers = [
        [CROOK; 7].as_slice(),
        &[SUSPECT; 3],
        &[NEWCOMER; 2],
        &[RESTRICTED; 2],
        &[BYSTANDER],
    ]
    .concat();
    for (number, seller) in sellers.into_iter().enumerate() {
        let (buyer, opens_ms, steps) = match number {
            _ if seller == BYSTANDER => (BUYERS[0], 0..=2_000, SCHEMES[SCHEMES.len() - 2 + seed % 2].to_vec()),
            // Seven consecutive seeds include every scheme.
            7..10 => (
                BUYERS[0],
                0..=10_000,
                SCHEMES[(3 * seed + number) % SCHEMES.len()].to_vec(),
            ),
            0..3 => (regular, 0..=5_000, world.pick(SCHEMES).to_vec()),
            3 => (ACCOMPLICE, 0..=5_000, world.pick(&SCHEMES[..4]).to_vec()),
            6 => (BUYERS[0], 35_000..=55_000, HONEST.to_vec()),
            _ if world.one_in(2) => (world.pick(&BUYERS), 0..=25_000, world.pick(SCHEMES).to_vec()),
            _ => (world.pick(&BUYERS), 0..=25_000, schemes::random_scheme(world)),
        };
        plan.at(opens_ms, async move |world| {
            world.open_lot(&name(number), &id(seller), &[id(buyer)], world.random(1_000..=9_000));
            sleep_ms(LEAD_MS - 5_000).await;
            schemes::run(&world, &name(number), &steps).await;
        });
    }
}

pub(crate) async fn change_balance(world: &World, seller: &str, change: BalanceChange) -> commerce::Result<()> {
    change_balance_as(world, OPERATOR, seller, change).await
}

pub(crate) async fn change_balance_as(
    world: &World,
    operator: &str,
    seller: &str,
    change: BalanceChange,
) -> commerce::Result<()> {
    let key = format!("{change:?} {}", world.elapsed_ms());
    let (granted, sums) = match change {
        BalanceChange::Adjust(_, amount) => (amount.max(0), (amount, 0)),
        BalanceChange::DebtPaid(_, amount) => (amount as i64, (0, amount as i64)),
        _ => (0, (0, 0)),
    };
    (world.state().decisions.grants).push((id(seller), world.now_ms(), granted));
    let send = |commerce: Arc<Commerce>| {
        let operation = ChangeBalance {
            seller: id(seller),
            by: id(operator),
            change,
            reason: "Reviewed".into(),
            key: key.clone(),
        };
        async move { commerce.call(&operation).await }
    };
    world.until_answered(send).await?;
    let mut state = world.state();
    let totals = state.decisions.totals.entry(id(seller)).or_default();
    *totals = (totals.0 + sums.0, totals.1 + sums.1);
    Ok(())
}

async fn adjust_balances(world: Arc<World>) {
    for _ in 0..3 {
        let (seller, amount) = (
            world.pick(&[CROOK, SUSPECT, RESTRICTED]),
            world.random(1..=2_000) as i64,
        );
        let change = BalanceChange::Adjust(KRW, world.pick(&[amount, -amount]));
        change_balance(&world, seller, change).await.unwrap();
        sleep_ms(world.random(1..=20_000)).await;
    }
}

/// Bans a seller, or holds their payouts, for a while.
async fn stop_payouts(world: Arc<World>) {
    let is_ban = world.config.seed & 2 == 2;
    let set = async |is_stopped: bool| {
        let (reason, change) = match is_stopped {
            true => (Some("fraud".into()), BalanceChange::Hold),
            false => (None, BalanceChange::Release),
        };
        match is_ban {
            true => _ = world.account(&id(SUSPECT), AccountOp::Ban { reason }).unwrap(),
            false => change_balance(&world, SUSPECT, change).await.unwrap(),
        }
    };
    let restores = world.state().restores.len();
    set(true).await;
    let from_ms = world.now_ms() + CALL_MS;
    sleep_ms(world.random(10_000..=90_000)).await;
    // A restore may have undone it.
    let until_ms = world
        .state()
        .restores
        .get(restores)
        .map_or(world.now_ms(), |(_, at_ms)| *at_ms);
    world.state().decisions.stops.push((id(SUSPECT), from_ms..until_ms));
    let restores_before_release = world.state().restores.len();
    set(false).await;
    // A restore that discards the release brings the stop back, so staff repeat it, as the manual tells them to.
    while world.state().decisions.is_restore_pending {
        sleep_ms(1_000).await;
    }
    if world.state().restores.len() > restores_before_release {
        set(false).await;
    }
}

fn change_accounts(world: &World, plan: &mut Plan) {
    plan.at(LEAD_MS + 8_000..=LEAD_MS + 20_000, stop_payouts);
    plan.at(LEAD_MS..=LEAD_MS + 100_000, async |world| {
        world.finish_onboarding(NEWCOMER).await;
    });
    plan.at(LEAD_MS..=LEAD_MS + 20_000, async |world| {
        let restrict = |is_restricted| {
            let mut state = world.state();
            state.processor.accounts.get_mut(&id(RESTRICTED)).unwrap().is_restricted = is_restricted;
        };
        restrict(true);
        sleep_ms(world.random(10_000..=60_000)).await;
        restrict(world.one_in(2));
    });
    if world.one_in(2) {
        // The fault can outlast a payment period.
        plan.at(LEAD_MS + 8_000..=LEAD_MS + 20_000, async |world| {
            world.state().processor.refuses_charges = true;
            sleep_ms(world.random(10_000..=80_000)).await;
            world.state().processor.refuses_charges = false;
        });
    }
}

fn assert_no_failures(worlds: &[Arc<World>], is_checked: impl Fn(Checker) -> bool) {
    let failures = worlds.iter().filter_map(|world| {
        let mut found = violations(world);
        found.retain(|(by, _)| is_checked(*by));
        (!found.is_empty()).then(|| history::explain(world, &found))
    });
    let failures = Vec::from_iter(failures);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_operators_money_is_safe_from_dishonest_people_under_faults() {
    let worlds = Vec::from_iter(crate::seeds().map(|seed| run(config(seed))));
    assert_no_failures(&worlds, |_| true);
    let (mut causes, mut events) = (BTreeSet::new(), BTreeSet::new());
    for state in worlds.iter().map(|world| world.state()) {
        causes.extend(state.processor.movements.iter().map(|movement| movement.cause));
        let kinds = state.of_kind("order_event").map(|record| decode::<Event>(record).kind);
        events.extend(kinds.map(|kind| format!("{kind:?}")));
    }
    if worlds.len() >= crate::DEFAULT_SEEDS.count() {
        assert_eq!(
            causes.len(),
            Cause::Credit as usize + 1,
            "money moved only by {causes:?}"
        );
        for kind in [
            "DebtRepaid",
            "ReversalFailed",
            "RefundFunded",
            "RefundFailed",
            "TransfersRetried",
        ] {
            assert!(events.contains(kind), "only these events happened: {events:?}");
        }
    }
}

/// Three checkers judge the history of commits, requests and webhooks, which a restore rewrites.
fn survives_restore(checker: Checker) -> bool {
    !matches!(checker, Checker::Sales | Checker::Actions | Checker::Webhooks)
}

/// Rewinds all shards by up to 40 seconds, while the processor remembers.
async fn lose_recent_history(world: Arc<World>) {
    let backup = back_up(&world);
    let backup_ms = world.now_ms();
    world.state().decisions.is_restore_pending = true;
    sleep_ms(world.random(5_000..=40_000)).await;
    restore(&world, &backup, &ALL);
    world.state().decisions.is_restore_pending = false;
    world.state().decisions.lost_ms = backup_ms..world.now_ms() + 1;
    (0..NODES).for_each(|node| world.restart(node));
}

#[test]
fn the_operators_money_is_safe_across_a_restore_under_faults() {
    let disrupt = |plan: &mut Plan| plan.at(LEAD_MS - 5_000..=LEAD_MS + 40_000, lose_recent_history);
    let seeds = crate::seeds().step_by(2);
    let worlds = Vec::from_iter(seeds.map(|seed| run_with(config(seed), disrupt)));
    assert_no_failures(&worlds, survives_restore);
}
