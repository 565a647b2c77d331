//! The latest known state of each auction, shared by all clients so that they can choose plausible bids.

use anyhow::{Result, ensure};
use client::{
    Api, SeededRng,
    wire::{Auction, Event},
};
use judge::history::Completion;
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

#[derive(Clone, Default)]
struct KnownState {
    shard: u32,
    seq: u64,
    price: u64,
    leader: Option<String>,
    closed: bool,
}

/// The auctions of a run. Each keeps the highest version that any client has observed.
pub(crate) struct SharedAuctions {
    /// The auctions that clients use now. The first is the hot one.
    slots: Mutex<Vec<String>>,
    known: Mutex<BTreeMap<String, KnownState>>,
    min_inc: u64,
}

impl SharedAuctions {
    pub(crate) fn new(min_inc: u64) -> SharedAuctions {
        SharedAuctions {
            slots: Mutex::default(),
            known: Mutex::default(),
            min_inc,
        }
    }

    /// Puts a new auction into the next slot, or into that of a closed one.
    pub(crate) fn put(&self, slot: usize, auction: Auction) {
        let known = KnownState {
            shard: auction.shard,
            price: auction.price,
            ..KnownState::default()
        };
        self.known.lock().insert(auction.id.clone(), known);
        let mut slots = self.slots.lock();
        match slots.get_mut(slot) {
            Some(closed) => *closed = auction.id,
            None => slots.push(auction.id),
        }
    }

    /// Adds an auction that a restore has brought back. It gets a slot unless it has closed.
    pub(crate) fn inherit(&self, auction: &Auction) {
        let known = KnownState {
            shard: auction.shard,
            ..KnownState::default()
        };
        self.known.lock().insert(auction.id.clone(), known);
        self.observe_snapshot(auction);
        if !auction.is_closed() {
            self.slots.lock().push(auction.id.clone());
        }
    }

    pub(crate) fn slot_count(&self) -> usize {
        self.slots.lock().len()
    }

    /// Every auction so far.
    pub(crate) fn ids(&self) -> Vec<String> {
        self.known.lock().keys().cloned().collect()
    }

    /// The hot auction.
    pub(crate) fn hot(&self) -> String {
        self.slots.lock().first().cloned().unwrap_or_default()
    }

    pub(crate) fn hot_shard(&self) -> u32 {
        self.shard(&self.hot())
    }

    /// Shards that hold auctions of the run.
    pub(crate) fn shards(&self) -> BTreeSet<u32> {
        self.known.lock().values().map(|known| known.shard).collect()
    }

    pub(crate) fn shard(&self, a: &str) -> u32 {
        self.known.lock().get(a).map_or(0, |known| known.shard)
    }

    fn is_closed(&self, a: &str) -> bool {
        self.known.lock().get(a).is_some_and(|known| known.closed)
    }

    pub(crate) fn closed_slots(&self) -> Vec<usize> {
        let slots = self.slots.lock();
        (0..slots.len()).filter(|slot| self.is_closed(&slots[*slot])).collect()
    }

    /// Picks the hot auction with probability `hot_percent`, and occasionally a closed one to exercise rejections.
    pub(crate) fn pick(&self, rng: &mut SeededRng, hot_percent: u64) -> Option<String> {
        let slots = self.slots.lock();
        let open: Vec<&String> = slots.iter().filter(|a| !self.is_closed(a)).collect();
        if rng.chance(3) || open.is_empty() {
            return rng.pick(&slots).cloned();
        }
        match open.first() {
            Some(hot) if **hot == slots[0] && rng.chance(hot_percent) => Some((*hot).clone()),
            _ => rng.pick(&open).map(|a| (*a).clone()),
        }
    }

    /// The minimum next bid, according to the latest known state.
    pub(crate) fn min_bid(&self, a: &str) -> u64 {
        let known = self.known.lock().get(a).cloned().unwrap_or_default();
        if known.leader.is_some() {
            known.price + self.min_inc
        } else {
            known.price
        }
    }

    fn update_if_newer(&self, a: &str, seq: u64, change: impl FnOnce(&mut KnownState)) {
        if let Some(known) = self.known.lock().get_mut(a).filter(|known| known.seq < seq) {
            known.seq = seq;
            change(known);
        }
    }

    pub(crate) fn observe_snapshot(&self, auction: &Auction) {
        self.update_if_newer(&auction.id, auction.seq, |known| {
            (known.price, known.leader, known.closed) = (auction.price, auction.leader.clone(), auction.is_closed());
        });
    }

    pub(crate) fn observe_event(&self, a: &str, event: &Event) {
        self.update_if_newer(a, event.seq, |known| {
            (known.price, known.leader, known.closed) = (event.price, event.leader.clone(), event.ty == "close");
        });
    }

    pub(crate) fn observe_response(&self, a: &str, ret: &Completion) {
        self.update_if_newer(a, ret.seq.unwrap_or(0), |known| {
            known.price = ret.hi.unwrap_or(known.price);
            known.leader.clone_from(&ret.ldr);
            known.closed = ret.ph.as_deref() == Some("closed");
        });
    }

    /// Waits until every auction is closed.
    pub(crate) async fn wait_until_closed(&self, api: &Api, timeout: Duration) -> Result<()> {
        let until = Instant::now() + timeout;
        for a in self.ids() {
            while !api.auction(&a).await.is_ok_and(|auction| auction.is_closed()) {
                ensure!(Instant::now() < until, "{a} did not close in time");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }
}
