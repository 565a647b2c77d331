//! Takes one held handshake through the passphrase check and the key check to a connection.

use super::bridge::{Bridge, HeldHandshake};
use super::connection::{ConnectionFactory, SrtConnection};
use super::packet::RejectCode;
use super::passphrase::unwraps_keys;
use super::port::PublicPort;
use crate::admission::{SETUP_TIMEOUT, SetupTicket};
use crate::cluster::{Cluster, Refusal, StreamClient};
use crate::metrics::RefusalCause;
use crate::rate_limit::SellerLimiter;
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Each connection starts a process before the limits on streams apply.
const CONNECTION_INTERVAL: Duration = Duration::from_millis(500);
const CONNECTION_BURST: u32 = 16;

/// An authorized caller.
pub(crate) struct SrtPublisher {
    pub(crate) peer: SocketAddr,
    pub(crate) stream: StreamClient,
    pub(crate) connection: SrtConnection,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum SetupError {
    #[error("too many connection attempts")]
    Limit,
    #[error("timed out")]
    Timeout,
    #[error("the handshake is malformed, or older than SRT 1.3")]
    Malformed,
    #[error("the encoder has no SRT passphrase, but the gateway requires one")]
    MissingPassphrase,
    #[error("the encoder has an SRT passphrase, but the gateway has none")]
    UnexpectedPassphrase,
    #[error("the SRT passphrase is wrong")]
    WrongPassphrase,
    #[error(transparent)]
    Key(#[from] Refusal),
    #[error("cannot open the connection: {0}")]
    Open(#[from] io::Error),
}

impl SetupError {
    pub(super) fn cause(&self) -> RefusalCause {
        match self {
            Self::Timeout => RefusalCause::Timeout,
            Self::Malformed => RefusalCause::Protocol,
            Self::Open(error) if error.kind() == io::ErrorKind::InvalidData => RefusalCause::Protocol,
            Self::Limit | Self::Open(_) => RefusalCause::Limit,
            Self::MissingPassphrase | Self::UnexpectedPassphrase | Self::WrongPassphrase => RefusalCause::Key,
            Self::Key(refusal) => RefusalCause::from(*refusal),
        }
    }

    pub(super) fn code(&self) -> RejectCode {
        match self {
            Self::Limit => RejectCode::Overload,
            Self::Malformed => RejectCode::Rogue,
            Self::MissingPassphrase | Self::UnexpectedPassphrase => RejectCode::Unsecure,
            Self::WrongPassphrase => RejectCode::BadSecret,
            Self::Key(Refusal::MalformedName) => RejectCode::BadRequest,
            Self::Key(_) | Self::Timeout => match self.cause() {
                RefusalCause::Key => RejectCode::Unauthorized,
                RefusalCause::Limit => RejectCode::Overload,
                _ => RejectCode::Down,
            },
            Self::Open(_) => RejectCode::Resource,
        }
    }
}

pub(super) struct Authorizer {
    cluster: Arc<Cluster>,
    port: PublicPort,
    factory: ConnectionFactory,
    /// Strangers get one thread for PBKDF2.
    derivation_lock: Arc<tokio::sync::Mutex<()>>,
    limiter: Mutex<SellerLimiter>,
}

impl Authorizer {
    pub(super) fn new(cluster: Arc<Cluster>, port: PublicPort, factory: ConnectionFactory) -> Self {
        Self {
            cluster,
            port,
            factory,
            derivation_lock: Arc::default(),
            limiter: Mutex::new(SellerLimiter::new(CONNECTION_BURST, CONNECTION_INTERVAL)),
        }
    }

    pub(super) async fn admit(
        self: Arc<Self>,
        held: HeldHandshake,
        ticket: SetupTicket,
    ) -> Result<SrtPublisher, SetupError> {
        tokio::select! {
            result = self.check_and_open(held) => result,
            () = ticket.evicted() => Err(SetupError::Limit),
            () = tokio::time::sleep(SETUP_TIMEOUT) => Err(SetupError::Timeout),
        }
    }

    async fn check_and_open(&self, held: HeldHandshake) -> Result<SrtPublisher, SetupError> {
        let credentials = held.conclusion.credentials().ok_or(SetupError::Malformed)?;
        self.check_passphrase(credentials.key_material).await?;
        let stream = self
            .cluster
            .authorize(stream_url(&credentials.stream_id).as_slice())
            .await?;
        if !self.limiter.lock().admit(stream.seller(), Instant::now()) {
            return Err(SetupError::Limit);
        }
        let peer = canonical(held.path.peer);
        let bridge = Bridge::new(self.port.connect(held.path)?, held)?;
        let connection = self.factory.open(bridge).await?;
        Ok(SrtPublisher {
            peer,
            stream,
            connection,
        })
    }

    async fn check_passphrase(&self, key_material: Option<Vec<u8>>) -> Result<(), SetupError> {
        match (self.factory.settings.passphrase.clone(), key_material) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err(SetupError::UnexpectedPassphrase),
            (Some(_), None) => Err(SetupError::MissingPassphrase),
            (Some(passphrase), Some(key_material)) => {
                let guard = Arc::clone(&self.derivation_lock).lock_owned().await;
                let check = erased::spawn_blocking(move || {
                    let _guard = guard;
                    unwraps_keys(&passphrase, &key_material)
                });
                let is_correct = check.await.map_err(io::Error::from)?;
                is_correct.then_some(()).ok_or(SetupError::WrongPassphrase)
            }
        }
    }
}

/// A dual-stack socket reports IPv4 peers as `::ffff:a.b.c.d`.
pub(super) fn canonical(peer: SocketAddr) -> SocketAddr {
    SocketAddr::new(peer.ip().to_canonical(), peer.port())
}

/// The text in which to find the key. `None` if the caller asks to receive. Some encoders leave the ID percent-encoded.
pub(super) fn stream_url(stream_id: &str) -> Option<String> {
    let decoded = percent_encoding::percent_decode_str(stream_id).decode_utf8_lossy();
    let is_receiver = decoded.starts_with("read:") || decoded.contains("m=request");
    (!is_receiver).then(|| decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reject_code_follows_the_clusters_status() {
        let codes = [403, 429, 502].map(|status| SetupError::Key(Refusal::Status(status)).code());
        assert_eq!(
            codes,
            [RejectCode::Unauthorized, RejectCode::Overload, RejectCode::Down]
        );
    }

    #[test]
    fn only_a_publishers_id_names_a_stream() {
        assert_eq!(stream_url("rr1.a.k").as_deref(), Some("rr1.a.k"));
        assert_eq!(stream_url("%23!::r=a,m=publish").as_deref(), Some("#!::r=a,m=publish"));
        assert_eq!(stream_url("read:rr1.a.k"), None);
        assert_eq!(stream_url("#!::r=a,m=request"), None);
    }
}
