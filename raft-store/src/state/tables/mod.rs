//! A replica's accounts, and its orders of cluster versions 4 and 5. Each is an overlay in memory over a block tree.
//!
//! The tables have no `get`. A read either goes through to the tree or fails, so a paged-out entry cannot pass for an
//! absent one. A clone is a point-in-time copy, which can be read without the state lock.

mod accounts;
mod lazy_index;
mod orders;
mod paged_map;
mod pins;

pub(crate) use accounts::{ACCOUNTS, PagedAccounts, SELLERS, SUBSCRIBERS, rederive};
pub(crate) use lazy_index::{AccountIndex, IndexRead};
pub(crate) use orders::{ORDERS, PagedOrders};
pub(crate) use paged_map::PinnedEntry;
pub(crate) use pins::{KeyPin, Pins};

#[cfg(test)]
mod tests;
