//! A seller's whole identity in requests and responses, for that seller and for staff.

use commerce_identity::{
    BusinessDetails, SellerIdentity, SellerKind,
    status::{Review, Standing, Submission},
};
use router_auth::text::CleanText;
use router_core::{
    http::{problem::Problem, text::text_line},
    seller_identity::{LegalDetails, SellerCapacity},
};
use router_users::seller_bodies::LegalIdentity;
use serde::Serialize;
use utoipa::ToSchema;

pub(super) fn line(field: &str, text: &str) -> Result<String, Problem> {
    const MAX_CHARS: usize = 200;
    text_line(field, CleanText::new(text).as_str(), MAX_CHARS, false)
}

pub(super) fn parse_details(input: &LegalDetails) -> Result<BusinessDetails, Problem> {
    Ok(BusinessDetails {
        legal_name: line("legal_name", &input.legal_name)?,
        representative: line("representative", &input.representative)?,
        address: line("address", &input.address)?,
        country: line("country", &input.country)?.to_ascii_uppercase(),
        phone: line("phone", &input.phone)?,
        email: line("email", &input.email)?,
        register_number: line("register_number", &input.register_number)?,
        permit_number: line("permit_number", &input.permit_number)?,
        vat_number: line("vat_number", &input.vat_number)?.to_ascii_uppercase(),
    })
}

pub(super) fn parse_identity(input: &LegalIdentity) -> Result<SellerIdentity, Problem> {
    let details = parse_details(&input.details)?;
    Ok(SellerIdentity {
        kind: match input.kind {
            SellerCapacity::Private => SellerKind::Private,
            SellerCapacity::Trader => SellerKind::Trader,
        },
        legal_name: details.legal_name,
        representative: details.representative,
        address: details.address,
        country: details.country,
        phone: details.phone,
        email: details.email,
        register_number: details.register_number,
        permit_number: details.permit_number,
        vat_number: details.vat_number,
        tax_number: line("tax_number", &input.tax_number)?,
        tax_country: line("tax_country", &input.tax_country)?.to_ascii_uppercase(),
        birth_date: line("birth_date", &input.birth_date)?,
        bank_account: line("bank_account", &input.bank_account)?,
    })
}

/// The staff's decision on a revision. A revoked verification is `rejected`.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum IdentityReview {
    Pending,
    Verified,
    Rejected,
}

/// One revision of a seller's identity.
#[derive(Serialize, ToSchema)]
pub(crate) struct IdentityRevision {
    revision: u64,
    review: IdentityReview,
    /// When it was submitted or last decided, in Unix milliseconds.
    changed_ms: u64,
    identity: LegalIdentity,
}

impl IdentityRevision {
    pub(super) fn new(submission: &Submission, identity: SellerIdentity) -> IdentityRevision {
        IdentityRevision {
            revision: submission.revision,
            review: match submission.review {
                Review::Pending => IdentityReview::Pending,
                Review::Verified => IdentityReview::Verified,
                Review::Rejected => IdentityReview::Rejected,
            },
            changed_ms: submission.changed_ms,
            identity: identity.into(),
        }
    }
}

/// `optional`: no identity is required. `complete`: it satisfies the rules. `due`: it does not, but the grace period has
/// not ended. `suspended`: the seller cannot list or start lots.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum IdentityStanding {
    Optional,
    Complete,
    Due,
    Suspended,
}

impl From<Standing> for IdentityStanding {
    fn from(standing: Standing) -> IdentityStanding {
        match standing {
            Standing::Optional => IdentityStanding::Optional,
            Standing::Complete => IdentityStanding::Complete,
            Standing::Due => IdentityStanding::Due,
            Standing::Suspended => IdentityStanding::Suspended,
        }
    }
}
