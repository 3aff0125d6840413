//! Damages the files of members that were killed or stopped, one or two of three. Each refuses with
//! the name of the file, or the group holds all that was acknowledged.
//! `SEED` draws other damage.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use client::proto as v1;
use server::config::Config;
use tests::harness::Group;

/// Groups beside each other: most of a trial is waiting for an election.
const LANES: u64 = 8;
const MEMBERS: usize = 3;
/// Panics of ours. Those of sled are caught, and its damage is reported as such.
static PANICS: AtomicU64 = AtomicU64::new(0);

/// Small and seeded: the same damage again for the same seed.
struct Noise(u64);

impl Noise {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        usize::try_from((mixed ^ (mixed >> 31)) % u64::try_from(end.max(1)).unwrap()).unwrap()
    }
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// All files below a directory, as paths from there.
fn files(dir: &Path, below: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir.join(below)).unwrap().flatten() {
        let path = below.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            files(dir, &path, found);
        } else {
            found.push(path);
        }
    }
    found.sort();
}

/// What a group left on its disks, and what it had acknowledged.
struct Left {
    configs: Vec<Config>,
    homes: Vec<tempfile::TempDir>,
    channels: Vec<String>,
}

impl Left {
    fn home(&self, name: &str) -> &Path {
        let at = ["early", "killed", "stopped"].iter().position(|known| *known == name);
        self.homes[at.unwrap()].path()
    }
}

async fn channels(group: &Group) -> Vec<String> {
    let mut names: Vec<String> =
        group.channels().await.into_iter().map(|channel| format!("{channel:?}")).collect();
    names.sort();
    names
}

async fn group(lane: u64) -> Left {
    let mut group = Group::start(3).await;
    let homes: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let save = |group: &Group, at: usize| {
        for member in 0..MEMBERS {
            copy(group.data_dir(member), &homes[at].path().join(member.to_string()));
        }
    };
    for part in 0..3 {
        for number in 0..40 {
            let name = format!("{lane}-{part}-{number}-{}", "x".repeat(200));
            group.watch(&[&name]).await;
        }
        group.check().await;
        match part {
            0 => {
                for member in 0..MEMBERS {
                    let operator = group.pinned(member);
                    operator.take_snapshot(v1::TakeSnapshotRequest {}).await.unwrap();
                }
                save(&group, 0);
            }
            1 => {
                // A restart and a second snapshot, so that every kind of file is there, and votes
                // differ from the early ones.
                for member in 0..MEMBERS {
                    group.pinned(member).take_snapshot(v1::TakeSnapshotRequest {}).await.unwrap();
                    group.stop(member).await;
                    group.restart(member).await;
                    group.check().await;
                }
            }
            _ => save(&group, 1),
        }
    }
    let channels = channels(&group).await;
    for member in 0..MEMBERS {
        group.stop(member).await;
    }
    save(&group, 2);
    let configs = (0..MEMBERS).map(|member| group.config(member).clone()).collect();
    Left { configs, homes, channels }
}

const KINDS: [&str; 6] = ["bit", "zeros", "cut", "missing", "empty", "older"];

/// Damages a file; false when there is nothing to damage.
fn damage(kind: &str, file: &Path, early: &Path, noise: &mut Noise) -> bool {
    let Ok(whole) = fs::read(file) else { return false };
    let mut bytes = whole.clone();
    // Behind its frames a journal has zeros, where damage is easy to notice.
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    match kind {
        "missing" => return fs::remove_file(file).is_ok(),
        "older" if early.exists() => bytes = fs::read(early).unwrap(),
        "empty" => bytes.clear(),
        _ if used == 0 => return false,
        "bit" => bytes[noise.below(used)] ^= 1 << noise.below(8),
        "cut" => bytes.truncate(noise.below(used)),
        "zeros" => {
            let from = noise.below(used) / 4096 * 4096;
            let to = (from + 4096).min(bytes.len());
            bytes[from..to].fill(0);
        }
        _ => return false,
    }
    fs::write(file, &bytes).unwrap();
    bytes != whole
}

/// Lays out the directories anew and damages them: which members, which file, and how in words.
/// None when what was drawn would change nothing.
fn draw(left: &Left, noise: &mut Noise) -> Option<(Vec<usize>, PathBuf, String)> {
    let image = if noise.below(2) == 0 { "killed" } else { "stopped" };
    for member in 0..MEMBERS {
        let dir = &left.configs[member].data_dir;
        let _ = fs::remove_dir_all(dir);
        copy(&left.home(image).join(member.to_string()), dir);
    }
    let mut all = Vec::new();
    files(&left.configs[0].data_dir, Path::new(""), &mut all);
    let file = all[noise.below(all.len())].clone();
    let kind = KINDS[noise.below(KINDS.len())];
    let first = noise.below(MEMBERS);
    let hurt: Vec<usize> =
        if noise.below(3) == 0 { vec![first, (first + 1) % MEMBERS] } else { vec![first] };
    for member in &hurt {
        let early = left.home("early").join(member.to_string()).join(&file);
        if !damage(kind, &left.configs[*member].data_dir.join(&file), &early, noise) {
            return None;
        }
    }
    let what = format!("{image}, {kind} in {} of {hurt:?}", file.display());
    Some((hurt, file, what))
}

/// One trial: what came of it for which kind of file, or what is wrong.
async fn trial(left: &Left, noise: &mut Noise) -> Result<(String, String), String> {
    let (hurt, file, what) = std::iter::repeat_with(|| draw(left, noise)).flatten().next().unwrap();
    let name = file.to_string_lossy().replace(|letter: char| letter.is_ascii_digit(), "");
    let mut group = Group::resting(left.configs.clone());
    let mut refused = 0;
    for member in &hurt {
        if let Err(error) = group.try_restart(*member).await {
            refused += 1;
            let text = error.to_string();
            let dir = left.configs[*member].data_dir.join(file.iter().next().unwrap());
            let dir = dir.display().to_string();
            if !text.contains(&dir) || !text.contains("docs/repair.md") {
                group.end().await;
                return Err(format!("{what}: refused without file or remedy: {text}"));
            }
        }
    }
    if MEMBERS - refused < 2 {
        group.end().await;
        return Ok(("refused".into(), name));
    }
    for member in (0..MEMBERS).filter(|member| !hurt.contains(member)) {
        group.try_restart(member).await.map_err(|error| format!("{what}: {error}"))?;
    }
    group.leader().await;
    let found = channels(&group).await;
    let judged = if found == left.channels {
        group.check().await;
        Ok((if refused > 0 { "refused" } else { "complete" }.into(), name))
    } else {
        Err(format!("{what}: {} channels of {}", found.len(), left.channels.len()))
    };
    group.end().await;
    judged
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_named_or_loses_nothing() {
    std::panic::set_hook(Box::new(|panic| {
        if panic.location().is_none_or(|place| !place.file().contains("sled-")) {
            PANICS.fetch_add(1, Ordering::Relaxed);
            eprintln!("{panic}");
        }
    }));
    let trials = u64::try_from(tests::sized(60, 1_000)).unwrap();
    let seed = std::env::var("SEED").map_or(1, |text| text.parse::<u64>().unwrap());
    let lanes = (0..LANES).map(|lane| {
        tokio::spawn(async move {
            let left = std::sync::Arc::new(group(lane).await);
            let mut outcomes = BTreeMap::new();
            let mut wrong = Vec::new();
            for number in (lane..trials).step_by(usize::try_from(LANES).unwrap()) {
                let left = std::sync::Arc::clone(&left);
                let mut noise = Noise(seed.wrapping_mul(1 << 32) + number);
                let run = tokio::spawn(async move { trial(&left, &mut noise).await });
                match run.await {
                    Ok(Ok(outcome)) => *outcomes.entry(outcome).or_insert(0_u64) += 1,
                    Ok(Err(text)) => wrong.push(format!("trial {number}: {text}")),
                    Err(error) => wrong.push(format!("trial {number}: {error}")),
                }
            }
            (outcomes, wrong)
        })
    });
    let mut outcomes: BTreeMap<(String, String), u64> = BTreeMap::new();
    let mut wrong = Vec::new();
    for lane in futures::future::join_all(lanes).await {
        let (found, bad) = lane.unwrap();
        found.into_iter().for_each(|(what, count)| *outcomes.entry(what).or_default() += count);
        wrong.extend(bad);
    }
    for ((outcome, file), count) in &outcomes {
        println!("{count:6} {outcome} {file}");
    }
    wrong.iter().for_each(|text| println!("WRONG {text}"));
    drop(std::panic::take_hook());
    let panics = PANICS.load(Ordering::Relaxed);
    println!("{trials} trials, {} wrong, {panics} panics", wrong.len());
    assert!(wrong.is_empty() && panics == 0);
}
