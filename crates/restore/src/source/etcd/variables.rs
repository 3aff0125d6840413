//! The `ETCD_*` variables that a container keeps when its image is replaced. Limits carry over at a
//! take-over; whatever has no effect is named at every start, never with its value.

use std::collections::BTreeMap;
use std::path::PathBuf;

use etcd_file::options::{LIMITS, counterpart, flag_of, limit};
use remedy::command;
use state::State;
use state::settings::Setting;

const WAL_DIR: &str = "wal-dir";
pub(super) const SETTINGS: [Setting; 3] =
    [Setting::EtcdQuotaBytes, Setting::EtcdRequestMaxBytes, Setting::EtcdTxnMaxOps];

/// etcd's options in the environment. Other values than these may be passwords, and are not kept.
#[derive(Debug, Clone, Default)]
pub struct Variables {
    /// `ETCD_WAL_DIR`.
    pub wal_dir: Option<PathBuf>,
    /// One that has given etcd's clients TLS.
    pub(crate) tls: Option<String>,
    /// Variable and value, by the name of the setting.
    limits: BTreeMap<&'static str, (String, u64)>,
    /// Variables by what to do instead.
    ignored: BTreeMap<&'static str, Vec<String>>,
}

impl Variables {
    /// Picks them out of a whole environment.
    pub fn among(environment: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut found = Self::default();
        for (name, value) in BTreeMap::from_iter(environment) {
            let Some(flag) = flag_of(&name).filter(|_| !value.is_empty()) else { continue };
            let is_tls = match &*flag {
                "cert-file" => true,
                "client-cert-auth" | "auto-tls" => value.starts_with(['1', 't', 'T']),
                "listen-client-urls" => {
                    value.split(',').all(|url| url.trim().starts_with("https://"))
                }
                _ => false,
            };
            found.tls = found.tls.or_else(|| is_tls.then(|| name.clone()));
            match (LIMITS.iter().find(|(known, ..)| *known == flag), limit(&value)) {
                (Some((_, setting, _)), Some(to)) => drop(found.limits.insert(setting, (name, to))),
                (Some(_), None) => found.ignore(name, "a limit must be a plain number"),
                (None, _) if flag == WAL_DIR => found.wal_dir = Some(value.into()),
                (None, _) => found.ignore(name, counterpart(&flag)),
            }
        }
        found
    }

    /// The variable for this setting, and as much of its value as the setting takes.
    pub(super) fn asked(&self, setting: Setting) -> Option<(&str, u64)> {
        self.limits.get(setting.name()).map(|(name, to)| (&**name, highest(setting).min(*to)))
    }

    /// Sentences about those that are not in force in this state.
    #[must_use]
    pub fn unmet(&self, state: &State) -> Vec<String> {
        let limits = SETTINGS.into_iter().filter_map(|setting| {
            let (ours, present) = (setting.name(), state.number(setting));
            // To etcd, 0 is the default.
            let (name, to) = self.limits.get(ours).filter(|it| ![0, present].contains(&it.1))?;
            let possible = highest(setting).min(*to);
            Some(if possible > present {
                format!(
                    "{name} is ignored, and the limit is {present}: run {}",
                    command!("quorate settings set {}={}", ours, possible)
                )
            } else if *to > present {
                format!("{name} asks for more than the highest {ours}, which is {present}")
            } else {
                format!("{name} does not lower the setting {ours}, which is {present}")
            })
        });
        let others = self.ignored.iter().map(|(instead, names)| {
            let verb = if names.len() == 1 { "is" } else { "are" };
            format!("{} {verb} ignored: {instead}", names.join(", "))
        });
        limits.chain(others).collect()
    }

    fn ignore(&mut self, name: String, instead: &'static str) {
        self.ignored.entry(instead).or_default().push(name);
    }
}

/// Of one of [`SETTINGS`].
pub(super) fn highest(setting: Setting) -> u64 {
    LIMITS.iter().find(|(_, name, _)| *name == setting.name()).map_or(0, |(.., max)| *max)
}
