//! Conversions between `shard/v1` protobuf messages and domain types. Decoding validates its input: a malformed message
//! from a peer fails that call and never panics.

use super::local::Reading;
use archive::{Entry, Note};
use auction::{
    AuctionId, AuctionView, Event, FeedItem, Id, Office, Position, Reason, Reply, Stamp, Verdict,
    goods::{self, Job, Sought},
    house::{self, House, Ruled},
    order::{Order, Ordered},
    people::{Person, Refusal, Told},
};
use placement::ShardId;
use proto::shard::v1 as pb;
use raft_store::codec::{BadWire, Wire as _, actor};
use router::ports::{ChatEvent, ChatLine, ChatOrder, ReactionCounts};
use std::sync::Arc;

/// Encodes the reply to a command.
pub(super) fn reply_to(correlation: u64, reply: &Reply) -> pb::ReplyFrame {
    use pb::reply_frame::Reply as Pb;
    let reply = match reply {
        Reply::Verdict(verdict) => Pb::Verdict(verdict.to_proto()),
        Reply::NotLeader { hint, term } => Pb::NotLeader(pb::NotLeader {
            hint: *hint,
            term: *term,
        }),
        Reply::WrongEpoch { epoch } => Pb::WrongEpoch(pb::WrongEpoch { epoch: *epoch }),
        Reply::Busy { retry_after_ms } => Pb::Busy(pb::Busy {
            retry_after_ms: *retry_after_ms,
        }),
        Reply::NoRoom { retry_after_ms } => Pb::NoRoom(pb::NoRoom {
            retry_after_ms: *retry_after_ms,
        }),
        Reply::NotJudged => Pb::NotJudged(pb::NotJudged {}),
        Reply::Unknown => Pb::Unknown(pb::Unknown {}),
    };
    pb::ReplyFrame {
        correlation,
        reply: Some(reply),
    }
}

/// Decodes the reply to a command. A malformed one becomes `Reply::Unknown`.
pub(super) fn reply_from(frame: pb::ReplyFrame) -> Reply {
    use pb::reply_frame::Reply as Pb;
    match frame.reply {
        Some(Pb::Verdict(verdict)) => Verdict::from_proto(verdict).map_or_else(
            |error| {
                tracing::error!(%error, "a peer sent a verdict that can't be read");
                Reply::Unknown
            },
            Reply::Verdict,
        ),
        Some(Pb::NotLeader(n)) => Reply::NotLeader {
            hint: n.hint,
            term: n.term,
        },
        Some(Pb::WrongEpoch(w)) => Reply::WrongEpoch { epoch: w.epoch },
        Some(Pb::Busy(b)) => Reply::Busy {
            retry_after_ms: b.retry_after_ms,
        },
        Some(Pb::NoRoom(n)) => Reply::NoRoom {
            retry_after_ms: n.retry_after_ms,
        },
        Some(Pb::NotJudged(_)) => Reply::NotJudged,
        Some(Pb::Unknown(_)) | None => Reply::Unknown,
    }
}

/// Encodes the result of an account command.
pub(super) fn told_to(told: &Told) -> pb::PersonReply {
    use pb::person_reply::Told as Pb;
    let told = match told {
        Ok(person) => Pb::Person(person.to_proto()),
        Err(refusal) => Pb::Refusal(*refusal as u32),
    };
    pb::PersonReply { told: Some(told) }
}

/// Decodes the result of an account command.
pub(super) fn told_from(reply: pb::PersonReply) -> Result<Told, BadWire> {
    use pb::person_reply::Told as Pb;
    match reply.told.ok_or(BadWire::Missing("told"))? {
        Pb::Person(person) => Ok(Ok(Arc::new(Person::from_proto(person)?))),
        Pb::Refusal(number) => {
            let refusal = Refusal::ALL.into_iter().find(|refusal| *refusal as u32 == number);
            refusal.map(Err).ok_or(BadWire::Invalid("refusal"))
        }
    }
}

/// Encodes an order's state, or the reason for a rejection.
pub(super) fn ordered_to(auction: &AuctionId, ordered: &Ordered) -> pb::DealReply {
    match ordered {
        Ok(order) => pb::DealReply {
            refusal: 0,
            order: Some((auction.clone(), (**order).clone()).to_proto()),
        },
        Err(reason) => pb::DealReply {
            refusal: u32::from(reason.number()),
            order: None,
        },
    }
}

/// Decodes an order's state, or the reason for a rejection.
pub(super) fn ordered_from(reply: pb::DealReply) -> Result<Ordered, BadWire> {
    if let Some(order) = reply.order {
        return Ok(Ok(Arc::new(<(AuctionId, Order)>::from_proto(order)?.1)));
    }
    reason_from(reply.refusal).map(Err)
}

fn reason_from(number: u32) -> Result<Reason, BadWire> {
    let reason = u16::try_from(number).ok().and_then(Reason::from_number);
    reason.ok_or(BadWire::Invalid("refusal"))
}

/// Encodes a feed item.
pub(super) fn item_to(item: &FeedItem) -> pb::FeedItem {
    use pb::feed_item::Item;
    let item = match item {
        FeedItem::Snapshot { position, view } => {
            let position = Some(pb::Position {
                epoch: position.epoch,
                offset: position.offset,
            });
            Item::Snapshot(pb::Snapshot {
                position,
                view: Some(view.to_proto()),
            })
        }
        FeedItem::Event(event) => Item::Event(event.to_proto()),
        FeedItem::Changed(view) => Item::Changed(view.to_proto()),
    };
    pb::FeedItem { item: Some(item) }
}

/// Decodes a feed item.
pub(super) fn item_from(frame: pb::FeedItem) -> Result<FeedItem, BadWire> {
    use pb::feed_item::Item;
    Ok(match frame.item.ok_or(BadWire::Missing("item"))? {
        Item::Snapshot(snapshot) => {
            let position = snapshot.position.ok_or(BadWire::Missing("snapshot.position"))?;
            FeedItem::Snapshot {
                position: Position {
                    epoch: position.epoch,
                    offset: position.offset,
                },
                view: Box::new(view_from(snapshot.view)?),
            }
        }
        Item::Event(event) => FeedItem::Event(Arc::new(Event::from_proto(event)?)),
        Item::Changed(view) => FeedItem::Changed(Box::new(AuctionView::from_proto(view)?)),
    })
}

/// Decodes a required auction view.
pub(super) fn view_from(view: Option<proto::log::v1::View>) -> Result<AuctionView, BadWire> {
    AuctionView::from_proto(view.ok_or(BadWire::Missing("view"))?)
}

/// Encodes a clock reading.
pub(super) fn reading_to(reading: &Reading) -> pb::Reading {
    pb::Reading {
        shard: reading.shard.0,
        term: reading.office.term,
        turn: reading.office.turn,
        now: reading.now.0,
        top: reading.top.0,
        timers: reading.timers,
        drains: reading.drains,
    }
}

/// Decodes a clock reading.
pub(super) fn reading_from(frame: &pb::Reading) -> Reading {
    Reading {
        shard: ShardId(frame.shard),
        office: Office {
            term: frame.term,
            turn: frame.turn,
        },
        now: Stamp(frame.now),
        top: Stamp(frame.top),
        timers: frame.timers,
        drains: frame.drains,
    }
}

/// Encodes a chat moderation command.
pub(super) fn order_to(order: &ChatOrder) -> pb::order_request::Order {
    use pb::order_request::{Announce, Order as Pb, TakeBack};
    match order {
        ChatOrder::House(ask) => Pb::House(ask.to_proto()),
        ChatOrder::TakeBack { auction, actor, place } => Pb::TakeBack(TakeBack {
            auction: auction.into(),
            actor: (&actor.id).into(),
            rights: u32::from(actor.rights.0),
            chat_epoch: place.0,
            cseq: place.1,
        }),
        ChatOrder::Announce { auction, actor, line } => Pb::Announce(Announce {
            auction: auction.into(),
            actor: (&actor.id).into(),
            rights: u32::from(actor.rights.0),
            line: Some(line_to(line.clone())),
        }),
    }
}

/// Decodes a chat moderation command.
pub(super) fn order_from(order: Option<pb::order_request::Order>) -> Result<ChatOrder, BadWire> {
    use pb::order_request::Order as Pb;
    let order = order.ok_or(BadWire::Missing("order"))?;
    Ok(match order {
        Pb::House(ask) => ChatOrder::House(house::Ask::from_proto(ask)?),
        Pb::TakeBack(back) => ChatOrder::TakeBack {
            auction: Id::parse(&back.auction).ok_or(BadWire::Invalid("auction"))?,
            actor: actor(&back.actor, back.rights)?,
            place: (back.chat_epoch, back.cseq),
        },
        Pb::Announce(said) => ChatOrder::Announce {
            auction: Id::parse(&said.auction).ok_or(BadWire::Invalid("auction"))?,
            actor: actor(&said.actor, said.rights)?,
            line: line_from(said.line.ok_or(BadWire::Missing("line"))?)?,
        },
    })
}

/// Encodes a room's moderation settings, or the reason for a rejection.
pub(super) fn ruled_to(auction: &AuctionId, ruled: &Ruled) -> pb::OrderReply {
    match ruled {
        Ok(house) => pb::OrderReply {
            refusal: 0,
            house: Some((auction.clone(), (**house).clone()).to_proto()),
        },
        Err(reason) => pb::OrderReply {
            refusal: u32::from(reason.number()),
            house: None,
        },
    }
}

/// Decodes a room's moderation settings, or the reason for a rejection.
pub(super) fn ruled_from(reply: pb::OrderReply) -> Result<Ruled, BadWire> {
    if let Some(house) = reply.house {
        return Ok(Ok(Arc::new(<(AuctionId, House)>::from_proto(house)?.1)));
    }
    reason_from(reply.refusal).map(Err)
}

/// Encodes an auction's item media, or the reason for a rejection.
pub(super) fn shown_to(shown: &goods::Shown) -> pb::GoodsReply {
    match shown {
        Ok(goods) => pb::GoodsReply {
            refusal: 0,
            goods: goods.iter().map(|good| good.to_proto()).collect(),
        },
        Err(reason) => pb::GoodsReply {
            refusal: u32::from(reason.number()),
            goods: Vec::new(),
        },
    }
}

/// Decodes an auction's item media, or the reason for a rejection.
pub(super) fn shown_from(reply: pb::GoodsReply) -> Result<goods::Shown, BadWire> {
    if reply.refusal != 0 {
        return reason_from(reply.refusal).map(Err);
    }
    let goods = reply.goods.into_iter().map(goods::Good::from_proto);
    Ok(Ok(Arc::new(goods.collect::<Result<_, _>>()?)))
}

/// Encodes a query for media processing jobs.
pub(super) fn sought_to(sought: &Sought, limit: usize) -> pb::JobsRequest {
    use pb::jobs_request::{Place, Sought as Pb};
    let sought = match sought {
        Sought::Free => None,
        Sought::FreeAt(node) => Some(Pb::FreeAt(*node)),
        Sought::Behind(after) => {
            let place = |(since_ms, id): &(u64, Id)| Place {
                since_ms: *since_ms,
                id: id.into(),
            };
            Some(Pb::Behind(after.as_ref().map(place).unwrap_or_default()))
        }
    };
    pb::JobsRequest {
        sought,
        limit: u32::try_from(limit).unwrap_or(u32::MAX),
    }
}

/// Decodes a query for media processing jobs.
pub(super) fn sought_from(request: pb::JobsRequest) -> Result<Sought, BadWire> {
    use pb::jobs_request::Sought as Pb;
    Ok(match request.sought {
        None => Sought::Free,
        Some(Pb::FreeAt(node)) => Sought::FreeAt(node),
        Some(Pb::Behind(place)) if place.id.is_empty() => Sought::Behind(None),
        Some(Pb::Behind(place)) => {
            let id = Id::parse(&place.id).ok_or(BadWire::Invalid("behind.id"))?;
            Sought::Behind(Some((place.since_ms, id)))
        }
    })
}

/// Encodes media processing jobs.
pub(super) fn jobs_to(jobs: &[Job]) -> pb::JobsReply {
    let job = |job: &Job| pb::jobs_reply::Job {
        auction: (&job.auction).into(),
        seller: (&job.seller).into(),
        good: Some(job.good.to_proto()),
    };
    pb::JobsReply {
        jobs: jobs.iter().map(job).collect(),
    }
}

/// Decodes media processing jobs.
pub(super) fn jobs_from(reply: pb::JobsReply) -> Result<Vec<Job>, BadWire> {
    let job = |job: pb::jobs_reply::Job| -> Result<Job, BadWire> {
        Ok(Job {
            auction: Id::parse(&job.auction).ok_or(BadWire::Invalid("job.auction"))?,
            seller: Id::parse(&job.seller).ok_or(BadWire::Invalid("job.seller"))?,
            good: goods::Good::from_proto(job.good.ok_or(BadWire::Missing("job.good"))?)?,
        })
    };
    reply.jobs.into_iter().map(job).collect()
}

/// Decodes reaction counts, dropping the kinds that this build does not know.
pub(super) fn felt_from(felt: &pb::Felt) -> ReactionCounts {
    std::array::from_fn(|kind| felt.counts.get(kind).copied().unwrap_or(0))
}

/// Encodes reaction counts.
pub(super) fn felt_to(felt: ReactionCounts) -> pb::Felt {
    pb::Felt { counts: felt.to_vec() }
}

/// Encodes the archived records of one list.
pub(super) fn notes_to(notes: Vec<Note>) -> pb::NotesReply {
    let note = |note: Note| pb::Note {
        at_ms: note.at_ms,
        id: note.id,
        order: note.order,
        body: note.body,
    };
    pb::NotesReply {
        notes: notes.into_iter().map(note).collect(),
    }
}

/// Decodes the archived records of `list`.
pub(super) fn notes_from(list: &str, reply: pb::NotesReply) -> Vec<Note> {
    let note = |note: pb::Note| Note {
        list: list.to_owned(),
        at_ms: note.at_ms,
        id: note.id,
        order: note.order,
        body: note.body,
    };
    reply.notes.into_iter().map(note).collect()
}

/// Encodes pages of archived auction lists.
pub(super) fn listed_to(listed: Vec<Vec<Entry>>) -> pb::ListedReply {
    let row = |entry: Entry| pb::listed_reply::Row {
        at_ms: entry.at_ms,
        auction: String::from(&*entry.auction),
        told: String::from(&*entry.told),
    };
    let list = |rows: Vec<Entry>| pb::listed_reply::List {
        rows: rows.into_iter().map(row).collect(),
    };
    pb::ListedReply {
        lists: listed.into_iter().map(list).collect(),
    }
}

/// Decodes pages of archived auction lists.
pub(super) fn listed_from(reply: pb::ListedReply) -> Vec<Vec<Entry>> {
    let entry = |row: pb::listed_reply::Row| Entry {
        at_ms: row.at_ms,
        auction: row.auction.into(),
        told: row.told.into(),
    };
    let list = |list: pb::listed_reply::List| list.rows.into_iter().map(entry).collect();
    reply.lists.into_iter().map(list).collect()
}

/// Encodes a chat message.
pub(super) fn line_to(line: ChatLine) -> pb::Line {
    use pb::line::Act;
    let gone_epoch = match line.act {
        Some(ChatEvent::Gone((epoch, _))) => epoch,
        _ => 0,
    };
    let act = line.act.map(|act| match act {
        ChatEvent::Gone((_, cseq)) => Act::Gone(cseq),
        // The auction id is a placeholder, because the subscriber knows which room it follows.
        ChatEvent::House(house) => Act::House((house.seller.clone(), (*house).clone()).to_proto()),
        ChatEvent::Felt(felt) => Act::Felt(felt_to(felt)),
    });
    pb::Line {
        chat_epoch: line.chat_epoch,
        cseq: line.cseq,
        from: String::from(&line.from),
        name: line.name,
        id: String::from(&line.id),
        text: line.text,
        act,
        loud: line.loud,
        gone_epoch,
        at_ms: line.at_ms,
    }
}

/// Decodes a chat message.
pub(super) fn line_from(frame: pb::Line) -> Result<ChatLine, BadWire> {
    use pb::line::Act;
    let act = match frame.act {
        None => None,
        Some(Act::Gone(cseq)) => {
            let epoch = if frame.gone_epoch == 0 {
                frame.chat_epoch
            } else {
                frame.gone_epoch
            };
            Some(ChatEvent::Gone((epoch, cseq)))
        }
        Some(Act::House(house)) => Some(ChatEvent::House(Arc::new(<(AuctionId, House)>::from_proto(house)?.1))),
        Some(Act::Felt(felt)) => Some(ChatEvent::Felt(felt_from(&felt))),
    };
    Ok(ChatLine {
        chat_epoch: frame.chat_epoch,
        cseq: frame.cseq,
        from: Id::parse(&frame.from).ok_or(BadWire::Invalid("line.from"))?,
        name: frame.name,
        id: Id::parse(&frame.id).ok_or(BadWire::Invalid("line.id"))?,
        text: frame.text,
        act,
        loud: frame.loud,
        at_ms: frame.at_ms,
    })
}
