//! The recent rates of this member, so that a page has curves from the moment it is opened.

use std::collections::VecDeque;
use std::time::Duration;

use coordinator::Core;
use coordinator::clock::wall_ms;
use parking_lot::Mutex;
use proto::v1::RateSample;
use tokio::time::{Instant, sleep};

const EVERY: Duration = Duration::from_secs(2);
/// Six hours.
const SAMPLES_MAX: usize = 10_800;
const POINTS_MAX: u64 = 180;
const SPAN_MS_DEFAULT: u64 = 300_000;

/// Oldest first.
#[derive(Debug, Default)]
pub(crate) struct Rates(Mutex<VecDeque<RateSample>>);

impl Rates {
    /// Never returns.
    pub(crate) async fn sample(&self, core: &Core) {
        let (mut last, us) = (None, |it: Duration| it.as_micros().try_into().unwrap_or(u64::MAX));
        loop {
            let (syncs, reads) = (core.raft.take_recent_syncs(), core.raft.status().counters.reads);
            // Catching up would look like a burst of writes.
            let revision = core.raft.caught_up().then(|| core.views.now().state.revision().count());
            if let Some((at, before, read)) = last.replace((Instant::now(), revision, reads)) {
                let mut samples = self.0.lock();
                if samples.len() == SAMPLES_MAX {
                    samples.pop_front();
                }
                samples.push_back(RateSample {
                    at_ms: wall_ms(),
                    span_ms: us(at.elapsed()) / 1_000,
                    writes: revision.zip(before).map_or(0, |(now, was)| now.saturating_sub(was)),
                    reads: reads.saturating_sub(read),
                    syncs: syncs.count,
                    sync_total_us: us(syncs.total),
                    sync_max_us: us(syncs.longest),
                });
            }
            sleep(EVERY).await;
        }
    }

    /// Samples are joined on a fixed grid, so that a curve keeps its shape as it moves on.
    pub(super) fn between(&self, span_ms: u64, until_ms: u64) -> Vec<RateSample> {
        let span_ms = if span_ms == 0 { SPAN_MS_DEFAULT } else { span_ms };
        let until_ms = if until_ms == 0 { wall_ms() } else { until_ms };
        let wanted = until_ms.saturating_sub(span_ms)..=until_ms;
        let samples = self.0.lock();
        // A young member gets a finer grid, which changes only when its age doubles.
        let age_ms = samples.front().map_or(0, |first| until_ms.saturating_sub(first.at_ms));
        let filled_ms = age_ms.checked_next_power_of_two().map_or(span_ms, |it| it.min(span_ms));
        let step_ms = filled_ms.div_ceil(POINTS_MAX - 1);
        let mut points = Vec::<RateSample>::new();
        for sample in samples.iter().filter(|it| wanted.contains(&it.at_ms)) {
            match points.last_mut().filter(|it| it.at_ms / step_ms >= sample.at_ms / step_ms) {
                None => points.push(*sample),
                Some(point) => {
                    point.at_ms = point.at_ms.max(sample.at_ms);
                    point.span_ms += sample.span_ms;
                    point.writes += sample.writes;
                    point.reads += sample.reads;
                    point.syncs += sample.syncs;
                    point.sync_total_us += sample.sync_total_us;
                    point.sync_max_us = point.sync_max_us.max(sample.sync_max_us);
                }
            }
        }
        points
    }
}
