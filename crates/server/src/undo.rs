//! Plans an undo outside the group, for `quorate undo --backup`.

use milvus_guard::undo::Plan;
use proto::v1::UndoScope;
use restore::Backup;

/// See [`Plan::new`].
#[must_use]
pub fn plan(scope: &UndoScope, then: &Backup, after: &Backup, present: &Backup) -> Plan {
    let mut plan = Plan::new(scope, then.state().keys(), after.state().keys(), present.state());
    if plan.summary.obstacle.is_empty() {
        plan.summary.obstacle = api::undo_obstacle(&plan, present.state()).unwrap_or_default();
    }
    plan
}
