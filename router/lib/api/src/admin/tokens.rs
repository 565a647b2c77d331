//! API tokens, and the caller's access to the admin API.

use serde::{Deserialize, Serialize};

/// A request for a new API token.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewApiToken {
    /// A unique name. The audit log shows the token as `token-NAME`.
    #[cfg_attr(feature = "openapi", schema(pattern = "^[A-Za-z0-9_-]{1,48}$"))]
    pub name: String,
    /// At least one scope, such as `cluster:read`.
    #[cfg_attr(feature = "openapi", schema(schema_with = scopes_schema))]
    pub scopes: Vec<String>,
    /// The lifetime in seconds, at most ten years. By default the token does not expire.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 315_360_000))]
    pub expires_in_s: Option<u64>,
}

#[cfg(feature = "openapi")]
fn scopes_schema() -> utoipa::openapi::ArrayBuilder {
    use utoipa::openapi::{ArrayBuilder, ObjectBuilder, Type};
    let scope = ObjectBuilder::new().schema_type(Type::String);
    let scope = scope.enum_values(Some(super::scopes::all().map(|(name, _)| name)));
    ArrayBuilder::new().items(scope).min_items(Some(1))
}

/// An API token, without its secret.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApiTokenInfo {
    /// The token's name.
    pub name: String,
    /// What it may do.
    pub scopes: Vec<String>,
    /// The operator who created it.
    pub created_by: String,
    /// Unix milliseconds.
    pub created_ms: u64,
    /// Unix milliseconds, or `null` if it does not expire.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub expires_ms: Option<u64>,
}

/// The API tokens.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ApiTokenList {
    /// Sorted by name, including expired ones.
    pub items: Vec<ApiTokenInfo>,
}

/// A new API token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreatedApiToken {
    /// The bearer token. It cannot be retrieved again.
    pub token: String,
    /// Its name, scopes and lifetime.
    pub info: ApiTokenInfo,
}

/// What the caller may do in the admin API.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AdminAccess {
    /// The caller's name in the audit log.
    pub who: String,
    /// An API token's scopes, or those that correspond to a person's role.
    pub scopes: Vec<String>,
    /// Whether the caller may create and revoke API tokens.
    pub manages_tokens: bool,
    /// Whether `admin.http` is enabled. Without it, only the cluster's status and activity can be read.
    pub enabled: bool,
    /// Whether nodes can be killed.
    pub demo: bool,
    /// Whether nodes can be added and restarted.
    pub starts_nodes: bool,
}
