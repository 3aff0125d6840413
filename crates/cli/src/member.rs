//! `member ...`: the coordinator group itself.

pub(crate) mod awaited;
mod change;
pub(crate) mod found;
pub(crate) mod founders;
mod may_stop;
pub(crate) mod recover;
mod unfence;

use clap::Subcommand;
use client::proto::{
    GetWitnessRequest, ListMembersRequest, Member as ProtoMember, MemberAddress,
    TransferLeaderRequest,
};
use console::{Code, Failure, Global, Output, Progress, connect, parse::address, render, table};
use futures::future::join_all;
use serde::Serialize;

use crate::{level, version};

/// Commands about members.
#[derive(Debug, Subcommand)]
pub(crate) enum Member {
    /// Form a group out of coordinators without data; repeating it changes nothing.
    Bootstrap(found::Bootstrap),
    #[command(flatten)]
    Change(change::Change),
    /// After the loss of most members: make a stopped survivor a new group of its own.
    Recover(recover::Recover),
    /// After a mistaken recover or restore: let the old members serve again.
    Unfence,
    /// List the members.
    List,
    /// Tell by the exit code whether the group keeps its quorum if this member stops now.
    ///
    /// It ends with 0 if enough other voters are ready and up to date, with 4 if not, and with 5 if
    /// the group has no quorum. The answer reserves nothing: stop one member at a time.
    MayStop {
        /// Its number.
        #[arg(value_name = "N")]
        member: u64,
    },
    /// Hand leadership over to another member.
    TransferLeader {
        /// Member that is to lead; default: the most up-to-date one.
        #[arg(long, default_value_t = 0, hide_default_value = true, value_name = "N")]
        to: u64,
    },
    /// Raise the behaviour level of the group, once all members run the new version.
    RaiseLevel {
        /// New level; without it the levels are shown and nothing changes.
        level: Option<u32>,
        /// Do not check first that all members know the level.
        #[arg(long, requires = "level")]
        unchecked: bool,
    },
    /// Compare the checksums (witness and digest) of all members.
    Witness {
        /// Log index to compare at; default: the newest that all reachable members have.
        #[arg(long, default_value_t = 0, hide_default_value = true)]
        index: u64,
    },
}

#[derive(Serialize)]
struct Row {
    member: u64,
    state: &'static str,
    voter: bool,
    reachable: bool,
    client_address: String,
    peer_address: String,
    applied_index: u64,
    last_log_index: u64,
    matched_index: u64,
    /// Both are none when it does not answer.
    version: Option<String>,
    known_level: Option<u32>,
}

impl Row {
    async fn of(member: ProtoMember, operator: &client::Operator) -> Self {
        let version = match member.reachable {
            true => version::of_member(operator, &member.client_address).await,
            false => None,
        };
        Self {
            member: member.member,
            state: render::member_state(member.state),
            voter: member.voter,
            reachable: member.reachable,
            client_address: member.client_address,
            peer_address: member.peer_address,
            applied_index: member.applied_index,
            last_log_index: member.last_log_index,
            matched_index: member.matched_index,
            known_level: version.as_ref().map(|version| version.known_level),
            version: version.map(|version| version.version),
        }
    }
}

/// Witness and digest of the members.
#[derive(Debug, Serialize)]
pub(crate) struct Witnesses {
    pub(crate) equal: bool,
    pub(crate) witnesses: Vec<Witness>,
}

/// Those of one member.
#[derive(Debug, Serialize)]
pub(crate) struct Witness {
    pub(crate) member: u64,
    pub(crate) reachable: bool,
    pub(crate) index: u64,
    pub(crate) witness: String,
    pub(crate) digest: String,
}

#[derive(Serialize)]
struct Transferred {
    leader: u64,
    term: u64,
}

/// Runs one of them.
pub(crate) async fn run(command: Member, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    match command {
        Member::Bootstrap(bootstrap) => found::bootstrap(bootstrap, global, output).await,
        Member::Change(change) => change::run(change, global, output).await,
        Member::Recover(recover) => recover::run(recover, global, output).await,
        Member::Unfence => unfence::run(&operator, global, output).await,
        Member::MayStop { member } => may_stop::run(member, &operator, output).await,
        Member::List => {
            let operator = console::waiting::not_for("NOT_BOOTSTRAPPED", operator);
            let answer = operator.list_members(ListMembersRequest { read: global.read() }).await?;
            let rows = join_all(answer.members.into_iter().map(|it| Row::of(it, &operator))).await;
            output.show(&rows, |rows| list(rows))
        }
        Member::TransferLeader { to } => {
            let progress = Progress::spinner(output, "handing leadership over");
            let answer = operator.transfer_leader(TransferLeaderRequest { to }).await?;
            drop(progress);
            let shown = Transferred { leader: answer.leader, term: answer.term };
            output.show(&shown, |shown| {
                format!("member {} leads in term {}", shown.leader, shown.term)
            })
        }
        Member::RaiseLevel { level, unchecked } => {
            level::raise(level, unchecked, global, output).await
        }
        Member::Witness { index } => {
            let shown = witnesses(&operator, index).await?;
            output.show(&shown, witness_table)?;
            judge(&shown)
        }
    }
}

/// Witness and digest of every member at `index`.
pub(crate) async fn witnesses(
    operator: &client::Operator,
    index: u64,
) -> Result<Witnesses, Failure> {
    let answer = operator.get_witness(GetWitnessRequest { index }).await?;
    let witness = |witness: client::proto::Witness| Witness {
        member: witness.member,
        reachable: witness.reachable,
        index: witness.index,
        witness: hex::encode(&witness.witness),
        digest: hex::encode(&witness.digest),
    };
    let witnesses = answer.witnesses.into_iter().map(witness).collect();
    Ok(Witnesses { equal: answer.equal, witnesses })
}

/// Integrity when members that answered differ, unhealthy when one did not answer.
pub(crate) fn judge(shown: &Witnesses) -> Result<(), Failure> {
    let known = |witness: &&Witness| witness.reachable && !witness.witness.is_empty();
    let mut answered = shown.witnesses.iter().filter(known);
    let first = answered.next();
    let differing = answered.find(|other| {
        first
            .is_some_and(|first| (&first.witness, &first.digest) != (&other.witness, &other.digest))
    });
    if let (Some(first), Some(other)) = (first, differing) {
        let reason = format!(
            "members {} and {} differ at index {}: stop both, keep their data directories",
            first.member, other.member, other.index
        );
        return Err(Failure::new(Code::Integrity, reason));
    }
    if first.is_none() {
        let reason = "no member that answered has a witness of that index: not reached, or \
                      no longer kept";
        return Err(Failure::new(Code::NotFound, reason.to_owned()));
    }
    match shown.witnesses.iter().find(|witness| !witness.reachable) {
        Some(absent) => {
            let reason = format!("member {} did not answer; the others agree", absent.member);
            Err(Failure::new(Code::Unhealthy, reason))
        }
        None => Ok(()),
    }
}

fn numbers(members: &[u64]) -> String {
    members.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

fn list(rows: &[Row]) -> String {
    let mut table =
        table(["member", "state", "voter", "client", "peer", "applied", "matched", "version"]);
    for row in rows {
        table.add_row([
            row.member.to_string(),
            if row.reachable { row.state.to_owned() } else { "unreachable".to_owned() },
            row.voter.to_string(),
            row.client_address.clone(),
            row.peer_address.clone(),
            render::index(row.applied_index),
            // Only the leader knows it.
            render::index(row.matched_index),
            row.version
                .as_ref()
                .zip(row.known_level)
                .map_or_else(String::new, |(version, level)| {
                    format!("{version} (knows level {level})")
                }),
        ]);
    }
    table.to_string()
}

/// "not equal" is an alarm: it is said only of members that answered.
fn verdict(shown: &Witnesses) -> &'static str {
    match judge(shown) {
        _ if shown.equal => "equal",
        Err(Failure::Because(Code::Integrity, _)) => "not equal",
        _ => "not all answered",
    }
}

fn witness_table(shown: &Witnesses) -> String {
    let mut table = table(["member", "index", "witness", "digest"]);
    for witness in &shown.witnesses {
        let witness_text = if witness.reachable { &witness.witness } else { "unreachable" };
        table.add_row([
            witness.member.to_string(),
            witness.index.to_string(),
            witness_text.to_owned(),
            witness.digest.clone(),
        ]);
    }
    format!("{table}\n{}", verdict(shown))
}

pub(crate) fn member_address(text: &str) -> Result<MemberAddress, String> {
    let allowed = "must be NUMBER=PEER_ADDRESS,CLIENT_ADDRESS with addresses as host:port";
    let parsed = text.split_once('=').and_then(|(member, addresses)| {
        let (peer, client) = addresses.split_once(',')?;
        Some((
            member.trim().parse().ok()?,
            address(peer.trim()).ok()?,
            address(client.trim()).ok()?,
        ))
    });
    match parsed {
        Some((member, peer_address, client_address)) if member != 0 => {
            Ok(MemberAddress { member, peer_address, client_address })
        }
        _ => Err(allowed.to_owned()),
    }
}
