//! Fuzz target for `Shard::apply`. The decoder and invariants are in `drive.rs`, which the crate's tests also run.
#![no_main]

#[path = "../drive.rs"]
mod drive;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    drive::drive(bytes);
});
