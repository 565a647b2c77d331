//! Finds a chat's messages in the archive, and builds the records that wipe one.

use super::service::Redactions;
use archive::{Cursor, Record, WIPED_VERSION};
use auction::{AuctionId, Id};
use futures_util::future::join_all;
use placement::{NodeId, NodeState};
use router_core::{
    ports::ChatMessage,
    records::{self, ChatRecord},
};
use serde_json::Value;
use std::cmp::Reverse;

const PAGE_SIZE: usize = 200;
/// The archive is indexed only by time, so a search without one stops after this many messages.
const SEARCHED_MAX: usize = 1_000;
/// Keeps a tombstone within a record's size limit.
const BLANKS_MAX: usize = 100;

/// What the reachable archives hold, newest first.
pub(super) struct Found<T> {
    pub(super) items: Vec<T>,
    /// Whether every archive responded.
    pub(super) is_complete: bool,
}

/// A period of an archived list.
pub(super) struct ListRange {
    list: String,
    after: Option<Cursor>,
    oldest_ms: u64,
    limit: usize,
}

impl ListRange {
    pub(super) fn since(list: String, oldest_ms: u64) -> ListRange {
        ListRange {
            list,
            after: None,
            oldest_ms,
            limit: usize::MAX,
        }
    }

    /// Reads the archive of `node`, or else this node's. `None` if it is unavailable.
    pub(super) async fn read(&self, redactions: &Redactions, node: Option<NodeId>) -> Option<Vec<Record>> {
        let mut found = Vec::new();
        let Some(archive) = &redactions.archive else {
            return Some(found);
        };
        let mut after = self.after.clone();
        loop {
            let mut page = match node {
                Some(node) => redactions
                    .chats
                    .archive_records(node, &self.list, after, PAGE_SIZE)
                    .await
                    .ok()?,
                None => archive.records(&self.list, after, PAGE_SIZE).await.ok()?,
            };
            page.retain(|record| record.at_ms >= self.oldest_ms);
            after = page.get(PAGE_SIZE - 1).map(|last| (last.at_ms, last.id.clone()));
            found.append(&mut page);
            if after.is_none() || found.len() >= self.limit {
                return Some(found);
            }
        }
    }

    async fn read_everywhere(&self, redactions: &Redactions) -> Found<Record> {
        let mut reads = Vec::new();
        if redactions.archive.as_ref().is_some_and(|archive| !archive.is_shared()) {
            let map = redactions.routes.map();
            for node in map.nodes.keys() {
                if map.node_state(*node) != NodeState::Decommissioned {
                    reads.push(self.read(redactions, Some(*node)));
                }
            }
        } else {
            reads.push(self.read(redactions, None));
        }
        let responses = join_all(reads).await;
        let is_complete = responses.iter().all(Option::is_some);
        let mut items: Vec<Record> = responses.into_iter().flatten().flatten().collect();
        items.sort_by_key(|record| Reverse(record.at_ms));
        Found { items, is_complete }
    }
}

/// A chat's messages of the time `at_ms`, or else its latest ones.
pub(super) async fn messages(redactions: &Redactions, room: &AuctionId, at_ms: Option<u64>) -> Found<ChatMessage> {
    let range = ListRange {
        list: format!("chat/{room}"),
        after: at_ms.map(|at_ms| (at_ms, String::new())),
        oldest_ms: at_ms.unwrap_or(0),
        limit: SEARCHED_MAX,
    };
    let found = Box::pin(range.read_everywhere(redactions)).await;
    Found {
        items: found.items.iter().filter_map(decode).collect(),
        is_complete: found.is_complete,
    }
}

fn decode(record: &Record) -> Option<ChatMessage> {
    let stored: ChatRecord = serde_json::from_str(&record.body).ok()?;
    let from = Id::parse(&stored.from)?;
    Some(ChatMessage {
        chat_epoch: stored.chat_epoch,
        cseq: stored.cseq,
        // The sender's idempotency key is not archived.
        id: from.clone(),
        from,
        name: stored.name,
        text: stored.text,
        event: None,
        is_announcement: stored.announcement,
        at_ms: stored.at_ms,
    })
}

/// The replacements of a message's records: in the chat, in its sender's export, and where the moderation log quotes it
/// as a pin or an announcement. `None` if an archive is unavailable.
pub(super) async fn blanks(
    redactions: &Redactions,
    room: &AuctionId,
    message: &ChatMessage,
    by: &Id,
) -> Option<Vec<Record>> {
    let log = ListRange::since(format!("kept/{room}"), message.at_ms);
    let log = Box::pin(log.read_everywhere(redactions)).await;
    let blank = ChatMessage {
        name: String::new(),
        text: String::new(),
        ..message.clone()
    };
    let mut replacements = vec![records::chat_message(room, &blank, Some(by))];
    replacements.extend(records::own_chat_message(room, &blank));
    replacements.extend(
        log.items
            .into_iter()
            .filter_map(|entry| without_quote(entry, &message.text)),
    );
    replacements.truncate(BLANKS_MAX);
    for record in &mut replacements {
        record.order = WIPED_VERSION;
    }
    log.is_complete.then_some(replacements)
}

/// `None` unless the moderation log's entry quotes `text`.
fn without_quote(mut entry: Record, text: &str) -> Option<Record> {
    let mut body: Value = serde_json::from_str(&entry.body).ok()?;
    let quote = std::mem::replace(body.pointer_mut("/order/text")?, Value::from(""));
    entry.body = body.to_string();
    (quote.as_str()?.trim() == text).then_some(entry)
}
