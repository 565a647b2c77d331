//! Writes a recording's segments to the store in order, and updates the manifest or its journal after each.
//!
//! ```text
//!   AUCTION/STREAM/init-0.mp4  000001.m4s  000002.m4s  …  manifest.json  journal-000033.json  …
//! ```
//!
//! A segment that fails all attempts is marked as missing, and the writer moves on. An initialization segment is
//! retried before every later segment, since they depend on it. The manifest is written after the files it lists, so
//! readers always find them.

use crate::metrics::{self, SegmentOutcome};
use crate::record::backlog::Backlog;
use crate::record::journal::JournalCursor;
use crate::record::manifest::Manifest;
use crate::record::segment::Segment;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// Attempts per file.
const ATTEMPTS: u32 = 5;
/// Delay before the first retry. It doubles with each further one.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout of one attempt.
const PUT_TIMEOUT: Duration = Duration::from_secs(10);
/// File name of the manifest.
pub const MANIFEST: &str = "manifest.json";

/// The store failed to write a file.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);

/// Storage for recordings, such as a directory or a bucket.
#[erased::boxed]
pub trait RecordingStore: Send + Sync + std::fmt::Debug {
    /// Writes a complete file, replacing any existing one. `path` is separated by `/`.
    async fn put(&self, path: &str, bytes: Bytes) -> Result<(), StoreError>;
}

/// Stores one recording.
pub(crate) struct Writer {
    store: Arc<dyn RecordingStore>,
    manifest: Manifest,
    journal: JournalCursor,
    /// Initialization segments that are not stored yet.
    inits: Vec<(String, Bytes)>,
}

impl Writer {
    pub(crate) fn new(store: Arc<dyn RecordingStore>, manifest: Manifest) -> Writer {
        Writer {
            store,
            manifest,
            journal: JournalCursor::default(),
            inits: Vec::new(),
        }
    }

    /// Stores segments until the backlog ends, then marks the manifest complete.
    pub(crate) async fn run(mut self, backlog: Arc<Backlog>) {
        while let Some(segment) = backlog.next().await {
            self.add(segment).await;
        }
        if self.manifest.segments.is_empty() {
            return;
        }
        self.store_inits().await;
        self.manifest.complete = true;
        self.store_index().await;
    }

    async fn add(&mut self, segment: Segment) {
        for (name, bytes) in self.manifest.add(segment) {
            if name.starts_with("init-") {
                self.inits.push((name, bytes.into()));
                continue;
            }
            let outcome = if bytes.is_empty() {
                SegmentOutcome::Dropped
            } else if self.store_inits().await && self.put(&name, bytes.into()).await {
                SegmentOutcome::Stored
            } else {
                SegmentOutcome::Failed
            };
            metrics::recorded(outcome);
            if outcome != SegmentOutcome::Stored {
                self.manifest.missed(&name);
            }
        }
        self.store_index().await;
    }

    async fn store_inits(&mut self) -> bool {
        while let Some((name, bytes)) = self.inits.first().cloned() {
            if !self.put(&name, bytes).await {
                return false;
            }
            self.inits.remove(0);
        }
        true
    }

    /// Writes the manifest or the last page of its journal.
    async fn store_index(&mut self) {
        let (name, json) = match self.journal.advance(&self.manifest) {
            Some((name, page)) => (name, serde_json::to_vec(&page)),
            None => (MANIFEST.to_owned(), serde_json::to_vec(&self.manifest)),
        };
        let is_stored = match json {
            Ok(bytes) => self.put(&name, bytes.into()).await,
            Err(error) => {
                tracing::error!(%error, "cannot serialize a recording's manifest");
                false
            }
        };
        // A failed write may or may not have taken effect. The whole manifest supersedes it in both cases.
        if !is_stored {
            self.journal = JournalCursor::default();
        }
    }

    /// Writes a file with retries. Returns false if all attempts failed.
    async fn put(&self, name: &str, bytes: Bytes) -> bool {
        let path = format!("{}/{}/{name}", self.manifest.auction, self.manifest.stream);
        let mut delay = RETRY_DELAY;
        for attempt in 1..=ATTEMPTS {
            let reason = match tokio::time::timeout(PUT_TIMEOUT, self.store.put(&path, bytes.clone())).await {
                Ok(Ok(())) => return true,
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("timed out after {} s", PUT_TIMEOUT.as_secs()),
            };
            tracing::debug!(path, attempt, reason, "storing a recording file failed");
            if attempt == ATTEMPTS {
                tracing::warn!(path, reason, "cannot store a recording file; giving up");
            } else {
                tokio::time::sleep(delay).await;
                delay *= 2;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::journal::{JournalPage, page_name};
    use crate::record::mp4::Tracks;
    use crate::record::segment::sha256;
    use parking_lot::Mutex;
    use std::collections::BTreeMap;

    /// An in-memory store. Each `failures` entry fails that many writes to paths that contain its text.
    #[derive(Debug, Default)]
    struct MemoryStore {
        files: Mutex<BTreeMap<String, Bytes>>,
        failures: Mutex<Vec<(&'static str, u32)>>,
        uploaded_bytes: Mutex<usize>,
    }

    impl MemoryStore {
        /// What a reader would find after a crash now.
        fn recover(&self) -> Manifest {
            let files = self.files.lock();
            let mut manifest: Manifest = serde_json::from_slice(&files["lamp/s/manifest.json"]).unwrap();
            while let Some(bytes) = files.get(&format!("lamp/s/{}", page_name(manifest.segments.len()))) {
                let page: JournalPage = serde_json::from_slice(bytes).unwrap();
                page.append_to(&mut manifest);
            }
            manifest
        }
    }

    #[erased::boxed]
    impl RecordingStore for MemoryStore {
        async fn put(&self, path: &str, bytes: Bytes) -> Result<(), StoreError> {
            for (pattern, times) in self.failures.lock().iter_mut() {
                if path.contains(*pattern) && *times > 0 {
                    *times -= 1;
                    return Err(StoreError("refused".into()));
                }
            }
            *self.uploaded_bytes.lock() += bytes.len();
            self.files.lock().insert(path.into(), bytes);
            Ok(())
        }
    }

    fn segment(number: u32, hole: bool) -> Segment {
        let bytes = vec![number as u8; usize::from(!hole)];
        Segment {
            number,
            start_us: u64::from(number) * 1_000,
            duration_us: 1_000,
            lossy: false,
            init: (number % 10 == 1).then(|| vec![0]),
            joined_init: None,
            tracks: Tracks::default(),
            sha256: sha256(&bytes),
            bytes,
            mark: None,
        }
    }

    async fn check(failures: &[(&'static str, u32)], holes: &[u32], missing: &[u32]) {
        let store = Arc::new(MemoryStore::default());
        store.failures.lock().extend_from_slice(failures);
        let backlog = Arc::new(Backlog::new(8));
        for number in 1..=3 {
            backlog.push(segment(number, holes.contains(&number)));
        }
        backlog.end();
        Writer::new(store.clone(), Manifest::new(1, "lamp", "s"))
            .run(backlog)
            .await;
        let files = store.files.lock().clone();
        let manifest: Manifest = serde_json::from_slice(&files["lamp/s/manifest.json"]).unwrap();
        assert!(manifest.complete && files.contains_key("lamp/s/init-0.mp4"));
        for (number, entry) in (1..).zip(&manifest.segments) {
            let stored = files.get(&format!("lamp/s/{}", entry.name));
            assert_eq!(entry.missing, missing.contains(&number), "{failures:?} {}", entry.name);
            assert_eq!(
                stored.map(|bytes| sha256(bytes) == entry.sha256),
                (!entry.missing).then_some(true)
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_writes_are_retried_then_marked_missing() {
        check(&[], &[], &[]).await;
        check(&[], &[2], &[2]).await;
        check(&[("000002", ATTEMPTS - 1)], &[], &[]).await;
        check(&[("000002", ATTEMPTS)], &[], &[2]).await;
        // A segment is useless without its initialization segment.
        check(&[("init-0", ATTEMPTS)], &[], &[1]).await;
        check(&[("manifest", ATTEMPTS)], &[], &[]).await;
    }

    #[tokio::test]
    async fn index_uploads_grow_linearly_and_always_list_every_segment() {
        let store = Arc::new(MemoryStore::default());
        let mut writer = Writer::new(store.clone(), Manifest::new(1, "lamp", "s"));
        for number in 1..=1_200 {
            writer.add(segment(number, false)).await;
            // The first pages, and a whole interval between two manifests that needs a second page.
            if number <= 70 || number > 1_160 {
                assert!(store.recover() == writer.manifest, "after segment {number}");
            }
            if number.is_multiple_of(300) {
                let manifest_bytes = serde_json::to_vec(&writer.manifest).unwrap().len();
                let copies = *store.uploaded_bytes.lock() / manifest_bytes;
                assert!(copies <= 50, "{copies} copies of {number} segments");
            }
        }
        let backlog = Arc::new(Backlog::new(1));
        backlog.end();
        writer.run(backlog).await;
        let manifest: Manifest = serde_json::from_slice(&store.files.lock()["lamp/s/manifest.json"]).unwrap();
        assert!(manifest.complete);
        assert_eq!(manifest.segments.len(), 1_200);
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_segment_repairs_a_failed_index_write() {
        for file in ["journal", "manifest"] {
            let store = Arc::new(MemoryStore::default());
            let mut writer = Writer::new(store.clone(), Manifest::new(1, "lamp", "s"));
            for number in 1..=100 {
                writer.add(segment(number, false)).await;
            }
            store.failures.lock().push((file, ATTEMPTS));
            let mut times_behind = 0;
            for number in 101..=112 {
                writer.add(segment(number, false)).await;
                times_behind += usize::from(store.recover() != writer.manifest);
            }
            assert_eq!(times_behind, 1, "{file}");
        }
    }
}
