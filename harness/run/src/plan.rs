//! What is to be run, and how it ended.

use std::path::PathBuf;
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::Places;
use duress_fault::{DiskModel, Fault, HostHarm, Timed};
use duress_scheduler::Course;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use tokio::sync::watch;

use crate::capabilities::needs_disk;
use crate::{Hand, Onlooker};

/// What is to be run.
pub struct Plan {
    /// What every world is asked for alike.
    pub course: Course,
    /// The test of the client that precedes the workload, if there is one.
    pub self_test: Option<SelfTest>,
    /// The run directory; it exists, and `history.jsonl` in it does not.
    pub directory: PathBuf,
    /// How long a node may take to become ready.
    pub ready: Duration,
    /// How long nodes have, once all of them answer, before they are asked a last time.
    pub settle: Duration,
    /// Kinds of faults that are claimed but not carried out: for tests that such a run is not
    /// taken for a proven one.
    pub sabotage: Vec<SmolStr>,
    /// Who looks on, and may end the main phase.
    pub onlooker: Option<Onlooker>,
    /// Who ends the main phase, and does things by hand meanwhile. Without one it lasts as long as the course
    /// says, and its workload is carried out.
    pub hand: Option<Hand>,
    /// Where to write every frame between hosts, as a pcapng file, if anywhere.
    pub capture: Option<PathBuf>,
    /// Where nodes are wanted.
    pub places: Places,
}

impl Plan {
    /// The durability model that the schedule's power losses select.
    pub(crate) fn disk_model(&self) -> DiskModel {
        let selected = self.course.schedule.iter().find_map(|timed| match timed.fault {
            Fault::Hosts { harm, .. } => harm.disk_model(),
            Fault::Links { .. } => None,
        });
        selected.unwrap_or_default()
    }

    /// Whether the schedule or a manual fault may skew clocks.
    pub(crate) fn may_skew_clocks(&self) -> bool {
        let skews_clocks = |timed: &Timed| {
            matches!(timed.fault, Fault::Hosts { harm: HostHarm::Clock { .. } | HostHarm::Suspend, .. })
        };
        self.hand.is_some() || self.course.schedule.iter().any(skews_clocks)
    }

    /// Whether its schedule does anything to disks.
    pub(crate) fn harms_disks(&self) -> bool {
        self.course.schedule.iter().any(|timed| needs_disk(&timed.fault))
    }
}

/// Which operations the self-test covers: always a write and a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SelfTest {
    /// Also test a compare-and-set that must succeed and one that must fail.
    pub cas: bool,
    /// Whether the target is known to accept writes to any key. If not, a refused write skips the test.
    pub any_key: bool,
}

/// How a run ended, apart from its history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ended {
    /// From the start of deployment until every node was ready.
    pub deployed: Duration,
    /// From the start of deployment until a client got its first answer.
    pub serving: Duration,
    /// How long the main phase lasted.
    pub main: Duration,
    /// From the healing of all faults until every node answered; `None` if that never came.
    pub recovery: Option<Duration>,
    /// The nodes that were down or cut off when the others, a quorum, did not answer in time; empty
    /// if that was not asked for or did not happen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub away: Vec<Host>,
    /// Somebody stopped the run before its time.
    pub interrupted: bool,
    /// The onlooker ended the main phase before its time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen_enough: bool,
    /// The history reached `limits.history_events`, which ended the main phase early.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_full: bool,
    /// CPU time of the harness in the main phase: fabric, clients' slots, nemesis, recorder.
    pub harness_cpu: Duration,
    /// CPU time of the client hosts in the main phase.
    pub clients_cpu: Duration,
    /// Frames in the capture, and frames that came too fast for it or found it full; `None` if
    /// there is no capture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub captured: Option<(u64, u64)>,
    /// What happened to hosts that nobody had asked for: connections that broke, real clocks that wandered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mishaps: Vec<String>,
}

/// Tells a run to stop early: it heals, stops the target and ends its history properly.
pub type Stop = watch::Receiver<bool>;
