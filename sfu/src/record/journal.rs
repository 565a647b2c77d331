//! The journal that extends an open recording's manifest, so that index uploads grow linearly with its length. Pure.
//!
//! ```text
//!   manifest.json (segments 0..2000)   journal-002000.json (32 segments)   journal-002032.json (the rest)
//! ```
//!
//! One file is written after each segment: the manifest if it has grown by a fixed fraction, and otherwise the last
//! page. A page is named after the number of segments before it, so a reader follows the pages without a listing, and
//! never reads one that the manifest already covers. A complete manifest needs no journal.

use crate::record::manifest::{Entry, Init, Manifest};
use serde::{Deserialize, Serialize};

/// Segments in a full page.
const PAGE_SEGMENTS: usize = 32;
/// The manifest is rewritten when it has grown by one part in this many. All its versions together therefore have about
/// this multiple of its final size, and a reader needs one page for every 1,024 segments.
const GROWTH_DIVISOR: usize = 32;

/// File name of the page that follows this many segments.
pub fn page_name(segments_before: usize) -> String {
    format!("journal-{segments_before:06}.json")
}

/// Consecutive additions to a manifest.
#[derive(Debug, Serialize, Deserialize)]
pub struct JournalPage {
    inits: Vec<Init>,
    segments: Vec<Entry>,
}

impl JournalPage {
    /// Whether another page may follow.
    pub fn is_full(&self) -> bool {
        self.segments.len() >= PAGE_SEGMENTS
    }

    /// Extends the manifest that ends where this page starts.
    pub fn append_to(self, manifest: &mut Manifest) {
        manifest.inits.extend(self.inits);
        manifest.segments.extend(self.segments);
    }
}

/// The writer's position. The default, with nothing stored, requires the whole manifest next.
#[derive(Default)]
pub(crate) struct JournalCursor {
    segments_in_manifest: usize,
    segments_before_page: usize,
    inits_before_page: usize,
}

impl JournalCursor {
    /// Returns the name and content of the page to write, or `None` if the whole manifest is due. The caller must reset
    /// the cursor unless that write succeeds.
    pub(crate) fn advance(&mut self, manifest: &Manifest) -> Option<(String, JournalPage)> {
        let growth = manifest.segments.len() - self.segments_in_manifest;
        if manifest.complete || growth * GROWTH_DIVISOR >= self.segments_in_manifest {
            self.segments_in_manifest = manifest.segments.len();
            self.start_page_after(manifest);
            return None;
        }
        let name = page_name(self.segments_before_page);
        let page = JournalPage {
            inits: manifest.inits[self.inits_before_page..].to_vec(),
            segments: manifest.segments[self.segments_before_page..].to_vec(),
        };
        if page.is_full() {
            self.start_page_after(manifest);
        }
        Some((name, page))
    }

    fn start_page_after(&mut self, manifest: &Manifest) {
        self.segments_before_page = manifest.segments.len();
        self.inits_before_page = manifest.inits.len();
    }
}
