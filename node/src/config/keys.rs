//! The table of all settings, each with its field, type, default, unit and description.
//! `Config`, its parser, `config doc` and `config default` are generated from it, so they cannot diverge.

use super::value::{Founders, IceServers, LogFormat, PaymentsProvider, Shape, Value};
use super::{ConfigError, Source};
use router::Proxies;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The metadata of one setting.
#[derive(Debug)]
pub(crate) struct Key {
    /// Dotted name.
    pub(crate) name: &'static str,
    /// The type's name in the reference.
    pub(crate) kind: &'static str,
    /// The TOML type.
    pub(crate) shape: Shape,
    /// The default, as text.
    pub(crate) default: &'static str,
    /// Unit, or empty.
    pub(crate) unit: &'static str,
    /// The description.
    pub(crate) doc: &'static str,
}

macro_rules! keys {
    ($($field:ident: $type:ty = $name:literal, $default:literal, $unit:literal, $doc:literal;)*) => {
        /// The settings of one node, read and checked.
        #[derive(Clone)]
        pub(crate) struct Config { $(#[doc = $doc] pub(crate) $field: $type,)* pub(super) places: Places }

        /// The table.
        pub(crate) const KEYS: &[Key] = &[$(Key {
            name: $name, kind: <$type as Value>::KIND, shape: <$type as Value>::SHAPE, default: $default, unit: $unit, doc: $doc,
        },)*];

        impl Config {
            /// Reads each key from the last source that has it. All faults come together; where a value is faulty the
            /// default stands in, so that what the others say together can be checked all the same.
            pub(super) fn parse(sources: &[&dyn Source], faults: &mut Vec<ConfigError>) -> Option<Config> {
                let mut places = Places::new();
                $(let $field = one::<$type>(sources, $name, $default, &mut places, faults);)*
                Some(Config { $($field: $field?,)* places })
            }
        }
    };
}

/// The origin of each key's value: file and line, variable, flag or default.
pub(super) type Places = BTreeMap<&'static str, String>;

fn one<T: Value>(
    sources: &[&dyn Source],
    name: &'static str,
    default: &str,
    places: &mut Places,
    faults: &mut Vec<ConfigError>,
) -> Option<T> {
    let Some(setting) = sources.iter().rev().find_map(|s| s.get(name)) else {
        places.insert(name, "default".into());
        return T::parse(default).ok();
    };
    places.insert(name, setting.place.clone());
    match setting.read() {
        Ok(value) => Some(value),
        Err(what) => {
            faults.push(ConfigError {
                key: name.into(),
                origin: setting.place,
                message: what,
            });
            T::parse(default).ok()
        }
    }
}

keys! {
    node_id: u64 = "node.id", "1", "", "This node's id in its cluster, from 1; never reused.";
    node_zone: String = "node.zone", "a", "", "Failure domain: replicas of a shard lie in distinct zones.";
    node_region: String = "node.region", "local", "", "Media region: one relay copy of a stream per region.";
    node_dir: PathBuf = "node.dir", "data", "", "Folder of the log and snapshots.";
    node_drain_ms: u64 = "node.drain_ms", "5000", "ms", "Longest graceful stop after SIGTERM or SIGINT.";
    http_listen: SocketAddr = "http.listen", "127.0.0.1:8080", "", "HTTP and WebSocket for clients, /healthz, /metrics.";
    http_url: String = "http.url", "", "", "Base URL told to clients; empty: from http.listen.";
    http_proxies: Proxies = "http.proxies", "", "", "Load balancers before this node, as addresses and networks with commas between them: limits count whom their X-Forwarded-For names. Empty: none, and that header is not believed.";
    http_origins: String = "http.origins", "", "", "Origins, with commas between them, whose pages may open a WebSocket, beside this cluster's own and those of the browser's own machine; *: any (no cookie is ever used, so a foreign page can only watch, or act for who gives it a token).";
    http_cache_bytes: u64 = "http.cache_bytes", "33554432", "bytes", "Memory for cached tokens, names and auction summaries.";
    listen_backlog: u32 = "listen.backlog", "65535", "connections", "Connections that may wait at http.listen and grpc.listen to be taken in: a node that dies sends its whole audience at once. The kernel allows no more than net.core.somaxconn.";
    grpc_listen: SocketAddr = "grpc.listen", "127.0.0.1:8081", "", "gRPC for other nodes.";
    grpc_advertise: String = "grpc.advertise", "", "", "host:port told to other nodes; empty: grpc.listen.";
    grpc_allow_plaintext: bool = "grpc.allow_plaintext", "false", "", "Allows nodes to talk without TLS beyond loopback: only on a network that you trust wholly. Not needed with tls.cert.";
    grpc_deadline_ms: u64 = "grpc.deadline_ms", "2000", "ms", "Longest wait for another node's answer.";
    grpc_message_max: u64 = "grpc.message_max_bytes", "4194304", "bytes", "Largest message between nodes.";
    grpc_in_flight: u64 = "grpc.in_flight", "4096", "commands", "Commands under way to one other node; more are answered `busy`.";
    tls_ca: String = "tls.ca", "", "", "Certificates of the authorities that nodes are known by, as `rushroom node init-ca` makes them; empty: no TLS between nodes.";
    tls_cert: String = "tls.cert", "", "", "This node's certificate, as `rushroom node cert` issues it. Replaced files are taken without a restart.";
    tls_key: String = "tls.key", "", "", "The certificate's key.";
    tls_look_ms: u64 = "tls.look_ms", "2000", "ms", "How often it is looked for replaced files, and for new secrets in the settings' file.";
    media_ip: IpAddr = "media.ip", "127.0.0.1", "", "Address of this node's media ports; browsers are told it, or media.announce.";
    media_ip_also: Option<IpAddr> = "media.ip_also", "", "", "A second one, of the other family (IPv6, as a rule): browsers are told both. Empty: none.";
    media_announce: Option<IpAddr> = "media.announce", "", "", "Address that browsers, and other nodes' relays, are told in place of the media ports' own, where a translation (NAT) lies before them. With media.ip_also it stands for the one of its family. Empty: media.ip.";
    media_udp_port: u16 = "media.udp_port", "0", "", "UDP port of viewers; 0: a free one.";
    media_tcp: bool = "media.tcp", "true", "", "Lets viewers in over TCP too, whose networks let no UDP through.";
    media_tcp_port: u16 = "media.tcp_port", "0", "", "TCP port of such viewers; 0: a free one. Strict networks let out only to 443.";
    media_publisher_port: u16 = "media.publisher_port", "0", "", "First of 64 UDP ports in a row, of which each publisher takes one; 0: free ones.";
    media_trunk_port: u16 = "media.trunk_port", "0", "", "UDP port of relays between nodes; 0: a free one.";
    media_lanes: u32 = "media.lanes", "0", "threads", "Threads that send to viewers, at most 64; a stream's viewers are spread over them. 0: one for each two cores, at least one.";
    media_record: bool = "media.record", "false", "", "Records what sellers send to this node, from their first picture on, as it is (some 0.7 GB an hour at 1.5 Mbit/s).";
    media_record_to: String = "media.record_to", "", "", "Where recordings lie: s3://BUCKET/PREFIX (keys from AWS_* variables) or file:///FOLDER, one place for all nodes; empty: `recordings` in node.dir, each node its own.";
    media_record_free_bytes: u64 = "media.record_free_bytes", "4294967296", "bytes", "Room that recordings leave on a folder's disk: what would take more of it isn't recorded.";
    media_record_days: u32 = "media.record_days", "0", "days", "Recordings are deleted so long after their end, receipts' pictures with them. 0: never.";
    turn_urls: IceServers = "turn.urls", "", "", "STUN and TURN servers that browsers are told, as in turn:turn.example.com:3478?transport=tcp; empty: none.";
    turn_secret: String = "turn.secret", "", "", "What the TURN servers know too (coturn: static-auth-secret): browsers get passwords made of it. Secret.";
    turn_ttl_s: u64 = "turn.ttl_s", "3600", "s", "How long such a password opens new relays; those that are open go on.";
    cluster_shards: u32 = "cluster.shards", "128", "", "Auction shards, fixed when the cluster is born.";
    cluster_founders: Founders = "cluster.founders", "", "", "The nodes that found the cluster, the same list on each; empty: this node alone.";
    cluster_join: String = "cluster.join", "", "", "host:port (gRPC) of any node of a cluster that lives, for a node that joins it; empty: this node is a founder.";
    cluster_dead_after_ms: u64 = "cluster.dead_after_ms", "300000", "ms", "A node that is silent for so long is lost: its replicas are replaced.";
    cluster_quiet_wait_ms: u64 = "cluster.quiet_wait_ms", "60000", "ms", "Longest total time for which imminent closes delay the planned moves of a shard. Repairs never wait.";
    cluster_secret: String = "cluster.secret", "", "", "Seed of the keys that sign tokens, 64 hex digits, the same on each node; empty: made once in node.dir (one node only). Replaced in the settings' file, it is taken without a restart, as cluster.secrets_old is. Secret.";
    cluster_secrets_old: String = "cluster.secrets_old", "", "", "Other seeds of such keys that are believed, with commas between them: the one before, after a rotation; the next one, before it. Secret.";
    auth_url: String = "auth.url", "", "", "Base URL to which providers send people back, as in https://auction.example.com: the same on each node, as the providers know it. Empty: http.url.";
    auth_google: String = "auth.google", "", "", "Client id for signing in with Google; empty: not offered. The address to name there is auth.url + /auth/google/callback.";
    auth_google_secret: String = "auth.google_secret", "", "", "Its secret. Secret.";
    auth_kakao: String = "auth.kakao", "", "", "Client id (REST API key) for signing in with Kakao, with OpenID Connect turned on there, and the nickname among what people consent to; empty: not offered.";
    auth_kakao_secret: String = "auth.kakao_secret", "", "", "Its secret. Secret.";
    auth_naver: String = "auth.naver", "", "", "Client id for signing in with Naver; empty: not offered.";
    auth_naver_secret: String = "auth.naver_secret", "", "", "Its secret. Secret.";
    auth_oidc_issuer: String = "auth.oidc_issuer", "", "", "Any other issuer of OpenID Connect, exactly as its tokens name it; empty: none.";
    auth_oidc: String = "auth.oidc", "", "", "Client id there.";
    auth_oidc_secret: String = "auth.oidc_secret", "", "", "Its secret; empty: a public client. Secret.";
    auth_oidc_label: String = "auth.oidc_label", "OpenID", "", "What the button says.";
    auth_token_s: u64 = "auth.token_s", "600", "s", "Life of a token of somebody with an account: who is signed out or shut out is so after it at the latest.";
    auth_session_days: u64 = "auth.session_days", "30", "days", "How long somebody stays signed in without coming.";
    auth_guest_sellers: bool = "auth.guest_sellers", "false", "", "Guests may sell, too: for demos, and where no provider is named. Otherwise they bid, and who sells has an account.";
    auth_operators: String = "auth.operators", "", "", "Accounts that may operate the cluster over HTTP, by id, with commas between them: the first operator needs to be named here.";
    push_services: String = "push.services", "fcm.googleapis.com,*.push.services.mozilla.com,*.notify.windows.com,*.push.apple.com", "", "Push services that browsers may name for hearing of their auctions while no page is open, with commas between them; `*.` for all below a host. Empty: off.";
    push_contact: String = "push.contact", "", "", "Whom those services write to if something is wrong with what we send, as in mailto:ops@example.com. Apple's wants one.";
    archive_url: String = "archive.url", "", "", "Where auctions are archived for searches and history: cql://[USER:PASSWORD@]HOST[:PORT][,HOST]/KEYSPACE[?OPTION[&OPTION]], one Cassandra or ScyllaDB for all nodes. Options: replicas=N (3); ca=FILE, a PEM file of its authorities, for TLS. Empty: `archive` in node.dir, each node its own. Secret.";
    archive_backlog: u32 = "archive.backlog", "50000", "notes", "What was said in chats and done by operators waits here while the archive gives no answer; beyond that it is lost. Auctions, bids and orders never are.";
    archive_cache_bytes: u64 = "archive.cache_bytes", "33554432", "bytes", "Page cache of the embedded archive.";
    archive_cql_cache_bytes: u64 = "archive.cql_cache_bytes", "201326592", "bytes", "Memory for cached search results when archive.url is set.";
    items_free_bytes: u64 = "items.free_bytes", "4294967296", "bytes", "Room that pictures and films leave on a folder's disk: uploads that would take more of it are refused.";
    items_url: String = "items.url", "", "", "Base URL of a CDN that fetches `/goods/…` from the nodes; pages load items' pictures and films from there. Wants items.store. Empty: from the nodes.";
    items_sign_h: u32 = "items.sign_h", "0", "h", "Addresses of items' pictures and films end after so long at the earliest, and twice that at the latest. 0: never.";
    items_store: String = "items.store", "", "", "Where items' pictures and films lie: s3://BUCKET/PREFIX (keys from AWS_* variables) or file:///FOLDER, one place for all nodes. Empty: `items` in node.dir, each node its own.";
    redis_url: String = "redis.url", "", "", "What nodes tell each other in passing goes by this Redis (limits, who was shut out, viewers, the newest chat), as in redis://HOST:6379, or rediss:// for TLS; several with commas between them: nodes of one Redis cluster. Empty: each node goes by what it knows itself. Secret.";
    raft_heartbeat_ms: u64 = "raft.heartbeat_ms", "50", "ms", "A node's sign of life, and a leader's where it needs one of its own.";
    raft_election_min_ms: u64 = "raft.election_min_ms", "150", "ms", "Half of it lies between one follower's turn to stand and the next one's.";
    raft_election_max_ms: u64 = "raft.election_max_ms", "300", "ms", "Silence after which a node is lost and a follower stands; also the leader's lease.";
    raft_rest_after_ms: u64 = "raft.rest_after_ms", "2000", "ms", "A shard with nothing to do rests after so long: no heartbeats until it is wanted. 0: never.";
    raft_snapshot_bytes_per_s: u64 = "raft.snapshot_bytes_per_s", "67108864", "bytes/s", "Pace of all snapshots together that this node sends; 0: no limit.";
    raft_snapshot_piece_bytes: u64 = "raft.snapshot_piece_bytes", "262144", "bytes", "A snapshot is read, sent and stored in pieces of so much: 4096 to 1048576. What goes beside it waits for one at most.";
    raft_snapshot_after_bytes: u64 = "raft.snapshot_after_bytes", "16777216", "bytes", "A shard makes a snapshot when its log grew by so much ...";
    raft_snapshot_after_s: u64 = "raft.snapshot_after_s", "3600", "s", "... or when so much time passed and anything was logged at all.";
    raft_cold_after_ms: u64 = "raft.cold_after_ms", "60000", "ms", "An auction that nothing can change any more leaves memory, and snapshots, so long after it settled: it is read from disk then. 0: never.";
    raft_cold_cache_bytes: u64 = "raft.cold_cache_bytes", "16777216", "bytes", "Memory for cold auctions that were read recently.";
    raft_log_memory_bytes: u64 = "raft.log_memory_bytes", "67108864", "bytes", "Memory for the Raft logs of all shards. Above it, the largest logs are snapshotted and purged.";
    log_segment_bytes: u64 = "log.segment_bytes", "67108864", "bytes", "Size of one file of the log.";
    log_low_water_bytes: u64 = "log.low_water_bytes", "268435456", "bytes", "Free room on the log's disk below which it says that it is nearly full.";
    log_stall_ms: u64 = "log.stall_ms", "1000", "ms", "A write in the disk's hands for so long means that the disk hangs: this node gives its leaderships away.";
    clock_hold_ms: u64 = "clock.hold_ms", "200", "ms", "How far the clock may run ahead of what a majority has.";
    clock_step_ms: u64 = "clock.step_ms", "50", "ms", "How far the clock may advance between two looks.";
    clock_grace_ms: u64 = "clock.grace_ms", "150", "ms", "How long a new office's clock stands while senders send again.";
    clock_beat_ms: u64 = "clock.beat_ms", "100", "ms", "Longest time without an entry while a timer pends.";
    lanes_window: u64 = "lanes.window", "256", "commands", "Commands of a shard in flight: more wait in its lanes.";
    lanes_entry_max: u64 = "lanes.entry_max", "128", "commands", "Commands in one entry of a shard's log.";
    lanes_pipeline: u64 = "lanes.pipeline", "1", "entries", "Entries of a shard in flight before smaller ones wait to be filled. More only where nodes are far apart.";
    lanes_lane_ms: u64 = "lanes.lane_ms", "40", "ms", "Work that the lanes of a shard may hold, in time to drain it.";
    chat_words: String = "chat.words", "", "", "Words that no chat takes, with commas between them; sellers and their hosts name more for their own.";
    chat_cache_bytes: u64 = "chat.cache_bytes", "16777216", "bytes", "Memory for recent chat messages of finished auctions.";
    payments_provider: PaymentsProvider = "payments.provider", "direct", "", "Who keeps a buyer's money until the seller has delivered: direct (they see to it themselves) or fake (for demos and tests: no money moves).";
    admin_http: bool = "admin.http", "false", "", "Opens /api/v1/admin/* to operators' tokens.";
    limits_bids_per_s: u32 = "limits.bids_per_s", "100", "bids/s", "Bids of one person; a burst is four times as many.";
    limits_frames_per_s: u32 = "limits.frames_per_s", "250", "frames/s", "Frames of one WebSocket, whatever they say; a burst is four times as many. Above it the socket is closed 4429.";
    limits_reads_per_s: u32 = "limits.reads_per_s", "3000", "reads/s", "Searches, exports and lists of what is over, of one address, by people without an account; a burst is four times as many. Many people may be behind one.";
    limits_address_sockets: u32 = "limits.address_sockets", "3000", "sockets", "WebSockets of one address at this node, which takes 15000 in all: many people may be behind one.";
    limits_line_ms: u64 = "limits.line_ms", "2", "ms", "While what is ready on a node takes longer than this, sockets that say many things at once pause (40 ms at most, each time). 0: never.";
    demo_enabled: bool = "demo.enabled", "false", "", "Opens the cluster page and its `stop this node` to everyone. Loopback only.";
    telemetry_log: String = "telemetry.log", "info,openraft=error,rtc=error,rtc_ice=error,rtc_dtls=error,webrtc=error", "", "What is logged; the libraries below us speak of every retry.";
    telemetry_format: LogFormat = "telemetry.format", "text", "", "How log lines are written, to stderr.";
    telemetry_otlp: String = "telemetry.otlp", "", "", "OTLP/gRPC endpoint for traces, as in http://127.0.0.1:4317; empty: none.";
    telemetry_sample_ppm: u32 = "telemetry.sample_ppm", "10000", "ppm", "Share of traces begun here that are kept; a caller's own choice is followed.";
}
