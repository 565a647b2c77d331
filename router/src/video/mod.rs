//! Signalling for live video: WHIP, WHEP, trickle ICE, ICE servers and stream keys.

pub(crate) mod encoder;
pub(crate) mod ice_servers;
pub(crate) mod ice_session;
pub(crate) mod stream_key;
pub(crate) mod whip_whep;

use crate::{
    account_store::AccountStore,
    auth::Tokens,
    http::problem::{EdgeCode, Problem},
    options::Options,
    ports::Streams,
    rate_limits::RateLimits,
    room::Rooms,
    routing::ShardRouter,
    util::ids::is_registered,
};
use auction::{Id, Reason, Rights};
use marketplace::account;
use std::{sync::Arc, time::Duration};
use tokio::time;

/// How long a publisher waits for the account check.
const ACCOUNT_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// State of the signalling endpoints.
pub(crate) struct VideoState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) accounts: Arc<AccountStore>,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) streams: Arc<dyn Streams>,
}

impl VideoState {
    /// Rejects a seller who was banned or lost the seller role. Needed because a stream key outlives access tokens.
    /// Fails open if the account is unreachable, so that an outage does not stop a broadcast.
    async fn check_seller_account(&self, seller: &Id) -> Result<(), Problem> {
        if !is_registered(seller) {
            return Ok(());
        }
        let account = time::timeout(
            ACCOUNT_CHECK_TIMEOUT,
            self.accounts.command(seller, account::AccountOp::Read),
        )
        .await;
        match account {
            Ok(Ok(account)) if account.ban_reason.is_some() => Err(Problem::edge(EdgeCode::Blocked)),
            Ok(Ok(account)) if !account.rights.has(Rights::SELLER) => Err(Problem::reason(Reason::Auth)),
            _ => Ok(()),
        }
    }
}
