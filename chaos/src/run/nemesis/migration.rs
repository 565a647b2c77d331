//! The upgrade from a release before 0.5.0, for which the site stops.
//!
//! ```text
//!   old old old --> stop --> next next  -   the nodes wait, and one is killed
//!                            next next next they raise the cluster version and migrate, and each is killed
//!                                           they become ready without a command
//! ```
//!
//! The time in which the site certainly served nobody becomes a `maintenance` record. C9 checks that the clocks stood
//! still during it.

use super::{Effect, process::restart_all};
use crate::run::{
    Recorder,
    schedule::Step,
    testbed::{Testbed, retry},
    workload::SharedAuctions,
};
use anyhow::{Context as _, Result, ensure};
use client::SeededRng;
use harness::clock;
use judge::history::{Maintenance, Record};
use local_cluster::{Node, Signal};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The lowest cluster version at which the next build serves.
const SERVING_VERSION: u32 = 8;
/// Begins the reason in `/readyz` of a node that waits or migrates.
const UPGRADING: &str = "[upgrading]";
const START_INTERVAL: Duration = Duration::from_millis(700);
/// Longest delay before a migrating node is killed. The delays spread the kills over the migration's steps.
const MAX_KILL_DELAY_MS: u64 = 400;
const PHASE_TIMEOUT: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// How far the upgrade is, according to one node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Phase {
    Waiting,
    Migrating,
    Serving,
}

/// Takes the whole site to the next build. It has an effect only if a kill hits the migration.
pub(super) async fn migrate(testbed: &Testbed, recorder: &Recorder, step: &Step) -> Result<Effect> {
    let mut site = StoppedSite::stop(testbed).await?;
    let last = site.last_member()?;
    site.start_all_but(last, step.length).await?;
    testbed.install_next(last)?;
    testbed.spawn(last)?;
    let kills = site.kill_while_migrating(SeededRng::new(step.seed)).await?;
    site.wait_until_serving().await?;
    recorder.write(&Record::Maintenance(site.maintenance));
    for id in testbed.member_ids() {
        let version = testbed.read_cluster_version(id).await?;
        ensure!(version == SERVING_VERSION, "node {id} serves at version {version}");
    }
    testbed.cluster_version.send_replace(SERVING_VERSION);
    Ok(Effect::new(kills > 0, format!("{kills} kills hit the migration")))
}

/// Leaves one node on the release, so that the others wait. The release must then take bids with their data again.
pub(super) async fn abandon(
    testbed: &Testbed,
    recorder: &Recorder,
    auctions: &SharedAuctions,
    step: &Step,
) -> Result<Effect> {
    let mut site = StoppedSite::stop(testbed).await?;
    let last = site.last_member()?;
    testbed.spawn(last)?;
    let upgraded = site.start_all_but(last, step.length).await?;
    stop_all(testbed, &upgraded).await?;
    recorder.write(&Record::Maintenance(site.maintenance));
    testbed.upgraded.borrow_mut().clear();
    restart_all(testbed, &upgraded).await?;
    testbed.wait_until_ready(last).await?;
    let total_price = || auctions.ids().iter().map(|a| auctions.min_bid(a)).sum::<u64>();
    let before = total_price();
    let takes_bids = async || {
        ensure!(total_price() > before, "the release accepts no bid");
        Ok(format!(
            "nodes {upgraded:?} returned to the release, which accepts bids"
        ))
    };
    Ok(Effect::watch(step.length, takes_bids).await)
}

/// A site from the exit of its last node until it serves again.
struct StoppedSite<'a> {
    testbed: &'a Testbed,
    maintenance: Maintenance,
}

impl<'a> StoppedSite<'a> {
    async fn stop(testbed: &'a Testbed) -> Result<StoppedSite<'a>> {
        let version = *testbed.cluster_version.borrow();
        ensure!(
            version < SERVING_VERSION,
            "the cluster is at version {version}; RUSHROOM_BIN must be a release before 0.5.0"
        );
        stop_all(testbed, &testbed.node_ids()).await?;
        let t = clock::now();
        let maintenance = Maintenance { t, until: t };
        Ok(StoppedSite { testbed, maintenance })
    }

    fn last_member(&self) -> Result<u64> {
        self.testbed.member_ids().pop().context("the site has no shard node")
    }

    /// Starts the other nodes on the next build, and returns them. They must wait for `last`, also after a kill.
    async fn start_all_but(&mut self, last: u64, wait: Duration) -> Result<Vec<u64>> {
        let testbed = self.testbed;
        let mut started = testbed.node_ids();
        started.retain(|id| *id != last);
        for &id in &started {
            testbed.install_next(id)?;
            testbed.spawn(id)?;
            sleep(START_INTERVAL).await;
        }
        let mut waiting = testbed.member_ids();
        waiting.retain(|id| *id != last);
        self.check_waiting(&waiting, wait).await?;
        crash(testbed, *waiting.first().context("the site has only one shard node")?)?;
        self.check_waiting(&waiting, wait).await?;
        Ok(started)
    }

    async fn check_waiting(&mut self, ids: &[u64], length: Duration) -> Result<()> {
        self.phases(ids).await?;
        sleep(length).await;
        let began = clock::now();
        let phases = self.phases(ids).await?;
        ensure!(
            phases.iter().all(|phase| *phase == Phase::Waiting),
            "nodes {ids:?} are {phases:?}, although a node does not run the next build"
        );
        self.maintenance.until = began;
        Ok(())
    }

    /// Kills all members once the migration has begun, and then each in turn while it lasts. Returns how many died.
    async fn kill_while_migrating(&mut self, mut rng: SeededRng) -> Result<usize> {
        let members = self.testbed.member_ids();
        let mut kills = 0;
        for victims in [&members[..]].into_iter().chain(members.chunks(1)) {
            self.wait_for(Phase::Migrating).await?;
            if kills > 0 {
                sleep(Duration::from_millis(rng.below(MAX_KILL_DELAY_MS))).await;
            }
            if self.poll().await? == Phase::Serving {
                break;
            }
            victims.iter().try_for_each(|id| crash(self.testbed, *id))?;
            kills += victims.len();
        }
        Ok(kills)
    }

    async fn wait_until_serving(&mut self) -> Result<()> {
        self.wait_for(Phase::Serving).await?;
        for id in self.testbed.node_ids() {
            self.testbed.wait_until_ready(id).await?;
        }
        Ok(())
    }

    /// Waits until a member has reached or passed `phase`.
    async fn wait_for(&mut self, phase: Phase) -> Result<()> {
        let deadline = Instant::now() + PHASE_TIMEOUT;
        while self.poll().await? < phase {
            ensure!(
                Instant::now() < deadline,
                "no node is {phase:?} after {PHASE_TIMEOUT:?}"
            );
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// The phase of the most advanced member. Extends the maintenance if none of them serves.
    async fn poll(&mut self) -> Result<Phase> {
        let began = clock::now();
        let phases = self.phases(&self.testbed.member_ids()).await?;
        let latest = phases.into_iter().max().unwrap_or(Phase::Waiting);
        if latest < Phase::Serving {
            self.maintenance.until = began;
        }
        Ok(latest)
    }

    /// Waits until each node responds, and is either ready or names the upgrade as its reason.
    async fn phases(&self, ids: &[u64]) -> Result<Vec<Phase>> {
        let mut phases = Vec::new();
        for &id in ids {
            let phase = retry(PHASE_TIMEOUT, POLL_INTERVAL, async || {
                read_phase(self.testbed, id).await
            })
            .await;
            phases.push(phase.with_context(|| format!("node {id} reports no progress of the upgrade"))?);
        }
        Ok(phases)
    }
}

async fn read_phase(testbed: &Testbed, id: u64) -> Result<Phase> {
    let version = testbed.metric(id, "rushroom_cluster_version").await;
    let readiness = testbed.get(id, "/readyz", PROBE_TIMEOUT).await?;
    if readiness.contains(r#""ready":true"#) {
        return Ok(Phase::Serving);
    }
    ensure!(readiness.contains(UPGRADING), "its /readyz is {readiness}");
    Ok(match version.context("it has no cluster version")? {
        version if version < f64::from(SERVING_VERSION) => Phase::Waiting,
        _ => Phase::Migrating,
    })
}

/// Signals all nodes before waiting for any, as an operator does who stops a site.
async fn stop_all(testbed: &Testbed, ids: &[u64]) -> Result<()> {
    for id in ids {
        testbed.with(*id, |node| node.signal(Signal::TERM))?;
    }
    for id in ids {
        let status = testbed.wait_for_exit(*id).await?;
        ensure!(status.success(), "node {id} did not stop cleanly: {status}");
    }
    Ok(())
}

/// Kills a node and starts it again.
fn crash(testbed: &Testbed, id: u64) -> Result<()> {
    testbed.with(id, Node::kill)?;
    testbed.spawn(id)
}
