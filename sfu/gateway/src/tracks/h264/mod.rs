//! Converts H.264 between FLV tags (ISO/IEC 14496-15) and frames of NAL units, without decoding it.

mod format;

pub(super) use self::format::{FrameSize, VideoFormat};

use super::frame::{Layer, VideoFrame};
use crate::flv::{Tag, TrackKind};
use bytes::{Buf, BufMut, Bytes};
use forward::codec::sps::parameter_set_id;
use std::collections::BTreeMap;

const IDR: u8 = 5;
const SEI: u8 = 6;
const SPS: u8 = 7;
const PPS: u8 = 8;
const MAX_NAL_UNITS: usize = 1_024;
/// Every IDR frame repeats all parameter sets.
const MAX_PARAMETER_SETS: usize = 31;
const MAX_PARAMETER_SET_BYTES: usize = 1_024;

fn unit_type(unit: &[u8]) -> u8 {
    unit.first().map_or(0, |header| header & 0x1f)
}

/// Takes a unit and its length prefix, if both are complete.
fn take_unit(data: &mut Bytes, prefix_bytes: usize) -> Option<Bytes> {
    let size = data.get(..prefix_bytes)?.get_uint(prefix_bytes) as usize;
    (size <= data.len() - prefix_bytes).then(|| data.split_to(prefix_bytes + size).slice(prefix_bytes..))
}

/// Keeps a track's parameter sets, which may come in its configuration or in its frames.
pub(super) struct AvcReader {
    layer: Layer,
    prefix_bytes: usize,
    /// By NAL unit type and id.
    parameter_sets: BTreeMap<(u8, u32), Bytes>,
    format: Option<VideoFormat>,
    /// Only the last SPS of a tag is parsed, because a crafted one takes thousands of steps.
    unparsed_sps: Option<Bytes>,
}

impl AvcReader {
    pub(super) fn new(layer: Layer) -> AvcReader {
        AvcReader {
            layer,
            prefix_bytes: 4,
            parameter_sets: BTreeMap::new(),
            format: None,
            unparsed_sps: None,
        }
    }

    /// That of the latest SPS, unless it was malformed.
    pub(super) fn format(&self) -> Option<VideoFormat> {
        self.format
    }

    /// Keeps what precedes the fault in a malformed record.
    pub(super) fn configure(&mut self, config: &Tag) {
        *self = AvcReader::new(self.layer);
        self.read_record(config.payload());
        self.update_format();
    }

    /// `None` if the tag is malformed or has no slice.
    pub(super) fn read(&mut self, tag: &Tag) -> Option<VideoFrame> {
        let mut data = tag.payload();
        let units = std::iter::from_fn(|| take_unit(&mut data, self.prefix_bytes));
        let mut nal_units: Vec<Bytes> = units.take(MAX_NAL_UNITS).collect();
        if data.len() >= self.prefix_bytes {
            return None;
        }
        // Delimiters and filler are useless to viewers, and RTP gives the types from 24 on another meaning.
        nal_units.retain(|unit| (1..=PPS).contains(&unit_type(unit)));
        for unit in nal_units
            .iter()
            .filter(|unit| unit_type(unit) >= SPS)
            .take(MAX_PARAMETER_SETS)
        {
            self.store(unit);
        }
        self.update_format();
        let is_idr = nal_units.iter().any(|unit| unit_type(unit) == IDR);
        if is_idr {
            let others = nal_units.into_iter().filter(|unit| unit_type(unit) <= SEI);
            nal_units = self.parameter_sets.values().cloned().chain(others).collect();
        }
        let has_slice = nal_units.iter().any(|unit| unit_type(unit) <= IDR);
        has_slice.then_some(VideoFrame {
            layer: self.layer,
            pts_ms: tag.pts_ms(),
            is_idr,
            nal_units,
        })
    }

    fn read_record(&mut self, mut record: Bytes) -> Option<()> {
        record.try_get_u32().ok()?; // version, profile and level
        self.prefix_bytes = usize::from(record.try_get_u8().ok()? & 3) + 1;
        for count_mask in [0x1f_u8, 0xff] {
            let count = record.try_get_u8().ok()? & count_mask;
            for _ in 0..count {
                self.store(&take_unit(&mut record, 2)?);
            }
        }
        Some(())
    }

    fn update_format(&mut self) {
        if let Some(sps) = self.unparsed_sps.take() {
            self.format = VideoFormat::from_sps(&sps);
        }
    }

    fn store(&mut self, unit: &Bytes) -> Option<()> {
        if unit.len() > MAX_PARAMETER_SET_BYTES {
            return None;
        }
        if unit_type(unit) == SPS {
            self.unparsed_sps = Some(unit.clone());
        }
        let key = (unit_type(unit), parameter_set_id(unit)?);
        // Some encoders use new ids for each IDR frame.
        if self.parameter_sets.len() >= MAX_PARAMETER_SETS && !self.parameter_sets.contains_key(&key) {
            let evicted = *self.parameter_sets.keys().find(|other| other.0 == key.0)?;
            self.parameter_sets.remove(&evicted);
        }
        // A slice of the tag would keep the whole frame in memory.
        self.parameter_sets.insert(key, Bytes::copy_from_slice(unit));
        Some(())
    }
}

/// The configuration tag for the parameter sets of an IDR frame.
pub(super) fn config_tag(idr: &VideoFrame) -> Option<Tag> {
    let mut body: Vec<u8> = vec![0x17, 0, 0, 0, 0, 1];
    body.put_slice(idr.nal_units.first()?.get(1..4)?);
    body.put_u8(0xff);
    for (wanted, reserved_bits) in [(SPS, 0xe0_u8), (PPS, 0)] {
        let units: Vec<&Bytes> = idr.nal_units.iter().filter(|unit| unit_type(unit) == wanted).collect();
        body.put_u8(reserved_bits | units.len() as u8);
        for unit in units {
            body.put_u16(unit.len() as u16);
            body.put_slice(unit);
        }
    }
    Some(Tag {
        kind: TrackKind::Video,
        dts_ms: 0,
        body: body.into(),
    })
}

pub(super) fn frame_tag(frame: &VideoFrame) -> Tag {
    let mut body: Vec<u8> = vec![if frame.is_idr { 0x17 } else { 0x27 }, 1, 0, 0, 0];
    for unit in &frame.nal_units {
        body.put_u32(unit.len() as u32);
        body.put_slice(unit);
    }
    Tag {
        kind: TrackKind::Video,
        dts_ms: frame.pts_ms,
        body: body.into(),
    }
}
