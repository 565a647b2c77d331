//! Send path cost per packet, and the speedup from a second thread: `cargo bench -p sfu --features bench`.
//!
//! It reports medians of five interleaved rounds. Each round also measures the two-thread speedup of pure computation,
//! because two cores are rarely twice as fast as one. The last line of output is JSON.

#![allow(clippy::print_stdout)]

use ring::digest::{SHA256, digest};
use sfu::bench::{Workload, send};
use std::thread;
use std::time::{Duration, Instant};

const ROUNDS: usize = 5;
const WORKLOAD: Workload = Workload {
    threads: 1,
    viewers: 200,
    packets: 6,
    frames: 600,
};

fn packets_per_s(threads: usize) -> Result<f64, sfu::MediaError> {
    let sent = send(&Workload { threads, ..WORKLOAD })?;
    Ok(sent.packets as f64 / sent.took.as_secs_f64())
}

/// SHA-256 throughput with the given number of threads.
fn digests_per_s(threads: usize) -> f64 {
    const DURATION: Duration = Duration::from_millis(500);
    let work = || {
        let (began, mut done) = (Instant::now(), 0_u64);
        while began.elapsed() < DURATION {
            std::hint::black_box(digest(&SHA256, &[7; 16_384]));
            done += 1;
        }
        done
    };
    let done: u64 = thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()).sum()
    });
    done as f64 / DURATION.as_secs_f64()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn main() -> Result<(), sfu::MediaError> {
    let (mut one, mut ratios, mut machine) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=ROUNDS {
        let (single, double) = (packets_per_s(1)?, packets_per_s(2)?);
        let cores = digests_per_s(2) / digests_per_s(1);
        println!(
            "round {round}: {:.2} us per packet on one thread; two-thread speedup {:.2} sending, {cores:.2} computing",
            1e6 / single,
            double / single
        );
        one.push(1e6 / single);
        ratios.push(double / single);
        machine.push(cores);
    }
    println!(
        r#"{{"bench":"path","viewers":{},"us_per_packet":{:.2},"ratio_two_threads":{:.2},"ratio_two_cores":{:.2}}}"#,
        WORKLOAD.viewers,
        median(one),
        median(ratios),
        median(machine)
    );
    Ok(())
}
