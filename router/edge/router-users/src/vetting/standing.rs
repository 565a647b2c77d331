//! A bidder's standing, which is read when an access token is issued and travels in it.

use auction::{Id, standing};
use commerce_core::{bidders::history::BidderHistory, context::Context, guest_owner::party_ids, wallet::Wallet};
use commerce_types::error::Error;
use router_core::{options::Options, util::ids::is_registered};
use std::time::Duration;

/// A user's own id, and those of the guests that they have claimed.
#[erased::boxed]
pub async fn own_ids(cx: &Context, user: &Id) -> Result<Vec<Id>, Error> {
    if is_registered(user) {
        party_ids(cx, user).await
    } else {
        Ok(vec![user.clone()])
    }
}

/// A user's paid orders and strikes.
#[erased::boxed]
pub async fn history(cx: &Context, user: &Id) -> Result<BidderHistory, Error> {
    BidderHistory::of(cx, &own_ids(cx, user).await?).await
}

/// The `auction::standing` bits for a user's next token.
///
/// Signing in must not depend on them, so a read that fails or is slow sets no bit. The token's holder then counts as
/// a new bidder with an empty wallet until the next refresh.
#[erased::boxed]
pub async fn for_token(options: &Options, cx: &Context, user: &Id) -> u16 {
    if !cx.has_outbox() {
        return 0;
    }
    let bit = |is_set: bool, bit: u16| if is_set { bit } else { 0 };
    let readiness = async {
        let wallet = Wallet::of(cx, user).await?;
        let has_card = wallet.charge_source().is_some();
        Ok(bit(wallet.address.is_some(), standing::HAS_ADDRESS) | bit(has_card, standing::HAS_CARD))
    };
    let record = async {
        let (policy, history) = (&options.bidders, history(cx, user).await?);
        let is_suspended = history.is_stopped() || history.suspended_until_ms(policy.suspension_strikes).is_some();
        let is_established = history.is_established(user, policy.paid_orders);
        Ok(bit(is_established, standing::ESTABLISHED) | bit(is_suspended, standing::SUSPENDED))
    };
    let (readiness, record) = tokio::join!(or_none(options, user, readiness), or_none(options, user, record));
    readiness | record
}

async fn or_none(options: &Options, user: &Id, read: impl Future<Output = Result<u16, Error>>) -> u16 {
    let result = tokio::time::timeout(Duration::from_millis(options.node_timeout_ms), read).await;
    result.unwrap_or(Err(Error::Timeout)).unwrap_or_else(|error| {
        tracing::warn!(%user, %error, "cannot read a bidder's standing; issuing the token without it");
        0
    })
}
