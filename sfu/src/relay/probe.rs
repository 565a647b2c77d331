//! An echo on the trunk port, with which `rushroom doctor` tests that a firewall lets relayed video through.
//!
//! It needs no key. A response is as long as its request, so it amplifies nothing, and it is not itself a request, so two
//! nodes cannot be made to answer each other.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::timeout;

const REQUEST: &[u8] = b"RUSHPING";
const RESPONSE: &[u8] = b"RUSHPONG";
const NONCE_LEN: usize = 8;
const ATTEMPTS: usize = 4;
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);

/// The response to `datagram`, if it is a probe.
pub(crate) fn response_to(datagram: &[u8]) -> Option<Vec<u8>> {
    let nonce = datagram.strip_prefix(REQUEST)?;
    (nonce.len() == NONCE_LEN).then(|| [RESPONSE, nonce].concat())
}

/// Whether the SFU with this trunk address responds to a probe.
///
/// # Errors
/// If the probe cannot be sent.
#[erased::boxed]
pub async fn probe_trunk(trunk: SocketAddr) -> io::Result<bool> {
    let socket = match trunk {
        SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?,
        SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await?,
    };
    let nonce: [u8; NONCE_LEN] = rand::random();
    let (request, expected) = ([REQUEST, &nonce[..]].concat(), [RESPONSE, &nonce[..]].concat());
    let mut buffer = [0; 64];
    for _ in 0..ATTEMPTS {
        socket.send_to(&request, trunk).await?;
        if let Ok(Ok((length, _))) = timeout(ATTEMPT_TIMEOUT, socket.recv_from(&mut buffer)).await
            && buffer[..length] == expected[..]
        {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exact_request_is_answered() {
        assert_eq!(response_to(b"RUSHPING12345678"), Some(b"RUSHPONG12345678".to_vec()));
        for other in ["RUSHPONG12345678", "RUSHPING", "RUSHPING123456789", ""] {
            assert_eq!(response_to(other.as_bytes()), None, "{other}");
        }
    }
}
