//! `status`: the group in one page, with the verdict of `health` and its exit code.

use client::proto::{
    GetStatusRequest, GetStatusResponse, ListMembersRequest, MilvusOverview, MilvusTotals,
};
use console::{Consistency, Failure, Global, Output, Progress, pairs, render, table};
use serde::Serialize;

use crate::health::{MEMBER_AWAY, Strictness, Verdict};
use crate::member::{self, Witnesses};
use crate::milvus;

/// Fields about the members, which are null with `--at`: the state does not hold them.
const OF_THE_PRESENT: &str = "leader_address ready has_quorum committed_index last_log_index
    log_bytes snapshot_index restored_from_index started_ms members witnesses_equal violations";

#[derive(Serialize)]
struct Shown {
    cluster_id: String,
    asked_member: u64,
    leader: u64,
    leader_address: String,
    term: u64,
    revision: u64,
    level: u32,
    ready: bool,
    has_quorum: bool,
    applied_index: u64,
    committed_index: u64,
    last_log_index: u64,
    log_bytes: u64,
    snapshot_index: u64,
    restored_from_index: u64,
    started_ms: u64,
    nodes: Nodes,
    channels: Channels,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    milvus: Vec<serde_json::Value>,
    members: Vec<MemberRow>,
    witnesses_equal: bool,
    last_decisions: Vec<Decision>,
    violations: Vec<String>,
    /// What `health` says: empty while healthy.
    unwell: Vec<String>,
    #[serde(flatten)]
    verdict: Verdict,
}

#[derive(Serialize)]
struct Nodes {
    up: u32,
    stopping: u32,
    down: u32,
}

#[derive(Serialize)]
struct Channels {
    total: u32,
    buffered: u32,
    to_watch: u32,
    watched: u32,
    to_release: u32,
}

#[derive(Serialize)]
struct MemberRow {
    member: u64,
    state: &'static str,
    reachable: bool,
    client_address: String,
    applied_index: u64,
    witness_index: u64,
    witness: String,
    digest: String,
}

#[derive(Serialize)]
struct Decision {
    revision: u64,
    at_ms: u64,
    text: String,
}

struct Cluster {
    overview: MilvusOverview,
    /// None if they could not be read.
    totals: Option<MilvusTotals>,
}

/// Shows it.
pub(crate) async fn run(
    arguments: Strictness,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "asking the group");
    let (operator, verdict) = Verdict::ask(global).await?;
    // The page must come also when there is no quorum.
    let read = global.read_or(Consistency::Stale);
    let status = operator.get_status(GetStatusRequest { read }).await?;
    let is_past = global.at_revision.is_some();
    // A member that belongs to no group yet knows of no others.
    let is_alone = status.header.as_ref().is_none_or(|header| header.cluster_id.is_empty());
    let (rows, equal) = if is_past || is_alone {
        (Vec::new(), false)
    } else {
        let (listed, witnesses) = tokio::join!(
            operator.list_members(ListMembersRequest { read }),
            member::witnesses(&operator, 0)
        );
        let (members, witnesses) = (listed?.members, witnesses?);
        (members.into_iter().map(|member| row(member, &witnesses)).collect(), witnesses.equal)
    };
    let described = milvus::describe(&operator, global).await;
    let has_milvus = described.as_ref().is_ok_and(|it| !it.clusters.is_empty());
    let totals = if has_milvus { milvus::totals(&operator, global).await } else { Ok(Vec::new()) };
    drop(progress);
    let totals = milvus::optional(totals, output);
    let cluster = |overview: MilvusOverview| Cluster {
        totals: totals.iter().find(|it| it.root == overview.root).cloned(),
        overview,
    };
    let clusters =
        Vec::from_iter(milvus::optional(described, output).clusters.into_iter().map(cluster));
    let shown = shown(status, rows, equal, verdict.with(&arguments), &clusters);
    if is_past {
        let mut fields = serde_json::json!(shown);
        OF_THE_PRESENT.split_whitespace().for_each(|name| fields[name] = serde_json::Value::Null);
        output.show(&fields, |_| text(&shown, &clusters, true))?;
    } else {
        output.show(&shown, |shown| text(shown, &clusters, false))?;
    }
    // Scripts wait for `status` before they restart the next member.
    shown.verdict.end(|reason| arguments.strict || reason == MEMBER_AWAY)
}

impl Cluster {
    fn json(&self) -> serde_json::Value {
        let mut shown = milvus::overview(&self.overview);
        if let Some(totals) = &self.totals {
            shown["collections_loaded"] = totals.collections_loaded.into();
            (shown["segments"], shown["rows"]) = (totals.segments.into(), totals.rows.into());
        }
        shown
    }

    fn text(&self) -> String {
        let mut text = format!("Milvus {}: {}", self.overview.root, self.overview.summary);
        text.extend(self.totals.iter().map(|it| format!("\n  {}", it.summary)));
        for it in self.overview.incidents.iter().filter(|it| it.until_ms.is_none()) {
            text += &format!("\n  down since {}: {}", render::time(it.from_ms), it.name);
            let told = [&it.effect, &it.next].into_iter().filter(|it| !it.is_empty());
            text.extend(told.map(|it| format!("\n    {it}")));
        }
        text
    }
}

fn row(member: client::proto::Member, witnesses: &Witnesses) -> MemberRow {
    let witness = witnesses.witnesses.iter().find(|witness| witness.member == member.member);
    MemberRow {
        member: member.member,
        state: render::member_state(member.state),
        reachable: member.reachable,
        client_address: member.client_address,
        applied_index: member.applied_index,
        witness_index: witness.map_or(0, |witness| witness.index),
        witness: witness.map_or_else(String::new, |witness| witness.witness.clone()),
        digest: witness.map_or_else(String::new, |witness| witness.digest.clone()),
    }
}

fn shown(
    status: GetStatusResponse,
    members: Vec<MemberRow>,
    witnesses_equal: bool,
    verdict: Verdict,
    clusters: &[Cluster],
) -> Shown {
    let header = status.header.unwrap_or_default();
    let decision = |decision: client::proto::DecisionSummary| Decision {
        revision: decision.revision,
        at_ms: decision.at_ms,
        text: decision.text,
    };
    Shown {
        cluster_id: header.cluster_id,
        asked_member: header.member,
        leader: header.leader,
        leader_address: status.leader_client_address,
        term: header.term,
        revision: header.revision,
        level: status.level,
        ready: status.ready,
        has_quorum: status.has_quorum,
        applied_index: header.index,
        committed_index: status.committed_index,
        last_log_index: status.last_log_index,
        log_bytes: status.log_bytes,
        snapshot_index: status.snapshot_index,
        restored_from_index: status.restored_from_index,
        started_ms: status.started_ms,
        nodes: Nodes {
            up: status.nodes_up,
            stopping: status.nodes_stopping,
            down: status.nodes_down,
        },
        channels: Channels {
            total: status.channels,
            buffered: status.channels_buffered,
            to_watch: status.channels_to_watch,
            watched: status.channels_watched,
            to_release: status.channels_to_release,
        },
        milvus: clusters.iter().map(Cluster::json).collect(),
        members,
        witnesses_equal,
        last_decisions: status.last_decisions.into_iter().map(decision).collect(),
        violations: status.violations,
        unwell: verdict.reasons(),
        verdict,
    }
}

fn text(shown: &Shown, clusters: &[Cluster], is_past: bool) -> String {
    let present = |value| if is_past { String::new() } else { value };
    let leader = match shown.leader {
        0 => "none known".to_owned(),
        leader if is_past => format!("member {leader}"),
        leader => format!("member {leader} at {}", shown.leader_address),
    };
    let yes_no = |value| if value { "yes" } else { "no" }.to_owned();
    let witnesses = if shown.witnesses_equal { "equal" } else { "not known to be equal" };
    let Nodes { up, stopping, down } = shown.nodes;
    let Channels { total, buffered, to_watch, watched, to_release } = shown.channels;
    let channels = format!(
        "{total}: {buffered} buffered, {to_watch} to watch, {watched} watched, \
        {to_release} to release"
    );
    // Beside a Milvus, zeros for what it does not use would read as a total loss.
    let is_used = clusters.is_empty() || [up, stopping, down, total] != [0; 4];
    let own = |value| if is_used { value } else { String::new() };
    let mut parts = vec![pairs([
        ("group", shown.cluster_id.clone()),
        ("leader", leader),
        ("term", shown.term.to_string()),
        ("revision", shown.revision.to_string()),
        ("quorum", present(yes_no(shown.has_quorum))),
        (
            "asked",
            present(format!("member {}, ready: {}", shown.asked_member, yes_no(shown.ready))),
        ),
        ("applied", present(format!("{} of {}", shown.applied_index, shown.last_log_index))),
        ("log", present(render::bytes(shown.log_bytes))),
        ("snapshot", render::number(shown.snapshot_index)),
        ("restored from", render::number(shown.restored_from_index)),
        ("backup", shown.verdict.backup.as_ref().map(|it| it.text()).unwrap_or_default()),
        ("nodes", own(format!("{up} up, {stopping} stopping, {down} down"))),
        ("channels", own(channels)),
        ("witnesses", present(witnesses.to_owned())),
    ])];
    parts.extend(clusters.iter().map(Cluster::text));
    if !shown.members.is_empty() {
        let mut table = table(["member", "state", "client", "applied", "witness", "at"]);
        for member in &shown.members {
            table.add_row([
                member.member.to_string(),
                if member.reachable { member.state } else { "unreachable" }.to_owned(),
                member.client_address.clone(),
                render::index(member.applied_index),
                member.witness.clone(),
                member.witness_index.to_string(),
            ]);
        }
        parts.push(table.to_string());
    }
    if !shown.last_decisions.is_empty() {
        let mut table = table(["revision", "at", "decision"]);
        for decision in &shown.last_decisions {
            table.add_row([
                decision.revision.to_string(),
                render::time(decision.at_ms),
                decision.text.clone(),
            ]);
        }
        parts.push(table.to_string());
    }
    parts.push(shown.verdict.text());
    parts.join("\n\n")
}
