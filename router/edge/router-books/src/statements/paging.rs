//! Cursors that carry a statement's progress, so that the server keeps nothing between two pages.

use super::month::StatementPeriod;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use router_core::http::problem::{EdgeCode, Problem};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::time::Duration;
use utoipa::IntoParams;

/// A page takes no further step after this time.
pub(crate) const PAGE_TIME: Duration = Duration::from_secs(1);
/// Nor once it has this many rows.
pub(crate) const PAGE_ROWS: usize = 100;

/// Pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CursorQuery {
    /// The previous page's `next`. Send the same other parameters with every page.
    cursor: Option<String>,
}

/// Names a statement, so that one's sums cannot continue as another's.
pub(crate) fn scope(owner: &str, period: &StatementPeriod) -> String {
    format!("{owner} {}", period.from_ms)
}

pub(crate) fn encode(scope: &str, progress: &impl Serialize) -> String {
    URL_SAFE_NO_PAD.encode(serde_json::to_vec(&(scope, progress)).unwrap_or_default())
}

impl CursorQuery {
    /// `None` for the first page.
    pub(crate) fn decode<T: DeserializeOwned>(&self, scope: &str) -> Result<Option<T>, Problem> {
        let decode = |text: &str| {
            let (own, progress): (String, T) = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
            (own == scope).then_some(progress)
        };
        let why = "must be the next of a previous page of the same statement";
        let text = self.cursor.as_deref().filter(|text| !text.is_empty());
        text.map(|text| decode(text).ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_field("cursor", why)))
            .transpose()
    }
}
