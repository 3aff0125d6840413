//! `balance ...` and `checker ...`: what the planner may do, and how things are.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use client::Operator;
use client::proto::{
    GetBalanceStatusRequest, GetMetricsRequest, ListCheckersRequest, SetBalanceRequest,
    SetCheckerRequest,
};
use console::{Failure, Global, Output, connect, pairs, parse, render, table};
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::names::Names;
use crate::operator::show_receipt;

/// Commands about evening out load.
#[derive(Debug, Subcommand)]
pub(crate) enum Balance {
    /// Show whether load is being balanced, and what holds that up.
    Status,
    /// Forecast drains, losses, new nodes or other settings, without moving anything.
    Plan(Box<crate::plan::Ask>),
    /// Carry out a plan that `balance plan` showed.
    Apply(crate::plan::Apply),
    /// Pause balancing, also of data channels; draining and repair go on.
    Pause {
        /// Reason, for the history.
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        reason: String,
        #[command(flatten)]
        terms: Terms,
    },
    /// Resume balancing.
    Resume,
    /// Print a report as JSON: system_info, tasks, distribution, targets, replicas,
    /// resource_groups, segments or channels.
    Report(Report),
}

/// Arguments of `balance report`.
#[derive(Debug, Args)]
pub(crate) struct Report {
    /// Name of the report.
    name: String,
    /// Only of this collection, by id or name.
    #[arg(long, default_value = "0", hide_default_value = true)]
    collection: String,
}

/// Commands about the stages of the planner.
#[derive(Debug, Subcommand)]
pub(crate) enum Checker {
    /// List the stages, with what the last plan left undone in each and why.
    List {
        /// Only the stages with these names or numbers.
        checkers: Vec<String>,
    },
    /// Turn a stage on.
    Activate {
        /// Name or number of the stage.
        checker: String,
    },
    /// Turn a stage off.
    Deactivate {
        /// Name or number of the stage.
        checker: String,
        /// Reason, for the history.
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        #[command(flatten)]
        terms: Terms,
    },
}

/// Who lets something wait, why, and for how long.
#[derive(Debug, Args)]
pub(crate) struct Terms {
    /// End the pause automatically after this time; default: it lasts until resumed.
    #[arg(long = "for", value_name = "DURATION", value_parser = parse::span)]
    duration_ms: Option<u64>,
    /// Who asked for the pause; default: the actor.
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    owner: String,
}

/// Runs one about balance.
pub(crate) async fn balance(
    command: Balance,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    let request = match command {
        Balance::Plan(ask) => return crate::plan::run(*ask, global, output).await,
        Balance::Apply(apply) => return crate::plan::follow(apply, global, output).await,
        Balance::Report(asked) => return report(asked, global, output).await,
        Balance::Status => {
            let request = GetBalanceStatusRequest { read: global.read() };
            let status = operator.get_balance_status(request).await?;
            let shown = json!({
                "active": status.active,
                "reason": status.reason,
                "owner": status.owner,
                "since_ms": status.since_ms,
                "until_ms": status.until_ms,
                "held_by_nodes": status.held_by_nodes,
                "waiting": status.waiting,
            });
            let held: Vec<String> = status.held_by_nodes.iter().map(u64::to_string).collect();
            return output.show(&shown, |_| {
                pairs([
                    ("balance", if status.active { "on" } else { "off" }.to_owned()),
                    ("paused by", status.owner.clone()),
                    ("because", status.reason.clone()),
                    ("since", render::time(status.since_ms)),
                    ("until", render::time(status.until_ms)),
                    ("held by old nodes", held.join(", ")),
                    ("waits", status.waiting.join("\n")),
                ])
            });
        }
        Balance::Pause { reason, terms } => SetBalanceRequest {
            write: None,
            active: false,
            reason,
            owner: terms.owner,
            duration_ms: terms.duration_ms.unwrap_or_default(),
        },
        Balance::Resume => SetBalanceRequest { active: true, ..SetBalanceRequest::default() },
    };
    let before = pauses(&operator).await?;
    let receipt = operator.set_balance(request).await?.receipt;
    tell_replaced(&operator, before, output).await;
    show_receipt(output, receipt)
}

/// Runs one about checkers.
pub(crate) async fn checker(
    command: Checker,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    let request = match command {
        Checker::List { checkers } => {
            let numbers = try_join_all(checkers.iter().map(|one| number(&operator, one))).await?;
            let request = ListCheckersRequest { read: global.read(), checker_ids: numbers };
            let found = operator.list_checkers(request).await?.checkers;
            let shown: Vec<Value> = found.iter().map(checker_json).collect();
            return output.show(&shown, |_| {
                let mut table = table(["number", "checker", "on", "about", "waits"]);
                for one in &found {
                    let on = match (one.found, one.active) {
                        (false, _) => "unknown",
                        (true, true) => "yes",
                        (true, false) if one.until_ms == 0 => "no",
                        (true, false) => "paused",
                    };
                    table.add_row([
                        one.checker_id.to_string(),
                        one.name.clone(),
                        on.to_owned(),
                        one.about.clone(),
                        one.waiting.join("\n"),
                    ]);
                }
                table.to_string()
            });
        }
        Checker::Activate { checker } => {
            let checker_id = number(&operator, &checker).await?;
            SetCheckerRequest { checker_id, active: true, ..SetCheckerRequest::default() }
        }
        Checker::Deactivate { checker, reason, terms } => SetCheckerRequest {
            write: None,
            checker_id: number(&operator, &checker).await?,
            active: false,
            reason,
            owner: terms.owner,
            duration_ms: terms.duration_ms.unwrap_or_default(),
        },
    };
    let before = pauses(&operator).await?;
    let receipt = operator.set_checker(request).await?.receipt;
    tell_replaced(&operator, before, output).await;
    show_receipt(output, receipt)
}

async fn pauses(operator: &Operator) -> Result<Vec<client::proto::Checker>, Failure> {
    let all = operator.list_checkers(ListCheckersRequest::default()).await?.checkers;
    Ok(all.into_iter().filter(|one| !one.active).collect())
}

/// Names the pauses that another one has taken the place of.
async fn tell_replaced(operator: &Operator, before: Vec<client::proto::Checker>, output: &Output) {
    // The write is done, whatever becomes of this read.
    for new in pauses(operator).await.unwrap_or_default() {
        let old = before.iter().find(|old| old.checker_id == new.checker_id);
        let Some(old) =
            old.filter(|old| (old.until_ms, &old.reason) != (new.until_ms, &new.reason))
        else {
            continue;
        };
        let until = if old.until_ms == 0 { "resumed".into() } else { render::time(old.until_ms) };
        let (owner, reason) = (&old.owner, &old.reason);
        output.note(&format!("this replaces the pause by {owner} until {until}: {reason:?}"));
    }
}

/// The number of a checker that is given by name or number.
async fn number(operator: &Operator, given: &str) -> Result<u32, Failure> {
    if let Ok(number) = given.parse() {
        return Ok(number);
    }
    let known = operator.list_checkers(ListCheckersRequest::default()).await?.checkers;
    let found = known.iter().find(|one| one.name == given).map(|one| one.checker_id);
    found.ok_or_else(|| {
        let names = known.iter().map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ");
        Failure::usage(format!("checker = {given}: {names} or their numbers are allowed"))
    })
}

fn checker_json(one: &client::proto::Checker) -> Value {
    json!({
        "checker_id": one.checker_id,
        "name": one.name,
        "found": one.found,
        "active": one.active,
        "about": one.about,
        "reason": one.reason,
        "owner": one.owner,
        "since_ms": one.since_ms,
        "until_ms": one.until_ms,
        "waiting": one.waiting,
    })
}

/// `balance report NAME`: one of the reports, as JSON.
pub(crate) async fn report(
    Report { name, collection }: Report,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    let collection_id = Names::new(&operator, global).collection_id(&collection).await?;
    let request = GetMetricsRequest { read: global.read(), metric_type: name, collection_id };
    output.json_line(&operator.get_metrics(request).await?.response)
}
