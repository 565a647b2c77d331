//! User accounts: guests, profiles, handles, linked identities, data export and the per-user auction index.

pub(crate) mod auction_index;
pub(crate) mod export;
pub(crate) mod guest;
pub(crate) mod handles;
pub(crate) mod identities;
pub(crate) mod my_auctions;
pub(crate) mod name_cache;
pub(crate) mod profile;
