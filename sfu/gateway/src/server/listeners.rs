//! The accept loops. They never wait for a client, and outlast errors such as a lack of file descriptors.

use super::ingest::{AdmittedEncoder, EncoderConnection, Ingest};
use super::rtmp_setup::{self, RtmpClient};
use super::tls::TlsHandshaker;
use crate::metrics::{Protocol, RefusalCause};
use crate::refusal_log::report_refusal;
use crate::srt::SrtListener;
use socket2::SockRef;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};

const BACKLOG: u32 = 1_024;
/// After EMFILE the connection stays in the backlog, so accepting again at once would spin.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(500);

/// Opens a TCP listener. On `[::]` it also accepts IPv4, even on a machine without IPv6.
pub fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        let opened = TcpSocket::new_v6();
        if opened.is_err() && address.ip().is_unspecified() {
            return bind_tcp(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())));
        }
        let socket = opened?;
        SockRef::from(&socket).set_only_v6(false)?;
        socket
    };
    // Lets a restarted gateway bind while old connections are in TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Returns `None` if the caller should accept again.
async fn back_off_on_error<T>(protocol: Protocol, accepted: io::Result<T>) -> Option<T> {
    let error = match accepted {
        Ok(connection) => return Some(connection),
        Err(error) => error,
    };
    // A client can cause this error, and must not be able to pause the listener.
    if error.kind() != io::ErrorKind::ConnectionAborted {
        tracing::warn!(protocol = protocol.name(), %error, "failed to accept a connection");
        tokio::time::sleep(ACCEPT_BACKOFF).await;
    }
    None
}

pub(super) async fn accept_rtmp(ingest: Arc<Ingest>, listener: TcpListener, tls: Option<Arc<TlsHandshaker>>) {
    while let Some(accepted) = ingest.stop.run_until_cancelled(listener.accept()).await {
        let Some((socket, peer)) = back_off_on_error(Protocol::Rtmp, accepted).await else {
            continue;
        };
        // A dual-stack socket maps all of IPv4 into one IPv6 /64.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let ticket = ingest.admission.enter(peer.ip());
        let client = RtmpClient {
            socket,
            peer,
            tls: tls.clone(),
        };
        ingest
            .connections
            .spawn(rtmp_setup::serve(ingest.clone(), client, ticket));
        // Lets an evicted client close its socket before the next one is accepted.
        tokio::task::yield_now().await;
    }
}

pub(super) async fn accept_srt(ingest: Arc<Ingest>, mut listener: SrtListener) {
    while let Some(accepted) = ingest.stop.run_until_cancelled(listener.accept()).await {
        let Some(publisher) = back_off_on_error(Protocol::Srt, accepted).await else {
            continue;
        };
        match ingest.streams.claim(publisher.stream.room(), publisher.stream.seller()) {
            Ok(claim) => {
                let encoder = AdmittedEncoder {
                    peer: publisher.peer,
                    connection: EncoderConnection::Srt(Box::new(publisher.connection)),
                    stream: publisher.stream,
                    claim,
                };
                ingest.connections.spawn(ingest.clone().republish(encoder));
            }
            Err(limit) => report_refusal(Protocol::Srt, RefusalCause::Limit, publisher.peer, &limit),
        }
    }
    // Without waiting for the relays, so that a slow cluster cannot leave libsrt's threads running at exit.
    listener.close().await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_lack_of_file_descriptors_pauses_the_listener_and_an_aborted_connection_does_not() {
        const EMFILE: i32 = 24;
        let start = Instant::now();
        let aborted = io::Error::from(io::ErrorKind::ConnectionAborted);
        assert!(back_off_on_error::<u8>(Protocol::Rtmp, Err(aborted)).await.is_none());
        assert_eq!(start.elapsed(), Duration::ZERO);
        let exhausted = io::Error::from_raw_os_error(EMFILE);
        assert!(back_off_on_error::<u8>(Protocol::Rtmp, Err(exhausted)).await.is_none());
        assert!(start.elapsed() >= ACCEPT_BACKOFF);
    }
}
