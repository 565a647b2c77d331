//! Commitments: digests that bind an event's extra data and hidden amounts into the hash chain.
//!
//! A chain line has fields for an id, a user and an amount (`chain`). Other data goes into the id field as one SHA-256,
//! so a verifier that knows only the line format can recompute every hash. In the four canonical texts, `|` (never part
//! of an id) separates fields, integers are decimal, hashes are 64 hex digits, and absent values are empty:
//!
//! ```text
//!   open     rushroom-open/1|version|seller|actor|id|currency|start_price|increments|duration_ms|rush|soft_close|guests
//!                           |pause_without_stream|SHA-256(title)|SHA-256(description)|seal
//!              increments   from:step,from:step…         rush         cut_ppm_max/cut_per_raise_ppm/floor_ms
//!              guests …     0 or 1                       soft_close   window_ms/reset_to_ms/extensions_max
//!            from rules version 3: rushroom-open/2, with |buy_now|approval|rules after pause_without_stream
//!   others   rushroom-event/1|seq|ty|actor|id|until|dms|node|stream          no digest if actor to stream are all absent
//!   seal     rushroom-reserve/1|auction|reserve|salt
//!   maximum  rushroom-maximum/1|auction|bidder|maximum|salt
//! ```
//!
//! A `seal` is a salted commitment (commit-reveal). The reserve decides the outcome, so it must be hidden yet provably
//! fixed. Likely amounts are easy to brute-force, so 32 random bytes are added. The edge supplies them, since the state
//! machine is deterministic. Amount and salt are revealed when the auction closes sold or unsold. After a cancellation
//! they stay hidden: they decided nothing, and a relisting may use the same reserve.

use crate::{
    Definition, Id, Money, Terms,
    chain::{Buffer, Hash},
    terms::SINCE,
};
use sha2::{Digest, Sha256};

/// A hidden reserve price and the salt for its commitment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Reserve {
    /// The lowest price at which the item sells.
    pub amount: Money,
    /// 32 random bytes.
    pub salt: [u8; 32],
}

/// Keeps the amount and salt out of logs.
impl core::fmt::Debug for Reserve {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Reserve(hidden)")
    }
}

impl Reserve {
    /// The commitment that is published while the reserve is hidden.
    #[must_use]
    pub fn seal(&self, auction: &str) -> Hash {
        let mut text = Buffer::new();
        text.text("rushroom-reserve/1");
        text.cell(auction);
        text.cell_number(self.amount);
        text.cell_hash(Some(&self.salt));
        text.done()
    }
}

/// A proxy bid's hidden maximum. It is revealed at the close, so that anyone can check it against the commitment
/// in the log and recompute the prices.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Maximum {
    /// The `seq` of the event that carries its commitment.
    pub seq: u64,
    /// Minor units.
    pub amount: Money,
    /// 32 random bytes.
    pub salt: [u8; 32],
}

/// Keeps the amount and salt out of logs.
impl core::fmt::Debug for Maximum {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Maximum(of event {})", self.seq)
    }
}

impl Maximum {
    /// The commitment that is published while the maximum is hidden.
    #[must_use]
    pub fn seal(&self, auction: &str, bidder: &str) -> Hash {
        let mut text = Buffer::new();
        text.text("rushroom-maximum/1");
        text.cell(auction);
        text.cell(bidder);
        text.cell_number(self.amount);
        text.cell_hash(Some(&self.salt));
        text.done()
    }
}

/// The payload of an `open` event: the seller and the commitments to the terms.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Opening {
    /// The seller.
    pub seller: Id,
    /// The digest of the committed terms (`Fixed`).
    pub terms: Hash,
    /// The commitment to the reserve, if there is one.
    pub seal: Option<Hash>,
}

impl Opening {
    /// Builds the payload for an auction started by `actor`'s command `id`.
    pub(crate) fn of(
        auction: &str,
        rules: u32,
        version: u32,
        definition: &Definition,
        actor: Option<&Id>,
        id: Option<&Id>,
    ) -> Opening {
        let seal = definition.terms.reserve.map(|reserve| reserve.seal(auction));
        let terms = Fixed {
            rules,
            version,
            seller: definition.seller.as_str(),
            actor: actor.map_or("", Id::as_str),
            id: id.map_or("", Id::as_str),
            title: &definition.title,
            description: &definition.description,
            terms: &definition.terms,
            seal: seal.as_ref(),
        }
        .digest();
        Opening {
            seller: definition.seller.clone(),
            terms,
            seal,
        }
    }
}

/// The committed terms: everything that is fixed when an auction goes live, and the command that started it.
#[derive(Clone, Copy, Debug)]
pub struct Fixed<'a> {
    /// The rules version that it goes live with.
    pub rules: u32,
    /// The definition's version.
    pub version: u32,
    /// The seller.
    pub seller: &'a str,
    /// The actor who started it, or empty.
    pub actor: &'a str,
    /// The id of the start command, or empty.
    pub id: &'a str,
    /// The title.
    pub title: &'a str,
    /// The description.
    pub description: &'a str,
    /// The terms. The reserve is hashed only through `seal`.
    pub terms: &'a Terms,
    /// The commitment to the reserve.
    pub seal: Option<&'a Hash>,
}

impl Fixed<'_> {
    /// The digest of the canonical text.
    #[must_use]
    pub fn digest(&self) -> Hash {
        let mut text = Buffer::new();
        let known = self.rules >= SINCE;
        text.text(if known { "rushroom-open/2" } else { "rushroom-open/1" });
        text.cell_number(u64::from(self.version));
        text.cell(self.seller);
        text.cell(self.actor);
        text.cell(self.id);
        let terms = self.terms;
        text.cell(terms.currency.as_str());
        text.cell_number(terms.start_price);
        text.text("|");
        for (row, (from, step)) in terms.increments.iter().enumerate() {
            text.text(if row == 0 { "" } else { "," });
            text.numbers(":", [*from, *step]);
        }
        text.cell_number(terms.duration_ms);
        text.text("|");
        if let Some(rush) = terms.time.rush {
            text.numbers("/", [rush.cut_ppm_max, rush.cut_per_raise_ppm, rush.floor_ms]);
        }
        text.text("|");
        if let Some(soft) = terms.time.soft_close {
            text.numbers("/", [soft.window_ms, soft.reset_to_ms, u64::from(soft.extensions_max)]);
        }
        text.cell_number(u64::from(terms.guests));
        text.cell_number(u64::from(terms.pause_without_stream));
        if known {
            text.text("|");
            text.numbers("", terms.buy_now);
            text.cell_number(u64::from(terms.approval));
            text.cell_number(u64::from(self.rules));
        }
        text.cell_hash(Some(&Sha256::digest(self.title).into()));
        text.cell_hash(Some(&Sha256::digest(self.description).into()));
        text.cell_hash(self.seal);
        text.done()
    }
}

/// The committed details of an event other than open, bid or raise that have no field in its chain line.
#[derive(Clone, Copy, Default, Debug)]
#[allow(missing_docs)] // the fields of `Event` in docs/openapi.json, by the same names
pub struct Particulars<'a> {
    pub seq: u64,
    pub ty: &'a str,
    pub actor: Option<&'a str>,
    pub id: Option<&'a str>,
    pub until: Option<u64>,
    pub dms: Option<u64>,
    pub node: Option<u64>,
    pub stream: Option<&'a str>,
}

impl Particulars<'_> {
    /// The digest of the canonical text, or `None` if there are no details.
    #[must_use]
    pub fn digest(&self) -> Option<Hash> {
        let texts = [self.actor, self.id, self.stream];
        let numbers = [self.until, self.dms, self.node];
        if texts.iter().all(Option::is_none) && numbers.iter().all(Option::is_none) {
            return None;
        }
        let mut text = Buffer::new();
        text.text("rushroom-event/1");
        text.cell_number(self.seq);
        text.cell(self.ty);
        text.cell(self.actor.unwrap_or(""));
        text.cell(self.id.unwrap_or(""));
        for number in numbers {
            text.text("|");
            text.numbers("", number);
        }
        text.cell(self.stream.unwrap_or(""));
        Some(text.done())
    }
}
