//! The state machine that takes a run from its start to its end.

use std::time::Duration;

use duress_core::history::{Header, Host, Phase};
use duress_scheduler::{QuorumSplit, RunConfig};
use duress_workload_api::FinalOp;

use crate::{Profile, ReadBack};

/// The name of the fact that a run has no further round, although its scenario has. Its value is the reason.
pub const LAST_ROUND_FACT: &str = "last-round";

/// A stage of a run. Stages subdivide the [`Phase`]s that the history records.
///
/// ```text
/// Boot ─> Main ─> Healing ─> Draining ─> Recovery ─> Converging ─> ReadBack
///          ▲       │   ▲                                 │            ▲
///          │       ▼   │                                 ▼            │
///          │       Quorum                             Checking ───────┘
///          │                                             │
///          └─────────────────────────────────────────────┘
/// ```
///
/// Only a run with several rounds has the stage `Checking`. If that times out, the run ends as after its last round,
/// beginning with `Healing`.
///
/// The discriminants are part of the simulator's trace hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The nodes start, and are probed until one serves.
    Boot = 0,
    /// The workload runs and faults are injected.
    Main = 1,
    /// Faults are being healed.
    Healing = 2,
    /// Only a quorum is healed, and its nodes are probed until all of them serve.
    Quorum = 3,
    /// All faults are healed, and pending operations complete.
    Draining = 4,
    /// The nodes are probed until all of them serve.
    Recovery = 5,
    /// The replicas catch up with each other.
    Converging = 6,
    /// The workload's final operations run, and then its closing self-test.
    ReadBack = 7,
    /// Between two rounds, the history so far is checked, and the workload resumes without faults.
    Checking = 8,
}

/// An event that a driver reports to the [`Lifecycle`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Milestone {
    /// The probed nodes have replied: any node during boot, and all of them later.
    Serving,
    /// The main phase has reached its time or operation limit, or the workload has finished.
    MainOver,
    /// A violation has shown during the main phase, or between two rounds.
    ViolationFound,
    /// All faults are healed, except for the one that keeps the nodes outside a quorum away.
    QuorumHealed(Box<QuorumSplit>),
    /// All faults are healed.
    Healed,
    /// No operation is pending and no node is starting.
    Drained,
    /// The replicas have caught up.
    Converged,
    /// The read-back has ended.
    ReadBackOver,
    /// The timeout of this stage has expired.
    TimedOut(Stage),
    /// The user has stopped the run. Healing cannot be interrupted.
    Interrupted,
}

/// The work that a driver must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Start the client slots and the fault scheduler. Ends with [`Milestone::MainOver`].
    RunWorkload,
    /// Stop the slots and heal the faults. Ends with [`Milestone::QuorumHealed`] or [`Milestone::Healed`].
    Heal {
        /// Whether to heal only a quorum at first, if the scenario asks for that.
        quorum_first: bool,
    },
    /// Heal the nodes outside the quorum. Ends with [`Milestone::Healed`].
    HealRemaining,
    /// Restart fenced and halted nodes, and wait for pending operations. Ends with [`Milestone::Drained`].
    Drain,
    /// Probe each node until it replies. Ends with [`Milestone::Serving`].
    Probe {
        /// The indices of the nodes.
        nodes: Vec<usize>,
        /// The time after which to report [`Milestone::TimedOut`].
        timeout: Duration,
    },
    /// Wait until the replicas' [logs agree](crate::logs_agree), if they have any. Ends with [`Milestone::Converged`].
    Converge {
        /// The time after which to report [`Milestone::TimedOut`].
        timeout: Duration,
    },
    /// Run [`Lifecycle::read_back`] and the [`ClosingTest`](crate::ClosingTest). Ends with [`Milestone::ReadBackOver`].
    ReadBack,
    /// Read back what the next round would overwrite, and check the history. Then restart the client slots, and wait
    /// until each kind of operation works again. Ends with [`Milestone::Serving`].
    CheckRound {
        /// The time after which to report [`Milestone::TimedOut`].
        timeout: Duration,
    },
    /// End the run. Unlike every other task, this one does not begin a new stage.
    Finish(Ending),
}

/// The way in which a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The cluster recovered and the read-back ran.
    Complete {
        /// The time from healing all faults until every node had replied. Of several rounds, it is the longest.
        recovery: Duration,
    },
    /// No node served before the boot timeout.
    NeverServed,
    /// A healed node did not serve within the recovery limit.
    Unavailable,
    /// The user stopped the run.
    Interrupted,
}

/// The lifecycle's response to a [`Milestone`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The phase to record in the history before the task starts, if a new one begins.
    pub phase: Option<Phase>,
    /// The next task.
    pub task: Task,
}

/// The progress of one run through its [`Stage`]s.
#[derive(Clone, Debug)]
pub struct Lifecycle<'a> {
    config: &'a RunConfig,
    profile: Profile,
    stage: Stage,
    stage_began: Duration,
    /// The number of the current round, starting at 0.
    round: usize,
    /// Invariant: `round <= last_round`.
    last_round: usize,
    /// The total time of the rounds that have ended.
    main_duration: Duration,
    healed_at: Duration,
    recovery: Duration,
    /// The nodes outside the quorum that is healed first.
    held_back: Vec<Host>,
    quorum_failed: bool,
    interrupted: bool,
}

impl<'a> Lifecycle<'a> {
    /// A run in [`Stage::Boot`] at time zero.
    pub fn new(config: &'a RunConfig, profile: Profile) -> Lifecycle<'a> {
        Lifecycle {
            config,
            profile,
            stage: Stage::Boot,
            stage_began: Duration::ZERO,
            round: 0,
            last_round: 0,
            main_duration: Duration::ZERO,
            healed_at: Duration::ZERO,
            recovery: Duration::ZERO,
            held_back: Vec::new(),
            quorum_failed: false,
            interrupted: false,
        }
    }

    /// The same run with this many rounds.
    pub fn with_rounds(self, count: usize) -> Lifecycle<'a> {
        Lifecycle { last_round: count.saturating_sub(1), ..self }
    }

    /// The number of the current round, starting at 0.
    pub fn round(&self) -> usize {
        self.round
    }

    /// Whether another round may follow the current one.
    pub fn has_next_round(&self) -> bool {
        self.round < self.last_round
    }

    /// Makes the current round the last.
    pub fn skip_later_rounds(&mut self) {
        self.last_round = self.round;
    }

    /// The same state, borrowing an equal configuration with another lifetime.
    pub fn with_config(self, config: &RunConfig) -> Lifecycle<'_> {
        Lifecycle { config, ..self }
    }

    /// The current stage.
    #[inline]
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// Reports a milestone. Returns `None` if it does not apply to the current stage, as with a stale timeout.
    pub fn advance(&mut self, milestone: Milestone, now: Duration) -> Option<Transition> {
        assert!(now >= self.stage_began, "time runs backwards in {:?}", self.stage);
        let timeout = self.config.recovery;
        let (stage, task) = match (self.stage, milestone) {
            (current, Milestone::TimedOut(stage)) if stage != current => return None,

            (Stage::Boot, Milestone::Serving) => (Stage::Main, Task::RunWorkload),
            (Stage::Boot, Milestone::TimedOut(_)) => return Some(finish(Ending::NeverServed)),

            (Stage::Main, end @ (Milestone::MainOver | Milestone::ViolationFound | Milestone::Interrupted)) => {
                self.main_duration += self.elapsed(now);
                if end != Milestone::MainOver {
                    self.skip_later_rounds();
                }
                self.interrupted = end == Milestone::Interrupted;
                (Stage::Healing, Task::Heal { quorum_first: end == Milestone::MainOver })
            }

            (Stage::Healing, Milestone::QuorumHealed(held)) => {
                let nodes =
                    (0..self.config.serving_nodes).filter(|node| held.healed.contains(&self.config.nodes[*node]));
                let task = Task::Probe { nodes: nodes.collect(), timeout };
                self.held_back = held.unavailable;
                (Stage::Quorum, task)
            }
            (Stage::Healing, Milestone::Healed) => {
                self.healed_at = now;
                (Stage::Draining, Task::Drain)
            }
            (Stage::Healing, _) => return None,

            (Stage::Quorum, end @ (Milestone::Serving | Milestone::TimedOut(_) | Milestone::Interrupted)) => {
                self.quorum_failed = matches!(end, Milestone::TimedOut(_));
                self.interrupted = end == Milestone::Interrupted;
                if self.quorum_failed && !self.profile.heal_after_failed_quorum {
                    return Some(finish(Ending::Unavailable));
                }
                (Stage::Healing, Task::HealRemaining)
            }

            (Stage::Draining, Milestone::Drained) if self.interrupted => return Some(finish(Ending::Interrupted)),
            (Stage::Draining, Milestone::Drained) if self.quorum_failed => return Some(finish(Ending::Unavailable)),
            (Stage::Draining, Milestone::Drained) => {
                (Stage::Recovery, Task::Probe { nodes: (0..self.config.serving_nodes).collect(), timeout })
            }

            (Stage::Recovery, Milestone::Serving) => {
                self.recovery = self.recovery.max(now.saturating_sub(self.healed_at));
                (Stage::Converging, Task::Converge { timeout })
            }
            (Stage::Recovery, Milestone::TimedOut(_)) => return Some(finish(Ending::Unavailable)),

            (Stage::Converging, Milestone::Converged) if self.has_next_round() => {
                (Stage::Checking, Task::CheckRound { timeout })
            }
            // Replicas that have not converged are read as well, so that the checkers see the difference.
            (Stage::Converging, Milestone::Converged | Milestone::TimedOut(_) | Milestone::ViolationFound)
            | (Stage::Checking, Milestone::ViolationFound) => (Stage::ReadBack, Task::ReadBack),

            (Stage::Checking, Milestone::Serving) => {
                self.round += 1;
                (Stage::Main, Task::RunWorkload)
            }
            // The closing self-test decides whether this is an outage.
            (Stage::Checking, end @ (Milestone::TimedOut(_) | Milestone::Interrupted)) => {
                self.skip_later_rounds();
                self.interrupted = end == Milestone::Interrupted;
                (Stage::Healing, Task::Heal { quorum_first: false })
            }

            (Stage::ReadBack, Milestone::ReadBackOver) => {
                return Some(finish(Ending::Complete { recovery: self.recovery }));
            }

            (_, Milestone::Interrupted) => return Some(finish(Ending::Interrupted)),
            _ => return None,
        };
        let may_go_back = matches!(self.stage, Stage::Quorum | Stage::Checking);
        assert!(stage as u8 > self.stage as u8 || may_go_back, "{stage:?} follows {:?}", self.stage);
        (self.stage, self.stage_began) = (stage, now);
        let phase = match stage {
            Stage::Main => Some(Phase::Main),
            Stage::Draining => Some(Phase::Recovery),
            Stage::Converging if !self.has_next_round() => Some(Phase::Final),
            // The round has turned out to be the last.
            Stage::ReadBack if self.has_next_round() => Some(Phase::Final),
            _ => None,
        };
        Some(Transition { phase, task })
    }

    /// The time spent in the current stage.
    pub fn elapsed(&self, now: Duration) -> Duration {
        now.saturating_sub(self.stage_began)
    }

    /// Whether this many completed operations end the main phase.
    #[inline]
    pub fn is_history_full(&self, operations: u64) -> bool {
        self.stage == Stage::Main && operations >= self.config.max_operations
    }

    /// How much longer the main phase lasts if its last slot finishes at `now`. `None` means its full time.
    pub fn remaining_when_idle(&self, now: Duration) -> Option<Duration> {
        let remaining = self.config.min_time.saturating_sub(self.elapsed(now));
        (remaining.is_zero() || self.profile.end_at_min_time).then_some(remaining)
    }

    /// The nodes that were kept away while a quorum failed to serve. Empty if no quorum failed.
    pub fn outside_failed_quorum(&self) -> &[Host] {
        if self.quorum_failed { &self.held_back } else { &[] }
    }

    /// Schedules the final operations, as many at a time as in the main phase.
    pub fn read_back(&self, operations: Vec<FinalOp>, now: Duration) -> ReadBack {
        let read_back = ReadBack::new(operations, self.config.concurrency.max(1));
        if self.profile.limit_read_back {
            read_back.with_budget(self.main_duration, self.config.recovery, now)
        } else {
            read_back
        }
    }
}

fn finish(ending: Ending) -> Transition {
    // Checkers recognize an interrupted run by its missing end phase.
    Transition { phase: (ending != Ending::Interrupted).then_some(Phase::End), task: Task::Finish(ending) }
}

/// The first event of a run's history.
pub fn header(config: &RunConfig, started_unix_ms: u64) -> Header {
    Header {
        version: Header::VERSION,
        scenario: config.scenario.clone(),
        seed: config.seed.0,
        nodes: config.nodes.clone(),
        clients: config.clients.clone(),
        started_unix_ms,
    }
}
