//! `member bootstrap`, and what every command that makes a group has to know.

use client::Operator;
use client::proto::{
    BootstrapRequest, Consistency, ListMembersRequest, MemberAddress, ReadOptions,
};
use console::{Code, Failure, Global, Output, Progress, connect_to};
use serde::Serialize;

#[derive(Serialize)]
struct Bootstrapped {
    cluster_id: String,
    /// False: it existed already.
    created: bool,
}

pub(super) async fn bootstrap(
    members: Vec<MemberAddress>,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let addresses = addresses(&members, global);
    let operator = console::waiting::aloud(connect_to(&addresses, global)?);
    let progress = Progress::spinner(output, "forming the group");
    // It is not retried, and the member that is asked needs time to find out who does not answer.
    let patient = operator.for_long_calls(operator.options().deadline);
    let shown = match patient.bootstrap(BootstrapRequest { members: members.clone() }).await {
        Ok(answer) => Bootstrapped { cluster_id: answer.cluster_id, created: true },
        Err(error) if error.reason() == Some("ALREADY_BOOTSTRAPPED") => {
            let cluster_id = existing(&operator, &members).await?.ok_or(error)?;
            Bootstrapped { cluster_id, created: false }
        }
        Err(error) => return Err(advise_to_repeat(error)),
    };
    if shown.created {
        // Until a majority holds the first entry, the group lives on one disk.
        operator.list_members(ListMembersRequest::default()).await?;
    }
    drop(progress);
    warn_if_fragile(members.len(), output);
    let state = if shown.created { "exists now" } else { "exists already" };
    output.show(&shown, |shown| format!("group {} {state}", shown.cluster_id))
}

/// A bootstrap that broke off can leave members that have the group's id but no leader.
fn advise_to_repeat(error: client::Error) -> Failure {
    let is_unreachable = error.reason() == Some("MEMBER_UNREACHABLE");
    let mut failure = Failure::from(error);
    if let Failure::Because(code, reason) = &mut failure
        && (is_unreachable || *code == Code::Unavailable)
    {
        reason.push_str("; once all members answer, run the same command again");
    }
    failure
}

/// Whom to ask: the listed members, then `--coordinators`, which may reach them by a tunnel.
pub(crate) fn addresses(members: &[MemberAddress], global: &Global) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for address in members.iter().map(|one| &one.client_address).chain(&global.coordinators) {
        if !all.contains(address) {
            all.push(address.clone());
        }
    }
    all
}

/// The id of the group that has exactly these members, if there is one.
pub(crate) async fn existing(
    operator: &Operator,
    members: &[MemberAddress],
) -> Result<Option<String>, Failure> {
    let conflict = |reason| Err(Failure::new(Code::Conflict, reason));
    let read = Some(ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 });
    let found = operator.list_members(ListMembersRequest { read }).await?;
    let cluster_id = found.header.unwrap_or_default().cluster_id;
    let text = |number, peer: &str, client: &str| format!("{number}={peer},{client}");
    let has = found.members.iter();
    let has: Vec<_> =
        has.map(|one| text(one.member, &one.peer_address, &one.client_address)).collect();
    let mut listed =
        members.iter().map(|one| text(one.member, &one.peer_address, &one.client_address));
    if has.is_empty() {
        return Ok(None);
    }
    if has.len() != members.len() || !listed.all(|one| has.contains(&one)) {
        return conflict(format!(
            "group {cluster_id} exists with other members, {}: `quorate member add`, `remove` and \
             `update` change them (ALREADY_BOOTSTRAPPED)",
            has.join(" ")
        ));
    }
    for MemberAddress { member, client_address, .. } in members {
        let told = operator.pinned(client_address)?.identify().await;
        if told.is_ok_and(|told| told.cluster_id != cluster_id) {
            return conflict(format!(
                "group {cluster_id} exists, but member {member} has no data of it: start it on an \
                 empty directory and run `quorate member replace {member}` (ALREADY_BOOTSTRAPPED)"
            ));
        }
    }
    Ok(Some(cluster_id))
}

/// Says what the loss of one member costs a group with so few voters.
pub(crate) fn warn_if_fragile(voters: usize, output: &Output) {
    let cost = match voters {
        1 => "with one member, its loss stops the group, and that of its disk loses everything",
        2 => "with two members, the loss of either stops all writes",
        _ => return,
    };
    output.note(&format!("warning: {cost}; `quorate member add` brings it to three"));
}
