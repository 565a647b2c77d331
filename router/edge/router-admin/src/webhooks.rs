//! Lists and replays failed webhook events, for the admin API and `rushroom admin webhooks`.

use api::admin::{FailedWebhookPage, WebhookReplay, WebhookReplayPage};
use auction::{Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::{Context, webhooks::failed};
use router_audit::AuditLog;
use router_auth::{AuthUser, rate_limits::RateLimits};
use router_core::{
    http::{
        Json,
        problem::{Problem, Problems},
        query,
    },
    sentence,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::IntoParams;

/// Failed events could not be listed or replayed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("[{}] {}", self.0.code, self.0.detail.as_deref().unwrap_or(self.0.title))]
pub struct FailedWebhooksError(Problem);

/// The events that an endpoint has not accepted. The caller must have authorized the operator.
pub struct FailedWebhooks {
    pub limits: Arc<RateLimits>,
    pub commerce: Arc<Context>,
    pub audit: AuditLog,
}

impl FailedWebhooks {
    /// Lists one page. `cursor` is the previous page's `next`.
    #[erased::boxed]
    pub async fn list(&self, cursor: Option<&str>) -> Result<FailedWebhookPage, FailedWebhooksError> {
        let page = failed::list(&self.commerce, cursor).await;
        page.map_err(|error| FailedWebhooksError(error.into()))
    }

    /// Replays one page, and records that in the audit log.
    #[erased::boxed]
    pub async fn replay(&self, who: &str, request: &WebhookReplay) -> Result<WebhookReplayPage, FailedWebhooksError> {
        let to = request.to.as_deref().unwrap_or("their endpoints");
        let what = sentence!("Replayed failed webhook events to {}", to);
        let entry = self
            .audit
            .begin_as(who, what, None)
            .await
            .map_err(FailedWebhooksError)?;
        let page = failed::replay(&self.commerce, request).await;
        entry.finish(page).await.map_err(FailedWebhooksError)
    }
}

/// The page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FailedWebhooksQuery {
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// List the webhook events that an endpoint has not accepted. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/webhooks/failed", tag = "webhook_deliveries", params(FailedWebhooksQuery),
    responses((status = 200, body = FailedWebhookPage), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<FailedWebhooks>>,
    AuthUser(user): AuthUser,
    params: Result<Query<FailedWebhooksQuery>, QueryRejection>,
) -> Result<axum::Json<FailedWebhookPage>, Problem> {
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    state.limits.check_command(&user)?;
    let FailedWebhooksQuery { cursor } = query(params)?;
    let page = state.list(cursor.as_deref()).await;
    page.map(axum::Json).map_err(|error| error.0)
}

/// Send failed webhook events again, with their original ids. For operators. Repeat the request with each `next`.
#[utoipa::path(post, path = "/api/v1/admin/webhooks/replay", tag = "webhook_deliveries", request_body = WebhookReplay,
    responses((status = 200, body = WebhookReplayPage), Problems<400, 401, 403, 422, 503>))]
pub(crate) async fn replay(
    State(state): State<Arc<FailedWebhooks>>,
    AuthUser(user): AuthUser,
    Json(request): Json<WebhookReplay>,
) -> Result<axum::Json<WebhookReplayPage>, Problem> {
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    state.limits.check_command(&user)?;
    let page = state.replay(user.id.as_str(), &request).await;
    page.map(axum::Json).map_err(|error| error.0)
}
