//! Sets up logging and OpenTelemetry tracing.
//!
//! Logs go to stderr, through `log_queue`. Traces are exported over OTLP if an endpoint is set, and only for our own
//! crates: exporting the spans of the exporter's HTTP/2 client would create a feedback loop. Metrics are declared in
//! each crate's `metrics.rs` and scraped from `/metrics`, never pushed.

use super::log_queue::LogQueue;
use anyhow::{Context as _, Result};
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::WithExportConfig as _;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use rushroom_config::{Config, LogFormat};
use std::sync::Arc;
use tracing::field::Field;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::{EnvFilter, FilterExt as _, LevelFilter, filter_fn};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::{Context, Filter, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer as _, Registry};

/// The crates whose spans are traced.
#[rustfmt::skip]
const TRACED_CRATES: &[&str] = &[
    "client", "raft_store", "sfu",
    "router", "router_accounts", "router_admin", "router_auctions", "router_audit", "router_auth", "router_books",
    "router_core", "router_ephemeral", "router_history", "router_inbox", "router_live", "router_media", "router_orders",
    "router_outbound", "router_shows", "router_site", "router_socket", "router_users", "router_watch",
    "rushroom", "rushroom_admin", "rushroom_app", "rushroom_cli", "rushroom_config", "rushroom_metrics",
    "rushroom_observability", "rushroom_rpc", "rushroom_storage", "rushroom_tasks", "rushroom_tls",
];

/// Owns the trace exporter, which must be flushed at exit.
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
}

/// Installs the global subscriber for logs and traces. Call it once per process.
pub fn start(config: &Config, log: Arc<LogQueue>) -> Result<Telemetry> {
    opentelemetry::global::set_text_map_propagator(TraceContextPropagator::new());
    let traces = if config.telemetry_otlp.is_empty() {
        None
    } else {
        Some(provider(config)?)
    };
    let logs = subscriber(&config.telemetry_log, config.telemetry_format, log, traces.as_ref())?;
    logs.try_init().context("starting telemetry twice")?;
    Ok(Telemetry { traces })
}

/// Builds a subscriber that writes logs, and exports spans if `traces` is given.
fn subscriber(
    filter: &str,
    format: LogFormat,
    log: Arc<LogQueue>,
    traces: Option<&SdkTracerProvider>,
) -> Result<Box<dyn Subscriber + Send + Sync>> {
    let filter = EnvFilter::try_new(filter).context("telemetry.log")?;
    // Without the level hint, every `trace!` in every library would be checked at run time.
    let filter = filter.and(filter_fn(is_logged).with_max_level_hint(LevelFilter::TRACE));
    let filter = filter.and(SkipRaftShutdownErrors);
    let plain = tracing_subscriber::fmt::layer().with_writer(log);
    let logs = match format {
        LogFormat::Text => plain.with_ansi(false).with_filter(filter).boxed(),
        LogFormat::Json => plain.json().flatten_event(true).with_filter(filter).boxed(),
    };
    let logs = Registry::default().with(logs);
    let Some(provider) = traces else {
        // Avoid `with(None)`: an absent layer enables everything that the other layers filter out.
        return Ok(Box::new(logs));
    };
    let ours = filter_fn(|meta| is_traced(meta.target())).with_max_level_hint(LevelFilter::INFO);
    let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("rushroom"));
    Ok(Box::new(logs.with(spans.with_filter(ours.and(LevelFilter::INFO)))))
}

/// Installs logging without tracing, for commands other than `node`.
pub fn init_logging(filter: &str) -> Result<()> {
    init_logging_to(filter, BoxMakeWriter::new(std::io::stderr))
}

/// Like [`init_logging`], for a command that must not block on stderr.
pub fn init_queued_logging(filter: &str, log: Arc<LogQueue>) -> Result<()> {
    init_logging_to(filter, BoxMakeWriter::new(log))
}

fn init_logging_to(filter: &str, writer: BoxMakeWriter) -> Result<()> {
    let filter = EnvFilter::try_new(filter).context("the log filter")?;
    let logs = tracing_subscriber::fmt::layer()
        .with_writer(writer)
        .with_ansi(false)
        .with_target(false);
    Registry::default()
        .with(logs.with_filter(filter))
        .try_init()
        .context("starting telemetry twice")
}

/// Hides spans at INFO and above from the log layer. Otherwise each bid would build four unused spans even without a
/// collector. DEBUG and TRACE spans stay, as context for debug logs. So do the gateway's, which name a stream's room.
fn is_logged(meta: &Metadata<'_>) -> bool {
    !meta.is_span() || *meta.level() > Level::INFO || meta.target().starts_with("gateway::")
}

/// Drops the errors that openraft logs for calls that race with a group's shutdown, which happens on every graceful
/// stop and replica move. If a group stops because of a fault, openraft and `raft-store` log that fault separately.
struct SkipRaftShutdownErrors;

impl Filter<Registry> for SkipRaftShutdownErrors {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, Registry>) -> bool {
        true
    }

    fn callsite_enabled(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::always()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::TRACE)
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, Registry>) -> bool {
        let (meta, mut skip) = (event.metadata(), false);
        if *meta.level() == Level::ERROR && meta.target().starts_with("openraft::") {
            event.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
                skip |= field.name() == "message" && is_shutdown_error(&format!("{value:?}"));
            });
        }
        !skip
    }
}

/// Whether an openraft message reports only that its core task, or a channel to it, is gone.
fn is_shutdown_error(message: &str) -> bool {
    const CLOSED_CHANNEL: [&str; 7] = [
        "notification channel closed while flushing",
        "failed to receive from RaftCore",
        " to RaftCore; when:",
        "to-Raft tx send error",
        "rx recv error",
        "failed to send apply complete event",
        "sm::Worker may have shutdown",
    ];
    message.ends_with("raft stopped") || CLOSED_CHANNEL.iter().any(|text| message.contains(text))
}

fn is_traced(target: &str) -> bool {
    let root = target.split("::").next().unwrap_or(target);
    TRACED_CRATES.contains(&root)
}

fn provider(config: &Config) -> Result<SdkTracerProvider> {
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_tonic()
        .with_endpoint(&config.telemetry_otlp)
        .build()
        .context("telemetry.otlp")?;
    let share = f64::from(config.telemetry_sample_ppm) / 1e6;
    let resource = Resource::builder()
        .with_service_name("rushroom")
        .with_attribute(opentelemetry::KeyValue::new(
            "service.instance.id",
            config.node_id.to_string(),
        ))
        .build();
    Ok(SdkTracerProvider::builder()
        .with_batch_exporter(exporter)
        .with_sampler(Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(share))))
        .with_resource(resource)
        .build())
}

impl Telemetry {
    /// Flushes pending spans. An unreachable collector delays the exit by its timeout, but does not fail it.
    pub fn stop(self) {
        if let Some(Err(error)) = self.traces.map(|traces| traces.shutdown()) {
            tracing::warn!(%error, "cannot flush the last traces to the collector");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Unused spans and the libraries' `trace` events must be disabled, or they cost about a seventh of the CPU time.
    #[test]
    fn without_a_collector_spans_are_disabled_and_logs_are_not() {
        let logs = subscriber("info", LogFormat::Text, Arc::default(), None).unwrap();
        assert_eq!(
            logs.max_level_hint(),
            Some(LevelFilter::INFO),
            "disabled levels would still be evaluated"
        );
        tracing::subscriber::with_default(logs, || {
            assert!(tracing::info_span!("bid").is_disabled());
            assert!(tracing::enabled!(Level::INFO));
            assert!(!tracing::enabled!(target: "h2", Level::TRACE));
        });
    }

    #[test]
    fn openraft_errors_are_logged_unless_a_shutdown_caused_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logs = tracing_subscriber::fmt::layer().with_writer(file.reopen().unwrap());
        let filter = EnvFilter::try_new("info").unwrap().and(SkipRaftShutdownErrors);
        tracing::subscriber::with_default(Registry::default().with(logs.with_filter(filter)), || {
            for cause in ["raft stopped", "disk error"] {
                tracing::error!(target: "openraft::raft", "stream_append: RaftCore stopped: {cause}");
            }
            tracing::error!(target: "raft_store", "ours: raft stopped");
        });
        let logged = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(logged.lines().count(), 2, "{logged}");
        assert!(logged.contains("disk error") && logged.contains("ours"), "{logged}");
    }

    #[test]
    fn only_our_own_crates_are_traced() {
        let table = [
            ("rushroom::grpc", true),
            ("router", true),
            ("h2::codec", false),
            ("router_like", false),
            ("tonic", false),
        ];
        for (target, expect) in table {
            assert_eq!(is_traced(target), expect, "{target}");
        }
    }

    #[test]
    fn every_crate_of_the_edge_and_the_node_is_traced() {
        let manifest = include_str!("../../../Cargo.toml");
        let paths = manifest.lines().filter_map(|line| line.split_once(" = { path"));
        let is_product = |name: &&str| name.starts_with("rushroom-") || name.starts_with("router-");
        let names = paths.map(|(name, _)| name).filter(is_product);
        let names: Vec<&str> = names.filter(|name| *name != "router-testkit").collect();
        assert!(names.len() > 20, "{names:?}");
        for name in names {
            assert!(is_traced(&name.replace('-', "_")), "add {name} to TRACED_CRATES");
        }
    }

    /// Operators' filters select the edge and the node by these prefixes.
    #[test]
    fn a_log_filter_covers_a_family_of_crates() {
        let logs = subscriber(
            "info,router=debug,rushroom=debug",
            LogFormat::Text,
            Arc::default(),
            None,
        )
        .unwrap();
        tracing::subscriber::with_default(logs, || {
            assert!(tracing::enabled!(target: "router_socket::ws", Level::DEBUG));
            assert!(tracing::enabled!(target: "rushroom_rpc::grpc", Level::DEBUG));
            assert!(!tracing::enabled!(target: "raft_store", Level::DEBUG));
        });
    }
}
