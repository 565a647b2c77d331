//! The faults of one API request, and the seeded choice among them.

use fake_provider::{FaultRng, Faults, RequestFault};
use serde::{Deserialize, Serialize};

/// A fault of one API request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// The bank declines a confirmation, whatever the card.
    Decline,
    /// The bank requires 3-D Secure for a confirmation, whatever the card.
    RequireAuthentication,
    /// The request takes effect, and the connection breaks before the response is complete.
    LoseResponse,
    /// The request has no effect. Its 500 is saved under its key.
    ErrorWithoutEffect,
    /// The request takes effect, but a 500 is returned and saved under its key.
    ErrorAfterEffect,
    /// The request holds its key for this many milliseconds, and then takes effect even if the client has gone.
    Slow(u64),
}

impl RequestFault for Fault {
    const HAS_AUTHENTICATION: bool = true;

    fn name(self) -> &'static str {
        match self {
            Fault::Decline => "decline",
            Fault::RequireAuthentication => "require_authentication",
            Fault::LoseResponse => "lose_response",
            Fault::ErrorWithoutEffect => "error_without_effect",
            Fault::ErrorAfterEffect => "error_after_effect",
            Fault::Slow(_) => "slow",
        }
    }

    fn draw(rates: &Faults, rng: &mut FaultRng, is_write: bool, path: &str) -> Option<Fault> {
        let slow = Fault::Slow(rng.up_to(rates.slow_ms));
        let is_confirmation = path.ends_with("/confirm");
        let candidates = [
            (is_confirmation, rates.decline, Fault::Decline),
            (
                is_confirmation,
                rates.require_authentication,
                Fault::RequireAuthentication,
            ),
            (true, rates.lose_response, Fault::LoseResponse),
            (true, rates.error_without_effect, Fault::ErrorWithoutEffect),
            (is_write, rates.error_after_effect, Fault::ErrorAfterEffect),
            (true, rates.slow, slow),
        ];
        let mut candidates = candidates.into_iter();
        candidates.find_map(|(applies, rate, fault)| (applies && rng.chance(rate)).then_some(fault))
    }
}
