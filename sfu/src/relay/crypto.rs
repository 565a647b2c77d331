//! Encryption and per-peer state of the trunk: one AES-256-GCM protected UDP flow per node pair, shared by all streams.
//!
//! ```text
//!   child  --Subscribe (gRPC)------>  parent     the response carries the pair's key
//!   child  <==media, pong===========  parent     encrypted with that key; the nonce is a counter
//!   child  ===NACK, keyframe, ping=>  parent
//! ```
//!
//! One key covers both directions of a (parent, child) pair. A restarted child resets its counter, so each process gets
//! a new key. Within a process, `cipher` keeps nonces unique. Datagrams with an unknown key, a bad tag or a replayed
//! counter are dropped.

use crate::relay::cipher::{KeyError, KeyLedger, Role, SECRET_LEN, TrunkCipher};
use crate::relay::receiver::LinkStatus;
use forward::relay::fec::FecPolicy;
use forward::relay::path::{Distance, PathEstimator, StallHistory};
use forward::relay::trunk::{FEC_LEASE_MS, Frame};
use std::collections::HashMap;
use std::net::SocketAddr;

/// A trunk is active for this long after it last carried media. The parent of an active trunk sends keepalives.
pub(crate) const ACTIVE_MS: u64 = 2_000;
/// The child expects keepalives for a shorter time, so that their regular end is not mistaken for a failure.
const KEEPALIVE_EXPECTED_MS: u64 = 1_500;
const KEEPALIVE_MS: u64 = 20;
/// On a LAN, a stream request is abandoned after about this long. Only a slower first contact needs other timing.
const SLOW_CONTACT_MS: u64 = 160;
const ASSUMED_RTT_MAX_MS: u64 = 400;

/// When a parent counts as silent.
#[derive(Clone, Copy)]
pub(crate) struct SilenceLimit {
    pub(crate) base_ms: u64,
    /// Whether the limit grows with the parent's distance and its recent stalls.
    pub(crate) is_adaptive: bool,
}

/// A security association: one pair's cipher and link statistics.
pub(crate) struct Association {
    pub(crate) node: u64,
    pub(crate) remote: SocketAddr,
    cipher: TrunkCipher,
    /// Smoothed round-trip time. 0 until measured.
    rtt_ms: u64,
    /// Stands in for `rtt_ms` until the first pong.
    assumed_rtt_ms: u64,
    path: PathEstimator,
    /// The latest result of `path`, which every tick needs.
    pub(crate) distance: Option<Distance>,
    /// Whether an authenticated datagram has arrived.
    confirmed: bool,
    /// Time since the last datagram. It is accumulated in capped ticks, so that a stall of this process is not blamed
    /// on the peer.
    idle_ms: u64,
    stalls: StallHistory,
    /// Authenticated datagrams received.
    received: u64,
    /// A child uses `fec_policy` to decide when to request FEC. A parent sends FEC until `fec_until`.
    fec_policy: FecPolicy,
    fec_until: u64,
    /// When media was last sent or received, and when anything was last sent, in media clock milliseconds.
    media_at: Option<u64>,
    sent_at: u64,
}

impl Association {
    fn new(cipher: TrunkCipher, node: u64, remote: SocketAddr) -> Association {
        Association {
            node,
            remote,
            cipher,
            rtt_ms: 0,
            assumed_rtt_ms: 0,
            path: PathEstimator::default(),
            distance: None,
            confirmed: false,
            idle_ms: 0,
            stalls: StallHistory::default(),
            received: 0,
            fec_policy: FecPolicy::default(),
            fec_until: 0,
            media_at: None,
            sent_at: 0,
        }
    }

    /// The id of the key.
    pub(crate) fn key(&self) -> u64 {
        self.cipher.id()
    }

    pub(crate) fn role(&self) -> Role {
        self.cipher.role()
    }

    pub(crate) fn on_sent(&mut self, frame: &Frame<'_>, now: u64) {
        self.sent_at = now;
        if frame.paced_stream().is_some() {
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

    /// Ends the idle time, when an authenticated datagram has arrived.
    pub(crate) fn on_datagram(&mut self, now: u64, limit: SilenceLimit) {
        if self.is_silent(now, self.distance.unwrap_or_default().silence_ms(limit.base_ms)) {
            self.stalls.record(self.idle_ms, now);
        }
        self.idle_ms = 0;
    }

    /// Whether round trip and loss are high enough to request FEC from the parent.
    pub(crate) fn needs_fec(&mut self) -> bool {
        self.fec_policy
            .update(self.cipher.peer_counter(), self.received, self.rtt_ms)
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
        self.role() == Role::Parent && is_active && now >= self.sent_at + KEEPALIVE_MS
    }

    /// Whether the parent has sent nothing for `bound` milliseconds although the trunk is active.
    pub(crate) fn is_silent(&self, now: u64, bound: u64) -> bool {
        self.idle_ms >= bound && self.media_at.is_some_and(|at| now < at + KEEPALIVE_EXPECTED_MS)
    }

    /// The state of the trunk to this parent.
    pub(crate) fn link_status(&self, now: u64, limit: SilenceLimit) -> LinkStatus {
        let distance = self.distance.unwrap_or_default();
        let silence_ms = match limit.is_adaptive {
            true => distance.silence_ms(limit.base_ms).max(self.stalls.silence_ms(now)),
            false => limit.base_ms,
        };
        LinkStatus {
            rtt_ms: self.distance.map_or(self.assumed_rtt_ms, |_| self.rtt_ms),
            is_silent: self.is_silent(now, silence_ms),
        }
    }

    /// Notes how long the gRPC call took that delivered the key, which bounds the round trip.
    pub(crate) fn on_first_contact(&mut self, took_ms: u64) {
        if took_ms > SLOW_CONTACT_MS {
            self.assumed_rtt_ms = took_ms.min(ASSUMED_RTT_MAX_MS);
        }
    }

    /// Encodes and encrypts a frame.
    pub(crate) fn encrypt(&mut self, frame: &Frame<'_>) -> Option<Vec<u8>> {
        self.cipher.encrypt(frame)
    }

    /// Authenticates and decrypts a datagram in place, and returns the encoded frame. Rejects replays.
    pub(crate) fn decrypt<'a>(&mut self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        let plain = self.cipher.decrypt(datagram)?;
        self.confirmed = true;
        self.received += 1;
        Some(plain)
    }

    pub(crate) fn add_rtt_sample(&mut self, sample: u64) {
        self.path.record(sample);
        self.distance = self.path.distance();
        self.rtt_ms = if self.rtt_ms == 0 {
            sample.max(1)
        } else {
            (self.rtt_ms * 7 + sample).div_ceil(8)
        };
    }
}

/// This node's associations, as parent and as child.
pub(crate) struct Associations {
    ledger: KeyLedger,
    /// Random. A parent never sends one secret to two instances.
    instance: u64,
    by_key: HashMap<u64, Association>,
    /// The current key id by (peer node, whether this node is the parent).
    current: HashMap<(u64, bool), u64>,
    /// By child node: the process instance that its key was issued to, and the secret. Kept until the child confirms
    /// the key.
    issued: HashMap<u64, (u64, Vec<u8>)>,
}

impl Associations {
    pub(crate) fn new() -> Associations {
        Associations {
            ledger: KeyLedger::default(),
            instance: rand::random(),
            by_key: HashMap::new(),
            current: HashMap::new(),
            issued: HashMap::new(),
        }
    }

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

    /// The id under which this process requests keys.
    pub(crate) fn instance(&self) -> u64 {
        self.instance
    }

    /// Replaces the pair's association.
    fn replace(&mut self, association: Association) {
        let pair = (association.node, association.role() == Role::Parent);
        if let Some(old) = self.current.insert(pair, association.key()) {
            self.by_key.remove(&old);
        }
        self.by_key.insert(association.key(), association);
    }

    /// Installs a key from the parent `node`. If the key is in use, only the address changes. A key that has been
    /// replaced, which a late reply may carry, is ignored. Returns false if the secret is malformed.
    pub(crate) fn install(&mut self, node: u64, key: u64, secret: &[u8], remote: SocketAddr) -> bool {
        if let Some(existing) = self.by_key.get_mut(&key) {
            existing.remote = remote;
            return true;
        }
        match self.ledger.cipher(key, secret, Role::Child) {
            Ok(cipher) => self.replace(Association::new(cipher, node, remote)),
            // The parent may still consider this key current, and would offer it to the same instance forever.
            Err(KeyError::Spent) => self.instance = rand::random(),
            Err(KeyError::Malformed) => return false,
        }
        true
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
            let key = existing.key();
            if key == known {
                self.issued.remove(&node);
                return Some((key, None));
            }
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
        let cipher = self.ledger.cipher(key, &secret, Role::Parent).ok()?;
        self.replace(Association::new(cipher, node, remote));
        self.issued.insert(node, (instance, secret.clone()));
        Some((key, Some(secret)))
    }
}

/// Largest trunk datagram.
pub(crate) const DATAGRAM_MAX: usize = 2048;

#[cfg(test)]
mod tests {
    use super::*;
    use forward::relay::trunk::DATAGRAM_HEADER_LEN;
    use std::time::Duration;

    fn pair() -> (Association, Association) {
        let remote = "127.0.0.1:1".parse().unwrap();
        let cipher = |role| KeyLedger::default().cipher(7, &[1; SECRET_LEN], role).unwrap();
        let make = |role| Association::new(cipher(role), 1, remote);
        (make(Role::Parent), make(Role::Child))
    }

    const ADAPTIVE: SilenceLimit = SilenceLimit {
        base_ms: 60,
        is_adaptive: true,
    };

    /// Runs an hour of keepalives over a path with 1 % loss and `jitter_ms` in each direction, and then none. Returns
    /// the number of gaps that counted as silence, and the time until the real silence did.
    fn watch_keepalives(rtt_ms: u64, jitter_ms: u64, limit: SilenceLimit) -> (u64, u64) {
        let profile = emulator::LinkProfile {
            loss_ppm: 10_000,
            jitter: Duration::from_millis(jitter_ms),
            ..emulator::LinkProfile::default()
        };
        let (mut link, (_, mut child)) = (emulator::Link::new(profile, 1), pair());
        child.on_media_received(0);
        let (mut false_alarms, mut last_arrival) = (0, 0);
        for sent in (0..3_600_000).step_by(KEEPALIVE_MS as usize) {
            let emulator::Delivery::Delivered { at, .. } = link.offer(Duration::from_millis(sent), 50) else {
                continue;
            };
            let arrival = at.as_millis() as u64;
            if sent % 500 == 0 {
                child.add_rtt_sample(rtt_ms + arrival - sent);
            }
            child.idle_ms = arrival - std::mem::replace(&mut last_arrival, arrival);
            false_alarms += u64::from(child.link_status(0, limit).is_silent);
        }
        child.idle_ms = 0;
        while !child.link_status(0, limit).is_silent {
            child.advance(1);
        }
        (false_alarms, child.idle_ms)
    }

    #[test]
    fn a_distant_lossy_trunk_is_silent_only_when_its_parent_is() {
        for (rtt_ms, jitter_ms) in [(70, 10), (130, 20), (300, 60)] {
            let (false_alarms, detected_ms) = watch_keepalives(rtt_ms, jitter_ms, ADAPTIVE);
            assert_eq!(false_alarms, 0, "at {rtt_ms} ms");
            assert!(detected_ms <= 100 + rtt_ms, "{detected_ms} ms at {rtt_ms} ms");
        }
    }

    #[test]
    fn a_lan_and_a_configured_limit_keep_the_base_silence() {
        assert_eq!(watch_keepalives(1, 0, ADAPTIVE).1, 60);
        let configured = SilenceLimit {
            is_adaptive: false,
            ..ADAPTIVE
        };
        let (false_alarms, detected_ms) = watch_keepalives(300, 60, configured);
        assert!(false_alarms > 0 && detected_ms == 60);
    }

    /// Receives media at `now`, and then nothing for `gap_ms`. Returns whether the parent counted as silent.
    fn stall(child: &mut Association, now: u64, gap_ms: u64) -> bool {
        child.on_media_received(now);
        child.advance(gap_ms);
        let was_silent = child.link_status(now + gap_ms, ADAPTIVE).is_silent;
        child.on_datagram(now + gap_ms, ADAPTIVE);
        was_silent
    }

    #[test]
    fn a_parent_that_keeps_stalling_causes_few_failovers() {
        let (_, mut child) = pair();
        let gaps_ms = [70, 20, 110, 250, 90, 400, 160].into_iter().cycle();
        let stalls = (0..600_000).step_by(500).zip(gaps_ms);
        let failovers = stalls.filter(|(now, gap_ms)| stall(&mut child, *now, *gap_ms));
        assert_eq!(failovers.count(), 2, "in ten minutes");
        assert!(stall(&mut child, 600_000, 800), "a failure is still detected");
        assert!(stall(&mut child, 661_000, 60), "a healthy minute restores the limit");
    }

    #[test]
    fn an_outage_and_an_idle_trunk_are_no_stalls() {
        let (_, mut child) = pair();
        assert!(stall(&mut child, 0, 1_200));
        child.advance(500);
        child.on_datagram(5_000, ADAPTIVE);
        assert!(stall(&mut child, 6_000, 60));
    }

    #[test]
    fn a_slow_first_contact_stands_in_until_the_first_pong() {
        let (_, mut child) = pair();
        for (took_ms, expected) in [(50, 0), (250, 250), (1_200, 400)] {
            child.on_first_contact(took_ms);
            assert_eq!(child.link_status(0, ADAPTIVE).rtt_ms, expected);
        }
        child.add_rtt_sample(2);
        assert_eq!(child.link_status(0, ADAPTIVE).rtt_ms, 2);
    }

    #[test]
    fn parent_counts_as_silent_only_while_the_trunk_is_active() {
        let (_, mut child) = pair();
        let advance = |child: &mut Association, at| {
            child.advance(10);
            child.is_silent(at, 60)
        };
        assert!(
            !(0..20).any(|n| advance(&mut child, n * 10)),
            "no media was ever received"
        );
        child.on_datagram(200, ADAPTIVE);
        child.on_media_received(200);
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
        let mut all = Associations::new();
        let (first, secret) = all.issue_key(9, 1, 0, remote).unwrap();
        let (same, again) = all.issue_key(9, 1, 0, remote).unwrap();
        assert_eq!((first, &secret), (same, &again));
        assert_eq!(all.issue_key(9, 1, first, remote).unwrap(), (first, None));
        let (other, _) = all.issue_key(9, 2, 0, remote).unwrap();
        assert_ne!(first, other);
        assert!(all.by_key(first).is_none());
    }

    #[test]
    fn a_late_reply_cannot_bring_back_a_replaced_key() {
        let remote = "127.0.0.1:1".parse().unwrap();
        let (mut parent, mut child) = (Associations::new(), Associations::new());
        let mut nonces = std::collections::HashSet::new();
        let mut deliver = |parent: &mut Associations, (key, secret): &(u64, Option<Vec<u8>>)| {
            assert!(child.install(1, *key, secret.as_ref().unwrap(), remote));
            let mut ping = child
                .of(1, Role::Child)
                .unwrap()
                .encrypt(&Frame::Ping { sent_ms: 5 })
                .unwrap();
            assert!(
                nonces.insert(ping[..DATAGRAM_HEADER_LEN].to_vec()),
                "a nonce was reused"
            );
            assert!(parent.of(2, Role::Parent).unwrap().decrypt(&mut ping).is_some());
        };
        // Three hubs subscribe at once. The reply to the second is late, and so is the request of the third.
        let [first, second] = [(); 2].map(|()| parent.issue_key(2, 7, 0, remote).unwrap());
        deliver(&mut parent, &first);
        let third = parent.issue_key(2, 7, 0, remote).unwrap();
        assert_ne!(third.0, first.0);
        deliver(&mut parent, &third);
        deliver(&mut parent, &second);
    }

    #[test]
    fn a_child_that_dropped_the_current_key_gets_a_fresh_one() {
        let remote = "127.0.0.1:1".parse().unwrap();
        let (mut parent, mut child) = (Associations::new(), Associations::new());
        let subscribe = |parent: &mut Associations, child: &mut Associations| {
            let known = child.get(1, Role::Child).map_or(0, Association::key);
            let (key, secret) = parent.issue_key(2, child.instance(), known, remote).unwrap();
            assert!(child.install(1, key, &secret.unwrap(), remote));
            child.get(1, Role::Child).unwrap().key() == key
        };
        assert!(subscribe(&mut parent, &mut child));
        // The last reply of the parent's previous process arrives late.
        assert!(subscribe(&mut Associations::new(), &mut child));
        assert!(!subscribe(&mut parent, &mut child), "the parent offers the spent key");
        assert!(subscribe(&mut parent, &mut child));
    }
}
