//! Members between the API and the raft crate, which has the rules: requests in, refusals out.

use std::time::Duration;

use coordinator::leader::levels::is_too_low;
use proto::v1;
use proto::v1::change_members_request::Change;
use raft::{BootstrapError, MemberChange, MembershipError, Requirements};
use state::ids::Text;
use state::level::SERVED;
use tonic::Status;
use tracing::info;

use crate::{ApiContext, status};

const CATCH_UP_MS_DEFAULT: u64 = 600_000;
const CATCH_UP_MS_MAX: u64 = 86_400_000;
const LOCATED_MAX: usize = 15;
const ADDRESS_BYTES_MAX: usize = 300;

pub(crate) fn member(listed: v1::MemberAddress) -> raft::Member {
    let v1::MemberAddress { member, peer_address, client_address } = listed;
    raft::Member { member, peer_address, client_address }
}

pub(super) fn checked(listed: v1::MemberAddress) -> Result<raft::Member, Status> {
    if listed.member == 0 {
        return Err(status::bad_field("member", 0, "numbers of members begin at 1"));
    }
    let addresses =
        [("peer_address", &listed.peer_address), ("client_address", &listed.client_address)];
    for (field, address) in addresses {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        let is_plain = address.bytes().all(|byte| byte.is_ascii_graphic());
        if port.is_none() || !is_plain || address.len() > ADDRESS_BYTES_MAX {
            return Err(status::bad_field(field, Text::cut(address), "must be host:port"));
        }
    }
    Ok(member(listed))
}

fn wanted(change: Option<Change>) -> Result<MemberChange, Status> {
    Ok(match change {
        Some(Change::Add(new)) => MemberChange::Add(checked(new)?),
        Some(Change::AddLearner(new)) => MemberChange::AddLearner(checked(new)?),
        Some(Change::Remove(member)) => MemberChange::Remove(member),
        Some(Change::Replace(v1::Replacement { member, by })) => {
            MemberChange::Replace { member, by: by.map(checked).transpose()? }
        }
        Some(Change::Update(moved)) => MemberChange::Update(checked(moved)?),
        None => return Err(status::bad_field("change", "none", "one change is required")),
    })
}

pub(super) async fn change(
    api: &ApiContext,
    request: v1::ChangeMembersRequest,
) -> Result<v1::ChangeMembersResponse, Status> {
    let change = wanted(request.change)?;
    let actor = Text::new(&request.actor).map_err(|error| status::bad_text("actor", &error))?;
    let actor = api.core.gate.actor(actor).map_err(|refusal| status::not_admitted(&refusal))?;
    let catch_up = Duration::from_millis(match request.catch_up_ms {
        0 => CATCH_UP_MS_DEFAULT,
        ms @ 1..=CATCH_UP_MS_MAX => ms,
        ms => return Err(status::bad_field("catch_up_ms", ms, "at most a day")),
    });
    // A leader that waits for the raise of the level takes no writes, but may remove the obstacle.
    if !is_too_low(&api.core.raft) {
        api.writes.leader_term().await?;
    }
    let level = api.core.raft.level().max(SERVED);
    let raft = api.core.raft.clone();
    // A caller that leaves must not leave half a change behind.
    let changing = net::host::spawn(async move {
        let changed = raft.change_members(change.clone(), Requirements { level, catch_up }).await;
        info!(%actor, ?change, ?changed, "a change of the members was asked for");
        changed
    });
    let changed = api.core.stop.run_until_cancelled(changing).await.and_then(Result::ok);
    let changed = changed.ok_or_else(status::stopping)?.map_err(|error| change_error(&error))?;
    let members = api.core.raft.status().members;
    let numbers = |voter| {
        members.iter().filter(|one| one.voter == voter).map(|one| one.member.member).collect()
    };
    Ok(v1::ChangeMembersResponse { changed, voters: numbers(true), learners: numbers(false) })
}

pub(super) async fn locate(api: &ApiContext, listed: Vec<v1::MemberAddress>) -> Result<(), Status> {
    crate::convert::catalog::at_most("members", listed.len(), LOCATED_MAX)?;
    let moved = listed.into_iter().map(checked).collect::<Result<Vec<_>, _>>()?;
    api.core.raft.locate_members(&moved).await.map_err(|error| change_error(&error))?;
    info!(?moved, "members are looked for at new addresses");
    Ok(())
}

fn change_error(error: &MembershipError) -> Status {
    let precondition = |reason| status::precondition(reason, error.to_string());
    match error {
        MembershipError::NotLeader { hint } => status::not_leader(hint.as_ref()),
        MembershipError::NoSuchMember { .. } => {
            status::not_found("UNKNOWN_MEMBER", error.to_string())
        }
        MembershipError::Refused(_) | MembershipError::Busy => precondition("MEMBER_REFUSED"),
        MembershipError::Unreachable { .. } => precondition("MEMBER_UNREACHABLE"),
        MembershipError::QuorumAtRisk { .. } => precondition("QUORUM_AT_RISK"),
        MembershipError::Lagging { .. } => precondition("MEMBER_LAGGING"),
        MembershipError::Unknown(_) => status::unknown_outcome(&error.to_string()),
    }
}

pub(crate) fn bootstrap_error(error: &BootstrapError) -> Status {
    let precondition = |reason| status::precondition(reason, error.to_string());
    match error {
        BootstrapError::Members(problem) => status::bad_field("members", "the list", problem),
        BootstrapError::Unreachable { .. } => precondition("MEMBER_UNREACHABLE"),
        BootstrapError::HasCluster { .. }
        | BootstrapError::HasData { .. }
        | BootstrapError::Wiped(_) => precondition("ALREADY_BOOTSTRAPPED"),
        BootstrapError::GroupLives { .. } => precondition("GROUP_RUNNING"),
        BootstrapError::OtherMember { .. } => precondition("OTHER_MEMBER"),
        BootstrapError::Failed(_) => status::internal(error.to_string()),
    }
}
