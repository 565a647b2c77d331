//! Turns a credential into a [`User`], whose rights are those that the caller holds now.
//!
//! A token's roles are only an upper bound. Every role beyond bidding is confirmed by a linearizable read of the
//! account, so a demotion or a ban holds on all edges as soon as it is committed. Nothing is cached, and a failed read
//! grants nothing. Only this module can construct a `User`, so a handler cannot act on an unconfirmed role.
//!
//! A subject without an account is a guest, or an identity that somebody signed with the cluster secret. There is
//! nothing to read for it, so its token decides.

use super::{
    TokenError, Tokens, VerifiedToken,
    api_token::{self, ApiTokenVerifier, IssuedToken, READ_SCOPES, TokenRef},
    invalid_token,
};
use auction::{Actor, Id, Reason, Rights};
use axum::http::{Method, StatusCode};
use marketplace::account::{Account, AccountOp};
use router_core::{
    http::problem::{EdgeCode, Problem},
    options::Options,
    ports::Accounts,
    routing::ShardRouter,
    util::ids::is_registered,
};
use std::{net::IpAddr, sync::Arc};

pub(crate) const STAFF: Rights = Rights::MODERATOR.and(Rights::OPERATOR).and(Rights::AUDITOR);

/// An authenticated caller, for the duration of one request.
#[derive(Clone, Debug)]
pub struct User {
    /// The id of the account, guest or API token.
    pub id: Id,
    /// Display name.
    pub name: String,
    pub rights: Rights,
    credential: Credential,
}

/// What [`Authorizer::recheck`] needs to authenticate a user again.
#[derive(Clone, Debug)]
enum Credential {
    Access { expires_at_ms: u64 },
    Api(Box<ApiCredential>),
}

#[derive(Clone, Debug)]
struct ApiCredential {
    token: TokenRef,
    /// The scopes of which the request needs one.
    accepted: &'static [&'static str],
    creator: Option<Id>,
}

impl User {
    /// A token's holder with the right to bid at most, which needs no read.
    pub(crate) fn unprivileged(token: VerifiedToken) -> User {
        let rights = token.bidding_rights();
        User::holding(token, rights)
    }

    fn holding(token: VerifiedToken, rights: Rights) -> User {
        let expires_at_ms = token.expires_at_ms;
        User {
            id: token.id,
            name: token.name,
            rights,
            credential: Credential::Access { expires_at_ms },
        }
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn for_test(id: Id, rights: Rights) -> User {
        User {
            name: id.to_string(),
            id,
            rights,
            credential: Credential::Access { expires_at_ms: 0 },
        }
    }

    /// Who created the caller's API token. Their conflicts of interest are the token's too.
    pub fn token_creator(&self) -> Option<&Id> {
        match &self.credential {
            Credential::Api(api) => api.creator.as_ref(),
            Credential::Access { .. } => None,
        }
    }

    /// This user as the author of a command.
    pub fn actor(&self) -> Actor {
        Actor {
            id: self.id.clone(),
            rights: self.rights,
        }
    }

    /// Whether the user is an operator or an auditor, who may read other users' data.
    pub fn can_audit(&self) -> bool {
        self.rights.has(Rights::OPERATOR) || self.rights.has(Rights::AUDITOR)
    }

    /// Whether the user is a moderator, an operator or an auditor.
    pub fn is_staff(&self) -> bool {
        intersection(self.rights, STAFF) != Rights::default()
    }
}

/// An account's stored rights, plus the operator role if the configuration grants it.
pub fn granted_rights(options: &Options, account: &Account) -> Rights {
    if options.operators.contains(&account.id) {
        account.rights.and(Rights::OPERATOR)
    } else {
        account.rights
    }
}

fn intersection(a: Rights, b: Rights) -> Rights {
    Rights(a.0 & b.0)
}

/// What an account's shard says about it.
enum AccountStatus {
    Active {
        rights: Rights,
        /// Unix time of the oldest sign-in whose session has not ended.
        signed_in_ms: Option<u64>,
    },
    Banned,
    Erased,
}

/// Authenticates callers and confirms their rights.
pub struct Authorizer {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub tokens: Arc<Tokens>,
    pub accounts: Arc<dyn Accounts>,
    pub api_tokens: ApiTokenVerifier,
}

impl Authorizer {
    /// A token's holder, with the roles that both the token and the account have. Refuses a banned or erased account.
    #[erased::boxed]
    pub async fn confirm(&self, token: VerifiedToken) -> Result<User, Problem> {
        let rights = self.confirmed_rights(&token.id, token.claimed).await?;
        Ok(User::holding(token, rights))
    }

    /// Like [`Authorizer::confirm`], but `None` if all sessions that predate the key have ended. The revocation list
    /// cannot tell that, because it covers only an access token's lifetime.
    #[erased::boxed]
    pub async fn confirm_gateway_key(&self, key: VerifiedToken) -> Result<Option<User>, Problem> {
        if !is_registered(&key.id) {
            return self.confirm(key).await.map(Some);
        }
        let (granted, signed_in_ms) = self.active_account(&key.id).await?;
        let issued_ms = key.expires_at_ms.saturating_sub(self.tokens.key_lifetime_ms());
        let has_session = signed_in_ms.is_some_and(|signed_in_ms| signed_in_ms <= issued_ms);
        let rights = intersection(key.claimed, granted);
        Ok(has_session.then(|| User::holding(key, rights)))
    }

    /// Like [`Authorizer::confirm`], but `None` if the account has no session. A stream outlives its token, so it must
    /// not start in the moment before this edge learns of a global logout.
    #[erased::boxed]
    pub async fn confirm_signed_in(&self, token: VerifiedToken) -> Result<Option<User>, Problem> {
        if !is_registered(&token.id) {
            return self.confirm(token).await.map(Some);
        }
        let (granted, signed_in_ms) = self.active_account(&token.id).await?;
        let rights = intersection(token.claimed, granted);
        Ok(signed_in_ms.map(|_| User::holding(token, rights)))
    }

    /// Like [`Authorizer::confirm`], for public routes: a banned or erased account is merely unprivileged.
    pub(crate) async fn confirm_or_downgrade(&self, token: VerifiedToken) -> Result<User, Problem> {
        match self.confirmed_rights(&token.id, token.claimed).await {
            Ok(rights) => Ok(User::holding(token, rights)),
            Err(problem) if problem.status == StatusCode::SERVICE_UNAVAILABLE.as_u16() => Err(problem),
            Err(_) => Ok(User::unprivileged(token)),
        }
    }

    /// Reads the account only if the token claims a staff role, so that an audience causes no reads. Other accounts
    /// are unprivileged.
    #[erased::boxed]
    pub async fn confirm_staff(&self, token: VerifiedToken) -> Result<User, Problem> {
        if is_registered(&token.id) && intersection(token.claimed, STAFF) == Rights::default() {
            return Ok(User::unprivileged(token));
        }
        self.confirm_or_downgrade(token).await
    }

    /// Authorizes an API token for one request to `route`, a path pattern.
    pub(super) async fn confirm_api_token(
        &self,
        token: &str,
        peer: IpAddr,
        method: &Method,
        route: &str,
    ) -> Result<User, Problem> {
        let accepted = api_token::accepted_scopes(method, route);
        let narrowest = accepted.first().ok_or_else(api_token::wrong_route)?;
        let (token, record) = self.api_tokens.verify(token, peer).await?;
        let is_accepted = |scope: &String| accepted.contains(&scope.as_str());
        if !record.scopes.iter().any(is_accepted) {
            return Err(Problem::missing_scope(narrowest));
        }
        let creator = record.creator.clone();
        self.require_usable_scope(record, accepted).await?;
        let is_read = READ_SCOPES.contains(narrowest);
        Ok(User {
            id: token.actor.clone(),
            name: token.actor.to_string(),
            rights: if is_read { Rights::AUDITOR } else { Rights::OPERATOR },
            credential: Credential::Api(Box::new(ApiCredential {
                token,
                accepted,
                creator,
            })),
        })
    }

    /// An API token's actor id, and those of its scopes that it can use now.
    #[erased::boxed]
    pub async fn api_token_scopes(&self, token: &str, peer: IpAddr) -> Result<(Id, Vec<String>), Problem> {
        let (token, record) = self.api_tokens.verify(token, peer).await?;
        let scopes = self.usable_scopes(record).await?;
        if scopes.is_empty() {
            return Err(outranks_creator());
        }
        Ok((token.actor, scopes))
    }

    /// Checks a user's credential and staff roles again, for requests whose duration the client controls.
    #[erased::boxed]
    pub async fn recheck(&self, user: &User) -> Result<(), Problem> {
        match &user.credential {
            Credential::Api(api) => {
                let ApiCredential { token, accepted, .. } = &**api;
                let record = self.api_tokens.read(token).await?;
                self.require_usable_scope(record, accepted).await
            }
            Credential::Access { expires_at_ms } => {
                if self.tokens.is_expired_or_revoked(&user.id, *expires_at_ms) {
                    return Err(invalid_token(TokenError::Expired));
                }
                let staff = intersection(user.rights, STAFF);
                if staff != Rights::default() && self.confirmed_rights(&user.id, staff).await? != staff {
                    return Err(Problem::reason(Reason::Auth).with_detail("the caller's role has been removed"));
                }
                Ok(())
            }
        }
    }

    async fn confirmed_rights(&self, id: &Id, claimed: Rights) -> Result<Rights, Problem> {
        if !is_registered(id) {
            return Ok(claimed);
        }
        let (granted, _) = self.active_account(id).await?;
        Ok(intersection(claimed, granted))
    }

    /// The fields of [`AccountStatus::Active`]. Refuses a banned or erased account.
    async fn active_account(&self, id: &Id) -> Result<(Rights, Option<u64>), Problem> {
        match self.status(id).await? {
            AccountStatus::Active { rights, signed_in_ms } => Ok((rights, signed_in_ms)),
            AccountStatus::Banned => Err(Problem::edge(EdgeCode::Blocked)),
            AccountStatus::Erased => Err(Problem::unauthenticated("the account has been deleted")),
        }
    }

    async fn require_usable_scope(&self, record: IssuedToken, accepted: &[&str]) -> Result<(), Problem> {
        let scopes = self.usable_scopes(record).await?;
        let is_usable = scopes.iter().any(|scope| accepted.contains(&scope.as_str()));
        is_usable.then_some(()).ok_or_else(outranks_creator)
    }

    /// The scopes of an API token that its creator's present role covers.
    async fn usable_scopes(&self, record: IssuedToken) -> Result<Vec<String>, Problem> {
        let Some(creator) = record.creator_account() else {
            return Ok(record.scopes);
        };
        let AccountStatus::Active { rights, .. } = self.status(&creator).await? else {
            return Ok(Vec::new());
        };
        let scopes = record.scopes.into_iter();
        Ok(scopes.filter(|scope| api_token::covers(rights, scope)).collect())
    }

    async fn status(&self, id: &Id) -> Result<AccountStatus, Problem> {
        // Without the map, the read would go to the wrong shard and find no account.
        if self.routes.map().shards == 0 {
            return Err(unreadable_account());
        }
        let shard = self.routes.shard_of(id);
        let read = |node| self.accounts.account_command(node, shard, id, AccountOp::Read);
        // Boxed, so that the retry loop does not enlarge the future of every request.
        let stored = Box::pin(self.routes.read_at_leader(shard, read)).await;
        Ok(match stored.map_err(|_| unreadable_account())? {
            Ok(account) if account.ban_reason.is_some() => AccountStatus::Banned,
            // An erased account leaves a record without an issuer if it had lost a default role.
            Ok(account) if !account.issuer.is_empty() => AccountStatus::Active {
                rights: granted_rights(&self.options, &account),
                signed_in_ms: account.sessions.values().map(|session| session.created_ms).min(),
            },
            _ => AccountStatus::Erased,
        })
    }
}

fn outranks_creator() -> Problem {
    Problem::reason(Reason::Auth).with_detail("the API token's creator has lost the role that it needs, or is banned")
}

fn unreadable_account() -> Problem {
    let detail = "cannot confirm the caller's roles, because the account's shard is unavailable; \
                  retry, or use `rushroom admin` to repair the cluster";
    Problem {
        retry_after_s: Some(1),
        ..Problem::edge(EdgeCode::Unavailable).with_detail(detail)
    }
}
