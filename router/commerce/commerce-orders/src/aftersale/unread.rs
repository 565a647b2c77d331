//! The index of a user's unread threads, which marks their orders. The notice of a message goes through the inbox.

pub use crate::related::unread::SyncUnread;

use super::{LotLink, prune, set_index_entry, thread::Thread};
use crate::{guests::party_ids, records::sortable};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention, Stored},
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::{join_all, try_join_all};
use order_model::Role;
use serde::{Deserialize, Serialize};

/// Maximum length of a user's list. Further threads appear as these are read.
const MAX_LISTED: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<UnreadThread>().operation::<UpdateUnread>();
    registry.job::<SyncUnread>();
}

/// In a user's partition: a thread with messages that they have not read. Named by its seller, its order and the role.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnreadThread {
    /// A lot of the order.
    pub lot: LotLink,
    /// The user's role in the order.
    pub role: Role,
    seller: Id,
    order: u64,
}

impl RecordKind for UnreadThread {
    const KIND: &'static str = "unread_thread";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the messages");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the thread is read or erased");
}

/// The threads in which a user has unread messages. A job adds a thread moments after its message.
#[erased::boxed]
pub async fn list(cx: &Context, user: &Id) -> Result<Vec<UnreadThread>> {
    let (ids, page) = (party_ids(cx, user).await?, Page::last(MAX_LISTED));
    let lists = try_join_all(ids.iter().map(|id| cx.records.list::<UnreadThread>(id, page))).await?;
    let entries = lists.into_iter().flatten().take(MAX_LISTED);
    let confirmations: Vec<_> = entries.map(|entry| confirm(cx, entry)).collect();
    Ok(join_all(confirmations).await.into_iter().flatten().collect())
}

async fn confirm(cx: &Context, entry: Stored<UnreadThread>) -> Option<UnreadThread> {
    let (user, thread) = (entry.partition, entry.value);
    let (seller, order, role) = (thread.seller.clone(), thread.order, thread.role);
    let job = SyncUnread { order, role, user };
    let source = unread_thread(cx, &thread.seller, order, role);
    let is_read = prune(cx, source, &UpdateUnread { seller, job }).await;
    (!is_read).then_some(thread)
}

/// Reads a thread if the participant in `role` has unread messages in it.
pub(crate) async fn unread_thread(cx: &Context, seller: &Id, order: u64, role: Role) -> Result<Option<Thread>> {
    let thread = cx.records.get::<Thread>(seller, &sortable(order)).await?;
    let has_unread = |thread: &Thread| thread.participant(role).is_some_and(|own| !own.unread.is_empty());
    Ok(thread.map(|thread| thread.value).filter(has_unread))
}

#[erased::boxed]
impl RunJob for SyncUnread {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (seller, job) = (attempt.partition.clone(), self.clone());
        cx.call(&UpdateUnread { seller, job }).await.map(|()| JobOutcome::Done)
    }
}

#[derive(Serialize, Deserialize)]
struct UpdateUnread {
    seller: Id,
    job: SyncUnread,
}

#[erased::boxed]
impl Operation for UpdateUnread {
    const NAME: &'static str = "thread.update_unread";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.job.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let SyncUnread { order, role, .. } = self.job;
        let thread = unread_thread(tx.context(), &self.seller, order, role).await?;
        let entry = thread.map(|thread| UnreadThread {
            lot: thread.lot,
            role,
            seller: self.seller.clone(),
            order,
        });
        set_index_entry(tx, &self.job.entry_name(&self.seller), entry.as_ref()).await
    }
}
