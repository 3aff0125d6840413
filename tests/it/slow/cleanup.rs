//! Goal: `dev` and the benchmarks delete what they have created in their directory, and nothing
//! else. Method: real processes, beside which files are saved and other groups are started.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tests::processes::{json, quorate, wait_for};

use crate::slow::bench::{against_script, bench_in, write_script};
use crate::waiting::Talker;

#[test]
fn a_directory_in_use_is_refused() {
    let [growth, others @ ..] = [
        "bench --spawn --growth",
        "bench --spawn",
        "bench --spawn --against-plain",
        "bench --spawn --against-etcd ./etcd",
        "bench query",
    ];
    let folder = tempfile::tempdir().unwrap();
    // It notes that it was started, and never becomes ready.
    let stalls = "[ $1 = --version ] && exec echo 'quorate 0'\ntouch started; exec sleep 90";
    write_script(&folder.path().join("member"), stalls);
    against_script(folder.path(), "exit");
    let command = |line: &str| {
        let mut command = Command::new(quorate());
        command.current_dir(folder.path()).args(line.split(' '));
        command
    };
    for first in [growth, others[0]] {
        let mut running = Talker::start(command(&format!("{first} --program=./member")));
        wait_for("a member", || folder.path().join("started").exists());
        for second in others.into_iter().chain([growth]) {
            let refused = command(second).output().unwrap();
            let is_named = String::from_utf8_lossy(&refused.stderr).contains("is used by another");
            assert!(refused.status.code() == Some(4) && is_named, "{first}, {second}: {refused:?}");
        }
        kill_process(Pid::from_child(&running.process), Signal::TERM).unwrap();
        assert!(running.process.wait().unwrap().success());
        assert!(!folder.path().join("quorate-bench").exists(), "after {first}");
        fs::remove_file(folder.path().join("started")).unwrap();
    }
}

#[test]
fn growth_leaves_other_files_in_its_directory_alone() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("quorate-bench");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("notes"), "").unwrap();
    let grow = || json(&bench_in(folder.path(), "--spawn --growth 5 --growth-nodes 2"));
    let files = || directory.read_dir().unwrap().count();
    grow();
    assert_eq!(files(), 1, "a marker would let the next benchmark delete the notes");
    // Now they belong to a group that was kept.
    let marker = directory.join("quorate-group.json");
    fs::write(&marker, r#"{"ports":[1]}"#).unwrap();
    grow();
    assert_eq!((files(), &*fs::read_to_string(marker).unwrap()), (2, r#"{"ports":[1]}"#));
}

#[test]
fn files_that_appear_during_growth_are_not_deleted_by_the_next_benchmark() {
    let real = format!("exec '{}' \"$@\"", quorate().display());
    for (member, is_left_clean) in [(&*real, true), ("exit 1", false)] {
        for saves in ["touch quorate-bench/notes", "mkdir -p quorate-bench/7/notes"] {
            let folder = tempfile::tempdir().unwrap();
            let script = format!("[ $1 = --version ] && {real}\n{saves}\n{member}");
            write_script(&folder.path().join("member"), &script);
            let growth = "--spawn --growth 5 --growth-nodes 2 --program ./member";
            assert_eq!(bench_in(folder.path(), growth).status.success(), is_left_clean);
            let next = bench_in(folder.path(), "--spawn --no-load");
            let saved = folder.path().join(saves.rsplit(' ').next().unwrap());
            assert!(next.status.code() == Some(4) && saved.exists(), "{script}: {next:?}");
            let left = folder.path().join("quorate-bench").read_dir().unwrap().count();
            assert_eq!(left == 1, is_left_clean, "{script}");
        }
    }
}

#[test]
fn files_that_are_saved_beside_a_group_outlive_it_and_the_next() {
    for line in ["dev --port 0", "dev --port 0 --tls", "bench --spawn", "bench query"] {
        let mut saved = vec!["notes", "member-1.log.txt", "copy/quorate-group.json", "run-1.log"];
        // Other groups use these names.
        saved.extend(["member-4/LOCK", "worker-99.log", "etcd-1.log", "milvus.yaml"]);
        saved.extend((!line.ends_with("--tls")).then_some("tls/ca.key"));
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("quorate-bench");
        let mut command = Command::new(quorate());
        command.args(line.split(' ')).arg("--data-dir").arg(&directory);
        let Talker { process: running, .. } = &mut Talker::start(command);
        wait_for("a member", || directory.join("member-3").exists());
        for path in saved.iter().map(|name| directory.join(name)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        kill_process(Pid::from_child(running), Signal::TERM).unwrap();
        assert!(running.wait().unwrap().success(), "{line}");
        let next = bench_in(folder.path(), "--spawn --no-load");
        assert!(saved.iter().all(|name| directory.join(name).exists()), "{line}");
        assert_eq!(directory.read_dir().unwrap().count(), saved.len(), "{line}");
        let is_named = String::from_utf8_lossy(&next.stderr).contains("such as `copy`");
        assert!(next.status.code() == Some(4) && is_named, "{line}: {next:?}");
    }
}

/// Starts `dev` in `folder`, and waits until its last worker has been started.
fn dev(folder: &Path, directory: &str, flags: &[&str]) -> Talker {
    let mut command = Command::new(quorate());
    command.current_dir(folder).args(["dev", "--port=0", "--data-dir", directory]).args(flags);
    let running = Talker::start(command);
    wait_for("a worker", || folder.join(directory).join("worker-4.log").exists());
    running
}

fn terminate(running: &mut Talker) {
    kill_process(Pid::from_child(&running.process), Signal::TERM).unwrap();
    assert!(running.process.wait().unwrap().success());
}

#[test]
fn a_running_or_kept_group_outlives_the_group_around_it() {
    for (name, flags) in [("quorate", &[][..]), ("7", &["--keep"][..])] {
        let folder = tempfile::tempdir().unwrap();
        let path = format!("quorate-bench/{name}");
        let data = folder.path().join(&path).join("member-1");
        let mut outer = dev(folder.path(), "quorate-bench", &[]);
        let mut inner = dev(folder.path(), &path, flags);
        if !flags.is_empty() {
            terminate(&mut inner);
        }
        let marker = folder.path().join("quorate-bench/quorate-group.json");
        let marked = fs::read(&marker).unwrap();
        terminate(&mut outer);
        assert!(data.exists(), "{name}");
        // As if the outer group had been killed.
        fs::write(marker, marked).unwrap();
        let next = bench_in(folder.path(), "--spawn --no-load");
        assert!(next.status.code() == Some(4) && data.exists(), "{name}: {next:?}");
        if flags.is_empty() {
            terminate(&mut inner);
        }
    }
}

#[test]
fn the_working_directory_and_the_target_of_a_link_are_emptied_but_stay() {
    let folder = tempfile::tempdir().unwrap();
    let real = folder.path().join("real");
    fs::create_dir(&real).unwrap();
    std::os::unix::fs::symlink(&real, folder.path().join("link")).unwrap();
    for (from, directory) in [(&*real, "."), (folder.path(), "link"), (folder.path(), "link/")] {
        terminate(&mut dev(from, directory, &[]));
        assert_eq!(real.read_dir().expect(directory).count(), 0);
    }
}

#[test]
fn a_kept_group_is_deleted_by_a_run_without_keep_whichever_version_marked_it() {
    for has_only_ports in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("quorate-bench");
        let mut kept = dev(folder.path(), "quorate-bench", &["--keep", "--tls"]);
        terminate(&mut kept);
        if has_only_ports {
            fs::write(directory.join("quorate-group.json"), r#"{"ports":[1]}"#).unwrap();
        }
        let next = bench_in(folder.path(), "--spawn --no-load");
        assert!(next.status.success() && !directory.exists(), "{has_only_ports}: {next:?}");
    }
}

#[test]
fn a_name_that_the_user_has_taken_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("quorate-dev");
    for (flag, name, saved) in
        [("--tls", "`tls`", "tls/ca.key"), ("--milvus", "`milvus.yaml`", "milvus.yaml")]
    {
        terminate(&mut dev(folder.path(), "quorate-dev", &["--keep"]));
        let saved = directory.join(saved);
        fs::create_dir_all(saved.parent().unwrap()).unwrap();
        fs::write(&saved, "mine").unwrap();
        let mut command = Command::new(quorate());
        command.current_dir(folder.path()).args(["dev", "--port=0", flag]);
        command.stdout(Stdio::null()).stderr(File::create(folder.path().join("said")).unwrap());
        let mut refused = command.spawn().unwrap();
        let is_intact = || fs::read(&saved).unwrap() == b"mine";
        wait_for("the refusal", || refused.try_wait().unwrap().is_some() || !is_intact());
        refused.kill().unwrap();
        let code = refused.wait().unwrap().code();
        let said = fs::read_to_string(folder.path().join("said")).unwrap();
        assert!(code == Some(4) && said.contains(name) && is_intact(), "{flag}: {said}");
        fs::remove_dir_all(&directory).unwrap();
    }
}

#[test]
fn growth_refuses_the_directory_of_a_kept_group() {
    let folder = tempfile::tempdir().unwrap();
    terminate(&mut dev(folder.path(), "quorate-bench/5", &["--keep"]));
    let refused = bench_in(folder.path(), "--spawn --growth 5 --growth-nodes 2");
    let is_there = folder.path().join("quorate-bench/5/member-1").exists();
    assert!(refused.status.code() == Some(4) && is_there, "{refused:?}");
}
