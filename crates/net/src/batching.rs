//! Whether to yield in the hope of a larger batch. That costs a system call, and gains a lone
//! client nothing.

/// After so many yields in vain, only every so many batches wait.
const MISSES_MAX: u8 = 8;
const RETRY_EVERY: u8 = 16;

/// What came of the last batches.
#[derive(Debug, Default)]
pub struct Batching {
    misses: u8,
}

impl Batching {
    /// For the batch that has just begun.
    #[must_use]
    pub const fn should_yield(&self) -> bool {
        self.misses <= MISSES_MAX
    }

    /// After each batch: whether it had more than its first item.
    pub const fn note(&mut self, has_grown: bool) {
        self.misses = match self.misses + 1 {
            _ if has_grown => 0,
            misses if misses == MISSES_MAX + RETRY_EVERY => MISSES_MAX,
            misses => misses,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lone_client_seldom_waits_and_a_crowd_is_soon_noticed() {
        let mut batching = Batching::default();
        let mut yields = |is_crowded: bool| {
            let yielded = (0..1_000).filter(|_| {
                let yields = batching.should_yield();
                batching.note(yields && is_crowded);
                yields
            });
            yielded.count()
        };
        assert!(yields(false) < 100 && yields(true) > 980);
    }
}
