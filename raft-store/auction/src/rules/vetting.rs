//! Vetting: what a lot demands of its bidders, checked against the standing that their tokens carry.
//!
//! The edge copies the standing from the token into the actor's `Rights`, and the operator's limit into the terms when
//! the lot is listed. The shard therefore decides a bid from the command and the auction alone.
//!
//! Vetting only rejects commands, so it changes no event and is not part of the committed terms. Nodes below cluster
//! version 6 would ignore it, and the edge lists no vetted lot until then.

use crate::{Money, Reason};

/// What is known about a bidder, as bits of `Rights`. No role shares them.
pub mod standing {
    /// Has saved a shipping address.
    pub const HAS_ADDRESS: u16 = 1 << 7;
    /// Has saved a card.
    pub const HAS_CARD: u16 = 1 << 8;
    /// Has paid enough orders to be exempt from the limit for new bidders.
    pub const ESTABLISHED: u16 = 1 << 9;
    /// Has too many strikes for unpaid wins.
    pub const SUSPENDED: u16 = 1 << 10;
    /// Has unpaid wins that use up the limit for new bidders.
    pub const AT_LIMIT: u16 = 1 << 11;
}

/// A lot's requirements. A suspended bidder meets none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Vetting {
    /// Bidders need a saved address.
    pub needs_address: bool,
    /// Bidders need a saved card.
    pub needs_card: bool,
    /// The highest bid of a bidder who is neither established nor approved by the seller.
    pub new_bidder_limit: Option<Money>,
}

impl Vetting {
    /// Checks that a bidder with these `standing` bits may bid at all.
    ///
    /// # Errors
    /// The first requirement that the bidder does not meet.
    pub fn check_bidder(self, bits: u16) -> Result<(), Reason> {
        if bits & standing::SUSPENDED != 0 {
            Err(Reason::Suspended)
        } else if self.needs_address && bits & standing::HAS_ADDRESS == 0 {
            Err(Reason::NeedsAddress)
        } else if self.needs_card && bits & standing::HAS_CARD == 0 {
            Err(Reason::NeedsCard)
        } else {
            Ok(())
        }
    }

    /// Whether the limit for new bidders lets a bidder with these `standing` bits commit to `amount`.
    #[must_use]
    pub fn allows_amount(self, bits: u16, amount: Money) -> bool {
        let has_room = bits & standing::AT_LIMIT == 0;
        bits & standing::ESTABLISHED != 0 || self.new_bidder_limit.is_none_or(|limit| has_room && amount <= limit)
    }
}
