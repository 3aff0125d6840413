//! `events --notable`: the marks of the time line.

use client::Operator;
use client::proto::{GetTimelineRequest, TimelineMark};
use console::{Failure, Global, Moment, Output, connect, render};
use serde_json::{Value, json};

use super::{find, words};

const MARKS_MAX: u32 = 1_000;

/// `is_wanted` chooses by actor.
pub(crate) async fn run(
    (since, until): (Option<Moment>, Option<Moment>),
    is_wanted: impl Fn(&str) -> bool,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    let (from_ms, to_ms) = (time(&operator, since).await?, time(&operator, until).await?);
    if until.is_some() && from_ms > to_ms {
        return Err(Failure::usage("--since must not be after --until"));
    }
    let request =
        GetTimelineRequest { from_ms, to_ms, span_ms: 0, buckets: 1, max_marks: MARKS_MAX };
    let answer = operator.get_timeline(request).await?;
    for mark in answer.marks.iter().filter(|mark| is_wanted(&mark.actor)) {
        output.element(&shown(mark), |_| line(mark))?;
    }
    if let count @ 1.. = answer.marks_left_out {
        output
            .note(&format!("{count} more are left out; narrow the span with --since and --until"));
    }
    if let Some(oldest) = answer.oldest.filter(|oldest| oldest.revision > 0) {
        output.note(&format!("--at and `quorate diff` reach back to {}", words(oldest)));
    }
    Ok(())
}

/// 0 stands for none.
async fn time(operator: &Operator, moment: Option<Moment>) -> Result<u64, Failure> {
    let at_ms = match moment {
        None => return Ok(0),
        Some(revision @ Moment::Revision(_)) => find(operator, revision).await?.at_ms,
        Some(Moment::Time(at_ms)) => at_ms,
        Some(Moment::Ago(age)) => crate::timeline::ago(age),
    };
    Ok(at_ms.max(1))
}

fn shown(mark: &TimelineMark) -> Value {
    json!({
        "revision": mark.revision,
        "at_ms": mark.at_ms,
        "kind": mark.kind,
        "severity": mark.severity,
        "text": mark.text,
        "actor": mark.actor,
        "reason": mark.reason,
        "more": mark.more,
        "until_ms": mark.until_ms,
        "ongoing": mark.ongoing,
    })
}

fn line(mark: &TimelineMark) -> String {
    let (time, text) = (render::time(mark.at_ms), &mark.text);
    let revision = render::revision(mark.revision);
    let mut line = format!("{revision:>7}  {time}  {:<7}  {text}", mark.severity);
    line.extend((!mark.actor.is_empty()).then(|| format!(", by {}", mark.actor)));
    line.extend((!mark.reason.is_empty()).then(|| format!(": {:?}", mark.reason)));
    line.extend((mark.more > 0).then(|| format!(" (and {} more like it)", mark.more)));
    line
}
