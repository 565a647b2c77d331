//! The site-wide log of revoked access tokens. Each edge tails it, so that a bid needs only a lookup in memory.
//!
//! Entries are named by the partition's sequence, which never goes back, even in a restore. The log has no size limit,
//! because a dropped entry would make tokens valid again. Each append deletes the oldest entries instead, if they have
//! expired. The log therefore spans about the longest lifetime of a token, which is a guest's.
//!
//! A chat tombstone appends an expired entry as a marker, so that an idle edge needs no second poll.

use auction::{Id, Reason};
use commerce_core::{
    context::{Context, Operation, Transaction},
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention},
};
use commerce_types::error::{Error, Result};
use router_auth::Tokens;
use router_core::util::polling::next_poll;
use serde::{Deserialize, Serialize};
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::sync::watch;

const DELETIONS_PER_APPEND: usize = 8;

/// `raft_store::recovery::revocations` carries these records across a restore.
#[derive(Serialize, Deserialize)]
pub(super) struct TokenRevocation {
    user: Id,
    /// The latest expiry that is revoked.
    until_ms: u64,
}

impl RecordKind for TokenRevocation {
    const KIND: &'static str = "token_revocation";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it holds only an id and a time");
    const ERASURE: Erasure = Erasure::Keep("it revokes the account's remaining tokens, and holds only its id");
    const RETENTION: Retention = Retention::Until("a revocation after those tokens have expired");
}

pub(crate) fn partition() -> Result<Id> {
    Id::parse("token-revocations").ok_or_else(|| Error::rejected(Reason::Invalid))
}

pub(super) async fn append(cx: &Context, user: &Id, until_ms: u64) -> Result<()> {
    let (log, user) = (partition()?, user.clone());
    let entry = TokenRevocation { user, until_ms };
    cx.call(&AppendRevocation { log, entry }).await
}

#[derive(Serialize, Deserialize)]
pub(super) struct AppendRevocation {
    log: Id,
    entry: TokenRevocation,
}

#[erased::boxed]
impl Operation for AppendRevocation {
    const NAME: &'static str = "access.append_revocation";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.log
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        push(tx, &self.entry).await.map(drop)
    }
}

async fn push(tx: &mut Transaction<'_>, entry: &TokenRevocation) -> Result<String> {
    for oldest in tx.list::<TokenRevocation>(Page::first(DELETIONS_PER_APPEND)).await? {
        if oldest.value.until_ms < tx.now_ms() {
            tx.delete::<TokenRevocation>(&oldest.name).await?;
        }
    }
    let sequence = tx.next_sequence().await?;
    let name = format!("{sequence:016x}");
    tx.put(&name, entry).await?;
    Ok(name)
}

/// Makes every edge read the new chat tombstones. Returns the entry's name.
pub(crate) async fn append_marker(tx: &mut Transaction<'_>) -> Result<String> {
    let marker = TokenRevocation {
        user: partition()?,
        until_ms: 0,
    };
    push(tx, &marker).await
}

/// Whether the log revokes any of the user's tokens that expire after `after_ms`. It reads the whole log.
#[erased::boxed]
pub async fn has_revoked_tokens(cx: &Context, user: &Id, after_ms: u64) -> Result<bool> {
    let records = cx.records.with_consistency(Consistency::Leader);
    let page = Page::first(usize::MAX);
    let entries = records.list::<TokenRevocation>(&partition()?, page).await?;
    Ok(entries
        .iter()
        .any(|entry| entry.value.user == *user && entry.value.until_ms > after_ms))
}

/// Applies the entries after `cursor`, and advances it.
async fn catch_up(cx: &Context, tokens: &Tokens, cursor: &mut Option<String>) -> Result<()> {
    let records = cx.records.with_consistency(Consistency::Leader);
    let page = Page {
        after: cursor.as_deref(),
        ..Page::first(usize::MAX)
    };
    let entries = records.list::<TokenRevocation>(&partition()?, page).await?;
    for entry in entries {
        if entry.value.until_ms > 0 {
            tokens.revoke(&entry.value.user, entry.value.until_ms);
        }
        *cursor = Some(entry.name);
    }
    Ok(())
}

/// Copies the log to this edge until it is dropped, and publishes the cursor after each successful poll.
#[erased::boxed]
pub async fn poll(
    commerce: Weak<Context>,
    tokens: Arc<Tokens>,
    cursors: watch::Sender<Option<String>>,
    interval: Duration,
) {
    let mut cursor = None;
    while let Some(commerce) = next_poll(&commerce, interval).await {
        if let Err(error) = catch_up(&commerce, &tokens, &mut cursor).await {
            tracing::debug!(%error, "cannot read the revoked tokens");
            continue;
        }
        cursors.send_replace(cursor.clone());
    }
}
