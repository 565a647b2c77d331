//! Damages each object of a small encrypted backup in turn, and then both copies of its blocks.

use super::{CLUSTER, SHARD, put_checkpoint, second_copies, ship};
use crate::backup::continuous::{ClusterId, ContinuousStore, HOUR_MS, LogReader, Origin, OriginReason};
use crate::backup::tests::{bid, host_with_auction};
use crate::backup::{BackupError, BackupStore, PatrolOptions, PatrolReport, first_copy, second_copy, test_keys};
use crate::location::SpaceReserve;
use auction::Id;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use marketplace::record::{Change, RecordCommit, RecordQuery, RecordRequest, RecordWrite, Selection};
use object_store::{ObjectStoreExt as _, memory::InMemory, path::Path};
use placement::NodeId;
use prost::Message as _;
use raft_store::metrics::{DamageEvent, DamageKind};
use raft_store::{Host, LogBatch, ShardReplay};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PARENT: ClusterId = ClusterId(6);
const KIND: &str = "address";
const RECORDS: usize = 24;
/// The log after the checkpoint rewrites these.
const REWRITTEN: [&str; 2] = ["00", "23"];

type Objects = BTreeMap<Path, Bytes>;

/// Creates or replaces a record, on condition that it has not changed since it was read.
async fn write_record(host: &Host, name: &str, byte: u8) {
    let partition = Id::parse("ann").unwrap();
    let query = RecordRequest::Query(RecordQuery {
        kind: KIND.into(),
        partition: partition.clone(),
        select: Selection::Name(name.into()),
    });
    let stored = host.execute_record_request(SHARD, query).await.unwrap().records;
    let writes = vec![RecordWrite {
        kind: KIND.into(),
        name: name.into(),
        if_version: Some(stored.first().map_or(0, |record| record.version)),
        change: Change::Put([byte; 1_000].into()),
    }];
    let commit = RecordRequest::Commit(RecordCommit { partition, writes });
    assert!(host.execute_record_request(SHARD, commit).await.unwrap().committed);
}

async fn ship_now(host: &Host, store: &ContinuousStore) {
    ship(host, store, host.timestamp_us().div_ceil(1_000)).await;
}

/// A manual backup, a history with a whole snapshot, and its successor with one checkpoint and two sessions.
async fn small_backup() -> BackupStore {
    let dir = tempfile::tempdir().unwrap();
    let host = host_with_auction(dir.path()).await;
    let (recipients, identities) = test_keys();
    let location = BackupStore::new(Arc::new(InMemory::new()), Path::default());
    let location = location.encrypt_to(recipients).decrypt_with(identities);

    let (taken_ms, whole) = host.timestamped_backup(SHARD).await.unwrap();
    location.begin_cluster_backup(1, taken_ms, true).await.unwrap();
    location.put(1, 1, &whole.0, &whole.1, taken_ms).await.unwrap();
    let parent = location.continuous(PARENT);
    parent.put_snapshot(SHARD, 1, taken_ms, &whole).await.unwrap();
    ship_now(&host, &parent).await;

    let store = location.continuous(CLUSTER).in_session(1).await.unwrap();
    let origin = Origin {
        parent: PARENT,
        parent_session: 0,
        parent_end_ms: host.timestamp_us() / 1_000,
        reason: OriginReason::Clock,
    };
    store.put_origin(origin).await.unwrap();
    for number in 0..RECORDS {
        write_record(&host, &format!("{number:02}"), 1).await;
    }
    put_checkpoint(&host, &store).await;
    bid(&host, 0).await;
    ship_now(&host, &store).await;
    store.link_session(2, &store.head(1).await.unwrap()).await.unwrap();
    for name in REWRITTEN.repeat(2) {
        write_record(&host, name, 2).await;
    }
    ship_now(&host, &store.in_session(2).await.unwrap()).await;
    host.shutdown().await;
    location
}

async fn objects(location: &BackupStore) -> Objects {
    let mut objects = Objects::new();
    let mut listing = location.store.list(None);
    while let Some(object) = listing.try_next().await.unwrap() {
        let stored = location.store.get(&object.location).await.unwrap();
        objects.insert(object.location, stored.bytes().await.unwrap());
    }
    objects
}

async fn replace(location: &BackupStore, path: &Path, bytes: Option<Bytes>) {
    match bytes {
        Some(bytes) => drop(location.store.put(path, bytes.into()).await.unwrap()),
        None => location.store.delete(path).await.unwrap(),
    }
}

/// Everything that a restore learns from the location, with the digest of each state.
async fn restore_all(location: &BackupStore) -> Result<Vec<String>, BackupError> {
    let mut restored = vec![format!("{:?}", location.latest_cluster_backup(u64::MAX).await?)];
    for backup in location.list(None).await? {
        restored.push(format!("{:?}", location.read(&backup.name).await?.1));
    }
    for survey in location.survey_continuous().await? {
        restored.push(format!("{:?}", (survey.origin, survey.continued_by, &survey.windows)));
        let mut reader = LogReader::open(survey.store).await?;
        for window in survey.windows {
            reader.prepare(&[SHARD], window.until_ms).await?;
            restored.push(format!(
                "{:?}",
                reader.state_at(SHARD, window.until_ms).await?.verify()?
            ));
        }
    }
    Ok(restored)
}

/// What `backup verify` reports: the numbers of damaged objects and of unpaired ones.
async fn verify_all(location: &BackupStore) -> (u64, u64) {
    let mut reports = vec![location.compare_cluster_manifests().await.unwrap()];
    for backup in location.list(None).await.unwrap() {
        reports.push(location.compare_copies(&backup.name).await.unwrap());
    }
    for survey in location.survey_continuous().await.unwrap() {
        let verified = survey.verify(None).await.unwrap();
        assert_eq!(verified.problems, [""; 0]);
        reports.push(verified.copies);
    }
    let sum = |count: fn(&PatrolReport) -> u64| reports.iter().map(count).sum();
    (sum(|report| report.damaged.count), sum(|report| report.unpaired.count))
}

/// Returns the number of damaged objects that were repaired.
async fn patrol_all(location: &BackupStore, paired_before_ms: u64) -> u64 {
    let options = PatrolOptions {
        repairs: Some(SpaceReserve::default()),
        paired_before_ms,
        ..PatrolOptions::default()
    };
    let mut repaired = 0;
    for cluster in [PARENT, CLUSTER] {
        let store = location.continuous(cluster);
        repaired += store.patrol(None, 0..=u64::MAX, &options).await.unwrap().repaired;
    }
    repaired
}

/// A flipped bit, a truncation and the loss of the object.
fn damages(intact: &Bytes) -> Vec<Option<Bytes>> {
    if intact.is_empty() {
        return vec![None];
    }
    let mut flipped = intact.to_vec();
    flipped[intact.len() / 2] ^= 1;
    let truncated = intact.slice(..intact.len() / 2);
    vec![Some(flipped.into()), Some(truncated), Some(Bytes::new()), None]
}

fn is_manual(path: &Path) -> bool {
    ["shard-", "cluster/"]
        .iter()
        .any(|prefix| path.as_ref().starts_with(prefix))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_single_damaged_or_missing_object_changes_a_restore_or_goes_unreported() {
    let location = small_backup().await;
    let intact = objects(&location).await;
    let kinds = "cluster/ origin.json sessions/ .seg manifest.json part-00000 upload- anchors/ /255- /1- /0-";
    for kind in kinds.split(' ') {
        assert!(intact.keys().any(|path| path.as_ref().contains(kind)), "{kind}");
    }
    let expected = restore_all(&location).await.unwrap();
    assert_eq!(expected.len(), 6, "{expected:#?}");
    assert_eq!(verify_all(&location).await, (0, 0));

    for (path, bytes) in &intact {
        for damage in damages(bytes) {
            let case = format!("{path} with {:?} bytes", damage.as_ref().map(Bytes::len));
            let may_be_unpaired = damage.is_none() && first_copy(path.clone()) != *path;
            replace(&location, path, damage).await;
            assert_eq!(restore_all(&location).await.expect(&case), expected, "{case}");
            // The loss of an anchor starts a full upload instead.
            if !path.as_ref().contains("anchors/") {
                let found = verify_all(&location).await;
                assert!(
                    found == (1, 0) || (may_be_unpaired && found == (0, 1)),
                    "{case}: {found:?}"
                );
                if !is_manual(path) {
                    let counted = DamageKind::Backup.total(DamageEvent::Repaired);
                    assert_eq!(patrol_all(&location, u64::MAX).await, 1, "{case}");
                    assert!(DamageKind::Backup.total(DamageEvent::Repaired) > counted);
                    assert!(objects(&location).await == intact, "{case}");
                }
            }
            replace(&location, path, Some(bytes.clone())).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_without_second_copies_gains_them_and_at_most_doubles() {
    let location = small_backup().await;
    let size = |objects: &Objects| objects.values().map(Bytes::len).sum::<usize>();
    let paired = objects(&location).await;
    let mut seconds = second_copies(&location).await;
    seconds.retain(|path| !is_manual(path));
    location.delete_all(seconds.clone()).await.unwrap();
    assert_eq!(verify_all(&location).await, (0, seconds.len() as u64));
    assert_eq!(patrol_all(&location, 0).await, 0, "that is no damage");
    assert!(objects(&location).await == paired);

    location.delete_all(second_copies(&location).await).await.unwrap();
    assert!(size(&paired) <= 2 * size(&objects(&location).await));
}

#[tokio::test]
async fn an_origin_that_outlives_its_parent_is_repaired_but_may_expire_by_age() {
    let location = BackupStore::new(Arc::new(InMemory::new()), Path::default());
    let store = location.continuous(CLUSTER);
    let origin = Origin {
        parent: PARENT,
        parent_session: 0,
        parent_end_ms: 1,
        reason: OriginReason::Clock,
    };
    store.put_origin(origin).await.unwrap();
    let intact = objects(&location).await;
    replace(&location, &store.origin_path(), Some("{".into())).await;
    assert_eq!(patrol_all(&location, u64::MAX).await, 1);
    assert!(objects(&location).await == intact);

    replace(&location, &store.origin_path(), None).await;
    assert_eq!(store.origin().await.unwrap(), Some(origin));
    assert_eq!(patrol_all(&location, u64::MAX).await, 0);
    assert_eq!(objects(&location).await.len(), 1);
}

#[tokio::test]
async fn a_pass_covers_each_hour_of_its_range_and_no_other_segment() {
    let location = BackupStore::new(Arc::new(InMemory::new()), Path::default());
    let store = location.continuous(CLUSTER);
    for half_hours in 0..12 {
        let batch = LogBatch {
            collected_ms: half_hours * HOUR_MS / 2,
            ..LogBatch::default()
        };
        store.put_segment(NodeId(1), 1, Duration::ZERO, &batch).await.unwrap();
    }
    location.delete_all(second_copies(&location).await).await.unwrap();
    let times_ms = 3 * HOUR_MS / 2..=4 * HOUR_MS;
    let report = store.patrol(None, times_ms, &PatrolOptions::default()).await.unwrap();
    assert_eq!(report.unpaired.count, 6);
}

/// The first byte of each record, by name.
fn records_of(replay: ShardReplay) -> BTreeMap<String, u8> {
    let mut body = Vec::new();
    std::io::copy(&mut replay.finish().unwrap().1.contents().unwrap(), &mut body).unwrap();
    let records = proto::log::v1::State::decode(&body[..]).unwrap().records;
    let own = records.into_iter().filter(|record| record.kind == KIND);
    own.map(|record| (record.name, record.value[0])).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leaf_that_is_lost_in_both_copies_costs_exactly_the_listed_keys() {
    let location = small_backup().await;
    let store = location.continuous(CLUSTER);
    let open = async || {
        let mut reader = LogReader::open(store.clone()).await.unwrap();
        reader.prepare_newest(&[SHARD]).await.unwrap();
        reader
    };
    let whole = records_of(open().await.state_at(SHARD, u64::MAX).await.unwrap());
    let mut leaves = objects(&location).await;
    leaves.retain(|path, _| path.filename().unwrap().starts_with("0-"));
    assert!(leaves.len() > 1);
    let mut lost_records = 0;
    for (path, bytes) in leaves {
        replace(&location, &path, Some(bytes.slice(1..))).await;
        replace(&location, &second_copy(&path), None).await;
        let salvaged = open().await.salvage_at(SHARD, u64::MAX).await.unwrap();
        let [lost] = salvaged.lost_ranges().to_vec().try_into().unwrap();
        let error = open().await.state_at(SHARD, u64::MAX).await.unwrap_err().to_string();
        assert!(
            error.contains("--give-up-unreadable") && error.contains(&lost.to_string()),
            "{error}"
        );

        let mut expected = whole.clone();
        expected.retain(|name, _| {
            let key = Some(Bytes::from(format!("{KIND}\0ann\0{name}\0")));
            REWRITTEN.contains(&name.as_str()) || key <= lost.after || key > lost.last
        });
        assert_eq!(records_of(salvaged), expected, "{lost}");
        lost_records += lost.count;
        replace(&location, &path, Some(bytes)).await;
    }
    assert_eq!(lost_records, RECORDS as u64);
}
