//! The `template-backend` backend: creates hosts and runs processes on them.
//!
//! In the starting point, hosts are loopback addresses and the only supported fault is `crash`. A scenario
//! with any other fault is refused before it starts. Replace the hosts and the `process` module, then add
//! fault families one at a time.

mod process;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::disks::Disks;
use duress_deploy_api::links::Links;
use duress_deploy_api::{
    Backend, DeployOptions, Deployment, Error, FaultFamily, HostSpec, Placement, Process, ProcessSpec, SandboxHandle,
    UnsupportedFamily,
};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// The backends of this crate.
pub static BACKENDS: &[&dyn Backend] = &[&TemplateBackend];

struct TemplateBackend;

/// The error for a fault family that this backend does not support.
fn unsupported(family: FaultFamily) -> UnsupportedFamily {
    let why = "template-backend does not support them yet; use --faults kill, or another --backend".into();
    UnsupportedFamily { family, needs: "a backend that supports them".into(), why }
}

impl Backend for TemplateBackend {
    fn name(&self) -> &'static str {
        "template-backend"
    }

    fn about(&self) -> &'static str {
        "local processes without isolation"
    }

    fn lacks(&self, family: FaultFamily, _: &Placement) -> Option<UnsupportedFamily> {
        Some(unsupported(family))
    }

    /// Starts the controller in a new process group, so that Ctrl-C reaches it and its children only
    /// through [`SandboxHandle::interrupt`].
    fn enter(&self, args: &[OsString]) -> Result<Box<dyn SandboxHandle>, Error> {
        let program = std::env::current_exe().map_err(Error::failed)?;
        let child = Command::new(program).args(args).process_group(0).spawn().map_err(Error::failed)?;
        Ok(Box::new(ControllerProcess { group: Pid::from_raw(child.id() as i32), child: Mutex::new(child) }))
    }

    fn prepare(&self) -> Result<(), Error> {
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).map_err(Error::failed)
    }

    fn interrupted(&self) -> bool {
        false
    }

    fn up(&self, hosts: &[HostSpec], _options: &DeployOptions) -> Result<Box<dyn Deployment>, Error> {
        // Each run gets its own subnet, so that concurrent runs do not collide.
        let [.., high, low] = (std::process::id() % 65_000 + 256).to_be_bytes();
        let address = |(number, host): (u8, &HostSpec)| (host.name.clone(), Ipv4Addr::new(127, high, low, number));
        if hosts.len() > 254 {
            return Err(Error::failed("at most 254 hosts are supported"));
        }
        Ok(Box::new(LoopbackHosts { hosts: (1..).zip(hosts).map(address).collect() }))
    }
}

/// The process that executes a run.
struct ControllerProcess {
    group: Pid,
    child: Mutex<Child>,
}

impl SandboxHandle for ControllerProcess {
    fn interrupt(&self) -> Result<(), Error> {
        nix::sys::signal::kill(self.group, Signal::SIGINT).map_err(Error::failed)
    }

    fn kill(&self) -> Result<(), Error> {
        killpg(self.group, Signal::SIGKILL).map_err(Error::failed)
    }

    fn wait(&self) -> Result<ExitStatus, Error> {
        let mut child = self.child.lock().unwrap_or_else(PoisonError::into_inner);
        let ended = child.wait().map_err(Error::failed);
        // Kill any remaining children. This fails if the group is already empty.
        let _ = self.kill();
        ended
    }
}

/// The hosts of one run.
#[derive(Debug)]
struct LoopbackHosts {
    hosts: BTreeMap<String, Ipv4Addr>,
}

impl Deployment for LoopbackHosts {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.hosts.get(host).copied()
    }

    fn renumber(&self, _host: &str) -> Result<Ipv4Addr, Error> {
        Err(unsupported(FaultFamily::Links).into())
    }

    fn answers(&self, _from: &str, address: Ipv4Addr, _within: Duration) -> Result<bool, Error> {
        Ok(self.hosts.values().any(|known| *known == address))
    }

    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        match self.hosts.contains_key(host) {
            true => Ok(Arc::new(process::ChildProcess::start(spec)?)),
            false => Err(Error::failed(format!("unknown host {host}"))),
        }
    }

    fn links(&self) -> Result<&dyn Links, UnsupportedFamily> {
        Err(unsupported(FaultFamily::Links))
    }

    fn clocks(&self) -> Result<&dyn Clocks, UnsupportedFamily> {
        Err(unsupported(FaultFamily::Clocks))
    }

    fn disks(&self) -> Result<&dyn Disks, UnsupportedFamily> {
        Err(unsupported(FaultFamily::Disks))
    }

    fn cpu_time(&self) -> Duration {
        process::cpu_time(std::process::id())
    }
}

#[cfg(test)]
mod tests;
