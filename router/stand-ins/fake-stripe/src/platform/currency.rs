//! Stripe's limits on the amount of a charge, and its zero-decimal currencies.

use crate::error::{ApiError, ApiResult};
use crate::params::Params;

/// An amount has at most eight digits.
const AMOUNT_MAX: u64 = 99_999_999;

const ZERO_DECIMAL: [&str; 15] = [
    "bif", "clp", "djf", "gnf", "jpy", "kmf", "krw", "mga", "pyg", "rwf", "vnd", "vuv", "xaf", "xof", "xpf",
];

/// The minimum charge in the smallest unit, for a platform that settles in this currency.
fn minimum(currency: &str) -> u64 {
    match currency {
        "gbp" => 30,
        "aed" | "myr" | "pln" | "ron" => 200,
        "dkk" => 250,
        "nok" | "sek" => 300,
        "hkd" => 400,
        "mxn" | "thb" => 1_000,
        "czk" => 1_500,
        "huf" => 17_500,
        _ => 50,
    }
}

pub(super) fn parse(params: &Params, name: &str) -> ApiResult<String> {
    let currency = params.required(name)?.to_ascii_lowercase();
    if currency.len() != 3 || !currency.bytes().all(|byte| byte.is_ascii_lowercase()) {
        return Err(ApiError::invalid(format!("Invalid currency: {currency}.")).param(name));
    }
    Ok(currency)
}

pub(super) fn check_charge(amount: u64, currency: &str) -> ApiResult<()> {
    let (code, relation, limit) = match minimum(currency) {
        minimum if amount < minimum => ("amount_too_small", "at least", minimum),
        _ if amount > AMOUNT_MAX => ("amount_too_large", "no more than", AMOUNT_MAX),
        _ => return Ok(()),
    };
    let error = ApiError::invalid(format!("Amount must be {relation} {}.", format(limit, currency)));
    Err(error.code(code).param("amount"))
}

/// For example `1,234.50 USD`.
pub(super) fn format(amount: u64, currency: &str) -> String {
    let (whole, fraction) = if ZERO_DECIMAL.contains(&currency) {
        (amount, String::new())
    } else {
        (amount / 100, format!(".{:02}", amount % 100))
    };
    let mut digits = whole.to_string();
    for position in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(position, ',');
    }
    format!("{digits}{fraction} {}", currency.to_ascii_uppercase())
}
