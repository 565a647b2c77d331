//! The source of each kind of subscription, as a stream of protobuf updates.

use crate::grpc::{ChatBackend, ShardBackend, convert};
use auction::{AuctionId, FeedPosition, Id};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, ready},
    stream::{self, BoxStream, StreamExt as _},
};
use marketplace::topic::Topic;
use parking_lot::Mutex;
use placement::ShardId;
use proto::shard::v1::{self as pb, subscription_request::Request, update::Update, watch_request};
use router_core::{
    ports::{AuctionHead, Freshness, PortError, Refusal},
    presence::{HyperLogLog, PresenceReport, RemotePresence},
};
use std::{sync::Arc, time::Duration};

/// Minimum interval between two updates of a head or of viewer counts.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) type Updates = BoxStream<'static, Update>;
type Opening = BoxFuture<'static, Result<Updates, PortError>>;

/// The backends that subscriptions read from.
#[derive(Clone)]
pub(crate) struct Sources {
    pub(crate) shards: Arc<dyn ShardBackend>,
    /// `None` refuses chat and presence subscriptions.
    pub(crate) chats: Option<Arc<dyn ChatBackend>>,
}

impl Sources {
    /// Starts to open a subscription. `None` if the request refers to an existing one.
    pub(super) fn open(&self, request: Request) -> Option<(Opening, Option<Arc<PresenceSession>>)> {
        let opening = match request {
            Request::Feed(request) => self.clone().feed(request).boxed(),
            Request::Chat(request) => self.clone().chat(request).boxed(),
            Request::Watch(request) => ready(self.watch(request)).boxed(),
            Request::Head(request) => ready(self.head(&request)).boxed(),
            Request::Presence(request) => match self.presence(&request) {
                Ok(session) => return Some((ready(Ok(session.clone().totals())).boxed(), Some(session))),
                Err(error) => ready(Err(error)).boxed(),
            },
            Request::Report(_) | Request::Cancel(_) => return None,
        };
        Some((opening, None))
    }

    async fn feed(self, request: pb::FollowRequest) -> Result<Updates, PortError> {
        let from = request.from.map(|from| FeedPosition {
            epoch: from.epoch,
            offset: from.offset,
        });
        let auction = parse_id(&request.auction)?;
        let items = self.shards.follow(ShardId(request.shard), &auction, from).await?;
        Ok(items.map(|item| Update::Feed(convert::encode_feed_item(&item))).boxed())
    }

    async fn chat(self, request: pb::ChatFollowRequest) -> Result<Updates, PortError> {
        let after = request.resume.then_some((request.chat_epoch, request.cseq));
        let (chats, auction) = (self.chats()?, parse_id(&request.auction)?);
        let messages = chats.follow(ShardId(request.shard), &auction, after).await?;
        Ok(messages.map(convert::encode_chat_message).map(Update::Chat).boxed())
    }

    fn watch(&self, request: pb::WatchRequest) -> Result<Updates, PortError> {
        let topic = match request.topic {
            Some(watch_request::Topic::Auction(id)) => Topic::Auction(parse_id(&id)?),
            Some(watch_request::Topic::Media(id)) => Topic::Media(parse_id(&id)?),
            Some(watch_request::Topic::Order(id)) => Topic::Order(parse_id(&id)?),
            Some(watch_request::Topic::Account(id)) => Topic::Account(parse_id(&id)?),
            Some(watch_request::Topic::Records(id)) => Topic::Records(parse_id(&id)?),
            None => return Err(PortError::Refused(Refusal::Other("unknown topic".into()))),
        };
        let changes = self.shards.watch(ShardId(request.shard), topic)?;
        Ok(changes.map(|()| Update::Changed(true)).boxed())
    }

    fn head(&self, request: &pb::HeadRequest) -> Result<Updates, PortError> {
        let heads = follow_head(self.shards.clone(), ShardId(request.shard), parse_id(&request.auction)?)?;
        let encode = |AuctionHead { seq, reserve_met }| Update::Head(pb::AuctionHead { seq, reserve_met });
        Ok(heads.map(encode).boxed())
    }

    fn presence(&self, request: &pb::ReactRequest) -> Result<Arc<PresenceSession>, PortError> {
        let (chats, shard, auction) = (self.chats()?, ShardId(request.shard), parse_id(&request.auction)?);
        let report = convert::decode_presence_report(request);
        // Fails unless this node leads the shard.
        chats.report_presence(shard, &auction, report.clone())?;
        let latest = Mutex::new(PresenceReport {
            reactions: [0; 4],
            ..report
        });
        Ok(Arc::new(PresenceSession {
            chats,
            shard,
            auction,
            latest,
        }))
    }

    fn chats(&self) -> Result<Arc<dyn ChatBackend>, PortError> {
        self.chats.clone().ok_or(PortError::NotLeader { hint: None })
    }
}

fn parse_id(text: &str) -> Result<Id, PortError> {
    Id::parse(text).ok_or_else(|| PortError::Refused(Refusal::Other("invalid id".into())))
}

/// Streams an auction's applied version on the local replica: at once, and then after changes, once a second at most.
pub(crate) fn follow_head(
    shards: Arc<dyn ShardBackend>,
    shard: ShardId,
    auction: AuctionId,
) -> Result<BoxStream<'static, AuctionHead>, PortError> {
    let changes = shards.watch(shard, Topic::Auction(auction.clone()))?;
    let heads = stream::unfold((changes, true), move |(mut changes, is_first)| {
        let (shards, auction) = (shards.clone(), auction.clone());
        async move {
            if !is_first {
                tokio::time::sleep(UPDATE_INTERVAL).await;
            }
            changes.next().await?;
            let view = shards.read(shard, &auction, Freshness::AtLeast(0)).await.ok()?;
            Some((AuctionHead::from(&view), (changes, false)))
        }
    });
    Ok(heads.boxed())
}

/// One edge's viewers of one auction. They count for as long as the subscription lasts, so the edge reports only
/// changes.
pub(super) struct PresenceSession {
    chats: Arc<dyn ChatBackend>,
    shard: ShardId,
    auction: AuctionId,
    /// The edge's viewer count and sketch, without reactions.
    latest: Mutex<PresenceReport>,
}

impl PresenceSession {
    /// Records a report. An empty sketch means that it has not changed.
    pub(super) fn report(&self, request: &pb::ReactRequest) {
        let report = convert::decode_presence_report(request);
        {
            let mut latest = self.latest.lock();
            latest.viewers = report.viewers;
            if !report.unique_viewers.bytes().is_empty() {
                latest.unique_viewers = report.unique_viewers.clone();
            }
        }
        // If leadership was lost, the next refresh ends the subscription.
        let _ = self.chats.report_presence(self.shard, &self.auction, report);
    }

    /// Renews the edge's report, and returns the presence at the other edges.
    fn refresh(&self) -> Option<RemotePresence> {
        let report = self.latest.lock().clone();
        self.chats.report_presence(self.shard, &self.auction, report).ok()
    }

    /// Streams the changes of the other edges' presence, with the sketch only if that has changed.
    fn totals(self: Arc<Self>) -> Updates {
        let totals = stream::unfold((self, None::<RemotePresence>), |(session, sent)| async move {
            let others = loop {
                if sent.is_some() {
                    tokio::time::sleep(UPDATE_INTERVAL).await;
                }
                let others = session.refresh()?;
                if sent.as_ref() != Some(&others) {
                    break others;
                }
            };
            let mut update = others.clone();
            if sent.is_some_and(|sent| sent.unique_viewers == others.unique_viewers) {
                update.unique_viewers = HyperLogLog::default();
            }
            let update = Update::Presence(convert::encode_presence(&update));
            Some((update, (session, Some(others))))
        });
        totals.boxed()
    }
}

impl Drop for PresenceSession {
    fn drop(&mut self) {
        self.latest.get_mut().viewers = 0;
        self.refresh();
    }
}
