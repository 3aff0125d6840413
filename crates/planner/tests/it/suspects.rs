//! A data channel that kills its writers is found, and the others are consumed again.

use state::command::{Command, Request};
use state::node::Role;
use state::{Context, State};

use super::fixture::{Fixture, name};

const TICK_MS: u64 = 500;

struct Writers {
    fixture: Fixture,
    deaths: Vec<u64>,
}

impl Writers {
    fn new(writers: usize, channels: usize) -> Self {
        let mut fixture = Fixture::new();
        for number in 0..writers {
            fixture.register(&format!("w{number}"), Role::Data);
        }
        let names = Vec::from_iter((0..channels).map(|it| format!("c{it:03}")));
        fixture.buffer(&Vec::from_iter(names.iter().map(String::as_str)));
        let mut writers = Self { fixture, deaths: Vec::new() };
        writers.run(20_000, "none", 0);
        writers
    }

    /// Whoever has had the poison for so long dies, and is restarted at once.
    fn run(&mut self, ms: u64, poison: &str, after_ms: u64) {
        let fixture = &mut self.fixture;
        for _ in 0..ms / TICK_MS {
            let plan = fixture.plan();
            assert!(fixture.carry_out(&plan).is_empty());
            fixture.later(TICK_MS);
            let held = fixture.state.channel(&name(poison));
            let held = held.filter(|it| fixture.now.since(it.placed_at) >= after_ms);
            if let Some(owner) = held.and_then(|it| it.phase.owner()) {
                let worker = fixture.state.live(owner).unwrap().registration.name.to_string();
                fixture.register(&worker, Role::Data);
                self.deaths.push(fixture.now.0);
            }
        }
    }

    /// The suspects, and whether each is blamed.
    fn suspects(&self) -> Vec<(String, bool)> {
        let all = self.fixture.state.suspect_channels(self.fixture.now);
        all.map(|(channel, it)| (channel.spec.name.to_string(), it.failed_trials > 0)).collect()
    }
}

#[test]
fn a_channel_that_kills_its_writers_is_named_and_the_others_go_on() {
    for (writers, channels, poison, after_ms) in [
        (1, 1, "c000", 0),
        (1, 3, "c002", 0),
        (2, 200, "c000", 0),
        (2, 200, "c199", 2_000),
        (8, 100, "c050", 0),
        (1, 20, "c007", 7_500),
    ] {
        let mut all = Writers::new(writers, channels);
        all.run(220_000, poison, after_ms);
        let early = all.deaths.iter().filter(|at| **at < all.deaths[0] + 20_000);
        assert!(early.count() <= 4 && all.deaths.len() <= 10, "{:?}", all.deaths);
        assert_eq!(all.suspects(), [(poison.to_owned(), true)], "{writers} {channels}");
        assert_eq!(all.fixture.state.counts().buffered, 1);

        all.fixture.later(6 * 3_600_000);
        all.run(20_000, "none", 0);
        assert_eq!((all.suspects(), all.fixture.state.counts().buffered), (vec![], 0));
    }
}

#[test]
fn deaths_for_other_reasons_blame_no_channel() {
    let mut all = Writers::new(2, 20);
    for pauses in [[9_000, 9_000, 9_000], [500, 9_000, 500], [500, 500, 500]] {
        for pause_ms in pauses {
            all.run(pause_ms, "none", 0);
            assert_eq!(all.fixture.state.counts().buffered, 0);
            all.fixture.register("w0", Role::Data);
        }
        all.run(80_000, "none", 0);
        assert_eq!((all.suspects(), all.fixture.state.counts().buffered), (vec![], 0));
    }
}

#[test]
fn a_broken_machine_beside_a_sound_one_holds_up_no_channel() {
    let mut all = Writers::new(2, 16);
    for _ in 0..30 {
        all.fixture.register("w0", Role::Data);
        all.run(2_000, "none", 0);
        assert_eq!((all.suspects(), all.fixture.state.counts().buffered), (vec![], 0));
    }
}

#[test]
fn a_new_worker_need_not_wait_for_what_the_only_other_one_has_died_with() {
    let mut all = Writers::new(1, 1);
    all.run(60_000, "c000", 0);
    all.fixture.register("sound", Role::Data);
    all.run(TICK_MS, "none", 0);
    assert_eq!(all.fixture.load(all.fixture.node("sound").node), 1);
}

#[test]
fn channels_that_were_given_to_dead_writers_are_no_suspects() {
    let mut all = Writers::new(5, 20);
    let Fixture { state, term, now, .. } = &all.fixture;
    let lost = Vec::from_iter(state.nodes().skip(1).map(|it| it.node_ref()));
    let (leader_term, context) = (*term, Context { term: *term, now: *now });
    let observe = |state: &mut State| {
        let silent = lost.iter().map(|it| (*it, 60_000)).collect();
        let command = Command::SessionsObserved { leader_term, seq: 1, silent, renewed: vec![] };
        state.apply(&context, &Request { actor: Default::default(), retry: None, command });
    };
    observe(&mut all.fixture.state);
    for node in lost {
        all.fixture.accept(Command::NodeExited { node });
        all.run(TICK_MS, "none", 0);
        assert_eq!((all.suspects(), all.fixture.state.counts().buffered), (vec![], 0));
    }
}

#[test]
fn no_policy_moves_a_suspect_before_its_trial_has_ended() {
    let eager = ["min_move_interval_ms", "balance_silent_ms", "balance_interval_ms"];
    let policies = [("consistent_hash", "none"), ("avg_assign", "none"), ("none", "spread")];
    for (register, balance) in policies {
        for channels in 1..=6 {
            let mut all = Writers::new(1, channels);
            let chosen =
                [("channel_register_policy", register), ("channel_balance_policy", balance)];
            all.fixture.policies(&[&eager.map(|it| (it, "500"))[..], &chosen].concat());
            for _ in 0..3 {
                all.run(1_000, "none", 0);
                all.fixture.register("w0", Role::Data);
            }
            assert_eq!(all.suspects().len(), channels);
            all.fixture.register("sound", Role::Data);
            for _ in 0..220_000 / TICK_MS {
                all.run(TICK_MS, "none", 0);
                all.fixture.answer_all();
            }
            let left = (all.suspects(), all.fixture.shown());
            assert_eq!(left, (vec![], String::new()), "{register}, {channels} channels");
        }
    }
}
