//! The table of who may depend on whom. ARCHITECTURE.md explains each line.
//! How the workspace is read stands in mod.rs.
//! Used by walls.

use std::path::Path;

use crate::tidy::tree;

/// Our crates, each with those of ours that it may name; both without `quorate-` before the name.
const OURS: [(&str, &str); 25] = [
    ("state", ""),
    ("remedy", ""),
    ("planner", "state"),
    ("proto", ""),
    ("input", ""),
    ("etcd-file", ""),
    ("milvus-guard", "coordinator state proto input net"),
    ("milvus-files", "backup milvus-guard state input"),
    ("memory", ""),
    ("net", "input memory"),
    ("raft", "proto net memory"),
    ("backup", "raft input net"),
    ("coordinator", "state planner etcd-file proto input net raft memory"),
    ("api", "coordinator milvus-guard state planner proto input net raft memory"),
    ("etcd", "coordinator milvus-guard state etcd-file proto net raft memory"),
    ("milvus", "coordinator milvus-guard state proto net"),
    ("page", "api coordinator proto net"),
    (
        "server",
        "api page backup restore etcd milvus milvus-files milvus-guard coordinator state proto \
         input net raft memory",
    ),
    ("client", "proto net"),
    ("console", "client input net"),
    ("kubernetes", "client console net"),
    ("lab", "client console proto net"),
    (
        "restore",
        "backup coordinator etcd-file milvus-files milvus-guard state proto input net raft",
    ),
    ("migrate", "restore client console etcd-file milvus-files milvus-guard state proto input net"),
    (
        "quorate",
        "client server backup restore console migrate milvus-files milvus-guard kubernetes \
         lab input net memory",
    ),
];

/// Our packages that no crate of the program names, with the same.
const BESIDE: [(&str, Option<&str>); 5] = [
    ("xtask", Some("")),
    ("build-features", Some("")),
    ("tests", None),
    ("fuzz", None),
    ("sim", None),
];

/// The protocols of the doors, by folder of `crates`. All are in the one crate `proto`, where the
/// compiler cannot keep them apart.
const PROTOCOLS: [(&str, &[&str]); 3] = [
    ("api", &["v1"]),
    ("etcd", &["etcdserverpb", "mvccpb", "v3electionpb", "v3lockpb"]),
    ("milvus", &["milvus"]),
];

/// Everything else that the deterministic crates may name.
const ALLOWED: [(&str, &[&str]); 3] = [
    (
        "quorate-state",
        &["bincode", "blake3", "crc32c", "imbl", "serde", "thiserror", "xxhash-rust"],
    ),
    ("quorate-planner", &["crc32fast", "imbl", "thiserror"]),
    ("quorate-proto", &["bytes", "prost", "tonic", "tonic-prost"]),
];

/// Packages that only some crates may name.
const RESERVED: [(&str, &[&str]); 7] = [
    ("object_store", &["quorate-backup"]),
    ("openraft", &["quorate-raft"]),
    ("sled", &["quorate-raft"]),
    ("bincode", &["quorate-state", "quorate-raft"]),
    ("axum", &["quorate-page", "quorate-server"]),
    ("prometheus-client", &["quorate-raft", "quorate-coordinator", "quorate-server"]),
    ("clap", &["quorate", "quorate-console", "quorate-lab", "quorate-migrate", "xtask"]),
];

/// Every package of ours, with the short names of what it may depend on; none: anything.
fn ours() -> impl Iterator<Item = (String, Option<&'static str>)> {
    let program = OURS.into_iter().map(|(name, below)| (package(name), Some(below)));
    program.chain(BESIDE.into_iter().map(|(name, below)| (name.to_owned(), below)))
}

fn package(short: &str) -> String {
    if short == "quorate" { short.to_owned() } else { format!("quorate-{short}") }
}

/// Whether this is the core or a door, which not even the tests of one may mix.
pub(crate) fn is_core_or_door(name: &str) -> bool {
    name == "quorate-coordinator" || PROTOCOLS.iter().any(|(door, _)| package(door) == name)
}

/// Why `package` may not depend on `dependency`, if so.
pub(crate) fn judge(package: &str, dependency: &str) -> Option<String> {
    let Some((_, below)) = ours().find(|(name, _)| name == package) else {
        return Some(format!("{package} is not in the table of xtask/src/walls/table.rs"));
    };
    let breach = || Some(format!("{package} may not depend on {dependency}"));
    let mut below = below?.split_whitespace().map(self::package);
    // Whoever gives advice needs it. What `state` says is stored, and must never change with it.
    if dependency == "quorate-remedy" && package != "quorate-state" {
        return None;
    }
    if ours().any(|(name, _)| name == dependency) {
        return if below.any(|name| name == dependency) { None } else { breach() };
    }
    let listed = |table: &[(&str, &[&str])], key: &str, value: &str| {
        let row = table.iter().find(|(name, _)| *name == key);
        row.is_none_or(|(_, values)| values.contains(&value))
    };
    let permitted = listed(&ALLOWED, package, dependency) && listed(&RESERVED, dependency, package);
    if permitted { None } else { breach() }
}

/// Files of Raft, the core and the doors that name the protocol of a door that they are not.
pub(crate) fn foreign_protocols(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut breaches = Vec::new();
    for file in tree::read(root)?.iter().filter(|file| file.is_rust()) {
        let folder = file.path.strip_prefix("crates/").and_then(|path| path.split('/').next());
        let bound = |folder: &&str| *folder == "raft" || is_core_or_door(&package(folder));
        let Some(folder) = folder.filter(bound) else { continue };
        for (door, modules) in PROTOCOLS.iter().filter(|(door, _)| *door != folder) {
            for module in modules.iter().filter(|module| names(&file.text, module)) {
                breaches.push(format!("{}: proto::{module} is for crates/{door}", file.path));
            }
        }
    }
    Ok(breaches)
}

/// Whether `proto::module` is there, also inside a list after `proto::`.
fn names(text: &str, module: &str) -> bool {
    let first = |path: &str| {
        path.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next()
            == Some(module)
    };
    text.split("proto::").skip(1).any(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split(';').next().unwrap_or_default().split(',').any(first),
        None => first(rest),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_door_names_another_and_the_core_names_none() {
        let doors = ["quorate-api", "quorate-etcd", "quorate-milvus"];
        for package in doors.iter().chain(&["quorate-coordinator"]) {
            assert!(doors.iter().all(|door| judge(package, door).is_some()), "{package}");
        }
    }

    #[test]
    fn a_protocol_is_found_however_it_is_imported() {
        for text in ["use proto::v1;", "use proto::{members,\n    v1 as pb};", "f(proto::v1::A)"] {
            assert!(names(text, "v1"), "{text}");
        }
        assert!(!names("use proto::raft::v1;\nuse proto::{members, raft::v1};", "v1"));
    }

    #[test]
    fn the_arrows_point_one_way() {
        assert_eq!(judge("quorate-planner", "quorate-state"), None);
        assert_eq!(judge("quorate-etcd", "quorate-coordinator"), None);
        assert_eq!(judge("tests", "quorate-state"), None);
        for (package, dependency) in [
            ("quorate-state", "quorate-planner"),
            ("quorate-state", "tokio"),
            ("quorate-planner", "quorate-raft"),
            ("quorate-planner", "rand"),
            ("quorate-raft", "quorate-state"),
            ("quorate-client", "quorate-server"),
            ("quorate-milvus", "quorate-server"),
            ("quorate-milvus", "quorate-raft"),
            ("quorate", "quorate-raft"),
            ("quorate-console", "quorate-server"),
            ("quorate-lab", "quorate"),
            ("quorate-server", "openraft"),
            ("quorate-server", "sled"),
            ("xtask", "quorate-state"),
            ("newcomer", "serde"),
        ] {
            assert!(judge(package, dependency).is_some(), "{package} -> {dependency}");
        }
    }
}
