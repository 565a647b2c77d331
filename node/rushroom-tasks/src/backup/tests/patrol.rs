//! A running node repairs its backup, and completes one of release 0.5.0.

use super::{Site, wait_until};
use object_store::{ObjectStoreExt as _, path::Path};
use raft_store::metrics::{DamageEvent, DamageKind};
use rushroom_storage::backup::first_copy;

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
