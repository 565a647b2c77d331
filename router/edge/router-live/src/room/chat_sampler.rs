//! Samples the chat of a large room down to a readable rate. It takes the time as an argument.
//!
//! A token bucket lets everything through until the chat is busy for a few seconds, and then spreads the shown messages
//! evenly over time. While tokens are scarce, they go to users who have not been shown recently.

use std::collections::VecDeque;

const MESSAGES_PER_S: u64 = 15;
/// One message, in units of which each millisecond adds `MESSAGES_PER_S`.
const TOKEN: u64 = 1_000;
const BURST: u64 = 3 * MESSAGES_PER_S * TOKEN;
const SCARCE_BELOW: u64 = MESSAGES_PER_S * TOKEN;
/// Authors remembered as recently shown.
const RECENT_AUTHORS: usize = 64;

#[derive(Default)]
pub(super) struct ChatSampler {
    /// What the bucket lacks to be full.
    spent: u64,
    updated_ms: u64,
    recent_authors: VecDeque<u64>,
}

impl ChatSampler {
    /// Whether everybody should see this message. `author` is a hash of the user id.
    pub(super) fn admit(&mut self, author: u64, now_ms: u64) -> bool {
        let refill = now_ms.saturating_sub(self.updated_ms).saturating_mul(MESSAGES_PER_S);
        self.spent = self.spent.saturating_sub(refill);
        // A new leader's clock may be behind the old one's.
        self.updated_ms = now_ms;
        let available = BURST - self.spent;
        if available < TOKEN || (available < SCARCE_BELOW && self.recent_authors.contains(&author)) {
            return false;
        }
        self.spent += TOKEN;
        if self.recent_authors.len() == RECENT_AUTHORS {
            self.recent_authors.pop_front();
        }
        self.recent_authors.push_back(author);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_readable_chat_loses_nothing() {
        let mut sampler = ChatSampler::default();
        for second in 0..60 {
            // Two users, and a second's messages arrive together.
            assert!((0..MESSAGES_PER_S).all(|n| sampler.admit(n % 2, second * 1_000)));
        }
    }

    #[test]
    fn a_flood_is_cut_to_a_steady_rate() {
        let mut sampler = ChatSampler::default();
        let mut shown = [0; 10];
        for n in 0..5_000_u64 {
            shown[n as usize / 500] += u64::from(sampler.admit(n % 997, n * 2));
        }
        assert!(shown[1..].iter().all(|n| (14..=16).contains(n)), "{shown:?}");
    }

    #[test]
    fn a_clock_that_steps_back_does_not_silence_the_chat() {
        let mut sampler = ChatSampler::default();
        assert!(sampler.admit(0, 3_600_000));
        assert!((1..1_000).all(|n| sampler.admit(n, n * 100)));
    }

    #[test]
    fn frequent_authors_do_not_crowd_out_the_others() {
        let mut sampler = ChatSampler::default();
        let (mut frequent, mut rare) = (0, 0);
        for n in 0..10_000_u64 {
            // Three users write nine messages in ten.
            let is_rare = n.is_multiple_of(10);
            if sampler.admit(if is_rare { 100 + n } else { n % 3 }, n * 2) && n >= 500 {
                *(if is_rare { &mut rare } else { &mut frequent }) += 1;
            }
        }
        assert!(rare > 10 * frequent && frequent > 0, "{rare} and {frequent}");
    }
}
