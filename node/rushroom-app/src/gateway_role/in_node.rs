//! The gateway of a node with `gateway.enabled`.
//!
//! Without `gateway.cluster_url`, it calls the node's own edge through a plain listener on a free loopback port. The
//! public listener would not do, because its certificate need not name an address that reaches this node.

use super::certificate::rtmps_settings;
use crate::listen::listen;
use anyhow::{Context as _, Result};
use erased::JoinSetExt as _;
use gateway::{Gateway, Settings, SrtSettings, ToolSettings};
use router::Edge;
use rushroom_config::Config;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

/// Empty if the gateway is off.
#[derive(Default)]
pub(crate) struct NodeGateway {
    gateway: Option<Gateway>,
    edge_listener: Option<TcpListener>,
}

impl NodeGateway {
    /// Call it before the node is built, so that a busy port or a missing program fails early.
    pub(crate) async fn start(config: &Config) -> Result<NodeGateway> {
        if !config.gateway_enabled {
            return Ok(NodeGateway::default());
        }
        let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let bind = || listen("the gateway's edge listener", loopback, config.listen_backlog);
        let edge_listener = config.gateway_cluster_url.is_empty().then(bind).transpose()?;
        let cluster_url = match &edge_listener {
            Some(listener) => format!("http://{}", listener.local_addr()?),
            None => config.gateway_cluster_url.trim_end_matches('/').to_owned(),
        };
        // Bounds the CPU that a flood can take from Raft and the edge.
        let threads = Handle::current().metrics().num_workers().div_ceil(4);
        let started = Gateway::start(settings(config, cluster_url)?, threads).await;
        Ok(NodeGateway {
            gateway: Some(started.context("starting the gateway")?),
            edge_listener,
        })
    }

    /// Starts serving the gateway's requests, if they go to this node.
    pub(crate) fn attach_edge(&mut self, edge: Edge, tasks: &mut JoinSet<()>) {
        let Some(listener) = self.edge_listener.take() else {
            return;
        };
        let routes = edge.app(axum::Router::new());
        tasks.spawn_boxed(async move {
            if let Err(error) = edge.serve_routes(listener, None, routes).await {
                tracing::error!(%error, "the gateway's edge listener failed");
            }
        });
    }

    pub(crate) async fn stop(self, grace: Duration) {
        if let Some(gateway) = self.gateway {
            gateway.stop(grace).await;
        }
    }
}

fn settings(config: &Config, cluster_url: String) -> Result<Settings> {
    let rtmps = |address| rtmps_settings(vec![address], &config.gateway_tls_cert, &config.gateway_tls_key);
    let rtmps = config.gateway_rtmps_listen.map(rtmps).transpose();
    let passphrase = &config.gateway_srt_passphrase;
    Ok(Settings {
        cluster_url,
        rtmp: config.gateway_rtmp_listen.into_iter().collect(),
        rtmps: rtmps.context("reading gateway.tls_*")?,
        srt: config.gateway_srt_listen.map(|address| SrtSettings {
            address,
            passphrase: (!passphrase.is_empty()).then(|| passphrase.clone()),
            latency: Duration::from_millis(config.gateway_srt_latency_ms),
        }),
        tools: tool_settings(config),
        max_streams: config.gateway_max_streams as usize,
    })
}

pub fn tool_settings(config: &Config) -> ToolSettings {
    let budget = |count: u32| match count {
        _ if !config.gateway_transcode => Some(0),
        0 => None,
        _ => Some(count as usize),
    };
    ToolSettings {
        ffmpeg: config.gateway_ffmpeg.clone(),
        transcode_cores: budget(config.gateway_transcode_cores),
        transcode_streams: budget(config.gateway_transcode_streams),
        low_layer: config.gateway_low_layer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The config repeats the defaults, so that an edit of the gateway does not recompile every crate of the node.
    #[test]
    fn a_node_has_the_defaults_of_the_gateway_command() {
        let mut config = rushroom_config::read(&[]).unwrap();
        let defaults = settings(&config, String::new()).unwrap();
        assert_eq!(defaults.max_streams, gateway::DEFAULT_MAX_STREAMS);
        assert_eq!(defaults.srt.unwrap().latency, gateway::DEFAULT_SRT_LATENCY);
        assert_eq!(defaults.tools.transcode_cores, None);
        config.gateway_transcode = false;
        assert_eq!(tool_settings(&config).transcode_cores, Some(0));
    }
}
