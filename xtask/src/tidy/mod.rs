//! The house rules that neither rustfmt nor clippy knows (CONTRIBUTING.md).
//! Each kind of rule lives in a file of its own and returns findings; nothing is repaired here.
//! Called by `cargo xtask tidy` and by the gate.

mod documents;
mod finding;
mod manifests;
mod packages;
mod shape;
mod text;
pub(crate) mod tree;
mod unbuilt;

use anyhow::bail;

use crate::workspace::Workspace;
use finding::Finding;

/// Fails and lists every breach.
pub(crate) fn check(workspace: &Workspace) -> anyhow::Result<()> {
    let complaints = findings(workspace)?;
    for complaint in &complaints {
        println!("{complaint}");
    }
    match complaints.len() {
        0 => Ok(()),
        count => bail!("{count} breaches of the house rules; CONTRIBUTING.md explains them"),
    }
}

fn findings(workspace: &Workspace) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    let files = tree::read(&workspace.root)?;
    for file in &files {
        text::examine(file, &mut findings);
        if file.is_rust() {
            shape::examine(file, &mut findings);
        }
        if file.path.ends_with("Cargo.toml") {
            manifests::examine(file, &mut findings);
        }
        documents::examine(file, &workspace.root, &mut findings);
    }
    unbuilt::examine(workspace, &files, &mut findings)?;
    packages::examine(workspace, &mut findings)?;
    findings.sort();
    Ok(findings)
}
