//! A running node repairs its backup, and completes one of release 0.5.0.

use super::{Site, wait_until};
use crate::backup::patrol;
use object_store::{ObjectStoreExt as _, path::Path};
use raft_store::metrics::{DamageEvent, DamageKind};
use rushroom_storage::backup::{BackupStore, ClusterId, first_copy};
use std::sync::atomic::Ordering::SeqCst;

async fn has_objects(site: &Site, wanted: &[Path]) -> bool {
    let stored = site.objects("").await;
    wanted.iter().all(|path| stored.contains(path))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_adds_the_second_copies_and_later_restores_the_first_from_them() {
    let site = Site::new();
    let node = site.start("disk").await;
    node.write("a").await;
    node.stop().await;
    let mut all = site.objects("").await;
    all.retain(|path| !path.as_ref().contains("anchors/"));
    let (firsts, seconds): (Vec<Path>, Vec<Path>) = all.into_iter().partition(|path| first_copy(path.clone()) == *path);

    for (lost, name) in [(seconds, "b"), (firsts, "c")] {
        let repaired = DamageKind::Backup.total(DamageEvent::Repaired);
        for path in &lost {
            site.bucket.objects.delete(path).await.unwrap();
        }
        let node = site.start("disk").await;
        wait_until("the copies", async || has_objects(&site, &lost).await).await;
        if name == "c" {
            let is_counted = async || DamageKind::Backup.total(DamageEvent::Repaired) >= repaired + lost.len() as u64;
            wait_until("the counter", is_counted).await;
        }
        node.write(name).await;
        assert_eq!(node.reason(), None);
        node.stop().await;
    }
    assert_eq!(site.objects("manifest.json").await.len(), 1);
    assert_eq!(site.restore_all().await, ["a b c"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pass_ends_with_the_leadership_of_shard_0() {
    let site = Site::new();
    let host = site.open("disk").await;
    let (backup, _status) = site.context(host.clone());
    let store = BackupStore::new(site.bucket.clone(), Path::default()).continuous(ClusterId(7));
    let requests = || site.bucket.requests.load(SeqCst);
    let retention = backup.retention_lock.lock().await;
    let depose = async {
        wait_until("a pass", async || requests() > 0).await;
        host.shutdown().await;
        wait_until("the end of the leadership", async || !backup.leads_meta()).await;
        let before = requests();
        drop(retention);
        // The lock is fair, so a pass that still waited for it has now read a batch.
        drop(backup.retention_lock.lock().await);
        assert_eq!(requests(), before);
    };
    tokio::select! {
        () = Box::pin(patrol::run(&backup, &store)) => unreachable!(),
        () = Box::pin(depose) => {}
    }
}
