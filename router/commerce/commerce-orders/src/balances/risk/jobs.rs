//! The jobs that follow a change of an exposure. `buyers` and `reviews` run them.

use super::book::ExposureKey;
use commerce_core::{bidders::history::OrderKey, jobs::Job};
use order_model::{LineIndex, Order, Party};
use serde::{Deserialize, Serialize};

const QUEUE: &str = "exposures";

/// Resumes the charges that fit a user's limit, and updates their entry in the staff's list.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReviewExposure {
    pub(crate) exposure: ExposureKey,
    /// The recurring job has its own key, so that scheduling it cannot postpone a run that is due now.
    pub(crate) is_recurring: bool,
}

impl ReviewExposure {
    pub(crate) fn once(key: &ExposureKey) -> ReviewExposure {
        ReviewExposure {
            exposure: key.clone(),
            is_recurring: false,
        }
    }

    pub(crate) fn recurring(key: &ExposureKey) -> ReviewExposure {
        ReviewExposure {
            exposure: key.clone(),
            is_recurring: true,
        }
    }
}

impl Job for ReviewExposure {
    const TYPE: &'static str = "exposure.review";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.exposure.book_name(), self.is_recurring)
    }
}

/// Makes a buyer's exposure agree with one order. It reads the order, so it may run late, twice or out of order.
#[derive(Clone, Serialize, Deserialize)]
pub struct SyncBuyerClaim {
    /// The buyer's exposure.
    pub exposure: ExposureKey,
    /// The order.
    pub order: OrderKey,
}

impl SyncBuyerClaim {
    /// An order counts for the buyer of its first line, who is the same person as those of the others.
    #[must_use]
    pub fn of(order: &Order) -> SyncBuyerClaim {
        SyncBuyerClaim {
            exposure: ExposureKey::new(&order.lines[LineIndex(0)].buyer, Party::Buyer, order.currency),
            order: OrderKey {
                seller: order.seller.clone(),
                order: order.id,
            },
        }
    }
}

impl Job for SyncBuyerClaim {
    const TYPE: &'static str = "exposure.sync_buyer";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.order.seller, self.order.order)
    }
}
