//! Bids, orders, exports and the archive.

pub(crate) mod archive;
pub(crate) mod bad_input;
pub(crate) mod export_verification;
pub(crate) mod guest_claims;
pub(crate) mod orders;
pub(crate) mod shows;
pub(crate) mod upstream;
