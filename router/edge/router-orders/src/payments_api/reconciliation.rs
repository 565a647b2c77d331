//! The comparison of the orders with the card processor, for the admin API and `rushroom admin payments reconcile`.

use super::PaymentsState;
use auction::Reason;
use axum::extract::{Query, State, rejection::QueryRejection};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use commerce::{
    Context,
    reconcile::{self, Cursor, Finding, Report},
};
use router_auth::AuthUser;
use router_core::http::{
    problem::{EdgeCode, Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use utoipa::{IntoParams, ToSchema};

/// A page takes no further step after this time, or once it has this many findings.
const PAGE_TIME: Duration = Duration::from_secs(1);
const PAGE_FINDINGS: usize = 100;

/// A difference between the orders and the card processor, or a call that has not finished.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ReconciliationFinding {
    /// `unrecorded_charge`, `missing_charge`, `amount`, `refund`, `payout`, `chargeback`, `fee`, `stuck`, `ledger`,
    /// `negative_balance` or `tax`. Later releases may add values.
    pub kind: String,
    /// The seller's id.
    pub seller: String,
    /// The order number, if there is an order.
    pub order: Option<String>,
    /// The processor's id of the charge, if there is one.
    pub charge: Option<String>,
    /// What differs, and what to do.
    pub explanation: String,
    /// What to do: `wait`, `open_order`, `retry_transfers`, `refund_charge`, `add_funds` or `investigate`. Treat a value
    /// that a later release adds as `investigate`.
    pub advice: String,
}

impl From<Finding> for ReconciliationFinding {
    fn from(finding: Finding) -> ReconciliationFinding {
        ReconciliationFinding {
            kind: finding.kind.as_str().into(),
            seller: finding.seller.as_str().into(),
            order: finding.order,
            charge: finding.charge,
            explanation: finding.explanation,
            advice: finding.advice.as_str().into(),
        }
    }
}

/// One page of a reconciliation. A page can be empty even if more follow.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ReconciliationPage {
    /// The number of the processor's charges that were compared with their orders.
    pub charges: u64,
    /// The number of the orders' payments that were looked up at the processor.
    pub payments: u64,
    /// The number of sellers whose ledgers were compared with their orders.
    pub ledgers: u64,
    /// The number of the charges that a restore had lost, and that an order has adopted. Only the CLI reports it.
    #[serde(skip)]
    pub adopted: u64,
    /// What needs an operator.
    pub differences: Vec<ReconciliationFinding>,
    /// Calls to the processor that a job will finish.
    pub in_flight: Vec<ReconciliationFinding>,
    /// Cursor of the next page, or `null` on the last page.
    pub next: Option<String>,
}

/// A page of a reconciliation could not be read.
#[derive(Clone, Debug, thiserror::Error)]
#[error("[{code}] {reason}")]
pub struct ReconciliationError {
    code: &'static str,
    reason: String,
    /// Whether the same request may succeed later.
    pub is_transient: bool,
}

impl From<Problem> for ReconciliationError {
    fn from(problem: Problem) -> ReconciliationError {
        ReconciliationError {
            code: problem.code,
            is_transient: problem.retry_after_s.is_some() || problem.code == Problem::edge(EdgeCode::Timeout).code,
            reason: problem.detail.map_or_else(|| problem.title.into(), String::from),
        }
    }
}

fn decode_cursor(text: Option<&str>) -> Result<Cursor, Problem> {
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(Cursor::default());
    };
    let json = URL_SAFE_NO_PAD.decode(text).ok();
    let cursor = json.and_then(|json| serde_json::from_slice(&json).ok());
    cursor.ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_field("cursor", "must be a previous page's next"))
}

/// Reads one page. The caller must be authorized.
#[erased::boxed]
pub async fn page(cx: &Context, since_ms: u64, cursor: Option<&str>) -> Result<ReconciliationPage, Problem> {
    let (started, mut report, mut next) = (Instant::now(), Report::default(), Some(decode_cursor(cursor)?));
    while let Some(cursor) = next {
        next = Box::pin(reconcile::step(cx, since_ms, cursor, &mut report)).await?;
        if started.elapsed() >= PAGE_TIME || report.findings.len() >= PAGE_FINDINGS {
            break;
        }
    }
    let (in_flight, differences): (Vec<_>, Vec<_>) = report.findings.into_iter().partition(|one| one.is_in_flight);
    Ok(ReconciliationPage {
        charges: report.charges,
        payments: report.payments,
        ledgers: report.ledgers,
        adopted: report.adopted,
        differences: differences.into_iter().map(Into::into).collect(),
        in_flight: in_flight.into_iter().map(Into::into).collect(),
        next: next.map(|cursor| URL_SAFE_NO_PAD.encode(serde_json::to_vec(&cursor).unwrap_or_default())),
    })
}

/// The period and the page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReconciliationQuery {
    /// Leave out the charges before this Unix time. Send the same value with every page.
    since_ms: Option<u64>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// Compare the orders and ledgers with the card processor. For operators and auditors. It moves no money.
#[utoipa::path(get, path = "/api/v1/admin/payments/reconciliation", tag = "payments", params(ReconciliationQuery),
    responses((status = 200, body = ReconciliationPage), Problems<400, 401, 403, 409, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<PaymentsState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<ReconciliationQuery>, QueryRejection>,
) -> Result<axum::Json<ReconciliationPage>, Problem> {
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    state.limits.check_command(&user)?;
    let ReconciliationQuery { since_ms, cursor } = query(params)?;
    let page = page(&state.commerce, since_ms.unwrap_or(0), cursor.as_deref()).await?;
    Ok(axum::Json(page))
}
