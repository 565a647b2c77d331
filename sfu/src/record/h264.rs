//! H.264 depacketization (RFC 6184): converts RTP payloads to length-prefixed NAL units and collects parameter sets.
//!
//! The depacketizer of `rtc` 0.21.1 is not used because it indexes out of bounds on a truncated STAP-A and does not
//! keep parameter sets.

const IDR: u8 = 5;
const SPS: u8 = 7;
const PPS: u8 = 8;
const DELIMITER: u8 = 9;
const STAP_A: u8 = 24;
const FU_A: u8 = 28;

/// The latest sequence and picture parameter sets. Each is empty until received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParameterSets {
    /// Sequence parameter set, including its NAL header.
    pub sps: Vec<u8>,
    /// Picture parameter set, including its NAL header.
    pub pps: Vec<u8>,
}

impl ParameterSets {
    /// Prepends the sets to a frame of length-prefixed NAL units.
    pub(crate) fn prepend_to(&self, frame: &[u8]) -> Vec<u8> {
        let length = |unit: &[u8]| (unit.len() as u32).to_be_bytes();
        [&length(&self.sps), &self.sps[..], &length(&self.pps), &self.pps, frame].concat()
    }
}

/// One frame's length-prefixed NAL units.
#[derive(Debug, Default)]
pub(super) struct AccessUnit {
    pub(super) bytes: Vec<u8>,
    pub(super) idr: bool,
    /// Offset of the FU-A unit under assembly. Its length is written with the last fragment.
    fragment: Option<usize>,
}

impl AccessUnit {
    /// Appends a payload's NAL units. Returns `None` if it is malformed.
    pub(super) fn append(&mut self, payload: &[u8], sets: &mut ParameterSets) -> Option<()> {
        let first = *payload.first()?;
        match first & 0x1f {
            1..=23 => self.unit(payload, sets),
            STAP_A => {
                let mut rest = payload.get(1..)?;
                while !rest.is_empty() {
                    let length = usize::from(u16::from_be_bytes([rest[0], *rest.get(1)?]));
                    self.unit(rest.get(2..2 + length)?, sets)?;
                    rest = &rest[2 + length..];
                }
                Some(())
            }
            FU_A => self.fragment(first, *payload.get(1)?, payload.get(2..)?),
            _ => None,
        }
    }

    fn fragment(&mut self, first: u8, second: u8, rest: &[u8]) -> Option<()> {
        let (starts, ends) = (second & 0x80 != 0, second & 0x40 != 0);
        if starts == self.fragment.is_some() {
            return None;
        }
        if starts {
            self.fragment = Some(self.bytes.len());
            self.idr |= second & 0x1f == IDR;
            self.bytes
                .extend_from_slice(&[0, 0, 0, 0, (first & 0xe0) | (second & 0x1f)]);
        }
        self.bytes.extend_from_slice(rest);
        if ends {
            let at = self.fragment.take()?;
            let length = u32::try_from(self.bytes.len() - at - 4).ok()?;
            self.bytes.get_mut(at..at + 4)?.copy_from_slice(&length.to_be_bytes());
        }
        Some(())
    }

    fn unit(&mut self, unit: &[u8], sets: &mut ParameterSets) -> Option<()> {
        if self.fragment.is_some() {
            return None;
        }
        match unit.first()? & 0x1f {
            SPS => sets.sps = unit.to_vec(),
            PPS => sets.pps = unit.to_vec(),
            DELIMITER => {}
            kind => {
                self.idr |= kind == IDR;
                self.bytes
                    .extend_from_slice(&u32::try_from(unit.len()).ok()?.to_be_bytes());
                self.bytes.extend_from_slice(unit);
            }
        }
        Some(())
    }

    /// Whether no fragmented unit is left unfinished.
    pub(super) fn is_complete(&self) -> bool {
        self.fragment.is_none()
    }
}
