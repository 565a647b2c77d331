//! Bounds the copies of an e-mail. SMTP has no idempotency key, so a transmission is recorded before it starts.
//!
//! The lease keeps a new leader from sending while the old one awaits the server's reply. A crash and a lost reply look
//! the same: the lease expires, and the transmission stays counted.

use super::{Inbox, InboxEntry, contact::Contact, entries};
use crate::context::{Operation, Transaction};
use auction::Id;
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// Outlasts a `Transmission`, and the commits before and after it.
const LEASE_MS: u64 = 15 * 60_000;
/// The first transmission, and one repeat.
const MAX_UNANSWERED: usize = 2;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct MailLease {
    transmission: u64,
    until_ms: u64,
}

impl Inbox {
    /// When the lease ends, if one is held.
    #[must_use]
    pub fn mail_leased_until_ms(&self, now_ms: u64) -> Option<u64> {
        self.mail_lease
            .map(|lease| lease.until_ms)
            .filter(|until_ms| now_ms < *until_ms)
    }

    /// Removes the lease, unless another transmission still holds it.
    pub(super) fn end_mail_lease(&mut self, transmission: u64, now_ms: u64) {
        self.mail_lease = self
            .mail_lease
            .filter(|lease| lease.transmission != transmission && now_ms < lease.until_ms);
    }
}

impl InboxEntry {
    /// Whether the next e-mail to this contact may include it.
    #[must_use]
    pub fn is_mailable(&self, contact: &Contact) -> bool {
        self.awaits_mail && self.unanswered_mails.len() < MAX_UNANSWERED && contact.wants(&self.activity)
    }
}

/// Records a transmission. Returns `false` if another one holds the lease, or the e-mail must be composed again.
#[derive(Serialize, Deserialize)]
pub struct AcquireMailLease {
    /// The inbox's owner.
    pub user: Id,
    /// A random id.
    pub transmission: u64,
    /// The numbers of the e-mail's entries.
    pub numbers: Vec<u64>,
}

#[erased::boxed]
impl Operation for AcquireMailLease {
    const NAME: &'static str = "inbox.acquire_mail_lease";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let mut inbox = Inbox::read(tx).await?;
        let now_ms = tx.now_ms();
        if let Some(lease) = inbox.mail_lease.filter(|lease| now_ms < lease.until_ms) {
            return Ok(lease.transmission == self.transmission);
        }
        let contact = Contact::read(tx).await?;
        let mut included = entries(tx).await?;
        included.retain(|entry| self.numbers.contains(&entry.number));
        if included.is_empty() || !included.iter().all(|entry| entry.is_mailable(&contact)) {
            return Ok(false);
        }
        for mut entry in included {
            entry.unanswered_mails.push(self.transmission);
            tx.put(&entry.activity.id, &entry).await?;
        }
        inbox.mail_lease = Some(MailLease {
            transmission: self.transmission,
            until_ms: now_ms + LEASE_MS,
        });
        tx.put("", &inbox).await.map(|()| true)
    }
}

/// Forgets a transmission that has certainly delivered nothing.
#[derive(Serialize, Deserialize)]
pub struct ReleaseMailLease {
    /// The inbox's owner.
    pub user: Id,
    /// As in [`AcquireMailLease`].
    pub transmission: u64,
}

#[erased::boxed]
impl Operation for ReleaseMailLease {
    const NAME: &'static str = "inbox.release_mail_lease";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let Some(mut inbox) = tx.get::<Inbox>("").await? else {
            return Ok(());
        };
        inbox.end_mail_lease(self.transmission, tx.now_ms());
        for mut entry in entries(tx).await? {
            if entry.unanswered_mails.contains(&self.transmission) {
                entry.unanswered_mails.retain(|id| *id != self.transmission);
                tx.put(&entry.activity.id, &entry).await?;
            }
        }
        tx.put("", &inbox).await
    }
}
