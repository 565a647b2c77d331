//! A replica's auction lookups, which fall back from memory (`auction::Shard`) to the cold store.
//!
//! Disk reads do not hold the state lock. This is safe because a record below the state's cold count is immutable and
//! stays for the lifetime of the replica, and a settled auction never changes.

use crate::{
    host::ReadError,
    metrics,
    state::State,
    state_machine::{Replica, blocking},
    types::Payload,
};
use auction::{AuctionId, AuctionView, Command, Event, Phase, Reason, Settled, Shard, Stamp, Verdict, order::Order};
use std::{io, sync::Arc};

/// An auction's location.
pub(crate) enum Lies<T> {
    /// In memory. Holds the value that the caller read from it.
    Here(T),
    /// In the cold store, under this record number.
    Cold(u64),
    /// Its cold record was unreadable and was dropped by an unsafe recovery.
    Lost,
    /// The auction does not exist.
    Nowhere,
}

/// The verdict for any command on a lost auction. Its history is unknown, and it cannot be created again.
fn lost(at: Stamp) -> Verdict {
    Verdict {
        outcome: Err(Reason::Lost),
        seq: 0,
        price: 0,
        least: 0,
        leader: None,
        phase: Phase::Draft,
        ct: at,
        ends_at: None,
        hash: [0; 32],
        dup: false,
    }
}

/// Counts a cold store read.
fn met(what: &'static str) {
    metrics::cold_read();
    #[cfg(feature = "sim")]
    crate::sim::met_cold(what);
    #[cfg(not(feature = "sim"))]
    let _ = what;
}

impl Replica {
    /// Locates an auction in memory or in the cold store, under one lock so that a page-out cannot come between.
    pub(crate) fn look<T>(&self, auction: &AuctionId, here: impl FnOnce(&State) -> Option<T>) -> Lies<T> {
        let state = self.state.read();
        if let Some(here) = here(&state) {
            return Lies::Here(here);
        }
        #[cfg(feature = "sim")]
        if crate::sim::planted(crate::sim::Plant::ColdNotFound) {
            return Lies::Nowhere;
        }
        match self.cold.find(auction, state.shard.cold().count) {
            Some(number) => Lies::Cold(number),
            None if state.lost.auctions.contains_key(auction) => Lies::Lost,
            None => Lies::Nowhere,
        }
    }

    /// Reads the cold store on a blocking thread. A failure is an error, not "not found": another replica may succeed.
    async fn record<T: Send + 'static>(
        &self,
        what: &'static str,
        read: impl FnOnce(&super::ColdStore) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ReadError> {
        let store = self.cold.clone();
        met(what);
        blocking(move || read(&store))
            .await
            .map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => ReadError::Damaged,
                _ => ReadError::Unavailable,
            })
    }

    /// Loads a whole cold auction.
    pub(crate) async fn settled(&self, number: u64) -> Result<Arc<Settled>, ReadError> {
        self.record("whole", move |store| store.load(number)).await
    }

    /// Returns the order of a sold auction. `None` if the auction is unsold or unknown.
    pub(crate) async fn order(&self, auction: &AuctionId) -> Result<Option<Arc<Order>>, ReadError> {
        let here = |state: &State| {
            let begun = state.orders.get(auction).cloned();
            let known = begun.or_else(|| state.shard.sale(auction).map(|sale| Arc::new(Order::of(sale))));
            known.map(Some).or_else(|| state.shard.is_here(auction).then_some(None))
        };
        match self.look(auction, here) {
            Lies::Here(order) => Ok(order),
            Lies::Lost => Err(ReadError::Lost),
            Lies::Nowhere => Ok(None),
            Lies::Cold(number) => {
                let sale = self.settled(number).await?.sale();
                Ok(sale.map(|sale| Arc::new(Order::of(sale))))
            }
        }
    }

    /// Returns the verdict for a command on a cold or lost auction. It is final, so any replica can respond.
    pub(crate) async fn cold_verdict(&self, command: &Command) -> Result<Option<Verdict>, ReadError> {
        // Every bid passes through here, so do the cheap hash lookup first.
        let here = |state: &State| state.shard.is_here(&command.auction).then_some(());
        let number = match self.look(&command.auction, here) {
            Lies::Here(()) | Lies::Nowhere => return Ok(None),
            Lies::Lost => return Ok(Some(lost(self.state.read().shard.top()))),
            Lies::Cold(number) => number,
        };
        let settled = self.settled(number).await?;
        #[cfg(feature = "sim")]
        crate::sim::met_cold("command");
        #[cfg(feature = "sim")]
        if crate::sim::planted(crate::sim::Plant::ColdForgetsIds) {
            let nameless = Command {
                id: None,
                ..command.clone()
            };
            return Ok(Some(settled.answer(&nameless, self.state.read().shard.top())));
        }
        Ok(Some(settled.answer(command, self.state.read().shard.top())))
    }

    /// Returns an auction's view, and whether the auction is in memory and so may still get events.
    pub(crate) async fn view(&self, auction: &AuctionId) -> Result<Option<(AuctionView, bool)>, ReadError> {
        let here = |state: &State| Some(state.with_cuts(state.shard.view(auction)?));
        match self.look(auction, here) {
            Lies::Here(view) => Ok(Some((view, true))),
            Lies::Lost => Err(ReadError::Lost),
            Lies::Nowhere => Ok(None),
            Lies::Cold(number) => Ok(Some((self.cold_view(number).await?, false))),
        }
    }

    /// Returns the view of an auction that has settled on this replica. It is final, so it needs no consistent read.
    pub(crate) async fn past(&self, auction: &AuctionId) -> Option<AuctionView> {
        let here = |state: &State| Some(state.with_cuts(state.shard.past(auction)?));
        match self.look(auction, here) {
            Lies::Here(view) => Some(view),
            // If the read fails here, another replica may have the record.
            Lies::Cold(number) => self.cold_view(number).await.ok(),
            Lies::Lost | Lies::Nowhere => None,
        }
    }

    async fn cold_view(&self, number: u64) -> Result<AuctionView, ReadError> {
        let view = self.record("view", move |store| store.view(number)).await?;
        Ok(self.state.read().with_cuts(view))
    }

    /// Returns up to `limit` of an auction's events after version `after`, from memory or the cold store.
    pub(crate) async fn events(
        &self,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Option<Vec<Arc<Event>>>, ReadError> {
        let here = |state: &State| state.shard.events(auction, after, limit).map(<[_]>::to_vec);
        match self.look(auction, here) {
            Lies::Here(events) => Ok(Some(events)),
            Lies::Lost => Err(ReadError::Lost),
            Lies::Nowhere => Ok(None),
            Lies::Cold(number) => self
                .record("events", move |store| store.events(number, after, limit))
                .await
                .map(Some),
        }
    }

    /// Returns up to `many` ids of closed auctions after `after`, sorted, including cold ones. Does no disk I/O.
    pub(crate) fn over(&self, after: Option<&AuctionId>, many: usize) -> Vec<AuctionId> {
        let (mut ids, count) = {
            let state = self.state.read();
            (state.shard.over(after, many), state.shard.cold().count)
        };
        let cold = self.cold.ids(after, many, count);
        ids.extend(cold.into_iter().map(|(id, _)| id));
        ids.sort_unstable();
        ids.truncate(many);
        ids
    }

    /// The record numbers of the cold auctions that must be paged in before `payload` is applied.
    pub(crate) fn named(&self, state: &State, payload: &Payload) -> Vec<u64> {
        let shard = &state.shard;
        match payload {
            Payload::Entry { entry, .. } => {
                self.away(shard, entry.commands.iter().map(|stamped| &stamped.command.auction))
            }
            // An existing order already has everything that it needs from its auction.
            Payload::Order(ask) if state.orders.get(&ask.auction).is_some() => Vec::new(),
            Payload::Order(ask) => self.away(shard, std::iter::once(&ask.auction)),
            _ => Vec::new(),
        }
    }

    fn away<'a>(&self, shard: &Shard, wanted: impl Iterator<Item = &'a AuctionId>) -> Vec<u64> {
        let count = shard.cold().count;
        if count == 0 {
            return Vec::new();
        }
        let away = wanted.filter(|auction| !shard.is_here(auction));
        let mut numbers: Vec<u64> = away.filter_map(|auction| self.cold.find(auction, count)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }
}
