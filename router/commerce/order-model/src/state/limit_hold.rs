//! Why an unpaid line is not charged: the charge would exceed an exposure limit.

use serde::{Deserialize, Serialize};

/// One side of a sale. A user has separate limits as a seller and as a buyer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Party {
    /// The seller.
    Seller,
    /// The buyer.
    Buyer,
}

impl Party {
    /// Its name in the API and in record names.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Party::Seller => "seller",
            Party::Buyer => "buyer",
        }
    }
}

/// A charge that was withdrawn before it reached the provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitHold {
    /// Whose limit it would exceed.
    pub party: Party,
    /// It was for the saved card, so it is repeated without asking the buyer.
    pub is_automatic: bool,
}
