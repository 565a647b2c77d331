//! Counts the people in a room on this edge. One person may have several sockets.

use std::collections::HashMap;

/// How a subscription counts towards the audience.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Viewer {
    /// Follows the auction for notifications, and is not counted.
    Background,
    /// Counted per socket, because strangers may share an address. Holds the hash of that address.
    Anonymous(u64),
    /// Counted once per user. Holds the hash of the user id.
    User(u64),
}

#[derive(Default)]
pub(super) struct Audience {
    anonymous: usize,
    /// The number of subscriptions of each user.
    users: HashMap<u64, usize>,
}

impl Audience {
    pub(super) fn enter(&mut self, viewer: Viewer) {
        match viewer {
            Viewer::Background => {}
            Viewer::Anonymous(_) => self.anonymous += 1,
            Viewer::User(user) => *self.users.entry(user).or_default() += 1,
        }
    }

    /// Undoes one [`Audience::enter`].
    pub(super) fn leave(&mut self, viewer: Viewer) {
        match viewer {
            Viewer::Background => {}
            Viewer::Anonymous(_) => self.anonymous -= 1,
            Viewer::User(user) => match self.users.get_mut(&user) {
                Some(count) if *count > 1 => *count -= 1,
                _ => {
                    self.users.remove(&user);
                }
            },
        }
    }

    pub(super) fn people(&self) -> usize {
        self.anonymous + self.users.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_counts_until_their_last_socket_leaves() {
        let (ann, stranger) = (Viewer::User(1), Viewer::Anonymous(2));
        let mut audience = Audience::default();
        for viewer in [ann, ann, stranger, stranger, Viewer::Background] {
            audience.enter(viewer);
        }
        assert_eq!(audience.people(), 3);
        for (viewer, left) in [(Viewer::Background, 3), (ann, 3), (ann, 2), (stranger, 1)] {
            audience.leave(viewer);
            assert_eq!(audience.people(), left);
        }
    }
}
