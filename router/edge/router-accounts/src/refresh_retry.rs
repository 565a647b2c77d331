//! Rotates a refresh token, and lets a client retry a rotation whose response it has lost, however much later.
//!
//! The shard accepts the previous token for 30 seconds, but a phone can suspend a page in mid-request for days. Such a
//! retry looks like the use of a stolen token, so it must not share a token with another holder. It therefore rotates
//! again, which voids the lost token. If that one is ever presented, two clients hold the session, and it ends.
//!
//! ```text
//!   4 --> 5 (lost)
//!   4 --> 6 (lost)     LateRetry { from: 4, to: 6 }
//!   4 --> 7            LateRetry { from: 4, to: 7 }; 5 or 6 now ends the session, and so does 4 once 7 has been used
//! ```

use super::AccountsState;
use auction::Id;
use commerce::{
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use marketplace::account::{Account, AccountOp, REFRESH_GRACE_MS};
use router_auth::refresh_token::RefreshToken;
use router_core::http::problem::Problem;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

pub fn register(registry: &mut Registry) {
    registry.kind::<LateRetries>();
}

/// The generations between `from` and `to` are void.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct LateRetry {
    /// The generation that was presented.
    from: u32,
    /// The generation that the retry issued.
    to: u32,
}

/// In an account's partition, from cluster version 9: the latest late retry of each session.
#[derive(Default, Serialize, Deserialize)]
struct LateRetries {
    sessions: BTreeMap<Id, LateRetry>,
}

impl RecordKind for LateRetries {
    const KIND: &'static str = "refresh_retry";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it holds only the counters of sessions");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// Whether a token of an earlier generation than `current` is the last one that was used.
fn is_retry(presented: u32, current: u32, latest: Option<&LateRetry>) -> bool {
    match latest.filter(|retry| current <= retry.to) {
        Some(retry) => presented == retry.from,
        None => presented + 1 == current,
    }
}

/// Uses a refresh token. Returns the account, whose session has the generation of the next token.
pub(crate) async fn rotate(state: &AccountsState, token: &RefreshToken) -> Result<Arc<Account>, Problem> {
    let refresh = |generation| {
        let command = AccountOp::Refresh {
            session: token.session.clone(),
            generation,
            idle_timeout_ms: state.options.session_ttl_ms,
        };
        state.accounts.command(&token.account, command)
    };
    // The first token has been in a URL, which the browser's history may keep.
    if token.rotation == 0 || !state.commerce.has_release_formats() {
        return refresh(token.rotation).await;
    }
    // The shard would end the session at once.
    let account = state.accounts.command(&token.account, AccountOp::Read).await?;
    let session = account.sessions.get(&token.session);
    let Some(session) = session.filter(|session| session.generation > token.rotation) else {
        return refresh(token.rotation).await;
    };
    let records = &state.commerce.records;
    let stored = records.get::<LateRetries>(&token.account, "").await?;
    let latest = stored.and_then(|mut stored| stored.value.sessions.remove(&token.session));
    if !is_retry(token.rotation, session.generation, latest.as_ref()) {
        let session = Some(token.session.clone());
        return state
            .accounts
            .command(&token.account, AccountOp::SignOut { session })
            .await;
    }
    // The earlier request may still be in flight, and its response must stay valid.
    if state.commerce.now_ms() <= session.refreshed_ms + REFRESH_GRACE_MS {
        return Ok(account.clone());
    }
    let retry = LateRetry {
        from: token.rotation,
        to: session.generation.saturating_add(1),
    };
    // Stored first, so that a failure before the rotation leaves the presented token usable.
    let remember = |retries: Option<LateRetries>| {
        let mut retries = retries.unwrap_or_default();
        retries.sessions.retain(|id, _| account.sessions.contains_key(id));
        retries.sessions.insert(token.session.clone(), retry);
        Ok(retries)
    };
    records.update(&token.account, "", remember).await?;
    refresh(session.generation).await
}
