//! Runs only the commands that prepare the nodes' directories, so that many runs can start from copies of those.

use std::time::Instant;

use duress_deploy_api::{Backend, Exit, ProcessSpec};

use crate::cluster::data_directory;
use crate::setup::deploy;
use crate::{ProcessPlan, RunError, RunPlan, Target};

/// Prepares each node that [can be prepared alone](Target::preparation), in the plan's directory.
///
/// # Errors
/// If a node's commands fail or do not end in time. A run of the scenario then shows the reason.
pub fn prepare_nodes(plan: &RunPlan, backend: &dyn Backend, target: &dyn Target) -> Result<(), RunError> {
    let site = deploy(plan, backend)?;
    let nodes = &plan.config.nodes;
    let mut addresses = Vec::new();
    for name in nodes.iter().chain(&plan.config.clients) {
        addresses.push(site.address(name).ok_or_else(|| RunError::Harness(format!("host {name} has no address")))?);
    }
    let mut running = Vec::new();
    for (node, name) in nodes.iter().enumerate() {
        let data = data_directory(&plan.directory, name);
        if let Some(process) = target.preparation(node, &addresses, &data)? {
            let ProcessPlan { program, args, env, working_dir, .. } = process;
            let log = data.with_file_name("log");
            let spec = ProcessSpec { program, args, env, log, control: false, working_dir, data_dir: Some(data) };
            running.push((name, site.spawn(name, spec)?));
        }
    }
    let deadline = Instant::now() + plan.ready_timeout;
    for (name, process) in running {
        let status = process.wait(deadline.saturating_duration_since(Instant::now()))?;
        if status != Some(Exit(0)) {
            return Err(RunError::Harness(format!("the `prepare` steps of {name} failed")));
        }
    }
    Ok(())
}
