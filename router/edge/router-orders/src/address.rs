//! Shipping addresses and their validation. It checks the format, not whether the address exists.
//!
//! The countries that need no city, and the postal code formats, are simplified from Google's address metadata
//! (<https://github.com/google/libaddressinput>, CC BY 4.0). The rules here require fewer fields than that source.

use commerce::{orders::model::Address, shipping::Destination};
use phonenumber::{country, metadata::DATABASE};
use router_core::{
    http::{problem::Problem, text},
    util::text::{checked_line, normalize_code},
};
use serde::{Deserialize, Serialize};
use std::{fmt, ops::RangeInclusive};
use utoipa::ToSchema;

const NEEDS_REGION: [&str; 4] = ["AU", "CA", "JP", "US"];
/// Countries whose addresses need no city. In Korea it is part of `line1`.
const NEEDS_NO_CITY: [&str; 7] = ["AG", "GI", "KR", "MO", "SG", "SM", "VG"];
/// Countries where a region can take the city's place.
const REGION_REPLACES_CITY: [&str; 7] = ["AE", "CO", "HK", "ID", "JP", "KY", "NR"];
/// The one-letter prefixes that are still written before postal codes in Europe, as in `D-10115`.
const POSTAL_PREFIXES: [(&str, &str); 9] = [
    ("AT", "A"),
    ("BE", "B"),
    ("DE", "D"),
    ("ES", "E"),
    ("FR", "F"),
    ("IT", "I"),
    ("NO", "N"),
    ("PT", "P"),
    ("SE", "S"),
];
/// How many digits a dialable number has. E.164 allows at most 15.
const PHONE_DIGITS: RangeInclusive<usize> = 7..=15;

/// A shipping address.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShippingAddress {
    /// The recipient.
    pub name: String,
    /// In national or international form, with an optional extension. Digits, spaces and dashes are converted to ASCII.
    pub phone: String,
    /// ISO 3166-1 alpha-2 code.
    pub country: String,
    /// Required in the countries whose format the server knows.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub postal_code: String,
    /// The street address. In Korea, the road name address including the city.
    pub line1: String,
    /// Apartment, unit or floor.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub line2: String,
    /// Required in most countries.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub city: String,
    /// State, province or prefecture. Required in AU, CA, JP and US. A US state's name is replaced by its code.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub region: String,
    /// A note for the courier.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// Redacted, so that an address cannot reach a log.
impl fmt::Debug for ShippingAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ShippingAddress(..)")
    }
}

impl From<Address> for ShippingAddress {
    fn from(address: Address) -> ShippingAddress {
        ShippingAddress {
            name: address.name,
            phone: address.phone,
            country: address.country,
            postal_code: address.postal_code,
            line1: address.line1,
            line2: address.line2,
            city: address.city,
            region: address.region,
            note: address.note,
        }
    }
}

impl From<ShippingAddress> for Address {
    fn from(address: ShippingAddress) -> Address {
        Address {
            name: address.name,
            phone: address.phone,
            country: address.country,
            postal_code: address.postal_code,
            line1: address.line1,
            line2: address.line2,
            city: address.city,
            region: address.region,
            note: address.note,
        }
    }
}

/// Normalizes a country code. The error is the cause.
pub fn parse_country(text: &str) -> Result<String, String> {
    let country = text.trim().to_ascii_uppercase();
    if !commerce::address::is_country(&country) {
        return Err("must be an ISO 3166-1 alpha-2 code".into());
    }
    Ok(country)
}

/// The destination of an address that is still being typed, so its postal code may be incomplete.
pub(crate) fn destination(country: &str, text: &str) -> Result<Destination, String> {
    let country = parse_country(country)?;
    let code = postal_code(&country, text).unwrap_or_else(|_| text.into());
    Ok(Destination::new(&country, &code))
}

impl ShippingAddress {
    /// Normalizes and validates every field. It can block for a moment to load and compile phone number patterns.
    pub fn validated(&self) -> Result<ShippingAddress, Problem> {
        let invalid = |field: &'static str| move |cause: String| text::invalid(&format!("address.{field}"), &cause);
        // Cells that are pasted from a spreadsheet are separated by tabs.
        let line = |field: &str, typed: &str, max_chars, is_required| {
            text::text_line(
                &format!("address.{field}"),
                &typed.replace('\t', " "),
                max_chars,
                is_required,
            )
        };
        let country = parse_country(&self.country).map_err(invalid("country"))?;
        let is_in = |countries: &[&str]| countries.contains(&country.as_str());
        let has_region = !self.region.trim().is_empty();
        let is_city_optional = is_in(&NEEDS_NO_CITY) || (is_in(&REGION_REPLACES_CITY) && has_region);
        Ok(ShippingAddress {
            name: line("name", &self.name, 80, true)?,
            phone: phone(&country, &self.phone).map_err(invalid("phone"))?,
            postal_code: postal_code(&country, &self.postal_code).map_err(invalid("postal_code"))?,
            line1: line("line1", &self.line1, 200, true)?,
            line2: line("line2", &self.line2, 200, false)?,
            city: line("city", &self.city, 80, !is_city_optional)?,
            region: line("region", &self.region, 80, is_in(&NEEDS_REGION))
                .and_then(|text| region(&country, text).map_err(invalid("region")))?,
            note: line("note", &self.note, 200, false)?,
            country,
        })
    }
}

/// Tax depends on a US state, so it is stored as its code.
fn region(country: &str, text: String) -> Result<String, String> {
    if country != "US" {
        return Ok(text);
    }
    let code = commerce::address::known_region(country, &text)
        .ok_or("must be a US state's code, such as CA, or its full name")?;
    Ok(code.into())
}

/// Keeps the number as written. A recipient may have a foreign phone, so reformatting it for `country` could change it.
fn phone(country: &str, text: &str) -> Result<String, String> {
    let phone = checked_line(&normalize_code(text), 50, true)?;
    if is_plain_phone(&phone) || is_recognized_phone(country, &phone) {
        return Ok(phone);
    }
    Err("must be a phone number of 7 to 15 digits".into())
}

/// Digits and punctuation. No numbering plan is consulted, because an outdated one would refuse a new range of numbers.
fn is_plain_phone(phone: &str) -> bool {
    let national = phone.trim_start_matches(['(', ' ']);
    let national = national.strip_prefix('+').unwrap_or(national);
    let digits = national.chars().filter(char::is_ascii_digit).count();
    PHONE_DIGITS.contains(&digits) && national.chars().all(|c| c.is_ascii_digit() || " -./()".contains(c))
}

/// The other forms that libphonenumber knows: extensions, labels, `tel:` URIs and the short numbers of small countries.
fn is_recognized_phone(country: &str, phone: &str) -> bool {
    // The parser panics for a country that has no numbering plan.
    let country: Option<country::Id> = DATABASE.by_id(country).and_then(|_| country.parse().ok());
    phonenumber::parse(country, phone).is_ok_and(|number| {
        let digits = number.national().to_string().len();
        number.is_valid() || (number.extension().is_some() && PHONE_DIGITS.contains(&digits))
    })
}

/// A country's postal code formats without separators, where `9` is a digit and `A` a letter. Empty if unknown.
fn postal_formats(country: &str) -> &'static [&'static str] {
    match country {
        "AT" | "AU" | "BE" | "CH" | "DK" | "NO" | "NZ" | "PH" => &["9999"],
        "DE" | "ES" | "FI" | "FR" | "ID" | "IT" | "KR" | "MX" | "MY" | "PL" | "SE" | "TH" => &["99999"],
        "CN" | "IN" | "SG" => &["999999"],
        "JP" | "PT" => &["9999999"],
        "BR" => &["99999999"],
        "US" => &["99999", "999999999"],
        "CA" => &["A9A9A9"],
        "NL" => &["9999AA"],
        // The last five are for `GIR 0AA` and the forces' `BFPO 61`.
        "GB" => &[
            "A99AA", "A999AA", "AA99AA", "AA999AA", "A9A9AA", "AA9A9AA", "AAA9AA", "AAAA9", "AAAA99", "AAAA999",
            "AAAA9999",
        ],
        _ => &[],
    }
}

/// Removes the Japanese postal mark, and a country prefix that is not part of the format.
fn postal_code(country: &str, text: &str) -> Result<String, String> {
    let formats = postal_formats(country);
    let text = normalize_code(text).replace('〒', "").to_ascii_uppercase();
    let code = checked_line(&text, 16, !formats.is_empty())?;
    let class = |c: char| match c {
        ' ' | '-' | '.' => None,
        '0'..='9' => Some('9'),
        'A'..='Z' => Some('A'),
        _ => Some('?'),
    };
    let is_valid = |code: &str| {
        let format: String = code.chars().filter_map(class).collect();
        !format.contains('?') && (formats.is_empty() || formats.contains(&format.as_str()))
    };
    if is_valid(&code) {
        return Ok(code);
    }
    let is_prefix = |prefix: &str| prefix == country || POSTAL_PREFIXES.contains(&(country, prefix));
    match code.split_once('-') {
        Some((prefix, rest)) if is_prefix(prefix.trim()) && is_valid(rest) => Ok(rest.trim().to_owned()),
        _ => Err(format!("is not a postal code in {country}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_country_requires_its_own_fields() {
        // country | postal code | city | region | phone | invalid field
        for (country, postal_code, city, region, phone, expected) in [
            ("kr", "06236", "", "", "010-1234-5678", None),
            ("KR", "135-080", "", "", "010-1234-5678", Some("postal_code")),
            ("KR", "06236", "", "", "call me", Some("phone")),
            ("US", "94103-1234", "Oakland", "CA", "+1 (415) 555-0100", None),
            ("US", "94103", "Oakland", "", "4155550100", Some("region")),
            ("US", "94103", "Oakland", "california", "4155550100", None),
            ("US", "94103", "Oakland", "Calif.", "4155550100", Some("region")),
            ("GB", "sw1a 1aa", "London", "", "020 7946 0000", None),
            ("GB", "SW1A 1AA", "", "", "020 7946 0000", Some("city")),
            ("HK", "", "Kowloon", "", "2123 4567", None),
            ("HK", "", "Kow\nloon", "", "2123 4567", Some("city")),
            ("HK", "", "", "Kowloon", "2123 4567", None),
            ("HK", "", "", "", "2123 4567", Some("city")),
            ("SG", "048616", "", "", "6555 0100", None),
            ("JP", "100-0001", "", "東京都", "03-5550-0142", None),
            ("DE", "10115", "Berlin\tMitte", "", "030 5550142", None),
            ("ZZ", "", "Nowhere", "", "2123 4567", Some("country")),
            ("", "", "Nowhere", "", "2123 4567", Some("country")),
        ] {
            let address = ShippingAddress {
                name: "김민지".into(),
                phone: phone.into(),
                country: country.into(),
                postal_code: postal_code.into(),
                line1: "1 Main Street".into(),
                city: city.into(),
                region: region.into(),
                ..ShippingAddress::default()
            };
            let field = address.validated().err().and_then(|problem| problem.field);
            let field = field.as_deref().map(|path| path.trim_start_matches("address."));
            assert_eq!(field, expected, "{country} {postal_code}");
        }
    }

    #[test]
    fn pasted_phone_numbers_are_normalized() {
        for (country, text, expected) in [
            ("KR", "\u{202d}010-5550-0142\u{202c}", Some("010-5550-0142")),
            ("KR", "010ㅡ5550ㅡ0142", Some("010-5550-0142")),
            ("US", "+1\u{a0}415\u{2011}555\u{2013}0142", Some("+1 415-555-0142")),
            ("JP", "０９０－５５５０ー０１４２", Some("090-5550-0142")),
            ("SA", "٠٥٠٥٥٥٠١٤٢", Some("0505550142")),
            ("IR", "۰۹۱۲۳۴۵۶۷۸۹", Some("09123456789")),
            ("US", "call me", None),
            ("US", "555 01", None),
            ("US", "12 x34", None),
            ("US", "+1 415 555 0142 0142 0142", None),
            ("US", "\u{200b}", None),
        ] {
            assert_eq!(phone(country, text).ok().as_deref(), expected, "{text:?}");
        }
    }

    #[test]
    fn phone_numbers_are_kept_as_written() {
        for (country, text) in [
            ("KR", "(+82) 10-5550-0142"),
            ("DE", "030/5550142"),
            ("US", "415-555-0142 x12"),
            ("DE", "415-555-0142 ext. 12"),
            ("US", "Tel: (415) 555-0142"),
            ("US", "tel:+1-415-555-0142"),
            ("AD", "312 345"),
        ] {
            assert_eq!(phone(country, text).as_deref(), Ok(text), "{country}");
        }
    }

    #[test]
    fn every_country_accepts_an_international_number_with_an_extension() {
        for country in commerce::address::COUNTRIES.split(' ') {
            assert!(phone(country, "+1 415 555 0142 x12").is_ok(), "{country}");
            assert!(phone(country, "123").is_err(), "{country}");
        }
    }

    #[test]
    fn pasted_postal_codes_are_normalized() {
        for (country, text, expected) in [
            ("JP", "〒 １００ー０００１", Some("100-0001")),
            ("KR", "04524\u{200b}", Some("04524")),
            ("GB", "sw1a\u{a0}1aa", Some("SW1A 1AA")),
            ("GB", "BFPO 61", Some("BFPO 61")),
            ("BR", "40.301-110", Some("40.301-110")),
            ("DE", "D-10115", Some("10115")),
            ("SE", "SE-114 55", Some("114 55")),
            ("LV", "LV-1050", Some("LV-1050")),
            ("DE", "F-10115", None),
            ("JP", "〒", None),
        ] {
            assert_eq!(postal_code(country, text).ok().as_deref(), expected, "{text:?}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_punctuated_digits_are_a_phone_number(text in r"\+?([ ().-]?[0-9]){7,15}") {
            assert_eq!(phone("KR", &text).as_deref(), Ok(text.trim()));
        }

        #[test]
        fn no_phone_number_causes_a_panic(
            text in r"(tel:)?[+0-9x#;=*,/ a-cé٣-]{0,24}(;ext=|;phone-context=)?[+0-9é]{0,4}",
        ) {
            let _ = phone("US", &text);
        }
    }
}
