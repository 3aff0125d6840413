//! What records take on the heap, as apply counts it: from their lengths alone, so that all members
//! agree whatever their allocator does. Other figures need a new level.

const KIB: u64 = 1 << 10;
/// The counts of an `Arc`.
const SHARED_BYTES: u64 = 16;
/// An entry, and its place in a leaf that is half full.
const ENTRY_BYTES: u64 = 64 + 40;
/// The lease of an entry, and its place among the keys of that lease.
const LEASED_BYTES: u64 = 32 + 64;
/// What the delete of a key allocates beside the key's encoding: its change, and all lists of it.
const DELETE_BYTES: u64 = 256;

/// Of a key and its value. The end of a lease cannot be refused, so its keys pay for it beforehand.
pub(crate) fn of_key(key: &[u8], value: &[u8], is_leased: bool) -> u64 {
    let [key_block, value_block] =
        [key, value].map(|it| block(length(it).saturating_add(SHARED_BYTES)));
    let leased = if is_leased { LEASED_BYTES.saturating_add(of_delete(key)) } else { 0 };
    [key_block, value_block, leased].into_iter().fold(ENTRY_BYTES, u64::saturating_add)
}

/// What apply allocates to delete this key.
pub(crate) fn of_delete(key: &[u8]) -> u64 {
    length(key).saturating_mul(2).saturating_add(DELETE_BYTES)
}

fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

/// mimalloc has four sizes of blocks for each power of two, and the blocks of one size share pages
/// whose ends stay unused. That makes up to a third more than was asked for.
fn block(bytes: u64) -> u64 {
    let power = 1_u64.wrapping_shl(bytes.max(64).ilog2());
    let rounded = |step: u64| bytes.saturating_add(step.wrapping_sub(1)) & step.wrapping_neg();
    let size = rounded(power / 4);
    let page = match size {
        ..=1_024 => return size,
        1_025..=10_240 => 64 * KIB,
        10_241..=81_920 => 512 * KIB,
        81_921..=524_288 => 4_096 * KIB,
        _ => return rounded(power / 8),
    };
    page.saturating_sub(1).checked_div(size).and_then(|fit| page.checked_div(fit)).unwrap_or(size)
}
