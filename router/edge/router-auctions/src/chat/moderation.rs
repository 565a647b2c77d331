//! Chat moderation endpoints, for the seller, the chat's own moderators, site moderators and operators.

use super::ModerationState;
use auction::{AuctionId, Id, Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce_types::error::Error;
use futures_util::StreamExt;
use marketplace::moderation::{ChatModeration, ModerationAction, ModerationCommand};
use router_audit::AuditedAction;
use router_auth::{AuthUser, User, visibility::read_visible};
use router_core::{
    audit_text,
    dto::ChatSettingsBody,
    http::{
        AuctionPath, IdempotencyKey, RenamedJson,
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    ports::{ChatCommand, ChatEvent, ChatMessage, Freshness},
    util::{ids::base32, time::wall_ms},
};
use router_ephemeral::chat::{TEXT_MAX, word_filter};
use router_users::redactions::ModeratedChat;
use std::{sync::Arc, time::Duration};

/// Maximum length of a banned word in characters.
const MAX_WORD_CHARS: usize = 30;

/// The stored form of a word to ban.
pub(super) fn parse_word(word: &str) -> Result<String, Problem> {
    let length = word.trim().chars().count() as u64;
    let error = Error::invalid("word", "2 to 30 characters, an emoji or a syllable");
    let invalid = || Problem::from(error.outside(length, 2..=MAX_WORD_CHARS as u64));
    let word = word_filter::normalize_word(word).filter(|word| word.chars().count() <= MAX_WORD_CHARS);
    word.ok_or_else(invalid)
}

/// Validates an action and converts it to a port command.
fn to_command(
    action: api::ModerationAction,
    auction: &AuctionId,
    user: &User,
    key: Option<Id>,
) -> Result<ChatCommand, Problem> {
    let unavailable = || Problem::edge(EdgeCode::Unavailable);
    let person = |who: &str| {
        Id::parse(who).ok_or_else(|| Problem::reason(Reason::Invalid).with_field("who", "must be a user id"))
    };
    let rule = |order| {
        ChatCommand::Settings(ModerationCommand {
            auction: auction.clone(),
            actor: user.actor(),
            // The leader sets the time.
            now_ms: 0,
            action: order,
        })
    };
    Ok(match action {
        api::ModerationAction::Slow { s } => rule(ModerationAction::SlowMode { interval_s: s }),
        api::ModerationAction::Mute { who, minutes } => rule(ModerationAction::Mute {
            user: person(&who)?,
            duration_ms: u64::from(minutes) * 60_000,
        }),
        api::ModerationAction::Moderator { who, is } => rule(ModerationAction::SetModerator {
            user: person(&who)?,
            enabled: is,
        }),
        api::ModerationAction::Pin { text } if text.chars().count() > TEXT_MAX => {
            return Err(Problem::reason(Reason::Invalid)
                .with_field("text", "at most 300 characters")
                .with_limit(TEXT_MAX));
        }
        api::ModerationAction::Pin { text } => rule(ModerationAction::Pin {
            text: router_auth::text::CleanText::new(&text).into_string(),
        }),
        api::ModerationAction::BanWord { word, is } => rule(ModerationAction::BanWord {
            word: parse_word(&word)?,
            enabled: is,
        }),
        api::ModerationAction::Announce { text } => ChatCommand::Announce {
            auction: auction.clone(),
            actor: user.actor(),
            line: ChatMessage {
                chat_epoch: 0,
                cseq: 0,
                from: user.id.clone(),
                name: user.name.clone(),
                id: key
                    .or_else(|| Id::parse(&base32(rand::random(), 12)))
                    .ok_or_else(unavailable)?,
                text,
                event: None,
                is_announcement: true,
                at_ms: 0,
            },
        },
        api::ModerationAction::Delete { chat_epoch, cseq } => ChatCommand::Delete {
            auction: auction.clone(),
            actor: user.actor(),
            position: (chat_epoch, cseq),
        },
    })
}

#[derive(serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ModerationQuery {
    /// The `at_ms` of the message to delete or pin. Needed unless it is among the chat's last 1,000.
    at_ms: Option<u64>,
}

/// Moderate an auction's chat. All viewers receive the resulting settings.
///
/// A chat has at most 200 banned words and 20 moderators, whom only the seller and operators appoint. A pinned text has
/// at most 300 characters.
///
/// Banned words apply to messages and to their senders' names, except for the seller and the moderators. Matching
/// ignores case, width and separators, and recognizes look-alikes such as `sp4m`. An ASCII word matches only whole, and
/// a Korean word of several syllables also inside another. Banning a word renames nobody.
///
/// Chat stays open for `raft.cold_after_ms` after the close, but its settings can no longer change. Once it has closed,
/// only the seller, the moderators on the seller's list and staff can delete messages.
///
/// `delete` returns 404 `no_line` if the message is not found or is already removed. With `at_ms` it succeeds even if
/// the message is not found, which covers one that viewers saw just before a leader crashed. A pin of the message goes
/// with it.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/chat/moderation", tag = "chat",
    params(("id" = String, Path), ModerationQuery), request_body = api::ModerationAction,
    responses((status = 200, body = ChatSettingsBody), Problems<400, 401, 403, 404, 422, 429>))]
pub async fn moderate(
    State(state): State<Arc<ModerationState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    key: IdempotencyKey,
    params: Result<Query<ModerationQuery>, QueryRejection>,
    RenamedJson(request): RenamedJson<api::ModerationAction>,
) -> Result<axum::Json<ChatSettingsBody>, Problem> {
    state.limits.check_command(&user)?;
    state.sellers.check_moderator(&auction, &user).await?;
    let at_ms = query(params)?.at_ms;
    let order = to_command(request, &auction, &user, key.0)?;
    let entry = begin_audit(&state, &user, &order).await?;
    let result = Box::pin(execute(&state, &user, &order, at_ms)).await;
    let moderation = entry.finish(result).await?;
    Ok(axum::Json(ChatSettingsBody::for_moderators(&moderation, wall_ms())))
}

async fn execute(
    state: &ModerationState,
    user: &User,
    command: &ChatCommand,
    at_ms: Option<u64>,
) -> Result<Arc<ChatModeration>, Problem> {
    let auction = command.auction();
    let redactions = &state.redactions;
    if let ChatCommand::Delete { position, .. } = command {
        let mut chat = ModeratedChat::open(redactions, auction, user).await?;
        chat.delete(*position, at_ms).await?;
        return Ok(chat.settings);
    }
    if let ChatCommand::Settings(change) = command
        && let ModerationAction::Pin { text } = &change.action
        && !text.is_empty()
    {
        let mut chat = ModeratedChat::open(redactions, auction, user).await?;
        chat.link_pin(text, at_ms).await?;
    }
    if let ChatCommand::Settings(change) = command
        && let ModerationAction::SetModerator {
            user: moderator,
            enabled: true,
        } = &change.action
    {
        state.sellers.record_appointment(auction, user, moderator).await?;
    }
    let send = |node| state.chats.moderate(node, command.clone());
    let result = state.routes.at_leader(state.routes.shard_of(auction), send).await?;
    result.map_err(Problem::reason)
}

/// Records a staff member's action in another seller's chat.
async fn begin_audit(state: &ModerationState, user: &User, command: &ChatCommand) -> Result<AuditedAction, Problem> {
    let is_staff = user.rights.has(Rights::MODERATOR) || user.rights.has(Rights::OPERATOR);
    if !is_staff {
        return Ok(AuditedAction::default());
    }
    let view = Box::pin(state.routes.find(command.auction(), Freshness::AtLeast(0))).await;
    if view.is_ok_and(|view| view.definition.seller == user.id) {
        return Ok(AuditedAction::default());
    }
    let Some(action) = router_core::records::logged_action(command) else {
        return Ok(AuditedAction::default());
    };
    let what = audit_text::moderation(&action, command.auction());
    state.audit.begin(user, what, None).await
}

/// How long to wait for the leader's first stream item, which holds the settings.
const FIRST_ITEM_TIMEOUT: Duration = Duration::from_millis(300);

/// Get a chat's moderation settings, including banned words and muted users. For its moderators.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat/moderation", tag = "chat", params(("id" = String, Path)),
    responses((status = 200, body = ChatSettingsBody), Problems<401, 403, 404>))]
pub async fn settings(
    State(state): State<Arc<ModerationState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ChatSettingsBody>, Problem> {
    let (shard, chats) = (state.routes.shard_of(&auction), &state.chats);
    // Fail fast for an unknown auction, which would otherwise wait for the timeout.
    read_visible(&state.routes, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    state.sellers.check_moderator(&auction, &user).await?;
    // A subscription starts with the settings.
    let mut event = state
        .routes
        .at_leader(shard, |node| chats.follow(node, &auction, None))
        .await?;
    let first = tokio::time::timeout(FIRST_ITEM_TIMEOUT, event.next())
        .await
        .ok()
        .flatten();
    match first.and_then(|line| line.event) {
        Some(ChatEvent::Settings(moderation)) if moderation.may_moderate(&user.actor()) => {
            Ok(axum::Json(ChatSettingsBody::for_moderators(&moderation, wall_ms())))
        }
        Some(ChatEvent::Settings(_)) => Err(Problem::reason(Reason::Auth)),
        _ => Err(Problem::reason(Reason::NotFound)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Rights;

    #[test]
    fn a_pinned_message_has_the_message_length_limit() {
        let user = User::for_test(Id::parse("seller").unwrap(), Rights::default());
        let auction = AuctionId::parse("tea").unwrap();
        for (chars, is_accepted) in [(TEXT_MAX, true), (TEXT_MAX + 1, false)] {
            let pin = api::ModerationAction::Pin {
                text: "차".repeat(chars),
            };
            assert_eq!(to_command(pin, &auction, &user, None).is_ok(), is_accepted, "{chars}");
        }
    }
}
