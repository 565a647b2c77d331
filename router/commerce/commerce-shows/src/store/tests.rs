//! The stored form of shows: reads from other nodes, restores, lost responses and the conversion of older records.

use super::*;
use crate::model::{After, Lot, ShowDetails};
use commerce_core::{
    ports::Cluster,
    testing::{CommitFault, MemoryCluster},
};
use commerce_types::{
    error::Error,
    ids::{fixed_id, stable_hash},
};
use marketplace::record::RecordCommit;
use serde_json::json;
use std::sync::Arc;

fn show_id() -> ShowId {
    ShowId::from_name("0123456789").unwrap()
}

fn lot(n: usize) -> Lot {
    let summary = json!({"title": "Cup", "currency": "KRW", "start_price": 1, "duration_ms": 9});
    serde_json::from_value(json!({"auction": format!("l{n}"), "status": "queued", "summary": summary})).unwrap()
}

async fn change(cx: &Context, change: impl Fn(&mut Show) + Send) -> Show {
    modify(cx, &show_id(), change).await.unwrap()
}

async fn read_show(cx: &Context) -> Show {
    get(cx, &show_id()).await.unwrap().value
}

/// A cluster with one show, and the node that wrote it.
async fn cluster_with(lots: usize) -> (Arc<MemoryCluster>, Arc<Context>) {
    let cluster = MemoryCluster::new();
    let (cx, show) = (
        cluster.context(),
        Show::new(show_id(), fixed_id("sue"), ShowDetails::default(), 1),
    );
    insert(&cx, show).await.unwrap();
    change(&cx, |show| show.lots.extend((1..=lots).map(lot))).await;
    (cluster, cx)
}

fn numbers(show: &Show) -> Vec<u32> {
    show.lots.iter().filter_map(|lot| lot.number).collect()
}

#[tokio::test]
async fn a_node_catches_up_with_any_changes_in_one_further_read() {
    let (cluster, writer) = cluster_with(20).await;
    let readers = [1, 2, 7, 50].map(|period| (period, cluster.context()));
    for step in 100..600 {
        let random = |what: &str, below: usize| stable_hash(&format!("{what}{step}")) as usize % below;
        let before = cluster.records("show_lot");
        let written = change(&writer, |show| {
            let (from, count) = (random("from", show.lots.len()), show.lots.len());
            match random("kind", 4) {
                0 if count > 1 => drop(show.lots.remove(from)),
                1 => show.lots[from].summary.start_price += 1,
                2 => {
                    let moved = show.lots.remove(from);
                    show.lots.insert(random("to", count), moved);
                }
                _ => show.lots.insert(random("to", count + 1), lot(step)),
            }
        })
        .await;
        let after = cluster.records("show_lot");
        assert_eq!(after.len(), written.lots.len());
        assert!(after.iter().filter(|record| !before.contains(record)).count() <= 3);
        for (_, reader) in readers.iter().filter(|(period, _)| step % period == 0) {
            let requests = cluster.requests();
            assert_eq!(read_show(reader).await, written);
            assert!(cluster.requests() - requests <= 2);
        }
    }
}

#[tokio::test]
async fn a_cache_from_before_a_restore_is_not_used_for_the_same_revision() {
    let (cluster, stale) = cluster_with(3).await;
    let mut writes = vec![write("show_lot", "", None, Change::Clear)];
    for record in ["show", "show_lot"].into_iter().flat_map(|kind| cluster.records(kind)) {
        writes.push(write(&record.kind, &record.name, None, Change::Put(record.value)));
    }
    let lost = change(&stale, |show| show.lots[1].summary.title = "Lost".into()).await;
    let partition = show_id().as_id().clone();
    cluster.commit(RecordCommit { partition, writes }).await.unwrap();
    let kept = change(&cluster.context(), |show| show.lots[1].summary.title = "Kept".into()).await;
    assert_eq!(lost.revision, kept.revision);
    assert_eq!(read_show(&stale).await, kept);
}

#[tokio::test]
async fn a_missing_record_is_an_error_and_not_a_shorter_queue() {
    let ((cluster, cx), id) = (cluster_with(3).await, show_id());
    let last = cluster.records("show_lot").remove(2);
    cx.records.delete::<LotRecord>(id.as_id(), &last.name).await.unwrap();
    assert!(matches!(get(&cluster.context(), &id).await, Err(Error::Corrupt(_))));
}

#[tokio::test]
async fn a_retry_after_any_fault_starts_one_lot() {
    for fault in [CommitFault::Lost, CommitFault::ResponseLost, CommitFault::Repeated] {
        let (cluster, cx) = cluster_with(3).await;
        cluster.fail_commit(0, fault);
        let next = |show: &mut Show| show.next(&After::Nothing, 1, 2);
        assert_eq!(
            update(&cx, &show_id(), next).await.is_ok(),
            fault == CommitFault::Repeated
        );
        let show = update(&cx, &show_id(), next).await.unwrap();
        assert_eq!((show.started().len(), cluster.records("show_lot").len()), (1, 3));
        assert_eq!(read_show(&cluster.context()).await, show);
    }
}

#[tokio::test]
async fn a_show_of_release_0_3_0_keeps_its_format_until_its_first_write() {
    let cluster = MemoryCluster::new();
    let cx = cluster.context();
    let mut old = Show::new(show_id(), fixed_id("sue"), ShowDetails::default(), 1);
    old.lots.extend((1..=3).map(lot));
    let stored = json!(old).to_string();
    let writes = vec![write("show", ONLY, None, Change::Put(stored.as_bytes().into()))];
    cx.records.commit(show_id().as_id(), writes).await.unwrap();
    let header = || String::from_utf8(cluster.records("show")[0].value.to_vec()).unwrap();

    assert_eq!(numbers(&read_show(&cx).await), [1, 2, 3]);
    assert!(header() == stored && !stored.contains("number"));
    change(&cx, |show| show.lots.reverse()).await;
    assert!(header().starts_with(r#"{"_format":2,"#), "{}", header());
    assert!(header().contains(r#""lots":[],"chain":{"count":3,"checksum":"#));

    change(&cluster.context(), |show| show.lots.push(lot(4))).await;
    assert_eq!(numbers(&read_show(&cx).await), [3, 2, 1, 4]);
    assert_eq!(cluster.records("show_lot").len(), 4);
}

#[test]
fn the_checksum_is_a_stored_format() {
    let record = concat!(
        r#"000000000005-0000{"after":null,"lot":{"auction":"l1","summary":"#,
        r#"{"title":"Cup","currency":"KRW","start_price":1,"duration_ms":9,"buy_now":null},"status":"queued"}}"#
    );
    let (chain, _) = LotChain::default().rewrite(&[lot(1)], 5).unwrap();
    assert_eq!(
        json!(chain.digest),
        json!({"count": 1, "checksum": stable_hash(record)})
    );
}
