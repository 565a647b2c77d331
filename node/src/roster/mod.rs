//! This node's roster entry, and its view of the other nodes' entries.

use placement::ClusterMap;
use placement::roster::{Member, Roster};
use std::sync::Arc;
use tokio::sync::watch;

/// This node's own roster entry. Changes reach the other nodes in the background.
#[derive(Clone)]
pub(crate) struct LocalMember(watch::Sender<Member>);

impl LocalMember {
    pub(crate) fn new(member: Member) -> LocalMember {
        LocalMember(watch::Sender::new(member))
    }

    /// Edits the entry.
    pub(crate) fn update(&self, edit: impl FnOnce(&mut Member)) {
        self.0.send_if_modified(|member| {
            let before = member.clone();
            edit(member);
            *member != before
        });
    }
}

/// Keeps `roster` up to date with the cluster map and this node's entry.
pub(crate) async fn run(
    own: LocalMember,
    mut map: watch::Receiver<Arc<ClusterMap>>,
    roster: watch::Sender<Arc<Roster>>,
) {
    let mut own = own.0.subscribe();
    loop {
        let (newest, entry) = (map.borrow_and_update().clone(), own.borrow_and_update().clone());
        roster.send_replace(Arc::new(Roster::new(&newest, [entry])));
        tokio::select! {
            Ok(()) = map.changed() => {}
            Ok(()) = own.changed() => {}
            else => return,
        }
    }
}
