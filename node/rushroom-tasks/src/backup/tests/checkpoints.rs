//! A node uploads checkpoints instead of full snapshots, and replaces them when their blocks are gone.

use super::{Site, wait_until};
use object_store::ObjectStoreExt as _;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successive_checkpoints_continue_the_history() {
    let mut site = Site::new();
    site.schedule.snapshot_interval_ms = 200;
    let node = site.start("disk").await;
    node.write("a").await;
    wait_until("several checkpoints", async || site.blocks().await.len() > 6).await;
    node.write("b").await;
    assert_eq!(node.reason(), None);
    node.stop().await;
    assert_eq!(site.restore_all().await, ["a b"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_blocks_are_replaced_without_waiting_for_the_snapshot_interval() {
    let site = Site::new();
    let node = site.start("disk").await;
    node.write("a").await;
    for block in site.blocks().await {
        site.bucket.objects.delete(&block).await.unwrap();
    }
    wait_until("a new checkpoint", async || {
        site.objects("manifest.json").await.len() == 2
    })
    .await;
    assert!(node.status.borrow().failures > 0);
    node.write("b").await;
    node.stop().await;
    let verified = site.histories().await[0].verify(None).await.unwrap();
    assert_eq!((verified.snapshots, verified.windows.len()), (1, 1));
    assert!(verified.problems[0].contains("is missing"), "{:?}", verified.problems);
}
