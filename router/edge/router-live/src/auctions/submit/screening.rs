//! Refuses the bids of users to whose address a lot does not ship.
//!
//! Such a bid is still sent, without the right to bid. Its shard then gives a retry its first verdict, and rejects a
//! new bid with `auth`, which the edge reports as `no_shipping`.

use auction::{Actor, Reason, Rights, Verdict};
use router_core::http::problem::{EdgeCode, Problem};

/// Whether a bid has kept the right to bid.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Screening {
    Passed,
    Refused,
}

impl Screening {
    /// Takes the right to bid from a bidder whose destination is not allowed.
    pub fn apply(is_allowed: bool, bidder: &mut Actor) -> Screening {
        if is_allowed || !bidder.rights.has(Rights::BIDDER) {
            return Screening::Passed;
        }
        bidder.rights.0 &= !Rights::BIDDER.0;
        Screening::Refused
    }

    /// Gives a refused bid's rejection its cause.
    pub fn explain(self, outcome: Result<Verdict, Problem>) -> Result<Verdict, Problem> {
        match outcome {
            Ok(verdict) if self == Screening::Refused && verdict.outcome == Err(Reason::Auth) => {
                Err(Problem::edge(EdgeCode::NoShipping))
            }
            other => other,
        }
    }
}
