//! The record of a seller's lists, and the rules for changing it.

use crate::{
    context::Context,
    records::{Erasure, Export, RecordKind, Retention},
};
use auction::Id;
use commerce_types::error::{Error, Result};
use marketplace::moderation::{BANNED_WORDS_MAX, MODERATORS_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Bounds the record's size.
const BARRED_MAX: usize = 500;
const DISMISSED_MAX: usize = 2 * MODERATORS_MAX;

/// A value in one of the lists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListEntry {
    /// A barred user.
    Barred(Id),
    /// A banned word, in its normalized form.
    Word(String),
    /// A chat moderator.
    Moderator(Id),
}

/// In a seller's partition, with an empty name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SellerLists {
    /// Users who can neither bid nor chat.
    pub barred: BTreeSet<Id>,
    /// Banned words.
    pub words: BTreeSet<String>,
    /// Chat moderators. None of them is barred.
    pub moderators: BTreeSet<Id>,
    /// The latest former moderators, oldest first. A closed room takes no changes, so its settings still list them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dismissed: Vec<Id>,
}

impl RecordKind for SellerLists {
    const KIND: &'static str = "seller_moderation";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

fn set_member<T: Ord + Clone>(list: &mut BTreeSet<T>, value: &T, is_listed: bool, max: usize) -> Result<()> {
    if !is_listed {
        list.remove(value);
    } else if list.len() < max || list.contains(value) {
        list.insert(value.clone());
    } else {
        return Err(Error::Limit(format!("the list has {max} entries; remove one first")));
    }
    Ok(())
}

impl SellerLists {
    /// A linearizable read of a seller's lists.
    #[erased::boxed]
    pub async fn of(cx: &Context, seller: &Id) -> Result<SellerLists> {
        let stored = cx.records.get::<SellerLists>(seller, "").await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    pub(super) fn contains(&self, entry: &ListEntry) -> bool {
        match entry {
            ListEntry::Barred(user) => self.barred.contains(user),
            ListEntry::Word(word) => self.words.contains(word),
            ListEntry::Moderator(user) => self.moderators.contains(user),
        }
    }

    pub(super) fn entries(&self) -> Vec<ListEntry> {
        let barred = self.barred.iter().cloned().map(ListEntry::Barred);
        let words = self.words.iter().cloned().map(ListEntry::Word);
        let moderators = self.moderators.iter().cloned().map(ListEntry::Moderator);
        barred.chain(words).chain(moderators).collect()
    }

    /// Adds or removes an entry, and returns the entries to copy to the rooms. Barring a moderator also dismisses them.
    pub(super) fn set(&mut self, entry: &ListEntry, is_listed: bool) -> Result<Vec<ListEntry>> {
        let mut changed = vec![entry.clone()];
        match entry {
            ListEntry::Barred(user) => {
                set_member(&mut self.barred, user, is_listed, BARRED_MAX)?;
                if is_listed && self.moderators.contains(user) {
                    changed.extend(self.set(&ListEntry::Moderator(user.clone()), false)?);
                }
            }
            ListEntry::Word(word) => set_member(&mut self.words, word, is_listed, BANNED_WORDS_MAX)?,
            ListEntry::Moderator(user) if is_listed && self.barred.contains(user) => {
                return Err(Error::WrongState("the user is barred; lift the bar first".into()));
            }
            ListEntry::Moderator(user) => {
                set_member(&mut self.moderators, user, is_listed, MODERATORS_MAX)?;
                self.dismissed.retain(|former| former != user);
                if !is_listed {
                    self.dismissed.push(user.clone());
                }
                if self.dismissed.len() > DISMISSED_MAX {
                    self.dismissed.remove(0);
                }
            }
        }
        Ok(changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use marketplace::{moderation::WORD_BYTES_MAX, record::MAX_VALUE_BYTES};

    fn fill(lists: &mut SellerLists, max: usize, entry: impl Fn(usize) -> ListEntry) {
        for n in 0..max {
            lists.set(&entry(n), true).unwrap();
        }
        assert!(matches!(lists.set(&entry(max), true), Err(Error::Limit(_))));
        assert_eq!(lists.set(&entry(0), true), Ok(vec![entry(0)]), "a retry succeeds");
    }

    #[test]
    fn full_lists_refuse_more_and_fit_in_a_record() {
        let user = |n: usize| Id::parse(&format!("{n:064}")).unwrap();
        let word = |n: usize| ListEntry::Word(format!("{n:x>WORD_BYTES_MAX$}"));
        let mut lists = SellerLists::default();
        fill(&mut lists, BARRED_MAX, |n| ListEntry::Barred(user(n)));
        fill(&mut lists, MODERATORS_MAX, |n| {
            ListEntry::Moderator(user(BARRED_MAX + n))
        });
        fill(&mut lists, BANNED_WORDS_MAX, word);
        for n in 0..BARRED_MAX {
            lists.set(&ListEntry::Moderator(user(n)), false).unwrap();
        }
        assert!(serde_json::to_vec(&lists).unwrap().len() <= MAX_VALUE_BYTES);
    }
}
