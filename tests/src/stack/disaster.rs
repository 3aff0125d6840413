//! The worst day: a recover or restore, too early or in time, of a whole or damaged directory; then
//! old members come back. A ledger of numbered keys shows what each group holds.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use coordinator::replay::Past;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::{PutRequest, RangeRequest};
use proto::v1;
use proto::v1::admin_service_client::AdminServiceClient;
use proto::v1::change_members_request::Change;
use raft::offline::{self, LogBody};
use raft::{EntryMeta, Replay};
use restore::Backup;
use restore::destination::survivor::Recovery;
use state::epoch::Revision;
use tokio::time::{sleep, timeout};

use super::clients::{Client, KEYS, PATIENCE};
use super::net::Way;
use super::operator::{AGAIN, insist};
use super::seeds::Planted;
use super::world::{SPARE, World};

/// What some run must have met.
pub(super) const MET: &[&str] = &[
    "a recover is refused",
    "a restore is refused",
    "a copy is restored elsewhere",
    "a group is recovered",
    "a group is restored",
    "damage costs the end of the log",
    "one old member returns",
    "two old members return",
    "old members work out of reach",
    "a fence is lifted",
    "old members join the new group",
];
const LEDGER: usize = 16;
/// From when an old member can reach the successor.
const FENCED_WITHIN_MS: u64 = 2_000;
const NEVER: u64 = u64::MAX;

type Outcome<T = ()> = Result<T, String>;
type Sections = Vec<(u16, Bytes)>;

struct Disaster<'a> {
    world: &'a mut World,
    client: &'a Client,
    /// The machine of the new group, and the other two.
    new: usize,
    old: [usize; 2],
}

/// Begins with three members that are at rest.
pub(super) fn strike(world: &mut World, client: &Client) -> Outcome {
    let new = world.chance.index(3);
    let mut disaster = Disaster { world, client, new, old: [(new + 1) % 3, (new + 2) % 3] };
    disaster.act_too_early()?;
    let kept = disaster.replace_the_group()?;
    disaster.bring_back_old_members()?;
    disaster.tidy_up(kept)
}

impl Disaster<'_> {
    /// One member is down, and the others work.
    fn act_too_early(&mut self) -> Outcome {
        self.world.members[self.new].kill(NEVER);
        let dir = self.world.members[self.new].dir();
        self.write(self.old[0], "early".into())?;
        match self.world.chance.index(4) {
            0 => {
                let (_, sections) = self.read_backup(&dir)?;
                self.world.members[self.new].wipe();
                refused(self.restore(self.new, sections, 1), "is still running")?;
                self.world.met("a restore is refused");
                self.replace(self.new)?;
            }
            1 => {
                self.restore(SPARE - 1, self.read_backup(&dir)?.1, 9)?;
                self.world.pass(500)?;
                self.world.met("a copy is restored elsewhere");
            }
            _ => {
                refused(self.recover(dir), "the quorum is not lost")?;
                self.world.met("a recover is refused");
            }
        }
        self.world.members[SPARE - 1].wipe();
        self.world.members[self.new].back_at = 0;
        Ok(())
    }

    /// Returns how much of the ledger the new group has.
    fn replace_the_group(&mut self) -> Outcome<usize> {
        (0..LEDGER).try_for_each(|number| self.write(self.new, key(number)))?;
        (0..3).try_for_each(|at| self.must_have(at, LEDGER))?;
        // A follower may apply an entry before its own disk has it.
        self.world.pass(20)?;
        (0..3).for_each(|at| self.world.lose_power(at, NEVER));
        let dir = self.world.members[self.new].dir();
        let whole = self.world.chance.index(2 * LEDGER).min(LEDGER);
        damage(&dir, &key(whole));
        let keys = if self.world.chance.permille(500) {
            self.world.met("a group is recovered");
            self.recover(dir)?
        } else {
            self.world.met("a group is restored");
            let (keys, sections) = self.read_backup(&dir)?;
            self.world.members[self.new].wipe();
            self.restore(self.new, sections, 1)?;
            keys
        };
        self.world.members[self.new].back_at = 0;
        // The others are the registers, the key of `write_aside`, and "early".
        let kept = keys.saturating_sub(KEYS + 2);
        if kept < whole {
            return Err(format!("{whole} keys lie before the damage, but only {kept} are kept"));
        }
        if kept < LEDGER {
            self.world.met("damage costs the end of the log");
        }
        self.must_have(self.new, kept).map(|()| kept)
    }

    fn bring_back_old_members(&mut self) -> Outcome {
        let back = self.old[self.world.chance.index(3) / 2..].to_vec();
        back.iter().for_each(|at| self.world.members[*at].back_at = 0);
        let are_two = back.len() == 2;
        self.world.met(if are_two { "two old members return" } else { "one old member returns" });
        if are_two && self.world.chance.permille(600) {
            self.link(Way::Cut);
            self.write(back[0], "out of reach".into())?;
            self.world.met("old members work out of reach");
            self.link(Way::Open(2));
        }
        self.world.pass(FENCED_WITHIN_MS)?;
        back.iter().try_for_each(|at| self.must_be_silent(*at))?;
        // The fence outlasts a restart, also where the successor cannot be seen.
        self.link(Way::Refused);
        self.world.lose_power(back[0], 0);
        self.must_be_silent(back[0])?;
        self.link(Way::Open(2));
        refused(self.unfence(back[0]), "still runs")
    }

    fn tidy_up(&mut self, kept: usize) -> Outcome {
        if self.world.chance.permille(500) {
            self.world.members[self.new].wipe();
            for at in self.old {
                self.world.members[at].back_at = 0;
                self.unfence(at)?;
            }
            self.world.met("a fence is lifted");
            self.write(self.old[0], "undone".into())?;
            self.replace(self.new)?;
            return (0..3).try_for_each(|at| self.must_have(at, LEDGER));
        }
        for at in self.old {
            self.world.members[at].wipe();
            insist(self.world, self.client, Change::Add(self.world.members[at].address()))?;
        }
        self.world.met("old members join the new group");
        (0..3).try_for_each(|at| self.must_have(at, kept))
    }

    /// Between the machines of the two groups.
    fn link(&self, way: Way) {
        for old in self.old {
            self.world.net.set(old + 1, self.new + 1, way);
            self.world.net.set(self.new + 1, old + 1, way);
        }
    }

    fn replace(&mut self, at: usize) -> Outcome {
        let member = self.world.members[at].address().member;
        insist(self.world, self.client, Change::Replace(v1::Replacement { member, by: None }))
    }

    /// Returns the number of keys that it announced.
    fn recover(&mut self, dir: PathBuf) -> Outcome<usize> {
        let lineage = dir.join("lineage");
        let prepare = async move { Recovery::prepare(&dir, None, None).await };
        let recovery = self.world.wait_for("a recover", prepare)?.map_err(|it| it.to_string())?;
        let keys = recovery.backup.contents().keys;
        recovery.finish(1).map_err(|error| error.to_string())?;
        if self.client.planted == Some(Planted::MissingFence) {
            fs::remove_file(lineage).unwrap();
        }
        Ok(keys)
    }

    /// With the number of keys that it announces.
    fn read_backup(&self, dir: &Path) -> Outcome<(usize, Sections)> {
        let backup = Backup::read(dir, None).map_err(|error| error.to_string())?;
        let (mut keys, mut sections) = (backup.contents().keys, Sections::new());
        let mut keep = |kind, bytes: &[u8]| {
            sections.push((kind, bytes.to_vec().into()));
            Ok::<(), state::snapshot::DigestMismatch>(())
        };
        backup.write(&mut keep).unwrap();
        let is_ancestry = |kind: u16| kind & state::snapshot::OPTIONAL != 0;
        if self.client.planted == Some(Planted::MissingFence) {
            sections.retain(|(kind, _)| !is_ancestry(*kind));
        }
        if self.client.planted == Some(Planted::UncheckedHole) {
            sections.retain(|(kind, _)| is_ancestry(*kind));
            keys = replay_over_holes(dir, &mut sections);
        }
        Ok((keys, sections))
    }

    fn restore(&mut self, at: usize, sections: Sections, generation: u32) -> Outcome {
        let members = vec![self.world.members[at].address()];
        let mut messages = vec![v1::RestoreRequest { members, generation, ..Default::default() }];
        messages.extend(sections.into_iter().map(|(kind, section)| v1::RestoreRequest {
            section_kind: kind.into(),
            section,
            ..Default::default()
        }));
        self.wait_until_up(at)?;
        let mut member = self.client.maintenance(at);
        let restore = async move { member.restore(tokio_stream::iter(messages)).await };
        self.world.wait_for("a restore", restore)?.map(drop).map_err(|no| no.to_string())
    }

    fn unfence(&mut self, at: usize) -> Outcome {
        self.wait_until_up(at)?;
        let mut member = self.client.maintenance(at);
        let unfence = async move { member.unfence(v1::UnfenceRequest {}).await };
        self.world.wait_for("an unfence", unfence)?.map(drop).map_err(|no| no.to_string())
    }

    fn wait_until_up(&mut self, at: usize) -> Outcome {
        let mut member = self.client.maintenance(at);
        self.world.wait_for("a start", async move {
            while answer(member.identify(v1::IdentifyRequest {})).await.is_none() {}
        })
    }

    fn write(&mut self, at: usize, key: Bytes) -> Outcome {
        let mut keys = KvClient::new(self.client.ports[at][0].clone());
        self.world.wait_for(&format!("a write of {key:?}"), async move {
            let put = PutRequest { key, ..PutRequest::default() };
            while answer(keys.put(put.clone())).await.is_none() {}
        })
    }

    /// Exactly the first so many keys of the ledger.
    fn must_have(&mut self, at: usize, count: usize) -> Outcome {
        let mut keys = KvClient::new(self.client.ports[at][0].clone());
        let found = self.world.wait_for("the ledger", async move {
            loop {
                if let Some(found) = answer(keys.range(ledger(false))).await {
                    return found.kvs.into_iter().map(|entry| entry.key).collect::<Vec<_>>();
                }
            }
        })?;
        if found.iter().cloned().eq((0..count).map(key)) {
            return Ok(());
        }
        Err(format!("member {} has not the first {count} keys, but {found:?}", at + 1))
    }

    fn must_be_silent(&mut self, at: usize) -> Outcome {
        let [etcd, client] = self.client.ports[at].clone();
        let (mut keys, mut admin) = (KvClient::new(etcd), AdminServiceClient::new(client));
        let put = PutRequest { key: "fenced".into(), ..PutRequest::default() };
        let read =
            Some(v1::ReadOptions { consistency: v1::Consistency::Stale.into(), min_revision: 0 });
        let answers = self.world.wait_for("refusals", async move {
            let mut answers = false;
            // The first call may only find that its connection is gone.
            for _ in 0..2 {
                answers |= answer(keys.range(ledger(true))).await.is_some()
                    | answer(keys.put(put.clone())).await.is_some()
                    | answer(admin.get_settings(v1::GetSettingsRequest { read })).await.is_some();
            }
            answers
        })?;
        if answers { Err(format!("member {} serves a replaced group", at + 1)) } else { Ok(()) }
    }
}

/// Pauses if there is none.
async fn answer<T>(call: impl Future<Output = tonic::Result<tonic::Response<T>>>) -> Option<T> {
    if let Ok(Ok(answer)) = timeout(PATIENCE, call).await {
        return Some(answer.into_inner());
    }
    sleep(AGAIN).await;
    None
}

fn refused<T: std::fmt::Debug>(outcome: Outcome<T>, because: &str) -> Outcome {
    match outcome {
        Err(why) if why.contains(because) => Ok(()),
        other => Err(format!("not refused with {because:?}: {other:?}")),
    }
}

fn key(number: usize) -> Bytes {
    format!("ledger-{number:02}").into()
}

fn ledger(serializable: bool) -> RangeRequest {
    RangeRequest { key: key(0), range_end: key(LEDGER), serializable, ..RangeRequest::default() }
}

/// Changes a byte of the write of this key, if the journal has it.
fn damage(dir: &Path, key: &[u8]) {
    for file in fs::read_dir(dir.join("journal")).unwrap().map(|entry| entry.unwrap().path()) {
        let mut bytes = if file.is_file() { fs::read(&file).unwrap() } else { continue };
        // The rest is zeros.
        if let Some(at) = bytes.windows(key.len()).take(32 << 10).position(|found| found == key) {
            bytes[at] ^= 1;
            fs::write(file, bytes).unwrap();
        }
    }
}

/// See [`Planted::UncheckedHole`]. Returns the number of keys.
fn replay_over_holes(dir: &Path, sections: &mut Sections) -> usize {
    let (mut past, mut next) = (Past::until(Revision(u64::MAX)), 0);
    if let Some((path, _)) = offline::list_snapshots(dir).unwrap().first() {
        let mut snapshot = offline::open_snapshot(path).unwrap();
        past.restore(&mut snapshot).unwrap();
        next = snapshot.header.index + 1;
    }
    for entry in offline::inspect_log(dir).unwrap().entries_from(next) {
        if let LogBody::Proposal { stamp_ms, body, .. } = &entry.body {
            let meta = EntryMeta { index: entry.index, term: entry.term, stamp_ms: *stamp_ms };
            past.apply(&meta, &body.read().unwrap()).unwrap();
        }
    }
    let written = state::snapshot::write(&past.state, &mut |kind, bytes| {
        sections.push((kind, Bytes::copy_from_slice(bytes)));
        Ok::<(), state::snapshot::DigestMismatch>(())
    });
    written.map(|()| past.state.keys().len()).unwrap()
}
