//! The JSON records that the archive stores: auctions, events, orders, chat messages and moderation actions.
//!
//! They have the API's format of release 0.1.0, and nodes of every release read them, so their field names and list
//! names must not change. A record gets today's names when it is served.

use crate::{
    dto::{AuctionBody, ChatHistoryEntry, ChatRecordBody, event_body},
    ports::{ChatCommand, ChatMessage},
    util::ids::is_registered,
};
use api::ModerationAction;
use archive::Record;
use auction::{AuctionId, AuctionView, Event, Id};
use marketplace::{moderation, order};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// Today's and the stored text of each name that a record spells differently.
///
/// A quote inside a JSON string is escaped, so these cannot match what a user has written.
type StoredNames = &'static [(&'static str, &'static str)];

const AUCTION_FIELDS: StoredNames = &[
    (r#""min_next_bid":"#, r#""least":"#),
    (r#""relist_of":"#, r#""again_of":"#),
];
const MODERATION_KINDS: StoredNames = &[
    (r#""kind":"ban_word""#, r#""kind":"word""#),
    (r#""kind":"moderator""#, r#""kind":"host""#),
    (r#""kind":"mute""#, r#""kind":"quiet""#),
];

fn with_stored_names(json: String, names: StoredNames) -> String {
    names
        .iter()
        .fold(json, |json, (current, stored)| json.replace(current, stored))
}

fn with_current_names(json: String, names: StoredNames) -> String {
    names
        .iter()
        .fold(json, |json, (current, stored)| json.replace(stored, current))
}

/// A sale, as the archive stores it.
#[derive(Serialize, Deserialize)]
pub struct SaleRecord {
    pub auction: String,
    pub title: String,
    pub seller: String,
    /// The current or last buyer.
    pub to: String,
    /// In minor units.
    pub amount: u64,
    pub currency: String,
    /// `open` (awaiting payment), `held` (paid, awaiting delivery), `settled` or `free` (no buyer).
    pub stage: String,
    /// 1 for the winner, and one more for each second-chance offer.
    pub offer: u32,
    /// Time of the last change in Unix milliseconds, or 0 if unchanged since the close.
    pub changed_ms: u64,
}

/// An archived chat message.
#[derive(Serialize, Deserialize)]
pub struct ChatRecord {
    /// Unix milliseconds.
    pub at_ms: u64,
    pub chat_epoch: u64,
    pub cseq: u64,
    pub from: String,
    pub name: String,
    pub text: String,
    #[serde(rename = "loud", default, skip_serializing_if = "std::ops::Not::not")]
    pub announcement: bool,
    /// The moderator who deleted it.
    #[serde(rename = "gone_by", default, skip_serializing_if = "Option::is_none")]
    pub deleted_by: Option<String>,
}

impl From<ChatRecord> for ChatRecordBody {
    fn from(record: ChatRecord) -> ChatRecordBody {
        ChatRecordBody(ChatHistoryEntry {
            at_ms: record.at_ms,
            chat_epoch: record.chat_epoch,
            cseq: record.cseq,
            from: record.from,
            name: record.name,
            text: record.text,
            announcement: record.announcement,
            deleted_by: record.deleted_by,
        })
    }
}

/// A chat message in its sender's data export.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct OwnChatRecord {
    /// The chat's auction.
    pub auction: String,
    /// Unix milliseconds.
    pub at_ms: u64,
    pub text: String,
}

/// An entry in a chat's moderation log.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ModerationRecord {
    /// Unix milliseconds.
    pub at_ms: u64,
    /// The moderator.
    pub by: String,
    #[schema(value_type = ModerationAction)]
    pub order: Box<RawValue>,
}

impl ModerationRecord {
    /// A stored record, as the API returns it.
    #[must_use]
    pub fn served(self) -> ModerationRecord {
        let action = with_current_names(self.order.get().into(), MODERATION_KINDS);
        let order = RawValue::from_string(action).unwrap_or(self.order);
        ModerationRecord { order, ..self }
    }
}

/// A command as the logs show it. `None` for a copy of several entries of the seller's lists.
#[must_use]
pub fn logged_action(order: &ChatCommand) -> Option<ModerationAction> {
    Some(match order {
        ChatCommand::Delete {
            position: (chat_epoch, cseq),
            ..
        } => ModerationAction::Delete {
            chat_epoch: *chat_epoch,
            cseq: *cseq,
        },
        ChatCommand::Announce { line, .. } => ModerationAction::Announce {
            text: line.text.clone(),
        },
        ChatCommand::Settings(ask) => match &ask.action {
            moderation::ModerationAction::SlowMode { interval_s: s } => ModerationAction::Slow { s: *s },
            moderation::ModerationAction::Mute {
                user: who,
                duration_ms: for_ms,
            } => ModerationAction::Mute {
                who: who.into(),
                minutes: u32::try_from(for_ms / 60_000).unwrap_or(u32::MAX),
            },
            moderation::ModerationAction::SetModerator { user: who, enabled: is } => ModerationAction::Moderator {
                who: who.into(),
                is: *is,
            },
            moderation::ModerationAction::Pin { text } => ModerationAction::Pin { text: text.clone() },
            moderation::ModerationAction::BanWord { word, enabled: is } => ModerationAction::BanWord {
                word: word.clone(),
                is: *is,
            },
            moderation::ModerationAction::Inherit { words, moderators } => match (&words[..], &moderators[..]) {
                ([(word, is)], []) => ModerationAction::BanWord {
                    word: word.clone(),
                    is: *is,
                },
                ([], [(who, is)]) => ModerationAction::Moderator {
                    who: who.into(),
                    is: *is,
                },
                _ => return None,
            },
        },
    })
}

/// An auction, as JSON.
#[must_use]
pub fn auction(view: &AuctionView, shard: u32) -> String {
    stored_auction(&AuctionBody::of(view, shard, None))
}

/// An auction with the field names of the archive and of exports.
#[must_use]
pub fn stored_auction(auction: &api::Auction) -> String {
    with_stored_names(json(auction), AUCTION_FIELDS)
}

/// A stored auction, as the API returns it. Appending today's field names is cheaper than decoding the auction.
pub fn served_auction(mut auction: String) -> String {
    #[derive(Deserialize, Serialize)]
    struct Renamed {
        #[serde(rename(deserialize = "least"))]
        min_next_bid: u64,
        #[serde(rename(deserialize = "again_of"), skip_serializing_if = "Option::is_none")]
        relist_of: Option<String>,
    }
    if let Ok(renamed) = serde_json::from_str::<Renamed>(&auction)
        && auction.ends_with('}')
    {
        auction.pop();
        auction.push_str(&json(&renamed).replacen('{', ",", 1));
    }
    auction
}

/// An event, as JSON.
#[must_use]
pub fn event(event: &Event) -> String {
    json(&event_body(event))
}

/// A sale's order, as JSON.
#[must_use]
pub fn order(view: &AuctionView, order: &order::Order) -> String {
    json(&SaleRecord {
        auction: (&view.id).into(),
        title: view.definition.title.clone(),
        seller: (&order.seller).into(),
        to: (&order.buyer).into(),
        amount: order.amount,
        currency: order.currency.as_str().into(),
        stage: order.status.as_str().into(),
        offer: order.offer,
        changed_ms: order.changed_ms,
    })
}

/// The record of a chat message. `deleted_by` is the moderator who deleted it. A registered user's name is not stored,
/// because the account may be deleted later.
#[must_use]
pub fn chat_message(auction: &AuctionId, message: &ChatMessage, deleted_by: Option<&Id>) -> Record {
    let body = ChatRecord {
        at_ms: message.at_ms,
        chat_epoch: message.chat_epoch,
        cseq: message.cseq,
        from: (&message.from).into(),
        name: if is_registered(&message.from) {
            String::new()
        } else {
            message.name.clone()
        },
        text: message.text.clone(),
        announcement: message.is_announcement,
        deleted_by: deleted_by.map(Into::into),
    };
    Record {
        list: format!("chat/{auction}"),
        at_ms: message.at_ms,
        // Inverted, so that messages of the same millisecond also sort newest first.
        id: format!("{:016x}-{:016x}", !message.chat_epoch, !message.cseq),
        order: 1 + u64::from(deleted_by.is_some()),
        body: json(&body),
    }
}

/// A copy of the message for a registered sender's data export. It survives deletion by a moderator.
#[must_use]
pub fn own_chat_message(auction: &AuctionId, message: &ChatMessage) -> Option<Record> {
    is_registered(&message.from).then(|| Record {
        list: format!("said/{}", message.from),
        body: json(&OwnChatRecord {
            auction: auction.into(),
            at_ms: message.at_ms,
            text: message.text.clone(),
        }),
        ..chat_message(auction, message, None)
    })
}

/// The moderation log record of a command, unless the log omits such commands.
#[must_use]
pub fn moderation(command: &ChatCommand, at_ms: u64) -> Option<Record> {
    let action = with_stored_names(json(&logged_action(command)?), MODERATION_KINDS);
    let order = RawValue::from_string(action).ok()?;
    let by = (&command.actor().id).into();
    Some(Record {
        list: format!("kept/{}", command.auction()),
        at_ms,
        id: random_id(),
        order: 1,
        body: json(&ModerationRecord { at_ms, by, order }),
    })
}

fn random_id() -> String {
    hex::encode(rand::random::<[u8; 8]>())
}

/// Serializing these types cannot fail.
fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_else(|_| "{}".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_auctions_are_served_with_current_names() {
        for (stored, served) in [
            (r#"{"id":"a","least":5}"#, r#"{"id":"a","least":5,"min_next_bid":5}"#),
            (
                r#"{"again_of":"b","least":5}"#,
                r#"{"again_of":"b","least":5,"min_next_bid":5,"relist_of":"b"}"#,
            ),
            ("{}", "{}"),
        ] {
            assert_eq!(served_auction(stored.into()), served);
        }
    }

    #[test]
    fn only_the_names_of_an_auction_change_when_it_is_stored() {
        let served = serde_json::json!({"min_next_bid": 5, "relist_of": "b", "title": "\"min_next_bid\":"});
        assert_eq!(
            with_stored_names(served.to_string(), AUCTION_FIELDS),
            r#"{"least":5,"again_of":"b","title":"\"min_next_bid\":"}"#
        );
    }

    #[test]
    fn chat_records_keep_their_stored_names_and_are_served_with_current_ones() -> serde_json::Result<()> {
        let stored = r#"{"at_ms":1,"chat_epoch":2,"cseq":3,"from":"a","name":"","text":"","loud":true,"gone_by":"b"}"#;
        let record: ChatRecord = serde_json::from_str(stored)?;
        assert_eq!(json(&record), stored);
        let served = serde_json::to_value(ChatRecordBody::from(record))?;
        assert!(
            served["announcement"] == true && served["deleted_by"] == "b",
            "{served}"
        );
        Ok(())
    }

    #[test]
    fn moderation_actions_keep_their_stored_kinds_and_are_served_with_current_ones() -> serde_json::Result<()> {
        let (who, word) = (String::from("ann"), String::from("host"));
        #[rustfmt::skip]
        let table = [
            (r#"{"kind":"quiet","who":"ann","minutes":5}"#, ModerationAction::Mute { who: who.clone(), minutes: 5 }),
            (r#"{"kind":"host","who":"ann","is":true}"#, ModerationAction::Moderator { who, is: true }),
            (r#"{"kind":"word","word":"host","is":true}"#, ModerationAction::BanWord { word, is: true }),
            (r#"{"kind":"pin","text":"\"kind\":\"word\""}"#, ModerationAction::Pin { text: r#""kind":"word""#.into() }),
        ];
        for (stored, action) in table {
            assert_eq!(with_stored_names(json(&action), MODERATION_KINDS), stored);
            let record: ModerationRecord =
                serde_json::from_str(&format!(r#"{{"at_ms":1,"by":"a","order":{stored}}}"#))?;
            assert_eq!(record.served().order.get(), json(&action));
        }
        Ok(())
    }
}
