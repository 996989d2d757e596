//! Tests the planted bugs without the harness. Each must cause its kind of violation in a given scenario within a seed
//! budget, and the same seeds must pass without it. End-to-end tests check that hunts find them.

mod runner;
mod scenarios;

use duress_kv::bugs::{Bug, Mode};
use scenarios::*;

use crate::cluster::{Kind, Violation};

/// Runs one seed and returns the violation, if any.
type Run = fn(Option<Bug>, u64) -> Option<Violation>;

/// The scenario and seed budget that expose a bug in one mode.
struct Row {
    bug: Bug,
    mode: Mode,
    storm: &'static str,
    run: Run,
    seeds: u64,
    expected: Kind,
}

macro_rules! rows {
    ($($bug:ident in $mode:ident: $storm:ident, $seeds:literal => $expected:ident;)*) => {
        &[$(Row {
            bug: Bug::$bug,
            mode: Mode::$mode,
            storm: stringify!($storm),
            run: $storm,
            seeds: $seeds,
            expected: Kind::$expected,
        }),*]
    };
}

/// The budgets have a margin: a bug that appears in one of `n` runs gets several times `n` seeds.
const ROWS: &[Row] = rows! {
    AckBeforeDurable in Paxos: paxos_power_cuts, 30 => Divergence;
    AckBeforeDurable in PrimaryBackup: vote_power_cuts, 30 => Divergence;
    AckBeforeDurable in Quorum: quorum_power_cuts, 30 => NotLinearizable;
    LeaderCountsItselfBeforeDurable in Paxos: paxos_power_cuts, 200 => Divergence;
    LeaderCountsItselfBeforeDurable in PrimaryBackup: vote_power_cuts, 200 => Divergence;
    PromiseBeforeDurable in Paxos: paxos_restarts, 100 => TwoLeaders;
    PromiseBeforeDurable in PrimaryBackup: vote_restarts, 150 => TwoLeaders;
    LostBallotOnRestart in Paxos: paxos_very_rough, 150 => TwoLeaders;
    LostBallotOnRestart in PrimaryBackup: vote_power_cuts, 30 => TwoLeaders;
    LastRecordDroppedOnRestart in Paxos: paxos_power_cuts, 80 => Divergence;
    LastRecordDroppedOnRestart in PrimaryBackup: vote_power_cuts, 80 => Divergence;
    LastRecordDroppedOnRestart in Quorum: quorum_power_cuts, 50 => NotLinearizable;
    AcceptorForgetsAfterSnapshot in Paxos: paxos_power_cuts, 30 => Divergence;
    AcceptWithoutCheckingPromise in Paxos: paxos_short_timeouts_three, 1500 => Divergence;
    HighestAcceptedBallotIgnored in Paxos: paxos_pauses, 150 => Divergence;
    VoteCountedTwice in Paxos: paxos_short_timeouts_five, 100 => Divergence;
    OffByOneMajority in Paxos: paxos_of_four, 50 => NotLinearizable;
    OffByOneMajority in PrimaryBackup: vote_of_four, 50 => Divergence;
    DuellingProposers in Paxos: paxos_of_five, 20 => NoRecovery;
    CommitIndexRegresses in Paxos: paxos_late_snapshots, 1500 => NoRecovery;
    ReadBeforeApply in Paxos: paxos_slow_disks, 30 => NotLinearizable;
    ReadBeforeApply in PrimaryBackup: vote_slow_disks, 30 => NotLinearizable;
    StaleLeaseAfterLeaderChange in Paxos: paxos_deposed_long_lease, 50 => NotLinearizable;
    LeaseIgnoresClockDrift in Paxos: paxos_deposed_leader, 80 => NotLinearizable;
    LeaseCountedFromAnswer in Paxos: paxos_paused_leader, 10 => NotLinearizable;
    LeaseGrantLostOnRestart in Paxos: paxos_deposed_by_restarted, 30 => NotLinearizable;
    RetryAppliedTwice in Paxos: paxos_fast_retries, 20 => NotLinearizable;
    RetryAppliedTwice in PrimaryBackup: vote_fast_retries, 20 => NotLinearizable;
    ClientTableLostInSnapshot in Paxos: paxos_fast_retries, 600 => NotLinearizable;
    ClientTableLostInSnapshot in PrimaryBackup: vote_fast_retries, 120 => NotLinearizable;
    PromotionWithoutCatchUp in PrimaryBackup: vote_everything, 50 => Divergence;
    DeposedPrimaryStillAcks in PrimaryBackup: vote_everything, 60 => Divergence;
    AsyncAckDuringViewChange in PrimaryBackup: vote_restarts, 200 => Divergence;
    LogTruncatedPastCommit in PrimaryBackup: vote_everything, 20 => Divergence;
    BackupAnswersReads in PrimaryBackup: vote_everything, 10 => NotLinearizable;
    BackupDroppedWithoutFencing in PrimaryBackup: fenced_everything, 60 => Divergence;
    QuorumsDoNotOverlap in Quorum: quorum_everything, 200 => NotLinearizable;
    ReadRepairWritesOlderTag in Quorum: quorum_rough, 400 => NotLinearizable;
    TieBrokenByArrival in Quorum: quorum_everything, 20 => NotLinearizable;
    LifeReusedAfterRestart in Quorum: quorum_very_rough, 1500 => NotLinearizable;
    FencingTokenReused in Paxos: paxos_locks, 20 => StaleToken;
    FencingTokenReused in PrimaryBackup: vote_locks, 20 => StaleToken;
    FencingTokenReused in Quorum: quorum_locks, 20 => StaleToken;
    LockReleasedByStaleHolder in Paxos: paxos_locks, 20 => TwoHolders;
    LockReleasedByStaleHolder in PrimaryBackup: vote_locks, 20 => TwoHolders;
    LockReleasedByStaleHolder in Quorum: quorum_locks, 20 => TwoHolders;
    LeaseRenewedAfterExpiry in Paxos: paxos_locks, 20 => TwoHolders;
    LeaseRenewedAfterExpiry in PrimaryBackup: vote_locks, 20 => TwoHolders;
    LeaseRenewedAfterExpiry in Quorum: quorum_locks, 20 => TwoHolders;
    LockLeaseForgottenOnRestart in Quorum: quorum_locks, 30 => TwoHolders;
};

/// Bugs that these scenarios cannot expose, because they need torn records, lengthening renewals, transactions or
/// specific schedules.
const ONLY_HUNTED: &[Bug] = &[
    Bug::TornRecordTakenAsValid,
    Bug::AcceptanceOutlivesPromise,
    Bug::ReadJoinsRoundUnderWay,
    Bug::AnswersToOlderBallotCount,
    Bug::LeaseFromOneAnswer,
    Bug::CandidateIgnoresOwnGrant,
    Bug::AppendsBehindTornTail,
    Bug::LongerRenewalNotWritten,
    Bug::SnapshotReplacesWholeLog,
    Bug::SealingRoundLeftOut,
    Bug::WriteSkewLetThrough,
    Bug::UncommittedRead,
    Bug::LostUpdateAtRetry,
    Bug::StaleSnapshotAfterFailOver,
    Bug::QuorumSizeNotUpdated,
    Bug::WipedNodeKeepsIdentity,
    Bug::ReacceptKeepsOldBallot,
    Bug::RoundEchoedToNextLeader,
    Bug::SnapshotRelabelsOpenEntries,
    Bug::LeaseCheckedOnlyInPreVote,
    Bug::GrantKeepsOldHolder,
    Bug::PreVoteCountedAsVote,
    Bug::TruncatedEntriesReappear,
    Bug::LongestLogWinsAfterOutage,
    Bug::WitnessRevealsUnsyncedRuling,
    Bug::WriteBackTimeoutIgnored,
];

#[test]
fn every_bug_of_every_mode_has_a_row() {
    let rows: Vec<(Bug, Mode)> = ROWS.iter().map(|row| (row.bug, row.mode)).collect();
    let bugs = Bug::ALL.iter().filter(|bug| !ONLY_HUNTED.contains(bug));
    let bugs: Vec<(Bug, Mode)> = bugs.flat_map(|bug| bug.modes().iter().map(move |mode| (*bug, *mode))).collect();
    assert_eq!(rows, bugs);
}

/// The first seed that exposes the bug, and its violation.
fn first_violation(row: &Row) -> (u64, Violation) {
    for seed in 0..row.seeds {
        if let Some(violation) = (row.run)(Some(row.bug), seed) {
            return (seed, violation);
        }
    }
    panic!("{} in {} seeds of {}: not found", row.bug, row.seeds, row.storm);
}

/// Asserts that every bug of `mode` causes its violation, and that the seeds tried pass without the bug.
fn assert_bugs_are_detected(mode: Mode) {
    let mut clean: Vec<(&str, u64)> = Vec::new();
    let mut unexpected = Vec::new();
    for row in ROWS.iter().filter(|row| row.mode == mode) {
        let (found, violation) = first_violation(row);
        if violation.kind != row.expected {
            unexpected.push(format!(
                "{:?} in {mode:?}: {:?}, not {:?}: {}",
                row.bug, violation.kind, row.expected, violation.description
            ));
        }
        // Bugs share scenarios, so each seed needs only one bug-free run.
        let done = clean.iter().filter(|(storm, _)| *storm == row.storm).map(|(_, seeds)| *seeds).max().unwrap_or(0);
        for seed in done..=found {
            let violation = (row.run)(None, seed);
            assert_eq!(violation, None, "seed {seed} of {} without a bug", row.storm);
        }
        clean.push((row.storm, done.max(found + 1)));
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
}

#[test]
fn bugs_of_paxos_are_found_and_its_twin_is_clean() {
    assert_bugs_are_detected(Mode::Paxos);
}

#[test]
fn bugs_of_primary_backup_are_found_and_its_twin_is_clean() {
    assert_bugs_are_detected(Mode::PrimaryBackup);
}

#[test]
fn bugs_of_quorum_are_found_and_its_twin_is_clean() {
    assert_bugs_are_detected(Mode::Quorum);
}
