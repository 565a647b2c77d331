//! Durability, paging, and the copies of the cluster map's and the archive's entries.

use super::{KIND, Outage, wait_for_entries};
use archive::{Archive, Record};
use auction::{Id, Rights};
use marketplace::record::{Change, RecordCommit, RecordRequest, RecordWrite};
use placement::{AuditEntry, ClusterMap, NodeId, ReplicaId, ShardId};
use reqwest::Method;
use router::{Ports, ports::Records as _};
use router_testkit::{
    fake::{Fake, map::three_nodes},
    harness::{TestEdge, options},
    staff::{audit_log, list},
};
use serde_json::json;
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::watch;

/// An audited action. Returns its status.
async fn clear_strikes(edge: &TestEdge, bidder: &str) -> u16 {
    let (operator, path) = (
        edge.staff("olga", Rights::OPERATOR),
        format!("admin/bidders/{bidder}/strikes"),
    );
    edge.send(Method::DELETE, &path, &operator, json!({})).await.0
}

/// Takes `count` audited actions, and returns their entries, newest first.
async fn take_actions(edge: &TestEdge, count: usize) -> Vec<String> {
    let mut entries = Vec::new();
    for bidder in (0..count).map(|n| format!("guest-{n}")) {
        assert_eq!(clear_strikes(edge, &bidder).await, 200);
        entries.insert(0, format!("olga: Cleared the strikes of user {bidder}"));
    }
    entries
}

fn map_entry(version: u64, at_ms: u64, description: &str) -> AuditEntry {
    AuditEntry {
        at_ms,
        actor: "root".into(),
        description: description.into(),
        force_reason: None,
        version,
    }
}

fn map_with(entries: Vec<AuditEntry>) -> Arc<ClusterMap> {
    let mut map = three_nodes();
    map.rebalance.audit_log = entries;
    Arc::new(map)
}

#[tokio::test]
async fn entries_are_striped_without_a_head_and_paged_newest_first() {
    let edge = TestEdge::new().await;
    // The migrations have transactions, and so heads, in the same partitions.
    edge.fake.wait_until_migrations_started().await;
    let old_heads = edge.fake.led_records("head");
    let expected = take_actions(&edge, 40).await;
    for limit in [1, 7, 40, 100] {
        assert_eq!(audit_log(&edge, &format!("limit={limit}")).await, expected, "{limit}");
    }
    let stripes = BTreeSet::from_iter(edge.fake.led_records(KIND).into_iter().map(|one| one.partition));
    assert_eq!(stripes.len(), 2);
    for head in edge.fake.led_records("head") {
        assert!(
            old_heads.contains(&head) || !stripes.contains(&head.partition),
            "{head:?}"
        );
    }

    let reads = edge.fake.record_reads();
    assert_eq!(list(&edge, "kind=read").await.1, json!({"items": [], "next": null}));
    assert_eq!(edge.fake.record_reads() - reads, 2, "a filter skips no records");
    for query in ["kind=writes", "cursor=x"] {
        assert_eq!(list(&edge, query).await.0, 400, "{query}");
    }
}

#[tokio::test]
async fn another_stripe_takes_the_entry_and_the_list_fails_rather_than_omit_a_stripe() {
    for (shard, applies_commits) in [(1, false), (2, true)] {
        let (edge, outage) = Outage::edge(&Fake::new(), &[shard], applies_commits).await;
        let expected = take_actions(&edge, 12).await;
        let (status, problem) = list(&edge, "").await;
        assert_eq!((status, &problem["code"]), (503, &json!("unavailable")));
        outage.end();
        assert_eq!(audit_log(&edge, "limit=3").await, expected);
    }
}

#[tokio::test]
async fn an_action_whose_entry_cannot_be_stored_is_not_taken() {
    let (edge, outage) = Outage::edge(&Fake::new(), &[1, 2], false).await;
    let (ann, olga) = (edge.member("ann"), edge.staff("olga", Rights::OPERATOR));
    let ban = json!({"blocked": "fraud"});
    assert_eq!(edge.send(Method::PUT, "admin/users/m-ann", &olga, ban).await.0, 503);
    outage.end();
    let (status, account) = edge.send(Method::GET, "me", &ann, json!({})).await;
    assert_eq!((status, account.get("blocked")), (200, None));
    assert!(audit_log(&edge, "").await.is_empty());
}

#[tokio::test]
async fn the_entry_is_stored_while_its_action_is_in_flight() {
    let edge = TestEdge::new().await;
    edge.live(&edge.guest("seller").await, "tea").await;
    let (olga, stall) = (edge.staff("olga", Rights::OPERATOR), edge.fake.stall().await);
    let pause = edge.send(Method::POST, "auctions/tea/pause", &olga, json!({}));
    let observe = async {
        assert_eq!(
            wait_for_entries(&edge, 1).await,
            ["olga: Paused auction tea (outcome unknown)"]
        );
        drop(stall);
    };
    let ((status, _), ()) = tokio::join!(pause, observe);
    assert_eq!(status, 200);
    assert_eq!(audit_log(&edge, "").await, ["olga: Paused auction tea"]);
}

#[tokio::test]
async fn the_outcome_wins_over_a_provisional_entry_in_another_stripe() {
    let edge = TestEdge::new().await;
    for (id, stripes) in [("a", ["_shard-1", "_shard-2"]), ("b", ["_shard-2", "_shard-1"])] {
        for (stripe, what) in stripes.into_iter().zip(["Paused", "Paused (outcome unknown)"]) {
            let entry = json!({"at_ms": 1, "who": "olga", "what": what});
            edge.fake
                .put_record(KIND, stripe, &format!("action/{:016x}/{id}", !1_u64), &entry);
        }
    }
    assert_eq!(audit_log(&edge, "limit=1").await, ["olga: Paused"; 2]);
}

#[tokio::test]
async fn map_entries_are_copied_once_and_again_after_a_restore() {
    let edge = TestEdge::new().await;
    let (map, _) = watch::channel(map_with(vec![map_entry(1, 2_000, "pause")]));
    for _node in 0..3 {
        tokio::spawn(edge.edge.copy_audit_entries(map.subscribe()));
    }
    assert_eq!(wait_for_entries(&edge, 1).await, ["root: pause"]);

    // The backup has the old cluster's entry of the same map version, and the new map has dropped its first entry.
    let clear = RecordWrite {
        kind: KIND.into(),
        name: String::new(),
        if_version: None,
        change: Change::Clear,
    };
    let restore = RecordRequest::Commit(RecordCommit {
        partition: Id::parse("_shard-1").unwrap(),
        writes: vec![clear],
    });
    edge.fake.record_request(NodeId(2), ShardId(1), restore).await.unwrap();
    let old = json!({"at_ms": 1_000, "who": "root", "what": "old cluster"});
    let name = format!("action/{:016x}/map-1", !1_000_u64);
    edge.fake.put_record(KIND, "_shard-1", &name, &old);
    let mut restored = map_with(vec![map_entry(2, 3_000, "restore")]);
    let placement = Arc::make_mut(&mut restored).placement.get_mut(&ShardId(1)).unwrap();
    placement.replicas = vec![(NodeId(2), ReplicaId(9))];
    map.send_replace(restored);

    let entries = wait_for_entries(&edge, 3).await;
    assert_eq!(entries, ["root: restore", "root: pause", "root: old cluster"]);
    assert_eq!(edge.fake.led_records(KIND).len(), 3);
}

/// An audit entry as release 0.2.0 archived it.
fn archived_entry(id: &str, at_ms: u64, who: &str, what: &str) -> Record {
    Record {
        list: "audit".into(),
        at_ms,
        id: id.into(),
        order: 1,
        body: json!({"at_ms": at_ms, "who": who, "what": what}).to_string(),
    }
}

#[tokio::test]
async fn the_upgrade_copies_the_archives_entries_without_duplicates() {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(home.path()).unwrap();
    // The cluster map has this entry too.
    let mut records = vec![archived_entry("map-1", 500, "root", "pause")];
    let mut expected = vec!["root: resume".to_owned(), "root: pause".to_owned()];
    for at_ms in (1..=250).rev() {
        let verb = if at_ms % 50 == 0 { "read the address" } else { "Ship" };
        let what = format!("order lot-{at_ms}: {verb}");
        records.push(archived_entry(&format!("{at_ms:016x}"), at_ms, "olga", &what));
        expected.push(format!("olga: {what}"));
    }
    archive.put_records(records).await.unwrap();
    let archive = Some(archive);
    let edge = TestEdge::with_ports(options(), |ports| Ports { archive, ..ports }).await;
    let upgraded = map_with(vec![map_entry(1, 500, "pause"), map_entry(2, 600, "resume")]);
    let mut old_map = upgraded.clone();
    Arc::make_mut(&mut old_map).run_state.is_migrating = true;
    let (map, _) = watch::channel(old_map);
    for _node in 0..2 {
        tokio::spawn(edge.edge.copy_audit_entries(map.subscribe()));
    }
    assert_eq!(audit_log(&edge, "").await, [""; 0], "release 0.2.0 may still run");

    map.send_replace(upgraded);
    assert_eq!(wait_for_entries(&edge, 252).await, expected);
    assert_eq!(audit_log(&edge, "kind=read").await.len(), 5);
    assert_eq!(edge.fake.led_records(KIND).len(), 252);
}
