//! Makes docs/errors.md from the table of reasons. Reasons are plain strings where they are sent,
//! so the table is compared with the strings in those sources.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use server::manual::ERRORS;

use super::{assert_fresh, entry, repository, section};

const TABLE: &str = "crates/api/src/status/reasons";

/// Where reasons are written down.
const SOURCES: [&str; 5] = [
    "crates/api/src",
    "crates/state/src/machine/outcome.rs",
    "crates/state/src/serving/reject.rs",
    "crates/state/src/keys/reject.rs",
    "crates/quorate-client/src/error.rs",
];

/// Names in those sources that no caller of the API gets as a reason.
const NOT_SENT: [&str; 3] = [
    // The API sends it as INVALID_ARGUMENT.
    "INVALID",
    // Why one move of a decision is not taken: labels of a metric.
    "ASSIGNMENT_CHANGED NODE_CHANGED GONE CAPACITY COOLING_DOWN DROPPING ATOMIC SPREAD_BROKEN",
    // Met only through the other doors, which answer in the words of etcd and Milvus.
    "KEY_EMPTY KEY_NOT_FOUND TOO_MANY_OPERATIONS DUPLICATE_KEY TRANSACTION_PARTS COMPACTED \
     FUTURE_REVISION LEASE_NOT_FOUND LEASE_EXISTS LEASE_TTL WRITE_TOO_LARGE PLACE_TAKEN KEY_HELD",
];

const INTRODUCTION: &str = "\
# Errors

This page explains each reason that an error of Quorate's own API can have, and what to do about it.
Search it for the word in capitals in your error, such as [`LEVEL_TOO_LOW`](#level_too_low). etcd
clients get [etcd's errors](etcd.md) instead, and the findings of `quorate health` have
[a page of their own](health-reasons.md).

If you write a client: every error of the gRPC services is a `google.rpc.Status` with an
`ErrorInfo` of domain `quorate`. Program against its `reason`, which is stable; the message is for
people and may change. `BadRequest` names a wrong field. `RetryInfo` says that the same call may be
repeated, and after how long.

A message above a size limit, or bytes that are not a message, are refused by gRPC itself, without
`ErrorInfo`. Pages of lists stay below gRPC's default of 4 MiB. Raise your client's limit for
answers without pages, such as `GetDistribution` and `GetShardView`.
";

#[test]
fn every_reason_in_the_sources_is_explained_and_no_other() {
    let mut written = BTreeSet::new();
    SOURCES.iter().for_each(|source| collect(&repository().join(source), &mut written));
    for name in NOT_SENT.iter().flat_map(|names| names.split(' ')) {
        assert!(written.remove(name), "{name} is gone: take it out of NOT_SENT");
    }
    for reason in ERRORS.iter().flat_map(|section| section.entries) {
        assert!(written.remove(reason.name), "{} is not sent, or explained twice", reason.name);
    }
    assert!(written.is_empty(), "explain these in {TABLE}: {written:?}");
}

#[test]
fn the_page_of_errors_is_fresh() {
    let mut page = String::from(INTRODUCTION);
    for part in ERRORS {
        page += &section(part, |reason| {
            let mut facts = format!("gRPC code: {}.", in_capitals(&format!("{:?}", reason.code)));
            facts.extend(reason.milvus_code.map(|number| format!(" Milvus' code: {number}.")));
            if !reason.metadata.is_empty() {
                facts += &format!(" Metadata: `{}`.", reason.metadata.join("`, `"));
            }
            entry(reason.name, &facts, reason.explanation, "What to do")
        });
    }
    assert_fresh("errors.md", TABLE, &page);
}

/// Adds the strings in capitals of a file or folder, outside its tests and the table itself.
fn collect(path: &Path, names: &mut BTreeSet<String>) {
    if path.ends_with(TABLE) || path.file_stem().is_some_and(|name| name == "tests") {
        return;
    }
    if path.is_dir() {
        return path.read_dir().unwrap().for_each(|it| collect(&it.unwrap().path(), names));
    }
    let text = fs::read_to_string(path).unwrap();
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let code = code.replace("env!(\"", "");
    let is_name = |it: &&str| {
        it.len() > 2 && it.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_')
    };
    names.extend(code.split('"').filter(is_name).map(String::from));
}

/// `NotFound` as gRPC writes it: NOT_FOUND.
fn in_capitals(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        text.extend((letter.is_uppercase() && !text.is_empty()).then_some('_'));
        text.push(letter.to_ascii_uppercase());
    }
    text
}
