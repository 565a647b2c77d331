//! Settings that start a node but are probably mistakes. `config check` prints these warnings, the node logs them at
//! startup, and `admin status` shows them. Settings that cannot work are errors instead (`validate`).

use super::address::{is_loopback, is_wildcard};
use super::{Config, ConfigError, PaymentsProvider, split_list};
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// A random 32-byte secret has about 30 distinct bytes, and practically never fewer than this.
const MIN_DISTINCT_SECRET_BYTES: usize = 16;

/// A key and its warning message.
type Warning = (&'static str, String);

impl Config {
    /// Each warning names its fix, and never contains a secret.
    pub fn warnings(&self) -> Vec<ConfigError> {
        let checks = [security, initial_members, addresses, integrations, scale];
        let found = checks.iter().flat_map(|check| check(self));
        found
            .map(|(key, message)| ConfigError::new(key, self.origin(key), message))
            .collect()
    }

    /// Whether clients on other machines can reach this node, directly or through a proxy.
    fn is_public(&self) -> bool {
        let advertised = self.own_member().map(|row| row.http).unwrap_or_default();
        let mut urls = [&advertised, &self.http_url, &self.auth_url].into_iter();
        !self.http_listen.ip().is_loopback()
            || self.http_proxies != router_core::http::trusted_proxies::Proxies::default()
            || urls.any(|url| !url.is_empty() && !is_loopback(url))
    }
}

fn is_guessable(secret: &str) -> bool {
    let distinct = |bytes: Vec<u8>| BTreeSet::from_iter(bytes).len();
    !secret.is_empty() && hex::decode(secret).is_ok_and(|bytes| distinct(bytes) < MIN_DISTINCT_SECRET_BYTES)
}

fn applicable<const N: usize>(table: [(bool, &'static str, &str); N]) -> Vec<Warning> {
    let applying = table.into_iter().filter(|(applies, ..)| *applies);
    applying.map(|(_, key, message)| (key, message.to_owned())).collect()
}

fn scale(config: &Config) -> Vec<Warning> {
    let message = "is above 256, which makes startup and failover slow; create a new cluster with at most that many";
    applicable([(config.cluster_shards > 256, "cluster.shards", message)])
}

fn security(config: &Config) -> Vec<Warning> {
    applicable([
        (
            is_guessable(&config.cluster_secret),
            "cluster.secret",
            "is easy to guess, so anyone can forge tokens; rotate to the output of `openssl rand -hex 32`",
        ),
        (
            split_list(&config.cluster_secrets_old).any(is_guessable),
            "cluster.secrets_old",
            "contains a secret that is easy to guess, so anyone can forge tokens; remove it",
        ),
        (
            config.payments_provider == PaymentsProvider::Fake && config.is_public(),
            "payments.provider",
            "`fake` marks orders as paid although no money moves, and this node is public; use `direct`",
        ),
        (
            config.payments_provider == PaymentsProvider::Stripe
                && config.stripe_mode() == Some(stripe_client::Mode::Test)
                && config.is_public(),
            "payments.stripe_secret_key",
            "is a test key, so test cards pay for orders, and this node is public; use a live key before real sales",
        ),
        (
            config.payments_provider == PaymentsProvider::PortOne
                && config.portone_mode() == Some(portone_client::Mode::Test)
                && config.is_public(),
            "payments.portone.mode",
            "is test, so test payments pay for orders, and this node is public; send none of its bank files to a bank",
        ),
        (
            config.tls_cert.is_empty() && !config.grpc_listen.ip().is_loopback(),
            "grpc.allow_plaintext",
            "anyone who can reach grpc.listen controls the cluster; set tls.ca, tls.cert and tls.key",
        ),
    ])
}

/// An initial member is known to the cluster by its row of `cluster.initial_members`, whatever its other keys say.
fn initial_members(config: &Config) -> Vec<Warning> {
    let rows = &config.cluster_initial_members.0;
    let Some(row) = rows.iter().find(|row| row.id.0 == config.node_id) else {
        return Vec::new();
    };
    let zone = if config.is_set("node.zone") {
        config.node_zone.as_str()
    } else {
        ""
    };
    let pairs = [
        ("node.zone", zone, "zone", &row.zone),
        // Even the default counts: the media plane uses `node.region`, while its peers use the row.
        ("node.region", config.node_region.as_str(), "region", &row.region),
        ("grpc.advertise", config.grpc_advertise.as_str(), "grpc", &row.grpc),
        ("http.url", config.http_url.as_str(), "http", &row.http),
    ];
    let mut warnings = Vec::new();
    for (key, value, field, used) in pairs {
        if !value.is_empty() && value != used {
            let message = format!(
                "is `{value}`, but the cluster uses `{field}={used}` from this node's row of cluster.initial_members; make them equal"
            );
            warnings.push((key, message));
        }
    }
    if config.node_roles.sfu && rows.len() > 1 && row.trunk.parse::<SocketAddr>().is_err() {
        let message = "this node's row has no `trunk=IP:PORT`, so it relays no video; add one";
        warnings.push(("cluster.initial_members", message.into()));
    }
    warnings
}

fn addresses(config: &Config) -> Vec<Warning> {
    let Some(row) = config.own_member() else {
        return Vec::new();
    };
    let (grpc_key, http_key) = match config.cluster_initial_members.0.is_empty() {
        true => ("grpc.advertise", "http.url"),
        false => ("cluster.initial_members", "cluster.initial_members"),
    };
    let members = config.cluster_initial_members.0.iter().map(|node| node.grpc.as_str());
    let mut peers = members.chain(split_list(&config.cluster_join));
    let has_remote_peer = peers.any(|peer| !is_loopback(peer));
    let grpc = format!(
        "this node advertises the gRPC address {}, which other machines cannot reach; set a routable HOST:PORT",
        row.grpc
    );
    let http = format!(
        "clients are sent to {}, which they cannot reach; set the public URL",
        row.http
    );
    let has_no_public_media = config.media_announce.is_loopback(config.media_ip);
    applicable([
        (
            is_wildcard(&row.grpc) || (is_loopback(&row.grpc) && has_remote_peer),
            grpc_key,
            &grpc,
        ),
        (config.node_roles.edge && is_wildcard(&row.http), http_key, &http),
        (
            config.node_roles.sfu && has_no_public_media && config.media_secondary_ip.is_none() && config.is_public(),
            "media.ip",
            "is a loopback address, so browsers on other machines get no video; set a routable address",
        ),
    ])
}

fn integrations(config: &Config) -> Vec<Warning> {
    const NO_CLIENT_SECRET: &str = "is empty, so sign-in with this provider fails; set the client secret";
    applicable([
        (
            config.node_roles.edge && !config.node_roles.shard && config.items_store.is_empty(),
            "items.store",
            "is empty, so this edge neither accepts nor serves item images and videos; set a store that all nodes share",
        ),
        (
            !config.auth_google.is_empty() && config.auth_google_secret.is_empty(),
            "auth.google_secret",
            NO_CLIENT_SECRET,
        ),
        (
            !config.auth_kakao.is_empty() && config.auth_kakao_admin_key.is_empty(),
            "auth.kakao_admin_key",
            "is empty, so users who erase their account stay connected at Kakao; set the app's admin key",
        ),
        (
            !config.auth_naver.is_empty() && config.auth_naver_secret.is_empty(),
            "auth.naver_secret",
            NO_CLIENT_SECRET,
        ),
        (
            !config.items_url.is_empty() && config.items_store.is_empty(),
            "items.url",
            "needs storage that all nodes share; set items.store",
        ),
    ])
}

#[cfg(test)]
mod tests {
    use crate::{Flags, read};

    const SECRET: &str = "cluster.secret=5bd1e995a1b2c3d4e5f60718293a4b5c6d7e8f90a1b2c3d4e5f60718293a4b5c";
    const ROW: &str = "cluster.initial_members=id=1 zone=z1 region=local grpc=127.0.0.1:1 http=http://127.0.0.1:2";

    #[track_caller]
    fn assert_warns(settings: &[&str], keys: &[&str]) {
        let flags: Vec<String> = settings.iter().map(ToString::to_string).collect();
        let warnings = read(&[&Flags::parse(&flags)]).unwrap().warnings();
        assert_eq!(
            warnings.iter().map(|w| &w.key).collect::<Vec<_>>(),
            keys,
            "{warnings:?}"
        );
    }

    #[test]
    fn guessable_secrets_and_public_fake_payments() {
        assert_warns(&[], &[]);
        assert_warns(
            &[SECRET, "payments.provider=fake", "http.url=http://localhost:8080"],
            &[],
        );
        for weak in ["0".repeat(64), "0123456789abcdef".repeat(4)] {
            assert_warns(&[&format!("cluster.secret={weak}")], &["cluster.secret"]);
            assert_warns(
                &[SECRET, &format!("cluster.secrets_old={weak}")],
                &["cluster.secrets_old"],
            );
        }
        for public in [
            "http.listen=192.0.2.1:80",
            "auth.url=https://a.example",
            "http.proxies=::1",
        ] {
            assert_warns(&[public], &["media.ip"]);
            assert_warns(&[public, "media.ip=192.0.2.1"], &[]);
            assert_warns(
                &[public, "media.ip=192.0.2.1", "payments.provider=fake"],
                &["payments.provider"],
            );
        }
    }

    #[test]
    fn a_stripe_test_key_on_a_public_node() {
        let assert_warns_with = |url, key, keys: &[&str]| {
            let (provider, secret) = ("payments.provider=stripe", "payments.stripe_webhook_secret=whsec_1");
            assert_warns(&[provider, secret, "media.ip=192.0.2.1", url, key], keys);
        };
        let (test, live) = (
            "payments.stripe_secret_key=sk_test_1",
            "payments.stripe_secret_key=sk_live_1",
        );
        assert_warns_with("auth.url=http://localhost", test, &[]);
        assert_warns_with("auth.url=https://a.example", live, &[]);
        assert_warns_with("auth.url=https://a.example", test, &["payments.stripe_secret_key"]);
    }

    #[test]
    fn keys_that_contradict_the_initial_member_row() {
        assert_warns(&[ROW], &[]);
        assert_warns(&[ROW, "node.zone=z1", "grpc.advertise=127.0.0.1:1"], &[]);
        assert_warns(&[ROW, "node.zone=a"], &["node.zone"]);
        assert_warns(&[&ROW.replace("local", "eu")], &["node.region"]);
        let addresses = [ROW, "grpc.advertise=127.0.0.1:3", "http.url=http://127.0.0.1:4"];
        assert_warns(&addresses, &["grpc.advertise", "http.url"]);
        let two = format!("{ROW};id=2 zone=z2 region=local grpc=127.0.0.1:3 http=http://127.0.0.1:4");
        assert_warns(&[SECRET, &two], &["cluster.initial_members"]);
    }

    #[test]
    fn addresses_that_other_machines_cannot_reach() {
        let plaintext = "grpc.allow_plaintext=true";
        for listen in ["grpc.listen=0.0.0.0:1", "grpc.listen=[::]:1"] {
            assert_warns(&[listen, plaintext], &["grpc.allow_plaintext", "grpc.advertise"]);
            assert_warns(
                &[listen, plaintext, "grpc.advertise=a.example:1"],
                &["grpc.allow_plaintext"],
            );
        }
        assert_warns(&["http.listen=0.0.0.0:80", "media.ip=192.0.2.1"], &["http.url"]);
        assert_warns(&[SECRET, "cluster.join=a.example:1"], &["grpc.advertise"]);
        assert_warns(&[SECRET, "cluster.join=127.0.0.2:1"], &[]);
    }

    #[test]
    fn incomplete_integrations() {
        assert_warns(
            &["auth.google=id", "auth.kakao=id", "auth.naver=id"],
            &["auth.google_secret", "auth.kakao_admin_key", "auth.naver_secret"],
        );
        assert_warns(&["items.url=https://cdn.example"], &["items.url"]);
    }
}
