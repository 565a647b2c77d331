//! A set of byte ranges in packs.

use std::{collections::BTreeMap, ops::Range};

/// Maps each range's pack and start to its end. Adjacent and overlapping ranges are joined.
#[derive(Clone, Default)]
pub(crate) struct Extents(BTreeMap<(u32, u64), u64>);

impl Extents {
    pub(crate) fn insert(&mut self, pack: u32, mut range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        while let Some((&(_, start), &end)) = self.0.range((pack, 0)..=(pack, range.end)).next_back()
            && end >= range.start
        {
            self.0.remove(&(pack, start));
            range = range.start.min(start)..range.end.max(end);
        }
        self.0.insert((pack, range.start), range.end);
    }

    pub(crate) fn insert_all(&mut self, other: &Extents) {
        for (pack, range) in other.iter() {
            self.insert(pack, range);
        }
    }

    pub(crate) fn remove_pack(&mut self, pack: u32) {
        self.0.retain(|(other, _), _| *other != pack);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, Range<u64>)> {
        self.0.iter().map(|(&(pack, start), &end)| (pack, start..end))
    }

    pub(crate) fn of_pack(&self, pack: u32) -> impl Iterator<Item = Range<u64>> {
        self.0
            .range((pack, 0)..=(pack, u64::MAX))
            .map(|(&(_, start), &end)| start..end)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
