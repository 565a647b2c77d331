//! Recording of a live stream: the manifest matches the files, a stalled store does not affect viewers, and the highest
//! layer is recorded.

use crate::support::simulcast::SimulcastPublisher;
use crate::support::{Node, until, within};
use bytes::Bytes;
use mp4_atom::{Any, DecodeMaybe as _};
use sfu::record::manifest::Manifest;
use sfu::record::segment::sha256;
use sfu::record::{AuctionClock, RecordingOptions, RecordingStore, StoreError};
use sfu::{Options, TonicControl};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// A store that blocks while `open` is false, and passes each file to a channel.
#[derive(Debug)]
struct GatedStore {
    open: watch::Receiver<bool>,
    files: mpsc::UnboundedSender<(String, Bytes)>,
}

#[erased::boxed]
impl RecordingStore for GatedStore {
    async fn put(&self, path: &str, bytes: Bytes) -> Result<(), StoreError> {
        let mut open = self.open.clone();
        open.wait_for(|open| *open).await.expect("the test runs");
        self.files.send((path.into(), bytes)).expect("the test runs");
        Ok(())
    }
}

/// An auction clock that advances 500 ms per reading.
#[derive(Debug, Default)]
struct SteppingClock(AtomicU64);

impl AuctionClock for SteppingClock {
    fn now(&self, auction: &str) -> Option<u64> {
        assert_eq!(auction, "lamp");
        Some(500 * self.0.fetch_add(1, Ordering::Relaxed))
    }
}

/// The files that have been stored.
pub(crate) struct StoredFiles {
    files: mpsc::UnboundedReceiver<(String, Bytes)>,
    held: HashMap<String, Bytes>,
}

impl StoredFiles {
    /// Waits for a manifest that satisfies `met`.
    pub(crate) async fn manifest(&mut self, what: &str, met: impl Fn(&Manifest) -> bool) -> Manifest {
        within(what, async {
            loop {
                let (path, bytes) = self.files.recv().await.expect("the node runs");
                self.held.insert(path.clone(), bytes.clone());
                if path.ends_with("/manifest.json") {
                    let manifest: Manifest = serde_json::from_slice(&bytes).expect("a manifest");
                    if met(&manifest) {
                        return manifest;
                    }
                }
            }
        })
        .await
    }
}

pub(crate) async fn recording(open: watch::Receiver<bool>) -> (Node, StoredFiles) {
    let (files, stored_files) = mpsc::unbounded_channel();
    let options = Options {
        node: 1,
        region: "east".into(),
        publisher_grace: Duration::from_millis(500),
        record: Some(RecordingOptions {
            node: 1,
            auction_clock: Arc::new(SteppingClock::default()),
            store: Arc::new(GatedStore { open, files }),
            segment: Duration::from_millis(500),
            segment_bytes: 8 << 20,
            segments: 1,
            packets: 1024,
        }),
        ..Options::default()
    };
    let node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let store = StoredFiles {
        files: stored_files,
        held: HashMap::new(),
    };
    (node, store)
}

/// Sample counts by track id in a fragment.
fn samples(fragment: &[u8]) -> HashMap<u32, usize> {
    let mut rest = fragment;
    let mut found = HashMap::new();
    while let Some(atom) = Any::decode_maybe(&mut rest).unwrap() {
        if let Any::Moof(moof) = atom {
            for traf in &moof.traf {
                let count: usize = traf.trun.iter().map(|run| run.samples.iter().count()).sum();
                *found.entry(traf.tfhd.track_id).or_default() += count;
            }
        }
    }
    found
}

/// Asserts that every file listed in the manifest exists with the listed digest.
fn check(store: &StoredFiles, manifest: &Manifest) {
    let file = |name: &str| {
        store
            .held
            .get(&format!("{}/{}/{name}", manifest.auction, manifest.stream))
    };
    for init in &manifest.inits {
        assert_eq!(file(&init.name).map(|bytes| sha256(bytes)).as_ref(), Some(&init.sha256));
    }
    for entry in manifest.segments.iter().filter(|entry| !entry.missing) {
        let bytes = file(&entry.name).unwrap_or_else(|| panic!("{} is listed but not stored", entry.name));
        assert_eq!((sha256(bytes), bytes.len() as u64), (entry.sha256.clone(), entry.bytes));
        assert!(samples(bytes)[&1] > 0, "{} has video samples", entry.name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_is_recorded_live_and_completed_at_its_end() {
    let (mut node, mut store) = recording(watch::channel(true).1).await;
    let publisher = node.publish("lamp");
    let stream = node.up().await;
    let live = store
        .manifest("three segments", |manifest| manifest.segments.len() >= 3)
        .await;
    assert_eq!(
        (live.auction.as_str(), &live.stream, live.complete),
        ("lamp", &stream, false)
    );
    check(&store, &live);
    publisher.stop().await;
    let finished = store.manifest("the end", |manifest| manifest.complete).await;
    check(&store, &finished);
    assert!(
        finished.segments.iter().all(|entry| !entry.missing && !entry.lossy),
        "{finished:?}"
    );
    assert!(
        finished.inits.last().is_some_and(|init| init.codecs.ends_with("opus")),
        "{finished:?}"
    );
    for pair in finished.segments.windows(2) {
        assert_eq!(pair[0].start_us + pair[0].duration_us, pair[1].start_us);
        assert!(pair[0].duration_us >= 500_000, "{finished:?}");
    }
    // The clock is sampled once a second, and each sample is attached to at most one segment.
    let marks: Vec<_> = finished.segments.iter().filter_map(|entry| entry.mark).collect();
    assert!(marks.len() >= 2, "{finished:?}");
    for pair in marks.windows(2) {
        assert!(pair[0].at_us + 1_000_000 <= pair[1].at_us && pair[0].stamp_ms < pair[1].stamp_ms);
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_store_does_not_affect_viewers() {
    let (open, gate) = watch::channel(false);
    let (mut node, mut store) = recording(gate).await;
    let publisher = node.publish("lamp");
    node.up().await;
    let viewer = node.view("lamp", 1);
    // While the store blocks, one segment is in flight, one is queued, and the rest are dropped.
    let seen = until(&viewer, "five seconds of video", |s| s.frames >= 100).await;
    assert_eq!((seen.missing, seen.connections), (0, 1), "{seen:?}");
    open.send_replace(true);
    let after = store
        .manifest("a segment after the gap", |manifest| {
            let hole = manifest.segments.iter().position(|entry| entry.missing);
            hole.is_some_and(|at| manifest.segments[at..].iter().any(|entry| !entry.missing))
        })
        .await;
    check(&store, &after);
    publisher.stop().await;
    let finished = store.manifest("the end", |manifest| manifest.complete).await;
    check(&store, &finished);
    viewer.stop().await;
    node.stop().await;
}

/// The heights of a fragment's VP8 keyframes, found by their start code.
fn height(fragment: &[u8]) -> Vec<u16> {
    let starts = fragment.windows(7).filter(|bytes| bytes[..3] == [0x9d, 0x01, 0x2a]);
    let mut height: Vec<u16> = starts.map(|bytes| u16::from_le_bytes([bytes[5], bytes[6]])).collect();
    height.dedup();
    height
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn highest_active_layer_is_recorded() {
    let (mut node, mut store) = recording(watch::channel(true).1).await;
    let media = node.media.clone();
    let publisher = SimulcastPublisher::start(async |offer| media.publish("lamp", &offer).await.unwrap().sdp).await;
    node.up().await;
    let at_least = |least: usize| move |manifest: &Manifest| manifest.segments.len() >= least;
    let first = store.manifest("two segments", at_least(2)).await;
    // The publisher pauses its highest layer and later resumes it.
    publisher.on[2].store(false, Ordering::Relaxed);
    let narrow = store.manifest("more of them", at_least(first.segments.len() + 5)).await;
    publisher.on[2].store(true, Ordering::Relaxed);
    store.manifest("still more", at_least(narrow.segments.len() + 5)).await;
    publisher.stop().await;
    let finished = store.manifest("the end", |manifest| manifest.complete).await;
    check(&store, &finished);
    let sizes = finished.segments.iter().flat_map(|entry| {
        let path = format!("{}/{}/{}", finished.auction, finished.stream, entry.name);
        height(&store.held[&path])
    });
    let mut sizes: Vec<u16> = sizes.collect();
    sizes.dedup();
    assert_eq!(sizes, [720, 360, 720]);
    assert_eq!(finished.inits.len(), 1, "all layers share one initialization segment");
    for pair in finished.segments.windows(2) {
        assert_eq!(pair[0].start_us + pair[0].duration_us, pair[1].start_us, "{finished:?}");
    }
    node.stop().await;
}
