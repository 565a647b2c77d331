//! Automatic token refresh for an account's session. Access tokens last minutes, and each refresh also rotates the
//! refresh token.
//!
//! A refresh token is single-use, and reusing one revokes the session. All clones of a client therefore share one
//! in-flight refresh, which runs to completion even if its callers are cancelled.
//!
//! A background task refreshes before expiry even without API calls, since WebSocket users need tokens too. A call that
//! receives a 401 earlier triggers a refresh immediately.

use super::{Api, ApiError, Call, Session, parse_body};
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, ready},
};
use parking_lot::Mutex;
use reqwest::Method;
use std::{
    sync::{Arc, Weak},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{sync::watch, time::timeout};

/// Delay before a failed background refresh is retried.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Tokens live for at least 30 s, so an earlier expiry means that the local clock is wrong.
const MIN_REFRESH_DELAY: Duration = Duration::from_secs(20);

/// An in-flight refresh, shared by all callers that wait for it.
type SharedRefresh = Shared<BoxFuture<'static, Result<Session, ApiError>>>;

/// An account's session.
pub(super) struct Account {
    session: watch::Sender<Session>,
    refresh: Mutex<Option<SharedRefresh>>,
    /// Client for refresh requests. It can fail over to any node, even if the caller is pinned.
    api: Api,
}

impl Account {
    /// The current access token.
    pub(super) fn token(&self) -> String {
        self.session.borrow().token.clone()
    }

    /// Returns the session that replaces `token`. Starts a refresh unless one has completed or is in flight.
    pub(super) fn refresh_after(self: &Arc<Account>, token: &str) -> SharedRefresh {
        let mut refresh = self.refresh.lock();
        let current = self.session.borrow().clone();
        if current.token != token {
            return ready(Ok(current)).boxed().shared();
        }
        let begin = || {
            let account = self.clone();
            let task = tokio::spawn(async move { account.run_refresh(current.refresh_token).await });
            let join_failed = |error: tokio::task::JoinError| Err(ApiError::Unknown(error.to_string()));
            task.map(move |result| result.unwrap_or_else(join_failed))
                .boxed()
                .shared()
        };
        refresh.get_or_insert_with(begin).clone()
    }

    async fn run_refresh(&self, refresh_token: Option<String>) -> Result<Session, ApiError> {
        let next = exchange(&refresh_token.unwrap_or_default(), &self.api).await;
        let mut refresh = self.refresh.lock();
        if let Ok(next) = &next {
            self.session.send_replace(next.clone());
        }
        *refresh = None;
        next
    }
}

/// Exchanges a refresh token for a new session.
async fn exchange(refresh_token: &str, api: &Api) -> Result<Session, ApiError> {
    let call = Call {
        method: Method::POST,
        path: "/api/v1/auth/refresh",
        body: Some(serde_json::json!({ "refresh_token": refresh_token })),
        key: None,
    };
    parse_body(&call, &api.send_with_token(None, &call).await?)
}

/// How long to use a token before refreshing: four fifths of its remaining lifetime.
fn refresh_delay(session: &Session) -> Duration {
    let ends = UNIX_EPOCH.checked_add(Duration::from_millis(session.expires_at_ms));
    let left = ends.and_then(|ends| ends.duration_since(SystemTime::now()).ok());
    MIN_REFRESH_DELAY.max(left.unwrap_or_default() / 5 * 4)
}

/// Refreshes tokens before they expire, until the session is revoked or all clients are dropped.
async fn refresh_loop(account: Weak<Account>, mut session: watch::Receiver<Session>) {
    let mut failed = false;
    loop {
        let current = session.borrow_and_update().clone();
        let wait = if failed { RETRY_DELAY } else { refresh_delay(&current) };
        match timeout(wait, session.changed()).await {
            Ok(Err(_)) => return,
            // A call already refreshed the token.
            Ok(Ok(())) => failed = false,
            Err(_) => {
                let Some(refresh) = account.upgrade().map(|account| account.refresh_after(&current.token)) else {
                    return;
                };
                match refresh.await {
                    Err(ApiError::Refused(problem)) if [401, 403, 404].contains(&problem.status) => return,
                    result => failed = result.is_err(),
                }
            }
        }
    }
}

impl Api {
    /// Returns a client that is signed in with a refresh token, and keeps the session refreshed while any clone exists.
    ///
    /// Clone the result to share it. The refresh token is consumed, and passing it to another client would revoke the
    /// session.
    ///
    /// # Errors
    /// See [`ApiError`]. The code is `session_ended` if the refresh token is not valid.
    pub async fn with_refresh_token(&self, refresh_token: &str) -> Result<Api, ApiError> {
        let (session, updates) = watch::channel(exchange(refresh_token, self).await?);
        let api = Api {
            token: None,
            account: None,
            ..self.clone()
        };
        let account = Arc::new(Account {
            session,
            refresh: Mutex::default(),
            api: Api {
                pinned_node: None,
                ..api.clone()
            },
        });
        tokio::spawn(refresh_loop(Arc::downgrade(&account), updates));
        Ok(Api {
            account: Some(account),
            ..api
        })
    }

    /// Watches the session of [`Api::with_refresh_token`] across refreshes. Persist its latest `refresh_token` to sign
    /// in after a restart, and pass its latest `token` to a [`crate::Socket`].
    #[must_use]
    pub fn session(&self) -> Option<watch::Receiver<Session>> {
        self.account.as_ref().map(|account| account.session.subscribe())
    }
}
