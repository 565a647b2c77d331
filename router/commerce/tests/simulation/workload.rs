//! One seed's run: two sellers' auctions and shows, the clients, bans and erasures, the upgrade, and leader changes.

use crate::{
    clients::{self, CLAIM},
    market::{Progress, shipping_settings},
    money::operator,
    world::{Config, SHARDS, World, id, simulate, sleep_ms},
};
use auction::Id;
use commerce::orders::guests;
use marketplace::account::AccountOp;
use std::{ops::RangeInclusive, sync::Arc};
use tokio::task::JoinSet;

const SELLERS: [&str; 2] = ["m-sue", "m-sam"];
const BIDDERS: [&str; 4] = ["m-ann", "m-bob", CLAIM.1, CLAIM.0];
/// Buys only before the upgrade, and is erased after it.
const FORMER_BUYER: &str = "m-eve";
const CLIENTS: usize = 4;
/// The time of the first close after the setup. The following times count from it.
const LEAD_MS: u64 = 61_000;
const FAULTS_MS: u64 = 90_000;
/// Longer than any payment period and any series of retries.
pub(crate) const SETTLE_MS: u64 = 2 * 3_600_000;

pub(crate) fn run(config: Config) -> Arc<World> {
    simulate(config, async |world| {
        let mut lots = set_up(world).await;
        let mut plan = Plan::new(world);
        lots.extend(plan.open_lots());
        plan.change_accounts();
        plan.run_clients(lots);
        if world.config.has_cards {
            plan.use_cards(world, SELLERS, &BIDDERS[..3], LEAD_MS);
        }
        plan.run_with_faults(LEAD_MS, FAULTS_MS).await;
        if world.config.has_provider {
            sleep_ms(SETTLE_MS).await;
            clients::close_disputes(world).await;
        }
        sleep_ms(SETTLE_MS).await;
        operator::wind_down(world).await;
    })
}

fn bidders(world: &World, winner: &str) -> Vec<Id> {
    let others = BIDDERS.into_iter().filter(|other| *other != winner && !world.one_in(4));
    others.chain([winner]).map(id).collect()
}

/// Returns those sales of release 0.2.0 that clients act on. Only the scan finds the others.
async fn set_up(world: &Arc<World>) -> Vec<Id> {
    for seller in SELLERS {
        world.register_seller(&id(seller)).await;
    }
    for buyer in ["m-ann", "m-bob", CLAIM.1, FORMER_BUYER] {
        world.register(&id(buyer));
    }
    let claim =
        |commerce: Arc<commerce::Commerce>| async move { guests::claim(&commerce, &id(CLAIM.1), &id(CLAIM.0)).await };
    world.spawn_on(0, None, claim).await.unwrap().unwrap();
    world.state().departed.push(id(FORMER_BUYER));
    if !world.config.upgrades {
        return Vec::new();
    }
    let mut orders = Vec::new();
    for (number, progress) in Progress::ALL.into_iter().enumerate() {
        let size = if progress != Progress::OfferedToNext && world.one_in(3) {
            2
        } else {
            1
        };
        let lots: Vec<Id> = (0..size).map(|part| id(&format!("old{number}-{part}"))).collect();
        let (seller, winner) = (world.pick(&SELLERS), world.pick(&["m-ann", CLAIM.0, FORMER_BUYER]));
        for lot in &lots {
            world.open_lot(
                lot,
                &id(seller),
                &["m-bob", winner].map(id),
                world.random(1_000..=9_000),
            );
        }
        if size > 1 {
            world.create_show(&format!("old{number}"), &lots);
        }
        orders.push((lots, progress));
    }
    world.close_lots().await;
    for (lots, progress) in &orders {
        world.store_old_order(lots, *progress);
    }
    world.upgrade();
    let visited = orders.into_iter().filter(|_| !world.one_in(3));
    visited.flat_map(|(lots, _)| lots).collect()
}

async fn change_leaders(world: &World) {
    while world.state().has_faults {
        sleep_ms(world.random(500..=3_000)).await;
        if world.fault("leader change", 2) {
            let shard = world.random(0..=SHARDS as u64 - 1) as usize;
            world.depose(shard, world.random(0..=1_500)).await;
        }
    }
}

/// The tasks of a run.
pub(crate) struct Plan {
    world: Arc<World>,
    tasks: JoinSet<()>,
}

impl Plan {
    pub(crate) fn new(world: &Arc<World>) -> Plan {
        Plan {
            world: world.clone(),
            tasks: JoinSet::new(),
        }
    }

    /// Runs the tasks and the shards' clocks under faults, with leader changes after `lead_ms`, until all tasks have ended.
    pub(crate) async fn run_with_faults(mut self, lead_ms: u64, duration_ms: u64) {
        self.world.state().has_faults = true;
        self.at(lead_ms..=lead_ms, async |world| change_leaders(&world).await);
        for _ in 0..(lead_ms + duration_ms) / 500 {
            sleep_ms(500).await;
            (0..SHARDS).for_each(|shard| _ = self.world.apply_entry(shard, None));
        }
        self.world.state().has_faults = false;
        self.tasks.join_all().await;
    }

    /// Starts a task after a random delay.
    pub(crate) fn at<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        delay_ms: RangeInclusive<u64>,
        task: impl FnOnce(Arc<World>) -> F,
    ) {
        let (delay_ms, task) = (self.world.random(delay_ms), task(self.world.clone()));
        self.tasks.spawn(async move {
            sleep_ms(delay_ms).await;
            task.await;
        });
    }

    /// Each seller has a show, in which one buyer wins several lots, and single auctions.
    fn open_lots(&mut self) -> Vec<Id> {
        let mut all = Vec::new();
        for (number, seller) in SELLERS.into_iter().enumerate() {
            let lots: Vec<Id> = (0..6).map(|lot| id(&format!("lot{number}-{lot}"))).collect();
            self.world.create_show(&format!("new{number}"), &lots[..4]);
            let regular = self.world.pick(&BIDDERS);
            for (position, lot) in lots.iter().cloned().enumerate() {
                let winner = if position < 3 {
                    regular
                } else {
                    self.world.pick(&BIDDERS)
                };
                self.at(0..=25_000, async move |world| {
                    world.open_lot(&lot, &id(seller), &bidders(&world, winner), world.random(1_000..=9_000));
                });
            }
            all.extend(lots);
        }
        all
    }

    fn change_accounts(&mut self) {
        let (world, during_sales) = (self.world.clone(), LEAD_MS..=LEAD_MS + 50_000);
        self.at(0..=25_000, async |world| {
            let settings = shipping_settings(&id(SELLERS[0]), 4_000);
            let change = |commerce: Arc<commerce::Commerce>| async move { commerce.call(&settings).await };
            _ = world.join(world.spawn_on(world.any_node(), None, change)).await;
        });
        if world.one_in(2) {
            self.at(during_sales.clone(), async |world| {
                let (seller, reason) = (id(SELLERS[1]), Some("fraud".into()));
                world.account(&seller, AccountOp::Ban { reason }).unwrap();
                sleep_ms(world.random(0..=30_000)).await;
                world.account(&seller, AccountOp::Ban { reason: None }).unwrap();
                clients::erase(&world, &seller).await;
            });
        }
        let leaver = id(world.pick(&BIDDERS[..3]));
        self.at(LEAD_MS + 15_000..=LEAD_MS + 45_000, async move |world| {
            // A checkout that is still in flight would give the address anew.
            world.state().departed.push(leaver.clone());
            sleep_ms(10_000).await;
            clients::erase(&world, &leaver).await;
        });
        self.at(during_sales.start() + 2_000..=LEAD_MS + 24_000, async |world| {
            clients::erase(&world, &id(FORMER_BUYER)).await;
        });
    }

    fn run_clients(&mut self, lots: Vec<Id>) {
        for _ in 0..CLIENTS {
            let lots = lots.clone();
            self.at(LEAD_MS..=LEAD_MS, async move |world| {
                while world.state().has_faults {
                    // Several requests for one lot race with each other.
                    let (lot, count) = (world.pick(&lots), world.pick(&[1, 1, 2, 3]));
                    let calls = (0..count).filter_map(|_| clients::choose_call(&world, &lot));
                    let requests: Vec<_> = calls.map(|call| clients::request(world.clone(), call)).collect();
                    futures_util::future::join_all(requests).await;
                    sleep_ms(world.random(1..=1_500)).await;
                }
            });
        }
    }
}
