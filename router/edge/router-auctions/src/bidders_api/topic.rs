//! The `bidders` topic of the socket: tells a user that their approval for an auction has changed.

use auction::{ApprovalStatus, AuctionId, Id};
use futures_util::{StreamExt as _, stream};
use placement::NodeId;
use router_core::{http::problem::Problem, ports::Freshness, routing::ShardRouter};
use router_watch::{ChangeStream, ShardTopic, TopicSource, Update, fingerprint};
use std::{collections::HashMap, sync::Arc, time::Duration};

/// Shards do not report changes of approvals, so the edge polls once for all of its watchers.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub fn source(routes: Arc<ShardRouter>) -> TopicSource<AuctionId> {
    Box::new(move |auction, publisher| {
        let routes = routes.clone();
        publisher.follow(Box::new(BiddersTopic { routes, auction }))
    })
}

struct BiddersTopic {
    routes: Arc<ShardRouter>,
    auction: AuctionId,
}

#[erased::boxed]
impl ShardTopic for BiddersTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        Ok(stream::iter([self.routes.me()]).chain(stream::pending()).boxed())
    }

    async fn read(&self, _: NodeId) -> Result<Update, Problem> {
        Ok(Update::Private {
            what: "bidders",
            a: Some(self.auction.clone()),
            parties: bidders(&self.routes, &self.auction).await?,
        })
    }

    fn refresh_interval(&self) -> Option<Duration> {
        Some(REFRESH_INTERVAL)
    }
}

/// The users that have an approval status.
async fn bidders(routes: &ShardRouter, auction: &AuctionId) -> Result<HashMap<Id, u64>, Problem> {
    let view = routes.read(auction, Freshness::AtLeast(0)).await?;
    let visible = |status: ApprovalStatus| match status {
        ApprovalStatus::Requested => fingerprint("requested"),
        ApprovalStatus::Approved { up_to } => fingerprint(up_to),
        ApprovalStatus::Banned { .. } => fingerprint("banned"),
    };
    let bidders = view.bidders.into_iter();
    Ok(bidders.map(|(user, status)| (user, visible(status))).collect())
}
