//! The card processor's tax service. It has one rate, and keeps its own records.

use crate::node::Node;
use commerce_types::tax::{
    QuoteRequest, RateTable, Reversal, Tax, TaxEntry, TaxEntryKind, TaxError, TaxQuote, TaxRate, TaxResult,
    TaxedAmount, TaxedPayment,
};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const RATE_PPM: u32 = 88_750;
/// The buyer whose address the service refuses.
pub(crate) const UNKNOWN_BUYER: &str = "m-far";

pub(crate) fn rates() -> Vec<TaxRate> {
    vec![TaxRate {
        rate_ppm: RATE_PPM,
        taxes_shipping: true,
        ..TaxRate::default()
    }]
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TaxService {
    pub(crate) is_down: bool,
    quotes: BTreeMap<String, TaxedAmount>,
    /// By lot: the streets for which it was quoted. The service bills each.
    pub(crate) quoted_streets: BTreeMap<String, BTreeSet<String>>,
    /// By the payment's reference.
    pub(crate) entries: BTreeMap<String, Vec<TaxEntry>>,
}

impl TaxService {
    fn append(&mut self, payment: &TaxedPayment, number: usize, kind: TaxEntryKind, amount: TaxedAmount) -> TaxEntry {
        let entries = self.entries.entry(payment.reference.clone()).or_default();
        if entries.len() == number {
            let id = format!("{}-tax-{number}", payment.reference);
            entries.push(TaxEntry { id, kind, amount });
        }
        entries[number].clone()
    }
}

impl Node {
    async fn call_tax<T>(&self, serve: impl FnOnce(&mut TaxService) -> T) -> TaxResult<T> {
        let call = self.call_processor(|processor| (!processor.tax.is_down).then(|| serve(&mut processor.tax)));
        call.await.ok().flatten().ok_or(TaxError::Unavailable)
    }
}

#[erased::boxed]
impl Tax for Node {
    async fn quote(&self, request: &QuoteRequest<'_>) -> TaxResult<TaxQuote> {
        if request.address.line1.starts_with(UNKNOWN_BUYER) {
            return Err(TaxError::Address);
        }
        let lots = RateTable(&rates()).calculate(request.address, request.items)?;
        let mut amount = TaxedAmount::default();
        for (item, tax) in request.items.iter().zip(&lots) {
            amount.tax += tax.total();
            amount.net += item.price + item.shipping_fee - if item.is_inclusive { tax.total() } else { 0 };
        }
        let store = |service: &mut TaxService| {
            let id = format!("quote-{}", service.quotes.len());
            service.quotes.insert(id.clone(), amount);
            for item in request.items {
                let streets = service.quoted_streets.entry(item.reference.clone()).or_default();
                streets.insert(request.address.line1.clone());
            }
            TaxQuote { id, lots }
        };
        self.call_tax(store).await
    }

    async fn record(&self, payment: &TaxedPayment) -> TaxResult<TaxEntry> {
        let record = |service: &mut TaxService| {
            let amount = service.quotes[&payment.quote];
            service.append(payment, 0, TaxEntryKind::Sale, amount)
        };
        self.call_tax(record).await
    }

    async fn reverse(&self, payment: &TaxedPayment, entries: &[TaxEntry], reversal: &Reversal) -> TaxResult<TaxEntry> {
        let (kind, amount) = match reversal {
            Reversal::Refund(amount) => (TaxEntryKind::Reversal, *amount),
            Reversal::Undo(id) => {
                let undone = entries.iter().find(|entry| entry.id == *id).unwrap();
                (TaxEntryKind::Undo(id.clone()), undone.amount)
            }
        };
        self.call_tax(|service| service.append(payment, entries.len(), kind, amount))
            .await
    }

    async fn look_up(&self, payment: &TaxedPayment) -> TaxResult<Vec<TaxEntry>> {
        self.call_tax(|service| service.entries.get(&payment.reference).cloned().unwrap_or_default())
            .await
    }
}
