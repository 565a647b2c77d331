//! The `media` topic of the socket: a lot's public images and videos.

use super::{ItemMediaState, gallery};
use auction::AuctionId;
use marketplace::topic::Topic;
use placement::NodeId;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
};
use router_watch::{AuctionVisibility, ChangeStream, ShardTopic, TopicSource, Update};
use std::{sync::Arc, time::Duration};

/// Item media is read again without a change, because its signed URLs expire.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);

pub fn source(state: Arc<ItemMediaState>) -> TopicSource<AuctionId> {
    Box::new(move |auction, publisher| {
        let state = state.clone();
        publisher.follow(Box::new(MediaTopic { state, auction }))
    })
}

struct MediaTopic {
    state: Arc<ItemMediaState>,
    auction: AuctionId,
}

#[erased::boxed]
impl ShardTopic for MediaTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        Ok(self.state.routes.changes(Topic::Media(self.auction.clone())))
    }

    async fn read(&self, node: NodeId) -> Result<Update, Problem> {
        let MediaTopic { state, auction } = self;
        let items = gallery::public_after_change(state, auction, node).await?;
        let original_items = match items.is_empty() {
            true => gallery::of_original(state, auction, Duration::ZERO).await?,
            false => None,
        };
        Ok(Update::Public(encode(&ServerFrame::Media {
            a: auction.as_str(),
            items,
            original_items,
        })))
    }

    fn refresh_interval(&self) -> Option<Duration> {
        Some(REFRESH_INTERVAL)
    }
}

#[erased::boxed]
impl AuctionVisibility for ItemMediaState {
    async fn check_public(&self, auction: &AuctionId) -> Result<(), Problem> {
        gallery::authorize(self, auction, None).await.map(drop)
    }
}
