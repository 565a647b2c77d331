//! How zones, surcharges, exclusions and pre-bids combine.

use super::*;

const STANDARD: Fees = Fees {
    base: 3_000,
    additional: 500,
};

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(String::from).collect()
}

fn zone(countries: &str, prefixes: &str, fee: Option<Money>) -> Zone {
    Zone {
        currency: Currency::parse("KRW").unwrap(),
        countries: words(countries),
        postal_prefixes: words(prefixes),
        fee: fee.unwrap_or(0),
        additional_fee: 0,
        is_excluded: fee.is_none(),
    }
}

fn table(zones: &[Zone], currency: &str) -> RateTable {
    let site = ShippingSettings {
        home_countries: words("KR"),
        surcharges: vec![zone("KR", "63", Some(3_000)), zone("KR", "63000", Some(7_000))],
        ..ShippingSettings::default()
    };
    RateTable::new(STANDARD, zones, &site, Currency::parse(currency).unwrap())
}

/// The base fees to Seoul, Jeju, an island off Jeju, and Tokyo.
fn base_fees(table: &RateTable) -> [Option<Money>; 4] {
    [("KR", "06236"), ("kr", "6-31 22"), ("KR", "63000"), ("JP", "100-0001")]
        .map(|(country, code)| Some(table.fees_to(&Destination::new(country, code))?.base))
}

#[test]
fn the_longest_prefix_decides_and_a_sellers_zone_replaces_the_surcharge() {
    for (zones, expected) in [
        (vec![], [Some(3_000), Some(6_000), Some(10_000), None]),
        (
            vec![zone("KR JP", "", Some(0))],
            [Some(0), Some(3_000), Some(7_000), Some(0)],
        ),
        (
            vec![zone("KR", "63", Some(4_000))],
            [Some(3_000), Some(4_000), Some(4_000), None],
        ),
        (vec![zone("KR", "63", None)], [Some(3_000), None, None, None]),
        (
            vec![zone("KR", "", None), zone("", "", Some(9))],
            [None, None, None, Some(9)],
        ),
    ] {
        assert_eq!(base_fees(&table(&zones, "KRW")), expected, "{zones:?}");
        assert_eq!(
            base_fees(&table(&zones, "USD")),
            [Some(3_000), Some(3_000), Some(3_000), None]
        );
    }
}

#[test]
fn the_sites_exclusions_and_cap_override_the_seller() {
    let mut rates = table(&[zone("", "", Some(1)), zone("JP", "100", Some(2))], "KRW");
    rates.exclude(&words("JP"));
    rates.cap_fees(7_000);
    assert_eq!(base_fees(&rates), [Some(3_000), Some(6_000), Some(7_000), None]);
}

#[test]
fn a_promised_destination_stays_and_gets_no_dearer() {
    let promised = table(&[zone("JP", "", Some(9_000))], "KRW");
    let changed = table(&[zone("KR", "", Some(1_000)), zone("KR", "631", Some(50_000))], "KRW");
    let expected = [Some(1_000), Some(6_000), Some(8_000), Some(9_000)];
    assert_eq!(base_fees(&changed.honoring(&promised)), expected);
    assert_eq!(promised.as_flat(), None);
    let earlier = RateTable::flat(STANDARD);
    assert_eq!(table(&[], "KRW").honoring(&earlier).as_flat(), Some(STANDARD));
}
