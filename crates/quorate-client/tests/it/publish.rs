//! Publications of a writer: their sequence, and what may follow each kind of failure.

use quorate_client::Error;
use quorate_client::agent::{Publication, PublishError, SessionHandle};
use quorate_client::proto::*;
use tonic::Code;

use crate::fake::{Fake, FakeSession, Stance, directive};
use crate::query::{skip, until};
use crate::worker::Running;

const TTL_MS: u64 = 600_000;

async fn owner() -> (Fake, SessionHandle, (Running, FakeSession)) {
    let mut leader = Fake::start(Stance::Leads).await;
    let mut agent = Running::start(&[&leader]);
    let mut session = leader.session().await;
    session.begin((1, 2), TTL_MS).await;
    session.full(vec![directive("c", 5, 5, DirectiveKind::Watch)]).await;
    (leader, agent.session().await, (agent, session))
}

/// Sequence and position of what was sent, without repetitions.
fn sent(leader: &Fake) -> Vec<String> {
    let mut all = leader.query().published.lock().expect("no panic").clone();
    all.dedup();
    all.iter().map(|it| format!("{}{}", it.sequence, it.position.escape_ascii())).collect()
}

#[tokio::test]
async fn the_sequence_counts_what_was_accepted_until_the_channel_is_lost() {
    let (leader, handle, _running) = owner().await;
    let segment = SegmentSpec { segment_id: 7, ..SegmentSpec::default() };
    handle.publish(&Publication::up_to("a").put(segment, "path")).await.expect("accepted");
    let first = leader.query().published.lock().expect("no panic")[0].clone();
    assert_eq!((first.channel.as_str(), first.claim), ("c", Some(handle.claim(5))));
    assert_eq!(first.metadata[&7], "path");
    leader.set(Stance::Refuses(Code::InvalidArgument, "INVALID_ARGUMENT"));
    let refused = handle.clone().publish(&Publication::up_to("b")).await;
    assert!(matches!(refused, Err(PublishError::Refused(_))), "{refused:?}");
    leader.set(Stance::Refuses(Code::FailedPrecondition, "NOT_OWNER"));
    for position in ["c", "d"] {
        let lost = handle.publish(&Publication::up_to(position)).await;
        assert!(matches!(lost, Err(PublishError::Lost(_))), "{lost:?}");
    }
    assert_eq!(sent(&leader), ["1a", "2b", "2c"]);
}

#[tokio::test]
async fn nothing_takes_the_place_of_a_publication_whose_outcome_is_unknown() {
    let (leader, handle, _running) = owner().await;
    let [first, second] = ["a", "b"].map(Publication::up_to);
    leader.set(Stance::Hangs);
    tokio::select! {
        answer = handle.publish(&first) => panic!("{answer:?}"),
        () = until("it arrives", || !sent(&leader).is_empty()) => {}
    }
    leader.set(Stance::Refuses(Code::Unauthenticated, "UNAUTHENTICATED"));
    for _ in 0..2 {
        let held = handle.publish(&second).await;
        assert!(matches!(&held, Err(PublishError::Pending(it)) if **it == first), "{held:?}");
        let unknown = handle.publish(&first).await;
        assert!(matches!(unknown, Err(PublishError::Unknown(_))), "{unknown:?}");
    }
    leader.set(Stance::Leads);
    handle.publish(&first).await.expect("accepted");
    handle.publish(&second).await.expect("accepted");
    assert_eq!(sent(&leader), ["1a", "2b"]);
}

#[tokio::test]
async fn a_publication_names_its_start_unless_a_commit_may_have_moved_that() {
    for has_committed in [false, true] {
        let (leader, handle, _running) = owner().await;
        if has_committed {
            let _whatever_came_of_it = handle.commit_meta("c", 5, "x".into()).await;
        }
        let named = Publication::up_to("c").starting_at("own");
        for publication in [Publication::up_to("a"), Publication::up_to("b"), named] {
            handle.publish(&publication).await.expect("accepted");
        }
        let sent = leader.query().published.lock().expect("no panic").clone();
        let starts = Vec::from_iter(sent.into_iter().map(|it| it.start_position));
        let directed = directive("c", 5, 5, DirectiveKind::Watch).positions;
        let first = (!has_committed).then_some(directed);
        assert_eq!(starts, [first, Some("a".into()), Some("own".into())]);
    }
}

#[tokio::test]
async fn a_writer_that_was_suspended_sends_nothing() {
    let (leader, handle, _running) = owner().await;
    skip(TTL_MS).await;
    let lost = handle.publish(&Publication::up_to("a")).await;
    assert!(matches!(lost, Err(PublishError::Lost(Error::Fenced))), "{lost:?}");
    assert!(sent(&leader).is_empty());
}
