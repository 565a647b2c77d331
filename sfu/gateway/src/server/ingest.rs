//! The state that all listeners share, and the life of an authorized encoder's connection.

use super::stream_table::{EncoderActivity, StreamClaim, StreamTable};
use crate::admission::Admission;
use crate::cluster::{Cluster, StreamClient};
use crate::rtmp::RtmpConnection;
use crate::source::{SourceEvent, TagSource};
use crate::srt::SrtConnection;
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

/// A TCP connection, with or without TLS.
pub(super) trait ByteStream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> ByteStream for T {}

/// One type for all protocols, so that the relay is compiled once.
pub(super) enum EncoderConnection {
    Rtmp(Box<RtmpConnection<Box<dyn ByteStream>>>),
    Srt(Box<SrtConnection>),
}

/// The connection of the encoder that holds a room.
pub(super) struct ClaimedSource {
    connection: EncoderConnection,
    activity: Arc<Mutex<EncoderActivity>>,
}

impl TagSource for ClaimedSource {
    async fn receive(&mut self) -> io::Result<SourceEvent> {
        let event = match &mut self.connection {
            EncoderConnection::Rtmp(connection) => connection.receive().await,
            EncoderConnection::Srt(connection) => connection.receive().await,
        }?;
        self.activity.lock().received_at = Some(Instant::now());
        Ok(event)
    }

    fn transport_delay(&self) -> Duration {
        match &self.connection {
            EncoderConnection::Rtmp(connection) => connection.transport_delay(),
            EncoderConnection::Srt(connection) => connection.transport_delay(),
        }
    }

    fn has_rival(&self) -> bool {
        self.activity.lock().has_rival()
    }
}

type RelayFuture = Pin<Box<dyn Future<Output = ()> + Send>>;
/// Republishes a stream until it ends or the token is cancelled.
pub(super) type RelayFn = Box<dyn Fn(ClaimedSource, StreamClient, CancellationToken) -> RelayFuture + Send + Sync>;

/// An encoder with a valid key and a place among the streams.
pub(super) struct AdmittedEncoder {
    pub(super) peer: SocketAddr,
    pub(super) connection: EncoderConnection,
    pub(super) stream: StreamClient,
    pub(super) claim: StreamClaim,
}

pub(super) struct Ingest {
    pub(super) cluster: Arc<Cluster>,
    pub(super) admission: Arc<Admission>,
    pub(super) streams: Arc<StreamTable>,
    pub(super) stop: CancellationToken,
    pub(super) listeners: TaskTracker,
    /// A task for each connection. All that it holds is released on drop, so a panic ends only its own stream.
    pub(super) connections: TaskTracker,
    relay: RelayFn,
}

impl Ingest {
    pub(super) fn new(cluster: Arc<Cluster>, max_streams: usize, relay: RelayFn) -> Arc<Ingest> {
        let stop = CancellationToken::new();
        Arc::new(Ingest {
            cluster,
            admission: Admission::new(),
            streams: StreamTable::new(max_streams, stop.clone()),
            stop,
            listeners: TaskTracker::new(),
            connections: TaskTracker::new(),
            relay,
        })
    }

    pub(super) async fn republish(self: Arc<Self>, encoder: AdmittedEncoder) {
        // At this level, the span names the room under every log filter.
        let span = tracing::error_span!("republish", room = %encoder.stream.room());
        let peer = encoder.peer;
        span.in_scope(|| tracing::info!("an encoder connected from {peer}"));
        let claim = encoder.claim;
        let Some(_turn) = claim.wait_for_turn().await else {
            return;
        };
        let source = ClaimedSource {
            connection: encoder.connection,
            activity: claim.activity.clone(),
        };
        let relay = (self.relay)(source, encoder.stream, claim.stop.clone());
        relay.instrument(span).await;
    }

    /// Returns once the listeners are closed and every relay has ended.
    pub(super) async fn close(&self) {
        self.stop.cancel();
        self.listeners.close();
        self.connections.close();
        self.listeners.wait().await;
        self.connections.wait().await;
    }
}
