//! A store's bookkeeping between transactions: the committed state, its pins, and the garbage that waits for them.

use crate::{
    format::{
        extents::Extents,
        state::{PackLayout, StoredState},
    },
    pack::files::PackFiles,
    read::{pin::Pin, tree::View},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::{Arc, Weak},
};

/// A pack that the head no longer names.
pub(super) struct RetiredPack {
    pub(super) len: u64,
    /// The first generation that does not need it.
    pub(super) generation: u64,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) view: View,
    pub(super) layout: PackLayout,
    /// Replaced blocks, by the first generation that does not reach them.
    pub(super) dead: BTreeMap<u64, Extents>,
    pub(super) retired: BTreeMap<u32, RetiredPack>,
    /// What was appended for heads that may or may not be durable. It must stay intact until the next commit.
    pub(super) in_doubt: Option<Extents>,
    /// Packs that could not be zeroed, and must be evacuated instead.
    pub(super) unzeroable: BTreeSet<u32>,
    /// The files may hold uncommitted bytes.
    pub(super) needs_trim: bool,
    pub(super) compactions_to_skip: u32,
    pub(super) has_writer: bool,
    old_pins: Vec<Weak<Pin>>,
}

impl Ledger {
    pub(super) fn new(files: Arc<PackFiles>, state: StoredState) -> Ledger {
        let mut ledger = Ledger {
            view: View {
                pin: Some(Pin::new(files, 0)),
                roots: Arc::new(state.roots),
            },
            layout: state.layout,
            needs_trim: true,
            ..Ledger::default()
        };
        ledger.add_dead(0, &state.dead);
        ledger
    }

    fn add_dead(&mut self, generation: u64, extents: &Extents) {
        if !extents.is_empty() {
            self.dead.entry(generation).or_default().insert_all(extents);
        }
    }

    /// The dead extents that neither `generation` nor a later one reaches.
    pub(super) fn dead_through(&self, generation: u64) -> Extents {
        let mut all = Extents::default();
        for (_, extents) in self.dead.range(..=generation) {
            all.insert_all(extents);
        }
        all
    }

    /// The extents that the next head must list as dead.
    pub(super) fn unerased(&self) -> Extents {
        let mut all = self.dead_through(u64::MAX);
        if let Some(in_doubt) = &self.in_doubt {
            all.insert_all(in_doubt);
        }
        all
    }

    pub(super) fn forget_dead(&mut self, pack: u32, through_generation: u64) {
        for (_, extents) in self.dead.range_mut(..=through_generation) {
            extents.remove_pack(pack);
        }
        self.dead.retain(|_, extents| !extents.is_empty());
        self.unzeroable.remove(&pack);
    }

    pub(super) fn is_erased_through(&self, generation: u64) -> bool {
        self.in_doubt.is_none()
            && self.dead.range(..=generation).next().is_none()
            && self.retired.values().all(|pack| pack.generation > generation)
    }

    /// The length of every pack that should exist.
    pub(super) fn file_lengths(&self) -> BTreeMap<u32, u64> {
        let current = self.layout.packs.iter().map(|(pack, usage)| (*pack, usage.len));
        current
            .chain(self.retired.iter().map(|(pack, retired)| (*pack, retired.len)))
            .collect()
    }

    pub(super) fn old_pins(&self) -> impl Iterator<Item = Arc<Pin>> {
        self.old_pins
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|pin| !pin.is_revoked())
    }

    pub(super) fn oldest_pinned_generation(&self) -> u64 {
        self.old_pins()
            .map(|pin| pin.generation)
            .fold(self.view.generation(), u64::min)
    }

    pub(super) fn seal(&mut self, pack: u32) {
        self.layout.appendable.take_if(|appendable| *appendable == pack);
    }

    /// Adopts a transaction whose head is durable.
    pub(super) fn commit(&mut self, view: View, written: &PackLayout, released: &Extents) {
        let generation = view.generation();
        let previous = mem::replace(&mut self.view, view);
        self.old_pins.retain(|pin| pin.strong_count() > 0);
        if !previous.is_same(&self.view) {
            self.old_pins.extend(previous.pin.as_ref().map(Arc::downgrade));
        }
        self.add_dead(generation, released);
        if let Some(in_doubt) = self.in_doubt.take() {
            self.add_dead(0, &in_doubt);
        }
        self.layout = without_empty_packs(written);
        for (&pack, usage) in written.packs.iter().filter(|(_, usage)| usage.live_bytes == 0) {
            self.retired.insert(
                pack,
                RetiredPack {
                    len: usage.len,
                    generation,
                },
            );
        }
    }

    /// Keeps the old roots, and also the bytes of a transaction whose head may be durable.
    pub(super) fn keep_in_doubt(&mut self, written: &PackLayout) {
        let in_doubt = self.in_doubt.get_or_insert_default();
        for (&pack, usage) in &written.packs {
            let committed = self.layout.packs.entry(pack).or_default();
            in_doubt.insert(pack, committed.len..usage.len);
            committed.len = usage.len;
        }
        // A new pack is dead from its header on, and takes no more blocks.
        self.layout.appendable.take_if(|pack| written.appendable != Some(*pack));
        self.layout.last_number = written.last_number;
    }
}

/// The layout that a head stores.
pub(super) fn without_empty_packs(written: &PackLayout) -> PackLayout {
    let mut layout = written.clone();
    layout.packs.retain(|_, usage| usage.live_bytes > 0);
    layout.appendable = layout.appendable.filter(|pack| layout.packs.contains_key(pack));
    layout
}
