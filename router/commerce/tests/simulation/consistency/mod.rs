//! The consistency check: on a busy cluster, after restores, and against each kind of damage.

mod cuts;
mod identities;
mod invariants;
mod lost_jobs;
mod restores;
mod sums;

use crate::{
    clients::{self, CLAIM, Intent, checkout},
    market::draft_definition,
    scripts::send,
    shows::{FOLLOWERS, ShowRequest},
    world::{Config, NODES, World, id, shard_of, simulate, sleep_ms},
};
use auction::{Action, Id, Money};
use commerce::{
    Commerce, Error,
    check::{self, Code, Cursor, Outcome, RepairLog, Report},
    ids::ShowId,
    orders::{OrderView, guests, model},
};
use marketplace::account::{AccountOp, Relations};
use parking_lot::Mutex;
use serde_json::json;
use std::{collections::BTreeSet, sync::Arc};

const SELLER: &str = "m-sue";
const OTHER_SELLER: &str = "m-sam";
/// A bid of this amount closes a lot, which otherwise runs for an hour.
const BUY_NOW: Money = 50_000;
const SETTLE_MS: u64 = 10_000;

#[derive(Default)]
struct AuditLog(Mutex<Vec<String>>);

#[erased::boxed]
impl RepairLog for AuditLog {
    async fn record(&self, entry: &str) -> commerce::Result<()> {
        self.0.lock().push(entry.into());
        Ok(())
    }
}

/// Runs a task on the node that leads nothing.
async fn on_edge<F>(world: &World, task: impl FnOnce(Arc<Commerce>) -> F) -> F::Output
where
    F: Future<Output: Send> + Send + 'static,
{
    world.spawn_on(NODES - 1, None, task).await.unwrap()
}

/// Does what the CLI does. Each step goes to any node, and is repeated after a transient error.
async fn try_check(world: &World, log: Option<Arc<AuditLog>>) -> commerce::Result<Report> {
    try_check_from(world, Cursor::default(), log).await
}

async fn try_check_from(world: &World, start: Cursor, log: Option<Arc<AuditLog>>) -> commerce::Result<Report> {
    let (mut next, mut report, mut failures) = (Some(start), Report::default(), 0);
    while let Some(cursor) = &next {
        let (cursor, log) = (serde_json::from_str(&json!(cursor).to_string()).unwrap(), log.clone());
        let step = |cx: Arc<Commerce>| async move {
            let log = log.as_deref().map(|log| log as &dyn RepairLog);
            (check::step(&cx, cursor, log, &mut report).await, report)
        };
        let result;
        (result, report) = world.spawn_on(world.any_node(), None, step).await.unwrap();
        match result {
            Ok(cursor) => (next, failures) = (cursor, 0),
            Err(error) if error.is_transient() && failures < 5 => failures += 1,
            Err(error) => return Err(error),
        }
        sleep_ms(if report.is_waiting || failures > 0 { 1_000 } else { 0 }).await;
    }
    Ok(report)
}

pub(crate) async fn check(world: &World) -> Report {
    try_check(world, None).await.unwrap()
}

/// Repairs, and waits for the jobs that follow. No repair may fail, and each must have its audit entry.
async fn repair(world: &World) -> Report {
    let log = Arc::new(AuditLog::default());
    let report = try_check(world, Some(log.clone())).await.unwrap();
    for violation in &report.violations {
        let entry = format!("repair {} of {}: ", violation.code.as_str(), violation.object);
        match violation.outcome {
            Outcome::Repaired(action) => assert!(log.0.lock().contains(&(entry + action)), "{violation:?}"),
            Outcome::Manual(_) => {}
            _ => panic!("{violation:?} with seed {}", world.config.seed),
        }
    }
    sleep_ms(SETTLE_MS).await;
    report
}

pub(crate) fn codes(report: &Report) -> BTreeSet<Code> {
    report.violations.iter().map(|violation| violation.code).collect()
}

async fn assert_clean(world: &World) {
    let report = check(world).await;
    assert_eq!(
        (report.violations, report.in_flight),
        (vec![], 0),
        "seed {}",
        world.config.seed
    );
}

/// Registers the sellers, and the buyers who follow them.
async fn register_users(world: &World) {
    FOLLOWERS.iter().for_each(|buyer| world.register(&id(buyer)));
    for seller in [SELLER, OTHER_SELLER].map(id) {
        world.register_seller(&seller).await;
        for follower in FOLLOWERS {
            world.put("follower", &seller, follower, json!({}));
            world.put("following", &id(follower), seller.as_str(), json!({"since_ms": 1}));
        }
    }
}

fn create_draft(world: &World, seller: &str, lot: &Id) {
    let (seller, auction) = (id(seller), lot.clone());
    let mut definition = draft_definition(lot, &seller);
    (definition.terms.duration_ms, definition.terms.buy_now) = (3_600_000, Some(BUY_NOW));
    world
        .submit(lot, &seller, Action::Create(Box::new(definition)))
        .unwrap();
    let (add, drop) = (Relations::SELLS, Relations::default());
    world
        .account(&seller, AccountOp::Relate { auction, add, drop })
        .unwrap();
}

fn open(world: &World, lot: &Id) {
    create_draft(world, SELLER, lot);
    let start = Action::Start { schedule_version: None };
    world.submit(lot, &id(SELLER), start).unwrap();
}

async fn buy(world: &World, lot: &Id, buyer: &str) {
    world.submit(lot, &id(buyer), Action::Bid { amount: BUY_NOW }).unwrap();
    sleep_ms(SETTLE_MS).await;
}

async fn act(world: &World, user: &str, lot: &Id, action: model::Action) -> OrderView {
    send(world, user, lot, Intent::Act(action), "").await.unwrap()
}

/// Checks the lots out together, and pays for them.
async fn pay(world: &World, buyer: &str, lots: &[Id]) {
    act(world, buyer, &lots[0], checkout(&id(buyer), 1, lots.to_vec())).await;
    match world.config.has_provider {
        true => act(world, buyer, &lots[0], clients::pay("card")).await,
        false => act(world, SELLER, &lots[0], model::Action::ConfirmPayment { amount: None }).await,
    };
}

async fn claim_guest(world: &World, account: &'static str) {
    let claim = |cx: Arc<Commerce>| async move { guests::claim(&cx, &id(account), &id(CLAIM.0)).await };
    on_edge(world, claim).await.unwrap();
}

#[derive(Clone)]
struct TestShow {
    id: ShowId,
    seller: &'static str,
    lots: Vec<Id>,
}

impl TestShow {
    /// Creates a show in one shard, with a queued lot in each of `lot_shards`.
    async fn create(world: &World, seller: &'static str, shard: usize, lot_shards: &[usize]) -> TestShow {
        let mut ids = (0..).map(|number| ShowId::from_name(&format!("{seller}{number:05}")).unwrap());
        let lot_in = |(position, shard): (usize, &usize)| {
            let mut ids = (0..).map(|number| id(&format!("{seller}-{position}-{number}")));
            ids.find(|lot| shard_of(lot) == *shard).unwrap()
        };
        let show = TestShow {
            id: ids.find(|show| shard_of(show.as_id()) == shard).unwrap(),
            seller,
            lots: lot_shards.iter().enumerate().map(lot_in).collect(),
        };
        show.send(world, ShowRequest::Create).await.unwrap();
        for lot in &show.lots {
            create_draft(world, seller, lot);
            show.send(world, ShowRequest::Add(lot.clone())).await.unwrap();
        }
        sleep_ms(SETTLE_MS).await;
        show
    }

    async fn send(&self, world: &World, request: ShowRequest) -> commerce::Result<()> {
        on_edge(world, |cx| request.send(cx, id(self.seller), self.id.clone())).await
    }

    async fn next(&self, world: &World) -> commerce::Result<()> {
        let key = world.random(0..=u64::MAX);
        self.send(world, ShowRequest::Next { key }).await
    }
}

/// The time for which [`trade`] runs.
const TRADE_MS: u64 = 90_000;

async fn create_shows(world: &World) -> [TestShow; 2] {
    register_users(world).await;
    [
        TestShow::create(world, SELLER, 0, &[0, 1, 2, 1, 2, 0]).await,
        TestShow::create(world, OTHER_SELLER, 1, &[2, 0, 1, 0, 2, 1]).await,
    ]
}

/// Runs two shows with their orders, a guest's claim, a ban and an erasure.
async fn trade(world: &Arc<World>, shows: &[TestShow; 2]) {
    let end_ms = world.elapsed_ms() + TRADE_MS;
    let run_show = async |show: &TestShow| {
        for lot in &show.lots {
            // A ban ends the show.
            _ = show.next(world).await;
            sleep_ms(world.random(1..=8_000)).await;
            let bidder = id(world.pick(&["m-ann", "m-bob", CLAIM.0, CLAIM.1]));
            _ = world.submit(lot, &bidder, Action::Bid { amount: BUY_NOW });
            sleep_ms(world.random(1..=8_000)).await;
        }
    };
    let run_client = async |show: &TestShow| {
        while world.elapsed_ms() < end_ms {
            if let Some(call) = clients::choose_call(world, &world.pick(&show.lots)) {
                clients::request(world.clone(), call).await;
            }
            sleep_ms(world.random(1..=1_500)).await;
        }
    };
    let change_accounts = async {
        sleep_ms(world.random(1..=20_000)).await;
        claim_guest(world, CLAIM.1).await;
        sleep_ms(world.random(1..=30_000)).await;
        let reason = Some("fraud".into());
        world.account(&id(OTHER_SELLER), AccountOp::Ban { reason }).unwrap();
        world.state().departed.push(id(CLAIM.1));
        sleep_ms(10_000).await;
        clients::erase(world, &id(CLAIM.1)).await;
    };
    let [first, second] = shows;
    tokio::join!(
        run_show(first),
        run_show(second),
        run_client(first),
        run_client(second),
        change_accounts
    );
}

fn config(seed: u64) -> Config {
    Config {
        upgrades: false,
        ..Config::of_seed(seed)
    }
}

#[test]
fn work_in_flight_is_no_violation() {
    let mut in_flight = 0;
    for seed in crate::seeds() {
        simulate(config(seed), async |world| {
            let shows = create_shows(world).await;
            let end_ms = world.elapsed_ms() + TRADE_MS;
            let check_repeatedly = async || {
                let mut in_flight = 0;
                while world.elapsed_ms() < end_ms {
                    let report = check(world).await;
                    assert_eq!(report.violations, [], "seed {seed}");
                    in_flight += report.in_flight;
                }
                in_flight
            };
            let ((), first, second) =
                tokio::join!(Box::pin(trade(world, &shows)), check_repeatedly(), check_repeatedly());
            in_flight += first + second;
            sleep_ms(600_000).await;
            assert_clean(world).await;
        });
    }
    assert!(in_flight > 0, "no check met work in flight");
}

#[test]
fn a_job_that_waits_for_its_runner_is_no_violation() {
    simulate(Config::scripted(5), async |world| {
        register_users(world).await;
        let lot = id("jar");
        open(world, &lot);
        sleep_ms(SETTLE_MS).await;
        world.state().has_stopped_jobs = true;
        buy(world, &lot, "m-ann").await;
        let report = check(world).await;
        assert_eq!((report.violations, report.in_flight), (vec![], 1));
    });
}

#[test]
fn a_check_survives_failovers_and_names_an_unavailable_shard() {
    simulate(Config::scripted(5), async |world| {
        register_users(world).await;
        // Several pages in each shard.
        for number in 0..500 {
            let follower = format!("m-{number}");
            world.put("follower", &id(SELLER), &follower, json!({}));
            world.put("following", &id(&follower), SELLER, json!({"since_ms": 1}));
        }
        let follows = 500 + 2 * FOLLOWERS.len() as u64;
        assert_eq!(check(world).await.checked, 2 * follows);

        let fail_over = async {
            for shard in [0, 1, 2, 0, 1, 2] {
                world.state().shards[shard].is_down = true;
                sleep_ms(400).await;
                world.state().shards[shard].is_down = false;
                world.depose(shard, 200).await;
                sleep_ms(1_000).await;
            }
        };
        let (report, ()) = tokio::join!(check(world), fail_over);
        assert_eq!((report.checked, report.violations), (2 * follows, vec![]));

        let go_down = async {
            sleep_ms(200).await;
            world.state().shards[1].is_down = true;
        };
        let (result, ()) = tokio::join!(try_check(world, None), go_down);
        assert_eq!(result.err(), Some(Error::Unavailable("shard 2 is unavailable".into())));
    });
}

#[test]
fn the_moderation_lists_of_an_erased_seller_are_reported_and_deleted() {
    let config = Config::scripted(0);
    simulate(config, async |world| {
        let lists = json!({"barred": ["m-eve"], "words": [], "moderators": []});
        world.register_seller(&id(SELLER)).await;
        world.put("seller_moderation", &id(SELLER), "", lists.clone());
        sleep_ms(SETTLE_MS).await;
        assert_clean(world).await;
        clients::erase(world, &id(SELLER)).await;
        sleep_ms(600_000).await;
        world.put("seller_moderation", &id(SELLER), "", lists);
        assert_eq!(codes(&repair(world).await), BTreeSet::from([Code::ErasureIncomplete]));
        assert_clean(world).await;
    });
}

#[test]
fn every_code_is_documented() {
    let page = include_str!("../../../../../docs/operations/cluster.md");
    for code in Code::ALL {
        assert!(page.contains(&format!("| `{}` |", code.as_str())), "{code:?}");
    }
}
