//! The backup of a cluster that is upgraded from an older release.

use super::{INTERVAL, Site, wait_until};
use object_store::{ObjectStoreExt as _, path::Path};
use placement::MapChange;
use raft_store::state::cluster_version::MIN_CLUSTER_VERSION;
use raft_store::{BackupSession, ChangeRequest};
use rushroom_storage::backup::first_copy;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;
use tokio::time::sleep;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_cluster_touches_neither_the_store_nor_its_map() {
    let site = Site {
        cluster_version: MIN_CLUSTER_VERSION - 1,
        ..Site::new()
    };
    let node = site.spawn_backup(site.open("disk").await);
    wait_until("the map", async || node.host.map().borrow().epoch > 0).await;
    sleep(INTERVAL * 20).await;
    assert_eq!(site.bucket.requests.load(SeqCst), 0);
    assert_eq!(node.host.backup_session(), BackupSession { cluster: 0, id: 0 });

    let upgrade = ChangeRequest {
        change: MapChange::Upgrade(MIN_CLUSTER_VERSION),
        requester: "test".into(),
        force: None,
        version: None,
        dry_run: false,
        max_cluster_version: 0,
    };
    node.host.apply_change(upgrade).await.unwrap();
    node.wait_until_backed_up().await;
    node.stop().await;
}

/// Release 0.3.0 has no sessions. Its map has session 0, and its snapshots are self-contained.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_with_the_names_of_release_0_3_0_is_continued() {
    let site = Site::new();
    site.bucket.denies_deletes.store(true, SeqCst);
    let node = site.start("disk").await;
    node.write("a").await;
    let host = node.disconnect().await;
    let session = host.backup_session();
    let unnamed = BackupSession { id: 0, ..session };
    host.begin_backup_session(session, unnamed, BTreeMap::new()).await;
    assert_eq!(host.backup_session(), unnamed);
    host.shutdown().await;
    drop(host);
    let suffix = format!("-{:016x}", session.id);
    for path in site.objects("").await {
        if first_copy(path.clone()) != path {
            site.bucket.objects.delete(&path).await.unwrap();
        } else if path.as_ref().contains(&suffix) {
            let old_path = Path::from(path.as_ref().replace(&suffix, ""));
            site.bucket.objects.rename(&path, &old_path).await.unwrap();
        }
    }
    assert_eq!(site.objects("-1.seg").await, site.objects(".seg").await);
    site.bucket.denies_deletes.store(false, SeqCst);

    let node = site.start("disk").await;
    node.write("b").await;
    assert_ne!(node.host.backup_session().id, 0);
    assert_eq!(node.reason(), None);
    node.stop().await;
    assert_eq!(site.objects("manifest.json").await.len(), 1);
    assert_eq!(site.restore_all().await, ["a b"]);
}
