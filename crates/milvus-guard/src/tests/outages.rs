//! Outages in which no process, or more than one role, is down; most on the keys of Milvus 2.6.

use super::*;

const PHYSICAL: &str = "streamingcoord-meta/pchannel/dml_0";

impl Play {
    /// Keys on one lease. The server id is the last two digits of the lease.
    fn register(&mut self, keys: &str, lease: i64, label: &str) {
        self.keys(KeysCommand::Grant { lease: LeaseId(lease), ttl_s: 30 });
        let value = serde_json::json!({
            "ServerID": lease % 100,
            "Address": format!("h:{lease}"),
            "Version": "2.6.20",
            "ServerLabels": {label: "1"},
        });
        for key in keys.split(' ').map(|name| format!("session/{name}")) {
            self.write(key.as_bytes(), value.to_string().into(), PutLease::With(LeaseId(lease)));
        }
    }

    /// After an upgrade from a version with an index node.
    fn streaming() -> Self {
        let mut play = Self::healthy();
        play.kill(9);
        (1..=9).for_each(|id| play.stop(id));
        play.register("mixcoord-11 mixcoord rootcoord datacoord querycoord", 11, "");
        let nodes = ["proxy-12", "datanode-13", "querynode-14", "streamingnode-15"];
        nodes.into_iter().zip(12..).for_each(|(name, id)| play.register(name, id, ""));
        play.register("querynode-15", 115, "STREAMING-EMBEDDED");
        play.assign(1, 3);
        assert_eq!(play.concerns(), []);
        play
    }

    fn assign(&mut self, term: u64, state: u64) {
        let value = [nested(1, number(2, term)), nested(2, number(1, 15)), number(3, state)];
        self.put(PHYSICAL, value.concat());
    }

    #[track_caller]
    fn says(&self, concerns: &[Reason], words: &str) {
        let problems = self.milvus().checkup().problems;
        assert_eq!(self.concerns(), concerns, "{problems:?}");
        assert!(problems.iter().any(|it| it.text.contains(words)), "{problems:?}");
    }
}

#[test]
fn processes_and_channels_of_2_6_are_counted_once() {
    let overview = Play::streaming().milvus().checkup().overview;
    assert_eq!((overview.processes, overview.physical_channels), (5, 1));
    let roles = "1 datanode, 1 mixcoord, 1 proxy, 1 querynode, 1 streamingnode";
    assert_eq!(overview.summary, format!("{roles}; 1 collection, 1 data channel"));
}

#[test]
fn a_physical_channel_gets_a_minute_to_open_unless_its_attempts_fail() {
    let mut play = Play::streaming();
    for (term, state, name) in [(2, 2, "Assigning"), (2, 4, "Unavailable")] {
        play.assign(term, state);
        play.now += MINUTE - 1;
        assert_eq!(play.concerns(), []);
        play.now += 1;
        play.says(&[ChannelStuck], &format!("dml_0 has not opened for 60 s: it is {name} on"));
        play.assign(term, 3);
    }
    (3..=60).for_each(|term| play.assign(term, 2));
    assert_eq!(play.concerns(), []);
    play.now += 12_000;
    play.says(&[ChannelStuck], "for 12 s in 58 attempts");
    assert_eq!(play.milvus().channel("dml_0_77v0").unwrap().condition, "stuck");
    play.assign(60, 3);
    assert_eq!(play.concerns(), []);
}

#[test]
fn a_channel_flaps_if_it_goes_back_to_a_node_but_not_in_a_rolling_restart() {
    let mut play = Play::healthy();
    let watch = |play: &mut Play, node: i64, state| {
        play.put(&format!("channelwatch/{node}/dml_0_77v0"), number(3, state));
    };
    for node in 20..30 {
        play.start(&format!("datanode-{node}"), node, node);
        [2, 3].into_iter().for_each(|state| watch(&mut play, node, state));
    }
    assert_eq!(play.concerns(), []);
    [5, 2, 3].repeat(5).into_iter().for_each(|state| watch(&mut play, 29, state));
    play.says(&[ChannelStuck], "was reopened 5 times");
    play.now += MINUTE;
    assert_eq!(play.concerns(), []);
    watch(&mut play, 29, 4);
    play.now += 12_000;
    play.says(&[ChannelStuck], "WatchFailure on datanode 29");
}

#[test]
fn a_new_channel_may_take_longer_to_open_than_one_that_was_in_use() {
    for (shard, patience_ms) in [(0, 12_000), (1, MINUTE)] {
        let mut play = Play::healthy();
        play.put(&format!("channelwatch/1/dml_0_77v{shard}"), number(3, 2));
        play.now += patience_ms - 1;
        assert_eq!(play.concerns(), []);
        play.now += 1;
        play.says(&[ChannelStuck], "ToWatch on datanode 1");
    }
}

#[test]
fn an_embedded_query_node_replaces_no_other() {
    let mut play = Play::streaming();
    play.kill(14);
    play.stop(14);
    play.register("querynode-16", 116, "QUERYNODE_STREAMING-EMBEDDED");
    assert!(play.process(16).embedded);
    play.says(&[ProcessDown, RoleMissing], "no querynode is running");
}

#[test]
fn a_dead_process_is_one_note_in_the_roles_of_its_version() {
    let mut play = Play::streaming();
    play.kill(11);
    play.says(&[ProcessDown, RoleMissing], "no mixcoord is running");
    let mut play = Play::streaming();
    [15, 115].into_iter().for_each(|lease| play.kill(lease));
    play.says(&[ProcessDown, RoleMissing, ChannelOrphaned], "no streamingnode is running");
    let mut play = Play::healthy();
    (1..=9).for_each(|id| play.stop(id));
    for (name, lease) in [("rootcoord", 20), ("proxy-20", 120), ("querynode-20", 220)] {
        play.register(name, lease, "");
        play.kill(lease);
    }
    play.says(&[ProcessDown, RoleMissing], "process 20 (proxy at h:120, querynode at h:220, root");
}

#[test]
fn a_failover_is_one_incident_from_the_disconnect_until_the_standby_is_active() {
    let mut play = Play::streaming();
    play.register("mixcoord-16", 16, "");
    play.kill(11);
    let killed_at = play.now;
    play.now += 16_000;
    play.says(&[ProcessDown], "DDL can fail; the standby takes over in 14 s");
    play.silence(11, 30_000);
    play.says(&[ProcessDown, OnlyStandby], "mixcoord 16 at h:16 is only a standby");
    assert_eq!(play.milvus().incidents()[0].until_ms, None);
    play.register("mixcoord", 16, "");
    play.says(&[ProcessDown], "the standby has taken over");
    let incident = &play.milvus().incidents()[0];
    assert_eq!((incident.from_ms, incident.until_ms), (killed_at, Some(play.now)));
}

#[test]
fn the_loss_of_an_owner_lasts_until_its_channels_are_open_on_a_living_node() {
    type Move = fn(&mut Play, u64, u64);
    let physical: Move = |play, node, state| {
        play.put(PHYSICAL, [nested(2, number(1, node)), number(3, state)].concat());
    };
    let watch: Move = |play, node, state| {
        play.put(&format!("channelwatch/{node}/dml_0_77v0"), number(3, state));
        (1..node).for_each(|old| play.delete(&format!("channelwatch/{old}/dml_0_77v0")));
    };
    // The diary begins with `session/id`, so it lacks this assignment, as after an import.
    let mut imported = Play::streaming();
    imported.root = "i/meta";
    imported.assign(1, 3);
    imported.put("session/id", "9");
    imported.register("mixcoord", 211, "");
    imported.register("streamingnode-15", 215, "");
    for (mut play, role, lease, assign) in [
        (Play::streaming(), "streamingnode", 15, physical),
        (imported, "streamingnode", 215, physical),
        (Play::healthy(), "datanode", 1, watch),
    ] {
        [20, 21].into_iter().for_each(|id| play.register(&format!("{role}-{id}"), id, ""));
        let first = |play: &Play| {
            let all = play.milvus().incidents();
            assert_eq!(all, play.milvus().checkup().overview.incidents);
            let is_first = |it: &_| format!("{it:?}").contains(&format!("at h:{lease}\""));
            all.into_iter().find(|it| it.roles == [role] && is_first(it)).unwrap()
        };
        let is_open = |play: &mut Play, step: &str| {
            play.now += 20 * MINUTE;
            let it = first(play);
            assert!(it.until_ms.is_none() && it.reported, "{role} {step}: {it:?}");
            assert!(it.effect.contains("its channels") && it.next.contains("1 channel"), "{it:?}");
        };
        play.kill(lease);
        play.silence(lease, 30_000);
        is_open(&mut play, "has ended");
        assign(&mut play, 20, 2);
        is_open(&mut play, "has a successor that has not opened it");
        play.kill(20);
        is_open(&mut play, "has lost that one too");
        assign(&mut play, 21, 2);
        let opened_ms = play.now + 1;
        assign(&mut play, 21, 3);
        play.now += MINUTE;
        assert_eq!(first(&play).until_ms, Some(opened_ms), "{role}");
        play.kill(21);
        assert_eq!(first(&play).until_ms, Some(opened_ms), "a later loss is another incident");
    }
}

#[test]
fn a_standby_alone_serves_nothing() {
    let mut play = Play::streaming();
    play.stop(11);
    play.register("mixcoord-16", 16, "");
    play.says(&[OnlyStandby], "no mixcoord is active");
}

#[test]
fn a_killed_proxy_of_2_6_is_reported_for_long_enough_to_alert() {
    let mut play = Play::streaming();
    play.register("proxy-16", 16, "");
    play.kill(12);
    play.silence(12, 30_000);
    play.now += 14 * MINUTE;
    play.says(&[ProcessDown], "proxy 12");
}

#[test]
fn the_session_of_a_restarted_proxy_blocks_for_the_rest_of_its_lease() {
    let mut play = Play::healthy();
    play.kill(5);
    play.start("proxy-10", 10, 5);
    play.now += 6_500;
    play.says(&[SessionStale], "proxy 5 at h:5 was replaced");
    play.says(&[SessionStale], "expires in 23 s");
}

#[test]
fn sessions_from_before_our_start_are_unheard_until_they_renew() {
    let mut play = Play::healthy();
    play.now += 5_000;
    play.start("proxy-10", 10, 10);
    let hearing = |it: LeaseRef| Hearing {
        silent_ms: Some(4_000),
        unheard_ms: (it.lease.0 > 2).then_some(4_000),
        ..Hearing::default()
    };
    let [only] = &play.milvus().heard(Some(hearing)).checkup().problems[..] else { panic!() };
    assert!(only.text.contains("7 of 10 sessions") && only.text.contains("26 s more"), "{only:?}");
}

#[test]
fn a_removed_channel_of_a_living_collection_is_wrong_unless_a_drop_is_under_way() {
    let (mut play, task) = (Play::streaming(), "streamingcoord-meta/broadcast-task/42");
    play.put(task, number(2, 1));
    play.put("datacoord-meta/channel-removal/dml_0_77v0", "removed");
    play.now += MINUTE - 10;
    assert_eq!(play.concerns(), []);
    play.now += 31_000;
    play.says(&[BroadcastStuck], "broadcast 42 has been pending");
    play.now += 10 * MINUTE;
    play.put("other", "");
    play.says(&[BroadcastStuck], "at least 5 min");
    play.put(task, number(2, 5));
    play.says(&[ChannelStuck], "its collection books exists");
    play.put(COLLECTION, collection("books", 2));
    assert_eq!(play.concerns(), []);
}

#[test]
fn a_channel_without_a_checkpoint_is_listed_and_in_time_stalled() {
    let mut play = Play::streaming();
    play.delete("datacoord-meta/channel-cp/dml_0_77v0");
    let value = [collection("books", 0), number(3, play.now << 18), nested(7, "dml_0_77v0")];
    play.put(COLLECTION, value.concat());
    assert_eq!(play.milvus().channels("books", "", 9)[0].1.owner, Some(15));
    assert_eq!(play.concerns(), []);
    play.now += 30 * MINUTE;
    play.says(&[CheckpointStalled], "has no checkpoint");
}

#[test]
fn an_old_checkpoint_of_a_dropped_collection_counts_while_a_node_recovers_from_it() {
    let (mut play, own) = (Play::streaming(), "datacoord-meta/channel-cp/dml_0_55v0");
    let old = (play.now - 40 * MINUTE) << 18;
    play.put(own, number(4, old));
    assert_eq!(play.concerns(), []);
    play.put("streamingnode-meta/wal/dml_0/vchannel/dml_0_55v0/schema/1", "");
    play.says(&[CheckpointHeld], "dml_0_55v0 of a dropped collection");
    play.delete(own);
    assert_eq!(play.concerns(), []);
    play.put("streamingnode-meta/wal/dml_0/consume-checkpoint", number(2, old));
    assert_eq!(play.concerns(), []);
}

#[test]
fn a_process_without_its_key_runs_until_it_hangs_up_or_falls_silent() {
    let mut play = Play::streaming();
    ["mixcoord", "proxy-12"].into_iter().for_each(|name| play.delete(&format!("session/{name}")));
    play.says(&[ProcessUnregistered], "mixcoord 11 at h:11, proxy 12 at h:12");
    assert!(!play.process(11).standby);
    // They were not heard between the start of this member and the delete.
    let unheard = Hearing { unheard_ms: Some(1_000), ..Hearing::default() };
    let states = play.milvus().heard(Some(|_| unheard)).processes(false);
    assert!(states.iter().all(|it| it.1.state != "unregistered"), "{states:?}");
    play.silence(12, 14_999);
    assert_eq!(play.process(12).state, "unregistered");
    play.silence(12, 1);
    play.says(&[ProcessUnregistered, RoleMissing], "no proxy is running");
    assert!(play.milvus().checkup().problems[1].remedy.starts_with("first stop every process"));
    play.kill(11);
    assert!(!play.concerns().contains(&ProcessUnregistered));
}

#[test]
fn a_milvus_with_loads_is_not_called_healthy_right_after_a_fault() {
    let mut play = Play::healthy();
    play.put("querycoord-collection-loadinfo/77", "");
    for (role, id) in [("querynode", 2), ("proxy", 5), ("indexnode", 9)] {
        play.kill(id);
        play.stop(id);
        play.now += 5_000;
        play.start(&format!("{role}-1{id}"), 10 + id, id);
    }
    play.says(&[Recovering], "querynode 2 at h:2 was lost, and replaced 15 s ago");
    play.now += 50_000;
    for (gap_ms, gap_ended_ago_ms, notes) in
        [(10_500, 0, 0), (20_000, 19_000, 1), (20_000, 20_000, 0)]
    {
        let heard = Hearing { gap_ms, gap_ended_ago_ms, ..Hearing::default() };
        let hearing = |it: LeaseRef| if it.lease.0 == 3 { heard } else { Hearing::default() };
        assert_eq!(play.milvus().heard(Some(hearing)).checkup().problems.len(), notes);
    }
}
