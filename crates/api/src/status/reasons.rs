//! Every reason that an error of the API can have, with what it means and what to do: the texts of
//! docs/errors.md. The test that makes that page compares them with the reasons in the sources.

use coordinator::manual::{Explanation, Section};
use tonic::Code;

/// One reason of an error.
#[derive(Debug, Clone, Copy)]
pub struct ErrorReason {
    pub name: &'static str,
    pub code: Code,
    /// The keys that its `ErrorInfo` may have.
    pub metadata: &'static [&'static str],
    /// The number that Milvus clients know it by.
    pub milvus_code: Option<u32>,
    pub explanation: Explanation,
}

/// A section, and for each of its reasons: gRPC code, metadata, Milvus' number, meaning, remedy.
macro_rules! errors {
    (@number) => { None };
    (@number $number:literal) => { Some($number) };
    (
        $section:ident $title:literal $introduction:literal;
        $($name:literal $code:ident $([$($key:literal)+])? $(= $number:literal)?:
            $meaning:literal, $advice:literal;)+
    ) => {
        pub(super) const $section: super::Section<super::ErrorReason> = super::Section {
            title: $title,
            introduction: $introduction,
            entries: &[$(super::ErrorReason {
                name: $name,
                code: super::Code::$code,
                metadata: &[$($($key),+)?],
                milvus_code: errors!(@number $($number)?),
                explanation: super::Explanation { meaning: $meaning, advice: $advice },
            }),+],
        };
    };
}

mod collections;
mod group;
mod keys;
mod members;
mod workers;

/// In the order of the page.
pub const SECTIONS: &[Section<ErrorReason>] = &[
    group::LEADER_AND_AVAILABILITY,
    group::REQUESTS_AND_LEVELS,
    group::USERS_AND_CERTIFICATES,
    members::MEMBERS,
    keys::KEYS_IMPORTS_AND_UNDO,
    workers::WORKERS_AND_DATA_CHANNELS,
    workers::MOVES_AND_PAUSES,
    collections::COLLECTIONS,
];
