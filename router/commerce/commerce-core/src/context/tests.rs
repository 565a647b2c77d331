//! Transactions under lost commits, lost responses, competing leaders and newer formats.

use super::*;
use crate::{
    records::{Erasure, Export, Page, RecordKind, Retention},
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

#[erased::boxed]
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

/// Counts the names. If there is none, another client signs before the read is confirmed.
#[derive(Serialize, Deserialize)]
struct CountDuringWrite {
    partition: Id,
    is_hint: bool,
}

#[erased::boxed]
impl Operation for CountDuringWrite {
    const NAME: &'static str = "test.count_during_write";
    const IS_READ_ONLY: bool = true;
    type Output = usize;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<usize> {
        let book = tx.get::<Guestbook<1>>("").await?.unwrap_or_default();
        if book.names.is_empty() {
            tx.context().call(&Sign(self.partition.clone(), 1)).await?;
        }
        if self.is_hint {
            tx.accept_stale_reads();
        }
        Ok(book.names.len())
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_is_repeated_after_a_conflict_unless_it_is_a_hint() {
    let cx = MemoryCluster::new().context();
    for (partition, is_hint, expected) in [("ann", false, 1), ("bob", true, 0)] {
        let partition = fixed_id(partition);
        assert_eq!(cx.call(&CountDuringWrite { partition, is_hint }).await, Ok(expected));
    }
}

fn sign(name: u32) -> Sign {
    Sign(fixed_id("ann"), name)
}

#[tokio::test(start_paused = true)]
async fn two_nodes_that_both_run_transactions_lose_no_write() {
    let cluster = MemoryCluster::new();
    let nodes = [cluster.context(), cluster.context()];
    let operations: Vec<Sign> = (0..10).map(sign).collect();
    let calls = operations.iter().zip(nodes.iter().cycle());
    let counts = join_all(calls.map(|(operation, node)| node.call(operation))).await;
    let mut counts: Vec<usize> = counts.into_iter().map(|count| count.unwrap()).collect();
    counts.sort_unstable();
    assert_eq!(counts, (1..=10).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn a_commit_takes_effect_once_or_not_at_all() {
    let cluster = MemoryCluster::new();
    let node = cluster.context();
    cluster.fail_commit(0, CommitFault::Lost);
    assert_eq!(node.call(&sign(1)).await, Err(Error::Timeout));
    cluster.fail_commit(0, CommitFault::Repeated);
    assert_eq!(node.call(&sign(2)).await, Ok(1));
    cluster.fail_commit(0, CommitFault::ResponseLost);
    assert_eq!(node.call(&sign(3)).await, Err(Error::Timeout));
    assert_eq!(node.call(&sign(3)).await, Ok(2));
}

#[tokio::test]
async fn a_record_of_a_newer_format_is_read_but_never_rewritten() {
    let (node, partition) = (MemoryCluster::new().context(), fixed_id("ann"));
    let newer = Guestbook::<2> { names: vec![7] };
    node.records.put(&partition, "", &newer).await.unwrap();

    let read = node.records.get::<Guestbook<1>>(&partition, "").await.unwrap();
    assert_eq!(read.unwrap().value.names, [7]);
    let refused = Error::NewerFormat("guestbook".into());
    assert_eq!(node.call(&sign(1)).await, Err(refused.clone()));
    let overwritten = node.records.put(&partition, "", &Guestbook::<1>::default()).await;
    assert_eq!(overwritten, Err(refused));
}

#[derive(Clone, Serialize, Deserialize)]
enum Edit {
    Put(u8),
    Append(u8),
    Delete(u8),
    Clear,
    PutTooLarge,
}

/// Makes an edit, and returns what it could see before.
#[derive(Serialize, Deserialize)]
struct Inspect(Id, Edit);

#[erased::boxed]
impl Operation for Inspect {
    const NAME: &'static str = "test.inspect";
    type Output = String;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<String> {
        tokio::task::yield_now().await;
        let mut seen = tx.count::<Guestbook<1>>().await?.to_string();
        for (after, descending) in [(None, false), (None, true), (Some("2"), false), (Some("4"), true)] {
            let limit = 2;
            for stored in tx
                .list::<Guestbook<1>>(Page {
                    after,
                    limit,
                    descending,
                })
                .await?
            {
                seen += &format!(" {}{:?}", stored.name, stored.value.names);
            }
        }
        let names = vec![tx.next_sequence().await? as u32];
        match self.1 {
            Edit::Put(name) => tx.put(&name.to_string(), &Guestbook::<1> { names }).await?,
            Edit::Append(name) => tx.append(&name.to_string(), &Guestbook::<1> { names })?,
            Edit::Delete(name) => tx.delete::<Guestbook<1>>(&name.to_string()).await?,
            Edit::Clear => tx.clear(Guestbook::<1>::KIND),
            Edit::PutTooLarge => {
                let names = vec![u32::MAX; 100_000];
                tx.put("", &Guestbook::<1> { names }).await?;
            }
        }
        Ok(seen)
    }
}

/// Runs edits on the records 1 to 5, `at_once` at a time. Returns their results and the number of their commits.
async fn inspect(edits: &[Edit], at_once: usize) -> (Vec<Result<String>>, u64) {
    let cluster = MemoryCluster::new();
    let (node, mut results) = (cluster.context(), Vec::new());
    let run = async |edit: Edit| node.call(&Inspect(fixed_id("ann"), edit)).await;
    for name in 1..=5 {
        run(Edit::Put(name)).await.unwrap();
    }
    for edits in edits.chunks(at_once) {
        results.extend(join_all(edits.iter().cloned().map(&run)).await);
    }
    let commits = cluster.records(PartitionHead::KIND)[0].version - 5;
    results.push(run(Edit::Clear).await);
    (results, commits)
}

#[tokio::test(start_paused = true)]
async fn queued_operations_share_a_commit_and_see_what_they_would_have_seen_alone() {
    use Edit::*;
    let mut edits = vec![
        Delete(1),
        Delete(2),
        Put(5),
        PutTooLarge,
        Append(2),
        Put(0),
        Delete(0),
        Put(7),
    ];
    edits.extend([Delete(9), Clear, Append(3), Put(4), Put(3)]);
    let (serial, commits) = inspect(&edits, 1).await;
    assert_eq!(commits, 11);
    assert_eq!(inspect(&edits, edits.len()).await, (serial, 1));
}

#[tokio::test(start_paused = true)]
async fn an_operation_that_always_conflicts_fails_alone() {
    let edits = [Edit::Put(6), Edit::Append(1), Edit::Put(2), Edit::Append(2)];
    let (results, _) = inspect(&edits, edits.len()).await;
    let succeeded: Vec<bool> = results.iter().map(Result::is_ok).collect();
    assert_eq!(succeeded[..4], [true, false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_repeat_that_saw_an_uncommitted_write_fails_with_it() {
    let (cluster, operation) = (MemoryCluster::new(), sign(1));
    let node = cluster.context();
    cluster.fail_commit(0, CommitFault::Lost);
    let results = join_all([node.call(&operation), node.call(&operation)]).await;
    assert_eq!(results, [Err(Error::Timeout), Err(Error::Timeout)]);
}

/// Adds a name to two guestbooks, and panics if they differ before that.
#[derive(Serialize, Deserialize)]
struct SignBoth {
    partition: Id,
    /// The pause between the two reads.
    pause_ms: u64,
}

#[erased::boxed]
impl Operation for SignBoth {
    const NAME: &'static str = "test.sign_both";
    type Output = usize;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<usize> {
        let mut book = tx.get::<Guestbook<1>>("").await?.unwrap_or_default();
        tokio::time::sleep(std::time::Duration::from_millis(self.pause_ms)).await;
        let copy = tx.get::<Guestbook<1>>("copy").await?.unwrap_or_default();
        assert_eq!(book.names, copy.names, "the copy differs");
        book.names.push(1);
        tx.put("", &book).await?;
        tx.put("copy", &book).await?;
        Ok(book.names.len())
    }
}

fn sign_both(pause_ms: u64) -> SignBoth {
    let partition = fixed_id("ann");
    SignBoth { partition, pause_ms }
}

#[tokio::test(start_paused = true)]
async fn an_operation_that_panics_on_reads_from_two_states_runs_again() {
    let cluster = MemoryCluster::new();
    let nodes = [cluster.context(), cluster.context()];
    let (slow, fast) = (sign_both(100), sign_both(10));
    assert_eq!(tokio::join!(nodes[0].call(&slow), nodes[1].call(&fast)), (Ok(2), Ok(1)));
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "the copy differs")]
async fn a_panic_on_current_reads_reaches_the_caller() {
    let node = MemoryCluster::new().context();
    node.call(&sign(1)).await.unwrap();
    let _ = node.call(&sign_both(0)).await;
}
