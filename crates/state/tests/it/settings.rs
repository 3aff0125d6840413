//! The table as a whole: names, defaults, and what a misspelt name leads to.

use std::collections::{BTreeMap, BTreeSet};

use crate::build::newest;
use state::ids::Text;
use state::internals::unknown;
use state::settings::{BY_NAME, Policy, Setting, page};

#[test]
fn every_setting_takes_its_own_default_and_nothing_absurd() {
    let settings = newest(0).settings();
    let names: BTreeSet<&str> = settings.iter().map(|info| info.name).collect();
    assert_eq!((names.len(), settings.len()), (86, 86), "each name stands for one setting");
    for info in settings {
        let with = |value: &str| {
            Policy::default().with(&BTreeMap::from([(Text::cut(info.name), Text::cut(value))]))
        };
        assert_eq!(with(&info.default), Ok(Policy::default()), "{}", info.name);
        assert!(with(",").is_err(), "{}", info.name);
        assert!(!info.about.is_empty() && !info.allowed.is_empty());
    }
}

#[test]
fn names_say_the_unit_of_a_time() {
    for setting in BY_NAME {
        let is_time = std::format!("{setting:?}").ends_with("Ms");
        assert_eq!(setting.name().ends_with("_ms"), is_time, "{setting:?}");
    }
}

#[test]
fn a_misspelt_name_gets_the_most_similar_one() {
    for (given, meant) in [
        ("ttl", None),
        ("tttl_ms", Some("ttl_ms")),
        ("ttl_sm", Some("ttl_ms")),
        ("balance_moves", Some("balance_moves_max")),
        ("segment_timeout", Some("segment_timeout_ms")),
        ("colour", None),
        ("", None),
    ] {
        let said = unknown(given);
        match meant {
            Some(meant) => assert_eq!(said, std::format!("no such setting; did you mean {meant}?")),
            None => assert!(said.contains("quorate settings list"), "{given}: {said}"),
        }
    }
}

#[test]
fn the_page_has_every_setting_and_fits_its_place() {
    let page = page();
    for info in newest(0).settings() {
        assert_eq!(page.matches(&std::format!("| `{}` |", info.name)).count(), 1, "{}", info.name);
    }
    assert!(page.len() <= 12 * 1024, "{} bytes", page.len());
}

#[test]
fn names_of_policies_begin_with_the_default() {
    for setting in state::settings::CHANNEL_POLICIES {
        assert_eq!(setting.names().first().copied(), Some(newest(0).setting(setting)));
    }
    assert!(Setting::Balancer.names().is_empty());
}
