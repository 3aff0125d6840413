//! Greedy clients of a member with little memory, and a member that holds no state. The same in
//! real control groups, and all at once, is the storm in `tests/stores`.

use client::proto::channel_service_client::ChannelServiceClient;
use client::proto::{self as v1};
use proto::etcdserverpb::lease_client::LeaseClient;
use rustix::process::Signal;
use tests::members::{MEMBERS, others};
use tonic::Code;

use super::*;

const LIMIT_MIB: u64 = 160;

fn small_member() -> Group {
    let mut group = Group::default();
    group.add(None).flags.push(format!("--memory-bytes={LIMIT_MIB}MiB"));
    group.start(&[1]);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    group.agreed();
    group
}

#[test]
fn stalled_readers_lose_their_old_states_and_writes_go_on() {
    let mut group = small_member();
    let (writer, mut stalled, mut peak) = (connect(&mut group, 1), Vec::new(), 0);
    for _ in 0..12 {
        group.runtime.block_on(fill(&writer, 14, 1 << 20));
        let mut reader = kv(&connect(&mut group, 1));
        stalled.push(group.runtime.block_on(reader.range_stream(all())).unwrap().into_inner());
        peak = group.member(1).anonymous_mib().max(peak);
    }
    assert!(peak < LIMIT_MIB, "{peak} MiB");
    // A read that was ended never passes for a whole one.
    let ended = group.runtime.block_on(async {
        while stalled[0].message().await?.is_some() {}
        Ok::<_, tonic::Status>(())
    });
    let ended = ended.unwrap_err();
    // Where it ends within a message, gRPC has the client report that instead of our status.
    let is_cut = ended.code() == Code::Internal && ended.message().contains("Unexpected EOF");
    assert!(ended.code() == Code::Unavailable || is_cut, "{ended:?}");
}

#[test]
fn connections_are_refused_with_the_cause_while_others_are_served() {
    let mut group = small_member();
    server::raise_open_files();
    let (early, address) = (connect(&mut group, 1), group.member(1).addresses.etcd.clone());
    let (mut idle, mut refusal) = (Vec::new(), None);
    while refusal.is_none() && idle.len() < 3_000 {
        idle.extend((0..30).map(|_| std::net::TcpStream::connect(&address).unwrap()));
        let mut late = kv(&connect(&mut group, 1));
        refusal = group.runtime.block_on(late.range(all())).err();
    }
    let refusal = refusal.unwrap();
    assert_eq!(refusal.code(), Code::ResourceExhausted);
    assert!(refusal.message().contains("too little memory for connections"), "{refusal}");
    group.runtime.block_on(kv(&early).put(put("k", 10))).unwrap();
    assert!(group.must("health").to_string().contains("too little memory for connections"));
}

#[test]
fn health_is_answered_at_an_address_that_gets_no_more_connections() {
    let mut group = small_member();
    server::raise_open_files();
    let (address, mut idle) = (group.member(1).addresses.client.clone(), Vec::new());
    let is_refused = |group: &mut Group| {
        let mut late = ChannelServiceClient::new(group.channel(&address, &Default::default()));
        let listed = group.runtime.block_on(late.list_channels(v1::ListChannelsRequest::default()));
        listed.is_err_and(|it| it.code() == Code::ResourceExhausted)
    };
    while !is_refused(&mut group) {
        assert!(idle.len() < 3_000, "no connection was refused");
        idle.extend((0..30).map(|_| std::net::TcpStream::connect(&address).unwrap()));
    }
    assert!(group.must("health").to_string().contains("too little memory for connections"));
}

#[test]
fn a_client_that_leaks_leases_in_a_full_store_leaves_room_for_the_sessions_of_another() {
    let mut group = small_member();
    let [leaking, starting] = [(); 2].map(|()| connect(&mut group, 1));
    group.runtime.block_on(async {
        let mut numbers = 0..;
        for bytes in [1 << 20, 10_000] {
            while kv(&leaking).put(put(numbers.next().unwrap(), bytes)).await.is_ok() {}
        }
        let grant = async |channel: &Channel| {
            let asked = pb::LeaseGrantRequest { ttl: 600, id: 0 };
            LeaseClient::new(channel.clone()).lease_grant(asked).await
        };
        let mut refusal = None;
        while refusal.is_none() {
            let grants = futures::future::join_all((0..64).map(|_| grant(&leaking))).await;
            refusal = grants.into_iter().find_map(Result::err);
        }
        for _ in 0..10 {
            grant(&starting).await.unwrap();
        }
        assert!(refusal.unwrap().message().contains("128 leases a minute"));
    });
}

/// Until the leader no longer has the log that this member needs.
fn leave_behind(group: &mut Group, leader: u8, named: &client::Credentials) {
    let address = group.member(leader).addresses.etcd.clone();
    let writer = group.channel(&address, named);
    // So much may still wait in the sockets.
    let needed = group.status(leader).unwrap().last_log_index + 24;
    wait_for("the leader to purge its log", || {
        for _ in 0..32 {
            group.runtime.block_on(KvClient::new(writer.clone()).put(put("big", 1 << 20))).unwrap();
        }
        let address = group.member(leader).addresses.client.clone();
        group.must(&format!("snapshot take --timeout 2m --coordinators {address}"));
        let page = group.get(leader, "/metrics", named).1;
        let purged = page.lines().find_map(|line| line.strip_prefix("quorate_raft_purged_index "));
        purged.unwrap().parse::<u64>().unwrap() > needed
    });
}

#[test]
fn a_member_that_installs_a_snapshot_answers_nobody_from_its_empty_state_and_survives_a_kill() {
    const KEYS: i64 = 25_600;
    let mut group = Group::found(None, |member| member.flags.push("--auth-require-login".into()));
    let (leader, root) = (group.agreed().0, group.file("root"));
    let (follower, filler) = (others(leader)[0], connect(&mut group, leader));
    group.runtime.block_on(fill(&filler, KEYS.try_into().unwrap(), 10));
    group.must("channel add --collection 1 only");
    group.must("user add root --role administer --token-out root");
    group.environment.push(("QUORATE_TOKEN_FILE", "root"));
    let named = client::Credentials::default().with_token_file(&root).unwrap();
    for member in MEMBERS {
        let operator = group.operator(named.clone());
        let member = group.member(member);
        member.operator = operator.pinned(&member.addresses.client).unwrap();
    }
    let etcd = group.member(follower).addresses.etcd.clone();
    let api = group.member(follower).addresses.client.clone();
    let callers = [named.clone(), Default::default()];
    let callers = callers.map(|it| (group.channel(&etcd, &it), group.channel(&api, &it)));
    // Whether the member says that it is installing. No other answer may differ from the usual one.
    let ask = |group: &Group| {
        let mut is_installing = false;
        for ((etcd, api), is_named) in callers.iter().cloned().zip([true, false]) {
            let counting = pb::RangeRequest { serializable: true, count_only: true, ..all() };
            let keys = group.runtime.block_on(KvClient::new(etcd).range(counting));
            let consistency = v1::Consistency::Stale.into();
            let read = Some(v1::ReadOptions { consistency, ..Default::default() });
            let listing = v1::ListChannelsRequest { read, ..Default::default() };
            let listed =
                group.runtime.block_on(ChannelServiceClient::new(api).list_channels(listing));
            let keys = keys.map(|it| it.into_inner().count == KEYS);
            for answer in [keys, listed.map(|it| it.into_inner().channels.len() == 1)] {
                match answer {
                    Ok(is_right) => assert!(is_right && is_named),
                    Err(status) if status.code() == Code::Unavailable => {
                        is_installing |= status.message().contains("installing a snapshot");
                    }
                    Err(status) => assert!(!is_named, "{status}"),
                }
            }
        }
        is_installing
    };
    for is_killed in [false, true] {
        let mut reader = KvClient::new(callers[0].0.clone());
        let mut is_current = |group: &Group| {
            let counting = pb::RangeRequest { count_only: true, ..all() };
            group
                .runtime
                .block_on(reader.range(counting))
                .is_ok_and(|it| it.get_ref().count == KEYS)
        };
        wait_for("the follower to be current", || is_current(&group));
        group.member(follower).signal(Signal::STOP);
        leave_behind(&mut group, leader, &named);
        group.member(follower).signal(Signal::CONT);
        let begun = std::time::Instant::now();
        while !ask(&group) {
            assert!(begun.elapsed() < tests::harness::PATIENCE, "it never refused a call");
        }
        if is_killed {
            group.member(follower).kill();
            group.start(&[follower]);
            wait_for("the follower to be current", || is_current(&group));
        }
        while ask(&group) {}
    }
}
