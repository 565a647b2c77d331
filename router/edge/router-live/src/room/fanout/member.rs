//! A viewer's place in a fan-out group, which rounds share with the viewer's session task.
//!
//! Either side moves the cursor only under the member's lock, and only if it may write to the socket: a round if
//! [`Outlet::try_write`] succeeds, and the session while it has claimed the socket. Frames therefore stay in order.

use super::Group;
use crate::room::event_buffer::{Cursor, Mode, READ_BATCH, ReadOutcome, ReadRequest};
use bytes::Bytes;
use parking_lot::Mutex;
use router_core::util::frame_buffer::FrameBuffer;
use std::sync::Arc;

/// A viewer's socket, as a round sees it.
pub trait Outlet: Send + Sync {
    /// Accepts all of these frames without blocking, or none if the socket is in use or has a backlog.
    fn try_write(&self, frames: &Bytes) -> bool;
    /// Wakes the session task, which then reads its subscriptions.
    fn wake(&self);
}

pub(super) struct Member {
    pub(super) outlet: Arc<dyn Outlet>,
    pub(super) progress: Mutex<Progress>,
}

pub(super) struct Progress {
    pub(super) cursor: Cursor,
    /// The hash of the signed-in user's id.
    pub(super) author: Option<u64>,
    /// The session task is going to read, or the viewer has left. Rounds skip the viewer meanwhile.
    pub(super) is_handed_over: bool,
    /// No events are sent until a pending snapshot arrives.
    pub(super) awaits_snapshot: bool,
}

/// A slab of members. Slots are stable, so a round can walk them while viewers come and go.
#[derive(Default)]
pub(super) struct Members {
    pub(super) slots: Vec<Option<Arc<Member>>>,
    vacant: Vec<usize>,
}

impl Members {
    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.vacant.len()
    }

    fn insert(&mut self, member: Arc<Member>) -> usize {
        let slot = self.vacant.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(member);
        slot
    }

    fn remove(&mut self, slot: usize) {
        self.slots[slot] = None;
        self.vacant.push(slot);
    }
}

/// The session's handle to a member. No round writes to the viewer after it is dropped.
pub(in crate::room) struct Membership {
    group: Arc<Group>,
    member: Arc<Member>,
    slot: usize,
}

impl Membership {
    /// Adds a viewer. Rounds include it after its first [`Membership::read`].
    pub(in crate::room) fn new(group: Arc<Group>, outlet: Arc<dyn Outlet>, cursor: Cursor) -> Membership {
        let progress = Mutex::new(Progress {
            cursor,
            author: None,
            is_handed_over: true,
            awaits_snapshot: false,
        });
        let member = Arc::new(Member { outlet, progress });
        let slot = group.members.write().insert(member.clone());
        Membership { group, member, slot }
    }

    /// Names the user whose withheld chat messages this viewer gets.
    pub(in crate::room) fn set_author(&self, author: u64) {
        self.member.progress.lock().author = Some(author);
    }

    /// Appends unseen frames. The caller must have claimed the socket, and must read again if there are more.
    pub(in crate::room) fn read(&self, out: &mut FrameBuffer) -> ReadOutcome {
        let mut progress = self.member.progress.lock();
        let limit = match self.group.mode {
            Mode::Events => READ_BATCH,
            Mode::State if progress.is_handed_over => usize::MAX,
            // A session also wakes for verdicts, which must not add to the batches.
            Mode::State => return ReadOutcome::default(),
        };
        let request = ReadRequest {
            limit,
            author: progress.author,
            awaits_snapshot: progress.awaits_snapshot,
            ..self.group.request()
        };
        let head = self.group.buffers.lock().head();
        let outcome = self.group.read(&mut progress.cursor, &head, request, out);
        progress.is_handed_over = outcome.more;
        progress.awaits_snapshot |= outcome.snapshot;
        outcome
    }

    /// Continues after a catch-up snapshot at `seq`. If the snapshot failed, the next read asks for another.
    pub(in crate::room) fn after_snapshot(&self, seq: Option<u64>) {
        let mut progress = self.member.progress.lock();
        if let Some(seq) = seq {
            progress.cursor = self.group.buffers.lock().after_snapshot(&progress.cursor, seq);
        }
        progress.awaits_snapshot = false;
        progress.is_handed_over = true;
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.member.progress.lock().is_handed_over = true;
        self.group.members.write().remove(self.slot);
    }
}
