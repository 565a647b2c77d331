//! Table tests of single decisions: a recorded state and an observed state, and the expected result.

use super::*;

/// A move passes through every step in order.
#[test]
fn a_move_in_words() {
    let mut world = World::new(1);
    world.join_4(None);
    let first = *world.map.steering.goal.keys().next().unwrap();
    let mut steps = Vec::new();
    for _ in 0..40 {
        world.adopt_all();
        world.catch_up();
        world.look();
        world.act(true, false);
        let step = world.map.steering.moves.get(&first).map(|one| one.step);
        if steps.last() != Some(&step) {
            steps.push(step);
        }
    }
    let all: Vec<Option<Step>> = Step::ALL.into_iter().map(Some).collect();
    assert_eq!(steps[..6], all[..], "{steps:?}");
    assert_eq!(world.map.steering.ended[0].what.reason, "node 4 joins");
}

/// A move of a shard from its first node to node 4, recorded at `step`.
fn moving(step: Step) -> (World, ShardId, crate::Move) {
    let mut world = World::new(1);
    let join = Change::Join(node(4));
    world.map = plan(&world.map, &join, Rules::default(), 0, None).unwrap().map;
    let mut shards = world.map.steering.goal.keys();
    let shard = *shards.find(|shard| **shard != ShardId::META).unwrap();
    let one = crate::Move {
        id: 1,
        from: Some(world.map.replicas_of(shard)[0]),
        to: Some((NodeId(4), world.map.next_replica())),
        step,
        back: false,
        forced: None,
        reason: String::new(),
        began_ms: 0,
    };
    world.map.steering.moves.insert(shard, one.clone());
    (world, shard, one)
}

/// Columns: recorded step | new replica is a learner | is a voter | old replica removed | uncommitted | expected step.
#[test]
fn a_record_goes_by_what_a_majority_has() {
    use Step::{CaughtUp, HandedOver, Joint, Learner, Planned, Removed};
    for (step, follows, votes, gone, pending, then) in [
        (Planned, true, false, false, true, Planned),
        (Planned, true, false, false, false, Learner),
        (Learner, false, false, false, false, Planned),
        (CaughtUp, false, false, false, false, Planned),
        (CaughtUp, false, true, false, true, CaughtUp),
        (CaughtUp, false, true, false, false, Joint),
        (Joint, true, false, false, false, CaughtUp),
        (HandedOver, true, false, false, false, CaughtUp),
        (HandedOver, false, true, true, true, HandedOver),
        (HandedOver, false, true, true, false, Removed),
    ] {
        let (mut world, shard, one) = moving(step);
        let (Some((_, old)), Some((_, new))) = (one.from, one.to) else {
            panic!("{one:?}")
        };
        let (_, leader) = world.map.replicas_of(shard)[1];
        world.look();
        let (map, mut facts, _) = world.looks.pop().unwrap();
        let group = facts.groups.get_mut(&shard).unwrap();
        group.leader = map.replicas_of(shard).iter().find(|r| r.1 == leader).unwrap().0;
        group.pending = pending;
        group.learners.extend(follows.then_some(new));
        group.voters[0].extend(votes.then_some(new));
        if gone {
            group.voters[0].remove(&old);
        }
        let decided = decide(&map, &facts, &world.limits).map.unwrap_or(map);
        let recorded = decided.steering.moves[&shard].step;
        assert_eq!(recorded, then, "{step:?} {follows} {votes} {gone} {pending}");
    }
}

/// Columns: closes in | forced | the move begins.
#[test]
fn a_closing_auction_is_not_disturbed() {
    for (closes_in_ms, force, begins) in [
        (None, None, true),
        (Some(30_001), None, true),
        (Some(30_000), None, false),
        (Some(5_000), Some("fire"), true),
    ] {
        let mut world = World::new(2);
        world.join_4(force);
        world
            .groups
            .values_mut()
            .for_each(|g| g.facts.closes_in_ms = closes_in_ms);
        world.adopt(NodeId(4));
        world.look();
        world.act(true, false);
        assert_eq!(
            !world.map.steering.moves.is_empty(),
            begins,
            "{closes_in_ms:?} {force:?}"
        );
    }
}

/// The move is cancelled while the new replica is the leader. Columns: closes in | forced | leadership returns.
#[test]
fn a_cancelled_move_disturbs_no_closing_auction_either() {
    for (closes_in_ms, force, goes) in [
        (None, None, true),
        (Some(30_001), None, true),
        (Some(30_000), None, false),
        (Some(5_000), Some("fire"), true),
    ] {
        let (mut world, shard, one) = moving(Step::HandedOver);
        let (from, to) = (one.from.unwrap(), one.to.unwrap());
        let kept = world.map.steering.moves.get_mut(&shard).unwrap();
        (kept.back, kept.forced) = (true, force.map(str::to_owned));
        world.look();
        let (map, mut facts, _) = world.looks.pop().unwrap();
        let group = facts.groups.get_mut(&shard).unwrap();
        (group.leader, group.closes_in_ms) = (to.0, closes_in_ms);
        group.voters[0].insert(to.1);
        let decision = decide(&map, &facts, &world.limits);
        let of_it = decision.work.iter().filter(|work| work.0 == shard);
        let work: Vec<Work> = of_it.map(|work| work.2).collect();
        let expect = if goes {
            vec![Work::HandOver(Some(from.0))]
        } else {
            vec![]
        };
        assert_eq!(work, expect, "{closes_in_ms:?} {force:?}");
        assert_eq!(decision.waits.contains_key(&shard), !goes, "{closes_in_ms:?} {force:?}");
    }
}

/// A stray replica. Columns: is a voter | is the leader | closes in | expected work.
#[test]
fn who_has_no_place_in_a_group_goes_when_nobody_is_disturbed() {
    for (votes, leads, closes_in_ms, expect) in [
        (false, false, Some(5_000), Some("remove")),
        (true, false, Some(5_000), None),
        (true, false, None, Some("remove")),
        (true, true, Some(5_000), None),
        (true, true, None, Some("hand over")),
    ] {
        let mut world = World::new(1);
        let shard = *world.groups.keys().find(|shard| **shard != ShardId::META).unwrap();
        let (stray, home) = (world.map.next_replica(), NodeId(4));
        world.map.nodes.insert(home, node(4));
        world.look();
        let (map, mut facts, _) = world.looks.pop().unwrap();
        facts.seats.insert(home, BTreeMap::from([(shard, stray)]));
        let group = facts.groups.get_mut(&shard).unwrap();
        group.closes_in_ms = closes_in_ms;
        if votes {
            group.voters[0].insert(stray);
        } else {
            group.learners.insert(stray);
        }
        if leads {
            group.leader = home;
        }
        let decision = decide(&map, &facts, &world.limits);
        let mut of_it = decision.work.iter().filter(|work| work.0 == shard);
        let done = of_it.next().map(|work| work.2.word());
        assert_eq!(done, expect, "{votes} {leads} {closes_in_ms:?}");
    }
}

/// Columns: closes in | forced | leadership is transferred | wait reason.
#[test]
fn what_a_draining_node_leads_is_handed_over_or_says_why_not() {
    let soon = Some("a live auction closes soon");
    for (closes_in_ms, force, goes, waits) in [
        (None, None, true, None),
        (Some(30_001), None, true, None),
        (Some(30_000), None, false, soon),
        (Some(5_000), Some("fire"), true, None),
    ] {
        let mut world = World::new(4);
        let drain = Change::Drain(NodeId(1));
        world.map = plan(&world.map, &drain, Rules::default(), 0, force).unwrap().map;
        world.adopt_all();
        world.look();
        let (map, mut facts, _) = world.looks.pop().unwrap();
        let mut groups = facts.groups.iter_mut();
        let led = groups.find(|(shard, group)| **shard != ShardId::META && group.leader == NodeId(1));
        let (&shard, group) = led.unwrap();
        group.closes_in_ms = closes_in_ms;
        let decision = decide(&map, &facts, &world.limits);
        let handed = |(of, _, work): &(ShardId, NodeId, Work)| *of == shard && matches!(work, Work::HandOver(_));
        let came = (
            decision.work.iter().any(handed),
            decision.waits.get(&shard).map(String::as_str),
        );
        assert_eq!(came, (goes, waits), "{closes_in_ms:?} {force:?}");
    }
}

/// Two nodes drain and the third is down. Leaders must stay, or the two would pass leadership back and forth.
#[test]
fn who_drains_leads_on_where_nobody_else_can() {
    let mut world = World::new(4);
    for id in [1, 2] {
        let drain = Change::Drain(NodeId(id));
        world.map = plan(&world.map, &drain, Rules::default(), 0, None).unwrap().map;
    }
    world.adopt_all();
    world.hosts.get_mut(&NodeId(3)).unwrap().up = false;
    world.look();
    let (map, facts, _) = world.looks.pop().unwrap();
    let decision = decide(&map, &facts, &world.limits);
    let handed = decision.work.iter().filter(|work| matches!(work.2, Work::HandOver(_)));
    assert_eq!(handed.count(), 0, "{:?}", decision.work);
    let waits = decision.waits.values().filter(|why| why.contains("an active node"));
    assert_eq!(waits.count(), facts.groups.len(), "{:?}", decision.waits);
}

/// Columns: unreachable for | a spare node exists | marked lost.
#[test]
fn a_silent_node_is_lost_after_its_grace_if_others_can_carry_its_shards() {
    for (silent, spare, lost) in [(299_999, true, false), (300_000, true, true), (900_000, false, false)] {
        let mut world = World::new(3);
        if spare {
            world.map = plan(&world.map, &Change::Join(node(4)), Rules::default(), 0, None)
                .unwrap()
                .map;
        }
        let facts = Facts {
            silent_ms: BTreeMap::from([(NodeId(2), silent)]),
            ..Facts::default()
        };
        let decision = decide(&world.map, &facts, &world.limits);
        let standing = decision.map.map_or(Standing::Active, |map| map.standing(NodeId(2)));
        assert_eq!(standing == Standing::Lost, lost, "{silent} {spare}");
    }
}
