//! The handles that keep a room open and connect a viewer to it.

use super::{
    Room, StartPoint,
    audience::Viewer,
    event_buffer::{Cursor, Mode, ReadOutcome},
    fanout::{Membership, Outlet},
};
use router_core::util::frame_buffer::FrameBuffer;
use std::sync::{Arc, atomic::Ordering};

/// Keeps a room open.
pub struct RoomGuard(pub Arc<Room>);

impl RoomGuard {
    pub fn room(&self) -> &Arc<Room> {
        &self.0
    }

    /// Subscribes a viewer. After its first [`Subscription::read`], the room writes to `outlet`.
    pub fn subscribe(self, outlet: Arc<dyn Outlet>, mode: Mode, cursor: Cursor, viewer: Viewer) -> Subscription {
        if let Viewer::Anonymous(who) | Viewer::User(who) = viewer {
            self.0.add_viewer(who);
        }
        self.0.audience.lock().enter(viewer);
        Subscription {
            membership: Membership::new(self.0.fanout.group(mode).clone(), outlet, cursor),
            viewer,
            guard: self,
        }
    }
}

impl Drop for RoomGuard {
    fn drop(&mut self) {
        self.0.guards.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A viewer's subscription to a room.
pub struct Subscription {
    membership: Membership,
    viewer: Viewer,
    guard: RoomGuard,
}

impl Subscription {
    pub fn room(&self) -> &Arc<Room> {
        self.guard.room()
    }

    /// Treats this subscription as `viewer`'s from now on. A background subscription remains uncounted.
    pub fn identify(&mut self, viewer: Viewer) {
        if let Viewer::User(user) = viewer {
            self.membership.set_author(user);
        }
        if self.viewer != Viewer::Background && self.viewer != viewer {
            let mut audience = self.guard.0.audience.lock();
            audience.leave(std::mem::replace(&mut self.viewer, viewer));
            audience.enter(viewer);
        }
    }

    /// Appends a bounded batch of unseen frames. The caller must have claimed the socket.
    pub fn read(&self, out: &mut FrameBuffer) -> ReadOutcome {
        self.membership.read(out)
    }

    /// Continues after a catch-up snapshot, or after a failure to get one.
    pub fn after_snapshot(&self, start: Option<&StartPoint>) {
        self.membership.after_snapshot(start.map(|start| start.cursor.seq));
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.guard.0.audience.lock().leave(self.viewer);
    }
}
