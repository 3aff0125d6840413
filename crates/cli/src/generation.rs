//! What `snapshot restore` and `member recover` share: both begin a new generation from an older
//! state.

use clap::Args;
use console::{Code, Failure, Output, pairs, render};
use server::restore::{Backup, Contents, GENERATION_MAX, Reach};

const MILVUS_WARNING: &str = "if a Milvus uses this group: stop it first, or it deletes \
    every file that is newer than this state. From its next start its garbage collection is off \
    (dataCoord.enableGarbageCollection), until `quorate milvus allow-cleanup`; to be sure, \
    also give it DATACOORD_ENABLEGARBAGECOLLECTION=false until then";

#[derive(Debug, Args)]
pub(crate) struct Generation {
    /// Generation of the new group, above that of every group its workers have served; default:
    /// the next one.
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(GENERATION_MAX)))]
    generation: Option<u16>,
}

impl Generation {
    pub(crate) fn is_given(&self) -> bool {
        self.generation.is_some()
    }

    pub(crate) fn allows(&self, generation: u16) -> bool {
        self.generation.is_none_or(|given| given == generation)
    }

    /// The one that was asked for, or the first above the state's and the last one `used`.
    pub(crate) fn choose(&self, backup: &Backup, mut used: u16) -> Result<u16, Failure> {
        if let Some(successor) = &backup.successor {
            used = used.max(successor.generation);
            if !self.is_given() {
                let reason = format!(
                    "this member is fenced, and lacks what group {} has acknowledged since. Only \
                     if that group is lost for good, repeat with `--generation {}`",
                    successor.cluster_id,
                    used.saturating_add(1)
                );
                return Err(Failure::new(Code::Conflict, reason));
            }
        }
        let old = backup.contents().generation;
        let new = self.generation.unwrap_or(old.max(used).saturating_add(1));
        if new <= old || new > GENERATION_MAX {
            let allowed = format!("must be above {old}, and at most {GENERATION_MAX}");
            return Err(Failure::usage(format!("--generation {new}: {allowed}")));
        }
        if new <= used {
            let reason = format!("--generation {new}: generations up to {used} were used before");
            return Err(Failure::usage(reason));
        }
        Ok(new)
    }
}

/// What is in a state, for people.
pub(crate) fn contents_text(contents: &Contents) -> String {
    let Contents { cluster_id, generation, collections, collections_loaded, .. } = contents;
    let Contents { keys, leases, key_revision, .. } = contents;
    let keys = if contents.unfinished_import {
        String::from("none: those of an unfinished import are not restored")
    } else {
        format!("{keys} at revision {key_revision}, {leases} leases")
    };
    let milvus = contents.milvus.iter().map(|it| format!("{}: {}", it.root, it.summary));
    // Beside a Milvus, zeros for what it does not use would read as a total loss.
    let is_used = contents.workers + contents.channels + collections > 0;
    let own = |text| if is_used || contents.milvus.is_empty() { text } else { String::new() };
    pairs([
        ("of group", format!("{cluster_id}, generation {generation}")),
        ("revision", contents.revision.to_string()),
        ("last write", render::time(contents.now_ms)),
        ("workers", own(contents.workers.to_string())),
        ("channels", own(contents.channels.to_string())),
        ("collections", own(format!("{collections}, {collections_loaded} loaded"))),
        ("segments", own(contents.segments.to_string())),
        ("Milvus", Vec::from_iter(milvus).join("; ")),
        ("keys", keys),
    ])
}

pub(crate) fn warn_about_milvus(warnings: &[String], output: &Output) {
    output.note(MILVUS_WARNING);
    warnings.iter().for_each(|it| output.note(&format!("warning: {}", render::moments(it))));
}

/// Names each damage of a backup, and where the state ends for it.
pub(crate) fn warn_of_damage(reach: &Reach, contents: &Contents, output: &Output) {
    for line in &reach.damage {
        output.note(&format!("warning: damaged: {}", render::moments(line)));
    }
    let Reach { last_index, entries_lost, entries_behind_damage, .. } = reach;
    let behind = match entries_behind_damage {
        0 => String::new(),
        count => format!(", of which `quorate log inspect` shows {count}"),
    };
    if *entries_lost > 0 {
        output.note(&format!(
            "warning: the state ends at entry {last_index}, written at {}; later entries that \
             are lost: {entries_lost}{behind}",
            render::time(contents.now_ms)
        ));
    }
}
