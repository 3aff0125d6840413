//! `member may-stop`: tells by its exit code whether the group keeps its quorum without a member.

use client::Operator;
use console::roll::Roll;
use console::{Failure, Output};
use serde_json::json;

pub(super) async fn run(member: u64, operator: &Operator, output: &Output) -> Result<(), Failure> {
    let roll = Roll::call(operator).await?;
    let verdict = roll.may_stop(member);
    if verdict.is_err() && !output.json() {
        return verdict;
    }
    let shown = json!({ "member": member, "may_stop": verdict.is_ok(), "members": roll.members });
    // The exit code is the answer, also for a script that reads nothing.
    verdict.and(output.show(&shown, |_| format!("member {member} may stop")))
}
