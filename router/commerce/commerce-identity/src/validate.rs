//! Checks the fields of an identity. The caller has trimmed them and limited their lengths. No error quotes a value.

use crate::numbers::{self, NumberKind, compact, fits};
use commerce_types::{
    address::is_country,
    error::{Error, Result},
    identity::{BusinessDetails, IdentityField, IdentityRules, SellerIdentity, SellerKind},
};
use jiff::{civil::Date, tz::Offset};
use std::collections::BTreeSet;

/// The fields that a private seller cannot have.
pub const TRADER_FIELDS: [IdentityField; 4] = [
    IdentityField::Representative,
    IdentityField::RegisterNumber,
    IdentityField::PermitNumber,
    IdentityField::VatNumber,
];

fn fields(identity: &SellerIdentity) -> [(IdentityField, &'static str, &String); 10] {
    use IdentityField::*;
    [
        (Representative, "representative", &identity.representative),
        (Address, "address", &identity.address),
        (Phone, "phone", &identity.phone),
        (Email, "email", &identity.email),
        (RegisterNumber, "register_number", &identity.register_number),
        (PermitNumber, "permit_number", &identity.permit_number),
        (VatNumber, "vat_number", &identity.vat_number),
        (TaxNumber, "tax_number", &identity.tax_number),
        (BirthDate, "birth_date", &identity.birth_date),
        (BankAccount, "bank_account", &identity.bank_account),
    ]
}

pub(crate) fn filled_fields(identity: &SellerIdentity) -> BTreeSet<IdentityField> {
    let filled = fields(identity).into_iter().filter(|(.., text)| !text.is_empty());
    filled.map(|(field, ..)| field).collect()
}

fn ensure(is_valid: bool, field: &str, why: &str) -> Result<()> {
    is_valid.then_some(()).ok_or_else(|| Error::invalid(field, why))
}

/// Checks that a seller has given what the site requires, in valid formats.
pub fn seller(identity: &SellerIdentity, rules: &IdentityRules, now_ms: u64) -> Result<()> {
    business(&identity.business_details())?;
    for (field, name, text) in fields(identity) {
        if identity.kind == SellerKind::Private && TRADER_FIELDS.contains(&field) {
            ensure(text.is_empty(), name, "is only for traders")?;
        } else if rules.fields_of(identity.kind).contains(&field) {
            ensure(!text.is_empty(), name, "is required").map_err(|error| error.at_least(1))?;
        }
    }
    if !identity.tax_number.is_empty() || !identity.tax_country.is_empty() {
        country("tax_country", &identity.tax_country)?;
        number(
            "tax_number",
            &identity.tax_country,
            NumberKind::Tax,
            &identity.tax_number,
        )?;
    }
    let is_born = identity.birth_date.is_empty() || is_past_date(&identity.birth_date, now_ms) == Some(true);
    ensure(is_born, "birth_date", "must be a past date, such as 1990-12-31")?;
    let account = &identity.bank_account;
    if account.get(..4).is_some_and(|head| fits("@@##", head)) {
        ensure(
            numbers::is_iban(&compact(account)),
            "bank_account",
            "is not a valid IBAN",
        )?;
    }
    ensure(
        account.is_empty() || digit_count(account) >= 4,
        "bank_account",
        "must include the account number",
    )
}

/// Checks the formats of a business's public details.
pub fn business(details: &BusinessDetails) -> Result<()> {
    let BusinessDetails { phone, email, .. } = details;
    ensure(!details.legal_name.is_empty(), "legal_name", "is required")?;
    country("country", &details.country)?;
    ensure(
        phone.is_empty() || (5..=20).contains(&digit_count(phone)),
        "phone",
        "must have 5 to 20 digits",
    )?;
    ensure(
        email.is_empty() || is_email(email),
        "email",
        "must be an e-mail address",
    )?;
    if !details.register_number.is_empty() {
        number(
            "register_number",
            &details.country,
            NumberKind::Register,
            &details.register_number,
        )?;
    }
    if details.vat_number.is_empty() {
        return Ok(());
    }
    // A business can be registered for VAT in another country, which the prefix then names.
    let vat = compact(&details.vat_number);
    let prefixed = vat.split_at_checked(2).filter(|(prefix, _)| fits("@@", prefix));
    let (issuer, rest) = prefixed.unwrap_or((details.country.as_str(), vat.as_str()));
    number("vat_number", issuer, NumberKind::Vat, rest)
}

fn country(field: &str, code: &str) -> Result<()> {
    ensure(is_country(code), field, "must be an ISO 3166-1 alpha-2 code")
}

fn number(field: &str, issuer: &str, kind: NumberKind, text: &str) -> Result<()> {
    let is_valid = numbers::check(issuer, kind, &compact(text)).unwrap_or_else(|| digit_count(text) > 0);
    ensure(is_valid, field, "has the wrong format or check digit for its country")
}

fn digit_count(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
}

fn is_email(text: &str) -> bool {
    let parts = text.split_once('@').filter(|_| !text.contains(char::is_whitespace));
    parts.is_some_and(|(name, domain)| !name.is_empty() && domain.contains('.') && !domain.contains('@'))
}

fn is_past_date(text: &str, now_ms: u64) -> Option<bool> {
    if !fits("####-##-##", text) {
        return None;
    }
    let date: Date = text.parse().ok()?;
    let start = Offset::UTC.to_timestamp(date.into()).ok()?;
    Some(date.year() >= 1900 && start.as_second() < i64::try_from(now_ms / 1_000).ok()?)
}
