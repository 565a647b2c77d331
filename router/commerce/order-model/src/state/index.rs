//! The positions of an order's parts. Each has its own type, so that one cannot be used in another's list.

use serde::{Deserialize, Serialize};

macro_rules! index_types {
    ($($name:ident: $part:literal),+) => {$(
        #[doc = concat!("The position of a ", $part, " in its order.")]
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub usize);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }
    )+};
}

index_types!(LineIndex: "line", ParcelIndex: "parcel", PaymentIndex: "payment", TransferIndex: "transfer");

/// Lets `$index` index a `Vec<$part>`.
macro_rules! indexed_by {
    ($part:ty, $index:ty) => {
        impl std::ops::Index<$index> for Vec<$part> {
            type Output = $part;

            fn index(&self, at: $index) -> &$part {
                &self[at.0]
            }
        }

        impl std::ops::IndexMut<$index> for Vec<$part> {
            fn index_mut(&mut self, at: $index) -> &mut $part {
                &mut self[at.0]
            }
        }
    };
}

pub(super) use indexed_by;
