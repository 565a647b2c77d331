//! Tokens for one purpose. A banned user gets a data token at sign-in instead of a session, and a page that runs a
//! payment provider's script gets a form token.
//!
//! Each has its own audience, so every other route and socket refuses it.

use super::{TokenError, Tokens, User, VerifiedToken};
use auction::{Id, Rights};
use router_core::util::time::wall_ms;
use site_types::ids::short_hash;

const AUDIENCE: &str = "rushroom-own-data";

/// A gateway's window can stay open for a long time. The form itself ends once it is paid or closed.
const FORM_TTL_MS: u64 = 2 * 3_600_000;

fn holder(user: &Id, ttl_ms: u64) -> VerifiedToken {
    VerifiedToken {
        id: user.clone(),
        name: String::new(),
        claimed: Rights::MEMBER,
        standing: 0,
        ships_to: None,
        expires_at_ms: wall_ms() + ttl_ms,
    }
}

fn form_audience(form: &str) -> String {
    format!("rushroom-form-{}", short_hash(form, 16))
}

impl Tokens {
    /// Issues a data token. Revocations go by expiry, so `ttl_ms` must be the lifetime of access tokens.
    pub fn mint_data_token(&self, account: &Id, ttl_ms: u64) -> Option<String> {
        self.sign(&holder(account, ttl_ms), AUDIENCE, None)
    }

    /// Issues a token that can only read and submit one of the user's payment forms.
    pub fn mint_form_token(&self, user: &Id, form: &str) -> Option<String> {
        self.sign(&holder(user, FORM_TTL_MS), &form_audience(form), None)
    }

    /// The holder of a valid token for this form.
    pub fn form_user(&self, token: &str, form: &str) -> Option<User> {
        let claims = self.ring.load().claims_for(token, &[&form_audience(form)]).ok()?;
        claims.user().ok().map(User::unprivileged)
    }

    pub(crate) fn verify_access_or_data_token(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        match self.verify(token) {
            Err(TokenError::Audience) => {}
            result => return result,
        }
        let holder = self.ring.load().claims_for(token, &[AUDIENCE])?.user()?;
        if self.revocations.contains(&holder.id, holder.expires_at_ms) {
            return Err(TokenError::Denied);
        }
        Ok(holder)
    }
}
