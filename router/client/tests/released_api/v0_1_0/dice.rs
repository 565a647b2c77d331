//! The items of `client::dice` in 0.1.0. Generated: see `main.rs`.

fn call_dice_new(seed: u64) {
    let _: client::dice::Dice = client::dice::Dice::new(seed);
}

fn call_dice_fork(this: &client::dice::Dice, salt: u64) {
    let _: client::dice::Dice = client::dice::Dice::fork(this, salt);
}

fn call_dice_roll(this: &mut client::dice::Dice) {
    let _: u64 = client::dice::Dice::roll(this);
}

fn call_dice_below(this: &mut client::dice::Dice, n: u64) {
    let _: u64 = client::dice::Dice::below(this, n);
}

fn call_dice_between(this: &mut client::dice::Dice, from: u64, to: u64) {
    let _: u64 = client::dice::Dice::between(this, from, to);
}

fn call_dice_chance(this: &mut client::dice::Dice, percent: u64) {
    let _: bool = client::dice::Dice::chance(this, percent);
}

fn call_dice_pick<'a, T>(this: &mut client::dice::Dice, items: &'a [T]) {
    let _: Option<&'a T> = client::dice::Dice::pick(this, items);
}

fn call_dice_id(this: &mut client::dice::Dice, prefix: &str) {
    let _: String = client::dice::Dice::id(this, prefix);
}
