//! A libc shim that makes time and randomness deterministic by interposing `clock_gettime` and `getrandom`.
//!
//! ```text
//!   std::time, HashMap keys, rand, … --> clock_gettime, getrandom --> shim --> simulated clock, seeded RNG
//!                                                                       '--> the kernel, before `enable`
//! ```
//!
//! Time and randomness are read in many places, mostly in dependencies, and missing one would make seeds
//! irreproducible. Interposing at libc catches them all, and the product code needs no injection points.
//!
//! A simulation runs on one thread of its own process, and the shim stays active once enabled. CPU-time clocks pass
//! through to the kernel, because they only feed measurements.
#![allow(unsafe_code)] // Overriding libc symbols at link time cannot be done in safe Rust.

use libc::{c_int, c_uint, c_void, clockid_t, size_t, ssize_t, timespec};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

static ENABLED: AtomicBool = AtomicBool::new(false);
static RNG_STATE: AtomicU64 = AtomicU64::new(0);
static MONO_NS: AtomicI64 = AtomicI64::new(0);
static WALL_NS: AtomicI64 = AtomicI64::new(0);

/// Enables the shim. From now on time comes from `set_time`, and randomness from `seed`.
pub(crate) fn enable(seed: u64) {
    RNG_STATE.store(seed, Ordering::Relaxed);
    ENABLED.store(true, Ordering::Relaxed);
}

/// Sets the times that the monotonic clock and the wall clock return.
pub(crate) fn set_time(mono_ns: i64, wall_ns: i64) {
    MONO_NS.store(mono_ns, Ordering::Relaxed);
    WALL_NS.store(wall_ns, Ordering::Relaxed);
}

/// The next output of the `SplitMix64` generator.
fn next_random() -> u64 {
    let state = RNG_STATE.load(Ordering::Relaxed).wrapping_add(0x9e37_79b9_7f4a_7c15);
    RNG_STATE.store(state, Ordering::Relaxed);
    let z = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Replaces libc's `getrandom`.
///
/// # Safety
/// `buffer` must be valid for writes of `len` bytes.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn getrandom(buffer: *mut c_void, len: size_t, flags: c_uint) -> ssize_t {
    if !ENABLED.load(Ordering::Relaxed) {
        // SAFETY: the system call has the same contract as this function.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, len, flags) as ssize_t };
    }
    // SAFETY: the caller guarantees that `buffer` is valid for writes of `len` bytes.
    let out = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), len) };
    for chunk in out.chunks_mut(8) {
        chunk.copy_from_slice(&next_random().to_le_bytes()[..chunk.len()]);
    }
    len as ssize_t
}

/// Replaces libc's `clock_gettime`.
///
/// # Safety
/// `out` must point to a writable `timespec`.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn clock_gettime(clock: clockid_t, out: *mut timespec) -> c_int {
    let source = match clock {
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => {
            &MONO_NS
        }
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => &WALL_NS,
        _ => &UNSIMULATED,
    };
    if !ENABLED.load(Ordering::Relaxed) || std::ptr::eq(source, &UNSIMULATED) {
        // SAFETY: the system call has the same contract as this function.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, out) as c_int };
    }
    let now = source.load(Ordering::Relaxed);
    // SAFETY: the caller guarantees that `out` points to a writable `timespec`.
    let out = unsafe { &mut *out };
    out.tv_sec = now.div_euclid(1_000_000_000);
    out.tv_nsec = now.rem_euclid(1_000_000_000);
    0
}

/// Sentinel for clocks that are not simulated. Only its address is used.
static UNSIMULATED: AtomicI64 = AtomicI64::new(0);
