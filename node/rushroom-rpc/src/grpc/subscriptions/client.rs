//! A peer's typed subscriptions.

use super::connection::Subscription;
use crate::grpc::{client::PeerClient, convert};
use auction::{AuctionId, FeedItem, FeedPosition};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use marketplace::topic::Topic;
use placement::{NodeId, ShardId};
use proto::shard::v1::{self as pb, subscription_request::Request, update::Update, watch_request};
use router_core::{
    ports::{AuctionHead, ChatMessage, PortError},
    presence::{PresenceReport, RemotePresence},
};
use tonic::{Code, Status};

type Updates<T> = Result<BoxStream<'static, T>, PortError>;

impl PeerClient {
    /// Subscribes to an auction's feed.
    pub(crate) async fn subscribe_feed(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Updates<FeedItem> {
        let request = Request::Feed(convert::encode_follow(shard, auction, from));
        let subscription = self.subscribe(request).await?;
        Ok(decoded(subscription, |update| match update {
            Update::Feed(item) => convert::decode_feed_item(item).ok(),
            _ => None,
        }))
    }

    /// Subscribes to an auction's chat.
    pub(crate) async fn subscribe_chat(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Updates<ChatMessage> {
        let request = Request::Chat(convert::encode_chat_follow(shard, auction, after));
        let subscription = self.subscribe(request).await?;
        Ok(decoded(subscription, |update| match update {
            Update::Chat(message) => convert::decode_chat_message(message).ok(),
            _ => None,
        }))
    }

    /// Watches a topic.
    pub(crate) async fn watch_topic(&self, shard: ShardId, topic: &Topic) -> Updates<()> {
        let topic = Some(match topic {
            Topic::Auction(id) => watch_request::Topic::Auction(id.into()),
            Topic::Media(id) => watch_request::Topic::Media(id.into()),
            Topic::Order(id) => watch_request::Topic::Order(id.into()),
            Topic::Account(id) => watch_request::Topic::Account(id.into()),
            Topic::Records(id) => watch_request::Topic::Records(id.into()),
        });
        let request = Request::Watch(pb::WatchRequest { shard: shard.0, topic });
        let subscription = self.subscribe(request).await?;
        Ok(decoded(subscription, |update| {
            matches!(update, Update::Changed(_)).then_some(())
        }))
    }

    /// Follows an auction's applied version.
    pub(crate) async fn follow_head(&self, shard: ShardId, auction: &AuctionId) -> Updates<AuctionHead> {
        let request = Request::Head(pb::HeadRequest {
            shard: shard.0,
            auction: auction.into(),
        });
        let decode = |update: Update| match update {
            Update::Head(pb::AuctionHead { seq, reserve_met }) => Some(AuctionHead { seq, reserve_met }),
            _ => None,
        };
        Ok(decoded(self.subscribe(request).await?, decode))
    }

    /// Streams the presence at the other edges. `reports` is forwarded while the result is polled.
    pub(crate) async fn exchange_presence(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        mut reports: BoxStream<'static, PresenceReport>,
    ) -> Updates<RemotePresence> {
        let first = reports.next().await.unwrap_or_default();
        let request = Request::Presence(convert::encode_presence_report(shard, auction, &first));
        let subscription = self.subscribe(request).await?;
        let state = (subscription, reports.fuse(), auction.clone());
        let totals = stream::unfold(state, move |(mut subscription, mut reports, auction)| async move {
            let update = loop {
                tokio::select! {
                    update = subscription.next() => break update?,
                    Some(report) = reports.next() => {
                        let report = convert::encode_presence_report(shard, &auction, &report);
                        subscription.send(Some(Request::Report(report)), 0);
                    }
                }
            };
            let Update::Presence(others) = update else { return None };
            Some((convert::decode_presence(&others), (subscription, reports, auction)))
        });
        Ok(totals.boxed())
    }

    async fn subscribe(&self, request: Request) -> Result<Subscription, PortError> {
        let round_trip = self.health.round_trip().unwrap_or_default();
        let opened = self.subscriptions.subscribe(request, round_trip).await;
        opened.map_err(|why| match Code::from(why.code) {
            Code::FailedPrecondition => PortError::NotLeader {
                hint: why.leader.map(NodeId),
            },
            code => self.port_error(&Status::new(code, why.message)),
        })
    }
}

/// The subscription's updates. A malformed one ends the stream.
fn decoded<T: Send + 'static>(subscription: Subscription, decode: fn(Update) -> Option<T>) -> BoxStream<'static, T> {
    let items = stream::unfold(subscription, move |mut subscription| async move {
        let item = decode(subscription.next().await?)?;
        Some((item, subscription))
    });
    items.boxed()
}
