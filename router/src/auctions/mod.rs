//! Auctions: the submission of commands and bids, cached lists, and the HTTP endpoints built on them.

pub(crate) mod bidders;
pub(crate) mod commands;
pub(crate) mod dispatch;
pub(crate) mod lists;
pub(crate) mod new_id;
pub(crate) mod pre_bids;
pub(crate) mod queries;
mod show_rules;
pub(crate) mod standing;
pub(crate) mod submit;

use crate::{
    account_store::AccountStore,
    audit::AuditLog,
    options::Options,
    ports::{Admin, Chats},
    rate_limits::RateLimits,
    routing::ShardRouter,
};
use commerce::Commerce;
use lists::AuctionLists;
use std::sync::Arc;
use submit::CommandSubmitter;

/// State of the auction endpoints.
pub(crate) struct AuctionsState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) audit: AuditLog,
    pub(crate) accounts: Arc<AccountStore>,
    pub(crate) submitter: Arc<CommandSubmitter>,
    pub(crate) auction_lists: Arc<AuctionLists>,
    pub(crate) commerce: Arc<Commerce>,
    pub(crate) chats: Arc<dyn Chats>,
    /// Reports the replica's position for a local export.
    pub(crate) admin: Arc<dyn Admin>,
}
