//! The composition root: builds the shared services from the [`Ports`], and each feature's state from those.
//!
//! A handler names only its own feature's state, which `api::routes` passes to the handler's crate.

use crate::{leftovers::Leftovers, routed_cluster::RoutedCluster};
use admission::Controller;
use commerce::{Commerce, ports::Payments};
use egress::{Effect, Egress};
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use router_accounts::{
    AccountsState, NamePolicy, export::ExportState, my_auctions::MyAuctionsState, refresh_retry, summary,
};
use router_admin::{
    AdminState,
    consistency::ConsistencyCheck,
    dependency_probe::{self, DependencyProbe},
    tokens::ApiTokens,
    webhooks::FailedWebhooks,
};
use router_auctions::{
    AuctionsState,
    bidders_api::{BiddersState, guest_bans, restrictions},
    chat::{ModerationState, seller_screen::SellerScreen},
    destinations::DestinationGate,
    lists::{AuctionLists, MAX_CONCURRENT_PAGES},
    live_ports::{StoredRemovals, StoredReservations, StoredShows, StoredUsers},
};
use router_audit::AuditLog;
use router_auth::{
    Authorizer, Tokens,
    api_token::ApiTokenVerifier,
    login::{self, ProviderEntry},
    rate_limits::RateLimits,
    route_state::ExtractorState,
    signer::Signer,
};
use router_books::BooksState;
use router_core::webhook_endpoint::WebhookConfig;
use router_core::{
    http::{extract::ExtractorConfig, static_files::WebApp},
    options::Options,
    ports::{
        Accounts, Admin, Auctions, Chats, ClusterMapSource, MediaJobs, Orders, Recordings, Records, ShardClocks,
        Streams,
    },
    routing::ShardRouter,
    util::{cache_capacity::CacheCapacity, rate_limit::RateLimiter, shared_cache::SharedCache, time::Uptime},
};
use router_ephemeral::redis_state::RedisState;
use router_history::HistoryState;
use router_inbox::{
    InboxState,
    mail::{Channels, SiteMailer},
};
use router_live::{
    auctions::{BidsState, dispatch::BidDispatcher, submit::CommandSubmitter},
    chat::service::ChatService,
    redis_sync::{self, RedisSync},
    room::Rooms,
};
use router_media::{
    hls::HlsState,
    item_media::{ItemMediaState, eraser, gallery, lost, tombstones, worker},
    recordings::cache::RecordingsState,
    video::VideoState,
};
use router_orders::{
    aftersale::{AfterSaleState, ratings},
    orders::OrdersState,
    payments_api::{self, PaymentsState},
    sale_terms,
    shipping_fees::StoredShippingFees,
};
use router_outbound::{
    push::{self, PushSender, PushService, notifier::PushNotifier},
    unlink::{self, Unlinker},
    webhook_sender::HttpWebhookSender,
};
use router_shows::{
    link_previews::{self, LinkPreviews},
    public_pages::{PublicPagesState, snapshot},
    search::SearchState,
    shows::{ShowDirectory, ShowsState, feed},
};
use router_site::{
    site::{self, SiteState},
    social::{self, Social},
};
use router_socket::ws::SocketState;
use router_users::{
    account_store::{AccountStore, IndexQueue, NameCache},
    api_tokens::{StoredTokens, TokenRecord},
    redactions::{self, Redactions},
    revocations,
};
use router_watch::{LiveUpdates, TopicSources, show_feeds::ShowFeeds};
use std::{
    ops::Deref,
    sync::{Arc, atomic::AtomicUsize},
    time::Duration,
};
use tokio::sync::{Semaphore, watch};

/// The edge's dependencies.
#[derive(Clone)]
pub struct Ports {
    /// The node's admission control.
    pub admission: Controller,
    /// Replicated auctions.
    pub auctions: Arc<dyn Auctions>,
    /// Replicated accounts.
    pub accounts: Arc<dyn Accounts>,
    /// Replicated orders.
    pub orders: Arc<dyn Orders>,
    /// Replicated records.
    pub records: Arc<dyn Records>,
    /// Replicated item media and its processing jobs.
    pub media_jobs: Arc<dyn MediaJobs>,
    /// The shards' clocks and leaders.
    pub clocks: Arc<dyn ShardClocks>,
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
    /// The receivers of webhooks.
    pub webhooks: WebhookConfig,
    /// Best-effort state shared between edges.
    pub redis: RedisState,
    /// The archive of past auctions. `None` disables search and history.
    pub archive: Option<archive::Archive>,
    /// Write queue of the archive, for the moderation log.
    pub journal: archive::Outbox,
    /// Store for item images and videos. `None` disables uploads and downloads on this node.
    pub media_store: Option<media_store::MediaStore>,
    /// The files of the web app.
    pub web_app: WebApp,
}

/// Builds a state in an `Arc` from three optional parts: `from owner(a, b)` clones those fields of `owner`, `: c, d`
/// clones those local variables, and `; e: value` sets the remaining fields.
macro_rules! wire {
    (
        $state:ident $(from $owner:ident($($taken:ident),+))* $(: $($local:ident),+)?
        $(; $($field:ident: $value:expr),+)?
    ) => {
        Arc::new($state {
            $($($taken: $owner.$taken.clone(),)+)*
            $($($local: $local.clone(),)+)?
            $($($field: $value,)+)?
        })
    };
}

/// The services that several features share.
pub(crate) struct Services {
    pub(crate) admission: Controller,
    map: watch::Receiver<Arc<placement::ClusterMap>>,
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) tokens: Arc<Tokens>,
    authorizer: Arc<Authorizer>,
    pub(crate) signer: Arc<Signer>,
    pub(crate) providers: Arc<Vec<ProviderEntry>>,
    pub(crate) audit: AuditLog,
    pub(crate) redis: RedisState,
    pub(crate) uptime: Uptime,
    pub(crate) draining: watch::Sender<bool>,
    pub(crate) accounts: Arc<AccountStore>,
    redactions: Arc<Redactions>,
    destinations: Arc<DestinationGate>,
    sellers: Arc<SellerScreen>,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) submitter: Arc<CommandSubmitter>,
    pub(crate) auction_lists: Arc<AuctionLists>,
    pub(crate) chat: Arc<ChatService>,
    pub(crate) push: Arc<PushService>,
    pub(crate) mailer: Option<Arc<SiteMailer>>,
    /// All of commerce, with its job runner. Most features need only its context, `commerce`.
    pub(crate) commerce_service: Arc<Commerce>,
    pub(crate) commerce: Arc<commerce::Context>,
    pub(crate) webhooks: Arc<HttpWebhookSender>,
}

fn commerce(
    options: &Options,
    orders: commerce::Options,
    ports: &Ports,
    push: &Arc<PushService>,
    mailer: Option<Arc<SiteMailer>>,
    cluster: Arc<RoutedCluster>,
    webhooks: Arc<HttpWebhookSender>,
) -> Commerce {
    let settings = commerce::Options {
        webhook_retry_ms: ports.webhooks.retry_ms,
        new_bidder_limits: options.bidders.new_bidder_limits.clone(),
        operators: options.operators.clone(),
        established_orders: options.bidders.paid_orders,
        suspension_strikes: options.bidders.suspension_strikes,
        access_token_ttl_ms: options.access_token_ttl_ms,
        public_url: options.public_url.clone(),
        ..orders
    };
    let ports = commerce::ports::Ports {
        cluster,
        payments: ports.payments.clone(),
        webhooks,
        notifier: Arc::new(Channels {
            push: PushNotifier {
                service: push.clone(),
                payload: router_inbox::mail::push_payload,
            },
            mailer,
        }),
    };
    Commerce::new(settings, ports, |registry| {
        registry.kind::<TokenRecord>();
        router_audit::register_kinds(registry);
        redactions::register(registry);
        revocations::register(registry);
        social::register_kinds(registry);
        refresh_retry::register(registry);
        summary::register(registry);
        tombstones::register(registry);
        unlink::register(registry);
    })
}

fn shard_router(options: &Options, ports: &Ports, deadline: Duration) -> ShardRouter {
    let timeout = Duration::from_millis(options.node_timeout_ms);
    ShardRouter::new(
        ports.auctions.clone(),
        ports.clocks.clone(),
        &*ports.map,
        timeout,
        deadline,
    )
}

fn auction_lists(options: &Arc<Options>, routes: &Arc<ShardRouter>) -> Arc<AuctionLists> {
    wire!(AuctionLists: options, routes;
        active_list: Default::default(), closed_pages: Default::default(),
        page_permits: Semaphore::new(MAX_CONCURRENT_PAGES))
}

fn api_token_verifier(commerce: &commerce::Context, limits: Arc<RateLimits>) -> ApiTokenVerifier {
    let issued = Box::new(StoredTokens(commerce.records.clone()));
    ApiTokenVerifier::new(issued, Box::new(move |peer| limits.check_api_token(peer)))
}

fn command_submitter(
    rooms: &Arc<Rooms>,
    destinations: &Arc<DestinationGate>,
    commerce: &Arc<commerce::Context>,
) -> Arc<CommandSubmitter> {
    wire!(CommandSubmitter from rooms(options, routes, users): rooms, destinations;
        reservations: wire!(StoredReservations: commerce), admission: Default::default(),
        new_bidders: Default::default(), clock_bounds: Default::default())
}

impl Services {
    fn new(options: Options, orders: commerce::Options, ports: &Ports) -> Services {
        let options = Arc::new(options);
        let uptime = Uptime::start();
        let deadline = Duration::from_millis(options.deadline_ms);
        let routes = Arc::new(shard_router(&options, ports, deadline));
        let limits = Arc::new(RateLimits::new(&options, ports.redis.is_configured()));
        let signer = Arc::new(Signer::new(&options));
        let capacity = CacheCapacity::of(options.cache_bytes);
        let cluster = wire!(RoutedCluster from ports(records, orders, accounts, chats): routes);
        let accounts = wire!(AccountStore:
            routes, limits;
            port: ports.accounts.clone(), names: NameCache::new(capacity.names, cluster.clone()),
            index_queue: IndexQueue::new(capacity.index_updates));
        let egress = Egress::following(ports.map.map());
        let push = wire!(PushService: routes, signer, accounts; sender: PushSender::new(&options, egress.clone()));
        let mailer = SiteMailer::new(&options, egress.clone());
        let webhooks = Arc::new(HttpWebhookSender::new(ports.webhooks.endpoints.clone(), egress.clone()));
        let audit = AuditLog::new(cluster.clone(), deadline);
        let commerce_service = Arc::new(commerce(
            &options,
            orders,
            ports,
            &push,
            mailer.clone(),
            cluster,
            webhooks.clone(),
        ));
        let commerce = commerce_service.context().clone();
        Unlinker::install(&commerce, &options.providers, signer.clone(), accounts.clone(), egress);
        let redactions = Redactions::new(&commerce, &routes, &ports.chats, &ports.journal, ports.archive.clone());
        accounts.names.follow_erasures(&redactions);
        let rooms = wire!(Rooms from ports(chats, redis): options, routes, uptime;
            users: wire!(StoredUsers: accounts, commerce), shows: wire!(StoredShows: commerce),
            rooms: Default::default(),
            removals: wire!(StoredRemovals from options(chat_buffer_len): redactions));
        let destinations = DestinationGate::new(commerce.clone(), routes.clone(), wire!(StoredShippingFees: commerce));
        let sellers = Arc::new(SellerScreen::new(rooms.clone(), commerce.clone()));
        let tokens = Arc::new(Tokens::new(&options));
        Services {
            admission: ports.admission.clone(),
            map: ports.map.map(),
            authorizer: wire!(Authorizer from ports(accounts): options, routes, tokens;
                api_tokens: api_token_verifier(&commerce, limits.clone())),
            tokens,
            providers: Arc::new(login::providers(&options.providers)),
            redis: ports.redis.clone(),
            draining: watch::Sender::new(false),
            submitter: command_submitter(&rooms, &destinations, &commerce),
            auction_lists: auction_lists(&options, &routes),
            chat: wire!(ChatService from ports(chats): routes, limits, rooms; policy: sellers.clone()),
            options,
            routes,
            limits,
            signer,
            audit,
            uptime,
            accounts,
            webhooks,
            redactions,
            destinations,
            sellers,
            rooms,
            push,
            mailer,
            commerce_service,
            commerce,
        }
    }
}

/// The state of every feature and background task.
pub(crate) struct Features {
    pub(crate) services: Services,
    pub(crate) item_media: Arc<ItemMediaState>,
    pub(crate) probe: Arc<DependencyProbe>,
    pub(crate) search: Arc<SearchState>,
    pub(crate) ws: Arc<SocketState>,
    pub(crate) accounts: Arc<AccountsState>,
    pub(crate) admin: Arc<AdminState>,
    pub(crate) consistency: Arc<ConsistencyCheck>,
    pub(crate) failed_webhooks: Arc<FailedWebhooks>,
    pub(crate) after_sale: Arc<AfterSaleState>,
    pub(crate) auctions: Arc<AuctionsState>,
    pub(crate) bidders: Arc<BiddersState>,
    pub(crate) bids: Arc<BidsState>,
    pub(crate) books: Arc<BooksState>,
    pub(crate) export: Arc<ExportState>,
    pub(crate) extractors: ExtractorState,
    pub(crate) history: Arc<HistoryState>,
    pub(crate) hls: Arc<HlsState>,
    pub(crate) inbox: Arc<InboxState>,
    pub(crate) leftovers: Arc<Leftovers>,
    pub(crate) link_previews: Arc<LinkPreviews>,
    pub(crate) moderation: Arc<ModerationState>,
    pub(crate) my_auctions: Arc<MyAuctionsState>,
    pub(crate) orders: Arc<OrdersState>,
    pub(crate) payments: Arc<PaymentsState>,
    pub(crate) public_pages: Arc<PublicPagesState>,
    pub(crate) recordings: Arc<RecordingsState>,
    redis_sync: Arc<RedisSync>,
    pub(crate) shows: Arc<ShowsState>,
    pub(crate) site: Arc<SiteState>,
    pub(crate) social: Arc<Social>,
    pub(crate) video: Arc<VideoState>,
}

fn extractor_state(services: &Services) -> ExtractorState {
    ExtractorState {
        authorizer: services.authorizer.clone(),
        config: ExtractorConfig {
            proxies: services.options.proxies.clone(),
            body_max: services.options.body_max,
        },
    }
}

fn history_state(services: &Services, ports: &Ports) -> Arc<HistoryState> {
    wire!(HistoryState from services(routes, limits, audit, accounts, redactions) from ports(archive, chats))
}

fn search_state(services: &Services, ports: &Ports) -> Arc<SearchState> {
    wire!(SearchState from services(options, routes, limits, auction_lists, accounts) from ports(archive, chats);
        searches: Default::default(), active_cache: Default::default(), scan_permits: Semaphore::new(1),
        closed_bodies: Cache::new(CacheCapacity::of(services.options.cache_bytes).summaries))
}

fn public_pages_state(search: &Arc<SearchState>, show_directory: &Arc<ShowDirectory>) -> Arc<PublicPagesState> {
    wire!(PublicPagesState from show_directory(options, routes, accounts, rooms, item_media): search, show_directory;
        home: Default::default(), show_search: Default::default(), snapshots: SharedCache::new(snapshot::CAPACITY))
}

fn video_state(services: &Services, ports: &Ports) -> Arc<VideoState> {
    wire!(VideoState from services(options, routes, limits, tokens, signer, authorizer, rooms, commerce)
        from ports(streams);
        ice_servers: Arc::new(services.options.ice_servers.clone()).into(), reserve: Default::default())
}

fn hls_state(services: &Services, ports: &Ports) -> Arc<HlsState> {
    let (limits, rooms) = (services.limits.clone(), services.rooms.clone());
    Arc::new(HlsState::new(&services.options, limits, rooms, ports.streams.clone()))
}

fn after_sale_state(services: &Services) -> Arc<AfterSaleState> {
    wire!(AfterSaleState from services(limits, audit, accounts, commerce);
        reputations: SharedCache::new(ratings::CACHE_CAPACITY))
}

fn site_state(services: &Services, ports: &Ports) -> Arc<SiteState> {
    wire!(SiteState from services(options, routes, limits, audit, accounts, commerce);
        web_app: ports.web_app, logos: Default::default(), documents: Default::default())
}

fn item_media_state(services: &Services, ports: &Ports) -> Arc<ItemMediaState> {
    wire!(ItemMediaState from services(options, routes, limits, signer, audit, rooms, commerce);
        jobs: ports.media_jobs.clone(), store: ports.media_store.clone(), suspects: Default::default(),
        galleries: SharedCache::new(gallery::CAPACITY), sources: SharedCache::new(gallery::CAPACITY),
        deleted: SharedCache::new(gallery::CAPACITY))
}

fn leftovers(services: &Services, ports: &Ports) -> Arc<Leftovers> {
    wire!(Leftovers from services(options, routes, audit, commerce) from ports(orders);
        webhook_poll_ms: ports.webhooks.poll_ms, waiting_payouts: AtomicUsize::new(0))
}

/// Registers the features' topics with the socket.
fn topic_sources(
    services: &Services,
    item_media: &Arc<ItemMediaState>,
    recordings: &Arc<RecordingsState>,
    orders: &Arc<OrdersState>,
    social: &Arc<Social>,
    inbox: &Arc<InboxState>,
) -> TopicSources {
    TopicSources {
        media: router_media::item_media::topic::source(item_media.clone()),
        order: router_orders::topics::order::source(orders.clone()),
        bidders: router_auctions::bidders_api::topic::source(orders.routes.clone()),
        account: social::account_topic::source(social.clone()),
        inbox: router_inbox::topics::inbox_source(inbox.clone()),
        summary: summary::source(social.clone(), services.rooms.clone(), services.auction_lists.clone()),
        staff_queues: router_inbox::topics::staff_source(inbox.clone()),
        terms: router_orders::topics::terms::source(orders.clone(), recordings.rooms.clone()),
        ended: router_media::recordings::topic::source(recordings.clone()),
    }
}

fn socket_state(
    services: &Services,
    ports: &Ports,
    show_directory: &Arc<ShowDirectory>,
    topics: TopicSources,
) -> Arc<SocketState> {
    let visibility = show_directory.item_media.clone();
    let live_updates = Arc::new(LiveUpdates::new(services.options.clone(), topics, visibility));
    let timeout = Duration::from_millis(services.options.deadline_ms);
    let show_feeds = Arc::new(ShowFeeds::new(feed::source(show_directory.clone()), timeout));
    wire!(SocketState
        from services(options, routes, limits, tokens, authorizer, uptime, rooms, submitter, chat, draining)
        from ports(streams, admission): live_updates, show_feeds;
        sockets: AtomicUsize::new(0), address_sockets: Mutex::default(), read_pacing: Default::default(),
        refusal_log: RateLimiter::new(6, 6, 1, false),
        bids: BidDispatcher::new(services.submitter.clone()))
}

/// The state of the edge and its middleware. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AppState(Arc<Features>);

impl AppState {
    pub(crate) fn new(options: Options, orders: commerce::Options, ports: Ports) -> AppState {
        let services = Services::new(options, orders, &ports);
        let social = wire!(Social from services(options, routes, limits, audit, accounts, commerce);
            images: Default::default(), live_sellers: Default::default());
        let history = history_state(&services, &ports);
        let orders = wire!(OrdersState from services(routes, limits, tokens, audit, accounts, commerce, destinations):
            history; identities: router_orders::orders::IdentityCache::default(),
            sale_terms: SharedCache::new(sale_terms::CAPACITY),
            failed_transfers: SharedCache::new(sale_terms::CAPACITY));
        let auctions = wire!(AuctionsState
            from services(options, routes, limits, audit, accounts, submitter, auction_lists, commerce, destinations)
            from ports(chats, admin, media_jobs) from history(redactions);
            shipping_fees: wire!(StoredShippingFees from services(commerce)), lot_terms: orders.clone());
        let search = search_state(&services, &ports);
        let site = site_state(&services, &ports);
        let item_media = item_media_state(&services, &ports);
        let show_directory = wire!(ShowDirectory from services(options, routes, accounts, rooms, commerce): item_media);
        let recordings = wire!(RecordingsState from services(routes, rooms, commerce) from ports(recordings);
            cache: Default::default());
        let inbox = wire!(InboxState from services(routes, limits, audit, commerce));
        let topics = topic_sources(&services, &item_media, &recordings, &orders, &social, &inbox);
        AppState(Arc::new(Features {
            accounts: wire!(AccountsState from services(
                options, routes, limits, tokens, authorizer, signer, providers, redis, audit, accounts, commerce
            ) from history(redactions): auctions, social; name_policy: NamePolicy::new(&services.options.banned_words)),
            admin: wire!(AdminState from services(options, routes, audit, authorizer) from ports(admin);
                restore_permits: Semaphore::new(1),
                api_tokens: wire!(ApiTokens from services(audit); records: services.commerce.records.clone())),
            after_sale: after_sale_state(&services),
            bidders: wire!(BiddersState from services(tokens): auctions),
            bids: wire!(BidsState from services(routes, limits, submitter)),
            books: wire!(BooksState from services(limits, audit, accounts, commerce)),
            consistency: wire!(ConsistencyCheck from services(limits, audit);
                commerce: services.commerce_service.clone()),
            failed_webhooks: wire!(FailedWebhooks from services(limits, commerce, audit)),
            export: wire!(ExportState from services(options, routes, accounts, auction_lists):
                orders, search, history, social),
            extractors: extractor_state(&services),
            hls: hls_state(&services, &ports),
            inbox,
            leftovers: leftovers(&services, &ports),
            link_previews: wire!(LinkPreviews:
                social, site, show_directory, item_media; cache: SharedCache::new(link_previews::CAPACITY)),
            moderation: wire!(ModerationState from services(routes, limits, audit, redactions, sellers)
                from ports(chats)),
            my_auctions: wire!(MyAuctionsState from services(routes, accounts, rooms): orders),
            payments: wire!(PaymentsState from services(options, limits, tokens, audit, commerce)),
            probe: wire!(DependencyProbe from services(providers);
                store: ports.media_store.clone(), warnings: Mutex::default()),
            public_pages: public_pages_state(&search, &show_directory),
            redis_sync: wire!(RedisSync from services(redis, limits, tokens, rooms)),
            shows: wire!(ShowsState from services(commerce): auctions, show_directory),
            video: video_state(&services, &ports),
            ws: socket_state(&services, &ports, &show_directory, topics),
            auctions,
            history,
            item_media,
            orders,
            recordings,
            search,
            site,
            social,
            services,
        }))
    }

    /// Spawns the tasks that run for the lifetime of the edge. They hold weak references, and end when it is dropped.
    pub(crate) fn spawn_background_tasks(&self) {
        let services = &self.services;
        let egress = Egress::following(services.map.clone());
        let push_interval = Duration::from_millis(services.options.intervals.push_poll_ms);
        let commerce = Arc::downgrade(&services.commerce);
        erased::spawn(push::run(Arc::downgrade(&services.push), commerce, push_interval));
        if let Some(store) = self.item_media.store.clone() {
            erased::spawn(lost::run(Arc::downgrade(&self.item_media), store.clone()));
            erased::spawn(eraser::run(Arc::downgrade(&self.item_media), store.clone()));
            // The CSP must allow the bucket's origin before a page uploads to it.
            let egress = egress.clone();
            erased::spawn(async move {
                egress.allowed(Effect::SharedStore).await;
                store.learn_presign_origin().await
            });
            erased::spawn(worker::run(Arc::downgrade(&self.item_media)));
        }
        let bans_interval = Duration::from_millis(services.options.intervals.guest_bans_poll_ms);
        erased::spawn(guest_bans::poll(Arc::downgrade(&self.bidders), bans_interval));
        let restrictions_interval = Duration::from_millis(services.options.intervals.restrictions_poll_ms);
        erased::spawn(restrictions::poll(Arc::downgrade(&self.bidders), restrictions_interval));
        let revocations_interval = Duration::from_millis(services.options.intervals.revocations_poll_ms);
        let (commerce, tokens) = (Arc::downgrade(&services.commerce), services.tokens.clone());
        let redactions = Arc::downgrade(&services.redactions);
        erased::spawn(redactions::scrub(redactions.clone(), services.redis.chat_cache()));
        let cursors = tokio::sync::watch::Sender::new(None);
        erased::spawn(redactions::follow(
            redactions,
            cursors.subscribe(),
            revocations_interval,
        ));
        erased::spawn(revocations::poll(commerce, tokens, cursors, revocations_interval));
        let site_interval = Duration::from_millis(services.options.intervals.site_poll_ms);
        erased::spawn(site::poll(Arc::downgrade(&services.commerce), site_interval));
        erased::spawn(dependency_probe::run(Arc::downgrade(&self.probe)));
        erased::spawn(payments_api::monitor::run(Arc::downgrade(&services.commerce_service)));
        self.leftovers.spawn(egress);
        let jobs = run_jobs(
            services.commerce_service.clone(),
            services.admission.clone(),
            services.map.clone(),
        );
        let mut draining = services.draining.subscribe();
        erased::spawn(async move {
            // Jobs continue while the edge drains. The channel closes when it is dropped.
            let dropped = async { while draining.changed().await.is_ok() {} };
            tokio::select! { () = jobs => {}, () = dropped => {} }
        });
        if services.redis.is_configured() {
            erased::spawn(redis_sync::run(Arc::downgrade(&self.redis_sync)));
        }
    }
}

/// Restarts the job runner when the first map arrives or the run state changes, because that holds or releases queues.
async fn run_jobs(
    commerce: Arc<Commerce>,
    admission: Controller,
    mut map: watch::Receiver<Arc<placement::ClusterMap>>,
) {
    loop {
        let before = map.borrow().clone();
        let differs =
            |map: &Arc<placement::ClusterMap>| map.shards != before.shards || map.run_state != before.run_state;
        let changed = async { map.wait_for(differs).await.is_ok() };
        tokio::select! {
            () = commerce.run_jobs(admission.clone()) => return,
            true = changed => {}
        }
    }
}

impl Deref for AppState {
    type Target = Features;

    fn deref(&self) -> &Features {
        &self.0
    }
}
