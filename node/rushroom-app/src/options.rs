//! Translates the node's configuration into the options of each component.

use crate::limits::Limits;
use anyhow::{Context as _, Result};
use placement::NodeId;
use placement::roster::Roles;
use raft_store::Connector;
use router::chat::word_filter::{WordFilter, normalize_word};
use router::{LoginProtocol, ProviderOptions, SecretString, UnlinkOptions, UnlinkProtocol};
use rushroom_config::{Config, parse_operators, secrets, split_list};
use rushroom_rpc::grpc::GrpcLimits;
use std::sync::Arc;
use std::time::Duration;

pub(super) fn grpc_limits(config: &Config) -> GrpcLimits {
    GrpcLimits {
        deadline: Duration::from_millis(config.grpc_deadline_ms),
        message_max: config.grpc_message_max as usize,
        in_flight: config.grpc_in_flight as usize,
        clock_stale_after: Duration::from_millis(config.clock_max_lead_ms),
    }
}

pub(super) fn host_options(
    config: &Config,
    joined: Option<placement::ReplicaId>,
    dial: Connector,
) -> raft_store::Options {
    let mut options = raft_store::Options {
        node: NodeId(config.node_id),
        address: config.own_member().map(|member| member.grpc),
        dir: config.node_dir.join("raft"),
        shards: config.cluster_shards,
        initial_members: if joined.is_some() {
            Vec::new()
        } else {
            config.initial_members()
        },
        joined_replica: joined,
        starts_unverified: !config.backup_url.is_empty(),
        initial_mode: match config.backup_url.as_str() {
            "" => placement::ClusterMode::Live,
            _ => placement::ClusterMode::Checking,
        },
        connector: dial,
        ..raft_store::Options::default()
    };
    options.moves.dead_after_ms = config.cluster_dead_after_ms;
    options.moves.quiet_wait_ms = config.cluster_quiet_wait_ms;
    options.wal.segment_bytes = config.log_segment_bytes;
    options.wal.low_water_bytes = config.log_low_water_bytes;
    options.disk_stall.after = Duration::from_millis(config.log_stall_ms);
    options.raft.heartbeat = Duration::from_millis(config.raft_heartbeat_ms);
    options.raft.election_min = Duration::from_millis(config.raft_election_min_ms);
    options.raft.election_max = Duration::from_millis(config.raft_election_max_ms);
    options.raft.snapshot_bytes_per_s = config.raft_snapshot_bytes_per_s;
    options.raft.snapshot_chunk_bytes = config.raft_snapshot_chunk_bytes as usize;
    options.raft.snapshot_bytes = config.raft_snapshot_after_bytes;
    options.raft.snapshot_age = Duration::from_secs(config.raft_snapshot_after_s);
    options.raft.cold_scan_interval = Duration::from_secs(config.log_cold_scan_hours.saturating_mul(3_600));
    options.raft.erase_within = Duration::from_secs(config.log_erase_within_hours * 3_600);
    options.raft.cold_after = Duration::from_millis(config.raft_cold_after_ms);
    options.raft.cold_cache_bytes = config.raft_cold_cache_bytes;
    options.raft.log_memory_bytes = config.raft_log_memory_bytes;
    options.raft.quiesce_after = Duration::from_millis(config.raft_quiesce_after_ms);
    options.clock.max_lead_ms = config.clock_max_lead_ms;
    options.clock.max_step_ms = config.clock_step_ms;
    options.clock.grace_ms = config.clock_grace_ms;
    options.clock.tick_ms = config.clock_tick_ms;
    options.max_linger = Duration::from_millis(config.proposer_max_linger_ms);
    options.saturated_linger = Duration::from_millis(config.proposer_saturated_linger_ms);
    options.queue.queue_ms = config.proposer_queue_ms;
    options.queue.max_in_flight = config.proposer_max_in_flight as usize;
    options.queue.max_batch = config.proposer_max_batch as usize;
    options.queue.pipeline_depth = config.proposer_pipeline_depth as usize;
    // A value that the operator has set wins over the measured round trips.
    options.raft.adapt_stagger = !config.is_set("raft.election_min_ms");
    options.raft.adapt_lease = !config.is_set("raft.election_max_ms");
    options.clock.adapt_lead = !config.is_set("clock.max_lead_ms");
    options.clock.adapt_grace = !config.is_set("clock.grace_ms");
    options.clock.sparse_ticks = !config.is_set("clock.tick_ms");
    options.queue.adapt_pipeline = !config.is_set("proposer.pipeline_depth");
    options.queue.adapt_window = !config.is_set("proposer.max_in_flight");
    options
}

/// The number of SFU workers, which send to viewers. The default leaves half the cores for media ingest (handshakes,
/// kernel receive, publishers, trunks) and for bids, whose clock must not wait behind video. A node
/// that handles no bids uses all its cores.
fn media_send_threads(configured: u32, cores: usize, roles: Roles) -> usize {
    match configured {
        0 if roles.shard || roles.edge => (cores / 2).clamp(1, 64),
        0 => cores.clamp(1, 64),
        configured => configured as usize,
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

pub(super) async fn media_options(
    config: &Config,
    record: Option<sfu::record::RecordingOptions>,
) -> Result<sfu::Options> {
    let limits = Limits::of(config);
    let bound: Vec<_> = std::iter::once(config.media_ip)
        .chain(config.media_secondary_ip)
        .collect();
    Ok(sfu::Options {
        node: config.node_id,
        region: config.node_region.clone(),
        ip: config.media_ip,
        secondary_ip: config.media_secondary_ip,
        announce: config.media_announce.resolve(&bound).await?,
        udp_port: config.media_udp_port,
        audio_wait: Duration::from_millis(config.media_audio_wait_ms),
        tcp_port: config.media_tcp.then_some(config.media_tcp_port),
        publisher_port: config.media_publisher_port,
        trunk_port: config.media_trunk_port,
        trunk_silence: Duration::from_millis(config.media_trunk_silence_ms),
        adapt_trunk_silence: !config.is_set("media.trunk_silence_ms"),
        send_threads: media_send_threads(config.media_send_threads, cores(), config.node_roles),
        viewers_max: limits.viewers as usize,
        publishers_max: limits.publishers as usize,
        record,
        hls: sfu::hls::HlsOptions {
            part_target: Duration::from_millis(config.media_hls_part_ms),
            max_streams: config.media_hls_max_streams as usize,
            aac: None,
        },
        ..sfu::Options::default()
    })
}

pub(super) fn edge_options(config: &Config) -> Result<router::Options> {
    let mut secrets = secrets::load(config)?;
    let limits = Limits::of(config);
    Ok(router::Options {
        region: config.node_region.clone(),
        demo: config.demo_enabled,
        admin: config.demo_enabled || config.admin_http,
        token_secret: secrets.remove(0),
        previous_token_secrets: secrets,
        keep_alive_ms: config.http_keep_alive_ms,
        proxies: config.http_proxies.clone(),
        origins: split_list(&config.http_origins).map(Into::into).collect(),
        urls: external_urls(config),
        signed_url_hours: config.items_signed_url_hours,
        providers: providers(config),
        public_url: config.auth_url.clone(),
        guest_sellers: config.auth_guest_sellers,
        banned_words: split_list(&config.chat_banned_words).map(Into::into).collect(),
        operators: parse_operators(&config.auth_operators).unwrap_or_default(),
        push: router::PushOptions {
            services: split_list(&config.push_services).map(Into::into).collect(),
            contact: config.push_contact.clone(),
        },
        mail: mail_options(config)?,
        access_token_ttl_ms: config.auth_token_s * 1_000,
        // A guest's token is their only access to their orders, so it lasts as long as a session.
        token_ttl_ms: config.auth_session_days * 86_400_000,
        session_ttl_ms: config.auth_session_days * 86_400_000,
        bidders: router::BidderPolicy {
            min_level: config.bidders_min_level,
            new_bidder_limits: config.bidders_new_limits.0.clone(),
            paid_orders: config.bidders_paid_orders as usize,
            suspension_strikes: config.bidders_suspension_strikes as usize,
        },
        sockets_max: limits.sockets as usize,
        connections_max: limits.connections as usize,
        descriptors_max: limits.client_descriptors as usize,
        guests_per_min: limits.guests_per_min,
        offers_per_min: limits.video_joins_per_min,
        bids_per_s: config.limits_bids_per_s,
        frames_per_s: config.limits_frames_per_s,
        reads_per_s: config.limits_reads_per_s,
        address_sockets_max: config.limits_address_sockets as usize,
        cache_bytes: config.http_cache_bytes as usize,
        ice_servers: router::IceServers {
            urls: config.turn_urls.0.clone(),
            secret: config.turn_secret.clone(),
            ttl_s: config.turn_ttl_s,
        },
        ..router::Options::default()
    })
}

/// The settings of orders and payouts.
pub fn order_options(config: &Config) -> router::OrderOptions {
    router::OrderOptions {
        address_retention_ms: config.orders_address_days * 86_400_000,
        payment_period_ms: config.orders_payment_hours * 3_600_000,
        commission_bps: config.orders_commission_bps,
        strike_lifetime_ms: config.bidders_strike_days * 86_400_000,
        payout_delay_ms: config.payments_payout_delay_days * 86_400_000,
        new_seller_delay_ms: config.payments_new_seller_delay_days * 86_400_000,
        balance_policy: Some(config.balance_policy()),
        bank_files: config.bank_files(),
        ship_within_ms: config.orders_ship_days * 86_400_000,
        complete_after_ms: config.orders_complete_days * 86_400_000,
        upload_quota_bytes: config.items_quota_bytes,
        ..router::OrderOptions::default()
    }
}

/// The `mail` settings, if e-mail is configured.
pub fn mail_options(config: &Config) -> Result<Option<router::MailOptions>> {
    let given = |path: &str| (!path.is_empty()).then(|| std::path::PathBuf::from(path));
    let ca_certificates = config.smtp_ca_certificates().context("reading mail.smtp_ca")?;
    Ok(config.sends_mail().then(|| router::MailOptions {
        from: config.mail_from.clone(),
        delay_ms: config.mail_delay_s * 1_000,
        directory: given(&config.mail_directory),
        host: config.mail_smtp_host.clone(),
        port: config.mail_smtp_port,
        tls: config.mail_smtp_tls,
        ca_certificates,
        login: smtp_login(config),
    }))
}

pub(super) fn smtp_login(config: &Config) -> router::SmtpLogin {
    router::SmtpLogin {
        user: config.mail_smtp_user.clone(),
        password: SecretString(config.mail_smtp_password.clone()),
    }
}

/// The identity providers that have a client id configured.
pub fn providers(config: &Config) -> Vec<ProviderOptions> {
    let oidc_with_scope = |issuer: &str, scope: &str| LoginProtocol::Oidc {
        issuer: issuer.into(),
        scope: scope.into(),
        algorithms: ["RS256", "ES256", "EdDSA"].map(String::from).into(),
    };
    let generic = LoginProtocol::Oidc {
        issuer: config.auth_oidc_issuer.clone(),
        scope: config.auth_oidc_scopes.clone(),
        algorithms: split_list(&config.auth_oidc_algorithms).map(String::from).collect(),
    };
    let naver = LoginProtocol::Naver {
        login: "https://nid.naver.com".into(),
        api: "https://openapi.naver.com".into(),
    };
    let table = [
        (
            "google",
            "Google",
            oidc_with_scope("https://accounts.google.com", "openid profile email"),
            &config.auth_google,
            &config.auth_google_secret,
        ),
        (
            "kakao",
            "Kakao",
            oidc_with_scope("https://kauth.kakao.com", "openid profile_nickname"),
            &config.auth_kakao,
            &config.auth_kakao_secret,
        ),
        ("naver", "Naver", naver, &config.auth_naver, &config.auth_naver_secret),
        (
            "oidc",
            &config.auth_oidc_label,
            generic,
            &config.auth_oidc,
            &config.auth_oidc_secret,
        ),
    ];
    let offered = table.into_iter().filter(|(.., client, _)| !client.is_empty());
    let provider =
        |(id, label, protocol, client, secret): (&str, &str, LoginProtocol, &String, &String)| ProviderOptions {
            id: id.into(),
            label: label.into(),
            protocol,
            client_id: client.clone(),
            secret: SecretString(secret.clone()),
            unlink: unlink_options(config, id),
        };
    offered.map(provider).collect()
}

fn unlink_options(config: &Config, provider: &str) -> Option<UnlinkOptions> {
    let at = |url: &str, protocol| UnlinkOptions {
        url: url.into(),
        protocol,
    };
    match provider {
        "google" => Some(at("https://oauth2.googleapis.com/revoke", UnlinkProtocol::Google)),
        "kakao" if !config.auth_kakao_admin_key.is_empty() => {
            let admin_key = SecretString(config.auth_kakao_admin_key.clone());
            Some(at(
                "https://kapi.kakao.com/v1/user/unlink",
                UnlinkProtocol::Kakao(admin_key),
            ))
        }
        "naver" => Some(at("https://nid.naver.com/oauth2.0/revoke", UnlinkProtocol::Naver)),
        _ => None,
    }
}

fn external_urls(config: &Config) -> router::ExternalUrls {
    router::ExternalUrls {
        media_cdn: config.items_url.clone(),
        hls_cdn: config.media_hls_base_url.clone(),
        rtmp_gateway: config.media_rtmp_url.clone(),
        srt_gateway: config.media_srt_url.clone(),
        terms: config.site_terms_url.clone(),
        privacy: config.site_privacy_url.clone(),
        contact: config.site_contact_url.clone(),
    }
}

pub(super) fn webhooks(config: &Config) -> router::WebhookConfig {
    router::WebhookConfig {
        endpoints: router::WebhookEndpoint::parse_list(&config.webhooks_endpoints).unwrap_or_default(),
        retry_ms: config.webhooks_retry_ms,
        ..router::WebhookConfig::default()
    }
}

pub fn stripe_settings(config: &Config) -> stripe_client::Settings {
    let list = |text| split_list(text).map(String::from).collect();
    stripe_client::Settings {
        url: config.payments_stripe_url.clone(),
        secrets: stripe_client::Secrets {
            api_key: config.payments_stripe_secret_key.clone(),
            webhook_secrets: list(&config.payments_stripe_webhook_secret),
        },
        public_url: config.auth_url.clone(),
        site: match config.payments_stripe_site.as_str() {
            "" => config.auth_url.clone(),
            site => site.to_owned(),
        },
        currencies: list(&config.payments_stripe_currencies),
        payout_countries: list(&config.payments_stripe_payout_countries),
    }
}

/// The filter with the words that are banned in all chats.
pub(super) fn banned_words(config: &Config) -> Arc<WordFilter> {
    let words = config.chat_banned_words.split(',');
    Arc::new(WordFilter::new(words.filter_map(normalize_word)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rushroom_config::{TomlFile, read};

    #[test]
    fn each_provider_gets_its_endpoints_and_scopes() {
        let settings = "[auth]\ngoogle = 'g1'\ngoogle_secret = 'g2'\nkakao = 'k1'\nkakao_secret = 'k2'\nnaver = 'n1'\nnaver_secret = 'n2'\n\
                        oidc = 'o1'\noidc_secret = 'o2'\noidc_label = 'Ours'\noidc_issuer = 'https://id.example/x'";
        let offered = |settings: &str| -> Vec<String> {
            let config = read(&[&TomlFile::parse("file", settings)]).unwrap();
            let row = |one: ProviderOptions| {
                let endpoints = match one.protocol {
                    LoginProtocol::Oidc { issuer, scope, .. } => format!("{issuer} for {scope}"),
                    LoginProtocol::Naver { login, api } => format!("{login} and {api}"),
                };
                format!(
                    "{}, {}, {}, {}: {endpoints}",
                    one.id, one.label, one.client_id, one.secret.0
                )
            };
            providers(&config).into_iter().map(row).collect()
        };
        let all = [
            "google, Google, g1, g2: https://accounts.google.com for openid profile email",
            "kakao, Kakao, k1, k2: https://kauth.kakao.com for openid profile_nickname",
            "naver, Naver, n1, n2: https://nid.naver.com and https://openapi.naver.com",
            "oidc, Ours, o1, o2: https://id.example/x for openid profile",
        ];
        assert_eq!(offered(settings), all);
        assert!(offered("").is_empty());
    }

    #[test]
    fn the_generic_provider_takes_scopes_and_algorithms() {
        let with = |more: &str| {
            let settings = format!("[auth]\noidc = 'o1'\noidc_issuer = 'https://id.example'\n{more}");
            read(&[&TomlFile::parse("file", &settings)]).ok()
        };
        let config = with("oidc_secret = 's'\noidc_scopes = 'openid name'\noidc_algorithms = 'HS256, ES256'").unwrap();
        assert!(matches!(
            &providers(&config)[0].protocol,
            LoginProtocol::Oidc { scope, algorithms, .. } if scope == "openid name" && algorithms.join(" ") == "HS256 ES256"
        ));
        for invalid in [
            "oidc_scopes = 'name'",
            "oidc_algorithms = 'none'",
            "oidc_algorithms = 'HS256'",
        ] {
            assert!(with(invalid).is_none(), "{invalid}");
        }
    }

    #[tokio::test]
    async fn a_setting_adapts_unless_it_is_set_even_to_its_default() {
        let pinned = async |settings: &str| {
            let config = read(&[&TomlFile::parse("file", settings)]).unwrap();
            let raft_store::Options { raft, clock, queue, .. } = host_options(&config, None, Connector::default());
            let adapts = [
                raft.adapt_stagger,
                raft.adapt_lease,
                clock.adapt_lead,
                clock.adapt_grace,
                clock.sparse_ticks,
                queue.adapt_pipeline,
                queue.adapt_window,
                media_options(&config, None).await.unwrap().adapt_trunk_silence,
            ];
            (0..adapts.len()).filter(|at| !adapts[*at]).collect::<Vec<_>>()
        };
        assert!(pinned(&rushroom_config::default_file()).await.is_empty());
        for (setting, at) in [
            ("raft.election_min_ms = 150", 0),
            ("raft.election_max_ms = 300", 1),
            ("clock.max_lead_ms = 200", 2),
            ("clock.grace_ms = 150", 3),
            ("clock.tick_ms = 100", 4),
            ("proposer.pipeline_depth = 1", 5),
            ("proposer.max_in_flight = 256", 6),
            ("media.trunk_silence_ms = 60", 7),
        ] {
            assert_eq!(pinned(setting).await, [at], "{setting}");
        }
    }

    #[test]
    fn default_send_threads_use_half_the_cores() {
        for (configured, cores, expect) in [
            (0, 1, 1),
            (0, 2, 1),
            (0, 3, 1),
            (0, 8, 4),
            (0, 512, 64),
            (1, 8, 1),
            (5, 2, 5),
        ] {
            assert_eq!(
                media_send_threads(configured, cores, Roles::ALL),
                expect,
                "{configured} of {cores} cores"
            );
        }
        let only_sfu = Roles {
            shard: false,
            edge: false,
            sfu: true,
        };
        assert_eq!(media_send_threads(0, 8, only_sfu), 8);
    }
}
