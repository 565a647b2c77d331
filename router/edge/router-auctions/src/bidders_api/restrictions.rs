//! Overrides the standing in the tokens of bidders with a failed charge, a removed card or too many unpaid wins.

use super::BiddersState;
use auction::standing;
use commerce_core::bidders::restrictions::{self, Restriction};
use router_auth::StandingOverride;
use router_core::util::polling::next_poll;
use std::{sync::Weak, time::Duration};

fn override_of(restriction: &Restriction) -> StandingOverride {
    let bit = |is_set: bool, bit: u16| if is_set { bit } else { 0 };
    StandingOverride {
        added: bit(restriction.has_failed_charge, standing::SUSPENDED)
            | bit(restriction.is_at_limit, standing::AT_LIMIT),
        removed: bit(restriction.lacks_card, standing::HAS_CARD),
    }
}

/// Copies the restrictions to this edge until it is dropped. After a failed read it keeps those that it has.
#[erased::boxed]
pub async fn poll(state: Weak<BiddersState>, interval: Duration) {
    while let Some(state) = next_poll(&state, interval).await {
        match restrictions::list(&state.auctions.commerce).await {
            Ok(entries) => {
                let overrides = entries.iter().map(|entry| (entry.bidder.clone(), override_of(entry)));
                state.tokens.set_standing_overrides(overrides.collect());
            }
            Err(error) => tracing::debug!(%error, "cannot read the restricted bidders"),
        }
    }
}
