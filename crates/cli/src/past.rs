//! `--at` on the commands that only read. They need not know of it: their client asks for the past.

pub(crate) mod diff;
pub(crate) mod notable;
pub(crate) mod undo;

use clap::{Arg, ArgMatches, Command};
use client::Operator;
use client::proto::find_moment_request::{By, Fit};
use client::proto::{self, FindMomentRequest, FindMomentResponse};
use console::{Failure, Global, Moment, Output, connect, render};
use serde_json::{Value, json};

const FLAG: &str = "past";
/// `events`, `backup` and most of `explain` have an `--at` of their own.
const COMMANDS: &str = "status, health, node list, node describe, channel list, channel describe,
    collection list, collection databases, collection describe, collection progress,
    collection leaders, collection segments, rg list, rg describe, replica list,
    balance status, checker list, pin list, explain channel, settings list,
    settings get, milvus processes, milvus channels, milvus collections, milvus space,
    milvus verify, keys list, keys show";
/// Flags that wait for the present to change, or that read from somewhere else than the group.
const CONFLICTING: [&str; 5] = ["wait", "watch", "follow", "backup", "from"];

/// Adds the flag to the commands below this one, which is called by the words in `path`.
pub(crate) fn with_flag(command: Command, path: &str) -> Command {
    if !COMMANDS.split(',').any(|listed| listed.trim() == path.trim()) {
        return command.mut_subcommands(|inner| {
            let path = format!("{path} {}", inner.get_name());
            with_flag(inner, &path)
        });
    }
    let has = |id: &&str| command.get_arguments().any(|flag| flag.get_id() == id);
    let flag = Arg::new(FLAG)
        .long("at")
        .value_name("WHEN")
        .value_parser(clap::value_parser!(Moment))
        .conflicts_with_all(CONFLICTING.into_iter().filter(has))
        .help(
            "Show it as it was then: a revision, 10m, \"10 minutes ago\" or 2026-03-01T14:30:00Z",
        );
    command.arg(flag)
}

pub(crate) fn given(matches: &ArgMatches) -> Option<Moment> {
    match matches.subcommand() {
        Some((_, inner)) => given(inner),
        None => matches.try_get_one(FLAG).ok().flatten().copied(),
    }
}

/// Makes every later connection read that moment.
pub(crate) async fn enter(at: Moment, global: &mut Global, output: &Output) -> Result<(), Failure> {
    let found = look_up(&connect(global)?, at, Fit::Only).await?;
    let moment = found.moment.unwrap_or_default();
    if !output.json() {
        output.note(&format!("as of {}", words(moment)));
    }
    (global.at_revision, global.at_ms) = (Some(moment.revision), found.asked_ms);
    Ok(())
}

pub(crate) async fn find(operator: &Operator, moment: Moment) -> Result<proto::Moment, Failure> {
    Ok(look_up(operator, moment, Fit::Only).await?.moment.unwrap_or_default())
}

pub(crate) async fn look_up(
    operator: &Operator,
    moment: Moment,
    fit: Fit,
) -> Result<FindMomentResponse, client::Error> {
    let by = Some(match moment {
        Moment::Revision(revision) => By::Revision(revision),
        Moment::Time(at_ms) => By::AtMs(at_ms),
        Moment::Ago(age) => By::AgoMs(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
    });
    operator.find_moment(FindMomentRequest { by, fit: fit.into() }).await
}

fn words(moment: proto::Moment) -> String {
    format!("revision {} ({})", render::revision(moment.revision), render::time(moment.at_ms))
}

fn shown(moment: proto::Moment) -> Value {
    json!({ "revision": moment.revision, "at_ms": moment.at_ms })
}
