//! A shipping address. Its JSON is a stored format.

use serde::{Deserialize, Serialize};
use std::fmt;

/// ISO 3166-1 alpha-2 codes, and XK for Kosovo.
pub const COUNTRIES: &str = "\
    AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR \
    BS BT BV BW BY BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET \
    FI FJ FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ \
    IR IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML \
    MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM PN PR PS \
    PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG TH TJ TK TL \
    TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA ZM ZW";

/// Whether a code is one of [`COUNTRIES`].
#[must_use]
pub fn is_country(code: &str) -> bool {
    COUNTRIES.split(' ').any(|known| known == code)
}

/// The US Postal Service's codes of the states, the territories and the armed forces, each with its name.
const US_STATES: &str = "\
    AL Alabama,AK Alaska,AZ Arizona,AR Arkansas,CA California,CO Colorado,CT Connecticut,DE Delaware,\
    DC District of Columbia,FL Florida,GA Georgia,HI Hawaii,ID Idaho,IL Illinois,IN Indiana,IA Iowa,KS Kansas,\
    KY Kentucky,LA Louisiana,ME Maine,MD Maryland,MA Massachusetts,MI Michigan,MN Minnesota,MS Mississippi,\
    MO Missouri,MT Montana,NE Nebraska,NV Nevada,NH New Hampshire,NJ New Jersey,NM New Mexico,NY New York,\
    NC North Carolina,ND North Dakota,OH Ohio,OK Oklahoma,OR Oregon,PA Pennsylvania,RI Rhode Island,\
    SC South Carolina,SD South Dakota,TN Tennessee,TX Texas,UT Utah,VT Vermont,VA Virginia,WA Washington,\
    WV West Virginia,WI Wisconsin,WY Wyoming,AS American Samoa,GU Guam,MP Northern Mariana Islands,PR Puerto Rico,\
    VI Virgin Islands,FM Micronesia,MH Marshall Islands,PW Palau,AA Armed Forces Americas,AE Armed Forces Europe,\
    AP Armed Forces Pacific";

const CA_PROVINCES: &str = "\
    AB Alberta,BC British Columbia,MB Manitoba,NB New Brunswick,NL Newfoundland and Labrador,NS Nova Scotia,\
    NT Northwest Territories,NU Nunavut,ON Ontario,PE Prince Edward Island,QC Quebec,QC Québec,SK Saskatchewan,YT Yukon";

/// Without case, spaces and punctuation.
pub(crate) fn folded(text: &str) -> String {
    let letters = text.chars().filter(|c| c.is_alphanumeric());
    letters.flat_map(char::to_uppercase).collect()
}

/// The code of the region with this code or name, in the two countries whose sales tax depends on it throughout.
#[must_use]
pub fn known_region(country: &str, text: &str) -> Option<&'static str> {
    let list = match country {
        "US" => US_STATES,
        "CA" => CA_PROVINCES,
        _ => return None,
    };
    let text = folded(text);
    let mut regions = list.split(',').filter_map(|region| region.split_once(' '));
    let found = regions.find(|(code, name)| *code == text || folded(name) == text);
    found.map(|(code, _)| code)
}

/// Whether a postal code is in the area that a prefix names. Both have only capital letters and digits.
///
/// A British prefix is a whole area or district, so `B` does not cover `BA1`, nor `PA2` `PA20`.
pub(crate) fn is_in_postal_area(country: &str, code: &str, prefix: &str) -> bool {
    let Some(rest) = code.strip_prefix(prefix) else {
        return false;
    };
    let district = prefix.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    if country != "GB" || prefix.is_empty() || !district.bytes().all(|byte| byte.is_ascii_digit()) {
        return true;
    }
    // The inward code starts with a digit, which a letter follows.
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    match district.len() {
        0 => digits > 0 || rest.is_empty(),
        1 => digits == 0 || (digits == 1 && rest.len() > 1),
        2 => digits == 1 || rest.is_empty(),
        _ => true,
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_british_prefix_is_a_whole_area_or_district() {
        let codes = ["PA20AA", "PA201AA", "PA20", "PA2", "P11AA", "EC1A1BB"];
        for (prefix, expected) in [
            ("PA2", "x..x.."),
            ("PA20", ".xx..."),
            ("PA", "xxxx.."),
            ("P", "....x."),
            ("EC1", ".....x"),
        ] {
            // A destination keeps five characters.
            for length in [5, 7] {
                let is_in = |code: &str| is_in_postal_area("GB", &code[..length.min(code.len())], prefix);
                let found = String::from_iter(codes.map(|code| if is_in(code) { 'x' } else { '.' }));
                assert_eq!(found, expected, "{prefix}");
            }
        }
        assert!(is_in_postal_area("KR", "63122", "6"));
    }
}
