//! The syntax of `~/.aws/credentials` and `~/.aws/config`. AWS' command line reads them with
//! Python's `configparser`, whose rules these are; a line that it would refuse is passed over.

use std::collections::BTreeMap;

/// Every other section inherits from this one.
const INHERITED: &str = "DEFAULT";

/// By their names in lower case. A value has a line break before each line that continues it.
pub(super) type Settings = BTreeMap<String, String>;

/// The titles and their settings, in the order of the file.
pub(super) type Sections = Vec<(String, Settings)>;

pub(super) fn sections(text: &str) -> Sections {
    let mut all = Sections::new();
    // The last setting of this section, and how far it is indented.
    let mut open: Option<(String, usize)> = None;
    for whole in text.split(['\n', '\r']) {
        let (line, depth) =
            (whole.trim(), whole.chars().take_while(|it| it.is_whitespace()).count());
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let settings = all.last_mut().map(|(_, settings)| settings);
        if let Some((name, _)) = open.as_ref().filter(|(_, outer)| depth > *outer) {
            if let Some(value) = settings.and_then(|it| it.get_mut(name)) {
                value.extend(["\n", line]);
            }
        } else if let Some((title, _)) = line.strip_prefix('[').and_then(|it| it.rsplit_once(']')) {
            all.push((title.to_owned(), Settings::new()));
            open = None;
        } else if let Some((settings, (name, value))) = settings.zip(line.split_once(['=', ':'])) {
            let name = name.trim().to_lowercase();
            settings.insert(name.clone(), value.trim().to_owned());
            open = Some((name, depth));
        }
    }
    all
}

/// The settings of the last section that has such a title.
pub(super) fn section(
    all: &[(String, Settings)],
    is_it: impl Fn(&str) -> bool,
) -> Option<Settings> {
    let (title, _) = all.iter().rfind(|(title, _)| title != INHERITED && is_it(title))?;
    let under = |wanted| all.iter().filter(move |(title, _)| title == wanted);
    Some(under(INHERITED).chain(under(title)).flat_map(|(_, it)| it.clone()).collect())
}

/// Whether the title is like `profile work`, where the name may be in quotes.
pub(super) fn is_titled(title: &str, kind: &str, name: &str) -> bool {
    let Some((first, rest)) = title.trim().split_once(char::is_whitespace) else { return false };
    let rest = rest.trim();
    let unquoted = ['"', '\''].into_iter().find_map(|it| rest.strip_prefix(it)?.strip_suffix(it));
    first == kind && unquoted.unwrap_or(rest) == name
}

/// The settings that are indented below one without a value, such as `s3 =`.
pub(super) fn nested(value: &str) -> Settings {
    let pairs = value.lines().skip(1).filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect()
}
