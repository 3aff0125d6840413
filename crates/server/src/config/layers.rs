//! Values of configuration keys with their origin: defaults, then file, environment, flags; the
//! later one wins. Knows keys and spelling, not what values mean together. Filled by `cli`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::error::ConfigError;
use super::keys::{KEYS, Key, Kind};
use super::{variables, written};

/// Where a value comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// Built in.
    Default,
    /// Configuration file.
    File(PathBuf),
    /// Environment variable.
    Environment(String),
    /// Command line.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::Flag(name) => write!(f, "flag {name}"),
        }
    }
}

/// One key as it stands.
#[derive(Debug, Clone)]
pub struct Setting {
    /// The key.
    pub key: &'static Key,
    /// The value as text; unset: none given.
    pub value: Option<String>,
    /// Where the value comes from.
    pub origin: Origin,
}

/// Values by key. Every value in it is well-formed by itself.
#[derive(Debug, Clone)]
pub struct Layers {
    values: BTreeMap<&'static str, (String, Origin)>,
    /// Unknown variables, each with the one that was probably meant.
    near_misses: BTreeMap<String, String>,
}

impl Default for Layers {
    fn default() -> Self {
        let values = KEYS
            .iter()
            .filter(|key| !key.default.is_empty())
            .map(|key| (key.name, (key.default.to_owned(), Origin::Default)));
        Self { values: values.collect(), near_misses: BTreeMap::new() }
    }
}

impl Layers {
    /// With other defaults for these keys.
    #[must_use]
    pub fn with_defaults(defaults: &[(&'static str, &str)]) -> Self {
        let mut layers = Self::default();
        for (key, value) in defaults {
            layers.values.insert(key, ((*value).to_owned(), Origin::Default));
        }
        layers
    }

    /// Adds the values of a TOML file; `-` is standard input.
    ///
    /// # Errors
    /// A file that cannot be read or is not TOML, an unknown key, a value that is not allowed.
    pub fn file(&mut self, path: &Path) -> Result<(), ConfigError> {
        self.table("", written::table(path)?, &Origin::File(path.to_owned()))
    }

    /// Adds the values of environment variables; unknown ones are passed over. So are empty ones,
    /// which is how Compose hands on a variable that is not set.
    ///
    /// # Errors
    /// A value that is not allowed.
    pub fn environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), ConfigError> {
        for (name, value) in variables.into_iter().filter(|(_, value)| !value.trim().is_empty()) {
            if let Some(key) = variables::key(&name) {
                self.set(key.name, value, Origin::Environment(name))?;
            } else if let Some(meant) = variables::meant(&name) {
                self.near_misses.insert(name, meant);
            }
        }
        Ok(())
    }

    /// A line for each variable that was passed over but looks like one of ours.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.near_misses.iter().map(|(name, meant)| {
            format!("environment variable {name} is unknown and ignored; did you mean `{meant}`?")
        })
    }

    /// Adds one value from the command line; `flag` as the user wrote it.
    ///
    /// # Errors
    /// An unknown key, a value that is not allowed.
    pub fn flag(&mut self, key: &str, flag: &str, value: String) -> Result<(), ConfigError> {
        self.set(key, value, Origin::Flag(flag.to_owned()))
    }

    /// All keys with their values, in the order of `KEYS`.
    #[must_use]
    pub fn settings(&self) -> Vec<Setting> {
        let shown = |key: &'static Key| match self.values.get(key.name) {
            Some((value, origin)) => {
                Setting { key, value: Some(value.clone()), origin: origin.clone() }
            }
            None => Setting { key, value: None, origin: Origin::Default },
        };
        KEYS.iter().map(shown).collect()
    }

    /// An error about the present value of `key`.
    pub(super) fn bad(&self, key: &str, allowed: String) -> ConfigError {
        let (value, place) = match self.values.get(key) {
            Some((value, origin)) => (value.clone(), place(origin)),
            None => (String::new(), place(&Origin::Default)),
        };
        ConfigError::BadValue { place, key: key.to_owned(), value, allowed }
    }

    pub(super) fn text(&self, key: &str) -> Result<String, ConfigError> {
        match self.values.get(key) {
            Some((value, _)) => Ok(value.clone()),
            None => Err(missing(key)),
        }
    }

    pub(super) fn optional(&self, key: &str) -> Result<Option<String>, ConfigError> {
        Ok(self.values.get(key).map(|(value, _)| value.clone()))
    }

    pub(super) fn number(&self, key: &str) -> Result<u64, ConfigError> {
        self.parsed(key)
    }

    pub(super) fn optional_number(&self, key: &str) -> Result<Option<u64>, ConfigError> {
        self.values.contains_key(key).then(|| self.parsed(key)).transpose()
    }

    pub(super) fn socket(&self, key: &str) -> Result<SocketAddr, ConfigError> {
        self.parsed(key)
    }

    pub(super) fn optional_socket(&self, key: &str) -> Result<Option<SocketAddr>, ConfigError> {
        if self.values.contains_key(key) { self.parsed(key).map(Some) } else { Ok(None) }
    }

    pub(super) fn switch(&self, key: &str) -> Result<bool, ConfigError> {
        self.parsed(key)
    }

    fn parsed<T: std::str::FromStr>(&self, key: &str) -> Result<T, ConfigError> {
        let allowed = Key::named(key).map_or_else(String::new, Key::allowed);
        self.text(key)?.parse().map_err(|_error| self.bad(key, allowed))
    }

    fn table(
        &mut self,
        section: &str,
        table: toml::Table,
        origin: &Origin,
    ) -> Result<(), ConfigError> {
        for (name, value) in table {
            let key = if section.is_empty() { name } else { format!("{section}.{name}") };
            let text = match value {
                toml::Value::Table(inner) => {
                    self.table(&key, inner, origin)?;
                    continue;
                }
                toml::Value::String(text) => text,
                // As text, these would pass for the name of a file.
                toml::Value::Array(_) | toml::Value::Boolean(_)
                    if Key::named(&key).is_some_and(|key| key.kind == Kind::Path) =>
                {
                    let (value, allowed) = (value.to_string(), "one path in quotes".to_owned());
                    return Err(ConfigError::BadValue {
                        place: place(origin),
                        key,
                        value,
                        allowed,
                    });
                }
                other => other.to_string(),
            };
            self.set(&key, text, origin.clone())?;
        }
        Ok(())
    }

    fn set(&mut self, name: &str, value: String, origin: Origin) -> Result<(), ConfigError> {
        let Some(key) = Key::named(name) else {
            return Err(ConfigError::UnknownKey {
                place: place(&origin),
                key: name.to_owned(),
                hint: hint(&name.to_lowercase(), &origin),
            });
        };
        if let Some(allowed) = refusal_of_secret(key, &value) {
            let [key, value, allowed] = [key.name, "(not shown)", allowed].map(str::to_owned);
            return Err(ConfigError::BadValue { place: place(&origin), key, value, allowed });
        }
        let meant = written::value(key, &value);
        // In a file the parser has taken one pair off, so a second one is there on purpose.
        if !matches!(origin, Origin::File(_)) && is_quoted(&meant) {
            return Err(ConfigError::Quoted { place: place(&origin), value });
        }
        if let Some(allowed) = objection(key, &meant) {
            let key = key.name.to_owned();
            return Err(ConfigError::BadValue { place: place(&origin), key, value, allowed });
        }
        self.values.insert(key.name, (meant, origin));
        Ok(())
    }
}

/// Whether a pair of quotes encloses the value.
#[must_use]
pub fn is_quoted(value: &str) -> bool {
    matches!(value.as_bytes(), [b'"', .., b'"'] | [b'\'', .., b'\''])
}

/// What is allowed, if this value is not.
fn objection(key: &Key, value: &str) -> Option<String> {
    if !key.accepts(value) {
        return Some(key.allowed());
    }
    let allowed = match key.name {
        "data_dir" => input::directory(value).err(),
        super::backup::TO | super::backup::STORAGE => value.parse::<backup::Location>().err(),
        // A file that is named so is missing, and this says why.
        _ if key.kind == Kind::Path && value.starts_with("~/") => input::directory(value).err(),
        _ => None,
    };
    allowed.map(str::to_owned)
}

/// What is allowed, if the value is wrong in a way that may put a secret into the message.
fn refusal_of_secret(key: &Key, value: &str) -> Option<&'static str> {
    if [super::backup::TO, super::backup::STORAGE].contains(&key.name)
        && backup::Location::is_url(value)
    {
        return input::trim(value).trim_matches(['"', '\'']).parse::<backup::Location>().err();
    }
    if key.name == "data_dir" && value.contains('@') {
        return input::directory(value).err();
    }
    let is_secret = key.name.starts_with("tls.") && net::tls::is_secret(value);
    is_secret.then_some("the name of a file, not a secret")
}

fn place(origin: &Origin) -> String {
    match origin {
        Origin::Default => "built-in default".to_owned(),
        Origin::File(path) => format!("configuration file {}", path.display()),
        Origin::Environment(name) => format!("environment variable {name}"),
        Origin::Flag(name) => format!("flag {name}"),
    }
}

fn hint(name: &str, origin: &Origin) -> String {
    let last = |key: &str| key.rsplit('.').next().map_or_else(String::new, str::to_owned);
    if state::State::new(0).settings().iter().any(|setting| setting.name == last(name)) {
        return "; it is a setting of the whole group: use `quorate settings set`".to_owned();
    }
    if let Some((section, key)) = name.split_once('.')
        && Key::named(key).is_some_and(|key| !key.name.contains('.'))
    {
        return format!("; `{key}` is not part of [{section}]: move it above the first section");
    }
    // A right name in the wrong section is as near as a misspelt one.
    let likeness = |key: &Key| {
        let whole = strsim::jaro_winkler(name, key.name);
        let part = strsim::jaro_winkler(&last(name), &last(key.name));
        whole.max(part)
    };
    let best = KEYS
        .iter()
        .map(|key| (likeness(key), key))
        .max_by(|(left, _), (right, _)| left.total_cmp(right));
    let written = |key: &Key| match origin {
        Origin::Flag(_) => key.flag(),
        _ => key.name.to_owned(),
    };
    match best {
        Some((likeness, key)) if likeness > 0.8 => {
            format!("; did you mean `{}`?", written(key))
        }
        _ => "; `quorate config show` lists all".to_owned(),
    }
}

fn missing(name: &str) -> ConfigError {
    let (allowed, env, flag) = match Key::named(name) {
        Some(key) => (key.allowed(), key.env(), key.flag()),
        None => (String::new(), String::new(), String::new()),
    };
    ConfigError::Missing { key: name.to_owned(), allowed, env, flag }
}
