//! Compares the files of a Milvus with its keys; docs/design/milvus-files.md says why that is right
//! while Milvus runs. It only lists and reads. `cli` and `restore` call [`verify`], and `server`
//! calls [`look`].

mod age;
mod catalogue;
mod comparison;
mod evidence;
mod listing;
mod place;
mod report;
mod source;
#[cfg(test)]
mod tests;
mod values;

pub use comparison::{Step, known_to, verify};
pub use evidence::{files_without_keys, look};
pub use listing::log_folders;
pub use report::{Damage, Newer, Problem, Report, Segment, Tally, Unknown, Verdict};
pub use source::{Page, Source, find_root};
