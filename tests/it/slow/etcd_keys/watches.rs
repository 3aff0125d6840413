//! Watches beside compactions, large writes, and clients that do not read.

use proto::etcdserverpb::watch_client::WatchClient;
use proto::etcdserverpb::watch_request::RequestUnion::{self, CreateRequest, ProgressRequest};
use tests::harness::PATIENCE;
use tokio_stream::StreamExt;
use tonic::Streaming;

use super::*;

type Answers = Streaming<pb::WatchResponse>;

fn of_all(start_revision: i64) -> pb::WatchCreateRequest {
    let (key, range_end) = (all().key, all().range_end);
    pb::WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() }
}

async fn open(channel: &Channel, asked: Vec<RequestUnion>, closes: bool) -> Answers {
    let asked = asked.into_iter().map(|it| pb::WatchRequest { request_union: Some(it) });
    let asked = tokio_stream::iter(asked).chain(tokio_stream::pending().take((!closes).into()));
    let mut client = WatchClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let mut answers = client.watch(asked).await.unwrap().into_inner();
    assert!(next(&mut answers).await.created);
    answers
}

async fn next(answers: &mut Answers) -> pb::WatchResponse {
    tokio::time::timeout(PATIENCE, answers.message()).await.unwrap().unwrap().unwrap()
}

async fn events(answers: &mut Answers, count: usize) -> Vec<proto::mvccpb::Event> {
    let mut events = Vec::new();
    while events.len() < count {
        let answer = next(answers).await;
        assert!(!answer.canceled, "after {} events", events.len());
        events.extend(answer.events);
    }
    events
}

#[test]
fn no_compaction_cancels_a_watch_that_keeps_up_or_takes_its_former_values() {
    let mut group = Group::alone();
    let [writer, watcher] = [(); 2].map(|()| connect(&mut group, 1));
    group.runtime.block_on(async {
        let idle = pb::WatchCreateRequest { key: "idle".into(), ..Default::default() };
        let mut idle = open(&writer, vec![CreateRequest(idle)], false).await;
        let mut busy = open(&watcher, vec![CreateRequest(of_all(0))], false).await;
        // More than any window holds, so that compactions overtake the stream.
        for revision in 2..202 {
            kv(&writer).put(put("k", 30_000)).await.unwrap();
            kv(&writer).compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
        }
        let former = events(&mut busy, 200).await.into_iter().filter_map(|event| event.prev_kv);
        assert!(former.map(|it| it.mod_revision).eq(2..201));
        kv(&writer).put(put("idle", 1)).await.unwrap();
        assert_eq!(events(&mut idle, 1).await.len(), 1);
    });
}

#[test]
fn a_large_write_arrives_whole_or_in_fragments_also_after_a_half_close() {
    let mut group = Group::alone();
    let channel = connect(&mut group, 1);
    group.runtime.block_on(async {
        fill(&channel, 5_000, 400).await;
        let mut whole = open(&channel, vec![CreateRequest(of_all(0))], true).await;
        kv(&channel).delete_range(delete_all(false)).await.unwrap();
        let deletes = next(&mut whole).await.events;
        let split = CreateRequest(pb::WatchCreateRequest { fragment: true, ..of_all(1) });
        let mut split = open(&channel, vec![split], true).await;
        assert_eq!(events(&mut split, 5_000).await.len(), 5_000);
        let first = next(&mut split).await;
        let rest = events(&mut split, 5_000 - first.events.len()).await;
        assert!(first.fragment && [first.events, rest].concat() == deletes);
    });
}

#[test]
fn progress_comes_after_all_events_and_never_before_the_start_of_a_watch() {
    let mut group = Group::alone();
    let channel = connect(&mut group, 1);
    group.runtime.block_on(async {
        fill(&channel, 4, 1 << 20).await;
        let (progress, from) =
            (ProgressRequest(Default::default()), |it| CreateRequest(of_all(it)));
        let mut past = open(&channel, vec![from(1), progress.clone()], false).await;
        events(&mut past, 4).await;
        let told = next(&mut past).await;
        assert_eq!((told.watch_id, told.header.unwrap().revision), (-1, 5));
        let asked = vec![progress.clone(), from(100), progress, from(100)];
        assert!(next(&mut open(&channel, asked, false).await).await.created);
    });
}

#[test]
fn watchers_that_do_not_read_take_little_memory() {
    let mut group = Group::alone();
    let channels = [(); 12].map(|()| connect(&mut group, 1));
    group.runtime.block_on(fill(&channels[0], 24, 1 << 20));
    let before = group.member(1).peak_mib();
    let mut all =
        channels.map(|it| group.runtime.block_on(open(&it, vec![CreateRequest(of_all(1))], false)));
    group.runtime.block_on(events(&mut all[11], 24));
    assert!(group.member(1).peak_mib() < before + 80);
}

#[test]
fn a_watch_from_a_negative_revision_is_refused_and_its_stream_goes_on() {
    let mut group = Group::alone();
    let channel = connect(&mut group, 1);
    group.runtime.block_on(async {
        let starts = [0, -1, -100, i64::MIN];
        let asked = starts.map(|start| CreateRequest(of_all(start)));
        let mut answers = open(&channel, asked.into(), false).await;
        for start in &starts[1..] {
            let answer = next(&mut answers).await;
            assert!(answer.created && answer.canceled && answer.watch_id == -1, "from {start}");
            assert!(answer.cancel_reason.ends_with("required revision has been compacted"));
        }
        kv(&channel).put(put("k", 1)).await.unwrap();
        let answer = next(&mut answers).await;
        assert_eq!((answer.watch_id, answer.events.len()), (0, 1));
    });
}
