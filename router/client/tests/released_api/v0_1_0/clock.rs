//! The items of `client::clock` in 0.1.0. Generated: see `main.rs`.

fn fields_of_countdown(value: client::clock::Countdown) {
    let _: Option<u64> = value.ends_at;
    let _: u64 = value.now;
    let _: f64 = value.s;
    let _: f64 = value.err_ms;
    let _: bool = value.held;
    let _ = client::clock::Countdown { ..value };
}

fn call_countdown_shown(this: &client::clock::Countdown, edge: &client::clock::EdgeClock, t: f64) {
    let _: Option<client::clock::Shown> = client::clock::Countdown::shown(this, edge, t);
}

fn call_edge_clock_new() {
    let _: client::clock::EdgeClock = client::clock::EdgeClock::new();
}

fn call_edge_clock_pong(this: &mut client::clock::EdgeClock, sent: f64, s: f64, received: f64) {
    let _: () = client::clock::EdgeClock::pong(this, sent, s, received);
}

fn call_edge_clock_edge_time(this: &client::clock::EdgeClock, t: f64) {
    let _: Option<(f64, f64)> = client::clock::EdgeClock::edge_time(this, t);
}

fn call_edge_clock_clear(this: &mut client::clock::EdgeClock) {
    let _: () = client::clock::EdgeClock::clear(this);
}

fn variant_shown_left(value: client::clock::Shown) {
    if let client::clock::Shown::Left {
        left_ms, err_ms, held, ..
    } = &value
    {
        let _: u64 = *left_ms;
        let _: f64 = *err_ms;
        let _: bool = *held;
    }
}

fn variant_shown_closing() {
    let _ = client::clock::Shown::Closing;
}
