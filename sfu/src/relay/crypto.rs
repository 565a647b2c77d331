//! Encryption and per-peer state of the trunk: one AES-256-GCM protected UDP flow per node pair, shared by all streams.
//!
//! ```text
//!   child  --Subscribe (gRPC)------>  parent     the response carries the pair's key
//!   child  <==media, pong===========  parent     encrypted with that key; the nonce is a counter
//!   child  ===NACK, keyframe, ping=>  parent
//! ```
//!
//! One key covers both directions of a (parent, child) pair. The direction is part of the nonce, so the two counters
//! cannot collide. A restarted child resets its counter, so each process gets a new key. Datagrams with an unknown key,
//! a bad tag or a replayed counter are dropped.

use forward::relay::fec::FecPolicy;
use forward::relay::trunk::{DATAGRAM_HEADER_LEN, FEC_LEASE_MS, Frame};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use std::collections::HashMap;
use std::net::SocketAddr;

/// Size of the anti-replay window.
const WINDOW: u64 = 1024;
/// A trunk is active for this long after it last carried media. The parent of an active trunk sends keepalives.
pub(crate) const ACTIVE_MS: u64 = 2_000;
/// The child expects keepalives for a shorter time, so that their regular end is not mistaken for a failure.
const KEEPALIVE_EXPECTED_MS: u64 = 1_500;
const KEEPALIVE_MS: u64 = 20;
/// Length of a trunk key in bytes.
pub(crate) const SECRET_LEN: usize = 32;

/// This node's role in a pair.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    /// Sends media.
    Parent,
    /// Receives media.
    Child,
}

impl Role {
    fn other(self) -> Role {
        if self == Role::Parent {
            Role::Child
        } else {
            Role::Parent
        }
    }
}

/// Sliding anti-replay window, as in IPsec (RFC 4303, section 3.4.3).
#[derive(Default)]
struct ReplayWindow {
    newest: u64,
    words: [u64; (WINDOW / 64) as usize],
}

impl ReplayWindow {
    fn bit(counter: u64) -> (usize, u64) {
        ((counter % WINDOW / 64) as usize, 1 << (counter % 64))
    }

    /// Marks a counter as seen and returns whether it was new. Call it only for authenticated counters, which start at
    /// 1.
    fn accept(&mut self, counter: u64) -> bool {
        if counter > self.newest {
            for passed in (self.newest + 1..=counter).take(WINDOW as usize) {
                let (word, bit) = ReplayWindow::bit(passed);
                self.words[word] &= !bit;
            }
            self.newest = counter;
        } else if self.newest - counter >= WINDOW {
            return false;
        }
        let (word, bit) = ReplayWindow::bit(counter);
        let fresh = self.words[word] & bit == 0;
        self.words[word] |= bit;
        fresh
    }
}

/// A security association: one pair's key, counters and link statistics.
pub(crate) struct Association {
    pub(crate) key: u64,
    pub(crate) node: u64,
    pub(crate) role: Role,
    pub(crate) remote: SocketAddr,
    cipher: LessSafeKey,
    counter: u64,
    replay: ReplayWindow,
    /// Smoothed round-trip time. 0 until measured.
    pub(crate) rtt_ms: u64,
    /// Whether an authenticated datagram has arrived.
    pub(crate) confirmed: bool,
    /// Time since the last datagram. It is accumulated in capped ticks, so that a stall of this process is not blamed
    /// on the peer.
    idle_ms: u64,
    /// Authenticated datagrams received.
    received: u64,
    /// A child uses `fec_policy` to decide when to request FEC. A parent sends FEC until `fec_until`.
    fec_policy: FecPolicy,
    fec_until: u64,
    /// When media was last sent or received, and when anything was last sent, in media clock milliseconds.
    media_at: Option<u64>,
    sent_at: u64,
}

fn nonce(role: Role, counter: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[0] = u8::from(role == Role::Child);
    bytes[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

impl Association {
    /// Returns `None` if the secret has the wrong length.
    pub(crate) fn new(key: u64, secret: &[u8], node: u64, role: Role, remote: SocketAddr) -> Option<Association> {
        let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, secret).ok()?);
        Some(Association {
            key,
            node,
            role,
            remote,
            cipher,
            counter: 0,
            replay: ReplayWindow::default(),
            rtt_ms: 0,
            confirmed: false,
            idle_ms: 0,
            received: 0,
            fec_policy: FecPolicy::default(),
            fec_until: 0,
            media_at: None,
            sent_at: 0,
        })
    }

    pub(crate) fn on_sent(&mut self, frame: &Frame<'_>, now: u64) {
        self.sent_at = now;
        if let Frame::Media { .. } = frame {
            self.media_at = Some(now);
        }
    }

    pub(crate) fn on_media_received(&mut self, now: u64) {
        self.media_at = Some(now);
    }

    /// Adds `passed` milliseconds to the idle time.
    pub(crate) fn advance(&mut self, passed: u64) {
        self.idle_ms = self.idle_ms.saturating_add(passed);
    }

    /// Whether round trip and loss are high enough to request FEC from the parent.
    pub(crate) fn needs_fec(&mut self) -> bool {
        self.fec_policy.update(self.replay.newest, self.received, self.rtt_ms)
    }

    /// Handles a child's FEC request, which expires unless it is repeated.
    pub(crate) fn enable_fec(&mut self, now: u64) {
        self.fec_until = now + FEC_LEASE_MS;
    }

    pub(crate) fn is_fec_enabled(&self, now: u64) -> bool {
        now < self.fec_until
    }

    /// Whether this parent must send a keepalive.
    pub(crate) fn needs_keepalive(&self, now: u64) -> bool {
        let is_active = self.media_at.is_some_and(|at| now < at + ACTIVE_MS);
        self.role == Role::Parent && is_active && now >= self.sent_at + KEEPALIVE_MS
    }

    /// Whether the parent has sent nothing for `bound` milliseconds although the trunk is active.
    pub(crate) fn is_silent(&self, now: u64, bound: u64) -> bool {
        self.idle_ms >= bound && self.media_at.is_some_and(|at| now < at + KEEPALIVE_EXPECTED_MS)
    }

    /// Encodes and encrypts a frame.
    pub(crate) fn encrypt(&mut self, frame: &Frame<'_>) -> Option<Vec<u8>> {
        self.counter += 1;
        let mut datagram = Vec::with_capacity(DATAGRAM_HEADER_LEN + 1500);
        datagram.extend_from_slice(&self.key.to_be_bytes());
        datagram.extend_from_slice(&self.counter.to_be_bytes());
        frame.encode(&mut datagram);
        let (head, body) = datagram.split_at_mut(DATAGRAM_HEADER_LEN);
        let head: [u8; DATAGRAM_HEADER_LEN] = (&*head).try_into().ok()?;
        let tag = self
            .cipher
            .seal_in_place_separate_tag(nonce(self.role, self.counter), Aad::from(head), body)
            .ok()?;
        datagram.extend_from_slice(tag.as_ref());
        Some(datagram)
    }

    /// Authenticates and decrypts a datagram in place, and returns the encoded frame. Rejects replays.
    pub(crate) fn decrypt<'a>(&mut self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        let (head, body) = datagram.split_at_mut_checked(DATAGRAM_HEADER_LEN)?;
        let head: [u8; DATAGRAM_HEADER_LEN] = (&*head).try_into().ok()?;
        let counter = u64::from_be_bytes(head[8..].try_into().ok()?);
        let plain = self
            .cipher
            .open_in_place(nonce(self.role.other(), counter), Aad::from(head), body)
            .ok()?;
        if !self.replay.accept(counter) {
            return None;
        }
        self.confirmed = true;
        self.idle_ms = 0;
        self.received += 1;
        Some(plain)
    }

    pub(crate) fn add_rtt_sample(&mut self, sample: u64) {
        self.rtt_ms = if self.rtt_ms == 0 {
            sample.max(1)
        } else {
            (self.rtt_ms * 7 + sample).div_ceil(8)
        };
    }
}

/// The key id of a datagram.
pub(crate) fn key_of(datagram: &[u8]) -> Option<u64> {
    datagram.first_chunk::<8>().map(|bytes| u64::from_be_bytes(*bytes))
}

/// This node's associations, as parent and as child.
#[derive(Default)]
pub(crate) struct Associations {
    by_key: HashMap<u64, Association>,
    /// The current key id by (peer node, whether this node is the parent).
    current: HashMap<(u64, bool), u64>,
    /// By child node: the process instance that its key was issued to, and the secret. Kept until the child confirms
    /// the key.
    issued: HashMap<u64, (u64, Vec<u8>)>,
}

impl Associations {
    pub(crate) fn by_key(&mut self, key: u64) -> Option<&mut Association> {
        self.by_key.get_mut(&key)
    }

    pub(crate) fn of(&mut self, node: u64, role: Role) -> Option<&mut Association> {
        let key = self.current.get(&(node, role == Role::Parent))?;
        self.by_key.get_mut(key)
    }

    pub(crate) fn get(&self, node: u64, role: Role) -> Option<&Association> {
        let key = self.current.get(&(node, role == Role::Parent))?;
        self.by_key.get(key)
    }

    pub(crate) fn all(&mut self) -> impl Iterator<Item = &mut Association> {
        self.by_key.values_mut()
    }

    /// Replaces the pair's association. If the key is already installed, only the address changes and the counters are
    /// kept.
    pub(crate) fn install(&mut self, association: Association) {
        let pair = (association.node, association.role == Role::Parent);
        let key = association.key;
        if let Some(existing) = self.by_key.get_mut(&key) {
            existing.remote = association.remote;
            return;
        }
        if let Some(old) = self.current.insert(pair, key) {
            self.by_key.remove(&old);
        }
        self.by_key.insert(key, association);
    }

    /// Returns the key id for a child process, and the secret unless the child already has the current key (`known`).
    pub(crate) fn issue_key(
        &mut self,
        node: u64,
        instance: u64,
        known: u64,
        remote: SocketAddr,
    ) -> Option<(u64, Option<Vec<u8>>)> {
        if let Some(existing) = self.of(node, Role::Parent) {
            existing.remote = remote;
            if existing.key == known {
                let key = existing.key;
                self.issued.remove(&node);
                return Some((key, None));
            }
            let key = existing.key;
            // Concurrent requests from one process get the same key, as long as it is unused.
            if !existing.confirmed
                && let Some((issued_to, secret)) = self.issued.get(&node)
                && *issued_to == instance
            {
                return Some((key, Some(secret.clone())));
            }
        }
        let key = rand::random::<u64>() | 1;
        let secret: Vec<u8> = rand::random::<[u8; SECRET_LEN]>().to_vec();
        self.install(Association::new(key, &secret, node, Role::Parent, remote)?);
        self.issued.insert(node, (instance, secret.clone()));
        Some((key, Some(secret)))
    }
}

/// Largest trunk datagram.
pub(crate) const DATAGRAM_MAX: usize = 2048;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn pair() -> (Association, Association) {
        let remote = "127.0.0.1:1".parse().unwrap();
        let make = |role| Association::new(7, &[1; SECRET_LEN], 1, role, remote).unwrap();
        (make(Role::Parent), make(Role::Child))
    }

    #[test]
    fn datagram_decrypts_once_and_only_at_the_peer() {
        let (mut parent, mut child) = pair();
        let frame = Frame::Ping { sent_ms: 5 };
        let mut encrypted = parent.encrypt(&frame).unwrap();
        let mut first = encrypted.clone();
        assert_eq!(Frame::decode(child.decrypt(&mut first).unwrap()), Some(frame));
        assert!(child.decrypt(&mut encrypted.clone()).is_none(), "a replay");
        assert!(parent.decrypt(&mut encrypted).is_none(), "a reflected datagram");
    }

    #[test]
    fn tampered_datagram_is_dropped() {
        let (mut parent, mut child) = pair();
        let encrypted = parent.encrypt(&Frame::Ping { sent_ms: 5 }).unwrap();
        for at in 8..encrypted.len() {
            let mut changed = encrypted.clone();
            changed[at] ^= 1;
            assert!(child.decrypt(&mut changed).is_none(), "byte {at}");
        }
        for end in 0..encrypted.len() {
            assert!(child.decrypt(&mut encrypted[..end].to_vec()).is_none(), "cut to {end}");
        }
    }

    #[test]
    fn replay_window_allows_reordering_but_not_duplicates() {
        let mut replay = ReplayWindow::default();
        for (counter, fresh) in [
            (1, true),
            (5, true),
            (3, true),
            (3, false),
            (5, false),
            (WINDOW + 5, true),
            (5, false),
            (6, true),
            (10 * WINDOW, true),
            (6, false),
            (9 * WINDOW + 1, true),
        ] {
            assert_eq!(replay.accept(counter), fresh, "{counter}");
        }
    }

    #[test]
    fn parent_counts_as_silent_only_while_the_trunk_is_active() {
        let (mut parent, mut child) = pair();
        let advance = |child: &mut Association, at| {
            child.advance(10);
            child.is_silent(at, 60)
        };
        assert!(
            !(0..20).any(|n| advance(&mut child, n * 10)),
            "no media was ever received"
        );
        child.on_media_received(200);
        let mut encrypted = parent.encrypt(&Frame::Keepalive).unwrap();
        child.decrypt(&mut encrypted).unwrap();
        let silent: Vec<u64> = (21..200)
            .map(|n| n * 10)
            .filter(|at| advance(&mut child, *at))
            .collect();
        assert_eq!((silent.first(), silent.last()), (Some(&260), Some(&1_690)));
    }

    #[test]
    fn idle_parent_sends_keepalives_while_the_trunk_is_active() {
        let (mut parent, _) = pair();
        assert!(!parent.needs_keepalive(1_000), "no media yet");
        let media = Frame::Media {
            epoch: 1,
            stream: 1,
            track: 0,
            sequence: 1,
            sent_ms: 0,
            rtp: b"",
        };
        parent.on_sent(&media, 1_000);
        assert!(!parent.needs_keepalive(1_019) && parent.needs_keepalive(1_020));
        parent.on_sent(&Frame::Keepalive, 1_020);
        assert!(!parent.needs_keepalive(1_039) && parent.needs_keepalive(2_999) && !parent.needs_keepalive(3_000));
    }

    #[test]
    fn a_child_keeps_its_key_a_restarted_child_gets_another() {
        let remote = "127.0.0.1:1".parse().unwrap();
        let mut all = Associations::default();
        let (first, secret) = all.issue_key(9, 1, 0, remote).unwrap();
        let (same, again) = all.issue_key(9, 1, 0, remote).unwrap();
        assert_eq!((first, &secret), (same, &again));
        assert_eq!(all.issue_key(9, 1, first, remote).unwrap(), (first, None));
        let (other, _) = all.issue_key(9, 2, 0, remote).unwrap();
        assert_ne!(first, other);
        assert!(all.by_key(first).is_none());
    }
}
