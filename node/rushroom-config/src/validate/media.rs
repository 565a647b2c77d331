//! The validation rules of the media plane and TURN.

use super::Rule;
use crate::address::server_url;
use rushroom_storage::location;

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["media.audio_wait_ms"],
        is_valid: |c| c.media_audio_wait_ms <= 100,
        message: "must be at most 100",
    },
    Rule {
        keys: &["media.send_threads"],
        is_valid: |c| c.media_send_threads <= 64,
        message: "must be at most 64",
    },
    Rule {
        keys: &["media.trunk_silence_ms"],
        is_valid: |c| (40..=1_000).contains(&c.media_trunk_silence_ms),
        message: "must be between 40 and 1000: above the 20 ms between keepalives, and below the 2 s lease",
    },
    Rule {
        keys: &["media.hls_base_url"],
        is_valid: |c| {
            c.media_hls_base_url.is_empty() || server_url(&c.media_hls_base_url, &["http", "https"]).is_some()
        },
        message: "must be a base URL without a path, such as https://video.example.com",
    },
    Rule {
        keys: &["media.hls_base_url", "auth.url"],
        is_valid: |c| !c.media_hls_base_url.starts_with("http://") || !c.auth_url.starts_with("https://"),
        message: "must use https when auth.url does, or browsers block the video as mixed content",
    },
    Rule {
        keys: &["media.hls_part_ms"],
        is_valid: |c| (200..=2_000).contains(&c.media_hls_part_ms),
        message: "must be between 200 and 2000",
    },
    Rule {
        keys: &["media.hls_max_streams"],
        is_valid: |c| c.media_hls_max_streams > 0,
        message: "must be at least 1, or spectators who overflow to HLS get no video",
    },
    Rule {
        keys: &["media.webrtc_reserve_percent"],
        is_valid: |c| c.media_webrtc_reserve_percent <= 100,
        message: "must be at most 100",
    },
    Rule {
        keys: &["media.rtmp_url"],
        is_valid: |c| c.media_rtmp_url.is_empty() || server_url(&c.media_rtmp_url, &["rtmp", "rtmps"]).is_some(),
        message: "must be rtmp://HOST[:PORT] or rtmps://HOST[:PORT], without a path",
    },
    Rule {
        keys: &["media.srt_url"],
        is_valid: |c| {
            c.media_srt_url.is_empty() || server_url(&c.media_srt_url, &["srt"]).is_some_and(|url| url.port().is_some())
        },
        message: "must be srt://HOST:PORT, without a path or a query",
    },
    Rule {
        keys: &["media.record_to"],
        is_valid: |c| c.media_record_to.is_empty() || location::validate_url(&c.media_record_to).is_ok(),
        message: "must be s3://BUCKET/PREFIX or file:///DIRECTORY",
    },
    Rule {
        keys: &["media.ip", "media.announce"],
        is_valid: |c| !c.media_ip.is_unspecified() || !c.media_announce.is_empty(),
        message: "is a wildcard address; set media.announce to the address that browsers should connect to",
    },
    Rule {
        keys: &["media.secondary_ip", "media.ip"],
        is_valid: |c| {
            c.media_secondary_ip
                .is_none_or(|ip| ip.is_ipv4() != c.media_ip.is_ipv4())
        },
        message: "must be in a different IP family than media.ip",
    },
    Rule {
        keys: &["media.secondary_ip"],
        is_valid: |c| c.media_secondary_ip.is_none_or(|ip| !ip.is_unspecified()),
        message: "must not be a wildcard address, because it is advertised to browsers",
    },
    Rule {
        keys: &["media.announce"],
        is_valid: |c| !c.media_announce.has_wildcard(),
        message: "must not be a wildcard address, because it is advertised to browsers",
    },
    Rule {
        keys: &["media.publisher_port"],
        is_valid: |c| c.media_publisher_port <= 65_472,
        message: "must be at most 65472, because it starts a range of 64 ports",
    },
    Rule {
        keys: &["limits.publishers", "media.publisher_port"],
        is_valid: |c| u64::from(c.media_publisher_port) + u64::from(c.limits_publishers) <= 65_536,
        message: "needs one UDP port for each publisher, and the range from media.publisher_port would pass 65535",
    },
    Rule {
        keys: &["turn.secret", "turn.urls"],
        is_valid: |c| c.turn_urls.has_turn_server() != c.turn_secret.is_empty(),
        message: "must be set if and only if turn.urls has a turn: or turns: URL",
    },
    Rule {
        keys: &["turn.ttl_s"],
        is_valid: |c| (60..=604_800).contains(&c.turn_ttl_s),
        message: "must be between 60 and 604800",
    },
    Rule {
        keys: &["media.record_to", "media.record", "node.roles"],
        is_valid: |c| c.node_roles.shard || !c.node_roles.sfu || !c.media_record || !c.media_record_to.is_empty(),
        message: "must be set on a stateless node that records, or the recordings would be lost with the node",
    },
];
