//! Runs suites, some side by side, and keeps a log of each and a record of those that passed.
//! A record is written as soon as its suite ends, so that an interrupted run can be resumed.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, anyhow};

use super::suite::{Load, Suite};
use crate::omission::{LEFT_OUT, LeftOut};

/// What a suite is taken to need until it has run once.
const USUAL_TIME: Duration = Duration::from_mins(3);

pub(super) struct Job<'a> {
    pub(super) suite: &'a Suite,
    pub(super) command: Command,
}

pub(super) enum Outcome {
    Passed,
    Failed,
    LeftOut(LeftOut),
}

type Outcomes<'a> = anyhow::Result<Vec<(&'a Suite, Outcome)>>;

/// Whatever its outcome was.
pub(super) struct LastRun {
    ended: SystemTime,
    pub(super) took: Duration,
}

pub(super) struct Records {
    pub(super) folder: PathBuf,
    /// The commit or program under test.
    pub(super) build: String,
}

impl Records {
    pub(super) fn log(&self, suite: &Suite) -> PathBuf {
        self.folder.join(format!("{}.log", suite.name))
    }

    /// On what and how fast it passed, unless its command has changed since.
    pub(super) fn passed(&self, suite: &Suite) -> Option<String> {
        let record = fs::read_to_string(self.record(suite)).ok()?;
        record.strip_prefix(&format!("{}\n", suite.line)).map(str::to_owned)
    }

    pub(super) fn last_run(&self, suite: &Suite) -> Option<LastRun> {
        let file = self.timing(suite);
        let took = Duration::from_secs(fs::read_to_string(&file).ok()?.parse().ok()?);
        Some(LastRun { ended: file.metadata().ok()?.modified().ok()?, took })
    }

    pub(super) fn note_run(&self, suite: &Suite, took: Duration) -> anyhow::Result<()> {
        Ok(fs::write(self.timing(suite), took.as_secs().to_string())?)
    }

    /// As many as fit into this time one after the other, and at least one. Those that have never
    /// run come first.
    pub(super) fn longest_waiting(&self, mut all: Vec<Suite>, time: Duration) -> Vec<Suite> {
        all.sort_by_cached_key(|suite| self.last_run(suite).map(|it| it.ended));
        let mut planned = Duration::ZERO;
        let fitting = all.iter().take_while(|suite| {
            planned += self.last_run(suite).map_or(USUAL_TIME, |it| it.took);
            planned <= time
        });
        all.truncate(fitting.count().max(1));
        all
    }

    /// The suites to run. All their records go first: a run that is interrupted and resumed must
    /// not count the passes of the run before it.
    pub(super) fn begin<'a>(
        &self,
        chosen: &'a [Suite],
        resume: bool,
    ) -> anyhow::Result<Vec<&'a Suite>> {
        let mut due = Vec::new();
        for suite in chosen {
            if let Some(passed) = self.passed(suite).filter(|_| resume) {
                println!("--- {}: {passed}", suite.name);
                continue;
            }
            let record = self.record(suite);
            fs::create_dir_all(record.parent().context("a suite has no area")?)?;
            fs::write(record, "")?;
            due.push(suite);
        }
        Ok(due)
    }

    pub(super) fn run<'a>(&self, jobs: Vec<Job<'a>>, at_once: usize) -> Outcomes<'a> {
        let (light, heavy) = jobs.into_iter().partition(|job| job.suite.load == Load::Light);
        let mut outcomes = self.side_by_side(light, at_once)?;
        outcomes.extend(self.side_by_side(heavy, 1)?);
        Ok(outcomes)
    }

    fn side_by_side<'a>(&self, jobs: Vec<Job<'a>>, at_once: usize) -> Outcomes<'a> {
        let queue = Mutex::new(jobs.into_iter());
        let lane = || -> Outcomes<'a> {
            let jobs = std::iter::from_fn(|| queue.lock().ok()?.next());
            jobs.map(|job| Ok((job.suite, self.run_one(job)?))).collect()
        };
        thread::scope(|scope| {
            let lanes: Vec<_> = (0..at_once).map(|_| scope.spawn(lane)).collect();
            let mut outcomes = Vec::new();
            for lane in lanes {
                outcomes.extend(lane.join().map_err(|_| anyhow!("xtask panicked"))??);
            }
            Ok(outcomes)
        })
    }

    fn run_one(&self, Job { suite, mut command }: Job<'_>) -> anyhow::Result<Outcome> {
        let words = Vec::from_iter(command.get_args().map(|it| it.to_string_lossy()));
        println!("=== {}: {}", suite.name, words.join(" "));
        let (log, begin) = (File::create(self.log(suite))?, Instant::now());
        command.stdout(log.try_clone()?).stderr(log);
        let status = command.status().with_context(|| format!("cannot start {}", suite.name))?;
        self.note_run(suite, begin.elapsed())?;
        let seconds = begin.elapsed().as_secs();
        let (verdict, outcome) = if status.success() {
            let verdict = format!("passed on {} in {seconds} s", self.build);
            fs::write(self.record(suite), format!("{}\n{verdict}", suite.line))?;
            (verdict, Outcome::Passed)
        } else if status.code() == Some(LEFT_OUT.into()) {
            let reason = LeftOut::from_output(&fs::read(self.log(suite))?);
            (reason.to_string(), Outcome::LeftOut(reason))
        } else {
            (format!("FAILED after {seconds} s ({status})"), Outcome::Failed)
        };
        println!("--- {}: {verdict}", suite.name);
        Ok(outcome)
    }

    fn timing(&self, suite: &Suite) -> PathBuf {
        self.folder.join(format!("{}.seconds", suite.name))
    }

    fn record(&self, suite: &Suite) -> PathBuf {
        self.folder.join(format!("{}.passed", suite.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_passed_in_the_last_run_is_skipped_on_resuming() {
        let folder = tempfile::tempdir().unwrap();
        let records = Records { folder: folder.path().into(), build: "abc".into() };
        let mut suites = [
            Suite::new("a/fails", Load::Light, "exit 1"),
            Suite::new("a/omitted", Load::Light, "echo 'LEFT OUT: no tool'; exit 77"),
            Suite::new("a/passes", Load::Light, "true"),
            Suite::new("b/killed", Load::Heavy, "kill -9 $$"),
            Suite::new("b/passes", Load::Heavy, "true"),
        ];
        let jobs = records.begin(&suites, false).unwrap().into_iter().map(|suite| {
            let mut command = Command::new("sh");
            command.args(["-c", &suite.line]);
            Job { suite, command }
        });
        let mut outcomes = records.run(jobs.collect(), 2).unwrap();
        outcomes.sort_by_key(|(suite, _)| &suite.name);
        let words = outcomes.iter().map(|(_, outcome)| match outcome {
            Outcome::Passed => "passed",
            Outcome::Failed => "failed",
            Outcome::LeftOut(reason) => &reason.0,
        });
        assert_eq!(Vec::from_iter(words), ["failed", "no tool", "passed", "failed", "passed"]);

        let due = |suites: &[Suite], resume| -> Vec<String> {
            records.begin(suites, resume).unwrap().iter().map(|it| it.name.clone()).collect()
        };
        assert_eq!(due(&suites, true), ["a/fails", "a/omitted", "b/killed"]);
        suites[2].line.push_str(" --longer");
        assert_eq!(due(&suites, true), ["a/fails", "a/omitted", "a/passes", "b/killed"]);
        assert_eq!([due(&suites, false).len(), due(&suites, true).len()], [5, 5]);
    }

    #[test]
    fn a_soak_takes_what_has_waited_longest_and_fits() {
        let folder = tempfile::tempdir().unwrap();
        let records = Records { folder: folder.path().into(), build: "abc".into() };
        let all =
            || Vec::from(["recent", "old", "never"].map(|it| Suite::new(it, Load::Light, "")));
        for (suite, ended_s) in all().iter().zip([2_000, 1_000]) {
            records.note_run(suite, Duration::from_mins(10)).unwrap();
            let ended = SystemTime::UNIX_EPOCH + Duration::from_secs(ended_s);
            File::open(records.timing(suite)).unwrap().set_modified(ended).unwrap();
        }
        let chosen = |minutes| {
            let chosen = records.longest_waiting(all(), Duration::from_mins(minutes));
            Vec::from_iter(chosen.into_iter().map(|it| it.name)).join(" ")
        };
        assert_eq!(
            [1, 12, 13, 23].map(chosen),
            ["never", "never", "never old", "never old recent"]
        );
    }
}
