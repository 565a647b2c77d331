//! Converts a window to and from the message in which it moves between nodes.

use super::{Fragment, InitSegment, Part, Segment, TARGET_MAX_S, TARGET_MIN_S, Variant, Window};
use crate::hls::{MS, slate};
use crate::record::h264::ParameterSets;
use crate::record::mp4::{AudioCodec, Video};
use crate::record::segment::AUDIO_RATE;
use bytes::Bytes;
use forward::Codec;
use proto::shard::v1 as pb;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

fn encode_segment(segment: &Segment, has_media: bool) -> pb::HlsSegment {
    let fragment = |fragment: &Fragment| pb::HlsFragment {
        is_independent: fragment.is_independent,
        frames: fragment.frames,
        body: if has_media {
            fragment.bytes.clone()
        } else {
            Bytes::new()
        },
    };
    let part = |part: &Part| pb::HlsPart {
        number: part.number,
        duration: part.duration as u32,
        audio_start: part.audio.start,
        audio_end: part.audio.end,
        fragments: part.fragments.iter().map(fragment).collect(),
    };
    pb::HlsSegment {
        msn: segment.msn,
        start: segment.start,
        discontinuity: segment.discontinuity,
        inits: segment.inits.iter().map(|init| init.number).collect(),
        parts: segment.parts.iter().map(part).collect(),
    }
}

fn decode_init(init: pb::HlsInit) -> Option<(u64, Arc<InitSegment>)> {
    let (sps, pps) = (init.sps.to_vec(), init.pps.to_vec());
    let format = Video::of(Codec::H264, &[], &ParameterSets { sps, pps })?;
    let (number, bytes) = (init.number, init.body);
    Some((number, Arc::new(InitSegment { number, format, bytes })))
}

impl Window {
    /// Describes the window, with the media of as many of its newest segments as fit into `media_bytes`.
    pub(in crate::hls) fn checkpoint(&self, media_bytes: usize) -> pb::HlsTimeline {
        let (mut segments, mut inits, mut size) = (Vec::new(), BTreeMap::new(), 0);
        for segment in self.segments.iter().rev() {
            size += (0..segment.inits.len()).map(|index| segment.size(index)).sum::<usize>();
            segments.push(encode_segment(segment, size <= media_bytes));
            inits.extend(segment.inits.iter().map(|init| (init.number, init)));
        }
        segments.reverse();
        let init = |init: &Arc<InitSegment>| pb::HlsInit {
            number: init.number,
            sps: init.format.sets.sps.clone().into(),
            pps: init.format.sets.pps.clone().into(),
            body: init.bytes.clone(),
        };
        let variant = |variant: &Variant| pb::HlsVariant {
            height: variant.height.into(),
            bitrate: variant.bitrate,
        };
        pb::HlsTimeline {
            zero_unix_ms: self.zero_unix_ms,
            part_target: self.part_target,
            target_duration_s: self.target_s,
            is_aac: self.audio == AudioCodec::Aac,
            has_ended: self.has_ended,
            next_part: self.next_part,
            next_init: self.next_init,
            variants: self.variants.iter().map(variant).collect(),
            inits: inits.into_values().map(init).collect(),
            segments,
            ..pb::HlsTimeline::default()
        }
    }

    /// A window with the same playlists. Media that was left out becomes the slate, because Chromium's player stops
    /// at the first failed request. `None` if the message is inconsistent.
    pub(in crate::hls) fn restore(timeline: pb::HlsTimeline) -> Option<Window> {
        let audio = if timeline.is_aac {
            AudioCodec::Aac
        } else {
            AudioCodec::Opus
        };
        let part_target = Duration::from_millis(timeline.part_target / MS);
        let variant = |variant: &pb::HlsVariant| Variant {
            height: variant.height as u16,
            bitrate: variant.bitrate,
        };
        let mut window = Window {
            target_s: timeline.target_duration_s.clamp(TARGET_MIN_S, TARGET_MAX_S),
            variants: timeline.variants.iter().map(variant).collect(),
            next_part: timeline.next_part,
            next_init: timeline.next_init,
            has_ended: timeline.has_ended,
            ..Window::new(part_target, audio, timeline.zero_unix_ms)
        };
        let inits: BTreeMap<_, _> = timeline.inits.into_iter().map(decode_init).collect::<Option<_>>()?;
        for saved in timeline.segments {
            let used = saved.inits.iter().map(|number| inits.get(number).cloned());
            let mut segment = Segment {
                msn: saved.msn,
                start: saved.start,
                end: saved.start,
                discontinuity: saved.discontinuity,
                inits: used.collect::<Option<_>>()?,
                parts: Vec::new(),
            };
            for part in saved.parts {
                let part = window.restore_part(&segment, part)?;
                segment.end += part.duration;
                segment.parts.push(part);
            }
            window.segments.push_back(segment);
        }
        window.is_playable().then_some(window)
    }

    /// The next part of `segment`.
    fn restore_part(&self, segment: &Segment, part: pb::HlsPart) -> Option<Part> {
        let duration = Some(u64::from(part.duration)).filter(|duration| *duration <= self.segment_max())?;
        let audio = part
            .audio_start
            .max(part.audio_end.saturating_sub(TARGET_MAX_S * AUDIO_RATE))..part.audio_end;
        let (span, silence) = (
            segment.end..segment.end + duration,
            slate::silence(self.audio, audio.clone()),
        );
        let mut fragments = Vec::new();
        for (fragment, init) in part.fragments.into_iter().zip(&segment.inits) {
            let mut bytes = fragment.body;
            if bytes.is_empty() {
                bytes = Fragment::slate(part.number, &init.format, span.clone(), &silence)
                    .ok()?
                    .bytes;
            }
            fragments.push(Fragment {
                bytes,
                is_independent: fragment.is_independent,
                frames: fragment.frames,
            });
        }
        Some(Part {
            number: part.number,
            duration,
            audio,
            fragments,
        })
    }
}
