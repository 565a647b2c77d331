//! Endpoints that read and replace the site's settings for shipping by destination.

use crate::{orders::OrdersState, shipping_zones::SiteShipping};
use auction::{Reason, Rights};
use axum::extract::State;
use commerce::{
    ports::Consistency,
    site::{self, SiteEdit},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        Json,
        problem::{Problem, Problems},
    },
    sentence,
};
use std::sync::Arc;

/// Get the site's settings for shipping by destination. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/site/shipping", tag = "site",
    responses((status = 200, body = SiteShipping), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SiteShipping>, Problem> {
    state.limits.check_command(&user)?;
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    let stored = site::refresh(&state.commerce, Consistency::Linearizable).await?;
    Ok(axum::Json(SiteShipping::of(&stored.shipping)))
}

/// Replace the site's settings for shipping by destination. Lots that have opened keep their rates. For operators.
/// Recorded in the audit log.
///
/// An excluded country also applies to open lots and unpaid orders: bids, checkouts, address corrections and payments
/// for it are refused, and no saved card is charged. A buyer whose order ends unpaid for that reason earns no strike.
/// The site's cap on shipping applies to every fee, including its surcharge.
#[utoipa::path(put, path = "/api/v1/admin/site/shipping", tag = "site", request_body = SiteShipping,
    responses((status = 200, body = SiteShipping), Problems<401, 403, 409, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<SiteShipping>,
) -> Result<axum::Json<SiteShipping>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let settings = request.validate(&state.commerce)?;
    let switch = if settings.is_enabled { "on" } else { "off" };
    let excluded = settings.excluded_countries.join(" ");
    let what = sentence!(
        "Saved shipping by destination: {}, excluded countries [{}]",
        switch,
        excluded
    );
    let entry = state.audit.begin(&user, what, None).await?;
    let stored = entry
        .finish(site::edit(&state.commerce, SiteEdit::Shipping(settings)).await)
        .await?;
    Ok(axum::Json(SiteShipping::of(&stored.shipping)))
}
