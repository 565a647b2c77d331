//! Closes a TLS connection before the first of its two certificates expires.
//!
//! Reloaded certificates apply only to new handshakes, and a connection between nodes can last for months. The deadline
//! has random jitter, because certificates that were issued together would otherwise end all of a cluster's connections
//! at once. Both ends enforce it. In-flight calls fail as on any disconnect, and the client reconnects with its current
//! certificates.

use super::TlsError;
use rand::RngExt as _;
use rushroom_storage::wall_clock::unix_time;
use std::io;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;
use tokio::time::Sleep;

/// Maximum jitter: how long before expiry a connection may close.
const MAX_JITTER: Duration = Duration::from_secs(3_600);
/// Caps the timer for certificates with a very long validity.
const MAX_TIMER: Duration = Duration::from_secs(365 * 86_400);

/// The deadline of a connection.
pub(super) struct ConnectionDeadline(Pin<Box<Sleep>>);

impl ConnectionDeadline {
    /// Sets the deadline from both certificates' expiry times, in Unix seconds.
    pub(super) fn new(expiries: [i64; 2]) -> ConnectionDeadline {
        let end = u64::try_from(expiries[0].min(expiries[1])).unwrap_or_default();
        let left = Duration::from_secs(end).saturating_sub(unix_time());
        let jitter = (left / 10).min(MAX_JITTER).mul_f64(rand::rng().random_range(0.0..1.0));
        ConnectionDeadline(Box::pin(tokio::time::sleep((left - jitter).min(MAX_TIMER))))
    }

    /// Fails if the deadline has passed. Otherwise registers the waker to fire at the deadline.
    pub(super) fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self.0.as_mut().poll(cx).is_pending() {
            return Ok(());
        }
        let error = TlsError::new(
            "tls_expired",
            "closing the connection because one of its certificates expires",
        );
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, error))
    }
}
