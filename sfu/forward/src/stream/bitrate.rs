//! Judges whether a video layer's bitrate is too high for its audience.

/// Spans several keyframes.
const WINDOW_MS: u64 = 6_000;
/// The most that a pause counts for.
const PAUSE_MAX_MS: u64 = 1_000;

/// Compares a layer's bitrate with a limit. Once exceeded, the limit is lower, so that the result does not flicker.
#[derive(Clone, Copy, Debug)]
pub struct BitrateCheck {
    limit_kbps: u64,
    normal_kbps: u64,
    latest_ms: Option<u64>,
    window_ms: u64,
    window_bits: u64,
    is_exceeded: Option<bool>,
}

impl BitrateCheck {
    /// A viewer whose link does not carry a stream's lowest layer gets no video.
    pub const LOWEST_LAYER: BitrateCheck = BitrateCheck::new(1_000, 850);
    /// Many mobile links cannot sustain more.
    pub const HIGHEST_LAYER: BitrateCheck = BitrateCheck::new(4_500, 4_000);

    const fn new(limit_kbps: u64, normal_kbps: u64) -> BitrateCheck {
        BitrateCheck {
            limit_kbps,
            normal_kbps,
            latest_ms: None,
            window_ms: 0,
            window_bits: 0,
            is_exceeded: None,
        }
    }

    /// Records a frame or a packet.
    pub fn record(&mut self, bytes: usize, at_ms: u64) {
        let previous_ms = self.latest_ms.replace(at_ms).unwrap_or(at_ms);
        self.window_ms += at_ms.saturating_sub(previous_ms).min(PAUSE_MAX_MS);
        if self.window_ms >= WINDOW_MS {
            let limit_kbps = match self.is_exceeded {
                Some(true) => self.normal_kbps,
                _ => self.limit_kbps,
            };
            let kbps = core::mem::take(&mut self.window_bits) / core::mem::take(&mut self.window_ms);
            self.is_exceeded = Some(kbps > limit_kbps);
        }
        self.window_bits += 8 * bytes as u64;
    }

    /// The result of the last window. `None` during the first.
    pub fn is_exceeded(&self) -> Option<bool> {
        self.is_exceeded
    }
}
