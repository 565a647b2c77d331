//! The edge as a whole: made of options and ports, gives an `axum::Router`, drains when told.

use crate::{
    accounts::{
        auction_index::Said,
        name_cache::{Names, is_member},
    },
    api,
    auctions::queries::PAGES,
    auth::{Tokens, User, login, signer::Seals, wall_ms},
    history::records,
    http::problem::{EdgeCode, Problem},
    metrics,
    options::{Options, Secret},
    orders::payments::Payments,
    ports::{Admin, ChatLine, Chats, ClusterMapSource, Freshness, PortError, Recordings, Shards, Streams},
    push::Post,
    recordings::cache::Recorded,
    redis_state::Commons,
    room::{RoomStats, Rooms},
    routing::{
        GiveUp, Routes,
        admission::{Gates, Place},
    },
    search::{active_cache::Passing, handlers::Searches},
    server,
    util::{
        rate_limit::{Buckets, Left, Limits},
        single_flight::Shared,
    },
};
use auction::{Action, AuctionId, AuctionView, Command, Id, Money, Reason, Rights, Stamp, Verdict, people, terms};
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

/// The first cluster version whose builds all know of items that are bought at once and of bidders who are let in.
const BIDDERS_SINCE: u32 = 4;

/// What operators of several nodes hear who named no common place for pictures and films.
const APART: &str =
    "each node keeps pictures and films for itself (items.store): when it dies they wait for it, or are lost";

/// Who goes on air waits so long at most for a word of their account.
const ACCOUNT: Duration = Duration::from_secs(1);

/// What is private is for its seller and operators; what was deleted for nobody.
pub(crate) fn may_see(view: &AuctionView, user: Option<(&Id, Rights)>) -> Result<(), Problem> {
    if view.definition.is_deleted() {
        return Err(Problem::reason(Reason::NotFound));
    }
    let may = user.is_some_and(|(id, rights)| *id == view.definition.seller || rights.has(Rights::OPERATOR));
    if view.is_private() && !may {
        return Err(Problem::reason(Reason::NotOpen));
    }
    Ok(())
}

/// A maximum, under a salt of its own, so that its published seal gives nothing away (`auction::bound`).
pub(crate) fn max_bid(maximum: Money) -> Action {
    Action::MaxBid {
        maximum,
        salt: rand::random(),
    }
}

/// What the edge is wired to.
#[derive(Clone)]
pub struct Ports {
    /// The shards.
    pub shards: Arc<dyn Shards>,
    /// The cluster map.
    pub map: Arc<dyn ClusterMapSource>,
    /// Chat at the leaders.
    pub chats: Arc<dyn Chats>,
    /// Video at this node.
    pub streams: Arc<dyn Streams>,
    /// What was recorded.
    pub recordings: Arc<dyn Recordings>,
    /// The operator's view.
    pub admin: Arc<dyn Admin>,
    /// Who keeps buyers' money.
    pub payments: Arc<dyn Payments>,
    /// What edges tell each other in passing.
    pub commons: Commons,
    /// What is over. None: nothing is searched.
    pub archive: Option<archive::Archive>,
    /// The way of notes there: what was done by people in office.
    pub journal: archive::Journal,
    /// Items' pictures and films. None: this node takes and shows none.
    pub goods: Option<goods::Store>,
}

/// A merged list of auctions, shared by all who ask within a moment.
#[derive(Clone)]
pub(crate) struct Listed {
    pub(crate) at: Instant,
    pub(crate) views: Arc<Vec<AuctionView>>,
    /// Shards that gave no answer.
    pub(crate) missing: Arc<Vec<u32>>,
}

/// A page of auctions that are over, shared in the same way.
#[derive(Clone)]
pub(crate) struct Over {
    /// In order of id; without a view where it could not be read.
    pub(crate) found: Arc<Vec<(AuctionId, Option<AuctionView>)>>,
    /// There are others after these.
    pub(crate) more: bool,
    /// Shards that didn't say what they have.
    pub(crate) missing: Arc<Vec<u32>>,
}

/// What every handler and socket shares.
pub(crate) struct State {
    pub(crate) options: Options,
    pub(crate) ports: Ports,
    pub(crate) routes: Routes,
    pub(crate) rooms: Rooms,
    pub(crate) tokens: Tokens,
    pub(crate) seals: Seals,
    /// The way to people who are away.
    pub(crate) post: Post,
    pub(crate) names: Names,
    /// Which auctions people's accounts were told of.
    pub(crate) said: Said,
    /// Who vouches for people.
    pub(crate) providers: Vec<login::Known>,
    pub(crate) draining: watch::Sender<bool>,
    pub(crate) sockets: AtomicUsize,
    /// How many of them each address has that has limits at all.
    pub(crate) address_sockets: Mutex<HashMap<IpAddr, usize>>,
    /// One gatherer at a time; the others wait for its list.
    pub(crate) listed: tokio::sync::Mutex<Option<Listed>>,
    /// Pages of those that are over: after which id, and how many.
    pub(crate) over: Shared<(Option<Id>, usize), Over>,
    /// Pages that are gathered at once.
    pub(crate) gatherings: tokio::sync::Semaphore,
    /// What was looked for.
    pub(crate) searches: Searches,
    /// What is live and to come, as searches want it.
    pub(crate) passing: Passing,
    /// Searches that find little and look long: one at a time.
    pub(crate) scans: tokio::sync::Semaphore,
    /// What is shown of auctions that are over and lie at other nodes only.
    pub(crate) bodies: Mutex<HashMap<String, String>>,
    /// Orders whose money didn't move at the last try.
    pub(crate) uncleared: AtomicUsize,
    pub(crate) limits: Limits,
    pub(crate) commons: Commons,
    /// Images that are taken in: one at a time.
    pub(crate) images: tokio::sync::Semaphore,
    /// What was recorded of auctions, for whoever asks within a moment.
    pub(crate) recorded: Recorded,
    /// Whom this edge needs now and then, and who gave no answer when it was asked last.
    pub(crate) missed: Mutex<Vec<String>>,
    /// What leaves for each shard.
    gates: Gates,
    started: Instant,
}

impl State {
    /// The edge's own clock, ms since it began: what clients estimate their offset to.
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

    /// An auction, if `may` lets its caller in. Any replica that is fresh enough can let somebody in; only the leader turns
    /// somebody away, since a replica may not have heard yet that the auction opened.
    pub(crate) async fn let_in(
        &self,
        auction: &AuctionId,
        fresh: Freshness,
        may: impl Fn(&AuctionView) -> Result<(), Problem>,
    ) -> Result<AuctionView, Problem> {
        let mut view = self.routes.read(auction, fresh).await?;
        if fresh != Freshness::Linear && may(&view).is_err() {
            view = self.routes.read(auction, Freshness::Linear).await?;
        }
        may(&view).map(|()| view)
    }

    pub(crate) fn limit_bid(&self, user: &User) -> Result<(), Problem> {
        limited("bid", self.limits.bids.lock().take(&user.id, self.now_ms()))
    }

    pub(crate) fn limit_command(&self, user: &User) -> Result<(), Problem> {
        self.limit_person(&user.id)
    }

    pub(crate) fn limit_person(&self, person: &Id) -> Result<(), Problem> {
        limited("command", self.limits.commands.lock().take(person, self.now_ms()))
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

    /// Looking at much at once costs something. Who has an account does it as themselves, everybody else as their
    /// address: a guest may be somebody new each time.
    pub(crate) fn limit_read(&self, peer: IpAddr, user: Option<&User>) -> Result<(), Problem> {
        match user.filter(|user| is_member(&user.id)) {
            Some(user) => self.limit_command(user),
            None => self.limit_address("read", &self.limits.reads, peer),
        }
    }

    fn limit_address(&self, kind: &'static str, buckets: &Mutex<Buckets<IpAddr>>, peer: IpAddr) -> Result<(), Problem> {
        match self.household(peer) {
            Some(key) => limited(kind, buckets.lock().take(&key, self.now_ms())),
            None => Ok(()),
        }
    }

    /// What limits know an address by. `None`: it has none.
    pub(crate) fn household(&self, peer: IpAddr) -> Option<IpAddr> {
        let peer = peer.to_canonical();
        if self.options.loopback_unlimited && peer.is_loopback() {
            return None;
        }
        // One household of IPv6 is a /64.
        Some(match peer {
            IpAddr::V6(v6) => IpAddr::V6((u128::from(v6) >> 64 << 64).into()),
            v4 => v4,
        })
    }

    /// A bid, whichever way it came; the root (or, with `parent`, the continuation) of its trace.
    pub(crate) async fn bid(
        self: &Arc<Self>,
        command: Command,
        parent: Option<opentelemetry::Context>,
    ) -> Result<Verdict, Problem> {
        let span = tracing::info_span!("edge.bid", auction = %command.auction, outcome = tracing::field::Empty);
        if let Some(parent) = parent {
            // Fails only where no tracing layer is installed: then there is no trace to continue.
            let _ = span.set_parent(parent);
        }
        let begun = Instant::now();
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
            self.tie(&who, &auction, people::Ties::BIDS);
        }
        span.record("outcome", outcome);
        metrics::bid(outcome, begun.elapsed());
        verdict
    }

    /// A bid's verdict, if this node knows it without asking anyone: most of a crowd's bids are too low when they arrive.
    pub(crate) fn settled(self: &Arc<Self>, command: &Command) -> Option<Verdict> {
        let begun = Instant::now();
        let shard = self.routes.shard_of(&command.auction);
        let verdict = self.ports.shards.settled(shard, command)?;
        let outcome = verdict.outcome.map_or_else(|reason| reason.code(), |()| "accepted");
        if verdict.outcome.is_ok() {
            // Sent again: the edge that had it first may have died before it could say so.
            self.tie(&command.actor.id, &command.auction, people::Ties::BIDS);
        }
        metrics::bid(outcome, begun.elapsed());
        metrics::settled();
        Some(verdict)
    }

    /// A place among the bids under way to a shard; see `gate`.
    async fn pass(&self, auction: &AuctionId) -> Result<Place, Problem> {
        let shard = self.routes.shard_of(auction);
        let credit = match self.ports.shards.drains(shard) {
            Some(drains) => (drains as usize / self.routes.map().nodes.len().max(1)).min(self.options.shard_bids_max),
            None => self.options.shard_bids_max,
        };
        let passed = self.gates.enter(shard, auction, credit).await;
        passed.map_err(|busy| {
            metrics::turned_away();
            busy.into()
        })
    }

    /// When a command's id was first sent, on its shard's clock: as its sender says, but not later than now; where they say
    /// nothing, now. `None`: nobody knows (a clock that isn't heard may be anywhere by now).
    fn first_sent(&self, command: &Command) -> Option<Stamp> {
        let clock = self.ports.shards.clock(self.routes.shard_of(&command.auction));
        let now = clock.filter(|clock| !clock.held).map(|clock| clock.now);
        match (command.first_sent, now) {
            (Some(sent), Some(now)) => Some(sent.min(now)),
            (sent, now) => sent.or(now),
        }
    }

    /// A command, until there is a verdict.
    pub(crate) async fn submit(self: &Arc<Self>, mut command: Command) -> Result<Verdict, Problem> {
        // Older builds would overlook it, or stop at it.
        if command.action.since() >= terms::SINCE && self.routes.map().cluster_version() < BIDDERS_SINCE {
            let problem = Problem::edge(EdgeCode::Unavailable);
            return Err(problem.because("it waits for the cluster's upgrade to version 4"));
        }
        // Once, for all askings of it: a copy that is held up somewhere must not come back as new.
        command.first_sent = self.first_sent(&command);
        let _place = match command.action {
            Action::Bid { .. } | Action::MaxBid { .. } => Some(self.pass(&command.auction).await?),
            _ => None,
        };
        let room = self.rooms.get(&command.auction);
        let verdict = self.routes.submit(command).await?;
        if let Some(room) = room {
            room.expect(verdict.seq);
        }
        Ok(verdict)
    }

    /// Where people reach this node.
    pub(crate) fn here(&self) -> String {
        let (map, me) = (self.routes.map(), self.ports.map.me());
        let own = map.nodes.get(&me).map_or("", |node| node.http.as_str());
        own.trim_end_matches('/').to_owned()
    }

    /// Where people reach this cluster: what providers send them back to.
    pub(crate) fn public_url(&self) -> String {
        match self.options.public_url.trim_end_matches('/') {
            "" => self.here(),
            url => url.to_owned(),
        }
    }

    /// Whether pages of an origin may open a socket that came to `host`. (Whoever is no browser says no origin.)
    pub(crate) fn welcomes(&self, origin: &str, host: Option<&str>) -> bool {
        let (named, map) = (&self.options.origins, self.routes.map());
        let is = |url: &str| url.trim_end_matches('/') == origin;
        let Some((_, place)) = origin.split_once("://") else {
            return named.iter().any(|any| any == "*");
        };
        let name = place
            .rsplit_once(':')
            .map_or(place, |(name, port)| if port.ends_with(']') { place } else { name });
        let mut nodes = map.nodes.values();
        host == Some(place)
            // The own machine of whoever looks: a demo, or somebody who writes a page.
            || ["localhost", "127.0.0.1", "[::1]"].contains(&name)
            || named.iter().any(|url| url == "*" || is(url))
            || is(&self.public_url())
            || nodes.any(|node| is(&node.http))
    }

    /// What is asked of an account, of the leader of its shard.
    pub(crate) async fn person(&self, person: &Id, wish: people::Wish) -> Result<Arc<people::Person>, Problem> {
        let (shard, shards) = (self.routes.shard_of(person), &self.ports.shards);
        let told = self.routes.at_leader(shard, |node| {
            let wish = wish.clone();
            async move { shards.person(node, shard, person, wish).await }
        });
        told.await?.map_err(|refusal| match refusal {
            people::Refusal::NoSuch => Problem::edge(EdgeCode::NoAccount),
            people::Refusal::Ended | people::Refusal::Reused => Problem::edge(EdgeCode::SessionEnded),
            people::Refusal::Blocked => Problem::edge(EdgeCode::Blocked),
            people::Refusal::TooLong => Problem::edge(EdgeCode::TooLarge),
            people::Refusal::Taken => Problem::edge(EdgeCode::IdentityTaken),
            people::Refusal::TooMany => {
                let most = format!("at most {} other ways to sign in", people::LINKS_MAX);
                Problem::reason(Reason::Invalid).because(most)
            }
        })
    }

    /// What somebody with an account may now: by the account, and as an operator whom the configuration names.
    pub(crate) fn rights_of(&self, person: &people::Person) -> Rights {
        let rights = person.rights;
        if self.options.operators.contains(&person.id) {
            rights.and(Rights::OPERATOR)
        } else {
            rights
        }
    }

    /// Refuses somebody who was shut out, or may no longer sell, since they got what they show: a stream key outlives tokens. Where
    /// their account can't be asked, a show goes on.
    pub(crate) async fn may_still_sell(&self, person: &Id) -> Result<(), Problem> {
        if !is_member(person) {
            return Ok(());
        }
        let account = time::timeout(ACCOUNT, self.person(person, people::Wish::Look)).await;
        match account {
            Ok(Ok(account)) if account.blocked.is_some() => Err(Problem::edge(EdgeCode::Blocked)),
            Ok(Ok(account)) if !account.rights.has(Rights::SELLER) => Err(Problem::reason(Reason::Auth)),
            _ => Ok(()),
        }
    }

    /// Whoever holds a token of this person's has none from now on: here at once, and within a second wherever edges hear of each other.
    pub(crate) fn deny(&self, person: &Id) {
        let until_ms = wall_ms() + self.options.access_ms;
        self.tokens.deny(person, until_ms);
        let (commons, person) = (self.commons.clone(), person.clone());
        tokio::spawn(async move { commons.deny(&[(person, until_ms)]).await });
    }

    /// Writes down what somebody in office did.
    pub(crate) fn deed(&self, who: &User, what: &str, why: Option<&str>) {
        self.ports
            .journal
            .note(records::deed(wall_ms(), who.id.as_str(), what, why));
    }

    /// A chat line, said at the leader.
    pub(crate) async fn chat(&self, auction: &AuctionId, line: ChatLine) -> Result<ChatLine, Problem> {
        limited("chat", self.limits.chats.lock().take(&line.from, self.now_ms()))?;
        let shard = self.routes.shard_of(auction);
        let chats = &self.ports.chats;
        let said = self.routes.at_leader(shard, |node| {
            let line = line.clone();
            async move {
                match chats.say(node, auction, line).await {
                    // A refusal with a code is an answer, not a failure to get one.
                    Err(PortError::Refused(code)) => match (reason_of(&code), EdgeCode::of_chat(&code)) {
                        (Some(reason), _) => Ok(Err(Problem::reason(reason))),
                        (None, Some(own)) => Ok(Err(Problem::edge(own))),
                        (None, None) => Err(PortError::Refused(code)),
                    },
                    other => other.map(Ok),
                }
            }
        });
        said.await.map_err(|why: GiveUp| Problem::from(why))?
    }
}

/// The reason that a port named by its code.
pub(crate) fn reason_of(code: &str) -> Option<Reason> {
    Reason::ALL.iter().copied().find(|r| r.code() == code)
}

tokio::task_local! {
    /// What is left of the limit that a call over HTTP came under, for its headers.
    pub(crate) static RATE: std::cell::Cell<Option<(&'static str, Left)>>;
}

fn limited(kind: &'static str, taken: Result<Left, u64>) -> Result<(), Problem> {
    let left = taken.map_err(|wait_ms| {
        metrics::limited(kind);
        Problem::rate(wait_ms)
    })?;
    // Sockets have no headers to say it in.
    let _ = RATE.try_with(|rate| rate.set(Some((kind, left))));
    Ok(())
}

/// One node's edge. Cheap to clone.
#[derive(Clone)]
pub struct Edge {
    state: Arc<State>,
}

impl Edge {
    /// An edge over these ports. Starts nothing until it is served.
    #[must_use]
    pub fn new(options: Options, ports: Ports) -> Edge {
        let ms = Duration::from_millis;
        let routes = Routes::new(
            ports.shards.clone(),
            &*ports.map,
            ms(options.ask_ms),
            ms(options.deadline_ms),
        );
        let state = State {
            tokens: Tokens::new(&options),
            seals: Seals::new(&options),
            post: Post::new(&options),
            names: Names::default(),
            said: Said::default(),
            providers: login::providers(&options.providers),
            limits: Limits::new(&options, ports.commons.is_there()),
            commons: ports.commons.clone(),
            routes,
            rooms: Rooms::default(),
            draining: watch::channel(false).0,
            sockets: AtomicUsize::new(0),
            address_sockets: Mutex::default(),
            listed: tokio::sync::Mutex::new(None),
            over: Shared::default(),
            gatherings: tokio::sync::Semaphore::new(PAGES),
            searches: Searches::default(),
            passing: Passing::default(),
            scans: tokio::sync::Semaphore::new(1),
            bodies: Mutex::default(),
            uncleared: AtomicUsize::new(0),
            images: tokio::sync::Semaphore::new(1),
            recorded: Recorded::default(),
            missed: Mutex::default(),
            gates: Gates::default(),
            started: Instant::now(),
            options,
            ports,
        };
        Edge { state: Arc::new(state) }
    }

    /// All routes of the edge. `extra` (metrics, health) is merged in under the same headers.
    ///
    /// Serve it with `into_make_service_with_connect_info::<SocketAddr>()`, or use `serve`: limits need the address.
    pub fn app(&self, extra: axum::Router) -> axum::Router {
        api::app(self.state.clone(), extra)
    }

    /// Serves `app(extra)` on a listener until `shutdown`, then lets requests under way finish.
    pub async fn serve(&self, listener: tokio::net::TcpListener, extra: axum::Router) -> std::io::Result<()> {
        server::serve(&self.state, listener, self.app(extra)).await
    }

    /// Who signs and verifies tokens here (operators' tokens are minted with it).
    #[must_use]
    pub fn tokens(&self) -> &Tokens {
        &self.state.tokens
    }

    /// From now on the first of these secrets signs and seals, and what any of them has signed or sealed is good. Connections
    /// that are signed in stay so.
    pub fn replace_secrets(&self, secrets: &[Secret]) {
        self.state.tokens.replace(secrets);
        self.state.seals.replace(secrets);
        self.state.post.replace(secrets);
    }

    /// WebSockets open now.
    #[must_use]
    pub fn sockets(&self) -> usize {
        self.state.sockets.load(Ordering::Relaxed)
    }

    /// What this edge misses and can do without for a while, in words for operators.
    #[must_use]
    pub fn ails(&self) -> Vec<String> {
        let (ports, missed) = (&self.state.ports, self.state.missed.lock().clone());
        let archive = ports.archive.as_ref().and_then(archive::Archive::ails);
        let is_apart = ports.goods.as_ref().is_some_and(|store| !store.is_shared());
        let apart = is_apart && self.state.routes.map().nodes.len() > 1;
        let apart = apart.then(|| APART.to_owned());
        let ails = ports.commons.ails().into_iter().chain(archive).chain(apart);
        ails.chain(missed)
            .chain(crate::orders::settlement::ails(&self.state))
            .collect()
    }

    /// The rooms that are open here.
    #[must_use]
    pub fn rooms(&self) -> Vec<RoomStats> {
        self.state.rooms.stats()
    }

    /// Drains: no new sockets, open ones are told to go elsewhere (4503, spread over `drain_ms`), then rooms close.
    /// Returns when the sockets are gone, or shortly after they should be.
    pub async fn shutdown(&self) {
        self.state.draining.send_replace(true);
        let patience = Instant::now() + Duration::from_millis(self.state.options.drain_ms + 1_500);
        while self.sockets() > 0 && Instant::now() < patience {
            time::sleep(Duration::from_millis(20)).await;
        }
        self.state.rooms.close_all();
    }
}
