//! The simulation of data channels repeats a seed, notices what is broken, and lasts an hour.

use ::sim::{Broken, CHANNELS, Kind, roll};

/// One seed is one run, to the last entry.
#[test]
fn a_seed_is_reproduced() {
    for seed in [3, 17] {
        let (one, two) = (CHANNELS.run(seed).unwrap(), CHANNELS.run(seed).unwrap());
        assert_eq!(one, two);
        let watched = one.coverage.count(Kind::Transition, "to_watch: ok -> watched");
        assert!(one.entries > 100 && watched > 0);
    }
}

/// An hour of restarts of all workers, one after the other: a channel moves when its owner goes,
/// and hardly ever else.
#[test]
fn rolling_restarts_move_hardly_more_than_they_must() {
    for seed in (1..).take(tests::sized(1, 4)) {
        let end = roll(seed);
        println!("{end}, {end:?}");
        assert_eq!(end.unrest, None);
        assert!(end.restarts.iter().all(|count| *count > 5) && end.leaders > 5, "{end:?}");
        assert!(end.made * 10 <= end.necessary * 11, "{end}");
    }
}

/// What is left out, a seed that is likely to notice, and what is seen of it.
#[test]
fn rules_that_are_left_out_are_noticed() {
    CHANNELS.notices(
        200,
        &[
            (Broken::StaleTerms, 4, "decisions count in their leader's term only"),
            (Broken::FutureBases, 4, "decisions are made from this history"),
            (Broken::ChangedAssignments, 5, "moves are taken as they were computed"),
            (Broken::ChangedNodes, 4, "moves go to the session they were meant for"),
            (Broken::EarlierLives, 4, "moves are for the life of a channel they were computed in"),
            (Broken::TooManyMoves, 8, "moves in flight stay within the limit"),
            (Broken::EarlierSessions, 5, "what is said of a session touches no other"),
            (Broken::ForgedAcks, 1, "acknowledgements are their senders'"),
            (Broken::LowerTerms, 1, "what ended was stopped before"),
            (Broken::LowerLeaders, 1, "nodes stop only what is no longer theirs"),
            (Broken::ForgedCommits, 1, "only the owner commits"),
            (Broken::ForgottenRequests, 1, "a request counts once"),
            (Broken::NoSelfFence, 8, "what ended was stopped before"),
            (Broken::EarlyReplies, 1, "what was acknowledged is kept"),
            (Broken::SkippedRequests, 1, "replicas are equal"),
        ],
    );
}

/// It takes a leader that goes and a worker that falls silent, each at the worst moment. About one
/// seed in a hundred has that.
#[test]
fn rules_of_leases_that_are_left_out_are_noticed() {
    CHANNELS.notices(
        1_000,
        &[
            (Broken::FreeRegistrations, 23, "only the silent expire"),
            (Broken::EarlyRenewals, 15, "only the silent expire"),
            (Broken::LonelyLeaders, 2, "only the silent expire"),
        ],
    );
}
