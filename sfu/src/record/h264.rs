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

/// Reads bits, most significant first.
struct BitReader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl BitReader<'_> {
    fn bit(&mut self) -> Option<u32> {
        let byte = *self.bytes.get(self.at / 8)?;
        let bit = byte >> (7 - self.at % 8) & 1;
        self.at += 1;
        Some(u32::from(bit))
    }

    fn bits(&mut self, count: u32) -> Option<u32> {
        (0..count).try_fold(0, |value: u32, _| Some(value << 1 | self.bit()?))
    }

    /// Reads an unsigned Exp-Golomb code. It also skips a signed one, which has the same length.
    fn exp_golomb(&mut self) -> Option<u32> {
        let mut zeros = 0;
        while self.bit()? == 0 {
            zeros += 1;
            if zeros > 24 {
                return None;
            }
        }
        Some((1 << zeros) - 1 + self.bits(zeros)?)
    }

    fn signed(&mut self) -> Option<i32> {
        let number = self.exp_golomb()? as i32;
        Some(if number % 2 == 0 { -(number / 2) } else { number / 2 + 1 })
    }

    fn scaling_list(&mut self, length: usize) -> Option<()> {
        let (mut last, mut next) = (8i32, 8i32);
        for _ in 0..length {
            if next != 0 {
                next = (last + self.signed()?).rem_euclid(256);
            }
            last = if next == 0 { last } else { next };
        }
        Some(())
    }
}

/// The cropped width and height in a sequence parameter set.
pub fn size(sps: &[u8]) -> Option<(u16, u16)> {
    let mut bytes = Vec::with_capacity(sps.len());
    for &byte in sps.get(1..)? {
        // Remove emulation prevention bytes (00 00 03).
        if !(byte == 3 && bytes.ends_with(&[0, 0])) {
            bytes.push(byte);
        }
    }
    let mut bits = BitReader { bytes: &bytes, at: 24 };
    let profile = *bytes.first()?;
    bits.exp_golomb()?;
    let mut chroma = 1;
    if [100, 110, 122, 244, 44, 83, 86, 118, 128].contains(&profile) {
        chroma = bits.exp_golomb()?;
        if chroma == 3 {
            bits.bit()?;
        }
        bits.exp_golomb()?;
        bits.exp_golomb()?;
        bits.bit()?;
        if bits.bit()? == 1 {
            for list in 0..if chroma == 3 { 12 } else { 8 } {
                if bits.bit()? == 1 {
                    bits.scaling_list(if list < 6 { 16 } else { 64 })?;
                }
            }
        }
    }
    bits.exp_golomb()?;
    match bits.exp_golomb()? {
        0 => drop(bits.exp_golomb()?),
        1 => {
            bits.bit()?;
            bits.exp_golomb()?;
            bits.exp_golomb()?;
            for _ in 0..bits.exp_golomb()?.min(255) {
                bits.exp_golomb()?;
            }
        }
        _ => {}
    }
    bits.exp_golomb()?;
    bits.bit()?;
    let (width, rows) = ((bits.exp_golomb()? + 1) * 16, bits.exp_golomb()? + 1);
    let frames = bits.bit()?;
    if frames == 0 {
        bits.bit()?;
    }
    bits.bit()?;
    let height = rows.checked_mul(16 * (2 - frames))?;
    let (mut cut_x, mut cut_y) = (0, 0);
    if bits.bit()? == 1 {
        let unit_x = if chroma == 1 || chroma == 2 { 2 } else { 1 };
        let unit_y = (if chroma == 1 { 2 } else { 1 }) * (2 - frames);
        cut_x = bits
            .exp_golomb()?
            .checked_add(bits.exp_golomb()?)?
            .checked_mul(unit_x)?;
        cut_y = bits
            .exp_golomb()?
            .checked_add(bits.exp_golomb()?)?
            .checked_mul(unit_y)?;
    }
    let fits = |whole: u32, cut: u32| u16::try_from(whole.checked_sub(cut)?).ok().filter(|size| *size > 0);
    Some((fits(width, cut_x)?, fits(height, cut_y)?))
}
