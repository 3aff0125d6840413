//! The one owner of a member's memory. It knows the limit, measures the process, and steers the
//! allocator. Whatever a caller can make large or many takes a [`Share`] before it allocates, and
//! whatever keeps an old state alive is a [`Reader`], which can be ended.

mod account;
mod brake;
mod budget;
mod fragments;
pub mod guest;
pub mod heap;
pub mod huge_pages;
mod keeper;
mod marks;
mod readers;
mod share;
pub mod system;
#[cfg(test)]
mod tests;

pub use account::{Account, Connection};
pub use brake::Brake;
pub use budget::{Budget, Usage};
pub use fragments::Fragments;
pub use keeper::Keeper;
pub use readers::Reader;
pub use share::{Purpose, Share, Shortage};

/// What a member uses beside its state, about.
pub const PROGRAM_BYTES: u64 = 48 << 20;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

fn narrow(bytes: u64) -> usize {
    bytes.try_into().unwrap_or(usize::MAX)
}

fn wide(bytes: usize) -> u64 {
    bytes.try_into().unwrap_or(u64::MAX)
}
