//! The entry point of the `rushroom` binary.
//!
//! Only this file depends on the git commit and on the web app, so a change of either recompiles no library.

use std::process::ExitCode;

/// Chosen because a bid makes dozens of small allocations that other threads free (docs/architecture.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `git archive` replaces the placeholder in this file with the commit (`.gitattributes`).
const ARCHIVE_COMMIT: &str = include_str!("../COMMIT");
const CHECKOUT_COMMIT: &str = git_version::git_version!(
    args = ["--always", "--abbrev=40", "--dirty", "--exclude=*"],
    fallback = "unknown"
);

fn main() -> ExitCode {
    // The archive comes first, because it may have been unpacked inside another repository.
    let archive = Some(ARCHIVE_COMMIT.trim()).filter(|commit| !commit.starts_with('$'));
    rushroom_cli::run(archive.unwrap_or(CHECKOUT_COMMIT), web_bundle::WEB_APP)
}
