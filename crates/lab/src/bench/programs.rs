//! The programs that a benchmark is given to run.

use std::path::{Path, PathBuf};

use console::Failure;
use tokio::process::Command;

/// The newest 3.5 with its version, since Milvus ships with that line; without any, the newest.
pub(super) async fn choose_etcd(programs: &[PathBuf]) -> Result<(&Path, String), Failure> {
    let remedy = "install etcd (Debian: etcd-server), or give its path to --against-etcd";
    let mut found = Vec::new();
    for program in programs {
        found.push((program.as_path(), version(program, "etcd", " Version: ", remedy).await?));
    }
    found.into_iter().max_by_key(|(_, version)| rank(version)).ok_or_else(|| Failure::usage(remedy))
}

pub(super) async fn check_quorate(program: &Path) -> Result<(), Failure> {
    version(program, "quorate", " ", "give --program the path of a quorate binary").await.map(drop)
}

fn rank(version: &str) -> (bool, Vec<u32>) {
    let numbers: Vec<u32> = version.split('.').map_while(|part| part.parse().ok()).collect();
    (numbers.starts_with(&[3, 5]), numbers)
}

async fn version(program: &Path, name: &str, gap: &str, remedy: &str) -> Result<String, Failure> {
    let refuse = |why| Failure::usage(format!("cannot run {}: {why}; {remedy}", program.display()));
    let said = Command::new(program).arg("--version").kill_on_drop(true).output().await;
    let said = said.map_err(|error| refuse(error.to_string()))?.stdout;
    let said = String::from_utf8_lossy(&said);
    let version = said.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(gap));
    version.map(str::to_owned).ok_or_else(|| refuse(format!("it is not {name}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_of_3_5_is_preferred() {
        let rising = ["3.4.23", "3.6.1", "3.5.0-rc.1", "3.5.9", "3.5.30"].map(rank);
        assert!(rising.is_sorted_by(|one, next| one < next), "{rising:?}");
    }
}
