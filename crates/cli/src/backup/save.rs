//! `backup save`: a backup gets its name only once it is whole, durable and read back, and only
//! then does it push out an older one.

use std::fs::{self, File};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use client::proto::{BackupRequest, DescribeKeySpaceRequest, ImportPhase};
use console::{
    Code, Consistency, Failure, Global, Moment, Output, Progress, connect, render, stop,
};
use remedy::Problem;
use restore::backup_dir::{new_name, prune, prune_surplus};
use restore::source::file::is_stream;
use restore::source::folder_of;
use serde::Serialize;
use tempfile::PersistError;

use crate::offline;

/// For questions that the backup does not depend on.
const ASIDE_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct Save {
    /// Path of the new file or of a pipe; `-` writes to standard output.
    #[arg(required_unless_present = "dir", conflicts_with_all = ["dir", "keep"])]
    file: Option<PathBuf>,
    /// Save into this directory, under a name made of the time and the group.
    #[arg(long, value_parser = console::parse::directory())]
    dir: Option<PathBuf>,
    /// Then delete all but the newest N backups of this group there.
    #[arg(long, requires = "dir", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    keep: Option<u16>,
    /// Save the state as it was then, if the member's history reaches that far: a revision, 10m or
    /// 2026-03-01T14:30:00Z.
    #[arg(long, value_name = "REVISION", conflicts_with = "dir")]
    at: Option<Moment>,
}

#[derive(Serialize)]
struct Saved {
    file: String,
    index: u64,
    bytes: u64,
    deleted: Vec<String>,
}

pub(crate) async fn run(arguments: Save, global: &Global, output: &Output) -> Result<(), Failure> {
    let Save { file, dir, keep, at } = arguments;
    let at = match at {
        None => None,
        Some(Moment::Revision(revision)) => Some(revision),
        Some(time) => Some(crate::past::find(&connect(global)?, time).await?.revision),
    };
    // The call would take it for the present.
    if at == Some(0) {
        return Err(Failure::usage("--at is before the first revision of the group"));
    }
    if let Some(pipe) = file.as_ref().filter(|it| is_stdout(it) || is_stream(it)) {
        stream(pipe, at, global, output).await?;
        warn_if_importing(at, global, output).await;
        return Ok(());
    }
    if let Some(file) = file.as_ref().filter(|file| file.exists()) {
        let reason = format!("file {} exists: give a new name", file.display());
        return Err(Failure::new(Code::Conflict, reason));
    }
    if keep.is_some() && global.consistency.is_some_and(|read| read != Consistency::Linearizable) {
        let reason = "--keep needs a linearizable read: an old state must not push out newer ones";
        return Err(Failure::usage(reason));
    }
    let target = file.clone().or_else(|| dir.clone()).unwrap_or_default();
    let broken = |error| unwritable(&target, &error);
    dir.as_ref().map_or(Ok(()), fs::create_dir_all).map_err(broken)?;
    let dir = dir.unwrap_or_else(|| folder_of(&target));
    let surplus = make_room(&dir, keep, global).await.unwrap_or_default();
    // Deleted when it is dropped, however this ends.
    let mut partial = tempfile::Builder::new();
    partial.prefix("quorate-").suffix(".partial");
    let mut partial = partial.tempfile_in(&dir).map_err(broken)?;
    let write = |piece: &[u8]| partial.as_file_mut().write_all(piece).map_err(broken);
    let bytes = tokio::select! {
        bytes = download(at, write, global, output) => bytes?,
        _ = stop::requested(false) => return Err(Failure::failed("interrupted: nothing was saved")),
    };
    partial.as_file().sync_all().map_err(broken)?;
    let (cluster_id, index) =
        server::offline::snapshot_origin(partial.path()).map_err(Problem::from)?;
    let file = file.unwrap_or_else(|| dir.join(new_name(&cluster_id)));
    partial.persist_noclobber(&file).or_else(|failed| rename(failed, &file)).map_err(broken)?;
    backup::sync_folder(&dir).map_err(broken)?;
    let deleted = keep.map(|keep| prune(&dir, &file, &cluster_id, keep));
    let deleted = deleted.transpose().map_err(|error| {
        Failure::failed(format!("saved {}, but older ones stay: {error}", file.display()))
    })?;
    let (file, deleted) =
        (file.display().to_string(), [surplus, deleted.unwrap_or_default()].concat());
    warn_if_importing(at, global, output).await;
    output.show(&Saved { file, index, bytes, deleted }, |Saved { file, deleted, .. }| {
        let reach = at.map_or_else(
            || format!("index {index}"),
            |at| format!("revision {}", render::revision(at)),
        );
        let deleted: String = deleted.iter().map(|old| format!("\ndeleted {old}")).collect();
        format!("saved {file} up to {reach}, {}{deleted}", render::bytes(bytes))
    })
}

/// Whatever keeps this from working is met again by the backup itself, which reports it.
async fn make_room(dir: &Path, keep: Option<u16>, global: &Global) -> Option<Vec<String>> {
    let (keep, operator) = (keep?, connect(global).ok()?.with_deadline(ASIDE_WAIT));
    let described = operator.describe_key_space(DescribeKeySpaceRequest::default()).await.ok()?;
    prune_surplus(dir, &described.header?.cluster_id, keep).ok()
}

async fn warn_if_importing(at: Option<u64>, global: &Global, output: &Output) -> Option<()> {
    let operator = connect(global).ok().filter(|_| at.is_none())?.with_deadline(ASIDE_WAIT);
    let asked = DescribeKeySpaceRequest { read: global.read(), hash_keys: false };
    let phase = operator.describe_key_space(asked).await.ok()?.phase();
    let is_importing = !matches!(phase, ImportPhase::Unspecified | ImportPhase::Open);
    is_importing.then(|| output.note(offline::UNFINISHED_IMPORT))
}

fn is_stdout(path: &Path) -> bool {
    path == Path::new("-") || path == Path::new("/dev/stdout")
}

fn unwritable(target: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("{}: cannot be written: {error}", target.display()))
}

/// Nothing but the backup goes to standard output, and a reader that leaves early is a failure.
async fn stream(
    pipe: &Path,
    at: Option<u64>,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let broken = |error| unwritable(pipe, &error);
    let mut sink: Box<dyn Write> = if !is_stdout(pipe) {
        Box::new(File::options().write(true).open(pipe).map_err(broken)?)
    } else if io::stdout().is_terminal() {
        return Err(Failure::usage("a terminal would garble the backup: use a pipe or a file"));
    } else {
        Box::new(io::stdout())
    };
    let bytes = download(at, |piece| sink.write_all(piece).map_err(broken), global, output).await?;
    sink.flush().map_err(broken)?;
    let size = render::bytes(bytes);
    output.note(&format!("wrote {size}; check the stored copy with `quorate backup verify`"));
    Ok(())
}

/// A mounted bucket may have neither hard links nor a rename that refuses to overwrite.
fn rename(failed: PersistError, file: &Path) -> io::Result<File> {
    if failed.error.kind() == ErrorKind::AlreadyExists || file.try_exists()? {
        return Err(ErrorKind::AlreadyExists.into());
    }
    Ok(failed.file.persist(file)?)
}

/// Hands the whole file to `write`; returns its size.
pub(crate) async fn download(
    at: Option<u64>,
    mut write: impl FnMut(&[u8]) -> Result<(), Failure>,
    global: &Global,
    output: &Output,
) -> Result<u64, Failure> {
    let progress = Progress::bar(output, "saving", 0);
    let request = BackupRequest { read: global.read(), revision: at.unwrap_or(0) };
    let mut stream = connect(global)?.backup(request).await.map_err(|error| {
        if !error.is_passing()
            || error.reason() == Some("OVERLOADED")
            || global.consistency.is_some()
        {
            return error.into();
        }
        let hint = "without a quorum, `--consistency stale` saves what one member has";
        Failure::new(Code::Unavailable, format!("{error}; {hint}"))
    })?;
    let (mut bytes, mut total) = (0, 0);
    while let Some(piece) = stream.next().await? {
        write(&piece.chunk)?;
        bytes += u64::try_from(piece.chunk.len()).unwrap_or(0);
        total = piece.total_bytes;
        progress.length(total);
        progress.set(bytes);
    }
    if bytes != total || bytes == 0 {
        let reason = format!("the stream ended after {bytes} of {total} bytes: save it again");
        return Err(Failure::new(Code::Unavailable, reason));
    }
    if global.consistency.is_some() {
        warn_if_shut_out(global, output).await;
    }
    Ok(bytes)
}

/// Unlike the directory of a fenced member, its backup does not know of the successor.
async fn warn_if_shut_out(global: &Global, output: &Output) -> Option<()> {
    let asked = client::proto::ListFindingsRequest { read: global.read(), at_ms: 0 };
    let findings = connect(global).ok()?.list_findings(asked).await.ok()?.findings;
    let cause = findings.into_iter().find(|it| it.reason == "member_shut_out")?.text;
    output.note(&format!(
        "warning: {cause}. This backup lacks what was acknowledged elsewhere since; restore it \
         only with a `--generation` above all that were used"
    ));
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_hard_links_a_backup_is_renamed_and_overwrites_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("backup");
        let saved = ["first", "second"].map(|content| {
            let file = tempfile::NamedTempFile::new_in(&folder).unwrap();
            fs::write(&file, content).unwrap();
            rename(PersistError { error: ErrorKind::Unsupported.into(), file }, &target).is_ok()
        });
        assert_eq!((saved, fs::read_to_string(target).unwrap()), ([true, false], "first".into()));
    }
}
