//! The legal identities of sellers and of the operator, in requests and responses.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The capacity in which a seller sells, by their own declaration. A `trader` sells as a business.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SellerCapacity {
    Private,
    Trader,
}

/// The name, address and registrations of a person or a business. Each text has at most 200 characters, and is empty if
/// it was not given.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LegalDetails {
    pub legal_name: String,
    /// ISO 3166-1 alpha-2.
    pub country: String,
    /// Who represents the business.
    #[serde(default)]
    pub representative: String,
    /// On one line, without the country.
    #[serde(default)]
    pub address: String,
    #[serde(default)]
    pub phone: String,
    #[serde(default)]
    pub email: String,
    /// The number in the country's business register.
    #[serde(default)]
    pub register_number: String,
    /// The number of a permit to sell online, such as Korea's mail-order registration.
    #[serde(default)]
    pub permit_number: String,
    #[serde(default)]
    pub vat_number: String,
}

/// Who sells a lot, as of its start.
#[derive(Serialize, ToSchema)]
pub struct SaleIdentity {
    pub kind: SellerCapacity,
    /// Whether staff had verified the identity.
    pub verified: bool,
    /// Only for a trader whose details the site discloses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Box<LegalDetails>>,
}
