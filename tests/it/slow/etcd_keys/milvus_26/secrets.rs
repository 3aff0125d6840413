//! The password hashes of Milvus' users are in nothing that we show, whichever key holds them.

use std::process::Command;

use super::*;
use crate::etcd_http::Http;

/// How every bcrypt hash of Milvus begins.
const HASH: &[u8] = b"$2a$";
/// The exit code of an undo without `--yes`.
const PREVIEW: i32 = 4;

fn has_hash(bytes: &[u8]) -> bool {
    bytes.windows(HASH.len()).any(|it| it == HASH)
}

#[test]
fn no_command_and_no_call_of_the_page_shows_a_password_hash() {
    let dump = Dump::read("standalone-working");
    let secret = Vec::from_iter(dump.0.iter().filter(|it| has_hash(&it.1.0)).map(|it| it.0));
    assert!(secret.iter().any(|key| !key.contains("/credential/")), "{secret:?}");
    let group = Group::alone();
    group.must("milvus new");
    let mut play = Play::of(group, &dump);
    assert_eq!(play.dump(), dump, "the etcd port serves them whole");

    let revision = |play: &mut Play| play.0.status(1).unwrap().header.unwrap().revision;
    let written = revision(&mut play);
    play.0.must("backup save whole");
    let delete = |key: &&String| pb::DeleteRangeRequest {
        key: key.to_string().into(),
        ..Default::default()
    };
    play.txn(txn(secret.iter().map(delete).map(Op::RequestDeleteRange))).unwrap();
    let deleted = revision(&mut play);
    play.0.must("backup save deleted");

    let mut lines = vec![
        String::from("backup inspect whole"),
        String::from("backup inspect deleted"),
        format!("diff {written} {deleted}"),
        format!("undo {deleted}"),
        String::from("events --keys"),
    ];
    for key in &secret {
        lines.extend([format!("keys show {key}"), format!("keys show {key} --at {written}")]);
    }
    for line in lines.iter().flat_map(|it| [it.clone(), format!("{it} -o json")]) {
        let mut command = Command::new(tests::processes::quorate());
        command.env("QUORATE_COORDINATORS", play.0.coordinators()).current_dir(&play.0.folder);
        let said = command.args(line.split(' ')).output().unwrap();
        let code = if line.starts_with("undo") { PREVIEW } else { 0 };
        assert!(said.status.code() == Some(code) && !said.stdout.is_empty(), "{line}: {said:?}");
        assert!(!has_hash(&said.stdout) && !has_hash(&said.stderr), "{line}");
    }

    let page = Http::at(&play.0.members[0].addresses.http);
    let page = page.with("Host: localhost\r\nContent-Type: application/json");
    for (key, (value, _)) in &dump.0 {
        let asked = format!(r#"{{"key":"{}"}}"#, STANDARD.encode(key));
        let answer: Value = page.send("POST /ui/api/DescribeKey", &asked).all().1.parse().unwrap();
        let oldest = answer["versions"].as_array().unwrap().last().unwrap();
        let shown = STANDARD.decode(oldest["value"].as_str().unwrap()).unwrap();
        assert!(!has_hash(&shown) && !has_hash(answer.to_string().as_bytes()), "{key}");
        assert!(oldest["masked"] == true || shown == *value, "{key}");
        assert_eq!(oldest["value_bytes"], value.len().to_string());
    }
}
