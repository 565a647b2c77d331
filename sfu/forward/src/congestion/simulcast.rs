//! A stream's simulcast layers: their bitrates, their order, and a subscriber's cap on them.

/// A layer whose last packet is this much older than another layer's is inactive.
const INACTIVE_AFTER_MS: u64 = 1_500;

/// Measures a track's bitrate as an exponentially weighted moving average.
#[derive(Clone, Copy, Debug, Default)]
pub struct BitrateMeter {
    window_start: u64,
    bytes: u64,
    rate: u64,
    last_packet_at: u64,
}

impl BitrateMeter {
    /// Records a packet received at `now` (ms).
    pub fn packet(&mut self, bytes: usize, now: u64) {
        const WINDOW_MS: u64 = 500;
        if now >= self.window_start + WINDOW_MS {
            let sample = self.bytes * 8_000 / (now - self.window_start);
            self.rate = if self.rate == 0 {
                sample
            } else if now > self.last_packet_at + INACTIVE_AFTER_MS {
                // A paused layer returns at its previous rate. Averaging in the pause would weaken probes for it.
                self.rate
            } else {
                // Smooth the samples: one keyframe can be as large as a second of delta frames.
                (self.rate * 3 + sample) / 4
            };
            (self.window_start, self.bytes) = (now, 0);
        }
        self.bytes += bytes as u64;
        self.last_packet_at = now;
    }

    /// Records a packet that fills a gap, which does not show that the track is still being encoded.
    pub fn late_packet(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    /// Bitrate in bit/s, or 0 if not yet known.
    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// Arrival time of the last packet (ms).
    pub fn last_packet_at(&self) -> u64 {
        self.last_packet_at
    }
}

/// The current state of one simulcast layer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Layer {
    /// Track number.
    pub track: u8,
    /// Bitrate in bit/s, or 0 if unknown.
    pub rate: u64,
    /// Frame height in pixels, or 0 if unknown.
    pub height: u16,
    /// Arrival time of the last packet (ms).
    pub last_packet_at: u64,
}

/// Removes inactive layers and sorts the rest, lowest first: by height if all heights are known, otherwise by bitrate.
pub fn sort(layers: &mut alloc::vec::Vec<Layer>) {
    let newest = layers.iter().map(|layer| layer.last_packet_at).max().unwrap_or(0);
    layers.retain(|layer| layer.last_packet_at + INACTIVE_AFTER_MS >= newest);
    let sized = layers.iter().all(|layer| layer.height > 0);
    layers.sort_by_key(|layer| (if sized { u64::from(layer.height) } else { layer.rate }, layer.track));
}

/// The highest layer that a subscriber wants.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum MaxLayer {
    /// No cap.
    #[default]
    Unlimited,
    /// The lowest layer with at least this height.
    Height(u16),
    /// The layer with this track number.
    Track(u8),
}

impl MaxLayer {
    /// Lowers the cap by `steps` layers, stopping at the lowest.
    pub fn lowered(self, steps: u8, layers: &[Layer]) -> MaxLayer {
        if steps == 0 || layers.is_empty() {
            return self;
        }
        MaxLayer::Track(layers[self.max_index(layers).saturating_sub(steps.into())].track)
    }

    /// Index of the highest allowed layer. `layers` must not be empty.
    pub(super) fn max_index(self, layers: &[Layer]) -> usize {
        let last = layers.len() - 1;
        match self {
            MaxLayer::Unlimited => last,
            MaxLayer::Height(height) => layers.iter().position(|l| l.height >= height).unwrap_or(last),
            MaxLayer::Track(track) => layers.iter().position(|l| l.track == track).unwrap_or(last),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;

    fn three_layers() -> Vec<Layer> {
        let layer = |track, rate, height| Layer {
            track,
            rate,
            height,
            last_packet_at: 0,
        };
        vec![layer(4, 150_000, 180), layer(2, 500_000, 360), layer(3, 1_500_000, 720)]
    }

    #[test]
    fn shedding_lowers_the_cap() {
        for (cap, steps, expect) in [
            (MaxLayer::Unlimited, 0, MaxLayer::Unlimited),
            (MaxLayer::Unlimited, 1, MaxLayer::Track(2)),
            (MaxLayer::Height(300), 1, MaxLayer::Track(4)),
            (MaxLayer::Unlimited, 3, MaxLayer::Track(4)),
        ] {
            assert_eq!(cap.lowered(steps, &three_layers()), expect, "{cap:?} less {steps}");
        }
        assert_eq!(MaxLayer::Unlimited.lowered(1, &[]), MaxLayer::Unlimited);
    }

    #[test]
    fn sorts_layers_and_drops_inactive_ones() {
        let mut layers = three_layers();
        layers.reverse();
        sort(&mut layers);
        assert_eq!(layers, three_layers());
        // With a height missing, layers sort by bitrate.
        layers[0].height = 0;
        layers[0].rate = 9_000_000;
        sort(&mut layers);
        assert_eq!(layers.iter().map(|l| l.track).collect::<Vec<_>>(), [2, 3, 4]);
        // The publisher's uplink is congested and its highest layer has stopped.
        (
            layers[0].last_packet_at,
            layers[1].last_packet_at,
            layers[2].last_packet_at,
        ) = (5_000, 3_000, 4_000);
        sort(&mut layers);
        assert_eq!(layers.iter().map(|l| l.track).collect::<Vec<_>>(), [2, 4]);
    }

    #[test]
    fn measures_bitrate() {
        let mut meter = BitrateMeter::default();
        for frame in 0..120 {
            meter.packet(1_000, 10_000 + frame * 33);
        }
        assert!((230_000..250_000).contains(&meter.rate()), "{}", meter.rate());
    }

    #[test]
    fn a_pause_does_not_lower_the_bitrate() {
        let mut meter = BitrateMeter::default();
        for frame in 0..120 {
            meter.packet(1_000, frame * 33);
        }
        for frame in 0..120 {
            meter.packet(1_000, 60_000 + frame * 33);
            assert!(
                (230_000..250_000).contains(&meter.rate()),
                "{} at frame {frame}",
                meter.rate()
            );
        }
    }
}
