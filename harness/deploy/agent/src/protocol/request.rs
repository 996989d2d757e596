//! The agent's requests. They mirror the trait methods of `duress-deploy-api`, and have the same results.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, SamplingGoal};
use duress_deploy_api::data::DataOperation;
use duress_deploy_api::disks::{DiskConditions, DiskRule, FlippedBit};
use duress_deploy_api::{DutyCycle, Error, ProcessSpec, Resource};
use duress_local::PeerHost;
use serde::{Deserialize, Serialize};

use super::host_network::NetworkRequest;

/// An RPC request to an agent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum AgentRequest {
    /// Creates the host at `index` in `all`. Returns the agent's run directory.
    CreateHost { index: usize, all: Vec<PeerHost> },
    /// Returns the wall-clock time, in nanoseconds since 1970.
    Time,
    /// Returns the cgroup's memory and CPU limits.
    Size,
    /// A host has a new address.
    AddressChanged { index: usize, address: Ipv4Addr },
    /// Removes the connections of exited processes. Returns their number.
    ForgetConnections,
    /// Creates a file unless it exists, or a directory if there is no content.
    Put { path: PathBuf, content: Option<Vec<u8>> },
    /// Starts a process. Later requests identify it by `number`.
    Spawn { number: u64, spec: ProcessSpec },
    /// Releases a process whose last handle was dropped.
    Forget { number: u64 },
    /// Operates on a process.
    Process { number: u64, operation: ProcessRequest },
    /// Sets the host's clocks before its main process starts.
    PrepareClocks { changes: Vec<(Clock, Change)> },
    /// Checks that all processes use the host's clocks.
    VerifyClocks,
    /// Skews a process's clocks.
    Skew { number: u64, changes: Vec<(Clock, Change)> },
    /// Reads a process's clocks.
    Read { number: u64 },
    /// Samples a process's clocks over time.
    Watch { number: u64, timeout: Duration, goals: Vec<SamplingGoal> },
    /// Mounts a fault-injecting disk on a directory. Returns the disk's number.
    Mount { directory: PathBuf },
    /// Flushes the kernel's page cache with `sync`.
    Sync,
    /// Operates on the host's own network.
    Network(NetworkRequest),
    /// Operates on a disk.
    Disk { number: usize, operation: DiskRequest },
    /// Operates on a data directory.
    Data { directory: PathBuf, operation: DataOperation },
}

/// The calls of [`Process`](duress_deploy_api::Process).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ProcessRequest {
    Kill,
    Terminate(i32),
    Wait(Duration),
    State,
    CpuTime,
    Pause,
    Resume,
    Slow(Option<DutyCycle>),
    Watch(Duration),
    Used(Resource),
    Limit(Resource),
    LimitWithSpare(Resource, u64),
    SetLimit(Resource, Option<u64>),
    ProbeAccept(u32),
}

/// The calls of [`Disk`](duress_deploy_api::disks::Disk).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum DiskRequest {
    Set(DiskConditions),
    Counters,
    IsDamaged,
    CutPower(duress_deploy_api::disks::PowerCut),
    SetModel(duress_deploy_api::disks::Model),
    Checkpoint,
    Modifications,
    Flip(u64),
    RestoreBit(FlippedBit),
    WriteCanary,
    ReadCanary,
    Byte(PathBuf, u64),
    Probe,
    Unmount,
    SetRules(Vec<DiskRule>),
    RuleReports,
    WatchOutsideFiles,
    OutsideState,
}

/// Encodes a reply for transmission.
pub(crate) fn encode_reply<T: Serialize>(reply: &T) -> Result<Vec<u8>, Error> {
    postcard::to_stdvec(reply).map_err(Error::failed)
}
