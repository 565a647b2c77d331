//! The tax port over the operator's own rates. It needs no service, and the ledger is its only record.

use super::{
    amounts::{LotTax, TaxScope, tax_on, tax_within},
    port::{QuoteItem, QuoteRequest, Tax, TaxError, TaxQuote, TaxResult},
    settings::TaxRate,
};
use crate::address::{Address, folded, is_in_postal_area, known_region};

/// Taxes each lot by the most specific row: the longest postal prefix, then a region, then a category.
///
/// An address that matches no row is untaxed, unless rows name regions and its own may be misspelt. It is then refused.
#[derive(Clone, Copy, Debug)]
pub struct RateTable<'a>(pub &'a [TaxRate]);

fn region_code(country: &str, region: &str) -> String {
    known_region(country, region).map_or_else(|| folded(region), String::from)
}

impl TaxScope {
    /// Whether a tax of this scope is the same at both addresses.
    #[must_use]
    pub fn is_same_at(self, one: &Address, other: &Address) -> bool {
        one.country == other.country
            && (self < TaxScope::Region
                || region_code(&one.country, &one.region) == region_code(&one.country, &other.region))
            && (self < TaxScope::PostalCode || folded(&one.postal_code) == folded(&other.postal_code))
    }
}

impl TaxRate {
    /// The row's place in reports, such as `US-NY-100`.
    #[must_use]
    pub fn jurisdiction(&self) -> String {
        let mut parts = vec![self.country.clone(), folded(&self.region), folded(&self.postal_prefix)];
        parts.retain(|part| !part.is_empty());
        parts.join("-")
    }

    fn covers(&self, address: &Address) -> bool {
        let region = region_code(&self.country, &address.region);
        let mut names = self.region_names.iter().chain([&self.region]);
        (self.region.is_empty() || names.any(|name| region_code(&self.country, name) == region))
            && is_in_postal_area(
                &self.country,
                &folded(&address.postal_code),
                &folded(&self.postal_prefix),
            )
    }

    fn scope(&self) -> TaxScope {
        if !self.postal_prefix.is_empty() {
            TaxScope::PostalCode
        } else if self.region.is_empty() {
            TaxScope::Country
        } else {
            TaxScope::Region
        }
    }
}

impl RateTable<'_> {
    /// The tax on each item.
    pub fn calculate(self, address: &Address, items: &[QuoteItem]) -> TaxResult<Vec<LotTax>> {
        let mut rows: Vec<&TaxRate> = self.0.iter().filter(|row| row.country == address.country).collect();
        let scope = rows.iter().map(|row| row.scope()).max();
        let names_regions = rows.iter().any(|row| !row.region.is_empty());
        rows.retain(|row| row.covers(address));
        // In the US, an address that was stored before release 0.6.0 can have any text.
        let is_matched = rows.iter().any(|row| address.country != "US" || !row.region.is_empty());
        if names_regions && !is_matched && known_region(&address.country, &address.region).is_none() {
            return Err(match address.country.as_str() {
                "US" | "CA" => TaxError::Address,
                _ => TaxError::UnlistedRegion,
            });
        }
        rows.sort_by_key(|row| {
            (
                folded(&row.postal_prefix).len(),
                !row.region.is_empty(),
                !row.category.is_empty(),
            )
        });
        let tax_of = |item: &QuoteItem| {
            let row = rows
                .iter()
                .rfind(|row| row.category.is_empty() || row.category == item.category);
            let rate_ppm = row.map_or(0, |row| row.rate_ppm);
            let shipping_ppm = row.filter(|row| row.taxes_shipping).map_or(0, |row| row.rate_ppm);
            let tax = if item.is_inclusive { tax_within } else { tax_on };
            LotTax {
                on_price: tax(item.price, rate_ppm),
                on_shipping: tax(item.shipping_fee, shipping_ppm),
                jurisdiction: row.map_or_else(|| address.country.clone(), |row| row.jurisdiction()),
                rate_ppm,
                scope: scope.unwrap_or(TaxScope::Country),
            }
        };
        Ok(items.iter().map(tax_of).collect())
    }
}

#[erased::boxed]
impl Tax for RateTable<'_> {
    async fn quote(&self, request: &QuoteRequest<'_>) -> TaxResult<TaxQuote> {
        Ok(TaxQuote {
            id: String::new(),
            lots: self.calculate(request.address, request.items)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row([country, region, postal_prefix, category]: [&str; 4], rate_ppm: u32) -> TaxRate {
        TaxRate {
            country: country.into(),
            region: region.into(),
            region_names: Vec::from_iter((region == "NY").then(|| "New York".to_owned())),
            postal_prefix: postal_prefix.into(),
            category: category.into(),
            rate_ppm,
            taxes_shipping: region != "CA",
        }
    }

    /// The jurisdiction, and the tax on a price of 10,000 and on a shipping fee of 500.
    fn tax([country, region, postal_code, category]: [&str; 4], is_inclusive: bool) -> TaxResult<String> {
        let rates = [
            row(["US", "NY", "100", ""], 88_750),
            row(["US", "NY", "", "fashion"], 0),
            row(["US", "NY", "", ""], 40_000),
            row(["US", "CA", "", ""], 72_500),
            row(["KR", "", "", ""], 100_000),
        ];
        let address = Address {
            country: country.into(),
            region: region.into(),
            postal_code: postal_code.into(),
            ..Address::default()
        };
        let item = QuoteItem {
            reference: "lot".into(),
            price: 10_000,
            shipping_fee: 500,
            is_inclusive,
            category: category.into(),
            tax_code: String::new(),
        };
        let lot = RateTable(&rates).calculate(&address, &[item])?.remove(0);
        Ok(format!("{} {} {}", lot.jurisdiction, lot.on_price, lot.on_shipping))
    }

    #[test]
    fn the_most_specific_row_applies() {
        for (sale, expected) in [
            (["US", "n.y.", "10001-1234", ""], "US-NY-100 888 44"),
            (["US", "new york", "12207", "art"], "US-NY 400 20"),
            (["US", "NY", "12207", "fashion"], "US-NY 0 0"),
            (["US", "CA", "94103", ""], "US-CA 725 0"),
            (["US", "California", "94103", ""], "US-CA 725 0"),
            (["US", "MT", "59601", ""], "US 0 0"),
            (["JP", "", "100-0001", ""], "JP 0 0"),
        ] {
            assert_eq!(tax(sale, false).unwrap(), expected);
        }
    }

    #[test]
    fn an_inclusive_price_contains_its_tax() {
        assert_eq!(tax(["KR", "", "04524", ""], true).unwrap(), "KR 909 45");
    }

    #[test]
    fn a_misspelt_region_is_refused() {
        assert_eq!(tax(["US", "Nwe York", "12207", ""], false), Err(TaxError::Address));
    }
}
