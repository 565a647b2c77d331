//! The reasons for which the cluster rejects an operator's request.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The response to a request that was rejected.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RejectedRequest {
    /// The code and the reason.
    pub refused: Rejection,
}

/// Why a request was rejected.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Rejection {
    /// A stable code, such as `closes_soon` or `not_leader`. Later releases may add values.
    pub code: String,
    /// An explanation for the operator.
    #[serde(rename = "why")]
    pub reason: String,
    /// Whether repeating the request with `force` overrides the check.
    pub may_be_forced: bool,
    /// Only with `not_leader`: where to send the request, or `null` if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<LeaderAddress>))]
    pub leader: Option<Option<LeaderAddress>>,
}

impl Rejection {
    /// A rejection that cannot be forced.
    #[must_use]
    pub fn new(code: &str, reason: impl Into<String>) -> Rejection {
        Rejection {
            code: code.to_owned(),
            reason: reason.into(),
            may_be_forced: false,
            leader: None,
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}] {}", self.code, self.reason)
    }
}

impl std::error::Error for Rejection {}

/// A shard's leader.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaderAddress {
    /// Node id.
    pub node: u64,
    /// Its base URL.
    pub http: String,
}
