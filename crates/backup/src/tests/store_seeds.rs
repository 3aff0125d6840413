//! Two unrelated groups back up through the real S3 client to a store with drawn quirks and faults.
//! A restore gives the moment that was named or refuses, and if it fails, the status has warned.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::bucket::{Bucket, Mood};
use super::group::{Cluster, HOUR_MS, Log, POLICY, pass};
use super::s3::{Paging, Quirks};
use crate::fuzz::Hashed;
use crate::{Error, Policy, Replay, Restored, Status, Until};

const THEIRS: &str = "g0-b";
const STEPS: u64 = 6;
const FAULTS: [&str; 17] = [
    "away",
    "hanging",
    "slow",
    "full",
    "losing answers",
    "no deletes",
    "cut listing",
    "web page",
    "slow pages",
    "archive",
    "withheld",
    "dropped uploads",
    "unanswered",
    "tiny bodies",
    "unmounted",
    "missing",
    "truncated",
];
/// Beyond it, `health` warns without an error.
const LAG_MS_MAX: u64 = 5_000;

struct Run<'a> {
    bucket: Arc<Bucket>,
    ours: Cluster,
    theirs: Cluster,
    /// What the store is like without a fault.
    quirks: Quirks,
    seen: &'a mut BTreeMap<&'static str, u64>,
}

#[test]
fn in_a_shared_store_that_misbehaves_a_restore_is_exact_or_refuses_and_health_has_warned() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (only, mut seen) = (number("STORE_SEED"), BTreeMap::new());
    for seed in only.map_or(0..number("STORE_SEEDS").unwrap_or(6), |seed| seed..seed + 1) {
        println!("STORE_SEED={seed}");
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().start_paused(true).build().unwrap().block_on(run(seed, &mut seen));
    }
    println!("{seen:?}");
    for case in ["exact", "refused", "warned", "named both"].into_iter().chain(FAULTS) {
        assert!(only.is_some() || seen.contains_key(case), "no seed had the case `{case}`");
    }
}

async fn run(seed: u64, seen: &mut BTreeMap<&'static str, u64>) {
    let bucket = Bucket::behind_s3(seed, Quirks::default());
    let pagings = [Paging::Tokens, Paging::NoTokens, Paging::FirstVersion, Paging::Silent];
    let quirks = Quirks {
        paging: bucket.pick(&pagings),
        page_keys: bucket.pick(&[Some(10), Some(25)]),
        region: bucket.pick(&[None, Some("eu-1")]),
        virtual_host: bucket.pick(&[None, Some("SecondLevelDomainForbidden")]),
        needs_checksum: bucket.pick(&[false, true]),
        no_batch_delete: bucket.pick(&[None, Some(400), Some(501)]),
        body_bytes_max: bucket.pick(&[None, Some(600)]),
        ..Quirks::default()
    };
    *bucket.quirks.lock() = quirks.clone();
    let policy = Policy { keep_ms: bucket.pick(&[240_000, 72 * HOUR_MS]), ..POLICY };
    let (ours, theirs) = (Cluster::new("a", &bucket, policy), Cluster::new("b", &bucket, POLICY));
    theirs.log.lock().clock_ahead_ms = bucket.pick(&[0, 9_000 * HOUR_MS]);
    tokio::join!(ours.write(3, 1_000), theirs.write(4, 1_000));
    let mut run = Run { bucket, ours, theirs, quirks, seen };
    for step in 0..STEPS {
        // Every second one in turn, so that a few seeds have them all.
        let turn = usize::try_from((seed * STEPS + step) / 2).unwrap() % FAULTS.len();
        let fault = if step % 2 == 0 { FAULTS[turn] } else { run.bucket.pick(&FAULTS) };
        run.step(fault).await;
    }
    run.mend();
    run.theirs.write(1, 0).await;
    run.ours.write(1, 240_000).await;
    for (cluster, stranger) in [(&run.ours, THEIRS), (&run.theirs, "g0-a")] {
        let Status { timeline, lag_ms, error, strangers, forks, .. } = cluster.status();
        assert_eq!((lag_ms, error, strangers, forks), (0, None, vec![stranger.into()], vec![]));
        let restored = run.bucket.restore_remotely(Some(&timeline), Until::End).await;
        assert_eq!(restored.unwrap().state, cluster.state());
    }
}

impl Run<'_> {
    fn saw(&mut self, case: &'static str) {
        *self.seen.entry(case).or_default() += 1;
    }

    /// What was archived stays so.
    fn mend(&self) {
        *self.bucket.mood.lock() = Mood::Well;
        let mut quirks = self.bucket.quirks.lock();
        *quirks = Quirks { archived: std::mem::take(&mut quirks.archived), ..self.quirks.clone() };
    }

    fn cause(&self, fault: &str) {
        let (all, ours) = (self.bucket.keys("continuous"), self.bucket.keys("g0-a"));
        let victim = ours.first().map(|_| self.bucket.pick(&ours)).unwrap_or_default();
        let (mut mood, mut quirks) = (self.bucket.mood.lock(), self.bucket.quirks.lock());
        let mut objects = self.bucket.objects.0.lock();
        match fault {
            "away" => *mood = Mood::Away,
            "hanging" => *mood = Mood::Hanging,
            "slow" => *mood = Mood::Slow,
            "full" => *mood = Mood::Full,
            "losing answers" => *mood = Mood::LosingAnswers,
            "no deletes" => *mood = Mood::DenyingDeletes,
            "cut listing" => quirks.paging = Paging::Stuck,
            "web page" => quirks.paging = Paging::WebPage,
            "slow pages" => quirks.page_ms = 1_000,
            "archive" => quirks.archived.extend(all),
            "withheld" => quirks.withheld = Some(self.bucket.pick(&["", ".snap", ".json"]).into()),
            "dropped uploads" => quirks.drops_uploads = true,
            "unanswered" => quirks.unanswered = 3,
            "tiny bodies" => quirks.body_bytes_max = Some(self.bucket.pick(&[10, 200])),
            "unmounted" => objects.clear(),
            "missing" => drop(objects.remove(&victim)),
            _ => drop(objects.entry(victim).and_modify(|it| it.0.truncate(it.0.len() / 2))),
        }
    }

    async fn step(&mut self, fault: &'static str) {
        if self.bucket.below(4) > 0 {
            self.mend();
            pass(self.bucket.below(60_000)).await;
        }
        self.cause(fault);
        self.saw(fault);
        if self.bucket.below(5) == 0 {
            self.ours.leaders.clear();
            self.ours.elect();
        }
        // An idle group has only its checks to go by.
        let (count, mut has_warned) = (self.bucket.pick(&[0, 0, 3, 10]), false);
        self.theirs.write(1, 0).await;
        for second in 0..60 {
            self.ours.write(if second < count { 1 + self.bucket.below(4) } else { 0 }, 0).await;
            pass(1_000).await;
            has_warned |= warns(&self.ours.status());
        }
        let (status, mood) = (self.ours.status(), *self.bucket.mood.lock());
        let restored = self.restore(Until::End).await;
        if restored.is_none_or(|it| it.entries_lost > 0 || it.state != self.ours.state()) {
            match mood {
                // Chance decides which requests fail, and the uploader's may all have worked.
                Mood::LosingAnswers => {}
                Mood::Slow => assert!(has_warned, "{fault}: {status:?}"),
                _ => assert!(warns(&status), "{fault}: {status:?}"),
            }
            self.saw("warned");
        }
        let log = self.ours.log.lock().clone();
        let &(_, then, then_ms) = log.at(self.bucket.below(log.last() + 1));
        let by_revision = Until::Revision { revision: then.revision(), generation: 0 };
        self.restore(self.bucket.pick(&[by_revision, Until::Time(then_ms)])).await;
        self.restore_unnamed().await;
    }

    /// None: it was refused.
    async fn restore(&mut self, until: Until) -> Option<Restored<Hashed>> {
        let all = self.bucket.catalog().await.timelines;
        let stored = all.iter().find(|it| it.name == "g0-a").and_then(|it| it.end());
        let Ok(restored) = self.bucket.restore_remotely(Some("g0-a"), until).await else {
            self.saw("refused");
            return None;
        };
        let log = self.ours.log.lock().clone();
        assert_eq!((restored.state, restored.is_disputed), (log.at(restored.at.index).1, false));
        let least = revision_at(&log, stored.map_or(0, |it| it.index), until);
        let (got, most) = (restored.state.revision(), revision_at(&log, log.last(), until));
        assert!(got <= most && (got >= least || restored.entries_lost > 0), "{until:?}: {got}");
        self.saw(if restored.entries_lost > 0 { "refused" } else { "exact" });
        Some(restored)
    }

    async fn restore_unnamed(&mut self) {
        let has_both = self.bucket.catalog().await.timelines.len() == 2;
        match self.bucket.restore_remotely(None, Until::End).await {
            Err(Error::Ambiguous(both)) => {
                assert!(both.contains("g0-a") && both.contains(THEIRS), "{both}");
                self.saw("named both");
            }
            other => assert!(!has_both || matches!(other, Err(Error::Store(_))), "{other:?}"),
        }
    }
}

fn warns(status: &Status) -> bool {
    status.error.is_some() || status.lag_ms > LAG_MS_MAX
}

/// Of the moment, in the history up to an index.
fn revision_at(log: &Log, last: u64, until: Until) -> u64 {
    let fits = |&&(_, state, time_ms): &&(_, Hashed, u64)| match until {
        Until::End => true,
        Until::Time(at_ms) => time_ms <= at_ms,
        Until::Revision { revision, .. } => state.revision() <= revision,
    };
    (0..=last).map(|index| log.at(index)).filter(fits).map(|it| it.1.revision()).max().unwrap_or(0)
}
