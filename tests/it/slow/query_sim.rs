//! The simulation of the query side repeats a seed, and notices what is broken.

use ::sim::{Broken, QUERIES};

/// One seed is one run, to the last entry.
#[test]
fn a_seed_of_the_query_side_is_reproduced() {
    for seed in [3, 17] {
        let (one, two) = (QUERIES.run(seed).unwrap(), QUERIES.run(seed).unwrap());
        assert_eq!(one, two);
        assert!(one.entries > 100);
    }
}

/// What is left out, a seed that is likely to notice, and what is seen of it.
#[test]
fn rules_of_the_query_side_that_are_left_out_are_noticed() {
    QUERIES.notices(
        400,
        &[
            (Broken::StaleTerms, 2, "decisions count in their leader's term only"),
            (Broken::FutureBases, 1, "decisions are made from this history"),
            (Broken::ChangedAssignments, 3, "moves are taken as they were computed"),
            (Broken::ChangedNodes, 6, "moves are taken as they were computed"),
            (Broken::TooManyMoves, 1, "moves in flight stay within the limit"),
            (Broken::NoMemory, 14, "nodes are not filled above their limit"),
            (Broken::EarlierSessions, 1, "what is said of a session touches no other"),
            (Broken::ForgedAcks, 1, "acknowledgements are of this directive"),
            (Broken::LowerLeaders, 1, "nodes drop only what is no longer theirs"),
            (Broken::PromotedByOne, 4, "what counts as served is served"),
            (Broken::EarlyViews, 12, "no leader sends to what was dropped"),
            (Broken::ReleaseFirst, 1, "nodes drop only what is no longer theirs"),
            (Broken::ViewsNotAwaited, 1, "nodes drop only what is no longer theirs"),
            (Broken::RetireFirst, 69, "nodes drop only what is no longer theirs"),
            (Broken::EarlyAcks, 1, "what counts as served is served"),
            (Broken::OlderViews, 26, "no leader sends to what was dropped"),
            (Broken::GoneBeforeEmpty, 12, "some replica serves everything"),
            (Broken::Hoarders, 1, "comes to rest"),
            (Broken::ForgetfulLeaders, 1, "loads go on under another leader"),
            (Broken::UnheardSearches, 12, "what is being searched stays loaded"),
            (Broken::HastyCleaners, 1, "no file is deleted that is needed"),
            (Broken::NoPauses, 51, "a quarantine lasts its pause"),
            (Broken::SkippedRequests, 1, "replicas are equal"),
        ],
    );
}
