//! Shipping by destination: the site's settings, a seller's zones, and the rate table that a lot takes from both.
//! Their JSON is a stored format.

mod rate_table;
#[cfg(test)]
mod tests;

pub use rate_table::{Fees, RateTable};
pub use site_types::destination::{Destination, MAX_PREFIX_CHARS};

use crate::address::Address;
use auction::{Currency, Money};
use serde::{Deserialize, Serialize};

impl From<&Address> for Destination {
    fn from(address: &Address) -> Destination {
        Destination::new(&address.country, &address.postal_code)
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
            .any(|country| destination.as_str().starts_with(country.as_str()))
    }

    /// Whether nothing is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == ShippingSettings::default()
    }
}
