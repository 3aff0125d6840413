//! What is missing, what is garbage, and what is not judged.

use std::collections::VecDeque;

use super::*;
use crate::place::{Found, Place};
use crate::values::{FieldIndex, FieldIndexEntry};

#[tokio::test]
async fn each_damaged_file_is_named_and_nothing_else() {
    for (at, kind) in
        ["insert log", "delete log", "statistics log", "index file"].into_iter().enumerate()
    {
        for (problem, content) in
            [("missing", None), ("empty", Some(&b""[..])), ("wrong size", Some(b"x"))]
        {
            let milvus = Milvus::new();
            let (_, (segment, paths), _) = (milvus.flush(), milvus.flush(), milvus.flush());
            match content {
                Some(content) => milvus.write(&paths[at], content),
                None => fs::remove_file(milvus.path(&paths[at])).unwrap(),
            }
            let report = milvus.verify().await;
            if problem == "wrong size" && matches!(at, 0 | 3) {
                assert_eq!(
                    (report.verdict, report.present.files, report.rows),
                    (Verdict::Sound, 12, 300)
                );
                continue;
            }
            let ([damage], Verdict::FilesMissing) = (&report.damaged[..], report.verdict) else {
                panic!("{kind} {problem}: {report:?}")
            };
            let found =
                Vec::from_iter(damage.problems.iter().map(|it| (&*it.path, it.kind, it.problem)));
            assert_eq!(found, [(&*paths[at], kind, problem)]);
            assert_eq!(
                (&*damage.segment.collection, damage.segment.segment_id),
                ("books", segment)
            );
            assert_eq!(damage.rows_at_stake, if at == 3 { 0 } else { 100 });
        }
    }
}

#[tokio::test]
async fn a_milvus_that_flushes_drops_and_collects_between_any_two_reads_is_sound() {
    for every in 1..=7 {
        let mut milvus = Milvus::new();
        let live = RefCell::new(VecDeque::from_iter((0..30).map(|_| milvus.flush())));
        let (calls, uploaded) = (Cell::new(0), RefCell::new(milvus.upload(None)));
        milvus.meanwhile = Some(Box::new(move |milvus| {
            calls.set(calls.get() + 1);
            if calls.get() % every != 0 {
                return;
            }
            milvus.pass(100);
            let (segment, paths, keys) = uploaded.replace(milvus.upload(None));
            keys.into_iter().for_each(|(path, value)| milvus.put(&path, value));
            milvus.set_state(segment, 4);
            let mut live = live.borrow_mut();
            live.push_back((segment, paths));
            milvus.forget(live.pop_front().unwrap().0);
            for (segment, paths) in live.iter().take(2) {
                milvus.set_state(*segment, 6);
                paths.iter().for_each(|path| drop(fs::remove_file(milvus.path(path))));
            }
        }));
        for _ in 0..3 {
            let report = milvus.verify().await;
            assert_eq!(report.verdict, Verdict::Sound, "{every}: {report:?}");
            assert!(report.present.files > 0 && report.pending.files > 0);
        }
    }
}

#[tokio::test]
async fn garbage_is_what_no_key_names_and_milvus_does_not_keep() {
    let milvus = Milvus::new();
    let ((dropped, _), (kept, _), (_, orphans, _)) =
        (milvus.flush(), milvus.flush(), milvus.upload(None));
    milvus.set_state(dropped, 6);
    milvus.write(&format!("insert_log/7/8/{kept}/100/5"), b"x");
    for other in ["insert_log/.DS_Store", "cache/1", "lost+found/insert_log/1/2/3/4/5"] {
        milvus.write(other, b"x");
    }
    milvus.pass(3_600_000);
    let report = milvus.verify().await;
    assert_eq!((report.verdict, &report.unknown.paths), (Verdict::Garbage, &orphans));
    let tallies =
        [report.present, report.dropped, report.pending, report.other, report.unknown.all];
    assert_eq!((tallies.map(|it| it.files), report.unknown.all.bytes), ([4, 4, 1, 2, 4], 320));
}

#[tokio::test]
async fn a_file_that_a_key_names_is_found_whatever_its_name_looks_like() {
    let inverted = [".managed.json_0", "meta.json_0", "3f1c.fieldnorm_0", "index_null_offset_0"];
    let others = ["_disk.index_0", "index_file.bgi_0", "SPARSE_INVERTED_INDEX", "a/.b", "a b"];
    let milvus = Milvus::new();
    let (segment, _) = milvus.flush();
    let files = Vec::from_iter(inverted.iter().chain(&others).map(|it| String::from(*it)));
    let mut paths =
        Vec::from_iter(files.iter().map(|it| format!("index_files/5/1/8/{segment}/{it}")));
    let index = SegmentIndex { index: 9, version: 1, state: 3, files, is_deleted: false };
    milvus.put(&format!("segment-index/7/8/{segment}/5"), index.encode_to_vec());
    let mut of_field = |folder: &str, name: &str, format| {
        paths.push(format!("{folder}/6/1/7/8/{segment}/101/{name}"));
        let files = vec![name.into()];
        let index = Some(FieldIndex { field: 101, version: 1, files, build: 6, format });
        vec![FieldIndexEntry { index }]
    };
    let info = SegmentInfo {
        rows: 100,
        state: 4,
        text_indexes: of_field("text_log", ".managed.json_0", 0),
        json_indexes: of_field("json_stats/3", "shared_key_index/.managed.json_0", 3),
        ..SegmentInfo::default()
    };
    milvus.put(&format!("datacoord-meta/s/7/8/{segment}"), info.encode_to_vec());
    paths.iter().for_each(|path| milvus.write(path, b"x"));
    milvus.write(&format!("index_files/5/1/8/{segment}/.DS_Store"), b"x");
    milvus.pass(3_600_000);
    let report = milvus.verify().await;
    assert_eq!((report.verdict, report.other.files), (Verdict::Sound, 1), "{report:?}");
    for path in &paths {
        fs::remove_file(milvus.path(path)).unwrap();
        let report = milvus.verify().await;
        let [problem] = &report.damaged[0].problems[..] else { panic!("{report:?}") };
        assert_eq!(problem.path, *path);
        assert_eq!(problem.can_be_rebuilt(), path.starts_with("index_files"));
        milvus.write(path, b"x");
    }
}

#[tokio::test]
async fn a_wrong_place_is_no_loss() {
    let (milvus, stranger) = (Milvus::new(), Milvus::new());
    let (_, paths) = milvus.flush();
    stranger.write("insert_log/70/80/90/100/5", b"x");
    stranger.write(&format!("a b/files/{}", paths[0]), b"x");
    fs::create_dir(stranger.path("empty")).unwrap();
    for (folder, words) in [
        ("absent", "does not exist"),
        ("empty", "no file of any Milvus"),
        ("", "add `/a b/files`"),
        ("insert_log", "no file of any Milvus"),
    ] {
        let report = milvus.verify_in(&Location::Directory(stranger.path(folder))).await;
        assert!(report.verdict == Verdict::WrongPlace && report.damaged.is_empty(), "{report:?}");
        assert!(report.reason.contains(words), "{report:?}");
    }
    // Keys that know none of the files, as those of a Milvus that began anew.
    fs::remove_dir_all(stranger.path("a b")).unwrap();
    stranger.pass(3_600_000);
    assert!(
        stranger
            .verify()
            .await
            .summary()
            .contains("only files of collections that the keys do not")
    );
}

#[tokio::test]
async fn an_unknown_layout_is_never_sound() {
    let changes: [fn(&Milvus); 5] = [
        |it| it.write("insert_log/7/8/9/_data/a.parquet", b"x"),
        |it| it.put("session/version", b"3.0.0".into()),
        |it| it.put("datacoord-meta/s/7/8/9", b"\xff".into()),
        |it| it.put("datacoord-meta/binlog/7/8/x/1", Vec::new()),
        |it| {
            let info = SegmentInfo { state: 4, manifest: b"m".into(), ..SegmentInfo::default() };
            it.put("datacoord-meta/s/7/8/9", info.encode_to_vec());
        },
    ];
    for change in changes {
        let milvus = Milvus::new();
        milvus.flush();
        change(&milvus);
        assert_eq!(milvus.verify().await.verdict, Verdict::NotChecked);
    }
}

#[tokio::test]
async fn flushed_rows_that_no_key_lists_are_at_stake() {
    let milvus = Milvus::new();
    let (_, (segment, _)) = (milvus.flush(), milvus.flush());
    milvus
        .keys
        .borrow_mut()
        .remove(format!("by-dev/meta/datacoord-meta/binlog/7/8/{segment}/100").as_bytes());
    let report = milvus.verify().await;
    assert_eq!(report.summary(), "files are missing: 1 segment with 100 rows cannot be loaded");
}

#[tokio::test]
async fn a_closed_segment_of_woodpecker_needs_its_files_until_it_is_truncated() {
    let milvus = Milvus::new();
    milvus.flush();
    milvus.put("streamingcoord-meta/pchannel/dml_0", Vec::new());
    let put = |path: &str, value: &[u8]| {
        milvus.keys.borrow_mut().insert(format!("woodpecker/logs/{path}").into(), value.into())
    };
    put("dml_0", &[8, 3, 64, 1]);
    put("of-another", &[8, 4]);
    for path in
        ["dml_0/segments/0", "dml_0/segments/1", "dml_0/segments/2", "of-another/segments/0"]
    {
        put(path, &[32, 2, 48, 5]);
    }
    assert!(milvus.verify().await.remarks[0].contains("not checked"));
    milvus.write("wp/3/2/0.blk", b"x");
    assert_eq!(milvus.verify().await.missing_log_segments, ["dml_0/1"]);
    milvus.write("wp/3/1/0.blk", b"x");
    assert_eq!(milvus.verify().await.verdict, Verdict::Sound);
    milvus.idle(10_000);
    milvus.write("wp/3/3/0.blk", b"x");
    assert_eq!(milvus.verify().await.verdict, Verdict::KeysOlder);
    assert!(matches!(milvus.look().await, Look::Older { .. }));
}

#[test]
fn a_path_is_known_only_as_milvus_spells_it() {
    for path in
        ["delta_log/7/-1/9/5", "bm25_stats/7/8/9/0/5", "index_files/5/1/8/9/a_0", "text_log/1/x"]
    {
        let Found::Known(place) = Place::find(path) else { panic!("{path}") };
        assert_eq!(place.to_string(), path);
    }
    for path in
        ["delta_log/7/8/9/05", "delta_log/7/8/9/+5", "delta_log/7/8/9/1/5", "insert_log/7/8/9/5"]
    {
        assert!(matches!(Place::find(path), Found::InSegment(_)), "{path}");
    }
}
