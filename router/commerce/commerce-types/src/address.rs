//! A shipping address. Its JSON is a stored format.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A shipping address, which the caller has validated.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Address {
    /// The recipient.
    pub name: String,
    /// The recipient's phone number.
    pub phone: String,
    /// ISO 3166-1 alpha-2 code.
    pub country: String,
    /// The postal code.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub postal_code: String,
    /// The street and number.
    pub line1: String,
    /// The unit or building.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub line2: String,
    /// The city.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub city: String,
    /// The state or province.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub region: String,
    /// Instructions for the carrier.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// Hides the contents, so that an address cannot reach a log.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Address(..)")
    }
}
