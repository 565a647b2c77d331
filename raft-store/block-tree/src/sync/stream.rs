//! The two ends of a download over an ordered byte stream.
//!
//! The receiver keeps a sliding window of requests in flight, so a small difference takes one round trip for each level
//! of the trees. The sender responds in request order, with a little-endian 32-bit length and the frame. It cuts that
//! stream into chunks of any size.

use super::{
    download::Download,
    tree_block::{TreeBlock, export},
};
use crate::{MAX_FRAME_BYTES, View};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::{collections::VecDeque, io};

/// The most blocks that are requested and not yet received.
pub const REQUEST_WINDOW: usize = 1024;
const PREFIX_LEN: usize = 4;

fn protocol_error(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message.into())
}

/// Serves the blocks of a view. It buffers at most one chunk and one frame.
pub struct BlockSender {
    view: View,
    requests: VecDeque<TreeBlock>,
    unsent: BytesMut,
}

impl BlockSender {
    /// The receiver must be given the roots of the same view.
    #[must_use]
    pub fn new(view: View) -> BlockSender {
        BlockSender {
            view,
            requests: VecDeque::new(),
            unsent: BytesMut::new(),
        }
    }

    /// Queues a request, without I/O.
    pub fn request(&mut self, block: TreeBlock) -> io::Result<()> {
        if self.requests.len() >= REQUEST_WINDOW {
            return Err(protocol_error(format!(
                "more than {REQUEST_WINDOW} blocks were requested at once"
            )));
        }
        self.requests.push_back(block);
        Ok(())
    }

    /// Whether every request has been served.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.unsent.is_empty()
    }

    /// Reads up to `max_len` further bytes of the stream. The error is `InvalidData` only if this store is corrupt.
    pub fn next_chunk(&mut self, max_len: usize) -> io::Result<Bytes> {
        while self.unsent.len() < max_len
            && let Some(TreeBlock { tree, summary }) = self.requests.pop_front()
        {
            let frame = export(&self.view.tree(&tree), &summary)?;
            let frame = frame.ok_or_else(|| protocol_error(format!("a requested block is not in the tree {tree}")))?;
            self.unsent.put_u32_le(frame.len() as u32);
            self.unsent.put_slice(&frame);
        }
        let len = self.unsent.len().min(max_len);
        Ok(self.unsent.split_to(len).freeze())
    }
}

/// Drives a download from the chunks of a [`BlockSender`].
pub struct BlockReceiver {
    download: Download,
    in_flight: VecDeque<TreeBlock>,
    unparsed: BytesMut,
}

impl BlockReceiver {
    /// `download` must have no requests in flight.
    #[must_use]
    pub fn new(download: Download) -> BlockReceiver {
        BlockReceiver {
            download,
            in_flight: VecDeque::new(),
            unparsed: BytesMut::new(),
        }
    }

    /// The download, for its progress and its import.
    #[must_use]
    pub fn download(&self) -> &Download {
        &self.download
    }

    /// The requests to send now. Call it at the start and after each chunk, before checking for completion.
    pub fn next_requests(&mut self) -> io::Result<Vec<TreeBlock>> {
        let wanted = self.download.next_wanted(REQUEST_WINDOW - self.in_flight.len())?;
        self.in_flight.extend(wanted.iter().cloned());
        Ok(wanted)
    }

    /// Stores the blocks that `chunk` completes. Anything but the requested blocks is `InvalidInput`.
    pub fn receive(&mut self, chunk: &[u8]) -> io::Result<()> {
        self.unparsed.put_slice(chunk);
        while let Some(prefix) = self.unparsed.first_chunk::<PREFIX_LEN>() {
            let len = u32::from_le_bytes(*prefix) as usize;
            if len > MAX_FRAME_BYTES {
                return Err(protocol_error(format!(
                    "a block has {len} bytes, and the limit is {MAX_FRAME_BYTES}"
                )));
            }
            let Some(block) = self.in_flight.front() else {
                return Err(protocol_error("more blocks arrived than were requested"));
            };
            let Some(frame) = self.unparsed.get(PREFIX_LEN..PREFIX_LEN + len) else {
                break;
            };
            self.download.accept(block, frame)?;
            self.in_flight.pop_front();
            self.unparsed.advance(PREFIX_LEN + len);
        }
        Ok(())
    }
}
