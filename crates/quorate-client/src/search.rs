//! How one call gets its answer: whom it asks next and when, how often, and when it gives up.
//! Order of addresses is route.rs's; the meaning of errors error.rs's. No request is sent here.
//! Called by call.rs.

use std::collections::BTreeSet;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use crate::call::Repeat;
use crate::delay::Delay;
use crate::error::{Error, NextStep};
use crate::operator::Operator;
use crate::route::{Step, Tour};

/// Pauses between rounds: exponential, with jitter, without end (the deadline ends them).
pub(crate) fn pauses(min: Duration, max: Duration) -> ExponentialBackoff {
    ExponentialBuilder::new()
        .with_min_delay(min)
        .with_max_delay(max)
        .with_factor(2.0)
        .with_jitter()
        .without_max_times()
        .build()
}

/// The way of one call through the coordinators.
pub(crate) struct Search<'a> {
    operator: &'a Operator,
    repeat: Repeat,
    /// The first failure ends it.
    once: bool,
    tour: Tour,
    pauses: ExponentialBackoff,
    until: Instant,
    last: Option<Error>,
    /// What a coordinator said last: it tells more than that another one is down.
    refusal: Option<Error>,
    /// The leader that a coordinator named last.
    leader: Option<String>,
    /// Why that one could not be reached: it tells more than being sent there again.
    out_of_reach: Option<Error>,
    /// Nothing was said but refusals that the caller takes for final.
    is_final: bool,
    /// Who was asked and has not answered.
    silent: Vec<String>,
    failed: BTreeSet<String>,
    next_at: Instant,
    /// While this call looks for the leader, other writes wait for what it finds.
    scout: Option<SemaphorePermit<'a>>,
    /// This one does.
    is_waiting: bool,
}

impl<'a> Search<'a> {
    pub(crate) fn new(operator: &'a Operator, repeat: Repeat, once: bool) -> Self {
        let options = &operator.options;
        let now = Instant::now();
        Self {
            operator,
            repeat,
            once,
            tour: operator.tour(),
            pauses: pauses(options.pause_min, options.pause_max),
            until: now + options.deadline,
            last: None,
            refusal: None,
            leader: None,
            out_of_reach: None,
            is_final: true,
            silent: Vec::new(),
            failed: BTreeSet::new(),
            next_at: now,
            scout: None,
            is_waiting: false,
        }
    }

    /// Asks this one last: it just broke off.
    pub(crate) fn skip(&mut self, address: &str) {
        self.tour.skip(address);
    }

    /// Time left before the deadline; none at or after it.
    fn left(&self) -> Option<Duration> {
        self.until.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())
    }

    /// Longest time for an attempt that begins now.
    pub(crate) fn limit(&self) -> Duration {
        let options = &self.operator.options;
        let limit = if self.once { options.deadline } else { options.attempt_timeout };
        self.left().unwrap_or_default().min(limit)
    }

    /// When [`Self::next`] has something to say, if nobody answers before; none: not before.
    pub(crate) fn next_at(&self) -> Option<Instant> {
        let is_harmless = self.repeat != Repeat::Untouched && !self.once;
        (self.silent.is_empty() || is_harmless).then_some(self.next_at)
    }

    /// Who is to be asked now. Where it does no harm, one that is silent for longer than usual is
    /// not waited for; nobody gets a second question before the first is answered.
    pub(crate) fn next(&mut self) -> Result<Option<String>, Error> {
        let now = Instant::now();
        if self.next_at().is_none_or(|next_at| now < next_at) {
            return Ok(None);
        }
        if self.left().is_none() {
            if self.silent.is_empty() {
                let last = self.out_of_reach.take().or(self.last.take()).map(Box::new);
                return Err(Error::Deadline { after: self.operator.options.deadline, last });
            }
            // Those who were asked are given up at this moment.
            self.next_at = now + self.operator.options.pause_min;
            return Ok(None);
        }
        if self.leaves_it_to_others() {
            self.next_at = now + self.operator.patience(self.repeat);
            return Ok(None);
        }
        match self.tour.step(&self.silent) {
            Step::Ask(address) => {
                self.silent.push(address.clone());
                self.next_at = now + self.operator.patience(self.repeat);
                Ok(Some(address))
            }
            Step::Wait => {
                let is_over = self.is_final && self.silent.is_empty();
                if let Some(refusal) = self.refusal.take_if(|_| is_over) {
                    return Err(refusal);
                }
                self.pause();
                Ok(None)
            }
        }
    }

    /// Who leads is found out by one write for all: a thousand writers must not ask around while a
    /// busy leader is late.
    fn leaves_it_to_others(&mut self) -> bool {
        self.is_waiting = false;
        if self.repeat != Repeat::Always || self.silent.is_empty() || self.scout.is_some() {
            return false;
        }
        let found = self.operator.preferred().filter(|found| !self.silent.contains(found));
        if let Some(found) = found.filter(|found| !self.tour.has_asked(found)) {
            self.tour.hint(found);
            return false;
        }
        self.scout = self.operator.scouts.try_acquire().ok();
        self.is_waiting = self.scout.is_none();
        if self.is_waiting {
            self.tour.begin_round();
        }
        self.is_waiting
    }

    fn pause(&mut self) {
        let most = self.operator.options.pause_max;
        // Somebody is being elected while the leader is silent.
        let most = if self.silent.is_empty() { most * 2 } else { most / 2 };
        let pause = self.pauses.next().unwrap_or(most).min(most);
        self.next_at = Instant::now() + pause.min(self.left().unwrap_or_default());
    }

    /// What the call is waiting for.
    pub(crate) fn delay(&self) -> Delay {
        match (self.out_of_reach.as_ref().or(self.refusal.as_ref()), &self.last) {
            (Some(refusal), _) if is_distrust(refusal) && self.is_being_served() => {
                Delay::Silent(self.silent.clone())
            }
            (Some(refusal), _) => Delay::Refused(refusal.clone()),
            (None, Some(last)) if last.reason().is_none() && !self.is_being_served() => {
                Delay::Unreachable(last.clone())
            }
            (None, Some(last)) if self.silent.is_empty() => Delay::Refused(last.clone()),
            (None, _) => Delay::Silent(self.silent.clone()),
        }
    }

    /// Whether one of those who have a question has never failed in this call.
    fn is_being_served(&self) -> bool {
        self.silent.iter().any(|address| !self.failed.contains(address))
    }

    /// Another call was answered, by somebody else than the one before.
    pub(crate) fn found(&mut self) {
        if self.is_waiting {
            self.next_at = Instant::now();
        }
    }

    /// Takes the failure of an attempt in; an error comes back if it is final.
    pub(crate) fn failed(&mut self, address: &str, error: Error) -> Result<(), Error> {
        self.silent.retain(|silent| silent != address);
        self.operator.pool.failed(address, &error);
        if self.once {
            return Err(error);
        }
        self.next_at = Instant::now();
        match error.next_step() {
            NextStep::Stop => return Err(error),
            NextStep::Elsewhere { unknown: true } if self.repeat == Repeat::Untouched => {
                return Err(error);
            }
            NextStep::Elsewhere { .. } => self.operator.forget(address),
            NextStep::Leader(leader) => {
                self.operator.forget(address);
                self.tour.hint(leader);
            }
            NextStep::Later => {
                self.tour.again(address.to_owned());
                self.pause();
            }
        }
        tracing::debug!(address, %error, "asking again");
        if is_distrust(&error) && self.has_another_way(address) {
            self.failed.insert(address.to_owned());
            return Ok(());
        }
        self.note_leader(address, &error);
        if let Some(reason) = error.reason() {
            self.is_final &= self.operator.extras.final_refusals.contains(&reason);
            // To be sent on to the leader is no reason to wait.
            if !matches!(error.next_step(), NextStep::Leader(_)) {
                self.refusal = Some(error.clone());
            }
        }
        self.failed.insert(address.to_owned());
        // An attempt that the deadline cut short tells less than the one before at this address.
        // It ends as a timeout or as a lost connection, whichever timer fires first.
        let is_cut = self.left().is_none() && error.reason().is_none();
        if !(is_cut && self.last.as_ref().and_then(Error::address) == Some(address)) {
            self.last = Some(error);
        }
        Ok(())
    }

    /// Whether the group has answered elsewhere, and has not sent the call to this address.
    fn has_another_way(&self, address: &str) -> bool {
        match &self.leader {
            Some(leader) => leader != address,
            None => self.refusal.as_ref().is_some_and(|it| !is_distrust(it)),
        }
    }

    fn note_leader(&mut self, asked: &str, error: &Error) {
        let is_leader = self.leader.as_deref() == Some(asked);
        match (error, error.next_step()) {
            (_, NextStep::Leader(named)) if self.leader.as_ref() != Some(&named) => {
                (self.leader, self.out_of_reach) = (Some(named), None);
            }
            (_, NextStep::Leader(_)) => {}
            (Error::Unreachable { detail, sent: false, .. }, _) if is_leader => {
                let detail =
                    format!("the leader is out of reach, and this call needs it: {detail}");
                self.out_of_reach =
                    Some(Error::Unreachable { address: asked.to_owned(), detail, sent: false });
            }
            _ if error.reason().is_some() => (self.leader, self.out_of_reach) = (None, None),
            // It was reached after all, and may have taken the request.
            _ if is_leader && self.left().is_some() => self.out_of_reach = None,
            _ => {}
        }
    }
}

/// It concerns one address, such as a name that the certificate lacks, and not the group.
fn is_distrust(error: &Error) -> bool {
    error.reason() == Some("CERTIFICATE_UNTRUSTED")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(reason: &str) -> Error {
        Error::Refused(Box::new(crate::Refused {
            code: tonic::Code::Unavailable,
            message: String::new(),
            reason: reason.into(),
            metadata: [("leader_address".into(), "b:1".into())].into(),
            violations: Vec::new(),
            address: "a:1".into(),
        }))
    }

    #[tokio::test(start_paused = true)]
    async fn a_certificate_is_blamed_only_if_the_call_depends_on_its_address() {
        let operator = Operator::connect(&"c:1,a:1".parse().unwrap(), crate::Options::default());
        for (said, untrusted, is_blamed) in
            [("NO_LEADER", "c:1", false), ("NOT_LEADER", "c:1", false), ("NOT_LEADER", "b:1", true)]
        {
            let mut search = Search::new(&operator, Repeat::Always, false);
            search.failed("a:1", refused(said)).unwrap();
            search.failed(untrusted, refused("CERTIFICATE_UNTRUSTED")).unwrap();
            let delay = search.delay();
            assert_eq!(
                matches!(&delay, Delay::Refused(it) if is_distrust(it)),
                is_blamed,
                "{delay}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_what_does_no_harm_is_asked_of_another_while_one_is_silent() {
        let endpoints = "a:1,b:1".parse().expect("well formed");
        let operator = Operator::connect(&endpoints, crate::Options::default());
        for (repeat, goes_on) in
            [(Repeat::Read, true), (Repeat::Always, true), (Repeat::Untouched, false)]
        {
            let mut search = Search::new(&operator, repeat, false);
            assert_eq!(search.next().expect("time is left").as_deref(), Some("a:1"));
            assert_eq!(search.next().expect("time is left"), None, "it has its time to answer");
            tokio::time::advance(Duration::from_millis(300)).await;
            let next = search.next().expect("time is left");
            assert_eq!(next.is_some(), goes_on, "{repeat:?}: {next:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_that_the_deadline_cuts_short_does_not_hide_the_cause() {
        let endpoints = "a:1,b:1".parse().expect("well formed");
        let operator = Operator::connect(&endpoints, crate::Options::default());
        let late = tonic::Status::deadline_exceeded("too late");
        for (cut, told) in [
            (Error::from_status("a:1", &late), "the cause"),
            (Error::unreachable("a:1", "too late"), "the cause"),
            (Error::from_status("b:1", &late), "too late"),
        ] {
            let mut search = Search::new(&operator, Repeat::Read, false);
            search.failed("a:1", Error::unreachable("a:1", "the cause")).expect("not final");
            tokio::time::advance(operator.options.deadline).await;
            search.failed(cut.address().expect("of an attempt"), cut.clone()).expect("not final");
            let ended = search.next().expect_err("the time is over").to_string();
            assert!(ended.contains(told), "{ended}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_only_the_follower_reaches_is_named() {
        let operator = Operator::connect(&"a:1".parse().unwrap(), crate::Options::default());
        let mut search = Search::new(&operator, Repeat::Always, false);
        let sent_on = refused("NOT_LEADER");
        let lost = Error::Unreachable { address: "b:1".into(), detail: "dns".into(), sent: false };
        for (address, error) in [("a:1", sent_on.clone()), ("b:1", lost), ("a:1", sent_on)] {
            search.failed(address, error).unwrap();
        }
        tokio::time::advance(operator.options.deadline).await;
        for told in [search.delay().to_string(), search.next().unwrap_err().to_string()] {
            assert!(told.contains("b:1: the leader is out of reach"), "{told}");
        }
    }

    #[test]
    fn pauses_grow_from_min_and_stay_near_max() {
        let (min, max) = (Duration::from_millis(5), Duration::from_millis(100));
        let first: Vec<Duration> = pauses(min, max).take(20).collect();
        assert!(first[0] >= min && first[0] <= 2 * min, "{first:?}");
        assert!(first.iter().all(|pause| *pause <= 2 * max), "{first:?}");
        assert!(first[10..].iter().all(|pause| *pause >= max), "{first:?}");
    }
}
