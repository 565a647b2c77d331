//! The `order` topic of the socket: tells the parties to a sale that its order has changed.

use crate::orders::OrdersState;
use auction::{AuctionId, Id};
use commerce::orders::{guests::same_person, lists::offers_of};
use futures_util::{StreamExt as _, stream};
use marketplace::topic::Topic;
use placement::NodeId;
use router_core::http::problem::Problem;
use router_watch::{ChangeStream, ShardTopic, TopicSource, Update, fingerprint};
use std::{collections::HashMap, sync::Arc};

pub fn source(state: Arc<OrdersState>) -> TopicSource<AuctionId> {
    Box::new(move |auction, publisher| {
        let state = state.clone();
        publisher.follow(Box::new(OrderTopic { state, auction }))
    })
}

struct OrderTopic {
    state: Arc<OrdersState>,
    auction: AuctionId,
}

#[erased::boxed]
impl ShardTopic for OrderTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        let OrderTopic { state, auction } = self;
        let seller = state.commerce.ports.cluster.seller_of(auction).await?;
        let mut topics = vec![Topic::Order(auction.clone())];
        topics.extend(seller.map(Topic::Records));
        let changes = topics.into_iter().map(|topic| state.routes.changes(topic));
        Ok(stream::select_all(changes).boxed())
    }

    async fn read(&self, _: NodeId) -> Result<Update, Problem> {
        Ok(Update::Private {
            what: "order",
            a: Some(self.auction.clone()),
            parties: order_parties(&self.state, &self.auction).await?,
        })
    }

    async fn outlives_auction(&self) -> Result<bool, Problem> {
        Ok(!order_parties(&self.state, &self.auction).await?.is_empty())
    }
}

/// The seller, and the buyer of each offer under all of their ids.
async fn order_parties(state: &OrdersState, auction: &AuctionId) -> Result<HashMap<Id, u64>, Problem> {
    let cx = &state.commerce;
    let mut parties = HashMap::new();
    let Some(seller) = cx.ports.cluster.seller_of(auction).await? else {
        return Ok(parties);
    };
    for row in Box::pin(offers_of(cx, &seller, auction)).await? {
        let order = &row.order;
        let at = row.line;
        let line = &order.lines[at];
        let shown = (line, order.parcel_of(at), order.amount_due(at), order.combined_with(at));
        let visible = fingerprint(serde_json::to_vec(&shown).unwrap_or_default());
        for party in same_person(cx, &line.buyer).await?.into_iter().chain([seller.clone()]) {
            let known: &mut u64 = parties.entry(party).or_default();
            *known = fingerprint((*known, visible));
        }
    }
    Ok(parties)
}
