//! What a token costs an edge: `cargo bench -p router-auth --bench tokens`. Ends with a line of JSON; medians of five
//! rounds.

#![allow(clippy::print_stdout)]

use auction::{Id, Rights};
use router_auth::Tokens;
use router_core::options::Options;
use std::{
    hint::black_box,
    time::{Duration, Instant},
};

const ROUNDS: usize = 5;
const TIMES: u32 = 5_000;

fn median_us(mut work: impl FnMut()) -> f64 {
    let mut rounds: Vec<Duration> = (0..ROUNDS)
        .map(|_| {
            let began = Instant::now();
            (0..TIMES).for_each(|_| work());
            began.elapsed() / TIMES
        })
        .collect();
    rounds.sort();
    rounds[ROUNDS / 2].as_nanos() as f64 / 1_000.0
}

fn main() {
    let tokens = Tokens::new(&Options::default());
    let Some(id) = Id::parse("m-0123456789abcdef0123456789abcdef") else {
        return;
    };
    let mint = |name: &str| tokens.mint(&id, name, Rights::MEMBER.and(Rights::BIDDER));
    let Some((token, _)) = mint("Ann") else { return };
    let mint_us = median_us(|| drop(black_box(mint("Ann"))));
    // Each another one: whoever comes the first time.
    let mut fresh = (0_u32..).map_while(|n| Some(mint(&n.to_string())?.0));
    let both_us = median_us(|| drop(black_box(fresh.next().map(|token| tokens.verify(&token)))));
    let verify_us = median_us(|| drop(black_box(tokens.verify(black_box(&token)))));
    let first_us = both_us - mint_us;
    println!(r#"{{"bench":"tokens","mint_us":{mint_us:.1},"first_us":{first_us:.1},"verify_us":{verify_us:.2}}}"#);
}
