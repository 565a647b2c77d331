//! Reads the frame size from an H.264 sequence parameter set (ITU-T H.264, section 7.3.2.1).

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
pub(crate) fn size(sps: &[u8]) -> Option<(u16, u16)> {
    let mut bytes = Vec::with_capacity(sps.len());
    let mut zeros = 0;
    for &byte in sps.get(1..)? {
        // Remove emulation prevention bytes (00 00 03). Each one ends its run of zeros, so a 03 after it is data.
        if byte != 3 || zeros < 2 {
            bytes.push(byte);
        }
        zeros = if byte == 0 { zeros + 1 } else { 0 };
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
