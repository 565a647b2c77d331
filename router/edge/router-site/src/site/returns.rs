//! Endpoints that read and replace the rules for withdrawals and returns.

use super::SiteState;
use axum::extract::State;
use commerce_core::site::{Site, SiteEdit, SiteSection};
use commerce_types::returns::ReturnSettings;
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Json,
        problem::{Problem, Problems},
        text::in_range,
    },
    sentence,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The rules for withdrawals and returns. Periods are in calendar days.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteReturns {
    /// How long after the payment every seller has to ship. Without it, `orders.ship_days` applies.
    #[schema(minimum = 1, maximum = 90)]
    ship_days: Option<u16>,
    /// How long after the day of the delivery a buyer can withdraw. 0 turns withdrawals off.
    #[schema(maximum = 90)]
    withdrawal_days: u16,
    /// Whether the lots of sellers who have declared themselves private are exempt.
    traders_only: bool,
    /// How long the buyer then has to send the lot back.
    #[schema(minimum = 1, maximum = 30)]
    send_days: u16,
    /// How long a parcel is presumed to travel, unless its recipient confirms it.
    #[schema(minimum = 1, maximum = 30)]
    transit_days: u16,
    /// How long the seller has to refund or contest a return that has arrived.
    #[schema(minimum = 1, maximum = 30)]
    refund_days: u16,
    /// How long staff have to decide a contested return. The default is 30.
    #[serde(default = "default_decision_days")]
    #[schema(minimum = 1, maximum = 90)]
    decision_days: u16,
    /// Whether a return that they have not decided by then is rejected. By default it is refunded.
    #[serde(default)]
    rejects_undecided: bool,
    /// Whether cancelling a paid win before it ships earns a strike.
    strikes_cancellations: bool,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Ignored in a request's body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    etag: Option<String>,
}

fn default_decision_days() -> u16 {
    ReturnSettings::default().decision_days
}

impl SiteReturns {
    pub(super) fn of(settings: ReturnSettings) -> SiteReturns {
        SiteReturns {
            ship_days: settings.ship_days,
            withdrawal_days: settings.withdrawal_days,
            traders_only: settings.traders_only,
            send_days: settings.send_days,
            transit_days: settings.transit_days,
            refund_days: settings.refund_days,
            decision_days: settings.decision_days,
            rejects_undecided: settings.rejects_undecided,
            strikes_cancellations: settings.strikes_cancellations,
            etag: None,
        }
    }

    fn tagged(site: &Site) -> SiteReturns {
        let etag = Some(SiteSection::Returns.etag(site).into());
        SiteReturns {
            etag,
            ..SiteReturns::of(site.returns)
        }
    }

    fn validate(&self) -> Result<ReturnSettings, Problem> {
        Ok(ReturnSettings {
            ship_days: self
                .ship_days
                .map(|value| in_range("ship_days", value, 1..=90))
                .transpose()?,
            withdrawal_days: in_range("withdrawal_days", self.withdrawal_days, 0..=90)?,
            traders_only: self.traders_only,
            send_days: in_range("send_days", self.send_days, 1..=30)?,
            transit_days: in_range("transit_days", self.transit_days, 1..=30)?,
            refund_days: in_range("refund_days", self.refund_days, 1..=30)?,
            decision_days: in_range("decision_days", self.decision_days, 1..=90)?,
            rejects_undecided: self.rejects_undecided,
            strikes_cancellations: self.strikes_cancellations,
        })
    }
}

/// Get the rules for withdrawals and returns. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/site/returns", tag = "site",
    responses((status = 200, body = SiteReturns), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SiteReturns>, Problem> {
    state.require_auditor(&user)?;
    let site = state.latest().await?;
    Ok(axum::Json(SiteReturns::tagged(&site)))
}

/// Replace the rules for withdrawals and returns. Lots that have opened keep their terms. For operators. Recorded in
/// the audit log.
///
/// The buyer's two periods last 24 hours longer than their days, so that they include the last day in every time zone.
/// If the seller confirms the delivery, the withdrawal period starts no earlier than `transit_days` after shipping.
#[utoipa::path(put, path = "/api/v1/admin/site/returns", tag = "site", request_body = SiteReturns,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteReturns), Problems<401, 403, 409, 412, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<SiteReturns>,
) -> Result<axum::Json<SiteReturns>, Problem> {
    state.require_operator(&user)?;
    let settings = request.validate()?;
    let before = SiteReturns::of(state.latest().await?.returns);
    let what = sentence!("Saved the rules for returns").with_changes(&before, &SiteReturns::of(settings));
    let site = state
        .edit(&user, SiteEdit::Returns(settings), &precondition, what)
        .await?;
    Ok(axum::Json(SiteReturns::tagged(&site)))
}
