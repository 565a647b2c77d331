//! When a receipt is sent. A show charges for each lot, so its receipt waits for the buyer's further wins.

const MINUTE_MS: u64 = 60_000;
/// The pause between two charges after which a buyer is taken to have finished.
const QUIET_MS: u64 = 30 * MINUTE_MS;
/// The longest that a charge waits for later ones.
const MAX_WAIT_MS: u64 = 120 * MINUTE_MS;
/// A charge is first read, with its card, 2 s after it succeeds.
const MIN_CARD_WAIT_MS: u64 = 3_000;
/// After this time, a receipt is sent without the card's digits.
const MAX_CARD_WAIT_MS: u64 = 5 * MINUTE_MS;

/// The charges of one receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingCharges {
    /// The Unix time of the oldest.
    pub first_ms: u64,
    /// The Unix time of the newest.
    pub last_ms: u64,
    /// Whether more charges can join them, apart from the time.
    pub can_grow: bool,
    /// Whether the processor has yet to name one of their cards.
    pub awaits_card: bool,
}

impl PendingCharges {
    /// One charge at a Unix time.
    #[must_use]
    pub fn new(at_ms: u64, can_grow: bool) -> PendingCharges {
        PendingCharges {
            first_ms: at_ms,
            last_ms: at_ms,
            can_grow,
            awaits_card: false,
        }
    }

    fn complete_ms(&self) -> u64 {
        (self.first_ms + MAX_WAIT_MS).min(self.last_ms + QUIET_MS)
    }

    /// Whether a charge at this time joins them.
    #[must_use]
    pub fn admits(&self, at_ms: u64) -> bool {
        self.can_grow && at_ms < self.complete_ms()
    }

    /// When to check again. `None` if the receipt is due.
    #[must_use]
    pub fn wait_until_ms(&self, now_ms: u64) -> Option<u64> {
        if self.admits(now_ms) {
            return Some(self.complete_ms());
        }
        let give_up_ms = self.last_ms.min(self.first_ms + MAX_WAIT_MS) + MAX_CARD_WAIT_MS;
        let retry_ms = now_ms + now_ms.saturating_sub(self.last_ms).max(MIN_CARD_WAIT_MS);
        (self.awaits_card && now_ms < give_up_ms).then_some(retry_ms.min(give_up_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_waits_for_further_wins_and_for_its_card_but_never_for_long() {
        for (last_minute, can_grow, awaits_card, sent_minute) in [
            (0, false, false, 0),
            (10, true, false, 40),
            (110, true, false, 120),
            (0, false, true, 5),
            (124, true, true, 125),
        ] {
            let pending = PendingCharges {
                first_ms: 0,
                last_ms: last_minute * MINUTE_MS,
                can_grow,
                awaits_card,
            };
            let checks = std::iter::successors(Some(pending.last_ms), |now_ms| pending.wait_until_ms(*now_ms));
            assert_eq!(checks.take(10).last(), Some(sent_minute * MINUTE_MS), "{pending:?}");
        }
    }
}
