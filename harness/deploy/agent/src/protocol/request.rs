//! What an agent can be asked for: the calls of `duress-deploy-api`'s traits, as data. Each has the answer that its call has.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, Enough};
use duress_deploy_api::disks::{Conditions, Flip};
use duress_deploy_api::{Error, ProcessSpec, Resource, Slowness};
use duress_local::Neighbour;
use serde::{Deserialize, Serialize};

use super::host_network::OfNetwork;

/// One call.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Ask {
    /// Make the host with this place among all of them. Answered by the folder in which it keeps what is the run's.
    Up { place: usize, all: Vec<Neighbour> },
    /// What its wall clock says, in nanoseconds since 1970.
    Time,
    /// How much its control group lets it have.
    Size,
    /// A host has a new address.
    Moved { place: usize, address: Ipv4Addr },
    /// Put a file there that is none yet, or make a folder.
    Put { path: PathBuf, content: Option<Vec<u8>> },
    /// Start a process, which is known by this number from now on.
    Spawn { number: u64, spec: ProcessSpec },
    /// Nobody holds this process any more.
    Forget { number: u64 },
    /// Something is done to a process.
    Process { number: u64, what: OfProcess },
    /// Set the host's clocks before its main process starts.
    PrepareClocks { changes: Vec<(Clock, Change)> },
    /// Check that all processes use the host's clocks.
    VerifyClocks,
    /// Skew its clocks.
    Skew { number: u64, changes: Vec<(Clock, Change)> },
    /// What it is told of the time.
    Read { number: u64 },
    /// The same for a while.
    Watch { number: u64, within: Duration, enough: Vec<Enough> },
    /// Put a disk under a directory. Answered by its number.
    Mount { directory: PathBuf },
    /// Have the kernel write down all that it still holds.
    Sync,
    /// Something about the network that the host is on, where that is not ours.
    Network(OfNetwork),
    /// Something is done to a disk.
    Disk { number: usize, what: OfDisk },
}

/// The calls of [`Process`](duress_deploy_api::Process).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum OfProcess {
    Kill,
    AskToEnd(i32),
    Wait(Duration),
    State,
    CpuTime,
    Pause,
    Resume,
    Slow(Option<Slowness>),
    Watch(Duration),
    Used(Resource),
    Limit(Resource),
    LimitWithSpare(Resource, u64),
    SetLimit(Resource, Option<u64>),
    Knock(u32),
}

/// The calls of [`Disk`](duress_deploy_api::disks::Disk).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum OfDisk {
    Set(Conditions),
    Counters,
    IsDamaged,
    CutPower(duress_deploy_api::disks::PowerCut),
    SetModel(duress_deploy_api::disks::Model),
    Checkpoint,
    Modifications,
    Flip(u64),
    Mend(Flip),
    Plant,
    Planted,
    Byte(PathBuf, u64),
    Probe,
    Unmount,
}

/// An answer as it is sent.
pub(crate) fn said<T: Serialize>(answer: &T) -> Result<Vec<u8>, Error> {
    postcard::to_stdvec(answer).map_err(Error::failed)
}
