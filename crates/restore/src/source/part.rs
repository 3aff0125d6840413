//! People name whatever they see of a continuous backup: its location, the folder `continuous`, a
//! timeline, or one object. Each leads to the location.

use std::path::Path;

use backup::Location;
use remedy::Problem;

use super::folder_of;

const FOLDER: &str = "continuous";

/// A continuous backup, and how much of it was named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) location: Location,
    /// Where to look if nothing is there: a bucket's own prefix may be called `continuous`, too.
    pub(crate) outer: Option<Location>,
    pub(crate) timeline: Option<String>,
    /// The name of a snapshot in that timeline.
    pub(crate) snapshot: Option<String>,
}

impl Part {
    /// None: it is something else.
    pub(crate) fn of(given: &Path) -> Result<Option<Self>, Problem> {
        match given.to_str().filter(|text| Location::is_url(text) && !given.exists()) {
            Some(url) => Self::of_url(url).map(Some),
            None => Ok(Self::of_path(given)),
        }
    }

    /// Such a file is a whole backup, which can be read even if its timeline cannot.
    pub(crate) fn is_snapshot_file(given: &Path) -> bool {
        given.is_file() && given.to_string_lossy().rsplit('/').next().is_some_and(is_snapshot)
    }

    pub(crate) fn is_timeline(dir: &Path) -> bool {
        dir.file_name().and_then(|name| name.to_str()).is_some_and(is_timeline)
    }

    fn of_path(given: &Path) -> Option<Self> {
        if let Some(location) = Location::find(given) {
            return Some(Self { location, outer: None, timeline: None, snapshot: None });
        }
        let dir = if given.is_file() { folder_of(given) } else { given.to_owned() };
        // Whoever stands in such a folder names it `.`.
        let dir = dir.canonicalize().ok()?;
        let timeline = dir.file_name()?.to_str().filter(|name| is_timeline(name));
        let folder = if timeline.is_some() { dir.parent()? } else { &dir };
        let is_part = folder.ends_with(FOLDER) && (timeline.is_some() || given.is_dir());
        let location = Location::Directory(folder.parent().filter(|_| is_part)?.to_owned());
        Some(Self { location, outer: None, timeline: timeline.map(String::from), snapshot: None })
    }

    fn of_url(url: &str) -> Result<Self, Problem> {
        let url = url.trim();
        let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
        let parts = Vec::from_iter(path.trim_end_matches('/').split('/'));
        let parse = |text: &str| {
            let parsed = text.parse::<Location>();
            parsed.map_err(|form| Problem::usage(format!("the backup must be {form}")))
        };
        // The first three are the scheme, nothing, and the bucket.
        let above = |outer: &[&str]| (outer.len() >= 3).then(|| outer.join("/") + query);
        let (outer, timeline, object) = match parts.as_slice() {
            [outer @ .., FOLDER, name] if is_timeline(name) => (above(outer), Some(name), None),
            [outer @ .., FOLDER, name, object] if is_timeline(name) => {
                (above(outer), Some(name), Some(object))
            }
            [outer @ .., FOLDER] => (above(outer), None, None),
            _ => (None, None, None),
        };
        let whole = Self { location: parse(url)?, outer: None, timeline: None, snapshot: None };
        Ok(match (outer.as_deref().map(parse).transpose()?, timeline) {
            (Some(location), Some(name)) => Self {
                location,
                timeline: Some(name.to_string()),
                snapshot: object.filter(|it| is_snapshot(it)).map(ToString::to_string),
                ..whole
            },
            (outer, _) => Self { outer, ..whole },
        })
    }
}

fn is_timeline(name: &str) -> bool {
    backup::Timeline::named(name).is_some()
}

fn is_snapshot(name: &str) -> bool {
    name.contains(".snap")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_of_a_bucket_leads_to_its_location() {
        let of = |rest: &str| Part::of(Path::new(&format!("s3://b/p{rest}?region=r"))).unwrap();
        let location = of("").unwrap().location;
        assert_eq!(of("/continuous/").unwrap().outer, Some(location.clone()));
        for (rest, snapshot) in
            [("", None), ("/", None), ("/1.log", None), ("/1.snap", Some("1.snap"))]
        {
            let part = of(&format!("/continuous/g2-ab{rest}")).unwrap();
            assert_eq!((&part.location, part.timeline.as_deref()), (&location, Some("g2-ab")));
            assert_eq!(part.snapshot.as_deref(), snapshot);
        }
        assert_eq!(Part::of(Path::new("s3://continuous")).unwrap().unwrap().outer, None);
    }
}
