//! `member add`, `remove`, `replace` and `update`. The leader judges whether a change is safe.

use std::collections::BTreeSet;
use std::time::Duration;

use super::founders::warn_if_fragile;
use clap::{Args, Subcommand};
use client::Operator;
use client::proto::change_members_request::Change as Wire;
use client::proto::{
    ChangeMembersRequest, ChangeMembersResponse, LocateMembersRequest, MemberAddress, Replacement,
};
use console::parse::duration;
use console::{Code, Failure, Global, Output, Progress, connect_to};
use futures::future::try_join_all;
use serde::Serialize;

use super::member_address;

const UNCHANGED: &str = "is there with its data; nothing was changed";

#[derive(Debug, Subcommand)]
pub(crate) enum Change {
    /// Add a running coordinator without data; it votes once it has caught up.
    Add {
        /// The new member, as NUMBER=PEER_ADDRESS,CLIENT_ADDRESS.
        #[arg(value_parser = member_address, value_name = "N=PEER,CLIENT")]
        member: MemberAddress,
        /// Let it follow without a vote, until it is added again without this flag.
        #[arg(long)]
        learner: bool,
        #[command(flatten)]
        catch_up: CatchUp,
    },
    /// Remove a member, running or not, unless that would put the quorum at risk.
    Remove {
        /// Its number.
        #[arg(value_name = "N")]
        member: u64,
    },
    /// Replace a member by a running coordinator without data, as after the loss of a disk.
    Replace {
        /// Number of the member to replace.
        #[arg(value_name = "N")]
        member: u64,
        /// Who takes its place; default: one with the same number and addresses.
        #[arg(long, value_parser = member_address, value_name = "N=PEER,CLIENT")]
        by: Option<MemberAddress>,
        #[command(flatten)]
        catch_up: CatchUp,
    },
    /// Tell the group the new addresses of members, once they run there with their data.
    Update {
        /// All members that have moved, each as NUMBER=PEER_ADDRESS,CLIENT_ADDRESS.
        #[arg(value_parser = member_address, value_name = "N=PEER,CLIENT", required = true)]
        members: Vec<MemberAddress>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct CatchUp {
    /// How long the new member may take to catch up; after that it stays a learner.
    #[arg(long = "catch-up", default_value = "10m", value_parser = duration)]
    duration: Duration,
}

#[derive(Serialize)]
struct Changed {
    changed: bool,
    voters: Vec<u64>,
    learners: Vec<u64>,
}

pub(super) async fn run(change: Change, global: &Global, output: &Output) -> Result<(), Failure> {
    let mut addresses = global.coordinators.clone();
    if let Change::Update { members } = &change {
        // One of them may lead, and nobody else knows yet where it is.
        addresses.retain(|address| members.iter().all(|it| it.client_address != *address));
        addresses.extend(members.iter().map(|it| it.client_address.clone()));
    }
    let operator = console::waiting::aloud(connect_to(&addresses, global)?);
    let is_leaving = matches!(change, Change::Remove { .. } | Change::Replace { .. });
    let (number, done, change, catch_up) = match change {
        Change::Add { member, learner, catch_up } => {
            let add = if learner { Wire::AddLearner } else { Wire::Add };
            (member.member, "was added", add(member), Some(catch_up))
        }
        Change::Remove { member } => {
            (member, "was removed; stop it if it still runs", Wire::Remove(member), None)
        }
        Change::Replace { member, by, catch_up } => {
            (member, "was replaced", Wire::Replace(Replacement { member, by }), Some(catch_up))
        }
        Change::Update { members } => return update(&operator, members, output).await,
    };
    let ms = |given: CatchUp| u64::try_from(given.duration.as_millis()).unwrap_or(u64::MAX).max(1);
    let (change, catch_up_ms) = (Some(change), catch_up.map_or(0, ms));
    let progress = Progress::spinner(output, "changing the members");
    let request = ChangeMembersRequest { change, catch_up_ms, actor: String::new() };
    let answer = operator.change_members(request).await.map_err(unanswered)?;
    drop(progress);
    warn_if_fragile(answer.voters.len(), output);
    if is_leaving && answer.changed && global.files.credentials()?.connector().is_some() {
        output.note(
            "the key of the former member can still do everything: if others could get it, rotate \
             the CA",
        );
    }
    let done = if answer.changed { done } else { UNCHANGED };
    show(&format!("member {number} {done}\n"), answer, output)
}

async fn update(
    operator: &Operator,
    members: Vec<MemberAddress>,
    output: &Output,
) -> Result<(), Failure> {
    if BTreeSet::from_iter(members.iter().map(|it| it.member)).len() < members.len() {
        return Err(Failure::usage("a member is named twice"));
    }
    let progress = Progress::spinner(output, "changing the members");
    // One that has moved alone reaches the others, which have a quorum without it or with it.
    if members.len() > 1 {
        try_join_all(members.iter().map(|asked| locate(operator, asked, &members))).await?;
    }
    let mut lines = String::new();
    let mut last = ChangeMembersResponse::default();
    for member in members {
        let number = member.member;
        let request =
            ChangeMembersRequest { change: Some(Wire::Update(member)), ..Default::default() };
        let answer = operator.change_members(request).await.map_err(unanswered)?;
        let done = if answer.changed { "has its new addresses" } else { UNCHANGED };
        lines += &format!("member {number} {done}\n");
        last = ChangeMembersResponse { changed: last.changed || answer.changed, ..answer };
    }
    drop(progress);
    warn_if_fragile(last.voters.len(), output);
    show(&lines, last, output)
}

async fn locate(
    operator: &Operator,
    asked: &MemberAddress,
    moved: &[MemberAddress],
) -> Result<(), Failure> {
    let member =
        operator.pinned(&asked.client_address).map_err(|it| Failure::usage(it.to_string()))?;
    member.locate_members(LocateMembersRequest { members: moved.to_vec() }).await?;
    Ok(())
}

fn show(lines: &str, answer: ChangeMembersResponse, output: &Output) -> Result<(), Failure> {
    let ChangeMembersResponse { changed, voters, learners } = answer;
    output.show(&Changed { changed, voters, learners }, |Changed { voters, learners, .. }| {
        let rows = [("voters", super::numbers(voters)), ("learners", super::numbers(learners))];
        format!("{lines}{}", console::pairs(rows))
    })
}

fn unanswered(error: client::Error) -> Failure {
    if !error.is_passing() {
        return error.into();
    }
    let reason = format!(
        "{error}. `quorate member list` shows how far the change came; if most members are lost \
         for good, see `quorate member recover`"
    );
    Failure::new(Code::Unavailable, reason)
}
