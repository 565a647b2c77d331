//! Path validation, as in QUIC: media moves to a newly nominated path only after a round trip over that path.
//!
//! ```text
//!   first check --> selected; the DTLS handshake validates it
//!   another path is nominated --> challenge (STUN request with a random transaction id) --> response --> selected
//! ```
//!
//! An ICE check authenticates its author but not its source address. Without the challenge, a viewer could spoof a UDP
//! address and direct the stream at a third party. An eavesdropper could also replay a check, even over TCP, and divert
//! the stream.
//!
//! A challenge is only ever sent together with the response to a check. If it is lost, the next check repeats it. This
//! limits amplification towards a spoofed address to a factor of about two.

use crate::net::path::Path;

/// The selected path, and the nominated path that may replace it.
#[derive(Debug, Default)]
pub(crate) struct PathValidator {
    selected: Option<Path>,
    /// The path under validation and the transaction id of its challenge.
    challenge: Option<(Path, [u8; 12])>,
}

impl PathValidator {
    /// The selected path.
    pub(crate) fn path(&self) -> Option<Path> {
        self.selected
    }

    /// The transaction id of the pending challenge.
    pub(crate) fn challenge(&self) -> Option<[u8; 12]> {
        self.challenge.map(|(_, transaction)| transaction)
    }

    /// Handles an authenticated check. Returns the transaction id of the challenge to send, if one is needed: the
    /// pending one for this path, or else `transaction`.
    pub(crate) fn on_check(&mut self, from: Path, nominated: bool, transaction: [u8; 12]) -> Option<[u8; 12]> {
        if self.selected.is_none() {
            self.selected = Some(from);
        }
        if !nominated {
            return None;
        }
        if self.selected == Some(from) {
            self.challenge = None;
            return None;
        }
        let before = self.challenge.filter(|(path, _)| *path == from);
        let (_, transaction) = *self.challenge.insert(before.unwrap_or((from, transaction)));
        Some(transaction)
    }

    /// Handles an authenticated response. If it matches the pending challenge and its path, selects that path and
    /// returns true.
    pub(crate) fn on_response(&mut self, from: Path, transaction: [u8; 12]) -> bool {
        let matches = self.challenge == Some((from, transaction));
        if matches {
            (self.selected, self.challenge) = (Some(from), None);
        }
        matches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: [u8; 12] = [1; 12];
    const SECOND: [u8; 12] = [2; 12];

    fn udp(port: u16) -> Path {
        Path::Udp(([192, 0, 2, 1], port).into())
    }

    /// A validator that has selected port 1 and is validating port 2.
    fn validating() -> PathValidator {
        let mut validator = PathValidator::default();
        assert_eq!(
            validator.on_check(udp(1), false, FIRST),
            None,
            "the first path is selected"
        );
        assert_eq!(
            validator.on_check(udp(2), false, FIRST),
            None,
            "a check without nomination"
        );
        assert_eq!(validator.on_check(udp(2), true, FIRST), Some(FIRST));
        assert_eq!(validator.path(), Some(udp(1)));
        validator
    }

    #[test]
    fn new_path_is_selected_after_its_response() {
        let mut validator = validating();
        assert_eq!(
            validator.on_check(udp(2), true, SECOND),
            Some(FIRST),
            "the pending challenge is repeated"
        );
        for (from, transaction) in [(udp(2), SECOND), (udp(1), FIRST), (udp(3), FIRST)] {
            assert!(!validator.on_response(from, transaction), "{from:?} {transaction:?}");
            assert_eq!(validator.path(), Some(udp(1)));
        }
        assert!(validator.on_response(udp(2), FIRST));
        assert_eq!(validator.path(), Some(udp(2)));
        assert!(!validator.on_response(udp(2), FIRST), "a response is accepted once");
    }

    #[test]
    fn renominating_the_old_path_cancels_the_challenge() {
        let mut validator = validating();
        assert_eq!(validator.on_check(udp(1), true, SECOND), None);
        assert!(!validator.on_response(udp(2), FIRST), "the challenge was cancelled");
        assert_eq!(validator.path(), Some(udp(1)));
    }
}
