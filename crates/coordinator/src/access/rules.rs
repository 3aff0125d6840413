//! The least role for every call. A call that its door does not list is not served, so that a new
//! one cannot be left open by mistake.

use std::collections::HashMap;

use state::access::UserRole::{self, Administer, Keys, Metrics, Operate, Read, Route, Worker};

/// Who may make a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    Role(UserRole),
    /// The role `metrics`, unless `auth.public_paths` lists this.
    Listed(&'static str),
    /// An address in `milvus.allow`.
    Network,
}

/// Whether etcd roles open a call to a user whose role in the group is too low for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Granted {
    Never,
    ToRoot,
    /// The call itself checks the keys that it touches, if any.
    ByRange,
}

#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// For messages and the audit; never a caller's own text.
    pub call: &'static str,
    pub needs: Needs,
    pub granted: Granted,
    /// It replaces all users, so its answer goes to whoever was allowed to ask.
    pub replaces_users: bool,
    /// It stays open, so its caller is checked again with every message.
    pub is_stream: bool,
    /// It changes the group or hands out all its data, and leaves no event that would say who.
    pub is_audited: bool,
    /// A lease or session depends on it, so it never waits for bytes that other calls used.
    pub is_renewal: bool,
    /// It says how the member is, so it is served while memory is short.
    pub is_health: bool,
    /// A caller over its rate waits, and is not refused.
    pub waits: bool,
    /// Where a token is looked for, in this order.
    pub token_headers: [&'static str; 2],
}

impl Rule {
    pub const fn new(call: &'static str, needs: Needs) -> Self {
        Self {
            call,
            needs,
            granted: Granted::Never,
            replaces_users: false,
            is_stream: false,
            is_audited: false,
            is_renewal: false,
            is_health: false,
            waits: false,
            token_headers: ["authorization", "token"],
        }
    }
}

pub const KEYS: Needs = Needs::Role(Keys);
pub const METRICS: Needs = Needs::Role(Metrics);
pub const ROUTE: Needs = Needs::Role(Route);
pub const READ: Needs = Needs::Role(Read);
pub const WORKER: Needs = Needs::Role(Worker);
pub const OPERATE: Needs = Needs::Role(Operate);
pub const ADMINISTER: Needs = Needs::Role(Administer);

/// Services by their full name, each with lists of calls that need the same. Lists are separated
/// by white space.
pub type Table = &'static [(&'static str, &'static [(Needs, &'static str)])];

/// The rules of one port.
#[derive(Debug)]
pub enum Rules {
    /// By the path of the call.
    ByPath(HashMap<String, Rule>),
    /// The same for every call.
    Always(Rule),
}

impl Rules {
    /// `streams` and `audited` list the calls for which these fields of [`Rule`] are set, and
    /// `adjust` sets the others.
    #[must_use]
    pub fn by_path(table: Table, streams: &str, audited: &str, adjust: fn(Rule) -> Rule) -> Self {
        let mut rules = HashMap::new();
        for &(service, rows) in table {
            for &(needs, calls) in rows {
                for call in calls.split_whitespace() {
                    let [is_stream, is_audited] = [streams, audited]
                        .map(|list| list.split_whitespace().any(|one| one == call));
                    let rule = adjust(Rule { is_stream, is_audited, ..Rule::new(call, needs) });
                    rules.insert(format!("/{service}/{call}"), rule);
                }
            }
        }
        Self::ByPath(rules)
    }

    #[must_use]
    pub fn of(&self, path: &str) -> Option<Rule> {
        match self {
            Self::ByPath(rules) => rules.get(path).copied(),
            Self::Always(rule) => Some(*rule),
        }
    }
}
