//! The presets' data files, and how a preset combines with what the operator has already set.

use auction::Currency;
use commerce_core::{
    chargeable::check_shipping_rate,
    context::Context,
    site::{AppliedPreset, MarketRules},
};
use commerce_types::{
    identity::{IdentityRules, Trigger},
    returns::ReturnSettings,
    shipping::{ShippingSettings, Zone},
    tax::{Liability, TaxRate, TaxSettings, TaxSource},
};
use serde::Deserialize;
use std::{collections::BTreeMap, sync::LazyLock};

const FILES: [&str; 3] = [
    include_str!("data/kr.json"),
    include_str!("data/us.json"),
    include_str!("data/eu.json"),
];

#[allow(clippy::expect_used, reason = "the files are embedded, and tests parse them")]
pub(super) static PRESETS: LazyLock<[Preset; FILES.len()]> =
    LazyLock::new(|| FILES.map(|text| serde_json::from_str(text).expect("a preset's file is valid")));

/// One data file. Its sections have their stored formats.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Preset {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) name_ko: String,
    /// Where its operator can be established, with each country's currency.
    pub(super) countries: BTreeMap<String, Currency>,
    /// The business details that the checklist asks for, besides the legal name.
    pub(super) operator_fields: Vec<String>,
    sellers: IdentityRules,
    pub(super) returns: ReturnSettings,
    #[serde(default)]
    surcharges: Vec<Zone>,
    pub(super) tax: PresetTax,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PresetTax {
    is_inclusive: bool,
    liability: Liability,
    /// Only rows for a whole country, because a partial table would refuse the other addresses.
    rates: Vec<TaxRate>,
    /// The regions whose rows together cover a country.
    pub(super) regions: Vec<String>,
    /// Whether the checklist asks for a rate on the commission.
    pub(super) taxes_commission: bool,
    commission_rate_ppm: u32,
    /// Whether traders in the preset's other countries account for that tax themselves.
    has_reverse_charge: bool,
    /// `None` if the market has several time zones.
    utc_offset_minutes: Option<i32>,
    seller_report: Trigger,
}

pub(super) fn find(id: &str) -> Option<&'static Preset> {
    PRESETS.iter().find(|preset| preset.id == id)
}

impl Preset {
    /// The countries whose currency the site's card processor can charge.
    pub(super) fn available_countries(&self, cx: &Context) -> Vec<String> {
        // Free shipping fails only for its currency.
        let is_chargeable = |currency: Currency| check_shipping_rate(cx, currency, 0, 0).is_ok();
        let available = self.countries.iter().filter(|(_, currency)| is_chargeable(**currency));
        available.map(|(country, _)| country.clone()).collect()
    }

    /// The rules of an operator in `country`, or `None` if the preset lacks it. Merging again changes nothing, so a
    /// request can be retried.
    pub(super) fn merge(&self, mut rules: MarketRules, country: &str) -> Option<MarketRules> {
        let currency = self.countries.get(country)?;
        if !rules.currencies.contains(currency) {
            rules.currencies.insert(0, *currency);
        }
        // That rate belongs to the operator's former country.
        if rules.preset.as_ref().is_some_and(|earlier| earlier.country != country) {
            rules.tax.commission.rate_ppm = 0;
        }
        rules.preset = Some(AppliedPreset {
            id: self.id.clone(),
            country: country.into(),
        });
        rules.sellers = Some(self.sellers.clone());
        rules.returns = ReturnSettings {
            decision_days: rules.returns.decision_days,
            rejects_undecided: rules.returns.rejects_undecided,
            ..self.returns
        };
        self.merge_shipping(&mut rules.shipping, country);
        self.merge_tax(&mut rules.tax, country);
        Some(rules)
    }

    fn merge_shipping(&self, shipping: &mut ShippingSettings, country: &str) {
        shipping.is_enabled = true;
        shipping.excluded_countries.retain(|code| code != country);
        if !shipping.home_countries.iter().any(|code| code == country) {
            shipping.home_countries = vec![country.into()];
        }
        if shipping.surcharges.is_empty() {
            shipping.surcharges.clone_from(&self.surcharges);
        }
    }

    fn merge_tax(&self, tax: &mut TaxSettings, country: &str) {
        tax.is_enabled = true;
        tax.is_inclusive = self.tax.is_inclusive;
        tax.liability = self.tax.liability;
        tax.utc_offset_minutes = self.tax.utc_offset_minutes.unwrap_or(tax.utc_offset_minutes);
        if tax.seller_report == Trigger::Never {
            tax.seller_report.clone_from(&self.tax.seller_report);
        }
        if tax.liability == Liability::Seller {
            tax.source = TaxSource::Table;
        }
        for row in &self.tax.rates {
            if !has_standard_rate(&tax.rates, &row.jurisdiction()) {
                tax.rates.push(row.clone());
            }
        }
        if tax.commission.rate_ppm == 0 {
            tax.commission.rate_ppm = self.tax.commission_rate_ppm;
        }
        let countries = self.countries.keys();
        let others = countries.filter(|code| self.tax.has_reverse_charge && code.as_str() != country);
        tax.commission.reverse_charge_countries = others.cloned().collect();
    }
}

/// Whether a row applies to every category in all of a place, such as `KR` or `US-CA`.
pub(super) fn has_standard_rate(rates: &[TaxRate], place: &str) -> bool {
    rates
        .iter()
        .any(|row| row.category.is_empty() && row.jurisdiction() == place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use commerce_core::site::Site;
    use commerce_types::address::is_country;
    use router_core::util::currency::is_iso_4217;

    #[test]
    fn every_country_merges_idempotently_and_refuses_no_address() {
        for preset in &*PRESETS {
            for (country, currency) in &preset.countries {
                assert!(is_country(country) && is_iso_4217(currency.as_str()), "{country}");
                let rules = preset.merge(MarketRules::of(&Site::default()), country).unwrap();
                assert!(rules.tax.rates.iter().all(|row| row.jurisdiction() == row.country));
                assert!(!rules.tax.commission.reverse_charge_countries.contains(country));
                assert_eq!(preset.merge(rules.clone(), country), Some(rules));
            }
        }
    }

    #[test]
    fn another_country_does_not_inherit_the_tax_on_the_commission() {
        let korean = find("kr")
            .unwrap()
            .merge(MarketRules::of(&Site::default()), "KR")
            .unwrap();
        assert_eq!(korean.tax.commission.rate_ppm, 100_000);
        let french = find("eu").unwrap().merge(korean, "FR").unwrap();
        assert_eq!(french.tax.commission.rate_ppm, 0);
        assert_eq!(french.shipping.home_countries, ["FR"]);
    }
}
