//! A suite as the tables of `release` and `soak` name it.
//! A test here fails when a folder of tests/ has a file that no tier runs.

use anyhow::ensure;

pub(super) struct Suite {
    /// AREA/NAME.
    pub(super) name: String,
    pub(super) load: Load,
    /// Variables, then a command of xtask. `timed` is tests/timed, and `crate NAME` the tests in
    /// crates/NAME/tests/it. `@last` is the binary of the last release, and `@seeds:N` a range of
    /// so many seeds, a new one in each run.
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
    use crate::tidy::tree;
    use crate::workspace::Workspace;

    /// Benchmarks, which judge no behaviour, and what `page pictures` runs.
    const ELSEWHERE: [&str; 2] =
        ["etcd test_auth_speed.py test_bench.py test_figures.py", "milvus test_pictures.py"];

    #[test]
    fn every_file_of_tests_is_in_the_release_or_the_soak() {
        let suites = all().into_iter().chain(release::all()).map(|it| it.line);
        let lines = Vec::from_iter(suites.chain(ELSEWHERE.map(String::from)));
        let is_run = |folder: &str, word: &str| {
            let has = |line: &String, word| line.split(' ').any(|it| it == word);
            lines.iter().any(|line| has(line, folder) && has(line, word))
        };
        let (mut files, mut left_out) = (0, Vec::new());
        for folder in ["database", "etcd", "milvus", "stores", "timed"] {
            for file in
                Workspace::find().unwrap().root.join("tests").join(folder).read_dir().unwrap()
            {
                let name = file.unwrap().file_name().into_string().unwrap();
                let word = match name.strip_suffix(".rs") {
                    Some(module) if module != "main" => format!("{module}::"),
                    None if name.starts_with("test_") => name,
                    _ => continue,
                };
                files += 1;
                if !is_run(folder, &word) {
                    left_out.push(format!("{folder} {word}"));
                }
            }
        }
        assert!(files > 60);
        assert_eq!(left_out, [""; 0], "nothing runs these");
    }

    #[test]
    fn the_suites_that_documents_name_exist() {
        let (mut commands, files) = (0, tree::read(&Workspace::find().unwrap().root).unwrap());
        for file in files.iter().filter(|file| file.has_extension("md")) {
            for command in file.text.split("ci soak ").skip(1) {
                let words = command.split(['`', '\n', '#']).next().unwrap().split_whitespace();
                let is_name = |word: &&str| word.starts_with(|it: char| it.is_ascii_lowercase());
                select(all(), &Vec::from_iter(words.take_while(is_name).map(String::from)))
                    .unwrap();
                commands += 1;
            }
        }
        assert!(commands > 5);
    }

    #[test]
    fn names_are_unique_and_an_unknown_one_is_refused() {
        let names: BTreeSet<_> = all().into_iter().map(|it| it.name).collect();
        assert_eq!(names.len(), select(all(), &[]).unwrap().len());
        let chosen = select(all(), &["page".into(), "milvus/living".into()]).unwrap();
        let chosen = Vec::from_iter(chosen.iter().map(|it| &it.name));
        assert_eq!(chosen, ["milvus/living", "page/all", "page/milvus", "page/scale"]);
        assert!(select(all(), &["page".into(), "mil".into()]).is_err());
    }
}
