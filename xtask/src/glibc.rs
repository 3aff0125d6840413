//! Builds the program for an older C library than this machine's, with Zig as C compiler and
//! linker, and reads from a binary which one it needs. Used by `dist` and `package`.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};

use crate::tools;
use crate::workspace::{Workspace, output, run};

/// That of RHEL 8 and Debian 10.
pub(crate) const OLDEST: &str = "2.28";
const LIBRARIES: [&str; 7] =
    ["ld-linux", "libc.so", "libdl.so", "libm.so", "libpthread.so", "librt.so", "libutil.so"];

/// Compiles the program with these flags for rustc, and returns where it is.
pub(crate) fn compile(workspace: &Workspace, flags: &[&str]) -> anyhow::Result<PathBuf> {
    let (host, python) = (workspace.host()?, tools::python(workspace)?);
    let own = env::var("RUSTFLAGS").unwrap_or_default();
    let flags: Vec<&str> = own.split_whitespace().chain(flags.iter().copied()).collect();
    let mut cargo = workspace.like_cargo(python.with_file_name("cargo-zigbuild"));
    cargo.args(["zigbuild", "--locked", "--profile", "dist", "--package", "quorate"]);
    // With a target, the flags are not applied to build scripts and macros.
    cargo.args(["--target", &format!("{host}.{OLDEST}")]);
    cargo.env("CARGO_ZIGBUILD_PYTHON_PATH", python);
    for cache in ["CARGO_ZIGBUILD_CACHE_DIR", "ZIG_GLOBAL_CACHE_DIR"] {
        cargo.env(cache, workspace.target.join("tools/zig-cache"));
    }
    // In this form a flag may contain spaces.
    run(cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")))?;
    Ok(workspace.target.join(host).join("dist/quorate"))
}

/// The libraries and symbol versions that the binary needs and the oldest glibc does not have.
pub(crate) fn lacks(workspace: &Workspace, binary: &Path) -> anyhow::Result<Vec<String>> {
    let mut readelf = workspace.command("readelf");
    readelf.env("LC_ALL", "C").args(["--wide", "--dynamic", "--version-info"]).arg(binary);
    Ok(beyond(OLDEST, &output(&mut readelf)?))
}

fn beyond(glibc: &str, listing: &str) -> Vec<String> {
    let numbers = |text: &str| text.split('.').map(|it| it.parse().ok()).collect();
    let is_there = |name: &&str| {
        // A version without a number, such as GLIBC_ABI_DT_RELR, is a recent one.
        let needed: Option<Vec<u32>> = name.strip_prefix("GLIBC_").and_then(numbers);
        needed.is_some() && needed <= numbers(glibc)
            || LIBRARIES.iter().any(|library| name.starts_with(library))
    };
    let needs = listing.lines().filter_map(|line| {
        let (_, rest) = line.split_once("Shared library: [").or(line.split_once("Name: "))?;
        rest.split([']', ' ']).next()
    });
    BTreeSet::from_iter(needs)
        .into_iter()
        .filter(|name| !is_there(name))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_number_and_other_libraries_are_named() {
        let versions = ["2.2.5", "2.3", "2.28", "2.29", "ABI_DT_RELR"];
        let listing = versions.map(|it| format!("0x10: Name: GLIBC_{it}  Flags: none\n")).concat()
            + "(NEEDED) Shared library: [libc.so.6]\n(NEEDED) Shared library: [libz.so.1]";
        assert_eq!(beyond("2.28", &listing), ["GLIBC_2.29", "GLIBC_ABI_DT_RELR", "libz.so.1"]);
    }

    #[test]
    fn an_ordinary_build_needs_more() {
        let lacking = lacks(&Workspace::find().unwrap(), &env::current_exe().unwrap()).unwrap();
        assert!(lacking.contains(&"libgcc_s.so.1".into()), "{lacking:?}");
        assert!(lacking.contains(&"GCC_3.0".into()), "{lacking:?}");
    }
}
