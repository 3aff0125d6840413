//! The binary `quorate`: parses the command line, runs one command, ends with its exit code.
//! What each command does is in the file of its noun; no rule of the domain lives here.

mod allocator;
mod args;
mod backup;
mod cert;
mod change;
mod channel;
mod cleaner;
mod collection;
mod completions;
mod config;
mod confirm;
mod database;
mod drain;
mod events;
mod explain;
mod explain_item;
mod garbage;
mod health;
mod help;
mod key_flags;
mod keys;
mod kubernetes;
mod labels;
mod last_line;
mod level;
mod log;
mod member;
mod milvus;
mod moves;
mod names;
mod node;
mod offline;
mod one_group;
mod operator;
mod past;
mod placement;
mod plan;
mod put;
#[cfg(test)]
mod reference;
mod reload;
mod replica;
mod resource_group;
mod runtimes;
mod segments;
mod serve;
mod settings;
mod shape;
mod snapshot;
mod spokesman;
mod standalone;
mod status;
mod surroundings;
mod timeline;
mod user;
mod variables;
mod version;
mod worker;

use std::process::ExitCode;

use console::{Failure, Output};
use lab::{bench, dev, query_bench};

use args::{Arguments, Benches, Command, OtherBench};

fn main() -> ExitCode {
    memory::huge_pages::defer();
    allocator::purge_small_ranges();
    let arguments = match args::parse() {
        Ok(arguments) => arguments,
        Err(error) => return finish(args::refuse(&error)),
    };
    // `cert` gives each file its mode: a certificate is public, and other users have to find it.
    if !matches!(arguments.command, Command::Cert(_)) {
        server::private::create_for_owner();
    }
    surroundings::prepare(&arguments.command);
    let ran = runtimes::start(&arguments.command).and_then(|it| it.block_on(run(arguments)));
    let result = match ran {
        Ok(result) => result,
        Err(error) => Err(Failure::failed(format!("cannot start the async runtime: {error}"))),
    };
    finish(result)
}

async fn run(mut arguments: Arguments) -> Result<(), Failure> {
    let mut global = arguments.global;
    global.coordinators = global.bare(&global.coordinators)?;
    let output = Output::new(&global);
    one_group::check(&mut arguments.command, &mut global, &output).await?;
    if let Some(at) = arguments.at {
        past::enter(at, &mut global, &output).await?;
    }
    match arguments.command {
        Command::Serve(serve) => serve::run(*serve, None).await,
        Command::Standalone(standalone) => standalone::run(*standalone, &output).await,
        Command::Dev(dev) => dev::run(dev, &global, &output).await,
        Command::Worker(worker) => worker::run(worker, &global, &output).await,
        Command::Status(status) => status::run(status, &global, &output).await,
        Command::Node(node) => node::run(node, &global, &output).await,
        Command::Channel(channel) => channel::run(channel, &global, &output).await,
        Command::Garbage(garbage) => garbage::run(garbage, &global, &output).await,
        Command::Cleaner(cleaner) => cleaner::run(cleaner, &global, &output).await,
        Command::Explain(explain) => explain::run(explain, &global, &output).await,
        Command::Events(events) => events::run(events, &global, &output).await,
        Command::Diff(diff) => past::diff::run(diff, &global, &output).await,
        Command::Undo(undo) => past::undo::run(undo, &global, &output).await,
        Command::Member(member) => member::run(member, &global, &output).await,
        Command::Snapshot(snapshot) => snapshot::run(snapshot, &global, &output).await,
        Command::Backup(command) => backup::run(command, &global, &output).await,
        Command::User(user) => user::run(user, &global, &output).await,
        Command::Keys(keys) => keys.run(&global, &output).await,
        Command::Etcd(etcd) => etcd.run(&global, &output).await,
        Command::Milvus(milvus) => milvus::run(milvus, &global, &output).await,
        Command::Cert(cert) => cert::run(cert, &output),
        Command::Kubernetes(job) => kubernetes::run(*job, &global, &output).await,
        Command::Log(log) => log::run(&log, &output),
        Command::Settings(settings) => settings::run(settings, &global, &output).await,
        Command::Bench(Benches { other: Some(OtherBench::Query(bench)), .. }) => {
            query_bench::run(bench, &global, &output).await
        }
        Command::Bench(benches) => bench::run(benches.plain, &global, &output).await,
        Command::Collection(command) => collection::run(command, &global, &output).await,
        Command::Rg(command) => resource_group::run(command, &global, &output).await,
        Command::Replica(command) => replica::run(command, &global, &output).await,
        Command::Balance(command) => placement::balance(command, &global, &output).await,
        Command::Checker(command) => placement::checker(command, &global, &output).await,
        Command::Move(command) => moves::run(command, &global, &output).await,
        Command::Pin(command) => moves::pin(command, &global, &output).await,
        Command::Health(health) => health::run(health, &global, &output).await,
        Command::Config(config) => config::run(config, &output),
        Command::Completions(shell) => completions::run(&shell, &output),
        Command::Version(version) => version::run(version, &global, &output).await,
    }
}

fn finish(result: Result<(), Failure>) -> ExitCode {
    surroundings::flush();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Some(reason) = failure.reason() {
                last_line::write(reason);
            }
            failure.code()
        }
    }
}
