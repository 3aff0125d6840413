//! What `quorate standalone` makes of an etcd that is damaged, tuned, or in another place.

use std::fs::{self, File};

use etcd_file::{Accounts, User, forge};
use serde_json::Value;
use tests::processes::json;

use super::standalone::{MILVUS, Machine};
use super::*;
use crate::pipes::shell;

const SWITCH: &str = "by-dev/config/dataCoord.enableGarbageCollection";

impl Machine {
    #[track_caller]
    fn dry_run(&self, flags: &str, code: i32, text: &str) -> Value {
        json(&self.0.says(&format!("standalone --dry-run --data-dir {flags}"), code, text))
    }

    fn is_untouched(&self) -> bool {
        fs::read_dir(self.path("1")).unwrap().count() == 1
    }

    fn add(&mut self, flag: &str) {
        self.0.member(1).flags.push(flag.into());
    }

    fn export(&mut self, variables: &str) {
        self.0.member(1).launcher = format!("env {variables}").split(' ').map(Into::into).collect();
    }

    fn logs(&mut self, text: &str) {
        wait_for(text, || self.0.member(1).log().contains(text));
    }
}

fn has(found: &pb::RangeResponse, key: &str) -> bool {
    found.kvs.iter().any(|it| it.key == key)
}

#[test]
fn a_loss_needs_consent_and_holds_the_cleanup_only_once() {
    let mut machine = Machine::new(Group::default());
    let puts = [(MILVUS, "1"), ("wp/logidgen", "1"), ("wp/logs/a", "\u{8}\u{1}"), ("cut", "off")];
    let log = forge::log_of(&puts.map(|(key, value)| forge::put(key, value, 0)));
    let (member, database) = (machine.path("1/member"), forge::database(3).unwrap());
    forge::directory(&member, &[], &[]).unwrap();
    assert_eq!(machine.dry_run("1 --salvage", 7, "unreadable")["verdict"], "unreadable");
    forge::directory(&member, &database, &log[..log.len() - 9]).unwrap();
    let found = machine.dry_run("1 --backup-dir backups", 7, "`--salvage`");
    assert!(found["verdict"] == "salvageable" && found["losses"][0]["text"].is_string());
    assert!(!machine.path("backups").exists());
    machine.refuses("`--salvage`");
    assert!(machine.is_untouched());

    machine.add("--salvage");
    let found = machine.start();
    assert!(has(&found, SWITCH) && has(&found, "wp/logs/a/segments/0") && !has(&found, "cut"));
    assert!(found.header.unwrap().revision > 1_000_000_000);
    machine.0.must("milvus allow-cleanup");
    machine.0.member(1).kill();
    assert!(!has(&machine.start(), SWITCH));
    assert_eq!(machine.dry_run("1", 0, "")["stale"], true);
    machine.0.member(1).kill();
    ["1/quorate", "backups"].iter().for_each(|it| fs::remove_dir_all(machine.path(it)).unwrap());
    machine.refuses("are stale");
}

#[test]
fn stale_files_are_marked_locked_and_watched_at_every_start() {
    let mut machine = Machine::new(Group::default());
    let mut requests = vec![forge::put(MILVUS, "1", 0)];
    machine.put_etcd("1", 3, &requests);
    fs::rename(machine.path("1/member/wal"), machine.path("wal")).unwrap();
    machine.refuses("--etcd-wal-dir");
    assert_eq!(machine.dry_run("1 --etcd-wal-dir wal", 0, "")["verdict"], "whole");
    machine.export(&format!("ETCD_WAL_DIR={}", machine.path("wal").display()));
    machine.add("--salvage");
    for _ in 0..2 {
        assert_eq!(machine.start().count, 4);
        assert!(File::open(machine.path("1/member.stale/snap/db")).unwrap().try_lock().is_err());
        machine.0.member(1).kill();
        // As after a crash just before it was written.
        fs::remove_file(machine.path("1/member")).unwrap();
        machine.export("ETCD_WAL_DIR=");
    }
    requests.push(Vec::new());
    fs::write(machine.path(forge::LOG_FILE), forge::log_of(&requests)).unwrap();
    machine.refuses("etcd has run");
    fs::remove_dir_all(machine.path("1/member.stale")).unwrap();
    assert_eq!(machine.start().count, 4);
}

#[test]
fn a_file_takes_the_name_of_stale_files_in_every_state_of_the_volume() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1", 3, &[forge::put(MILVUS, "1", 0)]);
    for change in [
        "true",
        "rm 1/member && mv 1/member.stale 1/member && echo x > 1/proxy",
        "rm 1/member",
        "rm -r 1/member 1/member.stale",
    ] {
        shell(&machine.0, change, 0, "");
        assert_eq!(machine.start().count, 4, "{change}");
        machine.0.member(1).kill();
        assert!(machine.path("1/member").is_file(), "{change}");
        assert!(!machine.path("1/proxy").exists(), "{change}");
    }
}

#[test]
fn the_documented_way_back_leaves_the_volume_as_etcd_had_it() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1", 3, &[forge::put(MILVUS, "1", 0)]);
    shell(&machine.0, "cp -a 1 before", 0, "");
    machine.start();
    machine.0.member(1).kill();
    let page = include_str!("../../../../docs/standalone.md");
    let back = page.lines().find(|line| line.starts_with("rm member ")).unwrap();
    shell(&machine.0, &format!("(cd 1 && {back}) && rm -r backups && diff -r before 1"), 0, "");
    assert_eq!(machine.start().count, 4);
}

#[test]
fn limits_carry_over_and_other_variables_are_named_without_their_values() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1", 1, &[forge::put("large", &"x".repeat(1_900_000), 0)]);
    machine.export(
        "ETCD_MAX_TXN_OPS=99999 ETCD_QUOTA_BACKEND_BYTES=0x200000000 ETCD_ROOT_PASSWORD=hunter2 \
         ETCD_PORT=tcp://127.0.0.1:1",
    );
    machine.start();
    let mut kv = kv(&connect(&mut machine.0, 1));
    let puts = (0..200).map(|number| Op::RequestPut(put(number, 10_000)));
    machine.0.runtime.block_on(kv.txn(txn(puts))).unwrap();
    machine.logs("etcd_quota_bytes is raised to 8589934592");
    machine.logs("ETCD_MAX_TXN_OPS asks for more");
    machine.logs("ETCD_ROOT_PASSWORD is ignored");
    assert!(!["hunter2", "ETCD_PORT"].iter().any(|it| machine.0.member(1).log().contains(it)));
    for (_, name, highest) in etcd_file::options::LIMITS {
        machine.0.must(&format!("settings set {name}={highest}"));
        machine.0.says(&format!("settings set {name}={}", highest + 1), 2, name);
    }
    machine.0.must("settings set etcd_txn_max_ops=128");
    machine.0.member(1).kill();
    machine.start();
    machine.logs("`quorate settings set etcd_txn_max_ops=16384`");
}

#[test]
fn the_tls_of_an_etcd_is_dropped_only_on_request() {
    let mut machine = Machine::new(Group::default());
    machine.put_etcd("1", 1, &[forge::put(MILVUS, "1", 0)]);
    for variable in ["CLIENT_CERT_AUTH=true", "CERT_FILE=a", "LISTEN_CLIENT_URLS=https://a:1"] {
        machine.export(&format!("ETCD_{variable}"));
        machine.refuses("--without-tls");
        assert!(machine.is_untouched());
    }
    machine.add("--without-tls");
    assert!(has(&machine.start(), MILVUS));
}

#[test]
fn a_key_that_cannot_be_stored_is_refused_before_any_change() {
    let mut machine = Machine::new(Group::default());
    let huge = forge::put("huge", &"x".repeat(14 << 20), 0);
    machine.put_etcd("1", 1, &[forge::put(MILVUS, "1", 0), huge]);
    machine.add("--salvage");
    machine.refuses("the key huge");
    assert!(machine.is_untouched());
    machine.add("--skip-unstorable");
    let found = machine.start();
    assert!(has(&found, SWITCH) && !has(&found, "huge"));
}

#[test]
fn neither_a_lost_root_nor_a_user_that_cannot_be_stored_lifts_the_login() {
    let mut machine = Machine::new(Group::default());
    let users = ["anonymous", "tenant"].map(|name| User { name: name.into(), ..User::default() });
    for (enabled, code) in [(false, 0), (true, 4)] {
        let accounts = Accounts { enabled, revision: 3, users: users.to_vec(), roles: Vec::new() };
        let database = forge::database_with(1, &accounts).unwrap();
        forge::directory(&machine.path("1/member"), &database, &forge::log_of(&[])).unwrap();
        let found = machine.dry_run("1 --salvage", code, "");
        assert!(found[if enabled { "refusal" } else { "notes" }].to_string().contains("anonymous"));
    }
    ["--salvage", "--skip-unstorable"].iter().for_each(|flag| machine.add(flag));
    machine.0.member(1).start();
    machine.logs("--auth-ignore-auth-enable");
    machine.logs("saved a backup");
    assert!(!machine.put("anonymously"));
    machine.0.member(1).kill();
    machine.add("--auth-ignore-auth-enable");
    assert_eq!(machine.start().count, 1);
    assert!(machine.0.must("user list").to_string().contains("tenant"));
}

#[test]
fn an_etcd_below_the_volume_is_named_while_there_are_no_keys() {
    let mut machine = Machine::new(Group::default());
    machine.start();
    machine.0.member(1).kill();
    machine.0.says("standalone --dry-run --data-dir 1", 3, "no data directory of an etcd");
    machine.put_etcd("1/etcd/data", 2, &[]);
    for dir in ["1", "1/etcd/data/member", "1/etcd/data/member/snap"] {
        assert_eq!(machine.dry_run(dir, 4, "1/etcd/data: give that")["keys"], 2);
    }
    machine.start();
    machine.logs("1/etcd/data: give that");
    assert!(machine.reports("etcd_data_nearby"));
    assert!(machine.put("own") && !machine.reports("etcd_data_nearby"));
}
