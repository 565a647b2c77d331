//! The consistency check, for the admin API and `rushroom admin check`. The invariants are in `commerce::check`.

use crate::{
    audit::AuditLog,
    auth::AuthUser,
    http::{
        problem::{EdgeCode, Problem},
        query,
    },
    rate_limits::RateLimits,
};
use async_trait::async_trait;
use auction::{Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use commerce::{
    Commerce,
    check::{self, Cursor, RepairLog, Report, Violation},
};
use serde::{Deserialize, Serialize};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use utoipa::{IntoParams, ToSchema};

/// A page takes no further step after this time, or once it has this many violations.
const PAGE_TIME: Duration = Duration::from_secs(1);
const PAGE_VIOLATIONS: usize = 100;

/// A violated invariant.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ConsistencyViolation {
    /// The invariant's stable name, such as `sale_without_order`. Later releases may add values.
    pub code: String,
    /// The object's type and id, such as `auction tea`.
    pub object: String,
    /// What is wrong.
    pub description: String,
    /// `repaired`, `repairable`, `manual` or `failed`.
    pub outcome: String,
    /// What the repair does, what the operator must do, or why the repair failed.
    pub action: String,
}

impl From<Violation> for ConsistencyViolation {
    fn from(violation: Violation) -> ConsistencyViolation {
        ConsistencyViolation {
            code: violation.code.as_str().into(),
            outcome: violation.outcome.as_str().into(),
            action: violation.outcome.action().into(),
            object: violation.object,
            description: violation.description,
        }
    }
}

/// One page of a consistency check. A page can be empty even if more follow.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ConsistencyPage {
    /// The number of objects that were checked.
    pub checked: u64,
    /// The number of them that a job or a request was still changing.
    pub in_flight: u64,
    /// The confirmed violations.
    pub violations: Vec<ConsistencyViolation>,
    /// The check has not begun, because the shards are still scanning their sales after a restore or an upgrade. Pause
    /// before requesting the next page.
    pub is_waiting: bool,
    /// Cursor of the next page, or `null` on the last page.
    pub next: Option<String>,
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
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) commerce: Arc<Commerce>,
    pub(crate) audit: AuditLog,
}

struct OperatorLog<'a> {
    audit: &'a AuditLog,
    who: &'a str,
}

#[async_trait]
impl RepairLog for OperatorLog<'_> {
    async fn record(&self, entry: &str) -> commerce::Result<()> {
        let recorded = self.audit.record_as(self.who, entry, None).await;
        recorded.map_err(|_| commerce::Error::Unavailable("the audit log is unavailable".into()))
    }
}

fn decode_cursor(text: Option<&str>) -> Result<Cursor, Problem> {
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(Cursor::default());
    };
    let json = URL_SAFE_NO_PAD.decode(text).ok();
    let cursor = json.and_then(|json| serde_json::from_slice(&json).ok());
    cursor.ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_detail("cursor: must be a previous page's next"))
}

impl ConsistencyCheck {
    /// Checks one page. `cursor` is the previous page's `next`. It repairs only if `repair_as` names an operator.
    pub async fn page(
        &self,
        cursor: Option<&str>,
        repair_as: Option<&str>,
    ) -> Result<ConsistencyPage, ConsistencyError> {
        self.read_page(cursor, repair_as).await.map_err(ConsistencyError)
    }

    async fn read_page(&self, cursor: Option<&str>, repair_as: Option<&str>) -> Result<ConsistencyPage, Problem> {
        let audit = &self.audit;
        let log = repair_as.map(|who| OperatorLog { audit, who });
        let log = log.as_ref().map(|log| log as &dyn RepairLog);
        let (started, mut report, mut next) = (Instant::now(), Report::default(), Some(decode_cursor(cursor)?));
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
        Ok(ConsistencyPage {
            checked: report.checked,
            in_flight: report.in_flight,
            violations: report.violations.into_iter().map(Into::into).collect(),
            is_waiting: report.is_waiting,
            next: next.map(|cursor| URL_SAFE_NO_PAD.encode(serde_json::to_vec(&cursor).unwrap_or_default())),
        })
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
#[utoipa::path(get, path = "/api/v1/admin/consistency", params(ConsistencyQuery),
    responses((status = 200, body = ConsistencyPage), (status = 400, body = Problem), (status = 401, body = Problem),
        (status = 403, body = Problem), (status = 503, body = Problem)))]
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
#[utoipa::path(post, path = "/api/v1/admin/consistency/repair", params(ConsistencyQuery),
    responses((status = 200, body = ConsistencyPage), (status = 400, body = Problem), (status = 401, body = Problem),
        (status = 403, body = Problem), (status = 503, body = Problem)))]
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
