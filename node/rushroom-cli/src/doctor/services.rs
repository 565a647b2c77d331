//! Sends a real request to each configured service: Redis, the archive, object stores, identity providers, ICE servers and
//! the trace collector. Findings name the setting instead of a URL that may contain a password.

use super::Finding;
use super::machine::nearest_existing;
use anyhow::{Context as _, Result, bail, ensure};
use futures_util::future::{FutureExt as _, LocalBoxFuture, join, join_all};
use object_store::{ObjectStoreExt as _, PutPayload};
use router::LoginProtocol;
use rushroom_app::providers;
use rushroom_config::Config;
use rushroom_storage::{location, media_backup::Collection};
use std::path::Path;
use std::time::Duration;
use tokio::net::{TcpStream, UdpSocket, lookup_host};
use tokio::time::timeout;
use tonic::transport::Uri;

const CHECK: &str = "service";
/// The first connection to a CQL database creates the schema.
const TIMEOUT: Duration = Duration::from_secs(15);
const PROBE: &[u8] = b"rushroom doctor";
const STUN_ATTEMPTS: usize = 3;
/// The header of a STUN Binding request, up to the transaction id (RFC 8489, section 5).
const STUN_BINDING_REQUEST: [u8; 8] = [0, 1, 0, 0, 0x21, 0x12, 0xa4, 0x42];

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let mut probes: Vec<(String, LocalBoxFuture<'_, Result<()>>)> = vec![];
    for (key, url, probe) in [
        ("redis.url", &config.redis_url, redis(&config.redis_url).boxed_local()),
        (
            "archive.url",
            &config.archive_url,
            cql(&config.archive_url).boxed_local(),
        ),
        (
            "items.store",
            &config.items_store,
            store(&config.items_store).boxed_local(),
        ),
        (
            "media.record_to",
            &config.media_record_to,
            store(&config.media_record_to).boxed_local(),
        ),
        (
            "telemetry.otlp",
            &config.telemetry_otlp,
            collector(&config.telemetry_otlp).boxed_local(),
        ),
    ] {
        if !url.is_empty() {
            probes.push((key.to_owned(), probe));
        }
    }
    for url in &config.turn_urls.0 {
        probes.push((format!("turn.urls ({url})"), ice_server(url).boxed_local()));
    }
    let providers = if config.node_roles.edge {
        providers(config)
    } else {
        Vec::new()
    };
    let cannot_sell = config.node_roles.edge && providers.is_empty() && !config.auth_guest_sellers;
    for provider in providers {
        probes.push((
            format!("auth.{}", provider.id),
            identity_provider(provider.protocol).boxed_local(),
        ));
    }
    let others = join_all(probes.into_iter().map(|(name, probe)| judge(name, probe)));
    let (mut findings, backup) = join(others, backup(config)).await;
    findings.extend(backup);
    if cannot_sell {
        let fix = "configure auth.google, auth.kakao, auth.naver or auth.oidc, or set auth.guest_sellers";
        findings.push(Finding::warning(
            "sign-in",
            "no identity provider is configured, so nobody can sell",
            fix,
        ));
    }
    findings
}

async fn judge(name: String, probe: LocalBoxFuture<'_, Result<()>>) -> Finding {
    let why = match timeout(TIMEOUT, probe).await {
        Ok(Ok(())) => return Finding::ok(CHECK, format!("{name} responds")),
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => format!("no response within {TIMEOUT:?}"),
    };
    let fix = "check this setting and its credentials, and that the service is running and reachable from here";
    Finding::failed(CHECK, format!("{name}: {why}"), fix)
}

async fn redis(url: &str) -> Result<()> {
    let redis = router::RedisState::open(url).map_err(anyhow::Error::msg)?;
    redis.probe().await.map_or(Ok(()), |why| Err(anyhow::Error::msg(why)))
}

async fn cql(url: &str) -> Result<()> {
    archive::Archive::cql(url)?.checkpoint(0).await?;
    Ok(())
}

/// Tests a bucket with the backup's own client and key.
async fn backup(config: &Config) -> Vec<Finding> {
    if config.backup_url.is_empty() {
        return Vec::new();
    }
    let (mut collections, mut undeletable) = (vec![Collection::Items], Vec::new());
    collections.extend(config.backup_recordings.then_some(Collection::Recordings));
    let probe = async {
        match config.backup_location()? {
            Some(location) if location.url().starts_with("s3://") => {
                undeletable = location.open().await?.probe(&collections, rand::random()).await?;
                Ok(())
            }
            // Opening a directory would create it, perhaps with another owner than the node.
            _ => store(&config.backup_url).await,
        }
    };
    let mut findings = vec![judge("backup.url".into(), probe.boxed_local()).await];
    if undeletable == ["blocks"] {
        findings.push(Finding::warning(
            "backup",
            "the key may not delete in blocks/, so each snapshot uploads a whole shard",
            "give the key the same permissions in blocks/ as in continuous/",
        ));
    } else if !undeletable.is_empty() {
        let directories = undeletable.join("/, ");
        findings.push(Finding::warning(
            "backup",
            format!("the key may not delete in {directories}/, so backup.retention_s has no effect there"),
            "expire continuous/ with a lifecycle rule, or allow deletes in a bucket with versioning",
        ));
    }
    findings
}

/// Writes, reads, lists and deletes an object.
async fn store(url: &str) -> Result<()> {
    if let Some(dir) = url.strip_prefix("file://") {
        let probe = || {
            let file = tempfile::NamedTempFile::new_in(nearest_existing(Path::new(dir))?)?;
            std::fs::write(&file, PROBE)?;
            std::fs::read(&file)?;
            file.close()
        };
        return probe().with_context(|| format!("cannot write to {dir}"));
    }
    let (store, prefix) = location::open(url)?;
    let directory = prefix.join(format!(".doctor-{:016x}", rand::random::<u64>()));
    let path = directory.clone().join("probe");
    let written = store.put(&path, PutPayload::from_static(PROBE)).await;
    written.context("cannot write (s3:PutObject)")?;
    let read = store.get(&path).await.map(drop);
    let listed = store.list_with_delimiter(Some(&directory)).await;
    store.delete(&path).await.context("cannot delete (s3:DeleteObject)")?;
    read.context("cannot read (s3:GetObject)")?;
    let listed = listed.context("cannot list (s3:ListBucket)")?;
    ensure!(
        !listed.objects.is_empty(),
        "a listing does not show new objects at once"
    );
    Ok(())
}

async fn collector(url: &str) -> Result<()> {
    let uri: Uri = url.parse()?;
    let host = uri.host().context("the URL has no host")?.trim_matches(['[', ']']);
    let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    TcpStream::connect((host, uri.port_u16().unwrap_or(default_port))).await?;
    Ok(())
}

async fn identity_provider(protocol: LoginProtocol) -> Result<()> {
    let client = reqwest::Client::builder()
        .user_agent(router::USER_AGENT)
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    match protocol {
        LoginProtocol::Naver { login, .. } => drop(client.get(login).send().await?),
        LoginProtocol::Oidc { issuer, .. } => {
            let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
            let document: serde_json::Value = client.get(url).send().await?.error_for_status()?.json().await?;
            let named = &document["issuer"];
            ensure!(
                named.as_str() == Some(issuer.as_str()),
                "the provider's issuer is {named}, not \"{issuer}\""
            );
        }
    }
    Ok(())
}

/// The `HOST:PORT` of a STUN or TURN URI (RFC 7064, RFC 7065), and whether it uses TCP.
fn ice_address(url: &str) -> (String, bool) {
    let (scheme, rest) = url.split_once(':').unwrap_or_default();
    let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (is_tls, has_port) = (
        scheme.ends_with('s'),
        authority.contains(':') && !authority.ends_with(']'),
    );
    let address = match (has_port, is_tls) {
        (true, _) => authority.to_owned(),
        (false, true) => format!("{authority}:5349"),
        (false, false) => format!("{authority}:3478"),
    };
    (address, is_tls || query == "transport=tcp")
}

/// Opens a TCP connection, or sends a Binding request over UDP. It does not test `turn.secret`.
async fn ice_server(url: &str) -> Result<()> {
    let (address, is_tcp) = ice_address(url);
    if is_tcp {
        TcpStream::connect(address).await?;
        return Ok(());
    }
    let server = lookup_host(address).await?.next().context("the host has no address")?;
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await?;
    socket.connect(server).await?;
    let (transaction, mut response) = (rand::random::<[u8; 12]>(), [0; 512]);
    for _ in 0..STUN_ATTEMPTS {
        socket
            .send(&[&STUN_BINDING_REQUEST[..], &transaction[..]].concat())
            .await?;
        if let Ok(received) = timeout(Duration::from_secs(1), socket.recv(&mut response)).await
            && response[..received?].get(8..20) == Some(&transaction[..])
        {
            return Ok(());
        }
    }
    bail!("no response to a STUN request")
}

#[cfg(test)]
mod tests {
    use super::ice_address;

    #[test]
    fn ice_urls_get_their_default_port_and_transport() {
        for (url, address, is_tcp) in [
            ("stun:a.example", "a.example:3478", false),
            ("turn:[::1]?transport=tcp", "[::1]:3478", true),
            ("turn:[::1]:80?transport=udp", "[::1]:80", false),
            ("turns:a.example", "a.example:5349", true),
        ] {
            assert_eq!(ice_address(url), (address.to_owned(), is_tcp), "{url}");
        }
    }
}
