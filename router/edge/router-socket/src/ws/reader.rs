//! Reads a client's messages with tungstenite's protocol state machine.
//!
//! The library does not write to the socket. Its pongs and close replies are collected for the session's next write, so
//! that they never land inside a frame of a fan-out round.

use super::connection::Connection;
use std::{
    io::{self, Read, Write},
    task::{Context, Poll},
};
use tokio::io::ReadBuf;
use tokio_tungstenite::tungstenite::{
    Error, Message,
    protocol::{Role, WebSocketConfig, WebSocketContext},
};

/// Holds several bids. The buffer grows for a larger frame, and stays with the socket.
const READ_BUFFER_BYTES: usize = 512;

/// A message, an invalid frame, or `None` after the connection has closed.
pub(super) type Received = Option<Result<Message, Error>>;

pub(super) struct MessageReader {
    protocol: WebSocketContext,
    control_frames: Vec<u8>,
}

impl MessageReader {
    /// A message longer than `message_max` bytes is an error.
    pub(super) fn new(message_max: usize) -> MessageReader {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .max_message_size(Some(message_max))
            .max_frame_size(Some(message_max));
        MessageReader {
            protocol: WebSocketContext::new(Role::Server, Some(config)),
            control_frames: Vec::new(),
        }
    }

    pub(super) fn poll_next(&mut self, connection: &Connection, cx: &mut Context<'_>) -> Poll<Received> {
        let mut stream = SyncStream {
            connection,
            cx,
            written: &mut self.control_frames,
        };
        match self.protocol.read(&mut stream) {
            Ok(message) => {
                if message.is_ping() || message.is_close() {
                    // Emits the reply. The only possible error says that the closing handshake is complete.
                    let _ = self.protocol.flush(&mut stream);
                }
                Poll::Ready(Some(Ok(message)))
            }
            Err(Error::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
            Err(Error::ConnectionClosed | Error::AlreadyClosed) => Poll::Ready(None),
            Err(error) => Poll::Ready(Some(Err(error))),
        }
    }

    /// The replies to the pings and the close frame that were read since the last call.
    pub(super) fn take_control_frames(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.control_frames)
    }
}

/// The `std::io` view of a connection that tungstenite needs.
struct SyncStream<'a, 'w> {
    connection: &'a Connection,
    cx: &'a mut Context<'w>,
    written: &'a mut Vec<u8>,
}

impl Read for SyncStream<'_, '_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let mut buf = ReadBuf::new(buf);
        match self.connection.poll_read(self.cx, &mut buf) {
            Poll::Ready(result) => result.map(|()| buf.filled().len()),
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

impl Write for SyncStream<'_, '_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.written.extend_from_slice(buf);
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
