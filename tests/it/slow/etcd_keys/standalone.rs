//! `quorate standalone` on forged files of etcd; `tests/etcd` has real ones.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use etcd_file::forge;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use tests::processes::{json, quorate};

use super::*;

pub(super) const MILVUS: &str = "by-dev/meta/session/id";

/// Member 1 runs as `standalone`, on the volume `1`.
pub(super) struct Machine(pub(super) Group);

impl Machine {
    pub(super) fn new(mut group: Group) -> Self {
        if group.members.is_empty() {
            group.add(None);
        }
        let backups = format!("--backup-dir={}/backups", group.folder.path().display());
        let member = group.member(1);
        member.command = "standalone";
        member.flags.extend([&backups, "--backup-every=1s", "--backup-keep=2"].map(String::from));
        Self(group)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.folder.path().join(name)
    }

    pub(super) fn put_etcd(&self, dir: &str, keys: i64, requests: &[Vec<u8>]) {
        let (database, log) = (forge::database(keys).unwrap(), forge::log_of(requests));
        let member = self.path(dir).join("member");
        // As an operator would, who wants etcd to start after a take-over.
        if member.is_file() {
            fs::remove_file(&member).unwrap();
            fs::rename(member.with_extension("stale"), &member).unwrap();
        }
        forge::directory(&member, &database, &log).unwrap();
    }

    /// What the very first call gets, even if it asks for no leader.
    pub(super) fn start(&mut self) -> pb::RangeResponse {
        self.0.member(1).start();
        self.read()
    }

    fn read(&mut self) -> pb::RangeResponse {
        let (key, range_end) = ("\0".into(), "\0".into());
        let asked = pb::RangeRequest { key, range_end, serializable: true, ..all() };
        let mut kv = kv(&connect(&mut self.0, 1));
        self.0.runtime.block_on(kv.range(asked)).unwrap().into_inner()
    }

    pub(super) fn put(&mut self, key: &str) -> bool {
        let mut kv = kv(&connect(&mut self.0, 1));
        self.0.runtime.block_on(kv.put(put(key, 1))).is_ok()
    }

    #[track_caller]
    pub(super) fn refuses(&mut self, text: &str) {
        let member = self.0.member(1);
        let before = member.log().len();
        member.start();
        wait_for("the refusal", || member.ended().is_some());
        assert!(!member.ended().unwrap().success() && member.log()[before..].contains(text));
    }

    #[track_caller]
    fn restore(&self, backup: &str, code: i32, text: &str) {
        let line = format!("backup restore {backup} --data-dir 1 --backup-dir backups");
        self.0.says(&line, code, text);
    }

    fn backups(&self) -> Vec<String> {
        let files = fs::read_dir(self.path("backups")).unwrap();
        let files = files.map(|file| file.unwrap().path().display().to_string());
        files.filter(|name| name.ends_with(".snap")).collect()
    }

    /// Waits for the backup with so many keys.
    fn backup_of(&mut self, keys: usize) -> String {
        wait_for("a backup", || self.0.member(1).log().contains(&format!(".snap keys={keys}\n")));
        self.backups().into_iter().max().unwrap()
    }

    fn copy(&self, from: &str, to: &str) -> [PathBuf; 2] {
        let paths = [from, to].map(|name| self.path(name));
        assert!(Command::new("cp").arg("-a").args(&paths).status().unwrap().success());
        paths
    }

    /// What the restore would give that the last refusal names.
    fn keys_by_its_advice(&mut self) -> u64 {
        let log = self.0.member(1).log();
        let advised = log.lines().last().unwrap().split('`').nth(1).unwrap();
        // Beside a continuous backup that cannot be read, it asks whose users to take.
        let users =
            if self.path("backups/continuous").is_file() { "--users-of-backup" } else { "" };
        let line = format!(
            "quorate() {{ '{}' \"$@\"; }}; {advised} {users} -o json --dry-run",
            quorate().display()
        );
        let done =
            Command::new("sh").args(["-c", &line]).current_dir(self.path("")).output().unwrap();
        assert!(done.status.success(), "{line}: {done:?}");
        json(&done)["backup"]["keys"].as_u64().unwrap()
    }

    pub(super) fn reports(&self, reason: &str) -> bool {
        String::from_utf8_lossy(&self.0.run("health").stdout).contains(reason)
    }
}

#[test]
fn what_a_refused_milvus_left_does_not_bar_the_right_volume() {
    let mut machine = Machine::new(Group::default());
    machine.start();
    assert!(machine.put("by-dev/config/kafkaproducermessagemaxbytes"));
    assert!(machine.put("by-dev/config/mqtype") && !machine.put(MILVUS));
    // A backup that is skipped leaves no trace, so another machine shows when two were due.
    let mut control = Machine::new(Group::default());
    control.start();
    for keys in [1, 2] {
        assert!(control.put(&keys.to_string()));
        control.backup_of(keys);
    }
    machine.0.member(1).stop();
    fs::remove_dir_all(machine.path("1")).unwrap();
    machine.put_etcd("1", 3, &forge::requests());
    assert_eq!(machine.start().count, 2);
    assert!(machine.0.member(1).log().contains("overrides its mq.type"));
}

#[test]
fn an_etcd_is_taken_over_once_and_a_lost_volume_is_restored() {
    let mut machine = Machine::new(Group::default());
    let mut requests = [forge::requests(), vec![forge::put(MILVUS, "1", 0)]].concat();
    machine.put_etcd("1", 3, &requests);
    let found = machine.start();
    let numbers = Vec::from_iter(found.kvs.iter().map(|it| (it.mod_revision, it.lease)));
    assert_eq!((found.header.unwrap().revision, numbers), (9, vec![(9, 0), (4, 0), (6, 8)]));
    assert!(machine.put("later"));
    let backup = machine.backup_of(4);
    machine.restore(&backup, 4, "in use");
    machine.0.member(1).kill();
    assert_eq!(machine.start().count, 4);
    machine.0.member(1).kill();
    machine.restore(&backup, 4, "overwrites nothing");

    requests.push(Vec::new());
    machine.put_etcd("1", 3, &requests);
    machine.refuses("etcd has run");
    fs::remove_dir_all(machine.path("1/quorate")).unwrap();
    machine.refuses("there are backups");
    fs::rename(&backup, machine.path("kept")).unwrap();
    fs::remove_dir_all(machine.path("backups")).unwrap();
    machine.refuses("are stale");
    machine.restore("kept", 0, "Milvus");
    let found = machine.start();
    assert!(found.kvs.iter().any(|it| it.key == "later"));
    assert!(found.header.unwrap().revision > 1_000_000_000);
    wait_for("the guard to show", || machine.reports("milvus_cleanup_off"));
}

#[test]
fn a_take_over_that_is_refused_or_cut_short_leaves_nothing_in_the_way() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1/etcd", 1, &[]);
    machine.refuses("give that as --data-dir");
    machine.put_etcd("1", 8_000, &[]);
    machine.0.member(1).flags.push("--take-over-quota=1MiB".into());
    machine.refuses("`--take-over-quota 3MiB`");
    machine.0.member(1).flags.pop();
    fs::create_dir(machine.path("1/quorate.unfinished")).unwrap();
    fs::write(machine.path("1/quorate.unfinished/FORMAT"), "half").unwrap();
    assert_eq!(machine.start().count, 8_000);
    machine.0.says("standalone --data-dir 1 --backup-dir 1/backups", 2, "outside");
}

#[test]
fn backups_begin_with_the_data_are_rotated_and_show_when_they_fail() {
    let mut machine = Machine::new(Group::default());
    assert_eq!(machine.start().count, 0);
    assert!(!machine.put(MILVUS));
    for keys in 1..=3 {
        assert!(machine.put(&keys.to_string()));
        machine.backup_of(keys);
    }
    assert_eq!(machine.backups().len(), 2);
    fs::rename(machine.path("backups"), machine.path("old")).unwrap();
    fs::write(machine.path("backups"), "no directory").unwrap();
    wait_for("the warning", || machine.reports("backup_failing"));
    fs::remove_file(machine.path("backups")).unwrap();
    wait_for("its end", || !machine.reports("backup_failing"));

    let (good, mut kv) = (machine.backups(), kv(&connect(&mut machine.0, 1)));
    let everything = pb::DeleteRangeRequest { key: "\0".into(), ..delete_all(false) };
    assert_eq!(
        machine.0.runtime.block_on(kv.delete_range(everything)).unwrap().get_ref().deleted,
        3
    );
    let emptied = Instant::now();
    wait_for("two backups to be due", || emptied.elapsed() > Duration::from_secs(2));
    assert!(!good.is_empty() && machine.backups() == good);
}

#[test]
fn a_directory_of_serve_moves_grows_and_is_replaced_after_a_loss() {
    let mut group = Group::alone();
    group.relocate(1);
    let mut machine = Machine::new(group);
    machine.start();
    assert!(machine.put("alone") && !machine.path("1/quorate").exists());
    let peer = machine.0.member(1).addresses.peer.clone();
    wait_for("its new address", || machine.0.must("member list").to_string().contains(&peer));
    machine.0.start(&[2, 3]);
    for member in [2, 3] {
        machine.0.must(&format!("member add {}", machine.0.listed(&[member])));
    }
    machine.0.member(1).stop();
    machine.0.start(&[1]);
    machine.0.agreed();
    assert!(machine.put("grown"));
    let backup = machine.backup_of(2);
    machine.0.member(1).wipe();
    machine.restore(&backup, 4, "`quorate member replace 1`");
    machine.0.start(&[1]);
    machine.0.must("member replace 1");
    assert_eq!(machine.read().count, 2);
}

#[test]
fn of_two_sets_of_keys_the_older_is_never_chosen() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1", 3, &[]);
    machine.start();
    machine.0.member(1).kill();
    let [volume, copy] = machine.copy("1", "copy");
    machine.start();
    assert!(machine.put("later"));
    let backup = machine.backup_of(4);
    machine.0.member(1).wipe();
    fs::rename(&copy, &volume).unwrap();
    machine.refuses("last backup");
    fs::rename(&volume, &copy).unwrap();
    machine.restore(&backup, 0, "Milvus");
    machine.start();
    assert!(machine.put("after the restore"));
    machine.backup_of(5);
    machine.0.member(1).wipe();
    fs::rename(copy, volume).unwrap();
    // Of a group that the old volume does not know.
    machine.refuses("last backup");
    assert_eq!(machine.keys_by_its_advice(), 5);
    fs::remove_dir_all(machine.path("1")).unwrap();
    machine.put_etcd("1", 9, &[]);
    machine.refuses("never taken over");
    machine.restore(&backup, 4, "never taken over");
}

#[test]
fn nothing_among_the_backups_hides_a_rollback_or_stops_a_current_volume() {
    let mut machine = Machine::new(Group::default());
    for (keys, name) in [(1, "old"), (2, "current")] {
        machine.start();
        assert!(machine.put(name));
        machine.backup_of(keys);
        machine.0.member(1).stop();
        machine.copy("1", name);
    }
    machine.copy("backups", "untouched");
    for change in [
        "rm -r continuous; gzip $LAST",
        "rm -r continuous; gzip *.snap",
        "rm -r continuous; sha256sum $LAST > $LAST.sha256",
        "rm -r continuous; touch continuous; mkfifo quorate-29990101T000000.000Z-0.snap",
        "rm -r continuous; cp $FIRST quorate-2999${FIRST#quorate-????}",
        "truncate -s 10 $LAST",
        "rm *.snap",
    ] {
        let names = "FIRST=$(ls *.snap | head -n 1); LAST=$(ls *.snap | tail -n 1)";
        let line =
            format!("rm -r 1 backups; cp -a untouched backups; cd backups; {names}; {change}");
        assert!(
            Command::new("sh")
                .args(["-ec", &line])
                .current_dir(machine.path(""))
                .status()
                .unwrap()
                .success()
        );
        let [_, volume] = machine.copy("old", "1");
        machine.refuses("last backup");
        assert_eq!(machine.keys_by_its_advice(), 2, "{change}");
        fs::remove_dir_all(volume).unwrap();
        machine.copy("current", "1");
        assert_eq!(machine.start().count, 2, "{change}");
        machine.0.member(1).kill();
    }
}

#[test]
fn a_continuous_backup_that_was_away_still_stops_an_old_volume_and_yields_to_newer_files() {
    let mut machine = Machine::new(Group::default());
    let (far, away) = (machine.path("far"), machine.path("away"));
    machine.0.member(1).flags.push(format!("--backup-to={}", far.display()));
    for name in ["old", "current"] {
        machine.start();
        assert!(machine.put(name));
        machine.0.member(1).stop();
        machine.copy("1", name);
    }
    for name in ["old", "current"] {
        fs::rename(&far, &away).and_then(|()| fs::write(&far, "no directory")).unwrap();
        ["1", "backups"].iter().for_each(|dir| fs::remove_dir_all(machine.path(dir)).unwrap());
        machine.copy(name, "1");
        machine.start();
        assert!((0..9).all(|number| machine.put(&number.to_string())));
        if name == "current" {
            machine.backup_of(11);
            machine.0.member(1).wipe();
        }
        // In one step, or the member would find no backup and begin one.
        renameat_with(CWD, &away, CWD, &far, RenameFlags::EXCHANGE).unwrap();
        fs::remove_file(&away).unwrap();
        if name == "old" {
            wait_for("the member to exit", || machine.0.member(1).ended().is_some());
            machine.refuses("last backup");
        }
    }
    machine.restore("far", 7, "has later writes");
}

#[test]
fn surplus_backups_go_although_no_new_one_fits_but_not_the_newest_sound_one() {
    let mut machine = Machine::new(Group::default());
    machine.start();
    assert!(machine.put("first"));
    let sound = machine.backup_of(1);
    let group = machine.0.must("status")["cluster_id"].as_str().unwrap().to_owned();
    fs::create_dir(machine.path(&format!("backups/quorate-{group}.partial"))).unwrap();
    for year in ["2001", "2998", "2999"] {
        let name = format!("backups/quorate-{year}0101T000000.000Z-{}.snap", &group[..8]);
        fs::write(machine.path(&name), "cut").unwrap();
    }
    assert!(machine.put("second"));
    wait_for("the backup to fail", || machine.reports("backup_failing"));
    assert!(machine.backups().len() == 2 && machine.backups().contains(&sound));
}

#[test]
fn a_port_in_use_leaves_the_volume_to_etcd() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1", 3, &[]);
    let _taken = std::net::TcpListener::bind(&machine.0.member(1).addresses.peer).unwrap();
    machine.refuses("in use");
    assert_eq!(fs::read_dir(machine.path("1")).unwrap().count(), 1);
}
