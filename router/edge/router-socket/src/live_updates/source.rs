//! The task behind a watched topic: waits for a change at the shard, reads the new version and publishes it.

use super::{LiveUpdates, Update, WatchTopic, alerts};
use auction::{ApprovalStatus, AuctionId, Id, Reason};
use commerce::orders::{guests::same_person, lists::offers_of};
use futures_util::{StreamExt as _, stream};
use marketplace::{account::AccountOp, topic::Topic};
use placement::NodeId;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
    ports::Freshness,
};
use router_media::item_media::gallery;
use router_orders::orders::legacy::service::OrderError;
use router_site::social::notifications;
use std::{
    collections::HashMap,
    hash::{DefaultHasher, Hash, Hasher as _},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time;

/// Minimum time between two reads of a topic. Changes in between merge.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Item media is read again without a change, because its signed URLs expire.
const MEDIA_REFRESH: Duration = Duration::from_secs(600);
/// Shards do not report changes of approvals, so the edge polls once for all of its watchers.
const BIDDERS_REFRESH: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(10);

/// Runs until the topic's last watch aborts it or is refused.
pub(super) async fn run(updates: Arc<LiveUpdates>, topic: WatchTopic, generation: u64) {
    let mut backoff = MIN_INTERVAL;
    loop {
        // A watch that starts during the check may know of a later state, so it gets a check of its own.
        let next_watch = updates.next_watch.load(Ordering::Relaxed);
        match check_visible(&updates, &topic).await {
            Ok(()) => follow(&updates, &topic, generation).await,
            Err(problem) if is_denial(&problem) => {
                if updates.refuse(&topic, generation, next_watch, problem) {
                    return;
                }
            }
            Err(problem) => {
                tracing::debug!(?topic, code = problem.code, "failed to check a watched topic");
                backoff = (backoff * 2).min(RETRY_MAX);
            }
        }
        time::sleep(backoff).await;
    }
}

/// Fails unless the topic's auction is public, so that made-up ids cost neither a subscription nor repeated reads.
async fn check_visible(updates: &LiveUpdates, topic: &WatchTopic) -> Result<(), Problem> {
    let Some(auction) = topic.auction() else {
        return Ok(());
    };
    match gallery::authorize(&updates.item_media, auction, None).await {
        Ok(_) => Ok(()),
        // An order can outlive its auction on the shard.
        Err(problem) if is_denial(&problem) && matches!(topic, WatchTopic::Order(_)) => {
            let parties = order_parties(updates, auction).await?;
            if parties.is_empty() { Err(problem) } else { Ok(()) }
        }
        Err(problem) => Err(problem),
    }
}

/// Whether the shard responded that the auction is missing or private, as opposed to being unreachable.
fn is_denial(problem: &Problem) -> bool {
    let denials = [Reason::NotFound, Reason::NotOpen];
    denials.iter().any(|reason| reason.code() == problem.code)
}

/// Subscribes to the topic and publishes each version. Returns if its auction disappears.
async fn follow(updates: &Arc<LiveUpdates>, topic: &WatchTopic, generation: u64) {
    let has_alerts = matches!(topic, WatchTopic::Account(_)) && updates.records.is_available();
    let _alert_task = has_alerts.then(|| alerts::keep_running(updates));
    let routes = &updates.routes;
    let (mut changes, refresh) = match topic {
        WatchTopic::Media(id) => (routes.changes(Topic::Media(id.clone())), Some(MEDIA_REFRESH)),
        WatchTopic::Order(id) => {
            let mut topics = vec![Topic::Order(id.clone())];
            match updates.commerce.ports.cluster.seller_of(id).await {
                Ok(seller) => topics.extend(seller.filter(|_| updates.records.is_available()).map(Topic::Records)),
                Err(_) => return,
            }
            let changes: Vec<_> = topics.into_iter().map(|topic| routes.changes(topic)).collect();
            (stream::select_all(changes).boxed(), None)
        }
        WatchTopic::Account(id) if updates.records.is_available() => {
            let [account, records] = [Topic::Account, Topic::Records].map(|topic| routes.changes(topic(id.clone())));
            (stream::select(account, records).boxed(), None)
        }
        WatchTopic::Account(id) => (routes.changes(Topic::Account(id.clone())), None),
        WatchTopic::Inbox(id) => (routes.changes(Topic::Records(id.clone())), None),
        WatchTopic::StaffQueues => {
            let partitions = router_inbox::staff::partitions().into_iter();
            let changes: Vec<_> = partitions.map(|id| routes.changes(Topic::Records(id))).collect();
            (stream::select_all(changes).boxed(), None)
        }
        WatchTopic::Bidders(_) => {
            let at_once = stream::iter([routes.me()]).chain(stream::pending());
            (at_once.boxed(), Some(BIDDERS_REFRESH))
        }
        WatchTopic::Terms(_) | WatchTopic::Ended(_) => return,
    };
    let (mut changed_at, mut backoff) = (changes.next().await, MIN_INTERVAL);
    while let Some(node) = changed_at {
        let read_again = match read(updates, topic, node).await {
            Ok(update) => {
                updates.publish(topic, generation, update);
                backoff = MIN_INTERVAL;
                refresh
            }
            Err(problem) if is_denial(&problem) && check_visible(updates, topic).await.is_err() => return,
            Err(problem) => {
                tracing::debug!(?topic, code = problem.code, "failed to read a watched topic");
                backoff = (backoff * 2).min(RETRY_MAX);
                Some(backoff)
            }
        };
        time::sleep(MIN_INTERVAL).await;
        changed_at = match read_again {
            Some(delay) => time::timeout(delay, changes.next()).await.unwrap_or(changed_at),
            None => changes.next().await,
        };
    }
}

/// Reads a topic after `node` reported a change.
async fn read(updates: &LiveUpdates, topic: &WatchTopic, node: NodeId) -> Result<Update, Problem> {
    let (what, a, parties) = match topic {
        WatchTopic::Media(auction) => {
            let items = gallery::public_after_change(&updates.item_media, auction, node).await?;
            let original_items = match items.is_empty() {
                true => gallery::of_original(&updates.item_media, auction, Duration::ZERO).await?,
                false => None,
            };
            return Ok(Update::Public(encode(&ServerFrame::Media {
                a: auction.as_str(),
                items,
                original_items,
            })));
        }
        WatchTopic::Terms(_) | WatchTopic::Ended(_) => return Err(Problem::reason(Reason::NotFound)),
        WatchTopic::Order(auction) => ("order", Some(auction), order_parties(updates, auction).await?),
        WatchTopic::Bidders(auction) => ("bidders", Some(auction), bidders(updates, auction).await?),
        WatchTopic::Account(user) => ("me", None, account(updates, user).await?),
        WatchTopic::Inbox(user) => ("inbox", None, inbox(updates, user).await?),
        WatchTopic::StaffQueues => {
            // The time stands in for a fingerprint, which would reveal the lengths to a token whose role was revoked.
            let (what, version) = ("staff", Some(format!("{:x}", updates.commerce.now_ms())));
            return Ok(Update::Public(encode(&ServerFrame::Invalidate {
                what,
                a: None,
                version,
            })));
        }
    };
    let a = a.cloned();
    Ok(Update::Private { what, a, parties })
}

/// The seller, and the buyer of each offer under all of their ids.
async fn order_parties(updates: &LiveUpdates, auction: &AuctionId) -> Result<HashMap<Id, u64>, Problem> {
    let (cx, mut parties) = (&updates.commerce, HashMap::new());
    if !cx.has_outbox() {
        return legacy_order_parties(updates, auction).await;
    }
    let Some(seller) = cx.ports.cluster.seller_of(auction).await? else {
        return Ok(parties);
    };
    for row in Box::pin(offers_of(cx, &seller, auction)).await? {
        let (order, at, line) = (&row.order, row.line, &row.order.lines[row.line]);
        let shown = (line, order.parcel_of(at), order.amount_due(at), order.combined_with(at));
        let visible = fingerprint(serde_json::to_vec(&shown).unwrap_or_default());
        for party in same_person(cx, &line.buyer).await?.into_iter().chain([seller.clone()]) {
            let known: &mut u64 = parties.entry(party).or_default();
            *known = fingerprint((*known, visible));
        }
    }
    Ok(parties)
}

/// The seller and the current buyer, below cluster version 6.
async fn legacy_order_parties(updates: &LiveUpdates, auction: &AuctionId) -> Result<HashMap<Id, u64>, Problem> {
    let order = match updates.legacy.execute(auction, None).await {
        Ok(order) => order,
        Err(OrderError::NotSold) => return Ok(HashMap::new()),
        Err(error) => return Err(error.into()),
    };
    let visible = fingerprint((order.offer, order.status.as_str(), order.due_ms));
    Ok(HashMap::from([
        (order.seller.clone(), visible),
        (order.buyer.clone(), visible),
    ]))
}

/// The users that have an approval status.
async fn bidders(updates: &LiveUpdates, auction: &AuctionId) -> Result<HashMap<Id, u64>, Problem> {
    let view = updates.routes.read(auction, Freshness::AtLeast(0)).await?;
    let visible = |status: ApprovalStatus| match status {
        ApprovalStatus::Requested => fingerprint("requested"),
        ApprovalStatus::Approved { up_to } => fingerprint(up_to),
        ApprovalStatus::Banned { .. } => fingerprint("banned"),
    };
    let bidders = view.bidders.into_iter();
    Ok(bidders.map(|(user, status)| (user, visible(status))).collect())
}

/// The account's owner, by its auctions and notifications. A gap in the watch then disturbs no page.
async fn account(updates: &LiveUpdates, user: &Id) -> Result<HashMap<Id, u64>, Problem> {
    let account = match updates.accounts.command(user, AccountOp::Read).await {
        Ok(account) => account,
        Err(Problem { code: "no_account", .. }) => return Ok(HashMap::new()),
        Err(problem) => return Err(problem),
    };
    let auctions: Vec<_> = account
        .auctions
        .iter()
        .map(|(id, entry)| (id, entry.relations.0))
        .collect();
    let notified = notifications::version(&updates.records, user).await?;
    Ok(HashMap::from([(user.clone(), fingerprint((auctions, notified)))]))
}

/// The inbox's owner, unless it is empty. Most viewers then get no frame, and request nothing.
async fn inbox(updates: &LiveUpdates, user: &Id) -> Result<HashMap<Id, u64>, Problem> {
    let inbox = commerce::inbox::Inbox::of(&updates.commerce, user).await?;
    let owner = (inbox.latest > 0).then(|| (user.clone(), fingerprint((inbox.latest, inbox.unread))));
    Ok(owner.into_iter().collect())
}

fn fingerprint(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
