//! The delivery of notices, and each user's inbox of them, in that user's partition. See `docs/design/commerce.md`.
//!
//! An activity commits with its cause: directly if that is in the same partition ([`add`]), and otherwise as a job
//! ([`emit`]). An entry is named by its activity's id, which makes a repeated job harmless.

#[cfg(test)]
mod channel_tests;
pub mod contact;
pub mod fan_out;
pub mod mail_lease;
pub mod mail_queue;
pub mod preferences;
pub mod push;
pub mod results;
pub mod staff;
#[cfg(test)]
mod tests;

pub use crate::activity::{Activity, ActivityKind, Area, Channel, NoticeTopic, OrderLink};

use crate::{
    close_time::closed_ms,
    context::{Context, Operation, Transaction},
    guest_owner::{GuestOwner, OWNER_RECORD},
    jobs::{self, Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
    seller_status::SellerStatus,
};
use auction::{AuctionId, AuctionView, Id, Outcome, Phase};
use commerce_types::{
    error::Result,
    ids::{is_guest, is_registered},
};
use contact::Contact;
use marketplace::{account::AccountOp, record::RecordWrite};
use serde::{Deserialize, Serialize};

/// The size at which an inbox is trimmed.
const MAX_ENTRIES: usize = 300;
/// The size to which it is trimmed. The gap spreads the cost of listing it over many additions.
const KEPT_ENTRIES: usize = 200;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<Inbox>().kind::<InboxEntry>().kind::<Contact>();
    registry.job::<DeliverActivity>().operation::<DeliverActivity>();
    registry.operation::<MarkRead>().operation::<mail_queue::FinishMail>();
    registry.kind::<staff::StaffMember>();
    registry.operation::<mail_lease::AcquireMailLease>();
    registry.operation::<mail_lease::ReleaseMailLease>();
    fan_out::register(registry);
}

/// The number of unread entries in each [`Area`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Unread {
    /// As a buyer.
    pub purchases: u32,
    /// As a seller.
    pub sales: u32,
    /// The rest.
    pub account: u32,
}

/// The summary of an inbox, so that badges and additions need not list it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Inbox {
    /// The number of the newest entry.
    pub latest: u64,
    /// The badges.
    pub unread: Unread,
    /// The latest `ShowStarted`, so that open pages can announce it without a further read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_show: Option<Box<Activity>>,
    len: usize,
    /// The time for which the mail job was scheduled, while there is one.
    mail_due_ms: Option<u64>,
    /// When the last e-mail was sent.
    mailed_ms: Option<u64>,
    /// Set while an e-mail is being transmitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mail_lease: Option<mail_lease::MailLease>,
}

impl RecordKind for Inbox {
    const KIND: &'static str = "inbox";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("counts of the activities");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl Inbox {
    /// Reads a user's summary from its leader. A badge is not worth a quorum.
    #[erased::boxed]
    pub async fn of(cx: &Context, user: &Id) -> Result<Inbox> {
        let records = cx.records.with_consistency(Consistency::Leader);
        let stored = records.get::<Inbox>(user, "").await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    async fn read(tx: &mut Transaction<'_>) -> Result<Inbox> {
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Adds an entry to the counts (1), or takes it out (-1).
    fn count(&mut self, entry: &InboxEntry, change: i8) {
        let unread = match entry.activity.area {
            Area::Purchases => &mut self.unread.purchases,
            Area::Sales => &mut self.unread.sales,
            Area::Account => &mut self.unread.account,
        };
        if !entry.is_read {
            *unread = unread.saturating_add_signed(change.into());
        }
        self.len = self.len.saturating_add_signed(change.into());
    }
}

/// An activity in an inbox.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InboxEntry {
    /// Increases in the order of arrival.
    pub number: u64,
    /// What happened.
    pub activity: Activity,
    /// Whether the user has seen it.
    pub is_read: bool,
    /// Whether the mail job has yet to handle it.
    pub awaits_mail: bool,
    /// The transmissions of its e-mail that have no reply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unanswered_mails: Vec<u64>,
}

impl RecordKind for InboxEntry {
    const KIND: &'static str = "inbox_entry";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("activity");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("newer activities displace it");
}

/// One transaction can overfill an inbox, because it cannot list its own writes.
fn whole_inbox() -> Page<'static> {
    Page::first(10 * MAX_ENTRIES)
}

/// A user's entries, newest first.
#[erased::boxed]
pub async fn list(cx: &Context, user: &Id) -> Result<Vec<InboxEntry>> {
    let stored = cx.records.list::<InboxEntry>(user, whole_inbox()).await?;
    let mut entries: Vec<InboxEntry> = stored.into_iter().map(|stored| stored.value).collect();
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.number));
    Ok(entries)
}

/// The entries from before this transaction, with its changes to them, oldest first.
async fn entries(tx: &mut Transaction<'_>) -> Result<Vec<InboxEntry>> {
    let mut entries = Vec::new();
    for stored in tx.list::<InboxEntry>(whole_inbox()).await? {
        entries.extend(tx.get::<InboxEntry>(&stored.name).await?);
    }
    entries.sort_by_key(|entry| entry.number);
    Ok(entries)
}

/// Tells the owner of the transaction's partition, on each channel that they want. Every stored notice passes here.
pub async fn add(tx: &mut Transaction<'_>, activity: &Activity) -> Result<()> {
    if is_guest(tx.partition())
        && let Some(owner) = tx.get::<GuestOwner>(OWNER_RECORD).await?
    {
        if is_erased(tx, activity).await? {
            return Ok(());
        }
        return emit(tx, &owner.account, activity.clone());
    }
    let replaced = tx.get::<InboxEntry>(&activity.id).await?;
    // The previous release gives one id to all occasions of a kind, such as a lot's refunds.
    let is_final = !activity.is_running() && tx.context().has_release_formats();
    let is_known = |old: &InboxEntry| {
        let is_same_show = activity.show.is_some() && old.activity.show == activity.show;
        is_final || is_same_show || old.activity.at_ms > activity.at_ms || old.activity == *activity
    };
    if replaced.as_ref().is_some_and(is_known) || is_erased(tx, activity).await? {
        return Ok(());
    }
    let mut inbox = Inbox::read(tx).await?;
    match &replaced {
        Some(old) => inbox.count(old, -1),
        None if inbox.len >= MAX_ENTRIES => trim(tx, &mut inbox).await?,
        None => {}
    }
    let contact = Contact::read(tx).await?;
    if contact.preferences.allows(activity, Channel::Push) {
        push::enqueue(tx, activity, replaced.as_ref()).await?;
    }
    if activity.kind == ActivityKind::ShowStarted {
        inbox.started_show = Some(Box::new(activity.clone()));
    }
    inbox.latest += 1;
    let entry = InboxEntry {
        number: inbox.latest,
        activity: activity.clone(),
        is_read: !contact.preferences.allows(activity, Channel::Inbox),
        awaits_mail: mail_queue::enqueue(tx, &mut inbox, activity).await?,
        unanswered_mails: Vec::new(),
    };
    inbox.count(&entry, 1);
    tx.put(&activity.id, &entry).await?;
    tx.put("", &inbox).await
}

/// Whether an erasure covers an activity. An erased user's orders go on, and must not refill the inbox.
async fn is_erased(tx: &mut Transaction<'_>, activity: &Activity) -> Result<bool> {
    let (cx, user) = (tx.context(), tx.partition());
    Ok(match SellerStatus::read(tx).await?.erased_ms {
        None => false,
        Some(erased_ms) if activity.at_ms <= erased_ms || !is_registered(user) => true,
        Some(erased_ms) => {
            let has_returned = cx.ports.cluster.account(user, AccountOp::Read).await?.is_ok();
            !has_returned || is_about_earlier_win(cx, user, activity, erased_ms).await?
        }
    })
}

/// Whether an activity is about a lot that `user` won by `erased_ms`. The account that returns cannot open its order.
#[erased::boxed]
async fn is_about_earlier_win(cx: &Context, user: &Id, activity: &Activity, erased_ms: u64) -> Result<bool> {
    let is_purchase = activity.area == Area::Purchases;
    let Some(link) = activity.order.as_ref().filter(|link| is_purchase && link.offer == 1) else {
        return Ok(false);
    };
    let view = cx.ports.cluster.auction(&link.auction, Consistency::Leader).await?;
    let is_won = |view: &AuctionView| view.phase == Phase::Closed(Outcome::Sold) && view.leader.as_ref() == Some(user);
    let Some(view) = view.filter(is_won) else {
        return Ok(false);
    };
    let won_ms = closed_ms(cx, &view).await?;
    Ok((1..=erased_ms).contains(&won_ms))
}

/// Drops read entries first, and urgent ones last, so that a busy show cannot push out a dispute.
async fn trim(tx: &mut Transaction<'_>, inbox: &mut Inbox) -> Result<()> {
    let mut entries = entries(tx).await?;
    entries.sort_by_key(|entry| {
        let is_open = !entry.is_read || entry.awaits_mail;
        let kind = entry.activity.kind;
        (is_open, is_open && (kind.is_urgent() || kind == ActivityKind::Message))
    });
    for entry in &entries[..entries.len().saturating_sub(KEPT_ENTRIES)] {
        inbox.count(entry, -1);
        tx.delete::<InboxEntry>(&entry.activity.id).await?;
    }
    Ok(())
}

/// Adds an activity to any user's inbox once the transaction has committed.
pub fn emit(tx: &mut Transaction<'_>, user: &Id, activity: Activity) -> Result<()> {
    let user = user.clone();
    tx.schedule(&DeliverActivity { user, activity })
}

/// Like [`emit`], for a commit outside a transaction.
pub fn emitting_write(cx: &Context, user: &Id, activity: Activity) -> Result<RecordWrite> {
    let user = user.clone();
    jobs::scheduling_write(&DeliverActivity { user, activity }, cx.now_ms())
}

/// Tells a user now. A transient notice costs no commit.
#[erased::boxed]
pub async fn deliver(cx: &Context, user: &Id, activity: Activity) -> Result<()> {
    if activity.kind.is_transient() {
        return push::send(cx, user, &activity).await;
    }
    let user = user.clone();
    cx.call(&DeliverActivity { user, activity }).await
}

/// Whether a notice is a reminder whose lot has closed, and so must no longer be sent.
#[erased::boxed]
pub async fn is_too_late(cx: &Context, activity: &Activity) -> Result<bool> {
    let Some(lot) = activity.lot.as_ref().filter(|_| activity.kind == ActivityKind::LotDue) else {
        return Ok(false);
    };
    let view = cx.ports.cluster.auction(lot, Consistency::Linearizable).await?;
    Ok(view.is_none_or(|view| matches!(view.phase, Phase::Closed(_))))
}

/// Reads the name of a show's seller into a notice. An unavailable account only leaves it out.
#[erased::boxed]
pub async fn name_seller(cx: &Context, activity: &mut Activity) {
    if let Some(show) = &mut activity.show
        && is_registered(&show.seller)
        && let Ok(Ok(account)) = cx.ports.cluster.account(&show.seller, AccountOp::Read).await
    {
        // Earlier releases stored direction overrides, which would reverse the rest of the message.
        let is_override = |c: char| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        show.seller_name = account.name.replace(is_override, "");
    }
}

/// Passes a guest's unread activities on to the account that claims the guest, and empties the guest's inbox.
pub async fn move_to(tx: &mut Transaction<'_>, account: &Id) -> Result<()> {
    for entry in entries(tx).await? {
        tx.delete::<InboxEntry>(&entry.activity.id).await?;
        if !entry.is_read {
            emit(tx, account, entry.activity)?;
        }
    }
    tx.delete::<Inbox>("").await
}

/// A job in the partition of the cause, and an operation in the user's.
#[derive(Serialize, Deserialize)]
struct DeliverActivity {
    user: Id,
    activity: Activity,
}

impl Job for DeliverActivity {
    const TYPE: &'static str = "inbox.deliver";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.user, self.activity.id)
    }
}

#[erased::boxed]
impl RunJob for DeliverActivity {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

#[erased::boxed]
impl Operation for DeliverActivity {
    const NAME: &'static str = "inbox.deliver";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        add(tx, &self.activity).await
    }
}

/// Marks the entries that match every field as read, and returns the new summary.
#[derive(Serialize, Deserialize)]
pub struct MarkRead {
    /// The inbox's owner.
    pub user: Id,
    /// The entries' numbers. The upper bound spares what has arrived since the user looked.
    pub numbers: std::ops::RangeInclusive<u64>,
    /// Only this area.
    pub area: Option<Area>,
    /// Only the orders of these lots.
    pub auctions: Option<Vec<AuctionId>>,
}

impl MarkRead {
    fn matches(&self, InboxEntry { number, activity, .. }: &InboxEntry) -> bool {
        let has_lot = |lots: &Vec<AuctionId>| activity.order.iter().any(|order| lots.contains(&order.auction));
        self.numbers.contains(number)
            && self.area.is_none_or(|area| area == activity.area)
            && self.auctions.as_ref().is_none_or(has_lot)
    }
}

#[erased::boxed]
impl Operation for MarkRead {
    const NAME: &'static str = "inbox.mark_read";
    type Output = Inbox;

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Inbox> {
        let mut inbox = Inbox::read(tx).await?;
        for mut entry in entries(tx).await? {
            if !entry.is_read && self.matches(&entry) {
                inbox.count(&entry, -1);
                entry.is_read = true;
                let kind = entry.activity.kind;
                entry.awaits_mail &= kind.is_task() || kind.is_receipt() || kind.is_security_alert();
                inbox.count(&entry, 1);
                tx.put(&entry.activity.id, &entry).await?;
                tx.put("", &inbox).await?;
            }
        }
        Ok(inbox)
    }
}
