//! What a verdict consists of: the reasons there are, how grave each is, and what was found.
//! Names of reasons are labels of metrics and values in JSON: they must stay.

use std::collections::{BTreeMap, BTreeSet};

use state::ids::CollectionId;

use super::explanations::{keys, members, milvus, query_coordinator, workers};
use super::pods::Pod;
use crate::manual::Explanation;

/// Findings of one reason that are put into words; further ones are only counted.
const LISTED_MAX: usize = 100;
/// Further collections that are named in the line of a cause.
const NAMED_MAX: usize = 5;

/// How grave a finding is, least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Worth knowing, and no fault.
    Note,
    /// Everything works, with less in reserve than there should be.
    Warning,
    /// Something does not work.
    Unwell,
    /// Data cannot be trusted.
    Damaged,
}

impl Severity {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Unwell => "unwell",
            Self::Damaged => "damaged",
        }
    }
}

/// One table, so that no reason can be missing from the metrics or from the manual.
macro_rules! reasons {
    ($($reason:ident $name:literal $severity:ident $explanation:path,)+) => {
        /// A kind of finding, in the order in which they are told.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($reason,)+
        }

        impl Reason {
            pub const ALL: &[Self] = &[$(Self::$reason,)+];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$reason => $name,)+
                }
            }

            pub const fn severity(self) -> Severity {
                match self {
                    $(Self::$reason => Severity::$severity,)+
                }
            }

            pub const fn explanation(self) -> Explanation {
                match self {
                    $(Self::$reason => $explanation,)+
                }
            }
        }
    };
}

reasons! {
    MembersDiffer "members_differ" Damaged members::MEMBERS_DIFFER,
    InvariantBroken "invariant_broken" Damaged members::INVARIANT_BROKEN,
    MemberShutOut "member_shut_out" Unwell members::MEMBER_SHUT_OUT,
    OldMemberRunning "old_member_running" Unwell members::OLD_MEMBER_RUNNING,
    NoGroup "no_group" Unwell members::NO_GROUP,
    DiskStalled "disk_stalled" Unwell members::DISK_STALLED,
    NoQuorum "no_quorum" Unwell members::NO_QUORUM,
    CommitStalled "commit_stalled" Unwell members::COMMIT_STALLED,
    NotCaughtUp "not_caught_up" Unwell members::NOT_CAUGHT_UP,
    CertificateEnded "certificate_ended" Unwell members::CERTIFICATE_ENDED,
    DiskLow "disk_low" Unwell members::DISK_LOW,
    QuotaFull "quota_full" Unwell keys::QUOTA_FULL,
    AlarmRaised "alarm_raised" Unwell keys::ALARM_RAISED,
    Switching "switching" Unwell keys::SWITCHING,
    MilvusUnsupported "milvus_unsupported" Unwell query_coordinator::MILVUS_UNSUPPORTED,
    CollectionUnreadable "collection_unreadable" Unwell workers::COLLECTION_UNREADABLE,
    MilvusLoadWaiting "milvus_load_waiting" Unwell query_coordinator::MILVUS_LOAD_WAITING,
    ReplicaWithoutNode "replica_without_node" Unwell workers::REPLICA_WITHOUT_NODE,
    ChannelsWithoutNode "channels_without_node" Unwell workers::CHANNELS_WITHOUT_NODE,
    WorkerContested "worker_contested" Unwell workers::WORKER_CONTESTED,
    WorkerSilent "worker_silent" Unwell workers::WORKER_SILENT,
    MemberDiskStalled "member_disk_stalled" Warning members::MEMBER_DISK_STALLED,
    MemberAway "member_away" Warning members::MEMBER_AWAY,
    NameUnresolved "name_unresolved" Warning members::NAME_UNRESOLVED,
    LinkDown "link_down" Warning members::LINK_DOWN,
    LinkSlow "link_slow" Warning members::LINK_SLOW,
    MemberLags "member_lags" Warning members::MEMBER_LAGS,
    EtcdDataNearby "etcd_data_nearby" Warning keys::ETCD_DATA_NEARBY,
    BackupFailing "backup_failing" Warning keys::BACKUP_FAILING,
    BackupForked "backup_forked" Warning keys::BACKUP_FORKED,
    BackupLate "backup_late" Warning keys::BACKUP_LATE,
    BackupVanished "backup_vanished" Warning keys::BACKUP_VANISHED,
    BackupShared "backup_shared" Warning keys::BACKUP_SHARED,
    QuotaLow "quota_low" Warning keys::QUOTA_LOW,
    MemoryLow "memory_low" Warning keys::MEMORY_LOW,
    Importing "importing" Warning keys::IMPORTING,
    MilvusSegmentsLost "milvus_segments_lost" Warning milvus::MILVUS_SEGMENTS_LOST,
    MilvusCleanupOff "milvus_cleanup_off" Warning milvus::MILVUS_CLEANUP_OFF,
    ClockSkew "clock_skew" Warning members::CLOCK_SKEW,
    Learner "learner" Warning members::LEARNER,
    TwoVoters "two_voters" Warning members::TWO_VOTERS,
    WorkerRestarting "worker_restarting" Warning workers::WORKER_RESTARTING,
    ItemQuarantined "item_quarantined" Warning workers::ITEM_QUARANTINED,
    ReplicaIncomplete "replica_incomplete" Warning workers::REPLICA_INCOMPLETE,
    ReplicasShareZone "replicas_share_zone" Warning workers::REPLICAS_SHARE_ZONE,
    LoadFailing "load_failing" Warning workers::LOAD_FAILING,
    OnDemandWaiting "on_demand_waiting" Warning workers::ON_DEMAND_WAITING,
    HandOffStalled "hand_off_stalled" Warning workers::HAND_OFF_STALLED,
    HandOverStalled "hand_over_stalled" Warning workers::HAND_OVER_STALLED,
    GarbageFull "garbage_full" Warning workers::GARBAGE_FULL,
    GarbageUnconfirmed "garbage_unconfirmed" Warning workers::GARBAGE_UNCONFIRMED,
    BackupOutlastsFiles "backup_outlasts_files" Warning workers::BACKUP_OUTLASTS_FILES,
    MilvusHandover "milvus_handover" Warning query_coordinator::MILVUS_HANDOVER,
    CatalogueStale "catalogue_stale" Warning query_coordinator::CATALOGUE_STALE,
    MilvusUpgrading "milvus_upgrading" Warning query_coordinator::MILVUS_UPGRADING,
    WorkerDead "worker_dead" Warning workers::WORKER_DEAD,
    CertificateEnds "certificate_ends" Warning members::CERTIFICATE_ENDS,
    CertificateUnusable "certificate_unusable" Warning members::CERTIFICATE_UNUSABLE,
    Insecure "insecure" Warning members::INSECURE,
    MilvusProcessUnregistered "milvus_process_unregistered" Note milvus::MILVUS_UNREGISTERED,
    MilvusChannelSegmentStale "milvus_channel_segment_stale" Note milvus::MILVUS_SEGMENT_STALE,
    MilvusConnectionStuck "milvus_connection_stuck" Note milvus::MILVUS_CONNECTION_STUCK,
    MilvusProcessDown "milvus_process_down" Note milvus::MILVUS_PROCESS_DOWN,
    MilvusSessionStale "milvus_session_stale" Note milvus::MILVUS_SESSION_STALE,
    MilvusSessionUnheard "milvus_session_unheard" Note milvus::MILVUS_SESSION_UNHEARD,
    MilvusOnlyStandby "milvus_only_standby" Note milvus::MILVUS_ONLY_STANDBY,
    MilvusRoleMissing "milvus_role_missing" Note milvus::MILVUS_ROLE_MISSING,
    MilvusChannelOrphaned "milvus_channel_orphaned" Note milvus::MILVUS_CHANNEL_ORPHANED,
    MilvusChannelStuck "milvus_channel_stuck" Note milvus::MILVUS_CHANNEL_STUCK,
    MilvusBroadcastStuck "milvus_broadcast_stuck" Note milvus::MILVUS_BROADCAST_STUCK,
    MilvusCheckpointHeld "milvus_checkpoint_held" Note milvus::MILVUS_CHECKPOINT_HELD,
    MilvusCheckpointStalled "milvus_checkpoint_stalled" Note milvus::MILVUS_CHECKPOINT_STALLED,
    MilvusRecovering "milvus_recovering" Note milvus::MILVUS_RECOVERING,
    HandOffSlow "hand_off_slow" Note workers::HAND_OFF_SLOW,
    LevelCanRise "level_can_rise" Note members::LEVEL_CAN_RISE,
    DiskWasStalled "disk_was_stalled" Note members::DISK_WAS_STALLED,
    CallerTurnedAway "caller_turned_away" Note members::CALLER_TURNED_AWAY,
    MilvusNeedsConsent "milvus_needs_consent" Note milvus::MILVUS_NEEDS_CONSENT,
    MilvusBeganEmpty "milvus_began_empty" Note milvus::MILVUS_BEGAN_EMPTY,
    MilvusSettingIgnored "milvus_setting_ignored" Note query_coordinator::MILVUS_SETTING_IGNORED,
    MilvusAbsent "milvus_absent" Note query_coordinator::MILVUS_ABSENT,
    MilvusUnencrypted "milvus_unencrypted" Note query_coordinator::MILVUS_UNENCRYPTED,
}

/// Something that is wrong, and what mends it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub reason: Reason,
    pub text: String,
    pub remedy: String,
}

/// Everything that was found.
#[derive(Debug, Default)]
pub struct Verdict {
    found: BTreeMap<Reason, Found>,
    pod: Option<Pod>,
    /// How far the continuous backup is, if there is one.
    pub backup: Option<proto::members::Backup>,
}

/// A finding about one collection, which others may have for the same cause.
#[derive(Debug)]
pub struct Shared<'a> {
    /// Findings of one reason are told in one line if this is the same.
    pub cause: String,
    pub collection: CollectionId,
    pub name: &'a str,
    pub missing_bytes: u64,
}

#[derive(Debug, Default)]
struct Found {
    count: usize,
    listed: Vec<Finding>,
    /// In the order in which they were found.
    causes: Vec<Cause>,
    /// Findings whose cause is not among those.
    unlisted: usize,
}

#[derive(Debug)]
struct Cause {
    /// None: nothing else can share it.
    key: Option<String>,
    first: Finding,
    collections: BTreeSet<CollectionId>,
    /// Of the first few after the first.
    names: Vec<String>,
    missing_bytes: u64,
}

impl Cause {
    fn finding(&self) -> Finding {
        let mut finding = self.first.clone();
        let (others, names) = (self.collections.len().saturating_sub(1), self.names.join(", "));
        let likewise = match others {
            0 => return finding,
            1..=NAMED_MAX => format!("; the same goes for {names}"),
            _ => format!("; the same goes for {others} more collections, such as {names}"),
        };
        finding.text.push_str(&likewise);
        if self.missing_bytes > 0 {
            finding.text =
                format!("{}; in all, {} bytes are missing", finding.text, self.missing_bytes);
        }
        finding
    }
}

impl Verdict {
    /// Without findings so far. In a pod, remedies are commands of `kubectl` and `helm`.
    #[must_use]
    pub fn in_pod(pod: Option<Pod>) -> Self {
        Self { pod, ..Self::default() }
    }

    #[must_use]
    pub const fn pod(&self) -> Option<&Pod> {
        self.pod.as_ref()
    }

    /// Counts a finding; `words` gives its text and remedy, if it is listed.
    pub fn add<T, R>(&mut self, reason: Reason, words: impl FnOnce() -> (T, R))
    where
        T: Into<String>,
        R: Into<String>,
    {
        self.record(reason, None, words);
    }

    /// The same for a finding that many collections may have.
    pub fn add_shared<T, R>(
        &mut self,
        reason: Reason,
        of: Shared<'_>,
        words: impl FnOnce() -> (T, R),
    ) where
        T: Into<String>,
        R: Into<String>,
    {
        self.record(reason, Some(of), words);
    }

    fn record<T, R>(
        &mut self,
        reason: Reason,
        of: Option<Shared<'_>>,
        words: impl FnOnce() -> (T, R),
    ) where
        T: Into<String>,
        R: Into<String>,
    {
        let found = self.found.entry(reason).or_default();
        found.count += 1;
        let has_room = found.causes.len() < LISTED_MAX;
        let key = of.as_ref().map(|it| &it.cause);
        let known = found.causes.iter_mut().find(|it| key.is_some() && it.key.as_ref() == key);
        let is_first = known.is_none() && has_room;
        match known.zip(of.as_ref()) {
            Some((cause, of)) => {
                cause.missing_bytes = cause.missing_bytes.saturating_add(of.missing_bytes);
                if cause.collections.insert(of.collection) && cause.names.len() < NAMED_MAX {
                    cause.names.push(of.name.to_owned());
                }
            }
            None => found.unlisted += usize::from(!has_room),
        }
        if found.count > LISTED_MAX && !is_first {
            return;
        }
        let (text, remedy) = words();
        let remedy: String = remedy.into();
        let remedy = self.pod.as_ref().map(|pod| pod.run_here(&remedy)).unwrap_or(remedy);
        let first = Finding { reason, text: text.into(), remedy };
        found.listed.extend((found.count <= LISTED_MAX).then(|| first.clone()));
        found.causes.extend(is_first.then(|| Cause {
            first,
            collections: of.iter().map(|it| it.collection).collect(),
            names: Vec::new(),
            missing_bytes: of.as_ref().map_or(0, |it| it.missing_bytes),
            key: of.map(|it| it.cause),
        }));
    }

    /// For whoever knows more about this reason than the one who found it.
    pub fn withdraw(&mut self, reason: Reason) {
        self.found.remove(&reason);
    }

    /// Of the gravest finding; none: there are notes at most.
    pub fn severity(&self) -> Option<Severity> {
        self.found.keys().map(|reason| reason.severity()).max().filter(|it| *it > Severity::Note)
    }

    /// Whether everything works; there may be warnings.
    pub fn is_healthy(&self) -> bool {
        self.severity() <= Some(Severity::Warning)
    }

    pub fn count(&self, reason: Reason) -> usize {
        self.found.get(&reason).map_or(0, |found| found.count)
    }

    /// The findings, gravest first.
    pub fn into_findings(self) -> impl Iterator<Item = Finding> {
        self.found.into_iter().flat_map(|(reason, Found { count, listed, .. })| {
            listed.into_iter().chain(more(reason, count.saturating_sub(LISTED_MAX)))
        })
    }

    /// The same, but one for all collections that have the same cause.
    pub fn causes(&self) -> impl Iterator<Item = Finding> {
        self.found.iter().flat_map(|(reason, found)| {
            found.causes.iter().map(Cause::finding).chain(more(*reason, found.unlisted))
        })
    }
}

fn more(reason: Reason, count: usize) -> Option<Finding> {
    let remedy = String::from("as for those above");
    (count > 0).then(|| Finding { reason, text: format!("and {count} more"), remedy })
}
