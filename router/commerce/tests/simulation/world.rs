//! The simulated cluster's state: shards, nodes, the outside services' books, and the history that the checkers read.
//!
//! A shard is one copy of the real state machines, so it is linearizable by construction. That stands in for Raft.

use crate::{
    cards::{processor::Processor, profile::Profile},
    checkers::{Checker, ReportedBalance},
    groups::{self, Groups},
    money::{Decisions, policy},
    mutants::Mutant,
    node::Node,
    services::{Delivery, HoldBooks},
};
use auction::{Action, Actor, Command, EventKind, Id, Reason, ShardTime, TimedCommand, Verdict};
use commerce::{
    Commerce, Options,
    orders::{OrderView, model},
    ports::Ports,
};
use commerce_core::testing::MemoryShard;
use marketplace::{
    account::{AccountCommand, AccountOp, AccountResult, DEFAULT_RIGHTS},
    outbox,
    record::{Record, RecordCommit},
};
use parking_lot::{Mutex, MutexGuard};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinHandle},
    time::Instant,
};

pub(crate) const SHARDS: usize = 3;
/// The last node leads no shard until a fault moves one.
pub(crate) const NODES: usize = 4;
pub(crate) const START_MS: u64 = 1_800_000_000_000;
pub(crate) const COMMISSION_BPS: u32 = 750;

tokio::task_local! {
    /// The client request that a task works for, as an index into `State::requests`.
    pub(crate) static REQUEST: Option<usize>;
}

pub(crate) fn current_request() -> Option<usize> {
    REQUEST.try_with(|request| *request).ok().flatten()
}

pub(crate) fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

pub(crate) async fn sleep_ms(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

/// The index of a partition's shard.
pub(crate) fn shard_of(partition: &Id) -> usize {
    let hash = || partition.as_str().bytes().map(usize::from).sum::<usize>() % SHARDS;
    outbox::shard_of_partition(partition).map_or_else(hash, |shard| shard as usize - 1)
}

#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) seed: u64,
    pub(crate) has_provider: bool,
    /// The provider is a card processor.
    pub(crate) has_cards: bool,
    pub(crate) profile: Profile,
    /// The nodes have `policy::small_limits`.
    pub(crate) has_policy: bool,
    /// Staff pay the balances by bank file, and a changed account waits for an hour.
    pub(crate) has_bank_files: bool,
    /// The nodes have no policy until `policy::enable`, so earlier lots have payouts of their own.
    pub(crate) defers_policy: bool,
    /// The shards have no outbox until `World::upgrade`, like those of release 0.2.0.
    pub(crate) upgrades: bool,
    /// The one-way latency between two nodes.
    pub(crate) hop_ms: RangeInclusive<u64>,
    pub(crate) payment_period_ms: u64,
    pub(crate) payout_delay_ms: u64,
    pub(crate) new_seller_delay_ms: u64,
    pub(crate) ship_within_ms: u64,
    pub(crate) complete_after_ms: u64,
    pub(crate) mutant: Option<Mutant>,
}

impl Config {
    /// Any four consecutive seeds cover both payment modes, each with and without an upgrade.
    pub(crate) fn of_seed(seed: u64) -> Config {
        Config {
            seed,
            has_provider: seed & 1 == 1,
            has_cards: false,
            profile: Profile::Stripe,
            has_policy: false,
            has_bank_files: false,
            defers_policy: false,
            upgrades: seed & 2 == 2,
            hop_ms: 2..=40,
            payment_period_ms: 45_000,
            payout_delay_ms: 15_000,
            new_seller_delay_ms: 3_000,
            ship_within_ms: 30_000,
            // Some lots are still paid or shipped when the workload first checks the ledger.
            complete_after_ms: 5 * 3_600_000,
            mutant: None,
        }
    }

    /// A cluster with a card processor. Releases without the outbox had none.
    pub(crate) fn with_cards(seed: u64) -> Config {
        Config {
            has_provider: true,
            has_cards: true,
            upgrades: false,
            ..Config::of_seed(seed)
        }
    }

    /// For scripted tests: direct payments, and a fixed latency.
    pub(crate) fn scripted(hop_ms: u64) -> Config {
        Config {
            hop_ms: hop_ms..=hop_ms,
            payment_period_ms: 3_600_000,
            payout_delay_ms: 0,
            new_seller_delay_ms: 0,
            ship_within_ms: Options::default().ship_within_ms,
            complete_after_ms: Options::default().complete_after_ms,
            ..Config::of_seed(0)
        }
    }
}

pub(crate) struct Shard {
    pub(crate) replica: MemoryShard,
    pub(crate) leader: usize,
    /// A former leader that has not noticed yet, and its replica as it was then.
    pub(crate) deposed: Option<(usize, MemoryShard)>,
    /// It has no quorum, so requests that need one time out.
    pub(crate) is_down: bool,
}

pub(crate) struct NodeSlot {
    pub(crate) incarnation: u64,
    pub(crate) job_changes: watch::Sender<u64>,
    commerce: Option<Arc<Commerce>>,
    tasks: Vec<AbortHandle>,
}

/// A commit that a shard has applied, or one transaction of a group commit.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Applied {
    pub(crate) at_ms: u64,
    pub(crate) request: Option<usize>,
    pub(crate) commit: RecordCommit,
}

/// What a client wants, across all of its attempts. Positions are indexes into `State::log`.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) lot: Id,
    /// `None` for a second-chance offer.
    pub(crate) action: Option<model::Action>,
    /// The position at which the latest attempt began.
    pub(crate) attempted_at: usize,
    /// The client or the network has sent it more than once, so it may take effect although it was refused.
    pub(crate) is_repeated: bool,
    /// `None` if the client gave up.
    pub(crate) response: Option<commerce::Result<OrderView>>,
}

pub(crate) struct State {
    rng: StdRng,
    pub(crate) has_faults: bool,
    /// No runner finds a due job.
    pub(crate) has_stopped_jobs: bool,
    /// The nodes have yet to rule out a rollback.
    pub(crate) is_unverified: bool,
    pub(crate) shards: Vec<Shard>,
    pub(crate) nodes: Vec<NodeSlot>,
    pub(crate) provider: HoldBooks,
    pub(crate) processor: Processor,
    pub(crate) has_cards: bool,
    pub(crate) has_policy: bool,
    pub(crate) decisions: Decisions,
    /// The length of `log` and the time at each restore.
    pub(crate) restores: Vec<(usize, u64)>,
    /// The operator has had every chance to close the orders.
    pub(crate) is_wound_down: bool,
    /// What checkers and reconciliation have found during the run.
    pub(crate) findings: Vec<(Checker, String)>,
    pub(crate) reported_balances: Vec<ReportedBalance>,
    pub(crate) deliveries: Vec<Delivery>,
    pub(crate) log: Vec<Applied>,
    pub(crate) groups: Groups,
    pub(crate) requests: Vec<Request>,
    /// The auctions that had opened, and closed while their shard's outbox was on.
    pub(crate) closes: Vec<Id>,
    /// The state that each sale of release 0.2.0 must be migrated to.
    pub(crate) stored_states: BTreeMap<Id, model::LineState>,
    /// The users whose erasure was acknowledged.
    pub(crate) erased: Vec<Id>,
    /// The users who have stopped sending requests.
    pub(crate) departed: Vec<Id>,
    /// The followers who were told that a seller is live, each with that seller.
    pub(crate) announced: Vec<(Id, Id)>,
    /// How often each fault has struck.
    pub(crate) faults: BTreeMap<&'static str, u64>,
    pub(crate) panics: u64,
}

impl State {
    pub(crate) fn replica(&mut self, partition: &Id) -> &mut MemoryShard {
        &mut self.shards[shard_of(partition)].replica
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> {
        self.shards.iter().flat_map(|shard| shard.replica.records.iter())
    }

    pub(crate) fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Record> {
        let shards = self.shards.iter();
        shards.flat_map(move |shard| shard.replica.records.of_kind(kind))
    }

    pub(crate) fn orders(&self) -> Vec<model::Order> {
        self.of_kind("order").map(crate::checkers::decode).collect()
    }

    pub(crate) fn wake_runner(&self, node: usize) {
        self.nodes[node].job_changes.send_modify(|count| *count += 1);
    }

    /// Changes a shard, and wakes its leader's runner if that writes a job.
    fn change<T>(&mut self, shard: usize, change: impl FnOnce(&mut MemoryShard) -> T) -> T {
        let replica = &mut self.shards[shard].replica;
        let (job_writes, result) = (replica.records.job_writes(), change(replica));
        if replica.records.job_writes() != job_writes {
            self.wake_runner(self.shards[shard].leader);
        }
        result
    }
}

pub(crate) struct World {
    pub(crate) config: Config,
    state: Mutex<State>,
    started: Instant,
}

/// Runs `script` on a new cluster, on virtual time, and returns the stopped cluster.
pub(crate) fn simulate(config: Config, script: impl AsyncFnOnce(&Arc<World>)) -> Arc<World> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let world = runtime
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(async {
            let world = World::start(config);
            script(&world).await;
            world
        });
    // Each node refers to the world.
    world.state().nodes.clear();
    assert_eq!(world.state().panics, 0, "a node panicked with {:?}", world.config);
    world
}

impl World {
    fn start(config: Config) -> Arc<World> {
        let shard = |leader| Shard {
            replica: MemoryShard::new(auction::Shard::default()),
            leader,
            deposed: None,
            is_down: false,
        };
        let node = |_| NodeSlot {
            incarnation: 0,
            job_changes: watch::Sender::new(0),
            commerce: None,
            tasks: Vec::new(),
        };
        let state = State {
            rng: StdRng::seed_from_u64(config.seed),
            has_faults: false,
            has_stopped_jobs: false,
            is_unverified: false,
            shards: (0..SHARDS).map(shard).collect(),
            nodes: (0..NODES).map(node).collect(),
            provider: HoldBooks::default(),
            processor: Processor::new(config.profile),
            has_cards: config.has_cards,
            has_policy: config.has_policy && !config.defers_policy,
            decisions: Decisions::default(),
            restores: Vec::new(),
            is_wound_down: false,
            findings: Vec::new(),
            reported_balances: Vec::new(),
            deliveries: Vec::new(),
            log: Vec::new(),
            groups: Groups::default(),
            requests: Vec::new(),
            closes: Vec::new(),
            stored_states: BTreeMap::new(),
            erased: Vec::new(),
            departed: Vec::new(),
            announced: Vec::new(),
            faults: BTreeMap::new(),
            panics: 0,
        };
        let world = Arc::new(World {
            config,
            state: Mutex::new(state),
            started: Instant::now(),
        });
        (0..NODES).for_each(|node| world.restart(node));
        if !world.config.upgrades {
            world.upgrade();
        }
        world
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn elapsed_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    pub(crate) fn now_ms(&self) -> u64 {
        START_MS + self.elapsed_ms()
    }

    pub(crate) fn random(&self, range: RangeInclusive<u64>) -> u64 {
        self.state().rng.random_range(range)
    }

    pub(crate) fn one_in(&self, odds: u64) -> bool {
        self.random(1..=odds) == 1
    }

    pub(crate) fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.random(1..=choices.len() as u64) as usize - 1].clone()
    }

    pub(crate) fn any_node(&self) -> usize {
        self.random(0..=NODES as u64 - 1) as usize
    }

    /// Whether the named fault strikes now.
    pub(crate) fn fault(&self, name: &'static str, odds: u64) -> bool {
        let has_faults = self.state().has_faults;
        let strikes = has_faults && self.one_in(odds);
        if strikes {
            *self.state().faults.entry(name).or_default() += 1;
        }
        strikes
    }

    /// Drops everything that a node has in memory, including its running futures, and starts it again.
    pub(crate) fn restart(self: &Arc<Self>, node: usize) {
        let incarnation = {
            let slot = &mut self.state().nodes[node];
            slot.tasks.drain(..).for_each(|task| task.abort());
            slot.incarnation += 1;
            slot.incarnation
        };
        let host = Arc::new(Node::new(self.clone(), node, incarnation));
        let ports = Ports {
            cluster: host.clone(),
            payments: host.clone(),
            webhooks: host.clone(),
            notifier: host,
        };
        let mut balance_policy = self.state().has_policy.then(policy::small_limits);
        if let Some((mutant, enforced)) = self.config.mutant.zip(balance_policy.as_mut()) {
            mutant.weaken(enforced);
        }
        let options = Options {
            payment_period_ms: self.config.payment_period_ms,
            payout_delay_ms: self.config.payout_delay_ms,
            new_seller_delay_ms: self.config.new_seller_delay_ms,
            ship_within_ms: self.config.ship_within_ms,
            complete_after_ms: self.config.complete_after_ms,
            commission_bps: COMMISSION_BPS,
            webhook_retry_ms: 50,
            balance_policy,
            bank_files: self
                .config
                .has_bank_files
                .then_some(commerce::options::BankFileOptions {
                    change_delay_ms: 3_600_000,
                }),
            ..Options::default()
        };
        self.state().nodes[node].commerce = Some(Arc::new(Commerce::new(options, ports, groups::register)));
        self.spawn_on(node, None, |commerce| {
            commerce.run_jobs(admission::Controller::new(1_000))
        });
    }

    /// Runs a task that ends if the node crashes.
    pub(crate) fn spawn_on<F: Future<Output: Send> + Send + 'static>(
        &self,
        node: usize,
        request: Option<usize>,
        task: impl FnOnce(Arc<Commerce>) -> F,
    ) -> JoinHandle<F::Output> {
        let commerce = self.state().nodes[node].commerce.clone().unwrap();
        let handle = tokio::spawn(REQUEST.scope(request, task(commerce)));
        let tasks = &mut self.state().nodes[node].tasks;
        tasks.retain(|task| !task.is_finished());
        tasks.push(handle.abort_handle());
        handle
    }

    /// Waits for a node's task. A crash is a timeout.
    pub(crate) async fn join<T>(&self, task: JoinHandle<T>) -> commerce::Result<T> {
        task.await.map_err(|error| {
            self.state().panics += u64::from(error.is_panic());
            commerce::Error::Timeout
        })
    }

    /// Repeats a request on any node until it succeeds or is refused.
    pub(crate) async fn until_answered<T: Send + 'static, F>(
        &self,
        task: impl Fn(Arc<Commerce>) -> F,
    ) -> commerce::Result<T>
    where
        F: Future<Output = commerce::Result<T>> + Send + 'static,
    {
        loop {
            match self.join(self.spawn_on(self.any_node(), None, &task)).await.flatten() {
                Err(error) if error.is_transient() => sleep_ms(1_000).await,
                result => return result,
            }
        }
    }

    /// Elects another leader. The old one keeps serving reads and running jobs from its replica for `stale_ms`.
    pub(crate) async fn depose(&self, shard: usize, stale_ms: u64) {
        let step = self.random(1..=NODES as u64 - 1) as usize;
        {
            let mut state = self.state();
            let slot = &mut state.shards[shard];
            let successor = (slot.leader + step) % NODES;
            slot.deposed = Some((std::mem::replace(&mut slot.leader, successor), slot.replica.clone()));
            state.wake_runner(successor);
        }
        sleep_ms(stale_ms).await;
        self.state().shards[shard].deposed = None;
    }

    /// Replaces a shard with its backup.
    pub(crate) fn restore(&self, shard: usize, backup: MemoryShard) {
        self.restore_as_part_of(None, shard, backup);
    }

    /// `cut` identifies a restore of all shards to one moment.
    pub(crate) fn restore_as_part_of(&self, cut: Option<u64>, shard: usize, mut backup: MemoryShard) {
        backup.mark_restored(shard as u32 + 1, cut, self.now_ms());
        let mut state = self.state();
        (state.shards[shard].replica, state.shards[shard].deposed) = (backup, None);
        let position = state.log.len();
        state.restores.push((position, self.now_ms()));
        state.wake_runner(state.shards[shard].leader);
    }

    /// Gives every shard its outbox, which starts the migration of the sales that it has.
    pub(crate) fn upgrade(&self) {
        for shard in 1..=SHARDS as u32 {
            self.commit(outbox::marker_commit(shard).unwrap(), None);
        }
    }

    pub(crate) fn commit(&self, commit: RecordCommit, request: Option<usize>) -> bool {
        let (mutant, at_ms) = (self.config.mutant, self.now_ms());
        if mutant.is_some_and(|mutant| mutant.causes_conflict(&commit)) {
            return false;
        }
        let (mut state, partition) = (self.state(), commit.partition.clone());
        let members = state.groups.split(commit, request);
        let (size, mut parts, mut hides_conflict) = (members.len(), Vec::new(), true);
        for (commit, request) in members {
            hides_conflict &= mutant.is_some_and(|mutant| mutant.hides_conflict(&commit));
            let rewritten = match mutant {
                Some(mutant) => mutant.rewrite(commit),
                None => vec![commit],
            };
            parts.extend(rewritten.into_iter().map(|commit| Applied { at_ms, request, commit }));
        }
        let writes = parts.iter().flat_map(|part| part.commit.writes.clone()).collect();
        let commit = RecordCommit { partition, writes };
        let apply = |replica: &mut MemoryShard| match mutant {
            Some(Mutant::ShowJobsDropped) => replica.records.apply(&commit),
            _ => replica.commit(&commit),
        };
        if !state.change(shard_of(&commit.partition), apply) {
            return hides_conflict;
        }
        state.groups.sizes.push(size);
        state.log.extend(parts);
        true
    }

    /// Applies a log entry, which also closes the shard's auctions that are due.
    pub(crate) fn apply_entry(&self, shard: usize, command: Option<Command>) -> Option<Verdict> {
        let (at, ms) = (ShardTime(self.elapsed_ms()), self.now_ms());
        let commands = Vec::from_iter(command.map(|command| TimedCommand { arrived: at, command }));
        let mut state = self.state();
        let mut done = state.change(shard, |replica| replica.apply_entry(at, Some(ms), commands));
        if outbox::is_enabled(&state.shards[shard].replica.records) {
            let events = done.events.iter();
            let closes = events.filter(|event| matches!(event.kind, EventKind::Close { .. }) && event.seq > 1);
            state.closes.extend(closes.map(|event| event.auction.clone()));
        }
        done.verdicts.pop()
    }

    /// Applies a user's command to an auction, without faults.
    pub(crate) fn submit(&self, auction: &Id, user: &Id, action: Action) -> Result<(), Reason> {
        let command = Command {
            auction: auction.clone(),
            actor: Actor {
                id: user.clone(),
                rights: DEFAULT_RIGHTS,
            },
            id: None,
            first_sent: None,
            action,
        };
        self.apply_entry(shard_of(auction), Some(command)).unwrap().outcome
    }

    pub(crate) fn account(&self, account: &Id, op: AccountOp) -> AccountResult {
        let command = AccountCommand {
            account: account.clone(),
            now_ms: self.now_ms(),
            op,
        };
        self.state()
            .change(shard_of(account), |replica| replica.account(&command))
    }
}
