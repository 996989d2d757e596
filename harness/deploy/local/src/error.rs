//! Errors of the local backend. Each gives the operation, the kernel's error and, if known, a remedy.

use std::io;
use std::time::Duration;

use duress_deploy_api::{Error, ProcessState};

/// A backend failure. It is never attributed to the target.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DeployError {
    /// A system call failed.
    #[error("could not {tried}: {source}{}", hint(.advice))]
    Kernel {
        /// The operation, as a verb phrase that follows "could not".
        tried: String,
        /// The kernel's error.
        source: io::Error,
        /// The remedy, or empty if none is known.
        advice: String,
    },
    /// [`sandbox::prepare_inside`](crate::sandbox::prepare_inside) was called outside a sandbox, or too late.
    #[error("cannot initialize the sandbox in this process: {0}")]
    NotInSandbox(String),
    /// The list of hosts is invalid.
    #[error("cannot deploy the hosts: {0}")]
    Hosts(String),
    /// No host has this name.
    #[error("unknown host {name:?}; the hosts are {known}")]
    UnknownHost {
        /// The requested name.
        name: String,
        /// The names of all hosts.
        known: String,
    },
    /// The hosts are up, but some links deliver no frames.
    #[error(
        "no frame passed from {from} to {to} within {within:?} of start-up ({links} links are down); the \
         machine may be overloaded"
    )]
    Silent {
        /// The sender of the first silent link.
        from: String,
        /// The receiver of that link.
        to: String,
        /// The number of silent links.
        links: usize,
        /// How long the links were probed.
        within: Duration,
    },
    /// The fabric could not be started.
    #[error(transparent)]
    Fabric(#[from] duress_network::FabricError),
    /// A process could not be started on a host.
    #[error("could not start {program} on {host}: {source}{}", hint(.advice))]
    Spawn {
        /// The program to start.
        program: String,
        host: String,
        /// The kernel's error.
        source: io::Error,
        /// The remedy, or empty if none is known.
        advice: String,
    },
    /// A process did not get into the wanted state in time.
    #[error("process {pid} on {host} did not become {wanted} within {within:?}: it was last seen {seen}")]
    State {
        /// The process, as numbered inside the sandbox.
        pid: u32,
        host: String,
        /// The expected state.
        wanted: ProcessState,
        /// The last observed state.
        seen: ProcessState,
        /// The timeout.
        within: Duration,
    },
}

impl DeployError {
    /// A failed system call, without a remedy.
    pub(crate) fn kernel(tried: impl Into<String>, source: impl Into<io::Error>) -> DeployError {
        DeployError::Kernel { tried: tried.into(), source: source.into(), advice: String::new() }
    }

    /// Attaches a remedy.
    pub(crate) fn advise(self, text: impl Into<String>) -> DeployError {
        match self {
            DeployError::Kernel { tried, source, .. } => DeployError::Kernel { tried, source, advice: text.into() },
            DeployError::Spawn { program, host, source, .. } => {
                DeployError::Spawn { program, host, source, advice: text.into() }
            }
            other => other,
        }
    }
}

impl From<DeployError> for Error {
    fn from(error: DeployError) -> Error {
        match error {
            DeployError::State { seen: ProcessState::Gone, .. } => Error::gone(error),
            other => Error::failed(other),
        }
    }
}

fn hint(advice: &str) -> String {
    if advice.is_empty() { String::new() } else { format!(". {advice}") }
}
