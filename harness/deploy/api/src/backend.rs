//! A backend: a provider of hosts.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitStatus;

use duress_core::seed::Seed;

use crate::clocks::{Change, Clock};
use crate::{Error, Family, HostSpec, Lacking, Places, Site};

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
