//! The edge's limits and intervals, with working defaults.
//!
//! Every queue is bounded, and its field describes what happens when it is full. `node` fills these options from its
//! configuration. Nothing in this crate reads the environment.

mod ice_servers;

use crate::http::trusted_proxies::Proxies;
use api::BidderLevel;
use auction::{Currency, Id, Money};
use ring::rand::{SecureRandom, SystemRandom};
use std::fmt;

/// A 32-byte secret that is redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub [u8; 32]);

impl Secret {
    /// Derives a secret from a passphrase or a file's contents, by SHA-256 with domain separation.
    #[must_use]
    pub fn of(text: &[u8]) -> Secret {
        let mut context = ring::digest::Context::new(&ring::digest::SHA256);
        context.update(b"rushroom token key 1\n");
        context.update(text);
        let mut bytes = [0; 32];
        bytes.copy_from_slice(context.finish().as_ref());
        Secret(bytes)
    }

    /// Generates a random secret. Its tokens verify only on this node, until it restarts.
    #[must_use]
    pub fn random() -> Secret {
        let mut bytes = [0; 32];
        // `fill` fails only if the operating system has no random source.
        if SystemRandom::new().fill(&mut bytes).is_err() {
            tracing::error!("the system random source failed; using a fallback for the token secret");
            bytes = rand::random();
        }
        Secret(bytes)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// Configuration of an edge.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's region, reported to clients.
    pub region: String,
    /// Demo mode: the cluster page is public and can stop nodes.
    pub demo: bool,
    /// Enables `/api/v1/admin/*`.
    pub admin: bool,

    /// Signs and verifies tokens. Must be the same on every node of a cluster. Random by default.
    pub token_secret: Secret,
    /// Secrets from before a rotation. They only verify.
    pub previous_token_secrets: Vec<Secret>,
    /// Lifetime of guest tokens. Stream keys last as long, up to 12 hours.
    pub token_ttl_ms: u64,
    /// Guests may take the seller's role.
    pub guest_sellers: bool,
    /// Words that a new display name or handle must not contain.
    pub banned_words: Vec<String>,
    /// Identity providers.
    pub providers: Vec<ProviderOptions>,
    /// The cluster's public base URL, for OAuth redirects and stream keys. Empty means this node's URL.
    pub public_url: String,
    /// Accounts that are operators regardless of their stored roles.
    pub operators: Vec<Id>,
    /// Web Push.
    pub push: PushOptions,
    /// `None` disables e-mail.
    pub mail: Option<MailOptions>,
    /// Intervals of the background tasks.
    pub intervals: TaskIntervals,
    /// Who may bid, and how much.
    pub bidders: BidderPolicy,
    /// Lifetime of a registered user's access token.
    pub access_token_ttl_ms: u64,
    /// Idle timeout of a login session.
    pub session_ttl_ms: u64,

    /// How long a command is retried before the caller gets `timeout`.
    pub deadline_ms: u64,
    /// Timeout of one request to one node.
    pub node_timeout_ms: u64,
    /// Cap on in-flight bids per shard, whatever its leader grants. As many again may queue, and the rest get `busy`.
    pub shard_bids_max: usize,

    /// HTTP: proxies whose `X-Forwarded-For` header is trusted.
    pub proxies: Proxies,
    /// WebSocket: allowed origins besides the cluster's own. `*` allows any.
    pub origins: Vec<String>,
    /// Addresses outside the cluster that pages use.
    pub urls: ExternalUrls,
    /// Signed item media URLs expire after one to two times this many hours. 0 disables signing.
    pub signed_url_hours: u32,
    /// HTTP: maximum connections, excluding WebSockets. Further ones get 503. Held HLS requests may take a quarter.
    pub connections_max: usize,
    /// Maximum HTTP connections and WebSockets together, so that clients cannot use up the file descriptors.
    pub descriptors_max: usize,
    /// HTTP: timeout for reading a request's headers.
    pub header_timeout_ms: u64,
    /// HTTP: how long an idle HTTP/1 connection stays open between requests.
    pub keep_alive_ms: u64,
    /// HTTP: maximum size of a request's headers in bytes. At least 8,192.
    pub header_bytes_max: usize,
    /// HTTP: maximum size of a JSON body in bytes.
    pub body_max: usize,
    /// HTTP: maximum size of an SDP body in bytes.
    pub sdp_max: usize,
    /// STUN and TURN servers advertised with each SDP answer.
    pub ice_servers: IceServers,
    /// HTTP: request timeout. Longer than `deadline_ms`.
    pub request_timeout_ms: u64,
    /// HTTP: TTL of cached auction lists, search results and HLS visibility checks.
    pub list_cache_ms: u64,
    /// HTTP: maximum page size.
    pub page_max: usize,

    /// WebSocket: maximum connections. Further ones get 503.
    pub sockets_max: usize,
    /// WebSocket: maximum connections per address. Further ones get 429.
    pub address_sockets_max: usize,
    /// WebSocket: maximum size of a client frame in bytes.
    pub frame_max: usize,
    /// WebSocket: maximum auctions joined per connection.
    pub joins_max: usize,
    /// WebSocket: maximum in-flight bids per connection. Further ones get `rate`.
    pub socket_bids_max: usize,
    /// WebSocket: maximum bytes of unsent verdicts. Above it the connection is closed with 4408.
    pub verdict_bytes_max: usize,
    /// WebSocket: number of events a viewer may lag before it gets the latest state and a snapshot instead.
    pub viewer_lag_max: u64,
    /// WebSocket: client frames per second, with a burst of four times that. Above it the connection is closed with
    /// 4429.
    pub frames_per_s: u32,
    /// WebSocket: malformed frames tolerated before the connection is closed with 4400.
    pub strikes_max: u32,
    /// WebSocket: idle time before a ping is sent.
    pub ping_interval_ms: u64,
    /// WebSocket: idle time before the connection is closed.
    pub idle_timeout_ms: u64,
    /// WebSocket: write timeout, after which the connection is closed with 4408.
    pub write_timeout_ms: u64,
    /// WebSocket: period over which a drain spreads its closes.
    pub drain_ms: u64,

    /// Memory for the caches of verified tokens, auction index updates, names and summaries of finished auctions.
    pub cache_bytes: usize,
    /// Maximum open rooms.
    pub rooms_max: usize,
    /// Events that a room buffers for resuming viewers.
    pub event_buffer_len: usize,
    /// Recent events included in a snapshot.
    pub snapshot_events_max: usize,
    /// Chat messages that a room buffers.
    pub chat_buffer_len: usize,
    /// How long a room without viewers keeps its feed.
    pub room_linger_ms: u64,
    /// Interval of clock frames while nothing changes.
    pub clock_interval_ms: u64,
    /// Minimum interval between viewer count frames.
    pub counts_interval_ms: u64,

    /// Bids per second per user, with a burst of four times that.
    pub bids_per_s: u32,
    /// Other commands per second per user.
    pub commands_per_s: u32,
    /// Chat messages per ten seconds per user.
    pub chats_per_10s: u32,
    /// Guest tokens per minute per address.
    pub guests_per_min: u32,
    /// SDP offers per minute per address.
    pub offers_per_min: u32,
    /// Name lookups per minute per address.
    pub names_per_min: u32,
    /// Searches, exports and closed-auction lists per second per address, for callers without an account. The burst is
    /// four times that.
    pub reads_per_s: u32,
    /// Exempts loopback addresses from rate limits (benchmarks, demos, or a proxy with its own limits).
    pub loopback_unlimited: bool,
}

impl Options {
    /// All accepted secrets. The first one signs.
    pub fn secrets(&self) -> Vec<Secret> {
        let old = self.previous_token_secrets.iter();
        std::iter::once(&self.token_secret).chain(old).cloned().collect()
    }

    /// `urls.hls_cdn` without a trailing slash. Empty without a CDN.
    pub fn hls_base(&self) -> &str {
        self.urls.hls_cdn.trim_end_matches('/')
    }

    /// How long the home page's list, a snapshot and an item's public media are cached: a second by default.
    pub fn public_cache_ttl(&self) -> std::time::Duration {
        std::time::Duration::from_millis(self.list_cache_ms.saturating_mul(4))
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            region: "local".into(),
            demo: false,
            admin: false,
            token_secret: Secret::random(),
            previous_token_secrets: Vec::new(),
            token_ttl_ms: 30 * 86_400_000,
            guest_sellers: false,
            banned_words: Vec::new(),
            providers: Vec::new(),
            public_url: String::new(),
            operators: Vec::new(),
            push: PushOptions::default(),
            mail: None,
            intervals: TaskIntervals::default(),
            bidders: BidderPolicy::default(),
            access_token_ttl_ms: 10 * 60_000,
            session_ttl_ms: 30 * 86_400_000,
            deadline_ms: 5_000,
            node_timeout_ms: 1_000,
            shard_bids_max: 1_024,
            proxies: Proxies::default(),
            origins: Vec::new(),
            urls: ExternalUrls::default(),
            signed_url_hours: 0,
            connections_max: 4_000,
            descriptors_max: 19_000,
            header_timeout_ms: 10_000,
            keep_alive_ms: 75_000,
            header_bytes_max: 65_536,
            body_max: 32 * 1024,
            sdp_max: 64 * 1024,
            ice_servers: IceServers::default(),
            request_timeout_ms: 15_000,
            list_cache_ms: 250,
            page_max: 500,
            sockets_max: 15_000,
            address_sockets_max: 3_000,
            frame_max: 4 * 1024,
            joins_max: 32,
            socket_bids_max: 64,
            verdict_bytes_max: 256 * 1024,
            viewer_lag_max: 256,
            frames_per_s: 250,
            strikes_max: 8,
            ping_interval_ms: 20_000,
            idle_timeout_ms: 50_000,
            write_timeout_ms: 10_000,
            drain_ms: 2_000,
            cache_bytes: 32 << 20,
            rooms_max: 10_000,
            event_buffer_len: 1_024,
            snapshot_events_max: 50,
            chat_buffer_len: 512,
            room_linger_ms: 30_000,
            clock_interval_ms: 2_000,
            counts_interval_ms: 1_000,
            bids_per_s: 100,
            commands_per_s: 50,
            chats_per_10s: 10,
            guests_per_min: 60,
            offers_per_min: 120,
            names_per_min: 600,
            reads_per_s: 3_000,
            loopback_unlimited: true,
        }
    }
}

/// Intervals of an edge's background tasks.
#[derive(Clone, Debug)]
pub struct TaskIntervals {
    /// How long changes are collected for push notifications. Bids within one interval produce one notification.
    pub push_poll_ms: u64,
    /// Retry interval for payouts and refunds.
    pub settlement_retry_ms: u64,
    /// Interval between searches for expired addresses.
    pub address_sweep_ms: u64,
    /// Polling interval for the bans of guests that other edges have imposed.
    pub guest_bans_poll_ms: u64,
    /// Polling interval for the bidders whose charge has just failed, or who have just removed their card.
    pub restrictions_poll_ms: u64,
    /// Polling interval for revoked access tokens.
    pub revocations_poll_ms: u64,
    /// Polling interval for the site's settings, which an operator may have changed through another edge.
    pub site_poll_ms: u64,
}

impl Default for TaskIntervals {
    fn default() -> TaskIntervals {
        TaskIntervals {
            push_poll_ms: 3_000,
            settlement_retry_ms: 30_000,
            address_sweep_ms: 600_000,
            guest_bans_poll_ms: 10_000,
            revocations_poll_ms: 1_000,
            restrictions_poll_ms: 2_000,
            site_poll_ms: 5_000,
        }
    }
}

/// The operator's rules for bidders. They apply to the lots that have a bidder level.
#[derive(Clone, Debug)]
pub struct BidderPolicy {
    /// The weakest level that a seller may choose. Above `Anyone`, every new lot has a level.
    pub min_level: BidderLevel,
    /// The highest bid of a new bidder, in minor units. Other currencies have no limit.
    pub new_bidder_limits: Vec<(Currency, Money)>,
    /// The paid orders after which an account without strikes is exempt from that limit.
    pub paid_orders: usize,
    /// The strikes that suspend a bidder. 0 disables suspensions.
    pub suspension_strikes: usize,
}

impl Default for BidderPolicy {
    fn default() -> BidderPolicy {
        BidderPolicy {
            min_level: BidderLevel::Anyone,
            new_bidder_limits: Vec::new(),
            paid_orders: 2,
            suspension_strikes: 3,
        }
    }
}

/// Configuration of e-mail.
#[derive(Clone, Debug)]
pub struct MailOptions {
    /// The sender's address.
    pub from: String,
    /// How long an activity waits for its e-mail.
    pub delay_ms: u64,
    /// Write each e-mail to this directory instead of sending it.
    pub directory: Option<std::path::PathBuf>,
    /// The SMTP server's host.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is encrypted.
    pub tls: SmtpTls,
    /// CA certificates in DER. If there are any, they replace the system's.
    pub ca_certificates: Vec<Vec<u8>>,
    /// The credentials.
    pub login: SmtpLogin,
}

/// The encryption of an SMTP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SmtpTls {
    /// STARTTLS (RFC 3207), without a fallback to plaintext.
    StartTls,
    /// TLS from the first byte (RFC 8314).
    Implicit,
    /// Plaintext.
    None,
}

/// The credentials for an SMTP server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SmtpLogin {
    /// Empty skips authentication.
    pub user: String,
    /// The password.
    pub password: SecretString,
}

/// Configuration of Web Push.
#[derive(Clone, Debug, Default)]
pub struct PushOptions {
    /// Allowed push services: `HOST`, `*.HOST` or a full origin. Empty disables Web Push.
    pub services: Vec<String>,
    /// VAPID contact, a `mailto:` or `https:` URL. May be empty.
    pub contact: String,
}

impl PushOptions {
    /// Allows these services, and names no contact.
    pub fn allowing<'a>(services: impl IntoIterator<Item = &'a str>) -> PushOptions {
        PushOptions {
            services: services.into_iter().map(Into::into).collect(),
            contact: String::new(),
        }
    }
}

/// Addresses outside the cluster. Each is empty if it is not configured.
#[derive(Clone, Debug, Default)]
pub struct ExternalUrls {
    /// Base URL of a CDN that fetches item media from any node.
    pub media_cdn: String,
    /// Base URL of a CDN that fetches `/hls/` from any node. Without it, pages load HLS from the edge.
    pub hls_cdn: String,
    /// The RTMP address of the ingest gateway, which sellers get with a stream key.
    pub rtmp_gateway: String,
    /// The SRT address of the ingest gateway.
    pub srt_gateway: String,
    /// The terms of service.
    pub terms: String,
    /// The privacy policy.
    pub privacy: String,
    /// A page or `mailto:` link for contacting the operator.
    pub contact: String,
}

/// A string that is redacted in `Debug` output.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretString(pub String);

impl fmt::Debug for SecretString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretString(..)")
    }
}

/// Configuration of an identity provider.
#[derive(Clone, Debug)]
pub struct ProviderOptions {
    /// The `{id}` in `/auth/{id}`.
    pub id: String,
    /// The label of the login button.
    pub label: String,
    /// The protocol and its endpoints.
    pub protocol: LoginProtocol,
    /// The OAuth client id.
    pub client_id: String,
    /// The OAuth client secret. Empty for a public client that relies on PKCE alone.
    pub secret: SecretString,
    /// How to tell the provider that a user has left.
    pub unlink: Option<UnlinkOptions>,
}

/// An identity provider's endpoint that withdraws a user's consent.
#[derive(Clone, Debug)]
pub struct UnlinkOptions {
    /// The endpoint's URL.
    pub url: String,
    /// What it expects.
    pub protocol: UnlinkProtocol,
}

/// The request that withdraws a user's consent.
#[derive(Clone, Debug)]
pub enum UnlinkProtocol {
    /// The user's refresh token alone.
    Google,
    /// The user's id, with this admin key of the app.
    Kakao(SecretString),
    /// The user's refresh token, with the client's credentials (RFC 7009).
    Naver,
}

/// An identity provider's protocol.
#[derive(Clone, Debug)]
pub enum LoginProtocol {
    /// OpenID Connect, configured by the issuer's discovery document.
    Oidc {
        /// The issuer URL, exactly as it appears in ID tokens.
        issuer: String,
        /// The requested scopes: `openid` and the one that grants the display name.
        scope: String,
        /// The accepted ID token signatures, of RS256, ES256, EdDSA and HS256.
        algorithms: Vec<String>,
    },
    /// OAuth 2 with Naver's profile API.
    Naver {
        /// Base URL of the authorization and token endpoints.
        login: String,
        /// Base URL of the profile API.
        api: String,
    },
}

/// STUN and TURN configuration.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct IceServers {
    /// `stun:`, `turn:` and `turns:` URLs.
    pub urls: Vec<String>,
    /// The secret shared with the TURN servers.
    pub secret: String,
    /// Lifetime of a TURN credential.
    pub ttl_s: u64,
}

impl fmt::Debug for IceServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (urls, ttl_s) = (&self.urls, self.ttl_s);
        write!(f, "IceServers {{ urls: {urls:?}, secret: .., ttl_s: {ttl_s} }}")
    }
}
