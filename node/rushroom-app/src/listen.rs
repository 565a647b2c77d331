//! TCP listeners with a large accept backlog, and the limit on open files.
//!
//! When a node dies, tens of thousands of its clients reconnect to the others within milliseconds. The kernel silently
//! drops connections that overflow the backlog, and they retry after a second at the earliest. The standard library's
//! backlog of 128 would add that second to a failover, so the default is the kernel's maximum (`net.core.somaxconn`).
//!
//! Connection limits (`limits.*`) and TLS are handled elsewhere.

use anyhow::{Context as _, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket};

/// Binds a listener with the given accept backlog. `key` names the setting in error messages.
pub(crate) fn listen(key: &str, address: SocketAddr, backlog: u32) -> Result<TcpListener> {
    let listener = bind(key, address)?.listen(backlog);
    listener.with_context(|| format!("cannot bind {key} {address}"))
}

/// Binds a socket, which refuses connections until the caller listens on it.
pub(crate) fn bind(key: &str, address: SocketAddr) -> Result<TcpSocket> {
    let open = || {
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()?
        } else {
            TcpSocket::new_v6()?
        };
        // Let a restarted node bind while old connections are in TIME_WAIT.
        socket.set_reuseaddr(true)?;
        socket.bind(address).map(|()| socket)
    };
    open().with_context(|| format!("cannot bind {key} {address}"))
}

/// Raises the soft `RLIMIT_NOFILE` to the hard limit, because each socket needs a file descriptor.
pub fn raise_open_file_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current == maximum {
        return;
    }
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => tracing::debug!(?current, ?maximum, "raised the open file limit"),
        Err(error) => tracing::warn!(%error, ?current, "cannot raise the open file limit; raise it with `ulimit -n`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::{net::TcpStream, time::timeout};

    /// The test never accepts, so a connection that overflows the backlog times out.
    #[tokio::test]
    async fn the_backlog_holds_a_burst_of_connections() {
        let listener = listen("test", "127.0.0.1:0".parse().unwrap(), 1_024).unwrap();
        let address = listener.local_addr().unwrap();
        let mut clients = Vec::new();
        for n in 0..300 {
            let connected = timeout(
                testkit::timing::limit(Duration::from_secs(20)),
                TcpStream::connect(address),
            )
            .await;
            clients.push(
                connected
                    .unwrap_or_else(|_| panic!("connection {n} overflowed the backlog"))
                    .unwrap(),
            );
        }
    }

    #[tokio::test]
    async fn a_bound_socket_refuses_connections_until_it_listens() {
        let socket = bind("test", "127.0.0.1:0".parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap();
        let error = TcpStream::connect(address).await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
        let _listener = socket.listen(8).unwrap();
        TcpStream::connect(address).await.unwrap();
    }

    #[tokio::test]
    async fn a_bind_error_names_the_setting() {
        let first = listen("http.listen", "127.0.0.1:0".parse().unwrap(), 8).unwrap();
        let taken = first.local_addr().unwrap();
        let error = listen("http.listen", taken, 8).unwrap_err().to_string();
        assert!(
            error.contains("http.listen") && error.contains(&taken.to_string()),
            "{error}"
        );
    }
}
