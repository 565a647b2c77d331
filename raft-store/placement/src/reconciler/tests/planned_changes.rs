//! The checker of G29: a planned change loses no data, can be repeated, and can be undone until it finishes.
//!
//! The model adds each node's local files and its handover task to the simulated cluster. Copying and finishing are
//! separate steps, so anything can happen between them.

use super::*;
use crate::place::regions::tests::cluster;

const NODES: u64 = 6;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mutant {
    /// The planner skips the reversible state.
    DecommissionedAtOnce,
    /// A node finishes on another map version than the one at which it copied.
    StaleCopyAccepted,
    /// A node does not pass on the files that it inherited.
    InheritedFilesDropped,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Violation {
    DataLost,
    NotRepeatable,
    NotReversible,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Upload(NodeId),
    Decommission(NodeId),
    Resume(NodeId),
    MoveReplicas,
    CopyTo(NodeId, NodeId),
    Crash(NodeId),
    Finish(NodeId),
}

/// The node that wrote a file, and the file's number.
type FileId = (NodeId, usize);

struct Model {
    sim: SimCluster,
    mutant: Option<Mutant>,
    written: Vec<FileId>,
    disks: BTreeMap<NodeId, BTreeSet<FileId>>,
    /// The map version and the successor of each node's completed copy.
    copies: BTreeMap<NodeId, (u64, NodeId)>,
}

impl Model {
    fn new(seed: u64, mutant: Option<Mutant>) -> Model {
        let map = cluster(2, &[NODES]);
        let written: Vec<FileId> = map.nodes.keys().map(|node| (*node, 0)).collect();
        Model {
            sim: SimCluster::with_map(seed, map),
            mutant,
            disks: written.iter().map(|file| (file.0, BTreeSet::from([*file]))).collect(),
            written,
            copies: BTreeMap::new(),
        }
    }

    fn planned(&self, change: &MapChange) -> Option<ClusterMap> {
        let change = match change {
            MapChange::Decommission(node) if self.mutant == Some(Mutant::DecommissionedAtOnce) => {
                &MapChange::Abandon(*node)
            }
            other => other,
        };
        let planned = plan(&self.sim.map, change, self.sim.limits.rules, self.sim.now_ms, None);
        planned.ok().map(|planned| planned.map)
    }

    fn request(&mut self, change: &MapChange) {
        if let Some(map) = self.planned(change) {
            self.sim.map = map;
        }
    }

    fn step(&mut self, step: Step) -> Result<(), Violation> {
        let version = self.sim.map.rebalance.version;
        match step {
            Step::Upload(node) if self.sim.map.node_state(node) == NodeState::Active => {
                let file = (node, self.written.len());
                self.written.push(file);
                self.disks.entry(node).or_default().insert(file);
            }
            Step::CopyTo(node, successor) if self.sim.map.is_handing_over(node) => {
                let mut files = self.disks[&node].clone();
                files.retain(|file| file.0 == node || self.mutant != Some(Mutant::InheritedFilesDropped));
                self.disks.entry(successor).or_default().extend(files);
                self.copies.insert(node, (version, successor));
            }
            Step::Upload(_) | Step::CopyTo(..) => {}
            Step::Decommission(node) => self.request(&MapChange::Decommission(node)),
            Step::Resume(node) => self.request(&MapChange::Resume(node)),
            Step::MoveReplicas => self.sim.converge(),
            Step::Crash(node) => {
                self.copies.remove(&node);
            }
            Step::Finish(node) => {
                if let Some((copied_at, successor)) = self.copies.remove(&node)
                    && (copied_at == version || self.mutant == Some(Mutant::StaleCopyAccepted))
                {
                    self.request(&MapChange::FinishDecommission { node, successor });
                }
            }
        }
        self.check()
    }

    fn check(&self) -> Result<(), Violation> {
        let map = &self.sim.map;
        for (&node, &state) in &map.rebalance.node_states {
            let state_after = |change: MapChange| self.planned(&change).map(|next| next.node_state(node));
            if state_after(MapChange::Decommission(node)) != Some(state) {
                return Err(Violation::NotRepeatable);
            }
            let is_finished = state == NodeState::Decommissioned && map.shards_on(node).next().is_none();
            let undone = [MapChange::Resume(node), MapChange::Cancel(None)].map(state_after);
            if !is_finished && undone != [Some(NodeState::Active); 2] {
                return Err(Violation::NotReversible);
            }
        }
        for file in &self.written {
            let holder = map.data_holder(file.0);
            if map.node_state(holder) == NodeState::Decommissioned || !self.disks[&holder].contains(file) {
                return Err(Violation::DataLost);
            }
        }
        Ok(())
    }

    fn random_steps(&mut self) -> Vec<Step> {
        let node = NodeId(1 + self.sim.rng.below(NODES));
        let other = NodeId(1 + self.sim.rng.below(NODES));
        match self.sim.rng.below(9) {
            0 => vec![Step::Upload(node)],
            1 | 2 => vec![Step::Decommission(node)],
            3 => vec![Step::Resume(node)],
            4 => vec![Step::MoveReplicas],
            5 => vec![Step::CopyTo(node, other)],
            6 => vec![Step::Crash(node)],
            7 => vec![Step::Finish(node)],
            _ => vec![Step::CopyTo(node, other), Step::Finish(node)],
        }
    }
}

#[test]
fn a_planned_change_loses_no_data_and_can_be_repeated_and_undone() {
    let mut finished = 0;
    for seed in 0..20 {
        let mut model = Model::new(seed, None);
        for _ in 0..80 {
            for step in model.random_steps() {
                assert_eq!(model.step(step), Ok(()), "seed {seed}: {step:?}");
            }
        }
        finished += model.sim.map.rebalance.successors.len();
    }
    assert!(finished > 0, "no decommissioning finished");
}

#[test]
fn the_checker_of_planned_changes_catches_each_mutant() {
    use Step::{CopyTo, Crash, Decommission, Finish, MoveReplicas, Resume, Upload};
    let [first, second, third] = [1, 2, 3].map(NodeId);
    // The second node inherits the first one's files after it has copied its own.
    let steps = [
        [
            Decommission(second),
            MoveReplicas,
            CopyTo(second, third),
            Resume(second),
        ],
        [Decommission(first), MoveReplicas, CopyTo(first, second), Finish(first)],
        [Upload(second), Decommission(second), MoveReplicas, Finish(second)],
        [
            Crash(second),
            Decommission(second),
            CopyTo(second, third),
            Finish(second),
        ],
    ];
    for (mutant, expected) in [
        (None, Ok(third)),
        (Some(Mutant::DecommissionedAtOnce), Err(Violation::NotReversible)),
        (Some(Mutant::StaleCopyAccepted), Err(Violation::DataLost)),
        (Some(Mutant::InheritedFilesDropped), Err(Violation::DataLost)),
    ] {
        let mut model = Model::new(0, mutant);
        let outcome = steps.into_iter().flatten().try_for_each(|step| model.step(step));
        assert_eq!(
            outcome.map(|()| model.sim.map.data_holder(first)),
            expected,
            "{mutant:?}"
        );
    }
}

#[test]
fn a_node_with_replicas_cannot_finish_but_can_be_abandoned() {
    let mut model = Model::new(0, None);
    let node = NodeId(1);
    let successor = NodeId(2);
    model.request(&MapChange::Decommission(node));
    assert_eq!(model.planned(&MapChange::FinishDecommission { node, successor }), None);
    model.request(&MapChange::Abandon(node));
    assert_eq!(model.sim.map.node_state(node), NodeState::Decommissioned);
    assert_eq!(model.sim.map.data_holder(node), node);
}

/// The map after a pass in which `node` has been unreachable for `silent_ms`.
fn map_after_silence(model: &mut Model, node: NodeId, silent_ms: u64) -> ClusterMap {
    model.sim.hosts.get_mut(&node).unwrap().up = false;
    model.sim.poll();
    let (map, mut observed, _) = model.sim.polls.pop().unwrap();
    observed.unreachable_ms.insert(node, silent_ms);
    reconcile_once(&map, &observed, &model.sim.limits).map.unwrap_or(map)
}

#[test]
fn an_unreachable_node_is_given_up_only_after_the_grace_period() {
    let mut model = Model::new(0, None);
    let node = NodeId(1);
    let grace_ms = model.sim.limits.dead_after_ms;
    model.request(&MapChange::Decommission(node));
    model.sim.map = map_after_silence(&mut model, node, grace_ms - 1);
    assert_eq!(model.sim.map.node_state(node), NodeState::Decommissioning);
    assert_eq!(model.check(), Ok(()));

    let removed = map_after_silence(&mut model, node, grace_ms);
    assert_eq!(removed.node_state(node), NodeState::Decommissioned);
    let audited: Vec<u64> = removed.rebalance.audit_log.iter().map(|entry| entry.version).collect();
    assert_eq!(audited, [removed.rebalance.version]);
}

#[test]
fn a_pause_or_a_resume_keeps_a_dead_node_from_being_given_up() {
    let node = NodeId(1);
    for (change, expected) in [
        (MapChange::PauseRebalance, NodeState::Decommissioning),
        (MapChange::Resume(node), NodeState::Lost),
    ] {
        let mut model = Model::new(0, None);
        model.request(&MapChange::Decommission(node));
        model.request(&change);
        assert_eq!(map_after_silence(&mut model, node, u64::MAX).node_state(node), expected);
    }
}
