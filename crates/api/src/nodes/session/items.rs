//! What the stream of a query node adds: items down; acknowledgements of items and views, and what
//! the node can hold, up. Nothing is logged that would change nothing.

use std::sync::atomic::Ordering;

use proto::v1;
use proto::v1::session_response::Body as Down;
use state::State;
use state::command::Command;
use state::ids::NodeId;
use state::items::capacity;
use state::items::{ItemAck, ItemResult};
use state::limits::{NODE_BYTES_MAX, NODE_CPUS_MAX};
use state::outcome::{AckOutcome, Facts, Outcome};
use state::overrides::command::BalanceCommand;
use state::overrides::usage;
use state::serving::command::QueryCommand;
use tonic::Status;
use tracing::warn;

use crate::convert::items;
use crate::limits;
use crate::nodes::session::{Session, verdict};
use crate::nodes::strays;
use crate::status;

impl Session<'_> {
    /// Sends what changed of the items, and logs what the node knew before it mattered.
    pub(super) async fn push_items(&mut self, state: &State) -> Result<(), Status> {
        let node = self.node.node;
        let mut pieces = self.items.update(state, node);
        while let Some(piece) = pieces.next(state, node) {
            self.send(0, state, Down::Directives(piece)).await?;
        }
        for shard in self.leader.dispatch.take_awaited_views(node) {
            self.items.await_view(shard, state.shard_view(shard).changed);
        }
        let (acks, views) = (self.items.take_nameless(), self.items.due(state, node));
        if !acks.is_empty() || !views.is_empty() {
            let node = self.node;
            let report = QueryCommand::Report { node, acks, views };
            self.submit(vec![Command::Query(report)]).await?;
        }
        Ok(())
    }

    /// Logs what a report of a query node says and the view does not have, in one command, and
    /// gives a verdict on each acknowledgement.
    pub(super) async fn record_items(
        &mut self,
        state: &State,
        report: &v1::Report,
    ) -> Result<Vec<v1::ItemVerdict>, Status> {
        within("report.item_acks", report.item_acks.len())?;
        within("report.view_acks", report.view_acks.len())?;
        let mut verdicts = Vec::with_capacity(report.item_acks.len());
        let (mut open, mut strays) = (Vec::new(), Vec::new());
        for (at, wire) in report.item_acks.iter().enumerate() {
            let told = |replica, name: &str| self.items.named(replica, name);
            let ack = items::ack(state, at, wire, told)?;
            let verdict = match &ack {
                Some(ack) => settled(state, self.node.node, ack),
                None => Some(v1::Verdict::Stale),
            };
            if verdict == Some(v1::Verdict::Stale)
                && strays::is_item(state, self.node, wire, ack.as_ref())
            {
                strays.push(strays::named(wire));
            }
            open.extend(ack.filter(|_| verdict.is_none()).map(|ack| (at, ack)));
            verdicts.push(v1::ItemVerdict {
                key: wire.key.clone(),
                epoch: wire.epoch,
                verdict: verdict.unwrap_or(v1::Verdict::Unspecified).into(),
            });
        }
        if !strays.is_empty() {
            self.told.tell(&self.api.stray_items, self.node, &strays);
        }
        for (at, wire) in report.view_acks.iter().enumerate() {
            if let Some(ack) = items::view_ack(state, at, wire)? {
                self.items.knows(ack);
            }
        }
        open.iter_mut().for_each(|(_, ack)| self.items.loaded(ack));
        let mut commands = Vec::new();
        let views = self.items.due(state, self.node.node);
        // A channel that waits for its deletions is repeated in every report, to no effect.
        let is_early = |ack: &ItemAck| {
            matches!(ack.result, ItemResult::Loaded { .. })
                && state.awaits_deletions(self.node.node, ack.key)
        };
        if open.iter().all(|(_, ack)| is_early(ack)) {
            open.clear();
        }
        if !open.is_empty() || !views.is_empty() {
            let acks = open.iter().map(|(_, ack)| ack.clone()).collect();
            commands.push(QueryCommand::Report { node: self.node, acks, views });
        }
        let mut commands: Vec<Command> = commands.into_iter().map(Command::Query).collect();
        commands.extend(self.figures(state, report));
        if commands.is_empty() {
            return Ok(verdicts);
        }
        let outcomes = self.submit(commands).await?;
        // The report is the first command, if there is one; without it nothing is open.
        for ((at, _), outcome) in open.iter().zip(judged(outcomes.into_iter().next())) {
            if let (Some(item), Some(verdict)) = (verdicts.get_mut(*at), verdict(outcome)) {
                item.set_verdict(verdict);
            }
        }
        Ok(verdicts)
    }

    /// What the node can hold and what it uses, where that is news. Figures that cannot be are left
    /// out: they are no reason to part with what the node serves.
    fn figures(&mut self, state: &State, report: &v1::Report) -> Vec<Command> {
        let (node, now) = (self.node, self.api.core.clock.stamp());
        let (bytes, cpus, used) = (report.memory_bytes, report.cpus, report.used_bytes);
        let cannot_hold = cannot_hold(state, node.node, report);
        let cannot_use = cannot_use(state, node.node, report);
        let mut news = Vec::new();
        if cannot_hold.is_none() && capacity::is_news(state, node.node, bytes, cpus, now) {
            news.push(Command::Query(QueryCommand::Capacity { node, bytes, cpus }));
        }
        let known = cannot_use.is_none();
        // The first figure goes with the capacity, or the first placement would not have it.
        let is_first = !news.is_empty()
            && state.capacity(node.node).is_none()
            && used > 0
            && state.reservation_of(node.node).is_none_or(|it| !it.is_kept);
        if known && (is_first || usage::is_worth_logging(state, node.node, used, now)) {
            let loads = vec![(node, used)];
            news.push(Command::Balance(BalanceCommand::LoadsObserved { loads }));
        }
        let said = report.item_loads.as_ref().map(|said| items::loads(state, said));
        if let Some(Ok(said)) = &said {
            let loads = self.loads.take(state, node.node, said, now);
            if !loads.is_empty() {
                news.push(Command::Query(QueryCommand::ItemLoads { node, loads }));
            }
        }
        match cannot_hold.or(cannot_use).or(said.and_then(Result::err)) {
            Some(why) => self.leave_out(why),
            None if std::mem::take(&mut self.impossible_capacity_reports) => self.accept_capacity(),
            None => {}
        }
        news
    }

    fn leave_out(&mut self, why: String) {
        self.api.impossible_capacity_reports.fetch_add(1, Ordering::Relaxed);
        if !std::mem::replace(&mut self.impossible_capacity_reports, true) {
            warn!(node = %self.node, %why, "ignored an impossible capacity reported by this node");
        }
        self.api.ignored.lock().insert(self.node.node, why);
    }

    /// Nothing that it says is ignored any more, or it is gone.
    pub(super) fn accept_capacity(&self) {
        self.api.ignored.lock().remove(&self.node.node);
    }
}

/// Why it cannot be that the node has what it says it has.
fn cannot_hold(state: &State, node: NodeId, report: &v1::Report) -> Option<String> {
    let (bytes, cpus) = (report.memory_bytes, report.cpus);
    if bytes == 0 && cpus == 0 && state.capacity(node).is_none() {
        let told = "0 bytes of memory: it never said what it has, so nothing limits what it gets; \
                    a worker has to report 1 byte or more";
        return Some(told.to_owned());
    }
    (bytes == 0 || bytes > NODE_BYTES_MAX || cpus > NODE_CPUS_MAX).then(|| {
        format!(
            "{bytes} bytes, {cpus} processors; 1 to {NODE_BYTES_MAX} bytes and at most \
             {NODE_CPUS_MAX} processors are allowed"
        )
    })
}

/// Why it cannot be that the node uses what it says it uses.
fn cannot_use(state: &State, node: NodeId, report: &v1::Report) -> Option<String> {
    let known = state.capacity(node).map_or(0, |capacity| capacity.bytes);
    let (used, has) = (report.used_bytes, report.memory_bytes.max(known));
    (has > 0 && used > has).then(|| format!("{used} bytes in use; it has {has}"))
}

fn within(field: &str, length: usize) -> Result<(), Status> {
    if length <= limits::REPORT_ACKS_MAX {
        return Ok(());
    }
    let allowed = format!("at most {} in one report", limits::REPORT_ACKS_MAX);
    Err(status::bad_field(field, length, &allowed))
}

/// The verdict that the present state already gives: done, or of the past. None: log it.
///
/// An epoch is the revision of the decision that made it. Once that is applied here, what is not in
/// force here never will be again.
pub fn settled(state: &State, node: NodeId, ack: &ItemAck) -> Option<v1::Verdict> {
    let known = ack.epoch.0 <= state.revision().0;
    known.then(|| state.judge_item_ack(node, ack)).and_then(verdict)
}

/// What became of each acknowledgement in a report.
fn judged(report: Option<Outcome>) -> Vec<AckOutcome> {
    match report {
        Some(Outcome::Accepted(receipt)) => receipt.acks,
        Some(Outcome::NoChange(Facts::Acks(acks))) => acks,
        _ => Vec::new(),
    }
}
