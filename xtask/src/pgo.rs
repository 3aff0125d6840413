//! Profile-guided optimisation: builds an instrumented program, puts it under load, and builds it
//! again with the counts. A request runs through a thousand functions, so their layout matters.
//! Called by `cargo xtask dist --pgo`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use anyhow::{Context, ensure};

use crate::pytest::{self, PROGRAM, UNTIMED};
use crate::stamp::Stamp;
use crate::workspace::{Workspace, emptied, output, run};
use crate::{dist, glibc, tools};

/// Benchmarks kill their members, so the counters live in a mapped file. Zig rejects the `-u`
/// by which rustc links the profiler; this binary runs only here, so the system's linker will do.
const INSTRUMENT: [&str; 3] =
    ["-Clinker=cc", "-Cprofile-generate", "-Cllvm-args=-runtime-counter-relocation"];
/// Only an exit would write them. The second build has to know, or it warns of a stale profile.
const NO_VALUE_PROFILES: &str = "-Cllvm-args=-disable-vp";
/// One mapped file for all processes.
const COUNTERS: &str = "%m%c.profraw";
const PROFILE: &str = "quorate.profdata";

/// Code that does not run here is optimised for size. The first line is followed by an etcd.
const BENCHMARKS: [&str; 5] = [
    "bench --spawn --short --rounds 1 --round-duration 6s --memory-keys 200000 --against-etcd",
    "bench --spawn --kind writes,reads --clients 1,64 --duration 2s --failover-trials 2",
    "bench --spawn --kind acks --duration 2s",
    "bench --spawn --tls --kind puts --duration 3s",
    "bench query --segments 50000 --failover-trials 1",
];
/// Of tests/etcd, for ranges, transactions, leases and old revisions.
const TESTS: [&str; 2] = ["test_compare.py", "test_scale.py --keys 100000 --only quorate"];

/// The three steps. Each is skipped if it was completed for the same sources.
pub(crate) struct Pgo<'a> {
    workspace: &'a Workspace,
    folder: PathBuf,
    inputs: String,
}

impl<'a> Pgo<'a> {
    pub(crate) fn new(workspace: &'a Workspace) -> anyhow::Result<Self> {
        Ok(Self { workspace, folder: workspace.target.join("pgo"), inputs: inputs(workspace)? })
    }

    pub(crate) fn instrument(&self) -> anyhow::Result<()> {
        self.instrumented().make(|| {
            // What can be missing is found out before the long builds.
            profdata(self.workspace)?;
            pytest::interpreter(self.workspace, "etcd").context("the training needs an etcd")?;
            fs::copy(self.compile(&INSTRUMENT)?, self.folder.join("quorate"))?;
            Ok(())
        })
    }

    pub(crate) fn train(&self) -> anyhow::Result<()> {
        self.trained().make(|| {
            ensure!(self.instrumented().is_current(), "these sources were not instrumented");
            let scratch = emptied(self.folder.join("training"))?;
            let counters = emptied(self.folder.join("counters"))?;
            train(
                self.workspace,
                &self.folder.join("quorate"),
                &scratch,
                &counters.join(COUNTERS),
            )?;
            let mut merge = profdata(self.workspace)?;
            run(merge.args(["merge", "--output"]).arg(self.folder.join(PROFILE)).arg(counters))
        })
    }

    /// Leaves the program at [`dist::binary`].
    pub(crate) fn optimise(&self) -> anyhow::Result<()> {
        self.optimised().make(|| {
            ensure!(self.trained().is_current(), "there is no profile of these sources");
            // Under a name of its own, cargo cannot reuse what it compiled with another profile.
            let sum = self.workspace.sha256(&self.folder.join(PROFILE))?;
            let profile = self.folder.join(format!("{sum:.16}.profdata"));
            if !profile.exists() {
                fs::copy(self.folder.join(PROFILE), &profile)?;
            }
            let built = self.compile(&[&format!("-Cprofile-use={}", profile.display())])?;
            let mut show = profdata(self.workspace)?;
            let counted = output(show.args(["show", "--all-functions"]).arg(profile))?;
            check_match(&counted, &output(self.workspace.command("nm").arg(&built))?)?;
            dist::hand_out(self.workspace, &built)
        })
    }

    /// It lies beside the binary, so that it goes when a build without a profile replaces that.
    fn optimised(&self) -> Stamp {
        self.after_training(dist::binary(self.workspace).with_file_name(".made-from"))
    }

    fn instrumented(&self) -> Stamp {
        Stamp::new(self.folder.join("instrumented"), &self.inputs)
    }

    fn trained(&self) -> Stamp {
        self.after_training(self.folder.join("trained"))
    }

    fn after_training(&self, file: PathBuf) -> Stamp {
        Stamp::new(file, format!("{}{BENCHMARKS:?}{TESTS:?}", self.inputs))
    }

    fn compile(&self, flags: &[&str]) -> anyhow::Result<PathBuf> {
        let built = glibc::compile(self.workspace, &[flags, &[NO_VALUE_PROFILES]].concat())?;
        ensure!(inputs(self.workspace)? == self.inputs, "the sources changed during the build");
        Ok(built)
    }
}

/// The compiler, its flags, and the checksum of every source file.
fn inputs(workspace: &Workspace) -> anyhow::Result<String> {
    let mut find = workspace.command("find");
    find.args(dist::SOURCES).arg(tools::FROM_PYPI);
    let sums = output(find.args(["-type", "f", "-exec", "sha256sum", "{}", "+"]))?;
    let sums = BTreeSet::from_iter(sums.lines());
    let compiler = output(workspace.command("rustc").arg("-vV"))?;
    let flags = (env::var_os("RUSTFLAGS"), INSTRUMENT, glibc::OLDEST);
    Ok(format!("{compiler}{flags:?}\n{sums:#?}\n"))
}

/// LLVM warns of a function that has changed, but not of one that the profile lacks. So if the two
/// builds gave their symbols different hashes, the profile would be ignored in silence.
fn check_match(profile: &str, symbols: &str) -> anyhow::Result<()> {
    let counted: BTreeSet<&str> = profile.lines().filter_map(own_symbol).collect();
    let functions = symbols.lines().filter(|line| line.contains(" t ") || line.contains(" T "));
    let built: BTreeSet<&str> = functions.filter_map(own_symbol).collect();
    let (known, all) = (built.intersection(&counted).count(), built.len());
    println!("the profile has {known} of our {all} functions in the binary");
    ensure!(known * 2 > all, "the profile does not match the build");
    Ok(())
}

/// Without the unit that a profile puts before a local symbol, and the number that LTO appends.
fn own_symbol(line: &str) -> Option<&str> {
    let symbol = line.trim_end_matches(':').rsplit([' ', ';']).next()?.split(".llvm.").next()?;
    symbol.contains("quorate").then_some(symbol)
}

fn train(
    workspace: &Workspace,
    program: &Path,
    folder: &Path,
    counters: &Path,
) -> anyhow::Result<()> {
    // The figures of an instrumented program would mislead, and must not fail a test.
    let count = |command: &mut Command, line: &str| {
        eprintln!("training: {line}");
        run(command.env("LLVM_PROFILE_FILE", counters).envs([UNTIMED]).stdout(Stdio::null()))
    };
    let mut etcd = Some(workspace.target.join("etcd/etcd/usr/bin/etcd"));
    for line in BENCHMARKS {
        let mut bench = Command::new(program);
        count(bench.current_dir(folder).args(line.split(' ')).args(etcd.take()), line)?;
    }
    for line in TESTS {
        let mut test = pytest::command(workspace, "etcd", &Vec::from_iter(line.split(' ')))?;
        count(test.env(PROGRAM, program), line)?;
    }
    Ok(())
}

/// That of the tool chain, because each version of LLVM can have its own format of profiles.
fn profdata(workspace: &Workspace) -> anyhow::Result<Command> {
    output(workspace.command("rustup").args(["component", "add", "llvm-tools"]))?;
    Ok(Command::new(dist::tools(workspace)?.join("llvm-profdata")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_of_other_symbols_is_refused() {
        let profile = "Counters:\n  quorate.1-cgu.0;_ZN7quorate1a2h1E:\n  _ZN7quorate1b2h1E:\n";
        let symbols = "01 t _ZN7quorate1a2h1E.llvm.7\n02 T _ZN7quorate1b2h1E\n03 T main\n";
        assert!(check_match(profile, symbols).is_ok());
        assert!(check_match(profile, &symbols.replace("h1E", "h2E")).is_err());
        assert!(check_match(profile, "").is_err());
    }
}
