//! When keys count as older than the files, for the command and for the guard alike.

use super::*;

async fn is_older(milvus: &Milvus) -> bool {
    let is_older = milvus.verify().await.verdict == Verdict::KeysOlder;
    assert_eq!(matches!(milvus.look().await, Look::Older { .. }), is_older);
    is_older
}

/// With more segments than are looked at. Returns all files.
fn filled(milvus: &Milvus) -> Vec<String> {
    Vec::from_iter((0..12).flat_map(|_| milvus.flush().1))
}

fn copy(milvus: &Milvus, paths: &[String]) {
    milvus.idle(86_400_000);
    paths.iter().rev().for_each(|path| {
        milvus.idle(1);
        milvus.touch(path);
    });
}

#[tokio::test]
async fn every_kind_of_later_write_shows_that_the_keys_were_rolled_back() {
    type Later = fn(&Milvus) -> Vec<String>;
    let cases: [(&str, bool, Later); 4] = [
        ("has rows from", true, |it| {
            it.pass(4_000);
            it.flush().1
        }),
        ("from a later start", true, |it| {
            it.idle(5_000);
            it.start();
            it.flush_of(None).1
        }),
        ("was written at", false, |it| {
            it.pass(200_000);
            it.flush_of(None).1
        }),
        ("was written at", false, |it| {
            it.pass(200_000);
            it.flush_of(Some(START_MS)).1
        }),
    ];
    for (evidence, outlasts_a_copy, later) in cases {
        let milvus = Milvus::new();
        let (older, keys) = (filled(&milvus), milvus.keys.borrow().clone());
        let newer = later(&milvus);
        assert!(!is_older(&milvus).await);
        let present = milvus.keys.replace(keys);
        milvus.idle(60_000);
        assert!(is_older(&milvus).await, "{evidence}");
        let report = milvus.verify().await;
        assert!(report.reason.contains(evidence) && report.unknown.paths == newer, "{report:?}");
        copy(&milvus, &[older, newer].concat());
        assert_eq!(is_older(&milvus).await, outlasts_a_copy, "{evidence}");
        milvus.keys.replace(present);
        assert_eq!(crate::known_to(&milvus, ROOT, &report).await, Ok(2));
    }
}

#[tokio::test]
async fn a_crash_an_outage_and_a_copy_of_the_files_do_not() {
    for has_heads in [true, false] {
        let milvus = Milvus::new();
        let (mut paths, row_ms) = (filled(&milvus), has_heads.then_some(START_MS + 2_000));
        milvus.idle(60_000);
        paths.extend(milvus.upload(row_ms).1);
        assert!(!is_older(&milvus).await);
        // A compaction that ends long after its coordinator.
        milvus.idle(3_600_000);
        let (result, late, _) = milvus.upload(row_ms);
        let task = crate::values::Compaction { results: vec![result], reserved: None };
        milvus.put("datacoord-meta/compaction-task/Mix/1/2", task.encode_to_vec());
        assert!(!is_older(&milvus).await);
        copy(&milvus, &[paths, late].concat());
        assert!(!is_older(&milvus).await);
        assert_eq!(milvus.verify().await.verdict, Verdict::Garbage);
    }
}

#[tokio::test]
async fn a_milvus_that_has_counted_past_the_bound_of_its_ids_does_not() {
    let milvus = Milvus::new();
    milvus.last_id.set(milvus.id() + (60_000 << 18));
    filled(&milvus);
    milvus.upload(None);
    assert!(!is_older(&milvus).await);
}

#[tokio::test]
async fn missing_files_beside_later_ones_are_a_compaction_that_the_keys_do_not_know() {
    let milvus = Milvus::new();
    let (paths, keys) = (filled(&milvus), milvus.keys.borrow().clone());
    milvus.pass(5_000);
    milvus.flush_of(Some(START_MS));
    fs::remove_file(milvus.path(&paths[0])).unwrap();
    milvus.keys.replace(keys);
    let report = milvus.verify().await;
    assert_eq!((report.verdict, report.damaged.len()), (Verdict::KeysOlder, 1));
}

#[tokio::test]
async fn a_start_under_a_pause_does_not_turn_the_lost_writes_into_garbage() {
    let milvus = Milvus::new();
    let (_, keys) = (filled(&milvus), milvus.keys.borrow().clone());
    milvus.pass(10_000);
    let (_, lost) = milvus.flush();
    milvus.keys.replace(keys);
    milvus.idle(1_000);
    let note = format!("{} {}", START_MS + 3_000, milvus.now_ms.get());
    let key = b"quorate/milvus/standstill/0-awaited-5/by-dev/meta".to_vec();
    milvus.keys.borrow_mut().insert(key, note.into());
    milvus.start();
    milvus.pass(5_000);
    milvus.flush();
    assert!(is_older(&milvus).await);
    assert_eq!(milvus.verify().await.unknown.paths, lost);
}

#[tokio::test]
async fn a_copy_of_a_damaged_storage_is_still_only_damaged() {
    let milvus = Milvus::new();
    let (known, orphan) = (filled(&milvus), milvus.upload(None).1);
    copy(&milvus, &[orphan, known.clone()].concat());
    fs::remove_file(milvus.path(&known[0])).unwrap();
    assert_eq!(milvus.verify().await.verdict, Verdict::FilesMissing);
}
