//! Takes an RTMP client from its TCP connection to its stream. One ticket and one deadline cover every step before
//! that: the TLS and RTMP handshakes, the key check and the response.

use super::ingest::{AdmittedEncoder, ByteStream, EncoderConnection, Ingest};
use super::tls::TlsHandshaker;
use crate::admission::{SETUP_TIMEOUT, SetupTicket};
use crate::metrics::{Protocol, RefusalCause};
use crate::refusal_log::report_refusal;
use crate::rtmp::RtmpConnection;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;

const TOO_MANY_CLIENTS: &str = "too many connections have not shown a key yet";

pub(super) struct RtmpClient {
    pub(super) socket: TcpStream,
    pub(super) peer: SocketAddr,
    pub(super) tls: Option<Arc<TlsHandshaker>>,
}

enum SetupFailure {
    /// The client hung up, as a load balancer's health check does.
    Left,
    Refused(RefusalCause, String),
}

impl From<io::Error> for SetupFailure {
    fn from(error: io::Error) -> SetupFailure {
        match error.kind() {
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => SetupFailure::Left,
            _ => refused(RefusalCause::Protocol, error),
        }
    }
}

fn refused(cause: RefusalCause, reason: impl Display) -> SetupFailure {
    SetupFailure::Refused(cause, reason.to_string())
}

pub(super) async fn serve(ingest: Arc<Ingest>, client: RtmpClient, ticket: SetupTicket) {
    let peer = client.peer;
    let outcome = tokio::select! {
        biased;
        () = ingest.stop.cancelled() => return,
        () = ticket.evicted() => Err(refused(RefusalCause::Limit, TOO_MANY_CLIENTS)),
        () = tokio::time::sleep(SETUP_TIMEOUT) => Err(refused(RefusalCause::Timeout, "timed out")),
        outcome = Box::pin(set_up(&ingest, client)) => outcome,
    };
    drop(ticket);
    match outcome {
        Ok(encoder) => ingest.republish(encoder).await,
        Err(SetupFailure::Refused(cause, reason)) => report_refusal(Protocol::Rtmp, cause, peer, &reason),
        Err(SetupFailure::Left) => {}
    }
}

async fn set_up(ingest: &Ingest, client: RtmpClient) -> Result<AdmittedEncoder, SetupFailure> {
    client.socket.set_nodelay(true)?;
    let socket: Box<dyn ByteStream> = match client.tls {
        Some(tls) => Box::new(tls.accept(client.socket).await?),
        None => Box::new(client.socket),
    };
    let mut connection = Box::new(RtmpConnection::new(socket));
    let urls = connection.accept().await?;
    let stream = match ingest.cluster.authorize(&urls).await {
        Ok(stream) => stream,
        Err(refusal) => {
            connection.refuse(&refusal.to_string()).await;
            return Err(refused(refusal.into(), refusal));
        }
    };
    let claim = match ingest.streams.claim(stream.room(), stream.seller()) {
        Ok(claim) => claim,
        Err(limit) => {
            connection.refuse(&limit.to_string()).await;
            return Err(refused(RefusalCause::Limit, limit));
        }
    };
    connection.admit().await?;
    Ok(AdmittedEncoder {
        peer: client.peer,
        connection: EncoderConnection::Rtmp(connection),
        stream,
        claim,
    })
}
