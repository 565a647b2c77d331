//! The `summary` topic of the socket: what every page needs to know about its user, as one frame.

mod open_auctions;
mod phase_watches;
mod stored;

use auction::{Id, Phase};
use commerce::{
    inbox::Inbox,
    registry::Registry,
    shows::{announcements::NEWS_MS, reminders::Reminder},
    site::{self, Site, consents::Consents},
};
use futures_util::{StreamExt as _, stream};
use marketplace::topic::Topic;
use open_auctions::OpenAuctions;
use phase_watches::{PhaseChange, PhaseWatches};
use placement::NodeId;
use router_auctions::lists::AuctionLists;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
    user_summary::{LotReminder, StartedShow, UserSummary},
    util::shared_cache::SharedCache,
};
use router_inbox::activity::unread_counts;
use router_live::room::Rooms;
use router_site::social::{
    Social,
    live_sellers::{self, AlertsGuard},
};
use router_watch::{ChangeStream, LiveUpdates, ShardTopic, TopicSource, Update};
use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use stored::ReadSummary;
use tokio::sync::watch;

/// How soon a provisional summary is read again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Lets other edges read a summary at this node.
pub fn register(registry: &mut Registry) {
    registry.procedure::<ReadSummary>();
}

pub fn source(social: Arc<Social>, rooms: Arc<Rooms>, lists: Arc<AuctionLists>) -> TopicSource<Id> {
    let cache = SharedCache::default();
    let auctions = Arc::new(OpenAuctions {
        rooms,
        lists,
        cache,
        openings: PhaseWatches::until(|phase| phase != Phase::Draft),
        closes: PhaseWatches::until(|phase| matches!(phase, Phase::Closed(_))),
    });
    Box::new(move |user, publisher| {
        let topic = SummaryTopic {
            social: social.clone(),
            auctions: auctions.clone(),
            updates: publisher.updates.clone(),
            user,
            alerts: OnceLock::new(),
            awaited: watch::Sender::new(Vec::new()),
            is_provisional: AtomicBool::new(false),
        };
        publisher.follow(Box::new(topic))
    })
}

struct SummaryTopic {
    social: Arc<Social>,
    auctions: Arc<OpenAuctions>,
    updates: Arc<LiveUpdates>,
    user: Id,
    /// Set once the user follows a seller.
    alerts: OnceLock<AlertsGuard>,
    awaited: watch::Sender<Vec<PhaseChange>>,
    /// A part of the last summary was unreadable.
    is_provisional: AtomicBool,
}

#[erased::boxed]
impl ShardTopic for SummaryTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        let mut account = self.social.routes.changes(Topic::Account(self.user.clone()));
        let mut records = self.social.routes.changes(Topic::Records(self.user.clone()));
        // Each watch starts with an item, and one read serves both.
        let (first, _) = tokio::join!(account.next(), records.next());
        let phases = phase_watches::completions(self.awaited.subscribe(), self.social.routes.me());
        Ok(stream::iter(first)
            .chain(stream::select_all([account, records, phases]))
            .boxed())
    }

    async fn read(&self, _: NodeId) -> Result<Update, Problem> {
        let cx = &self.social.commerce;
        let user = self.user.clone();
        let mut stored = cx.delegate(&ReadSummary { user }).await?;
        let mut own = self.auctions.among(&stored.auctions).await?;
        self.auctions.retain_unclosed(&mut stored.reminders, &mut own).await;
        self.awaited.send_replace(own.awaited);
        let live = if stored.following.is_empty() {
            Ok(Vec::new())
        } else {
            self.alerts
                .get_or_init(|| live_sellers::listen(&self.social, &self.updates));
            live_sellers::among(&self.social, &stored.following).await
        };
        let site = site::current(cx).await;
        // Another shard's outage must not withhold the rest.
        let is_provisional = own.is_provisional || live.is_err() || site.is_err();
        self.is_provisional.store(is_provisional, Ordering::Relaxed);
        let summary = UserSummary {
            started_show: started_show(&stored.inbox, cx.now_ms().saturating_sub(NEWS_MS)),
            unread: unread_counts(&stored.inbox),
            consented: consented(&stored.consents, &site.unwrap_or_default()),
            auctions: own.open,
            watching: stored.watching,
            following: stored.following.keys().map(String::from).collect(),
            offers: stored.offers,
            live: live.unwrap_or_default(),
            reminders: newest_first(stored.reminders),
            has_images: stored.has_images,
            has_email: stored.has_email,
            muted: stored.muted,
            saved_shows: stored.saved_shows,
        };
        Ok(Update::Public(encode(&ServerFrame::Summary {
            user: self.user.as_str(),
            summary: &summary,
        })))
    }

    fn refresh_interval(&self) -> Option<Duration> {
        self.is_provisional.load(Ordering::Relaxed).then_some(REFRESH_INTERVAL)
    }
}

/// The saved show that started last, unless that was before `since_ms`.
fn started_show(inbox: &Inbox, since_ms: u64) -> Option<StartedShow> {
    let notice = inbox.started_show.as_ref().filter(|notice| notice.at_ms >= since_ms)?;
    Some(StartedShow {
        show: String::from(notice.room.as_ref()?),
        title: notice.title.clone(),
    })
}

fn consented(consents: &Consents, site: &Site) -> BTreeMap<String, u64> {
    let pending = consents.pending(site);
    let mut versions = BTreeMap::new();
    for (&document, publication) in &site.documents {
        if !pending.contains(&(document, publication.version)) {
            versions.insert(document.as_str().to_owned(), publication.version);
        }
    }
    versions
}

fn newest_first(reminders: BTreeMap<String, Reminder>) -> Vec<LotReminder> {
    let row = |(auction, reminder): (String, Reminder)| LotReminder {
        auction,
        show: reminder.show.to_string(),
        title: reminder.title,
        sent_at_ms: reminder.sent_at_ms,
    };
    let mut rows: Vec<_> = reminders.into_iter().map(row).collect();
    rows.sort_by_key(|row| Reverse(row.sent_at_ms));
    rows
}
