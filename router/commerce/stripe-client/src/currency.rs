//! The supported currencies, their limits, and the conversion between ISO 4217 minor units and Stripe's amounts.
//!
//! The source is <https://docs.stripe.com/currencies>. Some of Stripe's currencies are left out because a commission or
//! a partial refund could be an amount that Stripe cannot express: it has no decimals for MGA, where ISO 4217 has two,
//! and requires multiples of ten in the currencies with three decimals. UGX is left out because that page lists it
//! both with and without decimals, and the wrong choice would charge 100 times the price.

use auction::{Currency, Money};

/// The OpenAPI description allows eight digits.
const MAX_STRIPE_AMOUNT: u64 = 99_999_999;

struct Entry {
    code: &'static str,
    /// The ISO 4217 exponent.
    decimals: u32,
    /// Stripe's amount for one ISO 4217 minor unit.
    scale: u64,
    /// The smallest charge.
    minimum: Money,
}

const fn two_decimal(code: &'static str, minimum: Money) -> Entry {
    Entry {
        code,
        decimals: 2,
        scale: 1,
        minimum,
    }
}

const fn zero_decimal(code: &'static str, scale: u64, minimum: Money) -> Entry {
    Entry {
        code,
        decimals: 0,
        scale,
        minimum,
    }
}

const TABLE: &[Entry] = &[
    two_decimal("AED", 200),
    two_decimal("AUD", 50),
    two_decimal("BRL", 50),
    two_decimal("CAD", 50),
    two_decimal("CHF", 50),
    two_decimal("CZK", 1_500),
    two_decimal("DKK", 250),
    two_decimal("EUR", 50),
    two_decimal("GBP", 30),
    two_decimal("HKD", 400),
    two_decimal("HUF", 17_500),
    two_decimal("INR", 50),
    zero_decimal("JPY", 1, 50),
    zero_decimal("KRW", 1, 50),
    two_decimal("MXN", 1_000),
    two_decimal("MYR", 200),
    two_decimal("NOK", 300),
    two_decimal("NZD", 50),
    two_decimal("PLN", 200),
    two_decimal("RON", 200),
    two_decimal("SEK", 300),
    two_decimal("SGD", 50),
    two_decimal("THB", 1_000),
    two_decimal("USD", 50),
    two_decimal("ZAR", 50),
    // Stripe keeps two decimals for ISK, which must be 00. It publishes no minimum, so ours is somewhat above 0.50 USD.
    zero_decimal("ISK", 100, 100),
];

impl Entry {
    fn find(code: &str) -> Result<&'static Entry, String> {
        let entry = TABLE.iter().find(|entry| entry.code == code);
        entry.ok_or_else(|| format!("card payments in {code} are not supported"))
    }

    fn format(&self, amount: Money) -> String {
        match self.decimals {
            0 => format!("{amount} {}", self.code),
            _ => format!("{}.{:02} {}", amount / 100, amount % 100, self.code),
        }
    }
}

/// Whether charges can use the currency with this upper-case code.
#[must_use]
pub fn is_supported(code: &str) -> bool {
    Entry::find(code).is_ok()
}

pub(crate) fn supported() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|entry| entry.code)
}

pub(crate) fn minimum(currency: Currency) -> Result<Money, String> {
    Ok(Entry::find(currency.as_str())?.minimum)
}

/// Fails with the cause, for the seller, if the amount cannot be charged. An empty `allowed` allows every currency.
pub(crate) fn check(allowed: &[String], currency: Currency, amount: Money) -> Result<(), String> {
    let code = currency.as_str();
    if !allowed.is_empty() && !allowed.iter().any(|allowed| allowed == code) {
        return Err(format!("this site takes card payments only in {}", allowed.join(", ")));
    }
    let entry = Entry::find(code)?;
    let maximum = MAX_STRIPE_AMOUNT / entry.scale;
    if amount < entry.minimum {
        Err(format!(
            "a card payment must be at least {}",
            entry.format(entry.minimum)
        ))
    } else if amount > maximum {
        Err(format!("a card payment must be at most {}", entry.format(maximum)))
    } else {
        Ok(())
    }
}

pub(crate) fn to_stripe(currency: Currency, amount: Money) -> Result<u64, String> {
    let scaled = amount.checked_mul(Entry::find(currency.as_str())?.scale);
    scaled.ok_or_else(|| format!("the amount {amount} is too large"))
}

/// The account's balance can have a currency that charges cannot use. Its amounts stay in Stripe's units.
fn scale(currency: Currency) -> u64 {
    Entry::find(currency.as_str()).map_or(1, |entry| entry.scale)
}

pub(crate) fn from_stripe(currency: Currency, amount: u64) -> Money {
    amount / scale(currency)
}

pub(crate) fn from_stripe_signed(currency: Currency, amount: i64) -> i64 {
    amount / scale(currency).cast_signed()
}

/// The currency of a code as the API writes it.
pub(crate) fn parse(code: &str) -> Result<Currency, String> {
    Currency::parse(&code.to_ascii_uppercase()).ok_or_else(|| format!("Stripe returned the invalid currency {code:?}"))
}

/// The code as the API writes it.
pub(crate) fn stripe_code(currency: Currency) -> String {
    currency.as_str().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn currency(code: &str) -> Currency {
        Currency::parse(code).unwrap()
    }

    #[test]
    fn amounts_use_stripes_exponents() {
        for (code, ours, theirs) in [
            ("USD", 1_099, 1_099),
            ("KRW", 500, 500),
            ("ISK", 5, 500),
            ("HUF", 1_045, 1_045),
        ] {
            assert_eq!(to_stripe(currency(code), ours), Ok(theirs));
            assert_eq!(from_stripe(currency(code), theirs), ours);
        }
        assert!(to_stripe(currency("ISK"), u64::MAX).is_err());
        for code in ["MGA", "UGX", "BHD", "JOD", "KWD", "OMR", "TND", "XXX"] {
            assert!(to_stripe(currency(code), 1_000).is_err() && !is_supported(code));
        }
    }

    #[test]
    fn an_amount_outside_the_limits_is_refused_with_the_limit() {
        for (code, minimum, maximum, too_small, too_large) in [
            ("GBP", 30, 99_999_999, "at least 0.30 GBP", "at most 999999.99 GBP"),
            ("JPY", 50, 99_999_999, "at least 50 JPY", "at most 99999999 JPY"),
            ("ISK", 100, 999_999, "at least 100 ISK", "at most 999999 ISK"),
        ] {
            let check = |amount| check(&[], currency(code), amount);
            assert_eq!((check(minimum), check(maximum)), (Ok(()), Ok(())));
            assert!(check(minimum - 1).unwrap_err().ends_with(too_small));
            assert!(check(maximum + 1).unwrap_err().ends_with(too_large));
        }
    }

    #[test]
    fn the_operator_can_restrict_the_currencies() {
        let allowed = ["USD".to_owned(), "EUR".to_owned()];
        assert_eq!(check(&allowed, currency("EUR"), 500), Ok(()));
        let refusal = check(&allowed, currency("KRW"), 500).unwrap_err();
        assert!(refusal.ends_with("only in USD, EUR"));
    }
}
