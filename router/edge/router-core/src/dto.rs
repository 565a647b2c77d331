//! Conversions from domain types to the JSON types of the `api` crate, and the JSON types that only the server uses.
//!
//! The domain types deliberately do not derive serde, so that a change to them cannot alter the wire format.

pub mod deprecated;

use crate::ports::ChatMessage;
use auction::{
    AuctionView, Definition, Event, EventKind, Outcome, Phase, Reserve, ShardTime, Terms, TimeRule, Verdict,
    event_log::chain,
    money::{MONEY_MAX, Money},
    rules::terms::{Rush, SoftClose},
};
pub use deprecated::{AuctionBody, BidderBody, ChatBody, ChatRecordBody, ChatSettingsBody, SessionBody};
use marketplace::moderation::ChatModeration;
use serde::{Deserialize, Deserializer, Serialize, de};
use std::fmt;
use utoipa::ToSchema;

/// The API name of an outcome.
pub(crate) fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Sold => "sold",
        Outcome::Unsold => "unsold",
        Outcome::Cancelled => "cancelled",
    }
}

/// A non-negative integer amount. A value above the supported maximum parses as `TooBig`, which has its own error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
pub enum Amount {
    Valid(Money),
    TooBig,
}

impl<'de> Deserialize<'de> for Amount {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Amount, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Amount;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an integer amount in minor units")
            }
            fn visit_u64<E: de::Error>(self, n: u64) -> Result<Amount, E> {
                Ok(if n <= MONEY_MAX {
                    Amount::Valid(n)
                } else {
                    Amount::TooBig
                })
            }
            /// Receives integers beyond 64 bits and numbers such as `5.0`, which JSON treats as integers.
            fn visit_f64<E: de::Error>(self, n: f64) -> Result<Amount, E> {
                if n.fract() != 0.0 || n.is_sign_negative() {
                    Err(E::invalid_value(de::Unexpected::Float(n), &self))
                } else if n > MONEY_MAX as f64 {
                    Ok(Amount::TooBig)
                } else {
                    Ok(Amount::Valid(n as Money)) // Exact, because it is below 2^53.
                }
            }
        }
        from.deserialize_u64(Visitor)
    }
}

/// The level of a vetted lot.
pub fn bidder_level(terms: &Terms) -> Option<api::BidderLevel> {
    Some(match terms.vetting? {
        vetting if vetting.needs_card => api::BidderLevel::Card,
        vetting if vetting.needs_address => api::BidderLevel::Address,
        _ if terms.guests => api::BidderLevel::Anyone,
        _ => api::BidderLevel::Account,
    })
}

fn rush_body(rush: Rush) -> api::Rush {
    let Rush {
        cut_ppm_max,
        cut_per_raise_ppm,
        floor_ms,
    } = rush;
    api::Rush {
        cut_ppm_max,
        cut_per_raise_ppm,
        floor_ms,
    }
}

fn soft_close_body(soft_close: SoftClose) -> api::SoftClose {
    let SoftClose {
        window_ms,
        reset_to_ms,
        extensions_max,
    } = soft_close;
    api::SoftClose {
        window_ms,
        reset_to_ms,
        extensions_max,
    }
}

fn reserve_body(Reserve { amount, salt }: Reserve) -> api::Reserve {
    api::Reserve {
        amount,
        salt: hex::encode(salt),
    }
}

impl AuctionBody {
    /// `now` is this edge's estimate of the shard's clock.
    pub fn of(view: &AuctionView, shard: u32, now: Option<ShardTime>) -> AuctionBody {
        let Definition {
            seller,
            title,
            description,
            terms,
            relist_of,
        } = &view.definition;
        let Terms {
            currency,
            start_price,
            ref increments,
            reserve,
            duration_ms,
            time: TimeRule { rush, soft_close },
            guests,
            pause_without_stream,
            buy_now,
            approval,
            vetting,
        } = *terms;
        AuctionBody(api::Auction {
            id: (&view.id).into(),
            version: view.version,
            seller: seller.into(),
            title: title.clone(),
            description: description.clone(),
            currency: currency.as_str().into(),
            start_price,
            increments: increments.clone(),
            duration_ms,
            rush: rush.map(rush_body),
            soft_close: soft_close.map(soft_close_body),
            guests,
            bidder_level: bidder_level(terms),
            new_bidder_limit: vetting.and_then(|vetting| vetting.new_bidder_limit),
            pause_without_stream,
            buy_now,
            approval,
            relist_of: relist_of.as_ref().map(Into::into),
            show: None,
            rules: view.rules,
            phase: view.phase.as_str().into(),
            outcome: match view.phase {
                Phase::Closed(outcome) => Some(outcome_name(outcome).into()),
                _ => None,
            },
            cancel_reason: view.cancel_reason.as_deref().map(Into::into),
            seq: view.seq,
            price: view.price,
            min_next_bid: view.min_next_bid,
            leader: view.leader.as_ref().map(Into::into),
            bids: view.bids,
            reserve_met: view.reserve_met,
            reserve: reserve.map(reserve_body),
            ends_at: view.ends_at.map(|s| s.0),
            left_ms: view.left_ms,
            start_at_ms: view.start_wall_ms,
            frozen: view.frozen,
            ct: view.shard_time.0,
            h: hex::encode(view.hash),
            stream: view.stream.as_ref().map(|(node, id)| api::StreamLocation {
                node: *node,
                id: id.into(),
            }),
            shard,
            now: now.map(|s| s.0),
        })
    }
}

/// An entry in an auction's event log.
pub type EventBody = api::Event<&'static str>;

/// Converts an event.
pub fn event_body(event: &Event) -> EventBody {
    let mut body = EventBody {
        seq: event.seq,
        ty: event.kind.type_name(),
        ct: event.shard_time.0,
        ends_at: event.ends_at.0,
        actor: event.actor.as_ref().map(Into::into),
        id: event.id.as_ref().map(Into::into),
        price: event.price,
        leader: event.leader.as_ref().map(Into::into),
        h: hex::encode(event.hash),
        digest: chain::digest(event).map(hex::encode),
        ..EventBody::default()
    };
    match &event.kind {
        EventKind::Raise { commitment } => body.seal = commitment.as_deref().map(hex::encode),
        EventKind::Open(opening) => {
            body.seller = Some((&opening.seller).into());
            body.seal = opening.reserve_commitment.map(hex::encode);
        }
        EventKind::Bid {
            amount,
            cut_ms,
            extended_ms,
            commitment,
        } => {
            body.seal = commitment.as_deref().map(hex::encode);
            body.amount = Some(*amount);
            body.cut_ms = Some(*cut_ms);
            body.extended_ms = Some(*extended_ms);
        }
        EventKind::Pause { left_ms, until } => {
            body.left_ms = Some(*left_ms);
            body.until = until.map(|s| s.0);
        }
        EventKind::Resume { duration_ms }
        | EventKind::Extend { duration_ms }
        | EventKind::Remove { duration_ms }
        | EventKind::ClockStall { duration_ms } => body.dms = Some(*duration_ms),
        EventKind::Close { outcome } => body.outcome = Some(outcome_name(*outcome)),
        EventKind::Stream { node, stream } => {
            body.node = *node;
            body.stream = Some(stream.into());
        }
    }
    body
}

/// The final result of a command.
pub type VerdictBody = api::Verdict<&'static str>;

/// Converts a verdict.
pub fn verdict_body(verdict: &Verdict) -> VerdictBody {
    VerdictBody {
        ok: verdict.outcome.is_ok(),
        code: verdict.outcome.err().map(auction::Reason::code),
        seq: verdict.seq,
        price: verdict.price,
        min_next_bid: verdict.min_next_bid,
        leader: verdict.leader.as_ref().map(Into::into),
        phase: verdict.phase.as_str(),
        ct: verdict.shard_time.0,
        ends_at: verdict.ends_at.map(|s| s.0),
        h: hex::encode(verdict.hash),
        dup: verdict.duplicate,
    }
}

/// Whether a bidder has requested approval, is approved or is banned.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BidderApproval {
    Asked,
    Admitted,
    Barred,
}

/// A bidder's approval status.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Bidder {
    /// The bidder's id.
    pub who: String,
    pub status: BidderApproval,
    /// The bidder's bid limit. Absent if unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub up_to: Option<u64>,
}

/// A chat message.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ChatFields {
    pub(crate) chat_epoch: u64,
    pub(crate) cseq: u64,
    pub(crate) from: String,
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) text: String,
    /// The message is a moderator's announcement.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) announcement: bool,
    /// Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) at_ms: Option<u64>,
}

/// An archived chat message.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ChatHistoryEntry {
    /// Unix milliseconds.
    pub(crate) at_ms: u64,
    pub(crate) chat_epoch: u64,
    pub(crate) cseq: u64,
    pub(crate) from: String,
    /// The sender's current display name. Empty if the account was deleted.
    pub(crate) name: String,
    pub(crate) text: String,
    /// The message is a moderator's announcement.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) announcement: bool,
    /// The moderator who deleted it. Only moderators see deleted messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deleted_by: Option<String>,
}

/// The moderation settings of an auction's chat.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ChatSettingsFields {
    /// Slow mode: minimum seconds between two messages of one user. 0 disables it.
    pub(crate) slow_s: u32,
    /// The chat's moderators, besides the seller.
    pub(crate) moderators: Vec<String>,
    /// The pinned message, or an empty string.
    pub(crate) pinned: String,
    /// Banned words. Sent to moderators only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) words: Option<Vec<String>>,
    /// Muted users. Sent to moderators only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) muted: Option<Vec<api::MutedUser>>,
}

impl ChatSettingsBody {
    /// The moderators' view, which includes banned words and the mutes still active at wall time `now_ms`.
    pub fn for_moderators(settings: &ChatModeration, now_ms: u64) -> ChatSettingsBody {
        let muted = settings.muted.iter().filter(|(_, until_ms)| **until_ms > now_ms);
        let muted = muted.map(|(who, until_ms)| api::MutedUser {
            who: who.into(),
            until_ms: *until_ms,
        });
        ChatSettingsBody(ChatSettingsFields {
            words: Some(settings.banned_words.iter().cloned().collect()),
            muted: Some(muted.collect()),
            ..ChatSettingsBody::from(settings).0
        })
    }
}

impl From<&ChatModeration> for ChatSettingsBody {
    fn from(settings: &ChatModeration) -> ChatSettingsBody {
        ChatSettingsBody(ChatSettingsFields {
            slow_s: settings.slow_mode_s,
            moderators: settings.moderators.iter().map(Into::into).collect(),
            pinned: settings.pinned.clone(),
            words: None,
            muted: None,
        })
    }
}

impl From<&ChatMessage> for ChatBody {
    fn from(message: &ChatMessage) -> ChatBody {
        ChatBody(ChatFields {
            chat_epoch: message.chat_epoch,
            cseq: message.cseq,
            from: (&message.from).into(),
            name: message.name.clone(),
            id: (&message.id).into(),
            text: message.text.clone(),
            announcement: message.is_announcement,
            at_ms: (message.at_ms > 0).then_some(message.at_ms),
        })
    }
}

/// Reaction names, in the order of [`crate::ports::ReactionCounts`].
pub const REACTIONS: [&str; 4] = ["heart", "clap", "fire", "wow"];

/// An image or video of an item.
#[derive(Serialize, ToSchema)]
#[schema(as = ItemMedia)]
pub struct MediaBody {
    pub id: String,
    /// `picture` or `film`.
    pub kind: &'static str,
    /// The uploaded file's name.
    pub name: String,
    /// `ready` if it can be shown. The seller also sees `working`, `waiting` (will be retried), `refused` and
    /// `given_up` (an operator can retry it).
    pub work: &'static str,
    /// Progress in parts per million.
    pub done_ppm: u32,
    /// The reason for a failure or retry: `damaged`, `kind`, `too_large`, `too_long`, `trouble` or `silent`. `lost`
    /// means that the stored files are missing. The next upload replaces them, even after the close.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// With `too_large` and `too_long`, the limit in English.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// Base URL of the files: `AT/wWIDTH.webp`, and `AT/index.m3u8` for a video.
    pub at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown: Option<MediaInfo>,
}

/// The metadata needed to display an image or video.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MediaInfo {
    /// Width of the largest rendition. `h` is its height.
    pub(crate) w: u32,
    pub(crate) h: u32,
    /// The available widths.
    pub sizes: Vec<u32>,
    /// A blurred placeholder, as a `data:` URL.
    pub(crate) blur: String,
    /// A video's duration in milliseconds.
    // The shard stores the worker's result, which names it `film_ms`.
    #[serde(default, alias = "film_ms", skip_serializing_if = "Option::is_none")]
    pub(crate) duration_ms: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_a_whole_number_that_fits() {
        let read = |json: &str| serde_json::from_str::<Amount>(json).map_err(|e| e.is_data());
        let table = [
            ("0", Ok(Amount::Valid(0))),
            ("1000000000000000", Ok(Amount::Valid(MONEY_MAX))),
            ("1000000000000001", Ok(Amount::TooBig)),
            ("18446744073709551615", Ok(Amount::TooBig)),
            ("18446744073709551616", Ok(Amount::TooBig)),
            ("1e300", Ok(Amount::TooBig)),
            ("-1", Err(true)),
            ("-9223372036854775809", Err(true)),
            ("1.5", Err(true)),
            ("1000.0", Ok(Amount::Valid(1000))),
            ("\"5\"", Err(true)),
            ("null", Err(true)),
            ("true", Err(true)),
            ("[1]", Err(true)),
            ("1e400", Err(false)),
            ("NaN", Err(false)),
            ("0x10", Err(false)),
        ];
        for (json, expected) in table {
            assert_eq!(read(json), expected, "{json}");
        }
    }
}
