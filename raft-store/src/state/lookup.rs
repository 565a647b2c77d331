//! A replica's auction lookups, which fall back from memory (`auction::Shard`) to the cold store.
//!
//! Disk reads do not hold the state lock. This is safe because a record below the state's cold count is immutable and
//! stays for the lifetime of the replica, and a finalized auction never changes.

use crate::{
    error::ReadError,
    metrics,
    state::{ReplicatedState, machine::AppliedReplica},
    storage::{
        cold::{ColdStore, LookupPin},
        run_blocking,
    },
    types::Payload,
};
use auction::{
    AuctionId, AuctionView, Command, Event, FinalizedAuction, Id, Money, Phase, Reason, Shard, ShardTime, Verdict,
};
use marketplace::order::Order;
use std::{io, sync::Arc};

/// An auction's location.
pub(crate) enum AuctionLocation<T> {
    /// In memory. Holds the value that the caller read from it.
    Memory(T),
    /// In the cold store, under this record number.
    Cold(u64),
    /// Its cold record was unreadable and was dropped by an unsafe recovery.
    Lost,
    /// The auction does not exist.
    Absent,
}

/// The verdict for any command on a lost auction. Its history is unknown, and it cannot be created again.
fn lost_verdict(at: ShardTime) -> Verdict {
    Verdict {
        outcome: Err(Reason::Lost),
        seq: 0,
        price: 0,
        min_next_bid: 0,
        leader: None,
        phase: Phase::Draft,
        shard_time: at,
        ends_at: None,
        hash: [0; 32],
        duplicate: false,
    }
}

/// Counts a cold store read.
fn count_cold_read(kind: &'static str) {
    metrics::cold_read();
    #[cfg(feature = "sim")]
    crate::testing::count_cold_access(kind);
    #[cfg(not(feature = "sim"))]
    let _ = kind;
}

impl AppliedReplica {
    /// Locates an auction in memory or in the cold store. The cold count is read under the same lock as the memory, so
    /// a page-out cannot come between.
    pub(crate) async fn locate<T>(
        &self,
        auction: &AuctionId,
        in_memory: impl FnOnce(&ReplicatedState) -> Option<T>,
    ) -> Result<AuctionLocation<T>, ReadError> {
        let (cold_count, is_lost) = {
            let state = self.state.read();
            if let Some(in_memory) = in_memory(&state) {
                return Ok(AuctionLocation::Memory(in_memory));
            }
            (
                state.shard.cold().count,
                state.lost_auctions.auctions.contains_key(auction),
            )
        };
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::ColdNotFound) {
            return Ok(AuctionLocation::Absent);
        }
        Ok(match self.find_cold(auction, cold_count).await? {
            Some(number) => AuctionLocation::Cold(number),
            None if is_lost => AuctionLocation::Lost,
            None => AuctionLocation::Absent,
        })
    }

    /// An auction's record number, among the first `below`. Only a cache miss goes to a blocking thread.
    pub(crate) async fn find_cold(&self, auction: &AuctionId, below: u64) -> Result<Option<u64>, ReadError> {
        if let Ok(number) = self.cold.find_cached(auction, below) {
            return Ok(number);
        }
        let auction = auction.clone();
        self.with_cold(move |store| store.find(&auction, below)).await
    }

    /// Looks up the auctions that `cold_dependencies` could not. It can while the pins exist.
    pub(crate) async fn pin_lookups(&self, auctions: Vec<AuctionId>) -> io::Result<Vec<LookupPin>> {
        let store = self.cold.clone();
        run_blocking(move || pin_lookups(&store, &auctions)).await
    }

    /// Like `with_cold`, and counts the read of a record.
    async fn read_cold<T: Send + 'static>(
        &self,
        kind: &'static str,
        read: impl FnOnce(&ColdStore) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ReadError> {
        count_cold_read(kind);
        self.with_cold(read).await
    }

    /// Reads the cold store on a blocking thread. A failure is an error, not "not found": another replica may succeed.
    pub(crate) async fn with_cold<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ColdStore) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ReadError> {
        let store = self.cold.clone();
        run_blocking(move || read(&store))
            .await
            .map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => ReadError::Corrupt,
                _ => ReadError::Unavailable,
            })
    }

    /// Loads a whole cold auction.
    pub(crate) async fn load_cold(&self, number: u64) -> Result<Arc<FinalizedAuction>, ReadError> {
        self.read_cold("whole", move |store| store.load(number)).await
    }

    /// Returns the order of a sold auction. `None` if the auction is unsold or unknown.
    pub(crate) async fn order(&self, auction: &AuctionId) -> Result<Option<Arc<Order>>, ReadError> {
        if let Some(stored) = self.stored_order(auction).await? {
            return Ok(Some(stored));
        }
        let in_memory = |state: &ReplicatedState| {
            let known = state.shard.sale(auction).map(|sale| Arc::new(Order::from_sale(sale)));
            known
                .map(Some)
                .or_else(|| state.shard.is_in_memory(auction).then_some(None))
        };
        match self.locate(auction, in_memory).await? {
            AuctionLocation::Memory(order) => Ok(order),
            AuctionLocation::Lost => Err(ReadError::Lost),
            AuctionLocation::Absent => Ok(None),
            AuctionLocation::Cold(number) => {
                let sale = self.load_cold(number).await?.sale();
                Ok(sale.map(|sale| Arc::new(Order::from_sale(sale))))
            }
        }
    }

    /// Whether a command for an auction must pass `cold_verdict`, because the auction may be cold or lost.
    pub(crate) fn needs_lookup(&self, auction: &AuctionId) -> bool {
        let state = self.state.read();
        !state.shard.is_in_memory(auction)
            && (state.shard.cold().count > 0 || state.lost_auctions.auctions.contains_key(auction))
    }

    /// Returns the verdict for a command on a cold or lost auction. It is final, so any replica can respond.
    pub(crate) async fn cold_verdict(&self, command: &Command) -> Result<Option<Verdict>, ReadError> {
        let in_memory = |state: &ReplicatedState| state.shard.is_in_memory(&command.auction).then_some(());
        let number = match self.locate(&command.auction, in_memory).await? {
            AuctionLocation::Memory(()) | AuctionLocation::Absent => return Ok(None),
            AuctionLocation::Lost => return Ok(Some(lost_verdict(self.state.read().shard.time()))),
            AuctionLocation::Cold(number) => number,
        };
        let finalized = self.load_cold(number).await?;
        #[cfg(feature = "sim")]
        crate::testing::count_cold_access("command");
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::ColdIgnoresIds) {
            let without_id = Command {
                id: None,
                ..command.clone()
            };
            return Ok(Some(finalized.verdict_for(&without_id, self.state.read().shard.time())));
        }
        Ok(Some(finalized.verdict_for(command, self.state.read().shard.time())))
    }

    /// Returns an auction's view, and whether the auction is in memory and so may still get events.
    pub(crate) async fn view(&self, auction: &AuctionId) -> Result<Option<(AuctionView, bool)>, ReadError> {
        let in_memory = |state: &ReplicatedState| Some(state.with_history_gaps(state.shard.view(auction)?));
        match self.locate(auction, in_memory).await? {
            AuctionLocation::Memory(view) => Ok(Some((view, true))),
            AuctionLocation::Lost => Err(ReadError::Lost),
            AuctionLocation::Absent => Ok(None),
            AuctionLocation::Cold(number) => Ok(Some((self.cold_view(number).await?, false))),
        }
    }

    /// Returns the view of an auction that is finalized on this replica. It is final, so it needs no consistent read.
    pub(crate) async fn final_view(&self, auction: &AuctionId) -> Option<AuctionView> {
        // A live auction counts as found, so that reading it needs no lookup.
        let in_memory = |state: &ReplicatedState| {
            let view = state
                .shard
                .finalized_view(auction)
                .map(|view| state.with_history_gaps(view));
            state.shard.is_in_memory(auction).then_some(view)
        };
        match self.locate(auction, in_memory).await.ok()? {
            AuctionLocation::Memory(view) => view,
            // If the read fails here, another replica may have the record.
            AuctionLocation::Cold(number) => self.cold_view(number).await.ok(),
            AuctionLocation::Lost | AuctionLocation::Absent => None,
        }
    }

    /// The reserve of a cold auction that was cancelled, which no view reveals. `None` unless `user` is its seller.
    pub(crate) async fn cold_reserve(&self, auction: &AuctionId, user: &Id) -> Result<Option<Money>, ReadError> {
        let in_memory = |state: &ReplicatedState| state.shard.is_in_memory(auction).then_some(());
        let AuctionLocation::Cold(number) = self.locate(auction, in_memory).await? else {
            return Ok(None);
        };
        let view = self.cold_view(number).await?;
        let is_hidden = view.reserve_met.is_some() && view.definition.terms.reserve.is_none();
        if !is_hidden || view.definition.seller != *user {
            return Ok(None);
        }
        Ok(self.load_cold(number).await?.reserve_for(user))
    }

    async fn cold_view(&self, number: u64) -> Result<AuctionView, ReadError> {
        let view = self.read_cold("view", move |store| store.view(number)).await?;
        Ok(self.state.read().with_history_gaps(view))
    }

    /// Returns up to `limit` of an auction's events after version `after`, from memory or the cold store.
    pub(crate) async fn events(
        &self,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Option<Vec<Arc<Event>>>, ReadError> {
        let in_memory = |state: &ReplicatedState| state.shard.events(auction, after, limit).map(<[_]>::to_vec);
        match self.locate(auction, in_memory).await? {
            AuctionLocation::Memory(events) => Ok(Some(events)),
            AuctionLocation::Lost => Err(ReadError::Lost),
            AuctionLocation::Absent => Ok(None),
            AuctionLocation::Cold(number) => self
                .read_cold("events", move |store| store.events(number, after, limit))
                .await
                .map(Some),
        }
    }

    /// Returns up to `limit` ids of closed auctions after `after`, sorted, including cold ones.
    pub(crate) async fn closed_ids(
        &self,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, ReadError> {
        let (mut ids, count) = {
            let state = self.state.read();
            (
                state.shard.closed_ids_of(seller, after, limit),
                state.shard.cold().count,
            )
        };
        if count > 0 {
            let seller = seller.cloned();
            let after = after.cloned();
            let list = move |store: &ColdStore| match seller {
                Some(seller) => store.ids_of_seller(&seller, after.as_ref(), limit, count),
                None => Ok(store
                    .ids(after.as_ref(), limit, count)?
                    .into_iter()
                    .map(|(id, _)| id)
                    .collect()),
            };
            ids.extend(self.with_cold(list).await?);
        }
        ids.sort_unstable();
        // A cold auction that is paged in is listed twice.
        ids.dedup();
        ids.truncate(limit);
        Ok(ids)
    }
}

fn pin_lookups(cold: &ColdStore, auctions: &[AuctionId]) -> io::Result<Vec<LookupPin>> {
    let pin = |auction: &AuctionId| {
        let pin = cold.pin(auction);
        cold.find(auction, u64::MAX).map(|_| pin)
    };
    auctions.iter().map(pin).collect()
}

/// Like `cold_dependencies`, for a state that no replica shares. Blocks.
pub(crate) fn read_cold_dependencies(
    cold: &ColdStore,
    state: &ReplicatedState,
    payload: &Payload,
) -> io::Result<Vec<u64>> {
    let mut pins = Vec::new();
    loop {
        match cold_dependencies(cold, state, payload) {
            Ok(numbers) => return Ok(numbers),
            Err(auctions) => pins.extend(pin_lookups(cold, &auctions)?),
        }
    }
}

/// The record numbers of the cold auctions that must be paged in before `payload` is applied. Does no I/O, and
/// fails with the auctions whose lookup needs some.
pub(crate) fn cold_dependencies(
    cold: &ColdStore,
    state: &ReplicatedState,
    payload: &Payload,
) -> Result<Vec<u64>, Vec<AuctionId>> {
    let shard = &state.shard;
    match payload {
        Payload::Entry { entry, .. } => cold_numbers(
            cold,
            shard,
            entry.commands.iter().map(|stamped| &stamped.command.auction),
        ),
        // An existing order already has everything that it needs from its auction.
        Payload::Order(command) if state.orders.is_known_to_exist(&command.auction) => Ok(Vec::new()),
        Payload::Order(command) => cold_numbers(cold, shard, std::iter::once(&command.auction)),
        _ => Ok(Vec::new()),
    }
}

fn cold_numbers<'a>(
    cold: &ColdStore,
    shard: &Shard,
    auctions: impl Iterator<Item = &'a AuctionId>,
) -> Result<Vec<u64>, Vec<AuctionId>> {
    let count = shard.cold().count;
    if count == 0 {
        return Ok(Vec::new());
    }
    let mut numbers = Vec::new();
    let mut uncached = Vec::new();
    for auction in auctions.filter(|auction| !shard.is_in_memory(auction)) {
        match cold.find_cached(auction, count) {
            Ok(number) => numbers.extend(number),
            Err(_) => uncached.push(auction.clone()),
        }
    }
    numbers.sort_unstable();
    numbers.dedup();
    if uncached.is_empty() {
        Ok(numbers)
    } else {
        Err(uncached)
    }
}
