//! Drawn faults of the bucket, its objects, the leader and the clocks. After each, a restore is
//! held against the group's history and against what the uploader reports.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::bucket::{Bucket, Mood};
use super::group::{Cluster, HOUR_MS, POLICY, pass};
use crate::fuzz::Hashed;
use crate::{Error, Policy, Reader, Replay, Until};

const OURS: &str = "g0-a";
const STEPS: u32 = 30;
const MOODS: [Mood; 7] = [
    Mood::Slow,
    Mood::Away,
    Mood::Hanging,
    Mood::Full,
    Mood::Denying,
    Mood::DenyingDeletes,
    Mood::LosingAnswers,
];
const TAMPERING: [&str; 7] =
    ["duplicated", "foreign", "missing", "cut", "compressed", "flipped", "emptied"];

type Seen = BTreeMap<String, u64>;

struct Run<'a> {
    bucket: Arc<Bucket>,
    cluster: Cluster,
    /// Whether this seed destroys objects; otherwise nothing that was restorable may get lost.
    destroys: bool,
    /// The highest index that could be restored so far.
    reached: u64,
    seen: &'a mut Seen,
}

#[test]
fn whatever_goes_wrong_a_restore_is_an_exact_prefix_and_the_backup_catches_up() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (only, mut seen) = (number("BACKUP_SEED"), Seen::new());
    for seed in only.map_or(0..number("BACKUP_SEEDS").unwrap_or(20), |seed| seed..seed + 1) {
        println!("BACKUP_SEED={seed}");
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().start_paused(true).build().unwrap().block_on(run(seed, &mut seen));
    }
    println!("{seen:?}");
    let outcomes = ["exact", "ended early", "gap", "pruned", "warned", "two leaders", "an hour"];
    let moods = MOODS.map(|mood| format!("{mood:?}"));
    for case in outcomes.into_iter().chain(TAMPERING).chain(moods.iter().map(String::as_str)) {
        assert!(only.is_some() || seen.contains_key(case), "no seed had the case `{case}`");
    }
}

async fn run(seed: u64, seen: &mut Seen) {
    let bucket = Bucket::new(seed);
    Cluster::new("b", &bucket, POLICY).write(5, 1_000).await;
    let neighbour = bucket.keys("g0-b");
    let (keep_ms, keep_bytes) =
        (bucket.pick(&[120_000, 72 * HOUR_MS]), bucket.pick(&[4_000, 1 << 30]));
    let cluster = Cluster::new("a", &bucket, Policy { keep_ms, keep_bytes, ..POLICY });
    let mut run = Run { bucket, cluster, destroys: seed % 2 == 1, reached: 0, seen };
    for _ in 0..STEPS {
        run.fault().await;
        run.cluster.write(1 + run.bucket.below(20), run.bucket.below(1_500)).await;
        run.judge().await;
    }
    *run.bucket.mood.lock() = Mood::Well;
    run.cluster.write(60, 5_000).await;
    pass(120_000).await;
    let status = run.cluster.status();
    assert_eq!((status.lag_ms, status.error), (0, None));
    assert_eq!(
        run.bucket.restore(Some(OURS), Until::End).await.unwrap().state,
        run.cluster.state()
    );
    assert_eq!(run.bucket.keys("g0-b"), neighbour);
    let timelines = run.bucket.catalog().await.timelines;
    assert_eq!(timelines.len(), 2, "no leader takes its successor for a stranger");
    let verified = Reader::new(&run.bucket.remote(), &timelines[0]).verify::<Hashed>().await;
    assert!(run.destroys || verified.unwrap().damage.is_empty());
    if timelines[0].spans().len() > 1 {
        assert!(run.destroys || run.cluster.log.lock().first > 0, "a gap without a cause");
        run.saw("gap");
    }
}

impl Run<'_> {
    fn saw(&mut self, case: &str) {
        *self.seen.entry(case.into()).or_default() += 1;
    }

    async fn fault(&mut self) {
        match self.bucket.below(40) {
            0..8 => {
                let mood = self.bucket.pick(&MOODS);
                *self.bucket.mood.lock() = mood;
                self.saw(&format!("{mood:?}"));
            }
            8..12 => {
                self.cluster.leaders.clear();
                self.cluster.elect();
            }
            12..15 => {
                self.cluster.elect();
                self.saw("two leaders");
            }
            15..17 => {
                self.cluster.write(self.bucket.below(5), 0).await;
                self.cluster.purge();
            }
            17 => self.cluster.log.lock().clock_ahead_ms += self.bucket.below(1_000 * HOUR_MS),
            18 => *self.bucket.clock_ahead_ms.lock() = self.bucket.below(1_000 * HOUR_MS),
            19 => {
                *self.bucket.mood.lock() = Mood::Away;
                self.cluster.write(60, 60_000).await;
                let status = self.cluster.status();
                assert!(status.error.is_some() && status.lag_ms > HOUR_MS * 9 / 10, "{status:?}");
                self.saw("an hour");
            }
            20..28 => self.tamper(),
            _ => *self.bucket.mood.lock() = Mood::Well,
        }
    }

    fn tamper(&mut self) {
        let keys = self.bucket.keys(OURS);
        if keys.is_empty() {
            return;
        }
        let (key, foreign) =
            (self.bucket.pick(&keys), self.bucket.pick(&self.bucket.keys("g0-b/0")));
        let kind = self.bucket.pick(&TAMPERING[..if self.destroys { TAMPERING.len() } else { 2 }]);
        self.saw(kind);
        let mut objects = self.bucket.objects.0.lock();
        let (content, at_ms) = objects[&key].clone();
        let (name, content) = match kind {
            "duplicated" => (format!("{key} (1)"), content),
            "foreign" => (foreign.replace("g0-b", OURS), objects[&foreign].0.clone()),
            "cut" => (key, content.slice(..content.len() / 2)),
            "flipped" => (key, content.iter().map(|byte| byte ^ 1).collect()),
            "compressed" => (format!("{key}.gz"), objects.remove(&key).unwrap().0),
            "missing" => return drop(objects.remove(&key)),
            _ => return objects.retain(|key, _| !key.contains(OURS)),
        };
        objects.insert(name, (content, at_ms));
    }

    async fn judge(&mut self) {
        let (status, log) = (self.cluster.status(), self.cluster.log.lock().clone());
        let &(_, then, then_ms) = log.at(self.bucket.below(log.last() + 1));
        let by_revision = Until::Revision { revision: then.revision(), generation: 0 };
        let time_ms = then_ms + self.bucket.below(500);
        let mut reach = 0;
        for until in [Until::End, Until::Time(time_ms), by_revision] {
            let restored = match self.bucket.restore(Some(OURS), until).await {
                Ok(restored) => restored,
                Err(Error::OutOfReach(_)) if then.revision() > 100 && !self.destroys => {
                    self.saw("pruned");
                    continue;
                }
                Err(_) => continue,
            };
            assert_eq!(
                (restored.state, restored.is_disputed),
                (log.at(restored.at.index).1, false)
            );
            let end = self.bucket.catalog().await.timelines[0].end().unwrap().index;
            let stored = (0..=end).map(|index| log.at(index));
            let wanted = match until {
                Until::End => stored.map(|it| it.1.revision()).max(),
                Until::Time(_) => {
                    stored.filter(|it| it.2 <= time_ms).map(|it| it.1.revision()).max()
                }
                Until::Revision { revision, .. } => Some(revision.min(log.at(end).1.revision())),
            };
            let got = Some(restored.state.revision());
            assert!(got == wanted || (got < wanted && restored.entries_lost > 0), "{until:?}");
            self.saw(if got == wanted { "exact" } else { "ended early" });
            reach = reach.max(restored.at.index);
        }
        if status.error.is_some() {
            self.saw("warned");
        }
        if !self.destroys {
            assert!(reach >= self.reached.max(status.through.index), "{reach}, {status:?}");
            assert!(status.lag_ms > 0 || reach == log.last(), "{reach}, {status:?}");
        }
        self.reached = reach;
    }
}
