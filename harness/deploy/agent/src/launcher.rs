//! The part of a remote backend that differs between backends: how an agent is launched.

use std::path::PathBuf;
use std::process::Command;

use duress_deploy_api::clocks::Whose;
use duress_deploy_api::{Family, HostSpec, Lacking, Network, Places, Size};
use serde::{Deserialize, Serialize};

/// Launches the agents of one remote backend.
pub trait World: Sync {
    /// The backend's name, as given to `--world`.
    fn name(&self) -> &'static str;

    /// A short description of the backend.
    fn about(&self) -> &'static str;

    /// Checks that these hosts can be deployed, without starting anything.
    ///
    /// # Errors
    /// The missing prerequisite and its remedy.
    fn check(&self, hosts: &[HostSpec], places: &Places) -> Result<(), String>;

    /// The requirements of a fault family on a node's host.
    fn takes(&self, _: Family) -> &'static str;

    /// The network that connects the nodes' hosts.
    fn network(&self, _: &Places) -> Network {
        Network::Overlay
    }

    /// The reason why a fault family is unsupported, if known in advance. Agents report other limits when called.
    fn lacks(&self, _: Family, _: &Places) -> Option<Lacking> {
        None
    }

    /// Describes the backend's effects outside this machine.
    fn beyond(&self, _: &Places) -> Option<String> {
        None
    }

    /// The backend-specific location of a node, given its index and host name.
    fn place(&self, node: usize, host: &str, places: &Places) -> Option<String>;

    /// Whether the launch command exits with its agent. Otherwise it is killed when no longer needed.
    fn ends_by_itself(&self) -> bool {
        true
    }

    /// Whether the command serves QMP on a [monitor socket](crate::broker::monitor_of) in the broker's directory.
    fn has_monitors(&self) -> bool {
        false
    }

    /// Whether the launcher can reconnect to a running agent.
    fn leads_again(&self) -> bool {
        false
    }

    /// Builds the command whose standard input and output connect to a new agent. This first installs anything missing
    /// on the host, which may be slow.
    ///
    /// # Errors
    /// If the agent cannot be launched.
    fn command(&self, wanted: &Wanted) -> Result<Command, String>;
}

/// A request to launch an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// The backend's name.
    pub world: String,
    /// The host that the agent manages.
    pub host: String,
    /// The backend-specific location, such as an image or an SSH destination.
    pub place: Option<String>,
    /// The network that the host joins.
    pub network: Network,
    /// The directory of a running agent to reconnect to.
    pub again: Option<PathBuf>,
    /// The run's start time, if the uploaded executable is private to this run. With `None` it may be cached.
    pub run: Option<i64>,
    /// Whether clock faults affect processes or the whole machine.
    pub clocks: Whose,
    /// Whether the host's disk must survive a power loss.
    pub keeps: bool,
    /// The host's memory and CPU limits.
    pub size: Size,
}
