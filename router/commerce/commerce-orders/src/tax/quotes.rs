//! Gets and commits the quotes that an order's payments wait for. No transaction and no bid waits for the port.

use super::service::{after_failure, service, with_timeout};
use crate::{jobs::tax::QuoteTax, provider, records::LineRef, store};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    registry::Registry,
    seller_status::SellerStatus,
    site,
    wallet::Wallet,
};
use commerce_types::{
    cards::ChargeSource,
    error::Result,
    tax::{
        Liability, QuoteItem, QuoteRequest, RateTable, Tax as _, TaxError, TaxQuote, TaxResult, TaxSettings, TaxSource,
    },
};
use order_model::{Action, Line, Order, TaxAction, TaxBasis};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

pub(super) fn register(registry: &mut Registry) {
    registry.job::<QuoteTax>().operation::<StoreQuote>();
}

#[erased::boxed]
impl RunJob for QuoteTax {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let mut order = provider::load(cx, attempt.partition, self.order).await?;
        match quote_all(cx, &mut order).await? {
            Ok(()) => Ok(JobOutcome::Done),
            Err(error) => after_failure(cx, error),
        }
    }
}

/// The tax quotes in flight on this node, by seller, order and hash of the tax basis.
#[derive(Default)]
struct QuotesInFlight(Mutex<BTreeSet<QuoteKey>>);

type QuoteKey = (Id, u64, String);

struct QuoteFlight {
    all: Arc<QuotesInFlight>,
    key: QuoteKey,
}

impl QuoteFlight {
    /// `None` if there is nothing to quote, or another request is doing it.
    fn start(cx: &Context, order: &Order) -> Option<QuoteFlight> {
        let key = (order.seller.clone(), order.id, order.unquoted(cx.now_ms()).pop()?.hash);
        let all = cx.locals.get::<QuotesInFlight>();
        let is_first = all.0.lock().insert(key.clone());
        is_first.then(|| QuoteFlight { all, key })
    }
}

impl Drop for QuoteFlight {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.key);
    }
}

/// Lets a buyer see the tax without waiting for the job, which takes over if this fails.
pub(crate) async fn quote_for_buyer(cx: &Context, order: &mut Order) {
    // The service bills each call, so a buyer's concurrent requests make one.
    let Some(_flight) = QuoteFlight::start(cx, order) else {
        return;
    };
    let quoted = Box::pin(quote_all(cx, order)).await;
    if let Err(error) = quoted.and_then(|calls| calls.map_err(Into::into)) {
        tracing::debug!(order = order.id, %error, "a tax quote is left to its job");
    }
}

/// Updates `order` to the committed state. The inner result is the port's.
async fn quote_all(cx: &Context, order: &mut Order) -> Result<TaxResult<()>> {
    let mut result = Ok(());
    for basis in order.unquoted(cx.now_ms()) {
        let mut site = site::current(cx).await?;
        // This node's copy may be older than the lot's terms, and would then have no rates.
        if !site.tax.is_enabled {
            site = site::refresh(cx, Consistency::Linearizable).await?;
        }
        let response = match calculate(cx, &site.tax, order, &basis).await {
            Ok(quote) => TaxAction::StoreQuote {
                source: saved_card(cx, order, &basis).await?,
                basis: basis.hash,
                quote,
            },
            Err(error @ (TaxError::Address | TaxError::UnlistedRegion)) => TaxAction::RefuseAddress {
                basis: basis.hash,
                is_excused: error == TaxError::UnlistedRegion,
            },
            Err(error) => {
                result = Err(error);
                continue;
            }
        };
        let operation = StoreQuote {
            seller: order.seller.clone(),
            order: order.id,
            response,
        };
        *order = cx.call(&operation).await?;
    }
    Ok(result)
}

fn item(settings: &TaxSettings, line: &Line) -> QuoteItem {
    QuoteItem {
        reference: line.transfer_name(),
        price: line.price.get(),
        shipping_fee: line.shipping_fee.get(),
        is_inclusive: line.sale_tax().is_some_and(|sale| sale.is_inclusive),
        category: line.tax.category.clone(),
        tax_code: settings.tax_codes.get(&line.tax.category).cloned().unwrap_or_default(),
    }
}

async fn calculate(cx: &Context, settings: &TaxSettings, order: &Order, basis: &TaxBasis) -> TaxResult<TaxQuote> {
    let lines: Vec<&Line> = basis.lines.iter().map(|at| &order.lines[*at]).collect();
    let items: Vec<QuoteItem> = lines.iter().map(|line| item(settings, line)).collect();
    let request = QuoteRequest {
        currency: order.currency,
        address: &basis.address,
        items: &items,
    };
    // The service would report a seller's tax as the site's.
    let is_sites = lines
        .iter()
        .filter_map(|line| line.sale_tax())
        .all(|sale| sale.liability == Liability::Site);
    if settings.source == TaxSource::Provider && is_sites {
        return with_timeout(service(cx)?.quote(&request)).await;
    }
    RateTable(&settings.rates).quote(&request).await
}

/// The card for the charge that waits for this quote. It is read now, because the buyer may have removed it.
async fn saved_card(cx: &Context, order: &Order, basis: &TaxBasis) -> Result<Option<ChargeSource>> {
    let waiting = order
        .parcel_lines(basis.lines[0], |line| line.tax.charges_when_quoted)
        .pop();
    match waiting.filter(|at| provider::can_charge_automatically(cx, order, *at)) {
        Some(at) => Ok(Wallet::of(cx, &order.lines[at].buyer).await?.charge_source()),
        None => Ok(None),
    }
}

#[derive(Serialize, Deserialize)]
struct StoreQuote {
    seller: Id,
    order: u64,
    response: TaxAction,
}

#[erased::boxed]
impl Operation for StoreQuote {
    const NAME: &'static str = "order.store_tax_quote";
    type Output = Order;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Order> {
        let mut response = self.response.clone();
        // A ban's job is about to cancel the lots.
        if SellerStatus::read(tx).await?.is_banned
            && let TaxAction::StoreQuote { source, .. } = &mut response
        {
            *source = None;
        }
        let order = store::apply_as_system(tx, LineRef::first_of(self.order), Action::Tax(response)).await?;
        if order.unquoted(tx.now_ms()).is_empty() {
            tx.unschedule(&QuoteTax { order: self.order });
        }
        Ok(order)
    }
}
