//! The input and the summary of a run.

mod commands;
mod self_tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::Placement;
use duress_fault::Kind;
use duress_fault::{DiskModel, Fault, HostFault, Rounds, TimedFault};
use duress_lifecycle::{TestedWorkload, TrackerFactory};
use duress_scheduler::RunConfig;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use tokio::sync::watch;

pub use self::commands::{CommandPlan, CommandSource, TestCommand};
pub use self::self_tests::{RegisterTest, SelfTest, UpdateTest};
use crate::capabilities::needs_disk;
use crate::{ControlChannel, OnlineCheck};

/// Reads the run directory, and returns whether it shows a violation already.
pub type RoundCheck = Arc<dyn Fn() -> bool + Send + Sync>;

/// The input of a run on real processes.
pub struct RunPlan {
    /// The configuration shared with the simulator.
    pub config: RunConfig,
    /// The rounds of the main phase.
    pub rounds: Rounds,
    /// Decides after each round but the last whether to end the run.
    pub round_check: Option<RoundCheck>,
    /// The tests of the client that precede the workload.
    pub self_tests: Vec<SelfTest>,
    /// The workloads that end with a self-test.
    pub closing_tests: Vec<TestedWorkload>,
    /// Whether the target has a client. Without one, a node serves once it is ready.
    pub has_client: bool,
    /// The workload's test commands, if it has any.
    pub commands: Option<CommandPlan>,
    /// The run directory; it exists, and `history.jsonl` in it does not.
    pub directory: PathBuf,
    /// How long a node may take to become ready.
    pub ready_timeout: Duration,
    /// The pause between all nodes responding and the final reads.
    pub settle: Duration,
    /// Present if the workload submits jobs, which a queue may deliver again after a fault.
    pub redelivery: Option<Redelivery>,
    /// The time for which the final reads wait for leases to expire, if the workload has any.
    pub expiry: Option<Duration>,
    /// Chooses the final reads to repeat. Without it, none is repeated.
    pub write_tracker: Option<TrackerFactory>,
    /// Fault kinds that are recorded but not injected, to test that such a run fails verification.
    pub sabotage: Vec<SmolStr>,
    /// An online checker, which may end the main phase early.
    pub online_checker: Option<OnlineCheck>,
    /// The control channel of an interactive run. Without one, the main phase runs the workload for the configured
    /// time.
    pub control: Option<ControlChannel>,
    /// Where to write every frame between hosts, as a pcapng file, if anywhere.
    pub capture: Option<PathBuf>,
    /// The placement of the nodes.
    pub placement: Placement,
}

/// The meaning of a job that is delivered again long after a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Redelivery {
    /// The job is late, and not lost.
    Allowed,
    /// The job may also have run before, which is a violation.
    MayRepeat,
}

impl RunPlan {
    /// The durability model that the schedule's power losses select.
    pub(crate) fn disk_model(&self) -> DiskModel {
        let selected = self.config.schedule.iter().find_map(|timed| match timed.fault {
            Fault::Hosts { effect: fault, .. } => fault.disk_model(),
            Fault::Links { .. } | Fault::Admin { .. } => None,
        });
        selected.unwrap_or_default()
    }

    /// Whether the schedule or the user may upgrade nodes.
    pub(crate) fn may_upgrade(&self) -> bool {
        self.control.is_some() || self.config.schedule.iter().any(|timed| timed.fault.kind() == Kind::Upgrade)
    }

    /// Whether the schedule or a manual fault may cut the power.
    pub(crate) fn may_lose_power(&self) -> bool {
        let cuts = |fault: &Fault| matches!(fault, Fault::Hosts { effect: HostFault::PowerLoss { .. }, .. });
        self.control.is_some() || self.config.schedule.iter().any(|timed| cuts(&timed.fault))
    }

    /// Whether the schedule or a manual fault may skew clocks.
    pub(crate) fn may_skew_clocks(&self) -> bool {
        let skews_clocks = |timed: &TimedFault| {
            matches!(timed.fault, Fault::Hosts { effect: HostFault::Clock { .. } | HostFault::Suspend, .. })
        };
        self.control.is_some() || self.config.schedule.iter().any(skews_clocks)
    }

    /// Whether the schedule contains disk faults.
    pub(crate) fn has_disk_faults(&self) -> bool {
        self.config.schedule.iter().any(|timed| needs_disk(&timed.fault))
    }
}

/// How a run ended, apart from its history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RealRunSummary {
    /// From the start of deployment until every node was ready.
    pub deployed: Duration,
    /// From the start of deployment until a client got its first answer.
    pub serving: Duration,
    /// How long the main phase lasted, including the time between its rounds.
    pub main: Duration,
    /// From the healing of all faults until every node answered; `None` if that never came.
    pub recovery: Option<Duration>,
    /// The nodes that were down or isolated when the healed quorum failed to respond in time. Empty if that was not
    /// tested or did not happen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub away: Vec<Host>,
    /// The run was stopped early.
    pub interrupted: bool,
    /// The online checker ended the main phase early.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen_enough: bool,
    /// The history reached `limits.history_events`, which ended the main phase early.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_full: bool,
    /// CPU time of the harness in the main phase: fabric, clients' slots, nemesis, recorder.
    pub harness_cpu: Duration,
    /// CPU time of the client hosts in the main phase.
    pub clients_cpu: Duration,
    /// The numbers of captured frames and of frames missed because the capture was too slow or full; `None` without a
    /// capture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub captured: Option<(u64, u64)>,
    /// Unplanned infrastructure incidents, such as broken connections or drifting real clocks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<String>,
}

/// Signals a run to stop early. The run still heals, stops the target and completes its history.
pub type StopSignal = watch::Receiver<bool>;
