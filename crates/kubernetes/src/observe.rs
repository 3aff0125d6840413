//! Takes one picture of a release: what Kubernetes says of each pod, what runs in it, and what the
//! group says of its members. `decide` judges it.

use std::time::Duration;

use client::Operator;
use console::roll::Roll;
use console::{Code, Failure};
use futures::future::try_join_all;
use serde_json::Value;

use crate::api::{Kind, is_deleted, items, number, text};
use crate::release::{MEMBERS_MAX, Release};

const ANSWER_WAIT: Duration = Duration::from_secs(2);
const QUORUM_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub(crate) struct Picture {
    /// One for each member that there is to be.
    pub(crate) seats: Vec<Seat>,
    /// Or why the group cannot be asked.
    pub(crate) roll: Result<Roll, String>,
    /// Members at the addresses of pods that there are not to be.
    pub(crate) surplus: Vec<u64>,
}

/// The place of one member.
#[derive(Debug, Clone)]
pub(crate) struct Seat {
    pub(crate) member: u64,
    pub(crate) pod_name: String,
    pub(crate) pod: Option<Pod>,
    pub(crate) claim_is_deleted: bool,
    pub(crate) data: Data,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Pod {
    /// As Kubernetes has sent it.
    pub(crate) object: Value,
    /// Whether it was made from the StatefulSet's present template.
    pub(crate) is_current: bool,
    pub(crate) is_ready: bool,
    pub(crate) is_terminating: bool,
    pub(crate) keeps_crashing: bool,
    /// Why it does not run, in the words of Kubernetes or its own.
    pub(crate) obstacle: Option<String>,
}

/// What the process in a pod says that it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Data {
    /// It does not answer, with this error.
    Unknown(String),
    Empty,
    /// The data of the group with this id.
    Of(String),
}

impl Picture {
    pub(crate) async fn take(release: &Release<'_>) -> Result<Self, Failure> {
        let (revision, operator) = (revision(release).await?, release.operator()?);
        let seats = (1..=release.members).map(|member| seat(release, &operator, member, &revision));
        let seats = try_join_all(seats).await?;
        let mut groups = Vec::from_iter(seats.iter().filter_map(Seat::group));
        groups.dedup();
        let roll = match groups.len() {
            0 => Err("no pod answers with the data of a group".to_owned()),
            1 => Roll::call(&operator.with_deadline(QUORUM_WAIT))
                .await
                .map_err(|error| format!("the group has no quorum: {error}")),
            _ => Err("the pods hold the data of different groups".to_owned()),
        };
        let is_surplus = |member: &u64| {
            let standing = roll.as_ref().ok().and_then(|roll| roll.get(*member));
            standing.is_some_and(|it| it.client_address == release.address(*member).client_address)
        };
        let surplus = (release.members + 1..=MEMBERS_MAX).filter(is_surplus).collect();
        Ok(Self { seats, roll, surplus })
    }

    /// None: no pod answers with data.
    pub(crate) fn group(&self) -> Option<&str> {
        self.seats.iter().find_map(Seat::group)
    }
}

impl Seat {
    pub(crate) fn group(&self) -> Option<&str> {
        if let Data::Of(group) = &self.data { Some(group) } else { None }
    }

    pub(crate) fn is_current(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.is_current)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        matches!(self.data, Data::Empty)
    }
}

impl Pod {
    fn of(object: Value, revision: &str) -> Self {
        let condition = |kind| items(&object, "/status/conditions").find(|it| it["type"] == kind);
        let container =
            items(&object, "/status/containerStatuses").find(|it| it["name"] == "quorate");
        let waiting = container.and_then(|it| it.pointer("/state/waiting"));
        let unscheduled = condition("PodScheduled").filter(|it| it["status"] == "False");
        let obstacle = waiting.or(unscheduled).map(|it| {
            let words = format!("{}: {}", text(it, "/reason"), text(it, "/message"));
            words.trim_end_matches([':', ' ']).to_owned()
        });
        // The first crashes may have a passing cause, such as a Secret that is being replaced.
        let keeps_crashing = container.is_some_and(|it| {
            number(it, "/restartCount") >= 2 && it.pointer("/state/running").is_none()
        });
        Self {
            is_current: text(&object, "/metadata/labels/controller-revision-hash") == revision,
            is_ready: condition("Ready").is_some_and(|it| it["status"] == "True"),
            is_terminating: is_deleted(&object),
            keeps_crashing,
            obstacle,
            object,
        }
    }
}

/// The name of the StatefulSet's present template.
async fn revision(release: &Release<'_>) -> Result<String, Failure> {
    let name = &release.name;
    let set = release.api.get(Kind::StatefulSet, name).await?;
    // Until its controller has seen a change, the status still names the former template.
    set.filter(|it| number(it, "/status/observedGeneration") >= number(it, "/metadata/generation"))
        .map(|set| text(&set, "/status/updateRevision").to_owned())
        .ok_or_else(|| {
            Failure::new(
                Code::Unavailable,
                format!("Kubernetes has not taken up StatefulSet {name}"),
            )
        })
}

async fn seat(
    release: &Release<'_>,
    operator: &Operator,
    member: u64,
    revision: &str,
) -> Result<Seat, Failure> {
    let (api, pod_name) = (&release.api, release.pod(member));
    let mut pod = api.get(Kind::Pod, &pod_name).await?.map(|it| Pod::of(it, revision));
    if let Some(pod) = pod.as_mut().filter(|pod| pod.keeps_crashing) {
        pod.obstacle = api.last_line(&pod_name).await.or(pod.obstacle.take());
    }
    let claim = api.get(Kind::Claim, &release.claim(member)).await?;
    let one = operator.pinned(&release.address(member).client_address)?.with_deadline(ANSWER_WAIT);
    let data = data(&one).await;
    Ok(Seat {
        member,
        pod_name,
        pod,
        claim_is_deleted: claim.is_some_and(|it| is_deleted(&it)),
        data,
    })
}

async fn data(member: &Operator) -> Data {
    match member.identify().await {
        Ok(told) if told.cluster_id.is_empty() => Data::Empty,
        Ok(told) => Data::Of(told.cluster_id),
        Err(error) => Data::Unknown(error.to_string()),
    }
}
