//! Moves in a cluster where every shard always has a close coming up.

use super::*;

const POLL_MS: u64 = 100;

/// Four settled nodes, with an imminent close on every auction shard.
fn busy_world() -> World {
    let mut world = World::new(1);
    world.join_4(None);
    world.settle();
    set_closes(&mut world, Some(5_000));
    world
}

fn set_closes(world: &mut World, closes_in_ms: Option<u64>) {
    for (_, group) in world.groups.range_mut(ShardId(1)..) {
        group.facts.closes_in_ms = closes_in_ms;
    }
}

fn apply(world: &mut World, change: &Change) {
    let planned = plan(&world.map, change, Rules::default(), world.now_ms, Some("test"));
    world.map = planned.unwrap().map;
    world.map.steering.forced = None;
}

/// One round of the mover's loop.
fn poll(world: &mut World, waits: &mut QuietWaits) -> Decision {
    world.adopt_all();
    world.catch_up();
    world.look();
    let (map, facts, changes) = world.looks.last_mut().unwrap();
    facts.quiet_waits = waits.clone();
    let decision = decide(map, facts, &world.limits);
    waits.record(map, facts, &decision, &world.limits, POLL_MS);
    let changes = changes.clone();
    if let Some(map) = &decision.map {
        world.map = map.clone();
    }
    for (shard, _, work) in &decision.work {
        world.do_work(*shard, *work, changes[shard], false);
    }
    world.check();
    decision
}

/// Polls until `done`, and returns the simulated time that took.
fn run_until(world: &mut World, waits: &mut QuietWaits, done: impl Fn(&World, &Decision) -> bool) -> u64 {
    for polls in 0..2_000 {
        let decision = poll(world, waits);
        if done(world, &decision) {
            return polls * POLL_MS;
        }
    }
    panic!("never finishes: {:?}", poll(world, waits).waits);
}

fn is_idle(_: &World, decision: &Decision) -> bool {
    *decision == Decision::default()
}

/// Whether every auction shard has exactly three voters, all of them running.
fn is_redundant(world: &World, _: &Decision) -> bool {
    world.groups.range(ShardId(1)..).all(|(shard, group)| {
        let running = |replica: &ReplicaId| {
            let host = &world.hosts[&group.homes[replica]];
            host.up && host.seats.get(shard) == Some(replica)
        };
        group.facts.voting().len() >= 3 && group.facts.voting().iter().all(running)
    })
}

fn kill(world: &mut World, change: fn(NodeId) -> Change) {
    world.hosts.get_mut(&NodeId(2)).unwrap().up = false;
    apply(world, &change(NodeId(2)));
}

#[test]
fn repairs_never_wait_for_a_quiet_moment() {
    type Fault = fn(&mut World);
    let faults: [(&str, Fault); 6] = [
        ("a node is lost", |world| kill(world, Change::Lose)),
        ("a dead node is drained", |world| kill(world, Change::Drain)),
        ("a dead node is decommissioned", |world| {
            kill(world, Change::Decommission)
        }),
        ("a replica is corrupt", |world| world.damage(NodeId(2))),
        ("shards have two replicas", |world| {
            set_closes(world, None);
            apply(world, &Change::Weight(NodeId(3), 0));
            apply(world, &Change::Weight(NodeId(4), 0));
            world.settle();
            set_closes(world, Some(5_000));
            apply(world, &Change::Weight(NodeId(4), 1));
        }),
        ("planned moves occupy the node's move slots", |world| {
            world.limits.per_node = 1;
            set_closes(world, None);
            apply(world, &Change::Weight(NodeId(4), 0));
            let moving = |world: &World, _: &Decision| world.map.steering.moves.range(ShardId(1)..).count() > 0;
            run_until(world, &mut QuietWaits::default(), moving);
            set_closes(world, Some(5_000));
            let (moving, planned) = world.map.steering.moves.last_key_value().unwrap();
            let (moving, target) = (*moving, planned.to.unwrap().0);
            let seats = world.hosts[&target].seats.clone();
            let mut others = seats.range(ShardId(1)..).filter(|(shard, _)| **shard != moving);
            let (shard, replica) = others.next().unwrap();
            let host = world.hosts.get_mut(&target).unwrap();
            host.seats.remove(shard);
            host.hurt.insert(*replica);
        }),
    ];
    for (name, fault) in faults {
        let mut world = busy_world();
        world.limits.quiet_wait_ms = u64::MAX;
        fault(&mut world);
        assert!(!is_redundant(&world, &Decision::default()), "{name}");
        eprintln!("{name}");
        run_until(&mut world, &mut QuietWaits::default(), is_redundant);
    }
}

#[test]
fn planned_work_waits_once_and_then_finishes() {
    for change in [
        Change::Drain(NodeId(1)),
        Change::Decommission(NodeId(4)),
        Change::Weight(NodeId(4), 0),
    ] {
        let (mut world, mut waits) = (busy_world(), QuietWaits::default());
        apply(&mut world, &change);
        let limit_ms = world.limits.quiet_wait_ms;
        let took_ms = run_until(&mut world, &mut waits, is_idle);
        assert!((limit_ms..limit_ms + 10_000).contains(&took_ms), "{change}: {took_ms}");
        assert!(world.map.steering.goal.is_empty(), "{change}");
        assert_eq!(waits, QuietWaits::default(), "{change}: later work waits again");
    }
}

#[test]
fn a_draining_node_gives_up_leadership_when_its_replicas_cannot_move() {
    let (mut world, mut waits) = (World::new(1), QuietWaits::default());
    set_closes(&mut world, Some(5_000));
    apply(&mut world, &Change::Drain(NodeId(1)));
    let took_ms = run_until(&mut world, &mut waits, is_idle);
    assert!(took_ms >= world.limits.quiet_wait_ms, "{took_ms}");
    assert!(world.groups.values().all(|group| group.facts.leader != NodeId(1)));
}

#[test]
fn time_while_moves_are_paused_does_not_count() {
    let (mut world, mut waits) = (busy_world(), QuietWaits::default());
    apply(&mut world, &Change::Pause);
    apply(&mut world, &Change::Weight(NodeId(4), 0));
    poll(&mut world, &mut waits);
    assert_eq!(waits, QuietWaits::default());
}

#[test]
fn a_stray_voter_that_is_down_is_removed_at_once() {
    let mut world = busy_world();
    let stray = world.map.next_replica();
    let group = world.groups.get_mut(&ShardId(1)).unwrap();
    group.facts.voters[0].insert(stray);
    poll(&mut world, &mut QuietWaits::default());
    assert!(!world.groups[&ShardId(1)].facts.votes(stray));
}
