//! The part of a remote backend that differs between backends: how an agent is launched.

use std::path::PathBuf;
use std::process::Command;

use duress_deploy_api::clocks::Whose;
use duress_deploy_api::{Family, HostSpec, Lacking, Network, Places, Size};
use serde::{Deserialize, Serialize};

/// A world where agents can be had.
pub trait World: Sync {
    /// What a user calls it.
    fn name(&self) -> &'static str;

    /// What it is, in half a sentence.
    fn about(&self) -> &'static str;

    /// Whether these hosts can be had, as far as that can be told without starting anything.
    ///
    /// # Errors
    /// What is missing, and what to do about it.
    fn check(&self, hosts: &[HostSpec], places: &Places) -> Result<(), String>;

    /// What faults of a family take where a node is.
    fn takes(&self, _: Family) -> &'static str;

    /// Which network the nodes' hosts are on.
    fn network(&self, _: &Places) -> Network {
        Network::Overlay
    }

    /// Whether a family of faults can't be had there. What an agent can't do it says when it is asked.
    fn lacks(&self, _: Family, _: &Places) -> Option<Lacking> {
        None
    }

    /// What it does beyond this machine.
    fn beyond(&self, _: &Places) -> Option<String> {
        None
    }

    /// Where a node is wanted: its number and its host.
    fn place(&self, node: usize, host: &str, places: &Places) -> Option<String>;

    /// Whether that command ends when its agent does. One that doesn't is killed when nobody needs it any more.
    fn ends_by_itself(&self) -> bool {
        true
    }

    /// Whether the command serves QMP on a [monitor socket](crate::broker::monitor_of) in the broker's directory.
    fn has_monitors(&self) -> bool {
        false
    }

    /// Whether there is a way to an agent that is running already.
    fn leads_again(&self) -> bool {
        false
    }

    /// The command that leads to a new agent by its standard input and output. May take long, and prepares what is
    /// missing there.
    ///
    /// # Errors
    /// Why there can be none.
    fn command(&self, wanted: &Wanted) -> Result<Command, String>;
}

/// An agent that is wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// In which world.
    pub world: String,
    /// For which host.
    pub host: String,
    /// Where exactly, in the world's words, if it has a choice.
    pub place: Option<String>,
    /// On which network that host is to be.
    pub network: Network,
    /// The folder of an agent that is running already, to which the connection has broken.
    pub again: Option<PathBuf>,
    /// The run for which alone this program is brought there, by when it began. None: it may stay for the next.
    pub run: Option<i64>,
    /// Whose clocks are skewed there.
    pub clocks: Whose,
    /// Whether what it has on its disk is to outlast a power loss.
    pub keeps: bool,
    /// How much it is to have.
    pub size: Size,
}
