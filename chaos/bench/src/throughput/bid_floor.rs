//! The least latency that a lone durable bid can have on this machine: its sockets and fsyncs, and no other work.
//!
//! ```text
//!   client --> edge --> leader --> two followers      Each is a thread with blocking sockets. The leader and the
//!                                                     followers fsync the message, concurrently.
//! ```
//!
//! The floor waits for all three fsyncs, whereas a bid needs two.

use anyhow::Result;
use hdrhistogram::Histogram;
use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    os::unix::fs::FileExt as _,
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// About the size of a bid in the log.
type Message = [u8; 72];
const MESSAGE: Message = [1; 72];
const LOG_BYTES: u64 = 1 << 20;

/// A file that is overwritten in place, so that an fsync has no metadata to write.
struct Log {
    file: File,
    offset: u64,
}

impl Log {
    fn create(dir: &Path) -> io::Result<Log> {
        let mut file = tempfile::tempfile_in(dir)?;
        file.write_all(&vec![0; LOG_BYTES as usize + MESSAGE.len()])?;
        file.sync_all()?;
        Ok(Log { file, offset: 0 })
    }

    fn append(&mut self) -> io::Result<()> {
        self.file.write_all_at(&MESSAGE, self.offset)?;
        self.offset = (self.offset + MESSAGE.len() as u64) % LOG_BYTES;
        self.file.sync_data()
    }
}

/// Connects to a new thread, which calls `handle` before it answers each message. The thread ends with the connection.
fn connect(mut handle: impl FnMut() -> io::Result<()> + Send + 'static) -> io::Result<TcpStream> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let client = TcpStream::connect(listener.local_addr()?)?;
    let (mut server, _) = listener.accept()?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    // An error closes the socket, which fails the client's read.
    thread::spawn(move || -> io::Result<()> {
        loop {
            receive(&mut server)?;
            handle()?;
            server.write_all(&MESSAGE)?;
        }
    });
    Ok(client)
}

fn receive(stream: &mut TcpStream) -> io::Result<()> {
    let mut message = MESSAGE;
    stream.read_exact(&mut message)
}

fn call(stream: &mut TcpStream) -> io::Result<()> {
    stream.write_all(&MESSAGE)?;
    receive(stream)
}

fn connect_follower(dir: &Path) -> io::Result<TcpStream> {
    let mut log = Log::create(dir)?;
    connect(move || log.append())
}

/// The median latency over `duration`, with the logs in `dir`. It blocks.
pub(super) fn median_latency(dir: &Path, duration: Duration) -> Result<Duration> {
    let mut followers = [connect_follower(dir)?, connect_follower(dir)?];
    let mut log = Log::create(dir)?;
    let mut leader = connect(move || {
        for follower in &mut followers {
            follower.write_all(&MESSAGE)?;
        }
        log.append()?;
        followers.iter_mut().try_for_each(receive)
    })?;
    let mut edge = connect(move || call(&mut leader))?;
    let mut latency_us = Histogram::<u64>::new(3)?;
    let until = Instant::now() + duration;
    while latency_us.is_empty() || Instant::now() < until {
        let sent_at = Instant::now();
        call(&mut edge)?;
        latency_us.record(sent_at.elapsed().as_micros() as u64)?;
    }
    Ok(Duration::from_micros(latency_us.value_at_quantile(0.5)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_passes_every_hop() {
        let dir = tempfile::tempdir().unwrap();
        assert!(median_latency(dir.path(), Duration::ZERO).unwrap() > Duration::ZERO);
    }

    #[test]
    fn a_failed_write_fails_the_call() {
        let mut server = connect(|| Err(io::Error::other("the disk is full"))).unwrap();
        assert!(call(&mut server).is_err());
    }
}
