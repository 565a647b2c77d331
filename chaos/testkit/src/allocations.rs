//! Counts heap allocations per thread, so that a test can put a budget on them while other tests run.
#![allow(unsafe_code)] // `GlobalAlloc` is an unsafe trait.

use std::{
    alloc::{GlobalAlloc, Layout},
    cell::Cell,
};

thread_local! {
    // Constant and without a destructor, so using it never allocates.
    static COUNT: Cell<u64> = const { Cell::new(0) };
}

/// The allocations and reallocations of this thread so far. Zero unless [`Counting`] is the global allocator.
#[must_use]
pub fn count() -> u64 {
    COUNT.get()
}

/// An allocator that counts calls and passes them on.
#[derive(Debug)]
pub struct Counting<A>(pub A);

// SAFETY: each method passes its arguments unchanged to the inner allocator, which has the same contract.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Counting<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        COUNT.set(count() + 1);
        unsafe { self.0.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        COUNT.set(count() + 1);
        unsafe { self.0.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, ptr: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        COUNT.set(count() + 1);
        unsafe { self.0.realloc(ptr, layout, new_size) }
    }

    unsafe fn dealloc(&self, ptr: *mut u8, layout: Layout) {
        unsafe { self.0.dealloc(ptr, layout) }
    }
}
