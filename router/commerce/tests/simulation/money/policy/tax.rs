//! The schemes on a site with tax, under faults, an outage of the tax service and a restore.

use super::{config, scenarios::Scenario, wind_down};
use crate::{
    cards::tax::{UNKNOWN_BUYER, rates},
    checkers::{decode, violations},
    clients::ship,
    money::{
        BYSTANDER, FAULTS_MS, LEAD_MS, assert_no_failures, lose_recent_history, plan_sales, scripts, set_up,
        survives_restore,
    },
    restores::{HOUR_MS, act, line, strikes},
    scripts::{BUYER, SELLER},
    workload::Plan,
    world::{Config, World, id, simulate, sleep_ms},
};
use commerce::{
    Commerce,
    identity::{
        BusinessDetails,
        invoices::{Invoice, IssueInvoices},
    },
    inbox::{ActivityKind, InboxEntry},
    orders::model::LineState,
    records::Page,
    site::{self, SiteEdit},
};
use commerce_types::tax::{CommissionTax, TaxEntryKind, TaxSettings, TaxSource};
use std::sync::Arc;

/// Odd seeds have inclusive prices.
pub(super) async fn enable(world: &World) {
    let edit = SiteEdit::Tax(Box::new(TaxSettings {
        is_enabled: true,
        is_inclusive: world.config.seed & 1 == 1,
        source: TaxSource::Provider,
        rates: rates(),
        commission: CommissionTax {
            rate_ppm: 100_000,
            ..CommissionTax::default()
        },
        ..TaxSettings::default()
    }));
    let save = |cx: Arc<Commerce>| async move { site::edit(&cx, edit).await };
    world.spawn_on(0, None, save).await.unwrap().unwrap();
}

/// It can outlast a payment period.
async fn stop_service(world: Arc<World>) {
    world.state().processor.tax.is_down = true;
    sleep_ms(world.random(10_000..=70_000)).await;
    world.state().processor.tax.is_down = false;
}

fn run(seed: u64, disrupt: impl FnOnce(&mut Plan)) -> Arc<World> {
    simulate(config(seed), async |world| {
        enable(world).await;
        set_up(world).await;
        world.register(&id(UNKNOWN_BUYER));
        world.save_wallet(&id(UNKNOWN_BUYER), "good");
        world.open_lot(&id("unaddressed"), &id(BYSTANDER), &[id(UNKNOWN_BUYER)], 5_000);
        let mut plan = plan_sales(world);
        plan.at(LEAD_MS + 10_000..=LEAD_MS + 20_000, stop_service);
        disrupt(&mut plan);
        plan.run_with_faults(LEAD_MS, FAULTS_MS).await;
        wind_down(world).await;
    })
}

/// A taxed sale that a bank takes back and then restores. `crate::formats` pins what it writes.
async fn win_late(world: &Arc<World>) {
    enable(world).await;
    Scenario::LateWin.set_up(world).await;
    Scenario::LateWin.run(world.clone()).await;
    sleep_ms(LEAD_MS).await;
}

/// Issues the invoices for that sale twice, as a repeated job does, and returns the stored ones.
pub(super) async fn invoice_late_win(world: &Arc<World>) -> Vec<Invoice> {
    win_late(world).await;
    let issue = IssueInvoices {
        seller: Scenario::LateWin.seller(0),
        issuer: BusinessDetails::default(),
        at_ms: world.now_ms() + 32 * 86_400_000,
        utc_offset_minutes: 0,
    };
    let send = |cx: Arc<Commerce>| async move {
        let (first, second) = tokio::join!(cx.call(&issue), cx.call(&issue));
        first.and(second)?;
        cx.records.list::<Invoice>(&issue.seller, Page::first(10)).await
    };
    let stored = world.spawn_on(0, None, send).await.unwrap().unwrap();
    stored.into_iter().map(|invoice| invoice.value).collect()
}

#[test]
fn concurrent_jobs_issue_one_invoice() {
    simulate(config(0), async |world| {
        assert_eq!(invoice_late_win(world).await.len(), 1);
    });
}

#[test]
fn invoices_match_the_ledger_and_the_checker_notices_a_copy() {
    simulate(config(0), async |world| {
        let mut invoices = invoice_late_win(world).await;
        wind_down(world).await;
        assert_no_failures(std::slice::from_ref(world), |_| true);
        // The second line credits the first, so a whole copy would not change any sum.
        invoices[0].commission.lines.truncate(1);
        let copy = serde_json::json!(invoices[0]);
        world.put("commission_invoice", &Scenario::LateWin.seller(0), "copy", copy);
        let found = format!("{:?}", violations(world));
        assert!(
            found.contains("two invoices") && found.contains("the invoices differ"),
            "{found}"
        );
    });
}

fn entry_kinds(world: &World) -> Vec<TaxEntryKind> {
    let state = world.state();
    state
        .processor
        .tax
        .entries
        .values()
        .flatten()
        .map(|entry| entry.kind.clone())
        .collect()
}

#[test]
fn tax_is_charged_owed_and_filed_exactly_under_faults() {
    let worlds = Vec::from_iter(crate::seeds().step_by(3).map(|seed| run(seed, |_| {})));
    assert_no_failures(&worlds, |_| true);
    if crate::seeds().count() >= crate::DEFAULT_SEEDS.count() {
        assert!(
            worlds
                .iter()
                .any(|world| entry_kinds(world).contains(&TaxEntryKind::Reversal))
        );
        let orders = worlds.iter().flat_map(|world| world.state().orders());
        assert!(
            orders
                .flat_map(|order| order.lines)
                .any(|line| line.tax.is_address_refused)
        );
    }
}

#[test]
fn a_restore_loses_no_tax_and_files_none_twice_under_faults() {
    let disrupt = |plan: &mut Plan| plan.at(LEAD_MS - 5_000..=LEAD_MS + 5_000, lose_recent_history);
    let worlds = Vec::from_iter(crate::seeds().step_by(5).map(|seed| run(seed, disrupt)));
    assert_no_failures(&worlds, survives_restore);
}

#[test]
fn a_late_win_undoes_its_tax_reversal_and_the_checker_notices_otherwise() {
    let world = simulate(config(0), async |world| {
        win_late(world).await;
        wind_down(world).await;
    });
    assert_no_failures(std::slice::from_ref(&world), |_| true);
    for entries in world.state().processor.tax.entries.values_mut() {
        entries.retain(|entry| !matches!(entry.kind, TaxEntryKind::Undo(_)));
    }
    let found = violations(&world);
    assert!(
        found.iter().any(|(_, message)| message.contains("the tax service has")),
        "{found:?}"
    );
}

#[test]
fn a_buyer_is_asked_to_pay_and_gets_no_strike_if_their_parcel_ships_during_a_quote() {
    let config = Config {
        has_policy: true,
        ..scripts::config()
    };
    simulate(config, async |world| {
        enable(world).await;
        world.register_seller(&id(SELLER)).await;
        world.onboard(SELLER);
        world.register(&id(BUYER));
        world.save_wallet(&id(BUYER), "good");
        world.create_show("show", &[id("paid"), id("unquoted")]);
        let paid = scripts::sell(world, "paid").await;
        world.state().processor.tax.is_down = true;
        let unquoted = scripts::sell(world, "unquoted").await;
        let shipped_ms = world.now_ms();
        act(world, SELLER, &paid, ship(1, None)).await.unwrap();
        world.state().processor.tax.is_down = false;
        sleep_ms(600_000).await;

        assert_eq!(line(world, &unquoted).state(), LineState::AwaitingCheckout);
        let entries = Vec::from_iter(world.state().of_kind("inbox_entry").map(decode::<InboxEntry>));
        let mut new = entries.iter().filter(|entry| entry.activity.at_ms >= shipped_ms);
        assert!(new.any(|entry| entry.activity.kind == ActivityKind::PaymentDue));
        sleep_ms(2 * HOUR_MS).await;
        assert_eq!(
            (line(world, &unquoted).state(), strikes(world)),
            (LineState::Canceled, 0)
        );
    });
}
