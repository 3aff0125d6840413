//! What a verdict consists of: the reasons there are, how grave each is, and what was found.
//! Names of reasons are labels of metrics and values in JSON: they must stay.

use std::collections::BTreeMap;

/// Findings of one reason that are put into words; further ones are only counted.
const LISTED_MAX: usize = 100;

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

/// One table, so that no reason can be missing from the metrics.
macro_rules! reasons {
    ($($reason:ident $name:literal $severity:ident,)+) => {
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
        }
    };
}

reasons! {
    MembersDiffer "members_differ" Damaged,
    InvariantBroken "invariant_broken" Damaged,
    MemberShutOut "member_shut_out" Unwell,
    OldMemberRunning "old_member_running" Unwell,
    NoGroup "no_group" Unwell,
    DiskStalled "disk_stalled" Unwell,
    NoQuorum "no_quorum" Unwell,
    CommitStalled "commit_stalled" Unwell,
    NotCaughtUp "not_caught_up" Unwell,
    CertificateEnded "certificate_ended" Unwell,
    DiskLow "disk_low" Unwell,
    QuotaFull "quota_full" Unwell,
    AlarmRaised "alarm_raised" Unwell,
    Switching "switching" Unwell,
    MilvusUnsupported "milvus_unsupported" Unwell,
    CollectionUnreadable "collection_unreadable" Unwell,
    MilvusLoadWaiting "milvus_load_waiting" Unwell,
    ReplicaWithoutNode "replica_without_node" Unwell,
    ChannelsWithoutNode "channels_without_node" Unwell,
    WorkerContested "worker_contested" Unwell,
    WorkerSilent "worker_silent" Unwell,
    MemberDiskStalled "member_disk_stalled" Warning,
    MemberAway "member_away" Warning,
    LinkDown "link_down" Warning,
    LinkSlow "link_slow" Warning,
    MemberLags "member_lags" Warning,
    EtcdDataNearby "etcd_data_nearby" Warning,
    BackupFailing "backup_failing" Warning,
    BackupForked "backup_forked" Warning,
    BackupLate "backup_late" Warning,
    QuotaLow "quota_low" Warning,
    MemoryLow "memory_low" Warning,
    Importing "importing" Warning,
    MilvusSegmentsLost "milvus_segments_lost" Warning,
    MilvusCleanupOff "milvus_cleanup_off" Warning,
    ClockSkew "clock_skew" Warning,
    Learner "learner" Warning,
    TwoVoters "two_voters" Warning,
    WorkerRestarting "worker_restarting" Warning,
    ReplicaIncomplete "replica_incomplete" Warning,
    ReplicasShareZone "replicas_share_zone" Warning,
    LoadFailing "load_failing" Warning,
    MilvusHandover "milvus_handover" Warning,
    CatalogueStale "catalogue_stale" Warning,
    MilvusUpgrading "milvus_upgrading" Warning,
    WorkerDead "worker_dead" Warning,
    CertificateEnds "certificate_ends" Warning,
    CertificateUnusable "certificate_unusable" Warning,
    Insecure "insecure" Warning,
    MilvusProcessDown "milvus_process_down" Note,
    MilvusSessionStale "milvus_session_stale" Note,
    MilvusSessionUnheard "milvus_session_unheard" Note,
    MilvusOnlyStandby "milvus_only_standby" Note,
    MilvusRoleMissing "milvus_role_missing" Note,
    MilvusChannelOrphaned "milvus_channel_orphaned" Note,
    MilvusChannelStuck "milvus_channel_stuck" Note,
    MilvusBroadcastStuck "milvus_broadcast_stuck" Note,
    MilvusCheckpointHeld "milvus_checkpoint_held" Note,
    MilvusCheckpointStalled "milvus_checkpoint_stalled" Note,
    MilvusRecovering "milvus_recovering" Note,
    DiskWasStalled "disk_was_stalled" Note,
    CallerTurnedAway "caller_turned_away" Note,
    MilvusNeedsConsent "milvus_needs_consent" Note,
    MilvusBeganEmpty "milvus_began_empty" Note,
    MilvusSettingIgnored "milvus_setting_ignored" Note,
    MilvusAbsent "milvus_absent" Note,
    MilvusUnencrypted "milvus_unencrypted" Note,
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
    /// How far the continuous backup is, if there is one.
    pub backup: Option<proto::members::Backup>,
}

#[derive(Debug, Default)]
struct Found {
    count: usize,
    listed: Vec<Finding>,
}

impl Verdict {
    /// Counts a finding; `words` gives its text and remedy, if it is listed.
    pub fn add<T, R>(&mut self, reason: Reason, words: impl FnOnce() -> (T, R))
    where
        T: Into<String>,
        R: Into<String>,
    {
        let found = self.found.entry(reason).or_default();
        found.count += 1;
        if found.count <= LISTED_MAX {
            let (text, remedy) = words();
            found.listed.push(Finding { reason, text: text.into(), remedy: remedy.into() });
        }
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
        self.found.into_iter().flat_map(|(reason, Found { count, listed })| {
            let more = (count > LISTED_MAX).then(|| Finding {
                reason,
                text: format!("and {} more", count - LISTED_MAX),
                remedy: String::from("as for those above"),
            });
            listed.into_iter().chain(more)
        })
    }
}
