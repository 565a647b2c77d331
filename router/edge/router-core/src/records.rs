//! The JSON records that the archive stores: auctions, events, orders, chat messages and moderation actions.
//!
//! They use the API's format of release 0.1.0, so their field names and list names must not change. Standard field
//! names are added when a record is served.

use crate::{
    dto::{AuctionBody, event_body},
    ports::{ChatCommand, ChatMessage},
    util::{ids::is_registered, renamed_fields::with_standard_names},
};
use api::ModerationAction;
use archive::Record;
use auction::{AuctionId, AuctionView, Event, Id};
use marketplace::{moderation, order};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// A sale and the latest state of its order.
#[derive(Serialize, Deserialize, ToSchema)]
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
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ChatRecord {
    /// Unix milliseconds.
    pub at_ms: u64,
    pub chat_epoch: u64,
    pub cseq: u64,
    pub from: String,
    /// The sender's current display name. Empty if the account was deleted.
    pub name: String,
    pub text: String,
    /// The message is a moderator's announcement.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub loud: bool,
    /// The moderator who deleted it. Only moderators see deleted messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gone_by: Option<String>,
}

with_standard_names! {
    /// An archived chat message, as the API returns it.
    pub struct ChatRecordBody(ChatRecord) {
        #[serde(skip_serializing_if = "crate::util::renamed_fields::is_false")]
        announcement: bool = loud,
        #[serde(skip_serializing_if = "Option::is_none")]
        deleted_by: Option<String> = gone_by,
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
            } => ModerationAction::Quiet {
                who: who.into(),
                minutes: u32::try_from(for_ms / 60_000).unwrap_or(u32::MAX),
            },
            moderation::ModerationAction::SetModerator { user: who, enabled: is } => ModerationAction::Host {
                who: who.into(),
                is: *is,
            },
            moderation::ModerationAction::Pin { text } => ModerationAction::Pin { text: text.clone() },
            moderation::ModerationAction::BanWord { word, enabled: is } => ModerationAction::Word {
                word: word.clone(),
                is: *is,
            },
            moderation::ModerationAction::Inherit { words, moderators } => match (&words[..], &moderators[..]) {
                ([(word, is)], []) => ModerationAction::Word {
                    word: word.clone(),
                    is: *is,
                },
                ([], [(who, is)]) => ModerationAction::Host {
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
    json(&AuctionBody::of(view, shard, None).0)
}

/// Adds the standard field names to a stored auction. It appends them, which is cheaper than decoding the auction.
pub fn add_standard_names(mut auction: String) -> String {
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

/// The record of a chat message. `gone_by` is the moderator who deleted it. A registered user's name is not stored,
/// because the account may be deleted later.
#[must_use]
pub fn chat_message(auction: &AuctionId, message: &ChatMessage, gone_by: Option<&Id>) -> Record {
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
        loud: message.is_announcement,
        gone_by: gone_by.map(Into::into),
    };
    Record {
        list: format!("chat/{auction}"),
        at_ms: message.at_ms,
        // Inverted, so that messages of the same millisecond also sort newest first.
        id: format!("{:016x}-{:016x}", !message.chat_epoch, !message.cseq),
        order: 1 + u64::from(gone_by.is_some()),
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
    let order = RawValue::from_string(json(&logged_action(command)?)).ok()?;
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
    fn stored_auctions_are_served_with_standard_names() {
        for (stored, served) in [
            (r#"{"id":"a","least":5}"#, r#"{"id":"a","least":5,"min_next_bid":5}"#),
            (
                r#"{"again_of":"b","least":5}"#,
                r#"{"again_of":"b","least":5,"min_next_bid":5,"relist_of":"b"}"#,
            ),
            ("{}", "{}"),
        ] {
            assert_eq!(add_standard_names(stored.into()), served);
        }
    }

    #[test]
    fn chat_records_are_stored_with_old_names_and_served_with_both() -> serde_json::Result<()> {
        let stored = r#"{"at_ms":1,"chat_epoch":2,"cseq":3,"from":"a","name":"","text":"","loud":true,"gone_by":"b"}"#;
        let record: ChatRecord = serde_json::from_str(stored)?;
        assert_eq!(json(&record), stored);
        let served = stored.replace('}', r#","announcement":true,"deleted_by":"b"}"#);
        assert_eq!(json(&ChatRecordBody(record)), served);
        Ok(())
    }
}
