//! How much these tests do. `cargo test` runs them on a build that is not optimised, and the long
//! suite, which sets `AT_SCALE`, runs them in full.

pub(crate) fn is_at_scale() -> bool {
    std::env::var_os("AT_SCALE").is_some()
}

/// All of these drawn cases, or an eighth.
pub(crate) fn cases(all: u32) -> u32 {
    if is_at_scale() { all } else { all.div_ceil(8) }
}
