//! The released names of `duress-backend`. New code uses `duress_deploy_api`.

pub use duress_deploy_api::{
    Backend, Captured, Error, ErrorKind, Exit, Family, Host, HostSpec, Image, Inside, Knocked, Lacking, Machines,
    Network, Options, Places, Process, ProcessId, ProcessSpec, ProcessState, Resource, Site, Size, Slowness, Watched,
};

/// Clock faults.
pub mod clocks {
    pub use duress_deploy_api::clocks::{Change, Clock, Clocks, Enough, Reading, State, Watch, Whose};
}

/// Disk faults.
pub mod disks {
    pub use duress_deploy_api::disks::{
        Call, Calls, Conditions, Counters, Disk, Disks, Flip, Loss, LossReport, LostChange, LostPath, MAX_PROBE_DELAY,
        Model, PowerCut, Syncs,
    };
}

/// Network faults.
pub mod links {
    pub use duress_deploy_api::links::{ALL, Connection, Counters, Link, Links, Probed, Rule, Shape, Shots, Volley};
}
