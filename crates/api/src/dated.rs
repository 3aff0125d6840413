//! Turns the log times in an answer into times of day, where the answer is put together in log time
//! from many places. Other answers convert each time as they take it from the state.

use proto::v1;
use state::calendar::Calendar;
use state::epoch::Timestamp;

/// An answer, or a part of one. Call this once, as the last step.
pub(crate) trait Dated {
    fn date(&mut self, calendar: &Calendar);

    fn dated(mut self, calendar: &Calendar) -> Self
    where
        Self: Sized,
    {
        self.date(calendar);
        self
    }
}

impl Dated for u64 {
    fn date(&mut self, calendar: &Calendar) {
        *self = calendar.time_of_day(Timestamp(*self));
    }
}

impl Dated for String {
    fn date(&mut self, calendar: &Calendar) {
        *self = coordinator::dated::sentence(calendar, self);
    }
}

impl<T: Dated> Dated for Option<T> {
    fn date(&mut self, calendar: &Calendar) {
        self.iter_mut().for_each(|it| it.date(calendar));
    }
}

impl<T: Dated> Dated for Vec<T> {
    fn date(&mut self, calendar: &Calendar) {
        self.iter_mut().for_each(|it| it.date(calendar));
    }
}

/// Each message with those of its fields that have log times, as numbers or in their text.
macro_rules! dated {
    ($($message:ident { $($field:ident),* })*) => {
        $(impl Dated for v1::$message {
            fn date(&mut self, calendar: &Calendar) {
                $(self.$field.date(calendar);)*
            }
        })*
    };
}

dated! {
    Change { was, now }
    Death { at_ms }
    Drain { since_ms, waiting_for, waiting_until_ms }
    EventRecord { at_ms, caused_by, events, changes }
    ExplainCandidate { refused_because }
    ExplainChannelResponse {
        decision, history, waiting_for, waiting_since_ms, waiting_until_ms, candidates
    }
    ExplainResponse { summary, waits, unblocked_by, because, candidates, lines }
    ExplainStep { at_ms, event, caused_by }
    ForecastStay { waiting_for, waiting_until_ms }
    ItemCandidate { refused_because }
    MilvusChannel { history }
    MilvusChannelStep { at_ms }
    MilvusIncident { from_ms, until_ms }
    MilvusProcess { started_at_ms, ended_at_ms }
    Moment { at_ms }
    Suspect { quarantined_until_ms, deaths }
    TimelineMark { at_ms, until_ms }
}

impl Dated for v1::Event {
    fn date(&mut self, calendar: &Calendar) {
        // Those about keys have no times, but the names of keys, which are the user's.
        if !self.kind.starts_with("Key") {
            self.text.date(calendar);
        }
    }
}
