//! Shipping by destination: the site's settings, a seller's zones, and the rate table that a lot takes from both.
//! Their JSON is a stored format.

mod rate_table;
#[cfg(test)]
mod tests;

pub use rate_table::{Fees, RateTable};

use crate::address::Address;
use auction::{Currency, Money};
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

    /// An address's destination.
    #[must_use]
    pub fn of(address: &Address) -> Destination {
        Destination::new(&address.country, &address.postal_code)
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

/// The fees for some countries, or for a part of one, in minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// The currency of the lots that it applies to.
    pub currency: Currency,
    /// ISO 3166-1 alpha-2 codes. Empty for the rest of the world.
    pub countries: Vec<String>,
    /// Capital letters and digits. Empty for whole countries.
    #[serde(default)]
    pub postal_prefixes: Vec<String>,
    /// The fee for a parcel's first lot.
    pub fee: Money,
    /// The fee for each further lot.
    #[serde(default)]
    pub additional_fee: Money,
    /// The seller does not ship there.
    #[serde(default)]
    pub is_excluded: bool,
}

impl Zone {
    /// The prefixes of the destinations that it covers.
    #[must_use]
    pub fn areas(&self) -> Vec<String> {
        if self.countries.is_empty() {
            return vec![String::new()];
        }
        if self.postal_prefixes.is_empty() {
            return self.countries.clone();
        }
        let mut areas = Vec::new();
        for country in &self.countries {
            areas.extend(self.postal_prefixes.iter().map(|prefix| format!("{country}{prefix}")));
        }
        areas
    }
}

/// The `shipping` section of the site's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShippingSettings {
    /// Without it, a seller's standard rate applies everywhere.
    pub is_enabled: bool,
    /// Where a seller's standard rate applies. Any other country needs a zone of the seller's. Empty for everywhere.
    pub home_countries: Vec<String>,
    /// No seller ships there.
    pub excluded_countries: Vec<String>,
    /// Added to a seller's fees, unless the seller has a zone for that area.
    pub surcharges: Vec<Zone>,
}

impl ShippingSettings {
    /// The countries that nothing ships to now, whatever a lot's frozen table says.
    #[must_use]
    pub fn exclusions(&self) -> &[String] {
        if self.is_enabled { &self.excluded_countries } else { &[] }
    }

    /// Whether a destination is in one of those.
    #[must_use]
    pub fn excludes(&self, destination: &Destination) -> bool {
        self.exclusions()
            .iter()
            .any(|country| destination.0.starts_with(country.as_str()))
    }

    /// Whether nothing is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == ShippingSettings::default()
    }
}
