//! Paged records behave like a table that holds everything in memory, and take almost none.

use super::*;
use crate::{
    config::RaftOptions,
    state::{
        Overlays,
        snapshot::StateSnapshot,
        store::{ReplicaStore, WriteReason},
    },
    storage::snapshot::{SnapshotDir, SnapshotFile},
    types::{ApplyResponse, Payload},
};
use auction::{Id, RejectionLimits};
use disk::AnyDisk;
use futures_util::FutureExt as _;
use marketplace::{
    outbox::JOB_KIND,
    record::{Change, MAX_VALUE_BYTES, RecordCommit, RecordWrite},
};
use parking_lot::RwLock;
use proptest::{collection::vec, option, prelude::*, sample::select};
use prost::Message;
use std::os::unix::fs::FileExt;

/// `job` is resident, and sorts between the others.
const KINDS: [&str; 3] = ["head", JOB_KIND, "note"];
const PARTITIONS: [&str; 2] = ["kim", "kim2"];
const NAMES: [&str; 9] = ["", "a", "ab", "b", "c", "d", "e", "f", "g"];
const CACHE_BYTES: usize = 1024 * 1024;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

/// A state and its files, driven as the state machine drives them.
struct Replica {
    dir: tempfile::TempDir,
    store: Arc<ReplicaStore>,
    state: RwLock<ReplicatedState>,
    /// The changes of a merge that has begun.
    merging: Option<Overlays>,
}

fn open_store(dir: &tempfile::TempDir) -> (Arc<ReplicaStore>, RwLock<ReplicatedState>) {
    let snapshots = SnapshotDir {
        disk: AnyDisk::Os,
        dir: dir.path().to_owned(),
    };
    let options = RaftOptions {
        block_cache_bytes: CACHE_BYTES,
        ..RaftOptions::default()
    };
    let (store, state) =
        ReplicaStore::beside(SnapshotFile::new(&snapshots, 1), RejectionLimits::default(), &options).unwrap();
    (Arc::new(store), RwLock::new(state))
}

impl Replica {
    fn new() -> Replica {
        let dir = tempfile::tempdir().unwrap();
        let (store, state) = open_store(&dir);
        Replica {
            dir,
            store,
            state,
            merging: None,
        }
    }

    /// With `is_interrupted`, a merge finishes between the commit's reads and its second attempt.
    fn commit(&mut self, writes: &RecordCommit, is_interrupted: bool) -> io::Result<bool> {
        let response = self.apply(&Payload::Records(writes.clone()), is_interrupted)?;
        Ok(response == ApplyResponse::Records { committed: true })
    }

    fn apply(&mut self, payload: &Payload, is_interrupted: bool) -> io::Result<ApplyResponse> {
        let mut pins = Vec::new();
        loop {
            match apply(self.state.get_mut(), payload) {
                Ok(response) => return Ok(response),
                Err(mut page_in) => {
                    page_in.load(BlockSource::CacheOrFile)?;
                    pins.push(page_in);
                }
            }
            if is_interrupted {
                self.finish_merge()?;
            }
        }
    }

    fn begin_merge(&mut self) {
        self.merging = Some(self.state.get_mut().begin_merge());
    }

    fn finish_merge(&mut self) -> io::Result<()> {
        let Some(overlays) = self.merging.take() else {
            return Ok(());
        };
        let mut transaction = self.store.blocks.begin()?;
        overlays.write_changes(&mut transaction)?;
        self.state
            .get_mut()
            .finish_merge(&overlays, transaction.prepare()?.commit());
        Ok(())
    }

    fn merge(&mut self) -> io::Result<()> {
        self.begin_merge();
        self.finish_merge()
    }

    /// Takes a snapshot, and starts from it with an empty cache.
    fn reopen(&mut self) {
        self.merging = None;
        let writer = self.store.writer().now_or_never().unwrap();
        writer.write(&self.state, WriteReason::Snapshot, |_| ()).unwrap();
        self.store.close();
        (self.store, self.state) = open_store(&self.dir);
    }

    fn pack(&self) -> std::fs::File {
        std::fs::File::options()
            .write(true)
            .open(&self.store.blocks.pack_paths()[0])
            .unwrap()
    }

    fn query(&self, query: &RecordQuery) -> io::Result<RecordReply> {
        PendingQuery::begin(&self.state.read(), query.clone()).finish()
    }
}

#[derive(Clone, Debug)]
enum Step {
    /// Partition, writes as (kind, name, condition, change), and whether a merge interrupts the commit.
    Commit(
        &'static str,
        Vec<(&'static str, &'static str, Option<bool>, Edit)>,
        bool,
    ),
    Query(RecordQuery),
    BeginMerge,
    FinishMerge,
    Reopen,
}

#[derive(Clone, Copy, Debug)]
enum Edit {
    Put(usize),
    Delete,
    Clear,
}

fn steps() -> impl Strategy<Value = Step> {
    let (kind, partition, name) = (|| select(&KINDS[..]), || select(&PARTITIONS[..]), || select(&NAMES[..]));
    // Large values make several blocks and truncated pages.
    let size = select(&[0, 9, 12_000, MAX_VALUE_BYTES, 3 * MAX_VALUE_BYTES][..]);
    let edit = prop_oneof![20 => size.prop_map(Edit::Put), 4 => Just(Edit::Delete), 1 => Just(Edit::Clear)];
    let write = (kind(), name(), option::of(prop::bool::weighted(0.9)), edit);
    let range = (option::of(name()), 0..10_u32, any::<bool>()).prop_map(|(after, limit, descending)| {
        let after = after.map(String::from);
        Selection::Range {
            after,
            limit,
            descending,
        }
    });
    let selection = prop_oneof![1 => name().prop_map(|name| Selection::Name(name.into())), 3 => range];
    let query = (kind(), partition(), selection).prop_map(|(kind, partition, select)| {
        let (kind, partition) = (kind.into(), id(partition));
        Step::Query(RecordQuery {
            kind,
            partition,
            select,
        })
    });
    let commit = (partition(), vec(write, 1..8), any::<bool>());
    let commit = commit.prop_map(|(partition, writes, is_interrupted)| Step::Commit(partition, writes, is_interrupted));
    prop_oneof![
        10 => commit,
        16 => query,
        2 => Just(Step::BeginMerge),
        1 => Just(Step::FinishMerge),
        1 => Just(Step::Reopen),
    ]
}

/// A write whose condition, if it has one, holds in `model` or not as `holds` says.
fn conditional_write(
    model: &RecordTable,
    partition: &str,
    (kind, name, holds, edit): (&str, &str, Option<bool>, Edit),
) -> RecordWrite {
    let current = model.iter().find(|record| record.key() == (kind, partition, name));
    let version = current.map_or(0, |record| record.version);
    RecordWrite {
        kind: kind.into(),
        name: name.into(),
        if_version: holds.map(|holds| if holds { version } else { u64::from(version == 0) }),
        change: match edit {
            Edit::Put(len) => Change::Put(std::vec![model.revision() as u8; len].into()),
            Edit::Delete => Change::Delete,
            Edit::Clear => Change::Clear,
        },
    }
}

/// A scan in pages of two lists every record of a kind once, in order. It may also list deleted ones.
fn assert_scan_is_complete(state: &ReplicatedState, model: &RecordTable, kind: &str) {
    let mut keys: Vec<ScanKey> = Vec::new();
    loop {
        let scan = KeyScan {
            source: KeySource::Records(kind.into()),
            after: keys.last().cloned(),
            limit: 2,
        };
        let page = scan_keys(state, scan)().unwrap();
        keys.extend_from_slice(&page);
        if page.len() < 2 {
            break;
        }
    }
    assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
    for record in model.of_kind(kind) {
        assert!(
            keys.contains(&(record.partition.clone(), record.name.clone())),
            "{keys:?}"
        );
    }
}

/// Compares everything that is derived from all records, including the bytes that protobuf itself would encode.
fn assert_same_records(state: &ReplicatedState, model: &RecordTable) {
    use crate::codec::ProtoCodec;
    for kind in KINDS {
        assert_scan_is_complete(state, model, kind);
        assert!(
            list_kind(state, kind)().unwrap().iter().eq(model.of_kind(kind)),
            "{kind}"
        );
    }
    assert!(state.records.due_jobs(u64::MAX, 99) == model.due_jobs(u64::MAX, 99));
    let body = StateSnapshot::capture(state).encode().unwrap();
    let mut expected = proto::log::v1::State::decode(&body[..]).unwrap();
    expected.records = model.iter().map(ProtoCodec::to_proto).collect();
    expected.record_revision = model.revision();
    assert!(body == expected.encode_to_vec(), "the encoding differs");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn paged_records_match_the_table_in_memory(steps in vec(steps(), 20..100)) {
        let (mut replica, mut model) = (Replica::new(), RecordTable::default());
        for step in steps {
            match step {
                Step::Commit(partition, writes, is_interrupted) => {
                    let writes = writes.into_iter().map(|write| conditional_write(&model, partition, write)).collect();
                    let commit = RecordCommit { partition: id(partition), writes };
                    prop_assert_eq!(replica.commit(&commit, is_interrupted).unwrap(), model.apply(&commit));
                }
                Step::Query(query) => {
                    prop_assert!(replica.query(&query).unwrap() == model.query(&query), "{:?}", query);
                }
                Step::BeginMerge => replica.begin_merge(),
                Step::FinishMerge => replica.finish_merge().unwrap(),
                Step::Reopen => replica.reopen(),
            }
            prop_assert_eq!(replica.state.read().records.digest(), model.digest());
        }
        assert_same_records(&replica.state.read(), &model);
    }
}

fn put(kind: &str, name: String, len: usize) -> RecordWrite {
    RecordWrite {
        kind: kind.into(),
        name,
        if_version: None,
        change: Change::Put(std::vec![7; len].into()),
    }
}

#[test]
fn a_damaged_file_is_an_error_and_never_an_absent_record() {
    let damages: [fn(&std::fs::File, u64); 2] = [
        |file, len| file.write_all_at(b"damage", len - 9).unwrap(),
        |file, len| file.set_len(len - 9).unwrap(),
    ];
    for damage in damages {
        let mut replica = Replica::new();
        let write = RecordCommit {
            partition: id("kim"),
            writes: std::vec![put("note", "a".into(), 100)],
        };
        assert!(replica.commit(&write, false).unwrap());
        replica.merge().unwrap();
        replica.reopen();
        damage(&replica.pack(), replica.store.blocks.stats().file_bytes);
        let query = RecordQuery {
            kind: "note".into(),
            partition: id("kim"),
            select: Selection::Name("a".into()),
        };
        let listed = list_kind(&replica.state.read(), "note")();
        let errors = [
            replica.query(&query).err(),
            listed.err(),
            replica.commit(&write, false).err(),
            StateSnapshot::capture(&replica.state.read()).encode().err(),
        ];
        assert_eq!(
            errors.map(|error| error.map(|error| error.kind())),
            [Some(io::ErrorKind::InvalidData); 4]
        );
    }
}

/// The records of a finished order, about 15, in the partitions of its auction, its buyer and its seller.
fn order_commits(n: usize) -> [RecordCommit; 3] {
    let auction = format!(
        "lot-{:032x}",
        (n as u128).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)
    );
    let named = |kind, suffix: usize, len| put(kind, format!("{auction}.{suffix:04}"), len);
    let head = || put("head", String::new(), 100);
    let mut of_seller = std::vec![
        head(),
        named("order", 0, 1_500),
        named("sale", 0, 700),
        named("sale_terms", 0, 300)
    ];
    of_seller.extend((0..5).map(|at| named("order_event", at, 400)));
    of_seller.extend((0..3).map(|at| named("ledger_entry", at, 600)));
    [
        (auction.clone(), std::vec![head(), put("lot_claim", String::new(), 150)]),
        (
            format!("buyer-{:026}", n / 3),
            std::vec![head(), named("purchase", 0, 200)],
        ),
        (format!("seller-{:026}", n % 100), of_seller),
    ]
    .map(|(partition, writes)| RecordCommit {
        partition: id(&partition),
        writes,
    })
}

fn replica_with_stored_orders(orders: usize) -> Replica {
    let mut replica = Replica::new();
    for commit in (0..orders).flat_map(order_commits) {
        assert!(replica.commit(&commit, false).unwrap());
    }
    replica.merge().unwrap();
    replica.reopen();
    replica
}

/// A lookup of each record of an order.
fn lookups(order: usize) -> impl Iterator<Item = RecordQuery> {
    order_commits(order)
        .into_iter()
        .flat_map(|RecordCommit { partition, writes }| {
            writes.into_iter().map(move |write| RecordQuery {
                kind: write.kind,
                partition: partition.clone(),
                select: Selection::Name(write.name),
            })
        })
}

#[test]
fn new_and_rewritten_records_are_looked_up_without_the_file() {
    let mut replica = replica_with_stored_orders(300);
    let file_reads = |replica: &Replica| {
        let pending = (300..600)
            .flat_map(lookups)
            .map(|query| PendingQuery::begin(&replica.state.read(), query));
        pending.filter(PendingQuery::reads_file).count()
    };
    // The filters are in the index blocks, which a lookup caches.
    for query in (300..600).flat_map(lookups) {
        replica.query(&query).unwrap();
    }
    // Of an order's 16 records, only its seller's head is in the file. The filter may pass 2% of the others.
    let before = file_reads(&replica);
    assert!((300..=390).contains(&before), "{before} of 4,800 lookups read the file");
    for commit in (300..600).flat_map(order_commits) {
        assert!(replica.commit(&commit, false).unwrap());
    }
    assert_eq!(file_reads(&replica), 0);
}

#[test]
fn a_verified_block_is_not_read_again() {
    let replica = replica_with_stored_orders(100);
    let read = || {
        lookups(7)
            .map(|query| replica.query(&query).unwrap())
            .collect::<Vec<_>>()
    };
    let first = read();
    assert!(first.iter().all(|reply| reply.records.len() == 1));
    replica.pack().set_len(0).unwrap();
    assert!(read() == first);
}

#[test]
fn a_cached_block_needs_no_blocking_thread() {
    let mut replica = replica_with_stored_orders(100);
    let cached = |replica: &Replica, query| PendingQuery::begin(&replica.state.read(), query).read_cached();
    assert!(lookups(7).all(|query| cached(&replica, query).is_none()));
    let [.., of_seller] = order_commits(7).map(Payload::Records);
    let mut page_in = apply(replica.state.get_mut(), &of_seller).unwrap_err();
    assert!(page_in.load(BlockSource::Cache).is_err());
    for query in lookups(7) {
        let reply = replica.query(&query).unwrap();
        assert_eq!(cached(&replica, query), Some(reply));
    }
    assert!(page_in.load(BlockSource::Cache).is_ok());
}

#[test]
fn a_compressed_block_is_smaller_and_its_corruption_is_detected() {
    let replica = replica_with_stored_orders(100);
    assert!(replica.store.blocks.stats().file_bytes < replica.state.read().tree_bytes() / 4);
    replica.pack().write_all_at(b"damage", 500).unwrap();
    let listed = list_kind(&replica.state.read(), "head")();
    assert_eq!(listed.unwrap_err().kind(), io::ErrorKind::InvalidData);
}

#[test]
fn the_block_cache_is_bounded() {
    let replica = replica_with_stored_orders(600);
    assert!(replica.state.read().tree_bytes() > 4 * CACHE_BYTES as u64);
    let heap = allocation_counter::measure(|| {
        for query in (0..600).flat_map(lookups) {
            assert_eq!(replica.query(&query).unwrap().records.len(), 1);
        }
    });
    assert!(
        heap.bytes_current < CACHE_BYTES as i64 * 11 / 10,
        "{} bytes",
        heap.bytes_current
    );
}

#[test]
fn a_finished_order_takes_at_most_200_bytes_of_memory() {
    let sizes: &[usize] = if testkit::timing::enforced() {
        &[10_000, 100_000]
    } else {
        &[10_000]
    };
    for &orders in sizes {
        let mut replica = Replica::new();
        let heap = allocation_counter::measure(|| {
            for n in 0..orders {
                for commit in order_commits(n) {
                    assert!(replica.commit(&commit, false).unwrap());
                }
                // The last tenth is written over paged-out records.
                if n + 1 == orders / 10 * 9 || n + 1 == orders {
                    replica.merge().unwrap();
                }
            }
        });
        let per_order = heap.bytes_current / orders as i64;
        eprintln!(
            "{orders} orders: {per_order} bytes of memory and {} uncompressed each",
            replica.state.read().tree_bytes() / orders as u64
        );
        assert!((1..=200).contains(&per_order), "{per_order} bytes per order");
        let select = Selection::Range {
            after: None,
            limit: 1,
            descending: true,
        };
        let partition = id(&format!("seller-{:026}", 7));
        let found = replica
            .query(&RecordQuery {
                kind: "order".into(),
                partition,
                select,
            })
            .unwrap();
        assert_eq!(
            (found.total, found.records[0].value.len()),
            (orders as u64 / 100, 1_500)
        );
    }
}

#[test]
fn a_batch_over_paged_out_records_equals_its_commits_one_by_one() {
    use crate::types::EncodedPayload;
    let commit = |partition: &str, version: u64, change: Change| RecordCommit {
        partition: id(partition),
        writes: vec![RecordWrite {
            kind: "note".into(),
            name: "a".into(),
            if_version: Some(version),
            change,
        }],
    };
    let put = || Change::Put(vec![1].into());
    let (mut replica, mut model) = (Replica::new(), RecordTable::default());
    for first in PARTITIONS.map(|partition| commit(partition, 0, put())) {
        assert!(replica.commit(&first, false).unwrap() && model.apply(&first));
    }
    replica.merge().unwrap();
    let commits = [
        commit("kim", 0, put()),
        commit("kim", 1, put()),
        commit("kim", 1, put()),
        commit("kim2", 2, Change::Delete),
        commit("kim2", 0, put()),
    ];
    let expected = commits.each_ref().map(|commit| model.apply(commit));
    assert_eq!(expected, [false, true, false, true, true]);
    let logged = |payload| EncodedPayload::decode(EncodedPayload::encode(payload).bytes().clone());
    let batch = logged(Payload::Batch(commits.map(Payload::Records).into())).unwrap();
    let expected = ApplyResponse::Batch(expected.map(|committed| ApplyResponse::Records { committed }).into());
    assert_eq!(replica.apply(batch.payload(), false).unwrap(), expected);
    replica.reopen();
    assert_eq!(replica.state.read().records.digest(), model.digest());
    assert!(logged(Payload::Batch(vec![batch.payload().clone()])).is_err());
}

#[test]
fn a_write_to_another_partition_deletes_a_record_of_the_snapshot() {
    let mut replica = Replica::new();
    let mut model = RecordTable::default();
    for edit in [Edit::Put(9), Edit::Delete] {
        let write = conditional_write(&model, "kim2", ("note", "a", Some(true), edit));
        let commit = RecordCommit {
            partition: id("kim"),
            writes: Vec::from([write.in_partition(&id("kim2"))]),
        };
        assert!(model.apply(&commit));
        assert!(replica.commit(&commit, false).unwrap());
        replica.merge().unwrap();
        replica.reopen();
        assert_eq!(replica.state.read().records.digest(), model.digest());
    }
    assert_eq!(model.iter().count(), 0);
}
