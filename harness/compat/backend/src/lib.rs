//! The released names of `duress-backend`. New code uses `duress_deploy_api`.

pub use duress_deploy_api::{
    AcceptProbe as Knocked, Backend, CaptureStats as Captured, DeployOptions as Options, Deployment as Site,
    DutyCycle as Slowness, Error, ErrorKind, Exit, FaultFamily as Family, Host, HostImage as Image, HostSize as Size,
    HostSpec, Network, Placement as Places, Process, ProcessActivity as Watched, ProcessId, ProcessSpec, ProcessState,
    Resource, SandboxHandle as Inside, SuspendableHosts as Machines, UnsupportedFamily as Lacking,
};

/// Clock faults.
pub mod clocks {
    pub use duress_deploy_api::clocks::{
        Change, Clock, ClockSamples as Watch, ClockScope as Whose, ClockState as State, Clocks, Reading,
        SamplingGoal as Enough,
    };
}

/// Disk faults.
pub mod disks {
    pub use duress_deploy_api::disks::{
        Disk, DiskConditions as Conditions, DiskCounters as Counters, DiskProbe as Calls, Disks, FlippedBit as Flip,
        LossReport, LossTotals as Loss, LostChange, LostPath, MAX_PROBE_DELAY, Model, PowerCut, SyncBehavior as Syncs,
        SyscallResult as Call,
    };
}

/// Network faults.
pub mod links {
    pub use duress_deploy_api::links::{
        ALL, BurstResult as Volley, BurstSpec as Shots, DelayDistribution as Shape, Link, LinkCounters as Counters,
        LinkProbe as Probed, Links, ProbeConnection as Connection, Rule,
    };
}
