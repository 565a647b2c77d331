//! The manifest stored with each recording: its files, with their times, digests and gaps.
//!
//! The manifest or its journal is written after every segment, so a crash leaves a valid recording that is not marked
//! `complete`. The node finalizes such a recording when it restarts (`Manifest::close`). Playlists are generated from
//! the manifest on request.

use crate::record::segment::{Mark, Segment, sha256};
use serde::{Deserialize, Serialize};

/// The manifest's format tag. Readers must not touch a recording with a different tag.
pub const FORMAT: &str = "rushroom-recording/1";

/// An initialization segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Init {
    /// File name.
    pub name: String,
    /// Codecs string (RFC 6381).
    pub codecs: String,
    /// File size.
    pub bytes: u64,
    /// Hex digest of the file.
    pub sha256: String,
    /// Absent for the first initialization segment, and in recordings of releases up to 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<JoinedInit>,
}

/// An initialization segment that also describes all earlier media segments, to join them into one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinedInit {
    /// File name.
    pub name: String,
    /// File size.
    pub bytes: u64,
    /// Hex digest of the file.
    pub sha256: String,
}

/// A media segment, stored or missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// File name.
    pub name: String,
    /// Index into `Manifest::inits`.
    pub init: usize,
    /// Start, as Unix time.
    pub start_us: u64,
    /// Duration.
    pub duration_us: u64,
    /// File size.
    pub bytes: u64,
    /// Hex digest of the file.
    pub sha256: String,
    /// Whether media was lost in or immediately before this segment.
    pub lossy: bool,
    /// Whether the file is absent because the store was too slow or rejected it.
    pub missing: bool,
    /// Relates this segment to the auction's clock. `None` if that clock was unavailable or stalled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<Mark>,
}

/// The index of one recording.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Always `FORMAT`.
    pub format: String,
    /// The auction.
    pub auction: String,
    /// The stream id. Each publication is a separate recording.
    pub stream: String,
    /// The node that recorded it.
    pub node: u64,
    /// Whether the recording has ended.
    pub complete: bool,
    /// Whether the node stopped before the stream did, losing everything after the last segment.
    pub broken_off: bool,
    /// Initialization segments.
    pub inits: Vec<Init>,
    /// Media segments, in order.
    pub segments: Vec<Entry>,
}

impl Manifest {
    /// An empty manifest.
    pub fn new(node: u64, auction: &str, stream: &str) -> Manifest {
        Manifest {
            format: FORMAT.into(),
            auction: auction.into(),
            stream: stream.into(),
            node,
            ..Manifest::default()
        }
    }

    /// Adds a segment. Returns the names and contents of its files, in the order in which to store them.
    pub fn add(&mut self, segment: Segment) -> Vec<(String, Vec<u8>)> {
        let mut files = Vec::new();
        if let Some(init) = segment.init {
            let name = format!("init-{}.mp4", self.inits.len());
            let video = segment.tracks.video.as_ref().map(|video| video.name());
            let audio = segment.tracks.audio.then(|| "opus".to_owned());
            let codecs = video.into_iter().chain(audio).collect::<Vec<_>>().join(",");
            let joined = segment.joined_init.map(|init| {
                let joined = JoinedInit {
                    name: format!("init-{}-joined.mp4", self.inits.len()),
                    bytes: init.len() as u64,
                    sha256: sha256(&init),
                };
                files.push((joined.name.clone(), init));
                joined
            });
            self.inits.push(Init {
                name: name.clone(),
                codecs,
                bytes: init.len() as u64,
                sha256: sha256(&init),
                joined,
            });
            files.push((name, init));
        }
        let name = format!("{:06}.m4s", segment.number);
        self.segments.push(Entry {
            name: name.clone(),
            init: self.inits.len().saturating_sub(1),
            start_us: segment.start_us,
            duration_us: segment.duration_us,
            bytes: segment.bytes.len() as u64,
            sha256: segment.sha256,
            lossy: segment.lossy,
            missing: false,
            mark: segment.mark,
        });
        files.push((name, segment.bytes));
        files
    }

    /// Marks a segment as missing from the store.
    pub fn missed(&mut self, name: &str) {
        for entry in self.segments.iter_mut().filter(|entry| entry.name == name) {
            entry.missing = true;
        }
    }

    /// Finalizes a recording that a crash left open. Returns false if it was already complete.
    pub fn close(&mut self) -> bool {
        let open = !self.complete;
        (self.complete, self.broken_off) = (true, self.broken_off || open);
        open
    }
}
