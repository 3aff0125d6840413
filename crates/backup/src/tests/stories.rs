//! What the manual promises of lag, cost, retention and timelines.

use super::bucket::{Bucket, Mood};
use super::group::{Cluster, HOUR_MS, POLICY, pass};
use crate::fuzz::Hashed;
use crate::object::{Kind, Object, Point};
use crate::piece::Piece;
use crate::{Error, Policy, Reader, Until};

#[tokio::test(start_paused = true)]
async fn it_is_less_than_a_second_behind_and_an_empty_or_idle_group_uploads_nothing() {
    let bucket = Bucket::new(0);
    let cluster = Cluster::new("a", &bucket, POLICY);
    pass(HOUR_MS).await;
    assert_eq!((bucket.keys(""), cluster.status().lag_ms), (Vec::new(), 0));
    for _ in 0..400 {
        cluster.write(1, 250).await;
        let reach = bucket.catalog().await.timelines.first().and_then(|it| it.reach());
        assert!(reach.map_or(0, |it| it.index) + 4 > cluster.log.lock().last());
        assert!(cluster.status().lag_ms < 1_000);
    }
    pass(100_000).await;
    assert!(bucket.keys("").len() < 20, "small pieces are merged");
    bucket.requests.lock().clear();
    pass(HOUR_MS).await;
    assert_eq!(*bucket.requests.lock(), [("get", 75), ("list", 75)].into());
}

/// docs/backup-stores.md has these figures.
#[tokio::test(start_paused = true)]
async fn the_requests_of_a_day() {
    for (every_ms, most) in
        [(3_000, [31_000, 35_000, 1_900, 1_900]), (250, [118_000, 122_000, 1_900, 1_900])]
    {
        let bucket = Bucket::new(0);
        let cluster = Cluster::new("a", &bucket, POLICY);
        cluster.write(100, every_ms).await;
        bucket.requests.lock().clear();
        cluster.write(24 * HOUR_MS / 90 / every_ms, every_ms).await;
        let day = ["put", "get", "list", "delete"].map(|kind| bucket.requests.lock()[kind] * 90);
        println!("a write every {every_ms} ms: {day:?}");
        assert!(day.iter().zip(most).all(|(made, most)| *made <= most), "{day:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn retention_keeps_its_time_although_one_clock_jumps_and_always_the_newest_chain() {
    let bucket = Bucket::new(0);
    let cluster = Cluster::new("a", &bucket, Policy { keep_ms: HOUR_MS, ..POLICY });
    cluster.write(180, 60_000).await;
    let minutes_kept = async || {
        let [span] = bucket.catalog().await.timelines[0].spans()[..] else { panic!("a gap") };
        span.to.index - span.from.index
    };
    assert!((60..=77).contains(&minutes_kept().await));
    cluster.log.lock().clock_ahead_ms += 1_000 * HOUR_MS;
    cluster.write(10, 60_000).await;
    assert!((60..=77).contains(&minutes_kept().await));

    let small = Cluster::new("b", &bucket, Policy { keep_bytes: 1, ..POLICY });
    small.write(100, 5_000).await;
    pass(200_000).await;
    assert!(bucket.keys("g0-b").len() <= 3);
    assert_eq!(bucket.restore(Some("g0-b"), Until::End).await.unwrap().state, small.state());
}

#[tokio::test(start_paused = true)]
async fn an_outage_leaves_a_gap_only_if_the_log_was_purged() {
    let bucket = Bucket::new(0);
    let cluster = Cluster::new("a", &bucket, POLICY);
    for is_purged in [false, true] {
        cluster.write(5, 1_000).await;
        *bucket.mood.lock() = Mood::Away;
        cluster.write(100, 1_000).await;
        let inside = Until::Time(cluster.log.lock().now_ms() - 50_000);
        is_purged.then(|| cluster.purge());
        *bucket.mood.lock() = Mood::Well;
        pass(7_000).await;
        assert_eq!(bucket.restore(None, Until::End).await.unwrap().state, cluster.state());
        assert_eq!(bucket.catalog().await.timelines[0].spans().len(), 1 + usize::from(is_purged));
        assert_eq!(bucket.restore(None, inside).await.unwrap().entries_lost > 0, is_purged);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_group_is_the_default_only_while_the_old_one_has_not_gone_on() {
    let bucket = Bucket::new(0);
    let old = Cluster::new("a", &bucket, POLICY);
    old.write(5, 1_000).await;
    let before = Until::Time(old.log.lock().now_ms() - 1);
    let rehearsal = old.restored_as("b", 1);
    rehearsal.write(5, 1_000).await;
    assert_eq!(bucket.restore(None, Until::End).await.unwrap().state, rehearsal.state());
    assert_eq!(bucket.restore(None, before).await.unwrap().state, old.state());
    pass(60_000).await;
    let forks = Vec::from_iter(old.status().forks.into_iter().map(|it| it.timeline));
    assert_eq!((forks, rehearsal.status().rivals), (vec!["g1-b".into()], vec![]));
    old.write(1, 60_000).await;
    assert_eq!((rehearsal.status().rivals, old.status().strangers), (vec!["g0-a".into()], vec![]));
    assert!(matches!(bucket.restore(None, Until::End).await, Err(Error::Ambiguous(_))));
    assert_eq!(bucket.restore(Some("g0"), Until::End).await.unwrap().state, old.state());
    let real = old.restored_as("c", 2);
    real.write(1, 1_000).await;
    assert_eq!(bucket.restore(None, Until::End).await.unwrap().state, real.state());
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_was_ahead_does_not_keep_a_restored_group_from_being_the_default() {
    let bucket = Bucket::new(0);
    let mut old = Cluster::new("a", &bucket, POLICY);
    old.log.lock().clock_ahead_ms = 9_000 * HOUR_MS;
    old.write(5, 1_000).await;
    old.leaders.clear();
    old.log.lock().clock_ahead_ms = 0;
    let new = old.restored_as("b", 1);
    new.write(5, 1_000).await;
    assert_eq!(bucket.restore(None, Until::End).await.unwrap().state, new.state());
}

#[tokio::test(start_paused = true)]
async fn of_two_unrelated_groups_neither_is_the_default_however_new_or_often_restored() {
    let bucket = Bucket::new(0);
    let (ours, mut theirs) =
        (Cluster::new("a", &bucket, POLICY), Cluster::new("b", &bucket, POLICY));
    tokio::join!(ours.write(2, 1_000), theirs.write(3, 1_000));
    theirs.leaders.clear();
    let restored = theirs.restored_as("c", 1);
    restored.write(3, 30_000).await;
    let Err(Error::Ambiguous(both)) = bucket.restore(None, Until::End).await else { panic!() };
    assert!(both.starts_with("g0-a") && both.contains("g1-c"), "{both}");
    assert_eq!(both.matches("of an unrelated group").count(), 2, "{both}");
    assert_eq!([ours.status().strangers, restored.status().strangers], [["g1-c"], ["g0-a"]]);
    assert_eq!(bucket.restore(Some("g0-a"), Until::End).await.unwrap().state, ours.state());
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_the_disks_gets_a_timeline_of_its_own() {
    for writes_before_its_start in [5, 0] {
        let bucket = Bucket::new(0);
        let original = Cluster::new("a", &bucket, POLICY);
        original.write(10, 1_000).await;
        let disks = original.log.lock().clone();
        original.write(writes_before_its_start, 1_000).await;
        let copy = Cluster::start(disks, &bucket, POLICY);
        copy.write(3, 1_000).await;
        original.write(2, 1_000).await;
        let meanwhile = bucket.restore(None, Until::End).await;
        assert!(meanwhile.ok().is_none_or(|it| it.is_disputed), "nobody is chosen silently");
        pass(120_000).await;
        for cluster in [original, copy] {
            assert!(!cluster.status().forks.is_empty(), "both tell the operator");
            let restored = bucket.restore(Some(&cluster.status().timeline), Until::End).await;
            assert_eq!(restored.unwrap().state, cluster.state());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_that_differs_from_the_leader_is_found_unless_a_later_witness_agrees() {
    for is_body_wrong in [true, false] {
        let bucket = Bucket::new(0);
        let cluster = Cluster::new("a", &bucket, POLICY);
        cluster.write(3, 1_000).await;
        cluster.append(Some("put"));
        match (&mut cluster.log.lock().history[4].0, is_body_wrong) {
            (entry, true) => entry.body = Some("delete".into()),
            (entry, false) => entry.attested = Some((3, [9; 16])),
        }
        cluster.write(3, 1_000).await;
        let reader = Reader::new(&bucket.direct(), &bucket.catalog().await.timelines[0]);
        assert_eq!(
            reader.verify::<Hashed>().await.unwrap().damage.len(),
            usize::from(is_body_wrong)
        );
        assert_eq!(bucket.restore(None, Until::End).await.unwrap().is_disputed, is_body_wrong);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_replaces_a_snapshot_that_has_rotted() {
    let bucket = Bucket::new(0);
    let mut cluster = Cluster::new("a", &bucket, POLICY);
    cluster.write(10, 1_000).await;
    let key = bucket.keys(".snap").pop().unwrap();
    bucket.objects.0.lock().entry(key).and_modify(|it| it.0 = vec![0; it.0.len()].into());
    cluster.leaders.clear();
    cluster.elect();
    pass(10_000).await;
    assert_eq!(bucket.restore(None, Until::End).await.unwrap().state, cluster.state());
}

/// Backups outlive releases.
#[test]
fn names_and_pieces_keep_their_format() {
    let number = |value: u64| value.to_le_bytes().to_vec();
    let head = [vec![1], number(7), number(8), number(9)].concat();
    let entry = [vec![3], number(2), number(10), number(6), vec![5; 16], number(1), vec![4]];
    let raw = [head, entry.concat()].concat();
    let piece = Piece::decode(raw.clone().into()).unwrap();
    assert_eq!((piece.encode(), piece.after), (raw, Point { index: 7, mark: 8, time_ms: 9 }));
    let object = Object::new(
        "a",
        Kind::Piece { after: 7, raw_bytes: 75 },
        (piece.end(), piece.end().time_ms),
        b"x",
    );
    assert_eq!(
        object.name,
        "00000000000000000008-10-7867658a51197ee0-7-75-1-eaf06c6480b2cd11-424a1bf5.log"
    );
    assert_eq!(Object::parse("b", &object.name), None);
    assert_eq!(Object::parse("a", &object.name), Some(object));
}
