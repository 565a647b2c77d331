//! The items of `client::clock` in 0.2.0. Generated: see `main.rs`.

fn call_countdown_shown(this: &client::clock::Countdown, edge: &client::clock::EdgeClock, t: f64) {
    let _: Option<client::clock::CountdownDisplay> = client::clock::Countdown::shown(this, edge, t);
}

fn variant_countdown_display_left(value: client::clock::CountdownDisplay) {
    if let client::clock::CountdownDisplay::Left {
        left_ms, err_ms, held, ..
    } = &value
    {
        let _: u64 = *left_ms;
        let _: f64 = *err_ms;
        let _: bool = *held;
    }
}

fn variant_countdown_display_closing() {
    let _ = client::clock::CountdownDisplay::Closing;
}
