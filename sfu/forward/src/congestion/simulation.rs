//! A deterministic closed loop around the controller, in steps of 1 ms.
//!
//! ```text
//!   encoder --> sender --> bounded queue --> loss, delay, jitter --> receiver
//!                 ^------------- TWCC, NACKs, receiver reports ---------'
//! ```

mod network;
mod receiver;
mod sender;
mod tests;

use super::ladder::Quality;
use alloc::vec::Vec;
use network::{Conditions, Network};
use receiver::Receiver;
use sender::{Sender, Setup};

/// What happened in one millisecond.
#[derive(Clone, Copy, Debug)]
struct Sample {
    quality: Quality,
    sent_bytes: i64,
    /// What a bid's response would wait at the bottleneck.
    queue_ms: i64,
    /// Whether audio was sent that overflowed the queue, or waited longer than a jitter buffer hides.
    is_audio_harmed: bool,
    is_frozen: bool,
    has_twcc_feedback: bool,
}

/// Returns a sample for each millisecond after the subscriber joins.
fn simulate(setup: Setup, seed: u64, duration_ms: i64, conditions: impl Fn(i64) -> Conditions) -> Vec<Sample> {
    let mut network = Network::new(seed);
    let joined_ms = 10_000 + network.random(2_000);
    let mut sender = Sender::new(setup);
    // Chromium sends feedback every 50 to 250 ms.
    let mut receiver = Receiver::new([50, 100, 250][seed as usize % 3]);
    (0..joined_ms).for_each(|now_ms| sender.encode(now_ms, &mut network));
    let step = |elapsed_ms| {
        let now_ms = joined_ms + elapsed_ms;
        network.begin(now_ms, conditions(elapsed_ms));
        sender.encode(now_ms, &mut network);
        if !network.conditions.is_sender_stalled {
            sender.step(now_ms, &mut network);
        }
        let has_twcc_feedback = !network.conditions.is_receiver_stalled && receiver.step(now_ms, &mut network);
        Sample {
            quality: sender.quality,
            sent_bytes: network.sent_bytes,
            queue_ms: network.queue_us() / 1_000,
            is_audio_harmed: network.is_audio_harmed,
            is_frozen: now_ms > receiver.decoded_ms + 400,
            has_twcc_feedback,
        }
    };
    (0..duration_ms).map(step).collect()
}
