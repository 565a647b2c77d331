//! The terms of sale that bidders see. A whole audience wants them when a lot starts, so an edge reads them once.

use crate::orders::{CachedTerms, OrdersState, TermsKey};
use auction::{AuctionView, Phase};
use axum::extract::State;
use commerce::orders::{model, terms};
use commerce::shipping::{Fees, RateTable};
use router_auctions::ports::LotTerms;
use router_auth::{Caller, visibility::read_visible};
use router_core::{
    http::{
        AuctionPath, Peer,
        problem::{Problem, Problems},
    },
    ports::Freshness,
    viewer_state::{SaleTax, SaleTerms, ShippingArea},
};
use router_users::seller_bodies::tax_liability;
use std::{sync::Arc, time::Duration};

/// The lots whose terms an edge caches.
pub const CAPACITY: usize = 1_024;

/// Applies the countries that the site has excluded since the table was frozen.
fn without_exclusions(
    cx: &commerce::Context,
    terms: &model::SaleTerms,
    rates: Option<Arc<RateTable>>,
) -> Option<Arc<RateTable>> {
    let Some(site) = cx.site.get().filter(|site| !site.shipping.exclusions().is_empty()) else {
        return rates;
    };
    let standard = Fees {
        base: terms.base_fee.get(),
        additional: terms.additional_fee.get(),
    };
    let mut rates = rates.map_or_else(|| RateTable::flat(standard), Arc::unwrap_or_clone);
    rates.exclude(site.shipping.exclusions());
    Some(Arc::new(rates))
}

fn shipping_areas(rates: &RateTable) -> Vec<ShippingArea> {
    let areas = rates.areas().map(|(prefix, fees)| ShippingArea {
        prefix: prefix.into(),
        fee: fees.map(|fees| fees.base),
        additional_fee: fees.map(|fees| fees.additional),
    });
    areas.collect()
}

/// A lot's terms. Frozen ones are cached. Others are shared only by concurrent callers.
#[erased::boxed]
pub async fn of_lot(state: &OrdersState, view: &AuctionView) -> Result<SaleTerms, Problem> {
    let key = TermsKey {
        lot: view.id.clone(),
        has_started: !matches!(view.phase, Phase::Draft | Phase::Scheduled),
    };
    let is_fresh = |cached: &CachedTerms, age: Duration| cached.frozen || age.is_zero();
    let load = async {
        let (terms, frozen) = terms::of_lot(&state.commerce, view).await?;
        Ok(CachedTerms { terms, frozen })
    };
    let CachedTerms { terms, frozen } = state.sale_terms.get(&key, is_fresh, load).await?;
    let mut rates = None;
    if terms.has_rate_table || (!frozen && commerce::site::ships_by_destination(&state.commerce)) {
        rates = state.destinations.rates(view).await?;
    } else if frozen {
        state.destinations.note_ships_everywhere(&view.id);
    }
    let rates = without_exclusions(&state.commerce, &terms, rates);
    let seller = &view.definition.seller;
    let seller_identity = state.identities.of_lot(&state.commerce, seller, terms.identity).await?;
    Ok(SaleTerms {
        seller_identity,
        currency: view.definition.terms.currency.as_str().into(),
        shipping_fee: terms.base_fee.get(),
        additional_shipping_fee: terms.additional_fee.get(),
        shipping_areas: rates.as_deref().map(shipping_areas),
        commission_bps: terms.commission_bps,
        withdrawal_days: terms.returns.map(|terms| terms.withdrawal_days()),
        min_commission: Some(terms.min_commission.get()).filter(|amount| *amount > 0),
        tax: terms.tax.and_then(|tax| tax.sale).map(|sale| SaleTax {
            inclusive: sale.is_inclusive,
            liability: tax_liability(sale.liability),
        }),
        commission_tax_ppm: terms.tax.map(|tax| tax.commission_ppm).filter(|ppm| *ppm > 0),
        processing_bps: Some(terms.processing_bps).filter(|bps| *bps > 0),
        processing_fixed: Some(terms.processing_fixed.get()).filter(|amount| *amount > 0),
        frozen,
    })
}

#[erased::boxed]
impl LotTerms for OrdersState {
    async fn of_lot(&self, lot: &AuctionView) -> Result<SaleTerms, Problem> {
        of_lot(self, lot).await
    }
}

/// Get a lot's shipping fees, and the seller's commission and processing fee.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/sale-terms", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = SaleTerms), Problems<404, 409, 429>))]
pub(crate) async fn sale_terms(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    Peer(peer): Peer,
    Caller(user): Caller,
) -> Result<axum::Json<SaleTerms>, Problem> {
    state.limits.check_read(peer, user.as_ref())?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    Ok(axum::Json(of_lot(&state, &view).await?))
}
