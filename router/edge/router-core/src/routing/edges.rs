//! The other edges that a client may be sent to. Every list here is bounded, whatever the size of the cluster.

use super::ShardRouter;
use placement::{
    NodeId,
    roster::{Member, Roster},
};
use std::sync::Arc;

/// Maximum edges that a frame or a refusal suggests.
const SUGGESTIONS_MAX: usize = 3;

impl ShardRouter {
    /// The roster, or the cluster map's nodes until there is one.
    pub fn roster(&self) -> Arc<Roster> {
        let roster = self.roster.borrow().clone();
        if roster.members.is_empty() {
            return Arc::new(Roster::new(&self.map(), []));
        }
        roster
    }

    /// Base URLs of up to `limit` other edges, in the order of their ids.
    pub fn peer_urls(&self, limit: usize) -> Vec<String> {
        let roster = self.roster();
        let urls = other_edges(&roster, self.me).map(|edge| edge.http.clone());
        urls.take(limit).collect()
    }

    /// Base URLs of a few other edges that have room for a WebSocket.
    pub fn suggested_edges(&self, region: &str) -> Vec<String> {
        suggest(&self.roster(), self.me, region, rand::random::<u32>() as usize)
    }
}

fn other_edges(roster: &Roster, me: NodeId) -> impl Iterator<Item = &Member> {
    roster
        .edges()
        .filter(move |edge| edge.id != me && !edge.http.is_empty())
}

/// Prefers edges that report their load, because the others may be down, and then those in `region`. `rotation`
/// spreads clients over equal edges: sending all to the emptiest would fill it before its next report.
fn suggest(roster: &Roster, me: NodeId, region: &str, rotation: usize) -> Vec<String> {
    let is_unreported = |edge: &Member| edge.sockets.capacity == 0;
    let mut edges: Vec<&Member> = other_edges(roster, me)
        .filter(|edge| !edge.draining && (is_unreported(edge) || edge.sockets.free() > 0))
        .collect();
    let rank = |edge: &Member| (is_unreported(edge), edge.region != region);
    edges.sort_by_key(|edge| rank(edge));
    for equals in edges.chunk_by_mut(|a, b| rank(a) == rank(b)) {
        equals.rotate_left(rotation % equals.len());
    }
    let best = edges.iter().take(SUGGESTIONS_MAX);
    best.map(|edge| edge.http.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::roster::Load;

    fn edge(id: u64, region: &str, used: u64, capacity: u64) -> Member {
        Member {
            id: NodeId(id),
            region: region.into(),
            http: id.to_string(),
            sockets: Load { used, capacity },
            ..Member::default()
        }
    }

    fn suggested(members: &[Member], rotation: usize) -> String {
        let members = members.iter().map(|member| (member.id, member.clone())).collect();
        suggest(&Roster { members }, NodeId(1), "eu", rotation).join(" ")
    }

    #[test]
    fn only_other_edges_with_room_are_suggested() {
        let mut members = [1, 2, 3, 4, 5].map(|id| edge(id, "eu", 9, 10));
        members[1].sockets.used = 10;
        members[2].draining = true;
        members[3].roles.edge = false;
        assert_eq!(suggested(&members, 0), "5");
    }

    #[test]
    fn nearby_edges_come_first_and_share_the_clients() {
        let members = [
            edge(2, "eu", 0, 0),
            edge(3, "us", 0, 10),
            edge(4, "eu", 5, 10),
            edge(5, "eu", 0, 10),
        ];
        assert_eq!(suggested(&members, 0), "4 5 3");
        assert_eq!(suggested(&members, 1), "5 4 3");
        assert_eq!(suggested(&members[..2], 7), "3 2");
    }
}
