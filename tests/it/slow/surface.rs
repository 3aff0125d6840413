//! Goal: a program written against the last release goes on working. Method: what it can name
//! was listed by the example `surface`; every line of that list must still be there.

use std::path::Path;

use prost::Message;
use prost_types::FileDescriptorSet;
use tests::processes::quorate;
use tests::surface::{Lines, of_binary, of_protocol, of_sources};

const RELEASED: &str = include_str!("../../data/released/surface.list");

const CLIENT: &str = "../crates/quorate-client/src";

/// What help calls the value of a flag, and that it may be left out, breaks no program.
fn without_placeholder(line: &str) -> String {
    match line.split_once(['<', '[']) {
        Some((flag, _)) if line.starts_with("flag ") => format!("{flag}VALUE"),
        _ => line.to_owned(),
    }
}

#[test]
fn what_the_last_release_offered_is_still_there() {
    assert!(RELEASED.lines().count() > 1_000, "that is no whole surface");
    let old: Lines = RELEASED.lines().map(without_placeholder).collect();
    let descriptors = FileDescriptorSet::decode(proto::FILE_DESCRIPTOR_SET).unwrap();
    let mut new = of_binary(quorate());
    new.extend(of_protocol(&descriptors));
    new.extend(of_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(CLIENT)));
    let new: Lines = new.iter().map(|line| without_placeholder(line)).collect();
    // No program can name the module that a list of exports comes from.
    let is_named = |line: &&String| !(line.starts_with("item use ") && line.ends_with("::"));
    let gone: Vec<&String> = old.difference(&new).filter(is_named).collect();
    assert!(gone.is_empty(), "{} lines are gone:\n{gone:#?}", gone.len());
}
