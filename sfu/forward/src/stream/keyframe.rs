//! Coalesces keyframe requests (PLI, FIR). However many subscribers ask, the source receives at most one request per
//! interval, repeated until a keyframe arrives.

/// Keyframe request throttle for one track. Times are in ms.
#[derive(Clone, Debug)]
pub struct KeyframeThrottle {
    interval_ms: u64,
    last_sent: Option<u64>,
    pending: bool,
}

impl KeyframeThrottle {
    /// Allows at most one request every `interval_ms`.
    pub fn new(interval_ms: u64) -> KeyframeThrottle {
        KeyframeThrottle {
            interval_ms,
            last_sent: None,
            pending: false,
        }
    }

    /// Records that a keyframe is needed. Returns true if a request should be sent now. Otherwise it stays pending for
    /// [`Self::due`].
    pub fn request(&mut self, now: u64) -> bool {
        self.pending = true;
        self.due(now)
    }

    /// Returns true if a request is pending and the interval has elapsed, and records it as sent.
    pub fn due(&mut self, now: u64) -> bool {
        let elapsed = self
            .last_sent
            .is_none_or(|last_sent| now >= last_sent + self.interval_ms);
        if self.pending && elapsed {
            self.last_sent = Some(now);
        }
        self.pending && elapsed
    }

    /// Clears the pending request, because a keyframe arrived.
    pub fn arrived(&mut self) {
        self.pending = false;
    }

    /// Whether a request is pending.
    pub fn is_pending(&self) -> bool {
        self.pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coalesces_a_thousand_requests_into_one() {
        let mut throttle = KeyframeThrottle::new(1_000);
        let requests = (0..1_000u64).filter(|n| throttle.request(5_000 + n)).count();
        assert_eq!(requests, 1);
    }

    #[test]
    fn repeats_the_request_until_a_keyframe_arrives() {
        let mut throttle = KeyframeThrottle::new(1_000);
        assert!(throttle.request(0));
        assert!(!throttle.due(999) && throttle.due(1_000) && !throttle.due(1_001));
        throttle.arrived();
        assert!(!throttle.due(5_000));
    }

    #[test]
    fn defers_a_request_made_within_the_interval() {
        let mut throttle = KeyframeThrottle::new(1_000);
        throttle.request(0);
        throttle.arrived();
        assert!(!throttle.request(400) && throttle.is_pending());
        assert!(throttle.due(1_000));
    }
}
