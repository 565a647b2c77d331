//! Conversions between `shard/v1` protobuf messages and domain types. Decoding validates its input: a malformed message
//! from a peer fails that call and never panics.

use super::backend::ClockReading;
use archive::{ListEntry, Record};
use auction::{
    AuctionId, AuctionView, Event, FeedItem, FeedPosition, Id, LeaderEpoch, Reason, Reply, ShardTime, Verdict,
};
use marketplace::{
    account::{Account, AccountError, AccountResult},
    item_media::{self, JobFilter, MediaJob},
    moderation::{self, ChatModeration, ModerationResult},
    order::{Order, OrderResult},
};
use placement::ShardId;
use proto::shard::v1 as pb;
use raft_store::codec::{DecodeError, ProtoCodec as _, decode_actor};
use router_core::ports::{ChatCommand, ChatEvent, ChatMessage, ReactionCounts};
use router_core::presence::{HyperLogLog, PresenceReport, RemotePresence};
use std::sync::Arc;

/// Encodes the reply to a command.
pub(super) fn encode_reply(correlation: u64, reply: &Reply) -> pb::ReplyFrame {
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
        Reply::DiskFull { retry_after_ms } => Pb::DiskFull(pb::DiskFull {
            retry_after_ms: *retry_after_ms,
        }),
        Reply::NotExecuted => Pb::NotExecuted(pb::NotExecuted {}),
        Reply::Unknown => Pb::Unknown(pb::Unknown {}),
    };
    pb::ReplyFrame {
        correlation,
        reply: Some(reply),
    }
}

/// Decodes the reply to a command. A malformed one becomes `Reply::Unknown`.
pub(super) fn decode_reply(frame: pb::ReplyFrame) -> Reply {
    use pb::reply_frame::Reply as Pb;
    match frame.reply {
        Some(Pb::Verdict(verdict)) => Verdict::from_proto(verdict).map_or_else(
            |error| {
                tracing::error!(%error, "received a malformed verdict from a peer");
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
        Some(Pb::DiskFull(n)) => Reply::DiskFull {
            retry_after_ms: n.retry_after_ms,
        },
        Some(Pb::NotExecuted(_)) => Reply::NotExecuted,
        Some(Pb::Unknown(_)) | None => Reply::Unknown,
    }
}

/// Encodes the result of an account command.
pub(super) fn encode_account_result(result: &AccountResult) -> pb::AccountReply {
    use pb::account_reply::Result as Pb;
    let result = match result {
        Ok(account) => Pb::Account(account.to_proto()),
        Err(refusal) => Pb::Refusal(*refusal as u32),
    };
    pb::AccountReply { result: Some(result) }
}

/// Decodes the result of an account command.
pub(super) fn decode_account_result(reply: pb::AccountReply) -> Result<AccountResult, DecodeError> {
    use pb::account_reply::Result as Pb;
    match reply.result.ok_or(DecodeError::Missing("result"))? {
        Pb::Account(account) => Ok(Ok(Arc::new(Account::from_proto(account)?))),
        Pb::Refusal(number) => {
            let refusal = AccountError::ALL.into_iter().find(|refusal| *refusal as u32 == number);
            refusal.map(Err).ok_or(DecodeError::Invalid("refusal"))
        }
    }
}

/// Encodes an order's state, or the reason for a rejection.
pub(super) fn encode_order_result(auction: &AuctionId, result: &OrderResult) -> pb::OrderCommandReply {
    match result {
        Ok(order) => pb::OrderCommandReply {
            refusal: 0,
            order: Some((auction.clone(), (**order).clone()).to_proto()),
        },
        Err(reason) => pb::OrderCommandReply {
            refusal: u32::from(reason.number()),
            order: None,
        },
    }
}

/// Decodes an order's state, or the reason for a rejection.
pub(super) fn decode_order_result(reply: pb::OrderCommandReply) -> Result<OrderResult, DecodeError> {
    if let Some(order) = reply.order {
        return Ok(Ok(Arc::new(<(AuctionId, Order)>::from_proto(order)?.1)));
    }
    decode_reason(reply.refusal).map(Err)
}

fn decode_reason(number: u32) -> Result<Reason, DecodeError> {
    let reason = u16::try_from(number).ok().and_then(Reason::from_number);
    reason.ok_or(DecodeError::Invalid("refusal"))
}

/// Encodes a feed item.
pub(super) fn encode_feed_item(item: &FeedItem) -> pb::FeedItem {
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
pub(super) fn decode_feed_item(frame: pb::FeedItem) -> Result<FeedItem, DecodeError> {
    use pb::feed_item::Item;
    Ok(match frame.item.ok_or(DecodeError::Missing("item"))? {
        Item::Snapshot(snapshot) => {
            let position = snapshot.position.ok_or(DecodeError::Missing("snapshot.position"))?;
            FeedItem::Snapshot {
                position: FeedPosition {
                    epoch: position.epoch,
                    offset: position.offset,
                },
                view: Box::new(decode_view(snapshot.view)?),
            }
        }
        Item::Event(event) => FeedItem::Event(Arc::new(Event::from_proto(event)?)),
        Item::Changed(view) => FeedItem::Changed(Box::new(AuctionView::from_proto(view)?)),
    })
}

/// Decodes a required auction view.
pub(super) fn decode_view(view: Option<proto::log::v1::View>) -> Result<AuctionView, DecodeError> {
    AuctionView::from_proto(view.ok_or(DecodeError::Missing("view"))?)
}

/// Encodes a clock reading.
pub(super) fn encode_reading(reading: &ClockReading) -> pb::ClockReading {
    pb::ClockReading {
        shard: reading.shard.0,
        term: reading.epoch.term,
        sub_epoch: reading.epoch.sub_epoch,
        now: reading.now.0,
        last_applied: reading.last_applied.0,
        timers: reading.has_timers,
        admission_credit: reading.admission_credit,
        edges: reading.edges,
    }
}

/// Decodes a clock reading.
pub(super) fn decode_reading(frame: &pb::ClockReading) -> ClockReading {
    ClockReading {
        shard: ShardId(frame.shard),
        epoch: LeaderEpoch {
            term: frame.term,
            sub_epoch: frame.sub_epoch,
        },
        now: ShardTime(frame.now),
        last_applied: ShardTime(frame.last_applied),
        has_timers: frame.timers,
        admission_credit: frame.admission_credit,
        edges: frame.edges,
    }
}

/// Encodes a chat moderation command.
pub(super) fn encode_moderation(command: &ChatCommand) -> pb::moderation_request::Action {
    use pb::moderation_request::{Action as Pb, Announce, Delete};
    match command {
        ChatCommand::Settings(command) => Pb::Settings(command.to_proto()),
        ChatCommand::Delete {
            auction,
            actor,
            position,
        } => Pb::Delete(Delete {
            auction: auction.into(),
            actor: (&actor.id).into(),
            rights: u32::from(actor.rights.0),
            chat_epoch: position.0,
            cseq: position.1,
        }),
        ChatCommand::Announce { auction, actor, line } => Pb::Announce(Announce {
            auction: auction.into(),
            actor: (&actor.id).into(),
            rights: u32::from(actor.rights.0),
            line: Some(encode_chat_message(line.clone())),
        }),
    }
}

/// Decodes a chat moderation command.
pub(super) fn decode_moderation(action: Option<pb::moderation_request::Action>) -> Result<ChatCommand, DecodeError> {
    use pb::moderation_request::Action as Pb;
    Ok(match action.ok_or(DecodeError::Missing("action"))? {
        Pb::Settings(command) => ChatCommand::Settings(moderation::ModerationCommand::from_proto(command)?),
        Pb::Delete(delete) => ChatCommand::Delete {
            auction: Id::parse(&delete.auction).ok_or(DecodeError::Invalid("auction"))?,
            actor: decode_actor(&delete.actor, delete.rights)?,
            position: (delete.chat_epoch, delete.cseq),
        },
        Pb::Announce(announcement) => ChatCommand::Announce {
            auction: Id::parse(&announcement.auction).ok_or(DecodeError::Invalid("auction"))?,
            actor: decode_actor(&announcement.actor, announcement.rights)?,
            line: decode_chat_message(announcement.line.ok_or(DecodeError::Missing("line"))?)?,
        },
    })
}

/// Encodes a room's moderation settings, or the reason for a rejection.
pub(super) fn encode_moderation_result(auction: &AuctionId, result: &ModerationResult) -> pb::ModerationReply {
    match result {
        Ok(settings) => pb::ModerationReply {
            refusal: 0,
            settings: Some((auction.clone(), (**settings).clone()).to_proto()),
        },
        Err(reason) => pb::ModerationReply {
            refusal: u32::from(reason.number()),
            settings: None,
        },
    }
}

/// Decodes a room's moderation settings, or the reason for a rejection.
pub(super) fn decode_moderation_result(reply: pb::ModerationReply) -> Result<ModerationResult, DecodeError> {
    if let Some(settings) = reply.settings {
        return Ok(Ok(Arc::new(<(AuctionId, ChatModeration)>::from_proto(settings)?.1)));
    }
    decode_reason(reply.refusal).map(Err)
}

/// Encodes an auction's item media, or the reason for a rejection.
pub(super) fn encode_media_result(result: &item_media::MediaResult) -> pb::ItemMediaReply {
    match result {
        Ok(items) => pb::ItemMediaReply {
            refusal: 0,
            items: items.iter().map(|item| item.to_proto()).collect(),
        },
        Err(reason) => pb::ItemMediaReply {
            refusal: u32::from(reason.number()),
            items: Vec::new(),
        },
    }
}

/// Decodes an auction's item media, or the reason for a rejection.
pub(super) fn decode_media_result(reply: pb::ItemMediaReply) -> Result<item_media::MediaResult, DecodeError> {
    if reply.refusal != 0 {
        return decode_reason(reply.refusal).map(Err);
    }
    let items = reply.items.into_iter().map(item_media::ItemMedia::from_proto);
    Ok(Ok(Arc::new(items.collect::<Result<_, _>>()?)))
}

/// Encodes a query for media processing jobs.
pub(super) fn encode_job_query(query: &JobFilter, limit: usize) -> pb::JobsRequest {
    use pb::jobs_request::{Cursor, Filter as Pb};
    let query = match query {
        JobFilter::Claimable => None,
        JobFilter::ClaimableOn(node) => Some(Pb::ClaimableOn(*node)),
        JobFilter::UnfinishedAfter(after) => {
            let cursor = |(since_ms, id): &(u64, Id)| Cursor {
                since_ms: *since_ms,
                id: id.into(),
            };
            Some(Pb::UnfinishedAfter(after.as_ref().map(cursor).unwrap_or_default()))
        }
    };
    pb::JobsRequest {
        filter: query,
        limit: u32::try_from(limit).unwrap_or(u32::MAX),
    }
}

/// Decodes a query for media processing jobs.
pub(super) fn decode_job_query(request: pb::JobsRequest) -> Result<JobFilter, DecodeError> {
    use pb::jobs_request::Filter as Pb;
    Ok(match request.filter {
        None => JobFilter::Claimable,
        Some(Pb::ClaimableOn(node)) => JobFilter::ClaimableOn(node),
        Some(Pb::UnfinishedAfter(cursor)) if cursor.id.is_empty() => JobFilter::UnfinishedAfter(None),
        Some(Pb::UnfinishedAfter(cursor)) => {
            let id = Id::parse(&cursor.id).ok_or(DecodeError::Invalid("unfinished_after.id"))?;
            JobFilter::UnfinishedAfter(Some((cursor.since_ms, id)))
        }
    })
}

/// Encodes media processing jobs.
pub(super) fn encode_jobs(jobs: &[MediaJob]) -> pb::JobsReply {
    let job = |job: &MediaJob| pb::jobs_reply::Job {
        auction: (&job.auction).into(),
        seller: (&job.seller).into(),
        media: Some(job.media.to_proto()),
    };
    pb::JobsReply {
        jobs: jobs.iter().map(job).collect(),
    }
}

/// Decodes media processing jobs.
pub(super) fn decode_jobs(reply: pb::JobsReply) -> Result<Vec<MediaJob>, DecodeError> {
    let job = |job: pb::jobs_reply::Job| -> Result<MediaJob, DecodeError> {
        Ok(MediaJob {
            auction: Id::parse(&job.auction).ok_or(DecodeError::Invalid("job.auction"))?,
            seller: Id::parse(&job.seller).ok_or(DecodeError::Invalid("job.seller"))?,
            media: item_media::ItemMedia::from_proto(job.media.ok_or(DecodeError::Missing("job.media"))?)?,
        })
    };
    reply.jobs.into_iter().map(job).collect()
}

/// Decodes reaction counts, dropping the kinds that this build does not know.
pub(super) fn decode_reactions(reactions: &pb::ReactionCounts) -> ReactionCounts {
    std::array::from_fn(|kind| reactions.counts.get(kind).copied().unwrap_or(0))
}

/// Encodes reaction counts.
pub(super) fn encode_reactions(reactions: ReactionCounts) -> pb::ReactionCounts {
    pb::ReactionCounts {
        counts: reactions.to_vec(),
    }
}

/// Encodes a subscription to an auction's feed.
pub(super) fn encode_follow(shard: ShardId, auction: &Id, from: Option<FeedPosition>) -> pb::FollowRequest {
    pb::FollowRequest {
        shard: shard.0,
        auction: auction.into(),
        from: from.map(|FeedPosition { epoch, offset }| pb::Position { epoch, offset }),
    }
}

/// Encodes a subscription to an auction's chat.
pub(super) fn encode_chat_follow(shard: ShardId, auction: &Id, after: Option<(u64, u64)>) -> pb::ChatFollowRequest {
    let (chat_epoch, cseq) = after.unwrap_or_default();
    pb::ChatFollowRequest {
        shard: shard.0,
        auction: auction.into(),
        resume: after.is_some(),
        chat_epoch,
        cseq,
    }
}

/// Encodes an edge's viewers and reactions.
pub(super) fn encode_presence_report(shard: ShardId, auction: &Id, report: &PresenceReport) -> pb::ReactRequest {
    pb::ReactRequest {
        shard: shard.0,
        auction: auction.into(),
        reactions: Some(encode_reactions(report.reactions)),
        edge: report.edge.0,
        viewers: report.viewers,
        unique_viewers: report.unique_viewers.bytes().to_vec().into(),
    }
}

/// Decodes an edge's viewers and reactions.
pub(super) fn decode_presence_report(request: &pb::ReactRequest) -> PresenceReport {
    PresenceReport {
        edge: placement::NodeId(request.edge),
        reactions: request.reactions.as_ref().map(decode_reactions).unwrap_or_default(),
        viewers: request.viewers,
        unique_viewers: HyperLogLog::from(&*request.unique_viewers),
    }
}

/// Encodes the presence at the other edges.
pub(super) fn encode_presence(others: &RemotePresence) -> pb::ReactReply {
    pb::ReactReply {
        viewers: others.viewers,
        unique_viewers: others.unique_viewers.bytes().to_vec().into(),
    }
}

/// Decodes the presence at the other edges.
pub(super) fn decode_presence(reply: &pb::ReactReply) -> RemotePresence {
    RemotePresence {
        viewers: reply.viewers,
        unique_viewers: HyperLogLog::from(&*reply.unique_viewers),
    }
}

/// Encodes the archived records of one list.
pub(super) fn encode_records(records: Vec<Record>) -> pb::RecordsReply {
    let record = |record: Record| pb::Record {
        at_ms: record.at_ms,
        id: record.id,
        order: record.order,
        body: record.body,
    };
    pb::RecordsReply {
        records: records.into_iter().map(record).collect(),
    }
}

/// Decodes the archived records of `list`.
pub(super) fn decode_records(list: &str, reply: pb::RecordsReply) -> Vec<Record> {
    let record = |record: pb::Record| Record {
        list: list.to_owned(),
        at_ms: record.at_ms,
        id: record.id,
        order: record.order,
        body: record.body,
    };
    reply.records.into_iter().map(record).collect()
}

/// Encodes pages of archived auction lists.
pub(super) fn encode_list_pages(pages: Vec<Vec<ListEntry>>) -> pb::ArchiveListsReply {
    let row = |entry: ListEntry| pb::archive_lists_reply::Row {
        at_ms: entry.at_ms,
        auction: String::from(&*entry.auction),
        search_fields: String::from(&*entry.search_fields),
    };
    let list = |rows: Vec<ListEntry>| pb::archive_lists_reply::List {
        rows: rows.into_iter().map(row).collect(),
    };
    pb::ArchiveListsReply {
        lists: pages.into_iter().map(list).collect(),
    }
}

/// Decodes pages of archived auction lists.
pub(super) fn decode_list_pages(reply: pb::ArchiveListsReply) -> Vec<Vec<ListEntry>> {
    let entry = |row: pb::archive_lists_reply::Row| ListEntry {
        at_ms: row.at_ms,
        auction: row.auction.into(),
        search_fields: row.search_fields.into(),
    };
    let list = |list: pb::archive_lists_reply::List| list.rows.into_iter().map(entry).collect();
    reply.lists.into_iter().map(list).collect()
}

/// Encodes a chat message.
pub(super) fn encode_chat_message(line: ChatMessage) -> pb::ChatMessage {
    use pb::chat_message::Event as Pb;
    let deleted_epoch = match line.event {
        Some(ChatEvent::Deleted((epoch, _))) => epoch,
        _ => 0,
    };
    let event = line.event.map(|event| match event {
        ChatEvent::Deleted((_, cseq)) => Pb::Deleted(cseq),
        // The auction id is a placeholder, because the subscriber knows which room it follows.
        ChatEvent::Settings(settings) => Pb::Settings((settings.seller.clone(), (*settings).clone()).to_proto()),
        ChatEvent::Reactions(reactions) => Pb::Reactions(encode_reactions(reactions)),
    });
    pb::ChatMessage {
        chat_epoch: line.chat_epoch,
        cseq: line.cseq,
        from: String::from(&line.from),
        name: line.name,
        id: String::from(&line.id),
        text: line.text,
        event,
        is_announcement: line.is_announcement,
        deleted_epoch,
        at_ms: line.at_ms,
    }
}

/// Decodes a chat message.
pub(super) fn decode_chat_message(frame: pb::ChatMessage) -> Result<ChatMessage, DecodeError> {
    use pb::chat_message::Event as Pb;
    let event = match frame.event {
        None => None,
        Some(Pb::Deleted(cseq)) => {
            let epoch = if frame.deleted_epoch == 0 {
                frame.chat_epoch
            } else {
                frame.deleted_epoch
            };
            Some(ChatEvent::Deleted((epoch, cseq)))
        }
        Some(Pb::Settings(settings)) => Some(ChatEvent::Settings(Arc::new(
            <(AuctionId, ChatModeration)>::from_proto(settings)?.1,
        ))),
        Some(Pb::Reactions(reactions)) => Some(ChatEvent::Reactions(decode_reactions(&reactions))),
    };
    Ok(ChatMessage {
        chat_epoch: frame.chat_epoch,
        cseq: frame.cseq,
        from: Id::parse(&frame.from).ok_or(DecodeError::Invalid("line.from"))?,
        name: frame.name,
        id: Id::parse(&frame.id).ok_or(DecodeError::Invalid("line.id"))?,
        text: frame.text,
        event,
        is_announcement: frame.is_announcement,
        at_ms: frame.at_ms,
    })
}
