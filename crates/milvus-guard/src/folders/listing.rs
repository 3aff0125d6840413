//! Reads a listing that was made elsewhere. One that is not whole would release segments with
//! messages, so every sign of that is a refusal.

use std::collections::BTreeSet;

use super::{DATA, Folders, TOP, parts};
use crate::words::shown;

const QUOTES: [char; 2] = ['\'', '"'];

/// The folders of logs and segments in the output of `ls -lR`.
#[derive(Default)]
struct Tree {
    /// By a line of their parent.
    named: BTreeSet<String>,
    listed: BTreeSet<String>,
}

impl Folders {
    /// The output of `ls -lR`, or for a bucket any listing whose lines end with a path.
    ///
    /// # Errors
    /// When it lacks the size of a local file, or shows that it is not whole.
    pub fn of_listing(text: &str) -> Result<Self, String> {
        let mut folders = Self::default();
        let mut tree = Tree::default();
        let mut directory = String::new();
        let mut blocks = BTreeSet::new();
        for (number, line) in (1_u64..).zip(text.lines()) {
            let line = without_colours(line);
            let line = from_mode(&line);
            if line.starts_with("ls: ") {
                return Err(format!(
                    "line {number} is an error of ls, so the listing is not whole"
                ));
            }
            if let Some(name) = line.trim().strip_suffix(':') {
                name.trim_matches(QUOTES).trim_end_matches('/').clone_into(&mut directory);
                tree.listed.extend(is_of_log(&directory).then(|| directory.clone()));
                // `ls` may have been cut off before the files of its last folder.
                folders.add(&format!("{directory}/"), 0, 0);
                continue;
            }
            let words = Vec::from_iter(line.split_whitespace());
            let Some(last) = words.last().map(|it| it.trim_matches(QUOTES)) else { continue };
            let below = |name: &str| {
                format!("{directory}/{}", name.trim_end_matches('/').trim_matches(QUOTES))
            };
            match line.chars().next().filter(|_| !directory.is_empty()) {
                Some('l') if is_of_log(&below("0")) || parts(&below(DATA)).is_some() => {
                    return Err(format!("line {number} is a link: list with `ls -lRLn {TOP}`"));
                }
                Some('d') => tree.named.extend(Some(below(last)).filter(|it| is_of_log(it))),
                // With -h, only a number of bytes has no unit.
                Some('-') => {
                    let bytes = words.get(4).and_then(|it| it.parse().ok());
                    folders.add(&below(last), bytes.unwrap_or(0), 0);
                }
                _ => match parts(last) {
                    Some((.., DATA)) => {
                        return Err(format!(
                            "line {number} is not of `ls -lRn {TOP}`, as that of a disk must be"
                        ));
                    }
                    Some((_, log, segment, file)) => {
                        blocks.extend(file.strip_suffix(".blk").map(|_| (log, segment)));
                        folders.add(last, 0, 0);
                    }
                    None => {}
                },
            }
        }
        if let Some(folder) = tree.named.symmetric_difference(&tree.listed).next() {
            let folder = shown(folder.as_bytes());
            return Err(format!(
                "it is not a whole `ls -lRn {TOP}`: a part about {folder} is missing"
            ));
        }
        let mut pairs = blocks.iter().zip(blocks.iter().skip(1));
        match pairs.find(|(one, next)| one.0 == next.0 && one.1 + 1 < next.1) {
            Some(((log, segment), _)) => Err(format!(
                "it lacks segment {} of log {log}, so it may be cut short: list it again, or give \
                 the bucket itself",
                segment + 1
            )),
            None => Ok(folders),
        }
    }
}

/// Without the escape sequences of `ls --color`, each of which ends with a letter.
fn without_colours(line: &str) -> String {
    let mut pieces = line.split('\u{1b}');
    let first = pieces.next();
    let letter = |char: char| char.is_ascii_alphabetic();
    first.into_iter().chain(pieces.filter_map(|it| Some(it.split_once(letter)?.1))).collect()
}

/// Without the inode and the blocks that `ls -i` and `ls -s` put before the mode.
fn from_mode(line: &str) -> &str {
    let is_mode = |word: &str| {
        let rights = word.get(1..10).is_some_and(|it| it.chars().all(|it| "rwxsStT-".contains(it)));
        rights && word.starts_with(['-', 'd', 'l'])
    };
    let mut rest = line.trim_start();
    while rest.starts_with(|char: char| char.is_ascii_digit()) {
        rest = rest.split_once(' ').unwrap_or_default().1.trim_start();
    }
    if is_mode(rest) { rest } else { line }
}

/// Whether this folder is that of a log, or of a segment.
fn is_of_log(folder: &str) -> bool {
    ["/", "/0/"].iter().any(|rest| parts(&format!("{folder}{rest}")).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<(u64, bool)>, String> {
        Ok(Folders::of_listing(text)?.checked()?.of_log(3).collect())
    }

    fn ls() -> String {
        let line = |kind, size, name| format!("{kind}rw-r--r-- 1 0 0 {size} Jan  6 10:00 {name}\n");
        let (top, folder) = ("/my data/wp/files/wp", |name| line('d', "4096", name));
        [
            format!("{top}:\ntotal 4\n{}", folder("3")),
            format!("{top}/3:\ntotal 8\n{}{}", folder("7"), folder("8")),
            format!("{top}/3/7:\n{}", line('-', "70K", DATA)),
            format!("{top}/3/8:\n{}", line('-', "70", DATA)),
        ]
        .join("\n")
    }

    #[test]
    fn the_listings_of_usual_programs_are_read() {
        assert_eq!(read(&ls()).unwrap(), [(7, false), (8, true)]);
        let numbered = |before: &str| {
            ls().replace("\ndrw", &format!("\n{before}drw"))
                .replace("\n-rw", &format!("\n{before}-rw"))
        };
        let coloured =
            ls().replace("10:00 ", "10:00 \u{1b}[0m\u{1b}[01;34m").replace('\n', "\u{1b}[K\n");
        for text in [numbered("131 "), numbered(" 131 4.0K "), coloured] {
            assert_eq!(read(&text).unwrap(), [(7, false), (8, true)], "{text}");
        }
        for bucket in ["2027-01-06 10:00:00   70 files/wp/3/7/0.blk", "my/a/files/wp/3/7/m_0.blk"] {
            assert_eq!(read(bucket).unwrap(), [(7, false)]);
        }
    }

    #[test]
    fn no_part_of_the_listing_of_a_disk_passes_for_fewer_segments() {
        let whole = ls();
        for part in (0..whole.len()).flat_map(|at| [&whole[..at], &whole[at..]]) {
            assert!(read(part).is_ok_and(|it| it.len() == 2) || read(part).is_err(), "{part}");
        }
    }

    #[test]
    fn a_listing_that_could_mislead_is_refused() {
        for (text, why) in [
            ("70\twp/3/7/data.log", "line 1 is not of `ls"),
            ("a/wp/3/7/0.blk\nb/wp/3/8/0.blk", "a/wp and b/wp"),
            ("wp/3/1/0.blk\nwp/3/10/0.blk", "lacks segment 2 of log 3"),
            (&format!("ls: cannot open directory 'wp/3/9'\n{}", ls()), "error of ls"),
            (&ls().replace("drw-r--r-- 1 0 0 4096 Jan  6 10:00 8", "lrwx 8 -> /a/8"), "a link"),
            ("", "no file"),
            ("wp.old/3/7/0.blk\nmywp/3/7/0.blk\nwp/3/x/0.blk", "no file"),
        ] {
            assert!(read(text).unwrap_err().contains(why), "{text}");
        }
    }
}
