//! Connects the fault scheduler to the traps of a simulator.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_deploy_api::traps::Trap;
use duress_scheduler::FaultCommand;

use super::Cluster;
use crate::RunError;

/// The traps of a simulated cluster.
#[derive(Default)]
pub(super) struct Traps {
    /// Whether a thread waits for traps to spring.
    is_awaited: AtomicBool,
}

/// Executes a command that sets or clears a trap.
pub(crate) fn change(cluster: &Arc<Cluster>, command: FaultCommand) -> Result<(), RunError> {
    let access = cluster.site.direct_access().ok_or_else(|| RunError::Harness("this backend has no traps".into()))?;
    match command {
        FaultCommand::SetTrap { number, nodes, event, caller, nth } => {
            // The thread starts only now, so that a run does not depend on the traps in its future.
            if !cluster.traps.is_awaited.swap(true, Ordering::SeqCst) {
                let mut next = access.sprung_traps()?;
                let cluster = Arc::downgrade(cluster);
                std::thread::spawn(move || {
                    while let Some((sprung, cluster)) = next().ok().and_then(|one| Some((one, cluster.upgrade()?))) {
                        for (number, node) in
                            sprung.iter().filter_map(|(id, host)| Some((*id, cluster.node_index(host)?)))
                        {
                            cluster.scheduler.notify(|scheduler, now| scheduler.trapped(number, node, now));
                        }
                    }
                });
            }
            let trap = Trap { id: number, hosts: nodes, event: *event, nth };
            match caller {
                Some(function) => Ok(access.set_trap_in(trap, &function)?),
                None => Ok(access.set_trap(trap)?),
            }
        }
        FaultCommand::ClearTrap { number } => Ok(access.clear_trap(number)?),
        other => unreachable!("{other:?} does not concern a trap"),
    }
}
