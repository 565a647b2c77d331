//! Cluster administration, for operators, auditors and API tokens.
//!
//! Reads are retried like any other call. A change has no idempotency key, so it is repeated only after
//! `busy`. After [`ApiError::Unknown`], read the cluster's state before repeating it. A slow operation such as a large
//! backup needs a longer [`ApiOptions::attempt`](super::ApiOptions::attempt).

use super::admin::{
    AdminAccess, ApiTokenInfo, ApiTokenList, ChangePlan, ClusterActivity, ClusterOverview, ClusterStatus,
    ClusterVersions, ConsistencyPage, CreatedApiToken, FailedWebhookPage, LeaderTransfer, LeaderTransferResult,
    MapChangeRequest, NewApiToken, PlacementExplanation, RecoveryResult, RejectedRequest, Rejection, ShardRecovery,
    StopWaitingRequest, StopWaitingResult, WebhookReplay, WebhookReplayPage,
};
use super::{Api, ApiError, Call, escape, parse_body, to_value, with_query};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{sync::atomic::Ordering, time::Instant};

/// Why a change to the cluster or a backup failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AdminError {
    /// The cluster rejected the request. The rejection says whether `force` overrides it.
    #[error("refused {0}")]
    Rejected(Box<Rejection>),
    /// The request was invalid or unauthorized, or its outcome is unknown.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl Api {
    /// Returns the responding node's view of the nodes, shards, streams and clocks.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn cluster_status(&self) -> Result<ClusterStatus, ApiError> {
        self.get("/api/v1/cluster").await
    }

    /// Returns the cluster's traffic in the last `seconds`, at most 600.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn cluster_activity(&self, seconds: u32) -> Result<ClusterActivity, ApiError> {
        self.get(&format!("/api/v1/cluster/activity?seconds={seconds}")).await
    }

    /// Returns the cluster map, with node liveness, leaders and moves in progress.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn cluster_overview(&self) -> Result<ClusterOverview, ApiError> {
        self.get("/api/v1/admin/overview").await
    }

    /// Returns the cluster version and the nodes' builds.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn cluster_versions(&self) -> Result<ClusterVersions, ApiError> {
        self.get("/api/v1/admin/versions").await
    }

    /// Explains a shard's placement.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn explain_placement(&self, shard: u32) -> Result<PlacementExplanation, ApiError> {
        self.get(&format!("/api/v1/admin/shards/{shard}")).await
    }

    /// Plans a change to the cluster map and, unless it is a dry run, applies it.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn change_map(&self, request: &MapChangeRequest) -> Result<ChangePlan, AdminError> {
        self.post_once("/api/v1/admin/changes", to_value(request)?).await
    }

    /// Transfers a shard's leadership.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn transfer_leader(
        &self,
        shard: u32,
        request: &LeaderTransfer,
    ) -> Result<LeaderTransferResult, AdminError> {
        let path = format!("/api/v1/admin/shards/{shard}/leader");
        self.post_once(&path, to_value(request)?).await
    }

    /// Lists the restarted replicas that wait for missing nodes and, if forced, lets them vote without those nodes.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn stop_waiting(&self, request: &StopWaitingRequest) -> Result<StopWaitingResult, AdminError> {
        self.post_once("/api/v1/admin/stop-waiting", to_value(request)?).await
    }

    /// Downloads a shard's backup. Only its leader serves it, so use [`Api::pinned`]. A `not_leader` rejection names
    /// the leader.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn backup_shard(&self, shard: u32) -> Result<Vec<u8>, AdminError> {
        let path = format!("/api/v1/admin/shards/{shard}/backup");
        self.send_once(&call(Method::GET, &path, None)).await
    }

    /// Recovers a shard that has lost its majority, from the responding node's replica. Use [`Api::pinned`] to choose
    /// that node.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn recover_shard(&self, shard: u32, request: &ShardRecovery) -> Result<RecoveryResult, AdminError> {
        let path = format!("/api/v1/admin/shards/{shard}/unsafe-recover");
        self.post_once(&path, to_value(request)?).await
    }

    /// Returns the caller's scopes in the admin API.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn admin_access(&self) -> Result<AdminAccess, ApiError> {
        self.get("/api/v1/admin/access").await
    }

    /// Lists the API tokens, without their secrets.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn api_tokens(&self) -> Result<Vec<ApiTokenInfo>, ApiError> {
        let list: ApiTokenList = self.get("/api/v1/admin/tokens").await?;
        Ok(list.items)
    }

    /// Creates an API token. The response is the only place where it is available.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn create_api_token(&self, request: &NewApiToken) -> Result<CreatedApiToken, AdminError> {
        self.post_once("/api/v1/admin/tokens", to_value(request)?).await
    }

    /// Revokes an API token.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn revoke_api_token(&self, name: &str) -> Result<(), AdminError> {
        let path = format!("/api/v1/admin/tokens/{}", escape(name));
        self.send_once(&call(Method::DELETE, &path, None)).await.map(drop)
    }

    /// Runs one page of the consistency check. `cursor` is the previous page's `next`.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn check_consistency(&self, cursor: Option<&str>) -> Result<ConsistencyPage, ApiError> {
        let path = with_query("/api/v1/admin/consistency", &json!({ "cursor": cursor }));
        self.get(&path).await
    }

    /// Like [`Api::check_consistency`], but also repairs what it can.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn repair_consistency(&self, cursor: Option<&str>) -> Result<ConsistencyPage, AdminError> {
        let path = with_query("/api/v1/admin/consistency/repair", &json!({ "cursor": cursor }));
        self.post_once(&path, json!({})).await
    }

    /// Lists one page of the webhook events that an endpoint has not accepted. `cursor` is the previous page's `next`.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn failed_webhooks(&self, cursor: Option<&str>) -> Result<FailedWebhookPage, ApiError> {
        let path = with_query("/api/v1/admin/webhooks/failed", &json!({ "cursor": cursor }));
        self.get(&path).await
    }

    /// Sends one page of failed webhook events again.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn replay_webhooks(&self, request: &WebhookReplay) -> Result<WebhookReplayPage, AdminError> {
        self.post_once("/api/v1/admin/webhooks/replay", json!(request)).await
    }

    async fn post_once<T: DeserializeOwned>(&self, path: &str, body: Value) -> Result<T, AdminError> {
        let call = call(Method::POST, path, Some(body));
        let bytes = self.send_once(&call).await?;
        Ok(parse_body(&call, &bytes)?)
    }

    /// Makes one attempt that the current node admits, and returns the response body.
    async fn send_once(&self, call: &Call<'_>) -> Result<Vec<u8>, AdminError> {
        let node = self
            .pinned_node
            .unwrap_or_else(|| self.shared.next.load(Ordering::Relaxed));
        let account_token = self.account.as_ref().map(|account| account.token());
        let token = account_token.as_deref().or(self.token.as_deref());
        let deadline = Instant::now() + self.shared.options.patience;
        let reply = self.exchange_unless_busy(node, token, call, deadline).await?;
        if reply.status.is_success() {
            return Ok(reply.body);
        }
        if let Ok(RejectedRequest { refused }) = serde_json::from_slice(&reply.body) {
            // The cluster reports a change that may still commit in the same form as a rejection.
            return Err(match refused.code.as_str() {
                "unknown" => ApiError::Unknown(refused.reason).into(),
                _ => AdminError::Rejected(Box::new(refused)),
            });
        }
        let problem = reply.problem();
        Err(AdminError::Api(if problem.is_open() {
            ApiError::Unknown(format!("{} {}", problem.code, problem.detail))
        } else {
            ApiError::Refused(problem)
        }))
    }
}

fn call(method: Method, path: &str, body: Option<Value>) -> Call<'_> {
    Call {
        method,
        path,
        body,
        key: None,
    }
}
