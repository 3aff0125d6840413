//! `etcd import --file`. The file is read to its end before the group is changed.

use std::path::Path;
use std::time::UNIX_EPOCH;

use client::proto::ImportPhase;
use console::{Failure, Output};
use etcd_file::{Key, Store};
use milvus_keys::woodpecker::advice_on;
use proto::mvccpb::KeyValue;
use state::keys::import::STALE_GAP;
use state::keys::woodpecker::{Lag, Logs};

use crate::import::DRY_RUN;
use crate::report::Report;
use crate::stored::{Stored, unreadable};
use crate::survey::Survey;
use crate::target::{Target, check_leases, check_room, unequal};
use crate::users::Users;

const STOP_MILVUS: &str = "stop Milvus before it reaches this group, or it deletes every file that \
    is newer than these keys. From its next start its garbage collection is off, until `quorate \
    milvus allow-cleanup`";
const FROZEN: &str = "warning: this etcd had the alarm CORRUPT, which is not copied: it was \
    damaged, or a switch has moved its keys elsewhere";

/// `unwanted`: why the users are to stay behind.
pub(crate) async fn import(
    path: &Path,
    Stored { store, verdict, .. }: &Stored,
    is_dry_run: bool,
    unwanted: Option<&str>,
    target: &mut Target,
    output: &Output,
) -> Result<(), Failure> {
    let (mut survey, mut logs) = (Survey::default(), Logs::default());
    survey.revision = store.revision();
    for pair in pairs(store) {
        let pair = pair?;
        survey.add(&pair);
        logs.add(&pair.key, &pair.value);
    }
    let (leases, group) = (store.leases().into_iter().collect(), target.describe().await?);
    let mut report = Report::new(path.display().to_string(), &survey, &leases, &group);
    report.verdict = Some(verdict.clone());
    let source = u64::try_from(survey.keys.sum >> 64).unwrap_or_default();
    if group.phase() == ImportPhase::Open && group.source == source && group.keys > 0 {
        (report.open, report.revision) = (true, group.revision);
        return report
            .show("Already imported: nothing was changed, and later writes stay.", output);
    }
    let lag = lag(&logs);
    let reservations = reserve(store, &logs, lag, &mut survey)?;
    check_room(&target.check(source).await?, &survey)?;
    check_leases(leases.len())?;
    let users = Users::of_file(store.accounts(), unwanted, target).await?;
    report.note_limits(&survey, &users, target, output).await?;
    if store.is_frozen() && verdict.losses.is_empty() {
        report.note(FROZEN.to_owned(), output);
    }
    if !survey.milvus.is_empty() {
        output.note(STOP_MILVUS);
    }
    for sentence in advice_on(&logs, lag) {
        output.note(&sentence);
    }
    if is_dry_run {
        return report.show(DRY_RUN, output);
    }
    target.begin(source, false).await?;
    let mut copied = Survey::default();
    for pair in pairs(store) {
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

/// A snapshot of etcd does not say when it was taken, and copying changes the time of its file.
fn lag(logs: &Logs) -> Lag {
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    let age_ms = u64::try_from(now_ms).unwrap_or(u64::MAX).saturating_sub(logs.newest_ms());
    Lag { age_ms, generations: 1 }
}

/// What Woodpecker needs, counted as if the snapshot had it: so a group of any version takes it.
fn reserve(
    store: &Store,
    logs: &Logs,
    lag: Lag,
    survey: &mut Survey,
) -> Result<Vec<KeyValue>, Failure> {
    let puts = logs.reservations(lag);
    for pair in pairs(store).take_while(|_| !puts.is_empty()) {
        let pair = pair?;
        if puts.contains_key(&*pair.key) {
            survey.remove(&pair);
        }
    }
    let new = puts.into_iter().map(|(key, value)| KeyValue {
        key: key.into(),
        value: value.into(),
        create_revision: store.revision(),
        mod_revision: store.revision(),
        version: 1,
        lease: 0,
    });
    Ok(new.inspect(|pair| survey.add(pair)).collect())
}

fn pairs(store: &Store) -> impl Iterator<Item = Result<KeyValue, Failure>> {
    store.keys().map(|read| {
        let Key { key, value, created, modified, version, lease } = read.map_err(unreadable)?;
        Ok(KeyValue {
            key,
            value,
            create_revision: created,
            mod_revision: modified,
            version,
            lease,
        })
    })
}
