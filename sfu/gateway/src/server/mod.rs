//! Starts and stops a gateway: its runtime, its listeners and its streams.

mod ingest;
mod listeners;
mod rtmp_setup;
mod runtime;
mod stream_table;
#[cfg(test)]
mod tests;
mod tls;

pub use self::listeners::bind_tcp;

use self::ingest::{Ingest, RelayFn};
use self::runtime::OwnedRuntime;
use self::tls::TlsHandshaker;
use crate::admission::Admission;
use crate::cluster::Cluster;
use crate::settings::{Settings, SrtSettings, StartError, ToolSettings};
use crate::srt::{DEFAULT_LATENCY, SrtListener, SrtOptions};
use crate::tracks::Toolbox;
use crate::{metrics, relay};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::TlsAcceptor;

/// A running gateway. Dropping it cuts its streams off without ending their WHIP sessions.
pub struct Gateway {
    ingest: Arc<Ingest>,
    _runtime: OwnedRuntime,
}

impl Gateway {
    /// Starts listening, on a new runtime with this many threads. The caller's tasks never queue behind an encoder's.
    #[erased::boxed]
    pub async fn start(settings: Settings, threads: usize) -> Result<Gateway, StartError> {
        let runtime = OwnedRuntime::start("gateway", threads)
            .map_err(|error| StartError::Failed(format!("cannot start the gateway's threads: {error}")))?;
        // A socket belongs to the runtime on which it is opened.
        let opening = runtime.handle.spawn(open(settings));
        Ok(Gateway {
            ingest: opening.await.map_err(|error| StartError::Failed(error.to_string()))??,
            _runtime: runtime,
        })
    }

    /// Disconnects the encoders, and waits at most `grace` for their WHIP sessions to end.
    #[erased::boxed]
    pub async fn stop(self, grace: Duration) {
        if tokio::time::timeout(grace, self.ingest.close()).await.is_err() {
            tracing::warn!("the gateway stops before all WHIP sessions have ended; the SFUs will time them out");
        }
        // Otherwise the boxed future would capture only `ingest`, and the runtime would stop before it is polled.
        drop(self);
    }
}

async fn open(settings: Settings) -> Result<Arc<Ingest>, StartError> {
    metrics::initialize(settings.max_streams);
    let toolbox = open_toolbox(&settings.tools).await?;
    for warning in toolbox.warnings() {
        tracing::warn!("{warning}");
    }
    let relay: RelayFn =
        Box::new(move |source, stream, stop| Box::pin(relay::run(source, stream, toolbox.clone(), stop)));
    let ingest = Ingest::new(cluster_client(&settings.cluster_url)?, settings.max_streams, relay);
    listen_on_each(&ingest, &settings.rtmp, None)?;
    if let Some(rtmps) = settings.rtmps {
        listen_on_each(&ingest, &rtmps.addresses, Some(TlsAcceptor::from(rtmps.tls)))?;
    }
    if let Some(srt) = settings.srt {
        listen_for_srt(&ingest, srt).await?;
    }
    Ok(ingest)
}

async fn open_toolbox(tools: &ToolSettings) -> Result<Arc<Toolbox>, StartError> {
    let opened = Toolbox::open(tools.resolve()?).await;
    opened.map_err(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::InvalidInput | ErrorKind::Unsupported => {
            StartError::Invalid(error.to_string())
        }
        _ => StartError::Failed(error.to_string()),
    })
}

fn cluster_client(url: &str) -> Result<Arc<Cluster>, StartError> {
    // An error means that a provider is already installed.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let mut builder = reqwest::Client::builder()
        // A redirect would carry the key in the body to another host.
        .redirect(reqwest::redirect::Policy::none());
    if url.starts_with("http://") {
        // Otherwise the client needs the system's CA certificates.
        builder = builder.tls_certs_only([]);
    }
    if url.starts_with("http://127.0.0.1:") {
        builder = builder.no_proxy();
    }
    let no_client = |error| {
        StartError::Invalid(format!(
            "cannot create a client for {url} ({error}): install ca-certificates"
        ))
    };
    Ok(Cluster::new(url, builder.build().map_err(no_client)?))
}

/// A host name may have further addresses that this machine lacks, such as `::1` while IPv6 is off.
fn listen_on_each(ingest: &Arc<Ingest>, addresses: &[SocketAddr], tls: Option<TlsAcceptor>) -> Result<(), StartError> {
    for (index, &address) in addresses.iter().enumerate() {
        match listen_for_rtmp(ingest, address, tls.clone()) {
            Ok(_) => {}
            Err(error) if index == 0 => return Err(error),
            Err(error) => tracing::warn!("{error}"),
        }
    }
    Ok(())
}

/// Returns the bound address.
fn listen_for_rtmp(
    ingest: &Arc<Ingest>,
    address: SocketAddr,
    tls: Option<TlsAcceptor>,
) -> Result<SocketAddr, StartError> {
    let protocol = if tls.is_some() { "RTMPS" } else { "RTMP" };
    let failed = |error: std::io::Error| StartError::cannot_listen(protocol, address, &error);
    let listener = bind_tcp(address).map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    let tls = tls.map(TlsHandshaker::start).transpose().map_err(failed)?;
    ingest
        .listeners
        .spawn(listeners::accept_rtmp(ingest.clone(), listener, tls));
    tracing::info!("listening for {protocol} on {bound}");
    Ok(bound)
}

async fn listen_for_srt(ingest: &Arc<Ingest>, settings: SrtSettings) -> Result<(), StartError> {
    let address = settings.address;
    let options = SrtOptions {
        address,
        passphrase: settings.passphrase,
        latency: settings.latency,
    };
    match SrtListener::bind(options, ingest.cluster.clone(), ingest.admission.clone()).await {
        Ok(listener) => {
            ingest.listeners.spawn(listeners::accept_srt(ingest.clone(), listener));
            tracing::info!("listening for SRT on {address}");
        }
        Err(error) if error.kind() == ErrorKind::Unsupported => tracing::warn!("SRT is off, because {error}"),
        Err(error) => return Err(StartError::cannot_listen("SRT", address, &error)),
    }
    Ok(())
}

/// Tries the programs and their sandbox as a starting gateway does, and returns the warnings that it would log.
#[erased::boxed]
pub async fn check_tools(tools: ToolSettings) -> Result<Vec<String>, StartError> {
    Ok(open_toolbox(&tools).await?.warnings().to_vec())
}

/// Checks that SRT works on this machine, by opening a listener on a free loopback port.
#[erased::boxed]
pub async fn check_srt() -> Result<(), StartError> {
    let options = SrtOptions {
        address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        passphrase: None,
        latency: DEFAULT_LATENCY,
    };
    // Nothing listens on port 0, so this listener can admit no encoder.
    let bound = SrtListener::bind(options, cluster_client("http://127.0.0.1:0")?, Admission::new()).await;
    let listener = bound.map_err(|error| StartError::Failed(error.to_string()))?;
    listener.close().await;
    Ok(())
}
