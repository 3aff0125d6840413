//! Commands and events about balance in one line.

use core::fmt;

use super::Tail;
use super::query::Some3;
use crate::command::Command;
use crate::overrides::command::BalanceCommand;
use crate::overrides::event::{BalanceEvent, Ended};
use crate::overrides::pause::Pause;
use crate::overrides::pin::Pin;
use crate::overrides::plan::{Plan, PlannedMove};

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Asked => "asked",
            Self::Expired => "expired",
            Self::Done => "done",
        })
    }
}

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.stays { "stay on" } else { "go to" };
        write!(f, "{how} {} until {} by {:?}", self.worker, self.until, self.owner.as_str())?;
        write!(f, " {:?}", self.reason.as_str())
    }
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "by {:?} {:?}", self.owner.as_str(), self.reason.as_str())?;
        write!(f, "{}", Tail(" until ", self.until))
    }
}

impl fmt::Display for PlannedMove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} from {} to {}", self.key, self.guard, self.from, self.to)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (drains, settings) = (self.drains.len(), self.settings.len());
        write!(f, "on revision {}: {drains} drains, {settings} settings", self.basis)?;
        match self.moves.len() {
            0 => f.write_str(", no moves"),
            moves => write!(f, ", {moves} moves: {}", Some3(&self.moves)),
        }
    }
}

impl fmt::Display for BalanceEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.kind())?;
        match self {
            Self::ItemsPinned { items, pin } => {
                write!(f, "{} {pin}: {}", items.len(), Some3(items))
            }
            Self::ItemsUnpinned { items, why } => {
                write!(f, "{} {why}: {}", items.len(), Some3(items))
            }
            Self::CheckerPaused { checker, pause } => write!(f, "{checker} {pause}"),
            Self::CheckerResumed { checker, why } => write!(f, "{checker} {why}"),
            Self::LoadsChanged { loads } => {
                write!(f, "{}", loads.len())?;
                let first = loads.iter().take(3);
                first.into_iter().try_for_each(|(node, used)| write!(f, " {node} {used} bytes"))
            }
            Self::PlanKept { plan, kept } => {
                write!(f, "{plan} by {:?} {}", kept.owner.as_str(), kept.plan)
            }
            Self::PlanFollowed { plan } | Self::PlanForgotten { plan } => write!(f, "{plan}"),
            Self::ReasonGiven { reason } => write!(f, "{:?}", reason.as_str()),
        }
    }
}

impl fmt::Display for BalanceCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pin(request) => {
                let how = if request.stays { "stay on" } else { "go to" };
                write!(f, "Pin {how} {} until {}", request.worker, request.until)?;
                write!(f, " {:?} {:?}", request.owner.as_str(), request.reason.as_str())?;
                write!(f, ": {}", Some3(&request.items))
            }
            Self::Unpin { items } => write!(f, "Unpin {}", Some3(items)),
            Self::Pause(request) => {
                write!(f, "Pause {} {:?}", request.checker, request.owner.as_str())?;
                write!(f, " {:?}", request.reason.as_str())?;
                write!(f, "{}", Tail(" until ", request.until))
            }
            Self::Resume { checker } => write!(f, "Resume {checker}"),
            Self::LoadsObserved { loads } => write!(f, "LoadsObserved {} nodes", loads.len()),
            Self::KeepPlan { plan, .. } => write!(f, "KeepPlan {plan}"),
            Self::FollowPlan { plan, .. } => write!(f, "FollowPlan {plan}"),
            Self::Expire => f.write_str("Expire"),
            Self::GiveReason { deed, .. } => Command::from(deed.clone()).fmt(f),
        }
    }
}
