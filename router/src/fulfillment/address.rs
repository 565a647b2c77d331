//! Shipping addresses and their validation. It checks the format, not whether the address exists.

use crate::http::{
    problem::Problem,
    text::{invalid, text_line},
};
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// ISO 3166-1 alpha-2 codes, and XK for Kosovo.
const COUNTRIES: &str = "AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR \
    BS BT BV BW BY BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET \
    FI FJ FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ \
    IR IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML \
    MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM PN PR PS \
    PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG TH TJ TK TL \
    TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA ZM ZW";
const NEEDS_REGION: [&str; 4] = ["AU", "CA", "JP", "US"];

/// A shipping address.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShippingAddress {
    /// The recipient.
    pub(crate) name: String,
    /// 7 to 15 digits, with optional `+`, spaces, hyphens, dots and parentheses.
    pub(crate) phone: String,
    /// ISO 3166-1 alpha-2 code.
    pub(crate) country: String,
    /// Required in the countries whose format the server knows.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) postal_code: String,
    /// The street address. In Korea, the road name address including the city.
    pub(crate) line1: String,
    /// Apartment, unit or floor.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) line2: String,
    /// Required outside Korea.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) city: String,
    /// State, province or prefecture. Required in AU, CA, JP and US.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) region: String,
    /// A note for the courier.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) note: String,
}

/// Redacted, so that an address cannot reach a log.
impl fmt::Debug for ShippingAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ShippingAddress(..)")
    }
}

impl ShippingAddress {
    /// Trims and validates every field. The error names the first invalid one.
    pub(crate) fn validated(&self) -> Result<ShippingAddress, Problem> {
        let country = self.country.trim().to_ascii_uppercase();
        if !COUNTRIES.split(' ').any(|known| known == country) {
            return Err(invalid("address.country", "must be an ISO 3166-1 alpha-2 code"));
        }
        let needs_region = NEEDS_REGION.contains(&country.as_str());
        Ok(ShippingAddress {
            name: text_line("address.name", &self.name, 80, true)?,
            phone: phone(&self.phone)?,
            postal_code: postal_code(&country, &self.postal_code)?,
            line1: text_line("address.line1", &self.line1, 200, true)?,
            line2: text_line("address.line2", &self.line2, 200, false)?,
            city: text_line("address.city", &self.city, 80, country != "KR")?,
            region: text_line("address.region", &self.region, 80, needs_region)?,
            note: text_line("address.note", &self.note, 200, false)?,
            country,
        })
    }
}

fn phone(text: &str) -> Result<String, Problem> {
    let phone = text_line("address.phone", text, 30, true)?;
    let digits = phone.chars().filter(char::is_ascii_digit).count();
    let national = phone.strip_prefix('+').unwrap_or(&phone);
    if !(7..=15).contains(&digits) || !national.chars().all(|c| c.is_ascii_digit() || " -.()".contains(c)) {
        return Err(invalid("address.phone", "must be a phone number of 7 to 15 digits"));
    }
    Ok(phone)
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
        "GB" => &["A99AA", "A999AA", "AA99AA", "AA999AA", "A9A9AA", "AA9A9AA"],
        _ => &[],
    }
}

fn postal_code(country: &str, text: &str) -> Result<String, Problem> {
    let formats = postal_formats(country);
    let code = text_line("address.postal_code", text, 16, !formats.is_empty())?.to_ascii_uppercase();
    let class = |c: char| match c {
        ' ' | '-' => None,
        '0'..='9' => Some('9'),
        'A'..='Z' => Some('A'),
        _ => Some('?'),
    };
    let format: String = code.chars().filter_map(class).collect();
    if format.contains('?') || !(formats.is_empty() || formats.contains(&format.as_str())) {
        return Err(invalid(
            "address.postal_code",
            &format!("is not a postal code in {country}"),
        ));
    }
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_country_requires_its_own_fields() {
        // country | postal code | city | region | phone | invalid field
        for (country, postal_code, city, region, phone, expected) in [
            ("kr", "06236", "", "", "010-1234-5678", None),
            ("KR", "135-080", "", "", "010-1234-5678", Some("address.postal_code")),
            ("KR", "06236", "", "", "call me", Some("address.phone")),
            ("US", "94103-1234", "Oakland", "CA", "+1 (415) 555-0100", None),
            ("US", "94103", "Oakland", "", "4155550100", Some("address.region")),
            ("GB", "sw1a 1aa", "London", "", "020 7946 0000", None),
            ("GB", "SW1A 1AA", "", "", "020 7946 0000", Some("address.city")),
            ("HK", "", "Kowloon", "", "2123 4567", None),
            ("HK", "", "Kow\nloon", "", "2123 4567", Some("address.city")),
            ("ZZ", "", "Nowhere", "", "2123 4567", Some("address.country")),
            ("", "", "Nowhere", "", "2123 4567", Some("address.country")),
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
            let detail = address.validated().err().and_then(|problem| problem.detail);
            let field = detail.as_deref().and_then(|detail| detail.split(':').next());
            assert_eq!(field, expected, "{country} {postal_code}");
        }
    }
}
