//! Finds the binaries of earlier releases, or builds them once from their commits.
//! Used by `upgrade` and the long suites.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use crate::omission::LeftOut;
use crate::workspace::{Workspace, output, run};

/// The commit of 0.4.0, the one release that works in a group with this build.
pub(crate) const LAST: &str = "677f44a2";
/// Names a folder with COMMIT/quorate or COMMIT/quorate.zst for each commit that a test names.
pub(crate) const FOLDER: &str = "LAB_RELEASED";

/// The folder that the environment names.
pub(crate) fn folder() -> Option<PathBuf> {
    std::env::var_os(FOLDER).filter(|it| !it.is_empty()).map(PathBuf::from)
}

/// The binary of a release, ready to run.
pub(crate) fn binary(
    workspace: &Workspace,
    folder: Option<&Path>,
    commit: &str,
) -> anyhow::Result<PathBuf> {
    let Some(folder) = folder else { return built(workspace, commit) };
    let plain = std::path::absolute(folder)?.join(commit).join("quorate");
    if plain.exists() {
        return Ok(plain);
    }
    let packed = plain.with_extension("zst");
    ensure!(packed.exists(), "neither {} nor {} exists", plain.display(), packed.display());
    keep(workspace.target.join("released/unpacked").join(commit), |part| {
        zstd::stream::copy_decode(File::open(&packed)?, File::create(part)?)
            .with_context(|| format!("cannot decompress {}", packed.display()))?;
        Ok(fs::set_permissions(part, Permissions::from_mode(0o755))?)
    })
}

fn built(workspace: &Workspace, commit: &str) -> anyhow::Result<PathBuf> {
    let home = workspace.target.join("released");
    let binary = home.join(commit).join("quorate");
    if binary.exists() {
        return Ok(binary);
    }
    let (sources, archive) = (home.join("sources"), home.join("sources.tar"));
    if sources.exists() {
        fs::remove_dir_all(&sources)?;
    }
    fs::create_dir_all(&sources)?;
    if let Err(error) = output(workspace.command("git").args(["cat-file", "-e", commit])) {
        println!("{error:#}");
        let advice = format!("run `git fetch --unshallow`, or set {FOLDER}");
        return Err(LeftOut(format!("this checkout lacks the commit {commit}: {advice}")).into());
    }
    run(workspace.command("git").args(["archive", "--output"]).arg(&archive).arg(commit))?;
    // With the times of their commit, cargo would take the files for those it has built last.
    run(workspace.command("tar").arg("-xmf").arg(&archive).current_dir(&sources))?;
    println!("building the release {commit}, since {FOLDER} is not set");
    let mut cargo = workspace.cargo();
    cargo.args(["build", "--locked", "--release", "--bin", "quorate"]).current_dir(&sources);
    // They share their dependencies, and only their behaviour is of interest.
    cargo.env("CARGO_TARGET_DIR", home.join("target")).env("QUORATE_COMMIT", commit);
    run(cargo.env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1").env("CARGO_PROFILE_RELEASE_LTO", "off"))?;
    keep(home.join(commit), |part| {
        Ok(fs::copy(home.join("target/release/quorate"), part).map(drop)?)
    })
}

/// Puts a binary into a folder, whole or not at all.
pub(crate) fn keep(
    folder: PathBuf,
    write: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(&folder)?;
    let (part, binary) = (folder.join("quorate.part"), folder.join("quorate"));
    write(&part)?;
    fs::rename(part, &binary)?;
    Ok(binary)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repository(root: &Path) -> Workspace {
        let workspace = Workspace { target: root.join("target"), ..Workspace::at(root.into()) };
        output(workspace.command("git").arg("init")).unwrap();
        workspace
    }

    #[test]
    fn each_release_is_built_from_its_own_commit_and_only_once() {
        let root = tempfile::tempdir().unwrap();
        let workspace = repository(root.path());
        let git = |line: &str| output(workspace.command("git").args(line.split(' '))).unwrap();
        let write = |path: &str, text: &str| fs::write(root.path().join(path), text).unwrap();
        fs::create_dir(root.path().join("src")).unwrap();
        write("Cargo.toml", "[workspace]\n[package]\nname = 'quorate'\nedition = '2024'\n");
        let commits = ["first", "second"].map(|text| {
            write("src/main.rs", &format!("fn main() {{ print!({text:?}) }}"));
            output(workspace.cargo().arg("generate-lockfile")).unwrap();
            git("add .");
            git("-c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -m a");
            git("rev-parse --short HEAD").trim().to_owned()
        });
        let says = |commit: &String| {
            output(&mut workspace.command(binary(&workspace, None, commit).unwrap())).unwrap()
        };
        assert_eq!(commits.each_ref().map(says), ["first", "second"]);
        assert!(binary(&workspace, None, "0000000").unwrap_err().is::<LeftOut>());
        fs::remove_dir_all(root.path().join(".git")).unwrap();
        assert_eq!(says(&commits[0]), "first");
    }

    #[test]
    fn a_named_folder_must_have_the_release() {
        let root = tempfile::tempdir().unwrap();
        let workspace = repository(root.path());
        let find = || binary(&workspace, Some(root.path()), "abc");
        assert!(!find().unwrap_err().is::<LeftOut>());
        fs::create_dir(root.path().join("abc")).unwrap();
        let packed = zstd::encode_all(&b"program"[..], 0).unwrap();
        fs::write(root.path().join("abc/quorate.zst"), packed).unwrap();
        assert_eq!(fs::read(find().unwrap()).unwrap(), b"program");
    }
}
