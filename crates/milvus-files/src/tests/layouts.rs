//! The guard on layouts whose files the check does not know, with what a real Milvus 3.0 wrote.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::*;

fn read(name: &str) -> String {
    let path = format!("{}/../../tests/data/milvus-3.0/{name}.zst", env!("CARGO_MANIFEST_DIR"));
    String::from_utf8(zstd::decode_all(File::open(path).unwrap()).unwrap()).unwrap()
}

/// With the paths of its files, each changed by `renamed`.
fn recorded(name: &str, renamed: fn(&str) -> String) -> (Milvus, Vec<String>) {
    let milvus = Milvus::new();
    let dump: Value = serde_json::from_str(&read(&format!("{name}.json"))).unwrap();
    let bytes = |it: &Value| STANDARD.decode(it.as_str().unwrap_or_default()).unwrap();
    let pairs = dump["kvs"].as_array().unwrap().iter();
    let pairs = pairs.map(|it| (bytes(&it["key"]), bytes(&it["value"])));
    milvus.keys.replace(pairs.filter(|it| !it.0.starts_with(b"quorate/")).collect());
    let mut paths = Vec::new();
    for line in read(&format!("{name}.files.tsv")).lines() {
        let [time, _, path] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let Some(path) = path.strip_prefix("files/") else { continue };
        let stored = time.parse::<jiff::Timestamp>().unwrap().as_millisecond();
        milvus.now_ms.set(stored.try_into().unwrap());
        paths.push(renamed(path));
        milvus.write(&renamed(path), b"x");
    }
    milvus.idle(3_600_000);
    (milvus, paths)
}

#[tokio::test]
async fn old_disks_are_recognised_in_every_layout_and_present_ones_are_not() {
    let layouts: [fn(&str) -> String; 2] = [str::to_owned, |it| it.replace("/_", "/later/")];
    for (kind, renamed) in
        ["standalone", "manifests"].into_iter().zip(layouts).chain([("manifests", layouts[0])])
    {
        let found = recorded(&format!("{kind}-old-disks"), renamed).0.look().await;
        assert!(matches!(found, Look::Older { .. }), "{kind}: {found:?}");
        let (milvus, paths) = recorded(&format!("{kind}-working"), renamed);
        assert_eq!(milvus.look().await, Look::Agrees, "{kind}");
        // A copy of the files.
        paths.iter().for_each(|path| milvus.touch(path));
        assert_eq!(milvus.look().await, Look::Agrees, "{kind}");
    }
}

#[tokio::test]
async fn a_segment_folder_that_no_key_expects_counts_only_when_it_is_late() {
    for (late_ms, is_older) in [(60_000, false), (200_000, true)] {
        let milvus = Milvus::new();
        milvus.flush();
        milvus.idle(late_ms);
        milvus.write(&format!("insert_log/7/8/{}/_data/0_a.parquet", milvus.id()), b"x");
        assert_eq!(matches!(milvus.look().await, Look::Older { .. }), is_older);
    }
}

#[tokio::test]
async fn what_cannot_be_judged_does_not_agree() {
    let (moved, _) = recorded("manifests-old-disks", |it| it.replace("insert_log/", "segments/"));
    assert!(matches!(moved.look().await, Look::Elsewhere(_) | Look::Unreadable(_)));

    let milvus = Milvus::new();
    milvus.flush();
    milvus.write("insert_log/notes.txt", b"x");
    milvus.idle(200_000);
    milvus.write("insert_log/7/8/lobs/101/_data/a.vx", b"x");
    assert_eq!(milvus.look().await, Look::Agrees);
    milvus.write("insert_log/v4/a", b"x");
    assert!(matches!(milvus.look().await, Look::Unreadable(why) if why.contains("v4/a")));
}
