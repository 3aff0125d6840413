//! One installation of the chart: the names that its templates give, and how a job waits.

use std::time::Duration;

use client::Operator;
use client::proto::MemberAddress;
use console::{Code, Failure, Global, Output, connect_to};
use tokio::time::{Instant, sleep};

use crate::api::{Api, Kind, is_deleted};

/// The chart's roles and certificates name this many pods.
pub const MEMBERS_MAX: u64 = 5;
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// What a job knows of its release.
pub struct Release<'a> {
    pub(crate) api: Api,
    /// Of the StatefulSet and its Service.
    pub(crate) name: String,
    /// How many members there are to be.
    pub(crate) members: u64,
    patience: Duration,
    global: &'a Global,
    output: &'a Output,
}

/// A wait for one step, which ends with the last reason why the step was not possible.
pub(crate) struct Wait<'a> {
    release: &'a Release<'a>,
    began: Instant,
    said: String,
}

impl<'a> Release<'a> {
    /// `patience` is how long a job waits for any one step.
    ///
    /// # Errors
    /// Outside a pod that has a service account.
    pub fn new(
        name: String,
        members: u64,
        patience: Duration,
        global: &'a Global,
        output: &'a Output,
    ) -> Result<Self, Failure> {
        Ok(Self { api: Api::of_this_pod()?, name, members, patience, global, output })
    }

    pub(crate) fn pod(&self, member: u64) -> String {
        format!("{}-{member}", self.name)
    }

    pub(crate) fn claim(&self, member: u64) -> String {
        format!("data-{}", self.pod(member))
    }

    pub(crate) fn address(&self, member: u64) -> MemberAddress {
        let host = format!("{}.{}.{}.svc", self.pod(member), self.name, self.api.namespace);
        let (peer_address, client_address) = (format!("{host}:7421"), format!("{host}:7420"));
        MemberAddress { member, peer_address, client_address }
    }

    /// Repeats `step` from its beginning while Kubernetes or the group is busy or out of reach.
    ///
    /// # Errors
    /// Any other that it has, or that one once the patience is over.
    pub async fn patiently<T>(
        &self,
        step: impl AsyncFn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut wait = self.wait();
        loop {
            match step().await {
                Err(Failure::Because(Code::Unavailable, reason)) => wait.because(&reason).await?,
                done => return done,
            }
        }
    }

    /// Waits until there is no such object.
    pub(crate) async fn until_gone(
        &self,
        kind: Kind,
        name: &str,
        why: &str,
    ) -> Result<(), Failure> {
        let stays = || Failure::new(Code::Unavailable, why);
        self.patiently(async || self.api.get(kind, name).await?.map_or(Ok(()), |_| Err(stays())))
            .await
    }

    /// With new connections: those of earlier calls may lead to pods that are gone.
    pub(crate) fn operator(&self) -> Result<Operator, Failure> {
        let addresses = (1..=self.members).map(|member| self.address(member).client_address);
        connect_to(&Vec::from_iter(addresses), self.global)
    }

    /// Kubernetes keeps the claim until its pod is gone.
    pub(crate) async fn delete_claim(&self, member: u64) -> Result<(), Failure> {
        let name = self.claim(member);
        if let Some(claim) = self.api.get(Kind::Claim, &name).await?.filter(|it| !is_deleted(it)) {
            self.api.delete(Kind::Claim, &claim).await?;
            self.say(&format!("deleted the claim {name}"));
        }
        Ok(())
    }

    /// Writes a line into the job's log.
    pub fn say(&self, what: &str) {
        self.output.note(what);
    }

    pub(crate) fn wait(&self) -> Wait<'_> {
        Wait { release: self, began: Instant::now(), said: String::new() }
    }
}

impl Wait<'_> {
    /// Pauses before the next look, or fails once the job has waited long enough.
    pub(crate) async fn because(&mut self, reason: &str) -> Result<(), Failure> {
        let patience = self.release.patience;
        if self.began.elapsed() >= patience {
            let reason = format!("gave up after {} s: {reason}", patience.as_secs());
            return Err(Failure::new(Code::Unavailable, reason));
        }
        if self.said != reason {
            self.release.say(&format!("waiting: {reason}"));
            reason.clone_into(&mut self.said);
        }
        sleep(LOOK_EVERY).await;
        Ok(())
    }

    /// The same after a failure, unless waiting cannot mend it.
    pub(crate) async fn after(&mut self, failure: Failure) -> Result<(), Failure> {
        match failure {
            Failure::Because(Code::Denied | Code::Usage, _) | Failure::Unread => Err(failure),
            Failure::Because(_, reason) => self.because(&reason).await,
        }
    }
}
