//! Idempotency keys as in Stripe's API v1: the first response is saved and replayed, even if it is a 500.

use crate::error::{ApiError, ApiResult};
use crate::params::Params;
use serde_json::Value;
use std::collections::BTreeMap;

const KEY_CHARS_MAX: usize = 255;
/// Stripe keeps a key for at least this long.
pub(crate) const KEY_TTL_MS: u64 = 24 * 3_600_000;

/// A response's status and body.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Value,
    /// Sent as the `Idempotent-Replayed` header.
    pub(crate) is_replay: bool,
}

struct Entry {
    path: String,
    params: Params,
    /// The status, the body and the time at which they were saved. `None` while the first request runs.
    saved: Option<(u16, String, u64)>,
}

/// What a request finds under its key.
pub(crate) enum Claim {
    /// Nothing. The request holds the key until [`Keys::save`] or [`Keys::release`].
    New,
    /// The same, but the key was used before and has expired.
    Expired,
    Replay(Response),
}

#[derive(Default)]
pub(crate) struct Keys {
    entries: BTreeMap<String, Entry>,
}

impl Keys {
    /// A response that was saved at or before `expired_ms` no longer counts.
    pub(crate) fn claim(&mut self, key: &str, path: &str, params: &Params, expired_ms: u64) -> ApiResult<Claim> {
        if key.chars().count() > KEY_CHARS_MAX {
            let message = format!("Idempotency keys can be at most {KEY_CHARS_MAX} characters long.");
            return Err(ApiError::invalid(message));
        }
        let claim = match self.entries.get(key) {
            None => Claim::New,
            Some(entry) => match &entry.saved {
                None => {
                    let message = "There is currently another in-progress request using this idempotency key.";
                    return Err(ApiError::new(409, "invalid_request_error", message).code("idempotency_key_in_use"));
                }
                Some((_, _, saved_ms)) if *saved_ms <= expired_ms => Claim::Expired,
                Some(_) if entry.path != path || entry.params != *params => {
                    let message = "Keys for idempotent requests can only be used with the same endpoint and \
                                   parameters they were first used with.";
                    return Err(ApiError::new(400, "idempotency_error", message));
                }
                Some((status, body, _)) => {
                    return Ok(Claim::Replay(Response {
                        status: *status,
                        body: serde_json::from_str(body).map_err(|_| ApiError::internal())?,
                        is_replay: true,
                    }));
                }
            },
        };
        let entry = Entry {
            path: path.to_owned(),
            params: params.clone(),
            saved: None,
        };
        self.entries.insert(key.to_owned(), entry);
        Ok(claim)
    }

    pub(crate) fn save(&mut self, key: &str, response: &Response, now_ms: u64) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.saved = Some((response.status, response.body.to_string(), now_ms));
        }
    }

    pub(crate) fn release(&mut self, key: &str) {
        self.entries.remove(key);
    }

    /// Expires every key whose request has finished.
    pub(crate) fn expire_all(&mut self) {
        for (_, _, saved_ms) in self.entries.values_mut().filter_map(|entry| entry.saved.as_mut()) {
            *saved_ms = 0;
        }
    }
}
