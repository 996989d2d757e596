//! The experiments that kill a project's service between two of its own requests: in a migration, or in a job.
//!
//! Such a window can be a single round trip, which no timed fault would hit. So the kills strike at the arrival of a
//! message, and an earlier run shows how many there are.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_fault::{
    Fault, FaultTransition, Host, HostFault, Plan, ProgramEvent, Selector, TimedFault, Trigger, Window,
};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::{Experiment, ExperimentName, Steps};
use crate::aiming::{interruptible, may_kill};

pub(super) const KILLS_PER_WORKER: u32 = 4;
/// The shares of the messages of a whole start after which a service is killed. Each counts from the previous restart, which
/// repeats the connection and skips the finished migrations.
const SHARES_OF_START: [f64; 4] = [0.3, 0.45, 0.6, 0.75];
/// Docker restarts a container after this time.
const DOWNTIME: Duration = Duration::from_millis(100);

/// The number of messages that each node of a project receives without faults.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Traffic {
    /// Those before the tests begin.
    pub at_start: BTreeMap<Host, u32>,
    /// Those during one execution of the tests.
    pub per_test: BTreeMap<Host, u32>,
}

/// The experiments that a scenario allows. That of the first start is first, because it needs a fresh cluster.
pub(super) fn experiments(scenario: &Scenario, plan: &Plan) -> Vec<Experiment> {
    let mut all = Vec::new();
    let waiting = interruptible(scenario, plan);
    if !waiting.is_empty() {
        let name = ExperimentName { fault: "kill during the first start".into(), victim: "dependent services".into() };
        all.push(Experiment { name, steps: Steps::KillsAtFirstStart(waiting) });
    }
    // Each kill needs a held test of its own, and so a round.
    if scenario.workload.runs_project_tests() && scenario.obstacle_to_rounds().is_none() {
        for service in scenario.target.services() {
            if service.is_worker && may_kill(plan, &service.nodes[0]) {
                let name = ExperimentName { fault: "kill during a job".into(), victim: service.name };
                all.push(Experiment { name, steps: Steps::KillsDuringJobs(service.nodes[0].clone()) });
            }
        }
    }
    all
}

impl Traffic {
    /// A chain of kills for each node that talks to others while it starts.
    pub(super) fn kills_at_first_start(&self, nodes: &[Host], first_number: u64) -> Vec<TimedFault> {
        let mut faults = Vec::new();
        for node in nodes {
            let messages = f64::from(self.at_start.get(node).copied().unwrap_or_default());
            let mut counts = SHARES_OF_START.map(|share| (messages * share).ceil() as u32).to_vec();
            counts.dedup();
            counts.retain(|count| *count > 0);
            for (index, count) in counts.into_iter().enumerate() {
                let number = first_number + faults.len() as u64;
                let mut when = nth_message(node, count);
                if index > 0 {
                    let since =
                        Some(Trigger::Faults { numbers: [number - 1].into(), transition: FaultTransition::Ends });
                    when =
                        Trigger::Within(Box::new(Window { since, delay: Duration::ZERO, event: when, timeout: None }));
                }
                faults.push(kill(number, node, when));
            }
        }
        faults
    }

    /// One kill after each of the `starts`, at which a held test submits its jobs.
    pub(super) fn kills_during_jobs(
        &self,
        node: &Host,
        first_number: u64,
        starts: impl Iterator<Item = Duration>,
        timeout: Duration,
    ) -> Vec<TimedFault> {
        let last = self.per_test.get(node).copied().unwrap_or_default().max(KILLS_PER_WORKER);
        // The first message brings the job. Its effect and its acknowledgement are usually among the last.
        let counts: [u32; KILLS_PER_WORKER as usize] = [1, last - 1, last - 2, last];
        let mut faults = Vec::new();
        for ((delay, count), number) in starts.zip(counts).zip(first_number..) {
            let window = Window { since: None, delay, event: nth_message(node, count), timeout: Some(timeout) };
            faults.push(kill(number, node, Trigger::Within(Box::new(window))));
        }
        faults
    }
}

fn nth_message(node: &Host, nth: u32) -> Trigger {
    let event = ProgramEvent::Message { port: None, bytes: (1, u32::MAX) };
    Trigger::Program { node: Some(node.clone()), event, caller: None, nth }
}

fn kill(number: u64, node: &Host, when: Trigger) -> TimedFault {
    let fault = Fault::Hosts { selector: Selector::Names(vec![node.clone()]), effect: HostFault::Kill };
    TimedFault { when: Some(when), ..TimedFault::new(number, Duration::ZERO, DOWNTIME, fault) }
}
