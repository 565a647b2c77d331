//! Chat moderation endpoints, for the seller, the chat's own moderators (`hosts`), site moderators and operators.

use super::{TEXT_MAX, word_filter};
use crate::{
    accounts::guest::base32,
    auctions::queries::seen,
    auth::{User, wall_ms},
    dto::HouseBody,
    edge::State,
    http::{
        AuctionPath, Json, Key, Signed,
        problem::{EdgeCode, Problem},
    },
    ports::{ChatAct, ChatLine, ChatOrder, Freshness},
};
use auction::{
    AuctionId, Id, Reason,
    house::{Ask, Order},
};
use axum::extract::State as FromState;
use futures_util::StreamExt;
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::ToSchema;

/// Maximum length of a banned word in characters.
const WORD_LETTERS_MAX: usize = 30;

/// A chat moderation action.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = ChatOrder)]
pub(crate) enum Wanted {
    /// Sets slow mode to `s` seconds between two messages of one user. 0 disables it.
    Slow {
        #[schema(maximum = 600)]
        s: u32,
    },
    /// Mutes a user. 0 minutes unmutes the user.
    Quiet {
        #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
        who: String,
        #[schema(maximum = 10_080)]
        minutes: u32,
    },
    /// Adds or removes a moderator.
    Host {
        #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
        who: String,
        is: bool,
    },
    /// Pins a message above the chat. An empty text unpins it.
    Pin {
        #[schema(max_length = 300)]
        text: String,
    },
    /// Deletes a message.
    Delete { chat_epoch: u64, cseq: u64 },
    /// Bans or unbans a word.
    Word {
        /// At least two letters or digits.
        #[schema(max_length = 30, pattern = "[가-힣a-zA-Z0-9].*[가-힣a-zA-Z0-9]")]
        word: String,
        is: bool,
    },
    /// Posts an announcement.
    Announce {
        #[schema(
            min_length = 1,
            max_length = 300,
            pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$"
        )]
        text: String,
    },
}

impl Wanted {
    /// Validates the request and converts it to a port command.
    fn order(self, auction: &AuctionId, user: &User, key: Option<Id>) -> Result<ChatOrder, Problem> {
        let unnamed = || Problem::edge(EdgeCode::Unavailable);
        let person = |who: &str| Id::parse(who).ok_or_else(|| Problem::reason(Reason::Invalid).because("who: an id"));
        let rule = |order| {
            ChatOrder::House(Ask {
                auction: auction.clone(),
                actor: user.actor(),
                // The leader sets the time.
                now_ms: 0,
                order,
            })
        };
        Ok(match self {
            Wanted::Slow { s } => rule(Order::Slow { s }),
            Wanted::Quiet { who, minutes } => rule(Order::Quiet {
                who: person(&who)?,
                for_ms: u64::from(minutes) * 60_000,
            }),
            Wanted::Host { who, is } => rule(Order::Host { who: person(&who)?, is }),
            Wanted::Pin { text } if text.chars().count() > TEXT_MAX => {
                return Err(Problem::reason(Reason::Invalid).because("text: 300 letters at most"));
            }
            Wanted::Pin { text } => rule(Order::Pin {
                text: text.trim().into(),
            }),
            Wanted::Word { word, is } => {
                let wrong = || Problem::reason(Reason::Invalid).because("word: two to thirty letters");
                let word = word_filter::word(&word).filter(|word| word.chars().count() <= WORD_LETTERS_MAX);
                rule(Order::Word {
                    word: word.ok_or_else(wrong)?,
                    is,
                })
            }
            Wanted::Announce { text } => ChatOrder::Announce {
                auction: auction.clone(),
                actor: user.actor(),
                line: ChatLine {
                    chat_epoch: 0,
                    cseq: 0,
                    from: user.id.clone(),
                    name: user.name.clone(),
                    id: key
                        .or_else(|| Id::parse(&base32(rand::random(), 12)))
                        .ok_or_else(unnamed)?,
                    text,
                    act: None,
                    loud: true,
                    at_ms: 0,
                },
            },
            Wanted::Delete { chat_epoch, cseq } => ChatOrder::TakeBack {
                auction: auction.clone(),
                actor: user.actor(),
                place: (chat_epoch, cseq),
            },
        })
    }
}

impl From<&ChatOrder> for Wanted {
    fn from(order: &ChatOrder) -> Wanted {
        match order {
            ChatOrder::TakeBack {
                place: (chat_epoch, cseq),
                ..
            } => Wanted::Delete {
                chat_epoch: *chat_epoch,
                cseq: *cseq,
            },
            ChatOrder::Announce { line, .. } => Wanted::Announce {
                text: line.text.clone(),
            },
            ChatOrder::House(ask) => match &ask.order {
                Order::Slow { s } => Wanted::Slow { s: *s },
                Order::Quiet { who, for_ms } => Wanted::Quiet {
                    who: who.into(),
                    minutes: u32::try_from(for_ms / 60_000).unwrap_or(u32::MAX),
                },
                Order::Host { who, is } => Wanted::Host {
                    who: who.into(),
                    is: *is,
                },
                Order::Pin { text } => Wanted::Pin { text: text.clone() },
                Order::Word { word, is } => Wanted::Word {
                    word: word.clone(),
                    is: *is,
                },
            },
        }
    }
}

/// Moderate an auction's chat. All viewers receive the resulting settings.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/chat/orders", params(("id" = String, Path)), request_body = Wanted,
    responses((status = 200, body = HouseBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 422, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn order(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    key: Key,
    Json(wanted): Json<Wanted>,
) -> Result<axum::Json<HouseBody>, Problem> {
    state.limit_command(&user)?;
    let shard = state.routes.shard_of(&auction);
    let order = wanted.order(&auction, &user, key.0)?;
    let chats = &state.ports.chats;
    let ruled = state
        .routes
        .at_leader(shard, |node| chats.order(node, order.clone()))
        .await?;
    match ruled {
        Ok(house) => Ok(axum::Json(HouseBody::whole(&house, wall_ms()))),
        // The message to delete does not exist.
        Err(Reason::Stale) => Err(Problem::edge(EdgeCode::NoLine)),
        Err(reason) => Err(Problem::reason(reason)),
    }
}

/// How long to wait for the leader's first stream item, which holds the settings.
const QUIET: Duration = Duration::from_millis(300);

/// Get a chat's moderation settings, including banned words and muted users. For its moderators.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/chat/orders", params(("id" = String, Path)),
    responses((status = 200, body = HouseBody), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn rules(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
) -> Result<axum::Json<HouseBody>, Problem> {
    let (shard, chats) = (state.routes.shard_of(&auction), &state.ports.chats);
    // Fail fast for an unknown auction, which would otherwise wait for the timeout.
    seen(&state, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    // A subscription starts with the settings.
    let mut told = state
        .routes
        .at_leader(shard, |node| chats.follow(node, &auction, None))
        .await?;
    let first = tokio::time::timeout(QUIET, told.next()).await.ok().flatten();
    match first.and_then(|line| line.act) {
        Some(ChatAct::House(house)) if house.is_kept_by(&user.actor()) => {
            Ok(axum::Json(HouseBody::whole(&house, wall_ms())))
        }
        Some(ChatAct::House(_)) => Err(Problem::reason(Reason::Auth)),
        _ => Err(Problem::reason(Reason::NotFound)),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::Rights;

    #[test]
    fn a_pinned_word_is_as_long_as_a_line_at_most() {
        let user = User {
            id: Id::parse("seller").unwrap(),
            name: "Seller".into(),
            rights: Rights::default(),
            expires_at_ms: 0,
        };
        let auction = AuctionId::parse("tea").unwrap();
        for (letters, is_taken) in [(TEXT_MAX, true), (TEXT_MAX + 1, false)] {
            let pin = Wanted::Pin {
                text: "차".repeat(letters),
            };
            assert_eq!(pin.order(&auction, &user, None).is_ok(), is_taken, "{letters}");
        }
    }
}
