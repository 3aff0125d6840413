//! A roll call of the members, and whether one of them may stop. It uses only calls that every
//! release answers. Asked by `member may-stop`, and by the jobs of the Helm chart.

use std::time::Duration;

use client::Operator;
use client::proto::{
    Consistency, GetSettingsRequest, GetStatusRequest, ListMembersRequest, Member, ReadOptions,
};
use futures::future::join_all;
use serde::Serialize;

use crate::{Code, Failure};

/// A member that takes longer would keep writes waiting if they depended on it.
const ANSWER_WAIT: Duration = Duration::from_secs(2);
/// For this answer, a member waits in turn for those that are silent.
const LINKS_WAIT: Duration = Duration::from_secs(5);

/// The members of a group that has a quorum.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Roll {
    pub leader: u64,
    pub members: Vec<Standing>,
}

/// How one member does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Standing {
    pub member: u64,
    pub client_address: String,
    pub voter: bool,
    /// From within the group, which may reach it while the caller does not.
    pub reachable: bool,
    /// Why a quorum cannot count on it; none: it is ready and has every acknowledged write.
    pub trouble: Option<String>,
    /// The members that do not answer its calls.
    pub cannot_reach: Vec<u64>,
}

impl Standing {
    fn is_linked_to(&self, other: &Self) -> bool {
        !self.cannot_reach.contains(&other.member) && !other.cannot_reach.contains(&self.member)
    }
}

impl Roll {
    /// Asks the group who its members are, and then each of them.
    ///
    /// # Errors
    /// When no member can confirm the list with a quorum.
    pub async fn call(operator: &Operator) -> Result<Self, client::Error> {
        let request = ListMembersRequest { read: read(Consistency::Linearizable) };
        let listed = operator.list_members(request).await?;
        let header = listed.header.unwrap_or_default();
        let ask = async |member: Member| {
            let found = examine(operator, &member, &header.cluster_id).await;
            Standing {
                trouble: found.clone().err(),
                cannot_reach: found.unwrap_or_default(),
                member: member.member,
                client_address: member.client_address,
                voter: member.voter,
                reachable: member.reachable,
            }
        };
        let members = join_all(listed.members.into_iter().map(ask)).await;
        Ok(Self { leader: header.leader, members })
    }

    pub fn get(&self, member: u64) -> Option<&Standing> {
        self.members.iter().find(|it| it.member == member)
    }

    /// Whether the other voters are a quorum without this member.
    ///
    /// # Errors
    /// When they are not, or the group has no such member.
    pub fn may_stop(&self, member: u64) -> Result<(), Failure> {
        let Some(leaving) = self.get(member) else {
            return Err(Failure::new(Code::NotFound, format!("the group has no member {member}")));
        };
        let voters = self.members.iter().filter(|it| it.voter);
        let (count, others) = (voters.clone().count(), voters.filter(|it| it.member != member));
        let sound = Vec::from_iter(others.clone().filter(|it| it.trouble.is_none()));
        // A leader that stays keeps its place, so only its own links count.
        let stays = sound.iter().any(|it| it.member == self.leader);
        let leaders = sound.iter().filter(|it| !stays || it.member == self.leader);
        let followers = |of: &&Standing| sound.iter().filter(|it| it.is_linked_to(of)).count();
        let (needed, left) = (count / 2 + 1, leaders.map(followers).max().unwrap_or_default());
        if !leaving.voter || left >= needed {
            return Ok(());
        }
        let cause = |one: &Standing| {
            let unreached = sound.iter().find(|it| one.cannot_reach.contains(&it.member));
            let cut = unreached.map(|it| format!("cannot reach member {}", it.member));
            Some(format!("; member {} {}", one.member, one.trouble.clone().or(cut)?))
        };
        let causes = String::from_iter(others.filter_map(cause));
        let reason = format!(
            "member {member} may not stop: {left} of {count} voters would be left, and a quorum \
             needs {needed}{causes}"
        );
        Err(Failure::new(Code::Conflict, reason))
    }
}

fn read(consistency: Consistency) -> Option<ReadOptions> {
    Some(ReadOptions { consistency: consistency.into(), min_revision: 0 })
}

/// The members that it cannot reach, or else its trouble.
async fn examine(
    operator: &Operator,
    member: &Member,
    cluster_id: &str,
) -> Result<Vec<u64>, String> {
    let silent = |error| format!("does not answer: {error}");
    let one = operator.pinned(&member.client_address).map_err(silent)?.with_deadline(ANSWER_WAIT);
    let request = GetStatusRequest { read: read(Consistency::Stale) };
    let status = one.get_status(request).await.map_err(silent)?;
    let header = status.header.unwrap_or_default();
    if header.cluster_id != cluster_id || header.member != member.member {
        return Err("runs without its data".to_owned());
    }
    if !status.ready {
        return Err("is not ready".to_owned());
    }
    // It can answer this only once it has applied all that the leader has committed.
    let request = GetSettingsRequest { read: read(Consistency::Linearizable) };
    one.get_settings(request).await.map_err(|error| format!("is behind: {error}"))?;
    let request = ListMembersRequest { read: read(Consistency::Stale) };
    let seen = one.with_deadline(LINKS_WAIT).list_members(request).await.map_err(silent)?.members;
    Ok(seen.iter().filter(|it| !it.reachable).map(|it| it.member).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A letter for each member: `v` is a sound voter, `x` one that is down, and `l` a learner.
    fn verdict(members: &str, member: u64) -> Option<Code> {
        let standing = |(member, letter)| Standing {
            member,
            voter: letter != 'l',
            trouble: (letter == 'x').then(|| "does not answer".to_owned()),
            ..Standing::default()
        };
        let roll = Roll { leader: 1, members: (1..).zip(members.chars()).map(standing).collect() };
        match roll.may_stop(member) {
            Err(Failure::Because(code, _)) => Some(code),
            _ => None,
        }
    }

    #[test]
    fn a_member_may_stop_while_the_other_voters_are_a_majority() {
        for (members, member) in [("vvv", 1), ("vvx", 3), ("vvvvx", 1), ("vvvxx", 5), ("vl", 2)] {
            assert_eq!(verdict(members, member), None, "{member} of {members}");
        }
        for members in ["v", "vv", "vvx", "vvxl", "vvvx", "vvvxx"] {
            assert_eq!(verdict(members, 1), Some(Code::Conflict), "{members}");
        }
        assert_eq!(verdict("vvv", 4), Some(Code::NotFound));
    }

    #[test]
    fn only_voters_that_reach_each_other_make_a_quorum() {
        let may_stop = |count: u64, (from, to): (u64, u64), member: u64| {
            let cannot_reach = |it| Vec::from_iter((it == from).then_some(to));
            let standing = |member| Standing {
                member,
                voter: true,
                cannot_reach: cannot_reach(member),
                ..Standing::default()
            };
            Roll { leader: 1, members: (1..=count).map(standing).collect() }.may_stop(member)
        };
        for (from, to) in [(1, 2), (2, 1), (1, 3), (3, 1), (2, 3), (3, 2)] {
            for member in 1..=3 {
                let is_allowed = may_stop(3, (from, to), member).is_ok();
                assert_eq!(is_allowed, [from, to].contains(&member), "{member}, {from} to {to}");
                assert!(may_stop(5, (from, to), member).is_ok());
            }
        }
        let refusal = may_stop(3, (2, 3), 1).unwrap_err();
        assert!(refusal.reason().unwrap().ends_with("; member 2 cannot reach member 3"));
    }
}
