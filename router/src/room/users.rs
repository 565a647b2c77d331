//! The open sockets of each signed-in user on this edge, for frames that concern one user.

use auction::Id;
use axum::extract::ws::Utf8Bytes;
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Arc};

/// A socket's queue of frames that are never dropped.
pub(crate) trait FrameQueue: Send + Sync {
    fn enqueue_frame(&self, frame: Utf8Bytes);
}

#[derive(Default)]
pub(crate) struct UserSockets(Mutex<HashMap<Id, Vec<Arc<dyn FrameQueue>>>>);

impl UserSockets {
    /// Lists a socket under `user` until the registration is dropped.
    pub(crate) fn register(self: &Arc<Self>, user: Id, queue: Arc<dyn FrameQueue>) -> UserRegistration {
        let mut users = self.0.lock();
        let sockets = users.entry(user.clone()).or_insert_with(|| Vec::with_capacity(1));
        sockets.push(queue.clone());
        UserRegistration {
            sockets: self.clone(),
            user,
            queue,
        }
    }

    /// Sends a frame to each of the user's sockets on this edge, whichever auctions they have joined.
    #[allow(dead_code, reason = "an extension point")]
    pub(crate) fn send(&self, user: &Id, frame: &Utf8Bytes) {
        for queue in self.0.lock().get(user).into_iter().flatten() {
            queue.enqueue_frame(frame.clone());
        }
    }
}

/// One socket's entry in [`UserSockets`].
pub(crate) struct UserRegistration {
    sockets: Arc<UserSockets>,
    user: Id,
    queue: Arc<dyn FrameQueue>,
}

impl Drop for UserRegistration {
    fn drop(&mut self) {
        let mut users = self.sockets.0.lock();
        let Some(queues) = users.get_mut(&self.user) else {
            return;
        };
        // A socket that refreshes its token is briefly registered twice.
        if let Some(index) = queues.iter().position(|queue| Arc::ptr_eq(queue, &self.queue)) {
            queues.swap_remove(index);
        }
        if queues.is_empty() {
            users.remove(&self.user);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[derive(Default)]
    struct Inbox(Mutex<Vec<Utf8Bytes>>);

    impl FrameQueue for Inbox {
        fn enqueue_frame(&self, frame: Utf8Bytes) {
            self.0.lock().push(frame);
        }
    }

    #[test]
    fn a_frame_reaches_only_the_open_sockets_of_its_user() {
        let sockets = Arc::new(UserSockets::default());
        let [ann, bob] = ["ann", "bob"].map(|id| Id::parse(id).unwrap());
        let inboxes: [Arc<Inbox>; 3] = Default::default();
        let first = sockets.register(ann.clone(), inboxes[0].clone());
        let second = sockets.register(ann.clone(), inboxes[1].clone());
        let third = sockets.register(bob, inboxes[2].clone());
        sockets.send(&ann, &"one".into());
        drop(first);
        sockets.send(&ann, &"two".into());
        assert_eq!(inboxes.each_ref().map(|inbox| inbox.0.lock().len()), [1, 2, 0]);
        drop((second, third));
        assert!(sockets.0.lock().is_empty());
    }
}
