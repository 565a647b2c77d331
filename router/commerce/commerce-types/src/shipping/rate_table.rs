//! A lot's shipping fees for every destination, found by longest prefix match.

use super::{Destination, ShippingSettings, Zone};
use crate::address::is_in_postal_area;
use auction::{Currency, Money};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const COUNTRY_CHARS: usize = 2;
/// Bounds a table that is merged again with each pre-bid.
const MAX_MERGED_AREAS: usize = 600;

/// Shipping fees in minor units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fees {
    /// For a parcel's first lot.
    pub base: Money,
    /// For each further lot.
    pub additional: Money,
}

impl Fees {
    fn of(zone: &Zone) -> Fees {
        Fees {
            base: zone.fee,
            additional: zone.additional_fee,
        }
    }

    fn combine(self, other: Fees, each: fn(Money, Money) -> Money) -> Fees {
        Fees {
            base: each(self.base, other.base),
            additional: each(self.additional, other.additional),
        }
    }

    /// Whether either fee is higher than that of `other`.
    #[must_use]
    pub fn exceeds(self, other: Fees) -> bool {
        self.base > other.base || self.additional > other.additional
    }
}

/// Maps areas to their fees, or to `None` where the lot does not ship. An area is a prefix of a [`Destination`]: `KR63`,
/// `KR`, or the empty one for the rest of the world.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateTable(BTreeMap<String, Option<Fees>>);

impl RateTable {
    /// The same fees everywhere.
    #[must_use]
    pub fn flat(fees: Fees) -> RateTable {
        RateTable(BTreeMap::from([(String::new(), Some(fees))]))
    }

    /// Combines a seller's standard rate and zones with the site's home countries and surcharges.
    #[must_use]
    pub fn new(standard: Fees, zones: &[Zone], site: &ShippingSettings, currency: Currency) -> RateTable {
        let own = RateTable::of_zones(zones, currency);
        let surcharges = RateTable::of_zones(&site.surcharges, currency);
        let mut rates = BTreeMap::from([(String::new(), site.home_countries.is_empty().then_some(standard))]);
        rates.extend(site.home_countries.iter().map(|code| (code.clone(), Some(standard))));
        rates.extend(own.0.clone());
        let mut table = RateTable(rates);
        let plain = table.clone();
        for (area, surcharge) in surcharges.0 {
            let has_own_rate = own
                .matching(&area)
                .is_some_and(|(found, _)| found.len() > COUNTRY_CHARS || *found == area);
            if let Some(surcharge) = surcharge.filter(|_| !has_own_rate) {
                let fees = plain
                    .get(&area)
                    .map(|fees| fees.combine(surcharge, Money::saturating_add));
                table.0.insert(area, fees);
            }
        }
        table
    }

    fn of_zones(zones: &[Zone], currency: Currency) -> RateTable {
        let mut rates = BTreeMap::new();
        for zone in zones.iter().filter(|zone| zone.currency == currency) {
            let fees = (!zone.is_excluded).then(|| Fees::of(zone));
            rates.extend(zone.areas().into_iter().map(|area| (area, fees)));
        }
        RateTable(rates)
    }

    fn matching(&self, code: &str) -> Option<(&String, &Option<Fees>)> {
        let (country, postal_code) = code.split_at_checked(COUNTRY_CHARS).unwrap_or_default();
        let covers = |area: &str| is_in_postal_area(country, postal_code, area.get(COUNTRY_CHARS..).unwrap_or(""));
        let areas = (0..=code.len()).rev().filter_map(|length| code.get(..length));
        areas
            .filter_map(|area| self.0.get_key_value(area))
            .find(|(area, _)| covers(area))
    }

    fn get(&self, code: &str) -> Option<Fees> {
        *self.matching(code)?.1
    }

    /// `None` if the lot does not ship there.
    #[must_use]
    pub fn fees_to(&self, destination: &Destination) -> Option<Fees> {
        self.get(destination.as_str())
    }

    /// The fees, if they are the same everywhere.
    #[must_use]
    pub fn as_flat(&self) -> Option<Fees> {
        self.get("")
            .filter(|fees| self.0.values().all(|other| *other == Some(*fees)))
    }

    /// Whether some destination is cheaper than `fees`.
    #[must_use]
    pub fn has_fees_below(&self, fees: Fees) -> bool {
        self.0.values().flatten().any(|other| fees.exceeds(*other))
    }

    /// Each area with its fees, in alphabetical order.
    pub fn areas(&self) -> impl Iterator<Item = (&str, Option<Fees>)> {
        self.0.iter().map(|(area, fees)| (area.as_str(), *fees))
    }

    /// Lowers every fee to at most `cap`.
    pub fn cap_fees(&mut self, cap: Money) {
        for fees in self.0.values_mut().flatten() {
            fees.base = fees.base.min(cap);
            fees.additional = fees.additional.min(cap);
        }
    }

    /// Stops shipping to any part of these countries.
    pub fn exclude(&mut self, countries: &[String]) {
        for country in countries {
            self.0.retain(|area, _| !area.starts_with(country.as_str()));
            if self.get(country).is_some() {
                self.0.insert(country.clone(), None);
            }
        }
    }

    /// A table that ships wherever this one or `promised` does, for the lower of their fees.
    #[must_use]
    pub fn honoring(&self, promised: &RateTable) -> RateTable {
        let lowest = |area: &String| {
            let offered = self.get(area).into_iter().chain(promised.get(area));
            (
                area.clone(),
                offered.reduce(|one, other| one.combine(other, Money::min)),
            )
        };
        let merged: BTreeMap<_, _> = self.0.keys().chain(promised.0.keys()).map(lowest).collect();
        if merged.len() > MAX_MERGED_AREAS {
            return promised.clone();
        }
        RateTable(merged)
    }
}
