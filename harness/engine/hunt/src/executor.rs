//! The interface between the one search and the things that carry out its runs.
//!
//! An [`Executor`] states its [`Capabilities`], and the search uses what is offered. Simulated state machines, simulated
//! programs and real clusters all sit behind it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use duress_checker_api::{Class, Verdict};
use duress_core::seed::Seed;
use duress_fault::Coverage;
use duress_scenario::KnownFinding;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::checklist::{ChecklistRun, Experiment};
use crate::guided::{Checkpoint, Feature, Moment, Recipe, Root};
use crate::kept::KeptRun;
use crate::{Anomaly, FailedCheck, Finding, Undecided, remove_known};

/// The time for which a simulated run may continue after the time limit, before it is abandoned.
pub const GRACE: Duration = Duration::from_secs(15);

/// Carries out the runs of a search.
pub trait Executor: Sync {
    /// The executor's capabilities.
    fn capabilities(&self) -> Capabilities;

    /// The experiments without which a search cannot be valid. Only an executor that has some gets [`Task::Checklist`].
    fn experiments(&self) -> &[Experiment] {
        &[]
    }

    /// Creates the state of one thread.
    fn worker(&self) -> Box<dyn Worker + '_>;

    /// Describes a failing run as it is, with the text of a repro. This must be quick, because the search waits.
    fn describe(&self, example: &Example) -> Finding;
}

/// Why a worker cannot continue. Each executor has its own causes.
pub type WorkerError = Box<dyn std::error::Error + Send + Sync>;

/// Runs tasks on one thread.
pub trait Worker {
    /// Returns the task's runs in order, or none if it was not started or was interrupted.
    ///
    /// # Errors
    /// If no further run can succeed. This ends the search.
    fn execute(&mut self, task: &Task, control: &Control<'_>) -> Result<Vec<RunResult>, WorkerError>;
}

/// The capabilities of an [`Executor`], apart from running a case.
#[derive(Clone, Copy, Debug)]
pub struct Capabilities {
    /// A case always yields the same run. One run then clears a regression, and the findings do not depend on the number
    /// of threads.
    pub is_exact: bool,
    /// It can return to a moment of a run and try several futures.
    pub has_snapshots: bool,
    /// It can aim faults at the steps of a running case, so a guided search may start from cases without any.
    pub aims_faults: bool,
    /// How the case of a seed differs from the scenario. `None` if every run is the scenario as written.
    pub variation: Option<Variation>,
}

/// The difference between the cases of seeds and the scenario as written.
#[derive(Clone, Copy, Debug)]
pub struct Variation {
    /// Completes the sentence "the other runs ...".
    pub description: &'static str,
    /// The estimated cost of a run as written, in varied runs. At least 1.
    pub cost: f64,
    /// The work that runs as written may take at the start of a search, beyond their steady share, in varied runs.
    pub head_start: f64,
    /// After the head start, the runs as written get one part of the work for this many parts of varied runs.
    pub varied_parts: f64,
    /// Whether the executor takes [`Task::WithoutFaults`], which costs at most as much as a run as written.
    pub can_omit_faults: bool,
}

/// Identifies the case of a run, relative to the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The variation of the scenario that this seed draws. Such runs are independent of each other.
    Seed(u64),
    /// The scenario as `duress run` executes it with this seed.
    Written(u64),
    /// A case that a guided search derived from earlier runs.
    Derived(Arc<Recipe>),
}

impl Origin {
    /// The seed of the run. It does not determine a derived case.
    pub fn seed(&self) -> u64 {
        match self {
            Origin::Seed(seed) | Origin::Written(seed) => *seed,
            Origin::Derived(recipe) => recipe.seed(),
        }
    }

    /// The recipe of a derived case.
    pub fn recipe(&self) -> Option<&Arc<Recipe>> {
        if let Origin::Derived(recipe) = self { Some(recipe) } else { None }
    }
}

/// The work for one thread.
#[derive(Clone, Debug)]
pub enum Task {
    /// Runs one case.
    Run(Origin),
    /// Runs the load and the settings of the task's seed for the scenario's whole duration, without faults.
    WithoutFaults,
    /// Carries out these experiments, in as many runs as they need.
    Checklist(Vec<Experiment>),
    /// Runs a case unchanged, and reports its features.
    Repeat(Arc<Recipe>),
    /// Starts from a new case, and reports features.
    Fresh(Root),
    /// Follows a case up to a moment, and continues differently. Only an executor with snapshots gets this task.
    Branch(Checkpoint),
}

/// The reason for a run. Results are reused only for the same purpose, so that the runs that selected a schedule do not
/// inflate its reproduction rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    /// It failed in an earlier hunt.
    Regression,
    /// It looks for a violation.
    Search,
    /// It tests a smaller case.
    Shrink,
    /// It measures how often a finding reproduces.
    Confirm,
}

/// A task's view of the search.
pub struct Control<'a> {
    /// The reason for the task.
    pub purpose: Purpose,
    /// The number of earlier tasks with the same case.
    pub attempt: usize,
    /// The source of the task's own random choices.
    pub seed: Seed,
    pub(crate) position: u64,
    /// Whether the search needs this task for any verdict, so that it starts even after the time limit.
    pub(crate) is_required: bool,
    pub(crate) limits: &'a Limits<'a>,
}

/// Live counters and a stop flag, shared with other threads.
#[derive(Debug, Default)]
pub struct HuntProgress {
    /// Completed runs.
    pub runs: AtomicU64,
    /// Virtual time that passed, in microseconds.
    pub simulated_us: AtomicU64,
    /// Runs with a finding.
    pub findings: AtomicU64,
    /// Situations covered.
    pub situations: AtomicU64,
    /// Features that a guided search has reached.
    pub features: AtomicU64,
    /// Set to end the hunt.
    pub stop: AtomicBool,
}

/// The reasons for which a search ends early.
pub(crate) struct Limits<'a> {
    pub(crate) progress: &'a HuntProgress,
    pub(crate) deadline: Option<Instant>,
    pub(crate) keep_going: bool,
    pub(crate) known: &'a [KnownFinding],
    pub(crate) is_exact: bool,
    /// Tasks from this position on are needless, because a result has ended the search.
    pub(crate) end: AtomicU64,
}

impl Limits<'_> {
    pub(crate) fn is_stopped(&self) -> bool {
        self.progress.stop.load(Ordering::Relaxed)
    }

    fn is_past_deadline(&self, by: Duration) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now().checked_duration_since(deadline) >= Some(by))
    }

    pub(crate) fn is_needless(&self, position: u64) -> bool {
        position >= self.end.load(Ordering::Relaxed)
    }

    pub(crate) fn is_out_of_time(&self) -> bool {
        self.is_stopped() || self.is_past_deadline(Duration::ZERO)
    }
}

impl Control<'_> {
    /// Whether another run of this task should start.
    pub fn is_wanted(&self) -> bool {
        !self.limits.is_needless(self.position) && (self.is_required || !self.limits.is_out_of_time())
    }

    /// Whether a further run of this task should start, after one that may have ended the search.
    pub fn may_continue(&self) -> bool {
        self.is_wanted() && !self.limits.is_needless(self.position + 1)
    }

    /// Whether the result of another task has made this one needless.
    pub fn is_needless(&self) -> bool {
        self.limits.is_needless(self.position)
    }

    /// Whether a simulated run in progress should be abandoned, and reported as [`RunResult::overdue`].
    pub fn is_overdue(&self) -> bool {
        self.limits.is_past_deadline(GRACE)
    }

    /// The time for checking a run: all of `allowed`, unless that outlasts the search by more than [`GRACE`].
    pub(crate) fn check_time(&self, allowed: Duration) -> Duration {
        self.time_left().map_or(allowed, |left| allowed.min(left.saturating_add(GRACE)))
    }

    /// The time until the search's limit, if it has one.
    pub fn time_left(&self) -> Option<Duration> {
        self.limits.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Whether a run in progress can be abandoned without a result.
    pub fn is_cancelled(&self) -> bool {
        self.limits.is_stopped() || self.limits.is_needless(self.position)
    }

    /// Reports the violations of a run before the task returns, so that no needless run starts in the meantime.
    pub fn report_violations(&self, failed: &[FailedCheck]) {
        let mut failed = failed.to_vec();
        remove_known(self.limits.known, &mut failed);
        if !failed.is_empty() && !self.limits.keep_going {
            // The earlier tasks of an exact executor still finish, so that the first finding is always the same.
            let end = if self.limits.is_exact { self.position + 1 } else { 0 };
            self.limits.end.fetch_min(end, Ordering::Relaxed);
        }
    }
}

/// The features of a run, each with the moment at which it first appeared.
type Reached = Vec<(Feature, Moment)>;

/// The part of a run that a search needs.
#[derive(Debug)]
pub struct RunResult {
    /// The case.
    pub origin: Origin,
    /// The checks that found a violation.
    pub failed: Vec<FailedCheck>,
    /// The names of the known findings that the search has removed from `failed`.
    pub known: BTreeSet<String>,
    /// Whether any obligation is unmet. A run with a violation is not `undecided` for that.
    pub has_unmet: bool,
    /// The cause and the explanation, if the run has no verdict.
    pub undecided: Option<Undecided>,
    /// Whether the simulator met something that it does not model.
    pub is_aborted: bool,
    /// Whether none of the run's faults took effect. If it is valid, it then says nothing about the failure rate.
    pub is_undisturbed: bool,
    /// Whether so few operations succeeded that the run says nothing about the failure rate either.
    pub is_starved: bool,
    /// Whether the run is a regression, and neither it nor those near it could tell whether its bug is fixed.
    pub is_unchecked_regression: bool,
    /// The counts that add up over a search.
    pub measured: Measurements,
    /// The run's part in the checklist, if its task is [`Task::Checklist`].
    pub checklist: ChecklistRun,
    /// The case with its faults spelled out, and the features that the run reached.
    pub features: Option<(Arc<Recipe>, Reached)>,
    /// The data that is kept of the run.
    pub kept: KeptRun,
}

/// The counts of one run.
#[derive(Debug, Default)]
pub struct Measurements {
    /// The numbers of ok, fail and info operations.
    pub operations: [u64; 3],
    /// The events that the simulator of state machines handled.
    pub events: u64,
    /// Virtual time.
    pub simulated: Duration,
    /// The number of times that nodes reported each fact.
    pub facts: BTreeMap<SmolStr, u64>,
    /// The number of times that each mark was reached.
    pub marks: BTreeMap<SmolStr, u64>,
    /// The number of exits and forced stops that were no violation, by process and reason.
    pub excused_exits: BTreeMap<SmolStr, u64>,
    /// The number of faults of each kind that were injected into processes.
    pub faults: BTreeMap<SmolStr, u64>,
    /// The numbers of reached and of known basic blocks, in this and all earlier runs of programs.
    pub blocks: Option<(u64, u64)>,
    /// Events of simulated programs and the faults that struck at them, in this run and possibly in earlier ones.
    pub aimed: crate::aiming::EventCoverage,
    /// The faults by role and cluster state.
    pub coverage: Coverage,
    /// The invariants that had no input. The run counts as valid, but another run must give them some.
    pub unchecked_invariants: Vec<SmolStr>,
}

/// The run that stands for all runs with one anomaly.
#[derive(Clone, Debug)]
pub struct Example {
    /// The checker and the signature.
    pub anomaly: Anomaly,
    /// The case.
    pub origin: Origin,
    /// The number of runs of the search before this one. `None` for a regression, and for a run of an earlier attempt.
    pub position: Option<u64>,
    /// The run. It is not kept when a hunt is resumed.
    pub kept: KeptRun,
}

impl RunResult {
    /// A valid run without any counts.
    pub fn new(origin: Origin) -> RunResult {
        RunResult {
            origin,
            failed: Vec::new(),
            known: BTreeSet::new(),
            has_unmet: false,
            undecided: None,
            is_aborted: false,
            is_undisturbed: false,
            is_starved: false,
            is_unchecked_regression: false,
            measured: Measurements::default(),
            checklist: ChecklistRun::default(),
            features: None,
            kept: KeptRun::Nothing,
        }
    }

    /// A run that was abandoned because it was [overdue](Control::is_overdue).
    pub fn overdue(origin: Origin) -> RunResult {
        let reason = "The run was abandoned, because it outlasted the time limit. Raise --time-limit, lower `duration` \
                      or `workload.rate`, or look for a storm of messages or log lines.";
        RunResult { undecided: Some(Undecided::new(Class::Inconclusive, reason)), ..RunResult::new(origin) }
    }

    /// The verdict and its cause.
    pub fn verdict(&self) -> (Verdict, Option<Class>) {
        match (self.failed.iter().map(|check| check.class).max(), &self.undecided) {
            (Some(class), _) => (Verdict::Invalid, Some(class)),
            (None, Some(Undecided(class, ..))) => (Verdict::Unknown, Some(*class)),
            (None, None) => (Verdict::Valid, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_end_of_the_search_shortens_a_check() {
        let progress = &HuntProgress::default();
        let allowed = Duration::from_secs(600);
        let now = Instant::now();
        for (deadline, expected) in [(None, allowed), (Some(now + allowed * 100), allowed), (Some(now), GRACE)] {
            let limits =
                &Limits { progress, deadline, keep_going: false, known: &[], is_exact: true, end: u64::MAX.into() };
            let purpose = Purpose::Regression;
            let control = Control { purpose, attempt: 0, seed: Seed(1), position: 0, is_required: true, limits };
            assert_eq!(control.check_time(allowed), expected);
        }
    }
}
