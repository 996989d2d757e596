//! Starts the monitors of nodes that do not report for themselves.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;

use duress_deploy_api::{Deployment, Process};
use duress_logs::assertions::Writer;

use super::{control, spawn};
use crate::{MonitorPlan, ProcessPlan, RunError};

/// Starts a monitor for the node with the folder `directory`. Returns its control channel, and its process if it has
/// one. A thread is much cheaper to start and to switch to, and ends when the channel closes.
pub(super) fn start(
    site: &dyn Deployment,
    host: &str,
    plan: MonitorPlan,
    directory: &Path,
) -> Result<(UnixStream, Option<Arc<dyn Process>>), RunError> {
    let log = directory.join("attendant.log");
    let (Some(access), Some(monitor)) = (site.direct_access(), plan.function) else {
        let plan = ProcessPlan::this_program(plan.args).reporting_as(&Writer::Command, directory);
        let process = spawn(site, host, &plan, &log, None)?;
        return Ok((control(host, &*process)?, Some(process)));
    };
    let mut log = OpenOptions::new().append(true).create(true).open(log)?;
    let (ours, theirs) = UnixStream::pair()?;
    let work = move || {
        if let Err(error) = monitor(theirs) {
            let _ = writeln!(log, "error: the monitor failed: {error}");
        }
    };
    access.spawn_thread(host, Box::new(work))?;
    Ok((ours, None))
}
