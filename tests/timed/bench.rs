//! Goal: the benchmark of acknowledgements, which makes 10,000 channels whatever its duration,
//! leaves a group that can be measured further.

use std::process::Command;

use tests::processes::{json, quorate};

#[test]
fn the_workers_of_one_measurement_do_not_disturb_the_next() {
    let folder = tempfile::tempdir().unwrap();
    let line = "bench -o json --spawn --kind acks,reads --clients 16 --duration 100ms --warm-up 0s";
    let mut bench = Command::new(quorate());
    let report = json(&bench.current_dir(folder.path()).args(line.split(' ')).output().unwrap());
    assert_eq!(report["loads"].as_array().unwrap().len(), 2, "{report}");
    assert_eq!(folder.path().read_dir().unwrap().count(), 0, "nothing stays behind");
}
