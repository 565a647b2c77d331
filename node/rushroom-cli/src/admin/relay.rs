//! The client side of the `Tunnel` service (`rushroom_admin::tunnel`): connections to other nodes through `--node`.

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use proto::cluster::v1::{TunnelRequest, tunnel_client::TunnelClient, tunnel_request::Part};
use rushroom_tls as tls;
use rushroom_tls::Tls;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::{ReaderStream, StreamReader};
use tonic::transport::{Channel, Endpoint};

/// Maximum bytes of data per request message, and the size of the write buffer.
const CHUNK_BYTES: usize = 64 << 10;
/// Covers the relay's own connection attempts and the TLS handshake with the target.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A node that serves tunnels.
#[derive(Clone)]
pub(super) struct Relay {
    /// The address that the operator gave, which is often a forwarded port.
    pub(super) address: String,
    pub(super) channel: Channel,
}

impl Relay {
    /// Connects to `target`. After a disconnect, the channel opens a new tunnel for its next request.
    pub(super) async fn connect(
        &self,
        target: Part,
        tls: Option<&Tls>,
        endpoint: Endpoint,
    ) -> Result<Channel, tonic::transport::Error> {
        let channel = self.channel.clone();
        let open = move || open_tunnel(channel.clone(), target.clone());
        tls::connect_over(tls, &endpoint.connect_timeout(CONNECT_TIMEOUT), open).await
    }
}

async fn open_tunnel(relay: Channel, target: Part) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + Send> {
    let to_io_error = |status: tonic::Status| io::Error::other(status.message().to_owned());
    let (writer, written) = tokio::io::duplex(CHUNK_BYTES);
    // Reading from an in-memory pipe cannot fail.
    let data = ReaderStream::with_capacity(written, CHUNK_BYTES).map(|chunk| Part::Data(chunk.unwrap_or_default()));
    let requests = stream::iter([target])
        .chain(data)
        .map(|part| TunnelRequest { part: Some(part) });
    let replies = TunnelClient::new(relay).open(requests).await.map_err(to_io_error)?;
    let replies = replies.into_inner().map_ok(|reply| reply.data).map_err(to_io_error);
    Ok(tokio::io::join(StreamReader::new(replies), writer))
}
