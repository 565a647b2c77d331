//! A bidder's standing, which is read when an access token is issued and travels in it.

use auction::{Id, standing};
use commerce_core::{bidders::history::BidderHistory, context::Context, guest_owner::own_ids, site, wallet::Wallet};
use commerce_types::{error::Error, shipping::Destination};
use router_core::options::Options;
use std::time::Duration;

/// A user's paid orders and strikes.
#[erased::boxed]
pub async fn history(cx: &Context, user: &Id) -> Result<BidderHistory, Error> {
    BidderHistory::of(cx, &own_ids(cx, user).await?).await
}

/// What a token says about its holder as a bidder.
#[derive(Default)]
pub struct TokenStanding {
    /// The `auction::standing` bits.
    pub bits: u16,
    /// The saved address's destination, on a site that ships by destination.
    pub ships_to: Option<Destination>,
}

/// The standing for a user's next token.
///
/// Signing in must not depend on it, so a read that fails or is slow sets no bit. The token's holder then counts as
/// a new bidder with an empty wallet until the next refresh.
#[erased::boxed]
pub async fn for_token(options: &Options, cx: &Context, user: &Id) -> TokenStanding {
    let bit = |is_set: bool, bit: u16| if is_set { bit } else { 0 };
    let readiness = async {
        let wallet = Wallet::of(cx, user).await?;
        // A lot may still require a card on a site that has stopped saving them. The address is then enough.
        let saves_no_cards = cx.ports.payments.charges().is_some() && cx.ports.payments.saved_methods().is_none();
        let has_card = wallet.charge_source().is_some() || (saves_no_cards && wallet.address.is_some());
        Ok(TokenStanding {
            bits: bit(wallet.address.is_some(), standing::HAS_ADDRESS) | bit(has_card, standing::HAS_CARD),
            ships_to: wallet.destination().filter(|_| site::ships_by_destination(cx)),
        })
    };
    let record = async {
        let (policy, history) = (&options.bidders, history(cx, user).await?);
        let is_suspended = history.is_stopped() || history.suspended_until_ms(policy.suspension_strikes).is_some();
        let is_established = history.is_established(user, policy.paid_orders);
        Ok(bit(is_established, standing::ESTABLISHED) | bit(is_suspended, standing::SUSPENDED))
    };
    let (readiness, record) = tokio::join!(or_none(options, user, readiness), or_none(options, user, record));
    TokenStanding {
        bits: readiness.bits | record,
        ..readiness
    }
}

async fn or_none<T: Default>(options: &Options, user: &Id, read: impl Future<Output = Result<T, Error>>) -> T {
    let result = tokio::time::timeout(Duration::from_millis(options.node_timeout_ms), read).await;
    result.unwrap_or(Err(Error::Timeout)).unwrap_or_else(|error| {
        tracing::warn!(%user, %error, "cannot read a bidder's standing; issuing the token without it");
        T::default()
    })
}
