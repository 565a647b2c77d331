//! The simulated cluster: machines, their processes, the network and the global simulation clock.
//!
//! ```text
//!   each 1 ms tick:  network and edges (turmoil) --> each process in turn, for as long as its own clock advanced
//!                                                       frozen: no time, then all the missed time at once
//!                                                       drifting: occasionally 1 ms more or less
//! ```
//!
//! Each process is a separate tokio runtime with paused time, so its timers, openraft's elections and the shard clock
//! all follow that machine's clock. The libc shim (`libc_shim`) returns the same time.
//!
//! Processes are not turmoil hosts, because turmoil advances all hosts equally. It could neither freeze a process while
//! its kernel keeps running nor give it a drifting clock.
//!
//! `nemesis` schedules the faults.

use super::{
    distance::{Link, Topology},
    libc_shim,
    nic::{self, Nic},
    node::{self, NodeSpec},
};
use client::SeededRng;
use raft_store::Host;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use testkit::allocations;
use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
};

/// The true Unix time at the start of every run.
const EPOCH_NS: i64 = 1_750_000_000_000_000_000;
const MS: i64 = 1_000_000;
/// Maximum one-way latency of a healthy network.
pub(crate) const LATENCY_MAX_MS: u64 = 4;

/// A simulated machine: one node process and its clocks.
pub(crate) struct Machine {
    pub(crate) spec: NodeSpec,
    /// `None` while the process is down.
    process: Option<(Runtime, JoinHandle<String>)>,
    boots: u64,
    /// Clock drift. Positive is fast.
    pub(crate) rate_ppm: i64,
    /// Fraction of a millisecond carried over to the next tick, in millionths.
    drift_remainder: i64,
    /// The machine's monotonic clock.
    mono_ms: i64,
    /// Offset of the wall clock from true time.
    pub(crate) wall_error_ms: i64,
    pub(crate) frozen: bool,
    /// CPU starvation: with `Some(n)`, the process runs on only one tick in `n`.
    pub(crate) stutter: Option<u64>,
    /// Time that has passed since the process last ran.
    missed_ms: u64,
    /// Heap allocations of the machine's processes.
    pub(crate) allocations: u64,
    /// Whether `tick_without_exits` tolerates an exit, and stores its reason in `exited`.
    pub(crate) may_exit: bool,
    pub(crate) exited: Option<String>,
}

impl Machine {
    fn new(spec: NodeSpec) -> Machine {
        Machine {
            spec,
            process: None,
            boots: 0,
            rate_ppm: 0,
            drift_remainder: 0,
            mono_ms: 0,
            wall_error_ms: 0,
            frozen: false,
            stutter: None,
            missed_ms: 0,
            allocations: 0,
            may_exit: false,
            exited: None,
        }
    }

    /// Sets the libc shim to this machine's clocks.
    fn set_shim_clocks(&self, now_ms: u64) {
        let wall = EPOCH_NS + (now_ms as i64 + self.wall_error_ms) * MS;
        // Give each machine a different monotonic origin.
        let boot = (self.spec.machine as i64 + 1) * 1_000_000;
        libc_shim::set_time((boot + self.mono_ms) * MS, wall);
    }

    /// Starts the process. Its runtime's RNG is seeded from the run's seed, the machine and the boot count.
    pub(crate) fn boot(&mut self, seed: u64, now_ms: u64) -> std::io::Result<()> {
        self.boots += 1;
        self.set_shim_clocks(now_ms);
        let mut bytes = [0; 32];
        for (k, part) in bytes.chunks_mut(8).enumerate() {
            let salt = [self.spec.machine, self.boots, k as u64]
                .iter()
                .fold(seed, |h, n| (h ^ n).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29));
            part.copy_from_slice(&salt.to_le_bytes());
        }
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(tokio::runtime::RngSeed::from_bytes(&bytes))
            .build()?;
        let main = runtime.spawn(node::run(self.spec.clone()));
        self.process = Some((runtime, main));
        (self.frozen, self.missed_ms) = (false, 0);
        Ok(())
    }

    /// Kills the process. With `power`, the disk also loses unsynced writes.
    pub(crate) fn kill(&mut self, power: bool, now_ms: u64) {
        let Some((runtime, _)) = self.process.take() else {
            return;
        };
        self.set_shim_clocks(now_ms);
        self.spec.nic.stop_listening();
        *self.spec.host.lock() = None;
        drop(runtime);
        self.spec.disk = self.spec.disk.crash(power);
        (self.frozen, self.missed_ms) = (false, 0);
    }

    /// Runs the machine for one millisecond of simulation time.
    fn tick(&mut self, now_ms: u64) {
        self.drift_remainder += 1_000_000 + self.rate_ppm;
        let ms = (self.drift_remainder / 1_000_000).max(0);
        self.drift_remainder -= ms * 1_000_000;
        self.mono_ms += ms;
        let is_paused = self.frozen || self.stutter.is_some_and(|n| !now_ms.is_multiple_of(n));
        if is_paused {
            self.missed_ms += ms as u64;
            return;
        }
        self.set_shim_clocks(now_ms);
        let missed = std::mem::take(&mut self.missed_ms);
        if let Some((runtime, _)) = &self.process {
            let before = allocations::count();
            runtime.block_on(async {
                if missed > 0 {
                    // A resumed process sees the missed time as a single jump.
                    tokio::time::advance(Duration::from_millis(missed)).await;
                }
                if ms > 0 {
                    tokio::time::sleep(Duration::from_millis(ms as u64)).await;
                }
            });
            self.allocations += allocations::count() - before;
        }
    }

    /// How often the process has polled a task, which is once per wake-up.
    pub(crate) fn task_polls(&self) -> u64 {
        let runtime = self.process.as_ref().map(|(runtime, _)| runtime);
        runtime.map_or(0, |runtime| runtime.metrics().worker_poll_count(0))
    }

    /// The exit reason, if the process has exited on its own.
    fn exit_reason(&mut self) -> Option<String> {
        let (runtime, main) = self.process.as_mut()?;
        if !main.is_finished() {
            return None;
        }
        Some(runtime.block_on(main).unwrap_or_else(|error| error.to_string()))
    }
}

/// All machines and the network.
pub(crate) struct Cluster {
    pub(crate) net: turmoil::Sim<'static>,
    pub(crate) machines: Vec<Machine>,
    /// Number of machines that have ever been booted. They are a prefix of `machines`.
    pub(crate) booted: usize,
    /// The links from each machine to the hosts in other regions, by host name.
    distant_links: BTreeMap<(String, String), Link>,
    seed: u64,
    pub(crate) now_ms: u64,
}

impl Cluster {
    /// Creates the cluster with no process running.
    pub(crate) fn new(seed: u64, specs: impl IntoIterator<Item = NodeSpec>) -> Cluster {
        libc_shim::set_time(MS, EPOCH_NS);
        let net = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(Duration::from_millis(1))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(LATENCY_MAX_MS))
            .simulation_duration(Duration::from_secs(86_400))
            .tcp_capacity(1 << 20)
            .udp_capacity(1 << 20)
            .build();
        let mut cluster = Cluster {
            net,
            machines: Vec::new(),
            booted: 0,
            distant_links: BTreeMap::new(),
            seed,
            now_ms: 0,
        };
        specs.into_iter().for_each(|spec| cluster.add_machine(spec));
        cluster
    }

    /// Connects a machine to the network, with no process running.
    pub(crate) fn add_machine(&mut self, spec: NodeSpec) {
        let nic: Arc<Nic> = spec.nic.clone();
        self.net
            .host(node::host_name(spec.machine), move || nic::run(nic.clone()));
        self.machines.push(Machine::new(spec));
    }

    /// Spreads the machines and the edges' hosts over the regions. Call it before the first boot.
    pub(crate) fn spread(&mut self, topology: &Topology, edges: &[String], rng: &SeededRng) {
        let nodes: Vec<String> = self.machines.iter().map(|m| node::host_name(m.spec.machine)).collect();
        for (at, name) in nodes.iter().enumerate() {
            for (other_at, other) in nodes.iter().enumerate().chain(edges.iter().enumerate()) {
                let Some(link) = topology.link(at, other_at) else {
                    continue;
                };
                let rng = rng.fork(at as u64).fork(other_at as u64);
                let nic = &self.machines[at].spec.nic;
                nic.add_distant_peer(self.net.lookup(other.as_str()), link, rng);
                self.distant_links.insert((name.clone(), other.clone()), link);
                self.set_latency(name, other, 0);
            }
        }
    }

    /// Sets the one-way latency between a machine and another host to `ms`, plus that of their distance.
    pub(crate) fn set_latency(&self, machine: &str, other: &str, ms: u64) {
        let link = self.distant_links.get(&(machine.to_owned(), other.to_owned()));
        let [least, most] = link.map_or([0, 0], |link| link.latency_ms());
        self.net
            .set_link_latency(machine, other, Duration::from_millis(ms + least));
        self.net
            .set_link_max_message_latency(machine, other, Duration::from_millis(ms + most));
    }

    pub(crate) fn boot(&mut self, at: usize) -> std::io::Result<()> {
        let (seed, now) = (self.seed, self.now_ms);
        self.booted = self.booted.max(at + 1);
        self.machines[at].boot(seed, now)
    }

    /// Kills a process. With `power`, its kernel (the turmoil host) crashes too.
    pub(crate) fn kill(&mut self, at: usize, power: bool) {
        let now = self.now_ms;
        self.machines[at].kill(power, now);
        if power {
            self.set_true_time();
            self.net.crash(node::host_name(self.machines[at].spec.machine));
        }
    }

    /// Restarts a machine after `kill`.
    pub(crate) fn restart(&mut self, at: usize, power: bool) -> std::io::Result<()> {
        if power {
            self.set_true_time();
            self.net.bounce(node::host_name(self.machines[at].spec.machine));
        }
        self.boot(at)
    }

    /// Advances the simulation by 1 ms. Returns the index and exit reason of each process that exited on its own.
    pub(crate) fn tick(&mut self) -> Result<Vec<(usize, String)>, String> {
        self.now_ms += 1;
        self.set_true_time();
        self.net.step().map_err(|error| format!("the network: {error}"))?;
        let mut ended = Vec::new();
        for (at, machine) in self.machines.iter_mut().enumerate() {
            machine.tick(self.now_ms);
            ended.extend(machine.exit_reason().map(|reason| (at, reason)));
        }
        Ok(ended)
    }

    /// Like `tick`, but a panic or an unexpected exit is an error.
    pub(crate) fn tick_without_exits(&mut self) -> Result<(), String> {
        for (at, reason) in self.tick()? {
            if !self.machines[at].may_exit {
                return Err(format!("S5: node {} exited unexpectedly: {reason}", at + 1));
            }
            self.kill(at, false);
            self.machines[at].exited = Some(reason);
        }
        crate::first_panic().map_or(Ok(()), |panic| Err(format!("S5: panic: {panic}")))
    }

    /// Spawns a task on a node's runtime, with access to its `Host`. Returns `None` if the node is down.
    pub(crate) fn spawn<F>(&self, at: usize, work: impl FnOnce(Host) -> F) -> Option<JoinHandle<F::Output>>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let machine = self.machines.get(at)?;
        let host = machine.spec.host.lock().clone()?;
        let (runtime, _) = machine.process.as_ref()?;
        machine.set_shim_clocks(self.now_ms);
        let task = runtime.spawn(work(host));
        self.set_true_time();
        Some(task)
    }

    /// Sets the libc shim to true time, for code that runs outside any machine.
    fn set_true_time(&self) {
        let now = self.now_ms as i64 * MS;
        libc_shim::set_time(MS + now, EPOCH_NS + now);
    }

    /// Calls `query` on each node's `Host`, and gives `None` for nodes that are down. The call runs inside the
    /// node's runtime, because the host would otherwise read the wrong clock.
    pub(crate) fn query_hosts<T>(&self, mut query: impl FnMut(u64, &Host) -> T) -> Vec<Option<T>> {
        let results = (0..self.machines.len()).map(|at| self.query_host(at, |host| query(host.node().0, host)));
        let results = results.collect();
        self.set_true_time();
        results
    }

    /// Like `query_hosts`, for one machine.
    pub(crate) fn query_host<T>(&self, at: usize, query: impl FnOnce(&Host) -> T) -> Option<T> {
        let machine = &self.machines[at];
        let host = machine.spec.host.lock().clone()?;
        let (runtime, _) = machine.process.as_ref()?;
        machine.set_shim_clocks(self.now_ms);
        let inside = runtime.enter();
        let result = query(&host);
        drop(inside);
        self.set_true_time();
        Some(result)
    }
}
