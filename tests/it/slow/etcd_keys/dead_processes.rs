//! `milvus.revoke_dead_processes`, and sessions across a restart or restore of the group. The real
//! Milvus goes through the same in `tests/milvus`, but has no streaming node.

use tests::members::played::{Port, leases, register, renew};

use super::*;

fn states(group: &mut Group) -> Vec<String> {
    let rows = group.must("milvus processes");
    let state =
        |it: &serde_json::Value| format!("{} {}", it["server_id"], it["state"].as_str().unwrap());
    rows.as_array().unwrap().iter().map(state).collect()
}

fn revoking() -> Group {
    Group::found(None, |it| it.flags.push("--milvus-revoke-dead-processes".into()))
}

#[test]
fn a_streaming_node_loses_both_leases_and_those_that_only_look_dead_keep_theirs() {
    let group = &mut revoking();
    let [walled, stopped, shared, half, log, shards] =
        [1, 2, 4, 6, 7, 8].map(|id| Port::open(group, id));
    // A firewall rejects, and a load balancer restarts.
    let line = walled.register(group, "rootcoord", 1, "h");
    walled.listening.cancel();
    line.relay.abort();
    // After the balancer's restart, a twin has even its host name.
    stopped.register(group, "proxy", 2, "h").relay.abort();
    let _twin = stopped.register(group, "proxy", 3, "h");
    // The address of two hosts leads to the one that dies.
    let [here, elsewhere] =
        [4, 5].map(|id| shared.register(group, "datanode", id, &id.to_string()));
    elsewhere.relay.abort();
    shared.exit(&here);
    let _other_role = register(group, "querynode", 106, "h", "");
    half.exit(&half.register(group, "indexnode", 6, "h"));

    // So that each role has somebody to take over.
    let roles = ["rootcoord", "datanode", "indexnode", "streamingnode"];
    let _peers = Vec::from_iter((51..).zip(roles).map(|(id, it)| register(group, it, id, "p", "")));

    let lines = [
        log.register(group, "streamingnode", 7, "h"),
        shards.register(group, "querynode", 107, "h"),
    ];
    [log, shards].iter().zip(&lines).for_each(|(port, line)| port.exit(line));
    wait_for("the end of the lease", || !leases(group, 1).contains(&7));
    assert_eq!(leases(group, 1), [1, 2, 3, 4, 5, 6, 51, 52, 53, 54, 106]);
}

/// All signs are there, as when a proxy in front of a living process restarts.
#[test]
fn a_process_keeps_its_lease_until_another_could_take_over_its_work() {
    let group = &mut revoking();
    let [root, data, query, proxy] = [31, 32, 33, 34].map(|id| Port::open(group, id));
    for (port, role, id) in
        [(&root, "rootcoord", 31), (&data, "datacoord", 32), (&query, "querynode", 33)]
    {
        port.exit(&port.register(group, role, id, "h"));
    }
    let _peer = register(group, "proxy", 35, "h", "");
    proxy.exit(&proxy.register(group, "proxy", 34, "h"));
    wait_for("the end of the proxy", || !leases(group, 1).contains(&34));
    assert_eq!(leases(group, 1), [31, 32, 33, 35]);

    let _standby = register(group, "datacoord", 36, "h", "");
    wait_for("the end of the data coordinator", || !leases(group, 1).contains(&32));
    assert_eq!(leases(group, 1), [31, 33, 35, 36]);

    // A process has taken the id 37, and may be waiting for either session to end.
    let taken = pb::PutRequest { value: "38".into(), ..put("0/1/meta/session/id", 0) };
    let mut keys = group.keys(1);
    group.runtime.block_on(keys.put(taken)).unwrap();
    wait_for("the end of the others", || leases(group, 1) == [35, 36]);
}

#[test]
fn a_standalone_that_has_registered_only_its_nodes_takes_over_the_coordinators_too() {
    let group = &mut revoking();
    let [coordinator, node] = [41, 42].map(|id| Port::open(group, id));
    let lines = [
        coordinator.register(group, "rootcoord", 41, "h"),
        node.register(group, "indexnode", 141, "h"),
    ];
    let _restarted = register(group, "indexnode", 42, "h", "");
    let taken = pb::PutRequest { value: "43".into(), ..put("0/1/meta/session/id", 0) };
    let mut keys = group.keys(1);
    group.runtime.block_on(keys.put(taken)).unwrap();
    [coordinator, node].iter().zip(&lines).for_each(|(port, line)| port.exit(line));
    wait_for("the end of the old process", || leases(group, 1) == [42]);
}

#[test]
fn a_restart_ends_the_old_session_only_with_the_same_role_and_host_name() {
    let group = &mut revoking();
    let mut kept = Vec::new();
    for (id, role, host) in [(11, "proxy", "other"), (13, "datanode", "h"), (15, "proxy", "h")] {
        let port = Port::open(group, id);
        port.register(group, "proxy", id, "h").relay.abort();
        port.connections.send(()).unwrap();
        wait_for("the hang-up", || states(group).contains(&format!("{id} disconnected")));
        kept.push((register(group, role, id + 1, host, &port.address), port));
    }
    // Addresses that never accept. The renewals come from the second.
    let taken = ["127.31.0.21:0", "127.0.0.1:0"].map(|at| {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(at.parse().unwrap()).unwrap();
        socket
    });
    let _successors = [(21, &taken[0]), (23, &taken[1])].map(|(id, socket)| {
        let address = socket.local_addr().unwrap().to_string();
        register(group, "proxy", id, "h", &address).relay.abort();
        wait_for("the hang-up", || states(group).contains(&format!("{id} disconnected")));
        register(group, "proxy", id + 1, "h", &address)
    });
    wait_for("the end of the lease", || !leases(group, 1).contains(&23));
    assert_eq!(leases(group, 1), [11, 12, 13, 14, 16, 21, 22, 24]);
    group.says("health --milvus", 6, "was replaced, but still has its session");
}

#[test]
fn sessions_are_unheard_after_a_restart_and_a_new_leader_knows_which() {
    let group = &mut Group::found(None, |_| {});
    let _lines = [1, 2].map(|id| register(group, "proxy", id, "h", ""));
    assert_eq!(states(group), ["1 running", "2 running"]);
    (1..=3).for_each(|member| group.member(member).kill());
    group.start(&[1, 2, 3]);
    let leader = group.agreed().0;
    group.says("health --milvus", 6, "2 of 2 sessions were not heard since Quorate started");
    let _line = renew(group, tests::members::others(leader)[0], 1);
    wait_for("the renewal", || states(group) == ["1 running", "2 unheard"]);
    group.member(leader).kill();
    group.start(&[leader]);
    group.agreed();
    // Acknowledged only once the new leader has told a majority what it knows.
    let _line = register(group, "proxy", 3, "h", "");
    wait_for("the new leader's word", || states(group) == ["1 running", "2 unheard", "3 running"]);
}

#[test]
fn a_restore_ends_the_sessions_of_milvus_even_under_a_freeze_and_can_be_repeated() {
    let group = &mut Group::alone();
    let _line = register(group, "proxy", 1, "h", "");
    let _other = register(group, "cart", 2, "h", "");
    let (mut keys, cart) = (group.keys(1), put("0/1/meta/session/cart-2", 1));
    group.runtime.block_on(keys.put(pb::PutRequest { lease: 2, ..cart })).unwrap();
    group.must("snapshot save one.snap");
    group.must("etcd freeze");
    group.must("snapshot save frozen.snap");
    for (file, flag) in [("one", ""), ("one", " --milvus-is-stopped"), ("frozen", "")] {
        group.member(1).wipe();
        group.start(&[1]);
        let line = format!("snapshot restore {file}.snap {}{flag}", group.listed(&[1]));
        let [first, again] = [(); 2].map(|()| group.must(&line));
        assert_eq!([&first["created"], &again["created"]], [true, false]);
        assert_eq!(first["milvus_advice"].to_string().contains("stop it now"), flag.is_empty());
        assert_eq!(leases(group, 1), [2]);
    }
}
