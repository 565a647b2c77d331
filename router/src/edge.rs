//! [`Edge`], the crate's entry point: serves the API, reports warnings and drains at shutdown.

use crate::{
    api,
    app_state::{AppState, Ports},
    stream_access,
};
use bytes::Bytes;
use commerce::orders::migration::{self, MigrationProgress};
use futures_util::future::BoxFuture;
use router_admin::{consistency::ConsistencyCheck, tokens::ApiTokens, webhooks::FailedWebhooks};
use router_auth::Tokens;
use router_core::options::{IceServers, Options, ProviderOptions, Secret, SmtpLogin};
use router_core::webhook_endpoint::WebhookEndpoint;
use router_live::room::RoomStats;
use router_orders::payments_api::reconciliation::{self, ReconciliationError, ReconciliationPage};
use router_socket::server;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{sync::watch, time};

/// Warning for a multi-node cluster without a shared store for item media.
const UNSHARED_STORE_WARNING: &str =
    "items.store is not shared: a node's images and videos are unavailable while it is down, and lost with it";

/// The credentials that an edge shares with external services.
pub struct ServiceSecrets<'a> {
    /// Identity providers, matched by id. Only their secrets may have changed.
    pub providers: &'a [ProviderOptions],
    /// The secret shared with the TURN servers.
    pub turn_secret: &'a str,
    /// Webhook endpoints, matched by URL.
    pub webhook_endpoints: &'a [WebhookEndpoint],
    /// The URLs of the Redis servers in use, with their credentials.
    pub redis_url: &'a str,
    /// The credentials for the SMTP server.
    pub smtp_login: &'a SmtpLogin,
}

/// One node's edge server. Cheap to clone.
#[derive(Clone)]
pub struct Edge {
    state: AppState,
}

impl Edge {
    /// Creates an edge. No task starts until it is served.
    #[must_use]
    pub fn new(options: Options, orders: commerce::Options, ports: Ports) -> Edge {
        Edge {
            state: AppState::new(options, orders, ports),
        }
    }

    /// Returns all routes. `extra` (metrics, health checks) is merged in behind the same middleware.
    ///
    /// Rate limits need the peer address: use [`Edge::serve`] or `into_make_service_with_connect_info::<SocketAddr>()`.
    pub fn app(&self, extra: axum::Router) -> server::App {
        api::app(self.state.clone(), extra)
    }

    /// Serves `app(extra)` until [`Edge::shutdown`], then lets in-flight requests finish.
    #[erased::boxed]
    pub async fn serve(&self, listener: tokio::net::TcpListener, extra: axum::Router) -> std::io::Result<()> {
        self.serve_with_tls(listener, None, extra).await
    }

    /// Like [`Edge::serve`], over HTTPS if `tls` is given.
    pub async fn serve_with_tls(
        &self,
        listener: tokio::net::TcpListener,
        tls: Option<Arc<rustls::ServerConfig>>,
        extra: axum::Router,
    ) -> std::io::Result<()> {
        self.spawn_background_tasks();
        self.serve_routes(listener, tls, self.app(extra)).await
    }

    /// Like [`Edge::serve_with_tls`], but serves exactly `routes` and starts no background task.
    #[erased::boxed]
    pub async fn serve_routes(
        &self,
        listener: tokio::net::TcpListener,
        tls: Option<Arc<rustls::ServerConfig>>,
        routes: server::App,
    ) -> std::io::Result<()> {
        server::serve(self.state.ws.clone(), listener, tls, routes).await
    }

    /// Starts the background tasks, such as push notifications, order jobs and item media jobs for the shards that this
    /// node leads. Call it once, and only with [`Edge::serve_routes`].
    pub fn spawn_background_tasks(&self) {
        self.state.spawn_background_tasks();
    }

    /// Copies the cluster map's audit entries, and those that earlier releases left in the archive, to the audit
    /// log. Every shard node runs it.
    pub fn copy_audit_entries(
        &self,
        map: watch::Receiver<Arc<placement::ClusterMap>>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (audit, archive) = (self.state.services.audit.clone(), self.state.search.archive.clone());
        audit.copy_entries(map, archive)
    }

    /// The first refresh token of a login session, for a caller that has created the session in the account itself.
    #[must_use]
    pub fn first_refresh_token(&self, account: auction::Id, session: auction::Id) -> String {
        let token = router_auth::refresh_token::RefreshToken {
            account,
            session,
            rotation: 0,
        };
        token.encode(&self.state.services.signer)
    }

    /// The token signer and verifier.
    #[must_use]
    pub fn tokens(&self) -> &Tokens {
        &self.state.services.tokens
    }

    /// The tokens of the admin API.
    #[must_use]
    pub fn api_tokens(&self) -> Arc<ApiTokens> {
        self.state.admin.api_tokens.clone()
    }

    /// Rotates the secrets: the first one signs, and all of them verify. Authenticated connections stay authenticated.
    pub fn replace_secrets(&self, secrets: &[Secret]) {
        self.state.services.tokens.replace(secrets);
        self.state.services.signer.replace(secrets);
        self.state.services.push.sender.replace(secrets);
    }

    /// Replaces the credentials of the configured services. It adds and removes no service.
    ///
    /// # Errors
    /// If the Redis URL is invalid. Nothing is replaced then.
    pub fn replace_service_secrets(&self, secrets: &ServiceSecrets<'_>) -> Result<(), String> {
        let services = &self.state.services;
        services.redis.replace_credentials(secrets.redis_url)?;
        for entry in services.providers.iter() {
            if let Some(new) = secrets.providers.iter().find(|new| new.id == entry.id) {
                entry.provider.replace_secret(new.secret.clone());
            }
        }
        router_outbound::unlink::Unlinker::replace_secrets(&services.commerce, secrets.providers);
        services.webhooks.replace_secrets(secrets.webhook_endpoints);
        if let Some(mailer) = &services.mailer {
            mailer.replace_login(secrets.smtp_login);
        }
        self.state.video.ice_servers.store(Arc::new(IceServers {
            secret: secrets.turn_secret.to_owned(),
            ..services.options.ice_servers.clone()
        }));
        Ok(())
    }

    /// Number of open WebSockets.
    #[must_use]
    pub fn sockets(&self) -> usize {
        self.state.ws.sockets.load(Ordering::Relaxed)
    }

    /// Open WebSockets, and their limit.
    #[must_use]
    pub fn socket_load(&self) -> placement::roster::Load {
        placement::roster::Load {
            used: self.sockets() as u64,
            capacity: self.state.services.options.sockets_max as u64,
        }
    }

    /// Operator-facing warnings about degraded dependencies that the edge can run without for a while.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let (state, probes) = (&self.state, self.state.probe.warnings.lock().clone());
        let archive = state.search.archive.as_ref().and_then(archive::Archive::warning);
        let is_local = state.item_media.store.as_ref().is_some_and(|store| !store.is_shared());
        let unshared = is_local && self.state.services.routes.map().nodes.len() > 1;
        let unshared = unshared.then(|| UNSHARED_STORE_WARNING.to_owned());
        let redis = state.services.redis.warning();
        let webhooks = state.services.webhooks.warning();
        let warnings = redis.into_iter().chain(webhooks).chain(archive).chain(unshared);
        let mail = state
            .services
            .mailer
            .as_deref()
            .and_then(router_inbox::mail::SiteMailer::warning);
        warnings.chain(mail).chain(probes).chain(self.job_warnings()).collect()
    }

    fn job_warnings(&self) -> Vec<String> {
        let services = &self.state.services;
        let mut failing = services.commerce_service.failing_jobs();
        let old_payments = self.state.leftovers.waiting_payouts.load(Ordering::Relaxed);
        let payments = failing.remove("transfers").unwrap_or(0) + old_payments;
        let payments =
            (payments > 0).then(|| format!("payouts and refunds waiting for the payment provider: {payments}"));
        let others = failing
            .iter()
            .map(|(queue, count)| format!("jobs that keep failing in the queue {queue}: {count}"));
        payments.into_iter().chain(others).collect()
    }

    /// Runs a commerce operation that another node has forwarded, and returns its encoded result.
    pub fn run_operation(&self, operation: Bytes) -> BoxFuture<'static, Bytes> {
        let commerce = self.state.services.commerce_service.clone();
        Box::pin(async move { commerce.serve(&operation).await })
    }

    /// Whether the publisher of a stream that began `age` ago, and is down for lack of frames, may continue. `None` if a
    /// shard is unavailable.
    pub fn may_resume_stream(&self, auction: auction::AuctionId, age: Duration) -> BoxFuture<'static, Option<bool>> {
        let commerce = self.state.services.commerce.clone();
        let options = self.state.services.options.clone();
        Box::pin(async move { stream_access::may_resume(&commerce, &options, &auction, age).await.ok() })
    }

    /// Whether an auction, or the running lot of a show, pauses without video. `None` if a shard is unavailable.
    pub fn requires_video(&self, room: auction::AuctionId) -> BoxFuture<'static, Option<bool>> {
        let commerce = self.state.services.commerce.clone();
        Box::pin(async move { stream_access::requires_video(&commerce, &room).await.ok() })
    }

    /// Reads one page of the comparison of the orders with the card processor. `cursor` is the previous page's `next`.
    #[erased::boxed]
    pub async fn reconcile_payments(
        &self,
        since_ms: u64,
        cursor: Option<&str>,
    ) -> Result<ReconciliationPage, ReconciliationError> {
        Ok(reconciliation::page(&self.state.services.commerce, since_ms, cursor).await?)
    }

    /// Starts whatever the data of an older release still needs, and reports what remains. It keeps no state, so any
    /// node may call it at any time, except while a restore has shards left to install.
    ///
    /// # Errors
    /// While a shard is unavailable.
    #[erased::boxed]
    pub async fn advance_migration(&self) -> commerce::Result<MigrationProgress> {
        migration::advance(&self.state.services.commerce).await
    }

    /// The audit of the invariants that span shards.
    #[must_use]
    pub fn consistency_check(&self) -> Arc<ConsistencyCheck> {
        self.state.consistency.clone()
    }

    /// The webhook events that an endpoint has not accepted.
    #[must_use]
    pub fn failed_webhooks(&self) -> Arc<FailedWebhooks> {
        self.state.failed_webhooks.clone()
    }

    /// Statistics of the open rooms.
    #[must_use]
    pub fn rooms(&self) -> Vec<RoomStats> {
        self.state.services.rooms.stats()
    }

    /// Drains the edge: refuses new WebSockets, closes open ones with 4503 spread over `drain_ms`, then closes the
    /// rooms. Returns when all sockets are closed, or shortly after the drain period.
    #[erased::boxed]
    pub async fn shutdown(&self) {
        self.state.services.draining.send_replace(true);
        let deadline = Instant::now() + Duration::from_millis(self.state.services.options.drain_ms + 1_500);
        while self.sockets() > 0 && Instant::now() < deadline {
            time::sleep(Duration::from_millis(20)).await;
        }
        self.state.services.rooms.close_all();
    }
}
