//! Writes the multivariant playlist and the media playlists of a window.

use crate::hls::resource::{DIRECTORY, Resource};
use crate::hls::window::{LISTED_SEGMENTS, Segment, Window};
use crate::hls::{MS, slate};
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// Parts are listed for this many target durations.
const PARTS_LISTED_TARGETS: u64 = 3;
/// Allowance for audio and the container in `BANDWIDTH`.
const AUDIO_BITRATE: u64 = 160_000;
const HEADER: &str = "#EXTM3U\n#EXT-X-VERSION:9";

/// The multivariant playlist.
pub(super) struct MultivariantPlaylist<'a> {
    pub(super) window: &'a Window,
}

impl MultivariantPlaylist<'_> {
    /// `FRAME-RATE` is the rendition's maximum, and every rendition may show the slate.
    fn frame_rate(&self, rendition: usize) -> u64 {
        let rate = |segment: &Segment| {
            let frames: u64 = segment.fragments(rendition).map(|part| u64::from(part.frames)).sum();
            let duration_ms = (segment.end - segment.start) / MS;
            (duration_ms >= 1_000).then(|| (frames * 1_000 + duration_ms / 2) / duration_ms)
        };
        let rates = self.window.segments.iter().filter_map(rate);
        rates.fold(slate::FRAME_RATE, u64::max)
    }
}

impl Display for MultivariantPlaylist<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        for (rendition, variant) in self.window.variants.iter().enumerate() {
            let Some(init) = self.window.segments.back().and_then(|open| open.init(rendition)) else {
                continue;
            };
            let (format, height) = (&init.format, u64::from(variant.height));
            // The rendition may be carrying another layer, which has the same aspect ratio.
            let width = u64::from(format.width) * height / u64::from(format.height.max(1));
            // Players read this once, possibly while the layer is paused or ramping up. The floor is a usual bitrate.
            let video = (variant.bitrate * 5 / 4).max(width * height * 27 / 16);
            let (peak, average) = (video + AUDIO_BITRATE, video * 4 / 5 + AUDIO_BITRATE);
            let codecs = format!("{},{}", format.name(), self.window.audio.name());
            write!(f, "#EXT-X-STREAM-INF:BANDWIDTH={peak},AVERAGE-BANDWIDTH={average}")?;
            write!(f, ",CODECS=\"{codecs}\",RESOLUTION={width}x{height}")?;
            writeln!(f, ",FRAME-RATE={}.000", self.frame_rate(rendition))?;
            writeln!(f, "{DIRECTORY}{}", Resource::Playlist(rendition))?;
        }
        Ok(())
    }
}

/// The media playlist of one rendition.
pub(super) struct MediaPlaylist<'a> {
    pub(super) window: &'a Window,
    pub(super) rendition: usize,
}

impl MediaPlaylist<'_> {
    fn write_header(&self, f: &mut Formatter<'_>, first: &Segment) -> fmt::Result {
        let part_target = self.window.part_target;
        let hold_back = seconds(self.window.hold_back());
        writeln!(f, "{HEADER}\n#EXT-X-TARGETDURATION:{}", self.window.target_s)?;
        writeln!(
            f,
            "#EXT-X-SERVER-CONTROL:CAN-BLOCK-RELOAD=YES,PART-HOLD-BACK={hold_back}"
        )?;
        writeln!(f, "#EXT-X-PART-INF:PART-TARGET={}", seconds(part_target))?;
        writeln!(f, "#EXT-X-MEDIA-SEQUENCE:{}", first.msn)?;
        writeln!(f, "#EXT-X-DISCONTINUITY-SEQUENCE:{}", first.discontinuity)
    }

    fn write_segment_tags(&self, f: &mut Formatter<'_>, segment: &Segment, previous: Option<&Segment>) -> fmt::Result {
        let is_continued = previous.is_some_and(|previous| previous.discontinuity == segment.discontinuity);
        if previous.is_some() && !is_continued {
            writeln!(f, "#EXT-X-DISCONTINUITY")?;
        }
        if !is_continued && let Some(init) = segment.init(self.rendition) {
            writeln!(f, "#EXT-X-MAP:URI=\"{}\"", Resource::Init(init.number))?;
        }
        let date = date_time(self.window.zero_unix_ms + segment.start / MS);
        writeln!(f, "#EXT-X-PROGRAM-DATE-TIME:{date}")
    }

    fn write_parts(&self, f: &mut Formatter<'_>, segment: &Segment) -> fmt::Result {
        for part in &segment.parts {
            let flag = match part.fragment(self.rendition) {
                Some(fragment) if fragment.is_independent => ",INDEPENDENT=YES",
                _ => "",
            };
            let (duration, uri) = (seconds(part.duration), Resource::Part(self.rendition, part.number));
            writeln!(f, "#EXT-X-PART:DURATION={duration},URI=\"{uri}\"{flag}")?;
        }
        Ok(())
    }

    fn write_footer(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.window.has_ended {
            return writeln!(f, "#EXT-X-ENDLIST");
        }
        let hint = Resource::Part(self.rendition, self.window.next_part);
        writeln!(f, "#EXT-X-PRELOAD-HINT:TYPE=PART,URI=\"{hint}\"")?;
        let (msn, part) = self.window.last_part().unwrap_or_default();
        for other in (0..self.window.variants.len()).filter(|other| *other != self.rendition) {
            let uri = Resource::Playlist(other);
            writeln!(
                f,
                "#EXT-X-RENDITION-REPORT:URI=\"{uri}\",LAST-MSN={msn},LAST-PART={part}"
            )?;
        }
        Ok(())
    }
}

impl Display for MediaPlaylist<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (window, end) = (self.window, self.window.end());
        let (newest, _) = window.last_part().unwrap_or_default();
        let is_listed = |segment: &&Segment| {
            let is_recent = segment.end + LISTED_SEGMENTS * window.target() > end;
            segment.msn <= newest && (is_recent || segment.msn + LISTED_SEGMENTS >= newest)
        };
        let mut previous: Option<&Segment> = None;
        for segment in window.segments.iter().filter(is_listed) {
            if previous.is_none() {
                self.write_header(f, segment)?;
            }
            self.write_segment_tags(f, segment, previous)?;
            if segment.end + PARTS_LISTED_TARGETS * window.target() > end {
                self.write_parts(f, segment)?;
            }
            if window.is_complete(segment.msn) {
                let uri = Resource::Segment(self.rendition, segment.msn);
                writeln!(f, "#EXTINF:{},\n{uri}", seconds(segment.end - segment.start))?;
            }
            previous = Some(segment);
        }
        self.write_footer(f)
    }
}

fn seconds(duration: u64) -> String {
    format!("{:.5}", duration as f64 / (1_000 * MS) as f64)
}

/// Formats Unix time as in RFC 3339.
pub(super) fn date_time(unix_ms: u64) -> String {
    // The time can come from another node's checkpoint, and RFC 3339 ends with the year 9999.
    let epoch = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
    format!("{:.3}Z", epoch.saturating_add(Duration::from_millis(unix_ms)))
}
