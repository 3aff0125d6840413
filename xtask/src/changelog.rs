//! Assembles the fragments of changelog.d into a section of CHANGELOG.md.
//! Versions, commits and tags are made in release/.
//! Called by `cargo xtask changelog` and by release.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use crate::workspace::Workspace;

/// The heading of notes that were written before their release.
const UNRELEASED: &str = "Unreleased";

/// What kind of change a fragment tells of; sections stand in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Added,
    Changed,
    Fixed,
    Removed,
    Security,
}

impl Kind {
    /// The kind that the name of a fragment begins with: `added-drills.md`.
    pub(crate) fn of_file(name: &str) -> Option<Kind> {
        let (kind, rest) = name.split_once('-')?;
        if rest == ".md" || !rest.ends_with(".md") {
            return None;
        }
        match kind {
            "added" => Some(Kind::Added),
            "changed" => Some(Kind::Changed),
            "fixed" => Some(Kind::Fixed),
            "removed" => Some(Kind::Removed),
            "security" => Some(Kind::Security),
            _ => None,
        }
    }
}

/// Prints the section that the next release would get.
pub(crate) fn print(workspace: &Workspace) -> anyhow::Result<()> {
    let text = with_fragments(&read(workspace)?, UNRELEASED, &fragments(workspace)?);
    println!("## {}", text.split("\n## ").nth(1).unwrap_or_default().trim_end());
    Ok(())
}

/// Moves the unreleased notes and the fragments under the version; fails if that leaves it empty.
pub(crate) fn assemble(workspace: &Workspace, version: &str) -> anyhow::Result<()> {
    let (text, fragments) = (read(workspace)?, fragments(workspace)?);
    let has_notes = [version, UNRELEASED].iter().any(|it| text.contains(&heading(it)));
    ensure!(has_notes || !fragments.is_empty(), "no notes and no fragment: nothing to release");
    fs::write(workspace.root.join("CHANGELOG.md"), with_fragments(&text, version, &fragments))?;
    Ok(fragments.keys().try_for_each(|(_, path)| fs::remove_file(path))?)
}

pub(crate) fn is_assembled(workspace: &Workspace, version: &str) -> anyhow::Result<bool> {
    let text = read(workspace)?;
    Ok(with_fragments(&text, version, &fragments(workspace)?) == text)
}

type Fragments = BTreeMap<(Kind, PathBuf), String>;

fn read(workspace: &Workspace) -> anyhow::Result<String> {
    fs::read_to_string(workspace.root.join("CHANGELOG.md")).context("cannot read CHANGELOG.md")
}

fn fragments(workspace: &Workspace) -> anyhow::Result<Fragments> {
    let mut fragments = BTreeMap::new();
    for entry in fs::read_dir(workspace.root.join("changelog.d"))? {
        let path = entry?.path();
        if let Some(kind) = file_name(&path).and_then(Kind::of_file) {
            let text = fs::read_to_string(&path)?;
            fragments.insert((kind, path), text);
        }
    }
    Ok(fragments)
}

fn file_name(path: &Path) -> Option<&str> {
    path.file_name()?.to_str()
}

fn heading(version: &str) -> String {
    format!("\n## {version}\n")
}

/// The version may have its section already: a fix can come between its commit and its tag.
fn with_fragments(changelog: &str, version: &str, fragments: &Fragments) -> String {
    let own = heading(version);
    let mut text = changelog.replacen(&heading(UNRELEASED), &own, 1);
    let next = |text: &str, from: usize, mark: &str| {
        text[from..].find(mark).map_or(text.len(), |at| from + at)
    };
    if !text.contains(&own) {
        text.insert_str(next(&text, 0, "\n## "), &own);
    }
    let start = next(&text, 0, &own) + own.len();
    for ((kind, _), fragment) in fragments {
        let (title, end) = (format!("\n### {kind:?}\n\n"), next(&text, start, "\n## "));
        let item = format!("- {}\n", fragment.trim().replace('\n', "\n  "));
        match text[start..end].find(&title) {
            Some(at) => text.insert_str(next(&text, start + at + 1, "\n##"), &item),
            None => text.insert_str(end, &(title + &item)),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "\n## 0.1.0\n\n### Fixed\n\n- Old.\n";

    fn released(changelog: &str, fragments: &[(Kind, &str)]) -> String {
        let fragments = fragments.iter().map(|&(kind, text)| ((kind, text.into()), text.into()));
        with_fragments(changelog, "0.2.0", &fragments.collect())
    }

    #[test]
    fn fragments_become_the_first_section_by_kind() {
        let fragments =
            [(Kind::Added, "One.\n"), (Kind::Added, "Two\nlines."), (Kind::Fixed, "X.")];
        let new = "\n## 0.2.0\n\n### Added\n\n- One.\n- Two\n  lines.\n\n### Fixed\n\n- X.\n";
        for old in [OLD, ""] {
            assert_eq!(
                released(&format!("# Log\n{old}"), &fragments),
                format!("# Log\n{new}{old}")
            );
        }
    }

    #[test]
    fn written_notes_get_the_version_and_later_fragments_join_them() {
        let once = released(&format!("\n## Unreleased\n\nNotes.\n{OLD}"), &[(Kind::Fixed, "A.")]);
        assert_eq!(released(&once, &[]), once);
        let twice = released(&once, &[(Kind::Fixed, "B.")]);
        assert_eq!(twice, format!("\n## 0.2.0\n\nNotes.\n\n### Fixed\n\n- A.\n- B.\n{OLD}"));
    }

    #[test]
    fn names_without_a_kind_are_no_fragments() {
        assert_eq!(Kind::of_file("fixed-x.md"), Some(Kind::Fixed));
        for name in ["README.md", "fixed.md", "fixed-.md", "other-x.md", "fixed-x.txt"] {
            assert_eq!(Kind::of_file(name), None, "{name}");
        }
    }
}
