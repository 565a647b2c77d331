//! Pictures and films of items, from what a seller's browser sends to what everybody's browser is shown.
//!
//! ```text
//!   upload, piece by piece --> uploads/ID/OFFSET …   --work--> items/AUCTION/ID/w320.webp w960.webp …
//!                              (a folder or a bucket)                          index.m3u8 0.m3u8 0_0001.ts …
//! ```
//!
//! **Nothing that a stranger sends is ever shown.** What is shown is made here, of pixels: so no file is two things at once, and nothing
//! that a camera wrote into it (a place, say) gets out. A picture's size is known from its first bytes, before memory is taken for it
//! (`picture`, `header`). Films are read by ffmpeg, which has had its mistakes: it runs in a cage (`cage`).
//!
//! **An upload has no state but its pieces**, so it goes on at any node that reads the same store, after any accident.
//!
//! Deliberately absent: who may do what, and which node works on what (`auction::goods`).

mod avif;
mod sandbox;
mod transcode;
mod decode_cost;
mod resize;
mod store;

pub use resize::PICTURE_MAX;
pub use store::{Head, Store, kind};

use serde::{Deserialize, Serialize};

/// Largest film, bytes.
pub const FILM_MAX: u64 = 2 << 30;

/// Why something can't be shown. The words are for its seller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct Failed {
    /// In a word or two, from the table of `web/src/i18n`.
    pub why: String,
    /// Trying again is no use.
    pub for_good: bool,
}

impl Failed {
    fn for_good(why: &str) -> Failed {
        Failed {
            why: why.into(),
            for_good: true,
        }
    }

    /// Our own trouble: another node, or a later hour, may have none.
    fn for_now(why: impl std::fmt::Display) -> Failed {
        tracing::warn!(%why, "a picture or film can't be made right now");
        Failed {
            why: "trouble".into(),
            for_good: false,
        }
    }
}

/// What a page needs to show one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shown {
    /// Width and height of the largest.
    pub w: u32,
    /// See `w`.
    pub h: u32,
    /// Widths that there are: `wWIDTH.webp`. Of a film: of a picture of it.
    pub sizes: Vec<u32>,
    /// Some pixels of it, as a `data:` URL: to be seen until the rest is there.
    pub blur: String,
    /// Of a film: how long it is, ms. It is played by `index.m3u8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub film_ms: Option<u64>,
}

/// What a file is, by its first bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// JPEG, PNG, GIF or WebP.
    Picture,
    /// MP4 and QuickTime, WebM and Matroska.
    Film,
}

/// Bytes that `sniff` wants to see.
pub const SNIFF: usize = 16;

/// What a file is. None: nothing that is taken.
#[must_use]
pub fn sniff(first: &[u8]) -> Option<Kind> {
    let is = |at: usize, magic: &[u8]| first.get(at..at + magic.len()) == Some(magic);
    let picture =
        is(0, b"\xff\xd8\xff") || is(0, b"\x89PNG\r\n\x1a\n") || is(0, b"GIF8") || is(0, b"RIFF") && is(8, b"WEBP");
    // Pictures of some phones are in the same boxes as films.
    let still = [b"heic", b"heix", b"mif1", b"msf1", b"avif", b"avis"]
        .iter()
        .any(|brand| is(8, *brand));
    let film = is(4, b"ftyp") && !still || is(0, b"\x1a\x45\xdf\xa3");
    if picture {
        Some(Kind::Picture)
    } else {
        film.then_some(Kind::Film)
    }
}

/// Makes an upload fit to be shown, and stores it under its auction. `tell` hears how far it is, ppm.
///
/// # Errors
/// `Failed`.
pub async fn work(
    store: &Store,
    upload: &str,
    auction: &str,
    kind: Kind,
    tell: impl Fn(u32) + Send + Sync,
) -> Result<Shown, Failed> {
    let made = match kind {
        Kind::Picture => {
            let bytes = store.whole(upload, PICTURE_MAX).await.map_err(Failed::for_now)?;
            resize::make(bytes).await?
        }
        Kind::Film => {
            let dir = store.workbench().map_err(Failed::for_now)?;
            store
                .copy(upload, &dir.path().join("in"))
                .await
                .map_err(Failed::for_now)?;
            transcode::make(store, auction, upload, dir.path(), tell).await?
        }
    };
    for (name, bytes) in made.files {
        store
            .put(auction, upload, &name, bytes)
            .await
            .map_err(Failed::for_now)?;
    }
    if let Some(plain) = made.plain {
        avif::later(store, auction, upload, plain);
    }
    Ok(made.shown)
}

/// Files that were made, and what a page needs to know of them.
struct Made {
    files: Vec<(String, bytes::Bytes)>,
    /// What more may be made of it.
    plain: Option<avif::Plain>,
    shown: Shown,
}

#[cfg(test)]
mod tests;
