//! Which way a viewer's packets go: the one that it chose, once something came back over it.
//!
//! ```text
//!   first check --> taken; the handshake over it proves it
//!   another way is chosen --> asked (STUN, with a number that nobody guesses) --> answered --> taken
//! ```
//!
//! A check proves who made it, but not where. Over UDP anybody can write another's address as the sender's, so without the question
//! a viewer could point its pictures at somebody who never asked for them. And whoever saw a check go by can send it again,
//! over TCP as well, and would get the pictures.
//!
//! A question goes out beside the answer to a check and never by itself: if it gets lost, the next check brings it again, and
//! an address that somebody lied about gets some two bytes for each that the liar sent.

use crate::net::path::Path;

/// The way, and the one that may follow it.
#[derive(Debug, Default)]
pub(crate) struct Way {
    taken: Option<Path>,
    /// Asked by this number, and not answered yet.
    asked: Option<(Path, [u8; 12])>,
}

impl Way {
    /// Where to send.
    pub(crate) fn path(&self) -> Option<Path> {
        self.taken
    }

    /// An authentic check came; `chosen`: with it the viewer chooses this way. Gives the number of the question that is to go back,
    /// if one is: `number`, or the one before that wasn't answered.
    pub(crate) fn checked(&mut self, from: Path, chosen: bool, number: [u8; 12]) -> Option<[u8; 12]> {
        if self.taken.is_none() {
            self.taken = Some(from);
        }
        if !chosen {
            return None;
        }
        if self.taken == Some(from) {
            self.asked = None;
            return None;
        }
        let before = self.asked.filter(|(path, _)| *path == from);
        let (_, number) = *self.asked.insert(before.unwrap_or((from, number)));
        Some(number)
    }

    /// An authentic answer came. True: to our question, and by the way that was asked about, which is taken from now on.
    pub(crate) fn answered(&mut self, from: Path, number: [u8; 12]) -> bool {
        let ours = self.asked == Some((from, number));
        if ours {
            (self.taken, self.asked) = (Some(from), None);
        }
        ours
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

    /// One that goes to port 1, and was told to go to port 2.
    fn asked() -> Way {
        let mut way = Way::default();
        assert_eq!(way.checked(udp(1), false, FIRST), None, "the first is taken");
        assert_eq!(way.checked(udp(2), false, FIRST), None, "it only looks around");
        assert_eq!(way.checked(udp(2), true, FIRST), Some(FIRST));
        assert_eq!(way.path(), Some(udp(1)));
        way
    }

    #[test]
    fn another_way_is_taken_when_it_answered() {
        let mut way = asked();
        assert_eq!(
            way.checked(udp(2), true, SECOND),
            Some(FIRST),
            "the question is the same"
        );
        for (from, number) in [(udp(2), SECOND), (udp(1), FIRST), (udp(3), FIRST)] {
            assert!(!way.answered(from, number), "{from:?} {number:?}");
            assert_eq!(way.path(), Some(udp(1)));
        }
        assert!(way.answered(udp(2), FIRST));
        assert_eq!(way.path(), Some(udp(2)));
        assert!(!way.answered(udp(2), FIRST), "an answer counts once");
    }

    #[test]
    fn the_old_way_may_be_chosen_again() {
        let mut way = asked();
        assert_eq!(way.checked(udp(1), true, SECOND), None);
        assert!(!way.answered(udp(2), FIRST), "it changed its mind");
        assert_eq!(way.path(), Some(udp(1)));
    }
}
