//! What the value of a setting may be: the check, and the same in words for people.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::GroupName;
use crate::limits;

/// What the value of a setting may be.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    /// A whole number within these bounds.
    Number { min: u64, max: u64 },
    /// True or false.
    Flag,
    /// A decimal number, stored in millionths.
    Factor,
    /// One of these names.
    OneOf(&'static [&'static str]),
    /// The name of a balancer: ours, or the one it has elsewhere.
    Balancer,
    /// Names of resource groups, or nothing.
    Groups,
    /// The version of a worker, or nothing.
    Version,
    /// The name of a label of workers, or nothing.
    Label,
}

/// A factor in millionths: 100,000 is 0.1.
pub type Factor = u32;

const MILLION: u32 = 1_000_000;
const FACTOR_MAX: u32 = 1_000;

/// Every balancer, with the name it is known by elsewhere.
const BALANCERS: [(&str, &str); 7] = [
    ("weighted", ""),
    ("score", "ScoreBasedBalancer"),
    ("row_count", "RowCountBasedBalancer"),
    ("round_robin", "RoundRobinBalancer"),
    ("multi_target", "MultipleTargetBalancer"),
    ("channel_level_score", "ChannelLevelScoreBalancer"),
    ("memory_rate", ""),
];

impl Kind {
    /// The permitted values in words.
    pub(super) fn allowed(self) -> String {
        match self {
            Self::Number { min, max } => format!("a whole number from {min} to {max}"),
            Self::Flag => "true or false".to_owned(),
            Self::Factor => format!("a number from 0 to {FACTOR_MAX} with at most 6 decimals"),
            Self::OneOf(names) => format!("one of {}", names.join(", ")),
            Self::Balancer => format!("one of {}", BALANCERS.map(|(name, _)| name).join(", ")),
            Self::Groups => "names of resource groups, by comma; at most 256 bytes".to_owned(),
            Self::Version => "three numbers as in 2.3.0, or nothing".to_owned(),
            Self::Label => "the name of a label without its value, or nothing".to_owned(),
        }
    }

    /// The permitted word that differs from this one at most in letter case.
    pub(super) fn choice(self, value: &str) -> Option<&'static str> {
        let same = |word: &&str| word.eq_ignore_ascii_case(value);
        match self {
            Self::Flag => ["true", "false"].into_iter().find(same),
            Self::OneOf(names) => names.iter().copied().find(same),
            Self::Balancer => BALANCERS.into_iter().flat_map(<[&str; 2]>::from).find(same),
            _ => None,
        }
    }

    /// Whether this value is permitted.
    pub(super) fn permits(self, value: &str) -> bool {
        match self {
            Self::Number { min, max } => {
                value.parse::<u64>().is_ok_and(|value| (min..=max).contains(&value))
            }
            Self::Flag => value == "true" || value == "false",
            Self::Factor => factor(value).is_some(),
            Self::OneOf(names) => names.contains(&value),
            Self::Balancer => balancer(value).is_some(),
            Self::Groups => value.is_empty() || groups(value).is_some(),
            Self::Version => value.is_empty() || version(value).is_some(),
            Self::Label => !value.contains(['=', ',']) && value == value.trim(),
        }
    }
}

/// Our name of a balancer, whichever is given.
pub(super) fn balancer(value: &str) -> Option<&'static str> {
    let known = |(name, elsewhere): &&(&str, &str)| {
        value == *name || (!value.is_empty() && value == *elsewhere)
    };
    BALANCERS.iter().find(known).map(|(name, _)| *name)
}

/// A decimal number in millionths.
pub(super) fn factor(value: &str) -> Option<Factor> {
    let (whole, decimals) = value.split_once('.').unwrap_or((value, "0"));
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(whole) || !digits(decimals) || decimals.len() > 6 {
        return None;
    }
    let whole: u32 = whole.parse().ok().filter(|whole| *whole <= FACTOR_MAX)?;
    let decimals: u32 = format!("{decimals:0<6}").parse().ok()?;
    let factor = whole.checked_mul(MILLION)?.checked_add(decimals)?;
    (factor <= FACTOR_MAX.saturating_mul(MILLION)).then_some(factor)
}

/// Names of resource groups, separated by commas; none: one of them cannot be a name.
pub(super) fn groups(value: &str) -> Option<Vec<GroupName>> {
    // Members of every version have to read a setting alike.
    let short = |name: &GroupName| name.as_str().len() <= limits::SHORT_GROUP_NAME_BYTES_MAX;
    let names = value.split(',').map(|name| GroupName::new(name.trim()).ok().filter(short));
    names.collect::<Option<Vec<_>>>().filter(|names| names.len() <= limits::REPLICAS_MAX)
}

/// The three numbers at the beginning of a version, a leading `v` left out; none: there are fewer.
#[must_use]
pub fn version(text: &str) -> Option<(u64, u64, u64)> {
    let text = text.strip_prefix('v').unwrap_or(text);
    let mut parts = text.splitn(3, '.');
    let (major, minor, patch) = (parts.next()?, parts.next()?, parts.next()?);
    let end = patch.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(patch.len());
    Some((major.parse().ok()?, minor.parse().ok()?, patch.get(..end)?.parse().ok()?))
}
