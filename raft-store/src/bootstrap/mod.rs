//! Decides whether an initial member with an empty data directory may bootstrap the cluster, or must rejoin it.
//!
//! Raft assumes that a replica never forgets a vote or an acknowledged entry. The initial members derive their first
//! replica ids from the config, so a member that has lost its disk would reuse them and break that assumption. To rule
//! that out, each empty directory gets a random *disk id*, and only the disks in the bootstrap *roster* use the first
//! ids.
//!
//! ```text
//!   poll all peers --> a peer's roster has this disk id              --> bootstrap
//!                  --> a peer has data, and no roster has this disk  --> rejoin with fresh replica ids
//!                  --> all initial members are empty, twice in a row --> bootstrap; their disk ids are the roster
//!                  --> otherwise                                     --> wait
//! ```
//!
//! A poll is not atomic: a peer may bootstrap right after it replies. Two identical polls prove that there was one
//! instant at which all of these disks were empty (a double collect). A majority of empty disks is not enough, because
//! the unreachable member may hold writes that it committed together with a disk that has since been lost.

pub(crate) mod meta_shard;

use disk::{Disk, bad_sector::is_bad_sector, replace_file};
use placement::NodeId;
use std::{collections::BTreeMap, io, path::Path};

/// Holds the disk id while the directory is empty.
const DISK_ID_FILE: &str = "disk-id";
/// Holds one `NODE DISK_ID` line for each initial member.
const ROSTER_FILE: &str = "roster";

/// The disk id of each initial member at bootstrap.
pub(crate) type Roster = BTreeMap<NodeId, u64>;

/// What a node's data directory holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum DiskState {
    /// No cluster state, and this disk id.
    Empty(u64),
    /// Cluster state. The roster is empty if the node joined or rejoined, or was bootstrapped by release 0.1.0.
    Member(Roster),
}

/// The outcome of one poll.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// Start with the replica ids of an initial member.
    Bootstrap(Roster),
    /// Request fresh replica ids through one of these peers.
    Rejoin(Vec<NodeId>),
    /// Poll again: these initial members have not replied. With none, the poll only needs its confirmation.
    Wait(Vec<NodeId>),
}

/// The state of an empty initial member between polls.
pub(crate) struct Bootstrap {
    node: NodeId,
    disk_id: u64,
    initial_members: Vec<NodeId>,
    /// The previous poll, if it found all initial members empty.
    candidate: Option<Roster>,
}

impl Bootstrap {
    pub(crate) fn new(node: NodeId, disk_id: u64, initial_members: Vec<NodeId>) -> Bootstrap {
        Bootstrap {
            node,
            disk_id,
            initial_members,
            candidate: None,
        }
    }

    /// Whether all initial members replied to the previous poll.
    pub(crate) fn awaits_confirmation(&self) -> bool {
        self.candidate.is_some()
    }

    /// Takes the replies to one poll, which must have begun after the previous one ended.
    pub(crate) fn decide(&mut self, replies: &BTreeMap<NodeId, DiskState>) -> Action {
        let previous = self.candidate.take();
        let mut empty = Roster::from([(self.node, self.disk_id)]);
        let mut members = Vec::new();
        for (peer, state) in replies {
            match state {
                DiskState::Member(roster) if roster.get(&self.node) == Some(&self.disk_id) => {
                    return Action::Bootstrap(roster.clone());
                }
                DiskState::Member(_) => members.push(*peer),
                DiskState::Empty(disk_id) => drop(empty.insert(*peer, *disk_id)),
            }
        }
        if !members.is_empty() {
            return Action::Rejoin(members);
        }
        empty.retain(|node, _| self.initial_members.contains(node));
        let mut silent = self.initial_members.clone();
        silent.retain(|node| !empty.contains_key(node));
        if previous.as_ref() == Some(&empty) {
            return Action::Bootstrap(empty);
        }
        self.candidate = silent.is_empty().then_some(empty);
        Action::Wait(silent)
    }
}

/// Returns the id of an empty directory. It is durable, because a peer may put it in the roster before this node
/// restarts.
pub(crate) fn load_or_create_disk_id(disk: &impl Disk, dir: &Path) -> io::Result<u64> {
    if let Some(disk_id) = read_text(disk, &dir.join(DISK_ID_FILE))?.and_then(|text| text.trim().parse().ok()) {
        return Ok(disk_id);
    }
    let disk_id = rand::random();
    replace_file(disk, dir, DISK_ID_FILE, format!("{disk_id}\n").as_bytes())?;
    Ok(disk_id)
}

/// Whether an earlier process has given the directory a disk id.
pub(crate) fn has_disk_id(disk: &impl Disk, dir: &Path) -> bool {
    disk.read(&dir.join(DISK_ID_FILE)).is_ok()
}

/// Deletes the disk id once the WAL names a meta replica, so that a directory that loses only its WAL is in no roster.
pub(crate) fn remove_disk_id(disk: &impl Disk, dir: &Path) -> io::Result<()> {
    match disk.remove(&dir.join(DISK_ID_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| disk.sync_dir(dir)),
    }
}

/// Reads the roster. Malformed lines are skipped: a missing entry only makes that node rejoin, which is always safe.
pub(crate) fn load_roster(disk: &impl Disk, dir: &Path) -> io::Result<Roster> {
    let parse = |line: &str| {
        let (node, disk_id) = line.split_once(' ')?;
        Some((NodeId(node.parse().ok()?), disk_id.parse().ok()?))
    };
    let text = read_text(disk, &dir.join(ROSTER_FILE))?.unwrap_or_default();
    Ok(text.lines().filter_map(parse).collect())
}

pub(crate) fn store_roster(disk: &impl Disk, dir: &Path, roster: &Roster) -> io::Result<()> {
    let lines: Vec<String> = roster.iter().map(|(node, id)| format!("{} {id}\n", node.0)).collect();
    replace_file(disk, dir, ROSTER_FILE, lines.concat().as_bytes())
}

/// An unreadable file counts as missing, as malformed contents do.
fn read_text(disk: &impl Disk, path: &Path) -> io::Result<Option<String>> {
    match disk.read(path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound || is_bad_sector(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Action::{Bootstrap as Start, Rejoin, Wait},
        DiskState::{Empty, Member},
        *,
    };
    use disk::OsDisk;

    fn roster(disk_ids: [u64; 3]) -> Roster {
        nodes(&[1, 2, 3]).into_iter().zip(disk_ids).collect()
    }

    fn nodes(ids: &[u64]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// The last action of node 1, which has disk id 10, after these polls.
    fn action_after(polls: &[&[(u64, DiskState)]]) -> Action {
        let mut bootstrap = Bootstrap::new(NodeId(1), 10, nodes(&[1, 2, 3]));
        let replies = |poll: &[(u64, DiskState)]| poll.iter().cloned().map(|(id, state)| (NodeId(id), state)).collect();
        let actions: Vec<Action> = polls.iter().map(|poll| bootstrap.decide(&replies(poll))).collect();
        actions.last().unwrap().clone()
    }

    #[test]
    fn bootstrap_needs_two_identical_consecutive_polls_of_all_initial_members() {
        let all = &[(2, Empty(20)), (3, Empty(30))][..];
        let majority = &[(2, Empty(20))][..];
        let replaced = &[(2, Empty(20)), (3, Empty(31))][..];
        assert_eq!(action_after(&[all]), Wait(vec![]));
        assert_eq!(action_after(&[all, all]), Start(roster([10, 20, 30])));
        assert_eq!(action_after(&[all, replaced]), Wait(vec![]));
        assert_eq!(action_after(&[all, majority, all]), Wait(vec![]));
        assert_eq!(action_after(&[majority, majority]), Wait(nodes(&[3])));
        assert_eq!(action_after(&[&[], &[]]), Wait(nodes(&[2, 3])));
    }

    #[test]
    fn only_a_disk_in_the_roster_uses_the_first_replica_ids() {
        let (listed, replaced) = (roster([10, 20, 30]), roster([11, 20, 30]));
        let unknown = Member(Roster::new());
        assert_eq!(action_after(&[&[(2, Member(listed.clone()))]]), Start(listed.clone()));
        assert_eq!(
            action_after(&[&[(2, unknown.clone()), (3, Member(listed.clone()))]]),
            Start(listed)
        );
        assert_eq!(
            action_after(&[&[(2, Empty(20)), (3, Member(replaced))]]),
            Rejoin(nodes(&[3]))
        );
        let joined_later = &[(2, Empty(20)), (3, Empty(30)), (4, unknown)][..];
        assert_eq!(action_after(&[joined_later, joined_later]), Rejoin(nodes(&[4])));
    }

    #[test]
    fn the_disk_id_survives_restarts_until_it_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let first = load_or_create_disk_id(&OsDisk, dir.path()).unwrap();
        assert_eq!(load_or_create_disk_id(&OsDisk, dir.path()).unwrap(), first);
        remove_disk_id(&OsDisk, dir.path()).unwrap();
        assert_ne!(load_or_create_disk_id(&OsDisk, dir.path()).unwrap(), first);
    }

    #[test]
    fn the_roster_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load_roster(&OsDisk, dir.path()).unwrap(), Roster::new());
        store_roster(&OsDisk, dir.path(), &roster([10, 20, u64::MAX])).unwrap();
        assert_eq!(load_roster(&OsDisk, dir.path()).unwrap(), roster([10, 20, u64::MAX]));
    }
}
