//! The running hosts of one run.

use std::fmt;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clocks::Clocks;
use crate::data::{DataOperation, DataReport};
use crate::disks::Disks;
use crate::links::Links;
use crate::{Error, Process, ProcessSpec, UnsupportedFamily};

/// A set of running hosts. Dropping it tears them down on a best-effort basis.
pub trait Deployment: Send + Sync + fmt::Debug {
    /// A host's address on the network between the hosts, if there is such a host.
    fn address(&self, host: &str) -> Option<Ipv4Addr>;

    /// Assigns a new address to a host. The old address stops responding.
    ///
    /// # Errors
    /// If the host does not exist or cannot be renumbered.
    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error>;

    /// Whether `address` is reachable from the host `from`: a connection is accepted or refused before the timeout.
    ///
    /// # Errors
    /// If the host does not exist, or the attempt cannot be made.
    fn answers(&self, from: &str, address: Ipv4Addr, timeout: Duration) -> Result<bool, Error>;

    /// Starts a process on a host, with nothing on standard input.
    ///
    /// # Errors
    /// If there is no such host, the log can't be opened or the program can't be executed.
    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error>;

    /// The interface for link faults.
    ///
    /// # Errors
    /// If the backend does not support them.
    fn links(&self) -> Result<&dyn Links, UnsupportedFamily>;

    /// The interface for clock faults.
    ///
    /// # Errors
    /// If the backend does not support them.
    fn clocks(&self) -> Result<&dyn Clocks, UnsupportedFamily>;

    /// The interface for disk faults.
    ///
    /// # Errors
    /// If the backend does not support them.
    fn disks(&self) -> Result<&dyn Disks, UnsupportedFamily>;

    /// Whether the nodes need their [disks](Self::disks) even without disk faults, for the writable layers of containers.
    #[doc(hidden)]
    fn needs_disks(&self) -> bool {
        false
    }

    /// Wipes, copies, restores or damages a host's data directory, regardless of active disk faults. A later power loss
    /// does not undo the change.
    ///
    /// # Errors
    /// If the operation is unsupported, fails, or finds no file to damage.
    fn change_data(&self, _host: &str, _directory: &Path, _operation: &DataOperation) -> Result<DataReport, Error> {
        Err(Error::failed("this backend cannot change data directories"))
    }

    /// Whether the nodes have containers for which [`select_image`](Self::select_image) works.
    fn replaces_containers(&self) -> bool {
        false
    }

    /// Starts a host's later processes in its image of a release. The host must have no process and no writable layer.
    ///
    /// # Errors
    /// If the backend cannot replace containers, or the host has none.
    fn select_image(&self, _host: &str, _release: crate::container::Release) -> Result<(), Error> {
        Err(Error::failed("this backend cannot replace containers"))
    }

    /// Makes a host's kernel forget the TCP connections of its exited processes, as a reboot does, and returns their
    /// number. The host's links are cut during the call. Afterwards it answers segments of those connections with a
    /// reset. The default suits hosts that really reboot.
    ///
    /// # Errors
    /// If a connection remains that could still send.
    fn forget_connections(&self, _host: &str) -> Result<usize, Error> {
        Ok(0)
    }

    /// Makes the programs of all hosts look up host names with DNS, and returns the socket at which each host's queries
    /// arrive. Call this before the first process starts.
    ///
    /// # Errors
    /// If the backend does not support it, or a socket cannot be opened.
    fn redirect_lookups(&self) -> Result<Vec<(crate::Host, UdpSocket)>, Error> {
        Err(Error::failed("this backend has no DNS server"))
    }

    /// The directory in which this process sees the `/tmp` of a host, if that host does not share it with the clients.
    #[doc(hidden)]
    fn own_tmp(&self, _host: &str) -> Option<std::path::PathBuf> {
        None
    }

    /// The interface for suspending entire hosts, kernels included, if supported.
    fn machines(&self) -> Option<&dyn SuspendableHosts> {
        None
    }

    /// The interface for reaching hosts without a process on them, if supported.
    fn direct_access(&self) -> Option<&dyn DirectAccess> {
        None
    }

    /// The factor by which the harness extends its own timeouts. Above 1 for slow hosts, such as emulated VMs.
    fn timeout_scale(&self) -> u32 {
        1
    }

    /// Annotates the packet capture, if there is one, for example with the fault being injected.
    fn note(&self, _text: &str) {}

    /// How much has been captured so far, if frames are captured.
    fn captured(&self) -> Option<CaptureStats> {
        None
    }

    /// Checks that all hosts are still reachable.
    ///
    /// # Errors
    /// If a host is permanently [lost](crate::ErrorKind::Lost).
    fn is_whole(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Short descriptions of the unplanned events on the hosts so far.
    fn incidents(&self) -> Vec<String> {
        Vec::new()
    }

    /// The CPU time used so far by this process, including frame forwarding and disk serving.
    fn cpu_time(&self) -> Duration;

    /// Tears the hosts down. Their processes must have exited.
    ///
    /// # Errors
    /// If the teardown is incomplete.
    fn down(&self) -> Result<(), Error> {
        Ok(())
    }
}

/// Hosts that share the controller's files, and whose networks it can join. The harness then needs fewer processes and
/// system calls.
pub trait DirectAccess: Send + Sync {
    /// Starts a thread of the controller whose sockets belong to a host. No process or clock fault affects it.
    ///
    /// # Errors
    /// If there is no such host, or the thread cannot be started.
    fn spawn_thread(&self, host: &str, work: Box<dyn FnOnce() + Send>) -> Result<(), Error>;

    /// Returns a non-blocking eventfd that counts the later writes to a log.
    ///
    /// # Errors
    /// If the eventfd cannot be created.
    fn count_writes(&self, log: BorrowedFd<'_>) -> Result<OwnedFd, Error>;

    /// Sets a trap, which is removed when it springs.
    ///
    /// # Errors
    /// If the trap is malformed.
    #[doc(hidden)]
    fn set_trap(&self, trap: crate::traps::Trap) -> Result<(), Error>;

    /// Like [`set_trap`](Self::set_trap), but only the calls with this function on their stack count.
    ///
    /// # Errors
    /// If the trap is malformed, or the backend cannot read stacks.
    #[doc(hidden)]
    fn set_trap_in(&self, _trap: crate::traps::Trap, function: &str) -> Result<(), Error> {
        Err(Error::failed(format!("this backend cannot tell whether `{function}` makes a call")))
    }

    /// Removes the trap with this ID, if it is set.
    ///
    /// # Errors
    /// If the request fails.
    #[doc(hidden)]
    fn clear_trap(&self, id: u64) -> Result<(), Error>;

    /// Starts to preempt threads.
    ///
    /// # Errors
    /// If the backend cannot hold threads at instructions.
    #[doc(hidden)]
    fn set_preemption(&self, _point: crate::traps::PreemptionPoint) -> Result<(), Error> {
        Err(Error::failed("this backend cannot preempt threads"))
    }

    /// Removes the preemption point with this ID, if it is set. Threads that it holds continue in their own time.
    ///
    /// # Errors
    /// If the request fails.
    #[doc(hidden)]
    fn clear_preemption(&self, _id: u64) -> Result<crate::traps::PreemptionCounts, Error> {
        Ok(crate::traps::PreemptionCounts::default())
    }

    /// Follows the requests of a process that the controller has started, or holds it between two.
    ///
    /// # Errors
    /// If the backend cannot see requests, or the process is not watched.
    #[doc(hidden)]
    fn control_requests(
        &self,
        _process: crate::ProcessId,
        _command: crate::requests::RequestCommand,
    ) -> Result<crate::requests::RequestStatus, Error> {
        Err(Error::failed("this backend cannot see the requests of a program"))
    }

    /// Returns a function that waits until traps spring, and returns their IDs and hosts. Call this before the first
    /// trap is set, and only once.
    ///
    /// # Errors
    /// If the request fails.
    #[doc(hidden)]
    #[expect(clippy::type_complexity, reason = "the type has no other use")]
    fn sprung_traps(&self) -> Result<Box<dyn FnMut() -> Result<Vec<(u64, crate::Host)>, Error> + Send>, Error>;
}

/// Hosts that can be suspended as a whole, like virtual machines during migration.
pub trait SuspendableHosts: Send + Sync {
    /// Suspends or resumes a host. Its clocks do not advance while it is suspended. A call to a suspended host resumes
    /// it for the duration of the call.
    ///
    /// # Errors
    /// If the request fails.
    fn stand_still(&self, host: &str, suspended: bool) -> Result<(), Error>;

    /// Whether a host is suspended.
    ///
    /// # Errors
    /// If its state cannot be queried.
    fn stands_still(&self, host: &str) -> Result<bool, Error>;

    /// The total time that a host has been suspended, which is how far its clocks lag.
    ///
    /// # Errors
    /// If the host cannot be suspended.
    fn stood_still(&self, host: &str) -> Result<Duration, Error>;
}

/// The statistics of a packet capture.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaptureStats {
    /// Frames written to the file.
    pub frames: u64,
    /// Frames left out, because they came faster than they could be written or the file was full.
    pub missed: u64,
}
