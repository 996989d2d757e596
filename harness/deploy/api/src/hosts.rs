//! Describes the hosts to create, and where to place them.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::clocks::Whose;
use crate::{Error, Host};

/// A host to be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostSpec {
    /// Its name, unique among the hosts: letters, digits and hyphens, at most 63.
    pub name: String,
    /// Whether a node of the target runs on it. Where clients run is nobody's concern: they may stay where the harness
    /// is, whose clock tells when they asked.
    pub node: bool,
}

impl HostSpec {
    /// A host with this name, for clients.
    pub fn new(name: impl Into<String>) -> HostSpec {
        HostSpec { name: name.into(), node: false }
    }

    /// A host with this name, for a node.
    pub fn node(name: impl Into<String>) -> HostSpec {
        HostSpec { name: name.into(), node: true }
    }
}

/// Where nodes are wanted, for back ends that have a choice; each takes what is meant for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Places {
    /// The image that containers are made from.
    pub image: Option<String>,
    /// The disk that virtual machines find their programs on.
    pub disk: Option<PathBuf>,
    /// Machines that can be reached by SSH, as one names them to `ssh`. With fewer than there are nodes, some have
    /// several.
    pub ssh: Vec<String>,
    /// The network that those are on as far as the target can tell.
    pub network: Network,
    /// Whether this program stays on those for the next run.
    pub keep_agent: bool,
    /// Whose clocks are skewed on the nodes' hosts.
    pub clocks: Whose,
    /// How much each node's host has.
    pub size: Size,
    /// Nodes that can't do without images of their own.
    pub images: Vec<Image>,
}

/// How much a host has, where that is said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// Memory, in mebibytes.
    pub memory_mb: Option<u64>,
    /// Time on processors, in thousandths of one.
    pub cpu_millis: Option<u64>,
}

/// A network between hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Network {
    /// One of the harness's own, laid over whatever there is: it can do anything to a frame.
    #[default]
    Overlay,
    /// The hosts' own, with their real addresses.
    Host,
}

/// What a node's host is made from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The host.
    pub host: Host,
    /// Its image. Options for its container may follow a `#`, as in `redis:7#memory=1048576&cpus=0.5`.
    pub image: String,
    /// If it is to be built first: the arguments that an engine's `build` takes for that, beside its name.
    pub build: Vec<String>,
    /// Further names by which processes on the nodes' hosts find it.
    pub names: Vec<String>,
}

impl Places {
    /// For back ends whose hosts are as large as they are.
    ///
    /// # Errors
    /// If they are to have another size.
    pub fn without_size(&self) -> Result<(), Error> {
        match self.size == Size::default() {
            true => Ok(()),
            false => {
                Err(Error::failed("the size of hosts (`memory_mb`, `cpus`) takes `--world docker` or `--world vm`"))
            }
        }
    }

    /// For back ends whose hosts share their kernels with others.
    ///
    /// # Errors
    /// If the kernels' clocks are to be skewed.
    pub fn without_machines(&self) -> Result<(), Error> {
        match self.clocks {
            Whose::Process => Ok(()),
            Whose::Machine => Err(Error::failed("`hosts: {clocks: machine}` takes `--world vm`")),
        }
    }

    /// For back ends that have no images.
    ///
    /// # Errors
    /// If nodes need some.
    pub fn without_images(&self) -> Result<(), Error> {
        match self.images.first() {
            None => Ok(()),
            Some(Image { host, image, .. }) => {
                let words = format!("{host} runs in the image {image}, which takes containers: add `--world docker`");
                Err(Error::failed(words))
            }
        }
    }
}
