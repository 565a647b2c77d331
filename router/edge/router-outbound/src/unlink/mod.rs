//! Tells an identity provider that a user has erased their account, or removed the identity from it.
//!
//! ```text
//!   callback:  store the grant and its job, unless an account has this grant already
//!   request:   make the job due soon --> change the account --> make the job due now
//!   job:       the identity has an account? --yes--> done
//!                                           --no---> call the provider --> delete the grant
//! ```
//!
//! The job decides from the account, so scheduling it is always safe. That covers a crash between the steps, a change
//! that fails, a link that is never completed, and a user who returns before the provider has been reached.

mod call;
mod grant;
mod unlinker;

pub use unlinker::Unlinker;

use commerce_core::{
    context::Context,
    jobs::scheduling_write,
    records::{contention, put_at},
    registry::Registry,
};
use commerce_types::error::Result;
use grant::{ProviderGrant, ReviewGrant};
use router_auth::login::{VerifiedIdentity, identity_id};
use router_core::options::UnlinkProtocol;

/// Longer than a sign-in or a link may take after the callback.
const SIGN_IN_DELAY_MS: u64 = 2 * 3_600_000;
/// Longer than a request may take.
const FALLBACK_DELAY_MS: u64 = 300_000;
const MAX_ATTEMPTS: u32 = 4;

pub fn register(registry: &mut Registry) {
    registry.kind::<ProviderGrant>().job::<ReviewGrant>();
}

/// A user at a provider.
#[derive(Clone, Copy)]
pub struct ProviderUser<'a> {
    pub issuer: &'a str,
    pub subject: &'a str,
}

/// Why a grant is stored.
#[derive(Clone, Copy)]
enum Occasion<'a> {
    SignIn { refresh_token: Option<&'a str> },
    Departure,
}

/// Stores what a later unlink call needs. A failure must not fail the sign-in.
#[erased::boxed]
pub async fn remember(cx: &Context, verified: &VerifiedIdentity) {
    let user = ProviderUser {
        issuer: &verified.issuer,
        subject: &verified.subject,
    };
    let refresh_token = verified.refresh_token.as_ref().map(|token| token.0.as_str());
    if let Err(error) = store(cx, user, Occasion::SignIn { refresh_token }, SIGN_IN_DELAY_MS).await {
        tracing::warn!(issuer = user.issuer, %error, "cannot store a user's grant, so a later unlink call may be missed");
    }
}

/// Call this before the identities leave their account.
pub async fn plan(cx: &Context, users: &[ProviderUser<'_>]) -> Result<()> {
    for user in users {
        Box::pin(store(cx, *user, Occasion::Departure, FALLBACK_DELAY_MS)).await?;
    }
    Ok(())
}

/// Call this once they have left.
pub async fn start(cx: &Context, users: &[ProviderUser<'_>]) {
    for user in users {
        if let Err(error) = Box::pin(store(cx, *user, Occasion::Departure, 0)).await {
            tracing::warn!(issuer = user.issuer, %error, "cannot start an unlink call; it is left to its job");
        }
    }
}

/// Commits a user's grant with its job, if there is a credential for the call.
async fn store(cx: &Context, user: ProviderUser<'_>, occasion: Occasion<'_>, delay_ms: u64) -> Result<()> {
    let Some(unlinker) = Unlinker::of(cx) else {
        return Ok(());
    };
    let fresh = match (unlinker.protocol(user.issuer), occasion) {
        (None, Occasion::SignIn { .. }) => return Ok(()),
        (Some(UnlinkProtocol::Kakao(_)), _) => Some(user.subject),
        (Some(_), Occasion::SignIn { refresh_token }) => refresh_token,
        // A provider that is no longer configured may have left a grant too.
        (_, Occasion::Departure) => None,
    };
    let Some(identity) = identity_id(user.issuer, user.subject) else {
        return Ok(());
    };
    for _ in 0..MAX_ATTEMPTS {
        let stored = cx.records.get::<ProviderGrant>(&identity, "").await?;
        let version = stored.as_ref().map_or(0, |stored| stored.version);
        let old = stored.map(|stored| stored.value.credential);
        let is_current = old
            .as_deref()
            .is_some_and(|old| unlinker.is_current(&identity, old, fresh));
        if is_current && matches!(occasion, Occasion::SignIn { .. }) && unlinker.has_account(&identity).await? {
            return Ok(());
        }
        // Google sends a refresh token only at the first consent. Encrypting it again moves it to the newest secret.
        let plain = fresh
            .map(String::from)
            .or_else(|| unlinker.decrypt(&identity, old.as_deref()?));
        let Some(credential) = plain.and_then(|plain| unlinker.encrypt(&identity, &plain)).or(old) else {
            return Ok(());
        };
        let grant = ProviderGrant {
            issuer: user.issuer.into(),
            credential,
        };
        let job = scheduling_write(&ReviewGrant {}, cx.now_ms() + delay_ms)?;
        let writes = vec![put_at("", &grant, version)?, job];
        if cx.records.commit(&identity, writes).await? {
            return Ok(());
        }
    }
    Err(contention())
}
