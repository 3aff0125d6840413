//! Goal: a secured group knows who calls, says so in its audit, and keeps one caller from taking
//! all of it. Method: real processes, and the commands of an operator.

use client::proto::{GetStatusRequest, WatchRequest, event_service_client::EventServiceClient};
use proto::etcdserverpb::auth_client::AuthClient;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::{AuthenticateRequest, PutRequest};
use tests::members::{AS_MEMBER, Group, MEMBERS, others};
use tests::processes::wait_for;
use tonic::Code;

fn wait_in_audit(group: &Group, actor: &str, text: &str) {
    wait_for(&format!("{text} of {actor} in the audit"), || {
        let audit = group.run(&format!("events --audit --actor {actor}"));
        String::from_utf8_lossy(&audit.stdout).contains(text)
    });
}

#[test]
fn the_audit_names_who_it_was_and_what_was_refused() {
    let mut group = Group::secured(&MEMBERS, |_| {});
    group.user("anna", "operate");
    group.user("fleet", "worker");
    group.must("rg create first --token-file anna --actor somebody");
    group.must("channel watch --collection 1 hidden kept");
    group.must("channel remove hidden --token-file anna --actor worker:w");
    group.says("rg create second --token-file anna --actor root", 8, "another user than anna");
    group.says("channel drop kept --token-file fleet", 8, "needs the role operate");
    group.must("snapshot save backup --token-file anna");
    let follower = others(group.agreed().0)[0];
    let follower = group.member(follower).addresses.client.clone();
    let list = format!("user list --coordinators {follower} --token-file");
    group.says(&format!("{list} anna"), 8, "needs the role administer");
    std::fs::write(group.file("forged"), client::new_token("root").unwrap()).unwrap();
    group.says(&format!("{list} forged"), 8, "is wrong, or was revoked");
    for text in ["first", "hidden", "actor root", "CallAllowed Backup", "CallRefused ListUsers"] {
        wait_in_audit(&group, "anna", text);
    }
    wait_in_audit(&group, "anonymous", "CallRefused ListUsers from 127.");
    wait_in_audit(&group, "member-certificate", "AddUser root");
}

#[test]
fn a_revoked_token_ends_its_streams_and_a_member_can_let_an_administrator_in_again() {
    let mut group = Group::secured(&[1], |_| {});
    let channel = group.channel(&group.coordinators(), &group.user("ben", "read"));
    let mut events = EventServiceClient::new(channel);
    let watch = group.runtime.block_on(events.watch(WatchRequest::default()));
    let mut watch = watch.unwrap().into_inner();
    group.says("user add ben --role read --token-out spare", 4, "exists already");
    assert!(!group.file("spare").exists());
    group.must("user update ben --token-out spare");
    group.must("rg create secret");
    let ended = loop {
        match group.runtime.block_on(watch.message()) {
            Ok(message) => assert!(!format!("{:?}", message.unwrap()).contains("secret")),
            Err(status) => break status,
        }
    };
    assert_eq!(ended.code(), Code::Unauthenticated, "{ended}");
    assert_eq!(group.must("user whoami --token-file spare")["role"], "read");

    group.must("user remove root");
    group.says("status", 8, "was revoked");
    let added = group.must(&format!("user add root --role administer {AS_MEMBER}"));
    let token = added["token"].as_str().unwrap();
    let wide = format!("\u{feff} {token}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write::<_, Vec<u8>>(group.file("root"), wide).unwrap();
    group.member(1).kill();
    group.start(&[1]);
    assert_eq!(group.must("user list").as_array().unwrap().len(), 2);
    let mut search = std::process::Command::new("grep");
    let found = search.args(["-rlF", token, "1", "1.log"]).current_dir(&group.folder).status();
    assert_eq!(found.unwrap().code(), Some(1), "the token is in no file of the member");
}

#[test]
fn a_client_of_etcd_logs_in_at_one_member_and_writes_at_another() {
    let group = Group::secured(&MEMBERS, |_| {});
    std::fs::write(group.file("password"), "grüne Soße\r\n").unwrap();
    group.must("user add app --role worker --password-file password");
    let at = |at: usize| group.channel(&group.members[at].addresses.etcd, &group.anonymous());
    let log_in = |name: &str, password: &str| {
        let request = AuthenticateRequest { name: name.into(), password: password.into() };
        let answer = group.runtime.block_on(AuthClient::new(at(0)).authenticate(request));
        answer.map(|answer| answer.into_inner().token)
    };
    let root = std::fs::read_to_string(group.file("root")).unwrap();
    for (name, password) in [("app", "wrong"), ("app", root.trim()), ("nobody", ""), ("", "")] {
        assert!(log_in(name, password).unwrap_err().message().contains("authentication failed"));
    }
    for (name, password) in [("app", "grüne Soße"), ("root", root.trim())] {
        let mut put = tonic::Request::new(PutRequest { key: name.into(), ..Default::default() });
        put.metadata_mut().insert("token", log_in(name, password).unwrap().parse().unwrap());
        group.runtime.block_on(KvClient::new(at(1)).put(put)).unwrap();
    }
    wait_in_audit(&group, "anonymous", "CallRefused Authenticate");
}

#[test]
fn a_caller_over_a_limit_is_told_its_name_and_others_go_on() {
    let group = Group::secured(&[1], |_| {});
    for (limit, max, path) in [
        ("streams", 3, "/quorate.v1.EventService/Watch"),
        ("requests_per_second", 3, "/quorate.v1.AdminService/GetVersion"),
        ("bytes_per_second", 4_000, "/quorate.v1.AdminService/GetSettings"),
    ] {
        let [broken, other] = ["a", "b"].map(|who| group.user(&format!("{who}{limit}"), "read"));
        group.reconfigure(&format!("limits.{limit} = {max}"));
        let [channel, other] = [&broken, &other].map(|it| group.channel(&group.coordinators(), it));
        let calls: Vec<_> = (0..20).map(|_| group.call(&channel, path).unwrap()).collect();
        assert_eq!(calls[0].0.code(), Code::Ok);
        let refused = &calls.iter().find(|(status, _)| status.code() != Code::Ok).unwrap().0;
        assert_eq!(refused.message(), format!("this caller is over limits.{limit} = {max}"));
        assert_eq!(group.call(&other, path).unwrap().0.code(), Code::Ok);
        drop(calls);
        let patient = group.operator(broken);
        group.runtime.block_on(patient.get_status(GetStatusRequest::default())).unwrap();
    }
}
