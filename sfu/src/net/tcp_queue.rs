//! The bounded send queue of one ICE-TCP connection, holding length-prefixed datagrams (RFC 4571).
//!
//! Workers never block on a connection, so overflow is dropped, as on a full UDP socket. After the first media packet
//! is dropped, all media is dropped until the queue drains. Partial frames are useless, and each gap would trigger a
//! NACK on a path that is already congested. STUN, DTLS and RTCP have reserved space, since losing them would time the
//! viewer out.

/// Bytes beyond the limit that are reserved for control traffic.
const CONTROL_RESERVE: usize = 16 * 1024;
/// Size of a frame's length prefix.
const PREFIX_LEN: usize = 2;

/// Frames waiting to be written.
#[derive(Debug)]
pub(crate) struct SendQueue {
    bytes: Vec<u8>,
    max: usize,
    /// Set on overflow. Media is dropped until the next `take`.
    full: bool,
}

/// Whether this is SRTP, as opposed to STUN, DTLS (RFC 7983) or RTCP (RFC 5761).
fn is_media(datagram: &[u8]) -> bool {
    matches!(datagram, [128..=191, kind, ..] if !(64..=95).contains(&(kind & 0x7f)))
}

impl SendQueue {
    /// A queue for at most `max` bytes of media.
    pub(crate) fn new(max: usize) -> SendQueue {
        SendQueue {
            bytes: Vec::new(),
            max,
            full: false,
        }
    }

    /// Queues a datagram. Returns false if it was dropped.
    pub(crate) fn push(&mut self, datagram: &[u8]) -> bool {
        let Ok(length) = u16::try_from(datagram.len()) else {
            return false;
        };
        let after = self.bytes.len() + PREFIX_LEN + datagram.len();
        let media = is_media(datagram);
        let limit = if media { self.max } else { self.max + CONTROL_RESERVE };
        if after > limit || (media && self.full) {
            self.full |= media;
            return false;
        }
        self.bytes.extend_from_slice(&length.to_be_bytes());
        self.bytes.extend_from_slice(datagram);
        true
    }

    /// Swaps the queued bytes with `into`, which must be empty. Its allocation is reused.
    pub(crate) fn take(&mut self, into: &mut Vec<u8>) {
        std::mem::swap(&mut self.bytes, into);
        self.full = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEDIA: u8 = 0x80;
    const STUN: u8 = 0x01;

    fn datagram(first: u8, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        bytes[0] = first;
        bytes
    }

    #[test]
    fn frames_are_length_prefixed() {
        let mut queue = SendQueue::new(100);
        assert!(queue.push(b"ab") && queue.push(b"") && queue.push(b"c"));
        let mut taken = Vec::new();
        queue.take(&mut taken);
        assert_eq!(taken, b"\x00\x02ab\x00\x00\x00\x01c");
        taken.clear();
        queue.take(&mut taken);
        assert!(taken.is_empty());
    }

    #[test]
    fn overflow_drops_all_media_until_the_queue_drains() {
        let mut queue = SendQueue::new(100);
        let table = [
            (MEDIA, 48, true),
            (MEDIA, 48, true),
            (MEDIA, 12, false),
            // Control traffic has reserved space.
            (STUN, 60, true),
            (STUN, CONTROL_RESERVE, false),
            (STUN, 60, true),
        ];
        for (index, (first, length, expect)) in table.into_iter().enumerate() {
            assert_eq!(queue.push(&datagram(first, length)), expect, "{index}");
        }
        queue.take(&mut Vec::new());
        assert!(queue.push(&datagram(MEDIA, 60)), "the queue has drained");
        assert!(!queue.push(&datagram(MEDIA, 60)));
        assert!(
            !queue.push(&datagram(MEDIA, 12)),
            "it would fit, but an earlier packet was dropped"
        );
        queue.take(&mut Vec::new());
        assert!(queue.push(&datagram(MEDIA, 12)));
    }

    #[test]
    fn media_is_distinguished_from_control_traffic() {
        let table: [(&[u8], bool); 7] = [
            (&[0x80, 96], true),
            (&[0x90, 0xe0], true),
            (&[0x80, 200], false),
            (&[0x81, 206], false),
            (&[0x00, 0x01], false),
            (&[22, 254], false),
            (&[], false),
        ];
        for (bytes, expect) in table {
            assert_eq!(is_media(bytes), expect, "{bytes:?}");
        }
    }
}
