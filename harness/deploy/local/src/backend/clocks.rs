//! Routes clock calls to the clock of the named host.

use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, ClockSamples, ClockState, Clocks, SamplingGoal};
use duress_deploy_api::{Error, ProcessId};

use super::LocalDeployment;

impl Clocks for LocalDeployment {
    fn prepare(&self, host: &str, changes: &[(Clock, Change)]) -> Result<bool, Error> {
        self.0.clocks(host)?.prepare(host, changes)
    }

    fn skew(&self, host: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        self.0.clocks(host)?.skew(host, process, changes)
    }

    fn read(&self, host: &str, process: ProcessId) -> Result<ClockState, Error> {
        self.0.clocks(host)?.read(host, process)
    }

    fn watch(
        &self,
        host: &str,
        process: ProcessId,
        within: Duration,
        enough: &[SamplingGoal],
    ) -> Result<ClockSamples, Error> {
        self.0.clocks(host)?.watch(host, process, within, enough)
    }

    fn verify(&self, host: &str) -> Result<Option<usize>, Error> {
        self.0.clocks(host)?.verify(host)
    }
}
