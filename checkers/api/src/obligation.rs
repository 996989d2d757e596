//! The conditions that a run must meet before the absence of violations means anything.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A condition for a `valid` verdict. Obligations follow from the scenario, so they are known before the run.
///
/// `Display` gives a short name that is the same in every run of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Obligation {
    /// The run reaches its end, and its history is whole.
    Complete,
    /// The target serves again after all faults were healed.
    Recovery,
    /// The generator does not fail.
    Generator,
    /// Some update of a workload is acknowledged. Otherwise the target has nothing to lose.
    Updates {
        /// The workload's name.
        workload: String,
    },
    /// A kind of operation succeeds at least once. One that cannot succeed hides the bugs that only it would show.
    Operation {
        /// The workload's name.
        workload: String,
        /// The operation's name.
        function: String,
    },
    /// Every operation under `steps` is invoked.
    Steps,
    /// Faults of one kind are injected: each scripted one, or at least one of those that a plan draws.
    FaultsInjected {
        /// The kind, as histories spell it.
        fault: String,
    },
    /// Every fault is shown to have taken effect and to have been healed.
    FaultsVerified,
    /// Some operation overlaps a fault.
    FaultsExercised,
    /// A scripted action, upgrade or other administrative fault reaches every member that it selects.
    MembersCovered,
    /// Every written key that the final phase requests is read.
    ReadBack,
    /// A final check has a result on every member.
    FinalCheck {
        /// The check's name.
        name: String,
    },
    /// An entry of `target.invariants` has comparable records from every node that it covers, also after the node's last
    /// restart. A hunt needs them in only one of its runs.
    Invariant {
        /// The invariant's name.
        name: String,
    },
    /// All logs are searched to their ends.
    Logs,
    /// No log line or assertion on which the verdict depends is left in a program's buffer.
    Output,
    /// A limit that the scenario states is measured, and `min_ok` is reached.
    Limit {
        /// The limit's key, such as `max_latency`.
        name: String,
    },
    /// The scenario says whether its own operations read or update, where the verdict depends on that.
    EffectsDeclared,
    /// A checker has something to check.
    Input {
        /// The checker's name.
        checker: String,
    },
    /// A checker finishes within its time and memory budget.
    Budget {
        /// The checker's name.
        checker: String,
    },
    /// A checker reaches a verdict. Every checker owes this, and its report explains a failure.
    Verdict {
        /// The checker's name.
        checker: String,
    },
    /// Each poll that an invariant needs is answered by every node, also after its last restart.
    Polls,
    /// The drivers among the workload's test commands succeed.
    Drivers,
    /// The test commands that follow the healing run to their ends.
    FinalCommands,
    /// The target finishes its acknowledged work while the final reads wait for it.
    Drained,
    /// In a replay, each trigger that fired in the recorded run fires again, and not only at its timeout.
    TriggersFired,
}

impl Obligation {
    /// How to meet the obligation, as one or two sentences.
    pub fn remedy(&self) -> String {
        const TEST_CLIENT: &str = "Test the client with `duress doctor SCENARIO`";
        match self {
            Obligation::Complete => "Run the scenario again, and let it finish.".into(),
            Obligation::Recovery => "Read the nodes' logs. If the target is only slow, raise `limits.recovery`.".into(),
            Obligation::Drained => "Raise `limits.recovery`, or lower the workload's `rate` or `duration`.".into(),
            Obligation::TriggersFired => {
                "Pass `--check-fix`, which also strikes at the events of the new build.".into()
            }
            Obligation::Generator => "Fix the program under `workload.generator`.".into(),
            Obligation::Updates { .. } => {
                "Correct the client's update commands, or leave the target time without faults.".into()
            }
            Obligation::Operation { function, .. } => {
                format!("Correct the client's `{function}` command, run longer, or remove the operation.")
            }
            Obligation::Steps => "Raise `duration`, or move the steps earlier.".into(),
            Obligation::FaultsInjected { .. } => {
                "Raise `duration`, or change the fault's time, trigger or hosts so that it can run.".into()
            }
            Obligation::FaultsVerified => "Read each fault's evidence with -v, and remove the cause.".into(),
            Obligation::FaultsExercised => {
                "Raise the workload's `rate` or the faults' `duration`, or lower the `interval` of test commands."
                    .into()
            }
            Obligation::MembersCovered => {
                "Schedule the fault for a time when its hosts are up, or name only those that are.".into()
            }
            Obligation::ReadBack => "Read the nodes' logs for the cause of the failed reads.".into(),
            Obligation::FinalCheck { name } => format!("Correct `target.final_checks.{name}`, or raise its `within`."),
            Obligation::Polls => "Correct the entry of `target.observe`, or read the logs of those nodes.".into(),
            Obligation::Invariant { name } => format!(
                "Run longer, or correct `target.observe` or `target.invariants.{name}`. If only some nodes report its \
                 values, such as leaders, set `covers: reporting` there."
            ),
            Obligation::Drivers => "Read the commands' logs under actions/, or raise `duration`.".into(),
            Obligation::FinalCommands => {
                "Read the commands' logs under actions/. Raise `workload.within` for a slow command, and keep crashes \
                 away from the nodes that run commands."
                    .into()
            }
            Obligation::Logs => "Keep the nodes' logs readable, or raise `limits.check_time`.".into(),
            Obligation::Output => "Make the program flush each log line and each assertion when it writes it.".into(),
            Obligation::Limit { name } if name == "min_ok" => {
                format!("{TEST_CLIENT}, raise `duration` or `rate`, or lower `limits.min_ok`.")
            }
            Obligation::Limit { name } => format!("Raise `duration`, or remove `{name}`."),
            Obligation::EffectsDeclared => {
                "Set `effect: read` or `effect: update` on each entry of `workload.operations`.".into()
            }
            Obligation::Input { checker } => {
                format!("Run longer or with fewer faults, so that the operations that {checker} examines succeed.")
            }
            Obligation::Budget { .. } => {
                "Raise `limits.check_time` or `limits.check_memory_mb`, or lower the workload's concurrency.".into()
            }
            Obligation::Verdict { checker } => format!("Remove the cause that the {checker} checker reports."),
        }
    }

    /// The [coverage](crate::Coverage) measure under which reports store the counts of the evidence.
    pub(crate) fn measure(&self) -> Option<&'static str> {
        Some(match self {
            Obligation::Generator => "generators finished",
            Obligation::Steps => "scripted operations invoked",
            Obligation::FaultsInjected { .. } => "faults injected",
            Obligation::ReadBack => "keys read back",
            Obligation::FinalCheck { .. } => "final checks completed",
            Obligation::Logs => "log bytes searched",
            Obligation::Limit { .. } => "limits checked",
            _ => return None,
        })
    }
}

impl fmt::Display for Obligation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obligation::Complete => f.write_str("the run completes"),
            Obligation::Recovery => f.write_str("the target recovers"),
            Obligation::Drained => f.write_str("the backlog drains"),
            Obligation::TriggersFired => f.write_str("the repro's triggers fire"),
            Obligation::Generator => f.write_str("the generator finishes"),
            Obligation::Updates { workload } => write!(f, "an update of the {workload} workload succeeds"),
            Obligation::Operation { workload, function } => {
                write!(f, "`{function}` of the {workload} workload succeeds")
            }
            Obligation::Steps => f.write_str("all steps run"),
            Obligation::FaultsInjected { fault } => write!(f, "{} faults are injected", fault),
            Obligation::FaultsVerified => f.write_str("all faults are verified"),
            Obligation::FaultsExercised => f.write_str("operations overlap a fault"),
            Obligation::MembersCovered => f.write_str("actions reach all selected members"),
            Obligation::ReadBack => f.write_str("written keys are read back"),
            Obligation::FinalCheck { name } => write!(f, "the final check {name} completes"),
            Obligation::Polls => f.write_str("every node answers the polls"),
            Obligation::Invariant { name } => write!(f, "the invariant {name} has input"),
            Obligation::Drivers => f.write_str("the drivers succeed"),
            Obligation::FinalCommands => f.write_str("the final commands complete"),
            Obligation::Logs => f.write_str("all logs are searched"),
            Obligation::Output => f.write_str("no output is left in a buffer"),
            Obligation::Limit { name } => write!(f, "`{name}` is shown to hold"),
            Obligation::EffectsDeclared => f.write_str("custom operations declare their effect"),
            Obligation::Input { checker } => write!(f, "{checker} has input"),
            Obligation::Budget { checker } => write!(f, "{checker} finishes within its budget"),
            Obligation::Verdict { checker } => write!(f, "{checker} reaches a verdict"),
        }
    }
}
