//! A minimal ICE agent that lets a test send arbitrary datagrams and observe every response.

#![allow(dead_code, unreachable_pub)]

use super::TIMEOUT;
use ring::hmac;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};

const COOKIE: [u8; 4] = [0x21, 0x12, 0xa4, 0x42];
pub const V4: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
pub const V6: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

pub fn offer(ufrag: &str, password: &str) -> String {
    let print = ["3C"; 32].join(":");
    format!(
        "v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=recvonly\r\na=rtcp-mux\r\n\
         a=ice-ufrag:{ufrag}\r\na=ice-pwd:{password}\r\na=fingerprint:sha-256 {print}\r\na=setup:actpass\r\n\
         a=rtpmap:96 VP8/90000\r\n"
    )
}

/// The ICE password of every test agent.
pub const OWN_PASSWORD: &str = "0123456789abcdef012345";

/// The node's ICE credentials for one session, and the agent's own username fragment.
#[derive(Clone)]
pub struct IceAgent {
    pub ufrag: String,
    pub password: String,
    pub own: String,
}

/// Encodes a STUN message with `MESSAGE-INTEGRITY`.
fn message(kind: [u8; 2], transaction: &[u8], attributes: &[(u16, &[u8])], password: &str) -> Vec<u8> {
    let mut body = Vec::new();
    for (kind, bytes) in attributes {
        body.extend_from_slice(&kind.to_be_bytes());
        body.extend_from_slice(&(bytes.len() as u16).to_be_bytes());
        body.extend_from_slice(bytes);
        body.resize(body.len().next_multiple_of(4), 0);
    }
    let mut bytes = kind.to_vec();
    // The signed length includes the integrity attribute.
    bytes.extend_from_slice(&(body.len() as u16 + 24).to_be_bytes());
    bytes.extend_from_slice(&COOKIE);
    bytes.extend_from_slice(transaction);
    bytes.extend_from_slice(&body);
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, password.as_bytes());
    let mac = hmac::sign(&key, &bytes);
    bytes.extend_from_slice(&[0, 0x08, 0, 20]);
    bytes.extend_from_slice(mac.as_ref());
    bytes
}

fn value<'a>(text: &'a str, name: &str) -> &'a str {
    let mut lines = text.lines();
    let found = lines.find_map(|line| line.strip_prefix(name));
    found.unwrap_or_else(|| panic!("no {name} in {text}"))
}

/// The transport and address of each candidate in an SDP.
pub fn candidates(text: &str) -> Vec<(String, SocketAddr)> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("a=candidate:"));
    lines
        .map(|line| {
            let words: Vec<&str> = line.split(' ').collect();
            let address = SocketAddr::new(words[4].parse().unwrap(), words[5].parse().unwrap());
            (words[2].to_owned(), address)
        })
        .collect()
}

impl IceAgent {
    pub fn of(text: &str, own: &str) -> IceAgent {
        IceAgent {
            ufrag: value(text, "a=ice-ufrag:").into(),
            password: value(text, "a=ice-pwd:").into(),
            own: own.into(),
        }
    }

    /// A nominating binding request and its transaction id.
    pub fn check(&self) -> ([u8; 12], Vec<u8>) {
        let transaction: [u8; 12] = rand::random();
        let user = format!("{}:{}", self.ufrag, self.own);
        let attributes: [(u16, &[u8]); 4] = [
            (0x0006, user.as_bytes()),
            (0x0024, &[0, 0, 0, 1]),
            (0x802a, &[0, 0, 0, 0, 0, 0, 0, 1]),
            (0x0025, &[]),
        ];
        let bytes = message([0, 1], &transaction, &attributes, &self.password);
        (transaction, bytes)
    }
}

/// The viewer's socket.
pub enum ViewerSocket {
    Udp(UdpSocket),
    Tcp(TcpStream),
}

impl ViewerSocket {
    pub fn open(transport: &str, to: SocketAddr) -> ViewerSocket {
        if transport == "tcp" {
            let stream = TcpStream::connect(to).unwrap();
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            return ViewerSocket::Tcp(stream);
        }
        let any = if to.is_ipv4() { V4 } else { V6 };
        let socket = UdpSocket::bind((any, 0)).unwrap();
        socket.connect(to).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        ViewerSocket::Udp(socket)
    }

    pub fn send(&mut self, bytes: &[u8]) {
        match self {
            ViewerSocket::Udp(socket) => assert_eq!(socket.send(bytes).unwrap(), bytes.len()),
            ViewerSocket::Tcp(stream) => {
                let mut frame = (bytes.len() as u16).to_be_bytes().to_vec();
                frame.extend_from_slice(bytes);
                stream.write_all(&frame).unwrap();
            }
        }
    }

    /// Receives datagrams until one satisfies `wanted`.
    pub fn receive(&mut self, what: &str, is_match: impl Fn(&[u8]) -> bool) -> Vec<u8> {
        loop {
            let mut bytes = vec![0; 2_048];
            let length = match self {
                ViewerSocket::Udp(socket) => socket.recv(&mut bytes).expect(what),
                ViewerSocket::Tcp(stream) => {
                    let mut length = [0; 2];
                    stream.read_exact(&mut length).expect(what);
                    let length = usize::from(u16::from_be_bytes(length));
                    stream.read_exact(&mut bytes[..length]).expect(what);
                    length
                }
            };
            bytes.truncate(length);
            if is_match(&bytes) {
                return bytes;
            }
        }
    }

    /// Sends a check and waits for its response.
    pub fn connect(&mut self, agent: &IceAgent) {
        let (transaction, bytes) = agent.check();
        self.send(&bytes);
        self.receive("a binding response", |b| {
            b.starts_with(&[1, 1]) && b[8..20] == transaction
        });
    }

    /// Waits for the node's path challenge and responds to it.
    pub fn answer_challenge(&mut self) {
        let question = self.receive("a path challenge", |bytes| bytes.starts_with(&[0, 1]));
        self.send(&message([1, 1], &question[8..20], &[], OWN_PASSWORD));
    }

    /// Waits for a DTLS handshake record.
    pub fn handshake(&mut self) {
        self.receive("a handshake", |bytes| bytes.first() == Some(&22));
    }

    /// Asserts that no datagram is waiting.
    #[track_caller]
    pub fn assert_silent(&self) {
        let ViewerSocket::Udp(socket) = self else {
            panic!("only supported for UDP")
        };
        socket.set_nonblocking(true).unwrap();
        let got = socket.recv(&mut [0; 2_048]);
        assert_eq!(got.unwrap_err().kind(), ErrorKind::WouldBlock);
        socket.set_nonblocking(false).unwrap();
    }
}
