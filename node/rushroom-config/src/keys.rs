//! The table of all settings. `Config`, its parser, `config doc` and `config default` are generated from it, so they
//! cannot diverge. A row may leave out the flags:
//!
//! ```text
//! field: Type = "key" [Flag], default, unit, description;
//! ```
//!
//! A default is any value that prints as the key's text. If a library has the default too, the row reads it from there.

use super::ConfigError;
use super::announce::AnnouncedHosts;
use super::resolve::{Flag, Key, Origins, Resolver, Source};
use super::value::{CurrencyAmounts, IceServers, InitialMembers, LogFormat, PaymentsProvider, PayoutMethod, Value};
use api::BidderLevel;
use placement::roster::Roles;
use router_core::http::trusted_proxies::Proxies;
use router_core::options::SmtpTls;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::LazyLock;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

fn edge() -> router_core::options::Options {
    router_core::options::Options::default()
}

fn orders() -> commerce_core::options::Options {
    commerce_core::options::Options::default()
}

fn balances() -> commerce_core::balance_policy::BalancePolicy {
    commerce_core::balance_policy::BalancePolicy::default()
}

fn host() -> raft_store::Options {
    raft_store::Options::default()
}

fn media() -> sfu::Options {
    sfu::Options::default()
}

static FILE_KEYS: LazyLock<Vec<String>> = LazyLock::new(|| KEYS.iter().filter_map(Key::file_key).collect());

/// The name of every setting, and of the `_file` form of each sensitive one.
pub(super) fn accepted_names() -> impl Iterator<Item = &'static str> {
    KEYS.iter()
        .map(|key| key.name)
        .chain(FILE_KEYS.iter().map(String::as_str))
}

macro_rules! keys {
    ($(
        $field:ident: $type:ty = $name:literal $([$flag:ident])*,
        $default:expr, $unit:literal, $doc:literal;
    )*) => {
        /// The parsed settings of one node.
        #[derive(Clone)]
        pub struct Config {
            $(#[doc = $doc] pub $field: $type,)*
            pub(super) origins: Origins,
            /// The files that sensitive settings were read from.
            pub secret_files: Vec<PathBuf>,
        }

        /// All settings, in the order of the reference.
        pub const KEYS: &[Key] = &[$(Key {
            name: $name,
            type_name: <$type as Value>::TYPE_NAME,
            toml_type: <$type as Value>::TOML_TYPE,
            default: || ToString::to_string(&$default),
            unit: $unit,
            description: $doc,
            flags: &[$(Flag::$flag),*],
        },)*];

        impl Config {
            /// Resolves every key, and appends all parse errors to `errors`.
            pub(super) fn parse(sources: &[&dyn Source], errors: &mut Vec<ConfigError>) -> Option<Config> {
                let mut resolver = Resolver::new(sources, errors);
                let mut keys = KEYS.iter();
                $(let $field = resolver.resolve::<$type>(keys.next()?);)*
                let Resolver { origins, secret_files, .. } = resolver;
                Some(Config { $($field: $field?,)* origins, secret_files })
            }

            /// The keys that differ in `other`, in the order of the reference. Pinning an adaptive key is a difference.
            pub(super) fn differing_keys(&self, other: &Config) -> Vec<&'static str> {
                let keys = [$(self.$field != other.$field,)*];
                let pin_differs = |key: &Key| key.is_adaptive() && self.is_set(key.name) != other.is_set(key.name);
                let keys = KEYS.iter().zip(keys);
                keys.filter_map(|(key, differs)| (differs || pin_differs(key)).then_some(key.name)).collect()
            }
        }
    };
}

keys! {
    node_id: u64 = "node.id", "1", "", "This node's id, starting at 1. Never give it to another node.";
    node_roles: Roles = "node.roles", "shard\nedge\nsfu", "", "What this node runs: `shard` holds Raft replicas, `edge` serves HTTP and WebSockets, `sfu` forwards video. A node without `shard` is stateless and needs cluster.join.";
    node_zone: String = "node.zone", "a", "", "Failure domain. The replicas of a shard are placed in different zones.";
    node_region: String = "node.region", edge().region, "", "Media region. A stream is relayed into each region once.";
    node_dir: PathBuf = "node.dir", "data", "", "Data directory for the write-ahead log (WAL) and snapshots. A stateless node keeps only scratch files there, and uses a temporary directory unless this is set.";
    node_drain_ms: u64 = "node.drain_ms", "5000", "ms", "Maximum duration of a graceful shutdown after SIGTERM or SIGINT.";
    http_listen: SocketAddr = "http.listen", "127.0.0.1:8080", "", "Listen address for the HTTP API, WebSockets, /healthz, /readyz and /metrics.";
    http_url: String = "http.url", "", "", "Base URL advertised to clients. Empty: derived from http.listen.";
    http_proxies: Proxies = "http.proxies", "", "", "Comma-separated addresses and CIDR ranges of trusted proxies. Rate limits use the client address in their X-Forwarded-For header. Empty: the header is ignored.";
    http_origins: String = "http.origins", "", "", "Comma-separated origins that may open a WebSocket, besides the cluster's own and localhost. `*` allows any: no cookie grants access, so a foreign page without a token can only watch.";
    http_keep_alive_ms: u64 = "http.keep_alive_ms", edge().keep_alive_ms, "ms", "How long an idle connection stays open. It must exceed the load balancer's idle timeout, or requests sporadically fail with 502. While less than half of limits.connections is free, it is at most 10 s.";
    http_tls_cert: String = "http.tls_cert", "", "", "PEM certificate chain for HTTPS on http.listen, leaf first. Reloaded every tls.reload_interval_ms. Empty: plain HTTP.";
    http_tls_key: String = "http.tls_key", "", "", "PEM private key of http.tls_cert.";
    http_metrics_listen: Option<SocketAddr> = "http.metrics_listen", "", "", "Private plain HTTP listener for /metrics, which http.listen then does not serve. It also serves /healthz and /readyz.";
    http_cache_bytes: u64 = "http.cache_bytes", edge().cache_bytes, "bytes", "Memory for cached tokens, names and auction summaries.";
    listen_backlog: u32 = "listen.backlog", "65535", "connections", "Accept queue length for http.listen and grpc.listen. It must absorb all clients of a failed node at once. The kernel caps it at net.core.somaxconn.";
    grpc_listen: SocketAddr = "grpc.listen", "127.0.0.1:8081", "", "Listen address for gRPC between nodes.";
    grpc_advertise: String = "grpc.advertise", "", "", "HOST:PORT advertised to other nodes. Empty: grpc.listen.";
    grpc_allow_plaintext: bool = "grpc.allow_plaintext", "false", "", "Allows gRPC without TLS on a non-loopback address. Use it only on a fully trusted network. Not needed with tls.cert.";
    grpc_deadline_ms: u64 = "grpc.deadline_ms", "2000", "ms", "Timeout for a request to another node.";
    grpc_message_max: u64 = "grpc.message_max_bytes", "4194304", "bytes", "Maximum size of a message between nodes.";
    grpc_in_flight: u64 = "grpc.in_flight", "4096", "commands", "Maximum commands in flight to one peer. Further commands are rejected with `busy`.";
    tls_ca: String = "tls.ca", "", "", "File with the CA certificates that authenticate nodes, from `rushroom node init-ca`. Empty: no TLS between nodes.";
    tls_cert: String = "tls.cert", "", "", "This node's certificate file, from `rushroom node cert`. It is reloaded when it changes.";
    tls_key: String = "tls.key", "", "", "Private key file for tls.cert.";
    tls_reload_interval_ms: u64 = "tls.reload_interval_ms", "2000", "ms", "How often to check the TLS files, the config file and the secret files for new certificates and secrets. SIGHUP reloads them at once.";
    media_ip: IpAddr = "media.ip", media().ip, "", "Address that the media ports bind to. It is advertised to browsers unless media.announce is set.";
    media_secondary_ip: Option<IpAddr> = "media.secondary_ip", "", "", "Second media address, in the other IP family, for dual stack. Both are advertised. Empty: none.";
    media_announce: AnnouncedHosts = "media.announce", "", "", "Addresses advertised to browsers when the node is behind NAT, separated by commas. Relays use the first. Hostnames are resolved at startup. With media.secondary_ip, each replaces the address in the same family. Empty: media.ip.";
    media_udp_port: u16 = "media.udp_port", media().udp_port, "", "UDP port for viewers. 0 picks a free port.";
    media_tcp: bool = "media.tcp", "true", "", "Accepts viewers and sellers over ICE-TCP, for networks that block UDP.";
    media_tcp_port: u16 = "media.tcp_port", "0", "", "TCP port for viewers and sellers. 0 picks a free port. Strict firewalls allow only 443.";
    media_publisher_port: u16 = "media.publisher_port", media().publisher_port, "", "First of limits.publishers (by default 64) consecutive UDP ports, one for each publisher. 0 picks free ports.";
    media_trunk_port: u16 = "media.trunk_port", media().trunk_port, "", "UDP port for relaying streams between nodes. 0 picks a free port.";
    media_audio_wait_ms: u64 = "media.audio_wait_ms", media().audio_wait.as_millis(), "ms", "How long audio may wait for the next video frame, to share its system call, at most 100. Applies to a send thread with 32 viewers or more. 0: audio is sent as it arrives.";
    media_trunk_silence_ms: u64 = "media.trunk_silence_ms" [Adaptive], media().trunk_silence.as_millis(), "ms", "Silence after which a relay fails over to its standby parent. Unless set, it grows with the round trip to the parent.";
    media_send_threads: u32 = "media.send_threads", "0", "threads", "Threads that send media to viewers, at most 64. A stream's viewers are spread over them. 0: half the cores, or all of them on an SFU-only node.";
    media_hls_base_url: String = "media.hls_base_url", "", "", "Base URL of a CDN that serves /hls/, with the edges as its origin, such as https://video.example.com. Empty: the edges serve HLS viewers themselves.";
    media_hls_part_ms: u64 = "media.hls_part_ms", media().hls.part_target.as_millis(), "ms", "Target duration of a Low-Latency HLS part, from 200 to 2000. Viewers are about three parts behind, and each makes two requests per part.";
    media_hls_max_streams: u32 = "media.hls_max_streams", media().hls.max_streams, "streams", "Maximum streams that this SFU packages as HLS at once. Only a stream with HLS viewers is packaged.";
    media_webrtc_reserve_percent: u32 = "media.webrtc_reserve_percent", "20", "%", "Share of a region's viewer capacity (limits.viewers) that is reserved for bidders and sellers. Spectators get HLS once no more is free. 100: they always do. It should be identical on all edges.";
    media_rtmp_url: String = "media.rtmp_url", "", "", "Public address of the gateway for RTMP encoders, shown to sellers: rtmp://HOST[:PORT] or rtmps://HOST[:PORT]. Empty: RTMP is not offered.";
    media_srt_url: String = "media.srt_url", "", "", "Public address of the gateway for SRT encoders, shown to sellers: srt://HOST:PORT. Empty: SRT is not offered.";
    media_record: bool = "media.record", "false", "", "Records the streams published to this node from their first frame, without transcoding (about 0.7 GB per hour at 1.5 Mbit/s).";
    media_record_to: String = "media.record_to", "", "", "Storage for recordings, shared by all nodes: s3://BUCKET/PREFIX (credentials from AWS_* variables) or file:///DIRECTORY. Empty: `recordings` in each node's node.dir.";
    media_record_free_bytes: u64 = "media.record_free_bytes", "4294967296", "bytes", "Minimum free space on a local recordings disk. Nothing is recorded below it.";
    media_record_days: u32 = "media.record_days", "0", "days", "Retention of recordings after they end, including the clips in receipts. 0 keeps them forever.";
    gateway_enabled: bool = "gateway.enabled", "false", "", "Runs the gateway for RTMP and SRT encoders in this node. It needs ffmpeg. The edges advertise it with media.rtmp_url and media.srt_url.";
    gateway_cluster_url: String = "gateway.cluster_url", "", "", "Base URL of the edges, where the gateway checks keys and publishes, such as https://auctions.example.com. Empty: this node, which then needs the edge role.";
    gateway_rtmp_listen: Option<SocketAddr> = "gateway.rtmp_listen", "[::]:1935", "", "Listen address for RTMP. [::] includes IPv4. Empty: off.";
    gateway_rtmps_listen: Option<SocketAddr> = "gateway.rtmps_listen", "", "", "Listen address for RTMPS, such as [::]:1936. Empty: off.";
    gateway_tls_cert: String = "gateway.tls_cert", "", "", "PEM certificate chain for RTMPS, leaf first. Reloaded every minute.";
    gateway_tls_key: String = "gateway.tls_key", "", "", "PEM private key of gateway.tls_cert.";
    gateway_srt_listen: Option<SocketAddr> = "gateway.srt_listen", "[::]:8890", "", "UDP listen address for SRT. [::] includes IPv4. Empty: off.";
    gateway_srt_passphrase: String = "gateway.srt_passphrase" [Sensitive], "", "", "Passphrase of 10 to 79 bytes that SRT encoders must use. A change needs a restart. Empty: SRT is not encrypted.";
    gateway_srt_latency_ms: u64 = "gateway.srt_latency_ms", "800", "ms", "How long SRT waits for a retransmission, from 20 to 8000. An encoder may request more.";
    gateway_ffmpeg: PathBuf = "gateway.ffmpeg", "ffmpeg", "", "The gateway's ffmpeg: a path, or a name on the PATH.";
    gateway_transcode: bool = "gateway.transcode", "true", "", "Transcodes video that browsers cannot play, such as that of OBS with its default settings. gateway.low_layer needs it too.";
    gateway_transcode_cores: u32 = "gateway.transcode_cores", "0", "cores", "Cores that all transcoders share. 0: half of the cores, at least 1.";
    gateway_transcode_streams: u32 = "gateway.transcode_streams", "0", "streams", "Streams that are transcoded at once. 0: one for each of gateway.transcode_cores.";
    gateway_low_layer: bool = "gateway.low_layer", "true", "", "Adds a low simulcast layer for viewers on slow links, while the transcoding budget allows it.";
    gateway_max_streams: u32 = "gateway.max_streams", "256", "streams", "Maximum streams of the gateway. One seller may have 8.";
    backup_url: String = "backup.url", "", "", "Turns on continuous backup to this location, which all nodes must share: s3://BUCKET/PREFIX or file:///DIRECTORY.";
    backup_endpoint: String = "backup.endpoint", "", "", "The S3 endpoint of backup.url, such as https://s3.example.com. With it, the backup needs its own key and ignores all AWS_* variables. Empty: from AWS_* variables.";
    backup_region: String = "backup.region", "", "", "The S3 region of backup.url. Empty: us-east-1 with backup.endpoint, and otherwise from AWS_* variables.";
    backup_access_key_id: String = "backup.access_key_id" [Sensitive], "", "", "The id of an S3 key that only the backup uses. Empty: credentials from AWS_* variables.";
    backup_secret_access_key: String = "backup.secret_access_key" [Sensitive], "", "", "The secret of backup.access_key_id.";
    backup_recipients: String = "backup.recipients", "", "", "The age public keys (age1…) to encrypt the continuous backup to, separated by commas. Any one of their secret keys can restore it. Empty: not encrypted.";
    backup_recordings: bool = "backup.recordings", "false", "", "Include recordings in continuous and manual backups. Item images and videos are always included.";
    backup_interval_ms: u64 = "backup.interval_ms", "2000", "ms", "How often each shard node uploads its new log entries. A restore loses about this much, plus the upload time.";
    backup_snapshot_interval_s: u64 = "backup.snapshot_interval_s", "21600", "s", "How often a snapshot of each shard is uploaded. A restore replays at most this much log.";
    backup_retention_s: u64 = "backup.retention_s", "604800", "s", "How far back the continuous backup can be restored. Older snapshots and log segments are deleted.";
    turn_urls: IceServers = "turn.urls", "", "", "STUN and TURN servers offered to browsers, such as turn:turn.example.com:3478?transport=tcp. Empty: none.";
    turn_secret: String = "turn.secret" [Sensitive], "", "", "Secret shared with the TURN servers (coturn: static-auth-secret), from which temporary credentials are derived.";
    turn_ttl_s: u64 = "turn.ttl_s", "3600", "s", "Lifetime of TURN credentials. Existing allocations outlive it.";
    cluster_shards: u32 = "cluster.shards", host().shards, "", "Number of auction shards. Fixed at bootstrap. Tested up to 256.";
    cluster_initial_members: InitialMembers = "cluster.initial_members", "", "", "Nodes that bootstrap the cluster. The list must be identical on all of them. Empty: this node alone.";
    cluster_join: String = "cluster.join", "", "", "Comma-separated gRPC HOST:PORT addresses of shard nodes of the cluster to join. One must respond. Empty: this node is an initial member.";
    cluster_stop_waiting_after_ms: u64 = "cluster.stop_waiting_after_ms", 0, "ms", "Time after which restarted replicas stop waiting for a minority of voters that is down, as with `admin node stop-waiting`. That loses acknowledged writes if this node's disk was rolled back. 0 means never.";
    cluster_dead_after_ms: u64 = "cluster.dead_after_ms", host().moves.dead_after_ms, "ms", "Time without heartbeats after which a node is declared dead and its replicas are replaced.";
    cluster_quiet_wait_ms: u64 = "cluster.quiet_wait_ms", host().moves.quiet_wait_ms, "ms", "Longest total time for which imminent closes delay the planned moves of a shard. Repairs never wait.";
    cluster_secret: String = "cluster.secret" [Sensitive], "", "", "Seed of the token signing keys: 64 hex digits, identical on all nodes. Empty: generated once in node.dir (single node only). Reloaded from its file without a restart, together with cluster.secrets_old.";
    cluster_secrets_old: String = "cluster.secrets_old" [Sensitive], "", "", "Comma-separated seeds whose tokens are also accepted: the next secret before a rotation, and the previous one after it.";
    auth_url: String = "auth.url", "", "", "The cluster's public base URL, for OAuth redirects and stream keys, such as https://auction.example.com. It must be identical on all nodes and registered with the identity providers. Empty: http.url.";
    auth_google: String = "auth.google", "", "", "Client id for Google sign-in. Register auth.url + /auth/google/callback as the redirect URI. Empty: disabled.";
    auth_google_secret: String = "auth.google_secret" [Sensitive], "", "", "Client secret for Google sign-in.";
    auth_kakao: String = "auth.kakao", "", "", "Client id (REST API key) for Kakao sign-in. Enable OpenID Connect and the nickname consent item at Kakao. Empty: disabled.";
    auth_kakao_secret: String = "auth.kakao_secret" [Sensitive], "", "", "Client secret for Kakao sign-in.";
    auth_kakao_admin_key: String = "auth.kakao_admin_key" [Sensitive], "", "", "Admin key of the Kakao app, used only to unlink users who erase their account or remove Kakao from it. Empty: Kakao is not told.";
    auth_naver: String = "auth.naver", "", "", "Client id for Naver sign-in. Empty: disabled.";
    auth_naver_secret: String = "auth.naver_secret" [Sensitive], "", "", "Client secret for Naver sign-in.";
    auth_oidc_issuer: String = "auth.oidc_issuer", "", "", "Issuer URL of another OpenID Connect provider, exactly as in its `iss` claim. Empty: disabled.";
    auth_oidc: String = "auth.oidc", "", "", "Client id at auth.oidc_issuer.";
    auth_oidc_secret: String = "auth.oidc_secret" [Sensitive], "", "", "Client secret at auth.oidc_issuer. Empty: a public client.";
    auth_oidc_scopes: String = "auth.oidc_scopes", "openid profile", "", "Space-separated scopes requested from auth.oidc_issuer. Must include openid.";
    auth_oidc_algorithms: String = "auth.oidc_algorithms", "RS256,ES256,EdDSA", "", "Comma-separated ID token signatures accepted from auth.oidc_issuer: RS256, ES256, EdDSA, or HS256 with auth.oidc_secret as the key.";
    auth_oidc_label: String = "auth.oidc_label", "OpenID", "", "Label of the sign-in button for auth.oidc_issuer.";
    auth_token_s: u64 = "auth.token_s", edge().access_token_ttl_ms / 1_000, "s", "Lifetime of an account's access token. A sign-out or ban takes effect within this time.";
    auth_session_days: u64 = "auth.session_days", edge().session_ttl_ms / DAY_MS, "days", "Inactivity after which a session expires, and the lifetime of guest tokens.";
    auth_guest_sellers: bool = "auth.guest_sellers", edge().guest_sellers, "", "Lets guests sell as well as bid, for demos and clusters without an identity provider.";
    auth_operators: String = "auth.operators", "", "", "Comma-separated ids of accounts with the operator role. The first operator must be listed here.";
    mail_smtp_host: String = "mail.smtp_host", "", "", "Host of the SMTP server that sends the site's e-mail. Set the mail keys on all nodes. Empty: e-mail is disabled.";
    mail_smtp_port: u16 = "mail.smtp_port", "587", "", "Port of the SMTP server.";
    mail_smtp_tls: SmtpTls = "mail.smtp_tls", "starttls", "", "Encryption of the SMTP connection: `starttls` (required, not opportunistic), `tls` (from the first byte, usually on port 465), or `none` for a local relay without credentials.";
    mail_smtp_ca: String = "mail.smtp_ca", "", "", "PEM file with the CA certificates of the SMTP server. Empty: the system's.";
    mail_smtp_user: String = "mail.smtp_user" [Sensitive], "", "", "User name at the SMTP server. Empty: no authentication.";
    mail_smtp_password: String = "mail.smtp_password" [Sensitive], "", "", "Password at the SMTP server.";
    mail_from: String = "mail.from", "", "", "The sender's address, such as orders@example.com. The site's name is shown beside it.";
    mail_delay_s: u64 = "mail.delay_s", "60", "s", "How long an activity waits for its e-mail, so that the user can handle it on the site first. Routine e-mails to one user are at least 30 times this far apart.";
    mail_directory: String = "mail.directory", "", "", "For demos and development: write each e-mail to this directory as JSON, instead of sending it.";
    push_services: String = "push.services", "fcm.googleapis.com,*.push.services.mozilla.com,*.notify.windows.com,*.push.apple.com", "", "Comma-separated hosts allowed as Web Push endpoints. A leading `*.` matches subdomains, and fcm.googleapis.com includes jmt17.google.com. Empty: push notifications are disabled.";
    push_contact: String = "push.contact", "", "", "VAPID contact for push services, such as mailto:ops@example.com. Apple requires it.";
    archive_url: String = "archive.url" [Sensitive], "", "", "Cassandra or ScyllaDB for search and history, shared by all nodes: cql://[USER:PASSWORD@]HOST[:PORT][,HOST]/KEYSPACE[?OPTION[&OPTION]]. Options: replicas=N (default 3), datacenter=NAME (the one that receives requests), and ca=FILE (PEM CA certificates, enables TLS). Empty: an embedded archive in each node's node.dir.";
    archive_backlog: u32 = "archive.backlog", "50000", "records", "Maximum chat records buffered while the archive is unavailable. The excess is lost. Auctions, bids and orders never are.";
    archive_cache_bytes: u64 = "archive.cache_bytes", archive::EMBEDDED_CACHE_BYTES, "bytes", "Page cache of the embedded archive.";
    archive_cql_cache_bytes: u64 = "archive.cql_cache_bytes", archive::CQL_CACHE_BYTES, "bytes", "Memory for cached search results when archive.url is set.";
    items_free_bytes: u64 = "items.free_bytes", "4294967296", "bytes", "Minimum free space on a local item media disk. Uploads that would go below it are rejected.";
    items_quota_bytes: u64 = "items.quota_bytes", orders().upload_quota_bytes, "bytes", "Maximum total size of the images and videos that one seller may upload in 30 days. 0: no quota.";
    items_url: String = "items.url", "", "", "Base URL of a CDN that serves item images and videos, with the nodes as its origin. Requires items.store. Empty: the nodes serve them.";
    items_signed_url_hours: u32 = "items.signed_url_hours", edge().signed_url_hours, "h", "Minimum lifetime of item media URLs. They expire after at most twice as long. 0: they never expire.";
    items_store: String = "items.store", "", "", "Storage for item images and videos, shared by all nodes: s3://BUCKET/PREFIX (credentials from AWS_* variables) or file:///DIRECTORY. Empty: `items` in each node's node.dir.";
    site_terms_url: String = "site.terms_url", "", "", "URL of your terms of service, linked in the footer unless the site hosts them. Empty: no link.";
    site_privacy_url: String = "site.privacy_url", "", "", "URL of your privacy policy, linked in the footer unless the site hosts one. Empty: no link.";
    site_contact_url: String = "site.contact_url", "", "", "URL or mailto: link for contacting you, linked in the footer. Empty: no link.";
    redis_url: String = "redis.url" [Sensitive], "", "", "Redis for sharing rate limits, revocations, unique viewers and recent chat: redis://HOST:6379, or rediss:// for TLS. A comma-separated list names the nodes of one Redis Cluster. Empty: each node uses only its local state.";
    raft_heartbeat_ms: u64 = "raft.heartbeat_ms", host().raft.heartbeat.as_millis(), "ms", "Interval of node heartbeats, and minimum interval of a shard's Raft heartbeats.";
    raft_election_min_ms: u64 = "raft.election_min_ms" [Adaptive], host().raft.election_min.as_millis(), "ms", "Election stagger: followers campaign one after another, half of this apart. Unless set, it grows with the round trip between replicas.";
    raft_election_max_ms: u64 = "raft.election_max_ms" [Adaptive], host().raft.election_max.as_millis(), "ms", "Election timeout, and duration of leader leases. Unless set, it grows with the round trip between replicas.";
    raft_quiesce_after_ms: u64 = "raft.quiesce_after_ms", host().raft.quiesce_after.as_millis(), "ms", "Idle time after which a shard quiesces and stops sending heartbeats. 0 disables quiescence.";
    raft_snapshot_bytes_per_s: u64 = "raft.snapshot_bytes_per_s", host().raft.snapshot_bytes_per_s, "bytes/s", "Rate limit for all snapshots that this node sends. 0 disables the limit.";
    raft_snapshot_chunk_bytes: u64 = "raft.snapshot_chunk_bytes", host().raft.snapshot_chunk_bytes, "bytes", "Chunk size of snapshot transfers, from 4096 to 1048576. Other traffic waits for at most one chunk.";
    raft_snapshot_after_bytes: u64 = "raft.snapshot_after_bytes", host().raft.snapshot_bytes, "bytes", "Log growth after which a shard takes a snapshot.";
    raft_snapshot_after_s: u64 = "raft.snapshot_after_s", host().raft.snapshot_age.as_secs(), "s", "Time after which a shard takes a snapshot, if its log has grown at all.";
    raft_cold_after_ms: u64 = "raft.cold_after_ms", host().raft.cold_after.as_millis(), "ms", "Delay before a finalized auction moves from memory and snapshots to cold storage on disk. 0 keeps it in memory.";
    raft_cold_cache_bytes: u64 = "raft.cold_cache_bytes", host().raft.cold_cache_bytes, "bytes", "Memory for cold auctions that were read recently.";
    raft_log_memory_bytes: u64 = "raft.log_memory_bytes", host().raft.log_memory_bytes, "bytes", "Memory for the Raft logs of all shards. Above it, the largest logs are snapshotted and purged.";
    log_segment_bytes: u64 = "log.segment_bytes", host().wal.segment_bytes, "bytes", "Size of a WAL segment file.";
    log_low_water_bytes: u64 = "log.low_water_bytes", host().wal.low_water_bytes, "bytes", "Free space below which the node reports its WAL disk as nearly full.";
    log_cold_scan_hours: u64 = "log.cold_scan_hours", host().raft.cold_scan_interval.as_secs() / 3_600, "hours", "Pause between two checks of this node's snapshots, records, accounts and finished auctions for corruption. 0 disables them.";
    log_erase_within_hours: u64 = "log.erase_within_hours", host().raft.erase_within.as_secs() / 3_600, "hours", "Longest time that erased personal data stays in this node's WAL and snapshots, at most 8760. 0: no limit.";
    log_stall_ms: u64 = "log.stall_ms", host().disk_stall.after.as_millis(), "ms", "Duration of a WAL write after which the disk counts as stalled and the node transfers its leaderships.";
    clock_max_lead_ms: u64 = "clock.max_lead_ms" [Adaptive], host().clock.max_lead_ms, "ms", "Maximum lead of a leader's clock over committed time. Bounds the bidding time that an outage uses up. Unless set, it grows with the round trip to a quorum, and while all deadlines are over an hour away.";
    clock_step_ms: u64 = "clock.step_ms", host().clock.max_step_ms, "ms", "Maximum advance of the clock per read. Bounds the bidding time that a process freeze uses up.";
    clock_grace_ms: u64 = "clock.grace_ms" [Adaptive], host().clock.grace_ms, "ms", "How long a new leader's clock stays stopped, so that edges can retry their commands. Unless set, it grows with the round trips to the other replicas and to the edges.";
    clock_tick_ms: u64 = "clock.tick_ms" [Adaptive], host().clock.tick_ms, "ms", "Maximum interval between log entries while a timer is pending. Tick entries fill the gaps. Unless set, it grows while all deadlines are over an hour away.";
    proposer_max_in_flight: u64 = "proposer.max_in_flight" [Adaptive], host().queue.max_in_flight, "commands", "Maximum commands of a shard that are proposed but not yet applied. Further commands are queued. Unless set, it grows with the round trip to a quorum.";
    proposer_max_batch: u64 = "proposer.max_batch", host().queue.max_batch, "commands", "Maximum commands per log entry.";
    proposer_pipeline_depth: u64 = "proposer.pipeline_depth" [Adaptive], host().queue.pipeline_depth, "entries", "Entries in flight at which a shard proposes only full batches. Unless set, it grows with the round trip to a quorum.";
    proposer_max_linger_ms: u64 = "proposer.max_linger_ms", host().max_linger.as_millis(), "ms", "Longest time that a command waits on a busy node, so that more commands share a log entry and an fsync. At most 50. 0 disables the wait.";
    proposer_saturated_linger_ms: u64 = "proposer.saturated_linger_ms", host().saturated_linger.as_millis(), "ms", "Longest time that an auction's command waits on a saturated node, where the wait grows beyond `proposer.max_linger_ms` with the commit latency. At most 50. 0 disables the longer wait.";
    proposer_queue_ms: u64 = "proposer.queue_ms", host().queue.queue_ms, "ms", "Capacity of a shard's command queues, as the time needed to drain them.";
    chat_banned_words: String = "chat.banned_words", "", "", "Comma-separated words banned in every chat, and in display names and handles. Sellers and their moderators can add more for their own chats.";
    chat_cache_bytes: u64 = "chat.cache_bytes", "16777216", "bytes", "Memory for recent chat messages of finished auctions.";
    payments_provider: PaymentsProvider = "payments.provider", "direct", "", "How buyers pay: `direct` (straight to the seller, without escrow), `stripe` (by card, with payouts after delivery), `portone` (in won, with payouts by bank file) or `fake` (simulated escrow for demos and tests; no money moves). It must be identical on all nodes.";
    payments_stripe_url: String = "payments.stripe_url", stripe_client::API_URL, "", "Base URL of Stripe's API. Another URL, such as a simulator's, works only with a test key.";
    payments_stripe_secret_key: String = "payments.stripe_secret_key" [Sensitive], "", "", "Stripe's secret (sk_) or restricted (rk_) API key. With a test key, pages say that payments are simulated.";
    payments_stripe_webhook_secret: String = "payments.stripe_webhook_secret" [Sensitive], "", "", "Comma-separated signing secrets (whsec_) of the site's webhook endpoints at Stripe.";
    payments_stripe_currencies: String = "payments.stripe_currencies", "", "", "Comma-separated currencies that lots may use with Stripe, such as USD,EUR. The Stripe account must settle in each. Empty: those in which it has a balance.";
    payments_stripe_payout_countries: String = "payments.stripe_payout_countries", "", "", "Comma-separated countries in which sellers can be paid with Stripe, such as US,CA. Empty: those to which Stripe transfers from the account's country by default.";
    payments_stripe_requests_per_s: u32 = "payments.stripe_requests_per_s", "0", "requests/s", "The Stripe account's rate limit, which all nodes share. 0 uses Stripe's default: 100 with a live key, and 25 with a test key. One endpoint gets a quarter of it, or 25 if that is more.";
    payments_stripe_site: String = "payments.stripe_site", "", "", "Marks this site's objects at Stripe, so that several sites can share an account. It must be identical on all nodes and never change, so set it to the old auth.url when the site moves. Empty: auth.url.";
    payments_payout_delay_days: u64 = "payments.payout_delay_days", orders().payout_delay_ms / DAY_MS, "days", "Time that a payout waits after a delivery that only the seller has confirmed, from 1 to 60. It should be identical on all nodes.";
    payments_new_seller_delay_days: u64 = "payments.new_seller_delay_days", orders().new_seller_delay_ms / DAY_MS, "days", "Time that a new seller's card payout waits after a delivery, even if the buyer confirms it, from 0 to 60. A seller is new until 30 days after their first paid-out delivery. It should be identical on all nodes.";
    payments_availability_days: u64 = "payments.availability_days", balances().availability_ms / DAY_MS, "days", "Time from a lot's delivery until its earnings join the seller's balance, from 0 to 60. A lot keeps the value at which it started. It should be identical on all nodes.";
    payments_reserve_bps: u32 = "payments.reserve_bps", balances().reserve_bps, "basis points", "The share of each lot's earnings that the rolling reserve keeps, in hundredths of a percent, from 0 to 10000. A lot keeps the value at which it started. It should be identical on all nodes.";
    payments_reserve_days: u64 = "payments.reserve_days", balances().reserve_ms / DAY_MS, "days", "Time for which the rolling reserve keeps that share, from 0 to 365. With Stripe, it is shortened to fit Stripe's holding period. A lot keeps the value at which it started. It should be identical on all nodes.";
    payments_batch_hours: u64 = "payments.batch_hours", balances().batch_interval_ms / HOUR_MS, "hours", "The least time between a seller's payout batches, from 0 to 744. 0 pays at once. It should be identical on all nodes.";
    payments_refund_deadline_hours: u64 = "payments.refund_deadline_hours", balances().refund_deadline_ms / HOUR_MS, "hours", "The longest that a refund waits for the seller's money before the site advances it, from 0 to 336. It should be identical on all nodes.";
    payments_credit_delay_hours: u64 = "payments.credit_delay_hours", balances().credit_delay_ms / HOUR_MS, "hours", "Time until the author of a credit above payments.staff_credits may approve it without a second operator, from 1 to 720. It should be identical on all nodes.";
    payments_risk_window_days: u64 = "payments.risk_window_days", balances().risk_window_ms / DAY_MS, "days", "Time for which a charge counts towards its seller's and its buyer's exposure, from 1 to 730. It should be identical on all nodes.";
    payments_limit_growth_bps: u32 = "payments.limit_growth_bps", balances().limit_growth_bps, "basis points", "The share of a user's settled volume that is added to their exposure limit, in hundredths of a percent, from 0 to 10000. It should be identical on all nodes.";
    payments_fee_estimate_bps: u32 = "payments.fee_estimate_bps", balances().fee_estimate_bps, "basis points", "The highest share of a charge that the provider takes as its fee, in hundredths of a percent, from 0 to 5000. Exposure counts it until the real fee is known. It should be identical on all nodes.";
    payments_seller_limits: CurrencyAmounts = "payments.seller_limits", "", "minor units", "The exposure limit of a seller without settled sales, as comma-separated CURRENCY=AMOUNT. Other currencies get about 2,500 US dollars. It should be identical on all nodes.";
    payments_seller_max_limits: CurrencyAmounts = "payments.seller_max_limits", "", "minor units", "The most that a seller's exposure limit grows to without a review, as comma-separated CURRENCY=AMOUNT. Other currencies get 100 times payments.seller_limits, between about 25,000 and 250,000 US dollars. It should be identical on all nodes.";
    payments_fee_allowances: CurrencyAmounts = "payments.fee_allowances", "", "minor units", "How far the fees of new charges may take a seller's exposure above their limit, as comma-separated CURRENCY=AMOUNT. Other currencies get payments.seller_limits, between about 250 and 2,500 US dollars. It should be identical on all nodes.";
    payments_buyer_limits: CurrencyAmounts = "payments.buyer_limits", "", "minor units", "The exposure limit of a buyer without settled purchases, as comma-separated CURRENCY=AMOUNT. Other currencies get about 10,000 US dollars. It should be identical on all nodes.";
    payments_buyer_max_limits: CurrencyAmounts = "payments.buyer_max_limits", "", "minor units", "The most that a buyer's exposure limit grows to without a review, as comma-separated CURRENCY=AMOUNT. Other currencies get 10 times payments.buyer_limits, between about 10,000 and 100,000 US dollars. It should be identical on all nodes.";
    payments_refund_advances: CurrencyAmounts = "payments.refund_advances", "", "minor units", "The debt up to which the site advances a seller's refunds at once, as comma-separated CURRENCY=AMOUNT. Other currencies get about 500 US dollars. It should be identical on all nodes.";
    payments_staff_credits: CurrencyAmounts = "payments.staff_credits", "", "minor units", "What one operator can credit, and one seller can be credited, without waiting in each payments.credit_delay_hours, as comma-separated CURRENCY=AMOUNT. Other currencies get payments.refund_advances, up to about 500 US dollars. It should be identical on all nodes.";
    payments_charge_fee_estimates: CurrencyAmounts = "payments.charge_fee_estimates", "", "minor units", "The fixed part of the provider's fee for a charge, as comma-separated CURRENCY=AMOUNT. Other currencies get about 0.30 US dollars. It should be identical on all nodes.";
    payments_dispute_fee_estimates: CurrencyAmounts = "payments.dispute_fee_estimates", "", "minor units", "The provider's fee for a chargeback, which exposure counts for each unsettled charge, as comma-separated CURRENCY=AMOUNT. Other currencies get about 15 US dollars. It should be identical on all nodes.";
    payments_payouts: PayoutMethod = "payments.payouts", "provider", "", "How sellers are paid: by the `provider`, or by a `bank_file` that staff send to the site's bank. PortOne pays no sellers, so it always uses bank files. It must be identical on all nodes.";
    payments_bank_change_delay_hours: u64 = "payments.bank_change_delay_hours", commerce_core::options::BankFileOptions::default().change_delay_ms / HOUR_MS, "hours", "Time that payouts by bank file wait after a seller has changed their bank account, from 1 to 720. It should be identical on all nodes.";
    payments_portone_mode: String = "payments.portone.mode", "", "", "Whether the channels are `test` or `live` ones, which PortOne's secret does not say. Payments on the other kind do not count. Required with PortOne.";
    payments_portone_store_id: String = "payments.portone.store_id", "", "", "The id of the site's store at PortOne (store-…).";
    payments_portone_api_secret: String = "payments.portone.api_secret" [Sensitive], "", "", "PortOne's V2 API secret.";
    payments_portone_webhook_secret: String = "payments.portone.webhook_secret" [Sensitive], "", "", "Comma-separated secrets (whsec_) with which PortOne signs the store's webhooks.";
    payments_portone_signing_secret: String = "payments.portone.signing_secret" [Sensitive], "", "", "Comma-separated random secrets of your own, of at least 32 bytes each. The first signs the order's details in each payment, and all verify them, so keep old ones listed. It must be identical on all nodes and after a restore.";
    payments_portone_form_origin: String = "payments.portone.form_origin", "", "", "A second host name of the site, such as https://pay.example.com, on which PortOne's script runs and cannot read users' sessions. Register it with your gateways first. Empty: the script runs on auth.url. It must be identical on all nodes.";
    payments_portone_card_channel_key: String = "payments.portone.card_channel_key", "", "", "The channel for cards on the payment page. Empty: not offered.";
    payments_portone_kakao_pay_channel_key: String = "payments.portone.kakao_pay_channel_key", "", "", "The channel for Kakao Pay on the payment page. Empty: not offered.";
    payments_portone_naver_pay_channel_key: String = "payments.portone.naver_pay_channel_key", "", "", "The channel for Naver Pay on the payment page. Empty: not offered.";
    payments_portone_toss_pay_channel_key: String = "payments.portone.toss_pay_channel_key", "", "", "The channel for Toss Pay on the payment page. Empty: not offered.";
    payments_portone_billing_channel_key: String = "payments.portone.billing_channel_key", "", "", "The channel for billing keys, with which a saved card is charged at the close. Empty: buyers cannot save a card.";
    payments_portone_site: String = "payments.portone.site", "", "", "Marks this site's payments at PortOne, so that several sites can share a store. It must be identical on all nodes and never change, so set it to the old auth.url when the site moves. Empty: auth.url.";
    payments_portone_url: String = "payments.portone.url", portone_client::API_URL, "", "Base URL of PortOne's API. Another URL, such as a simulator's, works only in test mode.";
    payments_portone_browser_sdk_url: String = "payments.portone.browser_sdk_url", portone_client::BROWSER_SDK_URL, "", "URL of PortOne's browser SDK, which only the payment page loads. Another URL works only in test mode.";
    orders_ship_days: u64 = "orders.ship_days", orders().ship_within_ms / DAY_MS, "days", "Time after payment from which a buyer may cancel an unshipped lot for a refund, from 1 to 90. The site's ship_days setting overrides it. It should be identical on all nodes.";
    orders_complete_days: u64 = "orders.complete_days", orders().complete_after_ms / DAY_MS, "days", "Time after shipping at which a lot counts as delivered, from 1 to 90. An unshipped lot that the provider was paid for is refunded this long after orders.ship_days. It should be identical on all nodes.";
    orders_address_days: u64 = "orders.address_days", orders().address_retention_ms / DAY_MS, "days", "Time after checkout at which an order's shipping address, payment note and tracking number are erased, from 1 to 3650.";
    orders_payment_hours: u64 = "orders.payment_hours", orders().payment_period_ms / HOUR_MS, "hours", "Time that a buyer has to pay, from 1 to 720. An unpaid lot is then cancelled. It should be identical on all nodes.";
    orders_commission_bps: u32 = "orders.commission_bps", orders().commission_bps, "basis points", "The operator's share of each price, in hundredths of a percent, at most 5000, unless the site's settings have one. A lot keeps the rate at which it started. It should be identical on all nodes.";
    bidders_min_level: BidderLevel = "bidders.min_level", edge().bidders.min_level, "", "The weakest bidder level that a seller may choose: `anyone`, `account`, `address` (accounts with a saved address) or `card` (also a saved card). Above `anyone`, it also applies to new lots that name no level. It should be identical on all nodes.";
    bidders_new_limits: CurrencyAmounts = "bidders.new_limits", "KRW=1000000,USD=100000,EUR=100000,GBP=100000,JPY=150000", "minor units", "The highest bid of a guest or a new account on a lot with a bidder level, as comma-separated CURRENCY=AMOUNT. A lot's limit is fixed when it is listed, and also covers the sum of the bidder's open bids and unpaid wins. Other currencies have no limit.";
    bidders_paid_orders: u32 = "bidders.paid_orders", edge().bidders.paid_orders, "orders", "Paid orders after which an account without strikes is exempt from bidders.new_limits, at most 50.";
    bidders_suspension_strikes: u32 = "bidders.suspension_strikes", edge().bidders.suspension_strikes, "strikes", "Strikes for unpaid wins at which a bidder is suspended from lots with a bidder level, at most 50. 0: never.";
    bidders_strike_days: u64 = "bidders.strike_days", orders().strike_lifetime_ms / DAY_MS, "days", "Time after which a strike for an unpaid win expires, from 1 to 3650.";
    webhooks_endpoints: String = "webhooks.endpoints" [Sensitive], "", "", "Comma-separated receivers of auction and order events, each a URL followed by one or more space-separated whsec_ secrets. It must be identical on all nodes.";
    webhooks_retry_ms: u64 = "webhooks.retry_ms", router_core::webhook_endpoint::WebhookConfig::default().retry_ms, "ms", "Delay before the first retry of a webhook delivery. The later delays are multiples of it, and by default add up to about three days.";
    admin_http: bool = "admin.http", edge().admin, "", "Enables /api/v1/admin/* for operator tokens.";
    limits_sockets: u32 = "limits.sockets", "0", "sockets", "Maximum WebSockets on this node, capped at about 93% of the open-file limit. Further ones get 503. 0: 20,000 per core, at most one per 64 KiB of memory.";
    limits_connections: u32 = "limits.connections", "0", "connections", "Maximum HTTP connections besides WebSockets, with which they share the open-file limit. Further ones get 503. 0: 2,000 per core and at least 4,000, at most one per 512 KiB of memory.";
    limits_viewers: u32 = "limits.viewers", "0", "viewers", "Maximum video viewers on this node. Further ones are placed on another SFU. 0: 500 per core and at least 2,000, at most one per 512 KiB of memory.";
    limits_publishers: u32 = "limits.publishers", "0", "publishers", "Maximum video publishers on this node. Further ones are placed on another SFU. 0: 32 per core and at least 64, at most one per 32 MiB of memory; 64 if media.publisher_port is set.";
    limits_guests_per_min: u32 = "limits.guests_per_min", "0", "guests/min", "Rate limit per IP address for guest tokens. 0: limits.sockets / 32, between 60 and 3,000.";
    limits_video_joins_per_min: u32 = "limits.video_joins_per_min", "0", "offers/min", "Rate limit per IP address for WHIP and WHEP offers, or per seller for those with a gateway key. 0: limits.sockets / 16, between 120 and 6,000.";
    limits_bids_per_s: u32 = "limits.bids_per_s", edge().bids_per_s, "bids/s", "Bid rate limit per user, with bursts of four times as many.";
    limits_frames_per_s: u32 = "limits.frames_per_s", edge().frames_per_s, "frames/s", "Frame rate limit per WebSocket, with bursts of four times as many. Exceeding it closes the socket with code 4429.";
    limits_reads_per_s: u32 = "limits.reads_per_s", edge().reads_per_s, "reads/s", "Rate limit per IP address for searches, exports and lists of finished auctions without an account, with bursts of four times as many. Many users may share an address.";
    limits_address_sockets: u32 = "limits.address_sockets", edge().address_sockets_max, "sockets", "Maximum WebSockets per IP address on this node. Many users may share an address.";
    demo_enabled: bool = "demo.enabled", edge().demo, "", "Opens the operator console to everyone, and lets it kill nodes. Requires a loopback http.listen.";
    demo_control_dir: String = "demo.control_dir", "", "", "Set by `rushroom demo`: the directory through which the console asks it to add or restart a node.";
    telemetry_log: String = "telemetry.log", "info,openraft=error,rtc=error,rtc_ice=error,rtc_dtls=error,webrtc=error", "", "Log filter in `tracing` EnvFilter syntax. The default silences libraries that log every retry.";
    telemetry_format: LogFormat = "telemetry.format", "text", "", "Format of the log lines written to stderr.";
    telemetry_deprecated_metrics: bool = "telemetry.deprecated_metrics", "false", "", "Must be false, because no metric has a deprecated name.";
    telemetry_otlp: String = "telemetry.otlp", "", "", "OTLP/gRPC endpoint for traces, such as http://127.0.0.1:4317. Empty: traces are not exported.";
    telemetry_sample_ppm: u32 = "telemetry.sample_ppm", "10000", "ppm", "Sampling rate of traces that start on this node. A caller's sampling decision takes precedence.";
}
