//! What a comparison with etcd found, as a table and as JSON.

use console::table;
use serde::Serialize;

use crate::bench::rates::Rates;
use crate::bench::report::{Measured, Quiet, milliseconds};

/// Everything one comparison found.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    pub(super) etcd_version: String,
    pub(super) ratios: Vec<Ratio>,
    pub(super) long: Pair<Long>,
    pub(super) quiet: Pair<Quiet>,
}

/// The same figure of both servers.
#[derive(Debug, Serialize)]
pub(super) struct Pair<T> {
    pub(super) quorate: T,
    pub(super) etcd: T,
}

/// One load over all rounds.
#[derive(Debug, Serialize)]
pub(super) struct Ratio {
    kind: &'static str,
    clients: u32,
    /// Medians.
    operations_per_second: Pair<f64>,
    /// Quorate's rate divided by etcd's of the same round: median, least, most.
    ratio: f64,
    ratio_min: f64,
    ratio_max: f64,
    rounds: Vec<Pair<Measured>>,
}

/// Puts for long enough to include snapshots, purges and compactions.
#[derive(Debug, Serialize)]
pub(super) struct Long {
    pub(super) puts: Measured,
    pub(super) elections: u64,
}

impl Ratio {
    /// None without any round.
    pub(super) fn of(rounds: Vec<Pair<Measured>>) -> Option<Self> {
        let Rates { first, second, ratio, ratio_min, ratio_max } =
            Rates::of(rounds.iter().map(|round| [&round.quorate, &round.etcd]))?;
        let Measured { kind, clients, .. } = rounds.first()?.quorate;
        let operations_per_second = Pair { quorate: first, etcd: second };
        Some(Self { kind, clients, operations_per_second, ratio, ratio_min, ratio_max, rounds })
    }

    fn row(&self) -> [String; 5] {
        let what = match self.kind {
            "writes" => "commits of positions/s (etcd: puts)",
            "acks" => "acknowledgements/s (etcd: puts)",
            "gets" => "linearizable reads/s",
            _ => "puts/s",
        };
        [
            what.to_owned(),
            self.clients.to_string(),
            format!("{:.0}", self.operations_per_second.quorate),
            format!("{:.0}", self.operations_per_second.etcd),
            format!("{:.2} ({:.2} to {:.2})", self.ratio, self.ratio_min, self.ratio_max),
        ]
    }
}

impl<T> Pair<T> {
    fn row(&self, what: &str, clients: u32, cell: impl Fn(&T) -> String) -> [String; 4] {
        [what.to_owned(), clients.to_string(), cell(&self.quorate), cell(&self.etcd)]
    }
}

/// For people.
pub(super) fn text(comparison: &Comparison) -> String {
    let Comparison { etcd_version, ratios, long, quiet } = comparison;
    let mut table = table(["what", "clients", "quorate", &format!("etcd {etcd_version}"), "ratio"]);
    table.add_rows(ratios.iter().map(Ratio::row));
    let Measured { clients, seconds, .. } = long.quorate.puts;
    let longest = format!("longest put in {seconds:.0} s, ms");
    let Quiet { sessions, seconds, .. } = quiet.quorate;
    let entries = format!("log entries in {seconds:.0} quiet s");
    table.add_rows([
        long.row(&longest, clients, |long| milliseconds(long.puts.max_us)),
        long.row("  puts/s", clients, |long| format!("{:.0}", long.puts.operations_per_second)),
        long.row("  elections", clients, |long| long.elections.to_string()),
        quiet.row(&entries, sessions, |quiet| quiet.log_entries.to_string()),
        quiet.row("  busiest member, % of a core", sessions, |quiet| {
            let costs = quiet.coordinators.iter().map(|cost| cost.cpu_percent);
            format!("{:.2}", costs.fold(0.0, f64::max))
        }),
    ]);
    let rounds = || ratios.iter().flat_map(|ratio| &ratio.rounds);
    let ours = long.quorate.puts.errors + rounds().map(|pair| pair.quorate.errors).sum::<u64>();
    // etcd's puts stand in several lines, and count once.
    let own = rounds().filter(|pair| pair.etcd.kind == pair.quorate.kind);
    let theirs = long.etcd.puts.errors + own.map(|pair| pair.etcd.errors).sum::<u64>();
    format!("{table}\n\nfailed requests: Quorate {ours}, etcd {theirs}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ratio(rates: &[(f64, f64)]) -> Option<Ratio> {
        let at = |operations_per_second| Measured { operations_per_second, ..Measured::default() };
        Ratio::of(rates.iter().map(|rate| Pair { quorate: at(rate.0), etcd: at(rate.1) }).collect())
    }

    #[test]
    fn only_figures_of_one_round_are_divided() {
        let odd = ratio(&[(10.0, 10.0), (20.0, 5.0), (90.0, 30.0)]).unwrap();
        assert_eq!(odd.row()[2..], ["20", "10", "3.00 (1.00 to 4.00)"]);
        let even = ratio(&[(10.0, 10.0), (20.0, 10.0)]).unwrap();
        assert_eq!(even.row()[4], "1.50 (1.00 to 2.00)");
        assert!(ratio(&[]).is_none());
    }
}
