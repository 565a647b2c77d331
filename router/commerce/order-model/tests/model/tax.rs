//! Tax on sales and on commission. Both rates are 10% unless a test says otherwise.

use super::*;
use commerce_types::tax::{Liability, QuoteItem, RateTable, SaleTax, TaxKind, TaxQuote, TaxRate, TaxTerms};

const TEN_PERCENT_PPM: u32 = 100_000;

pub(super) fn taxed(is_inclusive: bool, liability: Liability) -> SaleTerms {
    let tax = Some(TaxTerms {
        sale: Some(SaleTax {
            is_inclusive,
            liability,
        }),
        commission_ppm: TEN_PERCENT_PPM,
        is_reverse_charged: false,
    });
    SaleTerms { tax, ..NEW_TERMS }
}

/// The responses that the order waits for, with the buyer's saved card.
pub(super) fn quotes(shop: &Shop, rate_ppm: u32) -> Vec<Action> {
    let rates = [TaxRate {
        rate_ppm,
        taxes_shipping: true,
        ..TaxRate::default()
    }];
    let respond = |basis: TaxBasis| {
        let lines = basis.lines.iter().map(|at| &shop.order.lines[*at]);
        let items = Vec::from_iter(lines.map(|line| QuoteItem {
            reference: line.transfer_name(),
            price: line.price.get(),
            shipping_fee: line.shipping_fee.get(),
            is_inclusive: line.sale_tax().unwrap().is_inclusive,
            category: String::new(),
            tax_code: String::new(),
        }));
        let lots = RateTable(&rates).calculate(&basis.address, &items).unwrap();
        let card = ChargeSource::SavedCard {
            customer: "customer".into(),
            card: "card".into(),
        };
        Action::Tax(TaxAction::StoreQuote {
            basis: basis.hash,
            quote: TaxQuote {
                id: "quote".into(),
                lots,
            },
            source: (shop.mode == PaymentMode::Provider).then_some(card),
        })
    };
    shop.order.unquoted(shop.now_ms).into_iter().map(respond).collect()
}

fn quote(shop: &mut Shop) {
    for response in quotes(shop, TEN_PERCENT_PPM) {
        shop.ok(System, 0, response);
    }
}

fn refuse_address(shop: &mut Shop) {
    let basis = shop.order.unquoted(shop.now_ms).remove(0).hash;
    let is_excused = false;
    shop.ok(System, 0, Action::Tax(TaxAction::RefuseAddress { basis, is_excused }));
}

fn unpaid(lots: usize, mode: PaymentMode) -> Shop {
    Shop::with(lots, mode, taxed(false, Liability::Site))
}

fn charged(lots: usize, terms: SaleTerms) -> Shop {
    let mut shop = Shop::with(lots, PaymentMode::Provider, terms);
    shop.ok(System, 0, win());
    assert!(shop.order.payments.is_empty());
    quote(&mut shop);
    shop.finish_charge(0, ChargeOutcome::Paid("hold".into()));
    shop
}

fn move_house() -> Action {
    Action::Checkout {
        address: address("Side Street 2"),
        lots: Vec::new(),
        total: None,
        guest_name: String::new(),
    }
}

fn fault_at_deadline(mut shop: Shop) -> Fault {
    shop.now_ms = shop.order.next_deadline_ms().unwrap();
    shop.ok(System, 0, Action::Expire);
    assert_eq!(shop.states(), [LineState::Canceled]);
    shop.order.fault(
        LineIndex(0),
        Incident::Canceled {
            has_failed_charge: false,
        },
    )
}

#[test]
fn the_site_withholds_only_the_tax_that_it_owes() {
    for (terms, total, owed) in [
        (taxed(false, Liability::Site), 14_300, 1_400),
        (taxed(true, Liability::Site), 13_000, 909 + 273 + 100),
        (taxed(false, Liability::Seller), 14_300, 100),
        (taxed(true, Liability::Seller), 13_000, 100),
    ] {
        let mut shop = charged(1, terms);
        shop.ok(Seller, 0, ship("1", None));
        shop.ok(Buyer, 0, Action::ConfirmDelivery);
        assert_eq!(shop.transfer(), [(Payout, total, 1_000 + owed)]);
        assert_eq!(shop.ledger.of(Account::TaxOwed), -i128::from(owed));
        shop.ok(Seller, 0, Action::RefundInFull);
        shop.transfer();
        assert_eq!((shop.money(), shop.ledger.of(Account::TaxOwed)), ([0; 4], 0));
    }
}

#[test]
fn no_kind_of_payment_begins_without_a_quote() {
    use PaymentMode::{Direct, Provider};
    let page = Action::Charge {
        source: ChargeSource::PaymentPage,
        amount: None,
    };
    let external = Action::MarkPaid {
        reference: "tx".into(),
        amount: None,
    };
    for (mode, role, action) in [
        (Provider, Buyer, page),
        (Provider, Buyer, Action::PayWithoutCheckout { method: "card".into() }),
        (Provider, Operator, external),
        (Direct, Buyer, report()),
        (Direct, Seller, confirm(None)),
    ] {
        let mut shop = unpaid(1, mode);
        assert!(matches!(shop.act(role, 0, action.clone()), Err(Error::WrongState(_))));
        shop.ok(Buyer, 0, checkout(&[]));
        assert!(matches!(shop.act(role, 0, action.clone()), Err(Error::Unavailable(_))));
        quote(&mut shop);
        shop.ok(role, 0, action);
        assert_eq!(shop.order.payments[0].amount, 14_300);
    }
}

#[test]
fn a_quote_counts_only_for_its_address_and_its_lots() {
    for (line, change) in [(0, move_house()), (1, Action::Cancel)] {
        let mut shop = unpaid(2, PaymentMode::Direct);
        shop.ok(Buyer, 0, checkout(&[1]));
        let late = quotes(&shop, TEN_PERCENT_PPM).remove(0);
        quote(&mut shop);
        let changed = apply(&shop.order, &shop.request(Buyer, line, change)).unwrap();
        assert!(changed.effects.contains(&Effect::QuoteTax));
        shop.commit(changed);
        shop.ok(System, 0, late);
        assert!(matches!(shop.act(Buyer, 0, report()), Err(Error::Unavailable(_))));
    }
}

#[test]
fn only_staff_move_a_paid_parcel_out_of_its_jurisdiction() {
    let mut shop = charged(1, taxed(false, Liability::Site));
    let correct = |country: &str| Action::CorrectAddress {
        address: Address {
            country: country.into(),
            ..address("Side Street 2")
        },
    };
    shop.ok(Buyer, 0, correct(""));
    let refused = shop.act(Buyer, 0, correct("US"));
    assert!(matches!(
        refused,
        Err(Error::Explained {
            cause: commerce_types::error::Cause::TaxDiffers,
            ..
        })
    ));
    shop.ok(Operator, 0, correct("US"));
}

#[test]
fn an_outage_costs_the_buyer_neither_time_nor_a_strike() {
    let mut shop = unpaid(1, PaymentMode::Direct);
    shop.ok(Buyer, 0, checkout(&[]));
    assert_eq!(fault_at_deadline(shop.clone()), Fault::Other);
    shop.now_ms = 5 * HOUR_MS;
    quote(&mut shop);
    assert_eq!(shop.order.next_deadline_ms(), Some(53 * HOUR_MS));
}

#[test]
fn a_refused_address_does_not_excuse_an_unpaid_win() {
    let mut shop = unpaid(1, PaymentMode::Provider);
    shop.ok(System, 0, win());
    refuse_address(&mut shop);
    assert_eq!(shop.states(), [LineState::AwaitingCheckout]);
    assert_eq!(fault_at_deadline(shop.clone()), Fault::Buyer);
    shop.ok(Buyer, 0, checkout(&[]));
    quote(&mut shop);
    shop.ok(Buyer, 0, move_house());
    refuse_address(&mut shop);
    assert_eq!(fault_at_deadline(shop), Fault::Buyer);
}

#[test]
fn refunds_and_chargebacks_return_the_tax_in_proportion() {
    let mut shop = charged(1, taxed(false, Liability::Site));
    let paid = shop.order.clone();
    // Rounded one by one, these would return 128.
    for amount in [10, 10, 1_410] {
        shop.ok(Seller, 0, Action::RefundPart { amount });
    }
    shop.transfer();
    let rows = shop.order.tax_postings(&paid).into_iter();
    assert_eq!(
        Vec::from_iter(rows.map(|row| (row.kind, row.taxable, row.tax))),
        [(TaxKind::SiteSale, -1_300, -130), (TaxKind::Commission, -130, -13)]
    );
    for (decision, returned) in [(Chargeback::Lost, 780), (Chargeback::Won, 130)] {
        shop.observe(&disputed(decision, 7_150));
        assert_eq!(shop.order.tax_filings()[0].1.tax, returned);
    }
}

#[test]
fn the_base_fee_of_a_cancelled_lot_moves_with_its_tax() {
    let mut shop = charged(2, taxed(false, Liability::Site));
    shop.ok(Seller, 0, Action::Cancel);
    assert_eq!(shop.transfer(), [(Refund, 11_550, 0)]);
    assert_eq!(shop.order.lines[1].total(), 14_300);
}

#[test]
fn the_least_commission_leaves_enough_for_the_tax() {
    let terms = SaleTerms {
        base_fee: Money::ZERO,
        min_commission: 10_000.into(),
        ..taxed(true, Liability::Site)
    };
    let flow = charged(1, terms).order.flows(LineIndex(0))[0];
    assert_eq!([flow.commission.get(), flow.tax.get()], [8_264, 909 + 826]);
}

#[test]
fn an_adopted_charge_brings_its_tax() {
    let lost = charged(2, taxed(false, Liability::Site));
    let mut restored = Shop::with(2, PaymentMode::Provider, NEW_TERMS);
    let adopt = RestoreAction::Adopt {
        hold: "hold".into(),
        lots: lost.order.charged_lots(FIRST),
    };
    restored.ok(System, 0, Action::AfterRestore(adopt));
    assert_eq!(restored.ledger, lost.ledger);
    assert_eq!(restored.order.taxed_payment(FIRST), lost.order.taxed_payment(FIRST));
}

#[test]
fn a_checkout_is_announced_with_its_tax_and_again_when_that_changes() {
    let mut shop = unpaid(2, PaymentMode::Direct);
    for (line, change, event, due) in [
        (0, checkout(&[1]), EventKind::TaxRequested, 25_850),
        (1, Action::Cancel, EventKind::Canceled, 14_300),
    ] {
        assert_eq!(shop.ok(Buyer, line, change), [event]);
        assert!(shop.order.lacks_tax(LineIndex(0)));
        let response = quotes(&shop, TEN_PERCENT_PPM).remove(0);
        assert_eq!(shop.ok(System, 0, response.clone()), [EventKind::CheckedOut]);
        assert!(shop.ok(System, 0, response).is_empty());
        assert!(!shop.order.lacks_tax(LineIndex(0)));
        assert_eq!(shop.order.amount_due(LineIndex(0)), due);
    }
}
