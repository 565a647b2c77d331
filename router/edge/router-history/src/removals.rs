//! Endpoints that remove all of a user's chat messages, or wipe the text of one.

use super::HistoryState;
use auction::{Id, Reason, Rights};
use axum::extract::State;
use router_audit::AuditedAction;
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        AuctionPath, Json,
        problem::{Problem, Problems},
    },
    sentence,
};
use router_users::redactions::ModeratedChat;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Whose messages to remove.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChatRemovalRequest {
    /// User id.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    who: String,
    /// The `at_ms` of one of their messages in the path's chat. Needed if none is among its last 1,000.
    at_ms: Option<u64>,
}

impl ChatRemovalRequest {
    fn sender(&self) -> Result<Id, Problem> {
        Id::parse(&self.who).ok_or_else(|| Problem::reason(Reason::Invalid).with_field("who", "must be a user id"))
    }
}

/// The result of removing a user's messages.
#[derive(Serialize, ToSchema)]
pub(crate) struct ChatRemoval {
    /// Always `true`.
    complete: bool,
}

fn require_staff(user: &User) -> Result<(), Problem> {
    if is_staff(user) {
        return Ok(());
    }
    Err(Problem::reason(Reason::Auth).with_detail("requires the moderator or operator role"))
}

fn is_staff(user: &User) -> bool {
    user.rights.has(Rights::MODERATOR) || user.rights.has(Rights::OPERATOR)
}

/// Remove a user's messages so far from the chat of an auction or a show, and from its history. For its moderators.
/// The seller's own request covers all of their chats.
///
/// Returns 422 if the user has no message in that chat and `at_ms` is missing.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/chat/removals", tag = "chat",
    params(("id" = String, Path)), request_body = ChatRemovalRequest,
    responses((status = 200, body = ChatRemoval), Problems<401, 403, 404, 422, 429, 503>))]
pub(crate) async fn remove_in_chat(
    State(state): State<Arc<HistoryState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(request): Json<ChatRemovalRequest>,
) -> Result<axum::Json<ChatRemoval>, Problem> {
    state.limits.check_command(&user)?;
    let sender = request.sender()?;
    let mut chat = ModeratedChat::open(&state.redactions, &auction, &user).await?;
    let entry = if is_staff(&user) && chat.settings.seller != user.id {
        let what = sentence!("Removed the messages of user {} in the chat of {}", sender, auction);
        state.audit.begin(&user, what, None).await?
    } else {
        AuditedAction::default()
    };
    let result = chat.remove_user(&sender, request.at_ms).await;
    entry.finish(result).await?;
    Ok(axum::Json(ChatRemoval { complete: true }))
}

/// Remove a user's messages so far from every chat and its history. For moderators and operators. Recorded in the audit
/// log.
///
/// It also covers the messages of the next 5 seconds.
#[utoipa::path(post, path = "/api/v1/admin/chat/removals", tag = "chat", request_body = ChatRemovalRequest,
    responses((status = 200, body = ChatRemoval), Problems<401, 403, 422, 429, 503>))]
pub(crate) async fn remove_everywhere(
    State(state): State<Arc<HistoryState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<ChatRemovalRequest>,
) -> Result<axum::Json<ChatRemoval>, Problem> {
    state.limits.check_command(&user)?;
    require_staff(&user)?;
    let sender = request.sender()?;
    let what = sentence!("Removed the messages of user {} in every chat", sender);
    let entry = state.audit.begin(&user, what, None).await?;
    let result = state.redactions.remove_everywhere(&sender, &user.id).await;
    entry.finish(result).await?;
    Ok(axum::Json(ChatRemoval { complete: true }))
}

/// The message to wipe.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChatWipeRequest {
    /// The id of the auction or show.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    room: String,
    chat_epoch: u64,
    cseq: u64,
    /// Needed unless the message is among the chat's last 1,000.
    at_ms: Option<u64>,
}

/// Delete a chat message and overwrite its stored text. For moderators and operators. Recorded in the audit log.
///
/// The message may already be deleted. Its text is overwritten in the chat's history, the sender's export and the
/// moderation log, and deleted from Redis. Returns 503 while an archive is unavailable.
#[utoipa::path(post, path = "/api/v1/admin/chat/wipes", tag = "chat", request_body = ChatWipeRequest,
    responses((status = 200, body = ChatRemoval), Problems<401, 403, 404, 409, 422, 429, 503>))]
pub(crate) async fn wipe(
    State(state): State<Arc<HistoryState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<ChatWipeRequest>,
) -> Result<axum::Json<ChatRemoval>, Problem> {
    state.limits.check_command(&user)?;
    require_staff(&user)?;
    let ChatWipeRequest {
        room,
        chat_epoch,
        cseq,
        at_ms,
    } = request;
    let room = Id::parse(&room).ok_or_else(|| Problem::reason(Reason::Invalid).with_field("room", "must be an id"))?;
    let mut chat = ModeratedChat::open(&state.redactions, &room, &user).await?;
    let what = sentence!("Wiped message {}/{} in the chat of {}", chat_epoch, cseq, room);
    let entry = state.audit.begin(&user, what, None).await?;
    let result = chat.wipe((chat_epoch, cseq), at_ms).await;
    entry.finish(result).await?;
    Ok(axum::Json(ChatRemoval { complete: true }))
}
