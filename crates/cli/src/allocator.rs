//! The allocator. Requests are made on one thread and dropped on another, which that of the C
//! library is slow at.

#![expect(unsafe_code, reason = "an allocator cannot be written or tuned without it")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::c_long;
use std::sync::atomic::{AtomicUsize, Ordering};

use memory::heap::{self, Allocator, Scope, When};
use mimalloc::MiMalloc;
use mimalloc::sys::{
    mi_collect, mi_option_arena_purge_min_size, mi_option_purge_delay, mi_option_set,
};

#[global_allocator]
static ALLOCATOR: Tight = Tight;

/// A busy member soon needs again what it has freed, and each purge splits huge pages.
const PURGE_DELAY_MS: c_long = 30_000;
/// The kernel counts freed memory against the limit until it is purged.
const SCARCE_PURGE_DELAY_MS: c_long = 10;
/// The least that mimalloc can purge.
const PURGED_FROM_KIB: c_long = 64;
/// A smaller block has hardly a page to itself.
const DISCARDED_FROM_BYTES: usize = 12 << 10;

/// The size of a page while large blocks go back to the system as they are freed, or else 0.
static DISCARDED_PAGE_BYTES: AtomicUsize = AtomicUsize::new(0);

/// mimalloc, with large blocks given back sooner where memory is scarce.
struct Tight;

/// sled makes forty histograms of this shape and never touches them. Among mimalloc's huge pages
/// they would become 21 MB of resident memory, so they come from the C library.
const fn is_apart(size: usize, align: usize) -> bool {
    size == 512 << 10 && align == align_of::<usize>()
}

/// Gives back the pages that lie wholly within a block, but for its first byte's: mimalloc links
/// its free blocks there.
///
/// # Safety
/// The block must be the caller's, with contents that nobody needs any more.
unsafe fn discard(block: *mut u8, size: usize) {
    let page = DISCARDED_PAGE_BYTES.load(Ordering::Relaxed);
    let Some(skipped) = block.addr().checked_rem(page).map(|into| page - into) else { return };
    let bytes = size.saturating_sub(skipped) / page * page;
    if bytes > 0 {
        // SAFETY: the range is within the block. If it fails, the pages only stay.
        unsafe { libc::madvise(block.add(skipped).cast(), bytes, libc::MADV_DONTNEED) };
    }
}

// SAFETY: the layout alone says whose a block is, so each allocator gets back only its own.
// Inlined, these would add megabytes to the program.
unsafe impl GlobalAlloc for Tight {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_apart(layout.size(), layout.align()) {
                System.alloc(layout)
            } else {
                MiMalloc.alloc(layout)
            }
        }
    }

    #[inline(never)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_apart(layout.size(), layout.align()) {
                System.alloc_zeroed(layout)
            } else {
                MiMalloc.alloc_zeroed(layout)
            }
        }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            if is_apart(layout.size(), layout.align()) {
                System.dealloc(block, layout);
            } else {
                if layout.size() >= DISCARDED_FROM_BYTES {
                    discard(block, layout.size());
                }
                MiMalloc.dealloc(block, layout);
            }
        }
    }

    #[inline(never)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe {
            if is_apart(layout.size(), layout.align()) || is_apart(size, layout.align()) {
                let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                if !moved.is_null() {
                    moved.copy_from_nonoverlapping(block, size.min(layout.size()));
                    self.dealloc(block, layout);
                }
                moved
            } else {
                MiMalloc.realloc(block, layout, size)
            }
        }
    }
}

/// Where the kernel has huge pages, mimalloc gives back only whole ones by default. One small block
/// that stays would then keep 2 MiB of freed memory, which counts against the process' limit.
pub(crate) fn purge_small_ranges() {
    // SAFETY: the option is one word, and either value is right for whoever reads it.
    unsafe { mi_option_set(mi_option_arena_purge_min_size, PURGED_FROM_KIB) };
}

/// Lets the memory budget of a member steer the allocator.
pub(crate) fn hand_over() {
    heap::set(Allocator {
        // SAFETY: any thread may call it at any time.
        collect: |scope| unsafe { mi_collect(scope == Scope::Process) },
        give_back: |when| {
            let page_bytes = if when == When::AtOnce { rustix::param::page_size() } else { 0 };
            DISCARDED_PAGE_BYTES.store(page_bytes, Ordering::Relaxed);
            if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
                let delay =
                    if when == When::Later { PURGE_DELAY_MS } else { SCARCE_PURGE_DELAY_MS };
                // SAFETY: the option is one word, and either value is right for whoever reads it.
                unsafe { mi_option_set(mi_option_purge_delay, delay) };
            }
        },
    });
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
                    let usable = mimalloc::sys::mi_usable_size(block.cast());
                    assert!(block.addr().is_multiple_of(align) && (usable == size || align > 8));
                    let grown = Tight.realloc(block, layout, size * 3);
                    assert!(grown.addr().is_multiple_of(align));
                    Tight.dealloc(grown, Layout::from_size_align(size * 3, align).unwrap());
                }
            }
        }
    }

    #[test]
    fn a_block_keeps_its_bytes_on_the_way_from_one_allocator_to_the_other() {
        let mut words = Vec::new();
        for length in [100, 65_536, 70_000, 65_536, 100] {
            words.extend(words.len()..length);
            words.truncate(length);
            words.shrink_to_fit();
            assert!(words.iter().copied().eq(0..length));
            // SAFETY: it takes any address.
            let is_mimalloc = unsafe { mimalloc::sys::mi_any_heap_contains(words.as_ptr().cast()) };
            assert_eq!(is_mimalloc, length != 65_536);
        }
    }

    #[test]
    fn freed_memory_goes_back_although_a_block_stays_in_each_huge_page() {
        let page_bytes = rustix::param::page_size();
        let is_resident = |address: &usize| {
            let (page, mut flags) = (std::ptr::without_provenance_mut(*address), 0);
            // SAFETY: it only looks at the page tables, and writes one byte for this one page.
            assert_eq!(unsafe { libc::mincore(page, page_bytes, &raw mut flags) }, 0);
            flags & 1 == 1
        };
        purge_small_ranges();
        let mut blocks = Vec::from_iter((0..32 << 10).map(|number| (number, vec![7_u8; 1 << 10])));
        let pages = blocks.iter().map(|(_, block)| block.as_ptr().addr() / page_bytes * page_bytes);
        let pages = std::collections::BTreeSet::from_iter(pages);
        blocks.retain(|(number, _)| number % 1_024 == 0);
        // Only one thread purges at a time, and those of other tests may be at it.
        let is_back = (0..1_000).any(|_| {
            // SAFETY: any thread may call it at any time.
            unsafe { mi_collect(true) };
            pages.iter().filter(|it| is_resident(it)).count() < pages.len() / 2
        });
        assert!(is_back && blocks.iter().all(|(_, block)| *block == [7; 1 << 10]));
    }

    #[test]
    fn a_block_that_is_given_back_at_once_leaves_its_neighbours_whole() {
        DISCARDED_PAGE_BYTES.store(rustix::param::page_size(), Ordering::Relaxed);
        for size in [DISCARDED_FROM_BYTES, 14_336, 20_001, 100_000] {
            let mut blocks = Vec::from_iter((0..64).map(|number| (number, vec![7_u8; size])));
            blocks.retain(|(number, _)| number % 2 == 0);
            assert!(blocks.iter().all(|(_, block)| *block == vec![7; size]), "{size}");
        }
    }
}
