//! Findings about the limits that callers keep running into, at whichever member.

use futures::future::join_all;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use proto::members::{LimitHit, TellLimits};
use remedy::{command, remedy};
use state::settings::Setting;
use state::{State, level};

use super::findings::Verdict;
use super::members::Answers;
use super::reasons::security::Reason;
use crate::Core;
use crate::leases::replication::call;

pub(super) async fn judge(core: &Core, state: &State, answers: &Answers, verdict: &mut Verdict) {
    let own = core.raft.place().member;
    let others = answers.witnesses.iter().filter(|it| it.member != own && it.error.is_none());
    let others = others.filter(|_| state.level() >= level::LIMITS_HIT);
    let asked = others.map(|it| call(&core.raft, it.member, Call::TellLimits(TellLimits {})));
    let mut hits = core.gate.limits_hit.lasting();
    for answer in join_all(asked).await {
        if let Some(Answer::LimitsHit(told)) = answer {
            hits.extend(told.hits);
        }
    }
    hits.sort_by(|one, other| one.text.cmp(&other.text));
    hits.dedup();
    for LimitHit { text, setting, enough, is_only_near } in hits {
        let remedy = match Setting::of(&setting) {
            Some(it) if state.number(it) >= enough => continue,
            Some(it) => remedy!(
                "find out why that client sends so much; to let it, run {set}",
                set = command!("quorate settings set {}={}", it.name(), enough)
            ),
            None => "change that client, so that it stays within the limit".into(),
        };
        let reason = if is_only_near { Reason::KeyNearLimit } else { Reason::CallsRefused };
        verdict.add(reason, || (text, remedy));
    }
}
