//! Skew detection tests: simulated nodes with network delays and faulty clocks, in virtual microseconds.
use super::*;
use proptest::prelude::*;

/// A simulated clock with a rate error, steps as (time, size), and a wall clock offset.
#[derive(Clone, Default, Debug)]
struct SimClock {
    rate_ppm: i64,
    steps: Vec<(u64, i64)>,
    wall_off: i64,
}

impl SimClock {
    fn at(&self, t: u64, boot: u64) -> ClockPair {
        let t = signed(t);
        let jumped: i64 = self.steps.iter().filter(|s| signed(s.0) <= t).map(|s| s.1).sum();
        let mono = signed(boot) + t + t * self.rate_ppm / 1_000_000 + jumped;
        ClockPair {
            mono: u64::try_from(mono).unwrap(),
            wall: u64::try_from(1_700_000_000_000_000 + t + self.wall_off).unwrap(),
        }
    }
}

const MS: u64 = 1_000;

/// A clock sample in flight.
#[derive(Clone, Copy)]
struct InFlightSample {
    arrives: u64,
    to: usize,
    from: usize,
    /// The sender's incarnation.
    incarnation: u64,
    sample: ClockSample,
}

/// A fault that is unrelated to the node's clock.
#[derive(Clone, Copy, Debug)]
enum Disruption {
    /// The process restarts, so its monotonic clock gets a new origin.
    Restart,
    /// The process freezes for this many milliseconds while its clocks keep running.
    Freeze(u64),
    /// Its incoming and outgoing samples are delayed for this many milliseconds.
    Delay(u64),
}

/// The simulation: nodes, samples in flight, and true time.
struct Simulation {
    sim_clocks: Vec<SimClock>,
    nodes: Vec<SkewDetector>,
    incarnations: Vec<u64>,
    /// The origin of each node's monotonic clock.
    origins: Vec<u64>,
    /// When each node's freeze ends. `held` is when its network delay ends.
    frozen: Vec<u64>,
    held: Vec<u64>,
    disruptions: Vec<(u64, usize, Disruption)>,
    in_flight: Vec<InFlightSample>,
    t: u64,
    rng: u64,
    /// Maximum delay of a sample.
    delay: u64,
}

impl Simulation {
    fn new(sim_clocks: &[SimClock], delay: u64, seed: u64) -> Self {
        Self {
            sim_clocks: sim_clocks.to_vec(),
            nodes: sim_clocks
                .iter()
                .map(|_| SkewDetector::new(SkewOptions::default(), 1))
                .collect(),
            incarnations: vec![1; sim_clocks.len()],
            origins: vec![0; sim_clocks.len()],
            frozen: vec![0; sim_clocks.len()],
            held: vec![0; sim_clocks.len()],
            disruptions: Vec::new(),
            in_flight: Vec::new(),
            t: 0,
            rng: seed | 1,
            delay,
        }
    }

    fn apply_disruptions(&mut self) {
        let due: Vec<_> = self
            .disruptions
            .extract_if(.., |disruption| disruption.0 * MS <= self.t)
            .collect();
        for (_, node, disruption) in due {
            match disruption {
                Disruption::Restart => {
                    self.incarnations[node] += 1;
                    self.nodes[node] = SkewDetector::new(SkewOptions::default(), self.incarnations[node]);
                    self.origins[node] += self.now(node).mono;
                }
                Disruption::Freeze(ms) => self.frozen[node] = self.t + ms * MS,
                Disruption::Delay(ms) => self.held[node] = self.t + ms * MS,
            }
        }
    }

    fn random_below(&mut self, below: u64) -> u64 {
        self.rng = self.rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.rng >> 33) % below.max(1)
    }

    fn now(&self, node: usize) -> ClockPair {
        let clocks = self.sim_clocks[node].at(self.t, 1_000_000_000 * (node as u64 + 1));
        ClockPair {
            mono: clocks.mono - self.origins[node],
            ..clocks
        }
    }

    /// Advances by `ms`. Each node sends samples every 50 ms.
    fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            self.t += MS;
            self.apply_disruptions();
            let nodes = self.nodes.len();
            let tick = self.t / MS;
            let awake = |node: &usize| self.frozen[*node] <= self.t;
            let senders: Vec<usize> = (0..nodes)
                .filter(|n| awake(n) && (tick + *n as u64 * 7).is_multiple_of(50))
                .collect();
            for from in senders {
                (0..nodes)
                    .filter(|to| *to != from)
                    .for_each(|to| self.send_sample(from, to));
            }
            let (t, held, frozen) = (self.t, &self.held, &self.frozen);
            let is_due = |f: &mut InFlightSample| {
                let last = [f.arrives, held[f.to], held[f.from], frozen[f.to]];
                last.into_iter().all(|until| until <= t)
            };
            for delivered in self.in_flight.extract_if(.., is_due).collect::<Vec<_>>() {
                let now = self.now(delivered.to);
                self.nodes[delivered.to].record_sample(
                    NodeId(delivered.from as u64),
                    delivered.incarnation,
                    now,
                    delivered.sample,
                );
            }
        }
    }

    fn send_sample(&mut self, from: usize, to: usize) {
        let clocks = self.now(from);
        let echo = self.nodes[from].echo(NodeId(to as u64), clocks);
        let arrives = self.t + 100 + self.random_below(self.delay);
        self.in_flight.push(InFlightSample {
            arrives,
            to,
            from,
            incarnation: self.incarnations[from],
            sample: ClockSample { clocks, echo },
        });
    }

    fn fault(&self, node: usize) -> Option<ClockFault> {
        let drifts = self.nodes[node].drifts(self.now(node));
        self.nodes[node].own_fault(&drifts)
    }

    fn faulty_peers(&self, node: usize) -> Vec<u64> {
        let drifts = self.nodes[node].drifts(self.now(node));
        self.nodes[node]
            .faulty_peers(&drifts)
            .into_iter()
            .map(|n| n.0)
            .collect()
    }

    fn wall(&self, node: usize) -> MedianWallTime {
        self.nodes[node].wall(self.now(node))
    }
}

fn rate(ppm: i64) -> SimClock {
    SimClock {
        rate_ppm: ppm,
        ..SimClock::default()
    }
}

fn step(us: i64) -> SimClock {
    SimClock {
        steps: vec![(5_000 * MS, us)],
        ..SimClock::default()
    }
}

/// Runs 5 s, then up to 15 s until node 0 detects its own fault. Returns the extra milliseconds and the fault.
fn detect_fault(sim_clocks: &[SimClock], delay: u64) -> Option<(u64, ClockFault)> {
    let mut sim = Simulation::new(sim_clocks, delay, 7);
    sim.run(5_000);
    (0..150).find_map(|k| {
        sim.run(100);
        Some(((k + 1) * 100, sim.fault(0)?))
    })
}

#[test]
fn rate_errors_and_steps_are_detected() {
    let good = SimClock::default();
    for (name, clock, within, is_step) in [
        ("10 % fast", rate(100_000), 0, false),
        ("10 % slow", rate(-100_000), 0, false),
        ("1 % fast", rate(10_000), 4_000, false),
        ("0.6 % slow", rate(-6_000), 7_000, false),
        ("standing still, but slow", rate(-1_000_000), 0, false),
        ("two seconds ahead", step(2_000_000), 200, true),
        ("two seconds back", step(-2_000_000), 200, true),
    ] {
        let (after, fault) =
            detect_fault(&[clock, good.clone(), good.clone()], 2_000).unwrap_or_else(|| panic!("{name}"));
        assert!(after <= within.max(100), "{name}: found after {after} ms");
        assert_eq!(matches!(fault, ClockFault::Step { .. }), is_step, "{name}: {fault:?}");
        let sign = match fault {
            ClockFault::Rate { ppm } => ppm.signum(),
            ClockFault::Step { ms } => ms.signum(),
        };
        assert_eq!(
            sign > 0,
            name.contains("fast") || name.contains("ahead"),
            "{name}: {fault:?}"
        );
    }
}

#[test]
fn drift_within_the_bound_is_not_a_fault() {
    let good = SimClock::default();
    for ppm in [-4_000, -500, 0, 500, 4_000] {
        assert_eq!(
            detect_fault(&[rate(ppm), good.clone(), good.clone()], 2_000),
            None,
            "{ppm} ppm"
        );
    }
}

#[test]
fn fault_is_attributed_to_the_minority() {
    let good = SimClock::default();
    let mut sim = Simulation::new(&[rate(50_000), good.clone(), good], 1_000, 3);
    sim.run(6_000);
    assert!(matches!(sim.fault(0), Some(ClockFault::Rate { ppm }) if (40_000..60_000).contains(&ppm)));
    assert_eq!((sim.fault(1), sim.fault(2)), (None, None));
    assert_eq!((sim.faulty_peers(1), sim.faulty_peers(2)), (vec![0], vec![0]));
    assert_eq!(
        sim.faulty_peers(0),
        [] as [u64; 0],
        "the faulty node does not blame the majority"
    );
}

#[test]
fn two_nodes_cannot_attribute_a_fault() {
    let mut sim = Simulation::new(&[rate(50_000), SimClock::default()], 1_000, 3);
    sim.run(6_000);
    assert_eq!((sim.fault(0), sim.fault(1)), (None, None));
    assert_eq!((sim.faulty_peers(0), sim.faulty_peers(1)), (vec![], vec![]));
    let drifts = sim.nodes[1].drifts(sim.now(1));
    assert!(drifts[&NodeId(0)].rate_ppm > 40_000, "the drift is still measured");
}

#[test]
fn two_faulty_clocks_of_five_are_detected() {
    let good = SimClock::default();
    let sim_clocks = [rate(20_000), rate(20_000), good.clone(), good.clone(), good];
    let mut sim = Simulation::new(&sim_clocks, 1_000, 3);
    sim.run(10_000);
    for node in 0..5 {
        assert_eq!(sim.fault(node).is_some(), node < 2, "node {node}");
        assert_eq!(
            sim.faulty_peers(node),
            if node < 2 { vec![] } else { vec![0, 1] },
            "node {node}"
        );
    }
}

#[test]
fn a_step_is_forgotten_when_the_window_has_passed() {
    let good = SimClock::default();
    let mut sim = Simulation::new(&[step(2_000_000), good.clone(), good], 1_000, 3);
    sim.run(5_500);
    assert!(sim.fault(0).is_some());
    sim.run(8_000);
    assert!(sim.fault(0).is_some(), "not before the window has passed");
    sim.run(4_000);
    assert_eq!(sim.fault(0), None);
    assert_eq!(sim.faulty_peers(1), [] as [u64; 0]);
}

#[test]
fn peer_restart_discards_its_samples() {
    let good = SimClock::default();
    let mut sim = Simulation::new(&[good.clone(), good.clone(), good], 1_000, 3);
    sim.run(3_000);
    // Node 1 restarted, so its clock has a new origin.
    let sample = ClockSample {
        clocks: ClockPair { mono: 5, wall: 7 },
        echo: None,
    };
    let now = sim.now(0);
    sim.nodes[0].record_sample(NodeId(1), 2, now, sample);
    assert!(!sim.nodes[0].drifts(now).contains_key(&NodeId(1)));
}

/// The receiver is in incarnation 2, at 5,000 ms. Each row is (name, echoed incarnation, echoed `mono`, hold time,
/// expected error or `None` if discarded), in milliseconds.
#[test]
fn echo_bounds_the_error_by_its_round_trip_or_is_discarded() {
    for (name, incarnation, mono, held, error) in [
        ("a round trip of 10 ms", 2, 4_990, 0, Some(5)),
        ("the same, held for 90 ms", 2, 4_900, 90, Some(5)),
        (
            "the same, but the receiver was frozen for a second",
            2,
            3_900,
            90,
            Some(505),
        ),
        (
            "held for longer than the elapsed time, which is then the round trip",
            2,
            4_900,
            400,
            Some(50),
        ),
        ("from the future", 2, 5_001, 0, None),
        ("the round trip is too long", 2, 2_900, 90, None),
        ("from the previous incarnation", 1, 4_990, 0, None),
        ("from the previous incarnation, held throughout", 1, 4_990, 3_000, None),
        ("from a peer that reports no incarnation", 0, 4_990, 0, None),
    ] {
        let mut detector = SkewDetector::new(SkewOptions::default(), 2);
        let ms = |mono: u64| ClockPair {
            mono: mono * MS,
            wall: mono * MS,
        };
        let echo = SampleEcho {
            incarnation,
            mono: mono * MS,
            held_us: held * MS,
        };
        let sample = ClockSample {
            clocks: ms(77),
            echo: Some(echo),
        };
        detector.record_sample(NodeId(1), 1, ms(5_000), sample);
        let kept = detector.peers[&NodeId(1)].slots.back();
        assert_eq!(kept.map(|kept| kept.error / MS), error, "{name}");
    }
}

/// A process restarts and freezes at once. On resuming it finds echoes from its previous incarnation, whose apparent
/// round trips are shorter than the time that they really waited.
#[test]
fn echoes_from_a_previous_incarnation_cause_no_false_positive() {
    let good = SimClock::default();
    let mut sim = Simulation::new(&[good.clone(), good.clone(), good], 2_000, 3);
    // Node 0's clock restarts from 0 twice.
    sim.disruptions = vec![
        (1, 0, Disruption::Restart),
        (600, 0, Disruption::Restart),
        (620, 0, Disruption::Freeze(1_200)),
    ];
    for _ in 0..60 {
        sim.run(100);
        assert_eq!(sim.fault(0), None, "at {} ms", sim.t / MS);
        assert_eq!(sim.faulty_peers(0), [] as [u64; 0], "at {} ms", sim.t / MS);
    }
}

#[test]
fn wall_time_is_the_median_with_an_error_bound() {
    let off = |seconds: i64| SimClock {
        wall_off: seconds * 1_000_000,
        ..SimClock::default()
    };
    // (offsets in s, median in s, error in s at most, node 0 is wrong)
    for (offs, median, error, wrong) in [
        (&[0][..], 0.0, 0.0, false),
        (&[3600, 0, 0], 0.0, 0.01, true),
        (&[-3600, 0, 0], 0.0, 0.01, true),
        (&[0, 3600, 0], 0.0, 0.01, false),
        (&[10, 0], 5.0, 5.01, false),
        (&[20, 0, 10], 10.0, 10.01, false),
        (&[0, 0, 0, 50, 60], 0.0, 0.01, false),
    ] {
        let sim_clocks: Vec<_> = offs.iter().map(|s| off(*s)).collect();
        let mut sim = Simulation::new(&sim_clocks, 2_000, 5);
        sim.run(1_000);
        let wall = sim.wall(0);
        let real = 1_700_000_000_000_000 + sim.t as i64;
        let estimate = wall.base + sim.now(0).mono as i64;
        let gap = (estimate - real) as f64 / 1e6 - median;
        assert!(
            gap.abs() <= wall.error as f64 / 1e6 + 1e-3,
            "{offs:?}: off by {gap} s, error {} us",
            wall.error
        );
        assert!(wall.error as f64 / 1e6 <= error, "{offs:?}: error {} us", wall.error);
        assert_eq!((wall.is_outlier, wall.sources), (wrong, offs.len()), "{offs:?}");
    }
}

#[test]
fn silent_peers_are_excluded_from_the_median() {
    let off = SimClock {
        wall_off: 9_000_000,
        ..SimClock::default()
    };
    let mut sim = Simulation::new(&[SimClock::default(), off.clone(), off], 1_000, 5);
    sim.run(1_000);
    assert!(sim.wall(0).local_offset < -8_000_000);
    sim.t += 3_000 * MS;
    assert_eq!((sim.wall(0).local_offset, sim.wall(0).sources), (0, 1));
}

fn any_disruption() -> impl Strategy<Value = Disruption> {
    prop_oneof![
        Just(Disruption::Restart),
        (20u64..3_500).prop_map(Disruption::Freeze),
        (20u64..3_500).prop_map(Disruption::Delay),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    /// No network delay or jitter makes a clock within the bound look faulty.
    #[test]
    fn network_delay_causes_no_false_positive(seed in any::<u64>(), delay in 1u64..900_000, ppm in proptest::collection::vec(-2_000i64..2_000, 3..6)) {
        let sim_clocks: Vec<_> = ppm.iter().map(|p| rate(*p)).collect();
        let mut sim = Simulation::new(&sim_clocks, delay, seed);
        for _ in 0..24 {
            sim.run(500);
            for node in 0..sim_clocks.len() {
                prop_assert_eq!(sim.fault(node), None, "node {} at {} ms", node, sim.t / 1_000);
                prop_assert_eq!(sim.faulty_peers(node), Vec::<u64>::new());
            }
        }
    }

    /// No combination of restarts, freezes and delayed samples makes a correct clock look faulty.
    #[test]
    fn restarts_freezes_and_delays_cause_no_false_positive(
        seed in any::<u64>(),
        delay in 1u64..100_000,
        disruptions in proptest::collection::vec((1u64..10_000, 0usize..3, any_disruption()), 1..20),
    ) {
        let mut sim = Simulation::new(&vec![SimClock::default(); 3], delay, seed);
        sim.disruptions = disruptions;
        for _ in 0..140 {
            sim.run(100);
            for node in 0..3 {
                prop_assert_eq!(sim.fault(node), None, "node {} at {} ms", node, sim.t / MS);
                prop_assert_eq!(sim.faulty_peers(node), Vec::<u64>::new(), "node {} at {} ms", node, sim.t / MS);
            }
        }
    }

    /// One faulty clock never makes another node consider its own clock faulty.
    #[test]
    fn one_faulty_clock_does_not_implicate_healthy_nodes(seed in any::<u64>(), ppm in -200_000i64..200_000, us in -3_000_000i64..3_000_000) {
        let bad = SimClock { rate_ppm: ppm, steps: vec![(2_000_000, us)], wall_off: 0 };
        let mut sim = Simulation::new(&[bad, SimClock::default(), SimClock::default()], 5_000, seed);
        for _ in 0..16 {
            sim.run(500);
            prop_assert_eq!((sim.fault(1), sim.fault(2)), (None, None));
        }
    }
}
