//! Goal: no credential of Milvus is in anything that we show, whichever key or field holds it.
//! Method: a secret is planted wherever the recorded keys of 2.6 and 3.0 can take text.

use std::process::Command;

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use serde_json::json;

use super::*;
use crate::etcd_http::Http;

const SECRET: &str = "TopSecret";
/// The fields that may be shown, by a part of their key's name. Only names and paths are among
/// them; a pair has its name and value in the fields 1 and 2.
const HARMLESS: [(&str, &str); 17] = [
    ("/db-info/", "2"),
    ("/collection-info/", "2.1 7"),
    ("/aliases/", "1"),
    ("/partitions/", "2"),
    ("/fields/", "2 6.1 6.2"),
    ("datacoord-meta/s/", "4 15"),
    ("log/", "2.4"),
    ("/channel-cp/", "1"),
    ("/compaction-task/", "5 15 16"),
    ("/pchannel/", "1.1 2.2"),
    ("/segment-assign/", "4"),
    ("/schema/", "1.1 1.4.2"),
    ("/vchannel/", "1"),
    ("loadinfo/", "8"),
    ("/querycoord-replica/", "3 4 5 7"),
    ("-ResourceGroup/", "1 3"),
    ("/field-index/", "1.3 1.6.1 1.6.2"),
];

/// Number, type and bytes of each field; none: it is no message.
fn fields(mut rest: &[u8]) -> Option<Vec<(u32, WireType, &[u8])>> {
    let mut all = Vec::new();
    while !rest.is_empty() {
        let (number, kind) = decode_key(&mut rest).ok().filter(|it| it.0 < 200)?;
        let length = match kind {
            WireType::Varint => rest.iter().position(u8::is_ascii)? + 1,
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut rest).ok()?).ok()?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        all.push((number, kind, rest.split_off(..length)?));
    }
    Some(all)
}

fn append(out: &mut Vec<u8>, number: u32, kind: WireType, bytes: &[u8]) {
    encode_key(number, kind, out);
    if kind == WireType::LengthDelimited {
        encode_varint(bytes.len().try_into().unwrap(), out);
    }
    out.extend(bytes);
}

/// Each message also gets a field that no Milvus has yet.
fn planted(value: &[u8], path: &str, harmless: &str) -> Vec<u8> {
    if harmless.split(' ').any(|it| !path.is_empty() && it == &path[1..]) {
        return value.to_vec();
    }
    let is_text = value.iter().all(|byte| (b' '..=b'~').contains(byte));
    let Some(all) = fields(value).filter(|_| !is_text) else {
        return [value, SECRET.as_bytes()].concat();
    };
    let mut out = Vec::new();
    for (number, kind, bytes) in all {
        match kind {
            WireType::LengthDelimited => {
                append(
                    &mut out,
                    number,
                    kind,
                    &planted(bytes, &format!("{path}.{number}"), harmless),
                );
            }
            _ => append(&mut out, number, kind, bytes),
        }
    }
    append(&mut out, 199, WireType::LengthDelimited, SECRET.as_bytes());
    out
}

fn plant(key: &str, value: &[u8]) -> Vec<u8> {
    if key == ID || key.ends_with("session/version") || key.ends_with("imestamp") {
        return value.to_vec();
    }
    if let Ok(Value::Object(mut object)) = serde_json::from_slice(value) {
        object.insert("Later".into(), SECRET.into());
        object.insert("ServerLabels".into(), json!({ "token": SECRET }));
        return Value::Object(object).to_string().into();
    }
    planted(value, "", HARMLESS.iter().find(|it| key.contains(it.0)).map_or("", |it| it.1))
}

/// With the first of the recorded values of a key.
fn all_recorded_keys() -> Dump {
    let mut all = BTreeMap::new();
    for version in ["3.0", "2.6"] {
        let files = std::fs::read_dir(format!("{DATA}/milvus-{version}")).unwrap();
        let files = BTreeSet::from_iter(files.map(|it| it.unwrap().path().display().to_string()));
        for file in files.iter().filter(|it| it.ends_with(".json.zst")) {
            let dump = Dump::of_file(file).0.into_iter();
            for (key, (value, lease)) in dump.filter(|it| !it.0.starts_with("quorate/")) {
                all.entry(key.clone()).or_insert((plant(&key, &value), lease));
            }
        }
    }
    let parameter = [b"\x32\x0e\x0a\x01k\x12\x09", SECRET.as_bytes()].concat();
    all.insert(format!("{META}root-coord/fields/7/100"), (parameter, 0));
    for key in ["by-dev/meta/later-coord/7", "by-dev/later", "by-dev/config/later.name"] {
        all.insert(key.into(), (SECRET.into(), 0));
    }
    Dump(all)
}

fn has_secret(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let encoded = |pad: usize| STANDARD.encode(" ".repeat(pad) + SECRET)[4..10].to_owned();
    let numbers = format!("{:?}", SECRET.as_bytes());
    [SECRET, "$2a$", &encoded(0), &encoded(1), &encoded(2), numbers.trim_matches(['[', ']'])]
        .iter()
        .any(|form| text.contains(form))
}

impl Play {
    /// All that it prints.
    fn said(&self, line: &str) -> Vec<u8> {
        let mut command = Command::new(tests::processes::quorate());
        command.env("QUORATE_COORDINATORS", self.0.coordinators()).current_dir(&self.0.folder);
        let said = command.args(line.split(' ')).output().unwrap();
        assert!(!matches!(said.status.code(), Some(1..=3) | None), "{line}: {said:?}");
        [said.stdout, said.stderr].concat()
    }

    fn page(&self, call: &str, asked: &Value) -> Value {
        let page = Http::at(&self.0.members[0].addresses.http);
        let page = page.with("Host: localhost\r\nContent-Type: application/json");
        page.send(&format!("POST /ui/api/{call}"), &asked.to_string()).all().1.parse().unwrap()
    }

    fn revision_now(&mut self) -> u64 {
        self.0.status(1).unwrap().header.unwrap().revision
    }
}

#[test]
fn no_command_page_event_or_log_shows_a_planted_secret() {
    let dump = all_recorded_keys();
    let secret = Vec::from_iter(dump.0.iter().filter(|it| has_secret(&it.1.0)).map(|it| it.0));
    assert!(secret.len() > 1_000, "{}", secret.len());
    let mut play = Play::of(Group::alone(), &dump);
    assert_eq!(play.dump(), dump, "the etcd port serves them whole");
    let written = play.revision_now();
    let mut lines = Vec::from(
        ["health --milvus", "status", "etcd status", "events --keys --limit 0", "events --notable"]
            .map(String::from),
    );
    let lists = ["processes --ended", "channels", "collections", "space"];
    lines.extend(lists.map(|it| format!("milvus {it}")));
    lines.extend([format!("diff 3 {written} --limit 1000"), "backup inspect whole".into()]);
    lines.push(format!("keys show {}", secret[0]));
    play.0.must("backup save whole");
    let check = |play: &Play, lines: &[String]| {
        for line in lines.iter().flat_map(|it| [it.clone(), format!("{it} -o json")]) {
            assert!(!has_secret(&play.said(&line)), "{line}");
        }
    };
    check(&play, &lines);
    for call in ["DescribeMilvus", "ListMilvusCollections", "ScanKeys", "GetTimeline"] {
        assert!(!has_secret(play.page(call, &json!({})).to_string().as_bytes()), "{call}");
    }
    let mut decoded = 0;
    for key in &secret {
        let answer = play.page("DescribeKey", &json!({ "key": STANDARD.encode(key) }));
        assert!(!has_secret(answer.to_string().as_bytes()), "{key}: {answer}");
        assert_eq!(answer["versions"][0]["masked"], true, "{key}");
        decoded += usize::from(answer["versions"][0]["decoded"].is_object());
    }
    assert!(decoded > secret.len() / 2, "only {decoded} are still decoded");

    assert!(has_secret(&play.said(&format!("keys show {} --raw", secret[0]))));
    for call in ["DescribeKey", "ScanKeys"] {
        let refused = play.page(call, &json!({ "raw": true })).to_string();
        assert!(refused.contains("not on the page"), "{refused}");
    }
    play.delete("by-dev/");
    let deleted = play.revision_now();
    play.0.must("backup save deleted");
    lines.pop();
    lines.retain(|it| !it.starts_with("milvus"));
    lines.extend(["backup inspect deleted".into(), format!("undo {deleted}")]);
    check(&play, &lines);
    assert!(!has_secret(play.0.member(1).log().as_bytes()));
}

#[test]
fn the_root_path_of_a_deleted_or_half_imported_milvus_is_masked_and_no_other() {
    let mut play = Play(Group::alone(), 1);
    let is_shown = |play: &mut Play, key: &str| {
        play.txn(txn([Op::RequestPut(pb::PutRequest { value: SECRET.into(), ..put(key, 0) })]))
            .unwrap();
        has_secret(&play.said(&format!("keys show {key}")))
    };
    for key in ["app/config/max_tokens", "app/config/db.password", "app/meta/x", "a/later"] {
        assert!(is_shown(&mut play, key), "{key}");
    }
    for key in
        ["a/config/minio.secretAccessKey", "a/kv/gid/timestamp", "a/later", "b/c/field-index/1"]
    {
        assert!(!is_shown(&mut play, key), "{key}");
    }
    play.delete("a/");
    assert!(!has_secret(&play.said("keys show a/later")));
}
