//! What a query worker has beside its session: the set it was told, and the views of the shards it
//! leads. What it loads and serves is in `copies`.

use std::collections::BTreeMap;
use std::rc::Rc;

use state::epoch::{AssignmentEpoch, Revision, Term};
use state::ids::Text;
use state::items::{Item, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::node::{NodeRef, Registration, Role};

use super::copies::Copy;
use super::messages::{Items, Line, Message, Report, ShardRoutes};
use super::{Queries, Scene, Worker};
use crate::broken::Broken;
use crate::coverage::Kind;
use crate::message::Message::Ask;
use crate::parts::Works;
use crate::worker::registration;
use crate::world::MEMBERS;

/// Reports are sent this often while something is to be said.
const REPORT_MS: u64 = 120;
/// Else this often: renewals.
const RENEW_MS: u64 = 500;
/// A view that did not come is asked for again.
const FETCH_MS: u64 = 150;

#[derive(Debug, Default)]
pub(crate) struct Work {
    /// It says nothing before.
    pub(super) mute_until: u64,
    /// Memory it has.
    pub(super) bytes: u64,
    leader_term: Term,
    held: Option<(Term, Revision)>,
    pub(super) told: BTreeMap<ItemKey, Line>,
    pub(super) copies: BTreeMap<ItemKey, Copy>,
    pub(super) views: BTreeMap<ShardKey, Rc<ShardRoutes>>,
    noticed: BTreeMap<ShardKey, Revision>,
    fetched_ms: BTreeMap<ShardKey, u64>,
    pub(super) acks: BTreeMap<(ItemKey, AssignmentEpoch), ItemResult>,
    /// Served copies that it stopped serving because it was told so, or was not told to.
    pub(super) dropped: Vec<(NodeRef, ItemKey, AssignmentEpoch)>,
    /// Set when what is readable may have changed.
    pub(super) changed: bool,
}

impl Works for Queries {
    const FENCES: bool = false;
    const STREAMS: bool = true;

    /// Some have a label that groups may ask for.
    fn registration(slot: usize, session: u64, _: bool) -> Registration {
        let (name, address) = (format!("q{slot}"), format!("10.0.1.{slot}:7000"));
        let mut found = registration(&name, &address, Role::Query, &format!("{slot}-{session}"));
        let label = (Text::cut("disk"), Text::cut("fast"));
        found.labels.extend((slot % 3 == 2).then_some(label));
        found
    }

    fn forget(work: &mut Work, process: bool) {
        *work = Work {
            mute_until: work.mute_until,
            bytes: work.bytes,
            leader_term: if process { Term(0) } else { work.leader_term },
            changed: true,
            ..Work::default()
        };
    }

    fn work(worker: &mut Worker, session: NodeRef, scene: &mut Scene<'_>) {
        worker.load_and_release(scene);
        worker.fetch(session, scene);
    }

    fn pause_ms(worker: &Worker, now: u64) -> u64 {
        let Work { acks, noticed, held, mute_until, .. } = &worker.own;
        if now < *mute_until {
            return u64::MAX;
        }
        let due = !acks.is_empty() || !noticed.is_empty() || held.is_none();
        if due { REPORT_MS } else { RENEW_MS }
    }

    fn report(worker: &mut Worker, _: NodeRef, _: &mut Scene<'_>) -> Message {
        let early = worker.broken == Some(Broken::EarlyViews);
        let Work { bytes, held, views, noticed, acks: results, .. } = &mut worker.own;
        let mut acks = Vec::new();
        for ((key, epoch), result) in &*results {
            let result = match (key.item, result) {
                (Item::Channel(shard), ItemResult::Loaded { .. }) => {
                    let shard = ShardKey { replica: key.replica, shard };
                    let Some(view) = views.get(&shard) else { continue };
                    ItemResult::Loaded { view: view.revision }
                }
                _ => result.clone(),
            };
            acks.push(ItemAck { key: *key, epoch: *epoch, result });
        }
        let acked = views.iter().map(|(shard, view)| {
            let noticed = noticed.get(shard).copied().filter(|_| early).unwrap_or_default();
            ViewAck { shard: *shard, revision: view.revision.max(noticed) }
        });
        let acked: Vec<ViewAck> = acked.collect();
        let known = |shard: &ShardKey| views.get(shard).map(|view| view.revision);
        noticed.retain(|shard, revision| known(shard) < Some(*revision));
        Message::Report(Report { bytes: *bytes, held: *held, acks, views: acked })
    }

    fn hear(worker: &mut Worker, told: Message, scene: &mut Scene<'_>) {
        match told {
            Message::Recorded { session, acks } if worker.session == Some(session) => {
                for (key, epoch, said) in acks {
                    // Of a channel it may have said another view since.
                    let kind = std::mem::discriminant(&said);
                    worker.own.acks.retain(|ack, result| {
                        *ack != (key, epoch) || std::mem::discriminant(result) != kind
                    });
                }
            }
            Message::Items { session, term, items } if worker.session == Some(session) => {
                worker.take(session, term, &items, scene);
            }
            Message::View { session, shard, view } if worker.session == Some(session) => {
                worker.learn(shard, view);
            }
            _ => {}
        }
    }
}

impl Worker {
    /// Asks for the views that it needs and has not.
    fn fetch(&mut self, session: NodeRef, scene: &mut Scene<'_>) {
        let Work { views, noticed, acks, fetched_ms, .. } = &mut self.own;
        let known = |shard: &ShardKey| views.get(shard).map(|v| v.revision).unwrap_or_default();
        let behind = noticed.iter().filter(|(shard, revision)| known(shard) < **revision);
        let mut wanted: Vec<(ShardKey, Revision)> = behind.map(|(s, r)| (*s, *r)).collect();
        for ((key, _), result) in &*acks {
            if let (Item::Channel(shard), ItemResult::Loaded { .. }) = (key.item, result) {
                let shard = ShardKey { replica: key.replica, shard };
                wanted.push((shard, known(&shard)));
            }
        }
        for (shard, at_least) in wanted {
            let last = fetched_ms.entry(shard).or_default();
            if scene.now >= *last + FETCH_MS {
                *last = scene.now;
                let message = Message::Fetch { session, shard, at_least };
                scene.out.push((scene.rng.index(MEMBERS), Ask(message)));
            }
        }
    }

    fn learn(&mut self, shard: ShardKey, view: Rc<ShardRoutes>) {
        let key = ItemKey::channel(shard.replica, shard.shard);
        if !self.own.copies.contains_key(&key) {
            return;
        }
        let careless = self.broken == Some(Broken::OlderViews);
        let newer = |held: &Rc<ShardRoutes>| careless || held.revision < view.revision;
        if self.own.views.get(&shard).is_none_or(newer) {
            self.own.views.insert(shard, view);
            self.own.changed = true;
            // Told at once: readers wait for it.
            self.sent_ms = 0;
        }
    }

    /// Takes what a leader tells it (F10): sets in the order of terms and revisions, changes only
    /// on top of what it holds.
    fn take(&mut self, session: NodeRef, term: Term, items: &Items, scene: &mut Scene<'_>) {
        let careless = self.broken == Some(Broken::LowerLeaders);
        let own = &mut self.own;
        if term < own.leader_term && !careless {
            scene.seen.hit(Kind::Refusal, "F10 node refused a lower leader term");
            return;
        }
        own.leader_term = own.leader_term.max(term);
        if items.full {
            if own.held.is_some_and(|held| (term, items.to) <= held) && !careless {
                scene.seen.hit(Kind::Note, "full set of the past");
                return;
            }
            own.told = items.set.iter().copied().collect();
        } else {
            if own.held != Some((term, items.from)) {
                scene.seen.hit(Kind::Note, "change of another set");
                return;
            }
            own.told.extend(items.set.iter().copied());
            for key in &items.gone {
                own.told.remove(key);
            }
        }
        own.held = Some((term, items.to));
        for (shard, revision) in &items.views {
            let noticed = own.noticed.entry(*shard).or_default();
            *noticed = (*noticed).max(*revision);
            own.fetched_ms.remove(shard);
        }
        self.obey(session, scene);
    }
}
