//! The built web app, embedded. Only the `rushroom` binary depends on this crate, so a change of the web app recompiles
//! no other.

use router_core::http::static_files::{WebApp, WebFile};
use rust_embed::RustEmbed;

// Defines `Dist`, the files of the web app that `build.rs` built.
include!(concat!(env!("OUT_DIR"), "/dist.rs"));

/// The embedded files.
pub const WEB_APP: WebApp = WebApp(file);

fn file(path: &str) -> Option<WebFile> {
    Dist::get(path).map(|file| WebFile {
        sha256: file.metadata.sha256_hash(),
        data: file.data,
    })
}
