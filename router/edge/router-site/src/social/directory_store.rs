//! The records of the user directory: an entry for each account, and keys for its e-mail address and its words.
//!
//! They share a partition. A key is written and deleted only in a commit that is conditional on its entry's version.

use super::directory_words::{self, WordKey};
use auction::Id;
use commerce_core::{
    context::Context,
    jobs::{Job, JobAttempt, JobOutcome, RunJob, scheduling_write},
    records::{
        Erasure, Export, MAX_ATTEMPTS, Page, RecordKind, Retention, Stored, back_off, contention, kind, put_at, write,
    },
    registry::Registry,
};
use commerce_types::{
    error::Result,
    ids::{fixed_id, short_hash},
};
use futures_util::future::try_join_all;
use icu_normalizer::ComposingNormalizerBorrowed;
use marketplace::record::{Change, RecordWrite};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::LazyLock};

const ENTRIES_PER_RUN: usize = 200;

pub(super) static PARTITION: LazyLock<Id> = LazyLock::new(|| fixed_id("user-directory"));

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<DirectoryEntry>().kind::<EmailKey>().kind::<WordKey>();
    registry.kind::<BackfillProgress>().job::<BackfillEmails>();
}

/// Named after the account.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct DirectoryEntry {
    pub(super) name: String,
    pub(super) email: Option<String>,
    pub(super) handle: Option<String>,
}

impl RecordKind for DirectoryEntry {
    const KIND: &'static str = "user";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("email");
    const ERASURE: Erasure = Erasure::Custom("deleted from the site's directory");
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl DirectoryEntry {
    fn words(&self) -> BTreeSet<String> {
        let fields = [Some(&self.name), self.email.as_ref(), self.handle.as_ref()];
        fields
            .into_iter()
            .flatten()
            .flat_map(|field| directory_words::words(&fold(field)))
            .collect()
    }

    pub(super) fn contains(&self, folded: &str) -> bool {
        let fields = [Some(&self.name), self.email.as_ref(), self.handle.as_ref()];
        fields.into_iter().flatten().any(|field| fold(field).contains(folded))
    }
}

pub(super) fn fold(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfkc().normalize(text).to_lowercase()
}

/// Named by [`key_name`]. Several accounts can have one address.
#[derive(Serialize, Deserialize)]
struct EmailKey {}

impl RecordKind for EmailKey {
    const KIND: &'static str = "email_key";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the directory");
    const ERASURE: Erasure = Erasure::Custom("deleted with the directory's entry");
    const RETENTION: Retention = Retention::Until("the account no longer has the address");
}

fn key_name(email: &str, account: &str) -> String {
    format!("{}.{account}", short_hash(&fold(email), 16))
}

/// The writes that move an account's key from one address to another.
fn key_writes(account: &str, old: Option<&str>, new: Option<&str>) -> Result<Vec<RecordWrite>> {
    let mut writes = Vec::new();
    for (email, change) in [(old, Change::Delete), (new, Change::Put(kind::encode(&EmailKey {})?))] {
        writes.extend(email.map(|email| write(EmailKey::KIND, &key_name(email, account), None, change)));
    }
    Ok(writes)
}

/// Replaces an account's entry, or deletes it. An entry without an address keeps the stored one.
pub(super) async fn set(cx: &Context, account: &Id, entry: Option<DirectoryEntry>) -> Result<()> {
    let name = account.as_str();
    for attempt in 0..MAX_ATTEMPTS {
        let stored = cx.records.get_raw(DirectoryEntry::KIND, &PARTITION, name).await?;
        let old = stored.as_ref().map(kind::decode::<DirectoryEntry>).transpose()?;
        let old_email = old.as_ref().and_then(|old| old.value.email.as_deref());
        let new = entry.clone().map(|entry| DirectoryEntry {
            email: entry.email.or_else(|| old_email.map(String::from)),
            ..entry
        });
        if new.as_ref() == old.as_ref().map(|old| &old.value) {
            return Ok(());
        }
        let mut writes = vec![match &new {
            Some(new) => put_at(name, new, old.as_ref().map_or(0, |old| old.version))?,
            None => write(DirectoryEntry::KIND, name, stored.map(|it| it.version), Change::Delete),
        }];
        let new_email = new.as_ref().and_then(|new| new.email.as_deref());
        let old_words = old.as_ref().map(|old| old.value.words()).unwrap_or_default();
        let new_words = new.as_ref().map(DirectoryEntry::words).unwrap_or_default();
        let mut keys = directory_words::writes(name, &old_words, &new_words)?;
        if new_email != old_email {
            keys.extend(key_writes(name, old_email, new_email)?);
        }
        if !keys.is_empty() {
            start_backfill(cx).await?;
            writes.extend(keys);
        }
        if cx.records.commit(&PARTITION, writes).await? {
            return Ok(());
        }
        back_off(&*cx.ports.cluster, attempt).await;
    }
    Err(contention())
}

/// The entries with this address. `None` until all entries have their keys.
pub(super) async fn find_by_email(
    cx: &Context,
    email: &str,
    limit: usize,
) -> Result<Option<Vec<Stored<DirectoryEntry>>>> {
    let mut entries = Vec::new();
    let is_complete = start_backfill(cx).await?;
    if is_complete {
        let prefix = key_name(email, "");
        let mut after = prefix.clone();
        while entries.len() < limit {
            let page = Page {
                after: Some(&after),
                ..Page::first(1)
            };
            let Some(key) = cx.records.list::<EmailKey>(&PARTITION, page).await?.pop() else {
                break;
            };
            let Some(account) = key.name.strip_prefix(&prefix) else {
                break;
            };
            entries.extend(cx.records.get::<DirectoryEntry>(&PARTITION, account).await?);
            after = key.name;
        }
    }
    Ok(is_complete.then_some(entries))
}

/// The entries that have the text at the start of a word. `None` until all entries have their keys.
pub(super) async fn find_by_prefix(
    cx: &Context,
    folded: &str,
    limit: usize,
) -> Result<Option<Vec<Stored<DirectoryEntry>>>> {
    if !start_backfill(cx).await? {
        return Ok(None);
    }
    let accounts = directory_words::candidates(&cx.records, &PARTITION, folded).await?;
    let mut entries: Vec<Stored<DirectoryEntry>> = Vec::new();
    for batch in accounts.chunks(limit) {
        let mut reads = Vec::new();
        for account in batch {
            reads.push(cx.records.get::<DirectoryEntry>(&PARTITION, account));
        }
        let found = try_join_all(reads).await?;
        entries.extend(found.into_iter().flatten().filter(|entry| entry.value.contains(folded)));
        if entries.len() >= limit {
            break;
        }
    }
    entries.truncate(limit);
    Ok(Some(entries))
}

/// Has an empty name. While it exists, every change of an entry moves its keys.
#[derive(Default, Serialize, Deserialize)]
struct BackfillProgress {
    after: Option<String>,
    is_done: bool,
}

impl RecordKind for BackfillProgress {
    const KIND: &'static str = "email_key_backfill";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it belongs to no user");
    const ERASURE: Erasure = Erasure::Keep("it belongs to no user");
    const RETENTION: Retention = Retention::Permanent;
}

/// Starts the backfill if an upgrade or a restore has left none. Returns whether it has finished.
async fn start_backfill(cx: &Context) -> Result<bool> {
    if let Some(stored) = cx.records.get::<BackfillProgress>(&PARTITION, "").await? {
        return Ok(stored.value.is_done);
    }
    let progress = BackfillProgress::default();
    let writes = vec![
        put_at("", &progress, 0)?,
        scheduling_write(&BackfillEmails {}, cx.now_ms())?,
    ];
    // After a conflict, another request has started it.
    cx.records.commit(&PARTITION, writes).await?;
    Ok(false)
}

/// Gives keys to the next page of entries.
#[derive(Serialize, Deserialize)]
struct BackfillEmails {}

impl Job for BackfillEmails {
    const TYPE: &'static str = "email_keys.backfill";

    fn queue(&self) -> String {
        "backfills".into()
    }
}

#[erased::boxed]
impl RunJob for BackfillEmails {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let stored = cx.records.get::<BackfillProgress>(&PARTITION, "").await?;
        let Some(stored) = stored.filter(|stored| !stored.value.is_done) else {
            return Ok(JobOutcome::Done);
        };
        let page = Page {
            after: stored.value.after.as_deref(),
            ..Page::first(ENTRIES_PER_RUN)
        };
        let entries = cx.records.list::<DirectoryEntry>(&PARTITION, page).await?;
        let progress = BackfillProgress {
            after: entries.get(ENTRIES_PER_RUN - 1).map(|entry| entry.name.clone()),
            is_done: entries.len() < ENTRIES_PER_RUN,
        };
        let mut writes = vec![put_at("", &progress, stored.version)?];
        for entry in &entries {
            writes.push(put_at(&entry.name, &entry.value, entry.version)?);
            writes.extend(key_writes(&entry.name, None, entry.value.email.as_deref())?);
            let words = entry.value.words();
            writes.extend(directory_words::writes(&entry.name, &BTreeSet::new(), &words)?);
        }
        // After a conflict, the next run reads the same page again.
        cx.records.commit(&PARTITION, writes).await?;
        Ok(JobOutcome::RunAt(cx.now_ms()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use marketplace::record::{RecordCommit, RecordTable};

    #[test]
    fn a_changed_address_leaves_only_its_new_key() {
        let mut table = RecordTable::default();
        let mut old = None;
        for new in [
            Some("a@example.com"),
            Some("A@example.com"),
            Some("b@example.com"),
            None,
        ] {
            let partition = PARTITION.clone();
            let writes = key_writes("m-ann", old, new).unwrap();
            assert!(table.apply(&RecordCommit { partition, writes }));
            let names: Vec<_> = table.iter().map(|key| key.name.clone()).collect();
            assert_eq!(names, Vec::from_iter(new.map(|email| key_name(email, "m-ann"))));
            old = new;
        }
    }
}
