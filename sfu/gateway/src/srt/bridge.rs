//! Copies datagrams between an authorized caller and its private libsrt listener on loopback.
//!
//! That listener has its own SYN cookie. The bridge gets it with an induction, and puts it in the caller's conclusion.
//! Socket errors count as packet loss, because libsrt retransmits and detects a dead peer.

use super::packet::{CONCLUSION, Field, Handshake, INDUCTION, MAX_DATAGRAM_BYTES, is_sender_packet};
use super::port::CallerPath;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Instant;

/// The kernel drops the excess of a flood from the caller's own queue.
pub(super) const MAX_DATAGRAMS_PER_TICK: usize = 128;

/// A handshake that is waiting for its response.
pub(super) struct HeldHandshake {
    pub(super) path: CallerPath,
    pub(super) conclusion: Handshake,
    pub(super) received_at: Instant,
}

pub(super) struct Bridge {
    held: HeldHandshake,
    public: UdpSocket,
    loopback: UdpSocket,
    libsrt_cookie: Option<u32>,
    /// The type of libsrt's latest response to the conclusion.
    response_type: Option<u32>,
}

impl Bridge {
    pub(super) fn new(public: UdpSocket, held: HeldHandshake) -> io::Result<Self> {
        let loopback = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        loopback.set_nonblocking(true)?;
        Ok(Self {
            held,
            public,
            loopback,
            libsrt_cookie: None,
            response_type: None,
        })
    }

    /// Returns the socket for libsrt. It is connected, so that no other local process can send to it.
    pub(super) fn open_far_end(&self) -> io::Result<UdpSocket> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.connect(self.loopback.local_addr()?)?;
        self.loopback.connect(socket.local_addr()?)?;
        Ok(socket)
    }

    /// Sends libsrt the next step of the handshake. Its only conclusion is the one that was checked.
    pub(super) fn send_handshake(&self) {
        let handshake = match self.libsrt_cookie {
            None => self.held.conclusion.induction(),
            Some(cookie) => self.held.conclusion.repeated(self.held.received_at.elapsed(), cookie),
        };
        let _ = self.loopback.send(handshake.bytes());
    }

    /// The handshake type with which libsrt rejected the caller's settings.
    pub(super) fn rejection_type(&self) -> Option<u32> {
        self.response_type.filter(|&response| response != CONCLUSION)
    }

    pub(super) fn forward(&mut self) {
        self.forward_to_libsrt();
        self.forward_to_caller();
    }

    fn forward_to_libsrt(&self) {
        let mut buffer = [0; MAX_DATAGRAM_BYTES];
        let mut awaits_response = false;
        for _ in 0..MAX_DATAGRAMS_PER_TICK {
            let Ok((length, source)) = self.public.recv_from(&mut buffer) else {
                break;
            };
            if source != self.held.path.peer {
                continue;
            }
            let datagram = &buffer[..length];
            if is_sender_packet(datagram) {
                let _ = self.loopback.send(datagram);
            } else if let Some(handshake) = Handshake::parse(datagram) {
                awaits_response |= handshake.get(Field::SocketId) == self.held.conclusion.get(Field::SocketId);
            }
        }
        if awaits_response {
            self.send_handshake();
        }
    }

    fn forward_to_caller(&mut self) {
        let mut buffer = [0; MAX_DATAGRAM_BYTES];
        for _ in 0..MAX_DATAGRAMS_PER_TICK {
            let Ok(length) = self.loopback.recv(&mut buffer) else {
                break;
            };
            if let Some(response) = Handshake::parse(&buffer[..length]) {
                self.on_response(response);
            } else {
                let _ = self.public.send(&buffer[..length]);
            }
        }
    }

    fn on_response(&mut self, response: Handshake) {
        let handshake_type = response.get(Field::Type);
        if handshake_type == INDUCTION {
            self.libsrt_cookie = Some(response.get(Field::Cookie));
            self.send_handshake();
        } else {
            self.response_type = Some(handshake_type);
            let response = response.with(Field::Cookie, self.held.conclusion.get(Field::Cookie));
            let _ = self.public.send(response.bytes());
        }
    }
}

impl Drop for Bridge {
    /// Tells the caller that the connection has ended, which a killed receiver cannot do.
    fn drop(&mut self) {
        self.forward_to_caller();
        if self.response_type == Some(CONCLUSION) {
            let _ = self.public.send(&self.held.conclusion.shutdown());
        }
    }
}
