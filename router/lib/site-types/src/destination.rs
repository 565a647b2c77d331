//! Where a bidder's parcels go. It travels in access tokens, so that checking a bid needs no read.

use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};

/// The longest postal prefix. A [`Destination`] keeps no more of a postal code.
pub const MAX_PREFIX_CHARS: usize = 5;

/// A country code followed by the start of a postal code, such as `KR63122`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Destination(Arc<str>);

impl Destination {
    /// Ignores case, separators, and a country code that is repeated before the postal code, as in `LV-1050`.
    #[must_use]
    pub fn new(country: &str, postal_code: &str) -> Destination {
        let country = country.to_ascii_uppercase();
        let code = postal_code.trim().to_ascii_uppercase();
        let code = code.strip_prefix(&format!("{country}-")).unwrap_or(&code);
        let start = code.chars().filter(char::is_ascii_alphanumeric).take(MAX_PREFIX_CHARS);
        country.chars().chain(start).collect::<String>().into()
    }

    /// Whether it has a country, as every validated address does.
    #[must_use]
    pub fn is_known(&self) -> bool {
        !self.0.is_empty()
    }

    /// The country code and the start of the postal code.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<String> for Destination {
    fn from(code: String) -> Destination {
        Destination(code.into())
    }
}

impl From<Destination> for String {
    fn from(destination: Destination) -> String {
        String::from(&*destination.0)
    }
}

/// Hides the contents, so that a postal code cannot reach a log.
impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Destination(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_is_normalized_and_never_printed() {
        assert_eq!(String::from(Destination::new("LV", "lv-1050")), "LV1050");
        assert_eq!(String::from(Destination::new("US", "96813-1234")), "US96813");
        assert_eq!(format!("{:?}", Destination::new("KR", "63122")), "Destination(..)");
    }
}
