//! The items of `client::dice` in 0.2.0. Generated: see `main.rs`.

fn alias_dice(value: client::dice::Dice) -> client::rng::SeededRng {
    value
}
