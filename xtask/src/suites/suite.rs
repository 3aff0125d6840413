//! A suite as the tables of `release` and `soak` name it.
//! A test here fails when a folder of tests/ has a suite that no tier runs.

use anyhow::ensure;

pub(super) struct Suite {
    /// AREA/NAME.
    pub(super) name: String,
    pub(super) load: Load,
    /// Variables, then a command of xtask, or `example` and a program of tests/examples.
    /// `timed` is tests/timed, and `crate NAME` the tests in crates/NAME/tests/it.
    /// `@last` is the binary of the last release, and `@new` the one under test. `@seeds:N` is a
    /// range of so many seeds, a new one in each run.
    pub(super) line: String,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Load {
    /// It mostly waits for timers, so another one can run beside it.
    Light,
    /// It fills the processors or the disk, or cannot bear a neighbour that does.
    Heavy,
}

impl Suite {
    pub(super) fn new(name: impl Into<String>, load: Load, line: impl Into<String>) -> Self {
        Self { name: name.into(), load, line: line.into() }
    }

    pub(super) fn area(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }
}

/// The suites with these names or areas; all, if none is named.
pub(super) fn select(mut all: Vec<Suite>, names: &[String]) -> anyhow::Result<Vec<Suite>> {
    let fits = |suite: &Suite, name: &str| suite.name == name || suite.area() == name;
    let mut areas: Vec<&str> = all.iter().map(Suite::area).collect();
    areas.dedup();
    for name in names {
        ensure!(
            all.iter().any(|suite| fits(suite, name)),
            "there is no area or suite `{name}`; the areas are {}, and --list shows their suites",
            areas.join(", ")
        );
    }
    all.retain(|suite| names.is_empty() || names.iter().any(|name| fits(suite, name)));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::suites::release;
    use crate::suites::soak::all;
    use crate::workspace::{Workspace, output};
    use crate::{etcd, milvus};

    /// Tools and benchmarks, which judge no behaviour.
    const NO_TESTS: [&str; 9] = [
        "etcd auth-speed",
        "etcd bench",
        "etcd figures",
        "milvus collections",
        "milvus tell",
        "example surface",
        "example balancers",
        "example query_speed",
        "example backup_speed",
    ];

    #[test]
    fn every_suite_is_in_the_gate_the_release_or_the_soak() {
        let workspace = Workspace::find().unwrap();
        let mut exist = Vec::new();
        for (prefix, arguments) in [
            ("milvus", &["-m", "lab", "--help"][..]),
            ("etcd", &["tests/etcd/run.py", "--help"]),
            ("milvus living", &["-c", "from lab.living import CASES; print(set(CASES))"]),
        ] {
            let tests = prefix.split(' ').next().unwrap();
            let mut python = milvus::with_harness(&workspace, "python3".as_ref(), tests);
            let help = output(python.args(arguments)).unwrap();
            let names = help.split(['{', '}']).nth(1).unwrap().split(',');
            exist.extend(names.map(|name| format!("{prefix} {}", name.trim_matches([' ', '\'']))));
        }
        for file in workspace.root.join("tests/examples").read_dir().unwrap() {
            exist.push(format!("example {}", file.unwrap().path().file_stem().unwrap().display()));
        }
        for tests in ["containers", "database"] {
            for file in workspace.root.join("tests").join(tests).read_dir().unwrap() {
                let suite = format!("{tests} {}", file.unwrap().file_name().display());
                exist.extend(suite.contains(" test_").then_some(suite));
            }
        }
        assert!(exist.len() > 60, "{exist:?}");
        let mut lines: Vec<_> = all().into_iter().chain(release::all()).map(|it| it.line).collect();
        lines.extend(milvus::GATE.concat().iter().map(|line| format!("milvus {line}")));
        lines.extend(etcd::GATE.map(|line| format!("etcd {line}")));
        lines.extend(NO_TESTS.map(String::from));
        let text = format!(" {} ", lines.join(" ; "));
        // One line can name several files for pytest.
        let has_file = |line: &str, (tests, file): (&str, &str)| {
            line.starts_with(tests) && file.ends_with(".py") && line.split(' ').any(|it| it == file)
        };
        exist.retain(|suite| !text.contains(&format!(" {suite} ")));
        exist.retain(|suite| !lines.iter().any(|it| has_file(it, suite.split_once(' ').unwrap())));
        assert_eq!(exist, [""; 0], "nothing runs these");
    }

    #[test]
    fn names_are_unique_and_an_unknown_one_is_refused() {
        let names: BTreeSet<_> = all().into_iter().map(|it| it.name).collect();
        assert_eq!(names.len(), select(all(), &[]).unwrap().len());
        let chosen = select(all(), &["page".into(), "living/kills".into()]).unwrap();
        let chosen = Vec::from_iter(chosen.iter().map(|it| &it.name));
        assert_eq!(chosen, ["living/kills", "page/milvus", "page/scale"]);
        assert!(select(all(), &["page".into(), "liv".into()]).is_err());
    }
}
