//! The operator's site: its settings and branding, legal documents, consent, and the approval of sellers. The rules
//! and records are in `commerce_core::site`.
//!
//! ```text
//!   summary     what every client may know           settings       the operator's settings
//!   logo        the logo's upload and download       documents      the terms and the privacy policy
//!   consents    who has accepted them                applications   applications to sell
//!   gate        what selling requires                palette        readable colours from the accent
//!   identity    the legal identities of the operator and of sellers
//!   setup       presets, and the owner's checklist
//!   shell       the branded page and its theme       fees           the fee rules
//!   third_parties   the documents that may run another host's script
//! ```

pub mod applications;
pub mod consents;
pub(crate) mod documents;
pub mod fees;
pub(crate) mod identity;
pub(crate) mod logo;
mod palette;
pub(crate) mod returns;
pub(crate) mod settings;
pub(crate) mod setup;
pub mod shell;
pub mod summary;
pub(crate) mod tax;
pub mod third_parties;

pub use palette::button_color;

use auction::{Id, Reason, Rights};
use bytes::Bytes;
use commerce_core::{
    context::Context,
    ports::Consistency,
    site::{Document, Site, SiteEdit},
};
use commerce_types::etag::Precondition;
use router_audit::AuditLog;
use router_auth::{User, rate_limits::RateLimits};
use router_core::{
    audit_text::Sentence,
    http::{problem::Problem, public_json::PublicJson, static_files::WebApp},
    options::Options,
    routing::ShardRouter,
    util::{polling::next_poll, shared_cache::SharedCache},
};
use router_users::account_store::AccountStore;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};

/// State of the site's endpoints.
pub struct SiteState {
    pub web_app: WebApp,
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub commerce: Arc<Context>,
    pub logos: SharedCache<Id, Bytes, Problem>,
    /// By version.
    pub documents: SharedCache<(Document, u64), Arc<PublicJson>, Problem>,
}

impl SiteState {
    fn require_operator(&self, user: &User) -> Result<(), Problem> {
        self.limits.check_command(user)?;
        let refused = || Problem::reason(Reason::Auth).with_detail("requires the operator role");
        user.rights.has(Rights::OPERATOR).then_some(()).ok_or_else(refused)
    }

    fn require_auditor(&self, user: &User) -> Result<(), Problem> {
        self.limits.check_command(user)?;
        let refused = || Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role");
        user.can_audit().then_some(()).ok_or_else(refused)
    }

    /// Applies an operator's edit, and records `what` in the audit log.
    async fn edit(
        &self,
        operator: &User,
        edit: SiteEdit,
        precondition: &Precondition,
        what: Sentence,
    ) -> Result<Arc<Site>, Problem> {
        let entry = self.audit.begin(operator, what, None).await?;
        let result = commerce_core::site::edit_if(&self.commerce, edit, precondition).await;
        entry.finish(result).await
    }

    /// The site as it is now, and not this node's copy.
    async fn latest(&self) -> Result<Arc<Site>, Problem> {
        Ok(commerce_core::site::refresh(&self.commerce, Consistency::Linearizable).await?)
    }
}

/// Refreshes this node's copy of the settings until the edge is dropped. After a failed read the copy stays in use.
#[erased::boxed]
pub async fn poll(commerce: Weak<Context>, interval: Duration) {
    // Without a copy, this node can start no lot while the settings' shard is down, so the first read comes early.
    let mut delay = interval / 10;
    while let Some(commerce) = next_poll(&commerce, delay).await {
        match commerce_core::site::refresh(&commerce, Consistency::Leader).await {
            Ok(_) => delay = interval,
            Err(error) => tracing::debug!(%error, "cannot read the site's settings"),
        }
    }
}
