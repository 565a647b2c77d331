//! The names of a stream's files.

use std::fmt;

/// The multivariant playlist.
pub(super) const INDEX: &str = "index.m3u8";
/// The directory of all other files.
pub(super) const DIRECTORY: &str = "live/";

/// A file in `DIRECTORY`. Rendition 0 is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    /// The media playlist of a rendition.
    Playlist(usize),
    /// An initialization segment, by its number.
    Init(u64),
    /// A segment, by rendition and media sequence number.
    Segment(usize, u64),
    /// A part, by rendition and number. Numbers run through the timeline, so that a preload hint stays valid
    /// whichever segment the part turns out to be in.
    Part(usize, u64),
}

impl Resource {
    /// Accepts only the canonical spelling, so that each file has one cache key.
    pub(super) fn parse(name: &str) -> Option<Resource> {
        let mut numbers = name.split(|c: char| !c.is_ascii_digit()).flat_map(str::parse::<u64>);
        let (first, second) = (numbers.next()?, numbers.next().unwrap_or(0));
        let rendition = usize::try_from(first).ok()?;
        let candidates = [
            Resource::Part(rendition, second),
            Resource::Playlist(rendition),
            Resource::Segment(rendition, second),
            Resource::Init(first),
        ];
        candidates.into_iter().find(|resource| resource.to_string() == name)
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Playlist(rendition) => write!(f, "r{rendition}.m3u8"),
            Resource::Init(number) => write!(f, "init{number}.mp4"),
            Resource::Segment(rendition, msn) => write!(f, "r{rendition}-s{msn}.m4s"),
            Resource::Part(rendition, number) => write!(f, "r{rendition}-p{number}.m4s"),
        }
    }
}
