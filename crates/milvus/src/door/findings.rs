//! Findings of `health` about the Milvus whose query coordinator this group is.

use std::time::Duration;

use super::reasons::Reason;
use coordinator::Core;
use coordinator::verdict::check::Loads;
use coordinator::verdict::findings::Verdict;
use milvus_guard::names;
use milvus_guard::records::Records;
use remedy::{Remedy, remedy};
use state::State;

use super::{MilvusDoor, member};
use crate::{Unsupported, handover, inspection, place, tuning};

/// A leader that does not answer is a finding of its own.
const PATIENCE: Duration = Duration::from_millis(500);

pub(super) async fn judge(
    door: &MilvusDoor,
    core: &Core,
    state: &State,
    verdict: &mut Verdict,
) -> Loads {
    let root = &door.config.root;
    if door.config.advertised.is_none() {
        judge_way_back(state, root, verdict);
        return Loads::Ours;
    }
    let config = core.gate.config();
    // Under another root, Milvus works with its own query coordinator, and nothing fails.
    if state.keys().with_prefix(&names::key(root, names::ROOT_COORDINATOR)).next().is_none() {
        let text = format!("no Milvus has its keys under milvus.root = {root}");
        let remedy = "start it, or set milvus.root to its etcd.rootPath and etcd.metaSubPath";
        verdict.add(Reason::MilvusAbsent, || (text, remedy));
    }
    let networks: Vec<_> = config.milvus_networks.iter().map(ToString::to_string).collect();
    let text = format!("milvus.listen is unencrypted, and open to {}", networks.join(", "));
    let remedy = "keep milvus.allow to the networks that Milvus runs in";
    verdict.add(Reason::MilvusUnencrypted, || (text, remedy));
    if judge_version(state, root, verdict) == Loads::GivenUp {
        return Loads::GivenUp;
    }
    judge_way_in(Records { state, root }, verdict);
    if place::is_held(state, root) {
        for words in tuning::ignored(state, root) {
            verdict.add(Reason::MilvusSettingIgnored, || words);
        }
    }
    if let Some(text) = staleness(door, core, state).await {
        let remedy =
            "look at the root and data coordinators of Milvus; what is loaded stays loaded";
        verdict.add(Reason::CatalogueStale, || (text, remedy));
    }
    Loads::Ours
}

pub(super) fn judge_version(state: &State, root: &str, verdict: &mut Verdict) -> Loads {
    if let Some(found) = Unsupported::find(state, root) {
        let reason =
            if found.given_up { Reason::MilvusUnsupported } else { Reason::MilvusUpgrading };
        if let Some(remedy) = found.remedy() {
            verdict.add(reason, || (found.to_string(), remedy));
        }
        if found.given_up {
            return Loads::GivenUp;
        }
    }
    Loads::Ours
}

fn judge_way_in(records: Records<'_>, verdict: &mut Verdict) {
    if place::is_occupied(records.state, records.root) {
        let text = "milvus.listen is set, but Milvus' own query coordinator is active";
        let remedy = "stop Milvus, and start it without that coordinator once this warning is gone";
        verdict.add(Reason::MilvusHandover, || (text, remedy));
    }
    if !handover::is_adopting(records) {
        return;
    }
    let waits = |it: &_| records.state.load(*it).is_none() && records.exists(*it);
    for collection in records.stored_collections().into_iter().filter(waits) {
        verdict.add(Reason::MilvusLoadWaiting, || {
            let text = format!("{} has not been loaded again yet", records.name(collection));
            match handover::adoptable(records, collection) {
                Ok(_) => (text, "if this lasts, the leader's log says why"),
                Err(wait) => (format!("{text}: {wait}"), wait.remedy()),
            }
        });
    }
}

fn judge_way_back(state: &State, root: &str, verdict: &mut Verdict) {
    if place::is_held(state, root) {
        let text = "this group is Milvus' query coordinator, but this member has no milvus.listen";
        let step = handover::obstacle(state, root).unwrap_or("remove it on every member");
        let remedy = remedy!(
            "set it; or, to go back to Milvus' own coordinator, {step}",
            step = Remedy::from(step)
        );
        verdict.add(Reason::MilvusHandover, || (text, remedy));
    }
}

/// Why the catalogue does not follow Milvus, as the leader knows it; none: it does, or the leader
/// has not said so in time.
async fn staleness(door: &MilvusDoor, core: &Core, state: &State) -> Option<String> {
    if let Some(leader) = door.seat.leader() {
        return leader.staleness();
    }
    if state.load_count() == 0 {
        return None;
    }
    let answer = tokio::time::timeout(PATIENCE, member::ask(core, inspection::staleness_request()));
    inspection::staleness(answer.await.ok()?.ok()?)
}
