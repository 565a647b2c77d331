//! The items of `client::rng` in 0.2.0. Generated: see `main.rs`.

fn call_seeded_rng_new(seed: u64) {
    let _: client::rng::SeededRng = client::rng::SeededRng::new(seed);
}

fn call_seeded_rng_fork(this: &client::rng::SeededRng, salt: u64) {
    let _: client::rng::SeededRng = client::rng::SeededRng::fork(this, salt);
}

fn call_seeded_rng_next_u64(this: &mut client::rng::SeededRng) {
    let _: u64 = client::rng::SeededRng::next_u64(this);
}

fn call_seeded_rng_roll(this: &mut client::rng::SeededRng) {
    let _: u64 = client::rng::SeededRng::roll(this);
}

fn call_seeded_rng_below(this: &mut client::rng::SeededRng, n: u64) {
    let _: u64 = client::rng::SeededRng::below(this, n);
}

fn call_seeded_rng_between(this: &mut client::rng::SeededRng, from: u64, to: u64) {
    let _: u64 = client::rng::SeededRng::between(this, from, to);
}

fn call_seeded_rng_chance(this: &mut client::rng::SeededRng, percent: u64) {
    let _: bool = client::rng::SeededRng::chance(this, percent);
}

fn call_seeded_rng_pick<'a, T>(this: &mut client::rng::SeededRng, items: &'a [T]) {
    let _: Option<&'a T> = client::rng::SeededRng::pick(this, items);
}

fn call_seeded_rng_id(this: &mut client::rng::SeededRng, prefix: &str) {
    let _: String = client::rng::SeededRng::id(this, prefix);
}
