//! Refuses text that would be a valid name of a directory, but cannot be meant as one. Otherwise
//! `s3://backups` makes a local folder `s3:`, and its owner believes the data to be in a bucket.

use std::path::{Path, PathBuf};

const ADDRESS: &str = "a directory on this machine, not an address: mount a share first, and give \
    a bucket to --backup-to";
const TILDE: &str = "a path without ~, which only a shell expands";
const VARIABLE: &str = "a path without a variable, which nothing has expanded here";
const QUOTES: &str = "a path without quotes or line breaks in it";

/// The path, if it can be meant as a directory. One that exists always can, since an earlier
/// version may have put data there; `./` in front makes any name acceptable.
///
/// # Errors
/// What is allowed, in words that follow "must be". They never repeat the text, which may hold a
/// key.
pub fn directory(given: impl Into<PathBuf>) -> Result<PathBuf, &'static str> {
    let path = given.into();
    match objection(&path.to_string_lossy()) {
        Some(allowed) if !path.exists() => Err(allowed),
        _ => Ok(path),
    }
}

fn objection(text: &str) -> Option<&'static str> {
    if text.starts_with("./") {
        return None;
    }
    let text = crate::trim(text);
    let first = text.split('/').next().unwrap_or_default();
    // Other colons are common in names, as in `backup-12:30`.
    let is_address = first.split_once(':').is_some_and(|(before, after)| {
        after.is_empty()
            || after.starts_with(['\\', '~'])
            || first.contains('@')
            || before.eq_ignore_ascii_case("s3")
    });
    if text.is_empty() {
        Some("a path")
    } else if text.starts_with(['"', '\'']) || text.contains(char::is_control) {
        Some(QUOTES)
    } else if is_address || text.contains("://") || text.starts_with("\\\\") {
        Some(ADDRESS)
    } else if text.starts_with('~') && !Path::new(first).exists() {
        Some(TILDE)
    } else if text.starts_with('$') || ["${", "$(", "{{"].iter().any(|it| text.contains(it)) {
        Some(VARIABLE)
    } else {
        None
    }
}
