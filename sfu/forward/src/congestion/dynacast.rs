//! Decides which simulcast layers a publisher may pause because no subscriber wants them (LiveKit's "dynacast").
//!
//! Demand is one number, the greatest frame height that any subscriber wants. It does not depend on the layers being
//! sent, so a paused layer can return. The layers below that height stay on, because subscribers climb and fall through
//! them. Only the highest layers are therefore paused, as a browser does when its uplink is congested.

/// The height that stands for a subscriber without a cap, and for unknown demand.
pub const UNLIMITED_HEIGHT: u16 = u16::MAX;
/// How long a layer must be unwanted before it is paused. Resuming it costs a keyframe and a few seconds.
const PAUSE_AFTER_MS: u64 = 10_000;

/// Applies hysteresis to the demand for one stream's layers.
#[derive(Clone, Debug, Default)]
pub struct LayerPauser {
    /// Per layer, lowest first: the first of the consecutive polls that found it unwanted.
    unwanted_since_ms: [Option<u64>; u8::BITS as usize],
}

impl LayerPauser {
    /// Returns the layers to pause, with bit 0 for the lowest, which is never set. `heights` has every layer, paused or
    /// not, in ascending order. If a height is unknown (0), so is the order, and nothing is paused.
    pub fn poll(&mut self, heights: &[u16], wanted_height: u16, now_ms: u64) -> u8 {
        let highest_wanted = heights
            .iter()
            .position(|height| *height >= wanted_height)
            .filter(|_| !heights.contains(&0));
        let mut paused = 0u8;
        for (index, since_ms) in self.unwanted_since_ms.iter_mut().enumerate() {
            let is_unwanted = index < heights.len() && highest_wanted.is_some_and(|highest| index > highest);
            if !is_unwanted {
                *since_ms = None;
            } else if now_ms >= *since_ms.get_or_insert(now_ms) + PAUSE_AFTER_MS {
                paused |= 1 << index;
            }
        }
        paused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEIGHTS: [u16; 3] = [180, 360, 720];

    #[test]
    fn pauses_the_layers_above_the_wanted_height() {
        let table: [(&[u16], u16, u8); 10] = [
            (&HEIGHTS, 0, 0b110),
            (&HEIGHTS, 180, 0b110),
            (&HEIGHTS, 181, 0b100),
            (&HEIGHTS, 361, 0),
            (&HEIGHTS, 2_160, 0),
            (&HEIGHTS, UNLIMITED_HEIGHT, 0),
            (&[0, 180, 360], 0, 0),
            (&[720], 0, 0),
            (&[], 0, 0),
            (&[1, 2, 3, 4, 5, 6, 7, 8, 9], 0, 0b1111_1110),
        ];
        for (heights, wanted, expect) in table {
            let mut pauser = LayerPauser::default();
            let polls = [5_000, 14_999, 15_000].map(|now_ms| pauser.poll(heights, wanted, now_ms));
            assert_eq!(polls, [0, 0, expect], "{heights:?} for {wanted}");
        }
    }

    #[test]
    fn demand_resumes_a_layer_at_once_and_restarts_its_wait() {
        let mut pauser = LayerPauser::default();
        for (now_ms, wanted, expect) in [
            (0, 0, 0),
            (10_000, 0, 0b110),
            (10_001, 300, 0b100),
            (11_000, 0, 0b100),
            (20_999, 0, 0b100),
            (21_000, 0, 0b110),
            (21_001, UNLIMITED_HEIGHT, 0),
        ] {
            assert_eq!(pauser.poll(&HEIGHTS, wanted, now_ms), expect, "at {now_ms}");
        }
    }

    #[test]
    fn a_layer_that_starts_late_gets_its_own_wait() {
        let mut pauser = LayerPauser::default();
        pauser.poll(&HEIGHTS[..2], 0, 0);
        assert_eq!(pauser.poll(&HEIGHTS, 0, 10_000), 0b010);
        assert_eq!(pauser.poll(&HEIGHTS, 0, 20_000), 0b110);
    }
}
