//! Creates the demo's clients: guest users that sign in over the public API and open a WebSocket to a chosen node.

use anyhow::{Context as _, Result};
use client::{Api, ApiOptions, Role, Session, Socket, SocketEvents, SocketOptions};

/// A factory for clients of the demo cluster.
#[derive(Clone)]
pub(super) struct ClientFactory {
    api: Api,
    urls: Vec<String>,
    seed: u64,
}

/// A signed-in guest with a WebSocket.
pub(super) struct Guest {
    /// The user and access token.
    pub(super) session: Session,
    /// The WebSocket connection.
    pub(super) socket: Socket,
    /// Notifications received on the socket.
    pub(super) notices: SocketEvents,
}

impl ClientFactory {
    /// Creates a factory for the nodes at `urls`.
    pub(super) fn new(urls: Vec<String>, seed: u64) -> Result<ClientFactory> {
        let api = Api::new(ApiOptions {
            nodes: urls.clone(),
            seed,
            ..ApiOptions::default()
        })
        .context("creating an API client")?;
        Ok(ClientFactory { api, urls, seed })
    }

    /// The unauthenticated API client.
    pub(super) fn api(&self) -> &Api {
        &self.api
    }

    /// The nodes' base URLs, by node index.
    pub(super) fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Signs in a new guest.
    pub(super) async fn sign_in(&self, name: &str, role: Role) -> Result<Session> {
        self.api
            .guest(name, role)
            .await
            .with_context(|| format!("signing {name} in"))
    }

    /// Signs in a guest bidder and opens its WebSocket, starting with the node at index `place`.
    pub(super) async fn guest(&self, name: &str, node_index: usize, salt: u64) -> Result<Guest> {
        let session = self.sign_in(name, Role::Bidder).await?;
        let (socket, notices) = self.connect(Some(session.token.clone()), node_index, salt);
        Ok(Guest {
            session,
            socket,
            notices,
        })
    }

    /// Opens a WebSocket, which is anonymous if `token` is `None`.
    pub(super) fn connect(&self, token: Option<String>, node_index: usize, salt: u64) -> (Socket, SocketEvents) {
        Socket::open(SocketOptions {
            nodes: self.urls.clone(),
            first: node_index,
            token,
            seed: self.seed ^ salt,
            ..SocketOptions::default()
        })
    }
}
