//! Endpoints that page through archived records: chat history, the moderation log and the audit log.
//!
//! A shared archive is queried directly. With one archive per node, a record is stored on the node that wrote it, so
//! all nodes are queried and the results merged. The audit log is read from the shards.

use super::{Coverage, HistoryState, archive_unavailable};
use archive::{Cursor, Record};
use auction::{Id, Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use futures_util::future::join_all;
use router_audit::{AuditKind, AuditRecord};
use router_auth::{AuthUser, Caller, User, visibility::read_visible};
use router_core::{
    dto::ChatRecordBody,
    http::{
        AuctionPath, Peer,
        pagination::{PageQuery, decode_cursor, encode_cursor},
        problem::{Problem, Problems},
        query,
    },
    ports::Freshness,
    records::{ChatRecord, ModerationRecord},
    util::ids::is_registered,
};
use router_users::redactions::{ChatId, MessageRef};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use utoipa::{IntoParams, ToSchema};

const PAGE_MAX: usize = 100;

fn page_size(limit: Option<u32>) -> usize {
    limit.map_or(50, |limit| limit as usize).clamp(1, PAGE_MAX)
}

/// Reads a page of a list, newest first, and the next cursor. With `require_all`, an unreachable node is an error.
pub async fn page<T: DeserializeOwned>(
    state: &Arc<HistoryState>,
    list: &str,
    limit: Option<u32>,
    cursor: Option<&str>,
    require_all: bool,
) -> Result<(Vec<T>, Option<String>), Problem> {
    let after = decode_cursor(cursor)?;
    let limit = page_size(limit);
    let notes = read_records(state, list, after, limit, Coverage::every_node_if(require_all)).await?;
    let next = notes.last().filter(|_| notes.len() == limit);
    let next = next.map(|note| encode_cursor(note.at_ms, &note.id));
    let items = notes.iter().filter_map(|note| serde_json::from_str(&note.body).ok());
    Ok((items.collect(), next))
}

/// Reads up to `limit` records of a list after a position, newest first. With [`Coverage::EveryShard`], a record that
/// only a former replica has gets an empty body.
#[erased::boxed]
pub async fn read_records(
    state: &Arc<HistoryState>,
    list: &str,
    after: Option<Cursor>,
    limit: usize,
    coverage: Coverage,
) -> Result<Vec<Record>, Problem> {
    let archive = state.archive.as_ref().ok_or_else(archive_unavailable)?;
    if archive.is_shared() {
        let records = archive.records(list, after, limit).await;
        records.map_err(|_| archive_unavailable())
    } else {
        merge_from_all_nodes(state, list, after, limit, coverage).await
    }
}

/// Merges the records of all reachable nodes, keeping the latest version of each.
async fn merge_from_all_nodes(
    state: &Arc<HistoryState>,
    list: &str,
    after: Option<Cursor>,
    limit: usize,
    coverage: Coverage,
) -> Result<Vec<Record>, Problem> {
    let (map, chats) = (state.routes.map(), &state.chats);
    let nodes = map.nodes.keys();
    let responses = join_all(nodes.map(|node| chats.archive_records(*node, list, after.clone(), limit))).await;
    let by_node = map.nodes.keys().zip(&responses);
    let responding = by_node.filter_map(|(node, response)| response.is_ok().then_some(*node));
    if !coverage.is_met(&map, &responding.collect()) {
        return Err(archive_unavailable());
    }
    let mut notes: BTreeMap<(Reverse<u64>, String), Record> = BTreeMap::new();
    let records = map
        .nodes
        .keys()
        .zip(responses)
        .flat_map(|(node, response)| response.into_iter().flatten().map(move |note| (*node, note)));
    for (node, mut note) in records {
        if !coverage.trusts(&map, node, &note.id) {
            // It keeps its position, because a short page would end the list.
            note.order = 0;
            note.body.clear();
        }
        let known = notes
            .entry((Reverse(note.at_ms), note.id.clone()))
            .or_insert_with(|| note.clone());
        if note.order > known.order {
            *known = note;
        }
    }
    Ok(notes.into_values().take(limit).collect())
}

/// Whether a user may see deleted messages and the moderation log.
fn can_moderate(user: &User, seller: &Id) -> bool {
    user.id == *seller || user.rights.has(Rights::MODERATOR) || user.can_audit()
}

/// A page of chat history.
#[derive(Serialize, ToSchema)]
pub struct ChatHistoryPage {
    /// Newest first.
    items: Vec<ChatRecordBody>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// Gives archived messages their senders' current names, and marks those that were removed.
async fn apply_names_and_tombstones(
    state: &HistoryState,
    chat: &ChatId,
    messages: &mut [ChatRecord],
) -> Result<(), Problem> {
    let mut references = Vec::new();
    for message in &*messages {
        references.push(MessageRef {
            position: (message.chat_epoch, message.cseq),
            from: Id::parse(&message.from).ok_or_else(archive_unavailable)?,
            at_ms: message.at_ms,
        });
    }
    let redactions = state.redactions.check(chat, &references).await?;
    // A guest's messages are stored with the name.
    let senders = references.into_iter().map(|message| message.from);
    let people: BTreeSet<Id> = senders.filter(is_registered).collect();
    let names = state.accounts.names_of(people).await;
    for (message, redaction) in messages.iter_mut().zip(redactions) {
        if redaction.is_name_erased {
            message.name.clear();
        } else if let Some(name) = names.get(&message.from) {
            message.name.clone_from(name);
        }
        if redaction.is_wiped {
            message.text.clear();
        }
        if message.deleted_by.is_none() {
            message.deleted_by = redaction.removed_by.as_ref().map(String::from);
        }
    }
    Ok(())
}

/// List an auction's full chat history.
///
/// The seller and staff also see removed messages, with `deleted_by`. The messages of an erased account have an empty
/// `name`. Returns 503 while the edge cannot reach the shard that records removals.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat/history", tag = "chat", params(("id" = String, Path), PageQuery),
    responses((status = 200, body = ChatHistoryPage), Problems<400, 404, 429, 503>))]
pub async fn chat(
    State(state): State<Arc<HistoryState>>,
    AuctionPath(auction): AuctionPath,
    Peer(peer): Peer,
    Caller(user): Caller,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<ChatHistoryPage>, Problem> {
    let params = query(params)?;
    state.limits.check_read(peer, user.as_ref())?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    let list = format!("chat/{auction}");
    let (mut items, next) = page::<ChatRecord>(&state, &list, params.limit, params.cursor.as_deref(), false).await?;
    let chat = ChatId {
        room: auction.clone(),
        seller: view.definition.seller.clone(),
    };
    apply_names_and_tombstones(&state, &chat, &mut items).await?;
    let is_moderator = user.is_some_and(|user| can_moderate(&user, &view.definition.seller));
    items.retain(|message| is_moderator || message.deleted_by.is_none());
    let items = items.into_iter().map(ChatRecordBody::from).collect();
    Ok(axum::Json(ChatHistoryPage { items, next }))
}

/// A page of the moderation log.
#[derive(Serialize, ToSchema)]
pub(crate) struct ModerationPage {
    /// Newest first.
    items: Vec<ModerationRecord>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List the moderation actions in an auction's chat. For its seller, moderators, operators and auditors.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat/moderation-log", tag = "chat",
    params(("id" = String, Path), PageQuery),
    responses((status = 200, body = ModerationPage), Problems<400, 401, 403, 404, 503>))]
pub(crate) async fn moderation_log(
    State(state): State<Arc<HistoryState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<ModerationPage>, Problem> {
    let params = query(params)?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    if !can_moderate(&user, &view.definition.seller) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the seller or a moderator"));
    }
    let list = format!("kept/{auction}");
    let (items, next) = page(&state, &list, params.limit, params.cursor.as_deref(), false).await?;
    let items = items.into_iter().map(ModerationRecord::served).collect();
    Ok(axum::Json(ModerationPage { items, next }))
}

/// A page of the audit log.
#[derive(Serialize, ToSchema)]
pub struct AuditPage {
    /// Newest first.
    items: Vec<AuditRecord>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AuditQuery {
    /// Only entries of this kind. The default is both.
    #[param(inline)]
    kind: Option<AuditKind>,
    /// At most 100.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// List staff actions, and reads of other users' addresses and messages. For operators and auditors. It fails if a
/// shard that holds part of the log is unavailable.
#[utoipa::path(get, path = "/api/v1/admin/audit", tag = "audit", params(AuditQuery),
    responses((status = 200, body = AuditPage), Problems<400, 401, 403, 503>))]
pub async fn audit(
    State(state): State<Arc<HistoryState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<AuditQuery>, QueryRejection>,
) -> Result<axum::Json<AuditPage>, Problem> {
    let AuditQuery { kind, limit, cursor } = query(params)?;
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    let (after, limit) = (decode_cursor(cursor.as_deref())?, page_size(limit));
    let entries = state.audit.list(kind, after.as_ref(), limit).await?;
    let last = entries.last().filter(|_| entries.len() == limit);
    let next = last.map(|entry| encode_cursor(entry.record.at_ms, &entry.id));
    let items = entries.into_iter().map(|entry| entry.record).collect();
    Ok(axum::Json(AuditPage { items, next }))
}
