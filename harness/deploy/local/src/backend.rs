//! Implements the `duress-deploy-api` traits with namespaces, the fabric, vDSO clocks and FUSE disks.

mod clocks;
pub(crate) mod disks;
mod links;
mod process;

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::disks::Disks;
use duress_deploy_api::links::Links;
use duress_deploy_api::{
    Backend, Captured, Error, Family, HostSpec, Inside, Lacking, Network, Options, Places, Process, ProcessSpec, Site,
};

use duress_network::Wire;

use crate::sandbox::{self, SandboxProcess};
use crate::{DeployError, Local, cpu_time_self, preflight};

/// The `local` backend, whose hosts are namespaces on this machine.
pub static BACKEND: &dyn Backend = &Namespaces;

/// Mounts fault-injecting disks on this machine.
pub static DISKS: &dyn Disks = &disks::Mounts;

/// Creates a deployment with a local proxy for each remote host. Also returns the proxies' tunnels, in host order.
///
/// # Errors
/// As [`Local::with_elsewhere`].
pub fn stand_ins(
    hosts: &[HostSpec],
    elsewhere: &[bool],
    options: &Options,
) -> Result<(Box<dyn Site>, Vec<Wire>), Error> {
    let fabric = duress_network::Options { capture: options.capture.clone(), ..duress_network::Options::default() };
    let local = Local::with_elsewhere(hosts, elsewhere, options.seed, &fabric)?;
    let far = hosts.iter().zip(elsewhere).filter(|(_, elsewhere)| **elsewhere);
    let wires = far.map(|(host, _)| local.wire(&host.name)).collect::<Result<_, _>>()?;
    Ok((Box::new(Here(local)), wires))
}

struct Namespaces;

impl Backend for Namespaces {
    fn name(&self) -> &'static str {
        "local"
    }

    fn about(&self) -> &'static str {
        "processes in namespaces of this machine"
    }

    fn takes(&self, family: Family) -> &'static str {
        match family {
            Family::Links | Family::Frames | Family::Processes => "user namespaces, or root",
            Family::Clocks => "ptrace, seccomp and System V shared memory",
            Family::Disks => "`/dev/fuse`",
        }
    }

    fn lacks(&self, family: Family, _: &Places) -> Option<Lacking> {
        match family {
            // These families need nothing beyond the prerequisites of every run.
            Family::Links | Family::Frames | Family::Processes | Family::Clocks => None,
            Family::Disks => {
                let why = preflight().fuse().err()?;
                Some(Lacking { family, needs: "FUSE file systems".into(), why })
            }
        }
    }

    fn enter(&self, args: &[OsString]) -> Result<Box<dyn Inside>, Error> {
        let sandbox = sandbox::enter(args, Network::Overlay).map_err(|e| {
            let preflight = preflight();
            let advice = if preflight.ok() { String::new() } else { format!("\n\n{preflight}") };
            Error::failed(format!("can't enter a sandbox: {e}{advice}"))
        })?;
        Ok(Box::new(sandbox))
    }

    fn prepare(&self) -> Result<(), Error> {
        sandbox::prepare_inside(Network::Overlay).map_err(|e| Error::failed(format!("can't prepare the sandbox: {e}")))
    }

    fn interrupted(&self) -> bool {
        sandbox::interrupted()
    }

    fn up(&self, hosts: &[HostSpec], options: &Options) -> Result<Box<dyn Site>, Error> {
        Ok(stand_ins(hosts, &vec![false; hosts.len()], options)?.0)
    }
}

impl Inside for SandboxProcess {
    fn interrupt(&self) -> Result<(), Error> {
        Ok(SandboxProcess::interrupt(self)?)
    }

    fn kill(&self) -> Result<(), Error> {
        Ok(SandboxProcess::kill(self)?)
    }

    fn wait(&self) -> Result<ExitStatus, Error> {
        Ok(SandboxProcess::wait(self)?)
    }
}

/// The hosts of one run.
#[derive(Debug)]
struct Here(Local);

impl Site for Here {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.0.address(host)
    }

    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        Ok(self.0.renumber(host)?)
    }

    fn answers(&self, from: &str, address: Ipv4Addr, within: Duration) -> Result<bool, Error> {
        Ok(self.0.answers(from, address, within)?)
    }

    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        if let Some(directory) = spec.log.parent() {
            let failed = |e| DeployError::kernel(format!("make {}", directory.display()), e);
            std::fs::create_dir_all(directory).map_err(failed)?;
        }
        Ok(Arc::new(disks::with_disk_of(host, || self.0.spawn(host, spec))?))
    }

    fn links(&self) -> Result<&dyn Links, Lacking> {
        Ok(self)
    }

    fn clocks(&self) -> Result<&dyn Clocks, Lacking> {
        Ok(self)
    }

    fn is_whole(&self) -> Result<(), Error> {
        let failed = |host| Err(Error::failed(format!("the clock supervisor of {host} exited unexpectedly")));
        self.0.host_without_supervisor().map_or(Ok(()), failed)
    }

    fn disks(&self) -> Result<&dyn Disks, Lacking> {
        Ok(DISKS)
    }

    fn note(&self, text: &str) {
        self.0.links().note(text);
    }

    fn captured(&self) -> Option<Captured> {
        self.0.links().captured()
    }

    /// The fabric and the disks run in this process.
    fn cpu_time(&self) -> Duration {
        cpu_time_self()
    }
}
