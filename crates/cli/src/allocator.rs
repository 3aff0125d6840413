//! The allocator. Requests are made on one thread and dropped on another, which that of the C
//! library is slow at.

#![expect(unsafe_code, reason = "an allocator cannot be written or tuned without it")]

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::c_long;

use libmimalloc_sys::{mi_collect, mi_malloc, mi_option_set, mi_option_t, mi_realloc, mi_zalloc};
use mimalloc::MiMalloc;
use net::heap::{self, Scope};

#[global_allocator]
static ALLOCATOR: Tight = Tight;

/// The bindings have no name for it.
const PURGE_DELAY: mi_option_t = 15;
/// A busy member soon needs again what it has freed, and each purge splits huge pages.
const PURGE_DELAY_MS: c_long = 30_000;

/// The crate's own wrapper names an alignment in every call. For that mimalloc takes a slow path
/// and the next size of block: 64 bytes for a key of 48.
struct Tight;

/// Whether every block has this alignment anyway.
const fn is_natural(layout: Layout) -> bool {
    layout.align() <= size_of::<usize>()
}

// SAFETY: mimalloc aligns all blocks to a word, and frees or resizes any block that it has made.
unsafe impl GlobalAlloc for Tight {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_natural(layout) {
                mi_malloc(layout.size()).cast()
            } else {
                MiMalloc.alloc(layout)
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_natural(layout) {
                mi_zalloc(layout.size()).cast()
            } else {
                MiMalloc.alloc_zeroed(layout)
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe {
            if is_natural(layout) {
                mi_realloc(block.cast(), size).cast()
            } else {
                MiMalloc.realloc(block, layout, size)
            }
        }
    }
}

/// Before any other thread is started.
pub(crate) fn tune_for_a_member() {
    // SAFETY: any thread may call it at any time.
    heap::set(|scope| unsafe { mi_collect(scope == Scope::Process) });
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        // SAFETY: no other thread reads the option yet.
        unsafe { mi_option_set(PURGE_DELAY, PURGE_DELAY_MS) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_aligned_and_no_larger_than_their_class() {
        for (size, align) in [(8, 8), (48, 8), (80, 8), (320, 1), (48, 16), (384, 128)] {
            let layout = Layout::from_size_align(size, align).unwrap();
            // SAFETY: each block is freed once, with the layout that it has by then.
            unsafe {
                for block in Vec::from_iter((0..5_000).map(|_| Tight.alloc(layout))) {
                    let usable = libmimalloc_sys::mi_usable_size(block.cast());
                    assert!(block.addr().is_multiple_of(align) && (usable == size || align > 8));
                    let grown = Tight.realloc(block, layout, size * 3);
                    assert!(grown.addr().is_multiple_of(align));
                    Tight.dealloc(grown, Layout::from_size_align(size * 3, align).unwrap());
                }
            }
        }
    }

    #[test]
    fn the_number_names_the_option_that_is_a_second_by_default() {
        // SAFETY: nothing sets it in a test.
        assert_eq!(unsafe { libmimalloc_sys::mi_option_get(PURGE_DELAY) }, 1_000);
    }
}
