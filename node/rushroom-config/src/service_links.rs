//! Recognizes the variables that Kubernetes injects for each Service, and Docker for each link.
//!
//! They start with the service's name, so those of `rushroom-redis` look like settings. The service `rushroom-media-udp`
//! even sets the real `RUSHROOM_MEDIA_UDP_PORT`, and only its value tells it apart.

use std::collections::BTreeMap;
use std::net::SocketAddr;

/// Whether the variable `name` in `environment` describes a linked service.
pub fn is_service_link(name: &str, environment: &BTreeMap<String, String>) -> bool {
    let value = |name: &str| environment.get(name).map_or("", String::as_str);
    let is_docker_alias = |alias: &str| is_link_path(value(&format!("{alias}_NAME")), alias);
    let words: Vec<&str> = name.split('_').collect();
    (1..words.len()).any(|start| match words[start..] {
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] => true,
        ["PORT", number, "TCP" | "UDP" | "SCTP", ..] => number.parse::<u16>().is_ok(),
        ["PORT"] => is_endpoint(value(name)),
        ["NAME"] | ["ENV", _, ..] => is_docker_alias(&words[..start].join("_")),
        _ => false,
    })
}

/// Matches `tcp://10.0.0.1:6379`.
fn is_endpoint(value: &str) -> bool {
    let (protocol, address) = value.split_once("://").unwrap_or_default();
    matches!(protocol, "tcp" | "udp" | "sctp") && address.parse::<SocketAddr>().is_ok()
}

/// Matches `/container/rushroom-redis` for the alias `RUSHROOM_REDIS`.
fn is_link_path(value: &str, alias: &str) -> bool {
    let link = value.strip_prefix('/').and_then(|path| path.split_once('/'));
    link.is_some_and(|(_, name)| name.replace('-', "_").eq_ignore_ascii_case(alias))
}
