//! What a line and a payment store about tax.

use super::is_default;
use commerce_types::tax::LotTax;
use serde::{Deserialize, Serialize};

/// The quote from which an unpaid line has its tax.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuoteRef {
    /// The tax service's id, or empty.
    pub id: String,
    /// A hash of the address and the lots that were quoted.
    pub basis: String,
    /// From this Unix time on, no payment can begin with it.
    pub expires_ms: u64,
}

/// The tax on a line's sale. It has its default unless the line's terms have such a tax.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LineTax {
    /// The id of its show's category, or empty.
    #[serde(skip_serializing_if = "is_default")]
    pub category: String,
    /// `None` until it is quoted.
    #[serde(skip_serializing_if = "is_default")]
    pub amounts: Option<LotTax>,
    /// Kept only while the line may need a payment.
    #[serde(skip_serializing_if = "is_default")]
    pub quote: Option<QuoteRef>,
    /// Since when it has an address and no quote.
    #[serde(skip_serializing_if = "is_default")]
    pub waiting_since_ms: Option<u64>,
    /// The saved card is charged once it has a quote.
    #[serde(skip_serializing_if = "is_default")]
    pub charges_when_quoted: bool,
    /// Its last address was refused.
    #[serde(skip_serializing_if = "is_default")]
    pub is_address_refused: bool,
    /// That address may be right, and missing from the site's rates.
    #[serde(skip_serializing_if = "is_default")]
    pub is_refusal_excused: bool,
    /// One of its addresses was accepted.
    #[serde(skip_serializing_if = "is_default")]
    pub was_quoted: bool,
    /// How often its checkout was changed while it had a tax to calculate, after the first.
    #[serde(skip_serializing_if = "is_default")]
    pub repeated_checkouts: u32,
}

impl LineTax {
    /// The tax of a new line.
    #[must_use]
    pub fn in_category(category: &str) -> LineTax {
        LineTax {
            category: category.into(),
            ..LineTax::default()
        }
    }
}

/// A payment's records at the tax service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaxFiling {
    /// The id of its quote. Empty if no service records the payment.
    pub quote: String,
    /// The ids of the service's entries that are known, oldest first.
    #[serde(skip_serializing_if = "is_default")]
    pub entries: Vec<String>,
}
