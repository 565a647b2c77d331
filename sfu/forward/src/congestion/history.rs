//! The send history that matches TWCC feedback to packets.

use alloc::vec::Vec;

/// A power of two that covers over a second of a high-bitrate stream.
const HISTORY_LEN: usize = 1_024;

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// Low 32 bits of the send time.
    sent_us: u32,
    number: u16,
    /// 0 marks an empty slot.
    bytes: u16,
}

/// What feedback reported about one packet.
#[derive(Clone, Copy, Debug)]
pub(super) struct PacketReport {
    pub(super) sent_us: i64,
    /// On the receiver's clock. `None` if the packet was lost.
    pub(super) arrived_us: Option<i64>,
    /// Includes the audio sent since the previous packet, which shares the link but has no TWCC number.
    pub(super) bytes: i64,
}

/// Allocates on the first packet.
#[derive(Clone, Debug, Default)]
pub(super) struct SendHistory {
    slots: Vec<Slot>,
    next: u16,
    audio_bytes: i64,
}

impl SendHistory {
    pub(super) fn on_audio(&mut self, bytes: i64) {
        self.audio_bytes += bytes;
    }

    /// Excludes the audio sent so far from the next packet's size.
    pub(super) fn forget_audio(&mut self) {
        self.audio_bytes = 0;
    }

    /// Records a packet and returns its transport-wide sequence number.
    pub(super) fn record(&mut self, bytes: i64, now_us: i64) -> u16 {
        if self.slots.is_empty() {
            self.slots.resize(HISTORY_LEN, Slot::default());
        }
        let number = self.next;
        self.next = number.wrapping_add(1);
        self.slots[usize::from(number) % HISTORY_LEN] = Slot {
            sent_us: now_us as u32,
            number,
            bytes: (bytes + core::mem::take(&mut self.audio_bytes)).clamp(1, u16::MAX.into()) as u16,
        };
        number
    }

    /// Removes a packet, so that repeated feedback counts once.
    pub(super) fn take(&mut self, number: u16, arrived_us: Option<i64>, now_us: i64) -> Option<PacketReport> {
        let slot = self.slots.get_mut(usize::from(number) % HISTORY_LEN)?;
        let slot = (slot.bytes != 0 && slot.number == number).then(|| core::mem::take(slot))?;
        Some(PacketReport {
            sent_us: now_us - i64::from((now_us as u32).wrapping_sub(slot.sent_us)),
            arrived_us,
            bytes: slot.bytes.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_duplicate_and_unknown_feedback() {
        let mut history = SendHistory::default();
        assert!(history.take(0, None, 0).is_none());
        let before_wrap_us = (1 << 32) - 5;
        let number = history.record(1_000, before_wrap_us);
        let mut take = |number| history.take(number, None, 1 << 32).map(|packet| packet.sent_us);
        assert_eq!(take(number + HISTORY_LEN as u16), None);
        assert_eq!(take(number), Some(before_wrap_us));
        assert_eq!(take(number), None);
    }
}
