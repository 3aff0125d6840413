//! What the source holds, as the commands print it.

use std::collections::{BTreeSet, HashMap};

use console::{Failure, Output, pairs, render};
use etcd_file::options::NOT_MOVED;
use milvus_guard::names;
use milvus_guard::session::Session;
use milvus_guard::woodpecker;
use proto::etcdserverpb::RangeRequest;
use remedy::command;
use restore::source::etcd::Verdict;
use serde::Serialize;
use state::keys::milvus::root_path;

use crate::arrival::Arrival;
use crate::left_behind::Guard;
use crate::pages::Span;
use crate::shown;
use crate::source::Source;
use crate::survey::Survey;
use crate::target::{KeySpace, Target};
use crate::users::{Summary, Users};

const EXAMPLES: u8 = 3;
const SESSIONS_MAX: i64 = 10_000;

#[derive(Serialize, Default)]
pub(crate) struct Report {
    source: String,
    /// Only of files.
    #[serde(flatten)]
    pub(crate) verdict: Option<Verdict>,
    keys: u64,
    bytes: u64,
    quota_bytes: u64,
    pub(crate) revision: i64,
    leases: usize,
    shortest_lease_s: Option<i64>,
    longest_lease_s: Option<i64>,
    pub(crate) milvus: Vec<Found>,
    /// Those outside every Milvus; none: they were not looked for.
    other_keys: Option<u64>,
    other_key_examples: Vec<String>,
    accounts: Summary,
    /// What does not move, or works differently afterwards.
    notes: Vec<String>,
    /// What an import without a switch does to its source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) old_etcd: Option<Guard>,
    /// Whether the group serves them.
    pub(crate) open: bool,
    /// From the freeze to the opening.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) frozen_ms: Option<u128>,
    /// After a switch, if the group can tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) arrival: Option<Arrival>,
    /// The longest lease of a session.
    #[serde(skip)]
    pub(crate) session_ttl_s: Option<i64>,
}

/// A Milvus.
#[derive(Serialize, Default)]
pub(crate) struct Found {
    pub(crate) root: String,
    pub(crate) sessions: usize,
    versions: BTreeSet<String>,
}

impl Report {
    pub(crate) fn new(
        source: String,
        survey: &Survey,
        leases: &HashMap<i64, i64>,
        group: &KeySpace,
    ) -> Self {
        let found = |root: &Vec<u8>| Found { root: shown(root), ..Found::default() };
        let milvus = survey.milvus.iter().map(found).collect();
        let mut report = Self { source, quota_bytes: group.quota_bytes, milvus, ..Self::default() };
        report.update(survey, leases);
        report
    }

    pub(crate) fn update(&mut self, survey: &Survey, leases: &HashMap<i64, i64>) {
        (self.keys, self.bytes) = (survey.keys.count, survey.keys.bytes);
        (self.revision, self.leases) = (survey.revision, leases.len());
        self.shortest_lease_s = leases.values().copied().min();
        self.longest_lease_s = leases.values().copied().max();
    }

    /// Says it at once, and only once.
    pub(crate) fn note(&mut self, text: String, output: &Output) {
        if !self.notes.contains(&text) {
            output.note(&text);
            self.notes.push(text);
        }
    }

    /// Names what stays behind, and the limits that these keys need.
    pub(crate) async fn note_limits(
        &mut self,
        survey: &Survey,
        users: &Users,
        target: &Target,
        output: &Output,
    ) -> Result<(), Failure> {
        self.accounts = users.summary.clone();
        self.note(NOT_MOVED.to_owned(), output);
        let sizes = survey.sizes.warnings(target.request_bytes().await?);
        for text in sizes.into_iter().chain(users.summary.warnings()) {
            self.note(format!("warning: {text}"), output);
        }
        Ok(())
    }

    /// `is_whole`: the survey is of all keys.
    pub(crate) async fn of(
        source: &Source,
        survey: &Survey,
        is_whole: bool,
        group: &KeySpace,
        output: &Output,
    ) -> Result<Self, Failure> {
        let leases = source.leases((!is_whole).then(|| survey.leases().collect())).await?;
        let name = format!("etcd {}, cluster {:x}", source.version, source.cluster_id);
        let mut report = Self::new(name, survey, &leases, group);
        for (found, root) in report.milvus.iter_mut().zip(&survey.milvus) {
            let sessions = Span::of_prefix(&names::key(root, names::SESSIONS));
            let sessions = source.range(sessions.first(SESSIONS_MAX)).await?.kvs;
            for session in sessions.iter().filter(|pair| pair.lease != 0) {
                let version = Session::read(&session.value).map(|it| shown(it.version.as_bytes()));
                found.versions.extend(version.filter(|it| !it.is_empty()));
                found.sessions += 1;
                report.session_ttl_s =
                    report.session_ttl_s.max(leases.get(&session.lease).copied());
            }
        }
        let own =
            survey.milvus.iter().flat_map(|root| [own_prefix(root), woodpecker::FOLDER]).collect();
        for gap in Span::around(Span::of_prefixes(own)).iter().filter(|_| is_whole) {
            let asked = RangeRequest { keys_only: true, ..gap.first(EXAMPLES.into()) };
            let first = source.range(asked).await?;
            report.other_keys =
                Some(report.other_keys.unwrap_or(0).saturating_add_signed(first.count));
            report.other_key_examples.extend(first.kvs.iter().map(|pair| shown(&pair.key)));
        }
        report.other_key_examples.truncate(EXAMPLES.into());
        if let Some(key) = &source.orphans.borrow().example {
            let text = format!("etcd has lost the leases of keys such as {key}: they never expire");
            report.note(text, output);
        }
        if source.quota_bytes > group.quota_bytes {
            let text = format!(
                "warning: etcd's quota is higher than the group's. If all members have the memory, \
                 run {}",
                command!("quorate settings set etcd_quota_bytes={}", source.quota_bytes)
            );
            report.note(text, output);
        }
        Ok(report)
    }

    /// Whether a running Milvus has this major and minor version, or a later one.
    pub(crate) fn runs_at_least(&self, wanted: (u32, u32)) -> bool {
        self.milvus.iter().flat_map(|found| &found.versions).any(|version| {
            let mut numbers = version.split('.').map_while(|number| number.parse().ok());
            numbers.next().zip(numbers.next()) >= Some(wanted)
        })
    }

    /// In words; none: there are none.
    pub(crate) fn other_keys(&self) -> Option<String> {
        let count = self.other_keys.filter(|count| *count > 0)?;
        Some(format!("{count}, such as {}", self.other_key_examples.join(", ")))
    }

    pub(crate) fn show(&self, end: &str, output: &Output) -> Result<(), Failure> {
        let [bytes, quota] = [self.bytes, self.quota_bytes].map(render::bytes);
        let leases = match self.shortest_lease_s.zip(self.longest_lease_s) {
            Some((least, most)) if least < most => format!(", with TTLs of {least} to {most} s"),
            Some((_, ttl)) => format!(", with a TTL of {ttl} s"),
            None => String::new(),
        };
        let milvus: Vec<String> = self.milvus.iter().map(Found::text).collect();
        let table = pairs([
            ("source", self.source.clone()),
            ("verdict", self.verdict.as_ref().map_or("", |it| it.word).to_owned()),
            ("keys", format!("{} at revision {}; {bytes} of {quota}", self.keys, self.revision)),
            ("leases", format!("{}{leases}", self.leases)),
            ("users", self.accounts.text()),
            ("Milvus", if milvus.is_empty() { "none found".into() } else { milvus.join("; ") }),
            ("other keys", self.other_keys().unwrap_or_default()),
            ("old etcd", self.old_etcd.as_ref().map(Guard::text).unwrap_or_default()),
        ]);
        output.show(self, |_| format!("{table}\n\n{end}"))
    }
}

impl Found {
    fn text(&self) -> String {
        let noun = if self.sessions == 1 { "session" } else { "sessions" };
        let sessions = (self.sessions > 0).then(|| format!("{} {noun}", self.sessions));
        let versions = self.versions.iter().map(|version| format!("version {version}"));
        Vec::from_iter([self.root.clone()].into_iter().chain(versions).chain(sessions)).join(", ")
    }
}

/// What the keys of this Milvus begin with. An empty root path would make every key its own.
pub(crate) fn own_prefix(meta_root: &[u8]) -> &[u8] {
    Some(root_path(meta_root)).filter(|path| path.len() > 1).unwrap_or(meta_root)
}
