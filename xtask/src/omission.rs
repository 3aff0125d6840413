//! Tests that a machine cannot run: how they say so, and when that fails a run.
//! Used by the gate, by the long suites and by the commands that they start.

use std::{env, fmt};

use anyhow::ensure;

/// The exit code of a test that this machine cannot run.
pub(crate) const LEFT_OUT: u8 = 77;
/// Names the steps or suites that may be left out, with commas between them.
const ALLOWED: &str = "LAB_MAY_OMIT";
const MARK: &str = "LEFT OUT: ";

/// This machine cannot run some tests, for this reason.
#[derive(Debug)]
pub(crate) struct LeftOut(pub(crate) String);

impl LeftOut {
    /// With the first reason that a test has printed.
    pub(crate) fn from_output(output: &[u8]) -> Self {
        let output = String::from_utf8_lossy(output);
        let reason = output.lines().find_map(|line| Some(line.split_once(MARK)?.1));
        Self(reason.unwrap_or("its output says why").to_owned())
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{MARK}{}", self.0)
    }
}

impl std::error::Error for LeftOut {}

/// None if the variable is not set.
pub(crate) fn allowed() -> Option<String> {
    env::var_os(ALLOWED).map(|names| names.to_string_lossy().into_owned())
}

/// Prints what was left out, and fails on what `allowed` does not name. None allows everything.
pub(crate) fn report(omitted: &[(String, LeftOut)], allowed: Option<&str>) -> anyhow::Result<()> {
    for (name, LeftOut(reason)) in omitted {
        println!("{MARK}{name}: {reason}");
    }
    let is_unexpected =
        |name: &&str| allowed.is_some_and(|names| names.split(',').all(|it| it.trim() != *name));
    let unexpected: Vec<&str> = omitted.iter().map(|it| &*it.0).filter(is_unexpected).collect();
    ensure!(
        unexpected.is_empty(),
        "FAILED, because checks were left out; to accept that, add to {ALLOWED}: {}",
        unexpected.join(",")
    );
    Ok(())
}

/// As [`report`], for a run in which nothing may be left out unless the variable names it.
pub(crate) fn demand_allowed(omitted: &[(String, LeftOut)]) -> anyhow::Result<()> {
    report(omitted, Some(&allowed().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_omission_must_be_allowed_by_its_whole_name() {
        let omitted = ["the page", "etcd"].map(|name| (name.into(), LeftOut("no tool".into())));
        for allowed in [None, Some("etcd, the page"), Some("other,the page,etcd")] {
            assert!(report(&omitted, allowed).is_ok(), "{allowed:?}");
        }
        for allowed in ["", "etcd", "the,etcd"] {
            assert!(report(&omitted, Some(allowed)).is_err(), "{allowed}");
        }
        assert!(report(&[], Some("")).is_ok());
    }

    #[test]
    fn the_first_reason_is_the_cause() {
        let output = b"working\nLEFT OUT: no `ss`\nLEFT OUT: its output says why\n";
        assert_eq!(LeftOut::from_output(output).0, "no `ss`");
    }
}
