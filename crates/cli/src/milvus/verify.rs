//! `milvus verify`: finds the keys and the storage, has `milvus_files` compare them, and asks the
//! backups about files that the keys do not know.

use std::cmp::Reverse;
use std::path::PathBuf;

use backup::Location;
use clap::Args;
use client::Operator;
use client::proto::{DescribeKeySpaceRequest, ListFindingsRequest, ReadOptions, ScanKeysRequest};
use console::{Code, Failure, Global, Output, Progress, connect};
use migrate::{EtcdKeys, SourceFlags};
use milvus_files::{Page, Report, Source, Step, Verdict, find_root};
use restore::listing::Listing;
use restore::source::newest_state;
use serde::Serialize;
use server::clock::wall_ms;

use super::verdict;

pub(crate) const STORAGE_VARIABLE: &str = "QUORATE_MILVUS__STORAGE";
/// Each is read whole.
const BACKUPS_MAX: usize = 5;

/// Arguments of `milvus verify`.
#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Milvus' localStorage.path, or s3://BUCKET/ROOTPATH?endpoint=URL; default: the group's
    /// milvus.storage.
    #[arg(env = STORAGE_VARIABLE, hide_env_values = true)]
    storage: Option<String>,
    /// The etcd.rootPath of that Milvus; needed if there are several.
    #[arg(long, value_name = "PATH")]
    root: Option<String>,
    /// Take the keys from anything that `backup restore` reads, instead of the group.
    #[arg(long, value_name = "SOURCE", conflicts_with = "from")]
    backup: Option<PathBuf>,
    /// The timeline in that backup, if more than one went on.
    #[arg(long, value_name = "NAME", requires = "backup")]
    timeline: Option<String>,
    /// If the keys are older than the files, also look here for a backup that knows those;
    /// repeatable.
    #[arg(long, value_name = "LOCATION")]
    backups_in: Vec<String>,
    #[command(flatten)]
    etcd: SourceFlags,
}

/// The answer.
#[derive(Debug, Serialize)]
pub(super) struct Verified {
    summary: String,
    #[serde(flatten)]
    pub(super) report: Report,
    /// Those that are newer than the keys, newest first.
    pub(super) backups: Vec<Witness>,
}

/// A backup, and how many of the unknown files with rows or deletes it names.
#[derive(Debug, Serialize)]
pub(super) struct Witness {
    pub(super) source: String,
    pub(super) timeline: Option<String>,
    pub(super) written_ms: u64,
    pub(super) known_files: u64,
}

/// The keys of the group.
pub(super) struct Group<'a>(pub(super) &'a Operator, pub(super) Option<ReadOptions>);

impl Source for Group<'_> {
    type Error = Failure;

    async fn page(&self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Page, Failure> {
        let (prefix, from) = (prefix.to_vec().into(), from.to_vec().into());
        let asked = ScanKeysRequest {
            read: self.1,
            prefix,
            from,
            page_size: limit.try_into().unwrap_or(0),
            raw: true,
        };
        let found = self.0.scan_keys(asked).await?;
        Ok(Page {
            pairs: found.pairs.into_iter().map(|it| (it.key, it.value)).collect(),
            more: found.more,
        })
    }
}

impl Verify {
    pub(super) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        let (given, wanted) = (location(self.storage.as_deref())?, self.root.as_deref());
        let mut places = Vec::new();
        for text in &self.backups_in {
            places.extend(location(Some(text))?);
        }
        let mut beside = Vec::new();
        let (root, report) = if let Some(source) = self.backup {
            let storage = needed(given)?;
            let reading = Progress::spinner(output, "reading the backup");
            let (backup, listings) = newest_state(source, self.timeline).await?;
            drop(reading);
            beside = listings;
            let keys = backup.state().keys();
            let known = Vec::from_iter(keys.milvus_roots().map(Vec::from));
            compare(keys, &known, wanted, &storage, output).await?
        } else if let Some(etcd) = EtcdKeys::connect(&self.etcd, wanted, global).await? {
            compare(&etcd, &[], wanted, &needed(given)?, output).await?
        } else {
            let operator = connect(global)?;
            let asked = DescribeKeySpaceRequest { read: global.read(), hash_keys: false };
            let described = operator.describe_key_space(asked).await?;
            let storage = needed(given.or(location(Some(&described.milvus_storage))?))?;
            let known = Vec::from_iter(described.milvus_roots.iter().map(|it| it.to_vec()));
            let found =
                compare(&Group(&operator, global.read()), &known, wanted, &storage, output).await?;
            if found.1.verdict == Verdict::KeysOlder {
                let health = operator.list_findings(ListFindingsRequest::default()).await;
                let own = health.ok().and_then(|it| it.backup);
                places.extend(own.and_then(|it| it.location.parse::<Location>().ok()));
            }
            found
        };
        let mut verified = Verified { summary: report.summary(), report, backups: Vec::new() };
        if verified.report.verdict == Verdict::KeysOlder {
            let _progress = Progress::spinner(output, "looking for a backup that knows the files");
            verified.ask_backups(&root, beside, &places).await;
        }
        output.show(&verified, verdict::text)?;
        verified.end()
    }
}

impl Verified {
    async fn ask_backups(&mut self, root: &[u8], mut listings: Vec<Listing>, places: &[Location]) {
        for place in places {
            if listings.iter().all(|it| it.location.absolute() != place.absolute()) {
                listings.push(Listing::of(place).await);
            }
        }
        let report = &mut self.report;
        let unread =
            |name: &dyn ToString, why: &str| format!("{} cannot be read: {why}", name.to_string());
        report.remarks.extend(
            listings.iter().filter_map(|it| Some(unread(&it.location, it.error.as_ref()?))),
        );
        let mut known = Vec::from_iter(listings.iter().flat_map(Listing::known));
        known.sort_by_key(|it| Reverse(it.position.written_ms));
        // Milvus' clock is a few seconds ahead, so a backup of these very keys is earlier.
        let since_ms = report.keys_at_ms.unwrap_or(0).saturating_sub(3_000);
        for it in known.into_iter().filter(|it| it.position.written_ms > since_ms).take(BACKUPS_MAX)
        {
            match newest_state(it.source.clone().into(), it.timeline.clone()).await {
                Ok((backup, _)) => {
                    let Ok(known_files) =
                        milvus_files::known_to(backup.state().keys(), root, report).await;
                    let (source, timeline, written_ms) =
                        (it.source, it.timeline, it.position.written_ms);
                    self.backups.push(Witness { source, timeline, written_ms, known_files });
                }
                Err(problem) => report.remarks.push(unread(&it.source, &problem.reason)),
            }
        }
        self.backups.retain(|it| it.known_files > 0);
    }

    fn end(self) -> Result<(), Failure> {
        let code = match self.report.verdict {
            Verdict::Sound | Verdict::Garbage => return Ok(()),
            Verdict::WrongPlace => Code::NotFound,
            Verdict::KeysOlder => Code::Conflict,
            Verdict::NotChecked => Code::Unavailable,
            Verdict::FilesMissing => Code::Integrity,
        };
        Err(Failure::new(code, self.summary))
    }
}

/// The text is not repeated in the error: it may hold a key.
pub(crate) fn location(text: Option<&str>) -> Result<Option<Location>, Failure> {
    let parsed = text.filter(|it| !it.is_empty()).map(str::parse).transpose();
    parsed.map_err(|allowed: &str| Failure::usage(format!("a location must be {allowed}")))
}

/// With the meta root that was compared.
pub(super) async fn compare<S: Source<Error: Into<Failure>>>(
    source: &S,
    known: &[Vec<u8>],
    wanted: Option<&str>,
    storage: &Location,
    output: &Output,
) -> Result<(Vec<u8>, Report), Failure> {
    let root =
        find_root(source, known, wanted).await.map_err(Into::into)?.map_err(Failure::usage)?;
    let progress = Progress::bar(output, "checking files", 0);
    let step = |step: Step| match step {
        Step::Named(files) => progress.length(files),
        Step::Listed(files) => progress.set(files),
    };
    let report = milvus_files::verify(source, &root, storage, wall_ms, &step).await;
    Ok((root, report.map_err(Into::into)?))
}

pub(super) fn needed(storage: Option<Location>) -> Result<Location, Failure> {
    storage.ok_or_else(|| {
        Failure::usage(
            "say where Milvus has its files: its localStorage.path, or \
             s3://BUCKET/ROOTPATH?endpoint=URL with its minio.bucketName and minio.rootPath",
        )
    })
}
