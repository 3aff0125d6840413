//! Looks for a state that is beyond doubt, and replays the log from there: the empty store, the
//! database, its commit before, or its history below the damage. Failing all, it salvages.

use super::{Evidence, anchors};
use crate::audit;
use crate::database::{History, Image};
use crate::error::Error;
use crate::log::requests::{Action, Admin};
use crate::replay::{Comparison, Replay};
use crate::report::{Loss, Report, Scope};
use crate::source::Window;
use crate::store::Store;

/// What the database says to a replay of entries that it holds itself.
enum Verdict<'a> {
    Confirmed(Replay<'a>),
    /// A database without a flaw is to be preferred.
    Possible(Replay<'a>),
    Refuted,
}

impl Evidence {
    pub(super) fn weigh(&self) -> Result<Replay<'_>, Error> {
        let mut possible = match self.rebuild()? {
            Verdict::Confirmed(replay) => return Ok(replay),
            Verdict::Possible(replay) => Some(replay),
            Verdict::Refuted => None,
        };
        let (store, report) = self.audited(&self.newest)?;
        if report.is_whole() {
            return self.replay_rest(self.applied(), (store, report));
        }
        let has_sound_tables = !report.has(Scope::Leases) && !report.has(Scope::Accounts);
        drop(store);
        // During a compaction, a stale page cannot be told from one that is still to be done.
        let settled = self.others.iter().filter(|it| it.finished_compaction == it.tables.compacted);
        let earlier = settled.map(|image| self.resume(image));
        for verdict in
            earlier.chain(has_sound_tables.then_some(()).into_iter().map(|()| self.rewind()))
        {
            match verdict? {
                Verdict::Confirmed(replay) => return Ok(replay),
                Verdict::Possible(replay) => _ = possible.get_or_insert(replay),
                Verdict::Refuted => {}
            }
        }
        possible.map_or_else(|| self.salvage(), Ok)
    }

    fn rebuild(&self) -> Result<Verdict<'_>, Error> {
        if !self.log.begins_empty() {
            return Ok(Verdict::Refuted);
        }
        self.compare(Replay::new(&self.log, 0, (Store::empty(), Report::default())))
    }

    /// bbolt leaves the pages of the commit before alone, so a lost write spares them.
    fn resume(&self, image: &Image) -> Result<Verdict<'_>, Error> {
        let Some(applied) = image.applied else { return Ok(Verdict::Refuted) };
        self.compare(Replay::new(&self.log, applied, self.audited(image)?))
    }

    /// Above the compaction, the database also has the keys as they were at each revision.
    fn rewind(&self) -> Result<Verdict<'_>, Error> {
        let Some((index, revision, mut leases)) = anchors::earliest(self)? else {
            return Ok(Verdict::Refuted);
        };
        let mut history = History::read(&self.newest, None, revision)?;
        // A lease with keys was there, even if somebody has asked for its id again later.
        let in_use = self.newest.tables.leases.iter();
        leases.extend(in_use.filter(|(id, _)| history.store.attached_to(**id).next().is_some()));
        history.store.tables.leases = leases;
        audit::run(&mut history, &self.newest, &self.log, index)?;
        self.compare(Replay::new(&self.log, index, history.conclude()))
    }

    fn salvage(&self) -> Result<Replay<'_>, Error> {
        let image = &self.newest;
        let (mut base, mut others) = (self.beginning(image)?, self.others.clone());
        let logged = base.as_ref().map_or((0, i64::MAX), |it| (it.index, it.store.revision));
        let (applied, until) = match image.applied {
            Some(applied) => (applied, i64::MAX),
            None => {
                anchors::latest(self)?.filter(|it| it.0 > logged.0).unwrap_or((logged.0, i64::MAX))
            }
        };
        others.extend(base.iter().map(|it| Image::of_tables(it.store.tables.clone())));
        let exact = base.take_if(|it| Some(it.store.revision) >= image.tables.compacted);
        let [exact, earlier] = [exact, base].map(|it| it.map(|replay| replay.store));
        let mut history = History::read(image, exact, until)?.salvage(image, earlier, until)?;
        let login = self.logged_login(applied)?;
        image.complete_accounts(&mut history.store.tables.access, &others, login);
        audit::run(&mut history, image, &self.log, applied)?;
        let revision = history.store.revision;
        let mut replay = self.replay_rest(applied, history.conclude())?;
        let covers =
            |it: &Loss| matches!(it.revisions, Some((first, None)) if first <= revision + 1);
        if replay.writes > 0 && !replay.report.losses.iter().any(covers) {
            let cause = "the last writes are only in the log, and may depend on what is missing";
            replay.report.lose(Loss::keys(cause, revision + 1, None));
        }
        Ok(replay)
    }

    fn audited(&self, image: &Image) -> Result<(Store, Report), Error> {
        let base = self.beginning(image)?.map(|replay| replay.store);
        let base = base.filter(|store| Some(store.revision) >= image.tables.compacted);
        let mut history = History::read(image, base, i64::MAX)?;
        audit::run(&mut history, image, &self.log, image.applied.unwrap_or(0))?;
        Ok(history.conclude())
    }

    /// The replay up to the first hole, if the database goes on from there and does not refute it.
    fn beginning<'a>(&'a self, image: &'a Image) -> Result<Option<Replay<'a>>, Error> {
        let reach = self.log.reach(0);
        if !self.log.begins_empty() || image.applied.is_some_and(|applied| applied <= reach) {
            return Ok(None);
        }
        let mut replay = Replay::new(&self.log, 0, (Store::empty(), Report::default()));
        replay.comparison = Some(Comparison::new(image, 0)?);
        replay.run(reach)?;
        let agrees = replay.comparison.take().is_some_and(|it| it.differing_at_end == 0);
        Ok((agrees && replay.report.is_whole()).then_some(replay))
    }

    fn replay_rest(&self, applied: u64, start: (Store, Report)) -> Result<Replay<'_>, Error> {
        let mut replay = Replay::new(&self.log, applied, start);
        replay.run(self.log.last).map(|()| replay)
    }

    /// Replays to the end of the log, beside the records of the database.
    fn compare<'a>(&'a self, mut replay: Replay<'a>) -> Result<Verdict<'a>, Error> {
        let (image, start) = (&self.newest, replay.index);
        if !replay.report.is_whole() || self.log.reach(start) < self.applied() {
            return Ok(Verdict::Refuted);
        }
        replay.comparison = Some(Comparison::new(image, replay.store.revision)?);
        replay.run(self.applied())?;
        let (is_certain, has_disputes) = (replay.report.is_whole(), replay.has_disputes);
        let lead = image
            .applied
            .map_or(Ok(0), |_| image.revision().map(|it| replay.store.revision - it))?;
        let (ours, theirs) = (&replay.store.tables, &image.tables);
        let has_same_tables = !image.has_exact_index
            || (ours.leases == theirs.leases && ours.access.enabled == theirs.access.enabled);
        replay.run(self.log.last)?;
        let Some(mut found) = replay.comparison.take() else { return Ok(Verdict::Refuted) };
        found.end(replay.store.revision)?;
        // Unless the start is the empty store, the fault may lie there.
        if found.has_more
            || found.differing_at_end > u64::from(lead == 0)
            || (start > 0 && found.differs_in_numbers)
        {
            return Ok(Verdict::Refuted);
        }
        let has_flaws = found.has_gaps() || found.corrected > 0 || !image.losses.is_empty();
        if has_flaws || !has_same_tables || start > 0 || lead != 0 {
            let state = if image.has_keys() { "damaged" } else { "missing or unreadable" };
            replay.report.repairs.push(match start {
                0 => format!("the database is {state}, and was rebuilt from the log"),
                _ => format!(
                    "the database is {state}, and was completed from the log after entry {start}"
                ),
            });
        }
        let is_confirmed = is_certain && (lead == 0 || (lead > 0 && !has_disputes));
        Ok(if is_confirmed { Verdict::Confirmed(replay) } else { Verdict::Possible(replay) })
    }

    /// Whether a login was required at that entry, as far as the callers in the log tell.
    fn logged_login(&self, applied: u64) -> Result<Option<bool>, Error> {
        let (mut window, mut has_writes) = (Window::default(), false);
        for slot in self.log.slots.iter().rev().take_while(|_| !self.newest.knows_login) {
            let Some(request) = self.log.request(&mut window, slot)? else { continue };
            has_writes |= request.is_write();
            let shows_login = !request.caller.user.is_empty()
                || matches!(request.action, Some(Action::LogIn(())))
                || matches!(request.admin, Some(Admin::Enable(())));
            if shows_login && slot.index <= applied {
                return Ok(Some(true));
            }
        }
        Ok(has_writes.then_some(false))
    }
}
