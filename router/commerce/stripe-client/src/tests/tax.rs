//! Stripe Tax. The stand-in charges 7.25% in California, also on shipping.

use super::{Site, UNKNOWN_OUTCOMES, currency, settings};
use crate::{Stripe, api::Endpoint, checks, client::Client, tax::objects::Tagged};
use commerce_types::{
    address::Address,
    tax::{
        FilingStep, QuoteItem, QuoteRequest, Reversal, Tax as _, TaxEntry, TaxError, TaxQuote, TaxResult, TaxedAmount,
        TaxedPayment, next_step,
    },
};
use fake_stripe::{AccountSettings, Fault};

const NOTHING: TaxedAmount = TaxedAmount { net: 0, tax: 0 };
const TENTH: TaxedAmount = TaxedAmount { net: 1_040, tax: 75 };
const HALF: TaxedAmount = TaxedAmount { net: 5_200, tax: 377 };

fn items(count: usize) -> Vec<QuoteItem> {
    let item = |at: usize| QuoteItem {
        reference: format!("lot-{at}"),
        price: 10_000,
        shipping_fee: 400,
        is_inclusive: at % 3 == 1,
        category: String::new(),
        tax_code: if at == 2 { "txcd_00000000".into() } else { String::new() },
    };
    (0..count).map(item).collect()
}

async fn quote(stripe: &Stripe, code: &str, postal_code: &str, items: &[QuoteItem]) -> TaxResult<TaxQuote> {
    let address = Address {
        country: "US".into(),
        region: "California".into(),
        postal_code: postal_code.into(),
        ..Address::default()
    };
    let request = QuoteRequest {
        currency: currency(code),
        address: &address,
        items,
    };
    stripe.quote(&request).await
}

/// It knows no entries, as after a restore.
pub(super) async fn taxed_payment(stripe: &Stripe, code: &str, hold: Option<String>, lots: usize) -> TaxedPayment {
    let id = quote(stripe, code, "94080", &items(lots)).await.unwrap().id;
    TaxedPayment {
        reference: hold.clone().unwrap_or_else(|| id.clone()),
        hold,
        quote: id,
        currency: currency(code),
        known_entries: Vec::new(),
    }
}

/// One run of the filing job.
pub(super) async fn file(stripe: &Stripe, payment: &TaxedPayment, returned: TaxedAmount) -> TaxResult<Vec<TaxEntry>> {
    let mut entries = stripe.look_up(payment).await?;
    while let Some(step) = next_step(&entries, returned) {
        let entry = match step {
            FilingStep::Record => stripe.record(payment).await?,
            FilingStep::Reverse(reversal) => stripe.reverse(payment, &entries, &reversal).await?,
        };
        entries.push(entry);
    }
    Ok(entries)
}

fn booked_tax(site: &Site) -> Vec<i64> {
    site.fake.books().tax_transactions.iter().map(|it| it.tax).collect()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: TaxResult<T>, cause: &str) {
    assert!(
        matches!(&result, Err(TaxError::Refused(why)) if why.contains(cause)),
        "{result:?}"
    );
}

#[tokio::test]
async fn a_quote_taxes_each_lot_by_its_terms_and_only_where_registered() {
    let site = Site::start().await;
    let lots = quote(&site.stripe, "USD", "94080", &items(3)).await.unwrap().lots;
    let found = Vec::from_iter(lots.iter().map(|lot| (lot.on_price, lot.on_shipping, lot.rate_ppm)));
    assert_eq!(found, [(725, 29, 72_500), (676, 27, 72_500), (0, 29, 0)]);
    assert_eq!(lots[0].jurisdiction, "US-CA");
    let lots = quote(&site.stripe, "USD", "97201", &items(1)).await.unwrap().lots;
    assert_eq!((lots[0].total(), lots[0].jurisdiction.as_str()), (0, "US-OR"));
}

#[tokio::test]
async fn only_an_invalid_address_is_blamed_on_the_buyer() {
    let site = Site::start().await;
    let mut lots = items(1);
    assert_eq!(quote(&site.stripe, "USD", "9", &lots).await, Err(TaxError::Address));
    site.fake.inject(Fault::ErrorWithoutEffect, "/calculations");
    assert_eq!(
        quote(&site.stripe, "USD", "94080", &lots).await,
        Err(TaxError::Unavailable)
    );
    lots[0].tax_code = "books".into();
    assert_refused(quote(&site.stripe, "USD", "94080", &lots).await, "tax code");
    site.fake.change_account(|it| it.tax_active = false);
    assert_refused(quote(&site.stripe, "USD", "94080", &lots).await, "stripe_tax_inactive");
    site.fake.change_account(|it| it.denied_paths = vec!["/v1/tax/".into()]);
    assert_refused(quote(&site.stripe, "USD", "94080", &lots).await, "permissions");
}

#[tokio::test]
async fn entries_are_found_without_their_ids_or_keys_and_reverse_the_whole_sale() {
    for (code, is_by_card, lots) in [("USD", true, 100), ("KRW", false, 3), ("ISK", true, 1)] {
        let site = Site::start().await;
        let hold = if is_by_card { Some(site.sell().await) } else { None };
        let payment = taxed_payment(&site.stripe, code, hold, lots).await;
        let first = file(&site.stripe, &payment, NOTHING).await.unwrap();
        for returned in [TENTH, HALF, TENTH, first[0].amount] {
            let entries = file(&site.stripe, &payment, returned).await.unwrap();
            site.fake.expire_keys();
            assert_eq!(site.stripe.record(&payment).await.unwrap(), entries[0]);
            let late = site.stripe.reverse(&payment, &first, &Reversal::Refund(HALF)).await;
            assert_eq!(late.unwrap(), entries[1]);
            assert_eq!(site.stripe.look_up(&payment).await.unwrap(), entries);
        }
        let booked = site.fake.books().tax_transactions;
        assert_eq!(booked.len(), 5);
        assert_eq!(booked.iter().map(|it| it.net).sum::<i64>(), 0);
        assert_eq!(booked.iter().map(|it| it.tax).sum::<i64>(), 0);
    }
}

#[tokio::test]
async fn an_unknown_outcome_is_settled_although_the_refund_has_changed() {
    for (returned, kept) in [(HALF, 377), (NOTHING, 754)] {
        let on_entries = [Fault::LoseResponse, Fault::ErrorWithoutEffect].map(|fault| (fault, false));
        for (fault, is_on_bookmark) in UNKNOWN_OUTCOMES
            .map(|fault| (fault, true))
            .into_iter()
            .chain(on_entries)
        {
            let site = Site::start().await;
            let payment = taxed_payment(&site.stripe, "USD", Some(site.sell().await), 1).await;
            for (path, then) in [("/create_from_calculation", NOTHING), ("/create_reversal", returned)] {
                site.fake.inject(
                    fault,
                    if is_on_bookmark {
                        payment.reference.as_str()
                    } else {
                        path
                    },
                );
                assert_eq!(file(&site.stripe, &payment, TENTH).await, Err(TaxError::Unavailable));
                let entries = file(&site.stripe, &payment, then).await.unwrap();
                assert_eq!(entries.len(), booked_tax(&site).len(), "{fault:?} {path}");
            }
            assert_eq!(booked_tax(&site).iter().sum::<i64>(), kept, "{fault:?}");
        }
    }
}

#[tokio::test]
async fn two_nodes_make_one_entry_for_a_number_and_a_slow_one_hides_none() {
    let site = Site::start().await;
    let payment = taxed_payment(&site.stripe, "USD", Some(site.sell().await), 1).await;
    let first = file(&site.stripe, &payment, NOTHING).await.unwrap();
    let refunds = [TENTH, HALF].map(Reversal::Refund);
    let results = tokio::join!(
        site.stripe.reverse(&payment, &first, &refunds[0]),
        site.stripe.reverse(&payment, &first, &refunds[1])
    );
    assert_eq!(site.stripe.record(&payment).await.unwrap(), first[0]);
    let entries = site.stripe.look_up(&payment).await.unwrap();
    assert_eq!([entries.len(), booked_tax(&site).len()], [2, 2]);
    assert!(
        [results.0, results.1]
            .into_iter()
            .flatten()
            .all(|entry| entry == entries[1])
    );
}

#[tokio::test]
async fn a_transaction_whose_id_never_arrives_is_found_by_its_reference() {
    for fault in [Fault::ErrorAfterEffect, Fault::LoseResponse] {
        let site = Site::start().await;
        let payment = taxed_payment(&site.stripe, "USD", Some(site.sell().await), 1).await;
        for (path, returned) in [("/create_from_calculation", NOTHING), ("/create_reversal", HALF)] {
            site.fake.inject(fault, path);
            assert_eq!(file(&site.stripe, &payment, returned).await, Err(TaxError::Unavailable));
            if fault == Fault::LoseResponse {
                site.fake.expire_keys();
            }
            let entries = file(&site.stripe, &payment, returned).await.unwrap();
            assert_eq!(site.stripe.look_up(&payment).await.unwrap(), entries);
        }
        assert_eq!(booked_tax(&site), [754, -377]);
    }
}

#[tokio::test]
async fn a_transaction_that_no_refusal_names_waits_for_the_operator() {
    let site = Site::start().await;
    site.fake.change_account(|it| it.names_taken_references = false);
    let dashboard = Client::new(settings(site.fake.url())).unwrap();
    let payment = taxed_payment(&site.stripe, "USD", Some(site.sell().await), 1).await;
    for path in ["/create_from_calculation", "/create_reversal"] {
        site.fake.inject(Fault::ErrorAfterEffect, path);
        assert_eq!(file(&site.stripe, &payment, HALF).await, Err(TaxError::Unavailable));
        assert_refused(
            file(&site.stripe, &payment, HALF).await,
            "set the metadata rushroom_tax",
        );
        let id = site.fake.books().tax_transactions.pop().unwrap().id;
        let edit = dashboard.api.request_on(Endpoint::UpdateIntent, &payment.reference);
        edit.param("metadata[rushroom_tax]", id).send::<Tagged>().await.unwrap();
    }
    file(&site.stripe, &payment, HALF).await.unwrap();
    assert_eq!(booked_tax(&site), [754, -377]);
}

#[tokio::test]
async fn a_reversal_beyond_stripes_limits_is_refused_and_leaves_the_entries_readable() {
    let site = Site::start().await;
    let payment = taxed_payment(&site.stripe, "USD", None, 1).await;
    assert_refused(
        file(&site.stripe, &payment, TaxedAmount { net: 1, tax: 755 }).await,
        "exceed",
    );
    for tax in 1..=30 {
        file(&site.stripe, &payment, TaxedAmount { net: 14 * tax, tax })
            .await
            .unwrap();
    }
    assert_refused(file(&site.stripe, &payment, HALF).await, "only 30");
    let entries = site.stripe.look_up(&payment).await.unwrap();
    assert_eq!(entries.len(), 31);
    assert!(!next_step(&entries, HALF).unwrap().is_possible(&entries));

    let all = file(&site.stripe, &payment, entries[0].amount).await.unwrap();
    assert_eq!(site.stripe.look_up(&payment).await.unwrap(), all);
    assert_eq!(booked_tax(&site).iter().sum::<i64>(), 0);
}

#[tokio::test]
async fn the_checks_list_tax_registrations_and_missing_permissions() {
    let cases: [(fn(&mut AccountSettings), &str); 6] = [
        (|_| {}, "DE (standard), KR (standard), US-CA (state_sales_tax)"),
        (|it| it.tax_rates_ppm.clear(), "no active registration"),
        (|it| it.tax_active = false, "Stripe Tax is not set up"),
        (
            |it| it.denied_paths = vec!["/v1/tax/".into()],
            "may not read Tax Settings",
        ),
        (
            |it| it.denied_paths = vec!["/v1/tax/tr".into()],
            "may not read Tax Calculations and Transactions",
        ),
        (
            |it| it.denied_paths = vec!["/v1/products".into()],
            "may not read Products",
        ),
    ];
    for (change, expected) in cases {
        let site = Site::start().await;
        site.fake.change_account(change);
        let report = format!("{:?}", checks::run(settings(site.fake.url())).await);
        assert!(report.contains(expected), "{report}");
        assert!(site.fake.take_requests().keys().all(|route| route.starts_with("GET")));
    }
}
