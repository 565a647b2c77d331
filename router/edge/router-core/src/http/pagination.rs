//! Cursor pagination of lists that are sorted by time and id.

use super::problem::{EdgeCode, Problem};
use archive::Cursor;
use auction::Id;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::Deserialize;
use utoipa::IntoParams;

/// Pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PageQuery {
    /// At most 100.
    pub limit: Option<u32>,
    /// The previous page's `next`.
    pub cursor: Option<String>,
}

/// Encodes a list position as an opaque cursor.
pub fn encode_cursor(at_ms: u64, id: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{at_ms}:{id}"))
}

/// Decodes a cursor. `None` means the start of the list.
pub fn decode_cursor(cursor: Option<&str>) -> Result<Option<Cursor>, Problem> {
    let decode = |text: &str| {
        let text = String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        let (at_ms, id) = text.split_once(':')?;
        Some((at_ms.parse().ok()?, String::from(&Id::parse(id)?)))
    };
    let cursor = cursor.filter(|cursor| !cursor.is_empty());
    let unknown = || Problem::edge(EdgeCode::BadRequest).with_detail("invalid cursor");
    cursor.map(|text| decode(text).ok_or_else(unknown)).transpose()
}
