//! Checkpoints of a real shard with records and cold auctions: what changes between two, and what a reader refuses.

use crate::common::{TestCluster, command, definition, id};
use auction::Action;
use bytes::Bytes;
use marketplace::record::{Change, RecordCommit, RecordRequest, RecordWrite};
use placement::ShardId;
use raft_store::{Checkpoint, Host, RaftOptions, ScratchDir, ShardReplay, SharedBlock, TableCheck, verify_backup};
use std::{collections::BTreeSet, io, ops::Range, time::Duration};

const SHARD: ShardId = ShardId(1);

fn host(cluster: &TestCluster) -> &Host {
    &cluster.running[&1].host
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
        assert!(
            host(cluster)
                .execute_record_request(SHARD, request)
                .await
                .unwrap()
                .committed
        );
    }
    let is_cold = |cluster: &TestCluster| host(cluster).status().iter().any(|group| group.cold == numbers.end);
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_has_the_whole_state_and_shares_most_blocks_with_the_last() {
    let cluster = start().await;
    add_history(&cluster, 0..40).await;
    let first = host(&cluster).checkpoint(SHARD).await.unwrap();
    add_history(&cluster, 40..41).await;
    let second = host(&cluster).checkpoint(SHARD).await.unwrap();
    let all = identities(&second);
    assert_eq!(all.len(), contents(&second).len());
    let new = all.difference(&identities(&first)).count();
    assert!(all.len() > 24 && (1..=7).contains(&new), "{new} of {}", all.len());

    for (checkpoint, auctions, check) in [(first, 40, TableCheck::Hashes), (second, 41, TableCheck::Digests)] {
        let (_, backup) = open(&checkpoint, contents(&checkpoint), check)
            .unwrap()
            .finish()
            .unwrap();
        let recomputed = verify_backup(&backup).unwrap();
        assert_eq!(
            (recomputed.auctions, recomputed.digest),
            (auctions, checkpoint.summary.digest)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_repeated_or_truncated_block_is_corruption() {
    let cluster = start().await;
    add_history(&cluster, 0..4).await;
    let checkpoint = host(&cluster).checkpoint(SHARD).await.unwrap();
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
