//! Backup and restore of media between in-memory and directory stores, with injected failures.

use super::mirror::{FLUSH_TIMEOUT, SWEEP_DELAY, SWEEP_INTERVAL};
use super::tree::Tree;
use super::*;
use crate::backup::continuous::{Origin, OriginReason};
use crate::backup::{BackupStore, ClusterId, Identities, Recipients, is_encrypted, test_keys};
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::{FutureExt as _, ready};
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use media_store::Backup as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
    PutOptions, PutPayload, PutResult,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Their keys sort in another order than their directories' names do.
const KEYS: [&str; 5] = [
    "lot-1-a/x/w1.webp",
    "lot-1/gallery/list.json",
    "lot-1/x-y/w1.webp",
    "lot-1/x/w1.webp",
    "lot-10/x/0.ts",
];
const WEEK: Duration = Duration::from_secs(7 * 86_400);

#[derive(Clone, Copy, PartialEq, Default, Debug)]
enum Fault {
    #[default]
    None,
    Hang,
    /// Writes fail if their key contains this text.
    Reject(&'static str),
    DenyDeletes,
    /// Reads fail with `EIO` if their key contains this text.
    BadSector(&'static str),
}

/// An in-memory bucket that counts its reads and writes.
#[derive(Default, Debug)]
struct Bucket {
    objects: InMemory,
    fault: watch::Sender<Fault>,
    requests: AtomicU32,
    listings: AtomicU32,
}

impl std::fmt::Display for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Bucket")
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, to: &Path, payload: PutPayload, options: PutOptions) -> object_store::Result<PutResult> {
        self.requests.fetch_add(1, Relaxed);
        let mut faults = self.fault.subscribe();
        let fault = *faults.wait_for(|fault| *fault != Fault::Hang).await.unwrap();
        if matches!(fault, Fault::Reject(text) if to.as_ref().contains(text)) {
            let (store, source) = ("bucket", "rejected".into());
            return Err(object_store::Error::Generic { store, source });
        }
        self.objects.put_opts(to, payload, options).await
    }
    async fn put_multipart_opts(
        &self,
        to: &Path,
        options: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        self.objects.put_multipart_opts(to, options).await
    }
    async fn get_opts(&self, from: &Path, options: GetOptions) -> object_store::Result<GetResult> {
        self.requests.fetch_add(1, Relaxed);
        if matches!(*self.fault.borrow(), Fault::BadSector(text) if from.as_ref().contains(text)) {
            let source = Box::new(std::io::Error::from(rustix::io::Errno::IO));
            return Err(object_store::Error::Generic { store: "disk", source });
        }
        self.objects.get_opts(from, options).await
    }
    fn delete_stream(
        &self,
        paths: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        if *self.fault.borrow() == Fault::DenyDeletes {
            let deny = |path: object_store::Result<Path>| {
                let (path, source) = (path?.to_string(), "denied".into());
                Err(object_store::Error::PermissionDenied { path, source })
            };
            return paths.map(deny).boxed();
        }
        self.objects.delete_stream(paths)
    }
    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        self.listings.fetch_add(1, Relaxed);
        self.objects.list(prefix)
    }
    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> object_store::Result<ListResult> {
        self.objects.list_with_delimiter(prefix).await
    }
    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> object_store::Result<()> {
        self.objects.copy_opts(from, to, options).await
    }
}

fn tree(bucket: &Arc<Bucket>) -> Tree {
    Tree {
        store: bucket.clone(),
        root: "prefix".into(),
        is_bucket: true,
    }
}

fn copy_store(bucket: &Arc<Bucket>, recipients: Recipients) -> CopyStore {
    CopyStore::new(tree(bucket), Collection::Items, recipients)
}

fn live_store(bucket: &Arc<Bucket>) -> LiveStore {
    LiveStore {
        tree: tree(bucket).child("items"),
        is_shared: false,
        disk: None,
    }
}

fn directory_store(dir: &tempfile::TempDir, free_bytes: u64) -> LiveStore {
    let url = format!("file://{}", dir.path().display());
    LiveStore::open(&url, Collection::Items, false, free_bytes).unwrap()
}

/// Writes files whose content is their key.
async fn fill(live: &LiveStore, keys: &[&'static str]) {
    for key in keys {
        live.write(key, Bytes::from(*key)).await.unwrap();
    }
}

async fn keys(tree: &Tree) -> Vec<String> {
    let directories: Vec<_> = tree.list().try_collect().await.unwrap();
    let mut keys = Vec::new();
    for directory in directories {
        keys.extend(
            directory
                .files
                .iter()
                .map(|file| format!("{}/{}", directory.path, file.name)),
        );
    }
    keys
}

fn transfer<'a>(live: &'a LiveStore, copies: &'a CopyStore, dry_run: bool) -> Transfer<'a> {
    Transfer {
        live,
        copies,
        dry_run,
        on_progress: &|_| {},
    }
}

async fn restore(live: &LiveStore, copies: &CopyStore, identities: &Identities) -> TransferStats {
    let restored = transfer(live, copies, false)
        .restore(identities, &RestorePoint::default(), &|_| true)
        .await;
    restored.unwrap()
}

#[tokio::test]
async fn an_encrypted_backup_is_incremental_in_both_directions() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (old, new, bucket) = (directory_store(&old, 0), directory_store(&new, 0), Arc::default());
    let (recipients, identities) = test_keys();
    let copies = copy_store(&bucket, recipients);
    fill(&old, &KEYS).await;
    fill(&old, &["stray", "lost+found/x/y"]).await;
    assert_eq!(keys(&old.tree).await, KEYS);

    assert_eq!(transfer(&old, &copies, true).back_up().await.unwrap().copied, 5);
    assert!(copies.is_empty().await.unwrap());
    assert_eq!(transfer(&old, &copies, false).back_up().await.unwrap().copied, 5);
    for key in keys(&copies.tree).await {
        assert!(is_encrypted(&copies.tree.read(&key).await.unwrap().unwrap()), "{key}");
    }
    bucket.requests.store(0, Relaxed);
    assert_eq!(transfer(&old, &copies, false).back_up().await.unwrap().unchanged, 5);
    let preview = transfer(&new, &copies, true)
        .restore(&identities, &RestorePoint::default(), &|_| true)
        .await;
    assert_eq!((preview.unwrap().copied, bucket.requests.load(Relaxed)), (5, 0));

    let without_key = restore(&new, &copies, &Identities::default()).await;
    assert_eq!((without_key.copied, without_key.unreadable), (0, 5));
    assert!(without_key.first_unreadable.unwrap().contains("[backup_key]"));
    fill(&new, &KEYS[3..]).await;
    let restored = restore(&new, &copies, &identities).await;
    assert_eq!((restored.copied, restored.unchanged), (3, 2));
    for key in KEYS {
        assert_eq!(new.read(key).await.unwrap().unwrap(), key);
    }
}

#[tokio::test]
async fn one_failing_file_does_not_block_the_others_and_the_next_run_resumes() {
    let (live, bucket) = (live_store(&Arc::default()), Arc::<Bucket>::default());
    let copies = copy_store(&bucket, Recipients::default());
    fill(&live, &KEYS).await;
    bucket.fault.send_replace(Fault::Reject("lot-1-a/"));
    let error = transfer(&live, &copies, false).back_up().await.unwrap_err();
    assert!(format!("{error:#}").contains(KEYS[0]), "{error:#}");
    bucket.fault.send_replace(Fault::None);
    let resumed = transfer(&live, &copies, false).back_up().await.unwrap();
    assert_eq!((resumed.copied, resumed.unchanged), (1, 4));

    let dir = tempfile::tempdir().unwrap();
    let (full, identities) = (directory_store(&dir, u64::MAX), Identities::default());
    let error = transfer(&full, &copies, false)
        .restore(&identities, &RestorePoint::default(), &|_| true)
        .await;
    assert!(format!("{:#}", error.unwrap_err()).contains("bytes free"));
}

#[tokio::test]
async fn a_corrupt_truncated_misplaced_or_unreadable_copy_costs_only_its_file() {
    let (old, new) = (live_store(&Arc::default()), live_store(&Arc::default()));
    let bucket = Arc::default();
    let copies = copy_store(&bucket, Recipients::default());
    fill(&old, &KEYS).await;
    transfer(&old, &copies, false).back_up().await.unwrap();
    let stored = keys(&copies.tree).await;
    let intact = copies.tree.read(&stored[4]).await.unwrap().unwrap();
    let flipped = [&[!intact[0]][..], &intact[1..]].concat().into();
    for (index, bytes) in [(0, Bytes::new()), (2, intact), (4, flipped)] {
        copies.tree.write(&stored[index], bytes).await.unwrap();
    }
    bucket.fault.send_replace(Fault::BadSector(KEYS[3]));
    let restored = restore(&new, &copies, &Identities::default()).await;
    assert_eq!((restored.copied, restored.unreadable), (1, 4));
    assert_eq!(keys(&new.tree).await, [KEYS[1]]);
}

struct Cluster(u64);

impl ClusterView for Cluster {
    fn cluster_id(&self) -> u64 {
        self.0
    }
    fn sweeps_shared_stores(&self) -> bool {
        true
    }
}

/// A node's media store with a running mirror.
struct Node {
    store: media_store::MediaStore,
    mirror: Arc<Mirror>,
    _task: JoinSet<()>,
}

impl Node {
    /// Returns after the first sweep.
    async fn start(disk: &Arc<Bucket>, backup: &Arc<Bucket>, cluster: u64, retention: Duration) -> Node {
        // Retention is measured in wall time, which the paused clock does not advance.
        std::thread::sleep(Duration::from_millis(2));
        let (mirror, mut task) = (Arc::new(Mirror::new(live_store(disk))), JoinSet::new());
        let (running, backup) = (mirror.clone(), backup.clone());
        let open = move || ready(Ok(copy_store(&backup, Recipients::default()))).boxed();
        task.spawn(async move { running.run(open, retention, &Cluster(cluster)).await });
        sleep(Duration::from_secs(1)).await;
        Node {
            store: media_store::MediaStore::new(disk.clone(), "prefix".into(), None, false).with_backup(mirror.clone()),
            mirror,
            _task: task,
        }
    }

    /// Stores a photo, and returns how long its processing waited for the backup.
    async fn add_photo(&self, id: &str) -> Duration {
        let start = Instant::now();
        self.store.put("lot", id, "w1.webp", "photo".into()).await.unwrap();
        self.mirror.flush(&format!("lot/{id}")).await;
        start.elapsed()
    }
}

async fn backed_up(backup: &Arc<Bucket>) -> Vec<String> {
    keys(&tree(backup).child("media")).await
}

#[tokio::test(start_paused = true)]
async fn an_upload_waits_for_its_copy_unless_the_backup_store_is_failing() {
    for (fault, first_wait) in [(Fault::Hang, FLUSH_TIMEOUT), (Fault::Reject(""), Duration::ZERO)] {
        let backup = Arc::<Bucket>::default();
        let node = Node::start(&Arc::default(), &backup, 1, WEEK).await;
        node.add_photo("a").await;
        assert_eq!(backed_up(&backup).await, ["lot/a/w1.webp.5.plain"]);
        assert_eq!(node.mirror.status(), MirrorStatus::default());

        backup.fault.send_replace(fault);
        assert_eq!(node.add_photo("b").await, first_wait, "{fault:?}");
        assert_eq!(node.add_photo("c").await, Duration::ZERO, "{fault:?}");
        let status = node.mirror.status();
        assert!(status.oldest_ms.is_some() && status.is_failing == (fault != Fault::Hang));

        backup.fault.send_replace(Fault::None);
        sleep(SWEEP_DELAY).await;
        node.add_photo("d").await;
        assert_eq!(backed_up(&backup).await.len(), 4, "{fault:?}");
        let status = node.mirror.status();
        assert_eq!((status.oldest_ms, status.is_failing), (None, false));
    }
}

#[tokio::test(start_paused = true)]
async fn sweeps_copy_what_the_queue_missed() {
    let (disk, backup) = (Arc::default(), Arc::<Bucket>::default());
    fill(&live_store(&disk), &["lot/before-the-start/w1.webp"]).await;
    let node = Node::start(&disk, &backup, 1, WEEK).await;
    assert_eq!(backed_up(&backup).await.len(), 1);
    fill(&live_store(&disk), &["lot/by-another-node/w1.webp"]).await;
    sleep(SWEEP_INTERVAL).await;
    assert_eq!(backed_up(&backup).await.len(), 2);

    backup.fault.send_replace(Fault::Hang);
    for n in 0..queue::CAPACITY {
        node.mirror.stored("lot/deleted-meanwhile", &format!("{n}.ts"));
    }
    node.add_photo("overflow").await;
    backup.fault.send_replace(Fault::None);
    sleep(2 * SWEEP_DELAY).await;
    assert_eq!(backed_up(&backup).await.len(), 3);
    assert_eq!(node.mirror.status().oldest_ms, None);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_photo_leaves_the_backup_after_the_retention_period_and_nothing_else_does() {
    let (disk, backup) = (Arc::default(), Arc::<Bucket>::default());
    let marker = "continuous/0000000000000001/log";
    tree(&backup).write(marker, Bytes::new()).await.unwrap();
    let node = Node::start(&disk, &backup, 1, WEEK).await;
    for id in ["deleted", "kept"] {
        node.add_photo(id).await;
    }
    // The deletion outlasts an outage and a restart.
    backup.fault.send_replace(Fault::Reject(""));
    node.store.delete_media("lot", "deleted").await.unwrap();
    drop(node);
    backup.fault.send_replace(Fault::None);
    drop(Node::start(&disk, &backup, 1, WEEK).await);
    let all = backed_up(&backup).await;
    assert!(all.len() == 3 && all[0].starts_with("lot/deleted/deleted."), "{all:?}");
    assert_eq!(live_store(&disk).deletions().count().await, 0);

    for new_cluster in [0, 2] {
        drop(Node::start(&Arc::default(), &backup, new_cluster, Duration::ZERO).await);
        assert_eq!(backed_up(&backup).await, all);
    }
    // A snapshot from before the deletion still lists the photo, whatever the clock says.
    let snapshot = "continuous/0000000000000001/snapshots/0/shard-0001/1-1/manifest.json";
    tree(&backup).write(snapshot, Bytes::new()).await.unwrap();
    drop(Node::start(&disk, &backup, 1, Duration::ZERO).await);
    assert_eq!(backed_up(&backup).await, all);
    tree(&backup).delete(snapshot).await.unwrap();

    backup.fault.send_replace(Fault::DenyDeletes);
    let status = Node::start(&disk, &backup, 1, Duration::ZERO).await.mirror.status();
    assert_eq!((status, backed_up(&backup).await), (MirrorStatus::default(), all));
    backup.fault.send_replace(Fault::None);
    // A node of the same cluster, even with an empty disk.
    drop(Node::start(&Arc::default(), &backup, 1, Duration::ZERO).await);
    assert_eq!(backed_up(&backup).await, ["lot/kept/w1.webp.5.plain"]);
}

/// Restores the latest moment of a cluster to a new disk.
async fn restored_disk(backup: &Arc<Bucket>, cluster: u64) -> Arc<Bucket> {
    let (disk, copies) = (Arc::default(), copy_store(backup, Recipients::default()));
    let point = RestorePoint {
        lineage: copies.lineage(ClusterId(cluster), u64::MAX).await.unwrap(),
        hands_on_deletions: true,
    };
    let (live, identities) = (live_store(&disk), Identities::default());
    let restored = transfer(&live, &copies, false).restore(&identities, &point, &|_| true);
    restored.await.unwrap();
    disk
}

#[tokio::test(start_paused = true)]
async fn a_copy_inherits_the_deletions_of_its_source_but_not_the_reverse() {
    let backup = Arc::<Bucket>::default();
    let source = Node::start(&Arc::default(), &backup, 1, WEEK).await;
    for id in ["a", "b", "c"] {
        source.add_photo(id).await;
    }
    source.store.delete_media("lot", "a").await.unwrap();
    sleep(SWEEP_DELAY).await;
    let copy = Node::start(&restored_disk(&backup, 1).await, &backup, 2, WEEK).await;
    copy.store.delete_media("lot", "b").await.unwrap();
    sleep(SWEEP_DELAY).await;

    let files = async |cluster| keys(&live_store(&restored_disk(&backup, cluster).await).tree).await;
    for moment in ["before the next sweeps", "after them"] {
        assert_eq!(files(1).await, ["lot/b/w1.webp", "lot/c/w1.webp"], "{moment}");
        assert_eq!(files(2).await, ["lot/c/w1.webp"], "{moment}");
        sleep(SWEEP_INTERVAL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_larger_store_is_swept_less_often() {
    let (disk, backup) = (Arc::default(), Arc::<Bucket>::default());
    for n in 0..3_000 {
        let key = format!("lot/video/{n}.ts");
        live_store(&disk).write(&key, Bytes::new()).await.unwrap();
    }
    let _node = Node::start(&disk, &backup, 1, WEEK).await;
    backup.listings.store(0, Relaxed);
    sleep(6 * SWEEP_INTERVAL).await;
    assert_eq!(backup.listings.load(Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn a_mirror_that_is_run_again_finishes_the_copies_that_were_cancelled() {
    let backup = Arc::<Bucket>::default();
    let node = Node::start(&Arc::default(), &backup, 1, WEEK).await;
    backup.fault.send_replace(Fault::Hang);
    node.add_photo("a").await;
    let mirror = node.mirror.clone();
    drop(node);
    backup.fault.send_replace(Fault::None);
    let open = || ready(Ok(copy_store(&backup, Recipients::default()))).boxed();
    let _ = tokio::time::timeout(SWEEP_DELAY, mirror.run(open, WEEK, &Cluster(1))).await;
    assert_eq!((mirror.status().oldest_ms, backed_up(&backup).await.len()), (None, 1));
}

#[tokio::test]
async fn a_new_history_finds_its_parents_files_and_obeys_no_tombstone_of_another_branch() {
    let (live, backup) = (live_store(&Arc::default()), Arc::<Bucket>::default());
    let (copies, now_ms) = (copy_store(&backup, Recipients::default()), crate::wall_clock::wall_ms());
    let files = ["lot/early/w1.webp", "lot/late/w1.webp", "lot/never/w1.webp"];
    fill(&live, &files).await;
    transfer(&live, &copies, false).back_up().await.unwrap();
    copies.put_tombstone("lot/early", now_ms + 100_000, 1).await.unwrap();
    copies.put_tombstone("lot/late", now_ms + 300_000, 1).await.unwrap();
    let child = BackupStore::new(backup.clone(), "prefix".into()).continuous(ClusterId(2));
    for (reason, expected) in [
        (OriginReason::Clock, &files[1..]),
        (OriginReason::Diverged, &files[..]),
        (OriginReason::SecondWriter, &files[..]),
    ] {
        let origin = Origin {
            parent: ClusterId(1),
            parent_session: 1,
            parent_end_ms: now_ms + 200_000,
            reason,
        };
        child.put_origin(origin).await.unwrap();
        assert_eq!(keys(&live_store(&restored_disk(&backup, 2).await).tree).await, expected);
    }
}
