//! Which group a worker belongs to. It follows a group of a higher generation, which has replaced
//! its own, and never goes back; it does not choose between two groups of one generation.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::AgentOptions;
use crate::agent::event::AgentEvent;
use crate::delay::NOTICED_AFTER;
use crate::error::Error;
use crate::operator::Operator;
use crate::proto::Register;
use crate::survey::generation_of;

const SURVEY_AGAIN: Duration = Duration::from_secs(1);
/// Between two reminders that no coordinator takes the worker.
const REMIND_EVERY: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct GroupIdentity {
    cluster_id: String,
    generation: u32,
    /// The group that took the worker last, with its generation.
    last: Option<(String, u32)>,
    /// The addresses were found to lead to one group.
    pub(crate) is_settled: bool,
    /// Why the worker is kept out, as it was told last.
    told: String,
    /// When to say that no coordinator takes the worker; none while one does.
    remind_at: Option<Instant>,
    /// What to say then, and of whom.
    obstacle: Option<(String, Error)>,
}

impl GroupIdentity {
    /// Waits for as long as the addresses lead to groups between which nothing decides.
    pub(crate) async fn settle(&mut self, options: &AgentOptions) {
        let operator = Operator::connect(&options.endpoints, options.calls.clone());
        let addresses = options.endpoints.addresses();
        while let Err(mixed) = operator.survey(addresses).await {
            if let Some(group) = mixed.successor() {
                (self.cluster_id, self.generation) = (group.cluster_id.clone(), group.generation);
                break;
            }
            self.tell(options, &addresses.join(","), mixed.to_string());
            tokio::time::sleep(SURVEY_AGAIN).await;
        }
        self.is_settled = true;
    }

    pub(crate) fn show(&self, register: &mut Register) {
        register.cluster_id.clone_from(&self.cluster_id);
        register.generation = self.generation;
    }

    /// A group at this revision has taken the worker. True: it is neither the one before nor a
    /// successor of it, so its ids mean other things.
    pub(crate) fn registered(&mut self, cluster_id: &str, revision: u64) -> bool {
        cluster_id.clone_into(&mut self.cluster_id);
        self.generation = self.generation.max(generation_of(revision));
        self.told.clear();
        (self.remind_at, self.obstacle) = (None, None);
        let last = self.last.replace((cluster_id.to_owned(), self.generation));
        last.is_some_and(|(last, generation)| last != cluster_id && generation >= self.generation)
    }

    /// A coordinator has not.
    pub(crate) fn refused(&mut self, options: &AgentOptions, address: &str, error: &Error) {
        if matches!(error.reason(), Some("GENERATION_TOO_LOW" | "OTHER_GROUP")) {
            return self.tell(options, address, error.to_string());
        }
        // What one coordinator says tells more than that another is down.
        if error.reason().is_some() || self.obstacle.as_ref().is_none_or(|(at, _)| at == address) {
            self.obstacle = Some((address.to_owned(), error.clone()));
        }
        let now = Instant::now();
        if now >= *self.remind_at.get_or_insert(now + NOTICED_AFTER)
            && let Some((coordinator, obstacle)) = self.obstacle.take()
        {
            self.remind_at = Some(now + REMIND_EVERY);
            let error = format!("still trying to register: {obstacle}");
            let event = AgentEvent::Disconnected { coordinator, error };
            options.observer.tell_with(&event, Some(&obstacle));
        }
    }

    /// Without a session, the worker may join a group that was founded anew in place of its own.
    pub(crate) fn session_ended(&mut self) {
        if self.generation == 0 && !self.cluster_id.is_empty() {
            *self = Self { last: self.last.take(), ..Self::default() };
        }
    }

    fn tell(&mut self, options: &AgentOptions, coordinator: &str, error: String) {
        if self.told != error {
            self.told.clone_from(&error);
            let coordinator = coordinator.to_owned();
            options.observer.tell(&AgentEvent::Disconnected { coordinator, error });
        }
    }
}
