//! The validation rules of the HTTP and gRPC listeners, their certificates and trace export.

use super::Rule;

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["telemetry.deprecated_metrics"],
        is_valid: |c| !c.telemetry_deprecated_metrics,
        message: "must be false, because the deprecated metric names were removed; CHANGELOG.md lists their replacements",
    },
    Rule {
        keys: &["telemetry.sample_ppm"],
        is_valid: |c| c.telemetry_sample_ppm <= 1_000_000,
        message: "must be at most 1000000",
    },
    Rule {
        keys: &["http.keep_alive_ms"],
        is_valid: |c| (1_000..=86_400_000).contains(&c.http_keep_alive_ms),
        message: "must be between 1000 and 86400000",
    },
    Rule {
        keys: &["http.tls_cert", "http.tls_key"],
        is_valid: |c| c.http_tls_cert.is_empty() == c.http_tls_key.is_empty(),
        message: "must be set together with http.tls_key",
    },
    Rule {
        keys: &["http.metrics_listen", "http.listen", "grpc.listen"],
        is_valid: |c| {
            c.http_metrics_listen
                .is_none_or(|own| own != c.http_listen && own != c.grpc_listen)
        },
        message: "must differ from http.listen and grpc.listen",
    },
    Rule {
        keys: &["grpc.listen", "http.listen"],
        is_valid: |c| c.http_listen != c.grpc_listen || c.http_listen.port() == 0,
        message: "must differ from http.listen",
    },
    Rule {
        keys: &["listen.backlog"],
        is_valid: |c| (1..=1_000_000).contains(&c.listen_backlog),
        message: "must be between 1 and 1000000",
    },
    Rule {
        keys: &["demo.enabled", "http.listen"],
        is_valid: |c| !c.demo_enabled || c.http_listen.ip().is_loopback(),
        message: "lets anyone stop nodes, so http.listen must be a loopback address",
    },
    Rule {
        keys: &["grpc.listen", "tls.cert", "grpc.allow_plaintext"],
        is_valid: |c| c.grpc_allow_plaintext || c.grpc_listen.ip().is_loopback() || !c.tls_cert.is_empty(),
        message: "a non-loopback address requires TLS; set tls.ca, tls.cert and tls.key, or see grpc.allow_plaintext",
    },
    Rule {
        keys: &["tls.cert", "tls.ca", "tls.key"],
        is_valid: |c| c.tls_cert.is_empty() == c.tls_ca.is_empty() && c.tls_cert.is_empty() == c.tls_key.is_empty(),
        message: "set all of tls.ca, tls.cert and tls.key, or none",
    },
    Rule {
        keys: &["tls.reload_interval_ms"],
        is_valid: |c| (100..=3_600_000).contains(&c.tls_reload_interval_ms),
        message: "must be between 100 and 3600000",
    },
    Rule {
        keys: &["grpc.deadline_ms"],
        is_valid: |c| (100..=60_000).contains(&c.grpc_deadline_ms),
        message: "must be between 100 and 60000",
    },
    Rule {
        keys: &["grpc.in_flight"],
        is_valid: |c| c.grpc_in_flight > 0,
        message: "must be at least 1",
    },
];
