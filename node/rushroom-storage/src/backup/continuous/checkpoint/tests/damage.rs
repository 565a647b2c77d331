//! The patrol of shared blocks, and keys that lack a permission.

use super::site::{Site, UNLIMITED};
use super::values;
use crate::backup::{BackupError, first_copy, second_copy};
use object_store::{ObjectStoreExt as _, path::Path};

async fn leaf(site: &Site, text: &str) -> Path {
    site.find("", text).await.pop_first().unwrap()
}

async fn corrupt(site: &Site, path: &Path) {
    let mut bytes = site.objects.get(path).await.unwrap().bytes().await.unwrap().to_vec();
    bytes[500] ^= 1;
    site.objects.put(path, bytes.into()).await.unwrap();
}

/// The times of the checkpoints from which a node derives its status.
async fn claimed(site: &Site) -> Vec<u64> {
    let intact = site.store().anchored_snapshots().await.unwrap().intact;
    intact.iter().map(|name| name.taken_ms).collect()
}

/// The bucket refuses overwrites, so a repair deletes the corrupt copy first.
#[tokio::test]
async fn a_patrol_that_crashes_at_any_point_loses_nothing_and_the_next_one_finishes() {
    for requests in 0.. {
        let site = Site::default();
        site.upload(1, &values(0, 0)).await;
        let first = leaf(&site, "<7=0>").await;
        corrupt(&site, &first).await;
        let client = site.client(requests);
        let has_crashed = client.until_stalled(site.patrol(site.through(&client))).await.is_none();
        assert_eq!(site.complete().await, [1], "after {requests} requests");
        site.patrol(site.store()).await.unwrap();
        corrupt(&site, &second_copy(&first)).await;
        assert_eq!(site.complete().await, [1], "after {requests} requests");
        if !has_crashed {
            break;
        }
    }
}

/// The second expired checkpoint then looks like an unfinished upload, whose base has lost blocks.
#[tokio::test]
async fn retention_that_crashes_at_any_point_leaves_no_damage() {
    for requests in 0.. {
        let site = Site::default();
        for (taken_ms, value) in [(1, 9), (2, 8), (3, 0)] {
            site.upload(taken_ms, &values(value, 0)).await;
        }
        let client = site.client(requests);
        let has_crashed = client.until_stalled(site.through(&client).expire(3)).await.is_none();
        let report = site.patrol(site.store()).await.unwrap();
        let found = (report.damaged.count, report.lost.count);
        assert_eq!(found, (0, 0), "after {requests} requests: {report:?}");
        site.expire(3).await;
        site.assert_holds_only(3).await;
        if !has_crashed {
            break;
        }
    }
}

#[tokio::test]
async fn a_read_error_of_one_copy_is_damage_and_an_outage_is_not() {
    let site = Site::default();
    site.upload(1, &values(0, 0)).await;
    let bad_sector = site.client(UNLIMITED).unable_to_read(leaf(&site, "<7=0>").await);
    let report = site.patrol(site.through(&bad_sector)).await.unwrap();
    assert_eq!((report.damaged.count, report.repaired), (1, 1));
    let outage = site.client(UNLIMITED).unable_to_read("blocks".into());
    assert!(matches!(
        site.patrol(site.through(&outage)).await,
        Err(BackupError::Store(_))
    ));
    assert_eq!(claimed(&site).await, [1]);
}

#[tokio::test]
async fn the_loss_of_both_copies_of_a_block_starts_one_full_upload() {
    for part in ["/0-", "/1-", "/255-"] {
        let site = Site::default();
        site.upload(1, &values(0, 0)).await;
        site.lose(part, "").await;
        assert!(site.patrol(site.store()).await.unwrap().lost.count > 0);
        assert!(claimed(&site).await.is_empty());
        site.upload(2, &values(0, 0)).await;
        assert!(site.patrol(site.store()).await.unwrap().lost.count > 0);
        assert_eq!(claimed(&site).await, [2]);
        site.expire(2).await;
        site.assert_holds_only(2).await;
    }
}

#[tokio::test]
async fn a_snapshot_whose_head_is_corrupt_in_both_copies_is_not_claimed_and_displaces_no_other() {
    let site = Site::default();
    site.upload(1, &values(0, 0)).await;
    site.upload(2, &values(1, 0)).await;
    for path in site.find_copies("02/part-", "").await {
        site.objects.put(&path, "dead".into()).await.unwrap();
    }
    assert_eq!(site.patrol(site.store()).await.unwrap().lost.count, 1);
    site.expire(2).await;
    assert_eq!(claimed(&site).await, [1]);
    assert_eq!(site.complete().await, [1]);
}

/// Release 0.5.0 expires a checkpoint without the second copies of its blocks.
#[tokio::test]
async fn a_second_copy_that_outlived_its_checkpoint_is_deleted_and_never_restored() {
    let site = Site::default();
    site.upload(1, &values(9, 0)).await;
    site.upload(2, &values(0, 0)).await;
    let mut seconds = Vec::new();
    for path in site.find_copies("blocks/", "").await {
        if first_copy(path.clone()) != path {
            let bytes = site.objects.get(&path).await.unwrap().bytes().await.unwrap();
            seconds.push((path, bytes));
        }
    }
    site.expire(2).await;
    for (path, bytes) in seconds {
        site.objects.put(&path, bytes.into()).await.unwrap();
    }
    assert_eq!(site.find_copies("", "<0=9>").await.len(), 1);
    let report = site.patrol(site.store()).await.unwrap();
    assert_eq!((report.damaged.count, report.written_bytes), (0, 0));
    site.assert_holds_only(2).await;
}

#[tokio::test]
async fn checkpoints_need_a_key_that_can_delete_in_both_directories() {
    for directory in ["continuous", "blocks"] {
        let site = Site::default();
        let store = site.through(&site.client(UNLIMITED).denied_in(directory));
        assert!(store.prepare_checkpoints().await.unwrap().is_none(), "{directory}");
    }
}

#[tokio::test]
async fn a_key_without_access_to_the_blocks_fails_only_once_there_are_checkpoints() {
    let site = Site::default();
    let client = site.client(UNLIMITED).denied_in("blocks");
    let location = site.location(&client);
    site.through(&client).delete_all_blocks().await.unwrap();
    assert_eq!(location.probe(&[], 1).await.unwrap(), ["blocks"]);
    assert!(location.block_warnings().await.unwrap().is_empty());
    site.upload(1, &values(0, 0)).await;
    assert!(location.block_warnings().await.is_err());
}
