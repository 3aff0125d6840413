//! Prints what programs can name in a version of the product, for the test of the surface: run by
//! `cargo run -p tests --example surface -- BINARY DESCRIPTORS CLIENT`. The last two are that
//! version's `crates/proto/src/gen/quorate.v1.bin` and the folder of its client's sources.

use std::path::Path;

use prost::Message;
use prost_types::FileDescriptorSet;
use tests::surface::{of_binary, of_protocol, of_sources};

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, binary, descriptors, client] = &arguments[..] else {
        panic!("give BINARY, DESCRIPTORS and CLIENT")
    };
    let mut lines = of_binary(Path::new(binary));
    let descriptors = std::fs::read(descriptors).unwrap();
    lines.extend(of_protocol(&FileDescriptorSet::decode(&descriptors[..]).unwrap()));
    lines.extend(of_sources(Path::new(client)));
    lines.iter().for_each(|line| println!("{line}"));
}
