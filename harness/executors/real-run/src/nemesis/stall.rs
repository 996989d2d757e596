//! Holds one thread of a node, as when it waits for a page from swap or for a busy CPU, while the others run.

use std::collections::HashMap;

use duress_core::history::{Host, Stage};
use duress_deploy_api::{ErrorKind, ProcessId};

use super::{FaultFindings, FaultState, InjectedFault, Nemesis, release};
use crate::RunError;

/// The state of the active stalls.
#[derive(Default)]
pub(super) struct StallState {
    /// The number of faults on each node. All of a node's threads are released when the last one is healed.
    active: HashMap<Host, usize>,
    /// By fault and node.
    stalls: HashMap<(u64, Host), Stall>,
}

struct Stall {
    /// The process that accepted the request, or the reason why none did.
    process: Result<ProcessId, String>,
    /// The number of that process's threads that were held just before the heal. `None` if it had ended by then.
    held: Option<usize>,
}

impl Nemesis {
    pub(super) async fn stall_threads(
        &self,
        active: &InjectedFault,
        state: &mut FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        for host in &active.resolved.hosts {
            *state.stalls.active.entry(host.clone()).or_default() += 1;
            let process = self.cluster.process(host);
            let choice = self.seed_of("stall", active.number, host).0;
            let stall = move || match process {
                Some(process) if real => process.stall_thread(choice).map(|()| process.id()).map_err(|e| e.to_string()),
                Some(_) => Err("no thread was selected".into()),
                None => Err("it has no process".into()),
            };
            let process = self.on_site(stall).await?;
            state.stalls.stalls.insert((active.number, host.clone()), Stall { process, held: None });
        }
        Ok(())
    }

    pub(super) async fn release_threads(&self, active: &InjectedFault, state: &mut FaultState) -> Result<(), RunError> {
        for host in &active.resolved.hosts {
            release(&mut state.stalls.active, host);
            let Some(process) = self.cluster.process(host) else { continue };
            if let Some(stall) = state.stalls.stalls.get_mut(&(active.number, host.clone())) {
                stall.held = (stall.process == Ok(process.id())).then(|| process.stalled_threads());
            }
            if !state.stalls.active.contains_key(host) {
                let released = self.on_site(move || process.release_threads()).await?;
                released.or_else(|error| if error.kind == ErrorKind::Gone { Ok(()) } else { Err(error) })?;
            }
        }
        Ok(())
    }

    /// A thread may be held only from its next system call on, so the evidence of the heal says whether one was.
    pub(super) fn measure_stalls(&self, active: &InjectedFault, state: &FaultState, stage: Stage) -> FaultFindings {
        let mut findings = FaultFindings::default();
        for host in &active.resolved.hosts {
            let Some(Stall { process, held }) = state.stalls.stalls.get(&(active.number, host.clone())) else {
                continue;
            };
            let is_still_held = || {
                !state.stalls.active.contains_key(host)
                    && self.cluster.process(host).is_some_and(|process| process.stalled_threads() > 0)
            };
            findings.record(match (process, stage, held) {
                (Err(reason), ..) => (format!("{host} was not stalled: {reason}"), false),
                (Ok(_), Stage::Start, _) => (format!("a thread of {host} is selected"), true),
                (Ok(_), Stage::End, None) => (format!("the process of {host} has ended during the stall"), true),
                (Ok(_), Stage::End, Some(0)) => {
                    (format!("no thread of {host} was held, because the node was idle"), false)
                }
                (Ok(_), Stage::End, Some(_)) if is_still_held() => (format!("a thread of {host} is still held"), false),
                (Ok(_), Stage::End, Some(_)) => (format!("a thread of {host} was held until the heal"), true),
            });
        }
        findings
    }
}
