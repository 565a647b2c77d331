//! API tokens: long-lived bearer tokens for automation, each limited to some scopes of the admin API.
//!
//! A token is `rushroom_<name>_<secret>`, where the secret is 256 random bits. The record store holds only its SHA-256
//! hash, which suffices for a secret of that strength. Every request reads the record linearizably, so a revocation
//! takes effect on all edges at once, and no token works while the shard that stores them has no leader.
//! [`ApiTokenVerifier`] limits how many such reads invalid tokens can cause.
//!
//! A token that an account created can use only the scopes that the account's present role [`covers`].
//!
//! [`accepted_scopes`] lists the routes on which a token is valid. It is refused on every other route, and is never
//! valid where a JWT is verified directly, such as on a WebSocket.

use api::admin::scopes::{
    AUDIT_READ, BACKUPS_CREATE, BACKUPS_RESTORE, CLUSTER_READ, CLUSTER_WRITE, EMAIL_REPORT, ORDERS_MARK_PAID,
    ORDERS_MARK_REFUNDED, ORDERS_READ, PAYOUTS_READ, PAYOUTS_WRITE, SITE_WRITE, USERS_READ, USERS_WRITE,
};
use auction::{Id, Rights};
use axum::http::{Method, StatusCode};
use quick_cache::sync::Cache;
use ring::digest::{SHA256, digest};
use router_core::{
    http::problem::{Cause, Problem},
    util::{ids::is_account_id, time::wall_ms},
};
use std::net::IpAddr;

pub use api::admin::scopes::all as api_scopes;

const PREFIX: &str = "rushroom_";
const NAME_MAX: usize = 48;
/// Valid tokens that an edge remembers, which is more than a cluster can have.
const VERIFIED_MAX: usize = 1_024;

/// The scopes that correspond to the auditor role.
pub(super) const READ_SCOPES: [&str; 5] = [CLUSTER_READ, AUDIT_READ, USERS_READ, ORDERS_READ, PAYOUTS_READ];

/// Whether a person with these rights may do what a scope allows.
pub fn covers(rights: Rights, scope: &str) -> bool {
    rights.has(Rights::OPERATOR) || (rights.has(Rights::AUDITOR) && READ_SCOPES.contains(&scope))
}

/// What the verification of a token needs to know of it.
pub struct IssuedToken {
    /// SHA-256 of the whole token, in hex.
    pub hash: String,
    pub scopes: Vec<String>,
    /// An account id, or the name under which `rushroom admin` was run. `None` if that name is no valid id.
    pub creator: Option<Id>,
    pub expires_ms: Option<u64>,
}

impl IssuedToken {
    /// The account that created the token, if an account did.
    pub(super) fn creator_account(&self) -> Option<Id> {
        self.creator.clone().filter(is_account_id)
    }
}

/// The port to the tokens that have been created and not revoked.
#[erased::boxed]
pub trait IssuedTokens: Send + Sync {
    /// Reads a token linearizably, by its name.
    async fn find(&self, name: &str) -> Result<Option<IssuedToken>, Problem>;
}

/// Whether a bearer token is an API token rather than a JWT.
pub fn is_api_token(token: &str) -> bool {
    token.starts_with(PREFIX)
}

/// The id under which the token `name` acts and appears in the audit log. `None` if the name is invalid.
pub fn actor_id(name: &str) -> Option<Id> {
    Id::parse(&format!("token-{name}")).filter(|_| (1..=NAME_MAX).contains(&name.len()))
}

/// Generates a new token for `name`.
pub fn generate(name: &str) -> String {
    format!("{PREFIX}{name}_{}", hex::encode(rand::random::<[u8; 32]>()))
}

pub fn hash(token: &str) -> String {
    hex::encode(digest(&SHA256, token.as_bytes()))
}

/// Identifies a presented token without its secret.
#[derive(Clone, Debug)]
pub struct TokenRef {
    pub actor: Id,
    name: String,
    hash: String,
}

impl TokenRef {
    fn parse(token: &str) -> Option<TokenRef> {
        let (name, _) = token.strip_prefix(PREFIX)?.rsplit_once('_')?;
        Some(TokenRef {
            actor: actor_id(name)?,
            name: name.to_owned(),
            hash: hash(token),
        })
    }
}

fn unknown_token() -> Problem {
    Problem::unauthenticated("the API token is unknown or has been revoked")
}

pub(super) fn wrong_route() -> Problem {
    Problem::unauthenticated("API tokens are not valid on this route")
}

/// Charges one attempt to a client's address, or refuses it.
type AttemptLimit = Box<dyn Fn(IpAddr) -> Result<(), Problem> + Send + Sync>;

/// Verifies the tokens that clients present. A token is rate-limited by address unless it was valid the last time, so
/// invalid ones cannot lock out a working script at the same address.
pub struct ApiTokenVerifier {
    issued: Box<dyn IssuedTokens>,
    limit: AttemptLimit,
    /// Hashes of the tokens that were valid at their last use.
    verified: Cache<String, ()>,
}

impl ApiTokenVerifier {
    pub fn new(issued: Box<dyn IssuedTokens>, limit: AttemptLimit) -> ApiTokenVerifier {
        ApiTokenVerifier {
            issued,
            limit,
            verified: Cache::new(VERIFIED_MAX),
        }
    }

    #[erased::boxed]
    pub async fn verify(&self, token: &str, peer: IpAddr) -> Result<(TokenRef, IssuedToken), Problem> {
        let token = TokenRef::parse(token);
        if token
            .as_ref()
            .is_none_or(|token| self.verified.get(&token.hash).is_none())
        {
            (self.limit)(peer)?;
        }
        let token = token.ok_or_else(unknown_token)?;
        let result = self.read(&token).await;
        match &result {
            Ok(_) => self.verified.insert(token.hash.clone(), ()),
            Err(problem) if problem.status == StatusCode::UNAUTHORIZED.as_u16() => {
                self.verified.remove(&token.hash);
            }
            Err(_) => {}
        }
        Ok((token, result?))
    }

    /// Reads the record of a token that is neither revoked nor expired.
    #[erased::boxed]
    pub async fn read(&self, token: &TokenRef) -> Result<IssuedToken, Problem> {
        let stored = self.issued.find(&token.name).await?;
        // The time of this comparison can reveal only the hash, from which the token cannot be derived.
        let stored = stored.filter(|stored| stored.hash == token.hash);
        let record = stored.ok_or_else(unknown_token)?;
        if record.expires_ms.is_some_and(|expires_ms| expires_ms <= wall_ms()) {
            return Err(Problem::unauthenticated("the API token has expired").with_cause(Cause::TokenExpired));
        }
        Ok(record)
    }
}

/// The scopes of which a token needs one for a route, narrowest first.
pub(super) fn accepted_scopes(method: &Method, route: &str) -> &'static [&'static str] {
    let route = route.strip_prefix("/api/v1/").unwrap_or_default();
    match (method.as_str(), route) {
        (
            "GET",
            "cluster" | "cluster/activity" | "admin/overview" | "admin/events" | "admin/versions" | "admin/shards/{id}",
        )
        | ("GET", "admin/media-jobs" | "admin/webhooks/failed") => &[CLUSTER_READ, CLUSTER_WRITE],
        ("POST", "admin/changes" | "admin/shards/{id}/leader" | "admin/nodes/{id}/stop" | "admin/webhooks/replay")
        | ("POST", "admin/stop-waiting")
        | ("POST", "admin/media-jobs/{id}/{media}/retry") => &[CLUSTER_WRITE],
        ("GET", "admin/shards/{id}/backup") => &[BACKUPS_CREATE],
        ("POST", "admin/shards/{id}/restore" | "admin/shards/{id}/unsafe-recover") => &[BACKUPS_RESTORE],
        ("GET", "admin/audit" | "admin/tokens") => &[AUDIT_READ],
        ("GET", "admin/users" | "admin/users/{id}") => &[USERS_READ, USERS_WRITE],
        ("PUT", "admin/users/{id}") => &[USERS_WRITE],
        ("GET", "admin/orders" | "admin/orders.csv" | "admin/orders.xlsx")
        | ("GET", "admin/exposures" | "admin/users/{id}/exposures")
        | ("GET", "admin/statement" | "admin/statement.csv" | "admin/statement.xlsx")
        | ("GET", "admin/tax-report" | "admin/tax-report.csv" | "admin/tax-report.xlsx")
        | ("GET", "balance" | "payouts" | "statement" | "statement.csv" | "statement.xlsx")
        | ("GET", "admin/sales" | "admin/payments/reconciliation") => &[ORDERS_READ],
        ("POST", "admin/orders/{id}/mark-paid") => &[ORDERS_MARK_PAID],
        ("POST", "admin/orders/{id}/mark-refunded") => &[ORDERS_MARK_REFUNDED],
        ("POST", "admin/email/feedback") => &[EMAIL_REPORT],
        ("GET", "admin/bank-files" | "admin/bank-files/{id}" | "admin/users/{id}/bank-account") => {
            &[PAYOUTS_READ, PAYOUTS_WRITE]
        }
        ("GET", "admin/bank-files/{id}/transfers.csv" | "admin/bank-files/{id}/transfers.xlsx")
        | ("POST", "admin/bank-files" | "admin/bank-files/{id}/cancel")
        | ("POST", "admin/bank-files/{id}/results" | "admin/bank-files/{id}/import")
        | ("POST", "admin/bank-restore/files" | "admin/bank-restore/confirm") => &[PAYOUTS_WRITE],
        ("GET", "admin/users/{id}/consents" | "admin/seller-applications") => &[USERS_READ, USERS_WRITE],
        ("GET" | "PUT", "admin/site/identity") | ("GET", "admin/site/checklist") | ("POST", "admin/site/preset") => {
            &[SITE_WRITE]
        }
        ("PUT", "admin/seller-applications/{id}") => &[USERS_WRITE],
        ("GET" | "PUT", "admin/site" | "admin/site/returns" | "admin/site/shipping" | "admin/site/tax")
        | ("PUT" | "DELETE", "admin/site/logo" | "admin/site/documents/{document}") => &[SITE_WRITE],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_ids() {
        assert!(actor_id("ci_deploy-2").is_some() && actor_id(&"x".repeat(NAME_MAX)).is_some());
        for name in ["", "two words", "줄", &"x".repeat(NAME_MAX + 1)] {
            assert!(actor_id(name).is_none(), "{name}");
        }
    }
}
