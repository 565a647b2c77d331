//! Why a call failed. `Display` is safe to log: it omits Stripe's message, which can quote a key or personal data.

use serde::Deserialize;
use std::fmt;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Response(Box<ErrorResponse>),
    /// No complete response arrived, so the request may have taken effect.
    #[error("{0}")]
    Transport(String),
    /// The response is malformed, or Stripe's records contradict the request.
    #[error("{0}")]
    Unexpected(String),
    /// The request cannot be expressed, and was not sent.
    #[error("{0}")]
    Invalid(String),
}

#[derive(Debug)]
pub(crate) struct ErrorResponse {
    pub(crate) request: String,
    pub(crate) status: u16,
    pub(crate) request_id: Option<String>,
    pub(crate) details: ErrorDetails,
}

/// Stripe's error object.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ErrorDetails {
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
    pub(crate) code: Option<String>,
    pub(crate) decline_code: Option<String>,
    param: Option<String>,
    message: Option<String>,
}

impl fmt::Display for ErrorResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} returned HTTP {}", self.request, self.status)?;
        for (name, value) in [
            ("type", &self.details.kind),
            ("code", &self.details.code),
            ("decline code", &self.details.decline_code),
            ("parameter", &self.details.param),
            ("request id", &self.request_id),
        ] {
            if let Some(value) = value {
                write!(f, ", {name} {}", value.escape_debug())?;
            }
        }
        Ok(())
    }
}

impl Error {
    pub(crate) fn details(&self) -> Option<&ErrorDetails> {
        match self {
            Error::Response(response) => Some(&response.details),
            _ => None,
        }
    }

    pub(crate) fn status(&self) -> Option<u16> {
        match self {
            Error::Response(response) => Some(response.status),
            _ => None,
        }
    }

    fn kind(&self) -> Option<&str> {
        self.details()?.kind.as_deref()
    }

    /// Whether Stripe refused the request for its content. A wrong key, a rate limit or a proxy's error is no refusal.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self.status(), Some(400 | 402 | 404))
            && matches!(self.kind(), Some("card_error" | "invalid_request_error"))
    }

    pub(crate) fn is_missing(&self) -> bool {
        self.status() == Some(404)
            && self.details().and_then(|details| details.code.as_deref()) == Some("resource_missing")
    }

    /// Whether a repeat under the same idempotency key may get this error until Stripe prunes the key.
    pub(crate) fn blocks_key(&self) -> bool {
        self.status() == Some(500) || (self.status() == Some(400) && self.kind() == Some("idempotency_error"))
    }

    /// The error with Stripe's message, for an operator's terminal. The message of a 401 or 403 quotes part of the key.
    pub(crate) fn explain(&self) -> String {
        match self.details().and_then(|details| details.message.as_ref()) {
            Some(message) if self.is_refusal() => format!("{self}: {message}"),
            _ => self.to_string(),
        }
    }
}
