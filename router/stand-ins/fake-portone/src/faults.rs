//! The faults of one API request, and the seeded choice among them.

use fake_provider::{FaultRng, Faults, RequestFault};
use serde::{Deserialize, Serialize};

/// A fault of one API request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// The card company declines a charge or a confirmation, whatever the method.
    Decline,
    /// A charge or a confirmation leaves the payment `PAY_PENDING`.
    PayPending,
    /// The request takes effect, and the connection breaks before the response is complete.
    LoseResponse,
    /// The request has no effect. Its 500 is saved under its key.
    ErrorWithoutEffect,
    /// The request takes effect, but a 500 is returned and saved under its key.
    ErrorAfterEffect,
    /// The request holds its key for this many milliseconds, and then takes effect even if the client has gone.
    Slow(u64),
    /// Like `Slow`, until the test releases the request.
    Hold,
}

impl RequestFault for Fault {
    const HAS_AUTHENTICATION: bool = false;

    fn name(self) -> &'static str {
        match self {
            Fault::Decline => "decline",
            Fault::PayPending => "pay_pending",
            Fault::LoseResponse => "lose_response",
            Fault::ErrorWithoutEffect => "error_without_effect",
            Fault::ErrorAfterEffect => "error_after_effect",
            Fault::Slow(_) => "slow",
            Fault::Hold => "hold",
        }
    }

    fn draw(rates: &Faults, rng: &mut FaultRng, is_write: bool, path: &str) -> Option<Fault> {
        let is_charge =
            path.starts_with("/payments/") && (path.ends_with("/confirm") || path.ends_with("/billing-key"));
        if is_charge && rng.chance(rates.decline) {
            Some(Fault::Decline)
        } else if rng.chance(rates.lose_response) {
            Some(Fault::LoseResponse)
        } else if rng.chance(rates.error_without_effect) {
            Some(Fault::ErrorWithoutEffect)
        } else if is_write && rng.chance(rates.error_after_effect) {
            Some(Fault::ErrorAfterEffect)
        } else if rng.chance(rates.slow) {
            Some(Fault::Slow(rng.up_to(rates.slow_ms)))
        } else {
            None
        }
    }
}
