//! The watch of shard leaders and the cache behind it.
//! Run by `cargo test -p quorate-client`.

use std::sync::Arc;

use quorate_client::proto::WatchShardLeadersResponse;
use quorate_client::{Endpoints, LeaderChange, Leaders, Operator, Options, ShardLeaderCache};
use tokio::time::timeout;

use crate::fake::{Fake, PATIENCE, Stance};
use crate::fake_query::STALE_READ_MS;
use crate::query::{skip, until};

fn operator(fakes: &[&Fake]) -> Operator {
    let addresses = fakes.iter().map(|fake| fake.address.as_str());
    let endpoints = Endpoints::from_addresses(addresses).expect("well formed");
    Operator::connect(&endpoints, Options::default())
}

fn changed(revision: u64, collection_ids: &[u64]) -> WatchShardLeadersResponse {
    let collection_ids = collection_ids.to_vec();
    WatchShardLeadersResponse { revision, collection_ids, ..Default::default() }
}

#[tokio::test]
async fn a_watch_goes_on_elsewhere_from_its_last_revision() {
    let mut first = Fake::start(Stance::Leads).await;
    let mut second = Fake::start(Stance::Leads).await;
    let mut watch = operator(&[&first, &second]).watch_shard_leaders("p1");
    let served = async {
        let stream = first.leaders().await;
        stream.send(Ok(changed(7, &[]))).await.expect("read");
        stream.send(Ok(changed(8, &[3, 4]))).await.expect("read");
        stream
    };
    let (change, stream) = tokio::join!(watch.next(), served);
    assert_eq!(change.expect("served"), LeaderChange::Everything { revision: 7 });
    let change = watch.next().await;
    let expected = LeaderChange::Collections { revision: 8, collection_ids: vec![3, 4] };
    assert_eq!(change.expect("served"), expected);
    drop(stream);
    drop(first);
    let served = async {
        let stream = second.leaders().await;
        let all = WatchShardLeadersResponse { revision: 20, everything: true, ..changed(0, &[]) };
        stream.send(Ok(all)).await.expect("read");
    };
    let (change, ()) = tokio::join!(watch.next(), served);
    assert_eq!(change.expect("served"), LeaderChange::Everything { revision: 20 });
    assert_eq!(second.query().watched_from(), [8]);
}

#[tokio::test]
async fn the_first_change_of_a_watch_says_from_when_on_it_tells() {
    let mut first = Fake::start(Stance::Leads).await;
    let mut watch = operator(&[&first]).watch_shard_leaders("p1");
    watch.opened().await.expect("served");
    // It breaks before its first revision.
    drop(first.leaders().await);
    let served = async {
        let stream = first.leaders().await;
        stream.send(Ok(changed(9, &[]))).await.expect("read");
        stream
    };
    let (change, _stream) = tokio::join!(watch.next(), served);
    assert_eq!(change.expect("served"), LeaderChange::Everything { revision: 9 });
    assert_eq!(first.query().watched_from(), [0, 0]);
}

/// 1. The cache knows leaders. 2. Its watch breaks. 3. A leader dies. 4. The watch is served again,
/// and has said nothing yet.
#[tokio::test]
async fn nothing_of_before_a_break_is_answered_after_it() {
    let mut leader = Fake::start(Stance::Leads).await;
    leader.query().set_leader(1, 5);
    let cache = Arc::new(ShardLeaderCache::new(operator(&[&leader])));
    let running = Arc::clone(&cache);
    let following = tokio::spawn(async move { running.run("p1").await });
    let stream = leader.leaders().await;
    stream.send(Ok(changed(5, &[]))).await.expect("read");
    kept(&cache, 3).await;
    leader.query().set_leader(2, 8);
    drop(stream);
    let stream = leader.leaders().await;
    assert_eq!(cache.leaders(3).await.expect("answered").shards[0].leaders[0].node_id, 2);
    assert!(!cache.is_kept(3), "not before the first message");
    stream.send(Ok(changed(8, &[3]))).await.expect("read");
    kept(&cache, 3).await;
    following.abort();
}

/// 1. Leaders are read. 2. They change. 3. The coordinator begins the watch, after the change.
#[tokio::test]
async fn what_was_read_before_the_watch_began_is_not_kept() {
    let mut leader = Fake::start(Stance::Leads).await;
    leader.query().set_leader(1, 5);
    let cache = Arc::new(ShardLeaderCache::new(operator(&[&leader])));
    let running = Arc::clone(&cache);
    let following = tokio::spawn(async move { running.run("p1").await });
    let stream = leader.leaders().await;
    stream.send(Ok(changed(6, &[]))).await.expect("read");
    let at_least = async {
        while leader.query().leaders_asked().last() != Some(&6) {
            cache.leaders(3).await.expect("answered");
        }
    };
    timeout(PATIENCE, at_least).await.expect("asked at the revision of the watch");
    assert!(!cache.is_kept(3), "of revision 5, and nobody tells what 6 changed");
    leader.query().set_leader(2, 6);
    kept(&cache, 3).await;
    assert_eq!(cache.leaders(3).await.expect("kept").shards[0].leaders[0].node_id, 2);
    following.abort();
}

/// Asks until the answer is kept.
async fn kept(cache: &ShardLeaderCache, collection_id: u64) {
    let kept = async {
        while !cache.is_kept(collection_id) {
            cache.leaders(collection_id).await.expect("answered");
        }
    };
    timeout(PATIENCE, kept).await.expect("followed in time");
}

#[tokio::test]
async fn the_cache_drops_what_changed_and_asks_at_that_revision() {
    let mut leader = Fake::start(Stance::Leads).await;
    leader.query().set_leader(1, 5);
    let cache = Arc::new(ShardLeaderCache::new(operator(&[&leader])));
    cache.leaders(3).await.expect("answered");
    assert!(!cache.is_kept(3), "nobody would say that it changed");
    let running = Arc::clone(&cache);
    let following = tokio::spawn(async move { running.run("p1").await });
    let stream = leader.leaders().await;
    stream.send(Ok(changed(5, &[9]))).await.expect("read");
    kept(&cache, 3).await;
    cache.leaders(4).await.expect("answered");
    let asked = leader.query().leaders_asked().len();
    assert_eq!(cache.leaders(3).await.expect("kept").shards[0].leaders[0].node_id, 1);
    assert_eq!(leader.query().leaders_asked().len(), asked, "not asked again");
    leader.query().set_leader(2, 8);
    stream.send(Ok(changed(8, &[3]))).await.expect("read");
    until("the change", || !cache.is_kept(3)).await;
    assert!(cache.is_kept(4), "only what changed");
    assert_eq!(cache.leaders(3).await.expect("answered").shards[0].leaders[0].node_id, 2);
    assert_eq!(leader.query().leaders_asked().last(), Some(&8));
    // An answer of before the change is given to who asked, and not kept.
    cache.apply(&LeaderChange::Collections { revision: 12, collection_ids: vec![3] });
    cache.leaders(3).await.expect("answered");
    assert!(!cache.is_kept(3));
    following.abort();
    until("nothing is kept without a watch", || !cache.is_kept(4)).await;
}

#[tokio::test]
async fn stale_leaders_are_only_for_those_who_ask_and_only_for_the_time_allowed() {
    let mut leader = Fake::start(Stance::Leads).await;
    leader.query().set_leader(1, 5);
    let cache = ShardLeaderCache::new(operator(&[&leader]));
    let story = async {
        let stream = leader.leaders().await;
        stream.send(Ok(changed(5, &[]))).await.expect("read");
        kept(&cache, 3).await;
        let last = cache.leaders(3).await.expect("kept");
        assert_eq!(cache.leaders_or_stale(3).await.ok(), Some(Leaders::Fresh(last.clone())));
        leader.query().set_leader(2, 8);
        drop(stream);
        until("the break", || !cache.is_kept(3)).await;
        assert_eq!(cache.leaders_or_stale(3).await.ok(), Some(Leaders::Stale(last.clone())));
        let new = cache.leaders(3).await.expect("asked");
        assert_ne!(new, last);
        skip(STALE_READ_MS).await;
        assert_eq!(cache.leaders_or_stale(3).await.ok(), Some(Leaders::Fresh(new)));
    };
    tokio::select! {
        () = cache.run("p1") => panic!("the watch ended"),
        () = story => {}
    }
}

#[tokio::test]
async fn few_wait_for_a_member_that_serves_the_watch_but_no_read() {
    let mut leader = Fake::start(Stance::Leads).await;
    leader.query().set_leader(1, 5);
    let cache = ShardLeaderCache::new(operator(&[&leader]));
    let is_stale = async || matches!(cache.leaders_or_stale(3).await.unwrap(), Leaders::Stale(_));
    let story = async {
        let stream = leader.leaders().await;
        stream.send(Ok(changed(5, &[]))).await.expect("read");
        kept(&cache, 3).await;
        drop(stream);
        let stream = leader.leaders().await;
        stream.send(Ok(changed(5, &[]))).await.expect("read");
        kept(&cache, 4).await;
        leader.set(Stance::Hangs);
        let before = leader.query().leaders_asked().len();
        assert_eq!(tokio::join!(is_stale(), is_stale(), is_stale()), (true, true, true));
        assert!(leader.query().leaders_asked().len() <= before + 1);
        leader.set(Stance::Leads);
        while is_stale().await {
            skip(1_000).await;
        }
        assert!(cache.is_kept(3));
    };
    tokio::select! {
        () = cache.run("p1") => panic!("the watch ended"),
        () = story => {}
    }
}
