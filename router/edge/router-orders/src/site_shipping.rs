//! Endpoints that read and replace the site's settings for shipping by destination.

use crate::{orders::OrdersState, shipping_zones::SiteShipping};
use auction::{Reason, Rights};
use axum::extract::State;
use commerce::{
    ports::Consistency,
    site::{self, Site, SiteEdit, SiteSection},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Json,
        problem::{Problem, Problems},
    },
    sentence,
};
use std::sync::Arc;

fn tagged(site: &Site) -> axum::Json<SiteShipping> {
    let mut body = SiteShipping::of(&site.shipping);
    body.etag = Some(SiteSection::Shipping.etag(site).into());
    axum::Json(body)
}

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
    Ok(tagged(&stored))
}

/// Replace the site's settings for shipping by destination. Lots that have opened keep their rates. For operators.
/// Recorded in the audit log.
///
/// An excluded country also applies to open lots and unpaid orders: bids, checkouts, address corrections and payments
/// for it are refused, and no saved card is charged. A buyer whose order ends unpaid for that reason earns no strike.
/// The site's cap on shipping applies to every fee, including its surcharge.
#[utoipa::path(put, path = "/api/v1/admin/site/shipping", tag = "site", request_body = SiteShipping,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteShipping), Problems<401, 403, 409, 412, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<SiteShipping>,
) -> Result<axum::Json<SiteShipping>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let settings = request.validate(&state.commerce)?;
    let current = site::refresh(&state.commerce, Consistency::Linearizable).await?;
    let (before, after) = (SiteShipping::of(&current.shipping), SiteShipping::of(&settings));
    let what = sentence!("Saved shipping by destination").with_changes(&before, &after);
    let entry = state.audit.begin(&user, what, None).await?;
    let stored = entry
        .finish(site::edit_if(&state.commerce, SiteEdit::Shipping(settings), &precondition).await)
        .await?;
    Ok(tagged(&stored))
}
