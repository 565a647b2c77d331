//! Faults of one of three nodes while a second lags, so that only the third has every acknowledged write (G27, G28).
//!
//! The third node is away while the other two could form a quorum, and then returns. C3 finds the bids that such a
//! quorum has lost, and C2 the replicas that disagree.
//!
//! Node 3 is killed and misses the bids of `for_ms`. Then the fault strikes, and node 1 is killed with its disk intact.
//! Node 3 restarts, and node 1 returns after another `for_ms`. All three must recover without an operator (C32).

mod impostor;
mod sector;

use super::{Effect, disk::copy_disk, repair::FaultyNode};
use crate::run::{
    Recorder,
    plan::{FaultKind, NodeSpec},
    schedule::Step,
    testbed::Testbed,
    workload::SharedAuctions,
};
use anyhow::{Context as _, Result, ensure};
use local_cluster::{Node, Signal};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tokio::time::sleep;

const GOOD: u64 = 1;
const VICTIM: u64 = 2;
const LAGGING: u64 = 3;
const NEW_NODE: u64 = 4;

/// One such fault. The lag and the good node's absence each last for the step's length.
pub(super) struct LaggingFault<'a> {
    pub(super) testbed: &'a Testbed,
    pub(super) recorder: &'a Recorder,
    pub(super) auctions: &'a SharedAuctions,
    pub(super) step: &'a Step,
}

impl LaggingFault<'_> {
    pub(super) async fn run(self) -> Result<Effect> {
        let testbed = self.testbed;
        ensure!(
            testbed.member_ids() == [GOOD, VICTIM, LAGGING],
            "this fault needs exactly three shard nodes"
        );
        testbed.wait_until_healthy().await?;
        testbed.with(LAGGING, Node::kill)?;
        let effect = match self.step.kind {
            FaultKind::RollBackWithLag => self.roll_back().await?,
            FaultKind::CloneWithLag => self.clone_victim().await?,
            FaultKind::ReuseAddressWithLag => self.reuse_address().await?,
            _ => self.damage_wal().await?,
        };
        testbed.spawn(LAGGING)?;
        sleep(self.step.length).await;
        testbed.spawn(GOOD)?;
        for id in [GOOD, LAGGING, VICTIM] {
            let node = FaultyNode {
                testbed,
                recorder: self.recorder,
                auctions: self.auctions,
                fault: self.step.kind.as_str(),
                id,
            };
            node.wait_for_repair(None).await?;
        }
        Ok(effect)
    }

    async fn roll_back(&self) -> Result<Effect> {
        let image = self.testbed.home(VICTIM).join("image");
        self.take_image(&image)?;
        let effect = self.watch_bids().await;
        self.testbed.with(GOOD, Node::kill)?;
        self.testbed.with(VICTIM, Node::kill)?;
        copy_disk(&image, &self.data())?;
        fs::remove_dir_all(image)?;
        self.testbed.spawn(VICTIM)?;
        Ok(effect)
    }

    async fn damage_wal(&self) -> Result<Effect> {
        let effect = self.watch_bids().await;
        // The good node dies first, so that the victim's log ends with bids instead of leadership transfers.
        self.testbed.with(GOOD, Node::kill)?;
        self.testbed.stop(VICTIM).await?;
        let end = sector::WalEnd::find(&self.data().join("raft/wal"))?;
        if self.step.kind == FaultKind::EioWithLag {
            let variables = end.fail_reads(&self.data(), self.step.seed)?;
            self.testbed.spawn_with(VICTIM, &variables)?;
        } else {
            end.zero()?;
            self.testbed.spawn(VICTIM)?;
        }
        Ok(effect)
    }

    async fn clone_victim(&self) -> Result<Effect> {
        let clone = self.testbed.create_guest(&self.spec(VICTIM)?, VICTIM, None, GOOD)?;
        self.take_image(&clone.home.join("data"))?;
        let effect = self.watch_bids().await;
        self.run_impostor(clone, VICTIM, "[duplicate_node]").await?;
        self.testbed.with(GOOD, Node::kill)?;
        Ok(effect)
    }

    /// The dead node is the lagging one, because the other two must be a quorum that could admit the new node.
    async fn reuse_address(&self) -> Result<Effect> {
        let spec = NodeSpec {
            id: NEW_NODE,
            ..self.spec(LAGGING)?
        };
        let address: std::net::SocketAddr = self.testbed.grpc(LAGGING)?.parse()?;
        let node = self.testbed.create_guest(&spec, LAGGING, Some(address.port()), GOOD)?;
        let effect = self.watch_bids().await;
        self.run_impostor(node, LAGGING, "[address_taken]").await?;
        self.testbed.with(GOOD, Node::kill)?;
        Ok(effect)
    }

    async fn run_impostor(&self, node: Node, machine: u64, refusal: &str) -> Result<()> {
        let mut seen = impostor::run(self.testbed, node, machine, GOOD, refusal).await?;
        seen.f = self.step.kind.as_str().into();
        self.recorder.write(&judge::history::Record::Impostor(seen));
        Ok(())
    }

    fn spec(&self, id: u64) -> Result<NodeSpec> {
        let spec = self.testbed.topology.nodes().iter().find(|node| node.id == id);
        spec.cloned().with_context(|| format!("the plan has no node {id}"))
    }

    fn data(&self) -> PathBuf {
        self.testbed.home(VICTIM).join("data")
    }

    /// Copies the disk of the running victim, as a volume snapshot does.
    fn take_image(&self, to: &Path) -> Result<()> {
        self.testbed.with(VICTIM, |node| node.signal(Signal::STOP))?;
        let copied = copy_disk(&self.data(), to);
        self.testbed.with(VICTIM, |node| node.signal(Signal::CONT))?;
        copied
    }

    /// The first half of the wait lets the responses to earlier bids arrive.
    async fn watch_bids(&self) -> Effect {
        let half = self.step.length / 2;
        sleep(half).await;
        let ids = self.auctions.ids();
        let prices = || ids.iter().map(|a| self.auctions.min_bid(a)).sum::<u64>();
        let before = prices();
        let has_risen = async || {
            ensure!(prices() > before, "no bid was accepted while node {LAGGING} was down");
            Ok(format!("node {LAGGING} missed accepted bids"))
        };
        Effect::watch(half, has_risen).await
    }
}
