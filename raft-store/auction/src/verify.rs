//! Verifies an exported auction without trusting the server that exported it.
//!
//! ```text
//!   head   fixed data (terms, seller, …)     must match the digest in the `open` event            (line, bound)
//!   lines  integrity                         each hash follows from the previous one and the line (line, chain)
//!          validity                          each event follows from the rules and earlier events (replay)
//!   head   claimed state (phase, price, …)   must match the final state of the replay             (head)
//! ```
//!
//! The replay uses the published values. It shares only the increment and deadline arithmetic with the server, which
//! the terms publish anyway. Verification stops at the first failed check and reports its code.
//!
//! Proxy maxima are committed to during the auction and revealed at the close, after which every price is recomputed
//! exactly. Until then, a bid that a proxy outbid may have produced any price up to one increment above it. The
//! verifier also cannot check bidder approvals, rejected or withheld bids, or events after the last line. An export
//! without a close is only a prefix of the history.

mod head;
mod line;
mod replay;

pub use line::Line;

use crate::{
    AuctionView, Maximum, Money, Phase, Terms,
    chain::{self, Hash},
};
use alloc::{format, string::String, vec::Vec};
#[cfg(test)]
pub(crate) use line::{cells, digest_of, opening};

/// The header of an export, which precedes its events.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Head {
    /// The auction's id.
    pub auction: String,
    /// Version of the definition.
    pub version: u32,
    /// The seller.
    pub seller: String,
    /// The title.
    pub title: String,
    /// The description.
    pub description: String,
    /// The published terms, including the reserve once it is revealed.
    pub terms: Terms,
    /// The rules version that it went live with.
    pub rules: u32,
    /// The proxy bids, once they are revealed.
    pub maxima: Vec<Maximum>,
    /// The claimed state.
    pub shown: Shown,
}

/// The auction state that an export's header claims.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[allow(missing_docs)] // the fields of `Auction` in docs/openapi.json, by the same names
pub struct Shown {
    pub phase: String,
    pub outcome: Option<String>,
    pub seq: u64,
    pub price: Money,
    pub least: Money,
    pub leader: Option<String>,
    pub bids: u64,
    pub reserve_met: Option<bool>,
    pub ends_at: Option<u64>,
    pub left_ms: Option<u64>,
    pub start_at_ms: Option<u64>,
    pub ct: u64,
    pub h: Hash,
}

impl From<&AuctionView> for Head {
    fn from(view: &AuctionView) -> Head {
        Head {
            auction: (&view.id).into(),
            version: view.version,
            seller: (&view.definition.seller).into(),
            title: view.definition.title.clone(),
            description: view.definition.description.clone(),
            terms: view.definition.terms.clone(),
            rules: view.rules,
            maxima: view.maxima.clone(),
            shown: Shown {
                phase: view.phase.word().into(),
                outcome: match view.phase {
                    Phase::Closed(outcome) => Some(outcome.word().into()),
                    _ => None,
                },
                seq: view.seq,
                price: view.price,
                least: view.least,
                leader: view.leader.as_ref().map(String::from),
                bids: view.bids,
                reserve_met: view.reserve_met,
                ends_at: view.ends_at.map(|stamp| stamp.0),
                left_ms: view.left_ms,
                start_at_ms: view.start_wall_ms,
                ct: view.ct.0,
                h: view.hash,
            },
        }
    }
}

/// What the export reveals about the reserve.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reserved {
    /// There is none.
    None,
    /// Only its commitment is known.
    Sealed,
    /// It was revealed, matches its commitment, and agrees with the outcome.
    Opened(Money),
}

/// The result of a successful verification.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// Events verified.
    pub events: u64,
    /// Bids among them.
    pub bids: u64,
    /// The visible price after the last event.
    pub price: Money,
    /// The winner, if it was sold.
    pub winner: Option<String>,
    /// `sold`, `unsold` or `cancelled`. `None` if the auction has not closed.
    pub outcome: Option<String>,
    /// Whether an `open` event commits to the terms. Without one (never live) they are unverified.
    pub bound: bool,
    /// The reserve.
    pub reserve: Reserved,
    /// Whether every amount that affected a price is revealed, so that all prices were recomputed exactly.
    pub exact: bool,
    /// The number of revealed proxy bids, each checked against its commitment and the resulting prices.
    pub maxima: usize,
    /// The hash of the last event: two exports that agree on it agree on everything.
    pub hash: Hash,
}

/// A verification error: the first check that failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broken {
    /// The event's number, or `None` for the header.
    pub seq: Option<u64>,
    /// The name of the check.
    pub code: &'static str,
    /// A description of the mismatch.
    pub what: String,
}

/// A failed check: its code and description.
type Fault = (&'static str, String);
type Check = Result<(), Fault>;

fn holds(holds: bool, code: &'static str, what: impl FnOnce() -> String) -> Check {
    if holds { Ok(()) } else { Err((code, what())) }
}

/// Verifies an export by replaying it.
///
/// # Errors
/// The first line that breaks the hash chain or a rule, or the first header field that the events contradict.
pub fn verify(head: &Head, lines: impl IntoIterator<Item = Line>) -> Result<Summary, Broken> {
    let of_head = |(code, what)| Broken { seq: None, code, what };
    if let Err(wrong) = head.terms.validate() {
        return Err(of_head(("terms", format!("{} must be {}", wrong.field, wrong.must))));
    }
    let mut replay = replay::Replay::new(head);
    for line in lines {
        let seq = Some(line.seq);
        replay.step(&line).map_err(|(code, what)| Broken { seq, code, what })?;
    }
    head::check(head, &replay).map_err(of_head)?;
    let exact = replay.exact();
    Ok(Summary {
        events: replay.seq,
        bids: replay.bids,
        price: replay.price,
        winner: replay.leader.filter(|_| replay.outcome.as_deref() == Some("sold")),
        outcome: replay.outcome,
        bound: replay.bound,
        reserve: match (replay.seal, head.terms.reserve) {
            (None, _) => Reserved::None,
            (Some(_), None) => Reserved::Sealed,
            (Some(_), Some(reserve)) => Reserved::Opened(reserve.amount),
        },
        exact,
        maxima: head.maxima.len(),
        hash: replay.hash.unwrap_or(chain::genesis()),
    })
}
