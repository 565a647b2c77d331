//! Reads the part of a summary that the user's shard stores, in one request to its leader.

use crate::purchase_index::PurchaseName;
use auction::Id;
use commerce::{
    Context,
    context::Procedure,
    error::Result,
    follows::Following,
    inbox::{Channel, Inbox, NoticeTopic, contact::Contact},
    orders::records::Purchase,
    records::{RecordKind, Stored, kind},
    shows::{
        announcements::NEWS_MS,
        reminders::{REMINDERS_MAX, Reminder},
        schedule::saved::{SAVED_SHOWS_MAX, SavedShow},
    },
    site::consents::Consents,
};
use marketplace::{
    account::{AccountResult, Relations},
    record::{RecordQuery, RecordReply, Selection},
};
use router_site::social::{follows::FOLLOWING_MAX, images::SellerImage};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap};

const NEWEST_AUCTIONS: usize = 50;
const NEWEST_PURCHASES: usize = 10;
const OFFER_NEWS_MS: u64 = 30 * 24 * 3_600_000;

#[derive(Serialize, Deserialize)]
pub(super) struct RelatedAuction {
    pub(super) id: Id,
    pub(super) since_ms: u64,
    pub(super) sells: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredSummary {
    pub(super) auctions: Vec<RelatedAuction>,
    pub(super) watching: Vec<String>,
    pub(super) inbox: Inbox,
    pub(super) consents: Consents,
    /// When each follow began.
    pub(super) following: BTreeMap<Id, u64>,
    /// Those that were just sent, by lot.
    pub(super) reminders: BTreeMap<String, Reminder>,
    pub(super) offers: Vec<String>,
    pub(super) has_images: bool,
    #[serde(default)]
    pub(super) has_email: bool,
    #[serde(default)]
    pub(super) muted: Vec<NoticeTopic>,
    #[serde(default)]
    pub(super) saved_shows: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ReadSummary {
    pub(super) user: Id,
}

impl ReadSummary {
    fn query<T: RecordKind>(&self, select: Selection) -> RecordQuery {
        RecordQuery {
            kind: T::KIND.into(),
            partition: self.user.clone(),
            select,
        }
    }
}

#[erased::boxed]
impl Procedure for ReadSummary {
    const NAME: &'static str = "account.summary";
    type Output = StoredSummary;

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn run(&self, cx: &Context) -> Result<StoredSummary> {
        let queries = [
            self.query::<Inbox>(Selection::Name(String::new())),
            self.query::<Contact>(Selection::Name(String::new())),
            self.query::<Consents>(Selection::Name(String::new())),
            self.query::<Following>(last(FOLLOWING_MAX)),
            self.query::<Reminder>(last(REMINDERS_MAX)),
            self.query::<Purchase>(last(NEWEST_PURCHASES)),
            self.query::<SellerImage>(last(0)),
            self.query::<SavedShow>(last(SAVED_SHOWS_MAX)),
        ];
        let (account, replies) = cx.ports.cluster.account_with_records(&self.user, &queries).await?;
        let mut replies = replies.into_iter();
        let inbox = decode::<Inbox>(replies.next())?.pop();
        let contact = decode::<Contact>(replies.next())?.pop();
        let contact = contact.map(|stored| stored.value).unwrap_or_default();
        let is_muted = |topic: &NoticeTopic| !contact.preferences.is_on(*topic, Channel::Inbox);
        let consents = decode::<Consents>(replies.next())?.pop();
        let follows = decode::<Following>(replies.next())?.into_iter();
        let mut reminders = decode::<Reminder>(replies.next())?;
        let mut purchases = decode::<Purchase>(replies.next())?;
        let has_images = replies.next().is_some_and(|images| images.total > 0);
        let saved_shows = decode::<SavedShow>(replies.next())?;
        let now_ms = cx.now_ms();
        reminders.retain(|stored| stored.value.sent_at_ms.is_some_and(|at_ms| at_ms + NEWS_MS > now_ms));
        purchases.retain(|stored| stored.value.added_ms + OFFER_NEWS_MS > now_ms);
        let names = purchases.iter().filter_map(|stored| PurchaseName::parse(&stored.name));
        let watched = newest(&account, Relations::WATCHES);
        Ok(StoredSummary {
            auctions: newest(&account, Relations(u8::MAX)),
            watching: watched.iter().map(|auction| String::from(&auction.id)).collect(),
            inbox: inbox.map(|stored| stored.value).unwrap_or_default(),
            consents: consents.map(|stored| stored.value).unwrap_or_default(),
            following: follows
                .filter_map(|stored| Some((Id::parse(&stored.name)?, stored.value.since_ms)))
                .collect(),
            reminders: reminders
                .into_iter()
                .map(|stored| (stored.name, stored.value))
                .collect(),
            offers: names
                .filter(|name| name.offer > 1)
                .map(|name| String::from(&name.auction))
                .collect(),
            has_images,
            has_email: contact.mailbox.is_some(),
            muted: NoticeTopic::ALL.into_iter().filter(is_muted).collect(),
            saved_shows: saved_shows.into_iter().map(|stored| stored.name).collect(),
        })
    }
}

fn last(limit: usize) -> Selection {
    Selection::Range {
        after: None,
        limit: u32::try_from(limit).unwrap_or(u32::MAX),
        descending: true,
    }
}

fn decode<T: RecordKind>(reply: Option<RecordReply>) -> Result<Vec<Stored<T>>> {
    reply.unwrap_or_default().records.iter().map(kind::decode).collect()
}

/// The newest auctions to which the account has any of these relations. A guest has no account.
fn newest(account: &AccountResult, relations: Relations) -> Vec<RelatedAuction> {
    let all = account.iter().flat_map(|account| &account.auctions);
    let mut entries: Vec<_> = all.filter(|(_, entry)| entry.relations.any(relations)).collect();
    entries.sort_by_key(|(_, entry)| Reverse(entry.since_ms));
    let related = entries.into_iter().map(|(id, entry)| RelatedAuction {
        id: id.clone(),
        since_ms: entry.since_ms,
        sells: entry.relations.any(Relations::SELLS),
    });
    related.take(NEWEST_AUCTIONS).collect()
}
