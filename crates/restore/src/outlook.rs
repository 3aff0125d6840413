//! A plan as the commands print it: a table or JSON for the answer, and warnings beside it.

use console::{Failure, Output, pairs, render};
use milvus_files::Report;
use serde::Serialize;

use crate::contents::{Contents, Reach};
use crate::plan::{Kind, Newer, Plan};

const FOR_MILVUS: &str =
    "its sessions end, and it collects no garbage until `quorate milvus allow-cleanup`";

/// What a restore is going to do.
#[derive(Debug, Serialize)]
pub(crate) struct Outlook {
    pub(crate) backup: Contents,
    #[serde(flatten)]
    pub(crate) plan: Plan,
    /// Of a continuous backup, or of a data directory that is restored to its end.
    #[serde(flatten)]
    pub(crate) reach: Option<Reach>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) timeline: Option<String>,
    /// How the keys compare with `--milvus-storage`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) milvus_files: Vec<Report>,
}

impl Outlook {
    /// Shows it before anything changes. JSON is one document, so there the caller shows it with
    /// its result, unless `is_last`.
    ///
    /// # Errors
    /// When it needs a consent that was not given.
    pub(crate) fn announce(&self, is_last: bool, output: &Output) -> Result<(), Failure> {
        let consent = self.plan.check();
        if is_last || consent.is_err() {
            output.show(self, |_| format!("{}\n\n{}", self.table(), self.verdict()))?;
        } else if !output.json() {
            output.text(&format!("{}\n\n", self.table()))?;
        }
        if let Some(timeline) = self.timeline.as_ref().filter(|_| output.json()) {
            let (revision, at) = (self.backup.revision, render::time(self.backup.now_ms));
            output.note(&format!(
                "the state ends at revision {revision} ({at}) of timeline {timeline}"
            ));
        }
        self.warn(output);
        consent
    }

    /// Names each damage, and what Milvus will make of the state.
    pub(crate) fn warn(&self, output: &Output) {
        let warn = |text: &str| output.note(&format!("warning: {text}"));
        if let Some(reach) = &self.reach {
            reach.damage.iter().for_each(|line| warn(&format!("damaged: {line}")));
            self.cut(reach).inspect(|text| warn(text));
        }
        self.plan.milvus_advice.iter().for_each(|text| output.note(text));
        self.plan.warnings.iter().for_each(|text| warn(text));
    }

    pub(crate) fn table(&self) -> String {
        let milvus = if self.backup.milvus.is_empty() { "" } else { FOR_MILVUS };
        let rest = pairs([
            ("lost", self.plan.lost.join("; ")),
            ("newer backup", self.newer()),
            ("users", self.plan.users.text()),
            ("for Milvus", milvus.into()),
            ("its files", Vec::from_iter(self.milvus_files.iter().map(Report::summary)).join("; ")),
        ]);
        format!("{}\n\n{rest}", self.contents())
    }

    pub(crate) fn contents(&self) -> String {
        let (Plan { source, source_kind, .. }, timeline) = (&self.plan, self.timeline.as_deref());
        let source = match source_kind {
            Kind::File => format!("the backup file {source}"),
            Kind::Continuous => {
                format!("the continuous backup {source}, timeline {}", timeline.unwrap_or_default())
            }
            Kind::Directory => format!("the data directory {source}"),
            Kind::EtcdSnapshot => format!("etcd's snapshot {source}"),
            Kind::EtcdDirectory => format!("etcd's data directory {source}"),
        };
        self.backup.table(&source, source_kind.is_of_etcd())
    }

    pub(crate) fn newer(&self) -> String {
        let one = |Newer { source, written_ms, is_certain, cluster_id, .. }: &Newer| {
            let whose = if *is_certain { String::new() } else { format!(" of group {cluster_id}") };
            format!("{source}{whose}, up to {}", render::time(*written_ms))
        };
        let unread =
            self.plan.not_compared.iter().map(|it| format!("perhaps {it}, which cannot be read"));
        let all = Vec::from_iter(self.plan.newer.iter().map(one).chain(unread));
        if all.is_empty() { String::from("none is known") } else { all.join("; ") }
    }

    /// Of a restore that is not carried out.
    fn verdict(&self) -> String {
        let verdict = match &self.reach {
            Some(reach) if reach.is_lossy() || !reach.damage.is_empty() => {
                let what = if self.timeline.is_some() { "backup" } else { "directory" };
                format!("the {what} is damaged, and can be read up to entry {}", reach.last_index)
            }
            _ if self.plan.lost.len() > 1 => String::from("etcd's data is salvageable, not whole"),
            Some(_) | None => String::from("the backup is sound"),
        };
        let (generation, code) = (self.plan.generation, self.plan.confirmation());
        format!("{verdict}; a group from it would have generation {generation}\n{code}")
    }

    fn cut(&self, reach: &Reach) -> Option<String> {
        let Reach { last_index, entries_lost, entries_behind_damage, .. } = reach;
        let behind = match entries_behind_damage {
            0 => String::new(),
            count => format!(", of which `quorate log inspect` shows {count}"),
        };
        (*entries_lost > 0).then(|| {
            format!(
                "the state ends at entry {last_index}, written at {}; later entries that are lost: \
                 {entries_lost}{behind}",
                render::time(self.backup.now_ms)
            )
        })
    }
}
