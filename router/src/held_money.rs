//! Runs the migration of held and banned sellers' money, and finds the times of their bans in the audit log.

use auction::Id;
use commerce::{
    Context, Error,
    orders::migration::{self, BanTimes},
};
use router_audit::{AuditKind, AuditLog};
use std::{collections::BTreeSet, sync::Weak, time::Duration};
use tokio::time::sleep;

const AUDIT_PAGE: usize = 500;

struct AuditedBans(AuditLog);

#[erased::boxed]
impl BanTimes for AuditedBans {
    async fn last_ban_ms(&self, user: &Id) -> Result<Option<u64>, Error> {
        let ban = format!("Banned user {user}");
        let mut after = None;
        loop {
            let page = self.0.list(Some(AuditKind::Action), after.as_ref(), AUDIT_PAGE).await;
            let entries = page.map_err(|_| Error::Unavailable("cannot read the audit log".into()))?;
            if let Some(entry) = entries.iter().find(|entry| entry.record.what == ban) {
                return Ok(Some(entry.record.at_ms));
            }
            let Some(last) = entries.get(AUDIT_PAGE - 1) else {
                return Ok(None);
            };
            after = Some((last.record.at_ms, last.id.clone()));
        }
    }
}

/// Ends when the edge is dropped.
pub(crate) async fn list_in_new_shards(commerce: Weak<Context>, audit: AuditLog, interval: Duration) {
    let bans = AuditedBans(audit);
    let mut listed = BTreeSet::new();
    loop {
        sleep(interval).await;
        let Some(commerce) = commerce.upgrade() else { return };
        listed = migration::list_held_money(&commerce, &bans, listed).await;
    }
}
