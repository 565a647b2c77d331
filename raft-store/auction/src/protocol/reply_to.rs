//! Return addresses for replies, so that a command in flight needs no future or channel of its own.

use crate::Reply;
use alloc::sync::Arc;

/// Receives the replies to many commands.
pub trait ReplySink: Send + Sync {
    /// Takes the reply to the command with this token. It runs on the replier's task, possibly before the call that sent
    /// the command has returned, so it must not block.
    fn deliver(self: Arc<Self>, token: u64, reply: Reply);
}

/// The return address of one command. Exactly one reply is delivered: `Reply::Unknown` if it is dropped unused.
pub struct ReplyTo {
    sink: Option<Arc<dyn ReplySink>>,
    token: u64,
}

impl ReplyTo {
    /// An address that delivers to `sink` under `token`.
    #[must_use]
    pub fn new(sink: Arc<dyn ReplySink>, token: u64) -> ReplyTo {
        ReplyTo {
            sink: Some(sink),
            token,
        }
    }

    /// Delivers the reply.
    pub fn send(mut self, reply: Reply) {
        self.deliver(reply);
    }

    fn deliver(&mut self, reply: Reply) {
        if let Some(sink) = self.sink.take() {
            sink.deliver(self.token, reply);
        }
    }
}

impl Drop for ReplyTo {
    fn drop(&mut self) {
        self.deliver(Reply::Unknown);
    }
}
