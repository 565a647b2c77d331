//! The task that serves handshakes on the public port, and hands authorized callers to the server.

use super::attempts::{AttemptId, AttemptTable, HandshakeAction};
use super::authorizer::{Authorizer, SetupError, SrtPublisher, canonical};
use super::bridge::HeldHandshake;
use super::connection::ConnectionFactory;
use super::packet::{Handshake, MAX_DATAGRAM_BYTES};
use super::port::{CallerPath, HandshakeSocket, PublicPort};
use super::receiver::{ReceiverProcess, ReceiverSettings};
use crate::admission::Admission;
use crate::cluster::Cluster;
use crate::metrics::Protocol;
use crate::refusal_log::report_refusal;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

/// Leaves time for several retransmissions on a mobile link with a round trip of 150 ms.
pub(crate) const DEFAULT_LATENCY: Duration = Duration::from_millis(800);
const BACKLOG: usize = 64;

#[derive(Clone)]
pub(crate) struct SrtOptions {
    /// `[::]` is dual-stack, or IPv4 on a host without IPv6.
    pub(crate) address: SocketAddr,
    pub(crate) passphrase: Option<String>,
    /// A caller may request more.
    pub(crate) latency: Duration,
}

pub(crate) struct SrtListener {
    #[cfg(test)]
    pub(super) address: SocketAddr,
    publishers: mpsc::Receiver<SrtPublisher>,
    stop: DropGuard,
    tracker: TaskTracker,
}

impl SrtListener {
    /// Fails with `ErrorKind::Unsupported` if libsrt is not installed, or cannot be confined.
    pub(crate) async fn bind(
        options: SrtOptions,
        cluster: Arc<Cluster>,
        admission: Arc<Admission>,
    ) -> io::Result<Self> {
        erased::spawn_blocking(ReceiverProcess::probe).await??;
        let stop = CancellationToken::new();
        let tracker = TaskTracker::new();
        let factory = ConnectionFactory {
            settings: ReceiverSettings {
                passphrase: options.passphrase,
                latency: options.latency,
            },
            stop: stop.clone(),
            tracker: tracker.clone(),
        };
        let port = PublicPort::bind(options.address)?;
        #[cfg(test)]
        let address = port.address;
        let (sender, publishers) = mpsc::channel(BACKLOG);
        let server = HandshakeServer {
            socket: port.handshake_socket()?,
            table: AttemptTable::new(Instant::now()),
            admission,
            authorizer: Arc::new(Authorizer::new(cluster, port, factory)),
            attempts: JoinSet::new(),
            tracker: tracker.clone(),
            publishers: sender,
        };
        let listener = Self {
            #[cfg(test)]
            address,
            publishers,
            stop: stop.clone().drop_guard(),
            tracker,
        };
        listener.tracker.spawn(stop.run_until_cancelled_owned(server.run()));
        Ok(listener)
    }

    /// Cancel-safe. Refused callers are logged and counted, and never returned.
    pub(crate) async fn accept(&mut self) -> io::Result<SrtPublisher> {
        self.publishers
            .recv()
            .await
            .ok_or_else(|| io::Error::other("the SRT listener has stopped"))
    }

    /// Also closes every connection, and waits until their receivers have ended.
    pub(crate) async fn close(self) {
        drop(self.stop);
        self.tracker.close();
        self.tracker.wait().await;
    }
}

struct FinishedAttempt {
    id: AttemptId,
    path: CallerPath,
    conclusion: Handshake,
    result: Result<SrtPublisher, SetupError>,
}

struct HandshakeServer {
    socket: HandshakeSocket,
    table: AttemptTable,
    admission: Arc<Admission>,
    authorizer: Arc<Authorizer>,
    attempts: JoinSet<FinishedAttempt>,
    tracker: TaskTracker,
    publishers: mpsc::Sender<SrtPublisher>,
}

impl HandshakeServer {
    async fn run(mut self) {
        let mut buffer = [0; MAX_DATAGRAM_BYTES];
        loop {
            tokio::select! {
                biased;
                Some(Ok(attempt)) = self.attempts.join_next() => self.finish(attempt),
                received = self.socket.receive(&mut buffer) => {
                    if let Ok((length, path)) = received
                        && let Some(handshake) = Handshake::parse(&buffer[..length])
                    {
                        self.on_handshake(path, handshake);
                    }
                }
            }
        }
    }

    fn on_handshake(&mut self, path: CallerPath, handshake: Handshake) {
        match self.table.on_handshake(path.peer, &handshake, Instant::now()) {
            HandshakeAction::Ignore => {}
            HandshakeAction::Respond(response) => self.socket.send(path, response.bytes()),
            HandshakeAction::Authorize(id) => self.start(id, path, handshake),
        }
    }

    fn start(&mut self, id: AttemptId, path: CallerPath, conclusion: Handshake) {
        let ticket = self.admission.enter(id.peer.ip().to_canonical());
        let held = HeldHandshake {
            path,
            conclusion: conclusion.clone(),
            received_at: Instant::now(),
        };
        // In a task of its own, so that even a panic yields a verdict.
        let setup = AbortOnDropHandle::new(self.tracker.spawn(Arc::clone(&self.authorizer).admit(held, ticket)));
        self.attempts.spawn(async move {
            let result = setup.await.unwrap_or_else(|panic| Err(SetupError::Open(panic.into())));
            FinishedAttempt {
                id,
                path,
                conclusion,
                result,
            }
        });
    }

    fn finish(&mut self, attempt: FinishedAttempt) {
        let enqueue = |publisher| self.publishers.try_send(publisher).map_err(|_| SetupError::Limit);
        let rejection = attempt.result.and_then(enqueue).err().map(|error| {
            report_refusal(Protocol::Srt, error.cause(), canonical(attempt.id.peer), &error);
            error.code()
        });
        self.table.finish(attempt.id, rejection, Instant::now());
        if let Some(code) = rejection {
            self.socket
                .send(attempt.path, attempt.conclusion.rejection(code).bytes());
        }
    }
}
