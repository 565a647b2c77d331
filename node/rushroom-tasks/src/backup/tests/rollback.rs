//! What a node does with its jobs, its map and its shard when the backup shows a rollback, or shows none.

use super::{SHARD, Site, create_auction, wait_until};
use crate::backup::session::check_origin;
use auction::Id;
use futures_util::StreamExt as _;
use marketplace::outbox::RESTORE_KIND;
use object_store::{ObjectStoreExt as _, PutPayload, path::Path};
use placement::RunState;
use raft_store::{Continuity, Host};
use rushroom_storage::backup::ClusterId;
use rushroom_storage::backup::continuous::{Origin, OriginReason};
use std::time::Duration;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The run state at the moment when the node stops holding its jobs for the check.
async fn verified_state(host: &Host) -> RunState {
    assert!(host.is_unverified());
    timeout(TIMEOUT, host.rule_out_rollback()).await.unwrap();
    host.map().borrow().run_state.clone()
}

/// Leaves a disk `snapshot` that has auction `a`, and lacks `b`. Returns the history that has both.
async fn lose_a_write(site: &Site) -> u64 {
    let node = site.start("disk").await;
    node.write("a").await;
    site.copy_disk("disk", "snapshot");
    node.write("b").await;
    let history = node.host.backup_session().cluster;
    node.stop().await;
    history
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_releases_the_jobs_and_records_nothing() {
    let site = Site::new();
    for name in ["a", "b"] {
        let node = site.start("disk").await;
        assert_eq!(verified_state(&node.host).await, RunState::default());
        node.write(name).await;
        assert!(node.host.led_records(RESTORE_KIND).is_empty());
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_pauses_before_the_jobs_are_released_and_is_recorded_once() {
    let site = Site::new();
    let paused = RunState {
        is_paused: true,
        newer_history: Some(lose_a_write(&site).await),
        ..RunState::default()
    };
    let host = site.open("snapshot").await;
    host.enable_log_backup(0);
    create_auction(&host, "c").await;
    let feed = host.subscribe(SHARD, &Id::parse("a").unwrap(), None).await.unwrap();
    let (state, node) = tokio::join!(verified_state(&host), site.back_up(host.clone()));
    assert_eq!(state, paused);
    timeout(TIMEOUT, feed.count()).await.expect("the old epoch's feed ends");
    let rollback = host.map().borrow().rollback.unwrap();
    assert_eq!(host.backup(SHARD).await.unwrap().0.epoch, rollback.epoch);
    drop(host);
    node.stop().await;

    let node = site.start("snapshot").await;
    assert_eq!(verified_state(&node.host).await, paused);
    wait_until("one record", async || node.host.led_records(RESTORE_KIND).len() == 1).await;
    assert_eq!(node.host.map().borrow().rollback, Some(rollback));
    node.stop().await;
    assert_eq!(site.restore_all().await, ["a b", "a c"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_a_log_that_overtakes_the_store_nor_a_restart_nor_a_clock_step_hides_a_rollback() {
    let site = Site::new();
    let node = site.start("disk").await;
    node.write("a").await;
    site.copy_disk("disk", "snapshot");
    for number in 0..20 {
        create_auction(&node.host, &format!("lost-{number}")).await;
    }
    node.wait_until_backed_up().await;
    let session = node.host.backup_session();
    let mut stored = node.host.backup_positions();
    node.stop().await;
    // There is no hash to compare, as after compaction.
    stored.get_mut(&SHARD).unwrap().last_hash = 0;
    let clock_step = Origin {
        parent: ClusterId(session.cluster),
        parent_session: session.id,
        parent_end_ms: 0,
        reason: OriginReason::Clock,
    };

    for (disk, continuity, reason) in [
        ("disk", Continuity::Continues, OriginReason::Clock),
        ("snapshot", Continuity::Diverged, OriginReason::Diverged),
    ] {
        let host = site.open(disk).await;
        for number in 0..stored[&SHARD].end_index {
            create_auction(&host, &format!("new-{number}")).await;
        }
        host.shutdown().await;
        drop(host);
        let host = site.open(disk).await;
        create_auction(&host, "last").await;
        wait_until("the session", async || host.backup_session() == session).await;
        assert_eq!(host.compare_with_backup(&stored).await, continuity);
        assert_eq!(check_origin(&host, clock_step, &stored).await.reason, reason);
        host.shutdown().await;
    }
}

/// The segments of a write that the store has yet to complete.
struct LateUpload(Vec<(Path, PutPayload)>);

impl LateUpload {
    /// Leaves a disk `disk` that has the auctions `a` and `late`, and a disk `snapshot` that has only `a`.
    async fn begin(site: &Site) -> LateUpload {
        let node = site.start("disk").await;
        node.write("a").await;
        let host = node.disconnect().await;
        site.copy_disk("disk", "snapshot");
        let stored = site.copies(".seg").await;
        create_auction(&host, "late").await;
        site.back_up(host).await.stop().await;
        let mut late = Vec::new();
        for path in site.copies(".seg").await {
            if !stored.contains(&path) {
                let objects = &site.bucket.objects;
                let bytes = objects.get(&path).await.unwrap().bytes().await.unwrap();
                objects.delete(&path).await.unwrap();
                late.push((path, bytes.into()));
            }
        }
        LateUpload(late)
    }

    async fn complete(self, site: &Site) {
        for (path, bytes) in self.0 {
            site.bucket.objects.put(&path, bytes).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_upload_pauses_a_restarted_cluster_only_if_that_lacks_its_writes() {
    for (disk, is_rolled_back) in [("disk", false), ("snapshot", true)] {
        let site = Site::new();
        let late = LateUpload::begin(&site).await;
        let node = site.start(disk).await;
        node.write("b").await;
        assert_eq!(verified_state(&node.host).await, RunState::default());
        node.stop().await;
        late.complete(&site).await;

        let node = site.start(disk).await;
        assert_eq!(verified_state(&node.host).await.is_paused, is_rolled_back, "{disk}");
        node.write("c").await;
        node.stop().await;
        let expected = if is_rolled_back { "a b c" } else { "a b c late" };
        assert!(site.restore_all().await.contains(&expected.to_owned()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_upload_pauses_a_running_cluster_only_if_that_lacks_its_writes() {
    for (disk, reason) in [
        ("disk", OriginReason::SecondWriter),
        ("snapshot", OriginReason::Diverged),
    ] {
        let mut site = Site::new();
        let late = LateUpload::begin(&site).await;
        // The first audit looks 6 s back.
        site.schedule.interval = Duration::from_millis(200);
        let node = site.start(disk).await;
        late.complete(&site).await;
        wait_until("a new history", async || node.reason().is_some()).await;
        assert_eq!(node.reason(), Some(reason));
        let is_paused = node.host.map().borrow().run_state.is_paused;
        assert_eq!(is_paused, reason == OriginReason::Diverged);
        node.stop().await;
    }
}

/// The source's segments are in a session that the clone continues, as a late upload is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_clone_whose_source_still_writes_is_paused() {
    let mut site = Site::new();
    let source = site.start("disk").await;
    source.write("a").await;
    let source = source.disconnect().await;
    site.copy_disk("disk", "clone");
    site.start("clone").await.stop().await;
    // The source's first audit is 15 s away.
    site.schedule.interval = Duration::from_millis(500);
    site.back_up(source).await.stop().await;
    let clone = site.start("clone").await;
    assert!(verified_state(&clone.host).await.is_paused);
    clone.stop().await;
}
