//! A deployment whose nodes run on remote hosts.

mod disk;
pub(crate) mod host_network;
mod process;

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, ClockSamples, ClockScope, ClockState, Clocks, SamplingGoal};
use duress_deploy_api::data::{DataOperation, DataReport};
use duress_deploy_api::disks::{Disk, Disks};
use duress_deploy_api::links::Links;
use duress_deploy_api::{
    CaptureStats, DeployOptions, Deployment, Error, HostSpec, Network, Process, ProcessId, ProcessSpec,
    SuspendableHosts, UnsupportedFamily,
};
use parking_lot::Mutex;

use duress_local::PeerHost;

use self::disk::RemoteDisk;
use self::host_network::Underlay;
use self::process::RemoteProcess;
use crate::connection::AgentConnection;
use crate::connection::VirtualMachine;
use crate::launcher::{AgentLauncher, LaunchRequest};
use crate::protocol::AgentRequest;

/// How long a host may take to answer the first packet.
const FIRST_REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The factor by which harness timeouts are extended for VMs without KVM.
const EMULATED_TIMEOUT_SCALE: u32 = 5;

/// The hosts of one run.
#[derive(Debug)]
pub(crate) struct RemoteDeployment {
    local: Box<dyn Deployment>,
    connections: AgentConnections,
    network: Network,
}

/// The agent connections, by host index. Dropping them shuts the agents down, however the run ends.
#[derive(Debug)]
struct AgentConnections(Vec<Option<Arc<AgentConnection>>>);

impl AgentConnections {
    fn all(&self) -> impl Iterator<Item = &Arc<AgentConnection>> {
        self.0.iter().flatten()
    }
}

impl Drop for AgentConnections {
    fn drop(&mut self) {
        self.all().for_each(|connection| connection.shut_down());
    }
}

impl RemoteDeployment {
    /// Launches an agent for each node's host, concurrently because launching can be slow. Connections are resumable if
    /// `launcher` supports it. On the hosts' own network, client hosts get agents too.
    pub(crate) fn up(
        hosts: &[HostSpec],
        options: &DeployOptions,
        network: Network,
        launcher: &dyn AgentLauncher,
        launch_request: impl Fn(usize, &HostSpec) -> LaunchRequest + Sync,
    ) -> Result<RemoteDeployment, Error> {
        let is_remote: Vec<bool> = hosts.iter().map(|host| host.node || network == Network::Host).collect();
        let (local, tunnels) = match network {
            Network::Overlay => {
                let (local, tunnels) = duress_local::deploy_with_proxies(hosts, &is_remote, options)?;
                (Some(local), tunnels.into_iter().map(Some).collect())
            }
            Network::Host => (None, hosts.iter().map(|_| None).collect::<Vec<_>>()),
        };
        let containers = &options.places.containers;
        let aliases = |name: &str| containers.iter().find(|spec| spec.host == name).map(|spec| spec.names.clone());
        let neighbour = |host: &HostSpec| {
            let names = std::iter::once(host.name.clone()).chain(aliases(&host.name).unwrap_or_default());
            PeerHost { names: names.collect(), is_remote: host.node || network == Network::Host }
        };
        let all: Vec<PeerHost> = hosts.iter().map(neighbour).collect();
        let remote = hosts.iter().enumerate().filter(|(index, _)| is_remote[*index]).zip(tunnels);
        let mut connections = AgentConnections(hosts.iter().map(|_| None).collect());
        std::thread::scope(|scope| {
            let opened: Vec<_> = remote
                .map(|((index, host), tunnel)| {
                    let all = &all;
                    let launch_request = &launch_request;
                    let resumable = launcher.can_reconnect() && host.node;
                    let open = move || {
                        AgentConnection::open(
                            launch_request(index, host),
                            resumable,
                            launcher.has_monitors(),
                            index,
                            all,
                            tunnel,
                            &options.directory,
                        )
                    };
                    (index, scope.spawn(open))
                })
                .collect();
            let mut done = Ok(());
            for (index, connection) in opened {
                match connection.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                    Ok(connection) => connections.0[index] = Some(connection),
                    Err(error) => done = done.and(Err(error)),
                }
            }
            done
        })?;
        let Some(local) = local else {
            let local = Underlay::new(hosts, connections.all().cloned().collect())?;
            return Ok(RemoteDeployment { local: Box::new(local), connections, network });
        };
        let deployment = RemoteDeployment { local, connections, network };
        deployment.wait_until_reachable(hosts)?;
        Ok(deployment)
    }

    /// Verifies the path to each remote host. The fabric's own probes only reach the local proxies.
    fn wait_until_reachable(&self, hosts: &[HostSpec]) -> Result<(), Error> {
        for connection in self.connections.all() {
            let Some(other) = hosts.iter().find(|other| other.name != connection.host()) else { continue };
            let address = self.address(connection.host()).ok_or_else(|| Error::failed("a host has no address"))?;
            if !self.local.answers(&other.name, address, FIRST_REPLY_TIMEOUT)? {
                let message = format!("{} started, but its frames do not reach {}", connection.host(), other.name);
                return Err(Error::failed(message));
            }
        }
        Ok(())
    }

    fn connection(&self, host: &str) -> Option<&Arc<AgentConnection>> {
        self.connections.all().find(|connection| connection.host() == host)
    }
}

impl Deployment for RemoteDeployment {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.local.address(host)
    }

    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        let address = self.local.renumber(host)?;
        let position = self
            .connections
            .0
            .iter()
            .position(|connection| connection.as_ref().is_some_and(|connection| connection.host() == host));
        if let Some(index) = position {
            // Update the host itself first, so that the others can reach it.
            let own = self.connections.0[index].iter();
            let others = self
                .connections
                .0
                .iter()
                .enumerate()
                .filter(|(other, _)| *other != index)
                .filter_map(|(_, connection)| connection.as_ref());
            own.chain(others).try_for_each(|connection| {
                connection.call_persistent(&AgentRequest::AddressChanged { index, address })
            })?;
        }
        Ok(address)
    }

    fn answers(&self, from: &str, address: Ipv4Addr, timeout: Duration) -> Result<bool, Error> {
        self.local.answers(from, address, timeout)
    }

    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        let Some(connection) = self.connection(host) else { return self.local.spawn(host, spec) };
        let (number, control) = connection.spawn(spec)?;
        Ok(Arc::new(RemoteProcess { connection: connection.clone(), number, control: Mutex::new(control) }))
    }

    fn links(&self) -> Result<&dyn Links, UnsupportedFamily> {
        self.local.links()
    }

    fn clocks(&self) -> Result<&dyn Clocks, UnsupportedFamily> {
        Ok(self)
    }

    fn disks(&self) -> Result<&dyn Disks, UnsupportedFamily> {
        Ok(self)
    }

    fn change_data(&self, host: &str, directory: &Path, operation: &DataOperation) -> Result<DataReport, Error> {
        let Some(connection) = self.connection(host) else { return self.local.change_data(host, directory, operation) };
        connection
            .call(&AgentRequest::Data { directory: connection.remote_path(directory), operation: operation.clone() })
    }

    fn forget_connections(&self, host: &str) -> Result<usize, Error> {
        match (self.connection(host), self.network) {
            (Some(connection), Network::Overlay) => connection.call(&AgentRequest::ForgetConnections),
            _ => self.local.forget_connections(host),
        }
    }

    fn machines(&self) -> Option<&dyn SuspendableHosts> {
        let all = self.connections.all().all(|connection| connection.machine().is_some());
        all.then_some(self)
    }

    fn timeout_scale(&self) -> u32 {
        let emulated = self.connections.all().any(|connection| connection.machine().is_some_and(|vm| vm.is_emulated()));
        if emulated { EMULATED_TIMEOUT_SCALE } else { 1 }
    }

    fn note(&self, text: &str) {
        self.local.note(text);
    }

    fn captured(&self) -> Option<CaptureStats> {
        self.local.captured()
    }

    fn is_whole(&self) -> Result<(), Error> {
        self.connections.all().try_for_each(|connection| connection.check_alive())?;
        self.local.is_whole()
    }

    fn incidents(&self) -> Vec<String> {
        self.connections.all().flat_map(|connection| connection.incidents()).collect()
    }

    /// Excludes the CPU time of the agents.
    fn cpu_time(&self) -> Duration {
        self.local.cpu_time()
    }

    fn down(&self) -> Result<(), Error> {
        self.connections.all().for_each(|connection| connection.shut_down());
        self.local.down()
    }
}

impl Clocks for RemoteDeployment {
    fn whose(&self, host: &str) -> ClockScope {
        self.connection(host).map_or(ClockScope::Process, |connection| connection.clocks())
    }

    fn prepare(&self, host: &str, changes: &[(Clock, Change)]) -> Result<bool, Error> {
        match self.connection(host) {
            Some(connection) => connection.call(&AgentRequest::PrepareClocks { changes: changes.to_vec() }),
            None => self.local.clocks()?.prepare(host, changes),
        }
    }

    fn verify(&self, host: &str) -> Result<Option<usize>, Error> {
        match self.connection(host) {
            Some(connection) => connection.call(&AgentRequest::VerifyClocks),
            None => self.local.clocks()?.verify(host),
        }
    }

    fn skew(&self, host: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        match self.connection(host) {
            Some(connection) => connection.call(&AgentRequest::Skew { number: process.0, changes: changes.to_vec() }),
            None => self.local.clocks()?.skew(host, process, changes),
        }
    }

    fn read(&self, host: &str, process: ProcessId) -> Result<ClockState, Error> {
        match self.connection(host) {
            Some(connection) => connection.call(&AgentRequest::Read { number: process.0 }),
            None => self.local.clocks()?.read(host, process),
        }
    }

    fn watch(
        &self,
        host: &str,
        process: ProcessId,
        timeout: Duration,
        enough: &[SamplingGoal],
    ) -> Result<ClockSamples, Error> {
        match self.connection(host) {
            Some(connection) => {
                connection.call(&AgentRequest::Watch { number: process.0, timeout, goals: enough.to_vec() })
            }
            None => self.local.clocks()?.watch(host, process, timeout, enough),
        }
    }
}

impl RemoteDeployment {
    fn machine(&self, host: &str) -> Result<&VirtualMachine, Error> {
        let machine = self.connection(host).and_then(|connection| connection.machine());
        machine.ok_or_else(|| Error::failed(format!("{host} is not a virtual machine")))
    }
}

impl SuspendableHosts for RemoteDeployment {
    fn stand_still(&self, host: &str, suspended: bool) -> Result<(), Error> {
        self.machine(host)?.set_suspended(suspended)
    }

    fn stands_still(&self, host: &str) -> Result<bool, Error> {
        self.machine(host)?.is_suspended()
    }

    fn stood_still(&self, host: &str) -> Result<Duration, Error> {
        Ok(self.machine(host)?.suspended_time())
    }
}

impl Disks for RemoteDeployment {
    fn mount(&self, host: &str, directory: &Path) -> Result<Arc<dyn Disk>, Error> {
        let Some(connection) = self.connection(host) else { return self.local.disks()?.mount(host, directory) };
        let number =
            connection.call_persistent(&AgentRequest::Mount { directory: connection.remote_path(directory) })?;
        Ok(Arc::new(RemoteDisk::new(connection.clone(), number)))
    }
}
