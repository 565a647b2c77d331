//! The web app's page and public files, read from its sources. They are enough for tests of branding and link previews,
//! which then need no Vite build.

use ring::digest::{SHA256, digest};
use router::WebFile;
use std::path::Path;

pub(crate) fn source_file(path: &str) -> Option<WebFile> {
    let web = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../web");
    let file = match path {
        "index.html" => web.join(path),
        _ if path.contains('/') => return None,
        _ => web.join("public").join(path),
    };
    let data = std::fs::read(file).ok()?;
    Some(WebFile {
        sha256: digest(&SHA256, &data).as_ref().try_into().unwrap(),
        data: data.into(),
    })
}
