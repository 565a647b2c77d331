//! One seed's run of shows: sellers race to add, remove and start the same drafts, while streams come and go.

use crate::{
    market::draft_definition,
    workload::{Plan, SETTLE_MS},
    world::{Config, SHARDS, World, id, shard_of, simulate, sleep_ms},
};
use auction::{Action, Actor, ApprovalStatus, Command, Id, Rights};
use commerce::{
    Commerce, Result,
    ids::{ShowId, system_actor},
    shows::{self, After, Lot, Show, ShowDetails},
};
use marketplace::account::AccountOp;
use serde_json::json;
use std::sync::Arc;

const SELLERS: [&str; 2] = ["m-sue", "m-sam"];
pub(crate) const FOLLOWERS: [&str; 3] = ["m-ann", "m-bob", "m-cat"];
const DRAFTS: u64 = 12;
const LOT_MS: u64 = 4_000;
const FAULTS_MS: u64 = 90_000;
/// Longer than a lot and any series of retries.
const DRAIN_MS: u64 = 90_000;

/// What a seller asks for.
#[derive(Clone, Debug)]
pub(crate) enum ShowRequest {
    Create,
    Add(Id),
    Remove(Id),
    Next { key: u64 },
    RunNow(Id),
    StartDirectly(Id),
    End { cancels_lot: bool },
}

impl ShowRequest {
    /// Does what the router's handler does.
    pub(crate) async fn send(self, cx: Arc<Commerce>, seller: Id, show: ShowId) -> Result<()> {
        let read = || shows::get(&cx, &show);
        let changed = match self {
            ShowRequest::Create => {
                shows::create(
                    &cx,
                    Show::new(show.clone(), seller, ShowDetails::default(), cx.now_ms()),
                )
                .await
            }
            ShowRequest::Add(lot) => {
                let (stored, draft) = tokio::try_join!(read(), shows::read_draft(&cx, &lot))?;
                let lot = Lot::queued(lot, &draft.view.definition);
                let add = |show: &mut Show| show.add(lot.clone(), None);
                shows::add_lot(&cx, stored, draft, add).await
            }
            ShowRequest::Remove(lot) => shows::update(&cx, &show, |show| show.remove(&lot)).await,
            ShowRequest::Next { key } => shows::start_next(&cx, read().await?, &After::Any, key).await,
            ShowRequest::RunNow(lot) => shows::start_chosen(&cx, read().await?, &lot).await,
            ShowRequest::End { cancels_lot } => shows::end(&cx, read().await?.value, cancels_lot).await,
            ShowRequest::StartDirectly(lot) => {
                shows::claim_for_start(&cx, shows::read_draft(&cx, &lot).await?).await?;
                let (id, rights) = (seller, Rights::SELLER);
                let start = command(&lot, Actor { id, rights }, Action::Start { schedule_version: None });
                return cx.ports.cluster.submit(start).await.map(drop);
            }
        };
        changed.map(drop)
    }
}

/// Schedules a show, which a follower saves.
pub(crate) async fn schedule_and_save(world: &World, seller: Id) {
    let requests = |cx: Arc<Commerce>| async move {
        let show = ShowId::from_name("0scheduled").unwrap();
        let details = ShowDetails {
            start_at_ms: Some(cx.now_ms() + 86_400_000),
            ..ShowDetails::default()
        };
        shows::create(&cx, Show::new(show.clone(), seller, details, cx.now_ms())).await?;
        shows::schedule::saved::save(&cx, &id(FOLLOWERS[1]), &show).await
    };
    world.spawn_on(0, None, requests).await.unwrap().unwrap();
    sleep_ms(10_000).await;
}

fn command(auction: &Id, actor: Actor, action: Action) -> Command {
    Command {
        auction: auction.clone(),
        actor,
        id: None,
        first_sent: None,
        action,
    }
}

/// Sends a request to any node. The client retries after a transient error, unless it hangs up.
async fn request(world: Arc<World>, seller: Id, show: ShowId, request: ShowRequest) {
    loop {
        let send = |cx| request.clone().send(cx, seller.clone(), show.clone());
        let result = world.join(world.spawn_on(world.any_node(), None, send)).await.flatten();
        if !result.is_err_and(|error| error.is_transient()) || world.one_in(2) {
            return;
        }
    }
}

fn show_id(seller: &Id, number: u64) -> ShowId {
    ShowId::from_name(&format!("{:0>10}", format!("{}{number}", &seller.as_str()[2..]))).unwrap()
}

fn draft_id(seller: &Id, number: u64) -> Id {
    id(&format!("{seller}-{number}"))
}

fn choose_request(world: &World, draft: &Id) -> ShowRequest {
    match world.random(0..=99) {
        0 => ShowRequest::End {
            cancels_lot: world.one_in(2),
        },
        1..=5 => ShowRequest::StartDirectly(draft.clone()),
        6..=15 => ShowRequest::Create,
        16..=30 => ShowRequest::Remove(draft.clone()),
        31..=65 => ShowRequest::Add(draft.clone()),
        66..=72 => ShowRequest::RunNow(draft.clone()),
        _ => ShowRequest::Next {
            key: world.random(0..=u64::MAX),
        },
    }
}

/// The commands that reach a stage or a lot without passing through commerce. Some are rejected.
fn change_stage(world: &World, seller: &Id, stage: &Id, draft: &Id) {
    let current = world.state().replica(stage).view(stage).and_then(|view| view.stream);
    let action = match current {
        Some((_, stream)) => Action::StreamDown { stream },
        None => Action::StreamUp {
            node: 1,
            stream: id(&format!("cam{}", world.elapsed_ms())),
        },
    };
    if world.one_in(4) {
        world.apply_entry(shard_of(stage), Some(command(stage, system_actor(), action)));
    }
    if world.one_in(6) {
        let (bidder, status) = (
            id(&format!("troll{}", world.elapsed_ms())),
            Some(ApprovalStatus::Banned { staff: false }),
        );
        _ = world.submit(stage, seller, Action::SetApproval { bidder, status });
    }
    _ = world.submit(draft, &id(world.pick(&FOLLOWERS)), Action::Bid { amount: 1_000 });
}

async fn run_seller(world: Arc<World>, seller: Id) {
    let send = |show, sent| request(world.clone(), seller.clone(), show_id(&seller, show), sent);
    tokio::join!(send(0, ShowRequest::Create), send(1, ShowRequest::Create));
    // Random requests rarely race for a draft that is still unclaimed.
    for number in 1..=DRAFTS / 2 {
        let draft = draft_id(&seller, number);
        let rival = match number % 3 {
            0 => ShowRequest::StartDirectly(draft.clone()),
            _ => ShowRequest::Add(draft.clone()),
        };
        tokio::join!(send(0, ShowRequest::Add(draft)), send(1, rival));
    }
    while world.state().has_faults {
        // Several requests for one draft race with each other.
        let (draft, count) = (draft_id(&seller, world.random(1..=DRAFTS)), world.random(1..=3));
        let requests: Vec<_> = (0..count)
            .map(|_| send(world.random(0..=1), choose_request(&world, &draft)))
            .collect();
        futures_util::future::join_all(requests).await;
        change_stage(&world, &seller, show_id(&seller, world.random(0..=1)).as_id(), &draft);
        sleep_ms(world.random(1..=1_000)).await;
    }
}

pub(crate) fn set_up_seller(world: &World, seller: &Id) {
    world.register(seller);
    for follower in FOLLOWERS {
        world.put("follower", seller, follower, json!({}));
        world.put("following", &id(follower), seller.as_str(), json!({"since_ms": 1}));
    }
    for draft in (1..=DRAFTS).map(|number| draft_id(seller, number)) {
        let mut definition = draft_definition(&draft, seller);
        (definition.terms.duration_ms, definition.terms.pause_without_stream) = (LOT_MS, world.one_in(2));
        world
            .submit(&draft, seller, Action::Create(Box::new(definition)))
            .unwrap();
    }
}

pub(crate) fn run(mut config: Config) -> Arc<World> {
    config.upgrades = false;
    simulate(config, async |world| {
        let mut plan = Plan::new(world);
        for seller in SELLERS.map(id) {
            set_up_seller(world, &seller);
            plan.at(0..=20_000, |world| run_seller(world, seller));
        }
        if world.one_in(3) {
            plan.at(0..=FAULTS_MS, async |world| {
                let reason = Some("fraud".into());
                world.account(&id(SELLERS[1]), AccountOp::Ban { reason }).unwrap();
            });
        }
        plan.run_with_faults(0, FAULTS_MS).await;
        for _ in 0..DRAIN_MS / 1_000 {
            sleep_ms(1_000).await;
            (0..SHARDS).for_each(|shard| _ = world.apply_entry(shard, None));
        }
        sleep_ms(SETTLE_MS).await;
    })
}
