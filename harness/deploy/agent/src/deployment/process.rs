//! A handle to a process on a remote host.

use std::fmt;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use duress_deploy_api::{
    AcceptProbe, DutyCycle, Error, Exit, Process, ProcessActivity, ProcessId, ProcessState, Resource,
};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::connection::AgentConnection;
use crate::protocol::{AgentRequest, ProcessRequest};

/// A process that is controlled through an agent.
pub(super) struct RemoteProcess {
    pub(super) connection: Arc<AgentConnection>,
    pub(super) number: u64,
    pub(super) control: Mutex<Option<UnixStream>>,
}

impl fmt::Debug for RemoteProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} on {}", self.number, self.connection.host())
    }
}

impl Drop for RemoteProcess {
    fn drop(&mut self) {
        self.connection.forget(self.number);
    }
}

impl RemoteProcess {
    fn call<T: DeserializeOwned>(&self, request: ProcessRequest) -> Result<T, Error> {
        self.connection.call(&AgentRequest::Process { number: self.number, operation: request })
    }
}

impl Process for RemoteProcess {
    fn id(&self) -> ProcessId {
        ProcessId(self.number)
    }

    fn take_control(&self) -> Option<UnixStream> {
        self.control.lock().take()
    }

    fn kill(&self) -> Result<(), Error> {
        self.call(ProcessRequest::Kill)
    }

    fn ask_to_end(&self, signal: i32) -> Result<(), Error> {
        self.call(ProcessRequest::Terminate(signal))
    }

    fn wait(&self, timeout: Duration) -> Result<Option<Exit>, Error> {
        self.call(ProcessRequest::Wait(timeout))
    }

    fn state(&self) -> ProcessState {
        self.call(ProcessRequest::State).unwrap_or(ProcessState::Unknown)
    }

    fn cpu_time(&self) -> Duration {
        self.call(ProcessRequest::CpuTime).unwrap_or_default()
    }

    fn pause(&self) -> Result<(), Error> {
        self.call(ProcessRequest::Pause)
    }

    fn resume(&self) -> Result<(), Error> {
        self.call(ProcessRequest::Resume)
    }

    fn slow(&self, slowness: Option<DutyCycle>) -> Result<(), Error> {
        self.call(ProcessRequest::Slow(slowness))
    }

    fn watch(&self, duration: Duration) -> ProcessActivity {
        self.call(ProcessRequest::Watch(duration)).unwrap_or(ProcessActivity { stopped: 0.0, used: 0.0 })
    }

    fn used(&self, resource: Resource) -> Result<u64, Error> {
        self.call(ProcessRequest::Used(resource))
    }

    fn limit(&self, resource: Resource) -> Result<u64, Error> {
        self.call(ProcessRequest::Limit(resource))
    }

    fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, Error> {
        self.call(ProcessRequest::LimitWithSpare(resource, spare))
    }

    fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), Error> {
        self.call(ProcessRequest::SetLimit(resource, limit))
    }

    fn knock(&self, attempts: u32) -> Result<AcceptProbe, Error> {
        self.call(ProcessRequest::ProbeAccept(attempts))
    }
}
