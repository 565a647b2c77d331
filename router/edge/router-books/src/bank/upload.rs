//! Files that arrive in a JSON body, in Base64.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use router_core::http::{
    problem::{EdgeCode, Problem},
    text::invalid,
};

/// Enough for the largest file in Base64.
pub(super) const MAX_BODY_BYTES: usize = bank_file::MAX_FILE_BYTES * 3 / 2;

/// Decodes and parses a file on a blocking thread.
pub(super) async fn parse<T: Send + 'static>(
    content: String,
    parser: impl FnOnce(&[u8]) -> T + Send + 'static,
) -> Result<T, Problem> {
    // The `base64` command wraps its output.
    let task = move || {
        STANDARD
            .decode(content.replace(['\r', '\n'], ""))
            .map(|bytes| parser(&bytes))
    };
    let decoded = erased::spawn_blocking(task)
        .await
        .map_err(|_| Problem::edge(EdgeCode::Unavailable))?;
    decoded.map_err(|_| invalid("content", "must be the file's bytes in Base64"))
}
