//! The running hosts of one run.

use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clocks::Clocks;
use crate::disks::Disks;
use crate::links::Links;
use crate::{Error, Lacking, Process, ProcessSpec};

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
    /// If one is [lost](crate::ErrorKind::Lost) for good.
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
