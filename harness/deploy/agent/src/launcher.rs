//! The part of a remote backend that differs between backends: how an agent is launched.

use std::path::PathBuf;
use std::process::Command;

use duress_deploy_api::clocks::ClockScope;
use duress_deploy_api::container::ContainerSpec;
use duress_deploy_api::{FaultFamily, HostSize, HostSpec, Network, Placement, UnsupportedFamily};
use serde::{Deserialize, Serialize};

/// Why a launcher failed. Each backend has its own causes.
pub type LaunchError = Box<dyn std::error::Error + Send + Sync>;

/// Launches the agents of one remote backend.
pub trait AgentLauncher: Sync {
    /// The backend's name, as given to `--backend`.
    fn name(&self) -> &'static str;

    /// A short description of the backend.
    fn description(&self) -> &'static str;

    /// Checks that these hosts can be deployed, without starting anything.
    ///
    /// # Errors
    /// The missing prerequisite and its remedy.
    fn check(&self, hosts: &[HostSpec], placement: &Placement) -> Result<(), LaunchError>;

    /// Pulls or builds the images of the nodes before the run, while no deadline applies.
    ///
    /// # Errors
    /// If an image is unavailable.
    fn provide_images(&self, _: &[ContainerSpec]) -> Result<(), LaunchError> {
        Ok(())
    }

    /// The requirements of a fault family on a node's host.
    fn requirements(&self, _: FaultFamily) -> &'static str;

    /// The network that connects the nodes' hosts.
    fn network(&self, _: &Placement) -> Network {
        Network::Overlay
    }

    /// The reason why a fault family is unsupported, if known in advance. Agents report other limits when called.
    fn unsupported(&self, _: FaultFamily, _: &Placement) -> Option<UnsupportedFamily> {
        None
    }

    /// Describes the backend's effects outside this machine.
    fn external_effects(&self, _: &Placement) -> Option<String> {
        None
    }

    /// The backend-specific location of a node, given its index and host name.
    fn location(&self, node: usize, host: &str, placement: &Placement) -> Option<String>;

    /// Whether the launch command exits with its agent. Otherwise it is killed when no longer needed.
    fn exits_with_agent(&self) -> bool {
        true
    }

    /// Whether the command serves QMP on a [monitor socket](crate::broker::monitor_file_name) in the broker's directory.
    fn has_monitors(&self) -> bool {
        false
    }

    /// Whether the launcher can reconnect to a running agent.
    fn can_reconnect(&self) -> bool {
        false
    }

    /// Builds the command whose standard input and output connect to a new agent. This first installs anything missing
    /// on the host, which may be slow.
    ///
    /// # Errors
    /// If the agent cannot be launched.
    fn command(&self, request: &LaunchRequest) -> Result<Command, LaunchError>;
}

/// A request to launch an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LaunchRequest {
    pub backend: String,
    /// The host that the agent manages.
    pub host: String,
    /// The backend-specific location, such as an image or an SSH destination.
    pub location: Option<String>,
    /// The network that the host joins.
    pub network: Network,
    /// The directory of a running agent to reconnect to.
    pub reconnect_to: Option<PathBuf>,
    /// The run's start time, if the uploaded executable is private to this run. With `None` it may be cached.
    pub run: Option<i64>,
    /// Whether clock faults affect processes or the whole machine.
    pub clocks: ClockScope,
    /// Whether the host's disk must survive a power loss.
    pub persistent_disk: bool,
    /// The host's memory and CPU limits.
    pub size: HostSize,
    /// The node's own container, if its target has one.
    pub container: Option<ContainerRequest>,
}

/// The container of one node of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ContainerRequest {
    /// The container, whose image the engine already has.
    pub spec: ContainerSpec,
    /// The run's start time, which identifies the containers that share a volume.
    pub run: i64,
    /// The run directory.
    pub directory: PathBuf,
}
