//! Measures the continuous backup of the program in `BINARY`: `backup_speed rate [LOCATION]`,
//! `lag [LOCATION]`, `restore KEYS` or `beside KEYS OLDER_PROGRAM`. Without a location it goes to a
//! directory on the same disk.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;
use server::clock::wall_ms;
use tests::members::{Group, MEMBERS, Member};
use tests::processes::wait_for;

const TURNS: usize = 15;
const ROUNDS: usize = 3;
const VALUE_BYTES: usize = 256;

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().display().to_string();
    let given = arguments.get(1).unwrap_or(&directory);
    match arguments.first().map(String::as_str) {
        Some("rate") => rate(given),
        Some("lag") => lag(given),
        Some("restore") => restore(given.parse().unwrap(), &directory),
        Some("beside") => beside(given.parse().unwrap(), arguments[2].as_ref(), &directory),
        _ => panic!("give `rate`, `lag`, `restore KEYS` or `beside KEYS OLDER_PROGRAM`"),
    }
}

fn back_up(to: &str) -> impl Fn(&mut Member) {
    move |member| member.flags.push(format!("--backup-to={to}"))
}

/// With a value that does not compress.
fn put(number: i64) -> pb::PutRequest {
    let mut value = vec![0; VALUE_BYTES];
    blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut value);
    pb::PutRequest {
        key: format!("k{number:09}").into(),
        value: value.into(),
        ..Default::default()
    }
}

/// The revision, and the number of keys.
fn counts(group: &mut Group) -> (i64, i64) {
    let (key, range_end) = ("k".into(), "l".into());
    let all = pb::RangeRequest { key, range_end, count_only: true, ..Default::default() };
    let (mut kv, mut answer) = (group.keys(1), None);
    wait_for("the etcd port", || {
        answer = group.runtime.block_on(kv.range(all.clone())).ok();
        answer.is_some()
    });
    answer.map(|it| (it.get_ref().header.unwrap().revision, it.get_ref().count)).unwrap()
}

/// How many puts 64 clients make in that time.
fn load(group: &mut Group, seconds: u32) -> i64 {
    let before = counts(group).0;
    let endpoints =
        Vec::from_iter(group.members.iter().map(|it| it.addresses.etcd.clone())).join(",");
    let flags = format!("--clients 64 --warm-up 100ms --duration {seconds}s");
    group.must(&format!("bench --kind puts {flags} --etcd-endpoints {endpoints}"));
    counts(group).0 - before
}

fn wait_for_the_backup(group: &Group) {
    wait_for("the backup", || {
        let member = &group.members[0].operator;
        let answer = group.runtime.block_on(member.list_findings(Default::default()));
        answer.ok().and_then(|it| it.backup).is_some_and(|it| it.lag_ms == 0 && it.through_ms > 0)
    });
}

fn rate(to: &str) {
    let mut groups = [Group::found(None, |_| {}), Group::found(None, back_up(to))];
    let mut percents = Vec::from_iter((0..TURNS).map(|_| {
        let [without, with] = groups.each_mut().map(|group| load(group, 3));
        wait_for_the_backup(&groups[1]);
        println!("{without} puts without the backup, {with} with it");
        with * 100 / without
    }));
    percents.sort_unstable();
    println!("median {} %, from {} to {}", percents[TURNS / 2], percents[0], percents[TURNS - 1]);
}

/// By the listing, not by what the group says of itself.
fn lag(to: &str) {
    let mut group = Group::found(None, back_up(to));
    let leader = group.agreed().0;
    let mut kv = group.keys(leader);
    group.runtime.block_on(kv.put(put(0))).unwrap();
    wait_for_the_backup(&group);
    let writer = group.runtime.spawn(async move {
        let mut ticks = tokio::time::interval(Duration::from_millis(1));
        for number in 1..=i64::MAX {
            ticks.tick().await;
            let mut kv = kv.clone();
            tokio::spawn(async move { kv.put(put(number)).await });
        }
    });
    let (begun, mut lags) = (Instant::now(), Vec::new());
    let mut samples =
        group.runtime.block_on(async { tokio::time::interval(Duration::from_millis(70)) });
    while begun.elapsed() < Duration::from_secs(65) {
        let (now_ms, listed) = (wall_ms(), group.must(&format!("backup list {to}")));
        lags.push(
            now_ms.saturating_sub(listed["timelines"][0]["spans"][0]["to_ms"].as_u64().unwrap()),
        );
        group.runtime.block_on(samples.tick());
    }
    writer.abort();
    lags.sort_unstable();
    let (writes, median, most) = (counts(&mut group).1, lags[lags.len() / 2], lags[lags.len() - 1]);
    println!(
        "{writes} writes in {:.0?}; lag: median {median} ms, at most {most} ms",
        begun.elapsed()
    );
}

fn fill(group: &mut Group, keys: i64) {
    let mut kv = group.keys(1);
    for first in (0..keys).step_by(125) {
        let step = |number| pb::RequestOp { request: Some(Request::RequestPut(put(number))) };
        let success = (first..keys.min(first + 125)).map(step).collect();
        group.runtime.block_on(kv.txn(pb::TxnRequest { success, ..Default::default() })).unwrap();
    }
}

fn restore(keys: i64, to: &str) {
    let mut old = Group::alone();
    fill(&mut old, keys);
    old.member(1).stop();
    back_up(to)(old.member(1));
    old.start(&[1]);
    wait_for_the_backup(&old);
    let mut writes = 0;
    while writes < keys {
        writes += load(&mut old, 1);
    }
    wait_for_the_backup(&old);
    let revision = counts(&mut old).0;
    drop(old);
    // The worst case: all later writes are replayed.
    let timeline =
        fs::read_dir(format!("{to}/continuous")).unwrap().next().unwrap().unwrap().path();
    let mut files = Vec::from_iter(fs::read_dir(timeline).unwrap().map(|it| it.unwrap().path()));
    files.retain(|file| file.extension().is_some_and(|it| it == "snap"));
    files.sort();
    files.iter().skip(1).for_each(|file| fs::remove_file(file).unwrap());

    let mut new = Group::default();
    new.start(&MEMBERS);
    let begun = Instant::now();
    let restored = new.must(&format!("snapshot restore {to} {}", new.listed(&MEMBERS)));
    assert_eq!(
        (counts(&mut new).1, restored["backup"]["key_revision"].as_i64()),
        (keys, Some(revision))
    );
    println!(
        "{keys} keys and {writes} later writes: three members serve after {:.1?}",
        begun.elapsed()
    );
}

/// The older program and ours take turns on what the older one has stored.
fn beside(keys: i64, older: &Path, folder: &str) {
    let (to, mut origin) = (format!("{folder}/origin"), running(Some(older), 1, |_| {}));
    origin.must(&format!("member bootstrap {}", origin.listed(&[1])));
    origin.agreed();
    fill(&mut origin, keys);
    origin.must("snapshot take");
    origin.member(1).stop();
    back_up(&to)(origin.member(1));
    origin.start(&[1]);
    wait_for_the_backup(&origin);
    origin.member(1).stop();
    for round in 1..=ROUNDS {
        for (name, program) in [("older", Some(older)), ("ours", None)] {
            let (mut new, begun) = (running(program, 3, |_| {}), Instant::now());
            new.must(&format!("snapshot restore {to} {}", new.listed(&MEMBERS)));
            assert_eq!(counts(&mut new).1, keys);
            let restored = begun.elapsed();
            drop(new);
            let [off, on] = [None, Some(format!("{folder}/{name}-{round}"))]
                .map(|to| peak_mib(&origin.members[0], program, to.as_deref()));
            println!("{name}: restored in {restored:.2?}; peak {off} MiB, {on} with the backup");
        }
    }
}

fn running(program: Option<&Path>, count: u8, prepare: impl Fn(&mut Member)) -> Group {
    let mut group = Group::default();
    for _ in 0..count {
        let member = group.add(None);
        member.binary = program.map(Path::to_owned);
        prepare(member);
    }
    group.start(&Vec::from_iter(1..=count));
    group
}

/// Of a member on a copy of this one's data, which overwrites keys and uploads a whole snapshot.
fn peak_mib(stopped: &Member, program: Option<&Path>, to: Option<&str>) -> u64 {
    let mut group = running(program, 1, |member| {
        let copied = Command::new("cp").arg("-a").args([&stopped.data, &member.data]).status();
        assert!(copied.unwrap().success());
        (member.addresses, member.operator) = (stopped.addresses.clone(), stopped.operator.clone());
        member.flags =
            vec!["--insecure".into(), format!("--etcd-listen={}", member.addresses.etcd)];
        to.inspect(|to| back_up(to)(member));
    });
    group.agreed();
    fill(&mut group, 50_000);
    to.inspect(|_| wait_for_the_backup(&group));
    group.member(1).peak_mib()
}
