//! Scripted runs for the signed amount, the receipts, the staff's list, the tax bill and gaps in the tax rates.
//!
//! Each ends by damaging what its checker reads, which the checker must notice.

use super::tax::enable;
use crate::{
    checkers::{Checker, decode, read_balances, violations_of},
    clients::{checkout, report_payment},
    market::{KRW, address},
    money::{change_balance, scripts},
    restores::{HOUR_MS, act, line, strikes},
    scripts::{BUYER, SELLER},
    world::{Config, World, id, simulate, sleep_ms},
};
use commerce::{
    Commerce,
    orders::{
        model::{Action, LineState, Money, Order},
        reviews::UserExposure,
        staff::BalanceChange,
    },
    site::{self, SiteEdit},
};
use commerce_types::tax::{TaxRate, TaxSettings, TaxSource};
use serde_json::json;
use std::sync::Arc;

fn cards() -> Config {
    Config {
        has_policy: true,
        ..scripts::config()
    }
}

fn with_site(config: Config, script: impl AsyncFnOnce(&Arc<World>)) {
    simulate(config, async |world| {
        world.register_seller(&id(SELLER)).await;
        world.register(&id(BUYER));
        if world.config.has_cards {
            world.onboard(SELLER);
        }
        script(world).await;
    });
}

/// Asserts that a checker passes, and that it reports `evidence` after `damage`.
fn assert_notices(world: &World, checker: Checker, evidence: &str, damage: impl FnOnce()) {
    let has_evidence = || {
        let found = violations_of(world, &[checker]);
        found.iter().any(|(_, message)| message.contains(evidence))
    };
    assert!(!has_evidence(), "{:?}", violations_of(world, &[checker]));
    damage();
    assert!(has_evidence(), "{checker:?} missed {evidence:?}");
}

#[test]
fn commission_on_a_direct_payment_is_in_the_balance_and_stops_an_erasure() {
    with_site(Config::scripted(20), async |world| {
        let lot = scripts::sell(world, "jar").await;
        for (user, action) in [
            (BUYER, checkout(&id(BUYER), 1, vec![lot.clone()])),
            (BUYER, report_payment()),
            (SELLER, Action::ConfirmPayment { amount: None }),
        ] {
            act(world, user, &lot, action).await.unwrap();
        }
        read_balances(world).await;
        assert_eq!(violations_of(world, &[Checker::Ledger]), []);
        assert_notices(world, Checker::Ledger, "shows -375, not 0", || {
            world.put("ledger_balance", &id(SELLER), "KRW", json!({}));
        });
    });
}

#[test]
fn a_held_balance_is_in_the_staffs_list() {
    with_site(cards(), async |world| {
        let credit = BalanceChange::Adjust(KRW, 1_000);
        for change in [BalanceChange::Hold, credit] {
            change_balance(world, SELLER, change).await.unwrap();
        }
        sleep_ms(HOUR_MS).await;
        assert_notices(world, Checker::Closure, "who do not see it", || {
            let record = world.state().of_kind("ranked_exposure").next().unwrap().clone();
            let mut entry: UserExposure = decode(&record);
            entry.waits.clear();
            world.put("ranked_exposure", &record.partition, &record.name, json!(entry));
        });
    });
}

#[test]
fn a_refund_leaves_the_receipt_as_it_was() {
    with_site(cards(), async |world| {
        world.save_wallet(&id(BUYER), "good");
        let lot = scripts::sell(world, "jar").await;
        sleep_ms(HOUR_MS).await;
        act(world, SELLER, &lot, Action::Refund).await.unwrap();
        sleep_ms(HOUR_MS).await;
        assert_notices(world, Checker::Sales, "the receipt", || {
            let record = world.state().of_kind("order").next().unwrap().clone();
            let mut order: Order = decode(&record);
            order.lines[0].price = Money::ZERO;
            world.put("order", &record.partition, &record.name, json!(order));
        });
    });
}

#[test]
fn a_buyer_cannot_run_up_the_tax_services_bill() {
    with_site(cards(), async |world| {
        enable(world).await;
        let lot = scripts::sell(world, "jar").await;
        let mut accepted = 0;
        for number in 0..40 {
            let change = checkout(&id(BUYER), number, vec![lot.clone()]);
            accepted += usize::from(act(world, BUYER, &lot, change).await.is_ok());
        }
        assert_eq!(accepted, 12);
        assert_notices(world, Checker::Ledger, "was quoted for 13 addresses", || {
            for streets in world.state().processor.tax.quoted_streets.values_mut() {
                streets.insert("one more".into());
            }
        });
    });
}

#[test]
fn a_region_that_the_rates_lack_earns_no_strike_but_a_misspelt_province_does() {
    for config in [Config::scripted(20), cards()] {
        for (country, is_gap) in [("AU", true), ("CA", false)] {
            with_site(config.clone(), async |world| {
                tax_one_region(world, country).await;
                let lot = scripts::sell(world, "jar").await;
                let action = checkout_in(country, "Victoria", &lot);
                act(world, BUYER, &lot, action).await.unwrap_err();
                assert!(line(world, &lot).tax.is_address_refused);
                sleep_ms(2 * HOUR_MS).await;
                assert_eq!(line(world, &lot).state(), LineState::Canceled);
                assert_eq!(strikes(world), usize::from(!is_gap), "{country}");

                let now_ms = world.now_ms();
                world.state().decisions.victims.insert(lot, now_ms);
                assert_eq!(violations_of(world, &[Checker::Fairness]).is_empty(), is_gap);
            });
        }
    }
}

#[test]
fn a_refused_address_can_always_be_corrected_and_then_excuses_nothing() {
    with_site(Config::scripted(20), async |world| {
        tax_one_region(world, "AU").await;
        let lot = scripts::sell(world, "jar").await;
        for _ in 0..20 {
            let refused = act(world, BUYER, &lot, checkout_in("AU", "Victoria", &lot)).await;
            assert!(refused.is_err());
            act(world, BUYER, &lot, checkout_in("AU", "NT", &lot)).await.unwrap();
        }
        sleep_ms(2 * HOUR_MS).await;
        assert_eq!((line(world, &lot).state(), strikes(world)), (LineState::Canceled, 1));
    });
}

fn checkout_in(country: &str, region: &str, lot: &auction::Id) -> Action {
    let mut address = address(&id(BUYER), 1);
    address.country = country.into();
    address.region = region.into();
    Action::Checkout {
        address,
        lots: vec![lot.clone()],
        total: None,
        guest_name: String::new(),
    }
}

async fn tax_one_region(world: &World, country: &str) {
    let rate = TaxRate {
        country: country.into(),
        region: "NT".into(),
        rate_ppm: 100_000,
        ..TaxRate::default()
    };
    let edit = SiteEdit::Tax(Box::new(TaxSettings {
        is_enabled: true,
        source: TaxSource::Table,
        rates: vec![rate],
        ..TaxSettings::default()
    }));
    let save = |cx: Arc<Commerce>| async move { site::edit(&cx, edit).await };
    world.spawn_on(0, None, save).await.unwrap().unwrap();
    sleep_ms(60_000).await;
}
