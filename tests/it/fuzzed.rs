//! The fuzz targets without a fuzzer: their seeds, and every input that once was a finding.

use std::fs;

use fuzz::TARGETS;

/// When a format changes and its target does not, the fuzzer gets no further than a checksum.
#[test]
fn every_seed_is_accepted() {
    let scratch = tempfile::tempdir().unwrap();
    for target in &TARGETS {
        for (number, seed) in (target.seeds)().iter().enumerate() {
            assert!(target.run(seed, scratch.path()), "seed {number} of {}", target.name);
        }
    }
}

#[test]
fn what_was_found_stays_mended() {
    let scratch = tempfile::tempdir().unwrap();
    assert!(TARGETS.iter().any(|target| !target.found().is_empty()));
    for target in &TARGETS {
        for path in target.found() {
            println!("{}", path.display());
            target.run(&fs::read(path).unwrap(), scratch.path());
        }
    }
}
