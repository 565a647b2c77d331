//! Reads the bits and Exp-Golomb codes of an H.264 NAL unit (sections 7.2 and 9.1) or an AV1 OBU.

/// Every method returns `None` at the end of the unit.
pub(super) struct BitReader<'a> {
    rest: &'a [u8],
    byte: u8,
    bits_left: u8,
    zero_run: usize,
    has_emulation_prevention: bool,
}

impl<'a> BitReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> BitReader<'a> {
        BitReader {
            rest: bytes,
            byte: 0,
            bits_left: 0,
            zero_run: 0,
            has_emulation_prevention: false,
        }
    }

    /// Starts after the unit's header, and skips emulation prevention bytes.
    pub(super) fn for_nal_unit(unit: &'a [u8]) -> BitReader<'a> {
        BitReader {
            has_emulation_prevention: true,
            ..BitReader::new(unit.get(1..).unwrap_or_default())
        }
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        while self.bits_left == 0 {
            self.byte = *self.rest.split_off_first()?;
            let is_emulation_prevention = self.has_emulation_prevention && self.byte == 3 && self.zero_run >= 2;
            self.bits_left = if is_emulation_prevention { 0 } else { 8 };
            self.zero_run = if self.byte == 0 { self.zero_run + 1 } else { 0 };
        }
        self.bits_left -= 1;
        Some((self.byte >> self.bits_left) & 1 == 1)
    }

    /// Returns the last 32 of `count` bits.
    pub(super) fn bits(&mut self, count: u32) -> Option<u32> {
        (0..count).try_fold(0, |value: u32, _| Some((value << 1) | u32::from(self.flag()?)))
    }

    pub(super) fn unsigned(&mut self) -> Option<u32> {
        for zeros in 0..32 {
            if self.flag()? {
                return Some((1_u32 << zeros) - 1 + self.bits(zeros)?);
            }
        }
        None
    }

    pub(super) fn signed(&mut self) -> Option<i64> {
        let code = i64::from(self.unsigned()?);
        Some(if code % 2 == 0 { -code / 2 } else { code / 2 + 1 })
    }

    /// Skips signed or unsigned codes.
    pub(super) fn skip_codes(&mut self, count: u32) -> Option<()> {
        (0..count).try_for_each(|_| self.unsigned().map(drop))
    }

    /// Skips a flag, and the `count` bits that follow if it is set.
    pub(super) fn skip_optional(&mut self, count: u32) -> Option<()> {
        if self.flag()? {
            self.bits(count)?;
        }
        Some(())
    }
}
