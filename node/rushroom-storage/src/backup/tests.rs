//! Tests with a real backup in a temporary directory. Every truncated, modified, swapped, deleted or unwritten object
//! must be detected.

#![allow(clippy::semicolon_if_nothing_returned)]

use super::manifest::sha256;
use super::{BackupError, BackupManifest, BackupStore};
use async_trait::async_trait;
use auction::{Action, Actor, Command, Currency, Definition, Id, Reply, Rights, Terms};
use futures_util::stream::BoxStream;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
    PutOptions, PutPayload, PutResult,
};
use placement::{Node, NodeId, ShardId};
use raft_store::{BackupFile, Host, Options, VerifiedBackup};
use std::path::{Path as File, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const SHARD: ShardId = ShardId(1);
/// A small part size, so that the backup has several parts.
const PART: usize = 256;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

async fn submit(host: &Host, who: &str, key: &str, action: Action) {
    let rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);
    let command = Command {
        auction: id("bowl"),
        actor: Actor { id: id(who), rights },
        id: Some(id(key)),
        first_sent: None,
        action,
    };
    let end = tokio::time::Instant::now() + Duration::from_secs(30);
    loop {
        let epoch = host.map().borrow().epoch;
        match host.submit(SHARD, epoch, command.clone()).await {
            Reply::Verdict(verdict) => return assert_eq!(verdict.outcome, Ok(()), "{key}"),
            other => assert!(tokio::time::Instant::now() < end, "{key}: {other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A single node whose one shard has a live auction.
pub(super) async fn host_with_auction(dir: &File) -> Host {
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
        dir: dir.join("raft"),
        shards: 1,
        initial_members: vec![member],
        ..Options::default()
    };
    (options.wal.segment_bytes, options.wal.preallocate) = (1 << 20, false);
    let host = Host::open(options).await.unwrap();
    let terms = Terms {
        increments: vec![(0, 100)],
        guests: true,
        ..Terms::new(Currency::parse("KRW").unwrap(), 1_000, 3_600_000)
    };
    let definition = Definition {
        seller: id("seller"),
        title: "a bowl".into(),
        description: String::new(),
        relist_of: None,
        terms,
    };
    submit(&host, "seller", "create", Action::Create(Box::new(definition))).await;
    submit(&host, "seller", "start", Action::Start { schedule_version: None }).await;
    host
}

pub(super) async fn bid(host: &Host, n: u64) {
    let (who, amount) = (["ann", "bob"][n as usize % 2], 1_000 + 100 * n);
    submit(host, who, &format!("bid-{n}"), Action::Bid { amount }).await;
}

/// A backup of a shard with one auction and twelve bids.
async fn image() -> (VerifiedBackup, BackupFile) {
    let dir = tempfile::tempdir().unwrap();
    let host = host_with_auction(dir.path()).await;
    for n in 0..12 {
        bid(&host, n).await;
    }
    let image = host.backup(SHARD).await.unwrap();
    host.shutdown().await;
    image
}

/// A store in a temporary directory that holds one backup.
struct StoredBackup {
    dir: tempfile::TempDir,
    store: BackupStore,
    name: String,
    manifest: BackupManifest,
}

impl StoredBackup {
    async fn new(image: &(VerifiedBackup, BackupFile)) -> StoredBackup {
        let dir = tempfile::tempdir().unwrap();
        let mut store = BackupStore::open(&format!("file://{}", dir.path().display())).unwrap();
        store.part_bytes = PART;
        let (name, manifest) = store.put(1, 1, &image.0, &image.1, 1_700_000_000_000).await.unwrap();
        StoredBackup {
            dir,
            store,
            name,
            manifest,
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(&self.name).join(name)
    }

    /// Leaves the backup as release 0.5.0 writes it.
    fn without_second_copies(self) -> StoredBackup {
        let parts = self.manifest.parts.iter().map(|part| part.name.as_str());
        for name in parts.chain(["manifest.json"]) {
            std::fs::remove_file(self.file(&format!("copy.{name}.2"))).unwrap();
        }
        self
    }

    async fn error_code(&self) -> String {
        match self.store.read(&self.name).await {
            Ok(_) => "valid".into(),
            Err(error) => error.to_string().split(']').next().unwrap()[1..].to_owned(),
        }
    }
}

fn contents(backup: &BackupFile) -> Vec<u8> {
    let mut bytes = Vec::new();
    std::io::copy(&mut backup.contents().unwrap(), &mut bytes).unwrap();
    bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_format_round_trips_in_several_parts() {
    let ((summary, compressed), (key, identities)) = (image().await, super::test_keys());
    let (plain, no_key) = (
        compressed.clone().uncompressed().await.unwrap(),
        super::Recipients::default(),
    );
    for (format, (body, recipients)) in (1..).zip([
        (&plain, &no_key),
        (&plain, &key),
        (&compressed, &no_key),
        (&compressed, &key),
    ]) {
        let store = BackupStore::new(Arc::new(object_store::memory::InMemory::new()), Path::default());
        let mut store = store.encrypt_to(recipients.clone()).decrypt_with(identities.clone());
        store.part_bytes = PART;
        let (name, manifest) = store.put(1, 1, &summary, body, 1).await.unwrap();
        assert_eq!(
            (manifest.format, manifest.parts.len() > 1),
            (format!("rushroom-backup/{format}"), true)
        );
        assert_eq!(store.read(&name).await.unwrap().1, summary);
    }
}

fn change(file: &File, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(file).unwrap();
    change(&mut bytes);
    std::fs::write(file, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_round_trips_and_any_corruption_is_detected() {
    let image = image().await;
    assert_eq!((image.0.auctions, image.0.events), (1, 13), "an open and twelve bids");
    let stored = StoredBackup::new(&image).await;
    let (manifest, summary, state) = stored.store.read(&stored.name).await.unwrap();
    let (_, body) = state.finish().unwrap();
    assert_eq!(
        (&manifest, &summary, contents(&body)),
        (&stored.manifest, &image.0, contents(&image.1))
    );
    let parts = manifest.parts.len();
    assert!(parts >= 3, "{parts} parts of {} bytes", manifest.bytes);
    assert_eq!(stored.store.list(None).await.unwrap().len(), 1);
    assert_eq!(stored.store.list(Some(2)).await.unwrap().len(), 0);
    // A directory that cannot be listed is an error only if it may hide a backup.
    for (name, listed) in [("lost+found", Some(1)), ("shard-0002", None)] {
        let dir = stored.dir.path().join(name);
        std::fs::create_dir(&dir).unwrap();
        std::os::unix::fs::symlink("loop", dir.join("loop")).unwrap();
        assert_eq!(
            stored.store.list(None).await.ok().map(|all| all.len()),
            listed,
            "{name}"
        );
    }

    let files: Vec<String> = manifest.parts.iter().map(|part| part.name.clone()).collect();
    for name in files.iter().map(String::as_str).chain(["manifest.json"]) {
        let check = async |what: &str, corrupt: &dyn Fn(&File)| {
            let stored = StoredBackup::new(&image).await.without_second_copies();
            corrupt(&stored.file(name));
            assert_eq!(stored.error_code().await, "backup_damaged", "{name}: {what}");
        };
        check("one byte truncated", &|file| {
            change(file, |bytes| bytes.truncate(bytes.len() - 1))
        })
        .await;
        check("half truncated", &|file| {
            change(file, |bytes| bytes.truncate(bytes.len() / 2))
        })
        .await;
        check("emptied", &|file| change(file, Vec::clear)).await;
        check("one byte appended", &|file| change(file, |bytes| bytes.push(b'x'))).await;
        for at in 0..8 {
            // Flip the lowest bit, which never turns JSON whitespace into other whitespace.
            let flip = |bytes: &mut Vec<u8>| {
                let at = at * (bytes.len() - 1) / 7;
                bytes[at] ^= 1;
            };
            check(&format!("a bit at {at}/7"), &|file| change(file, flip)).await;
        }
    }
    let stored = StoredBackup::new(&image).await.without_second_copies();
    std::fs::remove_file(stored.file("part-00001")).unwrap();
    assert_eq!(stored.error_code().await, "backup_damaged", "a missing part");
    let stored = StoredBackup::new(&image).await.without_second_copies();
    let [a, b] = ["part-00000", "part-00001"].map(|name| stored.file(name));
    std::fs::copy(&a, stored.file("x")).unwrap();
    std::fs::rename(&b, &a).unwrap();
    std::fs::rename(stored.file("x"), &b).unwrap();
    assert_eq!(stored.error_code().await, "backup_damaged", "swapped parts");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tampering_is_detected_despite_valid_checksums() {
    let image = image().await;
    let whole = BackupStore::open(&format!("file://{}", tempfile::tempdir().unwrap().path().display())).unwrap();
    // Change an idempotency key before the upload, so that all lengths and checksums match the tampered state.
    let mut body = contents(&image.1);
    let at = body.windows(5).rposition(|w| w == b"bid-9").unwrap();
    body[at + 4] = b'8';
    let (name, _) = whole
        .put(1, 1, &image.0, &BackupFile::from_bytes(&body).unwrap(), 1)
        .await
        .unwrap();
    let error = whole.read(&name).await.unwrap_err().to_string();
    assert!(
        error.contains("failed verification") || error.contains("but the data has"),
        "{error}"
    );
    // A backup that was moved to another shard's directory is rejected.
    let stored = StoredBackup::new(&image).await;
    let other = stored.name.replace("shard-0001", "shard-0002");
    std::fs::create_dir_all(stored.dir.path().join("shard-0002")).unwrap();
    std::fs::rename(stored.dir.path().join(&stored.name), stored.dir.path().join(&other)).unwrap();
    let error = stored.store.read(&other).await.unwrap_err().to_string();
    assert!(error.contains("its manifest belongs to shard-0001"), "{error}");
}

/// An object store that simulates a crash of the writer: every put fails after `left` puts.
#[derive(Debug)]
struct CrashingStore {
    inner: LocalFileSystem,
    left: AtomicUsize,
}

impl std::fmt::Display for CrashingStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CrashingStore")
    }
}

#[async_trait]
impl ObjectStore for CrashingStore {
    async fn put_opts(&self, to: &Path, what: PutPayload, how: PutOptions) -> object_store::Result<PutResult> {
        if self
            .left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_sub(1))
            .is_err()
        {
            return Err(object_store::Error::NotSupported {
                source: "simulated crash".into(),
            });
        }
        self.inner.put_opts(to, what, how).await
    }
    async fn put_multipart_opts(
        &self,
        to: &Path,
        how: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(to, how).await
    }
    async fn get_opts(&self, from: &Path, how: GetOptions) -> object_store::Result<GetResult> {
        self.inner.get_opts(from, how).await
    }
    fn delete_stream(
        &self,
        which: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        self.inner.delete_stream(which)
    }
    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        self.inner.list(prefix)
    }
    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> object_store::Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }
    async fn copy_opts(&self, from: &Path, to: &Path, how: CopyOptions) -> object_store::Result<()> {
        self.inner.copy_opts(from, to, how).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_write_leaves_no_backup() {
    let image = image().await;
    let parts = 2 * (image.1.size() as usize).div_ceil(PART);
    for puts in 0..=parts + 2 {
        let dir = tempfile::tempdir().unwrap();
        let inner = LocalFileSystem::new_with_prefix(dir.path()).unwrap();
        let left = AtomicUsize::new(puts);
        let mut store = BackupStore::new(Arc::new(CrashingStore { inner, left }), Path::default());
        store.part_bytes = PART;
        let put = store.put(1, 1, &image.0, &image.1, 7).await;
        let listed = store.list(None).await.unwrap();
        let finished = listed.iter().filter(|l| l.manifest.is_some()).count();
        assert_eq!(
            (put.is_ok(), finished),
            (puts == parts + 2, usize::from(puts > parts)),
            "after {puts} puts"
        );
        assert_eq!(listed.len(), usize::from(puts > 0), "an unfinished backup is listed");
        if let Some(listed) = listed.first().filter(|_| finished == 0) {
            let error = store.read(&listed.name).await.unwrap_err();
            assert!(matches!(error, BackupError::Missing(_)), "{error}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_never_overwritten() {
    let image = image().await;
    let stored = StoredBackup::new(&image).await;
    let again = stored.store.put(1, 1, &image.0, &image.1, 1_700_000_000_000).await;
    assert!(
        matches!(
            again,
            Err(BackupError::Store(object_store::Error::AlreadyExists { .. }))
        ),
        "{again:?}"
    );
    assert_eq!(stored.error_code().await, "valid");
}

#[test]
fn a_location_is_a_bucket_or_an_absolute_directory() {
    for url in ["", "ftp://x", "file://here", "/tmp/x", "s3:/x"] {
        assert!(matches!(BackupStore::open(url), Err(BackupError::Url(_))), "{url}");
    }
    assert_eq!(
        sha256(b""),
        "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
    );
}
