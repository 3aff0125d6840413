//! `bench --against-plain`: a group with TLS and tokens and one without, driven in turns.

use console::{Failure, Global, Output, Progress, table};
use serde::Serialize;

use super::closed_loop::{Shape, in_turns};
use super::compare::settle;
use super::etcd::{self, Access};
use super::load::{self, Work};
use super::rates::Rates;
use super::report::Measured;
use super::{Bench, Kind, spawn};
use crate::group::Group;

const LOADS: [(Kind, u32); 4] =
    [(Kind::Writes, 1), (Kind::Writes, 64), (Kind::Puts, 64), (Kind::Puts, 1_024)];

/// Medians of one load; ratios are of figures of the same round.
#[derive(Debug, Serialize)]
struct Cost {
    kind: &'static str,
    clients: u32,
    tls_per_second: f64,
    plain_per_second: f64,
    ratio: f64,
    ratio_min: f64,
    ratio_max: f64,
    errors: u64,
}

pub(super) async fn run(bench: &Bench, global: &Global, output: &Output) -> Result<(), Failure> {
    let mut plain = spawn(&bench.data_dir, global).await?;
    let with_tls = Global { spawns_with_tls: true, ..global.clone() };
    let secured = spawn(&bench.data_dir.join("secured"), &with_tls).await;
    // Its logs are inside the other group's directory.
    let mut secured = secured.inspect_err(|_| plain.keep_directory())?;
    let costs = compare(bench, [&secured, &plain], output).await;
    secured.check().inspect_err(|_| plain.keep_directory())?;
    let costs = plain.confirm(costs).await?;
    let costs = secured.confirm(Ok(costs)).await.inspect_err(|_| plain.keep_directory())?;
    output.show(&costs, |costs| {
        let mut table = table(["what", "clients", "TLS and token", "plain", "ratio", "errors"]);
        table.add_rows(costs.iter().map(Cost::row)).to_string()
    })
}

async fn compare(
    bench: &Bench,
    groups: [&Group; 2],
    output: &Output,
) -> Result<Vec<Cost>, Failure> {
    let progress = Progress::bar(output, "rounds", u64::from(bench.rounds));
    let mut lines = LOADS.map(|_| Vec::new());
    for round in 1..=bench.rounds {
        for (line, load) in lines.iter_mut().zip(LOADS) {
            line.push(measure(bench, groups, load).await?);
        }
        progress.set(u64::from(round));
    }
    drop(progress);
    Ok(lines.iter().filter_map(|rounds| Cost::of(rounds)).collect())
}

async fn measure(
    bench: &Bench,
    [secured, plain]: [&Group; 2],
    (kind, clients): (Kind, u32),
) -> Result<[Measured; 2], Failure> {
    let shape = Shape { duration: bench.round_duration, ..bench.shape(clients) };
    let measured = if kind == Kind::Puts {
        let prepare = async |group: &Group| {
            etcd::prepare(Access::Put, bench.key_space(), shape, &group.service_endpoints()?).await
        };
        in_turns("puts", shape, [prepare(secured).await?, prepare(plain).await?]).await?
    } else {
        let work = Work::Commit { position_bytes: bench.position_bytes };
        let prepare = async |group: &Group| {
            let endpoints = group.endpoints()?;
            let operators = bench.connect(&endpoints, &group.operator);
            load::prepare(work, shape, &endpoints, &operators).await
        };
        let (first, second) = (prepare(secured).await?, prepare(plain).await?);
        let measured = in_turns("writes", shape, [first.1, second.1]).await?;
        tokio::join!(first.0.stop(), second.0.stop());
        measured
    };
    tokio::try_join!(settle(secured), settle(plain))?;
    Ok(measured)
}

impl Cost {
    fn of(rounds: &[[Measured; 2]]) -> Option<Self> {
        let Rates { first, second, ratio, ratio_min, ratio_max } =
            Rates::of(rounds.iter().map(<[_; 2]>::each_ref))?;
        let [Measured { kind, clients, .. }, _] = *rounds.first()?;
        Some(Self {
            kind,
            clients,
            tls_per_second: first,
            plain_per_second: second,
            ratio,
            ratio_min,
            ratio_max,
            errors: rounds.iter().map(|[tls, plain]| tls.errors + plain.errors).sum(),
        })
    }

    fn row(&self) -> [String; 6] {
        [
            format!("{}/s", self.kind),
            self.clients.to_string(),
            format!("{:.0}", self.tls_per_second),
            format!("{:.0}", self.plain_per_second),
            format!("{:.2} ({:.2} to {:.2})", self.ratio, self.ratio_min, self.ratio_max),
            self.errors.to_string(),
        ]
    }
}
