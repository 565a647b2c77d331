//! The backup task on real single-node clusters whose disks are copied and rolled back.

mod bucket;
mod checkpoints;
mod patrol;
mod rollback;
mod upgrade;

use super::context::{BackupContext, BackupSettings};
use super::schedule::Schedule;
use auction::{Action, Actor, Command, Currency, Definition, Id, Reply, Rights, Terms};
use bucket::Bucket;
use futures_util::TryStreamExt as _;
use object_store::{ObjectStore as _, ObjectStoreExt as _, path::Path};
use placement::{Node, NodeId, ShardId};
use raft_store::{Host, Options};
use rushroom_storage::backup::continuous::{ClusterSurvey, LogReader, OriginReason};
use rushroom_storage::backup::{BackupStatus, BackupStore, COPIES, first_copy, second_copy};
use std::sync::{Arc, atomic::Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

const SHARD: ShardId = ShardId(1);
const INTERVAL: Duration = Duration::from_millis(25);

async fn wait_until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        sleep(INTERVAL).await;
    }
}

/// A bucket, and the disks of the nodes that use it.
struct Site {
    dir: tempfile::TempDir,
    bucket: Arc<Bucket>,
    schedule: Schedule,
    cluster_version: u32,
}

struct RunningNode {
    host: Host,
    status: watch::Receiver<BackupStatus>,
    task: JoinHandle<()>,
}

impl Site {
    fn new() -> Site {
        Site {
            dir: tempfile::tempdir().unwrap(),
            bucket: Arc::default(),
            schedule: Schedule {
                interval: INTERVAL,
                snapshot_interval_ms: 21_600_000,
                retention_ms: 604_800_000,
            },
            cluster_version: Options::default().initial_cluster_version,
        }
    }

    async fn open(&self, disk: &str) -> Host {
        let member = Node {
            id: NodeId(1),
            zone: "a".into(),
            region: "here".into(),
            weight: 1,
            grpc: "127.0.0.1:1".into(),
            http: String::new(),
            trunk: String::new(),
        };
        let mut options = Options {
            dir: self.dir.path().join(disk),
            shards: 1,
            initial_cluster_version: self.cluster_version,
            initial_members: vec![member],
            starts_unverified: true,
            ..Options::default()
        };
        (options.wal.segment_bytes, options.wal.preallocate) = (1 << 20, false);
        Host::open(options).await.unwrap()
    }

    fn context(&self, host: Host) -> (BackupContext, watch::Receiver<BackupStatus>) {
        let settings = BackupSettings {
            url: "s3://bucket".into(),
            schedule: self.schedule,
            is_encrypted: false,
            min_free_bytes: 0,
            secret: watch::channel(Some([7; 32])).1,
        };
        BackupContext::new(host, settings)
    }

    fn spawn_backup(&self, host: Host) -> RunningNode {
        let (backup, status) = self.context(host.clone());
        let store = BackupStore::new(self.bucket.clone(), Path::default());
        let task = tokio::spawn(async move { Box::pin(super::session::run_forever(&backup, &store)).await });
        RunningNode { host, status, task }
    }

    async fn back_up(&self, host: Host) -> RunningNode {
        let node = self.spawn_backup(host);
        node.wait_until_backed_up().await;
        node
    }

    async fn start(&self, disk: &str) -> RunningNode {
        self.back_up(self.open(disk).await).await
    }

    fn copy_disk(&self, from: &str, to: &str) {
        let mut copy = std::process::Command::new("cp");
        assert!(
            copy.args(["-a", from, to])
                .current_dir(self.dir.path())
                .status()
                .unwrap()
                .success()
        );
    }

    async fn objects(&self, suffix: &str) -> Vec<Path> {
        let paths = self.bucket.objects.list(None).map_ok(|object| object.location);
        let mut paths: Vec<Path> = paths.try_collect().await.unwrap();
        paths.retain(|path| path.as_ref().ends_with(suffix));
        paths
    }

    /// The objects whose names have this suffix, and their second copies.
    async fn copies(&self, suffix: &str) -> Vec<Path> {
        let mut paths = self.objects("").await;
        paths.retain(|path| first_copy(path.clone()).as_ref().ends_with(suffix));
        paths
    }

    async fn blocks(&self) -> Vec<Path> {
        let mut paths = self.objects("").await;
        paths.retain(|path| path.as_ref().starts_with("blocks/"));
        paths
    }

    async fn histories(&self) -> Vec<ClusterSurvey> {
        let store = BackupStore::new(self.bucket.objects.clone(), Path::default());
        store.survey_continuous().await.unwrap()
    }

    /// Verifies and restores each history that no other continues. Returns the auctions of each.
    async fn restore_all(&self) -> Vec<String> {
        let mut restored = Vec::new();
        for history in self
            .histories()
            .await
            .iter()
            .filter(|history| history.continued_by.is_none())
        {
            assert_eq!(history.verify(None).await.unwrap().problems, [""; 0]);
            let at_ms = history.windows.last().unwrap().until_ms;
            let mut reader = LogReader::open(history.store.clone()).await.unwrap();
            reader.prepare(&[SHARD], at_ms).await.unwrap();
            let state = reader.state_at(SHARD, at_ms).await.unwrap().state;
            let mut ids: Vec<String> = state.shard.views().map(|view| view.id.to_string()).collect();
            ids.sort();
            restored.push(ids.join(" "));
        }
        restored.sort();
        restored
    }
}

async fn create_auction(host: &Host, name: &str) {
    let id = |text| Id::parse(text).unwrap();
    let definition = Definition {
        seller: id("seller"),
        title: "a bowl".into(),
        description: String::new(),
        relist_of: None,
        terms: Terms {
            increments: vec![(0, 100)],
            ..Terms::new(Currency::parse("KRW").unwrap(), 1_000, 3_600_000)
        },
    };
    let command = Command {
        auction: id(name),
        actor: Actor {
            id: id("seller"),
            rights: Rights::MEMBER.and(Rights::SELLER),
        },
        id: Some(id("create")),
        first_sent: None,
        action: Action::Create(Box::new(definition)),
    };
    let is_created = async || {
        let epoch = host.map().borrow().epoch;
        matches!(host.submit(SHARD, epoch, command.clone()).await, Reply::Verdict(verdict) if verdict.outcome.is_ok())
    };
    wait_until("an auction", is_created).await;
}

impl RunningNode {
    async fn wait_until_backed_up(&self) {
        let now_ms = self.host.timestamp_us() / 1_000;
        wait_until("the backup", async || {
            self.status.borrow().restorable_until_ms > Some(now_ms)
        })
        .await;
    }

    async fn write(&self, name: &str) {
        create_auction(&self.host, name).await;
        self.wait_until_backed_up().await;
    }

    fn reason(&self) -> Option<OriginReason> {
        self.status.borrow().origin.map(|origin| origin.reason)
    }

    /// Stops only the backup task, as if the store were unreachable. The node stays in its session.
    async fn disconnect(self) -> Host {
        self.task.abort();
        assert!(self.task.await.unwrap_err().is_cancelled());
        self.host
    }

    async fn stop(self) {
        self.disconnect().await.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarts_continue_one_history_without_new_snapshots() {
    let site = Site::new();
    for name in ["a", "b", "c"] {
        let node = site.start("disk").await;
        node.write(name).await;
        node.stop().await;
    }
    assert_eq!(site.restore_all().await, ["a b c"]);
    assert_eq!(site.objects("manifest.json").await.len(), 1);
}

/// The disk is copied within a session, so only the logs can show the rollback.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_is_behind_the_store_or_has_overtaken_it_starts_a_new_history() {
    for (unsaved, expected) in [("", "a z"), ("m n o p q r s t u v", "a m n o p q r s t u v z")] {
        let site = Site::new();
        let node = site.start("disk").await;
        node.write("a").await;
        site.copy_disk("disk", "snapshot");
        for name in ["b", "c", "d", "e", "f"] {
            create_auction(&node.host, name).await;
        }
        node.wait_until_backed_up().await;
        node.stop().await;

        let host = site.open("snapshot").await;
        for name in unsaved.split_whitespace() {
            create_auction(&host, name).await;
        }
        let node = site.back_up(host).await;
        node.write("z").await;
        assert_eq!(node.reason(), Some(OriginReason::Diverged));
        node.stop().await;
        assert_eq!(site.restore_all().await, ["a b c d e f", expected]);
    }
}

/// The clone's log equals the stored one, so it cannot tell that it is not a restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clone_of_an_idle_node_is_kept_apart_before_and_after_either_notices() {
    let mut site = Site::new();
    let original = site.start("disk").await;
    original.write("a").await;
    let original = original.disconnect().await;
    site.copy_disk("disk", "clone");
    let clone = site.start("clone").await;
    clone.write("clone").await;
    assert_eq!(clone.reason(), None);
    let clone = clone.disconnect().await;
    create_auction(&original, "original").await;
    // The first audit is 15 s away.
    site.schedule.interval = Duration::from_millis(500);
    let original = site.back_up(original).await.disconnect().await;
    assert_eq!(site.restore_all().await, ["a clone", "a original"]);

    site.schedule.interval = INTERVAL;
    let (original, clone) = tokio::join!(site.back_up(original), site.back_up(clone));
    let has_left = |node: &RunningNode| node.reason() == Some(OriginReason::SecondWriter);
    wait_until("a new history", async || has_left(&original) || has_left(&clone)).await;
    original.write("x").await;
    clone.write("y").await;
    // Any further move follows within an audit.
    sleep(site.schedule.audit_period() * 2).await;
    for node in [original, clone] {
        node.wait_until_backed_up().await;
        node.stop().await;
    }
    assert_eq!(site.restore_all().await, ["a clone y", "a original x"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_disk_does_not_speak_for_the_history_of_its_source() {
    let site = Site::new();
    site.start("disk").await.stop().await;
    site.copy_disk("disk", "clone");
    let source = site.start("disk").await;
    source.write("a").await;
    let history = source.host.joined_backup_history().unwrap();

    let clone = site.open("clone").await;
    wait_until("the copied map", async || clone.backup_session().cluster == history).await;
    assert_eq!(clone.joined_backup_history(), None);
    let clone = site.back_up(clone).await;
    assert_ne!(clone.host.joined_backup_history().unwrap(), history);
    clone.stop().await;
    source.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_objects_are_noticed_and_replaced() {
    let site = Site::new();
    let node = site.start("disk").await;
    node.write("a").await;
    let part = site.objects("part-00000").await.remove(0);
    for copy in [second_copy(&part), part] {
        site.bucket.objects.delete(&copy).await.unwrap();
    }
    wait_until("a new snapshot", async || {
        site.objects("manifest.json").await.len() == 2
    })
    .await;

    node.write("b").await;
    for segment in site.objects(".seg").await {
        site.bucket.objects.delete(&segment).await.unwrap();
    }
    wait_until("a new history", async || node.reason() == Some(OriginReason::Damaged)).await;
    node.wait_until_backed_up().await;
    node.stop().await;
    assert_eq!(site.restore_all().await, ["a b"]);
}

/// In 30 intervals, a single node of release 0.3.0 makes 30 uploads and at least 3 listings, apart from its deletes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_node_makes_at_most_a_fifth_of_the_requests_of_release_0_3_0_for_each_copy() {
    let site = Site::new();
    let node = site.start("disk").await;
    node.write("a").await;
    node.wait_until_backed_up().await;
    let billed = || site.bucket.requests.load(SeqCst) - site.bucket.reads.load(SeqCst) * 11 / 12;
    let (started, before) = (Instant::now(), billed());
    sleep(INTERVAL * 300).await;
    let requests = billed() - before;
    let released = (started.elapsed().as_millis() / INTERVAL.as_millis()) as u64 * 33 / 30;
    eprintln!("{requests} requests, against {released}");
    assert!(requests > 0 && requests * 5 <= released * COPIES);
    node.wait_until_backed_up().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_stops_at_the_first_denied_delete_and_the_backup_stays_healthy() {
    let mut site = Site::new();
    (site.schedule.snapshot_interval_ms, site.schedule.retention_ms) = (200, 200);
    site.bucket.denies_deletes.store(true, SeqCst);
    let node = site.start("disk").await;
    wait_until("many retention periods", async || {
        site.objects("manifest.json").await.len() > 12
    })
    .await;
    node.write("a").await;
    assert_eq!(site.bucket.deletes.load(SeqCst), 2, "one probe, and one by retention");
    assert!(site.blocks().await.is_empty(), "only age can expire this backup");
    assert_eq!(node.status.borrow().error, None);
    node.stop().await;
    assert_eq!(site.restore_all().await, ["a"]);
}
