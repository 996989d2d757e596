//! What a back end is: where a target's hosts come from, processes on them, and families of harm.
//!
//! A run is driven over these traits and knows no other name of whoever is behind them.
//!
//! - A [`Backend`] says what it has and what it [lacks](Backend::lacks), runs the harness where hosts
//!   can be had ([`enter`](Backend::enter)), and makes hosts there ([`up`](Backend::up)).
//! - A [`Site`] is those hosts: it starts [processes](Process) on them, and offers harm of
//!   [links](links::Links), [clocks](clocks::Clocks) and [disks](disks::Disks). Harm of processes is
//!   done to the [`Process`] itself.
//! - Each family *applies*, *undoes* and *measures*. It holds no view of faults: what several of them
//!   amount to is the caller's business, who says what shall hold from now on and asks what does.
//!
//! **Plain data in, plain data out**, so that all of it can be carried over a protocol to an agent on
//! a far host: hosts are named, processes have numbers, rules and figures can be serialized. The one
//! descriptor is the control channel, whose bytes whoever is in between passes on.
//!
//! **Calls block** until what they ask is done and seen. None may block for long while holding
//! something that another call needs: a process is killed while somebody watches it.
//!
//! This crate knows nothing of targets, faults' schedules or evidence; it is words and traits, and
//! does nothing itself.

pub mod clocks;
pub mod disks;
mod error;
mod family;
pub mod links;
mod process;

use std::ffi::OsString;
use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

pub use error::{Error, ErrorKind};
pub use family::{Family, Lacking};
pub use process::{Exit, Knocked, Process, ProcessId, ProcessSpec, ProcessState, Resource, Slowness, Watched};

use clocks::{Change, Clock, Clocks, Whose};
use disks::Disks;
use links::Links;

/// A host's name.
pub type Host = SmolStr;

/// Where clusters can be had.
pub trait Backend: Sync {
    /// What a user calls it: one word.
    fn name(&self) -> &'static str;

    /// What it is, in half a sentence.
    fn about(&self) -> &'static str;

    /// What a family of faults takes where nodes are, beside what every run needs; as it reads after "takes".
    fn takes(&self, _family: Family) -> &'static str {
        "nothing"
    }

    /// Whether a family of faults can't be had, here and now, where nodes are wanted; by trying, where that is cheap.
    /// Whoever needs it is refused before anything begins.
    fn lacks(&self, family: Family, places: &Places) -> Option<Lacking>;

    /// The same of one thing that is to be done to clocks, where those can do only some.
    fn lacks_for_clocks(&self, _changes: &[(Clock, Change)], _places: &Places) -> Option<Lacking> {
        None
    }

    /// Whether these hosts can be had where the scenario wants them: that what it takes is there. Asked before anything
    /// begins.
    ///
    /// # Errors
    /// What is missing, and what to do about it.
    fn check(&self, _hosts: &[HostSpec], places: &Places) -> Result<(), Error> {
        places.without_images()?;
        places.without_machines()?;
        places.without_size()
    }

    /// What it does beyond this machine, as it reads after "this": "starts processes on a and b". A person is asked before
    /// anything is left there for long.
    fn beyond(&self, _places: &Places) -> Option<String> {
        None
    }

    /// Runs this program again with these arguments, as a process that may call [`up`](Backend::up)
    /// once it has called [`prepare`](Backend::prepare). Nothing that it makes outlives it.
    ///
    /// # Errors
    /// If it can't be started, with what to do about it.
    fn enter(&self, args: &[OsString]) -> Result<Box<dyn Inside>, Error>;

    /// To be called in the process that [`enter`](Backend::enter) has started, before anything else.
    ///
    /// # Errors
    /// If this is no such process.
    fn prepare(&self) -> Result<(), Error>;

    /// Whether that process was told to stop, maybe before it listened.
    fn interrupted(&self) -> bool;

    /// Makes hosts, and a network between them on which everybody reaches everybody.
    ///
    /// # Errors
    /// If they can't be had.
    fn up(&self, hosts: &[HostSpec], options: &Options) -> Result<Box<dyn Site>, Error>;
}

/// A process that carries out runs, as seen by whoever started it.
pub trait Inside: Send + Sync {
    /// Asks it to stop: it heals, stops the target and ends its history properly.
    ///
    /// # Errors
    /// If it can't be told.
    fn interrupt(&self) -> Result<(), Error>;

    /// Ends it at once, and everything that it has made.
    ///
    /// # Errors
    /// If that is refused.
    fn kill(&self) -> Result<(), Error>;

    /// Waits for its end.
    ///
    /// # Errors
    /// If that can't be told.
    fn wait(&self) -> Result<ExitStatus, Error>;
}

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

/// What is asked of a site beside its hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Decides what becomes of each frame on a harmed link.
    pub seed: Seed,
    /// Where to write every frame between hosts, as a pcapng file, if anywhere.
    pub capture: Option<PathBuf>,
    /// The run's directory. What processes are told to keep in it is on their host, wherever that is.
    pub directory: PathBuf,
    /// Where nodes are wanted.
    pub places: Places,
    /// Whether [disks](Site::disks) will be harmed: what is on them is to outlast a power loss.
    pub disks: bool,
}

impl Options {
    /// Nothing but a seed is asked for.
    pub fn new(seed: Seed) -> Options {
        Options { seed, capture: None, directory: PathBuf::new(), places: Places::default(), disks: false }
    }
}

/// Hosts that are up. Dropping it takes them down as far as that can be done without a word.
pub trait Site: Send + Sync + fmt::Debug {
    /// A host's address on the network between the hosts, if there is such a host.
    fn address(&self, host: &str) -> Option<Ipv4Addr>;

    /// Gives a host another address instead of the one it has, which is dead from now on.
    ///
    /// # Errors
    /// If there is no such host, or that can't be done.
    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error>;

    /// Whether a host is there at an address, as another one sees it: whether it takes or refuses a
    /// connection within the time, instead of keeping silent.
    ///
    /// # Errors
    /// If there is no host `from`, or it could not be tried.
    fn answers(&self, from: &str, address: Ipv4Addr, within: Duration) -> Result<bool, Error>;

    /// Starts a process on a host, with nothing on standard input.
    ///
    /// # Errors
    /// If there is no such host, the log can't be opened or the program can't be executed.
    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error>;

    /// Harm of links.
    ///
    /// # Errors
    /// If the back end lacks it.
    fn links(&self) -> Result<&dyn Links, Lacking>;

    /// Harm of clocks.
    ///
    /// # Errors
    /// If the back end lacks it.
    fn clocks(&self) -> Result<&dyn Clocks, Lacking>;

    /// Harm of disks.
    ///
    /// # Errors
    /// If the back end lacks it.
    fn disks(&self) -> Result<&dyn Disks, Lacking>;

    /// Hosts that can stand still with all that is on them, kernels included, if these are such.
    fn machines(&self) -> Option<&dyn Machines> {
        None
    }

    /// Writes a comment into the capture, if there is one: what is being done to the hosts.
    fn note(&self, _text: &str) {}

    /// How much has been captured so far, if frames are captured.
    fn captured(&self) -> Option<Captured> {
        None
    }

    /// Whether all hosts are still there.
    ///
    /// # Errors
    /// If one is [lost](ErrorKind::Lost) for good.
    fn is_whole(&self) -> Result<(), Error> {
        Ok(())
    }

    /// What has happened to the hosts so far that nobody had asked for, in half a sentence each.
    fn mishaps(&self) -> Vec<String> {
        Vec::new()
    }

    /// CPU time that the site's own machinery has used so far: whatever carries frames and serves
    /// disks, and the program that this is part of.
    fn cpu_time(&self) -> Duration;

    /// Takes the hosts down; their processes have ended by then.
    ///
    /// # Errors
    /// If something of them is left.
    fn down(&self) -> Result<(), Error> {
        Ok(())
    }
}

/// Hosts that can stand still as a whole, as virtual machines do while they are moved.
pub trait Machines: Send + Sync {
    /// Has one stand still until it is told to go on. Its clocks go on from where they stood. Whatever is asked of it
    /// meanwhile wakes it for as long as that takes.
    ///
    /// # Errors
    /// If it can't be told.
    fn stand_still(&self, host: &str, still: bool) -> Result<(), Error>;

    /// Whether it stands still now.
    ///
    /// # Errors
    /// If that can't be told.
    fn stands_still(&self, host: &str) -> Result<bool, Error>;

    /// For how long it has stood still in all: so far are its clocks behind.
    ///
    /// # Errors
    /// If it can't stand still.
    fn stood_still(&self, host: &str) -> Result<Duration, Error>;
}

/// How much a capture has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Captured {
    /// Frames written to the file.
    pub frames: u64,
    /// Frames left out, because they came faster than they could be written or the file was full.
    pub missed: u64,
}
