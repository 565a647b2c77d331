//! A Raft group's replicated state: auctions, accounts, chat moderation, orders, item media and the cluster map.
//!
//! Log entries change it only through `State::apply`, which is deterministic. The same log gives the same state on
//! every replica, and `State::digest` lets replicas verify that.
//!
//! This module does no I/O. `state_machine` connects it to openraft, and `feed` publishes its events.

use crate::types::{Answer, MetaCommand, Payload};
use auction::{
    Action, Applied, AuctionId, AuctionView, Entry, Phase, Shard, Stamped, goods::Galleries, house::Houses,
    order::Orders, people::People, phase::Door,
};
use placement::{ClusterMap, Origin};
use std::{collections::BTreeMap, fmt, sync::Arc};

/// The number of history gaps retained.
const CUTS_MAX: usize = 64;
/// The number of lost auctions that `Display` lists by id.
const TOLD_MAX: usize = 20;

/// A history gap from a restore or unsafe recovery. Any events after these versions were lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cut {
    /// The feed epoch that starts at the gap: wall time in milliseconds.
    pub epoch: u64,
    /// The source from which the shard was recovered.
    pub from: Origin,
    /// The auctions that had not closed, with their versions at the gap.
    pub auctions: BTreeMap<AuctionId, u64>,
}

/// Settled auctions whose cold records were unreadable during an unsafe recovery. Requests for them fail as lost, and
/// they cannot be created again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Lost {
    /// The lost auctions, each with its read error.
    pub auctions: BTreeMap<AuctionId, String>,
    /// The number of further lost auctions, whose ids are unknown.
    pub unnamed: u64,
}

impl Lost {
    /// Whether no auction was lost.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.auctions.is_empty() && self.unnamed == 0
    }

    /// The total number of lost auctions.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.auctions.len() as u64 + self.unnamed
    }

    /// Whether these losses are a subset of `other`, ignoring the reasons.
    #[must_use]
    pub(crate) fn is_within(&self, other: &Lost) -> bool {
        self.unnamed <= other.unnamed && self.auctions.keys().all(|auction| other.auctions.contains_key(auction))
    }
}

impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} auctions", self.count())?;
        for (n, (auction, what)) in self.auctions.iter().take(TOLD_MAX).enumerate() {
            write!(f, "{} {auction} ({what})", if n == 0 { ":" } else { "," })?;
        }
        match self.count() - self.auctions.len().min(TOLD_MAX) as u64 {
            0 => Ok(()),
            more => write!(f, ", {more} more"),
        }
    }
}

/// The replicated state of one group.
#[derive(Debug)]
pub struct State {
    /// The auctions, with their clock and their stored verdicts. Empty in shard 0.
    pub shard: Shard,
    /// The cluster map. Present only in shard 0, after bootstrap.
    pub map: Option<Arc<ClusterMap>>,
    /// Index of the newest log entry in this state.
    pub applied: u64,
    /// The feed epoch, which changes only at a restore or unsafe recovery.
    pub feed_epoch: u64,
    /// History gaps, oldest first.
    pub cuts: Vec<Cut>,
    /// Auctions dropped by an unsafe recovery.
    pub lost: Lost,
    /// Accounts.
    pub people: People,
    /// Chat moderation settings of the auction rooms.
    pub houses: Houses,
    /// The orders of sold auctions. An order is stored from its first command on.
    pub orders: Orders,
    /// Item images and videos.
    pub galleries: Galleries,
}

/// The feed epoch of a shard that was never restored.
pub const FIRST_EPOCH: u64 = 1;

impl State {
    /// The empty state, before the first entry.
    #[must_use]
    pub fn new(limits: auction::Limits) -> State {
        State {
            shard: Shard::new(limits),
            map: None,
            applied: 0,
            feed_epoch: FIRST_EPOCH,
            cuts: Vec::new(),
            lost: Lost::default(),
            people: People::default(),
            houses: Houses::default(),
            orders: Orders::default(),
            galleries: Galleries::default(),
        }
    }

    /// Records a history gap and starts a new feed epoch, which invalidates earlier offsets. `at_ms` is wall time, so
    /// that two restores from the same backup get different epochs.
    pub fn cut(&mut self, from: Origin, at_ms: u64) {
        self.feed_epoch = at_ms.max(self.feed_epoch + 1);
        let going_on = self
            .shard
            .views()
            .filter(|view| !matches!(view.phase, Phase::Closed(_)));
        let cut = Cut {
            epoch: self.feed_epoch,
            from,
            auctions: going_on.map(|view| (view.id.clone(), view.seq)).collect(),
        };
        if self.cuts.len() >= CUTS_MAX {
            self.cuts.remove(0);
        }
        self.cuts.push(cut);
    }

    /// Adds the history gaps that affect an auction to its view, as pairs of epoch and version.
    pub(crate) fn with_cuts(&self, view: AuctionView) -> AuctionView {
        let cut = |cut: &Cut| Some((cut.epoch, *cut.auctions.get(&view.id)?));
        let cuts = self.cuts.iter().filter_map(cut).collect();
        AuctionView { cuts, ..view }
    }

    /// Applies one payload.
    pub fn apply(&mut self, payload: &Payload) -> Answer {
        match payload {
            Payload::Entry { entry, .. } => {
                let applied = self.shard.apply(entry);
                self.abandon_goods(entry, &applied);
                Answer::Entry(Arc::new(applied))
            }
            Payload::Meta(command) => self.apply_meta(command),
            Payload::Rules(version) => {
                self.shard.raise_rules(*version);
                Answer::Nothing
            }
            Payload::Person(ask) => Answer::Person(self.people.apply(ask)),
            Payload::House(ask) => {
                let shard = &self.shard;
                Answer::House(self.houses.apply(ask, |auction| shard.seller(auction, Door::House)))
            }
            Payload::Order(ask) => {
                let shard = &self.shard;
                Answer::Order(self.orders.apply(ask, |auction| shard.sale(auction)))
            }
            Payload::Goods(ask) => {
                let shard = &self.shard;
                Answer::Goods(self.galleries.apply(ask, |auction| shard.seller(auction, Door::Goods)))
            }
        }
    }

    /// Abandons the item media of the drafts that `entry` deleted.
    fn abandon_goods(&mut self, entry: &Entry, applied: &Applied) {
        let Applied::Done(done) = applied else { return };
        for (Stamped { command, .. }, verdict) in entry.commands.iter().zip(&done.verdicts) {
            if matches!(command.action, Action::Delete { .. }) && verdict.outcome.is_ok() {
                self.galleries.abandon(&command.auction);
            }
        }
    }

    fn apply_meta(&mut self, command: &MetaCommand) -> Answer {
        let epoch = self.map.as_ref().map_or(0, |map| map.epoch);
        let (stored, map) = match command {
            MetaCommand::StoreMap { expected, map } => (*expected == epoch && map.epoch == epoch + 1, map),
            MetaCommand::Steer { expected, map } => {
                let present = self.map.as_ref().map(|map| map.steering.version);
                (
                    present == Some(*expected) && map.steering.version > *expected && map.epoch >= epoch,
                    map,
                )
            }
        };
        if stored {
            self.map = Some(Arc::new((**map).clone()));
        }
        Answer::Meta {
            epoch: if stored { map.epoch } else { epoch },
            stored,
        }
    }

    /// A digest of the replicated state. It is equal on replicas that applied the same log.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        let mut digest = self.shard.digest();
        if let Some(map) = &self.map {
            let bytes = crate::codec::map_bytes(map);
            for (i, byte) in xxhash_rust::xxh3::xxh3_128(&bytes).to_le_bytes().iter().enumerate() {
                digest[i] ^= byte;
            }
        }
        // Zero in the first epoch, so that the digest matches that of builds without epochs.
        let epoch = self.feed_epoch ^ FIRST_EPOCH;
        for (i, byte) in epoch.to_le_bytes().iter().enumerate() {
            digest[16 + i] ^= byte;
        }
        // Likewise, an empty table leaves the digest unchanged.
        let (people, houses) = (self.people.digest(), self.houses.digest());
        for more in [people, houses, self.orders.digest(), self.galleries.digest()] {
            digest.iter_mut().zip(more).for_each(|(byte, more)| *byte ^= more);
        }
        digest
    }
}
