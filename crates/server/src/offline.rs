//! Durable state in words: snapshots and logs of a stopped member. Reads only; refuses a directory
//! in use. Called by `quorate backup inspect|verify` and `quorate log inspect`.

use std::path::{Path, PathBuf};

use coordinator::machine::read_state;
use milvus_guard::decode;
use milvus_guard::secrets::Secrets;
use raft::OfflineError;
use raft::offline::{LogBody, inspect_log, list_snapshots, open_snapshot, replay};
use restore::source::backup::until;
pub use restore::source::file::Error;
use serde::Serialize;
use state::State;
use state::channel::{Channel, Dropped, Phase};
use state::node::Node;

/// One snapshot file in words.
#[derive(Debug, Clone, Serialize)]
pub struct SnapshotReport {
    /// The file.
    pub path: PathBuf,
    /// Format of the file.
    pub format: u16,
    /// Newest log entry inside, and its term.
    pub index: u64,
    /// Term of that entry.
    pub term: u64,
    /// The group.
    pub cluster_id: String,
    /// Members at that entry.
    pub members: Vec<String>,
    /// Digest in the header, in hex.
    pub digest: String,
    /// Witness in the header, in hex.
    pub witness: String,
    /// Accepted commands.
    pub revision: u64,
    /// The time of day of its last command, in milliseconds.
    pub now_ms: u64,
    /// Behaviour version.
    pub level: u32,
    /// Number of records.
    pub nodes: usize,
    /// Number of channels.
    pub channels: usize,
    /// Its keys are then not restored.
    pub unfinished_import: bool,
    /// Whether the digest of the records is the one in the header.
    pub digest_equal: bool,
    /// Broken invariants, one line each.
    pub violations: Vec<String>,
    /// Every record, one line each.
    pub records: Vec<String>,
}

/// A log in words.
#[derive(Debug, Clone, Serialize)]
pub struct LogReport {
    /// The member it belongs to.
    pub member: u64,
    /// The group it belongs to.
    pub cluster_id: Option<String>,
    /// Format of the directory.
    pub format: u32,
    /// Newest term voted in, and for whom.
    pub vote: Option<(u64, u64)>,
    /// Newest entry saved as committed.
    pub committed: Option<u64>,
    /// Newest entry no longer in the log.
    pub purged: Option<u64>,
    /// First and last entry.
    pub range: Option<(u64, u64)>,
    /// The mark outside the log.
    pub high_water: Option<u64>,
    /// The last entry that a recovery or restore would keep.
    pub readable_to: Option<u64>,
    /// One line for each damage.
    pub damage: Vec<String>,
    /// Every entry that can be read.
    pub entries: Vec<LogLine>,
}

/// One log entry in words.
#[derive(Debug, Clone, Serialize)]
pub struct LogLine {
    /// Position.
    pub index: u64,
    /// Term of its leader.
    pub term: u64,
    /// blank, commands, or members.
    pub kind: &'static str,
    /// Stamp of the leader in milliseconds; none for blank and membership entries.
    pub stamp_ms: Option<u64>,
    /// The earlier index whose witness it attests.
    pub attests: Option<u64>,
    /// One line for each command or member.
    pub lines: Vec<String>,
}

/// The newest readable snapshot file when `path` is a data directory, else the file itself.
fn snapshot_file(path: &Path) -> Result<PathBuf, Error> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let files = list_snapshots(path)?;
    let newest = files.into_iter().next().map(|(file, _)| file);
    newest.ok_or_else(|| Error::NoSnapshot { dir: path.to_owned() })
}

/// Reads a snapshot whole: checksums, records, digest, invariants.
///
/// # Errors
/// When the file cannot be read or is damaged. A digest or invariant that does not hold is in the
/// report.
pub fn snapshot_inspect(path: &Path) -> Result<SnapshotReport, Error> {
    snapshot_report(path, records)
}

/// The same without the records in words.
///
/// # Errors
/// As [`snapshot_inspect`].
pub fn snapshot_verify(path: &Path) -> Result<SnapshotReport, Error> {
    snapshot_report(path, |_| Vec::new())
}

/// The group and the last entry of a snapshot file, once every checksum in it was compared.
///
/// # Errors
/// When the file cannot be read or is damaged.
pub fn snapshot_origin(path: &Path) -> Result<(String, u64), Error> {
    let header = open_snapshot(path)?.header;
    Ok((header.cluster_id, header.index))
}

fn snapshot_report(
    path: &Path,
    records: fn(&State) -> Vec<String>,
) -> Result<SnapshotReport, Error> {
    let path = snapshot_file(path)?;
    let mut open = open_snapshot(&path)?;
    let state =
        read_state(&mut open).map_err(|source| Error::State { path: path.clone(), source })?;
    let header = &open.header;
    Ok(SnapshotReport {
        format: header.version,
        index: header.index,
        term: header.term,
        cluster_id: header.cluster_id.clone(),
        members: header.members.iter().map(ToString::to_string).collect(),
        digest: hex::encode(header.digest),
        witness: hex::encode(header.witness),
        revision: state.revision().0,
        now_ms: state.time_of_day(state.now()),
        level: state.level(),
        nodes: state.nodes().count(),
        channels: state.channel_count(),
        unfinished_import: state.keys().is_importing(),
        digest_equal: state.recompute_digest().0 == header.digest
            && state.witness().0 == header.witness,
        violations: state::check(&state).iter().map(ToString::to_string).collect(),
        records: records(&state),
        path,
    })
}

fn records(state: &State) -> Vec<String> {
    let leader = state.leader();
    let mut lines = vec![format!(
        "leader: member {} term {} since {}",
        leader.member, leader.term, leader.started_at
    )];
    lines.extend(
        state
            .settings()
            .into_iter()
            .map(|setting| format!("setting {} = {}", setting.name, setting.value)),
    );
    lines.extend(state.nodes().map(|node| node_line(node)));
    lines.extend(state.frozen_names().map(|name| format!("frozen {name}")));
    lines.extend(state.cleaners().map(|(name, since)| format!("cleaner {name} since {since}")));
    lines.extend(state.channels().map(|channel| channel_line(state, channel)));
    lines.extend(state.drops().map(|(name, dropped)| dropped_line(name.as_str(), dropped)));
    lines.extend(state.requests().map(|(id, remembered)| {
        format!(
            "request {id} issued at {} decided at revision {}",
            remembered.issued_at, remembered.revision
        )
    }));
    lines.extend(state.balanced_at().map(|at| format!("balanced at {at}")));
    lines.extend(state.users().map(|(name, user)| format!("user {name} {user}")));
    let secrets = Secrets::of(state.keys());
    lines.extend(state.serving_and_key_lines(&|key, value| {
        let decoded = || decode::value(key, value).map(|it| decode::line(&it, None) + " ");
        let masked = || decoded().unwrap_or_default() + "(masked)";
        secrets.masks(key, value).then(|| masked().as_bytes().into())
    }));
    lines
}

fn node_line(node: &Node) -> String {
    let about = &node.registration;
    format!(
        "node {} {} name {} at {} role {:?} version {} incarnation {} {:?} registered at {} \
         silent {} ms",
        node.node,
        node.epoch,
        about.name,
        about.address,
        about.role,
        about.version,
        about.incarnation,
        node.status,
        node.registered_at,
        node.silent_ms
    )
}

fn channel_line(state: &State, channel: &Channel) -> String {
    let spec = &channel.spec;
    let place = match &channel.phase {
        Phase::Buffered { planned: None } => String::from("Buffered"),
        Phase::Buffered { planned: Some(to) } => format!("Buffered, to go to {to}"),
        Phase::ToWatch { owner, op, .. } => format!("ToWatch by {owner} {op}"),
        Phase::Watched { owner, op } => format!("Watched by {owner} {op}"),
        Phase::ToRelease { owner, op, cause, .. } => {
            format!("ToRelease by {owner} {op} because {cause}")
        }
    };
    let mut line = format!(
        "channel {} {} of {} {place} {} added at revision {}",
        spec.name, spec.pchannel, spec.collection, channel.term, channel.added
    );
    if let Some(due) = state.deadline(channel) {
        line.push_str(&format!(" deadline {due}"));
    }
    if let Some(placed) = &channel.placed_by {
        line.push_str(&format!(" placed by revision {} cause {}", placed.revision, placed.cause));
    }
    for former in &channel.former_owners {
        line.push_str(&format!(" former owner {former}"));
    }
    if let Some(committed) = &channel.committed {
        let bytes = committed.positions.len();
        line.push_str(&format!(" committed {bytes} bytes at revision {}", committed.revision));
    }
    line
}

fn dropped_line(name: &str, dropped: &Dropped) -> String {
    let mut line =
        format!("dropped {name} {} removed at revision {}", dropped.last_term, dropped.removed);
    for former in &dropped.former_owners {
        line.push_str(&format!(" former owner {former}"));
    }
    line
}

/// Reads what is left of a log, and replays it to compare the witnesses.
///
/// # Errors
/// When the directory is in use or cannot be read. Damage is in the report.
pub fn log_inspect(dir: &Path) -> Result<LogReport, Error> {
    let log = inspect_log(dir)?;
    let (readable_to, damage) = match replay(dir, &log, || until(None)) {
        Ok((_, beginning)) => (beginning.index, beginning.damage),
        Err(OfflineError::Damaged { detail, .. }) => (None, vec![detail]),
        Err(error) => return Err(error.into()),
    };
    let kept = log.kept();
    let entries = kept.iter().map(|entry| {
        let mut line = LogLine {
            index: entry.index,
            term: entry.term,
            kind: "blank",
            stamp_ms: None,
            attests: None,
            lines: Vec::new(),
        };
        match &entry.body {
            LogBody::Blank => {}
            LogBody::Membership(members) => {
                line.kind = "members";
                line.lines = members.iter().map(ToString::to_string).collect();
            }
            LogBody::Proposal { stamp_ms, attested, body } => {
                line.kind = "commands";
                line.stamp_ms = Some(*stamp_ms);
                line.attests = attested.map(|(index, _)| index);
                line.lines = match body.read() {
                    Ok(body) => commands(&body),
                    Err(error) => vec![format!("cannot be read: {error}")],
                };
            }
        }
        line
    });
    Ok(LogReport {
        member: log.member,
        cluster_id: log.cluster_id.clone(),
        format: log.format,
        vote: log.vote(),
        committed: log.committed(),
        purged: log.purged(),
        range: kept.first().zip(kept.last()).map(|(first, last)| (first.index, last.index)),
        high_water: log.high_water(),
        readable_to,
        damage,
        entries: entries.collect(),
    })
}

fn commands(body: &[u8]) -> Vec<String> {
    match state::codec::decode_batch(body) {
        Ok(batch) => batch
            .iter()
            .map(|request| match request.actor.as_str() {
                "" => request.command.to_string(),
                actor => format!("{} (by {actor})", request.command),
            })
            .collect(),
        Err(error) => vec![format!("{} bytes that cannot be read: {error}", body.len())],
    }
}
