//! Chooses the member whose verdict `health` and `status` show. One that is empty or cut off knows
//! only of itself, so all addresses are asked, and their order decides nothing.

use std::cmp::Reverse;
use std::pin::pin;
use std::time::Duration;

use client::Operator;
use client::proto::{ListFindingsRequest, ListFindingsResponse, Severity};
use console::{Failure, Global, connect, connect_to};
use futures::future::{Either, select};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{Instant, timeout_at};

const NO_GROUP: &str = "no_group";
/// How long the others are waited for once a member with a quorum has answered.
const WAIT_BESIDE_QUORUM: Duration = Duration::from_secs(1);
/// The same after any other answer. A member itself waits up to 2 s for a quorum.
const WAIT: Duration = Duration::from_secs(4);

/// How much the verdict of a member is worth; the best comes first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// Nothing may hide this.
    SeesDamage,
    /// Each finds some things only at itself, so that with the most of the gravest findings speaks.
    Serves(Reverse<[usize; 3]>),
    Behind,
    /// The one that reaches most others knows most, and the newest is the one to recover from.
    WithoutQuorum {
        reached: Reverse<usize>,
        index: Reverse<u64>,
    },
    ShutOut,
    WithoutGroup,
}

/// The verdict, and a client that asks its member first.
pub(crate) async fn ask(global: &Global) -> Result<(Operator, ListFindingsResponse), Failure> {
    let (operator, request) =
        (connect(global)?, ListFindingsRequest { read: global.read(), at_ms: global.at_ms });
    if global.coordinators.len() < 2 || global.at_revision.is_some() {
        let answer = operator.list_findings(request).await?;
        return Ok((operator, answer));
    }
    // Only the ordinary call tries again, and says what it waits for or why it has failed.
    let quiet = &connect_to(&global.coordinators, global)?;
    let ask_one = |address| async move {
        let answer = async { quiet.pinned(String::as_str(address))?.list_findings(request).await };
        (address.clone(), answer.await)
    };
    let mut asked = FuturesUnordered::from_iter(global.coordinators.iter().map(ask_one));
    let (mut answers, mut until) = (Vec::new(), Instant::now() + WAIT);
    let mut silent = global.coordinators.clone();
    let gather = async {
        while let Ok(Some((address, answer))) = timeout_at(until, asked.next()).await {
            if answer.as_ref().err().is_none_or(|error| error.reason().is_some()) {
                silent.retain(|it| *it != address);
            }
            if answer.as_ref().is_ok_and(|it| standing(it) < Standing::Behind) {
                until = until.min(Instant::now() + WAIT_BESIDE_QUORUM);
            }
            answers.extend(answer.map(|answer| (address, answer)));
        }
        !answers.is_empty()
    };
    let ordinary = match select(pin!(gather), pin!(operator.list_findings(request))).await {
        Either::Left((true, _)) => None,
        Either::Left((false, ordinary)) => Some(ordinary.await),
        Either::Right((ordinary, gather)) => (!gather.await).then_some(ordinary),
    };
    if let Some(answer) = ordinary {
        return Ok((operator, answer?));
    }
    let member = |it: &ListFindingsResponse| it.header.as_ref().map(|header| header.member);
    let best = answers.into_iter().min_by_key(|(_, it)| (standing(it), member(it)));
    let (address, mut answer) = best.unwrap_or_default();
    mind_the_silent(&mut answer, silent);
    let mut global = global.clone();
    global.coordinators.sort_by_key(|it| *it != address);
    Ok((connect(&global)?, answer))
}

fn standing(answer: &ListFindingsResponse) -> Standing {
    let has = |reason: &str| answer.findings.iter().any(|it| it.reason == reason);
    let count = |severity| answer.findings.iter().filter(|it| it.severity() == severity).count();
    let header = answer.header.clone().unwrap_or_default();
    if count(Severity::Damaged) > 0 {
        Standing::SeesDamage
    } else if has(NO_GROUP) {
        Standing::WithoutGroup
    } else if has("no_quorum") {
        let own = answer.links.iter().filter(|it| it.from == header.member);
        let reached = own.filter(|it| it.round_trip_us.is_some()).count();
        Standing::WithoutQuorum { reached: Reverse(reached), index: Reverse(header.index) }
    } else if header.leader == 0 {
        Standing::ShutOut
    } else if has("not_caught_up") {
        Standing::Behind
    } else {
        Standing::Serves(Reverse([Severity::Unwell, Severity::Warning, Severity::Note].map(count)))
    }
}

/// A member without data cannot know that those with the data are merely down.
fn mind_the_silent(answer: &mut ListFindingsResponse, mut silent: Vec<String>) {
    if silent.is_empty() {
        return;
    }
    silent.sort();
    let (silent, is_empty) = (silent.join(" and "), answer.header.iter().all(|it| it.index == 0));
    for finding in answer.findings.iter_mut().chain(&mut answer.causes) {
        if finding.reason == NO_GROUP {
            finding.remedy = format!(
                "start what does not answer at {silent}, since it may have the data of a group, \
                 and ask again. Otherwise, {}",
                finding.remedy
            );
        } else if finding.reason == "member_shut_out" && is_empty {
            finding.commands.clear();
            finding.remedy = format!(
                "start what does not answer at {silent}, or fix the network, and ask again: only \
                 a member with data knows what to do"
            );
        }
    }
}
