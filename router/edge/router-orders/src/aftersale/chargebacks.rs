//! A lot's chargebacks, and the seller's statement for the bank.

use super::{AfterSaleState, OfferParams, OfferQuery};
use crate::order_audit;
use axum::{extract::State, http::StatusCode};
use commerce::{
    orders::{
        actions,
        aftersale::evidence::{self, ChargebackCase},
        model::Role,
    },
    ports::cards::Chargeback,
};
use router_audit::PersonalData;
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath, IfMatch, Json,
    problem::{Problem, Problems},
    text::text_block,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const MAX_STATEMENT_CHARS: usize = 4_000;

/// An inquiry or a chargeback. It concerns all lots of its payment.
#[derive(Serialize, ToSchema)]
pub(crate) struct ChargebackDetails {
    /// The provider's id.
    id: String,
    /// `open`, `won` or `lost`.
    #[schema(value_type = String)]
    status: Chargeback,
    /// The bank's reason, such as `fraudulent` or `product_not_received`. Empty if it is unknown.
    reason: String,
    /// The bank's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    evidence_due_ms: Option<u64>,
    /// When the site submits its evidence. The seller can change their statement until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    statement_due_ms: Option<u64>,
    /// Whether evidence has been submitted.
    has_evidence: bool,
    /// Empty if the seller has written none, or the bank has decided.
    statement: String,
    /// Send it as `If-Match` with a statement, to get 412 instead of overwriting a newer one.
    etag: String,
}

impl From<ChargebackCase> for ChargebackDetails {
    fn from(case: ChargebackCase) -> ChargebackDetails {
        let etag = case.etag().into();
        let ChargebackCase { dispute, statement } = case;
        ChargebackDetails {
            statement_due_ms: dispute.submission_ms(),
            id: dispute.id,
            status: dispute.status,
            reason: dispute.reason,
            evidence_due_ms: dispute.evidence_due_ms,
            has_evidence: dispute.has_evidence,
            statement,
            etag,
        }
    }
}

/// The disputes of a lot's payments.
#[derive(Serialize, ToSchema)]
pub(crate) struct ChargebackList {
    /// Oldest first.
    items: Vec<ChargebackDetails>,
}

/// List an order's chargebacks. For its seller and operators, whose reads of a statement are recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/orders/{id}/chargebacks", tag = "after_sale",
    params(("id" = String, Path), OfferQuery),
    responses((status = 200, body = ChargebackList), Problems<400, 401, 403, 404, 409, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: OfferParams,
) -> Result<axum::Json<ChargebackList>, Problem> {
    let (target, caller) = state.admit(auction, params, &user)?;
    let view = actions::read(&state.commerce, &target, &caller).await?;
    let cases = evidence::list(&state.commerce, &view).await?;
    if view.actor.role == Role::Operator && cases.iter().any(|case| !case.statement.is_empty()) {
        let order = vec![order_audit::label(&target)];
        state.audit.record_read(&user, PersonalData::Messages, order).await?;
    }
    let items = cases.into_iter().map(Into::into).collect();
    Ok(axum::Json(ChargebackList { items }))
}

/// What the seller wants the buyer's bank to know.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChargebackStatement {
    /// The chargeback's `id`.
    chargeback: String,
    /// An empty text removes the statement.
    #[schema(max_length = 4000)]
    text: String,
}

/// Set the seller's statement about a chargeback. It is refused once the evidence is being submitted.
///
/// The evidence also has the lots with their refunds and dates, links to the bid log and the receipt, the address, the
/// tracking numbers, and the newest 100 messages or 18 kB, without photos. The site submits nothing if an operator has
/// responded in the provider's dashboard. Nor does it contest a buyer who has got nothing for the charge: no refund was
/// sent, and each lot is unshipped or awaits its full refund.
#[utoipa::path(put, path = "/api/v1/orders/{id}/chargebacks/statement", tag = "after_sale",
    request_body = ChargebackStatement, params(("id" = String, Path), OfferQuery,
        ("If-Match" = Option<String>, Header)),
    responses((status = 204), Problems<400, 401, 403, 404, 409, 412, 422, 429, 503>))]
pub(crate) async fn put_statement(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    params: OfferParams,
    Json(input): Json<ChargebackStatement>,
) -> Result<StatusCode, Problem> {
    let (target, caller) = state.admit(auction, params, &user)?;
    let text = text_block("text", &input.text, MAX_STATEMENT_CHARS)?;
    evidence::write_statement(
        &state.commerce,
        &target,
        &caller,
        &input.chargeback,
        text,
        &precondition,
    )
    .await?;
    Ok(StatusCode::NO_CONTENT)
}
