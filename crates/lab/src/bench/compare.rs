//! `bench --against-etcd`: both servers on one disk, driven in turns. The speed of a machine
//! drifts, so only figures of the same round are divided by each other.

mod floor;
mod memory;
mod rows;
mod steady;
mod store;
mod table;

use std::path::Path;
use std::time::Duration;

use console::{Code, Failure, Global, Output, Progress};

use self::memory::Memory;
use self::rows::Load;
pub(super) use self::rows::Row;
use self::steady::Steady;
use self::store::Store;
pub(super) use self::store::settle;
use self::table::{Comparison, Long, Pair, Ratio, Turn};
use super::bare::Bare;
use super::closed_loop::{self, Shape};
use super::etcd::cluster::Cluster;
use super::etcd::{self, Access, At, events, leases};
use super::report::{Measured, Quiet, float};
use super::usage::Meter;
use super::{Bench, acks, load, programs, quiet, spawn, spawn_with};
use crate::group::Home;

const LONG_CLIENTS: u32 = 1_024;
/// So long the disk must not have stalled before the search for the longest put.
const CALM: Duration = Duration::from_secs(6);
const QUIET_SESSIONS: u32 = 1_000;
/// So often a turn is begun before changes of leader end the comparison.
const ATTEMPTS: u32 = 3;

#[derive(Clone, Copy)]
enum Side {
    Quorate,
    Etcd,
}

struct Contest<'a> {
    arguments: &'a Bench,
    global: &'a Global,
    output: &'a Output,
    etcd_program: &'a Path,
    running: Vec<Store>,
    /// Whether Quorate is started with a continuous backup, and where that is while it runs.
    backs_up: bool,
    backup: Option<Home>,
}

/// Starts both, prints the table, and ends both.
pub(super) async fn run(
    arguments: &Bench,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let (etcd_program, version) = programs::choose_etcd(&arguments.against_etcd).await?;
    let mut home = Home::take(&arguments.data_dir, false, &[])?;
    let mut contest = Contest {
        arguments,
        global,
        output,
        etcd_program,
        running: Vec::new(),
        backs_up: false,
        backup: None,
    };
    let ended = super::until_interrupted(Box::pin(contest.run(version)), output).await;
    // A member that has exited explains whatever else failed.
    let ended = contest.stop().await.and(ended);
    let names_a_log = |reason: &str| reason.contains(&*home.directory().to_string_lossy());
    if ended.as_ref().err().and_then(Failure::reason).is_some_and(names_a_log) {
        home.keep();
    }
    ended
}

impl Contest<'_> {
    async fn run(&mut self, etcd_version: String) -> Result<(), Failure> {
        let arguments = self.arguments;
        let rows = Row::chosen(&arguments.rows, arguments.short);
        let floor = floor::measure(&arguments.data_dir).await?;
        let mut found = Comparison { etcd_version, floor, ..Comparison::default() };
        let mut loads: Vec<Load> = rows.iter().filter_map(|row| row.load()).collect();
        // These start and kill group after group, which would disturb the turns that follow.
        let acks = loads.iter().position(|it| it.row == Row::Acks).map(|at| (at, loads.remove(at)));
        let mut bare = Bare::start(&arguments.data_dir.join("bare"), arguments.value_bytes).await?;
        // The floor has both writes, also where no row measures them in its rounds.
        for at in [At::Leader, At::Follower] {
            if !loads.iter().any(|load| load.is_lone_put() && load.at == at) {
                let duration = floor::ENOUGH.min(arguments.round_duration);
                let shape = Shape { duration, warm_up: Duration::ZERO, ..arguments.shape(1) };
                found.floor.note_write(at, float(bare.measure(at, shape).await?.p50_us));
            }
        }
        if !loads.is_empty() {
            found.note_ratios(self.rounds(&loads, &mut bare).await?);
        }
        if let Some((at, acks)) = acks {
            found.ratios.splice(at..at, self.rounds(&[acks], &mut bare).await?);
        }
        drop(bare);
        found.ratios_elsewhere = found.ratios.extract_if(.., |it| it.at != At::Leader).collect();
        for row in rows.into_iter().filter(|row| row.load().is_none()) {
            let _shown = Progress::spinner(self.output, &format!("measuring {}", row.name()));
            match row {
                Row::Quiet => found.quiet = Some(self.alone(1, &Self::quiet).await?),
                Row::Longest => {
                    let rounds = self.long_rounds(row, Self::long, |it| it.puts.max_us).await?;
                    found.note_long(rounds);
                }
                Row::Steady => found.note_steady(self.steady().await?),
                Row::Idle => found.idle = found.median(row, self.memory(row, 0).await?),
                _ => {
                    let rounds = self.memory(row, arguments.memory_keys).await?;
                    found.memory = found.median(row, rounds);
                }
            }
        }
        self.output.show(&found, table::text)
    }

    async fn start(&mut self, side: Side) -> Result<(), Failure> {
        let place = |name| self.arguments.data_dir.join(name);
        self.running.push(match side {
            Side::Quorate if self.backs_up => {
                let home = self.backup.insert(Home::take(&place("backup"), false, &[])?);
                let to = std::path::absolute(home.reserve("continuous")?);
                let to = to.and_then(|to| std::fs::create_dir(&to).map(|()| to));
                let to = to.map_err(|error| Failure::failed(format!("no backup: {error}")))?;
                let flags = [("--backup-to", &*to.to_string_lossy())];
                Store::Quorate(spawn_with(&place("quorate"), &flags, self.global).await?.into())
            }
            Side::Quorate => Store::Quorate(spawn(&place("quorate"), self.global).await?.into()),
            Side::Etcd => Store::Etcd(Cluster::new(self.etcd_program, &place("etcd"))?.into()),
        });
        if let Some(Store::Etcd(cluster)) = self.running.last_mut() {
            cluster.start().await?;
        }
        Ok(())
    }

    async fn stop(&mut self) -> Result<(), Failure> {
        let mut ended = Ok(());
        while let Some(store) = self.running.pop() {
            ended = ended.and(store.stop().await);
        }
        self.backup = None;
        ended
    }

    /// Stops the stores. A member that hangs voids what was measured, or explains its failure.
    async fn finish<T>(&mut self, measured: Result<T, Failure>) -> Result<T, Failure> {
        for store in &mut self.running {
            store.confirm().await?;
        }
        self.stop().await.and(measured)
    }

    /// Measures once on a fresh group of each, while the other does not run.
    async fn alone<T>(
        &mut self,
        round: u32,
        measure: &impl AsyncFn(&Self, &Store) -> Result<T, Failure>,
    ) -> Result<Pair<T>, Failure> {
        let mut on = async |side| {
            self.start(side).await?;
            let found = measure(self, &self.running[0]).await;
            self.finish(found).await
        };
        Ok(match round % 2 {
            1 => Pair { quorate: on(Side::Quorate).await?, etcd: on(Side::Etcd).await? },
            _ => Pair { etcd: on(Side::Etcd).await?, quorate: on(Side::Quorate).await? },
        })
    }

    /// Each round with its ratio of `figure`. That is told at once, since a run can take hours.
    async fn long_rounds<T>(
        &mut self,
        row: Row,
        measure: impl AsyncFn(&Self, &Store) -> Result<T, Failure>,
        figure: fn(&T) -> u64,
    ) -> Result<Vec<(f64, Pair<T>)>, Failure> {
        let (count, mut rounds) = (self.arguments.long_rounds, Vec::new());
        for round in 1..=count {
            let pair = self.alone(round, &measure).await?;
            let ratio = float(figure(&pair.quorate)) / float(figure(&pair.etcd).max(1));
            if count > 1 {
                self.output.note(&format!("{}, round {round} of {count}: {ratio:.2}", row.name()));
            }
            rounds.push((ratio, pair));
        }
        Ok(rounds)
    }

    async fn rounds(&mut self, loads: &[Load], bare: &mut Bare) -> Result<Vec<Ratio>, Failure> {
        self.start(Side::Quorate).await?;
        self.start(Side::Etcd).await?;
        let ratios = self.turns(loads, bare).await;
        self.finish(ratios).await
    }

    async fn turns(&self, loads: &[Load], bare: &mut Bare) -> Result<Vec<Ratio>, Failure> {
        let progress = Progress::bar(self.output, "rounds", u64::from(self.arguments.rounds));
        let (ours, theirs) = (&self.running[0], &self.running[1]);
        tokio::join!(ours.rest(), theirs.rest());
        let mut lines: Vec<_> = loads.iter().map(|load| (*load, Vec::new(), Vec::new())).collect();
        let lone = Shape { duration: self.arguments.round_duration, ..self.arguments.shape(1) };
        for number in 1..=self.arguments.rounds {
            // Whoever comes second meets what the first has left to the disk.
            let (one, other) = if number % 2 == 1 { (ours, theirs) } else { (theirs, ours) };
            for (load, line, bare_line) in &mut lines {
                let first = self.turn(*load, one, other).await?;
                // In the middle, it is equally close in time to both turns that are divided by it.
                if load.is_lone_put() {
                    bare_line.push(bare.measure(load.at, lone).await?);
                }
                let second = self.turn(*load, other, one).await?;
                line.push(match number % 2 {
                    1 => Pair { quorate: first, etcd: second },
                    _ => Pair { etcd: first, quorate: second },
                });
            }
            progress.set(u64::from(number));
        }
        Ok(lines.into_iter().filter_map(|(load, line, bare)| Ratio::of(load, line, bare)).collect())
    }

    /// After an election the clients may have asked a member in another role than the row says.
    async fn turn(&self, load: Load, store: &Store, other: &Store) -> Result<Turn, Failure> {
        let changed = format!("{} held an election during {}", store.name(), load.row.name());
        for repeated in 0..ATTEMPTS {
            let (term, waiting) = (store.term().await?, Meter::start(other.pids()));
            let (measured, used) = Box::pin(self.drive(load, store)).await?;
            let other_store_cpu_percent = waiting.percent();
            store.settle().await?;
            if store.term().await? == term {
                let cpu_us = used.map(|it| it.as_secs_f64() * 1e6 / float(measured.operations));
                return Ok(Turn { measured, cpu_us, other_store_cpu_percent, repeated });
            }
            self.output.note(&format!("{changed}; that turn does not count"));
        }
        let reason = format!("{changed}, {ATTEMPTS} times in a row");
        Err(Failure::new(Code::Unavailable, reason))
    }

    /// With the members' processor time, where both stores do the same.
    async fn drive(
        &self,
        load: Load,
        store: &Store,
    ) -> Result<(Measured, Option<Duration>), Failure> {
        let arguments = self.arguments;
        let shape = Shape { duration: arguments.round_duration, ..arguments.shape(load.clients) };
        let (space, addresses) = (arguments.key_space(), store.addresses()?);
        let begin = || Meter::start(store.pids());
        let (measured, meter) = match (load.row, store) {
            (Row::Commits, Store::Quorate(group)) => {
                let (bytes, own) = (arguments.position_bytes, group.endpoints()?);
                return Ok((load::bare_commits(bytes, shape, &own, &group.operator).await?, None));
            }
            (Row::Acks, Store::Quorate(_)) => {
                let directory = arguments.data_dir.join("acks");
                let shape = Shape { batch: acks::BATCH, ..shape };
                return Ok((acks::on_fresh_groups(shape, &directory, self.global).await?, None));
            }
            (Row::Watch, _) => events::metered(space, shape, &addresses, begin).await?,
            _ => {
                let connections = load.at.connect(&addresses, shape.connections).await?;
                let shape = Shape { connections: connections.len(), ..shape };
                let clients = etcd::clients_on(&connections, load.access, space, shape).await?;
                closed_loop::metered(load.access.kind(), shape, clients, begin).await?
            }
        };
        Ok((measured, meter.used()))
    }

    async fn quiet(&self, store: &Store) -> Result<Quiet, Failure> {
        let asked = Some(self.arguments.quiet_sessions).filter(|sessions| *sessions > 0);
        let (sessions, length) = (asked.unwrap_or(QUIET_SESSIONS), self.arguments.quiet_duration);
        match store {
            Store::Etcd(cluster) => leases::quiet(sessions, length, cluster).await,
            Store::Quorate(group) => {
                let addresses = group.endpoints()?;
                let operators = self.arguments.connect(&addresses, &group.operator);
                quiet::run(sessions, length, Some(group), &addresses, &operators).await
            }
        }
    }

    async fn long(&self, store: &Store) -> Result<Long, Failure> {
        let duration = self.arguments.long_duration;
        let shape =
            Shape { duration, warm_up: Duration::ZERO, ..self.arguments.shape(LONG_CLIENTS) };
        store.rest().await;
        if !floor::calm_disk(&self.arguments.data_dir, CALM.min(duration / 5)).await? {
            let name = store.name();
            self.output.note(&format!("the idle disk stalls: {name}'s longest put may show that"));
        }
        let (term, addresses) = (store.term().await?, store.addresses()?);
        let puts = etcd::run(Access::Put, self.arguments.key_space(), shape, &addresses).await?;
        Ok(Long { puts, elections: store.term().await?.saturating_sub(term) })
    }

    async fn steady(&mut self) -> Result<Vec<(f64, Pair<Steady>)>, Failure> {
        let (keys, duration) = (self.arguments.memory_keys, self.arguments.long_duration);
        let measure = async |_: &Self, store: &Store| steady::run(keys, duration, store).await;
        self.backs_up = true;
        let rounds = self.long_rounds(Row::Steady, measure, |it| it.puts.max_us).await;
        self.backs_up = false;
        rounds
    }

    async fn memory(&mut self, row: Row, keys: u32) -> Result<Vec<(f64, Pair<Memory>)>, Failure> {
        let measure = async |_: &Self, store: &Store| memory::with_keys(keys, store).await;
        self.long_rounds(row, measure, |it| it.resident_bytes).await
    }
}
