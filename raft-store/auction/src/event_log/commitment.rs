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
    Definition, Id, Money, Terms, TimeRule,
    hash::canonical_text::{CanonicalText, Hash},
    rules::{
        RULES_V3,
        terms::{Rush, SoftClose},
    },
};
use sha2::{Digest, Sha256};

/// A proxy bid's hidden maximum. It is revealed at the close, so that anyone can check it against the commitment
/// in the log and recompute the prices.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ProxyBid {
    /// The `seq` of the event that carries its commitment.
    pub seq: u64,
    /// Minor units.
    pub amount: Money,
    /// 32 random bytes.
    pub salt: [u8; 32],
}

/// Keeps the amount and salt out of logs.
impl core::fmt::Debug for ProxyBid {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Maximum(of event {})", self.seq)
    }
}

impl ProxyBid {
    /// The commitment that is published while the maximum is hidden.
    #[must_use]
    pub fn commitment(&self, auction: &str, bidder: &str) -> Hash {
        let mut text = CanonicalText::new();
        text.text("rushroom-maximum/1");
        text.field(auction);
        text.field(bidder);
        text.number_field(self.amount);
        text.hash_field(Some(&self.salt));
        text.finish()
    }
}

/// The payload of an `open` event: the seller and the commitments to the terms.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenPayload {
    /// The seller.
    pub seller: Id,
    /// The digest of the committed terms (`CommittedTerms`).
    pub terms_digest: Hash,
    /// The commitment to the reserve, if there is one.
    pub reserve_commitment: Option<Hash>,
}

impl OpenPayload {
    /// Builds the payload for an auction started by `actor`'s command `id`.
    pub(crate) fn new(
        auction: &str,
        rules: u32,
        version: u32,
        definition: &Definition,
        actor: Option<&Id>,
        id: Option<&Id>,
    ) -> OpenPayload {
        let commitment = definition.terms.reserve.map(|reserve| reserve.commitment(auction));
        let terms = CommittedTerms {
            rules,
            version,
            seller: definition.seller.as_str(),
            actor: actor.map_or("", Id::as_str),
            id: id.map_or("", Id::as_str),
            title: &definition.title,
            description: &definition.description,
            terms: &definition.terms,
            reserve_commitment: commitment.as_ref(),
        }
        .digest();
        OpenPayload {
            seller: definition.seller.clone(),
            terms_digest: terms,
            reserve_commitment: commitment,
        }
    }
}

/// The committed terms: everything that is fixed when an auction goes live, and the command that started it.
#[derive(Clone, Copy, Debug)]
pub struct CommittedTerms<'a> {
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
    /// The terms. The reserve is hashed only through `reserve_commitment`.
    pub terms: &'a Terms,
    /// The commitment to the reserve.
    pub reserve_commitment: Option<&'a Hash>,
}

impl CommittedTerms<'_> {
    /// The digest of the canonical text.
    #[must_use]
    pub fn digest(&self) -> Hash {
        let Terms {
            currency,
            start_price,
            ref increments,
            // Hidden until the close, and covered by `reserve_commitment`.
            reserve: _,
            duration_ms,
            time: TimeRule { rush, soft_close },
            guests,
            pause_without_stream,
            buy_now,
            approval,
            // Only rejects commands, so it changes no event.
            vetting: _,
        } = *self.terms;
        let mut text = CanonicalText::new();
        let is_v3 = self.rules >= RULES_V3;
        text.text(if is_v3 { "rushroom-open/2" } else { "rushroom-open/1" });
        text.number_field(u64::from(self.version));
        text.field(self.seller);
        text.field(self.actor);
        text.field(self.id);
        text.field(currency.as_str());
        text.number_field(start_price);
        text.text("|");
        for (row, (from, step)) in increments.iter().enumerate() {
            text.text(if row == 0 { "" } else { "," });
            text.numbers(":", [*from, *step]);
        }
        text.number_field(duration_ms);
        text.text("|");
        if let Some(Rush {
            cut_ppm_max,
            cut_per_raise_ppm,
            floor_ms,
        }) = rush
        {
            text.numbers("/", [cut_ppm_max, cut_per_raise_ppm, floor_ms]);
        }
        text.text("|");
        if let Some(SoftClose {
            window_ms,
            reset_to_ms,
            extensions_max,
        }) = soft_close
        {
            text.numbers("/", [window_ms, reset_to_ms, u64::from(extensions_max)]);
        }
        text.number_field(u64::from(guests));
        text.number_field(u64::from(pause_without_stream));
        if is_v3 {
            text.text("|");
            text.numbers("", buy_now);
            text.number_field(u64::from(approval));
            text.number_field(u64::from(self.rules));
        }
        text.hash_field(Some(&Sha256::digest(self.title).into()));
        text.hash_field(Some(&Sha256::digest(self.description).into()));
        text.hash_field(self.reserve_commitment);
        text.finish()
    }
}

/// The committed details of an event other than open, bid or raise that have no field in its chain line.
#[derive(Clone, Copy, Default, Debug)]
#[allow(missing_docs)] // the fields of `Event` in docs/openapi.json, by the same names
pub struct EventDetails<'a> {
    pub seq: u64,
    pub ty: &'a str,
    pub actor: Option<&'a str>,
    pub id: Option<&'a str>,
    pub until: Option<u64>,
    pub dms: Option<u64>,
    pub node: Option<u64>,
    pub stream: Option<&'a str>,
}

impl EventDetails<'_> {
    /// The digest of the canonical text, or `None` if there are no details.
    #[must_use]
    pub fn digest(&self) -> Option<Hash> {
        let texts = [self.actor, self.id, self.stream];
        let numbers = [self.until, self.dms, self.node];
        if texts.iter().all(Option::is_none) && numbers.iter().all(Option::is_none) {
            return None;
        }
        let mut text = CanonicalText::new();
        text.text("rushroom-event/1");
        text.number_field(self.seq);
        text.field(self.ty);
        text.field(self.actor.unwrap_or(""));
        text.field(self.id.unwrap_or(""));
        for number in numbers {
            text.text("|");
            text.numbers("", number);
        }
        text.field(self.stream.unwrap_or(""));
        Some(text.finish())
    }
}
