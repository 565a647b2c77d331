//! Checkpoints of a model shard: their cost, retention, races, crashes and repair.

mod client;
mod damage;
mod site;

use super::UploadProgress;
use super::upload::SWEEP_INTERVAL_MS as WEEK_MS;
use crate::backup::continuous::LogHead;
use crate::backup::test_keys;
use site::{Site, UNLIMITED};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

/// Eight values, of which the first and the last have different parents.
fn values(first: u8, last: u8) -> [u8; 8] {
    [first, 0, 0, 0, 0, 0, 0, last]
}

/// The bytes and the requests of a checkpoint with four changes, and of the expiry of an earlier one.
async fn routine_cost(leaves: usize) -> (u64, usize) {
    let site = Site::default();
    let mut values = vec![0; leaves];
    let mut cost = (0, 0);
    for time in 1..=6 {
        values.iter_mut().step_by(leaves / 4).for_each(|value| *value += 1);
        let client = site.client(UNLIMITED);
        let uploaded = site.upload_to(site.through(&client), time, &values).await.unwrap();
        site.through(&client).expire(time.saturating_sub(2)).await.unwrap();
        cost = (uploaded, client.cost());
    }
    assert_eq!(site.complete().await, [4, 5, 6]);
    cost
}

#[tokio::test]
async fn ten_times_the_blocks_cost_at_most_half_as_much_again() {
    let (bytes, requests) = routine_cost(120).await;
    let (bytes_at_10x, requests_at_10x) = routine_cost(1_200).await;
    assert!(bytes_at_10x * 2 <= bytes * 3, "{bytes} and {bytes_at_10x} bytes");
    assert!(
        requests_at_10x * 2 <= requests * 3,
        "{requests} and {requests_at_10x} requests"
    );
}

#[tokio::test]
async fn an_erased_value_leaves_with_the_last_checkpoint_that_has_it() {
    let site = Site::default();
    for (time, first) in [(1, 9), (2, 9), (3, 0)] {
        site.upload(time, &values(first, time as u8)).await;
    }
    site.expire(2).await;
    assert_eq!(site.complete().await, [2, 3]);
    assert_eq!(site.find("", "<0=9>").await.len(), 1);
    site.expire(3).await;
    assert!(site.find("", "<0=9>").await.is_empty());
    site.assert_holds_only(3).await;
}

/// A deposed leader's checkpoint 3 makes 2 expire, while 4 reuses a block of 2 that 3 lacks.
#[tokio::test]
async fn retention_at_any_point_of_an_upload_never_takes_its_base() {
    for requests in 0.. {
        let site = Site::default();
        site.upload(1, &values(0, 0)).await;
        site.upload(2, &values(1, 0)).await;
        site.expire(2).await;
        let client = site.client(requests);
        let newest = values(1, 1);
        let mut upload = Box::pin(site.upload_to(site.through(&client), 4, &newest));
        if client.until_stalled(&mut upload).await.is_some() {
            break;
        }
        site.upload(3, &values(2, 0)).await;
        site.expire(3).await;
        client.resume();
        let expected = if upload.await.is_some() { vec![3, 4] } else { vec![3] };
        site.expire(3).await;
        assert_eq!(site.complete().await, expected, "after {requests} requests");
        site.upload(5, &newest).await;
        site.expire(5).await;
        site.assert_holds_only(5).await;
    }
}

/// The first checkpoint expires by a sweep, and the second by a comparison.
#[tokio::test]
async fn retention_can_stall_or_crash_at_any_point() {
    for (horizon, crashes) in [(2, false), (2, true), (3, false), (3, true)] {
        for requests in 0.. {
            let site = Site::default();
            for time in 1..=3 {
                site.upload(time, &values(time as u8, 0)).await;
            }
            site.expire(horizon - 1).await;
            let client = site.client(requests);
            let store = site.through(&client);
            let mut retention = Box::pin(store.expire(horizon));
            if let Some(result) = client.until_stalled(&mut retention).await {
                result.unwrap();
                break;
            }
            site.upload(4, &values(2, 1)).await;
            if !crashes {
                client.resume();
                retention.await.unwrap();
            }
            assert_eq!(
                site.complete().await,
                site.finished().await,
                "after {requests} requests"
            );
            site.expire(4).await;
            site.assert_holds_only(4).await;
        }
    }
}

#[tokio::test]
async fn each_retained_checkpoint_stays_complete_under_random_uploads_crashes_and_retention() {
    for seed in 0..12 {
        let mut draws = 0;
        let mut below = |limit: usize| {
            draws += 1;
            BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, draws)) as usize % limit
        };
        let site = &Site::default();
        let mut values = Vec::new();
        let mut stalled = Vec::new();
        let mut progress = UploadProgress::default();
        let mut horizon = 0;
        for time in 1..=40 {
            values.resize(1 + below(14), 0);
            let changed = below(values.len());
            values[changed] = below(3) as u8;
            let client = site.client(below(80));
            let store = site.through(&client);
            if below(2) == 0 {
                let attempt = site.attempt(store, time, &values, &mut progress);
                client.until_stalled(attempt).await.transpose().unwrap();
            } else {
                let values = values.clone();
                let mut upload = Box::pin(async move { site.upload_to(store, time, &values).await });
                if client.until_stalled(&mut upload).await.is_none() {
                    stalled.push((client, upload));
                }
            }
            if !stalled.is_empty() && below(4) == 0 {
                let (client, upload) = stalled.remove(below(stalled.len()));
                client.resume();
                upload.await;
            }
            horizon = time.saturating_sub(below(6) as u64).max(horizon);
            let finished = site.finished().await;
            let retained = &finished[finished.partition_point(|time| *time <= horizon).saturating_sub(1)..];
            let client = site.client(below(110));
            client
                .until_stalled(site.through(&client).expire(horizon))
                .await
                .transpose()
                .unwrap();
            assert!(site.complete().await.ends_with(retained), "seed {seed} at {time}");
        }
        // The weekly sweep finds what uploads wrote after retention had given them up.
        site.upload(2 * WEEK_MS, &values).await;
        site.upload(2 * WEEK_MS + 1, &values).await;
        site.expire(u64::MAX).await;
        site.assert_holds_only(2 * WEEK_MS + 1).await;
    }
}

#[tokio::test]
async fn a_failed_upload_keeps_its_blocks_for_a_later_state() {
    let site = Site::default();
    let mut values = [0; 60];
    let full_bytes = Site::default().upload(1, &values).await;
    let mut progress = UploadProgress::default();
    let client = site.client(135);
    let attempt = site.attempt(site.through(&client), 1, &values, &mut progress);
    assert!(client.until_stalled(attempt).await.is_none());
    assert_eq!(site.find("", "<59=0>").await.len(), 1);
    values[59] = 1;
    let resumed = site.attempt(site.store(), 2, &values, &mut progress).await.unwrap();
    assert!(resumed < full_bytes / 4, "{resumed} of {full_bytes}");
    assert_eq!(site.patrol(site.store()).await.unwrap().unpaired.count, 0);
    site.expire(2).await;
    site.assert_holds_only(2).await;
}

#[tokio::test]
async fn a_lost_index_root_or_marker_costs_no_later_checkpoint_and_leaks_nothing() {
    for part in ["/1-", "/2-", "/255-", "02/upload-"] {
        let site = Site::default();
        site.upload(1, &values(0, 0)).await;
        site.upload(2, &values(1, 0)).await;
        site.lose(part, "").await;
        site.expire(2).await;
        assert_eq!(site.find("", "<7=0>").await.len(), 1, "{part}");
        site.upload(3, &values(2, 0)).await;
        site.expire(3).await;
        assert_eq!(site.complete().await, [3], "{part}");
        site.upload(WEEK_MS + 1, &values(2, 0)).await;
        site.upload(WEEK_MS + 2, &values(2, 0)).await;
        site.expire(u64::MAX).await;
        site.assert_holds_only(WEEK_MS + 2).await;
    }
}

#[tokio::test]
async fn a_rule_that_expires_continuous_by_age_is_harmless_and_one_on_the_blocks_is_noticed() {
    let site = Site::default();
    let location = site.location(&site.client(UNLIMITED));
    site.upload(1, &values(0, 0)).await;
    site.upload(2, &values(1, 0)).await;
    site.lose(&site.store().snapshots().await.unwrap()[0].to_string(), "")
        .await;
    assert_eq!(site.complete().await, [2]);
    assert!(location.block_warnings().await.unwrap().is_empty());

    site.lose("anchors/", "").await;
    assert!(site.store().anchored_snapshots().await.unwrap().intact.is_empty());
    assert!(location.block_warnings().await.unwrap()[0].contains("has lost objects"));
    site.lose("", "<7=0>").await;
    site.upload(3, &values(1, 0)).await;
    assert_eq!(site.complete().await, [3]);

    site.lose("continuous/", "").await;
    assert!(location.block_warnings().await.unwrap()[0].contains("Delete it too"));
}

#[tokio::test]
async fn a_new_secret_epoch_or_recipient_shares_nothing_and_nodes_need_no_secret_key() {
    let mut site = Site::default();
    let (recipients, identities) = test_keys();
    site.upload(1, &values(0, 0)).await;
    site.secret = [1; 32];
    site.upload(2, &values(0, 0)).await;
    site.epoch = 2;
    site.upload(3, &values(0, 0)).await;
    assert_eq!(site.find("", "<7=0>").await.len(), 3);
    site.recipients = recipients;
    let full = site.upload(4, &values(0, 0)).await;
    assert!(site.upload(5, &values(1, 0)).await < full / 2);
    site.expire(5).await;
    assert!(site.find("", "<7=0>").await.is_empty());
    site.identities = identities;
    site.assert_holds_only(5).await;
}

#[tokio::test]
async fn retention_keeps_the_blocks_that_another_history_in_the_directory_shares() {
    let site = Site::default();
    let original = site.store().in_session(1).await.unwrap();
    site.upload_to(original.clone(), 1, &values(0, 0)).await.unwrap();
    let head = LogHead {
        end_ms: 1,
        ..LogHead::default()
    };
    original.link_session(2, &head).await.unwrap();
    let clone = site.store().in_session(2).await.unwrap();
    site.upload_to(original.clone(), 2, &values(1, 0)).await.unwrap();
    site.upload_to(clone, 3, &values(0, 1)).await.unwrap();
    assert_eq!(site.find("", "<0=0>").await.len(), 1);
    original.expire(2).await.unwrap();
    assert_eq!(site.complete().await, [2, 3]);
}
