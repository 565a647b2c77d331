//! The consistency check, for the admin API and `rushroom admin check`. The invariants are in `commerce::check`.

use api::admin::ViolationOutcome;
use auction::{Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use commerce::{
    Commerce,
    check::{self, Cursor, Outcome, RepairLog, Report, Violation},
};
use router_audit::AuditLog;
use router_auth::{AuthUser, rate_limits::RateLimits};
use router_core::{
    http::{
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    sentence,
};
use serde::Deserialize;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use utoipa::IntoParams;

pub use api::admin::{ConsistencyPage, ConsistencyViolation};

/// A page takes no further step after this time, or once it has this many violations.
const PAGE_TIME: Duration = Duration::from_secs(1);
const PAGE_VIOLATIONS: usize = 100;

fn describe(violation: Violation) -> ConsistencyViolation {
    ConsistencyViolation {
        code: violation.code.as_str().into(),
        outcome: match violation.outcome {
            Outcome::Repaired(_) => ViolationOutcome::Repaired,
            Outcome::Repairable(_) => ViolationOutcome::Repairable,
            Outcome::Manual(_) => ViolationOutcome::Manual,
            Outcome::Failed(_) => ViolationOutcome::Failed,
        },
        action: violation.outcome.action().into(),
        object: violation.object,
        description: violation.description,
    }
}

/// A page of a consistency check could not be read.
#[derive(Clone, Debug, thiserror::Error)]
#[error("[{}] {}", self.0.code, self.0.detail.as_deref().unwrap_or(self.0.title))]
pub struct ConsistencyError(Problem);

impl ConsistencyError {
    /// Whether the same request may succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.0.retry_after_s.is_some() || self.0.code == Problem::edge(EdgeCode::Timeout).code
    }
}

/// Runs consistency checks. The caller must have authorized the operator.
pub struct ConsistencyCheck {
    pub limits: Arc<RateLimits>,
    pub commerce: Arc<Commerce>,
    pub audit: AuditLog,
}

struct OperatorLog<'a> {
    audit: &'a AuditLog,
    who: &'a str,
}

#[erased::boxed]
impl RepairLog for OperatorLog<'_> {
    async fn record(&self, entry: &str) -> commerce::Result<()> {
        let recorded = self
            .audit
            .record_ahead(self.who, sentence!("Started to {}", entry))
            .await;
        recorded.map_err(|_| commerce::Error::Unavailable("the audit log is unavailable".into()))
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

impl ConsistencyCheck {
    /// Checks one page. `cursor` is the previous page's `next`. It repairs only if `repair_as` names an operator.
    #[erased::boxed]
    pub async fn page(
        &self,
        cursor: Option<&str>,
        repair_as: Option<&str>,
    ) -> Result<ConsistencyPage, ConsistencyError> {
        self.read_page(cursor, repair_as).await.map_err(ConsistencyError)
    }

    /// Repairs one page of the check that ends a restore. Also returns whether the check skips sales and ended shows.
    #[erased::boxed]
    pub async fn page_after_restore(
        &self,
        cursor: Option<&str>,
        who: &str,
    ) -> Result<(ConsistencyPage, bool), ConsistencyError> {
        let start = match cursor {
            Some(_) => decode_cursor(cursor).map_err(ConsistencyError)?,
            None => Cursor::after_restore(),
        };
        self.run_steps(start, Some(who)).await.map_err(ConsistencyError)
    }

    async fn read_page(&self, cursor: Option<&str>, repair_as: Option<&str>) -> Result<ConsistencyPage, Problem> {
        let start = decode_cursor(cursor)?;
        self.run_steps(start, repair_as).await.map(|(page, _)| page)
    }

    async fn run_steps(&self, start: Cursor, repair_as: Option<&str>) -> Result<(ConsistencyPage, bool), Problem> {
        let audit = &self.audit;
        let log = repair_as.map(|who| OperatorLog { audit, who });
        let log = log.as_ref().map(|log| log as &dyn RepairLog);
        let (started, mut report, mut next) = (Instant::now(), Report::default(), Some(start));
        while let Some(cursor) = next.clone() {
            match Box::pin(check::step(&self.commerce, cursor, log, &mut report)).await {
                Ok(cursor) => next = cursor,
                Err(error) if report.checked == 0 && report.violations.is_empty() => return Err(error.into()),
                // The results so far must reach the caller. The next page repeats the step.
                Err(_) => break,
            }
            if report.is_waiting || started.elapsed() >= PAGE_TIME || report.violations.len() >= PAGE_VIOLATIONS {
                break;
            }
        }
        let page = ConsistencyPage {
            checked: report.checked,
            in_flight: report.in_flight,
            violations: report.violations.into_iter().map(describe).collect(),
            is_waiting: report.is_waiting,
            next: next.map(|cursor| URL_SAFE_NO_PAD.encode(serde_json::to_vec(&cursor).unwrap_or_default())),
        };
        Ok((page, report.skips_history))
    }
}

/// The page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ConsistencyQuery {
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// Check the invariants that span shards. For operators and auditors. It changes nothing.
#[utoipa::path(get, path = "/api/v1/admin/consistency", tag = "consistency", params(ConsistencyQuery),
    responses((status = 200, body = ConsistencyPage), Problems<400, 401, 403, 503>))]
pub(crate) async fn check_consistency(
    State(state): State<Arc<ConsistencyCheck>>,
    AuthUser(user): AuthUser,
    params: Result<Query<ConsistencyQuery>, QueryRejection>,
) -> Result<axum::Json<ConsistencyPage>, Problem> {
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    state.limits.check_command(&user)?;
    let ConsistencyQuery { cursor } = query(params)?;
    Ok(axum::Json(state.read_page(cursor.as_deref(), None).await?))
}

/// Check the invariants that span shards, and repair what can be. For operators. Each repair is recorded in the audit
/// log.
#[utoipa::path(post, path = "/api/v1/admin/consistency/repair", tag = "consistency", params(ConsistencyQuery),
    responses((status = 200, body = ConsistencyPage), Problems<400, 401, 403, 503>))]
pub(crate) async fn repair_consistency(
    State(state): State<Arc<ConsistencyCheck>>,
    AuthUser(user): AuthUser,
    params: Result<Query<ConsistencyQuery>, QueryRejection>,
) -> Result<axum::Json<ConsistencyPage>, Problem> {
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    state.limits.check_command(&user)?;
    let ConsistencyQuery { cursor } = query(params)?;
    let page = state.read_page(cursor.as_deref(), Some(user.id.as_str())).await?;
    Ok(axum::Json(page))
}
