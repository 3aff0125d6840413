//! Goal: what cannot be true, and an upgrade that has not ended, are findings. Method: as in the
//! parent module.

use super::*;

const DAY: u64 = 24 * 60 * MINUTE;
const CHECKPOINT: &str = "datacoord-meta/channel-cp/dml_0_77v0";

impl Play {
    fn set_clock(&mut self, at_ms: u64) {
        let root = std::mem::replace(&mut self.root, "m/kv");
        self.put("gid/timestamp", (at_ms * 1_000_000).to_be_bytes());
        self.root = root;
    }

    fn run(&mut self, name: &str, id: i64, version: &str) {
        self.keys(KeysCommand::Grant { lease: LeaseId(id), ttl_s: 30 });
        let value = format!(r#"{{"ServerID":{id},"Address":"h:{id}","Version":"{version}"}}"#);
        self.write(format!("session/{name}").as_bytes(), value.into(), PutLease::With(LeaseId(id)));
    }
}

#[test]
fn a_clock_that_is_ahead_is_named_and_its_checkpoints_are_read() {
    for (ahead_ms, expected) in [
        (3_000, &[][..]),
        (MINUTE, &[]),
        (10 * MINUTE, &[ClockAhead]),
        (2 * DAY, &[ClockAhead]),
        (400 * DAY, &[ClockAhead]),
    ] {
        let mut play = Play::healthy();
        play.set_clock(play.now + ahead_ms);
        play.put(CHECKPOINT, number(4, (play.now + ahead_ms) << 18));
        assert_eq!(play.concerns(), expected, "{ahead_ms}");
    }
}

#[test]
fn a_value_that_cannot_be_true_is_a_finding() {
    let future = number(4, (Play::healthy().now + 2 * DAY) << 18);
    for (path, value) in
        [(CHECKPOINT, future), (CHECKPOINT, vec![0xff]), ("channelwatch/1/dml_0_77v0", vec![0xff])]
    {
        let mut play = Play::healthy();
        play.put(path, value);
        assert_eq!(play.concerns(), [ValueUnreadable], "{path}");
    }
}

#[test]
fn mixed_versions_are_named_until_the_last_old_process_has_gone() {
    let mut play = Play::healthy();
    play.run("querynode-20", 20, "2.5.22");
    play.run("querynode-21", 21, "2.5.22");
    play.stop(21);
    assert_eq!(play.concerns(), []);
    play.run("proxy-22", 22, "2.6.7");
    let [problem] = &play.milvus().checkup().problems[..] else { panic!("{:?}", play.concerns()) };
    assert!(problem.text.ends_with("2.5.22 on querynode 20 at h:20; 2.6.7 on proxy 22 at h:22"));
    play.stop(20);
    assert_eq!(play.concerns(), []);
}
