//! Token-bucket pacing of the GOP that is replayed to a new subscriber.
//!
//! The GOP holds a second or two of video, which would overflow the queue of a slow link if sent at once. The pacer
//! allows an initial burst of about one such queue, then a rate that any video-capable link sustains briefly. Live
//! packets are never paced.
//!
//! ```text
//!   | 64 KiB burst | 2,500 bytes per ms ... | live packets, unpaced
//! ```

/// Bucket size.
const BURST_BYTES: u64 = 65_536;
/// Refill rate: 20 Mbit/s.
const BYTES_PER_MS: u64 = 2_500;

/// Replay pacer for one subscriber and track.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pacer {
    /// First sequence number after the replay.
    live_from: u64,
    tokens: u64,
    /// Time of the last refill (ms).
    refilled_at: Option<u64>,
}

impl Pacer {
    /// Starts pacing a replay that ends with sequence number `newest`.
    pub fn begin(newest: u64) -> Pacer {
        Pacer {
            live_from: newest + 1,
            tokens: BURST_BYTES,
            refilled_at: None,
        }
    }

    /// Whether this packet belongs to the replay.
    pub fn is_replay(&self, sequence: u64) -> bool {
        sequence < self.live_from
    }

    /// Whether the packet may be sent at `now` (ms). If so, its size is deducted from the bucket.
    pub fn try_send(&mut self, sequence: u64, bytes: usize, now: u64) -> bool {
        if !self.is_replay(sequence) {
            return true;
        }
        let elapsed = now.saturating_sub(self.refilled_at.replace(now).unwrap_or(now));
        self.tokens = BURST_BYTES.min(self.tokens.saturating_add(elapsed.saturating_mul(BYTES_PER_MS)));
        let allowed = self.tokens > 0;
        if allowed {
            self.tokens = self.tokens.saturating_sub(bytes as u64);
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends 1,000-byte packets from `next` until the pacer blocks. Returns how many were sent.
    fn drain(pacer: &mut Pacer, next: &mut u64, now: u64) -> u64 {
        let first = *next;
        while *next < 400 && pacer.try_send(*next, 1_000, now) {
            *next += 1;
        }
        *next - first
    }

    #[test]
    fn paces_the_replay_but_not_live_packets() {
        let (mut pacer, mut next) = (Pacer::begin(199), 0);
        assert_eq!(drain(&mut pacer, &mut next, 50), 66, "the initial burst");
        assert_eq!(drain(&mut pacer, &mut next, 50), 0);
        assert_eq!(drain(&mut pacer, &mut next, 60), 25);
        // An idle period never earns more than one burst.
        assert_eq!(drain(&mut pacer, &mut next, 60_000), 66);
        assert_eq!(
            drain(&mut pacer, &mut next, 60_020),
            243,
            "the rest of the replay and all live packets"
        );
        assert!(!pacer.is_replay(next));
    }

    #[test]
    fn paces_nothing_without_a_replay() {
        let mut pacer = Pacer::default();
        assert!(!pacer.is_replay(0) && pacer.try_send(0, 1_000_000, 0) && pacer.try_send(1, 1_000_000, 0));
    }
}
