//! A browser's login flows, in one cookie each, so that tabs do not overwrite each other's.
//!
//! A cookie outlives its flow. It then proves nothing, but still has the return path for a user who comes back late or
//! presses Back.

use super::flow_state::LoginFlow;
use crate::signer::Signer;
use std::cmp::Reverse;

const PREFIX: &str = "rushroom-signin-";
const NAME_STATE_CHARS: usize = 12;
const LIFETIME_S: u64 = 7 * 86_400;
const MAX_FLOWS: usize = 10;
/// Proxies commonly limit a request's `Cookie` header to 8 KiB, and a response's headers to 4 KiB.
const MAX_BYTES: usize = 3_000;

/// A cookie to set. A lifetime of zero deletes it.
pub struct CookieChange {
    pub name: String,
    pub value: String,
    pub max_age_s: u64,
}

impl CookieChange {
    fn new(name: &str, value: &str, max_age_s: u64) -> CookieChange {
        CookieChange {
            name: name.into(),
            value: value.into(),
            max_age_s,
        }
    }
}

struct FlowCookie<'a> {
    name: &'a str,
    value: &'a str,
    /// `None` if the signature is invalid, as after a secret rotation.
    flow: Option<LoginFlow>,
}

/// The flow cookies of a request: unfinished flows first, and then the newest first.
pub struct FlowCookies<'a>(Vec<FlowCookie<'a>>);

impl<'a> FlowCookies<'a> {
    /// Selects the flows from the names and values of a request's cookies.
    pub fn parse(signer: &Signer, redirect: &str, pairs: impl Iterator<Item = (&'a str, &'a str)>) -> FlowCookies<'a> {
        let mut cookies: Vec<FlowCookie<'a>> = pairs
            .filter(|(name, _)| name.starts_with(PREFIX))
            // Tabs that start at the same moment can exceed the limit until the next start.
            .take(3 * MAX_FLOWS)
            .map(|(name, value)| FlowCookie {
                name,
                value,
                flow: LoginFlow::read(signer, value, redirect),
            })
            .collect();
        cookies.sort_by_key(|cookie| Reverse(cookie.flow.as_ref().map(|flow| (!flow.is_spent, flow.started_ms))));
        FlowCookies(cookies)
    }

    fn flows(&self) -> impl Iterator<Item = &LoginFlow> {
        self.0.iter().filter_map(|cookie| cookie.flow.as_ref())
    }

    /// The flow that a callback belongs to.
    pub fn find(&self, provider: &str, state: &str) -> Option<&LoginFlow> {
        let matching = self
            .flows()
            .filter(|flow| flow.provider == provider && flow.state == state);
        matching.max_by_key(|flow| flow.is_spent)
    }

    /// Where to report a callback that belongs to no flow.
    pub fn fallback_path(&self) -> &str {
        self.flows().next().map_or("/", |flow| flow.return_path.as_str())
    }

    /// Stores a new flow, and evicts those that exceed the limits.
    pub fn add(&self, flow: &LoginFlow, value: &str) -> Vec<CookieChange> {
        let name = cookie_name(flow);
        let mut changes = vec![CookieChange::new(&name, value, LIFETIME_S)];
        let mut bytes = name.len() + value.len();
        for (index, cookie) in self.0.iter().enumerate() {
            bytes += cookie.name.len() + cookie.value.len();
            if index + 1 >= MAX_FLOWS || bytes > MAX_BYTES {
                changes.push(CookieChange::new(cookie.name, "", 0));
            }
        }
        changes
    }

    /// Marks a flow as spent, so that its `state` redeems no further code.
    pub fn finish(&self, signer: &Signer, flow: &LoginFlow) -> Vec<CookieChange> {
        let mut own = self.0.iter().filter(|cookie| cookie.flow.as_ref() == Some(flow));
        let spent = own.find_map(|cookie| LoginFlow::spend(signer, cookie.value));
        Vec::from_iter(spent.map(|spent| CookieChange::new(&cookie_name(flow), &spent, LIFETIME_S)))
    }
}

fn cookie_name(flow: &LoginFlow) -> String {
    PREFIX
        .chars()
        .chain(flow.state.chars().take(NAME_STATE_CHARS))
        .collect()
}
