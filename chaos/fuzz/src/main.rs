//! `chaos-fuzz`: runs the parser fuzz targets with fresh seeds until one fails, and replays saved inputs.

use anyhow::{Context, bail, ensure};
use clap::Parser;
use fuzz::{Target, targets::TARGETS};
use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Fuzzes the parsers that read outside input.
#[derive(Parser)]
struct Args {
    /// A target's name, or `parsers` for all of them.
    #[arg(default_value = "parsers")]
    target: String,
    /// Stop after this many seconds. By default, only a failure stops the run.
    #[arg(long)]
    seconds: Option<u64>,
    /// Run only the case with this seed.
    #[arg(long, conflicts_with = "seconds", value_parser = clap::value_parser!(u64).range(..u64::MAX))]
    seed: Option<u64>,
    /// Run only the input saved in this file.
    #[arg(long, conflicts_with_all = ["seconds", "seed"])]
    replay: Option<PathBuf>,
    /// Where a failing input is saved.
    #[arg(long, default_value = "out/fuzz")]
    out: PathBuf,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let is_selected = |target: &&Target| args.target == "parsers" || args.target == target.name;
    let targets: Vec<&Target> = TARGETS.iter().filter(is_selected).collect();
    if targets.is_empty() {
        let names: Vec<&str> = TARGETS.iter().map(|target| target.name).collect();
        bail!(
            "unknown target {}; use parsers or one of {}",
            args.target,
            names.join(", ")
        );
    }
    if args.replay.is_none() && args.seed.is_none() {
        return run_fresh_seeds(&targets, args.seconds.map(Duration::from_secs), &args.out);
    }
    ensure!(targets.len() == 1, "--seed and --replay need the name of one target");
    let accepted = match (&args.replay, args.seed) {
        (Some(path), _) => (targets[0].check)(&fs::read(path).with_context(|| format!("reading {}", path.display()))?),
        (None, seed) => run(targets[0], seed.unwrap_or_default(), 1, &args.out)? == 1,
    };
    eprintln!(
        "passed: the parser {} the input",
        if accepted { "accepted" } else { "rejected" }
    );
    Ok(())
}

/// Gives each target a brief run in turn, until `limit` has passed.
fn run_fresh_seeds(targets: &[&Target], limit: Option<Duration>, out: &Path) -> anyhow::Result<()> {
    eprintln!("fuzzing {} target(s)", targets.len());
    let started = Instant::now();
    let (mut rounds, mut accepted) = (0, vec![0; targets.len()]);
    while rounds == 0 || limit.is_none_or(|limit| started.elapsed() < limit) {
        for (target, accepted) in targets.iter().zip(&mut accepted) {
            *accepted += run(target, rand::random::<u64>() / 2, target.cases, out)?;
        }
        rounds += 1;
    }
    for (target, accepted) in targets.iter().zip(accepted) {
        let cases = rounds * target.cases;
        eprintln!(
            "{:<14}{cases:>10} cases, {:>3}% accepted",
            target.name,
            accepted * 100 / cases
        );
    }
    Ok(())
}

/// Runs `cases` consecutive seeds and returns how many were accepted. Saves the input of a failure.
fn run(target: &Target, first_seed: u64, cases: u64, out: &Path) -> anyhow::Result<u64> {
    let failure = match target.run(first_seed..first_seed + cases) {
        Ok(accepted) => return Ok(accepted),
        Err(failure) => failure,
    };
    eprintln!("{failure}");
    let path = out.join(format!("{}-{}", target.name, failure.seed));
    fs::create_dir_all(out)
        .and_then(|()| fs::write(&path, &failure.input))
        .with_context(|| format!("saving {}", path.display()))?;
    bail!(
        "saved the input; replay it with: make fuzz FUZZ={} ARGS=\"--replay {}\"",
        target.name,
        path.display()
    )
}
