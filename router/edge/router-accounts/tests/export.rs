//! An account export is either complete or aborted.

use archive::{Archive, AuctionState, Phase, Record, project};
use auction::{Action, Id};
use marketplace::account::{AccountOp, Relations};
use reqwest::Method;
use router::{Options, Ports};
use router_testkit::{
    fake::archives::{NodeArchives, seen},
    harness::{TestEdge, options},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, path::Path, sync::Arc};
use testkit::timing;

#[tokio::test]
async fn an_export_is_complete() {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(home.path()).unwrap();
    let pots = (0..250).map(|n| AuctionState {
        bidders: ["m-ann".to_owned()].into(),
        ..seen(&format!("pot{n}"), Phase::Closed, "Tea pot", 100, n)
    });
    let pots = pots.filter_map(|pot| project(None, pot, 0)).collect();
    archive.put(pots).await.unwrap();
    let (archive, options) = (
        Some(archive),
        Options {
            deadline_ms: timing::window_ms(200),
            ..options()
        },
    );
    let kit = TestEdge::with_ports(options, |ports| Ports { archive, ..ports }).await;
    let (ann, seller) = (kit.member("ann"), kit.guest("seller").await);
    kit.live(&seller, "tea").await;
    for n in 0..600 {
        let who = if n % 2 == 0 { "m-ann" } else { "bob" };
        kit.fake.act(
            "tea",
            who,
            Action::Bid {
                amount: 1_000 + 100 * n,
            },
        );
    }
    let bids = AccountOp::Relate {
        auction: Id::parse("tea").unwrap(),
        add: Relations::BIDS,
        drop: Relations::default(),
    };
    kit.fake.accounts.apply(&Id::parse(&ann.id).unwrap(), bids).unwrap();

    let (status, all) = kit.call(Method::GET, "/api/v1/me/export", Some(&ann), json!({})).await;
    assert_eq!((status.as_u16(), &all["name"]), (200, &json!("ann")), "{all}");
    let many = |list: &str| all[list].as_array().unwrap().len();
    assert_eq!((many("auctions"), many("bids")), (251, 300));
    assert_eq!((many("messages"), all.get("said")), (0, None));
    let last = &all["bids"][299];
    assert_eq!((&last["seq"], &last["amount"]), (&json!(600), &json!(60_800)));

    // An unreadable auction aborts the export.
    kit.fake.make_unreadable(Some("tea"));
    let asked = kit.http.get(kit.url("/api/v1/me/export")).bearer_auth(&ann.token);
    let answer = asked.send().await.unwrap();
    assert_eq!(answer.status(), 200);
    assert!(answer.bytes().await.is_err());
}

/// A node's archive, with one of Ann's chat messages.
async fn archive_with_message(home: &Path, node: u64) -> Archive {
    let archive = Archive::embedded(&home.join(node.to_string())).unwrap();
    let message = Record {
        list: "said/m-ann".into(),
        at_ms: node,
        id: node.to_string(),
        order: 1,
        body: json!({"auction": format!("lot{node}"), "at_ms": node, "text": "Hello"}).to_string(),
    };
    archive.put_records(vec![message]).await.unwrap();
    archive
}

#[tokio::test]
async fn an_export_covers_all_nodes_or_aborts() {
    // unreachable node | exported messages
    for (away, messages) in [(None, Some(json!(["lot3", "lot2", "lot1"]))), (Some(2), None)] {
        let home = tempfile::tempdir().unwrap();
        let archive = Some(Archive::embedded(home.path()).unwrap());
        let mut archives = BTreeMap::new();
        for node in (1..=3).filter(|node| Some(*node) != away) {
            archives.insert(node, archive_with_message(home.path(), node).await);
        }
        let chats = Arc::new(NodeArchives(archives));
        let kit = TestEdge::with_ports(options(), |ports| Ports {
            archive,
            chats,
            ..ports
        })
        .await;
        let ann = kit.member("ann");
        let asked = kit.http.get(kit.url("/api/v1/me/export")).bearer_auth(&ann.token);
        let response: Option<Value> = asked.send().await.unwrap().json().await.ok();
        let listed = response.map(|all| {
            let all = all["messages"].as_array().unwrap().iter();
            all.map(|one| one["auction"].clone()).collect::<Value>()
        });
        assert_eq!(listed, messages, "{away:?}");
    }
}
