//! What a bootstrap and a restore have to know of the members that are to found a group.

use std::time::Duration;

use client::Operator;
use client::proto::{
    Consistency, FindBackupsResponse, ListMembersRequest, MemberAddress, ReadOptions,
};
use console::{Code, Failure, Global, Output};
use futures::future::join_all;
use remedy::{Command, command};
use restore::Memory;
use restore::destination::words;

/// The addresses may include machines that are gone.
const ANSWER_WAIT: Duration = Duration::from_secs(3);

/// What the members say before anything is changed.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// Those that have a group already.
    pub(crate) in_a_group: Vec<Operator>,
    /// What each of the others sees at its `backup.to`.
    pub(crate) reported: Vec<FindBackupsResponse>,
    /// The least memory among them, and whose it is.
    pub(crate) smallest: Option<(Memory, u64)>,
}

impl Answers {
    /// Whoever does not answer is left out: the bootstrap or restore itself will name it.
    pub(crate) async fn of(
        operator: &Operator,
        members: &[MemberAddress],
        global: &Global,
    ) -> Self {
        let ask = async |address: &str| {
            let one = operator.pinned(address).ok()?;
            let told = one.with_deadline(ANSWER_WAIT).identify().await.ok()?;
            members.iter().any(|it| it.member == told.member).then_some(())?;
            let is_empty = told.cluster_id.is_empty();
            let found = if is_empty { one.find_backups().await.ok() } else { None };
            let memory =
                (told.memory_bytes > 0).then_some((Memory(told.memory_bytes), told.member));
            Some(((!is_empty).then_some(one), found.filter(|it| !it.location.is_empty()), memory))
        };
        let mut all = join_all(members.iter().map(|it| ask(&it.client_address))).await;
        if all.iter().all(Option::is_none) {
            all = join_all(global.coordinators.iter().map(|address| ask(address))).await;
        }
        let (grouped, found, memories): (Vec<_>, Vec<_>, Vec<_>) =
            all.into_iter().flatten().collect();
        let in_a_group = grouped.into_iter().flatten().collect();
        let smallest = memories.into_iter().flatten().min();
        Self { in_a_group, reported: found.into_iter().flatten().collect(), smallest }
    }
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
///
/// # Errors
/// When there is a group with other members, or one of these has no data of it.
pub(crate) async fn existing(
    operator: &Operator,
    members: &[MemberAddress],
) -> Result<Option<String>, Failure> {
    let conflict = |reason| Err(Failure::new(Code::Conflict, reason));
    let read = Some(ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 });
    let found = operator.list_members(ListMembersRequest { read }).await?;
    let cluster_id = found.header.unwrap_or_default().cluster_id;
    let has = Vec::from_iter(found.members.into_iter().map(|it| {
        let (peer_address, client_address) = (it.peer_address, it.client_address);
        words(&MemberAddress { member: it.member, peer_address, client_address })
    }));
    if has.is_empty() {
        return Ok(None);
    }
    if has.len() != members.len() || !members.iter().all(|it| has.contains(&words(it))) {
        return conflict(format!(
            "group {cluster_id} exists with other members, {}: `quorate member add`, `remove` and \
             `update` change them (ALREADY_BOOTSTRAPPED)",
            Command::from_iter(has).line()
        ));
    }
    for MemberAddress { member, client_address, .. } in members {
        let told = operator.pinned(client_address)?.identify().await;
        if told.is_ok_and(|told| told.cluster_id != cluster_id) {
            return conflict(format!(
                "group {cluster_id} exists, but member {member} has no data of it: start it on an \
                 empty directory and run {} (ALREADY_BOOTSTRAPPED)",
                command!("quorate member replace {}", member)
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
