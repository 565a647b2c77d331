//! Latent damage: flipped bits in one node's blocks, which nothing reads until a second node has a fault too (G22).
//!
//! C12 checks that bids continue, and C3 that none is lost. C32 checks that every replica serves every record again,
//! that the damage is counted, and that `admin status` agreed with the bidders throughout.

mod blocks;
mod records;
mod status;

pub(crate) use records::SellerRecords;

use super::{Effect, disk};
use crate::run::{
    Recorder,
    plan::FaultKind,
    schedule::Step,
    testbed::{Testbed, retry},
    workload::SharedAuctions,
};
use anyhow::{Result, ensure};
use client::SeededRng;
use judge::history::{NodeRepair, Record};
use local_cluster::Node;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

const SHARD: u32 = 1;
/// The node with the second fault.
const ABSENT: u64 = 1;
/// The node that always runs, unless it is damaged too.
const GOOD: u64 = 2;
const VICTIM: u64 = 3;
const NODES: [u64; 3] = [ABSENT, GOOD, VICTIM];

/// Enough for several merges, and for a log too long to keep.
const RECORDS: usize = 320;
/// A node polls its logs for compaction once a second.
const COMPACTION_TIME: Duration = Duration::from_secs(3);
const MERGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long records may stay unreadable.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a replica may take to serve all records by itself. On a busy machine, it can lose its leadership meanwhile.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

const FOUND: &str = r#"rushroom_damage_total{kind="block",event="found"}"#;
const REPAIRED: &str = r#"rushroom_damage_total{kind="block",event="repaired"}"#;
const SNAPSHOT_BYTES: &str = "rushroom_snapshot_received_bytes_total";

/// One such fault, in a cluster of three nodes and one auction shard.
pub(super) struct LatentFault<'a> {
    pub(super) testbed: &'a Testbed,
    pub(super) recorder: &'a Recorder,
    pub(super) auctions: &'a SharedAuctions,
    pub(super) records: &'a SellerRecords,
    pub(super) step: &'a Step,
}

impl LatentFault<'_> {
    pub(super) async fn run(self) -> Result<Effect> {
        let testbed = self.testbed;
        let is_supported = testbed.member_ids() == NODES && testbed.options.shards == SHARD;
        ensure!(is_supported, "this fault needs three shard nodes and one shard");
        testbed.wait_until_healthy().await?;
        self.records.grow_to(testbed, RECORDS, self.step.seed).await?;
        let victims: &[u64] = match self.step.kind {
            FaultKind::CorruptBlocksOnAll => &NODES,
            _ => &[VICTIM],
        };
        let flipped = self.damage(victims).await?;
        self.transfer_leadership(VICTIM).await?;
        let began = Instant::now();
        let (outcome, wrong_statuses) = status::watch(testbed, GOOD, self.auctions, self.second_fault()).await;
        let mut repair = NodeRepair {
            f: self.step.kind.as_str().into(),
            node: VICTIM,
            wrong_statuses,
            unreadable: outcome?,
            ..NodeRepair::default()
        };
        // A shard that cannot serve its records may never become healthy.
        if repair.unreadable.is_none() {
            testbed.wait_until_healthy().await?;
            repair = self.check_replicas(victims, repair).await;
        }
        repair.took_ms = began.elapsed().as_millis() as u64;
        let problems = repair.problems();
        self.recorder.write(&Record::NodeRepair(repair));
        ensure!(problems.is_empty(), "{}", problems.join(", and "));
        let evidence = format!("flipped a bit in each of {flipped} blocks on {victims:?}");
        Ok(match self.step.kind {
            FaultKind::CorruptBlocksWithLag | FaultKind::CorruptBlocksWithWipe => {
                let received = testbed.metric(ABSENT, SNAPSHOT_BYTES).await.unwrap_or(0.0);
                let evidence = format!("{evidence}; node {ABSENT} received {received} bytes of snapshots");
                Effect::new(received > 0.0, evidence)
            }
            _ => Effect::Observed(evidence),
        })
    }

    /// Damages a different third of the shared blocks on each of `victims`. A restart empties the node's block cache.
    async fn damage(&self, victims: &[u64]) -> Result<usize> {
        let packs = |id| self.testbed.home(id).join("data/raft/blocks");
        let find = async || blocks::shared_leaves(&NODES.map(packs));
        let shared = retry(MERGE_TIMEOUT, POLL_INTERVAL, find).await?;
        let mut rng = SeededRng::new(self.step.seed);
        let mut flipped = 0;
        for id in victims {
            let own: Vec<_> = shared.iter().skip(*id as usize - 1).step_by(NODES.len()).collect();
            self.testbed.stop(*id).await?;
            flipped += blocks::flip_each(&packs(*id), &own, &mut rng)?;
            self.testbed.restart(*id).await?;
        }
        self.testbed.wait_until_healthy().await?;
        Ok(flipped)
    }

    /// Lets the damage be found while node 1 cannot help. Returns why records stayed unreadable, if any did.
    async fn second_fault(&self) -> Result<Option<String>> {
        let testbed = self.testbed;
        let end = Instant::now() + self.step.length;
        if self.step.kind != FaultKind::CorruptBlocksOnAll {
            testbed.with(ABSENT, Node::kill)?;
        }
        match self.step.kind {
            FaultKind::CorruptBlocksWithLag => {
                // The first batch causes a snapshot beyond node 1's log, and the second a purge up to that snapshot.
                for _ in 0..2 {
                    let count = self.records.len() + RECORDS;
                    self.records.grow_to(testbed, count, self.step.seed).await?;
                    sleep(COMPACTION_TIME).await;
                }
            }
            FaultKind::CorruptBlocksWithWipe => disk::clear(&testbed.home(ABSENT).join("data"))?,
            _ => {}
        }
        if matches!(
            self.step.kind,
            FaultKind::CorruptBlocksWithLag | FaultKind::CorruptBlocksWithWipe
        ) {
            testbed.spawn(ABSENT)?;
            // Node 1's catch-up gets the first chance to read the damaged blocks.
            sleep(self.step.length).await;
        }
        let read = retry(READ_TIMEOUT, POLL_INTERVAL, || self.records.check(testbed, GOOD)).await;
        sleep_until(end).await;
        if self.step.kind == FaultKind::CorruptBlocksWithKill {
            testbed.spawn(ABSENT)?;
        }
        Ok(read.err().map(|error| format!("{error:#}")))
    }

    async fn check_replicas(&self, victims: &[u64], mut repair: NodeRepair) -> NodeRepair {
        for id in victims {
            let served = retry(REPAIR_TIMEOUT, POLL_INTERVAL, || self.check_replica(*id)).await;
            repair.node = *id;
            repair.unreadable = served.err().map(|error| format!("{error:#}"));
            for metric in [FOUND, REPAIRED] {
                repair.is_uncounted |= self.testbed.metric(*id, metric).await.is_none_or(|count| count == 0.0);
            }
            if !repair.problems().is_empty() {
                break;
            }
        }
        repair
    }

    /// Reads every record from the replica on node `id`. Only a leader serves them.
    async fn check_replica(&self, id: u64) -> Result<()> {
        self.transfer_leadership(id).await?;
        let found = self.testbed.metric(id, FOUND).await;
        self.records.check(self.testbed, id).await?;
        let is_intact = self.testbed.metric(id, FOUND).await == found;
        ensure!(is_intact, "its replica still has damage");
        ensure!(self.leads(id).await?, "it has lost the leadership");
        Ok(())
    }

    async fn transfer_leadership(&self, id: u64) -> Result<()> {
        if self.leads(id).await? {
            return Ok(());
        }
        let command = format!("shard transfer-leader {SHARD} --to {id} --force chaos");
        self.testbed.submit(&command).await
    }

    async fn leads(&self, id: u64) -> Result<bool> {
        let mut shards = self.testbed.cluster_view(id).await?.shards.into_iter();
        Ok(shards.any(|shard| shard.id == SHARD && shard.role.as_deref() == Some("leader")))
    }
}
