//! Decides which display name a user gets, and when the web app asks for one.

use auction::Reason;
use axum::http::{HeaderMap, HeaderValue, header};
use marketplace::account::Account;
use router_auth::{
    refresh_token::RefreshToken,
    text::{CleanText, TextError, generated_name},
};
use router_core::http::problem::{EdgeCode, Problem};
use router_ephemeral::chat::{
    NAME_MAX,
    word_filter::{WordFilter, normalize_word},
};
use std::collections::BTreeSet;

/// How long the web app keeps showing the name prompt to a user who ignores it.
const PROMPT_TTL_S: u64 = 7 * 86_400;

/// The rules for new display names.
pub struct NamePolicy(WordFilter);

impl NamePolicy {
    #[must_use]
    pub fn new(banned_words: &[String]) -> NamePolicy {
        NamePolicy(WordFilter::new(
            banned_words.iter().map(String::as_str).filter_map(normalize_word),
        ))
    }

    /// Normalizes and checks a name that the user typed.
    pub fn chosen(&self, name: &str) -> Result<CleanText, Problem> {
        let name = CleanText::new(name).checked(NAME_MAX).map_err(|cause| {
            let problem = Problem::reason(Reason::Invalid).with_field("name", cause);
            match cause {
                TextError::TooLong(limit) => problem.with_limit(limit),
                TextError::Empty => problem.with_minimum(1),
                TextError::Control => problem,
            }
        })?;
        if self.0.refuses_name(&BTreeSet::new(), &name) {
            return Err(Problem::edge(EdgeCode::BannedName));
        }
        Ok(name)
    }

    /// A new account's name. The provider's is shortened or replaced, because it must not fail the sign-in.
    pub fn initial(&self, provided: Option<&str>) -> CleanText {
        let line = CleanText::new(&provided.unwrap_or_default().replace(char::is_control, " "));
        let shortened: String = line.as_str().chars().take(NAME_MAX).collect();
        self.chosen(&shortened).unwrap_or_else(|_| generated_name::random())
    }
}

/// For an account's very first refresh token, sets the cookie that makes the web app ask for a name. The cookie grants
/// nothing, and the page deletes it when the user answers.
pub(crate) fn prompt_headers(account: &Account, presented: &RefreshToken) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let session = account.sessions.get(&presented.session);
    if presented.rotation == 0 && session.is_some_and(|session| session.created_ms == account.created_ms) {
        let cookie = format!(
            "rushroom-ask-name={}; Path=/; Max-Age={PROMPT_TTL_S}; SameSite=Lax",
            account.id
        );
        if let Ok(cookie) = HeaderValue::from_str(&cookie) {
            headers.insert(header::SET_COOKIE, cookie);
        }
    }
    headers
}
