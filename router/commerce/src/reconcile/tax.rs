//! Compares payments with the tax service's entries.

use super::{
    advice::Advice,
    compare::{Finding, FindingKind, minor_units, number_of},
};
use auction::{Currency, Id};
use commerce_core::{
    context::Context,
    jobs::{FAILURES_TO_REPORT, failures_of},
};
use commerce_orders::{FileTax, provider};
use commerce_types::{
    cards::{ChargeRecord, ChargedLot},
    error::Result,
    tax::{TaxEntry, TaxError, TaxedAmount, TaxedPayment, next_step, reversed},
};
use order_model::{Order, PaymentIndex};
use serde::{Deserialize, Serialize};

const RUNBOOK: &str = "See docs/operations/tax.md#repairs.";

/// A payment that the tax service must have. It may have been made outside the processor.
#[derive(Serialize, Deserialize)]
pub(super) struct FiledPayment {
    order: u64,
    payment: PaymentIndex,
}

/// Those that were received at or after a Unix time.
pub(super) fn filed_payments(order: &Order, since_ms: u64) -> Vec<FiledPayment> {
    let payments = order.tax_filings().into_iter().map(|(at, _)| at);
    let recent = payments.filter(|at| order.payments[*at].received_ms.is_none_or(|ms| ms >= since_ms));
    recent
        .map(|payment| FiledPayment {
            order: order.id,
            payment,
        })
        .collect()
}

/// The inner error describes a refusal, which must not end the reconciliation.
async fn look_up(cx: &Context, payment: &TaxedPayment) -> Result<std::result::Result<Vec<TaxEntry>, String>> {
    let Some(service) = cx.ports.payments.tax() else {
        return Ok(Err("payments.provider has no tax service".into()));
    };
    match service.look_up(payment).await {
        Err(TaxError::Unavailable) => Err(TaxError::Unavailable.into()),
        result => Ok(result.map_err(|refusal| refusal.to_string())),
    }
}

fn describe(amount: TaxedAmount, currency: Currency) -> String {
    format!(
        "{} plus {} of tax",
        minor_units(amount.net.into(), currency.as_str()),
        amount.tax
    )
}

fn charged(order: &Order, payment: PaymentIndex) -> TaxedAmount {
    let mut sum = TaxedAmount::default();
    let taxed = order.lines.iter().filter(|line| line.sale_tax().is_some());
    for part in taxed
        .flat_map(|line| &line.funding)
        .filter(|part| part.payment == payment)
    {
        sum.net += (part.amount - part.tax).get();
        sum.tax += part.tax.get();
    }
    sum
}

fn compare(entries: &[TaxEntry], charged: TaxedAmount, returned: TaxedAmount, currency: Currency) -> Option<String> {
    let mismatch = |verb: &str, actual: TaxedAmount, expected: TaxedAmount| {
        let actual = describe(actual, currency);
        format!(
            "the tax service has {verb} {actual}, but the order has {}",
            describe(expected, currency)
        )
    };
    match entries.first() {
        None => Some("the tax service has no record of the payment".into()),
        Some(sale) if sale.amount != charged => Some(mismatch("recorded", sale.amount, charged)),
        Some(_) => next_step(entries, returned).map(|_| mismatch("reversed", reversed(entries), returned)),
    }
}

/// A difference is in flight while its job is at work. A job that finishes meanwhile notes its entries in the order.
pub(super) async fn check(cx: &Context, seller: &Id, filed: &FiledPayment) -> Result<Option<Finding>> {
    let order = provider::load(cx, seller, filed.order).await?;
    let Some((at, returned)) = order.tax_filings().into_iter().find(|(at, _)| *at == filed.payment) else {
        return Ok(None);
    };
    let payment = order.taxed_payment(at);
    let found = match look_up(cx, &payment).await? {
        Ok(entries) => compare(&entries, charged(&order, at), returned, order.currency),
        Err(refusal) => Some(refusal),
    };
    let Some(difference) = found else {
        return Ok(None);
    };
    let failures = failures_of(cx, seller, &FileTax::new(order.id, at)).await?;
    let is_in_flight = match failures {
        Some(count) => count < FAILURES_TO_REPORT,
        None => provider::load(cx, seller, order.id).await? != order,
    };
    let steps = match failures {
        _ if is_in_flight => "It is being filed.".to_owned(),
        Some(_) => format!("Its filing keeps failing, and the log has the cause. {RUNBOOK}"),
        None => RUNBOOK.to_owned(),
    };
    let number = number_of(&order, at).unwrap_or_default();
    Ok(Some(Finding {
        kind: FindingKind::Tax,
        is_in_flight,
        seller: seller.clone(),
        explanation: format!("Order {number}, payment {}: {difference}. {steps}", payment.reference),
        order: Some(number),
        charge: payment.hold,
        advice: if is_in_flight {
            Advice::Wait
        } else {
            Advice::Investigate
        },
    }))
}

/// No job files the tax of a charge that a restore has lost and no order has adopted, and no ledger has it.
pub(super) async fn check_lost(cx: &Context, charge: &ChargeRecord, lots: &[ChargedLot]) -> Result<Option<Finding>> {
    let taxes: Vec<_> = lots.iter().filter_map(|lot| lot.tax.as_ref()).collect();
    let mut problems = Vec::new();
    let total: u64 = taxes.iter().filter_map(|tax| Some(tax.amounts.as_ref()?.total())).sum();
    if total > 0 && !charge.is_returned() {
        let amount = minor_units(total.into(), charge.currency.as_str());
        problems.push(format!(
            "it includes {amount} of tax, which the ledger and the tax report lack"
        ));
    }
    let quote = taxes.iter().map(|tax| tax.quote.clone()).find(|id| !id.is_empty());
    if let Some(quote) = quote {
        let payment = TaxedPayment {
            reference: charge.hold.clone(),
            hold: Some(charge.hold.clone()),
            quote,
            currency: charge.currency,
            known_entries: Vec::new(),
        };
        problems.extend(match look_up(cx, &payment).await? {
            Ok(entries) => describe_lost(&entries, &payment, charge.is_returned()),
            Err(refusal) => Some(refusal),
        });
    }
    if problems.is_empty() {
        return Ok(None);
    }
    let state = if charge.is_returned() {
        "has been returned"
    } else {
        "has no order"
    };
    let text = format!(
        "charge {} was made after the restore point and {state}, but {}. {RUNBOOK}",
        charge.hold,
        problems.join(", and ")
    );
    Ok(Some(Finding {
        charge: Some(charge.hold.clone()),
        ..Finding::about_seller(&charge.payment.seller, FindingKind::Tax, Advice::Investigate, &text)
    }))
}

fn describe_lost(entries: &[TaxEntry], payment: &TaxedPayment, is_returned: bool) -> Option<String> {
    let Some(sale) = entries.first() else {
        return (!is_returned).then(|| format!("the tax service has not recorded its quote {}", payment.quote));
    };
    let done = reversed(entries);
    let left = TaxedAmount {
        net: sale.amount.net.saturating_sub(done.net),
        tax: sale.amount.tax.saturating_sub(done.tax),
    };
    let amount = describe(left, payment.currency);
    (done != sale.amount).then(|| format!("the tax service still has {amount} under {}", sale.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use commerce_types::tax::TaxEntryKind;

    #[test]
    fn the_sale_and_the_reversals_must_both_match() {
        let whole = TaxedAmount { net: 100, tax: 10 };
        let none = TaxedAmount::default();
        let entries = [TaxEntryKind::Sale, TaxEntryKind::Reversal].map(|kind| TaxEntry {
            id: format!("{kind:?}"),
            kind,
            amount: whole,
        });
        let found = |count: usize, charged: TaxedAmount, returned: TaxedAmount| {
            compare(&entries[..count], charged, returned, Currency::parse("USD").unwrap())
        };
        assert_eq!([found(1, whole, none), found(2, whole, whole)], [None, None]);
        assert!(found(0, whole, none).unwrap().contains("no record"));
        assert!(found(1, none, none).unwrap().contains("has recorded 100 USD"));
        assert!(found(1, whole, whole).unwrap().contains("has reversed 0 USD"));
        assert!(found(2, whole, none).unwrap().contains("has reversed 100 USD"));
    }
}
