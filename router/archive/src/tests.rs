//! Both kinds of archive answer alike: a folder, and a real Cassandra of one node and of three.

#![allow(clippy::unwrap_used)]

use super::*;
use scylla::{client::session_builder::SessionBuilder, policies::timestamp_generator::MonotonicTimestampGenerator};
use service::Service;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

#[path = "../../../.ci/services/service.rs"]
mod service;

fn seen(auction: &str, phase: Phase, events: std::ops::RangeInclusive<u64>) -> Seen {
    let seq = *events.end();
    Seen {
        auction: auction.into(),
        version: 1,
        seq,
        phase,
        title: format!("Tea {auction}"),
        seller: "sue".into(),
        currency: "KRW".into(),
        price: 100 * seq,
        start_ms: None,
        ct: seq * 10,
        told_ms: None,
        held_ms: 0,
        body: format!("{{\"id\":\"{auction}\",\"seq\":{seq}}}"),
        bidders: BTreeSet::new(),
        events: events
            .filter(|seq| *seq > 0)
            .map(|seq| (seq, format!("{{\"seq\":{seq}}}")))
            .collect(),
        deal: (phase == Phase::Closed).then(|| Deal {
            to: "bob".into(),
            changed_ms: 0,
            body: auction.into(),
        }),
    }
}

async fn names(archive: &Archive, list: &str, after: Option<Place>, limit: usize) -> Vec<String> {
    let found = archive.list(list, after, limit).await.unwrap();
    found.into_iter().map(|entry| entry.place().1).collect()
}

/// Some hundred auctions from their beginning to their end, some of it twice and out of order.
async fn check(archive: &Archive) {
    const DAY_MS: u64 = 86_400_000;
    let mut first = Vec::new();
    for n in 0..120_u64 {
        let id = format!("a{n:03}");
        let live = fold(None, seen(&id, Phase::Live, 1..=2), n * DAY_MS + 1_000).unwrap();
        first.push(live.clone());
        archive.put(vec![live.clone()]).await.unwrap();
        let end = Seen {
            bidders: [format!("bob{}", n % 3)].into(),
            ..seen(&id, Phase::Closed, 3..=4)
        };
        if n != 7 {
            archive
                .put(vec![fold(Some(&live.card), end, 0).unwrap()])
                .await
                .unwrap();
        }
    }
    assert_eq!(names(archive, "live", None, 9).await, ["a007"]);
    assert_eq!(names(archive, "closed", None, 3).await, ["a119", "a118", "a117"]);
    assert_eq!(names(archive, "bidder/bob1", None, 2).await, ["a118", "a115"]);
    assert_eq!(names(archive, "price/KRW/2", None, 2).await, ["a119", "a118"]);
    assert_eq!(names(archive, "word/a04", None, 99).await.len(), 10);
    assert_eq!(names(archive, "word/none", None, 9).await.len(), 0);
    // Page by page, over months, each once.
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let page = archive.list("seller/sue", after.clone(), 7).await.unwrap();
        let Some(last) = page.last() else { break };
        after = Some(last.place());
        all.extend(page.into_iter().map(|entry| entry.place().1));
    }
    let expected: Vec<String> = (0..120).rev().map(|n| format!("a{n:03}")).collect();
    assert_eq!(all, expected);
    is_whole(archive).await;

    assert_eq!(archive.card("a001").await.unwrap().unwrap().seq, 4);
    assert_eq!(archive.card("zzz").await.unwrap(), None);
    assert_eq!(
        archive.events("a001", 1, 2).await.unwrap(),
        ["{\"seq\":2}", "{\"seq\":3}"]
    );
    assert_eq!(archive.events("a001", 4, 2).await.unwrap(), Vec::<String>::new());

    many_events(archive).await;
    notes(archive).await;
    assert_eq!(archive.offset(3).await.unwrap(), Offset::default());
    let offset = Offset {
        epoch: 5,
        settled: 9,
        at_ms: 1 << 41,
    };
    archive.reach(3, offset).await.unwrap();
    assert_eq!(archive.offset(3).await.unwrap(), offset);
    if archive.is_shared() {
        // A leader that was deposed writes what it knew: nothing changes.
        archive.put(first).await.unwrap();
        assert_eq!(names(archive, "live", None, 9).await, ["a007", "long"]);
        assert_eq!(archive.card("a001").await.unwrap().unwrap().phase, Phase::Closed);
    }
}

/// More events than a row, a page or a partition holds.
async fn many_events(archive: &Archive) {
    let long = seen("long", Phase::Live, 1..=5_100);
    archive.put(vec![fold(None, long, 1).unwrap()]).await.unwrap();
    let across = archive.events("long", 4_990, 20).await.unwrap();
    assert_eq!((across.len(), across[19].as_str()), (20, "{\"seq\":5010}"));
    // Whoever knew less writes late, and pieces lie over each other: each event is there once.
    for some in [1..=7, 33..=61] {
        let late = fold(None, seen("long", Phase::Live, some), 1).unwrap();
        archive.put(vec![late]).await.unwrap();
    }
    let whole: Vec<String> = (4..=103).map(|seq| format!("{{\"seq\":{seq}}}")).collect();
    assert_eq!(archive.events("long", 3, 100).await.unwrap(), whole);
}

/// What is shown of the newest, and by what it is judged.
async fn is_whole(archive: &Archive) {
    let top = &archive.list("all", None, 1).await.unwrap()[0];
    let told: Told<'_> = serde_json::from_str(&top.told).unwrap();
    assert_eq!((told.title.as_ref(), told.price), ("tea a119", Some(400)));
    for _ in 0..2 {
        let bodies = archive.bodies(vec!["a119".into(), "a007".into(), "zzz".into()]).await;
        assert_eq!(
            bodies.unwrap(),
            [Some("{\"id\":\"a119\",\"seq\":4}".to_owned()), None, None]
        );
    }
}

/// What was said, with a line that is taken back afterwards; and the orders of what was sold above.
async fn notes(archive: &Archive) {
    let said = |n: u64, order, body: &str| Note {
        list: "chat/a001".into(),
        // Two in a span.
        at_ms: n * 150_000,
        id: format!("{n:04}"),
        order,
        body: body.into(),
    };
    let all: Vec<Note> = (1..=130).map(|n| said(n, 1, "hi")).collect();
    archive.note(all.clone()).await.unwrap();
    archive.note(vec![said(129, 2, "gone")]).await.unwrap();
    if archive.is_shared() {
        archive.note(all).await.unwrap();
    }
    let newest = archive.notes("chat/a001", None, 3).await.unwrap();
    assert_eq!(newest, [said(130, 1, "hi"), said(129, 2, "gone"), said(128, 1, "hi")]);
    let place = Some((newest[2].at_ms, newest[2].id.clone()));
    assert_eq!(archive.notes("chat/a001", place, 200).await.unwrap().len(), 127);
    let orders = archive.notes("orders/bob", None, 2).await.unwrap();
    assert_eq!(
        orders.iter().map(|order| order.body.as_str()).collect::<Vec<_>>(),
        ["a119", "a118"]
    );
    assert_eq!(archive.notes("orders", None, 500).await.unwrap().len(), 119);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_keeps_an_archive() {
    let dir = tempfile::tempdir().unwrap();
    check(&Archive::embedded(dir.path()).unwrap()).await;
    let again = Archive::embedded(dir.path()).unwrap();
    assert_eq!(names(&again, "closed", None, 1).await, ["a119"], "after a restart");
    assert!(Archive::embedded(dir.path()).is_err(), "one process at a time");
}

#[tokio::test]
async fn a_read_that_is_answered_doesn_t_hide_that_writes_fail() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    archive.heard::<()>(Err(failed("no room"))).unwrap_err();
    archive.list("all", None, 1).await.unwrap();
    archive.bodies(vec!["lot".into()]).await.unwrap();
    archive.card("lot").await.unwrap();
    assert!(archive.ails().is_some());
    archive.reach(0, Offset::default()).await.unwrap();
    assert_eq!(archive.ails(), None);
}

#[tokio::test(start_paused = true)]
async fn an_archive_that_is_back_isn_t_missed_though_nobody_asks() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    tokio::spawn(archive.clone().look_after());
    // A full disk can be read: that says nothing while somebody's writes keep failing.
    for _ in 0..9 {
        archive.heard::<()>(Err(failed("no room"))).unwrap_err();
        sleep(UNASKED * 2 / 3).await;
        assert!(archive.ails().is_some());
    }
    sleep(2 * UNASKED).await;
    assert_eq!(archive.ails(), None);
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
    let (hosts, ca) = (cassandra.says("CQL"), cassandra.says("CQL_CA"));
    let open = |keyspace: &str| Archive::cql(&format!("cql://{hosts}/{keyspace}?ca={ca}")).unwrap();
    let node = hosts.split(',').next().unwrap();
    create_tables(node, &open("whole")).await;
    check(&open("whole")).await;
    strangers_are_not_spoken_to(hosts, dir.path()).await;
    crate::cql::schema::tests::check(node).await;
    empty_days_are_forgotten(node, &open("whole")).await;
    lists_are_read_again_once_they_have_changed(node, &open("whole"), &open("whole")).await;
    who_begins_in_the_middle_has_a_list_read_ahead(node, &open("whole")).await;
    let pid = cassandra.pids()["node2"];
    let killed = std::process::Command::new("kill")
        .args(["-9", &pid.to_string()])
        .status()
        .unwrap();
    assert!(killed.success());
    // The others need a moment to see that it is dead. Until then any question may go to it and end in nothing; an answer is right.
    let (hurt, until) = (open("whole"), Instant::now() + Duration::from_secs(60));
    let newest = async || hurt.list("closed", None, 1).await;
    assert_eq!(&*soon(until, newest).await[0].auction, "a119");
    let late = fold(None, seen("late", Phase::Closed, 1..=3), 1 << 42).unwrap();
    soon(until, async || hurt.put(vec![late.clone()]).await).await;
    assert_eq!(&*soon(until, newest).await[0].auction, "late");
    let events = soon(until, async || hurt.events("late", 0, 9).await).await;
    assert_eq!(events.len(), 3);
}

/// Waits until every Cassandra node has the archive's tables.
///
/// After a schema change, the driver waits only for the nodes that it is connected to. A node that has just started may miss
/// the connection timeout, and a quorum read then fails there with `INCOMPATIBLE_SCHEMA`. In production the caller retries.
async fn create_tables(node: &str, archive: &Archive) {
    soon(Instant::now() + Duration::from_secs(120), async || {
        archive.card("none").await
    })
    .await;
    let session = SessionBuilder::new()
        .known_node(node)
        .connection_timeout(Duration::from_secs(60));
    session.build().await.unwrap().await_schema_agreement().await.unwrap();
}

/// These nodes would answer without TLS, too.
async fn strangers_are_not_spoken_to(hosts: &str, dir: &Path) {
    let (other, ca) = (rcgen::generate_simple_self_signed([]).unwrap(), dir.join("other.pem"));
    std::fs::write(&ca, other.cert.pem()).unwrap();
    let archive = Archive::cql(&format!("cql://{hosts}/whole?ca={}", ca.display())).unwrap();
    let why = archive.card("a001").await.unwrap_err();
    assert!(why.0.contains("UnknownIssuer"), "{why}");
}

/// Whoever looks for what is live finds an empty day of long ago once, and then nobody reads it again.
async fn empty_days_are_forgotten(node: &str, archive: &Archive) {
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

/// A row that is taken away behind the archives' backs shows whether the database is asked.
async fn lists_are_read_again_once_they_have_changed(node: &str, reader: &Archive, writer: &Archive) {
    let schedule = async |auction: &str, start_ms: u64| {
        let seen = Seen {
            seller: "ann".into(),
            start_ms: Some(start_ms),
            ..seen(auction, Phase::Scheduled, 0..=0)
        };
        writer.put(vec![fold(None, seen, 1).unwrap()]).await.unwrap();
    };
    let finds = async |wanted: &[&str]| {
        let found = reader.list("seller/ann", None, 9).await?;
        let found: Vec<&str> = found.iter().map(|entry| &*entry.auction).collect();
        (found == wanted)
            .then_some(())
            .ok_or_else(|| Failed(format!("{found:?}, not {wanted:?}")))
    };
    let until = Instant::now() + Duration::from_secs(30);
    // In the year 2100: rows so new aren't kept for their age.
    let cup_ms = 1_583 * 30 * 86_400_000;
    schedule("cup", cup_ms).await;
    soon(until, async || finds(&["cup"]).await).await;
    let in_order = SessionBuilder::new().timestamp_generator(Arc::new(MonotonicTimestampGenerator::new()));
    let session = in_order.known_node(node).build().await.unwrap();
    let row = "whole.lists WHERE list = 'seller/ann' AND span = 1583 AND part = 0";
    let kept = session
        .query_unpaged(format!("SELECT JSON * FROM {row}"), ())
        .await
        .unwrap();
    let kept: (String,) = kept.into_rows_result().unwrap().first_row().unwrap();
    // Until the reader has heard its first news it asks each time.
    let is_not_asked = async || {
        finds(&["cup"]).await?;
        session.query_unpaged(format!("DELETE FROM {row}"), ()).await.unwrap();
        let found = finds(&["cup"]).await;
        session
            .query_unpaged("INSERT INTO whole.lists JSON ?", &kept)
            .await
            .unwrap();
        if found.is_err() {
            schedule("cup", cup_ms).await;
        }
        found
    };
    soon(until, is_not_asked).await;
    // In a span that the reader has never heard of.
    schedule("pot", 1 << 43).await;
    soon(until, async || finds(&["pot", "cup"]).await).await;
}

/// Rows that are added behind the archive's back show whether the database is asked.
async fn who_begins_in_the_middle_has_a_list_read_ahead(node: &str, reader: &Archive) {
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
    // Each time there is one more at its end, until the reader no longer sees that.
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
    panic!("the database is asked each time");
}

/// The first answer that isn't an error.
async fn soon<T>(until: Instant, ask: impl AsyncFn() -> Result<T, Failed>) -> T {
    loop {
        match ask().await {
            Ok(answer) => return answer,
            Err(error) => assert!(Instant::now() < until, "{error}"),
        }
        tokio::task::yield_now().await;
    }
}
