//! The items of `client::clock` in 0.3.0. Generated: see `main.rs`.

const _: f64 = client::clock::ALLOWANCE_MAX_MS;

fn call_countdown_time_to_bid(this: &client::clock::Countdown, edge: &client::clock::EdgeClock, delay_ms: u32, t: f64) {
    let _: Option<client::clock::CountdownDisplay> = client::clock::Countdown::time_to_bid(this, edge, delay_ms, t);
}
