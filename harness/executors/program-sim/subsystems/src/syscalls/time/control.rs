//! Both ends of the control calls for clock faults.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, ClockSamples, ClockState, Clocks, SamplingGoal};
use duress_deploy_api::{Error, ProcessId};
use duress_supervisor::{Context, Host, Pid, control};
use serde::{Deserialize, Serialize};

use super::clocks::ClockTable;
use super::timers::Timers;

pub(super) const NAME: &str = "time";

/// Changes the clocks of a host and reads them.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    host: Host,
    /// A process that must be alive. Without one, the clocks restart from the true time.
    process: Option<Pid>,
    changes: Vec<(Clock, Change)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    State(ClockState),
    Gone(Pid),
    Invalid(String),
}

pub(super) fn serve(cx: &mut Context, clocks: &ClockTable, timers: &mut Timers, request: Request) -> Reply {
    let Request { host, process, changes } = request;
    if let Some(pid) = process.filter(|pid| cx.pid(*pid).is_none()) {
        return Reply::Gone(pid);
    }
    if process.is_none() || !changes.is_empty() {
        if let Err(error) = clocks.change(cx, host, process.is_none(), &changes) {
            return Reply::Invalid(error.to_string());
        }
        timers.reschedule(cx);
    }
    Reply::State(clocks.state(cx, host))
}

/// The controller's handle to the clocks of simulated hosts.
#[derive(Debug)]
pub struct VirtualClocks {
    hosts: BTreeMap<String, Host>,
}

impl VirtualClocks {
    /// Takes the number of each named host.
    pub fn new(hosts: BTreeMap<String, Host>) -> VirtualClocks {
        VirtualClocks { hosts }
    }

    fn call(&self, host: &str, process: Option<ProcessId>, changes: &[(Clock, Change)]) -> Result<ClockState, Error> {
        let host = *self.hosts.get(host).ok_or_else(|| Error::failed(format!("unknown host {host}")))?;
        let request = Request { host, process: process.map(|process| process.0 as Pid), changes: changes.to_vec() };
        match control::call(NAME, &request).map_err(Error::failed)? {
            Reply::State(state) => Ok(state),
            Reply::Gone(pid) => Err(Error::gone(format!("process {pid} does not exist"))),
            Reply::Invalid(reason) => Err(Error::failed(reason)),
        }
    }
}

impl Clocks for VirtualClocks {
    fn prepare(&self, host: &str, changes: &[(Clock, Change)]) -> Result<bool, Error> {
        self.call(host, None, changes).map(|_| true)
    }

    fn skew(&self, host: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        self.call(host, Some(process), changes).map(drop)
    }

    fn read(&self, host: &str, process: ProcessId) -> Result<ClockState, Error> {
        self.call(host, Some(process), &[])
    }

    fn watch(
        &self,
        host: &str,
        process: ProcessId,
        timeout: Duration,
        goals: &[SamplingGoal],
    ) -> Result<ClockSamples, Error> {
        duress_clock::sample(|| self.read(host, process), timeout, |samples| samples.meets(goals))
    }
}
