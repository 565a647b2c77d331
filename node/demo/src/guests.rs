//! Creates the demo's clients: guest users that sign in over the public API and open a WebSocket to a chosen node.

use anyhow::{Context as _, Result};
use client::bots::Watcher;
use client::{Api, ApiOptions, Role, Session, Socket, SocketEvents, SocketOptions};
use tokio_util::sync::CancellationToken;

/// A factory for clients of the demo cluster.
#[derive(Clone)]
pub(crate) struct ClientFactory {
    api: Api,
    urls: Vec<String>,
    seed: u64,
}

/// A signed-in guest with a WebSocket.
pub(crate) struct Guest {
    /// The user and access token.
    pub(crate) session: Session,
    /// The WebSocket connection.
    pub(crate) socket: Socket,
    /// Notifications received on the socket.
    pub(crate) notices: SocketEvents,
}

impl ClientFactory {
    /// Creates a factory for the nodes at `urls`.
    pub(crate) fn new(urls: Vec<String>, seed: u64) -> Result<ClientFactory> {
        let api = Api::new(ApiOptions {
            nodes: urls.clone(),
            seed,
            ..ApiOptions::default()
        })
        .context("creating an API client")?;
        Ok(ClientFactory { api, urls, seed })
    }

    /// The unauthenticated API client.
    pub(crate) fn api(&self) -> &Api {
        &self.api
    }

    /// The nodes' base URLs, by node index.
    pub(crate) fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Signs in a new guest.
    pub(crate) async fn sign_in(&self, name: &str, role: Role) -> Result<Session> {
        self.api
            .guest(name, role)
            .await
            .with_context(|| format!("signing {name} in"))
    }

    /// Signs in a guest bidder and opens its WebSocket, starting with the node at `node_index`.
    pub(crate) async fn guest(&self, name: &str, node_index: usize, salt: u64) -> Result<Guest> {
        let session = self.sign_in(name, Role::Bidder).await?;
        let (socket, notices) = self.connect(Some(session.token.clone()), node_index, salt);
        Ok(Guest {
            session,
            socket,
            notices,
        })
    }

    /// Waits until an auction closes or `stop` is cancelled.
    pub(crate) async fn wait_for_close(&self, auction: &str, stop: &CancellationToken) {
        let (socket, events) = self.connect(None, 0, 0);
        let watched = Watcher::new(socket, events, auction.to_owned()).run(stop.clone()).await;
        tracing::info!(auction, events = watched.events, "a demo auction closed");
    }

    /// Opens a WebSocket, which is anonymous if `token` is `None`.
    pub(crate) fn connect(&self, token: Option<String>, node_index: usize, salt: u64) -> (Socket, SocketEvents) {
        Socket::open(SocketOptions {
            nodes: self.urls.clone(),
            first: node_index,
            token,
            seed: self.seed ^ salt,
            ..SocketOptions::default()
        })
    }
}
