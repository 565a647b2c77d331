//! AES-256-GCM for the trunk, arranged so that no nonce can repeat (RFC 5116, section 3.1).
//!
//! A `TrunkCipher` owns a key together with its nonce counter and replay window, and cannot be copied or reset. Its only
//! constructor is `KeyLedger::cipher`, which accepts each secret once. Both directions share the key, so the sender's
//! role is part of the nonce.

use forward::relay::trunk::{DATAGRAM_HEADER_LEN, Frame};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use std::collections::HashSet;

/// Size of the anti-replay window.
const WINDOW: u64 = 1024;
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

/// Why a secret yields no cipher.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum KeyError {
    /// It has the wrong length.
    Malformed,
    /// It has had a cipher before, whose nonces a second one would repeat.
    Spent,
}

/// The SHA-256 of every secret that this process has used. It gains an entry when a peer restarts or a pair rekeys, and
/// may never forget one.
#[derive(Default)]
pub(crate) struct KeyLedger {
    spent: HashSet<Vec<u8>>,
}

impl KeyLedger {
    /// Creates the only cipher of `secret`. `id` names the key in datagrams.
    pub(crate) fn cipher(&mut self, id: u64, secret: &[u8], role: Role) -> Result<TrunkCipher, KeyError> {
        let key = UnboundKey::new(&AES_256_GCM, secret).map_err(|_| KeyError::Malformed)?;
        if !self.spent.insert(digest(&SHA256, secret).as_ref().to_vec()) {
            return Err(KeyError::Spent);
        }
        Ok(TrunkCipher {
            id,
            role,
            key: LessSafeKey::new(key),
            counter: 0,
            replay: ReplayWindow::default(),
        })
    }
}

/// One end's use of a trunk key.
pub(crate) struct TrunkCipher {
    id: u64,
    role: Role,
    key: LessSafeKey,
    /// The counter of the last datagram sent.
    counter: u64,
    replay: ReplayWindow,
}

fn nonce(role: Role, counter: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[0] = u8::from(role == Role::Child);
    bytes[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

impl TrunkCipher {
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn role(&self) -> Role {
        self.role
    }

    /// How many datagrams the peer is known to have sent.
    pub(crate) fn peer_counter(&self) -> u64 {
        self.replay.newest
    }

    /// Encodes and encrypts a frame. `None` if the counter is exhausted.
    pub(crate) fn encrypt(&mut self, frame: &Frame<'_>) -> Option<Vec<u8>> {
        self.counter = self.counter.checked_add(1)?;
        let mut datagram = Vec::with_capacity(DATAGRAM_HEADER_LEN + 1500);
        datagram.extend_from_slice(&self.id.to_be_bytes());
        datagram.extend_from_slice(&self.counter.to_be_bytes());
        frame.encode(&mut datagram);
        let (head, body) = datagram.split_first_chunk_mut::<DATAGRAM_HEADER_LEN>()?;
        let nonce = nonce(self.role, self.counter);
        let tag = self
            .key
            .seal_in_place_separate_tag(nonce, Aad::from(*head), body)
            .ok()?;
        datagram.extend_from_slice(tag.as_ref());
        Some(datagram)
    }

    /// Authenticates and decrypts a datagram in place, and returns the encoded frame. Rejects replays.
    pub(crate) fn decrypt<'a>(&mut self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        let (head, body) = datagram.split_first_chunk_mut::<DATAGRAM_HEADER_LEN>()?;
        let counter = u64::from_be_bytes(*head.last_chunk()?);
        let nonce = nonce(self.role.other(), counter);
        let plain = self.key.open_in_place(nonce, Aad::from(*head), body).ok()?;
        self.replay.accept(counter).then_some(&*plain)
    }
}

/// The key id of a datagram.
pub(crate) fn key_of(datagram: &[u8]) -> Option<u64> {
    datagram.first_chunk::<8>().map(|bytes| u64::from_be_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> (TrunkCipher, TrunkCipher) {
        let make = |role| KeyLedger::default().cipher(7, &[1; SECRET_LEN], role).unwrap();
        (make(Role::Parent), make(Role::Child))
    }

    #[test]
    fn a_secret_yields_one_cipher_whatever_its_id_or_role() {
        let (mut ledger, secret) = (KeyLedger::default(), [1; SECRET_LEN]);
        assert!(ledger.cipher(7, &secret, Role::Child).is_ok());
        for (id, role) in [(7, Role::Child), (8, Role::Child), (7, Role::Parent)] {
            assert_eq!(ledger.cipher(id, &secret, role).err(), Some(KeyError::Spent));
        }
        assert_eq!(ledger.cipher(9, &[2; 16], Role::Child).err(), Some(KeyError::Malformed));
    }

    #[test]
    fn the_counter_does_not_wrap() {
        let (mut parent, _) = pair();
        parent.counter = u64::MAX - 1;
        let sent = [(); 3].map(|()| parent.encrypt(&Frame::Keepalive).is_some());
        assert_eq!(sent, [true, false, false]);
    }

    /// Nodes of every release must keep understanding each other.
    #[test]
    fn datagrams_have_the_released_format() {
        let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[1; SECRET_LEN]).unwrap());
        let (parent, child) = pair();
        for (mut sender, direction) in [(parent, 0), (child, 1)] {
            let mut datagram = sender.encrypt(&Frame::Keepalive).unwrap();
            let (head, body) = datagram.split_at_mut(16);
            assert_eq!(head, [0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1]);
            let nonce = Nonce::assume_unique_for_key([direction, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
            let plain = key.open_in_place(nonce, Aad::from(head), body).unwrap();
            assert_eq!(Frame::decode(plain), Some(Frame::Keepalive));
        }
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
}
