//! Decides which of a seller's studios and encoders may publish, so that two never take the stream from each other.
//!
//! A new source replaces the current one, which is refused from then on. A studio identifies each broadcast, so its
//! reconnection differs from a new start. An encoder sends the same offer for both, so its key stays refused until the
//! seller allows it again.

use serde::{Deserialize, Serialize};

/// Keeps the JSON within the size of an ingest report.
const STOPPED_MAX: usize = 6;
const SESSIONS_MAX: usize = 2;

/// What sends an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    /// A broadcast, by the number that its client chose.
    Studio(u32),
    /// A WHIP encoder, by its key's expiry.
    Whip(u64),
    /// An RTMP or SRT encoder, by its key's expiry.
    Gateway(u64),
    /// A client with an access token and no broadcast number. Each of its offers is a new start.
    Unnamed,
}

impl Source {
    fn is_encoder(self) -> bool {
        matches!(self, Source::Whip(_) | Source::Gateway(_))
    }
}

/// An offer's claim to the stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) source: Source,
    /// When the broadcast began, if this is not its first offer.
    pub(super) started_at_ms: Option<u64>,
    /// Whether another encoder is sending with the same key.
    pub(super) has_rival: bool,
}

/// Why a claim is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Denial {
    Replaced,
    KeyStopped,
    KeyInUse,
}

/// The current and the stopped sources of an auction's stream. Nodes exchange it as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Broadcasts {
    current: Option<Source>,
    /// When the current broadcast began, or the last one was stopped. This refuses an older one that is not listed.
    since_ms: u64,
    /// Whether the current encoder took the stream from a rival. It then keeps the stream for as long as it sends.
    is_contested: bool,
    stopped_studios: Vec<u32>,
    stopped_keys: Vec<Source>,
    /// The newest WHIP sessions. One lasts until the first packet of the next, which may never come.
    sessions: Vec<String>,
}

fn push_bounded<T>(list: &mut Vec<T>, item: T, max: usize) {
    list.push(item);
    list.drain(..list.len().saturating_sub(max));
}

impl Broadcasts {
    pub(super) fn check(&self, claim: Claim) -> Result<(), Denial> {
        let is_older = claim.started_at_ms.is_some_and(|at_ms| at_ms < self.since_ms);
        match claim.source {
            _ if claim.has_rival && self.is_contested => Err(Denial::KeyInUse),
            source if self.current == Some(source) => Ok(()),
            Source::Studio(number) if is_older || self.stopped_studios.contains(&number) => Err(Denial::Replaced),
            source if self.is_key_stopped(source) => Err(Denial::KeyStopped),
            _ => Ok(()),
        }
    }

    /// Makes the claim's source the current one, unless it is refused.
    pub(super) fn admit(&mut self, claim: Claim, session: String, now_ms: u64) -> Result<(), Denial> {
        self.check(claim)?;
        if self.current != Some(claim.source) {
            self.stop_current();
            self.current = Some(claim.source);
            self.since_ms = claim.started_at_ms.unwrap_or(now_ms);
        }
        self.is_contested = claim.has_rival;
        push_bounded(&mut self.sessions, session, SESSIONS_MAX);
        Ok(())
    }

    /// Stops every broadcast that has begun, and returns the sessions that may still be open.
    pub(super) fn stop(&mut self, now_ms: u64) -> &[String] {
        self.stop_current();
        self.since_ms = now_ms;
        &self.sessions
    }

    fn stop_current(&mut self) {
        match self.current.take() {
            Some(Source::Studio(number)) => push_bounded(&mut self.stopped_studios, number, STOPPED_MAX),
            Some(key) if key.is_encoder() => push_bounded(&mut self.stopped_keys, key, STOPPED_MAX),
            _ => {}
        }
    }

    pub(super) fn allow_keys(&mut self) {
        self.stopped_keys.clear();
    }

    pub(super) fn is_key_stopped(&self, key: Source) -> bool {
        self.stopped_keys.contains(&key)
    }

    pub(super) fn has_stopped_keys(&self) -> bool {
        !self.stopped_keys.is_empty()
    }

    pub(super) fn is_encoder_current(&self) -> bool {
        self.current.is_some_and(Source::is_encoder)
    }

    /// The session that an encoder with the same key opened last, which may be the caller's own.
    pub(super) fn session_with_key(&self, key: Source) -> Option<&str> {
        let is_current = key.is_encoder() && self.current == Some(key);
        self.sessions.last().filter(|_| is_current).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::{Denial::*, Source::*, *};

    fn start(source: Source) -> Claim {
        Claim {
            source,
            started_at_ms: None,
            has_rival: false,
        }
    }

    fn resume(number: u32, started_at_ms: u64) -> Claim {
        Claim {
            started_at_ms: Some(started_at_ms),
            ..start(Studio(number))
        }
    }

    fn after(claims: &[Claim]) -> Broadcasts {
        let mut broadcasts = Broadcasts::default();
        for (index, claim) in (1..).zip(claims) {
            broadcasts.admit(*claim, index.to_string(), index * 1_000).unwrap();
        }
        broadcasts
    }

    #[test]
    fn only_the_newest_source_reconnects() {
        for newest in [Studio(2), Whip(2), Gateway(2), Unnamed] {
            let broadcasts = after(&[start(Whip(1)), start(Gateway(1)), start(Studio(1)), start(newest)]);
            assert_eq!(broadcasts.check(start(Whip(1))), Err(KeyStopped));
            assert_eq!(broadcasts.check(start(Gateway(1))), Err(KeyStopped));
            assert_eq!(broadcasts.check(resume(1, 3_000)), Err(Replaced));
            assert_eq!(broadcasts.check(resume(1, 9_000)), Err(Replaced), "a delayed offer");
            assert_eq!(broadcasts.check(start(newest)), Ok(()));
        }
    }

    #[test]
    fn the_newer_studio_wins_after_the_state_was_lost() {
        let (older, newer) = (resume(1, 100), resume(2, 200));
        assert_eq!(after(&[newer]).check(older), Err(Replaced));
        assert_eq!(after(&[older, newer]).check(older), Err(Replaced));
    }

    #[test]
    fn a_stop_refuses_every_earlier_broadcast_but_no_later_one() {
        let mut broadcasts = after(&[start(Whip(1)), start(Studio(1)), start(Studio(2))]);
        assert_eq!(broadcasts.stop(5_000), ["2", "3"]);
        for earlier in [resume(1, 2_000), resume(2, 3_000), resume(7, 4_000)] {
            assert_eq!(broadcasts.check(earlier), Err(Replaced));
        }
        for later in [start(Studio(3)), resume(3, 6_000), start(Whip(2))] {
            assert_eq!(broadcasts.check(later), Ok(()));
        }
        assert_eq!(broadcasts.check(start(Whip(1))), Err(KeyStopped));
        broadcasts.allow_keys();
        assert_eq!(broadcasts.check(start(Whip(1))), Ok(()));
    }

    #[test]
    fn of_two_encoders_with_one_key_the_second_keeps_the_stream_while_it_sends() {
        let rival = Claim {
            has_rival: true,
            ..start(Whip(1))
        };
        let broadcasts = after(&[start(Whip(1)), rival]);
        assert_eq!(broadcasts.check(rival), Err(KeyInUse));
        assert_eq!(broadcasts.check(start(Whip(1))), Ok(()));
    }

    #[test]
    fn many_takeovers_fit_in_an_ingest_report() {
        let now_ms = 9_999_999_999_999;
        let mut broadcasts = Broadcasts::default();
        let keys = (0..50).map(|n| Gateway(now_ms - n));
        for source in keys.chain((0..50).map(|n| Studio(u32::MAX - n))) {
            let session = format!("{}-p-{}", u64::MAX, "x".repeat(20));
            broadcasts.admit(start(source), session, now_ms).unwrap();
        }
        assert!(broadcasts.is_key_stopped(Gateway(now_ms - 49)));
        assert!(serde_json::to_string(&broadcasts).unwrap().len() <= 512);
    }
}
