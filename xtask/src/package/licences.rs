//! Gathers the licence texts of all that is linked into the program, which a binary must carry.
//! Which licences we accept is decided in tidy.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context;
use cargo_metadata::{MetadataCommand, Package};

use crate::dist;
use crate::workspace::{Workspace, output};

const NAMES: [&str; 6] = ["LICENSE", "LICENCE", "UNLICENSE", "COPYING", "COPYRIGHT", "NOTICE"];
const HEAD: &str = "Quorate contains these Rust crates, unchanged. The source of each is published \
    under its name\nand version, and at the address given. Their licences follow the list.\n\n";

pub(super) fn write(workspace: &Workspace, folder: &Path) -> anyhow::Result<()> {
    let (mut page, mut users) = (HEAD.to_owned(), BTreeMap::<String, Vec<String>>::new());
    for package in linked(workspace)? {
        let name = format!("{} {}", package.name, package.version);
        let licence = package.license.with_context(|| format!("{name} names no licence"))?;
        page += &format!("{name}: {licence}; {}\n", package.repository.unwrap_or_default());
        let texts = texts(package.manifest_path.with_file_name("").as_std_path())?;
        if texts.is_empty() {
            page += "    It comes without a licence file, so the standard text applies.\n";
            page.extend(package.authors.iter().map(|author| format!("    By {author}\n")));
        }
        for text in texts {
            users.entry(text).or_default().push(name.clone());
        }
    }
    let rule = "=".repeat(80);
    for (text, mut names) in users {
        names.dedup();
        page += &format!("\n{rule}\n{}\n{rule}\n\n{text}\n", names.join("\n"));
    }
    fs::write(folder.join("LICENSE-DEPENDENCIES"), page)?;
    let rust = dist::ask_rustc(workspace, "sysroot")?.join("share/doc/rust/COPYRIGHT-library.html");
    let copied = fs::copy(&rust, folder.join("LICENSE-RUST.html"));
    copied.map(drop).with_context(|| format!("cannot copy {}", rust.display()))
}

/// The metadata alone would also have what only the features of tests bring in.
fn linked(workspace: &Workspace) -> anyhow::Result<Vec<Package>> {
    let tree = "tree --locked --package quorate --edges normal,no-proc-macro --prefix none";
    let tree = output(workspace.cargo().args(tree.split(' ')))?;
    let mut metadata = MetadataCommand::new();
    metadata.other_options(["--locked".into(), format!("--filter-platform={}", workspace.host()?)]);
    let mut packages = metadata.current_dir(&workspace.root).exec()?.packages;
    packages.retain(|package| {
        let words = [package.name.to_string(), format!("v{}", package.version)];
        package.source.is_some() && tree.lines().any(|line| line.split(' ').take(2).eq(&words))
    });
    Ok(packages)
}

/// Also from the folders below, where a crate keeps the C library that it wraps.
fn texts(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            found.extend(texts(&entry.path())?);
        } else if NAMES.iter().any(|it| name.starts_with(it)) && !name.ends_with(".RS") {
            found.push(String::from_utf8_lossy(&fs::read(entry.path())?).trim_end().to_owned());
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_linked_is_credited_with_its_c_libraries_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        write(&Workspace::find().unwrap(), folder.path()).unwrap();
        let page = fs::read_to_string(folder.path().join("LICENSE-DEPENDENCIES")).unwrap();
        for text in ["\nopenraft ", "Mozilla Public License", "For Zstandard software"] {
            assert!(page.contains(text), "{text}");
        }
        assert!(!page.contains("\nproptest ") && !page.contains("\nquorate-state "));
    }
}
