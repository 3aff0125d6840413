//! The version: in the manifest, which the Python package reads too, in the chart and in a binary.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};

use crate::changelog;
use crate::workspace::{Workspace, output, run};

/// What `--version` prints.
pub(crate) struct Printed {
    pub(crate) number: String,
    pub(crate) commit: Option<String>,
}

pub(crate) fn of(workspace: &Workspace, binary: &Path) -> anyhow::Result<Printed> {
    let line = output(workspace.command(binary).arg("--version"))?;
    let rest = line.strip_prefix("quorate ").context("the binary is not Quorate")?;
    let mut words = rest.split_whitespace().map(|it| it.trim_matches(['(', ')']).to_owned());
    Ok(Printed { number: words.next().unwrap_or_default(), commit: words.next() })
}

pub(crate) fn present(workspace: &Workspace) -> anyhow::Result<String> {
    present_version(&fs::read_to_string(workspace.root.join("Cargo.toml"))?).map(str::to_owned)
}

pub(super) fn may_become(workspace: &Workspace, version: &str) -> anyhow::Result<()> {
    let present = present(workspace)?;
    ensure!(parse(version)? >= parse(&present)?, "{version} is below the present {present}");
    let tag = format!("v{version}");
    ensure!(workspace.git(&["tag", "--list", &tag])?.is_empty(), "the tag {tag} exists");
    Ok(())
}

/// Assembles the changelog, sets the version everywhere, and commits if that changed anything.
pub(super) fn commit(workspace: &Workspace, version: &str) -> anyhow::Result<()> {
    changelog::assemble(workspace, version)?;
    let present = present(workspace)?;
    let [manifest, chart] =
        ["Cargo.toml", "deploy/chart/Chart.yaml"].map(|file| workspace.root.join(file));
    fs::write(&manifest, with_version(&fs::read_to_string(&manifest)?, &present, version))?;
    fs::write(&chart, chart_with_version(&fs::read_to_string(&chart)?, version))?;
    run(workspace.cargo().args(["update", "--workspace", "--quiet"]))?;
    if !workspace.git(&["status", "--porcelain"])?.is_empty() {
        workspace.git(&["commit", "--all", "--message", &format!("xtask: release {version}")])?;
    }
    Ok(())
}

fn chart_with_version(chart: &str, version: &str) -> String {
    let renewed = |line: &str| match line.split_once(':') {
        Some((key @ ("version" | "appVersion"), _)) => format!("{key}: {version}\n"),
        _ => format!("{line}\n"),
    };
    chart.lines().map(renewed).collect()
}

/// The manifest with another version of our packages: in `[workspace.package]`, and where they name
/// each other. Packages from the registry keep theirs, also when it is the same number.
fn with_version(manifest: &str, present: &str, version: &str) -> String {
    let ours = |line: &str| line.starts_with("version = ") || line.contains("path = \"crates/");
    let renewed = |line: &str| match ours(line) {
        true => line.replace(&format!("{present}\""), &format!("{version}\"")),
        false => line.to_owned(),
    };
    manifest.lines().map(|line| renewed(line) + "\n").collect()
}

/// The version in `[workspace.package]`.
fn present_version(manifest: &str) -> anyhow::Result<&str> {
    manifest
        .lines()
        .find_map(|line| line.strip_prefix("version = \"")?.strip_suffix('"'))
        .context("Cargo.toml has no version")
}

fn parse(version: &str) -> anyhow::Result<[u64; 3]> {
    let parts: Vec<u64> = version
        .split('.')
        .map(str::parse)
        .collect::<Result<_, _>>()
        .with_context(|| format!("{version} is not of the form X.Y.Z"))?;
    parts.try_into().ok().with_context(|| format!("{version} is not of the form X.Y.Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chart_gets_both_its_versions() {
        let chart = chart_with_version(include_str!("../../../deploy/chart/Chart.yaml"), "9.8.7");
        let changed = Vec::from_iter(chart.lines().filter(|line| line.contains("9.8.7")));
        assert_eq!(changed, ["version: 9.8.7", "appVersion: 9.8.7"]);
    }

    #[test]
    fn versions_have_three_numbers() {
        assert_eq!(parse("1.20.3").expect("parses"), [1, 20, 3]);
        for wrong in ["1.2", "1.2.3.4", "v1.2.3", "1.2.x", ""] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn our_packages_get_the_version_and_others_keep_theirs() {
        let of = |ours: &str| {
            format!(
                "version = \"{ours}\"\na = {{ path = \"crates/a\", version = \"={ours}\" }}\n\
                 b = \"=0.1.0\"\n"
            )
        };
        assert_eq!(with_version(&of("0.1.0"), "0.1.0", "0.2.0"), of("0.2.0"));
    }

    #[test]
    fn the_version_is_read_from_the_workspace() {
        let manifest = "[workspace.package]\nversion = \"0.1.0\"\n";
        assert_eq!(present_version(manifest).expect("is there"), "0.1.0");
        assert!(present_version("[workspace]\n").is_err());
    }
}
