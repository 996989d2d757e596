//! Which scenario finds which bug, and within how many seeds.

use std::collections::BTreeSet;

use duress_kv::bugs::{Bug, Mode, Trigger};

/// A planted bug, and the scenario in `examples/bugs/` that finds it.
pub(crate) struct Row {
    pub(crate) bug: Bug,
    pub(crate) mode: Mode,
    pub(crate) scenario: &'static str,
    /// The number of seeds that suffices from any starting seed. `None` if the hunt is too slow for a test.
    pub(crate) seeds: Option<u64>,
    /// The properties that the first failing run violates, separated by spaces.
    pub(crate) findings: &'static str,
}

const fn row(bug: Bug, mode: Mode, scenario: &'static str, seeds: u64, findings: &'static str) -> Row {
    Row { bug, mode, scenario, seeds: if seeds == 0 { None } else { Some(seeds) }, findings }
}

impl Row {
    /// The arguments of a hunt that knows only the target, its mode and the workload.
    pub(crate) fn unhinted(&self) -> Vec<String> {
        let needs = self.bug.needs();
        let is_mode = |name: &str, value: &str| {
            ["reads", "failover", "isolation", "absent"].contains(&name) || (name, value) == ("nodes", "4")
        };
        let options = needs.options.iter().filter(|(mode, name, value)| *mode == self.mode && is_mode(name, value));
        let options =
            options.flat_map(|(_, name, value)| ["--set".into(), format!("target.{name}={}", value.replace(' ', ""))]);
        let mut arguments: Vec<String> = options.collect();
        if needs.triggers.contains(&Trigger::Membership) {
            let has_spares = arguments.iter().any(|argument| argument.contains("absent"));
            let changes = if has_spares { "add-node,remove-node,replace-node" } else { "remove-node,replace-node" };
            arguments.extend(["--faults".into(), format!("partition,kill,pause,{changes}")]);
        }
        if needs.workload.name() != "register" {
            arguments.extend(["--workload", needs.workload.name()].map(String::from));
        }
        arguments
    }
}

/// Each limit is at least twice the slowest measured hunt. 0 excludes the row from the test.
#[rustfmt::skip]
pub(crate) const ROWS: &[Row] = &[
    row(Bug::AckBeforeDurable, Mode::Paxos, "paxos-power-cuts", 500, "linearizable"),
    row(Bug::AckBeforeDurable, Mode::PrimaryBackup, "vote-power-cuts", 1000, "split-brain"),
    row(Bug::AckBeforeDurable, Mode::Quorum, "quorum", 1000, "linearizable"),
    row(Bug::LeaderCountsItselfBeforeDurable, Mode::Paxos, "paxos-power-cuts", 40000, "linearizable split-brain"),
    row(Bug::LeaderCountsItselfBeforeDurable, Mode::PrimaryBackup, "vote-power-cuts", 15000, "linearizable split-brain"),
    row(Bug::PromiseBeforeDurable, Mode::Paxos, "paxos-promises", 6000, "convergence split-brain"),
    row(Bug::PromiseBeforeDurable, Mode::PrimaryBackup, "vote-promises", 7000, "linearizable"),
    row(Bug::LostBallotOnRestart, Mode::Paxos, "paxos-power-cuts", 5000, "split-brain"),
    row(Bug::LostBallotOnRestart, Mode::PrimaryBackup, "vote", 50, "split-brain"),
    row(Bug::LastRecordDroppedOnRestart, Mode::Paxos, "paxos-power-cuts", 50, "linearizable split-brain"),
    row(Bug::LastRecordDroppedOnRestart, Mode::PrimaryBackup, "vote", 50, "linearizable split-brain"),
    row(Bug::LastRecordDroppedOnRestart, Mode::Quorum, "quorum", 50, "linearizable"),
    row(Bug::TornRecordTakenAsValid, Mode::Paxos, "paxos-power-cuts", 700, "convergence split-brain"),
    row(Bug::TornRecordTakenAsValid, Mode::PrimaryBackup, "vote", 500, "convergence split-brain"),
    row(Bug::TornRecordTakenAsValid, Mode::Quorum, "quorum", 1500, "linearizable"),
    row(Bug::AcceptorForgetsAfterSnapshot, Mode::Paxos, "paxos-power-cuts", 100, "split-brain"),
    row(Bug::AcceptWithoutCheckingPromise, Mode::Paxos, "paxos-elections", 700, "convergence linearizable split-brain"),
    row(Bug::HighestAcceptedBallotIgnored, Mode::Paxos, "paxos-elections", 700, "convergence split-brain"),
    row(Bug::VoteCountedTwice, Mode::Paxos, "paxos-elections", 700, "split-brain"),
    row(Bug::OffByOneMajority, Mode::Paxos, "paxos-of-four", 50, "convergence linearizable split-brain"),
    row(Bug::OffByOneMajority, Mode::PrimaryBackup, "vote-of-four", 50, "linearizable"),
    row(Bug::DuellingProposers, Mode::Paxos, "paxos-elections", 50, "unavailable"),
    row(Bug::CommitIndexRegresses, Mode::Paxos, "paxos-late-snapshots", 40000, "convergence"),
    row(Bug::ReadBeforeApply, Mode::Paxos, "paxos-elections", 300, "linearizable"),
    row(Bug::ReadBeforeApply, Mode::PrimaryBackup, "vote", 200, "linearizable"),
    row(Bug::StaleLeaseAfterLeaderChange, Mode::Paxos, "paxos-leases", 15000, "linearizable split-brain"),
    row(Bug::LeaseIgnoresClockDrift, Mode::Paxos, "paxos-lease-drift", 7000, "linearizable split-brain"),
    row(Bug::LeaseCountedFromAnswer, Mode::Paxos, "paxos-lease-pause", 50, "split-brain"),
    row(Bug::LeaseGrantLostOnRestart, Mode::Paxos, "paxos-lease-restart", 7000, "linearizable split-brain"),
    row(Bug::RetryAppliedTwice, Mode::Paxos, "paxos-snapshots", 200, "linearizable"),
    row(Bug::RetryAppliedTwice, Mode::PrimaryBackup, "vote", 200, "linearizable"),
    row(Bug::ClientTableLostInSnapshot, Mode::Paxos, "paxos-snapshots", 10000, "linearizable"),
    row(Bug::ClientTableLostInSnapshot, Mode::PrimaryBackup, "vote-snapshots", 10000, "linearizable"),
    row(Bug::PromotionWithoutCatchUp, Mode::PrimaryBackup, "vote", 50, "linearizable"),
    row(Bug::DeposedPrimaryStillAcks, Mode::PrimaryBackup, "vote", 50, "linearizable"),
    row(Bug::AsyncAckDuringViewChange, Mode::PrimaryBackup, "vote", 200, "linearizable"),
    row(Bug::LogTruncatedPastCommit, Mode::PrimaryBackup, "vote", 50, "linearizable"),
    row(Bug::BackupAnswersReads, Mode::PrimaryBackup, "vote", 50, "linearizable"),
    row(Bug::BackupDroppedWithoutFencing, Mode::PrimaryBackup, "fenced", 50, "linearizable split-brain"),
    row(Bug::QuorumsDoNotOverlap, Mode::Quorum, "quorum", 100, "linearizable"),
    row(Bug::ReadRepairWritesOlderTag, Mode::Quorum, "quorum", 300, "linearizable"),
    row(Bug::TieBrokenByArrival, Mode::Quorum, "quorum", 50, "linearizable"),
    row(Bug::LifeReusedAfterRestart, Mode::Quorum, "quorum", 500, "linearizable"),
    row(Bug::FencingTokenReused, Mode::Paxos, "paxos-locks", 50, "mutual-exclusion"),
    row(Bug::FencingTokenReused, Mode::PrimaryBackup, "vote-locks", 50, "mutual-exclusion"),
    row(Bug::FencingTokenReused, Mode::Quorum, "quorum-locks", 50, "mutual-exclusion"),
    row(Bug::LockReleasedByStaleHolder, Mode::Paxos, "paxos-locks", 50, "mutual-exclusion"),
    row(Bug::LockReleasedByStaleHolder, Mode::PrimaryBackup, "vote-locks", 50, "mutual-exclusion"),
    row(Bug::LockReleasedByStaleHolder, Mode::Quorum, "quorum-locks", 700, "mutual-exclusion"),
    row(Bug::LeaseRenewedAfterExpiry, Mode::Paxos, "paxos-locks", 50, "mutual-exclusion"),
    row(Bug::LeaseRenewedAfterExpiry, Mode::PrimaryBackup, "vote-locks", 50, "mutual-exclusion"),
    row(Bug::LeaseRenewedAfterExpiry, Mode::Quorum, "quorum-locks", 100, "mutual-exclusion"),
    row(Bug::LockLeaseForgottenOnRestart, Mode::Quorum, "quorum-locks-restarts", 50, "mutual-exclusion"),
    row(Bug::AcceptanceOutlivesPromise, Mode::Paxos, "paxos-slow-disks", 100, "convergence split-brain"),
    row(Bug::ReadJoinsRoundUnderWay, Mode::Paxos, "paxos-late-answers", 1000, "linearizable split-brain"),
    row(Bug::ReadJoinsRoundUnderWay, Mode::PrimaryBackup, "vote-late-answers", 700, "split-brain"),
    row(Bug::AnswersToOlderBallotCount, Mode::Paxos, "paxos-five", 200, "convergence split-brain"),
    row(Bug::LeaseFromOneAnswer, Mode::Paxos, "paxos-lease-minority", 3000, "linearizable split-brain"),
    row(Bug::CandidateIgnoresOwnGrant, Mode::Paxos, "paxos-lease-grants", 6000, "linearizable split-brain"),
    row(Bug::AppendsBehindTornTail, Mode::Paxos, "paxos-power-cuts", 300, "convergence"),
    row(Bug::AppendsBehindTornTail, Mode::PrimaryBackup, "vote-power-cuts", 300, "unavailable"),
    row(Bug::AppendsBehindTornTail, Mode::Quorum, "quorum", 1000, "unavailable"),
    row(Bug::LongerRenewalNotWritten, Mode::Quorum, "quorum-locks-renewals", 50, "mutual-exclusion"),
    row(Bug::SnapshotReplacesWholeLog, Mode::PrimaryBackup, "vote-late-snapshots", 4000, "linearizable"),
    row(Bug::SealingRoundLeftOut, Mode::PrimaryBackup, "fenced-restarts", 16000, "linearizable split-brain"),
    row(Bug::WriteSkewLetThrough, Mode::Paxos, "paxos-write-skew", 50, "rw-register"),
    row(Bug::UncommittedRead, Mode::Paxos, "paxos-snapshot-isolation", 50, "list-append"),
    row(Bug::LostUpdateAtRetry, Mode::Paxos, "paxos-snapshot-isolation", 50, "list-append"),
    row(Bug::StaleSnapshotAfterFailOver, Mode::Paxos, "paxos-snapshot-fail-over", 200, "list-append"),
    row(Bug::QuorumSizeNotUpdated, Mode::Paxos, "paxos-reconfigurations", 1000, "convergence split-brain"),
    row(Bug::WipedNodeKeepsIdentity, Mode::Paxos, "paxos-replacement", 200, "linearizable split-brain"),
    row(Bug::ReacceptKeepsOldBallot, Mode::Paxos, "paxos-reproposals", 100, "convergence linearizable split-brain"),
    row(Bug::RoundEchoedToNextLeader, Mode::Paxos, "paxos-second-leader", 700, "linearizable split-brain"),
    row(Bug::SnapshotRelabelsOpenEntries, Mode::Paxos, "paxos-stale-tails", 400, "convergence split-brain"),
    row(Bug::LeaseCheckedOnlyInPreVote, Mode::Paxos, "paxos-lease-late-prepare", 300, "linearizable split-brain"),
    row(Bug::GrantKeepsOldHolder, Mode::Paxos, "paxos-lease-comeback", 1000, "linearizable split-brain"),
    row(Bug::PreVoteCountedAsVote, Mode::PrimaryBackup, "vote-paused-candidate", 100, "linearizable split-brain"),
    row(Bug::TruncatedEntriesReappear, Mode::PrimaryBackup, "vote-truncations", 700, "linearizable split-brain"),
    row(Bug::LongestLogWinsAfterOutage, Mode::PrimaryBackup, "fenced-outages", 100, "linearizable split-brain"),
    row(Bug::WitnessRevealsUnsyncedRuling, Mode::PrimaryBackup, "oracle-power-cuts", 50, "linearizable split-brain"),
    row(Bug::WriteBackTimeoutIgnored, Mode::Quorum, "quorum-write-backs", 50, "linearizable"),
];

/// The safe configurations, under faults that are aimed at no bug.
pub(crate) const SAFE: [&str; 8] = [
    "safe-paxos",
    "safe-lease",
    "safe-quorum",
    "safe-read-one",
    "safe-no-failover",
    "safe-fenced",
    "safe-oracle",
    "safe-vote",
];

/// The safe configurations that a guided search is measured on, as arguments of `hunt`. Without them, a real
/// bug could count as the detection of a planted one.
pub(crate) const CONTROLS: [&str; 9] = [
    "--target paxos",
    "--target paxos --set target.reads=lease",
    "--target paxos --faults partition,kill,pause,remove-node,replace-node",
    "--target paxos --set target.absent=[n4,n5] --faults partition,kill,pause,add-node,remove-node,replace-node",
    "--target primary-backup",
    "--target primary-backup --set target.failover=fenced",
    "--target primary-backup --set target.failover=oracle",
    "--target quorum",
    "--target quorum --workload lock",
];

/// Every scenario that must be clean without a bug.
pub(crate) fn scenarios() -> BTreeSet<&'static str> {
    ROWS.iter().map(|row| row.scenario).chain(SAFE).collect()
}
