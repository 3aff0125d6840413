//! Goal: etcd's users and ours are one model, and a range holds on every member and port.
//! Method: real processes, called through the JSON gateway and the command line. What etcd itself
//! answers is compared in tests/etcd.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::members::{Group, others};
use tests::processes::wait_for;

use crate::etcd_http::{Http, alone};

const DENIED: &str = "etcdserver: permission denied";

fn key(name: &str) -> Value {
    json!({"key": STANDARD.encode(name)})
}

/// The user may read and write `a/`, through a role that is named like one of ours.
fn enable(http: &Http, tenant: &str) {
    let perm = json!({"permType": "READWRITE", "key": "YS8=", "range_end": "YTA="});
    http.must("auth/role/add", json!({"name": "administer"}));
    http.must("auth/role/grant", json!({"name": "administer", "perm": perm}));
    for (name, role) in [(tenant, "administer"), ("root", "root")] {
        http.must("auth/user/add", json!({"name": name, "password": "secret"}));
        http.must("auth/user/grant", json!({"user": name, "role": role}));
    }
    http.must("auth/enable", "");
}

fn log_in(http: &Http, name: &str) -> Http {
    let login = http.must("auth/authenticate", json!({"name": name, "password": "secret"}));
    http.with(&format!("Authorization: {}", login["token"].as_str().unwrap()))
}

fn save_token(group: &Group, name: &str) {
    std::fs::write(group.file("password"), "secret\r\n").unwrap();
    group.must(&format!("user login {name} --password-file password --token-out {name}"));
}

#[test]
fn a_change_of_rights_holds_at_once_on_another_member() {
    let (mut group, name) = (Group::found(None, |_| {}), "Zoë 100%");
    let [one, other] = others(group.agreed().0).map(|number| Http::of(&group, number));
    wait_for("the first read", || one.get("/health").0 == 200);
    enable(&one, name);
    other.refused("kv/put", key("a/1"), 400, "user name is empty");
    let (root, tenant) = (log_in(&one, "root"), log_in(&other, name));
    for _ in 0..20 {
        let mut watch = tenant.open("watch", json!({"create_request": key("a/1")}));
        assert_eq!(watch.message()["result"].get("canceled"), None);
        tenant.must("kv/put", key("a/1"));
        assert!(watch.message()["result"]["events"].is_array());
        tenant.refused("kv/put", key("b/1"), 403, DENIED);
        root.must("auth/user/revoke", json!({"name": name, "role": "administer"}));
        tenant.refused("kv/put", key("a/1"), 403, DENIED);
        root.must("kv/put", key("a/1"));
        tenant.refused("kv/range", key("a/1"), 403, DENIED);
        let ended = watch.message();
        assert_eq!(ended["error"]["grpc_code"], 14, "UNAVAILABLE, so that clients retry: {ended}");
        let mut again = tenant.open("watch", json!({"create_request": key("a/1")}));
        assert!(again.message()["result"]["cancel_reason"].as_str().unwrap().ends_with(DENIED));
        root.must("auth/user/grant", json!({"user": name, "role": "administer"}));
    }
    root.must("auth/disable", "");
    tenant.must("kv/put", key("b/1"));
    other.must("kv/put", key("b/1"));
}

#[test]
fn a_password_with_blanks_or_a_newline_at_its_ends_logs_in_as_it_was_set() {
    let (group, http) = alone();
    let users = [("root", "secret\n", "secret\n"), ("app", " secret ", " secret \n")];
    for (name, password, _) in users {
        http.must("auth/user/add", json!({"name": name, "password": password}));
    }
    http.must("auth/user/grant", json!({"user": "root", "role": "root"}));
    http.must("auth/enable", "");
    for (name, _, file) in users {
        std::fs::write(group.file("password"), file).unwrap();
        group.must(&format!("user login {name} --password-file password"));
    }
    group.says("user login root --password-file password", 8, "password");
}

#[test]
fn ranges_hold_for_commands_and_after_a_restore_and_a_lost_password_is_replaced() {
    let (mut group, http) = alone();
    for name in ["a/1", "b/1"] {
        http.must("kv/put", key(name));
    }
    let before = group.status(1).unwrap().header.unwrap().revision;
    enable(&http, "app");
    group.says("status", 8, "quorate user login root");
    for name in ["root", "app"] {
        save_token(&group, name);
    }
    group.must(&format!("keys show a/1 --at {before} --token-file app"));
    let past = format!("keys show b/1 --at {before}");
    for line in ["keys show b/1", "keys list", &past, "events", "snapshot save backup"] {
        assert_eq!(group.run(&format!("{line} --token-file app")).status.code(), Some(8), "{line}");
        assert!(group.run(&format!("{line} --token-file root")).status.success(), "{line}");
    }
    group.says("user remove root --token-file root", 4, "auth disable");
    let restore = format!("snapshot restore backup {}", group.listed(&[1]));
    for token in ["", " --token-file root"] {
        group.member(1).wipe();
        group.start(&[1]);
        group.must(&format!("{restore}{token}"));
    }
    wait_for("the first read", || Http::of(&group, 1).get("/health").0 == 200);
    assert_eq!(group.must(&format!("{restore} --token-file root"))["created"], false);
    let http = Http::of(&group, 1);
    wait_for("the first read", || http.get("/health").0 == 200);
    log_in(&http, "app").refused("kv/range", key("b/1"), 403, DENIED);
    group.member(1).stop();
    group.member(1).flags.push(String::from("--auth-ignore-auth-enable"));
    group.start(&[1]);
    let http = Http::of(&group, 1);
    wait_for("the first read", || http.get("/health").0 == 200);
    http.must("auth/user/changepw", json!({"name": "root", "password": "new"}));
    assert!(group.must("health").to_string().contains("auth.ignore_auth_enable"));
}

#[test]
fn root_gets_past_nothing_that_the_configuration_demands() {
    let (mut group, _) = alone();
    group.member(1).stop();
    group.member(1).flags.push(String::from("--auth-require-login"));
    group.start(&[1]);
    let http = Http::of(&group, 1);
    wait_for("the first read", || http.get("/health").0 == 200);
    http.refused("auth/user/add", json!({"name": "root"}), 400, "--role administer");
    std::fs::write(group.file("password"), "secret").unwrap();
    group.must("user add anna --role administer --password-file password");
    save_token(&group, "anna");
    group.must("user add reader --role read --password-file password --token-file anna");
    let [anna, reader] = ["anna", "reader"].map(|name| log_in(&http, name));
    enable(&anna, "app");
    let [root, app] = ["root", "app"].map(|name| log_in(&http, name));
    for route in ["auth/user/changepw", "auth/user/delete"] {
        root.refused(route, json!({"name": "anna"}), 403, DENIED);
    }
    save_token(&group, "root");
    group.says("user add boss --role administer --token-file root", 8, "has the role keys");
    root.must("auth/disable", "");
    assert_eq!(root.must("auth/status", "")["enabled"], true);
    http.refused("kv/range", key("a/1"), 400, "user name is empty");
    app.refused("kv/range", key("b/1"), 403, DENIED);
    reader.refused("kv/put", key("a/1"), 403, DENIED);
    anna.must("auth/user/grant", json!({"user": "reader", "role": "administer"}));
    reader.must("kv/put", key("a/1"));
    reader.must("kv/range", key("b/1"));
    reader.refused("kv/put", key("b/1"), 403, DENIED);
}
