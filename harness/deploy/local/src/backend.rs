//! Implements the `duress-deploy-api` traits with namespaces, the fabric, vDSO clocks and FUSE disks.

mod clocks;
pub(crate) mod containers;
pub(crate) mod disks;
mod links;
mod process;
mod view;

use std::ffi::OsString;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use duress_containers::{HostDirectory, Layers};
use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::container::Release;
use duress_deploy_api::data::{DataOperation, DataReport};
use duress_deploy_api::disks::Disks;
use duress_deploy_api::links::Links;
use duress_deploy_api::{
    Backend, CaptureStats, DeployOptions, Deployment, Error, FaultFamily, Host, HostSpec, Network, Placement, Process,
    ProcessSpec, SandboxHandle, UnsupportedFamily,
};

use duress_network::Tunnel;

use self::containers::Containers;
use crate::sandbox::{self, SandboxProcess};
use crate::{DeployError, LocalCluster, cpu_time_self, preflight};

/// The `local` backend, whose hosts are namespaces on this machine.
pub static BACKEND: &dyn Backend = &LocalBackend;

/// Mounts fault-injecting disks on this machine.
pub static DISKS: &dyn Disks = &disks::LocalDisks;

/// Creates a deployment with a local proxy for each remote host. Also returns the proxies' tunnels, in host order.
///
/// # Errors
/// As [`LocalCluster::with_remote_hosts`].
pub fn deploy_with_proxies(
    hosts: &[HostSpec],
    is_remote: &[bool],
    options: &DeployOptions,
) -> Result<(Box<dyn Deployment>, Vec<Tunnel>), Error> {
    let fabric =
        duress_network::FabricOptions { capture: options.capture.clone(), ..duress_network::FabricOptions::default() };
    view::mount(hosts, is_remote, &options.directory)
        .map_err(|e| Error::failed(format!("cannot set up the programs' view of this machine: {e}")))?;
    let mut local = LocalCluster::with_remote_hosts(hosts, is_remote, options.seed, &fabric)?;
    let has_images = !options.places.containers.is_empty() && !is_remote.contains(&true);
    let containers = has_images.then(|| Containers::create(&mut local, &options.directory)).transpose();
    let containers = containers.map_err(|e| Error::failed(format!("cannot create the containers: {e}")))?;
    let remote = hosts.iter().zip(is_remote).filter(|(_, is_remote)| **is_remote);
    let tunnels = remote.map(|(host, _)| local.open_tunnel(&host.name)).collect::<Result<_, _>>()?;
    Ok((Box::new(LocalDeployment(local, containers.unwrap_or_default())), tunnels))
}

struct LocalBackend;

impl Backend for LocalBackend {
    fn name(&self) -> &'static str {
        "local"
    }

    fn about(&self) -> &'static str {
        "processes in Linux namespaces on this machine"
    }

    fn takes(&self, family: FaultFamily) -> &'static str {
        match family {
            FaultFamily::Links | FaultFamily::Frames | FaultFamily::Processes => "user namespaces, or root",
            FaultFamily::Clocks => "ptrace, seccomp and System V shared memory",
            FaultFamily::Disks => "`/dev/fuse`",
        }
    }

    fn lacks(&self, family: FaultFamily, _: &Placement) -> Option<UnsupportedFamily> {
        match family {
            // These families need nothing beyond the prerequisites of every run.
            FaultFamily::Links | FaultFamily::Frames | FaultFamily::Processes | FaultFamily::Clocks => None,
            FaultFamily::Disks => {
                let reason = preflight().fuse_problem()?;
                Some(UnsupportedFamily { family, needs: "FUSE file systems".into(), why: reason })
            }
        }
    }

    fn check(&self, _: &[HostSpec], places: &Placement) -> Result<(), Error> {
        places.reject_kernel_clocks().and_then(|()| places.reject_size())
    }

    fn enter(&self, args: &[OsString]) -> Result<Box<dyn SandboxHandle>, Error> {
        let sandbox = sandbox::enter(args, Network::Overlay).map_err(|e| {
            let preflight = preflight();
            let advice = if preflight.ok() { String::new() } else { format!("\n\n{preflight}") };
            Error::failed(format!("cannot enter a sandbox: {e}{advice}"))
        })?;
        Ok(Box::new(sandbox))
    }

    fn prepare(&self) -> Result<(), Error> {
        sandbox::prepare_inside(Network::Overlay).map_err(|e| Error::failed(format!("cannot prepare the sandbox: {e}")))
    }

    fn interrupted(&self) -> bool {
        sandbox::interrupted()
    }

    fn up(&self, hosts: &[HostSpec], options: &DeployOptions) -> Result<Box<dyn Deployment>, Error> {
        let (deployment, _) = deploy_with_proxies(hosts, &vec![false; hosts.len()], options)?;
        let spare = options.directory.join(HostDirectory::SPARE);
        HostDirectory::mount_all(&options.places.containers, Layers::ForRun(&options.directory), &spare)
            .map_err(Error::failed)?;
        Ok(deployment)
    }
}

impl SandboxHandle for SandboxProcess {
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
struct LocalDeployment(LocalCluster, Containers);

impl Deployment for LocalDeployment {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.0.address(host)
    }

    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        Ok(self.0.renumber(host)?)
    }

    fn answers(&self, from: &str, address: Ipv4Addr, timeout: Duration) -> Result<bool, Error> {
        Ok(self.0.is_reachable(from, address, timeout)?)
    }

    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        if let Some(directory) = spec.log.parent() {
            let failed = |e| DeployError::kernel(format!("create {}", directory.display()), e);
            std::fs::create_dir_all(directory).map_err(failed)?;
        }
        Ok(Arc::new(self.1.spawn(host, spec, &|spec| self.0.spawn(host, spec))?))
    }

    fn links(&self) -> Result<&dyn Links, UnsupportedFamily> {
        Ok(self)
    }

    fn clocks(&self) -> Result<&dyn Clocks, UnsupportedFamily> {
        Ok(self)
    }

    fn is_whole(&self) -> Result<(), Error> {
        let failed = |host| Err(Error::failed(format!("the clock supervisor of {host} exited unexpectedly")));
        self.0.host_without_supervisor().map_or(Ok(()), failed)
    }

    fn disks(&self) -> Result<&dyn Disks, UnsupportedFamily> {
        Ok(DISKS)
    }

    fn needs_disks(&self) -> bool {
        self.1.need_disks
    }

    fn change_data(&self, host: &str, directory: &Path, operation: &DataOperation) -> Result<DataReport, Error> {
        disks::change_data(host, directory, operation)
    }

    fn replaces_containers(&self) -> bool {
        !self.1.is_empty()
    }

    fn select_image(&self, host: &str, release: Release) -> Result<(), Error> {
        self.1.select_image(&self.0, host, release)
    }

    fn forget_connections(&self, host: &str) -> Result<usize, Error> {
        Ok(self.0.forget_connections(host)?)
    }

    fn redirect_lookups(&self) -> Result<Vec<(Host, UdpSocket)>, Error> {
        Ok(self.0.redirect_lookups()?)
    }

    fn note(&self, text: &str) {
        self.0.links().note(text);
    }

    fn captured(&self) -> Option<CaptureStats> {
        self.0.links().captured()
    }

    /// The fabric and the disks run in this process.
    fn cpu_time(&self) -> Duration {
        cpu_time_self()
    }

    fn own_tmp(&self, host: &str) -> Option<std::path::PathBuf> {
        duress_view::own_tmp(host)
    }
}
