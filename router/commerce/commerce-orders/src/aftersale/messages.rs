//! Sending and reading an order's messages, and reporting a problem, which is a message and a dispute in one commit.

use super::{
    disputes,
    photos::Photo,
    privacy,
    thread::{Message, ProblemReason, Thread},
    unread::SyncUnread,
};
use crate::{
    access::{Access, Caller, OrderRef, OrderView},
    records::sortable,
};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::Page,
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::short_hash,
};
use order_model::{LineIndex, Role};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<SendMessage>().operation::<ListMessages>();
    registry.operation::<MarkRead>();
}

/// A message to send. The caller has validated its text.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewMessage {
    /// The text.
    pub text: String,
    /// If set, the same commit opens a dispute about the lot.
    pub problem: Option<ProblemReason>,
    /// Further lots of the parcel that have the problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lots: Vec<AuctionId>,
    /// Its photos.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub photos: Vec<Photo>,
}

/// Adds a message to an order's thread. A repeat with the same `key` returns the original message and changes nothing,
/// even if the dispute that it opened has ended.
#[erased::boxed]
pub async fn send(
    cx: &Context,
    target: &OrderRef,
    caller: &Caller,
    message: NewMessage,
    key: Option<&str>,
) -> Result<Message> {
    let key = key.map_or_else(|| cx.ports.cluster.random_up_to(u64::MAX).to_string(), String::from);
    let request = format!("{} {} {} {key}", caller.id, target.auction, message.problem.is_some());
    let operation = SendMessage {
        access: Access::new(cx, target, caller).await?,
        message,
        request_id: short_hash(&request, 8),
    };
    operation.access.call(cx, &operation).await
}

#[derive(Serialize, Deserialize)]
struct SendMessage {
    access: Access,
    message: NewMessage,
    request_id: String,
}

impl SendMessage {
    /// The lines that the report names besides the one through which it is sent.
    fn further_lines(&self, view: &OrderView) -> Result<Vec<LineIndex>> {
        let lots = &self.message.lots;
        let lot_of = |at: &LineIndex| &view.order.lines[*at].auction;
        let mut lines = view.order.billed_with(view.line);
        if !lots.iter().all(|lot| lines.iter().any(|at| lot_of(at) == lot)) {
            return Err(Error::invalid("lots", "must be lots of this parcel"));
        }
        lines.retain(|at| lot_of(at) != lot_of(&view.line) && lots.contains(lot_of(at)));
        Ok(lines)
    }

    /// A message that was written for one buyer must not reach the next, however long it was delayed.
    fn check_recipient(&self, view: &OrderView) -> Result<()> {
        if self.access.target.offer.is_none() && view.actor.role != Role::Buyer && view.sale.offers.len() > 1 {
            return Err(Error::Stale("offer: required, because the lot has several".into()));
        }
        Ok(())
    }
}

#[erased::boxed]
impl Operation for SendMessage {
    const NAME: &'static str = "thread.send";
    type Output = Option<Message>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<Message>> {
        let Some(view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        self.check_recipient(&view)?;
        let (order, line, by) = (view.order.id, &view.order.lines[view.line], view.actor.role);
        let mut thread = match tx.get::<Thread>(&sortable(order)).await? {
            Some(thread) => thread,
            None => {
                privacy::start_retention(tx, order).await?;
                Thread::new(line.into(), line.buyer.clone(), view.order.seller.clone())
            }
        };
        if let Some(number) = thread.added_by(&self.request_id) {
            return tx.get(&Message::name(order, number)).await;
        }
        let further = self.further_lines(&view)?;
        if let Some(reason) = self.message.problem {
            disputes::open(tx, &view, view.line, reason).await?;
            for at in &further {
                disputes::open(tx, &view, *at, reason).await?;
            }
        }
        let mut photos = Vec::new();
        for photo in &self.message.photos {
            let number = thread.add_photo(by)?;
            tx.append(&Photo::name(order, number), photo)?;
            photos.push(number);
        }
        let message = Message {
            number: thread.add(by, &self.request_id, tx.now_ms())?,
            by,
            auction: line.auction.clone(),
            text: self.message.text.clone(),
            problem: self.message.problem,
            lots: further.iter().map(|at| view.order.lines[*at].auction.clone()).collect(),
            photos,
            at_ms: tx.now_ms(),
        };
        thread.lot = line.into();
        tx.append(&Message::name(order, message.number), &message)?;
        tx.put(&sortable(order), &thread).await?;
        tell_others(tx, &view, &thread, &message).await?;
        Ok(Some(message))
    }
}

/// A party's further messages belong to the run of the first unread one, so a flood causes one push message.
async fn tell_others(tx: &mut Transaction<'_>, view: &OrderView, thread: &Thread, message: &Message) -> Result<()> {
    let order = view.order.id;
    let is_urgent = message.by == Role::Operator || message.problem.is_some();
    for role in [Role::Buyer, Role::Seller] {
        let Some(recipient) = thread.participant(role).filter(|_| role != message.by) else {
            continue;
        };
        let first_unread = recipient.unread.first().copied();
        let run = first_unread.filter(|_| !is_urgent).unwrap_or(message.number);
        if run == message.number {
            tx.schedule(&SyncUnread::new(order, role, recipient))?;
        }
        crate::activities::record_message(tx, &view.order, &view.order.lines[view.line], role, run).await?;
    }
    Ok(())
}

/// A page of a thread.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MessagePage {
    /// The caller's role.
    pub role: Role,
    /// Newest first. The page that ends with number 1 is the last.
    pub messages: Vec<Message>,
}

/// Reads at most `limit` messages whose numbers are below `before`.
#[erased::boxed]
pub async fn list(cx: &Context, target: &OrderRef, caller: &Caller, before: u32, limit: u32) -> Result<MessagePage> {
    let access = Access::new(cx, target, caller).await?;
    let operation = ListMessages { access, before, limit };
    operation.access.call(cx, &operation).await
}

#[derive(Serialize, Deserialize)]
struct ListMessages {
    access: Access,
    before: u32,
    limit: u32,
}

#[erased::boxed]
impl Operation for ListMessages {
    const NAME: &'static str = "thread.list";
    const IS_READ_ONLY: bool = true;
    type Output = Option<MessagePage>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<MessagePage>> {
        let Some(view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        Ok(Some(MessagePage {
            role: view.actor.role,
            messages: read_page(tx, view.order.id, self.before, self.limit).await?,
        }))
    }
}

/// Marks the caller's messages up to a number as read. Staff have no unread state.
#[erased::boxed]
pub async fn mark_read(cx: &Context, target: &OrderRef, caller: &Caller, up_to: u32) -> Result<()> {
    let access = Access::new(cx, target, caller).await?;
    let operation = MarkRead { access, up_to };
    operation.access.call(cx, &operation).await.map(drop)
}

#[derive(Serialize, Deserialize)]
struct MarkRead {
    access: Access,
    up_to: u32,
}

#[erased::boxed]
impl Operation for MarkRead {
    const NAME: &'static str = "thread.mark_read";
    /// The caller's role.
    type Output = Option<Role>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<Role>> {
        let Some(view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        let (order, role) = (view.order.id, view.actor.role);
        if let Some(mut thread) = tx.get::<Thread>(&sortable(order)).await? {
            let is_caught_up = thread.mark_read(role, self.up_to);
            if let Some(reader) = thread.participant(role).filter(|_| is_caught_up) {
                tx.schedule(&SyncUnread::new(order, role, reader))?;
            }
            tx.put(&sortable(order), &thread).await?;
        }
        Ok(Some(role))
    }
}

/// Reads a page of an order's messages, newest first.
pub(super) async fn read_page(tx: &mut Transaction<'_>, order: u64, before: u32, limit: u32) -> Result<Vec<Message>> {
    let count = tx
        .get::<Thread>(&sortable(order))
        .await?
        .map_or(0, |thread| thread.count);
    let newest = count.min(before.saturating_sub(1));
    // Numbers have no gaps, so this limit ends the range before it reaches another order's messages.
    let page = Page {
        after: Some(&Message::name(order, newest + 1)),
        ..Page::last(limit.min(newest) as usize)
    };
    let stored = tx.list::<Message>(page).await?;
    Ok(stored.into_iter().map(|message| message.value).collect())
}
