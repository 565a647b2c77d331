//! Queues a request for its seller before it has a slot of the node.

use super::Context;
use admission::{Busy, Class, Controller};
use auction::{AuctionId, Id};
use parking_lot::Mutex;
use std::collections::BTreeMap;

const KNOWN_SELLERS_MAX: usize = 16_384;

/// The sellers of recently queued orders, so that a retry costs no read. A stale entry only selects the wrong queue.
#[derive(Default)]
pub(super) struct KnownSellers(Mutex<BTreeMap<AuctionId, Id>>);

impl KnownSellers {
    fn get(&self, auction: &AuctionId) -> Option<Id> {
        self.0.lock().get(auction).cloned()
    }

    fn insert(&self, auction: AuctionId, seller: Id) {
        let mut sellers = self.0.lock();
        if sellers.len() >= KNOWN_SELLERS_MAX {
            sellers.clear();
        }
        sellers.insert(auction, seller);
    }
}

impl Context {
    /// Takes the current request's turn to write to the partition of an auction's seller, ahead of [`Context::call`].
    /// If the seller cannot be found, it takes none, and leaves the error to the request's handler.
    #[erased::boxed]
    pub async fn queue_early(&self, auction: &AuctionId, admission: &Controller) -> Result<(), Busy> {
        let seller = match self.known_sellers.get(auction) {
            Some(seller) => seller,
            None => {
                let _slot = admission.admit(Class::Order).await?;
                let Ok(Some(seller)) = self.ports.cluster.seller_of(auction).await else {
                    return Ok(());
                };
                self.known_sellers.insert(auction.clone(), seller.clone());
                seller
            }
        };
        self.writers
            .reserve(seller.as_str(), Class::Order, admission.has_crowd())
            .await
    }
}
