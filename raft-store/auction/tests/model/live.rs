//! Runs the reference model as a subprocess and compares it with `Shard::apply` on simulated and generated logs.
//!
//! ```text
//!   proptest: auctions, entries ---lines---> python3 model/oracle.py apply --- verdicts, events ---.
//!                  |                                                                               v
//!                  '------------------------> Shard::apply --- verdicts, events ----------------> the same
//! ```
//!
//! Generated logs cover what the model's clusters never produce: out-of-range timestamps, ids reused with another body,
//! entries out of sequence and long-lagging watermarks. A failure is shrunk and printed as a scenario.
//!
//! To prove that the comparison can fail, the model is also run with each of its injected bugs.
use super::replay_scenario;
use proptest::{prelude::*, sample::select, test_runner::TestRunner};
use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
};

fn python(args: &[&str]) -> Command {
    let mut python = Command::new("python3");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/model/oracle.py");
    python.arg("-B").arg(script).args(args);
    python
}

/// A long-running model process that handles one scenario after another.
struct Model {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl Model {
    fn start(mutant: Option<&str>) -> Model {
        let args: Vec<&str> = ["apply"].into_iter().chain(mutant).collect();
        let mut child = python(&args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the clock's model needs python3 on the path");
        let (stdin, stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        Model {
            child,
            stdin,
            stdout: BufReader::new(stdout),
        }
    }

    /// Returns the scenario with the model's verdicts and events added.
    fn annotate(&mut self, scenario: &str) -> String {
        self.stdin.write_all(scenario.as_bytes()).unwrap();
        self.stdin.flush().unwrap();
        let mut annotated = String::new();
        loop {
            let mut line = String::new();
            assert!(
                self.stdout.read_line(&mut line).unwrap() > 0,
                "the model died on\n{scenario}"
            );
            annotated += &line;
            if line.starts_with("end ") {
                return annotated;
            }
        }
    }
}

impl Drop for Model {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn auction() -> impl Strategy<Value = String> {
    let money = (1u64..40, select(vec![0u64, 60]));
    let mode = select(vec!["rush", "soft", "both", "fixed"]);
    let cut = (
        select(vec![300_000u64, 2_000_000, 8_000_000]),
        select(vec![100u64, 300]),
    );
    let soft = (select(vec![80u64, 200]), select(vec![0u64, 100]), 1u64..6);
    (400u64..2_600, money, mode, cut, soft).prop_map(|(duration, money, mode, cut, soft)| {
        let reset = soft.0 + soft.1;
        format!(
            "{duration} {} {} {mode} {} {} {} {reset} {}",
            money.0, money.1, cut.0, cut.1, soft.0, soft.2
        )
    })
}

/// A generated command. `ago` is how long before the entry's `at` it arrived (negative: after).
#[derive(Clone, Debug)]
struct GeneratedCommand {
    ago: i64,
    auction: usize,
    what: String,
    bidder: u64,
    id: u64,
}

fn command() -> impl Strategy<Value = GeneratedCommand> {
    let what = prop_oneof![
        3 => Just("start:1".to_owned()),
        1 => Just("start:2".to_owned()),
        9 => (1u64..140).prop_map(|amount| format!("bid:{amount}")),
        4 => (1u64..160).prop_map(|maximum| format!("max:{maximum}")),
        1 => (1_000u64..1_500).prop_map(|ms| format!("pause:{ms}")),
        1 => Just("resume:0".to_owned()),
        1 => (1u64..300).prop_map(|ms| format!("extend:{ms}")),
        1 => Just("cancel:0".to_owned()),
    ];
    (-4i64..60, 0usize..4, what, 1u64..5, 1u64..40).prop_map(|(ago, auction, what, bidder, id)| {
        let own = what.starts_with("start");
        GeneratedCommand {
            ago,
            auction,
            what,
            bidder: if own { 0 } else { bidder },
            id: if own { 0 } else { id },
        }
    })
}

/// How an entry's epoch and sequence number relate to the previous entry's.
#[derive(Clone, Copy, Debug)]
enum Sequencing {
    Follows,
    /// Skips a sequence number.
    Skips,
    /// Comes from an earlier leader epoch.
    Old,
    /// Follows a marker that opens the next leader epoch.
    Next,
}

#[derive(Clone, Debug)]
struct GeneratedEntry {
    dt: u64,
    sequencing: Sequencing,
    commands: Vec<GeneratedCommand>,
    backlog: Vec<(usize, u64)>,
    stall: Option<(u64, u64)>,
}

fn step() -> impl Strategy<Value = GeneratedEntry> {
    let sequencing = prop_oneof![20 => Just(Sequencing::Follows), 1 => Just(Sequencing::Skips), 1 => Just(Sequencing::Old), 1 => Just(Sequencing::Next)];
    (
        select(vec![0u64, 1, 3, 20, 150, 900]),
        sequencing,
        proptest::collection::vec(command(), 0..5),
        proptest::collection::vec((0usize..4, 0u64..300), 0..3),
        proptest::option::weighted(0.2, (0u64..900, 1u64..300)),
    )
        .prop_map(|(dt, sequencing, commands, backlog, stall)| GeneratedEntry {
            dt,
            sequencing,
            commands,
            backlog,
            stall,
        })
}

fn scenario(auctions: &[String], steps: &[GeneratedEntry]) -> String {
    let mut out = String::new();
    for (k, auction) in auctions.iter().enumerate() {
        out += &format!("auction {k} {auction}\n");
    }
    out += "entry 1 0 0 0|||\n";
    let (mut sub_epoch, mut n, mut at) = (0, 0, 0);
    for step in steps {
        let last = at;
        at += step.dt;
        if matches!(step.sequencing, Sequencing::Next) {
            (sub_epoch, n) = (sub_epoch + 1, 0);
            out += &format!("entry 1 {sub_epoch} 0 {last}|||\n");
        }
        let named = match step.sequencing {
            Sequencing::Skips => format!("1 {sub_epoch} {}", n + 2),
            Sequencing::Old => format!("0 {sub_epoch} {}", n + 1),
            Sequencing::Follows | Sequencing::Next => {
                n += 1;
                format!("1 {sub_epoch} {n}")
            }
        };
        let of = |k: usize| k % auctions.len();
        let mut backlog: Vec<_> = step
            .backlog
            .iter()
            .map(|(k, ago)| (of(*k), at.saturating_sub(*ago)))
            .collect();
        backlog.sort_unstable();
        backlog.dedup_by_key(|b| b.0);
        let backlog: Vec<_> = backlog.iter().map(|(k, stamp)| format!("{k}:{stamp}")).collect();
        let stall = step.stall.filter(|_| step.dt > 0);
        let stall = stall.map_or(String::new(), |(into, lost)| {
            format!("{}:{lost}", last + into % step.dt)
        });
        let commands = step.commands.iter().map(|s| {
            let arrived = at.saturating_add_signed(-s.ago);
            format!("{arrived}:{}:{}:{}:{}", of(s.auction), s.what, s.bidder, s.id)
        });
        let commands = commands.collect::<Vec<_>>();
        out += &format!(
            "entry {named} {at}|{}|{stall}|{}\n",
            backlog.join(","),
            commands.join(",")
        );
    }
    out + "end\n"
}

fn scenarios() -> impl Strategy<Value = String> {
    let auctions = proptest::collection::vec(auction(), 1..5);
    let steps = proptest::collection::vec(step(), 1..60);
    (auctions, steps).prop_map(|(auctions, steps)| scenario(&auctions, &steps))
}

/// The first difference, shrunk, between `Shard` and the model (with an optional injected bug) on generated scenarios.
fn first_difference(mutant: Option<&str>, cases: u32, seed: u64) -> Option<String> {
    let model = std::cell::RefCell::new(Model::start(mutant));
    let config = ProptestConfig {
        cases,
        failure_persistence: None,
        max_shrink_iters: 4_000,
        ..ProptestConfig::default()
    };
    let mut runner = TestRunner::new_with_rng(config, rng(seed));
    let result = runner.run(&scenarios(), |scenario| {
        let annotated = model.borrow_mut().annotate(&scenario);
        replay_scenario(&annotated).map(drop).map_err(TestCaseError::fail)
    });
    result.err().map(|error| error.to_string())
}

fn rng(seed: u64) -> proptest::test_runner::TestRng {
    let mut bytes = [7; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    proptest::test_runner::TestRng::from_seed(proptest::test_runner::RngAlgorithm::ChaCha, &bytes)
}

fn from_env<T: std::str::FromStr<Err = std::num::ParseIntError>>(variable: &str, default: T) -> T {
    std::env::var(variable).map_or(default, |text| text.parse().expect(variable))
}

/// `RUSHROOM_SEEDS=n` sets the number of scenarios, and `RUSHROOM_SEED=n` selects different ones.
#[test]
fn generated_logs_match_the_model() {
    let seed = from_env("RUSHROOM_SEED", testkit::seeds::of_run());
    let difference = first_difference(None, from_env("RUSHROOM_SEEDS", 400), seed);
    assert_eq!(difference, None, "replay with RUSHROOM_SEED={seed}");
}

/// Simulates whole clusters in the model, with other seeds than the recorded runs.
#[test]
fn simulated_model_clusters_match() {
    let first = from_env("RUSHROOM_SEED", 20_000 + testkit::seeds::of_run());
    let seeds: u64 = from_env("RUSHROOM_SEEDS", 24);
    let mut sum = [0; 4];
    for seed in first..first + seeds {
        let kind = ["faults", "faults", "calm", "hot"][seed as usize % 4];
        let run = python(&["run", &seed.to_string(), kind]).output().expect("python3");
        let scenario = String::from_utf8(run.stdout).unwrap();
        let stderr = String::from_utf8_lossy(&run.stderr);
        assert!(run.status.success(), "RUSHROOM_SEED={seed}: {stderr}");
        let one = replay_scenario(&scenario).unwrap_or_else(|difference| panic!("RUSHROOM_SEED={seed}: {difference}"));
        sum = [0, 1, 2, 3].map(|i| sum[i] + one[i]);
    }
    // One cluster may lose its quorum early and do little, so check the total.
    assert!(
        sum[0] > 20 * seeds as usize && sum[3] > 5 * seeds as usize,
        "seeds {first} and {seeds} on: clusters that did nothing: {sum:?}"
    );
}

/// The comparison detects each bug that is injected into the model's `apply`.
#[test]
fn each_model_mutant_is_detected() {
    for mutant in [
        "no_void",
        "close_at_now",
        "now_for_all",
        "refusals_evict",
        "refusals_per_bidder",
    ] {
        let difference = first_difference(Some(mutant), 400, 0);
        assert!(difference.is_some(), "{mutant} was not detected in 400 scenarios");
    }
}
