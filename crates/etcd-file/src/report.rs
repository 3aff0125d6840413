//! What was wrong with etcd's files, and what that has cost.

use std::collections::BTreeSet;
use std::fmt;

/// Of any one kind, so many are named; the rest are counted.
pub(crate) const NAMED_MAX: usize = 5;
const NAME_BYTES_MAX: usize = 200;

/// Its sentences have no full stop.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Damage that is no loss by itself.
    pub repairs: Vec<String>,
    pub losses: Vec<Loss>,
    /// Revisions that were only in the log.
    pub revisions_replayed: i64,
}

/// Something that is or may be missing.
#[derive(Clone, Debug, PartialEq)]
pub struct Loss {
    pub scope: Scope,
    pub text: String,
    /// For keys: the first and the last of etcd's revisions that are in doubt. Without a last
    /// one, all later ones are.
    pub revisions: Option<(i64, Option<i64>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Keys,
    Leases,
    /// Users, roles, and whether a login is required.
    Accounts,
}

/// Keys to be named in a sentence.
#[derive(Default)]
pub(crate) struct Names(BTreeSet<Box<[u8]>>);

impl Report {
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.losses.is_empty()
    }

    /// The third verdict, "unreadable", is an [`Error`](crate::Error).
    #[must_use]
    pub fn verdict(&self) -> &'static str {
        if self.is_whole() { "whole" } else { "salvageable" }
    }

    pub(crate) fn lose(&mut self, loss: Loss) {
        if !self.losses.contains(&loss) {
            self.losses.push(loss);
        }
    }

    pub(crate) fn has(&self, scope: Scope) -> bool {
        self.losses.iter().any(|loss| loss.scope == scope)
    }

    /// Requests of unknown content are lost, so anything may be outdated.
    pub(crate) fn lose_requests(&mut self, cause: &str, first_revision: i64) {
        self.lose(Loss::keys(cause, first_revision, None));
        self.lose(Loss::leases("leases may have been granted or revoked in what is missing"));
        self.lose(Loss::accounts("users, roles or the login may have changed in what is missing"));
    }
}

impl Loss {
    pub(crate) fn keys(cause: &str, first: i64, last: Option<i64>) -> Self {
        let which = match last {
            Some(last) if last == first => format!("keys changed at revision {first}"),
            Some(last) => format!("keys changed at revisions {first} to {last}"),
            None if first <= 1 => "any key".to_owned(),
            None => format!("keys changed at revision {first} or later"),
        };
        let text = format!("{which} may be missing, outdated or wrongly present: {cause}");
        Self { scope: Scope::Keys, text, revisions: Some((first, last)) }
    }

    pub(crate) fn leases(text: impl Into<String>) -> Self {
        Self { scope: Scope::Leases, text: text.into(), revisions: None }
    }

    pub(crate) fn accounts(text: impl Into<String>) -> Self {
        Self { scope: Scope::Accounts, text: text.into(), revisions: None }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

impl Scope {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Keys => "keys",
            Self::Leases => "leases",
            Self::Accounts => "accounts",
        }
    }
}

impl Names {
    pub(crate) fn add(&mut self, name: &[u8]) {
        self.0.insert(name.into());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Names {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, name) in self.0.iter().take(NAMED_MAX).enumerate() {
            let (name, cut) = name.get(..NAME_BYTES_MAX).map_or((&**name, ""), |it| (it, "..."));
            write!(out, "{}`{}{cut}`", if place == 0 { "" } else { ", " }, name.escape_ascii())?;
        }
        match self.0.len().saturating_sub(NAMED_MAX) {
            0 => Ok(()),
            more => write!(out, " and {more} more"),
        }
    }
}
