//! The clock of one host, which all of its programs share.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_clock::{ClockError, HostClock};
use duress_deploy_api::clocks::{Change, Clock, ClockSamples, ClockState, Clocks, SamplingGoal};
use duress_deploy_api::{Error, ProcessId};

use super::executable::{THIS_PROGRAM, program_name};

/// Starts the clock's supervisor on the first [`Clocks::prepare`]. A host that is never prepared has
/// none, and its processes run untraced.
#[derive(Debug, Default)]
pub(super) struct HostClocks(OnceLock<Result<Arc<HostClock>, Error>>);

impl HostClocks {
    pub(super) fn started(&self) -> Option<&Arc<HostClock>> {
        self.0.get()?.as_ref().ok()
    }

    fn get(&self) -> Result<&Arc<HostClock>, Error> {
        let clock = self.0.get().ok_or_else(|| Error::failed("the host was not prepared for clock faults"))?;
        clock.as_ref().map_err(Error::clone)
    }
}

impl Clocks for HostClocks {
    fn prepare(&self, _host: &str, changes: &[(Clock, Change)]) -> Result<bool, Error> {
        self.0.get_or_init(|| {
            let mut supervisor = Command::new(THIS_PROGRAM);
            supervisor.arg0(program_name()).args(["clock", "--supervise", "0"]);
            HostClock::start(supervisor).map(Arc::new).map_err(backend_error)
        });
        self.get()?.restart(changes).map(|()| true).map_err(backend_error)
    }

    fn skew(&self, _host: &str, _process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        self.get()?.skew(changes).map_err(backend_error)
    }

    fn read(&self, _host: &str, process: ProcessId) -> Result<ClockState, Error> {
        self.get()?.read(pid(process)?).map_err(backend_error)
    }

    fn watch(
        &self,
        _host: &str,
        process: ProcessId,
        timeout: Duration,
        goals: &[SamplingGoal],
    ) -> Result<ClockSamples, Error> {
        self.get()?.watch(pid(process)?, timeout, |samples| samples.meets(goals)).map_err(backend_error)
    }

    fn verify(&self, _host: &str) -> Result<Option<usize>, Error> {
        self.get()?.verify().map(Some).map_err(backend_error)
    }
}

fn pid(process: ProcessId) -> Result<i32, Error> {
    i32::try_from(process.0).map_err(|_| Error::gone(format!("unknown process {}", process.0)))
}

fn backend_error(error: ClockError) -> Error {
    match error {
        ClockError::Gone(_) => Error::gone(error),
        other => Error::failed(other),
    }
}
