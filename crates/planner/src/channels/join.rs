//! Stage between drain and balance: what is released for a node that has joined, if a register
//! policy is chosen. Without one a join moves nothing. Called by `plan`.

use alloc::vec::Vec;

use state::decision::Move;
use state::ids::{ChannelName, NodeId};
use state::settings::Setting;

use crate::channels::balance::take;
use crate::channels::chosen::layout;
use crate::channels::policy::ring::Ring;
use crate::channels::policy::{OpKind, Owner, Register};
use crate::channels::report::{Report, Why};
use crate::channels::spread::{Rest, Spread};
use crate::channels::targets::{Position, Targets};
use crate::view::View;

/// A channel, who has it, and who is to get it.
type Wanted<'a> = (&'a ChannelName, Position, NodeId);

/// Releases channels for a node that has none, or that the ring gives to another node; at most
/// `room` of them. Nothing is done while channels wait for an owner: those go first.
pub(crate) fn join(
    view: &View<'_>,
    targets: &mut Targets,
    room: usize,
    report: &mut Report,
) -> Vec<Move> {
    if room == 0 || view.state.counts().buffered > 0 {
        return Vec::new();
    }
    let wanted = match Register::from_name(view.state.setting(Setting::ChannelRegisterPolicy)) {
        Some(Register::AvgAssign) => share_of_newcomer(view, targets),
        Some(Register::ConsistentHash) => off_the_ring(view, targets),
        Some(Register::None | Register::BufferAssign) | None => return Vec::new(),
    };
    let mut spread = Spread::new(view, targets.len());
    let mut moves = Vec::new();
    for (name, donor, to) in wanted {
        if moves.len() >= room {
            break;
        }
        let pick = spread.exactly(targets, name, (donor, to), Rest::Waived);
        moves.extend(pick.map(|pick| take(pick, targets, report)));
    }
    if let Some(until) = spread.cooled_at {
        report.wake(Why::CoolingDown { until });
    }
    if let Some(until) = spread.movable_at {
        report.wake(Why::MovedLately { until });
    }
    moves
}

/// The first candidate without anything gets its share from the fullest.
fn share_of_newcomer<'a>(view: &View<'a>, targets: &Targets) -> Vec<Wanted<'a>> {
    let empty = targets.by_count().next().filter(|(count, _)| *count == 0);
    let Some(newcomer) = empty.and_then(|(_, at)| targets.node(at)) else { return Vec::new() };
    released(view, targets, Register::AvgAssign, newcomer.node)
        .map(|(name, donor)| (name, donor, newcomer.node))
        .collect()
}

/// Channels whose owner on the ring is another candidate.
fn off_the_ring<'a>(view: &View<'a>, targets: &Targets) -> Vec<Wanted<'a>> {
    let ring = Ring::new(targets.all().iter().map(|target| target.node.node));
    // Any candidate will do: all of them are on the ring already.
    let Some(first) = targets.node(0) else { return Vec::new() };
    released(view, targets, Register::ConsistentHash, first.node)
        .filter_map(|(name, donor)| Some((name, donor, ring.owner(name.as_str())?)))
        .collect()
}

/// What the policy lets go for this node, with the candidates that have it.
fn released<'a>(
    view: &View<'a>,
    targets: &Targets,
    policy: Register,
    joining: NodeId,
) -> impl Iterator<Item = (&'a ChannelName, Position)> {
    let ops = policy.run(&layout(view, targets), joining).into_iter();
    let released = ops.filter(|op| op.kind == OpKind::Release).filter_map(|op| match op.owner {
        Owner::Node(from) => Some((targets.position(from)?, op.channels)),
        Owner::Buffer => None,
    });
    released.flat_map(|(donor, names)| names.into_iter().map(move |name| (name, donor)))
}
