//! `etcd import --file`. The file is read to its end before the group is changed.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::time::UNIX_EPOCH;

use client::proto::ImportPhase;
use console::{Failure, Output};
use etcd_file::{Key, Store};
use proto::mvccpb::KeyValue;
use restore::guards::{Reserve, is_session};
use restore::source::etcd::{Stored, unreadable};
use state::keys::import::STALE_GAP;
use state::keys::milvus::woodpecker::Logs;

use crate::import::DRY_RUN;
use crate::protection::Dropped;
use crate::report::Report;
use crate::shown;
use crate::stored::StoredFlags;
use crate::survey::Survey;
use crate::target::{Target, check_leases, check_room, unequal};
use crate::users::Users;

const FROZEN: &str = "warning: this etcd had the alarm CORRUPT, which is not copied: it was \
    damaged, or a switch has moved its keys elsewhere";

/// `unwanted`: why the users are to stay behind.
pub(crate) async fn import(
    path: &Path,
    flags: &StoredFlags,
    is_dry_run: bool,
    (unwanted, dropped): (Option<&str>, Dropped),
    target: &mut Target,
    output: &Output,
) -> Result<(), Failure> {
    let stored = flags.open(path, is_dry_run, output)?;
    let Stored { store, verdict, .. } = &stored;
    let (mut survey, mut logs) = (Survey::default(), Logs::default());
    survey.revision = store.revision();
    for pair in pairs(store) {
        let pair = pair?;
        survey.add(&pair);
        logs.add(&pair.key, &pair.value);
    }
    let (mut leases, group) = (store.leases().into_iter().collect(), target.describe().await?);
    let mut report = Report::new(path.display().to_string(), &survey, &leases, &group);
    report.verdict = Some(verdict.clone());
    let source = u64::try_from(survey.keys.sum >> 64).unwrap_or_default();
    if group.phase() == ImportPhase::Open && group.source == source && group.keys > 0 {
        (report.open, report.revision) = (true, group.revision);
        return report
            .show("Already imported: nothing was changed, and later writes stay.", output);
    }
    let plan = flags.plan(&stored, survey.milvus.iter().map(|root| shown(root)).collect())?;
    let now_ms = u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis());
    let reserve =
        Reserve::new(&logs, store.revision(), plan.generation, now_ms.unwrap_or(u64::MAX));
    let ended = end_sessions(store, &survey, &mut leases)?;
    let reservations = Vec::from_iter(reserve.keys.into_iter().map(pair));
    recount(store, &reservations, &ended, &mut survey)?;
    check_room(&target.check(source).await?, &survey)?;
    check_leases(leases.len())?;
    let users = Users::of_file(store.accounts(), unwanted, target).await?;
    dropped.check(users.leave(store.accounts().enabled, false), target).await?;
    report.note_limits(&survey, &users, target, output).await?;
    if store.is_frozen() && verdict.losses.is_empty() {
        report.note(FROZEN.to_owned(), output);
    }
    plan.milvus_advice.iter().chain(&reserve.advice).for_each(|sentence| output.note(sentence));
    if is_dry_run {
        return report.show(DRY_RUN, output);
    }
    target.begin(source, false).await?;
    let mut copied = Survey::default();
    for pair in pairs(store).filter(|it| !it.as_ref().is_ok_and(|it| ended.contains(&it.lease))) {
        target.push(0, pair?).await?;
        copied.keys.count += 1;
        copied.tell("copied", survey.keys.without(copied.keys).count.cast_signed(), output);
    }
    for pair in reservations {
        target.push(0, pair).await?;
    }
    target.through = survey.revision;
    target.listed().await?;
    if !target.has(survey.keys).await? {
        return Err(unequal("keys"));
    }
    target.seal(leases, survey.leases()).await?;
    target.open(true, &users).await?;
    (report.open, report.revision) = (true, survey.revision.saturating_add(STALE_GAP));
    report.show("Copied and compared. The group serves these keys.", output)
}

/// Takes the leases of Milvus' sessions out of `leases`, and returns them.
fn end_sessions(
    store: &Store,
    survey: &Survey,
    leases: &mut HashMap<i64, i64>,
) -> Result<BTreeSet<i64>, Failure> {
    let mut ended = BTreeSet::new();
    for pair in pairs(store) {
        let KeyValue { key, value, lease, .. } = pair?;
        if lease != 0 && is_session(survey.milvus.iter().map(Vec::as_slice), &key, &value) {
            ended.insert(lease);
        }
    }
    leases.retain(|lease, _| !ended.contains(lease));
    Ok(ended)
}

/// Counts the keys as if the snapshot had the reservations, and none with an `ended` lease. A group
/// of any version takes that.
fn recount(
    store: &Store,
    reservations: &[KeyValue],
    ended: &BTreeSet<i64>,
    survey: &mut Survey,
) -> Result<(), Failure> {
    let reserved = BTreeSet::from_iter(reservations.iter().map(|it| &it.key));
    for pair in pairs(store).take_while(|_| !(reserved.is_empty() && ended.is_empty())) {
        let pair = pair?;
        if reserved.contains(&pair.key) || ended.contains(&pair.lease) {
            survey.remove(&pair);
        }
    }
    reservations.iter().for_each(|pair| survey.add(pair));
    Ok(())
}

fn pairs(store: &Store) -> impl Iterator<Item = Result<KeyValue, Failure>> {
    store.keys().map(|read| Ok(pair(read.map_err(unreadable)?)))
}

fn pair(Key { key, value, created, modified, version, lease }: Key) -> KeyValue {
    KeyValue { key, value, create_revision: created, mod_revision: modified, version, lease }
}
