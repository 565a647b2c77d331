//! Seller profiles, follows, reminders, notifications, reports and the staff's user directory.
//!
//! All of them are stored as records (see [`commerce_core::records`]).

pub mod account_topic;
mod alerts;
mod directory_store;
mod directory_words;
pub mod follows;
pub mod images;
pub mod live_sellers;
pub mod notifications;
pub mod profiles;
pub mod reminders;
mod report_quota;
pub mod reports;
pub mod saved_shows;
pub mod user_directory;

use auction::{Id, Reason, Rights};
use commerce_core::{context::Context, guest_owner::party_ids, ports::Consistency};
use router_audit::AuditLog;
use router_auth::{User, rate_limits::RateLimits};
use router_core::{http::problem::Problem, options::Options, routing::ShardRouter};
use router_users::account_store::AccountStore;
use std::sync::Arc;

/// State of the social endpoints.
pub struct Social {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub commerce: Arc<Context>,
    pub images: images::SellerImages,
    pub live_sellers: live_sellers::LiveSellers,
}

impl Social {
    /// Deletes an account's follows and directory entry. Safe to repeat.
    #[erased::boxed]
    pub async fn erase(&self, account: &Id) -> Result<(), Problem> {
        follows::erase(&self.commerce.records, account).await?;
        user_directory::remove(&self.commerce, account).await
    }

    /// Erases the report notes of an account and of its claimed guests, so it must run while those are still listed.
    #[erased::boxed]
    pub async fn erase_report_notes(&self, account: &Id) -> Result<(), Problem> {
        reports::erase_notes(&self.commerce.records, &party_ids(&self.commerce, account).await?).await
    }

    /// Rate-limits a request that needs an account.
    fn check_member(&self, user: &User) -> Result<(), Problem> {
        self.limits.check_command(user)?;
        if user.rights.has(Rights::MEMBER) {
            Ok(())
        } else {
            Err(Problem::reason(Reason::Auth).with_detail("guests have no account"))
        }
    }
}

pub fn register_kinds(registry: &mut commerce_core::registry::Registry) {
    registry.kind::<profiles::Profile>().kind::<images::SellerImage>();
    directory_store::register(registry);
    registry.kind::<reports::Case>().kind::<report_quota::ReportSlot>();
    registry.on_repeated_erasure(|cx, user| Box::pin(erase_after_restore(cx, user)));
}

/// Erases the report notes, follows and directory entry of an account or a guest whose erasure a restore has undone.
async fn erase_after_restore(cx: &commerce_core::context::Context, user: &Id) -> commerce_types::error::Result<()> {
    let records = cx.records.with_consistency(Consistency::Linearizable);
    let erase = async {
        reports::erase_notes(&records, std::slice::from_ref(user)).await?;
        follows::erase(&records, user).await?;
        user_directory::remove(cx, user).await
    };
    let failed = |problem: Problem| format!("the user's social records were not erased: {}", problem.code);
    erase
        .await
        .map_err(failed)
        .map_err(commerce_types::error::Error::Unavailable)
}

/// The partition of records that belong to the whole site.
fn site_partition(name: &str) -> Result<Id, Problem> {
    Id::parse(name).ok_or_else(|| Problem::reason(Reason::Invalid))
}

#[cfg(test)]
mod tests {
    use super::*;
    use commerce_core::follows::{Follower, Following};
    use commerce_core::records::RecordKind;
    use commerce_shows::announcements::LiveNotice;

    #[track_caller]
    fn assert_format<T: RecordKind>(kind: &str, json: &str) {
        let again = serde_json::from_str::<T>(json).and_then(|value| serde_json::to_string(&value));
        assert_eq!((T::KIND, again.ok().as_deref()), (kind, Some(json)));
    }

    #[test]
    fn stored_formats_do_not_change() {
        assert_format::<profiles::Profile>("profile", r#"{"bio":"b"}"#);
        assert_format::<images::SellerImage>("seller_image", r#"{"webp":"UklG"}"#);
        assert_format::<Following>("following", r#"{"since_ms":1}"#);
        assert_format::<Follower>("follower", "{}");
        assert_format::<LiveNotice>("live-notice", r#"{"show":"s","title":"t","at_ms":1}"#);
        assert_format::<directory_store::DirectoryEntry>("user", r#"{"name":"n","email":"e","handle":"h"}"#);
        assert_format::<report_quota::ReportSlot>("report-slot", r#"{"case":"c"}"#);
        let case = concat!(
            r#"{"id":"i","kind":"auction","subject":"s","title":"t","owner":"o","count":1,"first_ms":1,"last_ms":2,"#,
            r#""reports":[{"by":"b","reason":"spam","note":"n","at_ms":2}],"#,
            r#""resolution":{"outcome":"dismissed","by":"m","note":"","at_ms":3}}"#
        );
        assert_format::<reports::Case>("report-case", case);
    }
}
