//! Every rule of the ledger, one story each: directives in, actions and acknowledgements out.
//! Part of ledger.rs.

use super::*;
use crate::proto::{Directives, ItemDirective};
use crate::query::wanted::Taken;

#[derive(Default)]
struct Story {
    ledger: Ledger,
    set: WantedSet,
    seq: u64,
}

fn item() -> ItemId {
    ItemId::segment(1, 7)
}

fn serve(epoch: u64) -> ItemDirective {
    ItemDirective { key: Some(item().wire()), epoch, ..ItemDirective::default() }
}

fn release(epoch: u64) -> ItemDirective {
    ItemDirective { release: true, ..serve(epoch) }
}

impl Story {
    fn begun() -> Self {
        let mut story = Self::default();
        story.full(Vec::new());
        story
    }

    /// One that serves the item under this epoch, with its acknowledgement recorded.
    fn serving(epoch: u64) -> Self {
        let mut story = Self::begun();
        let serial = story.loads(serve(epoch));
        story.ends(serial, Outcome::Loaded { view: None });
        assert_eq!(story.said(), Some((epoch, ItemResult::Loaded)));
        assert!(story.recorded(epoch));
        story
    }

    fn take(&mut self, message: Directives) -> Reaction {
        match self.set.take(message) {
            Taken::Changed { touched, .. } => match touched.first() {
                Some(touched) => self.ledger.reconcile(touched, &self.set),
                None => Ok(None),
            },
            other => panic!("{other:?}"),
        }
    }

    fn full(&mut self, items: Vec<ItemDirective>) -> Option<Action> {
        let message = Directives { full: true, last_chunk: true, items, ..Directives::default() };
        self.take(message).expect("not refused")
    }

    fn told(&mut self, directive: ItemDirective) -> Reaction {
        let items = vec![directive];
        self.take(Directives { last_chunk: true, items, ..Directives::default() })
    }

    fn gone(&mut self) -> Option<Action> {
        let items_gone = vec![item().wire()];
        let message = Directives { last_chunk: true, items_gone, ..Directives::default() };
        self.take(message).expect("not refused")
    }

    fn loads(&mut self, directive: ItemDirective) -> u64 {
        match self.told(directive) {
            Ok(Some(Action::Load { serial, .. })) => serial,
            other => panic!("expected a load, got {other:?}"),
        }
    }

    fn reloads(&mut self, directive: ItemDirective) -> u64 {
        match self.told(directive) {
            Ok(Some(Action::Load { serial, reload: true, .. })) => serial,
            other => panic!("expected a reload, got {other:?}"),
        }
    }

    fn releases(&mut self, directive: ItemDirective) -> u64 {
        match self.told(directive) {
            Ok(Some(Action::Release { serial, .. })) => serial,
            other => panic!("expected a release, got {other:?}"),
        }
    }

    fn ends(&mut self, serial: u64, outcome: Outcome) -> (Option<Change>, Option<Action>) {
        self.ledger.finished(&item(), serial, outcome, &self.set)
    }

    fn said(&mut self) -> Option<(u64, ItemResult)> {
        self.seq += 1;
        let acks = self.ledger.acks.report(self.seq);
        assert!(acks.len() <= 1);
        acks.first().map(|ack| (ack.mark, ack.result))
    }

    fn recorded(&mut self, epoch: u64) -> bool {
        self.ledger.verdict(self.seq, (&item(), epoch), Verdict::Recorded, &self.set)
    }
}

fn failed(result: ItemResult) -> Outcome {
    Outcome::LoadFailed { result, reason: "why".to_owned() }
}

#[test]
fn nothing_is_done_before_a_whole_set_is_known() {
    let mut ledger = Ledger::default();
    assert_eq!(ledger.reconcile(&item(), &WantedSet::default()), Ok(None));
}

#[test]
fn a_load_is_acknowledged_until_it_is_recorded_and_not_done_again() {
    let mut story = Story::begun();
    let serial = story.loads(serve(5));
    assert_eq!(story.said(), None, "not before it is loaded");
    let (change, action) = story.ends(serial, Outcome::Loaded { view: None });
    assert_eq!((change, action), (Some(Change::Loaded { epoch: 5 }), None));
    assert_eq!(story.said(), Some((5, ItemResult::Loaded)));
    assert_eq!(story.said(), Some((5, ItemResult::Loaded)), "no verdict yet");
    assert!(story.recorded(5));
    assert_eq!(story.said(), None);
    assert_eq!(story.full(vec![serve(5)]), None, "a whole set after a reconnect");
    assert!(story.ledger.is_held(&item()));
}

#[test]
fn a_failure_names_its_kind_and_the_same_directive_is_not_tried_again() {
    for result in [ItemResult::Failed, ItemResult::Exhausted, ItemResult::Missing] {
        let mut story = Story::begun();
        let serial = story.loads(serve(5));
        story.ends(serial, failed(result));
        assert_eq!(story.said(), Some((5, result)));
        story.full(Vec::new());
        assert_eq!(story.full(vec![serve(5)]), None, "answered, and not yet recorded");
        story.loads(serve(8));
    }
}

#[test]
fn a_broken_load_is_undone_before_its_failure_is_told() {
    let mut story = Story::begun();
    let serial = story.loads(serve(5));
    let (_, action) = story.ends(serial, Outcome::LoadBroke { reason: "panic".to_owned() });
    let Some(Action::Release { serial, .. }) = action else { panic!("{action:?}") };
    assert_eq!(story.said(), None, "something may be left");
    let (change, _) = story.ends(serial, Outcome::Released);
    assert_eq!(change, Some(Change::LoadFailed { epoch: 5, reason: "panic".to_owned() }));
    assert_eq!(story.said(), Some((5, ItemResult::Failed)));
    assert_eq!(story.ledger.len(), 0);
}

#[test]
fn another_epoch_of_what_is_held_is_a_reload_and_the_old_one_serves_meanwhile() {
    let mut story = Story::serving(5);
    let serial = story.reloads(serve(9));
    assert!(story.ledger.is_held(&item()));
    story.ends(serial, Outcome::Loaded { view: None });
    assert_eq!(story.said(), Some((9, ItemResult::Loaded)));
}

#[test]
fn a_failed_reload_leaves_what_was_served() {
    for outcome in [failed(ItemResult::Exhausted), Outcome::LoadBroke { reason: String::new() }] {
        let mut story = Story::serving(5);
        let serial = story.reloads(serve(9));
        let (change, action) = story.ends(serial, outcome);
        assert!(matches!(change, Some(Change::LoadFailed { epoch: 9, .. })));
        assert_eq!(action, None, "what is served is not released because of it");
        assert!(story.ledger.is_held(&item()));
        assert!(story.said().is_some_and(|(epoch, result)| epoch == 9 && is_failure(result)));
        // The coordinator goes back to what is held.
        assert_eq!(story.told(serve(5)), Ok(None));
        let serial = story.releases(release(5));
        story.ends(serial, Outcome::Released);
        assert_eq!(story.said(), Some((5, ItemResult::Released)));
    }
}

#[test]
fn a_reload_that_is_given_up_ends_and_what_is_held_stays() {
    let mut story = Story::serving(5);
    let serial = story.reloads(serve(9));
    assert_eq!(story.told(serve(5)), Ok(Some(Action::Abandon { item: item() })));
    assert!(story.ledger.is_held(&item()));
    let late = story.ends(serial, Outcome::Loaded { view: None });
    assert_eq!(late, (None, None), "of before");
    assert_eq!(story.said(), None);
}

#[test]
fn a_reload_whose_ack_came_too_late_can_be_released_under_the_epoch_before() {
    let mut story = Story::serving(5);
    let serial = story.reloads(serve(9));
    story.ends(serial, Outcome::Loaded { view: None });
    assert_eq!(story.told(serve(5)), Ok(None), "given up: 5 is in force again");
    let serial = story.releases(release(5));
    story.ends(serial, Outcome::Released);
    assert_eq!(story.said(), Some((5, ItemResult::Released)));
}

#[test]
fn a_lower_epoch_is_refused_and_nothing_is_released_for_it() {
    let mut story = Story::serving(9);
    let refused = Err(LowerEpoch { epoch: 7, highest: 9 });
    assert_eq!(story.told(release(7)), refused);
    assert_eq!(story.told(serve(7)), refused);
    assert!(story.ledger.is_held(&item()));
    assert_eq!(story.said(), None);
    let mut story = Story::begun();
    story.loads(serve(9));
    assert_eq!(story.told(serve(7)), Err(LowerEpoch { epoch: 7, highest: 9 }), "under way");
}

#[test]
fn a_release_is_acknowledged_also_of_what_is_not_held() {
    let mut story = Story::serving(5);
    let serial = story.releases(release(5));
    assert!(!story.ledger.is_held(&item()) && !story.ledger.is_active(&item()));
    assert_eq!(story.said(), None, "not before it is released");
    let (change, action) = story.ends(serial, Outcome::Released);
    assert_eq!((change, action), (Some(Change::Released), None));
    assert_eq!(story.said(), Some((5, ItemResult::Released)));
    assert!(story.recorded(5));
    assert_eq!(story.told(release(6)), Ok(None));
    assert_eq!(story.said(), Some((6, ItemResult::Released)));
}

#[test]
fn a_load_that_is_to_be_released_ends_at_once() {
    let mut story = Story::begun();
    let load = story.loads(serve(5));
    let serial = story.releases(release(5));
    assert_eq!(story.ends(load, Outcome::Loaded { view: None }), (None, None), "of before");
    story.ends(serial, Outcome::Released);
    assert_eq!(story.said(), Some((5, ItemResult::Released)));
}

#[test]
fn what_the_node_is_not_told_is_dropped_without_a_word() {
    let mut story = Story::serving(5);
    let Some(Action::Release { serial, .. }) = story.full(Vec::new()) else { panic!("kept") };
    let (change, _) = story.ends(serial, Outcome::Released);
    assert_eq!(change, Some(Change::Dropped));
    assert_eq!(story.said(), None);
    assert!(story.ledger.is_idle());
    story.loads(serve(8));
    let Some(Action::Release { .. }) = story.gone() else { panic!("kept") };
}

#[test]
fn what_is_wanted_again_during_its_release_is_loaded_after_it() {
    let mut story = Story::serving(5);
    let Some(Action::Release { serial, .. }) = story.gone() else { panic!("kept") };
    assert_eq!(story.told(serve(8)), Ok(None), "one call at a time");
    let (change, action) = story.ends(serial, Outcome::Released);
    assert_eq!(change, Some(Change::Dropped));
    assert!(matches!(action, Some(Action::Load { reload: false, .. })), "{action:?}");
}

#[test]
fn a_load_under_way_goes_on_under_a_new_epoch_and_begins_anew_for_other_content() {
    let mut story = Story::begun();
    let serial = story.loads(serve(5));
    assert_eq!(story.told(serve(8)), Ok(None));
    let indexed = ItemDirective { indexed: true, ..serve(9) };
    let mut anew = Story::begun();
    let first = anew.loads(serve(5));
    let second = anew.loads(indexed);
    assert_eq!(anew.ends(first, Outcome::Loaded { view: None }), (None, None), "of before");
    anew.ends(second, Outcome::Loaded { view: None });
    assert_eq!(anew.said(), Some((9, ItemResult::Loaded)));
    story.ends(serial, Outcome::Loaded { view: None });
    assert_eq!(story.said(), Some((8, ItemResult::Loaded)));
}

#[test]
fn a_release_that_fails_is_tried_again_with_each_report() {
    let mut story = Story::serving(5);
    let serial = story.releases(release(5));
    let outcome = Outcome::ReleaseFailed { reason: "busy".to_owned() };
    let (change, _) = story.ends(serial, outcome);
    assert_eq!(change, Some(Change::ReleaseFailed { reason: "busy".to_owned() }));
    assert_eq!(story.said(), None, "something is left");
    let again = story.ledger.retry_stuck();
    let [Action::Release { serial, .. }] = again.as_slice() else { panic!("{again:?}") };
    assert!(story.ledger.retry_stuck().is_empty(), "under way");
    story.ends(*serial, Outcome::Released);
    assert_eq!(story.said(), Some((5, ItemResult::Released)));
}

#[test]
fn a_stale_verdict_settles_as_a_recorded_one_does() {
    let mut story = Story::begun();
    let serial = story.loads(serve(5));
    story.ends(serial, Outcome::Loaded { view: None });
    story.said();
    let verdict = story.ledger.verdict(story.seq, (&item(), 4), Verdict::Recorded, &story.set);
    assert!(!verdict, "of another epoch");
    assert!(story.ledger.verdict(story.seq, (&item(), 5), Verdict::Stale, &story.set));
    assert_eq!(story.said(), None);
    assert!(story.ledger.is_held(&item()), "only a directive ends it");
}

#[test]
fn a_new_session_begins_with_nothing() {
    let mut story = Story::serving(5);
    story.ledger.clear();
    story.set.clear();
    assert!(story.ledger.is_idle());
    story.full(Vec::new());
    story.loads(serve(3));
}

fn is_failure(result: ItemResult) -> bool {
    matches!(result, ItemResult::Failed | ItemResult::Exhausted | ItemResult::Missing)
}

#[test]
fn a_restored_group_is_obeyed_although_the_lost_one_had_come_to_a_higher_epoch() {
    let restored = |directive| {
        let (items, to_revision) = (vec![directive], 1 << 48);
        let all = Directives { full: true, last_chunk: true, ..Directives::default() };
        Story::serving(9).take(Directives { items, to_revision, ..all })
    };
    assert!(matches!(restored(serve(5)), Ok(Some(Action::Load { reload: true, .. }))));
    assert!(matches!(restored(release(5)), Ok(Some(Action::Release { .. }))));
    assert_eq!(restored(serve(9)), Ok(None));
}

#[test]
fn what_breaks_is_released_before_it_is_reported_and_is_not_loaded_again_unasked() {
    let mut story = Story::serving(5);
    let Some(Action::Release { serial, .. }) = story.ledger.broke(&item(), "why".into()) else {
        panic!("it is not released")
    };
    assert_eq!((story.ledger.broke(&item(), "twice".into()), story.said()), (None, None));
    let (_, next) = story.ledger.finished(&item(), serial, Outcome::Released, &story.set);
    assert_eq!((next, story.said()), (None, Some((5, ItemResult::Failed))));
    story.loads(serve(9));
}
