//! Signed-in users and their tokens.

use serde::{Deserialize, Serialize};

/// A signed-in user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct User {
    /// User id, as used for `actor` and `leader` in events.
    pub id: String,
    /// Display name.
    pub name: String,
    /// The user's roles.
    pub roles: Vec<String>,
}

/// An access token and the user it belongs to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Session {
    /// Bearer token. Never log it.
    pub token: String,
    /// The signed-in user.
    pub user: User,
    /// Expiry of the token in Unix milliseconds.
    #[serde(default)]
    pub expires_at_ms: u64,
    /// Single-use refresh token, which guests lack. Keep it secret: regular use extends the session indefinitely.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub refresh_token: Option<String>,
}
