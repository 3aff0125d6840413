//! `etcd import --file`. The file is read to its end before the group is changed.

use std::path::Path;

use client::proto::ImportPhase;
use console::{Code, Failure, Output};
use etcd_file::{Error, Key, Store};
use proto::mvccpb::KeyValue;
use state::keys::import::STALE_GAP;

use crate::import::{DRY_RUN, NO_USERS};
use crate::report::Report;
use crate::survey::Survey;
use crate::target::{Target, check_quota, unequal};

const STOP_MILVUS: &str = "stop Milvus before it reaches this group, or it deletes every file that \
    is newer than the snapshot. From its next start its garbage collection is off, until `quorate \
    milvus allow-cleanup`";

pub(crate) fn open(path: &Path, needs_hash: bool) -> Result<Store, Failure> {
    if input::file::is_stdin(path) {
        return Err(Failure::usage("a snapshot cannot be read from a pipe: save it to a file"));
    }
    Store::open_snapshot(path, needs_hash).map_err(unreadable)
}

pub(crate) async fn import(
    path: &Path,
    store: &Store,
    is_dry_run: bool,
    target: &mut Target,
    output: &Output,
) -> Result<(), Failure> {
    let mut survey = Survey::default();
    survey.revision = store.revision();
    pairs(store).try_for_each(|pair| pair.map(|pair| survey.add(&pair)))?;
    let (leases, group) = (store.leases().into_iter().collect(), target.describe().await?);
    let mut report = Report::new(path.display().to_string(), &survey, &leases, &group);
    let source = u64::try_from(survey.keys.sum >> 64).unwrap_or_default();
    if group.phase() == ImportPhase::Open && group.source == source && group.keys > 0 {
        (report.open, report.revision) = (true, group.revision);
        return report
            .show("Already imported: nothing was changed, and later writes stay.", output);
    }
    check_quota(&target.check(source).await?, survey.keys)?;
    if store.has_login() {
        output.note(NO_USERS);
    }
    if !survey.milvus.is_empty() {
        output.note(STOP_MILVUS);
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
    target.through = survey.revision;
    target.listed().await?;
    if !target.has(survey.keys).await? {
        return Err(unequal("keys"));
    }
    target.seal(leases, survey.leases()).await?;
    target.open(true).await?;
    (report.open, report.revision) = (true, survey.revision.saturating_add(STALE_GAP));
    report.show("Copied and compared. The group serves these keys.", output)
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

fn unreadable(error: Error) -> Failure {
    Failure::new(if error.is_damage() { Code::Integrity } else { Code::Usage }, error.to_string())
}
