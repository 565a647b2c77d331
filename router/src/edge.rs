//! [`Edge`], the crate's entry point, and the state that all of its handlers and WebSocket sessions share.

use crate::{
    accounts::{
        auction_index::IndexQueue,
        name_cache::{NameCache, is_registered},
    },
    api,
    auctions::queries::MAX_CONCURRENT_PAGES,
    auth::{Tokens, User, login, signer::Signer, wall_ms},
    history::records,
    http::problem::{EdgeCode, Problem},
    metrics,
    options::{Options, Secret},
    orders::payments::Payments,
    ports::{Admin, ChatMessage, Chats, ClusterMapSource, Freshness, PortError, Recordings, Shards, Streams},
    push::PushSender,
    recordings::cache::RecordingCache,
    redis_state::RedisState,
    room::{RoomStats, Rooms},
    routing::{
        RouteError, ShardRouter,
        admission::{AdmissionControl, Permit},
    },
    search::{active_cache::ActiveCache, handlers::SearchCache},
    server,
    util::{
        rate_limit::{Quota, RateLimits, TokenBuckets},
        single_flight::SingleFlight,
    },
};
use auction::{
    Action, AuctionId, AuctionView, Command, Id, Money, Reason, Rights, ShardTime, Verdict, rules::RULES_V3,
};
use marketplace::account;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{sync::watch, time};
use tracing::Instrument;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// The first cluster version in which every node supports buy-now and bidder approval.
const BIDDERS_SINCE: u32 = 4;

/// Warning for a multi-node cluster without a shared store for item media.
const UNSHARED_STORE_WARNING: &str =
    "items.store is not shared: a node's images and videos are unavailable while it is down, and lost with it";

/// How long a publisher waits for the account check.
const ACCOUNT_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Authorizes a read. A private auction is visible to its seller and operators only, a deleted one to nobody.
pub(crate) fn authorize_view(view: &AuctionView, user: Option<(&Id, Rights)>) -> Result<(), Problem> {
    if view.definition.is_deleted() {
        return Err(Problem::reason(Reason::NotFound));
    }
    let check = user.is_some_and(|(id, rights)| *id == view.definition.seller || rights.has(Rights::OPERATOR));
    if view.is_private() && !check {
        return Err(Problem::reason(Reason::NotOpen));
    }
    Ok(())
}

/// Builds a maximum (proxy) bid. The random salt keeps its published commitment from revealing the amount.
pub(crate) fn max_bid(maximum: Money) -> Action {
    Action::MaxBid {
        maximum,
        salt: rand::random(),
    }
}

/// The edge's dependencies.
#[derive(Clone)]
pub struct Ports {
    /// Replicated auction and account state.
    pub shards: Arc<dyn Shards>,
    /// The cluster map.
    pub map: Arc<dyn ClusterMapSource>,
    /// Chat, sequenced by shard leaders.
    pub chats: Arc<dyn Chats>,
    /// This node's SFU.
    pub streams: Arc<dyn Streams>,
    /// Stored recordings.
    pub recordings: Arc<dyn Recordings>,
    /// Cluster administration.
    pub admin: Arc<dyn Admin>,
    /// The payment provider.
    pub payments: Arc<dyn Payments>,
    /// Best-effort state shared between edges.
    pub redis: RedisState,
    /// The archive of past auctions. `None` disables search and history.
    pub archive: Option<archive::Archive>,
    /// Write queue of the archive, for audit entries.
    pub journal: archive::Outbox,
    /// Store for item images and videos. `None` disables uploads and downloads on this node.
    pub media_store: Option<goods::MediaStore>,
}

/// The auctions of all shards that are not closed, cached for `list_cache_ms`.
#[derive(Clone)]
pub(crate) struct ActiveList {
    pub(crate) at: Instant,
    pub(crate) views: Arc<Vec<AuctionView>>,
    /// Shards that did not respond.
    pub(crate) missing: Arc<Vec<u32>>,
}

/// A page of closed auctions, cached for `list_cache_ms`.
#[derive(Clone)]
pub(crate) struct ClosedPage {
    /// Sorted by id. The view is `None` if it could not be read.
    pub(crate) found: Arc<Vec<(AuctionId, Option<AuctionView>)>>,
    /// More auctions follow this page.
    pub(crate) more: bool,
    /// Shards that did not respond.
    pub(crate) missing: Arc<Vec<u32>>,
}

/// State shared by all handlers and WebSocket sessions.
pub(crate) struct AppState {
    pub(crate) options: Options,
    pub(crate) ports: Ports,
    pub(crate) routes: ShardRouter,
    pub(crate) rooms: Rooms,
    pub(crate) tokens: Tokens,
    pub(crate) signer: Signer,
    pub(crate) push_sender: PushSender,
    pub(crate) names: NameCache,
    /// Pending and recent updates to users' auction indexes.
    pub(crate) index_queue: IndexQueue,
    /// Identity providers.
    pub(crate) providers: Vec<login::ProviderEntry>,
    pub(crate) draining: watch::Sender<bool>,
    pub(crate) sockets: AtomicUsize,
    /// Open WebSockets per rate-limited address.
    pub(crate) address_sockets: Mutex<HashMap<IpAddr, usize>>,
    /// Locked during a refresh, so that concurrent requests share its result.
    pub(crate) active_list: tokio::sync::Mutex<Option<ActiveList>>,
    /// Keyed by cursor and page size.
    pub(crate) closed_pages: SingleFlight<(Option<Id>, usize), ClosedPage>,
    /// Limits concurrent page reads.
    pub(crate) page_permits: tokio::sync::Semaphore,
    /// Cached search results.
    pub(crate) searches: SearchCache,
    /// Live and scheduled auctions, in the form that search needs.
    pub(crate) active_cache: ActiveCache,
    /// Admits one long search scan at a time.
    pub(crate) scan_permits: tokio::sync::Semaphore,
    /// Cached JSON of closed auctions that only other nodes store.
    pub(crate) closed_bodies: Mutex<HashMap<String, String>>,
    /// Number of orders whose last payout or refund attempt failed.
    pub(crate) uncleared: AtomicUsize,
    pub(crate) limits: RateLimits,
    pub(crate) redis: RedisState,
    /// Admits one restore upload at a time.
    pub(crate) restore_permits: tokio::sync::Semaphore,
    pub(crate) recording_cache: RecordingCache,
    /// Warnings from the latest dependency probe.
    pub(crate) probe_warnings: Mutex<Vec<String>>,
    admission: AdmissionControl,
    started: Instant,
}

impl AppState {
    /// Milliseconds since this edge started. Clients estimate their clock offset against it.
    pub(crate) fn monotonic_ms(&self) -> f64 {
        self.started.elapsed().as_micros() as f64 / 1_000.0
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// Base URLs of the cluster's other nodes.
    pub(crate) fn edges(&self) -> Vec<String> {
        let me = self.ports.map.me();
        let map = self.routes.map();
        map.nodes
            .values()
            .filter(|n| n.id != me && !n.http.is_empty())
            .map(|n| n.http.clone())
            .collect()
    }

    /// Reads an auction and checks it with `check`. Any sufficiently fresh replica can grant access. A denial is
    /// confirmed at the leader, because a replica may not know yet that the auction has opened.
    pub(crate) async fn authorize_read(
        &self,
        auction: &AuctionId,
        fresh: Freshness,
        check: impl Fn(&AuctionView) -> Result<(), Problem>,
    ) -> Result<AuctionView, Problem> {
        let mut view = self.routes.read(auction, fresh).await?;
        if fresh != Freshness::Linearizable && check(&view).is_err() {
            view = self.routes.read(auction, Freshness::Linearizable).await?;
        }
        check(&view).map(|()| view)
    }

    pub(crate) fn limit_bid(&self, user: &User) -> Result<(), Problem> {
        check_quota("bid", self.limits.bids.lock().take(&user.id, self.now_ms()))
    }

    pub(crate) fn limit_command(&self, user: &User) -> Result<(), Problem> {
        self.limit_user(&user.id)
    }

    pub(crate) fn limit_user(&self, person: &Id) -> Result<(), Problem> {
        check_quota("command", self.limits.commands.lock().take(person, self.now_ms()))
    }

    pub(crate) fn limit_guest(&self, peer: IpAddr) -> Result<(), Problem> {
        self.limit_address("guest", &self.limits.guests, peer)
    }

    pub(crate) fn limit_names(&self, peer: IpAddr) -> Result<(), Problem> {
        self.limit_address("names", &self.limits.names, peer)
    }

    pub(crate) fn limit_offer(&self, peer: IpAddr) -> Result<(), Problem> {
        self.limit_address("offer", &self.limits.offers, peer)
    }

    /// Rate-limits expensive reads: per account for registered users, otherwise per address, because anyone can get a
    /// new guest id.
    pub(crate) fn limit_read(&self, peer: IpAddr, user: Option<&User>) -> Result<(), Problem> {
        match user.filter(|user| is_registered(&user.id)) {
            Some(user) => self.limit_command(user),
            None => self.limit_address("read", &self.limits.reads, peer),
        }
    }

    fn limit_address(
        &self,
        kind: &'static str,
        buckets: &Mutex<TokenBuckets<IpAddr>>,
        peer: IpAddr,
    ) -> Result<(), Problem> {
        match self.rate_limit_key(peer) {
            Some(key) => check_quota(kind, buckets.lock().take(&key, self.now_ms())),
            None => Ok(()),
        }
    }

    /// The key under which an address is rate-limited, or `None` if it is exempt.
    pub(crate) fn rate_limit_key(&self, peer: IpAddr) -> Option<IpAddr> {
        let peer = peer.to_canonical();
        if self.options.loopback_unlimited && peer.is_loopback() {
            return None;
        }
        // An IPv6 subscriber usually controls a whole /64.
        Some(match peer {
            IpAddr::V6(v6) => IpAddr::V6((u128::from(v6) >> 64 << 64).into()),
            v4 => v4,
        })
    }

    /// Submits a bid from HTTP or a WebSocket. Starts a trace, or continues `parent`.
    pub(crate) async fn bid(
        self: &Arc<Self>,
        command: Command,
        parent: Option<opentelemetry::Context>,
    ) -> Result<Verdict, Problem> {
        let span = tracing::info_span!("edge.bid", auction = %command.auction, outcome = tracing::field::Empty);
        if let Some(parent) = parent {
            // Fails only if no tracing layer is installed, and then there is no trace to continue.
            let _ = span.set_parent(parent);
        }
        let started = Instant::now();
        let (who, auction) = (command.actor.id.clone(), command.auction.clone());
        let verdict = self.submit(command).instrument(span.clone()).await;
        let outcome = match &verdict {
            Ok(Verdict { outcome: Ok(()), .. }) => "accepted",
            Ok(Verdict {
                outcome: Err(reason), ..
            }) => reason.code(),
            Err(problem) => problem.code,
        };
        if let Ok(Verdict { outcome: Ok(()), .. }) = &verdict {
            self.index_auction(&who, &auction, account::Relations::BIDS);
        }
        span.record("outcome", outcome);
        metrics::bid(outcome, started.elapsed());
        verdict
    }

    /// Returns a bid's verdict if the local replica already determines it. Under load, most bids are too low on
    /// arrival.
    pub(crate) fn local_verdict(self: &Arc<Self>, command: &Command) -> Option<Verdict> {
        let started = Instant::now();
        let shard = self.routes.shard_of(&command.auction);
        let verdict = self.ports.shards.local_verdict(shard, command)?;
        let outcome = verdict.outcome.map_or_else(|reason| reason.code(), |()| "accepted");
        if verdict.outcome.is_ok() {
            // This is a retry. The edge that took the first attempt may have died before it updated the index.
            self.index_auction(&command.actor.id, &command.auction, account::Relations::BIDS);
        }
        metrics::bid(outcome, started.elapsed());
        metrics::local_verdict();
        Some(verdict)
    }

    /// Waits for a permit to send a bid to the auction's shard. See [`crate::routing::admission`].
    async fn admit(&self, auction: &AuctionId) -> Result<Permit, Problem> {
        let shard = self.routes.shard_of(auction);
        let credit = match self.ports.shards.admission_credit(shard) {
            Some(granted) => (granted as usize / self.routes.map().nodes.len().max(1)).min(self.options.shard_bids_max),
            None => self.options.shard_bids_max,
        };
        let permit = self.admission.acquire(shard, auction, credit).await;
        permit.map_err(|busy| {
            metrics::bid_shed();
            busy.into()
        })
    }

    /// The shard time at which a command's id was first sent: the client's value capped at the current time, or the
    /// current time if the client gave none. A stalled clock estimate is ignored, because it may be arbitrarily wrong.
    fn first_sent(&self, command: &Command) -> Option<ShardTime> {
        let clock = self.ports.shards.clock(self.routes.shard_of(&command.auction));
        let now = clock.filter(|clock| !clock.stalled).map(|clock| clock.now);
        match (command.first_sent, now) {
            (Some(sent), Some(now)) => Some(sent.min(now)),
            (sent, now) => sent.or(now),
        }
    }

    /// Submits a command and retries until it has a verdict.
    pub(crate) async fn submit(self: &Arc<Self>, mut command: Command) -> Result<Verdict, Problem> {
        // Older nodes would ignore the new fields or halt on the entry.
        if command.action.min_rules_version() >= RULES_V3 && self.routes.map().cluster_version() < BIDDERS_SINCE {
            let problem = Problem::edge(EdgeCode::Unavailable);
            return Err(problem.with_detail("this feature needs cluster version 4"));
        }
        // Set once for all retries, so that a delayed duplicate cannot pass as a new command.
        command.first_sent = self.first_sent(&command);
        let _permit = match command.action {
            Action::Bid { .. } | Action::MaxBid { .. } => Some(self.admit(&command.auction).await?),
            _ => None,
        };
        let room = self.rooms.get(&command.auction);
        let verdict = self.routes.submit(command).await?;
        if let Some(room) = room {
            room.expect(verdict.seq);
        }
        Ok(verdict)
    }

    /// This node's base URL.
    pub(crate) fn node_url(&self) -> String {
        let (map, me) = (self.routes.map(), self.ports.map.me());
        let own = map.nodes.get(&me).map_or("", |node| node.http.as_str());
        own.trim_end_matches('/').to_owned()
    }

    /// The cluster's public base URL, used in OAuth redirect URIs.
    pub(crate) fn public_url(&self) -> String {
        match self.options.public_url.trim_end_matches('/') {
            "" => self.node_url(),
            url => url.to_owned(),
        }
    }

    /// Whether pages from `origin` may open a WebSocket to `host`. Clients other than browsers send no origin.
    pub(crate) fn is_origin_allowed(&self, origin: &str, host: Option<&str>) -> bool {
        let (allowed, map) = (&self.options.origins, self.routes.map());
        let is_origin = |url: &str| url.trim_end_matches('/') == origin;
        let Some((_, authority)) = origin.split_once("://") else {
            return allowed.iter().any(|any| any == "*");
        };
        let name = authority.rsplit_once(':').map_or(
            authority,
            |(name, port)| if port.ends_with(']') { authority } else { name },
        );
        let mut nodes = map.nodes.values();
        host == Some(authority)
            // The user's own machine: a demo or a development server.
            || ["localhost", "127.0.0.1", "[::1]"].contains(&name)
            || allowed.iter().any(|url| url == "*" || is_origin(url))
            || is_origin(&self.public_url())
            || nodes.any(|node| is_origin(&node.http))
    }

    /// Runs an account command or query at the leader of the account's shard.
    pub(crate) async fn account_command(
        &self,
        person: &Id,
        command: account::AccountOp,
    ) -> Result<Arc<account::Account>, Problem> {
        let (shard, shards) = (self.routes.shard_of(person), &self.ports.shards);
        let response = self.routes.at_leader(shard, |node| {
            let command = command.clone();
            async move { shards.account_command(node, shard, person, command).await }
        });
        response.await?.map_err(|refusal| match refusal {
            account::AccountError::NotFound => Problem::edge(EdgeCode::NoAccount),
            account::AccountError::SessionEnded | account::AccountError::TokenReused => {
                Problem::edge(EdgeCode::SessionEnded)
            }
            account::AccountError::Banned => Problem::edge(EdgeCode::Blocked),
            account::AccountError::TooLong => Problem::edge(EdgeCode::TooLarge),
            account::AccountError::Taken => Problem::edge(EdgeCode::IdentityTaken),
            account::AccountError::TooMany => {
                let most = format!("at most {} linked identities", account::LINKS_MAX);
                Problem::reason(Reason::Invalid).with_detail(most)
            }
        })
    }

    /// An account's stored rights, plus the operator role if the configuration grants it.
    pub(crate) fn rights_of(&self, person: &account::Account) -> Rights {
        let rights = person.rights;
        if self.options.operators.contains(&person.id) {
            rights.and(Rights::OPERATOR)
        } else {
            rights
        }
    }

    /// Rejects a seller who was banned or lost the seller role. Needed because a stream key outlives access tokens.
    /// Fails open if the account is unreachable, so that an outage does not stop a broadcast.
    pub(crate) async fn check_seller_account(&self, person: &Id) -> Result<(), Problem> {
        if !is_registered(person) {
            return Ok(());
        }
        let account = time::timeout(
            ACCOUNT_CHECK_TIMEOUT,
            self.account_command(person, account::AccountOp::Read),
        )
        .await;
        match account {
            Ok(Ok(account)) if account.ban_reason.is_some() => Err(Problem::edge(EdgeCode::Blocked)),
            Ok(Ok(account)) if !account.rights.has(Rights::SELLER) => Err(Problem::reason(Reason::Auth)),
            _ => Ok(()),
        }
    }

    /// Revokes all of a user's access tokens: immediately on this edge, and within a second on edges that share Redis.
    pub(crate) fn revoke_tokens(&self, person: &Id) {
        let until_ms = wall_ms() + self.options.access_token_ttl_ms;
        self.tokens.revoke(person, until_ms);
        let (redis, person) = (self.redis.clone(), person.clone());
        tokio::spawn(async move { redis.publish_revocations(&[(person, until_ms)]).await });
    }

    /// Appends a staff action to the audit log.
    pub(crate) fn audit(&self, who: &User, what: &str, why: Option<&str>) {
        self.ports
            .journal
            .push(records::audit_entry(wall_ms(), who.id.as_str(), what, why));
    }

    /// Sends a chat message to the shard leader for sequencing.
    pub(crate) async fn chat(&self, auction: &AuctionId, line: ChatMessage) -> Result<ChatMessage, Problem> {
        check_quota("chat", self.limits.chats.lock().take(&line.from, self.now_ms()))?;
        let shard = self.routes.shard_of(auction);
        let chats = &self.ports.chats;
        let response = self.routes.at_leader(shard, |node| {
            let line = line.clone();
            async move {
                match chats.post(node, auction, line).await {
                    // A rejection with a known code is final and must not be retried.
                    Err(PortError::Refused(code)) => match (parse_reason(&code), EdgeCode::of_chat(&code)) {
                        (Some(reason), _) => Ok(Err(Problem::reason(reason))),
                        (None, Some(own)) => Ok(Err(Problem::edge(own))),
                        (None, None) => Err(PortError::Refused(code)),
                    },
                    other => other.map(Ok),
                }
            }
        });
        response.await.map_err(|why: RouteError| Problem::from(why))?
    }
}

/// Parses a reason code returned by a port.
pub(crate) fn parse_reason(code: &str) -> Option<Reason> {
    Reason::ALL.iter().copied().find(|r| r.code() == code)
}

tokio::task_local! {
    /// The remaining quota of the current HTTP request, for its `RateLimit` headers.
    pub(crate) static REQUEST_QUOTA: std::cell::Cell<Option<(&'static str, Quota)>>;
}

fn check_quota(kind: &'static str, result: Result<Quota, u64>) -> Result<(), Problem> {
    let quota = result.map_err(|wait_ms| {
        metrics::limited(kind);
        Problem::rate(wait_ms)
    })?;
    // Unset for WebSocket frames, which have no headers.
    let _ = REQUEST_QUOTA.try_with(|rate| rate.set(Some((kind, quota))));
    Ok(())
}

/// One node's edge server. Cheap to clone.
#[derive(Clone)]
pub struct Edge {
    state: Arc<AppState>,
}

impl Edge {
    /// Creates an edge. No task starts until it is served.
    #[must_use]
    pub fn new(options: Options, ports: Ports) -> Edge {
        let ms = Duration::from_millis;
        let routes = ShardRouter::new(
            ports.shards.clone(),
            &*ports.map,
            ms(options.node_timeout_ms),
            ms(options.deadline_ms),
        );
        let state = AppState {
            tokens: Tokens::new(&options),
            signer: Signer::new(&options),
            push_sender: PushSender::new(&options),
            names: NameCache::default(),
            index_queue: IndexQueue::default(),
            providers: login::providers(&options.providers),
            limits: RateLimits::new(&options, ports.redis.is_configured()),
            redis: ports.redis.clone(),
            routes,
            rooms: Rooms::default(),
            draining: watch::channel(false).0,
            sockets: AtomicUsize::new(0),
            address_sockets: Mutex::default(),
            active_list: tokio::sync::Mutex::new(None),
            closed_pages: SingleFlight::default(),
            page_permits: tokio::sync::Semaphore::new(MAX_CONCURRENT_PAGES),
            searches: SearchCache::default(),
            active_cache: ActiveCache::default(),
            scan_permits: tokio::sync::Semaphore::new(1),
            closed_bodies: Mutex::default(),
            uncleared: AtomicUsize::new(0),
            restore_permits: tokio::sync::Semaphore::new(1),
            recording_cache: RecordingCache::default(),
            probe_warnings: Mutex::default(),
            admission: AdmissionControl::default(),
            started: Instant::now(),
            options,
            ports,
        };
        Edge { state: Arc::new(state) }
    }

    /// Returns all routes. `extra` (metrics, health checks) is merged in behind the same middleware.
    ///
    /// Rate limits need the peer address: use [`Edge::serve`] or `into_make_service_with_connect_info::<SocketAddr>()`.
    pub fn app(&self, extra: axum::Router) -> axum::Router {
        api::app(self.state.clone(), extra)
    }

    /// Serves `app(extra)` until [`Edge::shutdown`], then lets in-flight requests finish.
    pub async fn serve(&self, listener: tokio::net::TcpListener, extra: axum::Router) -> std::io::Result<()> {
        server::serve(&self.state, listener, self.app(extra)).await
    }

    /// The token signer and verifier, also used to mint operator tokens.
    #[must_use]
    pub fn tokens(&self) -> &Tokens {
        &self.state.tokens
    }

    /// Rotates the secrets: the first one signs, and all of them verify. Authenticated connections stay authenticated.
    pub fn replace_secrets(&self, secrets: &[Secret]) {
        self.state.tokens.replace(secrets);
        self.state.signer.replace(secrets);
        self.state.push_sender.replace(secrets);
    }

    /// Number of open WebSockets.
    #[must_use]
    pub fn sockets(&self) -> usize {
        self.state.sockets.load(Ordering::Relaxed)
    }

    /// Operator-facing warnings about degraded dependencies that the edge can run without for a while.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let (ports, probes) = (&self.state.ports, self.state.probe_warnings.lock().clone());
        let archive = ports.archive.as_ref().and_then(archive::Archive::warning);
        let is_local = ports.media_store.as_ref().is_some_and(|store| !store.is_shared());
        let unshared = is_local && self.state.routes.map().nodes.len() > 1;
        let unshared = unshared.then(|| UNSHARED_STORE_WARNING.to_owned());
        let warnings = ports.redis.warning().into_iter().chain(archive).chain(unshared);
        warnings
            .chain(probes)
            .chain(crate::orders::settlement::warning(&self.state))
            .collect()
    }

    /// Statistics of the open rooms.
    #[must_use]
    pub fn rooms(&self) -> Vec<RoomStats> {
        self.state.rooms.stats()
    }

    /// Drains the edge: refuses new WebSockets, closes open ones with 4503 spread over `drain_ms`, then closes the
    /// rooms. Returns when all sockets are closed, or shortly after the drain period.
    pub async fn shutdown(&self) {
        self.state.draining.send_replace(true);
        let deadline = Instant::now() + Duration::from_millis(self.state.options.drain_ms + 1_500);
        while self.sockets() > 0 && Instant::now() < deadline {
            time::sleep(Duration::from_millis(20)).await;
        }
        self.state.rooms.close_all();
    }
}
