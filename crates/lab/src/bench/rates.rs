//! The rates of two sides that were measured in turns.

use super::report::Measured;

/// Medians over the rounds. A ratio is of two figures of the same round.
pub(super) struct Rates {
    pub(super) first: f64,
    pub(super) second: f64,
    pub(super) ratio: f64,
    pub(super) ratio_min: f64,
    pub(super) ratio_max: f64,
}

impl Rates {
    /// None without any round.
    pub(super) fn of<'a>(rounds: impl Iterator<Item = [&'a Measured; 2]>) -> Option<Self> {
        let rounds: Vec<_> = rounds.map(|sides| sides.map(|it| it.operations_per_second)).collect();
        Self::of_figures(&rounds)
    }

    /// The same for any other figure.
    pub(super) fn of_figures(rounds: &[[f64; 2]]) -> Option<Self> {
        let sorted = |figure: fn(&[f64; 2]) -> f64| {
            let mut figures: Vec<f64> = rounds.iter().map(figure).collect();
            figures.sort_by(f64::total_cmp);
            figures
        };
        let ratios = sorted(|[first, second]| first / second);
        Some(Self {
            first: median(&sorted(|[first, _]| *first))?,
            second: median(&sorted(|[_, second]| *second))?,
            ratio: median(&ratios)?,
            ratio_min: *ratios.first()?,
            ratio_max: *ratios.last()?,
        })
    }
}

pub(super) fn median(sorted: &[f64]) -> Option<f64> {
    let (lower, upper) = (sorted.len().checked_sub(1)? / 2, sorted.len() / 2);
    Some(f64::midpoint(*sorted.get(lower)?, *sorted.get(upper)?))
}
