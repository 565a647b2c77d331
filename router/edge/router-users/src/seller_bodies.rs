//! Converts what is stored about a seller, their legal identity and tax liability, to the bodies of the API.

use commerce_types::{
    identity::{BusinessDetails, IdentityTerms, SellerIdentity, SellerKind},
    tax::Liability,
};
use router_core::{
    seller_identity::{LegalDetails, SaleIdentity, SellerCapacity},
    viewer_state::TaxLiability,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

fn capacity(kind: SellerKind) -> SellerCapacity {
    match kind {
        SellerKind::Private => SellerCapacity::Private,
        SellerKind::Trader => SellerCapacity::Trader,
    }
}

pub fn legal_details(details: BusinessDetails) -> LegalDetails {
    LegalDetails {
        legal_name: details.legal_name,
        country: details.country,
        representative: details.representative,
        address: details.address,
        phone: details.phone,
        email: details.email,
        register_number: details.register_number,
        permit_number: details.permit_number,
        vat_number: details.vat_number,
    }
}

pub fn sale_identity(terms: IdentityTerms, details: Option<BusinessDetails>) -> SaleIdentity {
    SaleIdentity {
        kind: capacity(terms.kind),
        verified: terms.is_verified,
        details: details.map(|details| Box::new(legal_details(details))),
    }
}

pub fn tax_liability(liability: Liability) -> TaxLiability {
    match liability {
        Liability::Site => TaxLiability::Site,
        Liability::Seller => TaxLiability::Seller,
    }
}

/// A seller's identity. Buyers can see `kind`, and a trader's `details`. The rest is never public.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LegalIdentity {
    pub kind: SellerCapacity,
    pub details: LegalDetails,
    #[serde(default)]
    pub tax_number: String,
    /// The ISO 3166-1 alpha-2 code of the country that issued `tax_number`.
    #[serde(default)]
    pub tax_country: String,
    /// `YYYY-MM-DD`.
    #[serde(default)]
    pub birth_date: String,
    /// An IBAN, or a bank and an account number. It is for reports, and receives no payouts.
    #[serde(default)]
    pub bank_account: String,
}

impl From<SellerIdentity> for LegalIdentity {
    fn from(identity: SellerIdentity) -> LegalIdentity {
        LegalIdentity {
            kind: capacity(identity.kind),
            details: legal_details(identity.business_details()),
            tax_number: identity.tax_number,
            tax_country: identity.tax_country,
            birth_date: identity.birth_date,
            bank_account: identity.bank_account,
        }
    }
}
