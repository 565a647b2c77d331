//! Checkpoints of a real shard with records and cold auctions: what changes between two, and what a reader refuses.

use crate::common::{TestCluster, command, definition, id};
use crate::storage::records::on_leader;
use auction::Action;
use bytes::Bytes;
use marketplace::record::{Change, RecordCommit, RecordRequest, RecordWrite};
use placement::ShardId;
use prost::Message as _;
use raft_store::{
    BackupError, Checkpoint, Host, RaftOptions, ScratchDir, ShardReplay, SharedBlock, TableCheck, verify_backup,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::Range,
    time::Duration,
};

const SHARD: ShardId = ShardId(1);

/// Also returns the leader.
async fn take_checkpoint(cluster: &TestCluster) -> (Checkpoint, u64) {
    let take = async |host: &Host| match host.checkpoint(SHARD).await {
        Err(BackupError::Read(error)) => Err(error),
        taken => Ok((taken.unwrap(), host.node().0)),
    };
    on_leader(cluster, take).await
}

async fn start() -> TestCluster {
    let raft = RaftOptions {
        cold_after: Duration::from_millis(50),
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(1, raft);
    cluster.start_all().await;
    cluster
}

/// Adds a cold auction and 8 kB of records for each number.
async fn add_history(cluster: &TestCluster, numbers: Range<u64>) {
    for number in numbers.clone() {
        let lot = id(&format!("lot-{number:03}"));
        let mut definition = definition(3_600_000);
        definition.description = "x".repeat(3_000);
        let create = command(&lot, "seller", "create", Action::Create(Box::new(definition)));
        let start = command(&lot, "seller", "start", Action::Start { schedule_version: None });
        let cancel = command(&lot, "seller", "end", Action::Cancel { reason: "over".into() });
        for step in [create, start, cancel] {
            assert_eq!(cluster.submit(SHARD, step).await.outcome, Ok(()));
        }
        let write = |n: u8| RecordWrite {
            kind: "address".into(),
            name: n.to_string().as_str().into(),
            if_version: None,
            change: Change::Put([n; 1_000].as_slice().into()),
        };
        let writes = (0..8).map(write).collect();
        let request = RecordRequest::Commit(RecordCommit { partition: lot, writes });
        let commit = async |host: &Host| host.execute_record_request(SHARD, request.clone()).await;
        assert!(on_leader(cluster, commit).await.committed);
    }
    let is_cold = |cluster: &TestCluster| {
        let mut nodes = cluster.statuses().into_iter();
        nodes.all(|(_, groups)| groups.iter().any(|group| group.cold == numbers.end))
    };
    cluster.wait_until("the auctions are paged out", is_cold).await;
}

fn pre_order(block: &SharedBlock) -> Vec<SharedBlock> {
    let mut all = vec![block.clone()];
    for child in block.children().unwrap() {
        assert!(child.level() < block.level());
        all.extend(pre_order(&child));
    }
    all
}

fn contents(checkpoint: &Checkpoint) -> Vec<Bytes> {
    pre_order(&checkpoint.root)
        .iter()
        .map(|block| block.read().unwrap())
        .collect()
}

fn identities(checkpoint: &Checkpoint) -> BTreeSet<Vec<u8>> {
    pre_order(&checkpoint.root)
        .iter()
        .map(|block| block.identity())
        .collect()
}

fn open(checkpoint: &Checkpoint, blocks: Vec<Bytes>, check: TableCheck) -> io::Result<ShardReplay> {
    let (summary, replay) =
        ShardReplay::from_checkpoint(&checkpoint.head, &mut blocks.into_iter(), check, &ScratchDir::system())?;
    assert_eq!(summary, checkpoint.summary);
    Ok(replay)
}

/// A full backup of the opened state recomputes the digest from every record and auction.
fn assert_restores(checkpoint: &Checkpoint, auctions: u64, check: TableCheck) {
    let replay = open(checkpoint, contents(checkpoint), check).unwrap();
    let recomputed = verify_backup(&replay.finish().unwrap().1).unwrap();
    assert_eq!(recomputed.auctions, auctions);
    assert_eq!(recomputed.digest, checkpoint.summary.digest);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_has_the_whole_state_and_shares_most_blocks_with_the_last_leaders() {
    let mut cluster = start().await;
    add_history(&cluster, 0..40).await;
    let (first, leader) = take_checkpoint(&cluster).await;
    let stored = identities(&first);
    let trees = first.root.children().unwrap();
    let rightmost_blocks: usize = trees.into_iter().map(|root| usize::from(root.level()) + 1).sum();
    assert_restores(&first, 40, TableCheck::Hashes);
    drop(first);
    cluster.stop(leader).await;
    add_history(&cluster, 40..41).await;
    let (second, _) = take_checkpoint(&cluster).await;
    let all = identities(&second);
    assert_eq!(all.len(), contents(&second).len());
    // The new records and the new auction are the last of their trees.
    let replaced = stored.difference(&all).count();
    assert!(replaced <= rightmost_blocks, "{replaced} blocks were replaced");
    assert!(stored.len() > 5 * rightmost_blocks);
    assert_restores(&second, 41, TableCheck::Digests);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_repeated_or_truncated_block_is_corruption() {
    let cluster = start().await;
    add_history(&cluster, 0..4).await;
    let (checkpoint, _) = take_checkpoint(&cluster).await;
    let blocks = contents(&checkpoint);
    for (at, block) in blocks.iter().enumerate().filter(|(_, block)| !block.is_empty()) {
        for replacement in [vec![], vec![block.clone(); 2], vec![block.slice(..block.len() / 2)]] {
            let mut damaged = blocks.clone();
            damaged.splice(at..=at, replacement);
            let error = open(&checkpoint, damaged, TableCheck::Hashes).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "block {at}: {error}");
        }
    }
}

/// The blocks in pre-order, without the subtree of the one at `lost`.
fn without_subtree(blocks: &[SharedBlock], lost: usize) -> Vec<Option<Bytes>> {
    let mut contents: Vec<_> = blocks.iter().map(|block| Some(block.read().unwrap())).collect();
    contents.splice(lost..lost + pre_order(&blocks[lost]).len(), [None]);
    contents
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvaged_checkpoint_has_all_but_the_entries_that_it_lists() {
    let cluster = start().await;
    add_history(&cluster, 0..24).await;
    let (checkpoint, _) = take_checkpoint(&cluster).await;
    let blocks = pre_order(&checkpoint.root);
    let salvage = |contents: Vec<Option<Bytes>>| {
        ShardReplay::salvage_checkpoint(&checkpoint.head, &mut contents.into_iter(), &ScratchDir::system())
    };
    let whole = salvage(contents(&checkpoint).into_iter().map(Some).collect()).unwrap();
    assert_eq!(whole.lost_ranges(), []);
    assert_eq!(whole.verify().unwrap().digest, checkpoint.summary.digest);
    assert_eq!(salvage(vec![None]).unwrap_err().kind(), io::ErrorKind::InvalidData);

    let mut lost_in_leaves = BTreeMap::new();
    for at in 1..blocks.len() {
        let replay = salvage(without_subtree(&blocks, at)).unwrap();
        let [lost] = replay.lost_ranges().to_vec().try_into().unwrap();
        let lost_auctions = if lost.table == "auctions" { lost.count } else { 0 };
        assert_eq!(replay.state.lost_auctions.count(), lost_auctions);
        if blocks[at].level() == 0 {
            *lost_in_leaves.entry(lost.table).or_default() += lost.count;
        }
        let (summary, backup) = replay.finish().unwrap();
        assert_eq!(verify_backup(&backup).unwrap(), summary, "{lost}");
        assert_eq!(summary.auctions, 24 - lost_auctions, "{lost}");
        let mut body = Vec::new();
        io::copy(&mut backup.contents().unwrap(), &mut body).unwrap();
        let records = proto::log::v1::State::decode(&body[..]).unwrap().records;
        let addresses = records.iter().filter(|record| record.kind == "address").count() as u64;
        let lost_records = lost.count - lost_auctions;
        assert_eq!(addresses, 24 * 8 - lost_records, "{lost}");
    }
    assert_eq!(lost_in_leaves, BTreeMap::from([("auctions", 24), ("records", 24 * 8)]));
}
