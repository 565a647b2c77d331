//! Corrupt shared objects heal, and the checkpoints that cannot heal leave the restore window.

use super::super::read_back::MS_PER_LEAF;
use super::site::{Site, UNLIMITED};
use super::values;
use object_store::ObjectStoreExt as _;

const HOUR_MS: u64 = 3_600_000;

async fn corrupt(site: &Site, text: &str) {
    let path = site.find("", text).await.pop_first().unwrap();
    let mut bytes = site.objects.get(&path).await.unwrap().bytes().await.unwrap().to_vec();
    bytes[500] ^= 1;
    site.objects.put(&path, bytes.into()).await.unwrap();
}

/// The times of the checkpoints from which a node derives its status.
async fn claimed(site: &Site) -> Vec<u64> {
    let intact = site.store().anchored_snapshots().await.unwrap().intact;
    intact.iter().map(|name| name.taken_ms).collect()
}

#[tokio::test]
async fn the_next_checkpoint_repairs_a_corrupt_leaf_in_all_checkpoints() {
    let site = Site::default();
    site.upload(1, &values(0, 0)).await;
    corrupt(&site, "<7=0>").await;
    assert!(site.complete().await.is_empty());
    let uploaded = site.upload(HOUR_MS, &values(1, 0)).await;
    assert_eq!((uploaded.lost_objects, uploaded.repaired_objects), (1, 1));
    assert_eq!(site.complete().await, [1, HOUR_MS]);
    assert_eq!(claimed(&site).await, [1, HOUR_MS]);
}

#[tokio::test]
async fn a_large_shard_is_read_back_in_slices_that_miss_no_leaf() {
    let site = Site::default();
    let values = [0; 50];
    let mut time = 1;
    site.upload(time, &values).await;
    for _pass in 0..2 {
        for key in 0..values.len() {
            corrupt(&site, &format!("<{key}=0>")).await;
        }
        for _slice in 0..5 {
            time += 10 * MS_PER_LEAF;
            assert_eq!(site.upload(time, &values).await.repaired_objects, 10);
            // One with no leaf due keeps the cursor.
            site.upload(time + 1, &values).await;
        }
        assert_eq!(site.complete().await, site.finished().await);
    }
}

#[tokio::test]
async fn a_checkpoint_beyond_repair_is_not_claimed_and_does_not_displace_a_complete_one() {
    for requests in 0.. {
        let site = Site::default();
        for (time, first) in [(1, 0), (2, 1), (3, 1)] {
            site.upload(time, &values(first, 0)).await;
        }
        corrupt(&site, "<0=1>").await;
        let client = site.client(requests);
        let newest = values(2, 0);
        let upload = Box::pin(site.upload_to(site.through(&client), HOUR_MS, &newest));
        let has_crashed = client.until_stalled(upload).await.is_none();
        site.upload(2 * HOUR_MS, &newest).await;
        site.expire(3).await;
        assert_eq!(claimed(&site).await, site.complete().await, "after {requests} requests");
        assert_eq!(site.complete().await[0], 1);
        site.expire(2 * HOUR_MS).await;
        site.assert_holds_only(2 * HOUR_MS).await;
        if !has_crashed {
            break;
        }
    }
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
