//! An account export is either complete or aborted.

use crate::{
    auctions::search::seen,
    harness::{TestEdge, options},
};
use archive::{Archive, AuctionState, Cursor, Phase, Record, project};
use async_trait::async_trait;
use auction::{Action, AuctionId, Id};
use futures_util::stream::BoxStream;
use marketplace::account::{AccountOp, Relations};
use placement::NodeId;
use reqwest::Method;
use router::{
    Options, Ports,
    ports::{ChatMessage, Chats, PortError},
};
use serde_json::{Value, json};
use std::sync::Arc;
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
    assert_eq!(many("messages"), many("said"));
    let last = &all["bids"][299];
    assert_eq!((&last["seq"], &last["amount"]), (&json!(600), &json!(60_800)));

    // An unreadable auction aborts the export.
    kit.fake.make_unreadable(Some("tea"));
    let asked = kit.http.get(kit.url("/api/v1/me/export")).bearer_auth(&ann.token);
    let answer = asked.send().await.unwrap();
    assert_eq!(answer.status(), 200);
    assert!(answer.bytes().await.is_err());
}

/// Per-node archives that each hold one of Ann's orders. The node `away` is unreachable.
struct PerNodeArchives {
    away: Option<u64>,
}

#[async_trait]
impl Chats for PerNodeArchives {
    async fn post(&self, node: NodeId, _: &AuctionId, _: ChatMessage) -> Result<ChatMessage, PortError> {
        Err(PortError::Unreachable(node.0))
    }

    async fn follow(
        &self,
        node: NodeId,
        _: &AuctionId,
        _: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        Err(PortError::Unreachable(node.0))
    }

    async fn archive_records(
        &self,
        node: NodeId,
        list: &str,
        _: Option<Cursor>,
        _: usize,
    ) -> Result<Vec<Record>, PortError> {
        if self.away == Some(node.0) {
            return Err(PortError::Unreachable(node.0));
        }
        if list != "orders/m-ann" {
            return Ok(Vec::new());
        }
        // The third order has since been offered to another bidder.
        let to = if node.0 == 3 { "m-eve" } else { "m-ann" };
        let sold = json!({
            "auction": format!("lot{}", node.0), "title": "A teapot", "seller": "sue", "to": to, "amount": 1_000, "currency": "KRW",
            "stage": "open", "offer": 1, "changed_ms": 0,
        });
        Ok(vec![Record {
            list: list.into(),
            at_ms: node.0,
            id: "order".into(),
            order: 1,
            body: sold.to_string(),
        }])
    }
}

#[tokio::test]
async fn an_export_covers_all_nodes_or_aborts() {
    // unreachable node | exported orders
    for (away, orders) in [(None, Some(json!(["lot2", "lot1"]))), (Some(2), None)] {
        let home = tempfile::tempdir().unwrap();
        let archive = Some(Archive::embedded(home.path()).unwrap());
        let chats = Arc::new(PerNodeArchives { away });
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
            let all = all["orders"].as_array().unwrap().iter();
            all.map(|one| one["auction"].clone()).collect::<Value>()
        });
        assert_eq!(listed, orders, "{away:?}");
    }
}
