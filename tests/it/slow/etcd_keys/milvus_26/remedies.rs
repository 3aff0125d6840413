//! Keys are deleted by mistake, Milvus goes on, and the printed remedy is run as it is printed.

use tests::members::played::{Line, renew};

use super::*;

const PAUSE: &str = "by-dev/config/dataCoord.enableGarbageCollection";
const LOG: &str = "woodpecker/logs/by-dev-rootcoord-dml_0";
const UNREGISTERED: &str = "milvus_process_unregistered";

impl Dump {
    /// Without what an undo leaves alone or sets itself, but for the counter of server ids.
    fn settled(mut self) -> Self {
        self.0.retain(|key, (_, lease)| {
            let is_allocator = key.ends_with("idTimestamp") || key.ends_with("gid/timestamp");
            let is_left = key.ends_with("session/version") || key.starts_with("woodpecker/");
            *lease == 0 && !is_allocator && !is_left && !key.ends_with("GarbageCollection")
        });
        self
    }

    fn only(&self, prefix: &str) -> Self {
        let mut part = self.clone();
        part.0.retain(|key, _| key.starts_with(prefix));
        part
    }
}

impl Play {
    /// Every process renews its lease.
    fn run_processes(&mut self, dump: &Dump) -> Vec<Line> {
        let leases = dump.only(META).leases();
        leases.into_iter().map(|lease| renew(&mut self.0, 1, lease)).collect()
    }

    /// Kills them. The sessions that still have a key would then expire.
    fn stop_processes(&mut self, lines: &[Line]) {
        lines.iter().for_each(|line| line.relay.abort());
        self.dump().only(META).leases().into_iter().for_each(|lease| self.revoke(lease));
        wait_for("the processes to end", || {
            self.0.must("milvus processes") == serde_json::json!([])
        });
    }

    pub(super) fn take_server_id(&mut self) -> Result<(), String> {
        let present = self.read(ID).kvs[0].value.clone();
        let compare = vec![pb::Compare {
            key: ID.into(),
            target: CompareTarget::Value.into(),
            target_union: Some(TargetUnion::Value(present)),
            ..Default::default()
        }];
        self.txn(pb::TxnRequest { compare, ..txn([Op::RequestPut(put(ID, 1))]) })
    }
}

#[test]
fn after_a_delete_and_a_flush_the_printed_remedy_gives_the_keys_from_before() {
    let (before, flushed) =
        (Dump::read("undo-1-before-the-delete"), Dump::read("undo-2-before-the-undo"));
    let assignment = before.key("segment-assign");
    for deleted in ["by-dev/", META, "by-dev/meta/datacoord-meta/"] {
        let mut play = Play::of(Group::alone(), &before);
        let lines = play.run_processes(&before);
        let revision = play.delete(deleted);
        play.write(&flushed);
        play.delete(&assignment);

        let remedy = play.remedy().unwrap();
        assert_eq!(
            remedy,
            format!("undo --prefix=by-dev/ --to {} --overwrite --yes", revision - 1)
        );
        let whole = remedy.trim_end_matches(" --yes");
        for part in [revision.to_string(), format!("--prefix {META} --to {}", revision - 1)] {
            play.0.says(&format!("undo {part} --yes"), 4, &format!("{whole}`. --force"));
        }
        play.0.says(&remedy, 4, "stop");
        play.stop_processes(&lines);
        assert!(play.0.must(&remedy)["to"]["at_ms"].as_u64() > Some(0));

        let after = play.dump();
        assert_eq!(after.clone().settled(), before.clone().settled(), "{deleted}");
        assert_eq!(after.only("woodpecker/"), flushed.only("woodpecker/"));
        let clock = "by-dev/kv/gid/timestamp";
        assert_eq!((&after.0[clock], &*after.0[PAUSE].0), (&flushed.0[clock], &b"false"[..]));
        assert_eq!([play.advice(), play.remedy_of("milvus_channel_segment_stale")], [None, None]);
    }
}

#[test]
fn a_forced_undo_leaves_out_the_assignment_of_a_flushed_segment_and_health_names_one() {
    let before = Dump::read("undo-1-before-the-delete");
    let (mut play, assignment) = (Play::of(Group::alone(), &before), before.key("segment-assign"));
    let revision = play.delete("by-dev/");
    play.write(&Dump::read("undo-2-before-the-undo"));
    let done = play.0.must(&format!("undo {revision} --yes --force"));
    assert!(done["retired"] == 1 && done.to_string().contains("can lose rows"), "{done}");
    // The undo of the recording put that key back, and not the counter.
    let mut released = Dump::read("undo-3-after-the-undo").settled();
    released.0.insert(ID.into(), before.0[ID].clone());
    let stale = released.0.remove(&assignment).unwrap();
    assert_eq!(play.dump().settled(), released);

    play.write(&Dump([(assignment.clone(), stale)].into()));
    before.leases().into_iter().for_each(|lease| play.revoke(lease));
    let remedy = play.remedy_of("milvus_channel_segment_stale").unwrap();
    assert!(remedy.contains(&format!("`etcdctl del {assignment}`")), "{remedy}");
    play.0.says("health --milvus", 6, "already flushed");
}

#[test]
fn after_the_delete_of_a_clusters_root_no_second_coordinator_is_active_and_no_id_repeats() {
    let before = Dump::read("cluster-working");
    let mut play = Play::of(Group::alone(), &before);
    let lines = play.run_processes(&before);
    play.delete("by-dev/");

    let listed = play.0.must("milvus processes");
    let states =
        BTreeSet::from_iter(listed.as_array().unwrap().iter().map(|it| it["state"].as_str()));
    assert_eq!(states, [Some("unregistered")].into());
    assert!(play.remedy_of(UNREGISTERED).unwrap().starts_with("stop every process"));
    assert!(!play.0.must("health").to_string().contains("start it"));
    let remedy = play.remedy().unwrap();
    play.0.says(&remedy, 4, "without their session keys");

    // The standby is started again.
    let refusal = play.txn(create(&[ID.into()], "1", 0)).unwrap_err();
    assert!(refusal.contains(&remedy), "{refusal}");

    play.stop_processes(&lines);
    play.compact();
    play.0.must(&remedy);
    assert_eq!(play.dump().settled(), before.settled());
    play.grant(77);
    play.read("by-dev/config");
    play.txn(take_over(8, 77)).unwrap();
}

#[test]
fn no_coordinator_takes_the_place_of_a_living_one_whose_session_was_deleted() {
    let dump = Dump::read("cluster-fresh");
    let mut play = Play::of(Group::alone(), &dump);
    let [active, standby] = ["mixcoord", "mixcoord-2"].map(|it| dump.lease_of(it));
    let mut renewals = vec![renew(&mut play.0, 1, active)];
    play.delete(&format!("{META}session/"));
    let mut keys = kv(&connect(&mut play.0, 1));
    let attempt = play.0.runtime.spawn(async move { keys.txn(take_over(2, standby)).await });
    wait_for("the refusal", || {
        renewals.push(renew(&mut play.0, 1, active));
        attempt.is_finished()
    });
    let refusal = play.0.runtime.block_on(attempt).unwrap().unwrap_err();
    assert!(refusal.message().contains(&format!("lease revoke {active:016x}`")), "{refusal}");
}

#[test]
fn a_coordinator_takes_the_place_of_a_dead_one_whose_session_was_deleted() {
    let dump = Dump::read("cluster-fresh");
    let mut play = Play::of(Group::alone(), &dump);
    let line = renew(&mut play.0, 1, dump.lease_of("mixcoord"));
    play.delete(&format!("{META}session/"));
    line.relay.abort();
    play.txn(take_over(2, dump.lease_of("mixcoord-2"))).unwrap();
    assert_eq!(play.read(&format!("{META}session/mixcoord")).count, 1);
}

#[test]
fn an_earlier_moment_names_what_vanishes_and_leaves_nothing_lost() {
    let (earlier, later) = (Dump::read("standalone-fresh"), Dump::read("standalone-working"));
    let mut play = Play::of(Group::alone(), &earlier);
    earlier.leases().into_iter().for_each(|lease| play.revoke(lease));
    let to = play.0.must("status")["revision"].clone();
    play.write(&later.settled());
    // A process that started and stopped since. The history forgets its id, but not the diary.
    play.put(ID, "42", 0);
    play.grant(41);
    play.put(&format!("{META}session/proxy-41"), "{}", 41);
    play.revoke(41);
    play.delete(ID);
    play.delete(&format!("{META}datacoord-meta/"));
    play.compact();

    let undo = format!("undo --prefix=by-dev/ --to {to} --overwrite");
    play.prints(
        &undo,
        "vanishes, with its rows: database shop; collections books, notes; user ann",
    );
    play.0.must(&format!("{undo} --yes"));
    let mut expected = earlier.settled();
    expected.0.insert(ID.into(), (b"42".into(), 0));
    assert_eq!((play.dump().settled(), play.advice()), (expected, None));
}

#[test]
fn deleted_keys_of_woodpecker_hold_milvus_until_the_printed_restore() {
    let before = Dump::read("undo-1-before-the-delete");
    let log = [LOG.to_owned()];
    for deleted in [&["woodpecker/"][..], &["by-dev/", "woodpecker/"]] {
        let mut play = Play::of(Group::alone(), &before);
        let first = Vec::from_iter(deleted.iter().map(|prefix| play.delete(prefix)))[0];
        play.0.says("health --milvus", 6, "Woodpecker's logs (by-dev-rootcoord-dml_0, ");
        let advice = play.advice().unwrap();
        if deleted.len() == 1 {
            assert!(play.take_server_id().unwrap_err().contains(&advice));
            assert!(play.txn(create(&log, "", 0)).unwrap_err().contains(&advice));
        } else {
            assert!(play.txn(create(&[ID.into()], "1", 0)).unwrap_err().contains(&advice));
            let undo = format!("undo --prefix=by-dev/ --to {} --overwrite --yes", first - 1);
            play.0.says(&undo, 4, "has lost keys of Woodpecker");
        }
        let mut play = play.restore_as_printed(&advice);
        let after = play.dump();
        assert_eq!((after.0.get(&log[0]), play.advice()), (before.0.get(&log[0]), None));
        assert_eq!(after.settled(), before.clone().settled());
    }
}

#[test]
fn once_milvus_has_truncated_its_log_the_undo_is_refused_and_the_remedy_is_a_restore() {
    let (mut before, log) = (Dump::read("undo-1-before-the-delete"), LOG.to_owned());
    let truncate_to =
        |dump: &mut Dump, segment| dump.0.get_mut(&log).unwrap().0.extend([0x40, segment]);
    truncate_to(&mut before, 4);
    let mut play = Play::of(Group::alone(), &before);
    play.delete("by-dev/");
    let (undo, mut later) = (play.remedy().unwrap(), before.only(LOG));
    assert!(undo.starts_with("undo "), "{undo}");
    truncate_to(&mut later, 5);
    play.write(&later);
    play.0.says(&undo, 4, "has truncated its log since then");
    let advice = play.advice().unwrap();
    let after = play.restore_as_printed(&advice).dump();
    assert_eq!(after.0[LOG], before.0[LOG]);
    assert_eq!(after.settled(), before.settled());
}
