//! Certificate and handshake errors, each with a stable code for operators.
//!
//! | code | meaning | remedy |
//! |---|---|---|
//! | `tls_file` | a file is unreadable or has the wrong content | check `tls.*` |
//! | `tls_key_mismatch` | the key does not match the certificate | use files that were issued together |
//! | `tls_expired` | the certificate has expired | issue a new one |
//! | `tls_not_yet_valid` | its validity has not begun | check the clocks of both machines |
//! | `tls_unknown_ca` | not signed by the cluster's CA | check whether another cluster issued it |
//! | `tls_wrong_name` | valid, but for another node | check the address, and for swapped files |
//! | `tls_nobody` | valid, but names no single node or person | issue it with `rushroom node cert` |
//! | `tls_no_certificate` | the client presented no certificate | configure one |
//! | `tls_plain` | the peer does not use TLS | set `tls.*` on both ends |
//! | `tls_bad_certificate` | malformed, bad signature or wrong key usage | issue a new one |
//! | `tls_handshake` | any other failure | see the message |

use rustls::{AlertDescription, CertificateError, Error};

/// All error codes.
pub(crate) const CODES: [&str; 11] = [
    "tls_file",
    "tls_key_mismatch",
    "tls_expired",
    "tls_not_yet_valid",
    "tls_unknown_ca",
    "tls_wrong_name",
    "tls_nobody",
    "tls_no_certificate",
    "tls_plain",
    "tls_bad_certificate",
    "tls_handshake",
];

/// A TLS error: a rejected certificate or a failed handshake.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("[{code}] {message}")]
pub struct TlsError {
    pub code: &'static str,
    pub message: String,
}

impl TlsError {
    pub fn new(code: &'static str, message: impl Into<String>) -> TlsError {
        TlsError {
            code,
            message: message.into(),
        }
    }
}

fn certificate_error_code(error: &CertificateError) -> &'static str {
    match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "tls_expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => "tls_not_yet_valid",
        CertificateError::UnknownIssuer => "tls_unknown_ca",
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => "tls_wrong_name",
        _ => "tls_bad_certificate",
    }
}

/// The error code for a TLS alert from the peer.
fn alert_code(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::CertificateExpired => "tls_expired",
        AlertDescription::UnknownCA => "tls_unknown_ca",
        AlertDescription::CertificateRequired | AlertDescription::NoCertificate => "tls_no_certificate",
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::CertificateRevoked
        | AlertDescription::DecryptError => "tls_bad_certificate",
        _ => "tls_handshake",
    }
}

impl From<&Error> for TlsError {
    fn from(error: &Error) -> TlsError {
        let code = match error {
            Error::InvalidCertificate(error) => certificate_error_code(error),
            Error::NoCertificatesPresented => "tls_no_certificate",
            Error::AlertReceived(alert) => alert_code(*alert),
            Error::InvalidMessage(_) => "tls_plain",
            _ => "tls_handshake",
        };
        TlsError::new(code, error.to_string())
    }
}

/// Extracts the TLS error from an I/O error, if it wraps one.
pub(super) fn from_io(error: &std::io::Error) -> Option<TlsError> {
    let inner = error.get_ref()?;
    if let Some(tls_error) = inner.downcast_ref::<TlsError>() {
        return Some(tls_error.clone());
    }
    inner.downcast_ref::<Error>().map(TlsError::from)
}

/// Whether the peer just closed the connection. A node does that when it stops, or when it times out dialing a peer
/// that is still starting. So does a TCP health probe.
pub(super) fn is_disconnect(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe)
}

/// Prefixes a TLS error with its code. Other I/O errors are returned unchanged.
pub(super) fn with_code(error: std::io::Error) -> std::io::Error {
    match from_io(&error) {
        Some(tls_error) => std::io::Error::new(error.kind(), tls_error),
        None => error,
    }
}
