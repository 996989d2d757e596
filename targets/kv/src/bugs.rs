//! Planted bugs: small, realistic defects for testing the harness itself.
//!
//! A configuration enables at most one (for example [`paxos::Config::bug`](crate::paxos::Config::bug)), and none by
//! default. Each bug is a single marked condition next to the correct path, and costs one comparison when disabled.
//! `docs/bugs.md` lists the bugs and how quickly each is found.

mod catalogue;

use std::fmt;

use duress_target_api::wal::{self, LogCorruption, Recovered, Tail};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A planted bug. See [`description`](Bug::description) for the behaviour of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Bug {
    AckBeforeDurable,
    LeaderCountsItselfBeforeDurable,
    PromiseBeforeDurable,
    LostBallotOnRestart,
    LastRecordDroppedOnRestart,
    TornRecordTakenAsValid,
    AcceptorForgetsAfterSnapshot,
    AcceptWithoutCheckingPromise,
    HighestAcceptedBallotIgnored,
    VoteCountedTwice,
    OffByOneMajority,
    DuellingProposers,
    CommitIndexRegresses,
    ReadBeforeApply,
    StaleLeaseAfterLeaderChange,
    LeaseIgnoresClockDrift,
    LeaseCountedFromAnswer,
    LeaseGrantLostOnRestart,
    RetryAppliedTwice,
    ClientTableLostInSnapshot,
    PromotionWithoutCatchUp,
    DeposedPrimaryStillAcks,
    AsyncAckDuringViewChange,
    LogTruncatedPastCommit,
    BackupAnswersReads,
    BackupDroppedWithoutFencing,
    QuorumsDoNotOverlap,
    ReadRepairWritesOlderTag,
    TieBrokenByArrival,
    LifeReusedAfterRestart,
    FencingTokenReused,
    LockReleasedByStaleHolder,
    LeaseRenewedAfterExpiry,
    LockLeaseForgottenOnRestart,
    AcceptanceOutlivesPromise,
    ReadJoinsRoundUnderWay,
    AnswersToOlderBallotCount,
    LeaseFromOneAnswer,
    CandidateIgnoresOwnGrant,
    AppendsBehindTornTail,
    LongerRenewalNotWritten,
    SnapshotReplacesWholeLog,
    SealingRoundLeftOut,
    WriteSkewLetThrough,
    UncommittedRead,
    LostUpdateAtRetry,
    StaleSnapshotAfterFailOver,
    QuorumSizeNotUpdated,
    WipedNodeKeepsIdentity,
    ReacceptKeepsOldBallot,
    RoundEchoedToNextLeader,
    SnapshotRelabelsOpenEntries,
    LeaseCheckedOnlyInPreVote,
    GrantKeepsOldHolder,
    PreVoteCountedAsVote,
    TruncatedEntriesReappear,
    LongestLogWinsAfterOutage,
    WitnessRevealsUnsyncedRuling,
    WriteBackTimeoutIgnored,
}

/// A mode of the bundled service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// [`paxos`](crate::paxos).
    Paxos,
    /// [`primary_backup`](crate::primary_backup).
    PrimaryBackup,
    /// [`quorum`](crate::quorum).
    Quorum,
}

impl Mode {
    /// The mode's name: `paxos`, `primary-backup`, `quorum`.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Paxos => "paxos",
            Mode::PrimaryBackup => "primary-backup",
            Mode::Quorum => "quorum",
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A fault required to expose a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Trigger {
    /// Processes crash and restart without losing writes.
    Crash,
    /// Nodes lose what they have not synced. A plain crash does not show the bug.
    PowerLoss,
    /// Links are cut.
    Partition,
    /// Processes are paused and resumed.
    Pause,
    /// Monotonic clocks run at different rates.
    ClockDrift,
    /// Messages between nodes are delayed, duplicated or reordered.
    Network,
    /// Syncs are slow.
    SlowDisk,
    /// Nodes are added or replaced.
    Membership,
}

impl Trigger {
    /// A human-readable name.
    pub fn name(self) -> &'static str {
        match self {
            Trigger::Crash => "kill",
            Trigger::PowerLoss => "power loss",
            Trigger::Partition => "partition",
            Trigger::Pause => "pause",
            Trigger::ClockDrift => "clock drift",
            Trigger::Network => "delay, duplicates, reordering",
            Trigger::SlowDisk => "slow disk",
            Trigger::Membership => "membership changes",
        }
    }
}

/// The workload that shows a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Workload {
    /// Reads and writes (with cas, where the mode has it) of registers.
    Register,
    Lock,
    /// Transactions that append to lists and read them.
    ListAppend,
    /// Transactions that read a group of registers and write one of it.
    WriteSkew,
}

impl Workload {
    /// The workload's name: `register`, `lock`, ….
    pub fn name(self) -> &'static str {
        match self {
            Workload::Register => "register",
            Workload::Lock => "lock",
            Workload::ListAppend => "list-append",
            Workload::WriteSkew => "write-skew",
        }
    }
}

/// The conditions that expose a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BugConditions {
    pub workload: Workload,
    /// The required faults, normally all together. Empty if load alone suffices.
    pub triggers: &'static [Trigger],
    /// Required non-default options as (mode, name, value), named as in the mode's `Config`.
    pub options: &'static [(Mode, &'static str, &'static str)],
    /// Whether clients must retry on another node after a short timeout.
    pub retries: bool,
}

impl Bug {
    /// Every bug, in the order of the catalogue.
    pub const ALL: &'static [Bug] = &catalogue::ALL;

    /// The bug's kebab-case name.
    pub fn name(self) -> &'static str {
        self.entry().name
    }

    /// Looks up a bug by name.
    pub fn from_name(name: &str) -> Option<Bug> {
        Bug::ALL.iter().copied().find(|bug| bug.name() == name)
    }

    /// The modes in which the bug has an effect.
    pub fn modes(self) -> &'static [Mode] {
        self.entry().modes
    }

    /// A one-line description of the defect.
    pub fn description(self) -> &'static str {
        self.entry().description
    }

    /// A similar public incident or known defect or, failing that, the published rule that the bug violates.
    pub fn resembles(self) -> &'static str {
        self.entry().resembles
    }

    /// The conditions that expose the bug.
    pub fn needs(self) -> &'static BugConditions {
        &self.entry().needs
    }

    fn entry(self) -> &'static catalogue::Entry {
        &catalogue::ENTRIES[self as usize]
    }
}

/// Reads a node's log.
pub(crate) fn read_log<R: DeserializeOwned>(bug: Option<Bug>, bytes: &[u8]) -> Result<Recovered<R>, LogCorruption> {
    if bug == Some(Bug::TornRecordTakenAsValid) {
        return Ok(wal::recover_unchecked(bytes));
    }
    let mut recovered = wal::recover(bytes)?;
    if bug == Some(Bug::AppendsBehindTornTail) && recovered.tail == Tail::Torn {
        recovered.length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        recovered.tail = Tail::Clean;
    }
    Ok(recovered)
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
