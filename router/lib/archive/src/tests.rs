//! One conformance suite for both backends, embedded and a real three-node Cassandra, plus tests specific to each.

use super::*;
use scylla::{client::session_builder::SessionBuilder, policies::timestamp_generator::MonotonicTimestampGenerator};
use service::Service;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

mod damage;
mod index;
mod rewind;
#[path = "../../../../.ci/services/service.rs"]
mod service;
mod size;
mod upgrade;

fn state(auction: &str, phase: Phase, events: std::ops::RangeInclusive<u64>) -> AuctionState {
    let seq = *events.end();
    AuctionState {
        auction: auction.into(),
        version: 1,
        seq,
        phase,
        title: format!("Tea {auction}"),
        seller: "sue".into(),
        currency: "KRW".into(),
        price: 100 * seq,
        start_ms: None,
        shard_time_ms: seq * 10,
        started_at: None,
        stalled_ms: 0,
        body: format!("{{\"id\":\"{auction}\",\"seq\":{seq}}}"),
        bidders: BTreeSet::new(),
        events: events
            .filter(|seq| *seq > 0)
            .map(|seq| (seq, format!("{{\"seq\":{seq}}}")))
            .collect(),
        order: (phase == Phase::Closed).then(|| OrderRow {
            buyer: "bob".into(),
            changed_ms: 0,
            body: auction.into(),
        }),
    }
}

async fn names(archive: &Archive, list: &str, after: Option<Cursor>, limit: usize) -> Vec<String> {
    let found = archive.list(list, after, limit).await.unwrap();
    found.into_iter().map(|entry| entry.cursor().1).collect()
}

/// The backend's list of the auctions whose titles have a word.
fn word_list(archive: &Archive, word: &str) -> String {
    if archive.is_shared() {
        return format!("word/{}", TextQuery::parse(word).lookups()[0]);
    }
    let search = Search {
        text: word.into(),
        ..Search::default()
    };
    search.list_name()
}

/// The backend's list of the auctions that closed at 100 to 999 KRW.
fn hundreds_list(archive: &Archive) -> String {
    if archive.is_shared() {
        return "price/KRW/2".into();
    }
    let search = Search {
        currency: Some("KRW".into()),
        min_price: Some(100),
        max_price: Some(999),
        by_end: true,
        ..Search::default()
    };
    search.list_name()
}

/// Archives 120 auctions from start to close, with some writes repeated and out of order, and checks every query.
async fn check(archive: &Archive) {
    const DAY_MS: u64 = 86_400_000;
    let mut first = Vec::new();
    for n in 0..120_u64 {
        let id = format!("a{n:03}");
        let live = project(None, state(&id, Phase::Live, 1..=2), n * DAY_MS + 1_000).unwrap();
        first.push(live.clone());
        archive.put(vec![live.clone()]).await.unwrap();
        let end = AuctionState {
            bidders: [format!("bob{}", n % 3)].into(),
            ..state(&id, Phase::Closed, 3..=4)
        };
        if n != 7 {
            archive
                .put(vec![project(Some(&live.summary), end, 0).unwrap()])
                .await
                .unwrap();
        }
    }
    assert_eq!(names(archive, "live", None, 9).await, ["a007"]);
    assert_eq!(names(archive, "closed", None, 3).await, ["a119", "a118", "a117"]);
    assert_eq!(names(archive, "bidder/bob1", None, 2).await, ["a118", "a115"]);
    // Pagination across months returns each auction once.
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let page = archive.list("seller/sue", after.clone(), 7).await.unwrap();
        let Some(last) = page.last() else { break };
        after = Some(last.cursor());
        all.extend(page.into_iter().map(|entry| entry.cursor().1));
    }
    let expected: Vec<String> = (0..120).rev().map(|n| format!("a{n:03}")).collect();
    assert_eq!(all, expected);
    check_bodies(archive).await;

    assert_eq!(archive.summary("a001").await.unwrap().unwrap().seq, 4);
    assert_eq!(archive.summary("zzz").await.unwrap(), None);
    assert_eq!(
        archive.events("a001", 1, 2).await.unwrap(),
        ["{\"seq\":2}", "{\"seq\":3}"]
    );
    assert_eq!(archive.events("a001", 4, 2).await.unwrap(), Vec::<String>::new());

    check_many_events(archive).await;
    check_records(archive).await;
    // Last, because an embedded archive's indexer deletes the events.
    archive.update_index().await.unwrap();
    assert_eq!(names(archive, &hundreds_list(archive), None, 2).await, ["a119", "a118"]);
    check_words(archive).await;
    assert_eq!(archive.checkpoint(3).await.unwrap(), Checkpoint::default());
    let checkpoint = Checkpoint {
        index_version: INDEX_VERSION,
        epoch: 5,
        settled: 9,
        at_ms: 1 << 41,
    };
    archive.set_checkpoint(3, checkpoint).await.unwrap();
    assert_eq!(archive.checkpoint(3).await.unwrap(), checkpoint);
    if archive.is_shared() {
        // Stale writes from a deposed leader change nothing.
        archive.put(first).await.unwrap();
        assert_eq!(names(archive, "live", None, 9).await, ["a007", "long"]);
        assert_eq!(archive.summary("a001").await.unwrap().unwrap().phase, Phase::Closed);
    }
}

/// A number matches only whole. A shared archive lists the candidates of a prefix, which its caller narrows.
async fn check_words(archive: &Archive) {
    let by_number = names(archive, &word_list(archive, "a040"), None, 99).await;
    let by_prefix = names(archive, &word_list(archive, "a04"), None, 99).await;
    if archive.is_shared() {
        let candidates: Vec<String> = (40..50).rev().map(|n| format!("a{n:03}")).collect();
        assert_eq!(by_number, candidates);
        assert_eq!(by_prefix, candidates);
    } else {
        assert_eq!(by_number, ["a040"]);
        assert_eq!(by_prefix.len(), 0);
    }
    assert_eq!(names(archive, &word_list(archive, "none"), None, 9).await.len(), 0);
}

/// Reads events across row and partition boundaries.
async fn check_many_events(archive: &Archive) {
    let long = state("long", Phase::Live, 1..=5_100);
    archive.put(vec![project(None, long, 1).unwrap()]).await.unwrap();
    let across = archive.events("long", 4_990, 20).await.unwrap();
    assert_eq!((across.len(), across[19].as_str()), (20, "{\"seq\":5010}"));
    // A stale writer adds overlapping rows. Each event is still returned once.
    for some in [1..=7, 33..=61] {
        let late = project(None, state("long", Phase::Live, some), 1).unwrap();
        archive.put(vec![late]).await.unwrap();
    }
    let whole: Vec<String> = (4..=103).map(|seq| format!("{{\"seq\":{seq}}}")).collect();
    assert_eq!(archive.events("long", 3, 100).await.unwrap(), whole);
}

/// Checks the newest auction's search fields and body, twice to cover the cache.
async fn check_bodies(archive: &Archive) {
    let top = &archive.list("all", None, 1).await.unwrap()[0];
    let fields: SearchFields<'_> = serde_json::from_str(&top.search_fields).unwrap();
    assert_eq!((fields.title.as_ref(), fields.price), ("tea a119", Some(400)));
    for _ in 0..2 {
        let bodies = archive.bodies(vec!["a119".into(), "a007".into(), "zzz".into()]).await;
        assert_eq!(
            bodies.unwrap(),
            [Some("{\"id\":\"a119\",\"seq\":4}".to_owned()), None, None]
        );
    }
}

/// Checks chat records, including one that is deleted later, and the orders of the auctions sold above.
async fn check_records(archive: &Archive) {
    let message = |n: u64, order, body: &str| Record {
        list: "chat/a001".into(),
        // Two records per bucket.
        at_ms: n * 150_000,
        id: format!("{n:04}"),
        order,
        body: body.into(),
    };
    let all: Vec<Record> = (1..=130).map(|n| message(n, 1, "hi")).collect();
    archive.put_records(all.clone()).await.unwrap();
    archive.put_records(vec![message(129, 2, "gone")]).await.unwrap();
    archive.put_records(all).await.unwrap();
    let at_its_time = Some((129 * 150_000, String::new()));
    let found = archive.records("chat/a001", at_its_time, 1).await.unwrap();
    assert_eq!(found, [message(129, 2, "gone")]);
    let newest = archive.records("chat/a001", None, 3).await.unwrap();
    assert_eq!(
        newest,
        [message(130, 1, "hi"), message(129, 2, "gone"), message(128, 1, "hi")]
    );
    let place = Some((newest[2].at_ms, newest[2].id.clone()));
    assert_eq!(archive.records("chat/a001", place, 200).await.unwrap().len(), 127);
    let orders = archive.records("orders/bob", None, 2).await.unwrap();
    assert_eq!(
        orders.iter().map(|order| order.body.as_str()).collect::<Vec<_>>(),
        ["a119", "a118"]
    );
    assert_eq!(archive.records("orders", None, 500).await.unwrap().len(), 119);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_archive_conforms_and_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    check(&Archive::embedded(dir.path()).unwrap()).await;
    let again = Archive::embedded(dir.path()).unwrap();
    assert_eq!(names(&again, "closed", None, 1).await, ["a119"], "after a restart");
    assert!(Archive::embedded(dir.path()).is_err(), "one process at a time");
}

#[tokio::test]
async fn a_successful_read_does_not_clear_the_write_warning() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    archive.track::<()>(Err(failed("disk full"))).unwrap_err();
    archive.list("all", None, 1).await.unwrap();
    archive.bodies(vec!["lot".into()]).await.unwrap();
    archive.summary("lot").await.unwrap();
    assert!(archive.warning().is_some());
    archive.set_checkpoint(0, Checkpoint::default()).await.unwrap();
    assert_eq!(archive.warning(), None);
}

#[tokio::test(start_paused = true)]
async fn the_probe_clears_a_stale_warning() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    tokio::spawn(archive.clone().probe_health());
    // A full disk is still readable, so the probe must not clear the warning while writes keep failing.
    for _ in 0..9 {
        archive.track::<()>(Err(failed("disk full"))).unwrap_err();
        sleep(PROBE_AFTER * 2 / 3).await;
        assert!(archive.warning().is_some());
    }
    sleep(2 * PROBE_AFTER).await;
    assert_eq!(archive.warning(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cassandra_keeps_an_archive_also_with_one_of_three_nodes_dead() {
    let dir = tempfile::tempdir().unwrap();
    let cassandra = Service::start(
        "cassandra",
        dir.path(),
        &[
            ("CASSANDRA_NODES", "3"),
            ("CASSANDRA_DURABLE", "0"),
            ("CASSANDRA_TLS", "1"),
        ],
    );
    let (hosts, ca) = (cassandra.variable("CQL"), cassandra.variable("CQL_CA"));
    let open = |keyspace: &str| Archive::cql(&format!("cql://{hosts}/{keyspace}?ca={ca}")).unwrap();
    let node = hosts.split(',').next().unwrap();
    create_tables(node, &open("whole")).await;
    check(&open("whole")).await;
    check_untrusted_ca(hosts, dir.path()).await;
    crate::cql::schema::tests::check(node).await;
    check_bucket_pruning(node, &open("whole")).await;
    check_invalidation(node, &open("whole"), &open("whole")).await;
    check_read_ahead(node, &open("whole")).await;
    create_tables(node, &open("restored")).await;
    rewind::check(|| open("restored")).await;
    check_poison(node, &open("poison")).await;
    let pid = cassandra.pids()["node2"];
    let killed = std::process::Command::new("kill")
        .args(["-9", &pid.to_string()])
        .status()
        .unwrap();
    assert!(killed.success());
    // Until the other nodes detect the failure, any request may time out. Those that succeed must be correct.
    let (degraded, until) = (open("whole"), Instant::now() + Duration::from_secs(60));
    let newest = async || degraded.list("closed", None, 1).await;
    assert_eq!(&*retry_until(until, newest).await[0].auction, "a119");
    let late = project(None, state("late", Phase::Closed, 1..=3), 1 << 42).unwrap();
    retry_until(until, async || degraded.put(vec![late.clone()]).await).await;
    assert_eq!(&*retry_until(until, newest).await[0].auction, "late");
    let events = retry_until(until, async || degraded.events("late", 0, 9).await).await;
    assert_eq!(events.len(), 3);
}

/// Waits until every Cassandra node has the archive's tables.
///
/// After a schema change, the driver waits only for the nodes that it is connected to. A node that has just started may miss
/// the connection timeout, and a quorum read then fails there with `INCOMPATIBLE_SCHEMA`. In production the caller retries.
async fn create_tables(node: &str, archive: &Archive) {
    retry_until(Instant::now() + Duration::from_secs(120), async || {
        archive.summary("none").await
    })
    .await;
    let session = SessionBuilder::new()
        .known_node(node)
        .connection_timeout(Duration::from_secs(60));
    session.build().await.unwrap().await_schema_agreement().await.unwrap();
}

/// A client that does not trust the nodes' CA fails, although they also accept plaintext.
async fn check_untrusted_ca(hosts: &str, dir: &Path) {
    let (other, ca) = (rcgen::generate_simple_self_signed([]).unwrap(), dir.join("other.pem"));
    std::fs::write(&ca, other.cert.pem()).unwrap();
    let archive = Archive::cql(&format!("cql://{hosts}/whole?ca={}", ca.display())).unwrap();
    let error = archive.summary("a001").await.unwrap_err();
    assert!(error.to_string().contains("UnknownIssuer"), "{error}");
}

/// The first read of `live` prunes an old, empty bucket from the index.
async fn check_bucket_pruning(node: &str, archive: &Archive) {
    let session = SessionBuilder::new().known_node(node).build().await.unwrap();
    let mark = "INSERT INTO whole.spans (list, span) VALUES ('live', 400) USING TIMESTAMP 1";
    session.query_unpaged(mark, ()).await.unwrap();
    assert_eq!(names(archive, "live", None, 9).await, ["a007", "long"]);
    let marks = "SELECT span FROM whole.spans WHERE list = 'live' AND span IN (7, 400)";
    let left = session.query_unpaged(marks, ()).await.unwrap();
    let left = left.into_rows_result().unwrap();
    assert_eq!(left.first_row::<(i32,)>().unwrap(), (7,));
    assert_eq!(left.rows_num(), 1);
}

/// Deletes a row directly in the database to detect whether a read is served from the cache.
async fn check_invalidation(node: &str, reader: &Archive, writer: &Archive) {
    let schedule = async |auction: &str, start_ms: u64| {
        let scheduled = AuctionState {
            seller: "ann".into(),
            start_ms: Some(start_ms),
            ..state(auction, Phase::Scheduled, 0..=0)
        };
        writer.put(vec![project(None, scheduled, 1).unwrap()]).await.unwrap();
    };
    let finds = async |expected: &[&str]| {
        let found = reader.list("seller/ann", None, 9).await?;
        let found: Vec<&str> = found.iter().map(|entry| &*entry.auction).collect();
        (found == expected)
            .then_some(())
            .ok_or_else(|| ArchiveError::Unavailable(format!("{found:?}, not {expected:?}")))
    };
    let until = Instant::now() + Duration::from_secs(30);
    // A time in 2100, so that the row counts as recent and is not cached for its age.
    let cup_ms = 1_583 * 30 * 86_400_000;
    schedule("cup", cup_ms).await;
    retry_until(until, async || finds(&["cup"]).await).await;
    let in_order = SessionBuilder::new().timestamp_generator(Arc::new(MonotonicTimestampGenerator::new()));
    let session = in_order.known_node(node).build().await.unwrap();
    let row = "whole.lists WHERE list = 'seller/ann' AND span = 1583 AND part = 0";
    let saved = session
        .query_unpaged(format!("SELECT JSON * FROM {row}"), ())
        .await
        .unwrap();
    let saved: (String,) = saved.into_rows_result().unwrap().first_row().unwrap();
    // Until its first poll completes, the reader queries the database every time.
    let is_cached = async || {
        finds(&["cup"]).await?;
        session.query_unpaged(format!("DELETE FROM {row}"), ()).await.unwrap();
        let found = finds(&["cup"]).await;
        session
            .query_unpaged("INSERT INTO whole.lists JSON ?", &saved)
            .await
            .unwrap();
        if found.is_err() {
            schedule("cup", cup_ms).await;
        }
        found
    };
    retry_until(until, is_cached).await;
    // This row is in a bucket that the reader has not seen.
    schedule("pot", 1 << 43).await;
    retry_until(until, async || finds(&["pot", "cup"]).await).await;
}

/// Adds rows directly in the database to detect whether a read is served from the cache.
async fn check_read_ahead(node: &str, reader: &Archive) {
    let session = SessionBuilder::new().known_node(node).build().await.unwrap();
    let mark = "INSERT INTO whole.spans (list, span) VALUES ('word/deep', 0)";
    session.query_unpaged(mark, ()).await.unwrap();
    let add = async |at_ms: i64| {
        let row = "INSERT INTO whole.lists (list, span, part, age, auction, told) VALUES ('word/deep', 0, 0, ?, ?, '')";
        let values = ((1 << 53) - at_ms, format!("d{at_ms}"));
        session.query_unpaged(row, values).await.unwrap();
    };
    for at_ms in 9_950..10_050 {
        add(at_ms).await;
    }
    // Append one row per read, until the reader is served from the cache and misses it.
    for oldest in (9_000..9_950).rev() {
        add(oldest).await;
        let page = reader.list("word/deep", Some((10_000, String::new())), 2_000).await;
        let times: Vec<i64> = page.unwrap().iter().map(|row| row.at_ms.cast_signed()).collect();
        let last = times[times.len() - 1];
        assert_eq!(times, (last..=10_000).rev().collect::<Vec<_>>(), "without a gap");
        if last > oldest {
            return;
        }
    }
    panic!("the list was never cached");
}

/// Retries until the operation succeeds or `until` passes.
async fn retry_until<T>(until: Instant, operation: impl AsyncFn() -> Result<T, ArchiveError>) -> T {
    loop {
        match operation().await {
            Ok(answer) => return answer,
            Err(error) => assert!(Instant::now() < until, "{error}"),
        }
        tokio::task::yield_now().await;
    }
}

/// Cassandra reports both an oversized key and a missing table as `Invalid`. Only the first is a rejection.
async fn check_poison(node: &str, archive: &Archive) {
    create_tables(node, archive).await;
    let record = |list: String| Record {
        list,
        at_ms: 1_000,
        id: "r".into(),
        order: 1,
        body: "{}".into(),
    };
    let records = [record("x".repeat(70_000)), record("audit".into())];
    let write = |batch| archive.put_records(batch);
    let rejected = write_isolating(&records, write).await.unwrap();
    assert!(matches!(rejected[..], [(0, ArchiveError::Rejected(_))]), "{rejected:?}");
    assert_eq!(archive.records("audit", None, 9).await.unwrap(), records[1..]);
    assert_eq!(archive.warning(), None);

    let session = SessionBuilder::new().known_node(node).build().await.unwrap();
    session.query_unpaged("DROP TABLE poison.notes", ()).await.unwrap();
    let result = write_isolating(&records[1..], write).await;
    assert!(matches!(result, Err(ArchiveError::Unavailable(_))), "{result:?}");
}
