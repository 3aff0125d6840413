//! What a comparison with etcd found, as tables and as JSON.

use std::collections::BTreeMap;

use console::table;
use serde::Serialize;

use super::floor::Floor;
use super::memory::Memory;
use super::rows::{Load, Row};
use super::steady::{PUTS_PER_SECOND, Steady};
use crate::bench::etcd::At;
use crate::bench::rates::{Rates, median};
use crate::bench::report::{Measured, Quiet, float};

const LEGEND: &str = "\
Rows name the call and its clients, which ask the leader unless the row says otherwise.
Ratios are medians of the rounds, with the least and the most. Higher is better for rates, and for
operations per CPU second; lower is better for times and memory.";

/// Everything one comparison found; none: that row was not asked for.
#[derive(Debug, Default, Serialize)]
pub(super) struct Comparison {
    pub(super) etcd_version: String,
    pub(super) floor: Floor,
    /// At the leader. Scripts find these by kind and clients, which the others would repeat.
    pub(super) ratios: Vec<Ratio>,
    /// At a follower, or at all members.
    pub(super) ratios_elsewhere: Vec<Ratio>,
    pub(super) long: Option<Pair<Long>>,
    pub(super) quiet: Option<Pair<Quiet>>,
    pub(super) idle: Option<Pair<Memory>>,
    pub(super) memory: Option<Pair<Memory>>,
    /// Every round.
    pub(super) steady: Vec<Pair<Steady>>,
    /// By row, the ratio of each of `--long-rounds`; the fields above have the median round.
    pub(super) long_round_ratios: BTreeMap<String, Vec<f64>>,
    /// Of all rounds of `long` together: the median one must not hide what went wrong in another.
    pub(super) long_errors: Option<Pair<f64>>,
    pub(super) long_elections: Option<Pair<f64>>,
}

/// The same figure of both servers.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Pair<T> {
    pub(super) quorate: T,
    pub(super) etcd: T,
}

/// One load on one store in one round.
#[derive(Debug, Default, Serialize)]
pub(super) struct Turn {
    #[serde(flatten)]
    pub(super) measured: Measured,
    /// Of all members together, for one operation.
    pub(super) cpu_us: Option<f64>,
    /// What the store that waited took from one core meanwhile.
    pub(super) other_store_cpu_percent: Option<f64>,
    /// Attempts before this one, which an election spoiled.
    pub(super) repeated: u32,
}

/// One load over all rounds. Pairs are medians.
#[derive(Debug, Serialize)]
pub(super) struct Ratio {
    row: String,
    kind: &'static str,
    clients: u32,
    pub(super) at: At,
    operations_per_second: Pair<f64>,
    /// Quorate's rate divided by etcd's of the same round: median, least, most.
    ratio: f64,
    ratio_min: f64,
    ratio_max: f64,
    p99_us: Pair<f64>,
    /// Lower is better.
    p99_ratio: f64,
    cpu_us: Option<Pair<f64>>,
    /// Of operations for each processor second: higher is better.
    per_cpu_second_ratio: Option<f64>,
    rounds: Vec<Pair<Turn>>,
    /// Only for the puts of a lone client.
    bare: Option<Limit>,
}

/// The bare write over the same rounds, in medians.
#[derive(Debug, Serialize)]
struct Limit {
    operations_per_second: f64,
    p50_us: f64,
    /// A store's rate divided by the bare write's of the same round.
    share: Pair<f64>,
    rounds: Vec<Measured>,
}

/// Puts for long enough to include snapshots, purges and compactions.
#[derive(Debug, Serialize)]
pub(super) struct Long {
    pub(super) puts: Measured,
    pub(super) elections: u64,
}

impl Comparison {
    pub(super) fn note_ratios(&mut self, ratios: Vec<Ratio>) {
        for ratio in &ratios {
            if let Some(bare) = &ratio.bare {
                self.floor.note_write(ratio.at, bare.p50_us);
            }
        }
        self.ratios = ratios;
    }

    pub(super) fn note_long(&mut self, rounds: Vec<(f64, Pair<Long>)>) {
        let total = |figure: fn(&Long) -> f64| {
            Some(Pair::fold(rounds.iter().map(|round| round.1.map(figure)), |all, one| all + one))
        };
        self.long_errors = total(|long| float(long.puts.errors));
        self.long_elections = total(|long| float(long.elections));
        self.long = self.median(Row::Longest, rounds);
    }

    pub(super) fn note_steady(&mut self, rounds: Vec<(f64, Pair<Steady>)>) {
        self.steady = rounds.into_iter().map(|round| round.1).collect();
    }

    /// Notes the ratios, and returns the median round: of two, the one that is worse for Quorate.
    pub(super) fn median<T>(&mut self, row: Row, mut rounds: Vec<(f64, T)>) -> Option<T> {
        self.long_round_ratios.insert(row.name(), rounds.iter().map(|round| round.0).collect());
        rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
        let middle = rounds.len() / 2;
        rounds.into_iter().nth(middle).map(|round| round.1)
    }
}

impl Ratio {
    /// None without any round.
    pub(super) fn of(load: Load, rounds: Vec<Pair<Turn>>, bare: Vec<Measured>) -> Option<Self> {
        let medians = |figure: fn(&Turn) -> Option<f64>| {
            let both = rounds.iter().map(|it| Some([figure(&it.quorate)?, figure(&it.etcd)?]));
            Rates::of_figures(&both.collect::<Option<Vec<_>>>()?)
        };
        let pair = |rates: &Rates| Pair { quorate: rates.first, etcd: rates.second };
        let rate = medians(|turn| Some(turn.measured.operations_per_second))?;
        let p99 = medians(|turn| Some(float(turn.measured.p99_us)))?;
        Some(Self {
            row: load.row.name(),
            kind: rounds.first()?.quorate.measured.kind,
            clients: load.clients,
            at: load.at,
            operations_per_second: pair(&rate),
            ratio: rate.ratio,
            ratio_min: rate.ratio_min,
            ratio_max: rate.ratio_max,
            p99_us: pair(&p99),
            p99_ratio: p99.ratio,
            cpu_us: medians(|turn| turn.cpu_us).as_ref().map(pair),
            per_cpu_second_ratio: medians(|turn| turn.cpu_us.map(f64::recip)).map(|it| it.ratio),
            bare: Limit::of(bare, &rounds),
            rounds,
        })
    }

    fn row(&self) -> [String; 7] {
        [
            match self.row.as_str() {
                "commits" | "acks" => format!("{} (etcd: puts)", self.row),
                "watch" => format!("watch (put to {})", self.clients),
                row => row.to_owned(),
            },
            self.operations_per_second.cell(0),
            format!("{:.2} ({:.2} to {:.2})", self.ratio, self.ratio_min, self.ratio_max),
            self.p99_us.map(|us| us / 1e3).cell(2),
            format!("{:.2}", self.p99_ratio),
            self.cpu_us.as_ref().map(|us| us.cell(1)).unwrap_or_default(),
            self.per_cpu_second_ratio.map(|ratio| format!("{ratio:.2}")).unwrap_or_default(),
        ]
    }
}

impl Limit {
    /// None without any round.
    fn of(rounds: Vec<Measured>, stores: &[Pair<Turn>]) -> Option<Self> {
        let against = |store: fn(&Pair<Turn>) -> &Turn| {
            Rates::of(stores.iter().zip(&rounds).map(|(pair, bare)| [&store(pair).measured, bare]))
        };
        let (quorate, etcd) = (against(|pair| &pair.quorate)?, against(|pair| &pair.etcd)?);
        let mut times: Vec<f64> = rounds.iter().map(|round| float(round.p50_us)).collect();
        times.sort_by(f64::total_cmp);
        let share = Pair { quorate: quorate.ratio, etcd: etcd.ratio };
        Some(Self { operations_per_second: quorate.second, p50_us: median(&times)?, share, rounds })
    }

    fn row(&self, name: &str) -> [String; 3] {
        let percent = self.share.map(|share| share * 100.0);
        [name.to_owned(), format!("{:.0}", self.operations_per_second), percent.cell(0)]
    }
}

impl<T> Pair<T> {
    fn map(&self, figure: fn(&T) -> f64) -> Pair<f64> {
        Pair { quorate: figure(&self.quorate), etcd: figure(&self.etcd) }
    }
}

impl Pair<f64> {
    fn cell(&self, digits: usize) -> String {
        format!("{:.digits$} / {:.digits$}", self.quorate, self.etcd)
    }

    fn row(&self, what: &str, digits: usize) -> [String; 3] {
        let ratio = (self.etcd > 0.0).then(|| format!("{:.2}", self.quorate / self.etcd));
        [what.to_owned(), self.cell(digits), ratio.unwrap_or_default()]
    }

    fn fold(pairs: impl Iterator<Item = Self>, with: fn(f64, f64) -> f64) -> Self {
        pairs.fold(Self { quorate: 0.0, etcd: 0.0 }, |all, one| Self {
            quorate: with(all.quorate, one.quorate),
            etcd: with(all.etcd, one.etcd),
        })
    }
}

/// For people.
pub(super) fn text(comparison: &Comparison) -> String {
    let Comparison { etcd_version, floor, ratios, ratios_elsewhere, long_errors, .. } = comparison;
    let ratios: Vec<&Ratio> = ratios.iter().chain(ratios_elsewhere).collect();
    let mut parts = vec![format!("All pairs and ratios are Quorate / etcd {etcd_version}.")];
    let rounds = || ratios.iter().flat_map(|ratio| &ratio.rounds);
    if !ratios.is_empty() {
        let head = ["row", "ops/s", "ratio", "p99 ms", "p99 ratio", "cpu us/op", "ops/cpu ratio"];
        parts.push(table(head).add_rows(ratios.iter().map(|it| it.row())).to_string());
        parts.push(LEGEND.to_owned());
        let taken = rounds().map(|it| it.map(|turn| turn.other_store_cpu_percent.unwrap_or(0.0)));
        let most = Pair::fold(taken, f64::max).cell(1);
        parts.push(format!("during a turn the other store used at most {most} % of a core"));
    }
    let once = measured_once(comparison);
    if !once.is_empty() {
        parts.push(table(["on fresh groups", "measured", "ratio"]).add_rows(once).to_string());
    }
    for (row, ratios) in comparison.long_round_ratios.iter().filter(|(_, it)| it.len() > 1) {
        let ratios: Vec<String> = ratios.iter().map(|ratio| format!("{ratio:.2}")).collect();
        parts.push(format!("{row}: the median round is shown, of {}", ratios.join(", ")));
    }
    let Floor { sync_us, round_trip_us, write_at_leader_us, write_at_follower_us } = floor;
    parts.push(format!(
        "this machine: one sync {sync_us:.0} us, one loopback round trip {round_trip_us:.0} us\n\
         a bare write (only the sends and syncs of a put): median {write_at_leader_us:.0} us at \
         the leader, {write_at_follower_us:.0} us at a follower"
    ));
    let limits = ratios.iter().filter_map(|it| Some(it.bare.as_ref()?.row(&it.row)));
    let limits: Vec<_> = limits.collect();
    if !limits.is_empty() {
        let head = ["limit of", "bare writes/s", "share reached, %"];
        parts.push(table(head).add_rows(limits).to_string());
    }
    let errors = rounds().map(|pair| pair.map(|turn| float(turn.measured.errors)));
    let steady = comparison.steady.iter().map(|pair| pair.map(|it| float(it.puts.errors)));
    let errors = errors.chain(*long_errors).chain(steady);
    let Pair { quorate, etcd } = Pair::fold(errors, |all, one| all + one);
    parts.push(format!("failed requests: Quorate {quorate}, etcd {etcd}"));
    parts.join("\n\n")
}

fn measured_once(comparison: &Comparison) -> Vec<[String; 3]> {
    let mut rows = Vec::new();
    if let Some(quiet) = &comparison.quiet {
        let Quiet { sessions, seconds, .. } = quiet.quorate;
        let what = format!("log entries in {seconds:.0} s with {sessions} idle sessions");
        let most = |it: &Quiet| it.coordinators.iter().map(|it| it.cpu_percent).fold(0.0, f64::max);
        rows.push(quiet.map(|quiet| float(quiet.log_entries)).row(&what, 0));
        rows.push(quiet.map(most).row("  busiest member, % of a core", 2));
    }
    if let Some(long) = &comparison.long {
        let Measured { clients, seconds, .. } = long.quorate.puts;
        let what = format!("longest put of {clients} clients in {seconds:.0} s, ms");
        rows.extend([
            long.map(|long| float(long.puts.max_us) / 1e3).row(&what, 1),
            long.map(|long| float(long.puts.p99_us) / 1e3).row("  p99, ms", 1),
            long.map(|long| long.puts.operations_per_second).row("  puts/s", 0),
        ]);
        let has_rounds =
            comparison.long_round_ratios.get(&Row::Longest.name()).is_some_and(|it| it.len() > 1);
        let what = if has_rounds { "  elections in all rounds" } else { "  elections" };
        rows.extend(comparison.long_elections.map(|all| all.row(what, 0)));
    }
    for memory in comparison.idle.iter().chain(&comparison.memory) {
        let what = match memory.quorate.keys {
            0 => String::from("memory of an idle member, MB"),
            keys => format!("memory of a member with {keys} keys, MB"),
        };
        rows.push(memory.map(|memory| float(memory.resident_bytes) / 1e6).row(&what, 1));
        rows.push(memory.map(|memory| float(memory.peak_bytes) / 1e6).row("  peak", 1));
    }
    rows.extend(steady_rows(&comparison.steady).unwrap_or_default());
    rows
}

/// Each figure is the median of a store's rounds.
fn steady_rows(rounds: &[Pair<Steady>]) -> Option<Vec<[String; 3]>> {
    let medians = |figure: fn(&Steady) -> f64| {
        let both = rounds.iter().map(|it| [figure(&it.quorate), figure(&it.etcd)]);
        let rates = Rates::of_figures(&Vec::from_iter(both))?;
        Some(Pair { quorate: rates.first, etcd: rates.second })
    };
    let Steady { keys, puts, .. } = &rounds.first()?.quorate;
    let what =
        format!("longest of {PUTS_PER_SECOND} puts/s on {keys} keys in {:.0} s, ms", puts.seconds);
    let elections = rounds.iter().map(|pair| pair.map(|it| float(it.elections)));
    let snapshots = rounds.iter().filter_map(|it| it.quorate.snapshots).min()?;
    Some(vec![
        medians(|it| float(it.puts.max_us) / 1e3)?.row(&what, 1),
        medians(|it| float(it.puts.p999_us) / 1e3)?.row("  p99.9, ms", 1),
        medians(|it| float(it.peak_bytes) / 1e6)?.row("  peak memory of a member, MB", 0),
        medians(|it| float(it.written_bytes) / 1e6)?.row("  written by all members, MB", 0),
        Pair::fold(elections, |all, one| all + one).row("  elections in all rounds", 0),
        ["  fewest snapshots in a round".into(), snapshots.to_string(), String::new()],
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ratio(rates: &[(u64, u64)]) -> Option<Ratio> {
        with_bare(Row::Puts1, rates, &[])
    }

    /// Latency and processor time fall as the rate rises.
    fn with_bare(row: Row, rates: &[(u64, u64)], bare: &[u64]) -> Option<Ratio> {
        let at = |rate| {
            let (operations_per_second, p99_us) = (float(rate), 180_000 / rate);
            let measured = Measured { operations_per_second, p99_us, ..Measured::default() };
            Turn { measured, cpu_us: Some(float(900 / rate)), ..Turn::default() }
        };
        let rounds = rates.iter().map(|rate| Pair { quorate: at(rate.0), etcd: at(rate.1) });
        let bare = bare.iter().map(|rate| Measured { p50_us: 9_000 / rate, ..at(*rate).measured });
        Ratio::of(row.load()?, rounds.collect(), bare.collect())
    }

    #[test]
    fn shares_and_the_floor_come_from_the_bare_writes_of_the_same_rounds() {
        let leader = with_bare(Row::Puts1, &[(10, 10), (20, 5), (90, 30)], &[20, 200, 100]);
        let follower = with_bare(Row::Puts1Follower, &[(15, 6)], &[60]);
        let many = with_bare(Row::Puts64, &[(500, 400)], &[]);
        let mut found = Comparison::default();
        found.note_ratios([leader, follower, many].map(Option::unwrap).into());
        let text = text(&found).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains("90 us at the leader, 150 us at a follower"), "{text}");
        assert!(text.contains("puts-1 100 50 / 30 puts-1-follower 60 25 / 10 failed"), "{text}");
    }

    #[test]
    fn only_figures_of_one_round_are_divided() {
        let odd = ratio(&[(10, 10), (20, 5), (90, 30)]).unwrap().row();
        assert_eq!(odd[..3], ["puts-1", "20 / 10", "3.00 (1.00 to 4.00)"]);
        assert_eq!(odd[3..], ["9.00 / 18.00", "0.33", "45.0 / 90.0", "3.00"]);
        let even = ratio(&[(10, 10), (20, 10)]).unwrap();
        assert_eq!(even.row()[2], "1.50 (1.00 to 2.00)");
        assert!(ratio(&[]).is_none());
    }

    #[test]
    fn errors_and_elections_count_in_every_long_round() {
        let long =
            |errors, elections| Long { puts: Measured { errors, ..Default::default() }, elections };
        let round = |ratio, bad| (ratio, Pair { quorate: long(bad, bad * 2), etcd: long(1, 0) });
        let mut found = Comparison::default();
        found.note_long(vec![round(0.5, 1), round(1.0, 0), round(2.0, 3)]);
        let text = text(&found);
        assert!(text.contains("failed requests: Quorate 4, etcd 3"), "{text}");
        assert!(text.lines().any(|it| it.contains("elections") && it.contains("8 / 0")), "{text}");
    }

    #[test]
    fn of_long_rounds_the_median_is_shown_and_all_are_named() {
        let mut found = Comparison::default();
        assert_eq!(found.median(Row::Idle, vec![(0.7, 'a'), (0.5, 'b')]), Some('a'));
        assert_eq!(found.median(Row::Longest, vec![(1.4, 'a'), (0.8, 'b'), (1.1, 'c')]), Some('c'));
        assert!(text(&found).contains("longest: the median round is shown, of 1.40, 0.80, 1.10"));
    }
}
