//! The SFU's errors. Each `MediaError` has a stable code, which the router returns in its problem responses.

/// Why a media request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MediaError {
    /// The SDP is malformed or lacks something WebRTC requires (ICE credentials, a fingerprint, BUNDLE).
    #[error("invalid SDP: {0}")]
    BadSdp(&'static str),
    /// The SDP is longer than `Options::sdp_max`.
    #[error("the SDP is longer than {0} bytes")]
    TooLarge(usize),
    /// The offer has no supported codec: VP8, H.264, VP9, AV1 or Opus.
    #[error("no codec in common: {0}")]
    NoCodec(&'static str),
    /// The session does not exist or has ended.
    #[error("no such media session")]
    NotFound,
    /// The node has reached the named limit.
    #[error("this node is full: {0}")]
    Busy(&'static str),
    /// The operation is not supported.
    #[error("not supported: {0}")]
    Unsupported(&'static str),
    /// The SFU is shutting down or failed internally.
    #[error("media is unavailable: {0}")]
    Unavailable(String),
}

impl MediaError {
    /// The problem code, as listed in `docs/api/http.md`.
    pub fn code(&self) -> &'static str {
        match self {
            MediaError::BadSdp(_) | MediaError::NoCodec(_) => "bad_request",
            MediaError::TooLarge(_) => "too_large",
            MediaError::NotFound => "not_found",
            MediaError::Busy(_) => "busy",
            MediaError::Unsupported(_) => "unsupported",
            MediaError::Unavailable(_) => "unavailable",
        }
    }
}

/// Wraps an internal failure, as opposed to a bad request.
pub(crate) fn unavailable(error: impl std::fmt::Display) -> MediaError {
    MediaError::Unavailable(error.to_string())
}

/// Why a call to another node's relay service failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ControlError {
    /// The peer did not respond.
    #[error("node {0} is unreachable: {1}")]
    Unreachable(u64, String),
    /// The peer rejected the request.
    #[error("refused: {0}")]
    Refused(String),
}
