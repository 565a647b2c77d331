//! Transactions under lost commits, lost responses, competing leaders and newer formats.

use super::*;
use crate::{
    records::{Erasure, Export, RecordKind, Retention},
    testing::{CommitFault, MemoryCluster},
};
use commerce_types::ids::fixed_id;
use futures_util::future::join_all;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Guestbook<const FORMAT: u32> {
    names: Vec<u32>,
}

impl<const FORMAT: u32> RecordKind for Guestbook<FORMAT> {
    const KIND: &'static str = "guestbook";
    const FORMAT: u32 = FORMAT;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Permanent;
}

/// Adds a name once, and returns the number of names.
#[derive(Serialize, Deserialize)]
struct Sign(Id, u32);

#[async_trait]
impl Operation for Sign {
    const NAME: &'static str = "test.sign";
    type Output = usize;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<usize> {
        let mut book = tx.get::<Guestbook<1>>("").await?.unwrap_or_default();
        tokio::task::yield_now().await;
        if !book.names.contains(&self.1) {
            book.names.push(self.1);
        }
        tx.put("", &book).await?;
        Ok(book.names.len())
    }
}

fn sign(name: u32) -> Sign {
    Sign(fixed_id("ann"), name)
}

#[tokio::test(start_paused = true)]
async fn two_nodes_that_both_run_transactions_lose_no_write() {
    for version in [5, 6] {
        let cluster = MemoryCluster::at_version(version);
        let nodes = [cluster.context(), cluster.context()];
        let operations: Vec<Sign> = (0..10).map(sign).collect();
        let calls = operations.iter().zip(nodes.iter().cycle());
        let counts = join_all(calls.map(|(operation, node)| node.call(operation))).await;
        let mut counts: Vec<usize> = counts.into_iter().map(|count| count.unwrap()).collect();
        counts.sort_unstable();
        assert_eq!(counts, (1..=10).collect::<Vec<_>>(), "version {version}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_takes_effect_once_or_not_at_all() {
    let cluster = MemoryCluster::at_version(6);
    let node = cluster.context();
    cluster.fail_commit(0, CommitFault::Lost);
    assert_eq!(node.call(&sign(1)).await, Err(Error::Timeout));
    cluster.fail_commit(0, CommitFault::Repeated);
    assert_eq!(node.call(&sign(2)).await, Ok(1));
    cluster.fail_commit(0, CommitFault::ResponseLost);
    assert_eq!(node.call(&sign(3)).await, Err(Error::Timeout));
    assert_eq!(node.call(&sign(3)).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_transaction_from_before_the_upgrade_cannot_commit_after_a_newer_one() {
    let (cluster, partition) = (MemoryCluster::at_version(5), fixed_id("ann"));
    let node = cluster.context();
    let mut delayed = Transaction::begin(&node, &partition).await.unwrap();
    delayed.put("other", &Guestbook::<1>::default()).await.unwrap();
    cluster.set_version(6);
    node.call(&sign(1)).await.unwrap();
    assert_eq!(delayed.commit().await, Ok(false));
}

#[tokio::test]
async fn a_record_of_a_newer_format_is_read_but_never_rewritten() {
    let (node, partition) = (MemoryCluster::at_version(6).context(), fixed_id("ann"));
    let newer = Guestbook::<2> { names: vec![7] };
    node.records.put(&partition, "", &newer).await.unwrap();

    let read = node.records.get::<Guestbook<1>>(&partition, "").await.unwrap();
    assert_eq!(read.unwrap().value.names, [7]);
    let refused = Error::NewerFormat("guestbook".into());
    assert_eq!(node.call(&sign(1)).await, Err(refused.clone()));
    let overwritten = node.records.put(&partition, "", &Guestbook::<1>::default()).await;
    assert_eq!(overwritten, Err(refused));
}
