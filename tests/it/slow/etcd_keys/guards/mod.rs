//! Goal: whether a Milvus may start depends on the store alone, never on a flag or on the command
//! that runs it. Method: real members, and the calls of a starting Milvus.

mod backups;
mod consents;
mod deletes;
mod files;
mod stored;
mod table;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use tests::members::starting::Process;

use super::*;
use crate::pipes::shell;

const ROOT: &str = "by-dev";

/// What becomes of a Milvus that starts.
#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Collects,
    Paused,
    Held(String),
}

impl Answer {
    #[track_caller]
    fn refusal(self) -> String {
        let Self::Held(text) = self else { panic!("it was not held: {self:?}") };
        text
    }
}

/// Starts a Milvus, lets it flush this segment, and stops it.
fn run_at(runtime: &tokio::runtime::Runtime, address: &str, root: &str, segment: u32) -> Answer {
    runtime.block_on(async {
        match Process::start(address, root).await {
            Ok((process, collects)) => {
                process.flush(segment).await;
                process.stop().await;
                if collects { Answer::Collects } else { Answer::Paused }
            }
            Err(refusal) => Answer::Held(refusal.message().to_owned()),
        }
    })
}

/// The same at a follower, if there is one.
fn run(group: &mut Group, root: &str, segment: u32) -> Answer {
    let leader = group.agreed().0;
    let member = group.running().into_iter().find(|it| *it != leader).unwrap_or(leader);
    let address = group.member(member).addresses.etcd.clone();
    run_at(&group.runtime, &address, root, segment)
}

/// The one command in this text that begins so, for [`shell`].
#[track_caller]
fn printed(text: &str, begins: &str) -> String {
    let found =
        Vec::from_iter(text.split('`').filter(|it| it.starts_with(&format!("quorate {begins}"))));
    assert_eq!(found.len(), 1, "`{begins}` in {text}");
    found[0].replacen("quorate", "q", 1)
}

/// Text and remedy of each finding of this reason.
fn findings(group: &Group, reason: &str) -> Vec<String> {
    let health = tests::processes::json(&group.run("health"));
    let found = health["findings"].as_array().unwrap().iter().filter(|it| it["reason"] == reason);
    found
        .map(|it| format!("{}: {}", it["text"].as_str().unwrap(), it["remedy"].as_str().unwrap()))
        .collect()
}

fn delete(group: &mut Group, prefix: &str) {
    let (key, mut end) = (prefix.as_bytes().to_vec(), prefix.as_bytes().to_vec());
    *end.last_mut().unwrap() += 1;
    let asked = pb::DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false };
    let mut keys = group.keys(1);
    assert!(group.runtime.block_on(keys.delete_range(asked)).unwrap().get_ref().deleted > 0);
}

fn has_segment(group: &mut Group, segment: u32) -> bool {
    let key = format!("{ROOT}/meta/datacoord-meta/s/7/8/{segment}").into();
    let mut keys = kv(&connect(group, 1));
    group
        .runtime
        .block_on(keys.range(pb::RangeRequest { key, ..Default::default() }))
        .unwrap()
        .get_ref()
        .count
        == 1
}

/// Members that back up into the folder `share`, and have no other flag but these.
fn backed_up(command: &'static str, members: &[u8], flags: &[String]) -> Group {
    let mut group = Group::default();
    let flag = if command == "serve" { "--backup-to" } else { "--backup-dir" };
    let share = format!("{flag}={}", group.folder.path().join("share").display());
    for _ in members {
        let member = group.add(None);
        member.command = command;
        member.flags.extend(flags.iter().cloned().chain([share.clone()]));
    }
    group.start(members);
    if command == "serve" {
        let found = format!("member bootstrap {}", group.listed(members));
        wait_for("the group to be founded", || group.run(&found).status.success());
    }
    group.agreed();
    group
}

/// Stops all members once their backup is whole, runs this line, and starts them again.
fn while_stopped(group: &mut Group, line: &str) {
    stop(group);
    shell(group, line, 0, "");
    start(group);
}

fn stop(group: &mut Group) {
    wait_for("the backup", || {
        let backup = &tests::processes::json(&group.run("health"))["backup"];
        backup["error"].as_str().is_some_and(|it| !it.is_empty())
            || (backup["lag_ms"] == 0 && backup["through_ms"].as_u64() > Some(0))
    });
    group.running().into_iter().for_each(|member| group.member(member).kill());
}

fn start(group: &mut Group) {
    let all = Vec::from_iter(group.members.iter().map(|it| it.number));
    group.start(&all);
}

const COPY: &str = "rm -rf old && mkdir old && cp -a [123] old";
const ROLL_BACK: &str = "rm -r [123] && cp -a old/* .";
/// Every call to it then fails.
const SILENCE: &str = "mv share away && touch share";

/// Puts the share back in one step. A running member would create a missing one anew.
fn bring_back_share(group: &Group) {
    let [share, away] = ["share", "away"].map(|name| group.folder.path().join(name));
    renameat_with(CWD, share, CWD, away, RenameFlags::EXCHANGE).unwrap();
    shell(group, "rm -r away", 0, "");
}
