//! How things are kept for later: auctions, events, orders, what was said and what was done, in the words of this edge's own API, so that
//! they are shown as they were.

use crate::{
    accounts::name_cache::is_member,
    chat::moderation::Wanted as ChatWanted,
    dto::{AuctionBody, EventBody},
    ports::{ChatLine, ChatOrder},
};
use archive::Note;
use auction::{AuctionId, AuctionView, Event, Id, house::House, order};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// A sale and its order, as it stood last.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = Sold)]
pub(crate) struct SoldBody {
    pub(crate) auction: String,
    pub(crate) title: String,
    pub(crate) seller: String,
    /// To whom it is offered, or was last.
    pub(crate) to: String,
    /// Minor units.
    pub(crate) amount: u64,
    pub(crate) currency: String,
    /// `open` (to be paid), `held` (paid, to be delivered), `settled`, `free` (nobody has it).
    pub(crate) stage: String,
    /// 1: the winner's; each later one is to the next bidder.
    pub(crate) offer: u32,
    /// When it last changed, unix ms; 0: it didn't since the hammer fell.
    pub(crate) changed_ms: u64,
}

impl SoldBody {
    /// Whether it is somebody's own. What was offered to somebody else since is theirs no more.
    pub(crate) fn is_of(&self, who: &Id) -> bool {
        self.seller == who.as_str() || self.to == who.as_str()
    }
}

/// A line of chat, as it was said.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = Said)]
pub(crate) struct SaidBody {
    /// Unix ms.
    pub(crate) at_ms: u64,
    pub(crate) chat_epoch: u64,
    pub(crate) cseq: u64,
    pub(crate) from: String,
    /// What they are called by now; empty: they have closed their account.
    pub(crate) name: String,
    pub(crate) text: String,
    /// Whoever keeps order said it to all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) loud: bool,
    /// Who took it back. Only those who keep order see such lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gone_by: Option<String>,
}

/// A line of chat, as whoever said it takes it along.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = OwnLine)]
pub(crate) struct OwnLineBody {
    /// Where.
    pub(crate) auction: String,
    /// Unix ms.
    pub(crate) at_ms: u64,
    pub(crate) text: String,
}

/// What somebody who keeps order did in a chat.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = ChatDeed)]
pub(crate) struct KeptBody {
    /// Unix ms.
    pub(crate) at_ms: u64,
    /// Who.
    pub(crate) by: String,
    #[schema(value_type = ChatWanted)]
    pub(crate) order: Box<RawValue>,
}

/// What somebody in office did.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = Deed)]
pub(crate) struct DeedBody {
    /// Unix ms.
    pub(crate) at_ms: u64,
    pub(crate) who: String,
    pub(crate) what: String,
    /// The reason that was given, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) why: Option<String>,
}

/// An auction, as JSON.
#[must_use]
pub fn auction(view: &AuctionView, shard: u32) -> String {
    json(&AuctionBody::of(view, shard, None))
}

/// An event, as JSON.
#[must_use]
pub fn event(event: &Event) -> String {
    json(&EventBody::from(event))
}

/// A sale's order, as JSON.
#[must_use]
pub fn order(view: &AuctionView, order: &order::Order) -> String {
    json(&SoldBody {
        auction: (&view.id).into(),
        title: view.definition.title.clone(),
        seller: (&order.seller).into(),
        to: (&order.to).into(),
        amount: order.amount,
        currency: order.currency.as_str().into(),
        stage: order.stage.word().into(),
        offer: order.offer,
        changed_ms: order.changed_ms,
    })
}

/// A line of an auction's chat; `gone_by`: who took it back. Whoever has an account is kept by id alone: they may erase it one day.
#[must_use]
pub fn said(auction: &AuctionId, line: &ChatLine, gone_by: Option<&Id>) -> Note {
    let body = SaidBody {
        at_ms: line.at_ms,
        chat_epoch: line.chat_epoch,
        cseq: line.cseq,
        from: (&line.from).into(),
        name: if is_member(&line.from) {
            String::new()
        } else {
            line.name.clone()
        },
        text: line.text.clone(),
        loud: line.loud,
        gone_by: gone_by.map(Into::into),
    };
    Note {
        list: format!("chat/{auction}"),
        at_ms: line.at_ms,
        // The newest first, also within a moment.
        id: format!("{:016x}-{:016x}", !line.chat_epoch, !line.cseq),
        order: 1 + u64::from(gone_by.is_some()),
        body: json(&body),
    }
}

/// The same among all that its sender said, if they have an account: it stays theirs, also when it is taken back.
#[must_use]
pub fn own(auction: &AuctionId, line: &ChatLine) -> Option<Note> {
    is_member(&line.from).then(|| Note {
        list: format!("said/{}", line.from),
        body: json(&OwnLineBody {
            auction: auction.into(),
            at_ms: line.at_ms,
            text: line.text.clone(),
        }),
        ..said(auction, line, None)
    })
}

/// What was done in a chat; for everybody's audit, too, if it was done from outside.
#[must_use]
pub fn kept(order: &ChatOrder, house: &House, at_ms: u64) -> Vec<Note> {
    let (auction, actor) = (order.auction(), order.actor());
    let wanted = json(&ChatWanted::from(order));
    let mut notes = Vec::new();
    if !house.is_home_of(&actor.id) {
        notes.push(deed(
            at_ms,
            actor.id.as_str(),
            &format!("chat of {auction}: {wanted}"),
            None,
        ));
    }
    if let Ok(order) = RawValue::from_string(wanted) {
        let by = (&actor.id).into();
        notes.push(Note {
            list: format!("kept/{auction}"),
            at_ms,
            id: once(),
            order: 1,
            body: json(&KeptBody { at_ms, by, order }),
        });
    }
    notes
}

/// What somebody in office did, for the audit.
#[must_use]
pub fn deed(at_ms: u64, who: &str, what: &str, why: Option<&str>) -> Note {
    Note {
        list: "audit".into(),
        at_ms,
        id: once(),
        order: 1,
        body: json(&DeedBody {
            at_ms,
            who: who.into(),
            what: what.into(),
            why: why.map(Into::into),
        }),
    }
}

/// An id that no other has.
fn once() -> String {
    hex::encode(rand::random::<[u8; 8]>())
}

/// Serializing these types can't fail; if it did, an empty object would be kept.
fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_else(|_| "{}".into())
}
