//! Keeps the clock in a demo video on time without encoding anything.
//!
//! Each clip is a minute long, shows its own position as `:SS.t`, and has a keyframe every second. At each second of
//! the wall clock, the publisher is given the clip from that second on. A frame therefore shows when it was sent, to
//! within one frame interval, also after a reconnect, which restarts the publisher's clip.

use anyhow::{Context as _, Result, ensure};
use client::media::ivf::Clip;
use std::time::{Duration, UNIX_EPOCH};

const SECONDS: usize = 60;
const IVF_HEADER_BYTES: usize = 32;
/// The second that is due, and the next one in case its replacement is late.
const EXCERPT_SECONDS: usize = 2;

/// A clip whose clock runs for one minute.
pub(crate) struct ClockClip {
    header: &'static [u8],
    clip: Clip,
}

impl ClockClip {
    pub(crate) fn parse(file: &'static [u8]) -> Result<ClockClip> {
        let clip = Clip::parse(&file.into()).context("reading a demo video")?;
        let (rate, scale) = clip.rate;
        ensure!(
            scale == 1 && clip.frames.len() == rate as usize * SECONDS,
            "a demo video must last one minute"
        );
        let header = &file[..IVF_HEADER_BYTES];
        Ok(ClockClip { header, clip })
    }

    /// An IVF file that starts at this second of the Unix epoch.
    pub(crate) fn excerpt(&self, unix_s: u64) -> Vec<u8> {
        let frames_per_s = self.clip.frames.len() / SECONDS;
        let first = (unix_s % SECONDS as u64) as usize * frames_per_s;
        let frames = self.clip.frames.iter().cycle().skip(first);
        let mut file = self.header.to_vec();
        for (timestamp, frame) in (0_u64..).zip(frames.take(EXCERPT_SECONDS * frames_per_s)) {
            file.extend_from_slice(&(frame.len() as u32).to_le_bytes());
            file.extend_from_slice(&timestamp.to_le_bytes());
            file.extend_from_slice(frame);
        }
        file
    }
}

/// Wall-clock time since the Unix epoch.
pub(crate) fn now() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Waits until the wall clock's next second begins, and returns it.
pub(crate) async fn next_second() -> u64 {
    let now = now();
    let next_s = now.as_secs() + 1;
    tokio::time::sleep(Duration::from_secs(next_s) - now).await;
    next_s
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::items::{CRAFTS, VINTAGE};

    #[test]
    fn every_second_of_every_video_starts_with_a_keyframe() {
        for (item, video) in CRAFTS.iter().chain(&VINTAGE) {
            let clip = ClockClip::parse(video).unwrap();
            for second in 0..60 {
                let excerpt = Clip::parse(&clip.excerpt(second).into()).unwrap();
                assert_eq!(excerpt.frames[0][0] & 1, 0, "{} at {second} s", item.title);
            }
        }
    }

    #[test]
    fn an_excerpt_starts_at_the_second_of_the_minute_and_wraps_around() {
        let clip = ClockClip::parse(CRAFTS[0].1).unwrap();
        let excerpt = Clip::parse(&clip.excerpt(1_000 * 60 + 59).into()).unwrap();
        let frames = &clip.clip.frames;
        assert_eq!(excerpt.frames, [&frames[59 * 20..], &frames[..20]].concat());
        assert_eq!(excerpt.rate, (20, 1));
    }

    #[test]
    fn a_clip_of_another_length_is_refused() {
        assert!(ClockClip::parse(client::media::CLIP).is_err());
    }
}
