//! Which tenants are searched, in which order, and how an exact cache would fare with that.

use std::collections::BTreeMap;

/// So many times in a trace, other tenants are the popular ones.
const PHASES: u64 = 5;

#[expect(
    clippy::as_conversions,
    clippy::cast_precision_loss,
    reason = "counts and sizes of a benchmark"
)]
pub(super) const fn float(number: u64) -> f64 {
    number as f64
}

/// Ids from 1. The tenant of rank r is searched in proportion to 1/r. Always the same trace.
pub(super) fn zipf(tenants: u64, searches: u64) -> Vec<u64> {
    let sums = (1..=tenants).scan(0.0, |sum, rank| {
        *sum += 1.0 / float(rank);
        Some(*sum)
    });
    let sums = Vec::from_iter(sums);
    let total = sums.last().copied().unwrap_or_default();
    let draw = |at: u64| {
        let [a, b, c, d, ..] = *blake3::hash(&at.to_le_bytes()).as_bytes();
        let drawn = f64::from(u32::from_le_bytes([a, b, c, d])) / f64::from(u32::MAX) * total;
        let rank = u64::try_from(sums.partition_point(|sum| *sum < drawn)).unwrap_or_default();
        (rank + at * PHASES / searches * (tenants / PHASES)) % tenants + 1
    };
    (0..searches).map(draw).collect()
}

/// The misses of a cache of so many tenants that drops the one that was used least recently.
pub(super) fn lru_loads(trace: &[u64], room: u64) -> u64 {
    let (mut used_at, mut by_age, mut loads) = (BTreeMap::new(), BTreeMap::new(), 0);
    for (now, tenant) in trace.iter().enumerate() {
        match used_at.insert(tenant, now) {
            Some(before) => drop(by_age.remove(&before)),
            None => loads += 1,
        }
        by_age.insert(now, tenant);
        if u64::try_from(by_age.len()).is_ok_and(|count| count > room) {
            by_age.pop_first().map(|(_, oldest)| used_at.remove(oldest));
        }
    }
    loads
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exact_cache_drops_the_least_recent() {
        assert_eq!(lru_loads(&[1, 2, 1, 3, 1, 2], 2), 4);
    }

    #[test]
    fn the_most_popular_tenant_gets_its_share_and_changes() {
        let trace = zipf(1_000, 50_000);
        let count = |phase: usize, id| {
            trace[phase * 10_000..][..10_000].iter().filter(|it| **it == id).count()
        };
        // One in 7.5, which is the harmonic number of 1,000.
        assert!([count(0, 1), count(1, 201)].iter().all(|it| (1_200..1_500).contains(it)));
        assert!(count(1, 1) < 20);
    }
}
