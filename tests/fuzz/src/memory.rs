//! Counts what a thread allocates: a length in the input must not be believed before its bytes were
//! seen. What C code allocates is not counted; libFuzzer limits the whole process for that.
#![expect(unsafe_code, reason = "an allocator cannot be written without it")]

// libFuzzer watches the system's allocator; the tests are faster with that of the product.
#[cfg(feature = "libfuzzer")]
use std::alloc::System as Inner;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;

#[cfg(not(feature = "libfuzzer"))]
use mimalloc::MiMalloc as Inner;

/// For any input: serde reserves up to 1 MiB for each list, and lists are nested.
const BASE_BYTES: usize = 8 << 20;
/// Two bytes can stand for a record of some hundred, in a list that doubles as it grows.
const BYTES_PER_BYTE: usize = 512;

thread_local! {
    static HELD: Cell<usize> = const { Cell::new(0) };
    static PEAK: Cell<usize> = const { Cell::new(0) };
    static ALLOWED: Cell<usize> = const { Cell::new(0) };
}

struct Counting;

/// Of every program that uses this crate. Declared in one of those, it would not be optimised.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: every call goes to `Inner` unchanged, and counting neither allocates nor panics.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        unsafe { Inner.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        unsafe { Inner.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(layout.size(), size);
        unsafe { Inner.realloc(at, layout, size) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        count(layout.size(), 0);
        unsafe { Inner.dealloc(at, layout) }
    }
}

/// Panics when `work` holds more at once than an input of that length explains.
pub(crate) fn in_proportion<T>(length: usize, work: impl FnOnce() -> T) -> T {
    HELD.set(0);
    PEAK.set(0);
    ALLOWED.set(BASE_BYTES + length * BYTES_PER_BYTE);
    let result = work();
    let peak = PEAK.get();
    assert!(peak <= ALLOWED.get(), "{peak} bytes allocated for an input of {length}");
    result
}

/// The present input may take so much more.
pub(crate) fn allow(bytes: usize) {
    ALLOWED.set(ALLOWED.get() + bytes);
}

fn count(freed: usize, taken: usize) {
    let held = HELD.get().saturating_sub(freed).saturating_add(taken);
    HELD.set(held);
    PEAK.set(PEAK.get().max(held));
}
