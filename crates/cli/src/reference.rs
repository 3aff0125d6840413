//! The pages of the manual that are made from the code. Each test fails while its page is stale,
//! and rewrites it if UPDATE_EXPECT is set.

mod commands;
mod configuration;
mod errors;
mod health_reasons;
mod metrics;

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs};

use server::manual::{Explanation, Section};

const UPDATE: &str = "UPDATE_EXPECT=1 cargo test --bin quorate reference::";

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Holds the page of that name in docs/ to this text, which is made from the code in `source`.
fn assert_fresh(name: &str, source: &str, text: &str) {
    let page = format!("{text}\nThis page is generated from `{source}` by\n`{UPDATE}`.\n");
    let path = repository().join("docs").join(name);
    if env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(fs::read_to_string(path).is_ok_and(|it| it == page), "docs/{name} is stale: {UPDATE}");
}

/// The heading of a section, and what `text` makes of each of its entries.
fn section<T>(section: &Section<T>, text: impl Fn(&T) -> String) -> String {
    let entries = String::from_iter(section.entries.iter().map(text));
    format!("\n## {}\n\n{}\n{entries}", section.title, section.introduction)
}

/// One entry of a page, under a heading that can be linked to. `lead` introduces the advice.
fn entry(name: &str, facts: &str, explanation: Explanation, lead: &str) -> String {
    let Explanation { meaning, advice } = explanation;
    for (what, text) in [("meaning", meaning), ("advice", advice)] {
        assert!(text.ends_with('.') && text.contains(' '), "the {what} of {name} is no sentence");
        assert_names_exist(text);
    }
    format!("\n### `{name}`\n\n{facts}\n\n{meaning}\n\n**{lead}:** {advice}\n")
}

/// Advice is followed literally, so its commands, their flags and its metrics must exist.
fn assert_names_exist(text: &str) {
    for span in text.split('`').skip(1).step_by(2) {
        if let Some(words) = span.strip_prefix("quorate ") {
            assert_eq!(unknown_word(words), None, "in `{span}`");
        } else if span.starts_with("quorate_") {
            let mut all = server::manual::METRICS.iter().flat_map(|section| section.entries);
            assert!(all.any(|metric| metric.name == span), "there is no metric {span}");
        }
    }
}

/// The parser itself would stumble over placeholders such as N=PEER,CLIENT.
fn unknown_word(line: &str) -> Option<&str> {
    static ROOT: LazyLock<clap::Command> = LazyLock::new(|| {
        let mut root = crate::args::grammar();
        root.build();
        root
    });
    let (mut command, mut words) = (&*ROOT, line.split(' ').peekable());
    while let Some(word) = words.next_if(|_| command.is_subcommand_required_set()) {
        match command.find_subcommand(word).filter(|inner| !inner.is_hide_set()) {
            Some(inner) => command = inner,
            None => return Some(word),
        }
    }
    let has = |flag| command.get_arguments().any(|it| it.get_long() == Some(flag));
    words.find(|word| word.strip_prefix("--").is_some_and(|flag| !has(flag)))
}

#[test]
fn advice_may_name_only_commands_and_flags_that_exist() {
    assert_eq!(unknown_word("member add N=PEER,CLIENT --learner --timeout 1m"), None);
    assert_eq!(unknown_word("member repair N"), Some("repair"));
    assert_eq!(unknown_word("health --disks"), Some("--disks"));
}

#[test]
#[should_panic(expected = "the advice of x is no sentence")]
fn an_entry_without_advice_is_refused() {
    entry("x", "", Explanation { meaning: "It is so.", advice: "" }, "What to do");
}
