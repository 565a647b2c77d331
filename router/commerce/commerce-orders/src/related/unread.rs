//! The job that updates a user's list of unread threads. `aftersale::unread` runs it.

use super::thread::Participant;
use auction::Id;
use commerce_core::jobs::Job;
use order_model::Role;
use serde::{Deserialize, Serialize};

/// Makes a participant's list agree with a thread.
#[derive(Clone, Serialize, Deserialize)]
pub struct SyncUnread {
    /// The order's id.
    pub order: u64,
    /// The participant's role.
    pub role: Role,
    /// The participant.
    pub user: Id,
}

impl SyncUnread {
    /// The job for one party to an order's thread.
    pub fn new(order: u64, role: Role, participant: &Participant) -> SyncUnread {
        let user = participant.id.clone();
        SyncUnread { order, role, user }
    }

    /// The name of the thread's entry in the user's list of unread threads.
    pub fn entry_name(&self, seller: &Id) -> String {
        format!("{seller}.{}", job_key(self.order, self.role))
    }
}

impl Job for SyncUnread {
    const TYPE: &'static str = "thread.sync_unread";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        job_key(self.order, self.role)
    }
}

/// The key of a job about one participant of an order's thread.
pub(crate) fn job_key(order: u64, role: Role) -> String {
    format!("{order}.{}", if role == Role::Buyer { "buyer" } else { "seller" })
}
