//! `member unfence`: each member has a fence of its own, so all that can be found are asked.

use std::collections::BTreeSet;

use client::Operator;
use client::proto::{Consistency, ListMembersRequest, ReadOptions};
use console::{Code, Failure, Global, Output};
use futures::future::join_all;
use serde::Serialize;

#[derive(Default, Serialize)]
struct Unfenced {
    unfenced: Vec<u64>,
    /// Addresses that did not answer.
    unreachable: Vec<String>,
}

pub(super) async fn run(
    operator: &Operator,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let given = &global.coordinators;
    let listed = join_all(given.iter().map(|address| members(operator, address))).await;
    let all: BTreeSet<String> =
        listed.into_iter().flatten().flatten().chain(given.clone()).collect();
    let addresses: Vec<String> = all.into_iter().collect();
    // The members look only at each other's addresses; clients may have more in their lists.
    if let Err(mixed) = operator.survey(&addresses).await {
        let reason = format!("a fence is lifted only after the new group has stopped: {mixed}");
        return Err(Failure::new(Code::Conflict, reason));
    }
    let answers = join_all(addresses.iter().map(|address| lift(operator, address))).await;
    let (mut shown, mut refusal) = (Unfenced::default(), None);
    for (address, answer) in addresses.iter().zip(answers) {
        match answer {
            Ok(member) => shown.unfenced.extend(member),
            Err(error) if error.is_passing() => {
                output.note(&format!("warning: {address} was not reached: {error}"));
                shown.unreachable.push(address.clone());
            }
            Err(error) => refusal = Some(error.into()),
        }
    }
    if shown.unreachable.len() == addresses.len() {
        return Err(Failure::new(Code::Unavailable, "no member answers: start the old members"));
    }
    shown.unfenced.sort_unstable();
    if refusal.is_none() || !shown.unfenced.is_empty() {
        output.show(&shown, |shown| match shown.unfenced.as_slice() {
            [] => String::from("no member that answers is fenced; nothing was changed"),
            members => format!("no longer fenced: {}", super::numbers(members)),
        })?;
    }
    refusal.map_or(Ok(()), Err)
}

/// The client addresses that one member knows.
async fn members(operator: &Operator, address: &str) -> Option<Vec<String>> {
    let read = Some(ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 });
    let listed = operator.pinned(address).ok()?.list_members(ListMembersRequest { read }).await;
    Some(listed.ok()?.members.into_iter().map(|member| member.client_address).collect())
}

/// The number of the member, if it was fenced.
async fn lift(operator: &Operator, address: &str) -> Result<Option<u64>, client::Error> {
    let operator = operator.pinned(address)?;
    let told = operator.identify().await?;
    let was_fenced = !told.cluster_id.is_empty() && operator.unfence().await?.changed;
    Ok(was_fenced.then_some(told.member))
}
