//! The continuous backup as evidence for the guard of Milvus' files, and the restore that it
//! prints.

use backup::Fork;
use coordinator::Core;
use milvus_guard::advice::Restore;
use milvus_guard::missed::Ahead;
use milvus_guard::{Backups, Sight};
use remedy::{Remedy, command, remedy};

use super::Continuous;

const WITHOUT_HELM: &str = "docs/kubernetes-without-helm.md says under \"Repair without Helm\"";

#[tonic::async_trait]
impl Backups for Continuous {
    fn own_sight(&self) -> Option<Sight> {
        if self.config.to.is_none() {
            return Some(Sight::NoBackup);
        }
        let status = self.uploader.borrow().upgrade()?.status();
        let forks = status.forks.into_iter();
        let ahead = forks.map(|Fork { timeline, since_ms }| Ahead { timeline, since_ms });
        Some(sight(&status.timeline, status.lacks_earlier, ahead))
    }

    async fn sight(&self, core: &Core) -> Sight {
        if let Some(own) = self.own_sight() {
            return own;
        }
        self.status(core).await.map_or(Sight::Unseen, |told| {
            let ahead = told.forks.into_iter().map(|timeline| Ahead { timeline, since_ms: 0 });
            sight(&told.timeline, told.lacks_earlier, ahead)
        })
    }

    fn restore(&self, core: &Core) -> Restore {
        let seats = core.raft.status().members;
        self.restore.clone().filter(|_| seats.len() == 1).unwrap_or_else(|| {
            let members = seats.iter().map(|seat| &seat.member);
            let members = members
                .map(|it| command!("{}={},{}", it.member, it.peer_address, it.client_address));
            let preparation =
                "stop the members, move their data directories aside, start them empty, and";
            Restore { preparation: preparation.into(), target: members.collect() }
        })
    }

    fn restore_timeline(&self, core: &Core, timeline: &str) -> Remedy {
        let values = format!("restore.from=continuous,restore.args={{--timeline,{timeline}}}");
        let flag = command!("--timeline {}", timeline);
        if let Some(pod) = &core.pod {
            return pod.helm_upgrade(&values).map_or_else(
                || remedy!("restore with {flag}, as {WITHOUT_HELM}"),
                |upgrade| {
                    remedy!("run {upgrade}, which shows the plan and how to confirm it", upgrade)
                },
            );
        }
        let location = self.config.to.as_ref();
        let location = location.map_or("LOCATION".into(), |it| it.absolute().to_string());
        self.restore(core).of(&command!("{} {}", location, [flag]))
    }
}

/// A place from which all earlier backups are gone, as a share that is not mounted, proves nothing.
fn sight(timeline: &str, lacks_earlier: bool, ahead: impl Iterator<Item = Ahead>) -> Sight {
    if timeline.is_empty() || lacks_earlier { Sight::Unseen } else { Sight::Seen(ahead.collect()) }
}
