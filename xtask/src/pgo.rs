//! Profile-guided optimisation: builds an instrumented program, puts it under load, and builds it
//! again with the counts. A request runs through a thousand functions, so their layout matters.
//! Called by `cargo xtask dist --pgo`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use anyhow::{Context, ensure};

use crate::dist;
use crate::milvus::{PROGRAM, interpreter};
use crate::workspace::{Workspace, output, run};

/// Benchmarks kill their members, so the counters live in a mapped file.
const INSTRUMENT: [&str; 2] = ["-Cprofile-generate", "-Cllvm-args=-runtime-counter-relocation"];
/// Only an exit would write them. The second build has to know, or it warns of a stale profile.
const NO_VALUE_PROFILES: &str = "-Cllvm-args=-disable-vp";
/// One mapped file for all processes.
const COUNTERS: &str = "%m%c.profraw";

/// Code that does not run here is optimised for size. The first line is followed by an etcd.
const BENCHMARKS: [&str; 5] = [
    "bench --spawn --short --rounds 1 --round-duration 6s --memory-keys 200000 --against-etcd",
    "bench --spawn --kind writes,reads --clients 1,64 --duration 2s --failover-trials 2",
    "bench --spawn --kind acks --duration 2s",
    "bench --spawn --tls --kind puts --duration 3s",
    "bench-query --segments 50000 --failover-trials 1",
];
/// Of tests/etcd, for ranges, transactions, leases and old revisions.
const TESTS: [&str; 2] = ["compare --seeds 1 --calls 2000", "scale --keys 100000 --only quorate"];

/// Returns the optimised program.
pub(crate) fn build(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    // What can be missing is found out before the long builds.
    let profdata = find_profdata(workspace)?;
    interpreter(workspace, "etcd").context("the training needs the etcd of tests/etcd")?;
    let folder = workspace.target.join("pgo");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let (counters, profile) = (folder.join("counters"), folder.join("quorate.profdata"));
    fs::create_dir_all(&counters)?;
    train(workspace, &compile(workspace, &INSTRUMENT)?, &folder, &counters.join(COUNTERS))?;
    run(Command::new(profdata).args(["merge", "--output"]).arg(&profile).arg(&counters))?;
    compile(workspace, &[&format!("-Cprofile-use={}", profile.display())])
}

fn compile(workspace: &Workspace, flags: &[&str]) -> anyhow::Result<PathBuf> {
    let host = output(workspace.command("rustc").args(["--print", "host-tuple"]))?;
    let own = env::var("RUSTFLAGS").unwrap_or_default();
    // In this form a flag may contain spaces.
    let flags: Vec<&str> =
        own.split_whitespace().chain(flags.iter().copied()).chain([NO_VALUE_PROFILES]).collect();
    let mut cargo = dist::build(workspace);
    // With a target, the flags are not applied to build scripts and macros.
    run(cargo.args(["--target", host.trim()]).env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")))?;
    Ok(workspace.target.join(host.trim()).join("dist/quorate"))
}

fn train(
    workspace: &Workspace,
    program: &Path,
    folder: &Path,
    counters: &Path,
) -> anyhow::Result<()> {
    // The figures of an instrumented program would mislead.
    let count = |command: &mut Command, line: &str| {
        eprintln!("training: {line}");
        run(command.env("LLVM_PROFILE_FILE", counters).stdout(Stdio::null()))
    };
    let mut etcd = Some(workspace.target.join("etcd/etcd/usr/bin/etcd"));
    for line in BENCHMARKS {
        let mut bench = Command::new(program);
        count(bench.current_dir(folder).args(line.split(' ')).args(etcd.take()), line)?;
    }
    for line in TESTS {
        let mut test = interpreter(workspace, "etcd")?;
        count(test.arg("tests/etcd/run.py").args(line.split(' ')).env(PROGRAM, program), line)?;
    }
    Ok(())
}

/// That of the tool chain, or else the one on the PATH.
fn find_profdata(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    let own = dist::tools(workspace)?.join("llvm-profdata");
    let program = if own.exists() { own } else { PathBuf::from("llvm-profdata") };
    let compiler = output(workspace.command("rustc").arg("-vV"))?;
    let needed = llvm_major(&compiler).context("rustc does not name its LLVM")?;
    let found = output(Command::new(&program).args(["merge", "--version"])).unwrap_or_default();
    ensure!(
        llvm_major(&found) == Some(needed),
        "this needs llvm-profdata of LLVM {needed}: run `rustup component add llvm-tools`, or put \
         one first on the PATH"
    );
    Ok(program)
}

/// Each major version can have its own format of profiles.
fn llvm_major(version: &str) -> Option<u32> {
    let (_, rest) = version.split_once("LLVM version")?;
    rest.trim_start_matches([':', ' ']).split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_llvm_is_read_from_the_compiler_and_from_its_tools() {
        assert_eq!(llvm_major("release: 1.95.0\nLLVM version: 22.1.2\n"), Some(22));
        assert_eq!(llvm_major("LLVM:\n  Debian LLVM version 14.0.6\n  Optimized build."), Some(14));
        assert_eq!(llvm_major(""), None);
    }
}
