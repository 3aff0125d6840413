//! Finds tests that no target builds: they never fail, and look as if they passed.
//! Called by tidy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cargo_metadata::MetadataCommand;

use super::finding::Finding;
use super::tree::SourceFile;
use crate::workspace::Workspace;

pub(crate) fn examine(
    workspace: &Workspace,
    files: &[SourceFile],
    findings: &mut Vec<Finding>,
) -> anyhow::Result<()> {
    let metadata = MetadataCommand::new().current_dir(&workspace.root).no_deps().exec()?;
    let mut roots = Vec::new();
    let targets = metadata.packages.iter().flat_map(|it| &it.targets);
    for target in targets.filter(|it| it.test || it.is_test()) {
        roots.push(target.src_path.strip_prefix(&metadata.workspace_root)?.into());
    }
    for path in unbuilt(files, &roots) {
        let text = "no `mod` leads here from a target whose tests cargo builds";
        findings.push(Finding::new(path, 0, "unbuilt-test", text));
    }
    Ok(())
}

fn unbuilt<'a>(files: &'a [SourceFile], roots: &[PathBuf]) -> Vec<&'a str> {
    let texts: BTreeMap<_, _> = files.iter().map(|it| (Path::new(&it.path), &it.text)).collect();
    let (mut reached, mut due) = (BTreeSet::new(), roots.to_vec());
    while let Some(path) = due.pop() {
        let Some(text) = texts.get(&*path).filter(|_| !reached.contains(&path)) else { continue };
        let owns_folder = roots.contains(&path) || path.ends_with("mod.rs");
        let folder = if owns_folder { path.with_file_name("") } else { path.with_extension("") };
        for name in text.lines().filter_map(module) {
            due.extend([format!("{name}.rs"), format!("{name}/mod.rs")].map(|it| folder.join(it)));
        }
        let named =
            text.lines().filter_map(|it| it.strip_prefix("#[path = \"")?.strip_suffix("\"]"));
        due.extend(named.map(|name| path.with_file_name(name)));
        reached.insert(path);
    }
    let is_test = |line: &str| line.starts_with("#[test]") || line.starts_with("#[tokio::test");
    let tested =
        files.iter().filter(|it| it.is_rust() && it.text.lines().map(str::trim).any(is_test));
    tested.map(|file| &*file.path).filter(|path| !reached.contains(Path::new(path))).collect()
}

/// The name in `mod NAME;`, as rustfmt writes that.
fn module(line: &str) -> Option<&str> {
    let (before, name) = line.strip_suffix(';')?.split_once("mod ")?;
    (before.is_empty() || before.starts_with("pub")).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_needs_a_chain_of_modules_from_a_tested_target() {
        let files = [
            ("a/lib.rs", "mod b;\npub(crate) mod d;\n// mod forgotten;"),
            ("a/b.rs", "mod c;\n#[path = \"named.rs\"]\nmod tests;"),
            ("a/named.rs", "#[test]"),
            ("a/b/c.rs", "#[test]"),
            ("a/d/mod.rs", "mod e;"),
            ("a/d/e.rs", "#[test]"),
            ("a/forgotten.rs", "    #[tokio::test(start_paused = true)]"),
            ("untested/lib.rs", "#[test]"),
            ("untested/plain.rs", "fn f() {}"),
        ];
        let files = files.map(|(path, text)| SourceFile { path: path.into(), text: text.into() });
        assert_eq!(unbuilt(&files, &["a/lib.rs".into()]), ["a/forgotten.rs", "untested/lib.rs"]);
    }
}
